//! The uptime history of a standalone edge, which has no control nodes to keep one. It is in memory, and starts again with the process.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_admin::read::{HealthRow, UptimeSlot};
use tidegate_routing::StateReason;

use crate::source::Resolution;

/// Minutes for a day and hours for 90 days, of each endpoint that was used: up to about 100 KB each.
#[derive(Default)]
pub struct UptimeRecorder(Mutex<HashMap<String, History>>);

/// Times are Unix milliseconds.
#[derive(Default)]
struct History {
    /// Minutes and hours, by their number.
    slots: [BTreeMap<u64, UptimeSlot>; 2],
    /// The present downtime is counted from this time on.
    down_from: Option<u64>,
    /// The end of the downtime before it, and of the last uptime.
    down_until: u64,
    up_until: u64,
}

impl UptimeRecorder {
    /// How often [`Self::sample`] is to be called.
    pub const EVERY: Duration = Duration::from_secs(2);

    /// Counts the present state of each endpoint for the time between two samples, and a confirmed outage from its first evidence.
    pub fn sample(&self, rows: &[HealthRow], now_ms: u64) {
        let mut all = self.0.lock();
        for row in rows {
            if let Some(is_up) = row.state.is_uptime() {
                all.entry(row.endpoint.clone()).or_default().sample(is_up, row.reason, row.outage_ms, now_ms);
            }
        }
    }

    /// See [`Source::uptime`](crate::Source::uptime).
    pub fn copy(&self, endpoint: &str, resolution: Resolution, first: u64, slots: &mut [UptimeSlot]) {
        slots.fill(UptimeSlot::default());
        let all = self.0.lock();
        let Some(history) = all.get(endpoint) else { return };
        for (number, slot) in history.slots[usize::from(resolution == Resolution::Hour)].range(first..first + slots.len() as u64) {
            slots[(number - first) as usize] = *slot;
        }
    }
}

impl History {
    fn sample(&mut self, is_up: bool, reason: Option<StateReason>, outage_ms: Option<u64>, now_ms: u64) {
        let seconds = UptimeRecorder::EVERY.as_secs() as u32;
        let every_ms = UptimeRecorder::EVERY.as_millis() as u64;
        // A degraded endpoint has a reason too, but no incident.
        let reason = reason.filter(|reason| !is_up || *reason == StateReason::Slow);
        self.change(now_ms, |slot| {
            *(if is_up { &mut slot.up } else { &mut slot.down }) += seconds;
            slot.reason = reason.map(|reason| reason.after(slot.reason)).or(slot.reason);
        });
        if is_up {
            if self.down_from.take().is_some() {
                self.down_until = now_ms.saturating_sub(every_ms);
            }
            self.up_until = now_ms;
            return;
        }
        let counted = *self.down_from.get_or_insert(now_ms.saturating_sub(every_ms));
        let since = now_ms.saturating_sub(outage_ms.unwrap_or(0)).max(self.down_until).max(counted.saturating_sub(LONGEST_BACKDATING_MS));
        for at_ms in (since..counted).step_by(1_000) {
            let was_up = at_ms < self.up_until;
            self.change(at_ms, |slot| {
                slot.up = slot.up.saturating_sub(was_up.into());
                slot.down += 1;
                slot.reason = reason;
            });
        }
        self.down_from = Some(since.min(counted));
    }

    /// Changes the minute and the hour of this time.
    fn change(&mut self, at_ms: u64, change: impl Fn(&mut UptimeSlot)) {
        for (slots, (resolution, kept)) in self.slots.iter_mut().zip(KEPT) {
            let number = at_ms / resolution.millis();
            change(slots.entry(number).or_default());
            while slots.first_key_value().is_some_and(|(oldest, _)| oldest + kept < number) {
                slots.pop_first();
            }
        }
    }
}

/// As in the edge's own uptime figures.
const LONGEST_BACKDATING_MS: u64 = 240_000;
const KEPT: [(Resolution, u64); 2] = [(Resolution::Minute, 24 * 60), (Resolution::Hour, 90 * 24)];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_confirmed_outage_counts_once_from_its_first_evidence_and_slowness_is_uptime() {
        let mut history = History::default();
        for second in (1..180_u64).step_by(2) {
            // The first evidence is from second 51, and the outage is confirmed 20 s later.
            let (is_up, reason, outage_ms) = match second {
                71..=89 => (false, Some(StateReason::NotResponding), Some((second - 51) * 1_000)),
                100..=140 => (true, Some(StateReason::Slow), None),
                _ => (true, None, None),
            };
            history.sample(is_up, reason, outage_ms, second * 1_000);
        }
        let minutes: Vec<_> = history.slots[0].values().map(|slot| (slot.up, slot.down, slot.reason)).collect();
        let silent = Some(StateReason::NotResponding);
        assert_eq!(minutes, [(51, 9, silent), (31, 29, silent), (60, 0, Some(StateReason::Slow))]);
    }
}

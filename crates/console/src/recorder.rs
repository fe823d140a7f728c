//! The uptime history of a standalone edge, which has no control nodes to keep one. It is in memory, and starts again with the process.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_admin::read::{HealthRow, UptimeSlot};

use crate::source::Resolution;

/// Minutes for a day and hours for 90 days, of each endpoint that was used: up to about 100 KB each.
#[derive(Default)]
pub struct UptimeRecorder(Mutex<HashMap<String, [BTreeMap<u64, UptimeSlot>; 2]>>);

impl UptimeRecorder {
    /// How often [`Self::sample`] is to be called.
    pub const EVERY: Duration = Duration::from_secs(2);

    /// Counts the present state of each endpoint for the time between two samples.
    pub fn sample(&self, rows: &[HealthRow], now_ms: u64) {
        let (mut all, seconds) = (self.0.lock(), Self::EVERY.as_secs() as u32);
        for row in rows {
            let Some(is_up) = row.state.is_uptime() else { continue };
            for (slots, (resolution, kept)) in all.entry(row.endpoint.clone()).or_default().iter_mut().zip(KEPT) {
                let number = now_ms / resolution.millis();
                let slot = slots.entry(number).or_default();
                *(if is_up { &mut slot.up } else { &mut slot.down }) += seconds;
                slot.reason = row.reason.filter(|_| !is_up).or(slot.reason);
                while slots.first_key_value().is_some_and(|(oldest, _)| oldest + kept < number) {
                    slots.pop_first();
                }
            }
        }
    }

    /// See [`Source::uptime`](crate::Source::uptime).
    pub fn copy(&self, endpoint: &str, resolution: Resolution, first: u64, slots: &mut [UptimeSlot]) {
        slots.fill(UptimeSlot::default());
        let all = self.0.lock();
        let Some(history) = all.get(endpoint) else { return };
        for (number, slot) in history[usize::from(resolution == Resolution::Hour)].range(first..first + slots.len() as u64) {
            slots[(number - first) as usize] = *slot;
        }
    }
}

const KEPT: [(Resolution, u64); 2] = [(Resolution::Minute, 24 * 60), (Resolution::Hour, 90 * 24)];

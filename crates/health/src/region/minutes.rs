//! The minutes that this node adds to the replicated history.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::record::newest_minute;
use prost::Message;
use tidegate_proto::v1::{HealthReport, MissedMinute, UptimeCount, UptimeShare};

use super::report::uptime_of;

/// What this node's own edges counted in each minute, and how long it saw endpoints up and down: the minutes that are not over, and the shares that
/// are not in the history yet.
#[derive(Debug, Default)]
pub(super) struct Minutes {
    open: BTreeMap<u64, BTreeMap<u64, UptimeCount>>,
    waiting: VecDeque<UptimeShare>,
    last_seq: u64,
    /// Unix milliseconds of the last look.
    looked: u64,
    /// Recent minutes of which this node has missed a part.
    blind: BTreeSet<u64>,
}

impl Minutes {
    /// Notes whether this node has missed the time since its last look: it hears no edge, was suspended, or has just started.
    pub(super) fn look(&mut self, hears_edges: bool, unix_ms: u64) {
        let before = std::mem::replace(&mut self.looked, unix_ms);
        let is_blind = !hears_edges || unix_ms.saturating_sub(before) > LONGEST_PAUSE_MS;
        if is_blind {
            let oldest = (unix_ms / MINUTE_MS).saturating_sub(BLIND_MINUTES);
            self.blind.extend((before / MINUTE_MS).max(oldest)..=unix_ms / MINUTE_MS);
            self.blind = self.blind.split_off(&oldest);
        }
    }

    /// Takes what an edge saw of minutes that this node has missed. An edge that alone was cut off is not believed: its own network may have failed.
    pub(super) fn fill_in(&mut self, missed: Vec<MissedMinute>, unix_ms: u64) {
        for MissedMinute { minute, counts } in missed {
            if self.blind.contains(&minute) && minute < unix_ms / MINUTE_MS && counts.len() <= super::MOST_ENDPOINTS {
                self.record(minute, counts);
            }
        }
    }

    /// Takes an account of a minute's uptime, unless there is a more complete one.
    pub(super) fn record(&mut self, minute: u64, counts: Vec<UptimeCount>) {
        // No minute has more seconds than this, even if both of its parts are rounded up.
        for count in counts.into_iter().filter(|count| count.completeness().0 <= 62) {
            let known = self.open.entry(minute).or_default().entry(count.endpoint).or_default();
            if count.completeness() >= known.completeness() {
                *known = UptimeCount { ok: known.ok, failed: known.failed, ..count };
            }
        }
    }

    pub(super) fn count(&mut self, report: &HealthReport, unix_ms: u64) {
        if report.cells.is_empty() {
            return;
        }
        let minute = self.open.entry(unix_ms / MINUTE_MS).or_default();
        for cell in &report.cells {
            let (ok, failed) = uptime_of(cell);
            if ok + failed > 0 {
                let sum = minute.entry(cell.endpoint).or_default();
                sum.ok += ok;
                sum.failed += failed;
            }
        }
    }

    /// The shares after `applied`, oldest first. Only a few at a time, so that there is room for health beside them.
    pub(super) fn shares(&mut self, region: &str, node_id: u64, applied: u64, unix_ms: u64) -> Vec<UptimeShare> {
        self.close(region, node_id, unix_ms);
        while self.waiting.front().is_some_and(|share| share.seq <= applied) {
            self.waiting.pop_front();
        }
        self.waiting.iter().take(SHARES_AT_ONCE).cloned().collect()
    }

    fn close(&mut self, region: &str, node_id: u64, unix_ms: u64) {
        let present = newest_minute(unix_ms / 1_000);
        // A clock that was set back leaves minutes in the future; they are closed when it gets there.
        let still_open = self.open.split_off(&present);
        for (minute, counts) in std::mem::replace(&mut self.open, still_open) {
            let mut counts = counts.into_iter().map(|(endpoint, count)| UptimeCount { endpoint, ..count }).peekable();
            while counts.peek().is_some() {
                let mut bytes = 0;
                let chunk =
                    std::iter::from_fn(|| counts.next_if(|_| bytes < SHARE_BYTES).inspect(|count| bytes += count.encoded_len() + 2));
                self.last_seq = (self.last_seq + 1).max(unix_ms);
                self.waiting.push_back(UptimeShare {
                    region: region.to_owned(),
                    node_id,
                    seq: self.last_seq,
                    minute,
                    counts: chunk.collect(),
                });
            }
        }
        // Without a leader for long, the oldest minutes are lost.
        while self.waiting.len() > MOST_WAITING {
            self.waiting.pop_front();
        }
    }
}

const MINUTE_MS: u64 = 60_000;
/// A node looks four times a second.
const LONGEST_PAUSE_MS: u64 = 5_000;
/// How far back edges can fill in.
const BLIND_MINUTES: u64 = 1_440;
/// A share takes about an eighth of an entry.
const SHARE_BYTES: usize = 7_000;
const SHARES_AT_ONCE: usize = 4;
/// Half an hour of 2,000 endpoints, or the two hours that the history takes of a few.
const MOST_WAITING: usize = 180;

//! The health view for an edge: the changes since its last view.
//!
//! No queue: the sender keeps a cursor per edge, and a slow edge simply gets a larger difference later.

use std::collections::BTreeMap;
use std::time::Duration;

use tidegate_proto::v1::{FailureRateCell, HealthView, OutageCell};
use tidegate_routing::{Opening, Timestamp};

use super::Fleet;
use super::summary::SummaryCursor;

/// What an edge has been told already. One per stream, from [`ViewCursor::default`].
#[derive(Debug, Default)]
pub struct ViewCursor {
    epoch: u64,
    version: u64,
    summaries: SummaryCursor,
    acknowledged: u64,
    timed_out: u64,
    paces: Option<u64>,
    silences: u64,
    edges: (u32, u32),
    open: BTreeMap<u64, Opening>,
    sent: Option<Timestamp>,
}

impl Fleet {
    /// Returns what an edge does not know yet, and moves its cursor. `None` when there is nothing new and the edge was sent something within the last
    /// second: longer silence would look like a view that has stopped.
    pub fn view_for(&self, edge: &str, cursor: &mut ViewCursor, now: Timestamp) -> Option<HealthView> {
        // A full view replaces what the edge knows, so it waits until the outages in the log have been taken over.
        self.began.filter(|began| now.since(*began) >= FIRST_VIEW_AFTER)?;
        let full = cursor.epoch != self.epoch;
        if full {
            *cursor = ViewCursor { epoch: self.epoch, timed_out: self.timed_out.1, ..ViewCursor::default() };
        }
        let acknowledged = self.edges.of(edge).map_or(0, |known| known.seq);
        let summaries = self.summaries.page(&mut cursor.summaries, now);
        let open = self.breakers.open();
        // A node that has just started knows less than its edges.
        let paces = self.concludes.then_some(self.paces.1);
        let news = full
            || cursor.paces != paces
            || cursor.open != *open
            || cursor.silences != self.silences.version
            || cursor.timed_out != self.timed_out.1
            || cursor.version != self.version
            || !summaries.is_empty()
            || cursor.acknowledged != acknowledged
            || cursor.edges != self.edges();
        if !news && cursor.sent.is_some_and(|sent| now.since(sent) < HEARTBEAT) {
            return None;
        }
        let changed = self.changed.range(cursor.version + 1..).filter_map(|(_, id)| self.endpoints.get(id));
        let view = HealthView {
            region: self.region.clone(),
            epoch: self.epoch,
            version: self.version,
            full,
            acknowledged,
            active_edges: self.edges.active,
            suspect_edges: self.edges.suspects,
            cells: changed.map(|state| *state.published()).collect(),
            summaries,
            records_uptime: true,
            // A node that has just started would end a withdrawal that its edges have heard of.
            reach: self.concludes.then(|| self.reach.view.clone()),
            paces: (cursor.paces != paces).then(|| (&self.paces.0).into()),
            timed_out: self.timed_out.0.iter().take((self.timed_out.1 - cursor.timed_out) as usize).copied().collect(),
            doubts: self.doubts_for(edge),
            silent: self.silences.silent(now),
            served_canaries: self.silences.served(now),
            outages: open.iter().map(|(scope, opening)| OutageCell::of(*scope, opening, now)).collect(),
            failure_rates: self.failing.0.iter().map(|rate| FailureRateCell { scope: rate.scope, percent: rate.percent.into() }).collect(),
        };
        *cursor = ViewCursor {
            epoch: self.epoch,
            version: self.version,
            summaries: std::mem::take(&mut cursor.summaries),
            acknowledged,
            timed_out: self.timed_out.1,
            paces,
            silences: self.silences.version,
            edges: self.edges(),
            open: open.clone(),
            sent: Some(now),
        };
        Some(view)
    }
}

/// A tick reads the log, and the next applies it.
const FIRST_VIEW_AFTER: Duration = Duration::from_millis(400);
/// An empty view now and then says that what was told still holds.
const HEARTBEAT: Duration = Duration::from_secs(1);

//! What readers see of the store: its last commit. They never wait for the disk, or for a flush.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use tidegate_proto::v1::UsageStoreHead;

use super::layout::{Series, Snapshot};
use super::unflushed::Unflushed;

/// The writer replaces its parts together, after each commit.
pub(super) struct View {
    pub(super) table: Arc<Snapshot>,
    pub(super) head: UsageStoreHead,
    /// See `UsageLogPosition`.
    pub(super) epoch: u64,
    /// What the batches after `head.flushed` add.
    pub(super) unflushed: Unflushed,
    pub(super) changes: Changes,
}

/// How often the totals of each period have changed since the file was opened. Readers keep results for as long as it stays the same.
#[derive(Default)]
pub(super) struct Changes {
    by_period: BTreeMap<(u8, u32), u64>,
    pub(super) erasures: u64,
}

impl View {
    /// A number that changes whenever the totals of these periods do.
    pub(super) fn version(&self, series: Series, periods: &Range<u32>) -> u64 {
        let changed = self.changes.by_period.range((series as u8, periods.start)..(series as u8, periods.end.max(periods.start)));
        let expired = series.first(&self.head).min(periods.end).saturating_sub(periods.start);
        let erasures = if series == Series::Users { self.changes.erasures } else { 0 };
        self.epoch.wrapping_add(changed.map(|(_, count)| count).sum::<u64>() + u64::from(expired) + erasures)
    }
}

impl Changes {
    pub(super) fn note(&mut self, series: Series, number: u32) {
        *self.by_period.entry((series as u8, number)).or_default() += 1;
    }

    pub(super) fn add(&mut self, more: Self) {
        more.by_period.into_iter().for_each(|(period, count)| *self.by_period.entry(period).or_default() += count);
        self.erasures += more.erasures;
    }
}

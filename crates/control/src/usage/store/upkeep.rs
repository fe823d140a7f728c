//! Compacts the store: trims the log and deletes old rows.

use std::io;

use tidegate_history::totals::keys::List;
use tidegate_history::totals::{Series, Writer};
use tidegate_ledger::{Period, Retention};
use tidegate_proto::v1::{UsageEdge, UsageJournal, UsageLogPosition};

use super::files::Files;
use super::layout;
use super::write::{self, OpenStore};
use crate::usage::lost_journals;

/// What one round goes by.
pub(in crate::usage) struct Upkeep {
    pub(in crate::usage) max_bytes: u64,
    pub(in crate::usage) retention: Retention,
    /// From a `RetentionClock`.
    pub(in crate::usage) now_ms: u64,
    /// How much of the log each other member has.
    pub(in crate::usage) copied: Vec<UsageLogPosition>,
}

impl Upkeep {
    /// True when there is more to delete: a round is short, because commits wait for it.
    pub(super) fn run(&self, open: &mut OpenStore, files: &Files) -> io::Result<bool> {
        // That file comes first, because it may need batches that this round trims.
        let mut rollback_bytes = 0;
        let mut has_more = false;
        if let Some(file) = open.rollback.take() {
            let file = open.rollback.insert(file.maintain(files, &open.totals, &mut has_more)?);
            rollback_bytes = file.size();
        }

        let epoch = open.totals.epoch();
        let everywhere = self.copied.iter().map(|at| if at.epoch == epoch { at.index } else { 0 }).min().unwrap_or(u64::MAX);
        let trimmed = open.totals.head().trimmed;
        // The next transaction begins the write-ahead log anew, so a start after a crash need not read this large one.
        open.totals.write(write::flush)?;
        let has_more = open.totals.write(|writer| {
            for edge in writer.records().all::<UsageEdge>(&[layout::EDGE])? {
                if self.now_ms.saturating_sub(edge.until_ms) > EDGE_KEPT_MS {
                    writer.remove(&layout::edge_key(&edge))?;
                }
            }
            for journal in writer.records().all::<UsageJournal>(&[layout::JOURNAL])? {
                if lost_journals::has_expired(&journal, self.now_ms) {
                    writer.remove(&layout::journal_key(&journal.id))?;
                }
            }
            writer.retain(self.retention, self.now_ms);
            Ok(self.trim(writer, everywhere)? || expire(writer)? || has_more || self.make_room(writer, rollback_bytes)?)
        })?;
        // A trimmed batch may name an end user who was erased since. On a full disk, the reserve for erasures matters more.
        if open.totals.head().trimmed > trimmed && tidegate_durable::free_bytes(files.directory())? > PURGE_NEEDS_BYTES {
            open.totals.purge()?;
        }
        Ok(has_more)
    }

    /// Takes batches out of the log that every node has. A node that stays away for so long that the log gets large copies a whole store instead.
    fn trim(&self, writer: &mut Writer<'_>, everywhere: u64) -> io::Result<bool> {
        for _ in 0..TRIMMED_AT_ONCE {
            let index = writer.head.trimmed + 1;
            if index > writer.head.flushed {
                return Ok(false);
            }
            let batch = layout::batch(writer.records(), index)?;
            let is_done = index <= everywhere && self.now_ms.saturating_sub(batch.stored_ms) > LOG_KEPT_MS;
            if !is_done && writer.head.log_bytes <= self.max_bytes / LOG_SHARE {
                return Ok(false);
            }
            write::trim(writer, &batch)?;
        }
        Ok(true)
    }

    /// Gives up the oldest hour, or else the oldest day, before the store is full. True when there was one to give up.
    fn make_room(&self, writer: &mut Writer<'_>, rollback_bytes: u64) -> io::Result<bool> {
        if writer.size()?.max(rollback_bytes) <= self.max_bytes / 10 * 9 {
            return Ok(false);
        }
        let hour = Period::hour_of(self.now_ms).number();
        let day = Period::day_of(self.now_ms).number();
        if let Some(oldest) = writer.oldest(Series::Hours)?.filter(|oldest| oldest.saturating_add(LEAST_KEPT.hours) < hour) {
            writer.head.first_hour = oldest + 1;
        } else if let Some(oldest) = writer.oldest(Series::Days)?.filter(|oldest| oldest.saturating_add(LEAST_KEPT.days) < day) {
            writer.head.first_day = oldest + 1;
        } else {
            return Ok(false);
        }
        let hours = hour.saturating_sub(writer.head.first_hour);
        let days = day.saturating_sub(writer.head.first_day);
        tracing::warn!(
            hours,
            days,
            "the usage store is near `usage.max_bytes`, so the oldest hours and days are deleted early; raise it to keep them"
        );
        Ok(true)
    }
}

/// Deletes what is before the first hour and day. True when there may be more.
fn expire(writer: &mut Writer<'_>) -> io::Result<bool> {
    for (list, first) in [(List::Hours, writer.head.first_hour), (List::Days, writer.head.first_day)] {
        let imported = |number| [vec![layout::IMPORTED], list.start(number)].concat();
        writer.remove_between(&imported(0), &imported(first))?;
    }
    writer.delete_expired()
}

/// The log takes no more than one part in this many of the store.
const LOG_SHARE: u64 = 8;
/// A batch stays in the log for this long in any case, for nodes that are joining.
const LOG_KEPT_MS: u64 = 10 * 60_000;
/// As long as a lost edge stays in the list of edges.
const EDGE_KEPT_MS: u64 = 24 * 3_600_000;
/// Daily and monthly budgets are restored from these.
const LEAST_KEPT: Retention = Retention { hours: 24, days: 32 };
const TRIMMED_AT_ONCE: usize = 20_000;
const PURGE_NEEDS_BYTES: u64 = 64 << 20;

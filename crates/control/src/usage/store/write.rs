//! Applies batches to the store.

use std::io;
use std::sync::Arc;

use prost::Message;
use tidegate_history::totals::keys::{Format, List};
use tidegate_history::totals::{Feed, Records, Staged, Totals, Writer};
use tidegate_ledger::{Facet, Period, Row, UsageTotals};
use tidegate_proto::v1::{RollupRow, UsageBatch, UsageEdge, UsageErasure, UsageJournal, UsageRows};
use tidegate_proto::{RowList, totals_in};

use super::files::Files;
use super::layout;
use super::rollback::RollbackFile;
use crate::usage::lost_journals;

pub(super) struct OpenStore {
    pub(super) totals: Arc<Totals>,
    /// `None` before its first use, after an error, and once the upgrade is finalized.
    pub(super) rollback: Option<RollbackFile>,
    /// Below this size, rows stay in memory until the upkeep flushes them.
    buffer_bytes: u64,
}

impl OpenStore {
    /// Counts the part of the log again that was not flushed.
    pub(super) fn new(totals: Totals, buffer_bytes: u64) -> io::Result<Self> {
        let head = totals.head();
        for index in head.flushed + 1..=head.last {
            let mut staged = Staged::default();
            totals.read(|reader| count(&layout::batch(reader.records(), index)?, reader.records(), &mut staged))?;
            totals.add(&staged)?;
            if totals.unflushed_bytes() >= buffer_bytes {
                totals.write(|writer| {
                    writer.head.flushed = index;
                    writer.flush()
                })?;
            }
        }
        if head.database_id == 0 {
            totals.write(|writer| {
                writer.head.database_id = fastrand::u64(1..);
                Ok(())
            })?;
        }
        Ok(Self { totals: Arc::new(totals), rollback: None, buffer_bytes })
    }

    /// For a store that readers have not got. It is flushed, so that the next start need not count its log again.
    pub(super) fn into_totals(self) -> io::Result<Totals> {
        self.totals.write(flush)?;
        Arc::into_inner(self.totals).ok_or_else(|| io::Error::other("the usage totals are still being read"))
    }

    /// Notes that the store has had all of the cluster's usage.
    pub(super) fn seed(&self) -> io::Result<()> {
        self.totals.write(|writer| {
            writer.head.seeded = true;
            Ok(())
        })
    }

    pub(super) fn batch(&self, index: u64) -> io::Result<UsageBatch> {
        self.totals.read(|reader| layout::batch(reader.records(), index))
    }

    /// Adds the batches that are new, in as few transactions as the bound on staged rows allows.
    pub(super) fn add(&mut self, batches: impl Iterator<Item = io::Result<UsageBatch>>) -> io::Result<()> {
        let mut batches = batches.peekable();
        let mut has_erased = false;
        while batches.peek().is_some() {
            let is_buffer_full = self.totals.unflushed_bytes() >= self.buffer_bytes;
            self.totals.write(|writer| {
                while !writer.staged.is_full()
                    && let Some(batch) = batches.next()
                {
                    has_erased |= !add(writer, &batch?)?.erasures.is_empty();
                }
                if is_buffer_full { flush(writer) } else { Ok(()) }
            })?;
        }
        // On a full disk this fails, and the upkeep does it later.
        if has_erased && let Err(error) = self.totals.purge() {
            tracing::debug!(%error, "the write-ahead log still has the erased totals");
        }
        Ok(())
    }

    /// Brings the file for a rollback up to date, or deletes it once `format` says that none is needed.
    pub(super) fn prepare_rollback(&mut self, files: &Files, format: Format) -> io::Result<()> {
        let file = self.rollback.take();
        if format == Format::V1 {
            let mut file = file.map_or_else(|| RollbackFile::open(files, &self.totals), Ok)?;
            file.follow(&self.totals)?;
            self.rollback = Some(file);
        } else if self.totals.head().format != format as u32 || files.format_1().exists() {
            drop(file);
            files.remove_format_1()?;
            self.totals.write(|writer| {
                writer.head.format = format as u32;
                Ok(())
            })?;
        }
        Ok(())
    }
}

/// Writes the rows of the whole log into the totals.
pub(super) fn flush(writer: &mut Writer<'_>) -> io::Result<()> {
    writer.head.flushed = writer.head.last;
    writer.flush()
}

/// Takes the oldest batch out of the log. It must be flushed.
pub(super) fn trim(writer: &mut Writer<'_>, oldest: &UsageBatch) -> io::Result<()> {
    let mut source = layout::source(writer.records(), &oldest.source)?;
    source.trimmed.get_or_insert_default().insert(oldest.sequence);
    writer.put(&layout::source_key(&oldest.source), &source.encode_to_vec())?;
    writer.head.trimmed += 1;
    writer.head.log_bytes = writer.head.log_bytes.saturating_sub(oldest.encoded_len() as u64);
    writer.remove(&layout::log_key(writer.head.trimmed))
}

/// Adds a batch, unless it is stored already. Returns its fields that do not grow with traffic.
fn add(writer: &mut Writer<'_>, batch: &UsageBatch) -> io::Result<UsageRows> {
    let mut source = layout::source(writer.records(), &batch.source)?;
    if !source.stored.get_or_insert_default().insert(batch.sequence) {
        return Ok(UsageRows::default());
    }
    writer.put(&layout::source_key(&batch.source), &source.encode_to_vec())?;
    writer.head.last += 1;
    writer.head.log_bytes += batch.encoded_len() as u64;
    writer.put(&layout::log_key(writer.head.last), &batch.encode_to_vec())?;
    if let Some(edge) = &batch.edge {
        let key = layout::edge_key(edge);
        // A report from the future was made while a clock was wrong.
        let is_outdated = |known: UsageEdge| known.until_ms <= edge.until_ms || known.until_ms > batch.stored_ms + CLOCK_SKEW_MS;
        if writer.records().get::<UsageEdge>(&key)?.is_none_or(is_outdated) {
            writer.put(&key, &edge.encode_to_vec())?;
        }
    }
    if let Some(id) = lost_journals::journal_of(batch) {
        let key = layout::journal_key(id);
        let mut journal = writer.records().get(&key)?.unwrap_or_else(|| UsageJournal { id: id.to_owned(), ..UsageJournal::default() });
        lost_journals::update(&mut journal, batch);
        writer.put(&key, &journal.encode_to_vec())?;
    }

    let records = writer.records();
    let rows = count(batch, records, &mut writer.staged)?;
    for key in &rows.revoked_keys {
        writer.put(&layout::name_key(&key.id), &key.encode_to_vec())?;
    }
    for row in &rows.imported {
        import(writer, row.into())?;
    }
    // A start could not repeat these from the log.
    if !rows.imported.is_empty() || !rows.erasures.is_empty() {
        flush(writer)?;
    }
    for erasure in &rows.erasures {
        let key = layout::erasure_key(&erasure.user_digest, erasure.organisation.as_deref());
        if writer.records().get::<UsageErasure>(&key)?.is_none_or(|known| known.last_day < erasure.last_day) {
            writer.put(&key, &erasure.encode_to_vec())?;
        }
        writer.erase(&|name| layout::names_user(erasure, name), erasure.organisation.as_deref(), erasure.last_day)?;
    }
    Ok(rows)
}

/// Stages the rows that a start must add again if they were not flushed. Returns the fields of the batch that do not grow with traffic.
fn count(batch: &UsageBatch, records: Records<'_>, staged: &mut Staged) -> io::Result<UsageRows> {
    let rest = UsageRows::visit(&UsageRows::decompress(&batch.rows)?, |list, row| {
        let feed = match list {
            RowList::LineItems => Feed::ITEMS,
            RowList::Added if row.name(Facet::User).is_empty() => Feed::REQUESTS,
            RowList::Added if layout::is_erased(records, row)? => return Ok(()),
            RowList::Added => Feed::USERS,
        };
        staged.push(feed, row.period.number(), |facet| row.name(facet), row.totals);
        Ok(())
    })?;
    for row in rest.earlier.iter().map(Row::from) {
        staged.push_row(Feed::of_period(row.period), &row);
    }
    Ok(rest)
}

/// Adds what a row of Redis has beyond what earlier imports had.
fn import(writer: &mut Writer<'_>, mut row: Row) -> io::Result<()> {
    let key = imported_key(&row);
    let mut known = writer.records().get::<RollupRow>(&key)?.as_ref().map(UsageTotals::from).unwrap_or_default();
    row.totals = row.totals.beyond(&known);
    if row.totals == UsageTotals::default() {
        return Ok(());
    }
    known += row.totals;
    let before = imported_without_region(writer.records(), &row)?;
    writer.put(&key, &RollupRow::from(&known).encode_to_vec())?;
    let after = imported_without_region(writer.records(), &row)?;
    if row.period == Period::Total && row.facets.region.is_empty() {
        row.totals = after.beyond(&before);
    } else if after != before {
        flush(writer)?;
        writer.subtract_from_lifetime(&row.facets.owner(), &before.beyond(&after))?;
    }
    writer.staged.push_row(Feed::of_period(row.period), &row);
    Ok(())
}

/// 0.2.0 has imported totals since the beginning without their region. They count only as far as they exceed what all regions
/// have imported for the owner of this row. Zero for other periods.
fn imported_without_region(records: Records<'_>, row: &Row) -> io::Result<UsageTotals> {
    let mut without = UsageTotals::default();
    let mut with = UsageTotals::default();
    if row.period == Period::Total {
        // The region is the last name of the key.
        let regionless = imported_key(&Row { facets: row.facets.owner(), ..row.clone() });
        records.visit(&regionless[..regionless.len() - 1], &mut |key, value| {
            *(if key == regionless { &mut without } else { &mut with }) += totals_in(value).ok_or(io::ErrorKind::InvalidData)?;
            Ok(())
        })?;
    }
    Ok(without.beyond(&with))
}

fn imported_key(row: &Row) -> Vec<u8> {
    [vec![layout::IMPORTED], List::of_period(row.period).key(row.period.number(), |facet| row.facets.get(facet).as_bytes())].concat()
}

/// More than the clocks of two nodes differ when both are right.
const CLOCK_SKEW_MS: u64 = 60_000;

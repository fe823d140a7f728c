//! A node's usage: the totals, and the log of the batches that they were made from. Every call blocks.
//!
//! A commit appends batches to the log, which is cheap. Their rows are flushed into the totals later, and a start adds the part of the log that
//! was not flushed again. There is one writer at a time, and readers do not wait for it.

mod adopt;
mod dump;
mod files;
mod layout;
mod rollback;
mod upkeep;
mod write;

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tidegate_history::totals::keys::Format;
use tidegate_history::totals::{Question, Reader, Scan, Totals};
use tidegate_ledger::Row;
use tidegate_proto::v1::{UsageBatch, UsageEdge, UsageKeyName, UsageLogPosition, UsageSequences, UsageSource, UsageStoreHead, UsageTail};

pub use adopt::SERVER_EDGE;
use files::Files;
pub(super) use upkeep::Upkeep;
use write::OpenStore;

/// One node's store. It is opened at the first call.
pub(crate) struct Store {
    files: Files,
    buffer_bytes: u64,
    /// The cluster can no longer go back to 0.6.0.
    is_finalized: AtomicBool,
    /// Those of `open`, for readers.
    totals: Mutex<Option<Arc<Totals>>>,
    open: Mutex<Option<OpenStore>>,
}

impl Store {
    pub(super) fn new(directory: PathBuf, buffer_bytes: u64) -> Self {
        Self {
            files: Files::new(directory),
            buffer_bytes,
            is_finalized: AtomicBool::new(false),
            totals: Mutex::default(),
            open: Mutex::default(),
        }
    }

    /// From now on, neither the store nor its dumps need the format of 0.6.0.
    pub(super) fn finalize(&self) {
        self.is_finalized.store(true, Ordering::Relaxed);
    }

    /// Adds the batches that are new, durably. Returns a position of the log that includes all of them.
    pub(super) fn insert(&self, batches: Vec<UsageBatch>, now_ms: u64) -> io::Result<UsageLogPosition> {
        self.with(|open| {
            open.add(batches.into_iter().map(|batch| Ok(UsageBatch { stored_ms: now_ms, ..batch })))?;
            open.prepare_rollback(&self.files, self.format(&open.totals))?;
            Ok(UsageLogPosition { epoch: open.totals.epoch(), index: open.totals.head().last })
        })
    }

    /// Notes that the store has had all of the cluster's usage.
    pub(super) fn seed(&self) -> io::Result<()> {
        if self.head()?.seeded { Ok(()) } else { self.with(|open| open.seed()) }
    }

    /// Flushes, trims and expires. True when there is more to delete.
    pub(super) fn maintain(&self, upkeep: &Upkeep) -> io::Result<bool> {
        self.with(|open| {
            open.prepare_rollback(&self.files, self.format(&open.totals))?;
            upkeep.run(open, &self.files)
        })
    }

    /// For what needs no log.
    pub(crate) fn totals(&self) -> io::Result<Arc<Totals>> {
        let totals = self.totals.lock().clone();
        totals.map_or_else(|| self.with(|open| Ok(Arc::clone(&open.totals))), Ok)
    }

    pub(super) fn head(&self) -> io::Result<UsageStoreHead> {
        Ok(self.totals()?.head())
    }

    /// The space that the store needs on disk.
    pub(super) fn size(&self) -> io::Result<u64> {
        self.read(|reader| reader.size())
    }

    /// The rows for each question, and the batches of `source` that they include. An error of the kind `InvalidInput` says that there are too many.
    pub(crate) fn query(&self, questions: &[Question], source: &[u8], now_ms: u64) -> io::Result<(Vec<Vec<Row>>, UsageSequences)> {
        self.totals()?.scan(questions, now_ms, |reader, scans| {
            let results = scans.into_iter().map(|scan| bounded_rows(scan, reader)).collect::<io::Result<_>>()?;
            Ok((results, layout::source(reader.records(), source)?.stored.unwrap_or_default()))
        })
    }

    /// How far each edge has reported that was heard within the last day.
    pub(crate) fn edges(&self) -> io::Result<Vec<UsageEdge>> {
        self.read(|reader| reader.records().all(&[layout::EDGE]))
    }

    /// The journals that have reported lately, or were lost.
    pub(super) fn journals(&self) -> io::Result<Vec<tidegate_proto::v1::UsageJournal>> {
        self.read(|reader| reader.records().all(&[layout::JOURNAL]))
    }

    /// Adds to each of these regions the times whose usage the totals may lack.
    pub(crate) fn add_gaps(&self, regions: &mut [tidegate_admin::read::RegionProgress], now_ms: u64) -> io::Result<()> {
        for (name, gap) in self.journals()?.iter().flat_map(|journal| super::lost_journals::gaps(journal, now_ms)) {
            if let Some(region) = regions.iter_mut().find(|region| region.region == name) {
                region.gaps.push(gap);
            }
        }
        Ok(())
    }

    /// The regions whose totals a restore has moved to another region.
    pub(crate) fn renamed_regions(&self) -> io::Result<Vec<String>> {
        let mut regions = Vec::new();
        self.read(|reader| {
            reader.records().visit(&layout::renamed_key(""), &mut |key, _| {
                regions.push(String::from_utf8_lossy(&key[1..]).into_owned());
                Ok(())
            })
        })?;
        Ok(regions)
    }

    /// The names of the revoked keys among `ids`.
    pub(crate) fn names_of<'a>(&self, ids: impl Iterator<Item = &'a str>) -> io::Result<BTreeMap<String, String>> {
        self.read(|reader| {
            let found = ids.filter_map(|id| reader.records().get::<UsageKeyName>(&layout::name_key(id)).transpose());
            found.map(|key| key.map(|key| (key.id, key.name))).collect()
        })
    }

    /// The ids of the revoked keys with this name.
    pub(crate) fn revoked_named(&self, name: &str) -> io::Result<Vec<String>> {
        let all: Vec<UsageKeyName> = self.read(|reader| reader.records().all(&[layout::NAME]))?;
        Ok(all.into_iter().filter(|key| key.name == name).map(|key| key.id).collect())
    }

    pub(super) fn source(&self, id: &Bytes) -> io::Result<UsageSource> {
        self.read(|reader| layout::source(reader.records(), id))
    }

    pub(super) fn sources(&self) -> io::Result<Vec<UsageSource>> {
        self.read(|reader| reader.records().all(&[layout::SOURCE]))
    }

    /// Whether each of these batches is in the totals.
    pub(super) fn has(&self, batches: &[UsageBatch]) -> io::Result<Vec<bool>> {
        self.read(|reader| {
            let stored = |batch: &UsageBatch| {
                Ok(layout::source(reader.records(), &batch.source)?.stored.unwrap_or_default().contains(batch.sequence))
            };
            batches.iter().map(stored).collect()
        })
    }

    /// The numbers of the batches after a position; from the start of the log if the position is not in it.
    pub(super) fn tail(&self, after: UsageLogPosition) -> io::Result<UsageTail> {
        let totals = self.totals()?;
        let epoch = totals.epoch();
        totals.read(|reader| {
            let head = reader.head;
            let index = if after.epoch == epoch { after.index.clamp(head.trimmed, head.last) } else { head.trimmed };
            let last = head.last.min(index + TAIL_BATCHES);
            let number = |index| {
                let UsageBatch { source, sequence, .. } = layout::batch(reader.records(), index)?;
                Ok(UsageBatch { source, sequence, ..UsageBatch::default() })
            };
            let batches = (index + 1..=last).map(number).collect::<io::Result<_>>()?;
            Ok(UsageTail { after: Some(UsageLogPosition { epoch, index }), batches, more: last < head.last, seeded: head.seeded })
        })
    }

    /// The first of these batches of the log, as many as make one response.
    pub(super) fn fetch(&self, epoch: u64, indices: &[u64]) -> io::Result<Vec<UsageBatch>> {
        let totals = self.totals()?;
        if totals.epoch() != epoch {
            return Ok(Vec::new());
        }
        totals.read(|reader| {
            let mut batches = Vec::new();
            let mut bytes = 0;
            for index in indices {
                let Some(batch) = reader.records().get::<UsageBatch>(&layout::log_key(*index))? else { break };
                bytes += batch.rows.len();
                batches.push(batch);
                if bytes >= FETCH_BYTES {
                    break;
                }
            }
            Ok(batches)
        })
    }

    /// The whole store, compressed.
    pub(super) fn dump_to(&self, out: &mut dyn io::Write) -> io::Result<()> {
        let totals = self.totals()?;
        dump::write(&totals, self.format(&totals), out)
    }

    /// Replaces the store by the dump of another. What is still in this one's log is kept.
    pub(super) fn replace(&self, dump: &mut dyn io::BufRead) -> io::Result<()> {
        let mut incoming = OpenStore::new(dump::read(dump, self.files.incoming()?)?, self.buffer_bytes)?;
        self.with(|open| {
            let head = open.totals.head();
            if head.seeded {
                incoming.seed()?;
            }
            incoming.add((head.trimmed + 1..=head.last).map(|index| open.batch(index)))?;
            self.files.use_incoming(incoming.into_totals()?)?;
            // The file for a rollback must be closed before it is opened again.
            open.rollback = None;
            *open = OpenStore::new(self.files.open_newest()?, self.buffer_bytes)?;
            *self.totals.lock() = Some(Arc::clone(&open.totals));
            open.prepare_rollback(&self.files, self.format(&open.totals))
        })
    }

    /// Makes a dump the store that the next opening finds, on a node in `region`.
    pub(super) fn stage(&self, dump: &mut dyn io::BufRead, region: &str) -> io::Result<()> {
        let incoming = OpenStore::new(dump::read(dump, self.files.incoming()?)?, self.buffer_bytes)?;
        adopt::adopt(&incoming.totals, region)?;
        self.files.stage_incoming(incoming.into_totals()?)
    }

    pub(super) fn unstage(&self) -> io::Result<()> {
        self.files.unstage()
    }

    /// A node that starts may see the cluster's level only later, so the store remembers it too.
    fn format(&self, totals: &Totals) -> Format {
        if self.is_finalized.load(Ordering::Relaxed) || totals.head().format == Format::V2 as u32 { Format::V2 } else { Format::V1 }
    }

    fn read<T>(&self, work: impl FnOnce(&Reader<'_>) -> io::Result<T>) -> io::Result<T> {
        self.totals()?.read(work)
    }

    fn with<T>(&self, work: impl FnOnce(&mut OpenStore) -> io::Result<T>) -> io::Result<T> {
        let mut slot = self.open.lock();
        let open = match &mut *slot {
            Some(open) => open,
            None => {
                self.files.use_staged()?;
                rollback::migrate(&self.files)?;
                let open = slot.insert(OpenStore::new(self.files.open_newest()?, self.buffer_bytes)?);
                *self.totals.lock() = Some(Arc::clone(&open.totals));
                open
            }
        };
        work(open)
    }
}

fn bounded_rows(scan: Scan<'_>, reader: &Reader<'_>) -> io::Result<Vec<Row>> {
    let mut all = Vec::new();
    scan.visit(reader, MOST_ROWS + 1, &mut |rows| {
        if all.len() + rows.len() > MOST_ROWS {
            let message = format!("the report has more than {MOST_ROWS} rows: add a filter, or ask for less time or fewer names");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        all.extend(rows);
        Ok(())
    })?;
    Ok(all)
}

const TAIL_BATCHES: u64 = 5_000;
const FETCH_BYTES: usize = 1 << 20;
/// About 200 MB while a response is made.
const MOST_ROWS: usize = 100_000;

#[cfg(test)]
mod tests;

//! The journal's write position and the positions of its exports.

use std::collections::BTreeSet;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::Thread;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::segment::Position;

/// How far the journal is written, and where its readers are.
#[derive(Default)]
pub struct Progress {
    written: Mutex<Position>,
    readers: Mutex<Vec<(String, u64)>>,
    /// The writer has ended: what is written is all there will be.
    ended: AtomicBool,
    /// Whether `failing` has the journal. Requests read it.
    is_unwritable: AtomicBool,
    /// Up to where the region's ledger is known to have every record.
    in_region: Mutex<Position>,
    /// Destinations that take nothing at the moment.
    failing: Mutex<BTreeSet<Destination>>,
    /// The readers that sleep while there are no new records.
    pub(crate) region_export: Notify,
    pub(crate) collector: OnceLock<Thread>,
}

/// Where records go.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Destination {
    /// The disk with the journal.
    Journal,
    /// The region's ledger.
    Region,
    /// The usage totals on control nodes.
    Control,
    /// The directory of files for a warehouse, or of finished objects.
    Files,
    /// The object store.
    Objects,
}

impl Destination {
    /// Every one.
    pub const ALL: [Self; 5] = [Self::Journal, Self::Region, Self::Control, Self::Files, Self::Objects];

    /// The name in `tidegate status`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Journal => "journal",
            Self::Region => "region",
            Self::Control => "control",
            Self::Files => "files",
            Self::Objects => "objects",
        }
    }
}

impl Progress {
    /// Up to where whole entries are written.
    pub fn written(&self) -> Position {
        *self.written.lock()
    }

    /// The writer ends: what is written is all there will be.
    pub fn end(&self) {
        self.ended.store(true, Ordering::Release);
        self.wake_readers();
    }

    /// Records were written. Other entries, such as the progress of streams, wake nobody.
    pub fn wake_readers(&self) {
        self.region_export.notify_one();
        self.collector.get().into_iter().for_each(Thread::unpark);
    }

    /// The writer has ended.
    pub fn has_ended(&self) -> bool {
        self.ended.load(Ordering::Acquire)
    }

    /// Destinations that take nothing at the moment.
    pub fn failing(&self) -> Vec<Destination> {
        self.failing.lock().iter().copied().collect()
    }

    /// Whether the journal takes nothing at the moment. Every other destination gets its records from it.
    #[inline]
    pub fn is_unwritable(&self) -> bool {
        self.is_unwritable.load(Ordering::Relaxed)
    }

    /// Notes that a destination takes nothing, or that it works again.
    pub fn fails(&self, receiver: Destination, is_failing: bool) {
        if receiver == Destination::Journal {
            self.is_unwritable.store(is_failing, Ordering::Relaxed);
        }
        let mut failing = self.failing.lock();
        if is_failing {
            failing.insert(receiver);
        } else {
            failing.remove(&receiver);
        }
    }

    /// Whether the region's ledger is known to have everything that is written.
    pub fn is_in_region(&self) -> bool {
        *self.in_region.lock() >= self.written()
    }

    pub(crate) fn reached_region(&self, until: Position) {
        *self.in_region.lock() = until;
    }

    pub(crate) fn advance(&self, to: Position) {
        *self.written.lock() = to;
    }

    /// A reader needs this segment and what follows.
    pub fn reader_at(&self, name: &str, segment: u64) {
        let mut readers = self.readers.lock();
        match readers.iter_mut().find(|(reader, _)| reader == name) {
            Some((_, at)) => *at = segment,
            None => readers.push((name.to_owned(), segment)),
        }
    }

    /// Every reader and the first segment that it needs.
    pub(crate) fn readers(&self) -> Vec<(String, u64)> {
        self.readers.lock().clone()
    }
}

//! Per-thread batches of ledger records, which the writer collects every few milliseconds.
//!
//! A request writes its record itself, when it ends: everything that the record is made of is then in this core's cache, and the writer
//! need not fetch it from there field by field. That halves the writer's work (`docs/internals/performance.md`). The writer keeps only the beginning
//! of an open request, and gives it back to be freed by the thread that made it.
//!
//! Nobody waits for a disk here: a thread's lock is held by its own requests while one writes its record, and by the writer only to exchange the
//! batch for an empty one.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::Thread;

use parking_lot::Mutex;
use tidegate_journal::entry::{self, Record};
use tidegate_journal::frame;
use tidegate_ledger::{Ending, RecentTotals, Row, UsageTotals};
use tidegate_proto::v1::{Holding, JournalEntry};

use super::reservation::reservation_bytes;
use super::{Feed, Opening, PendingSettlement};
use crate::spend::thread_number::thread_number;

/// The batches of all threads.
pub(super) struct Batches {
    lanes: [Mutex<Lane>; LANES],
    /// Most notes in a batch.
    most: usize,
    /// A journal or the reports to control nodes need the records; otherwise only the totals and the list of requests do.
    journalled: bool,
    pub(super) feed: Arc<Feed>,
    writer: OnceLock<Thread>,
    stopping: AtomicBool,
}

#[derive(Default)]
struct Lane {
    batch: Batch,
    /// Number of batches that were fetched. The beginnings in earlier batches are with the writer.
    fetched: u64,
    /// The writer sleeps until it is woken.
    asleep: bool,
    /// The writer is about to end, so the lane takes nothing more.
    closed: bool,
}

/// What the requests of one thread have left since the writer last fetched a batch.
#[derive(Default)]
pub(super) struct Batch {
    /// Requests that have begun; `None` where the request has ended since.
    pub(super) begun: Vec<Option<OpenRequest>>,
    /// What attempts of requests in earlier batches have reserved.
    pub(super) holding: Vec<(Key, Holding)>,
    /// Requests in earlier batches that have ended.
    pub(super) ended: Vec<Key>,
    /// Frames of the journal, one per record.
    pub(super) entries: Vec<u8>,
    /// Where in `entries` the payload of records lies that have a reservation.
    pub(super) unsettled: Vec<Range<usize>>,
    /// What the budgets of end users have counted.
    pub(super) budget_rows: Vec<Row>,
    /// Number of records by [`Ending::ALL`].
    pub(super) endings: [u64; Ending::ALL.len()],
    /// The totals of these records.
    pub(super) totals: RecentTotals,
    /// Pending settlements, to be settled once the records are written.
    pub(super) owed: Vec<PendingSettlement>,
    /// Beginnings that the writer does not need any more.
    pub(super) returned: Vec<OpenRequest>,
}

/// A request that has begun.
pub(super) struct OpenRequest {
    pub(super) opening: Opening,
    /// What its attempts have reserved.
    pub(super) holding: Vec<Holding>,
}

/// The address of a request's context. No other request has it for as long as the beginning of this one is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Key(usize);

impl Key {
    pub(super) fn of(opening: &Opening) -> Self {
        Self(Arc::as_ptr(&opening.context) as usize)
    }
}

/// Says where the beginning of a request is noted.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ticket {
    lane: usize,
    key: Key,
    /// Batch and place; `None` when there was no room.
    place: Option<(u64, usize)>,
}

impl Ticket {
    /// There was room for the beginning.
    pub(super) fn is_noted(&self) -> bool {
        self.place.is_some()
    }
}

impl Batches {
    pub(super) fn new(most: usize, journalled: bool) -> Self {
        let lanes = std::array::from_fn(|_| Mutex::default());
        Self { lanes, most, journalled, feed: Arc::default(), writer: OnceLock::new(), stopping: AtomicBool::new(false) }
    }

    /// Notes that a request begins. The ticket is valid for [`Batches::end`] even when there was no room.
    pub(super) fn begin(&self, opening: Opening) -> Ticket {
        let number = thread_number() % LANES;
        let key = Key::of(&opening);
        let mut lane = self.lanes[number].lock();
        let wake = std::mem::take(&mut lane.asleep);
        let place = lane.has_room(self.most).then(|| (lane.fetched, lane.batch.begun.len()));
        // Dropped after the lock is released, like the beginnings that the writer gave back: hardly more of them come back than begin, so that
        // two at a time are enough.
        let rejected = match place {
            Some(_) => {
                lane.batch.begun.push(Some(OpenRequest { opening, holding: Vec::new() }));
                None
            }
            None => Some(opening),
        };
        let returned = (lane.batch.returned.pop(), lane.batch.returned.pop());
        drop(lane);
        drop((rejected, returned));
        self.wake_if(wake);
        Ticket { lane: number, key, place }
    }

    /// Notes what an attempt of an open request has reserved; false when there is no room.
    pub(super) fn hold(&self, ticket: Ticket, holding: Holding) -> bool {
        // Without its beginning, nobody would know which request this belongs to.
        let Some((batch, at)) = ticket.place else { return false };
        let mut guard = self.lanes[ticket.lane].lock();
        let lane = &mut *guard;
        let wake = std::mem::take(&mut lane.asleep);
        let has_room = lane.has_room(self.most);
        let begun = if batch == lane.fetched { lane.batch.begun.get_mut(at).and_then(Option::as_mut) } else { None };
        let noted = match begun {
            Some(begun) => {
                begun.holding.push(holding);
                true
            }
            None if has_room => {
                lane.batch.holding.push((ticket.key, holding));
                true
            }
            None => false,
        };
        drop(guard);
        self.wake_if(wake);
        noted
    }

    /// Writes the record of a request that has ended, and takes over its pending settlements; false when there is no room. `keep` gets its
    /// `JournalEntry` in any case.
    pub(super) fn end(
        &self,
        ticket: Ticket,
        record: &Record<'_>,
        owed: &mut [Option<PendingSettlement>; 2],
        keep: impl FnOnce(&[u8]),
    ) -> bool {
        let reservations = owed.each_ref().map(|owed| owed.as_ref().map(|owed| reservation_bytes(&owed.reservation)).unwrap_or_default());
        let mut guard = self.lanes[ticket.lane].lock();
        let lane = &mut *guard;
        let wake = std::mem::take(&mut lane.asleep);
        let has_room = lane.has_room(self.most);
        let batch = &mut lane.batch;
        // Dropped after the lock is released.
        let begun = match ticket.place {
            Some((number, at)) if number == lane.fetched => batch.begun.get_mut(at).and_then(Option::take),
            Some(_) => {
                batch.ended.push(ticket.key);
                None
            }
            None => None,
        };
        let start = batch.entries.len();
        let entry = frame::append_with(&mut batch.entries, |out| entry::ended(record, &reservations[0], &reservations[1], out));
        let length = entry.len();
        keep(entry);
        if has_room {
            let end = batch.entries.len();
            if self.journalled && reservations.iter().any(|reservation| !reservation.is_empty()) {
                batch.unsettled.push(end - length..end);
            }
            batch.endings[record.addend.ending as usize] += 1;
            batch.totals.add(record.addend);
            for mark in record.end_user_budgets {
                batch.budget_rows.push(mark.row(record.addend.region, &UsageTotals::of(record.addend)));
            }
            batch.owed.extend(owed.iter_mut().filter_map(Option::take));
        } else {
            batch.entries.truncate(start);
        }
        drop(guard);
        drop(begun);
        self.wake_if(wake);
        has_room
    }

    /// Writes an entry that counts in no totals; false when there is no room.
    pub(super) fn append(&self, entry: &JournalEntry) -> bool {
        let mut lane = self.lanes[thread_number() % LANES].lock();
        let wake = std::mem::take(&mut lane.asleep);
        let has_room = !lane.closed && lane.batch.entries.len() < APPENDED_BYTES;
        if has_room {
            frame::append(&mut lane.batch.entries, entry);
        }
        drop(lane);
        self.wake_if(wake);
        has_room
    }

    pub(super) fn wake_if(&self, asleep: bool) {
        if asleep && let Some(writer) = self.writer.get() {
            writer.unpark();
        }
    }

    /// Makes this thread the writer.
    pub(super) fn serve(&self) {
        self.writer.get_or_init(std::thread::current);
    }

    /// Exchanges the batch of a thread for an empty one; false when there is nothing in it.
    pub(super) fn exchange(&self, lane: usize, empty: &mut Batch) -> bool {
        let mut lane = self.lanes[lane].lock();
        if lane.batch.is_empty() && empty.returned.is_empty() {
            return false;
        }
        lane.fetched += 1;
        std::mem::swap(&mut lane.batch, empty);
        true
    }

    /// Asks the next request to wake the writer; false when requests have left something already, or the writer is to stop.
    pub(super) fn fall_asleep(&self) -> bool {
        self.lanes.iter().all(|lane| {
            let mut lane = lane.lock();
            lane.asleep = lane.batch.is_empty();
            lane.asleep
        }) && !self.is_stopping()
    }

    /// Asks the writer to write what there is and end.
    pub(super) fn stop(&self) {
        self.stopping.store(true, Ordering::SeqCst);
        self.wake_if(true);
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::SeqCst)
    }

    /// From here on the batches take nothing.
    pub(super) fn close(&self) {
        for lane in &self.lanes {
            lane.lock().closed = true;
        }
    }
}

impl Lane {
    fn has_room(&self, most: usize) -> bool {
        !self.closed && self.batch.begun.len() + self.batch.holding.len() + self.batch.records() < most
    }
}

impl Batch {
    pub(super) fn records(&self) -> usize {
        usize::try_from(self.endings.iter().sum::<u64>()).unwrap_or(usize::MAX)
    }

    fn is_empty(&self) -> bool {
        self.begun.is_empty() && self.ended.is_empty() && self.holding.is_empty() && self.entries.is_empty() && self.returned.is_empty()
    }
}

/// A batch grows this large only while the disk takes nothing.
const APPENDED_BYTES: usize = 1 << 20;
/// More than a usual machine has workers, so that two workers never share a batch.
pub(super) const LANES: usize = 16;

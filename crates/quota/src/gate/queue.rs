//! The order of an edge's requests that wait for the same credits. Without it, a client that has just had its turn would take the next one too.
//!
//! Edges do not know each other's queues. The first of each asks the store, and the more often the longer it has waited.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use ulid::Ulid;

use crate::bucket::{Bucket, Cost};
use crate::clock::Micros;
use crate::decision::{Mode, Rejection};
use crate::store::ReserveRequest;

#[derive(Default)]
pub(super) struct Queue {
    count: AtomicUsize,
    /// By the storage key of the credits: what each waiting request needs. IDs sort by the time of arrival.
    lines: Mutex<HashMap<Arc<str>, BTreeMap<Ulid, Cost>>>,
    /// A request has stopped waiting.
    pub(super) moved: Notify,
}

/// A place in a line. Dropping it leaves the line.
pub(super) struct Place<'a> {
    queue: &'a Queue,
    credits: Arc<str>,
    id: Ulid,
}

impl Queue {
    /// A rejection if an earlier request waits for the same credits. A request that needs much less may pass it.
    #[inline]
    pub(super) fn holds_back(&self, request: &ReserveRequest<'_>) -> Option<Rejection> {
        if self.count.load(Ordering::Relaxed) == 0 || request.terms.max_wait.is_zero() {
            return None;
        }
        let credits = request.limits.credits(request.selection)?;
        let needed = request.estimate.amount(&credits.limit);
        let lines = self.lines.lock();
        let mut earlier = lines.get(&credits.key)?.range(..request.id).take(MOST_COMPARED);
        let rejection = || Rejection { needed, is_by_running: true, is_queued: true, ..Rejection::by(credits, Mode::Exact) };
        earlier.any(|(_, other)| *other / 2 <= needed).then(rejection)
    }

    pub(super) fn join(&self, credits: &Bucket, request: &ReserveRequest<'_>) -> Place<'_> {
        self.lines.lock().entry(Arc::clone(&credits.key)).or_default().insert(request.id, request.estimate.amount(&credits.limit));
        self.count.fetch_add(1, Ordering::Relaxed);
        Place { queue: self, credits: Arc::clone(&credits.key), id: request.id }
    }
}

impl Place<'_> {
    /// How long it may leave the store unasked: half as long for every 4 s since it arrived.
    pub(super) fn longest_pause(&self, now: Micros, at_first: Duration) -> Duration {
        let halvings = (now / 1_000).saturating_sub(self.id.timestamp_ms()) / 4_000;
        at_first / (1 << halvings.min(4))
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut lines = self.queue.lines.lock();
        let is_empty = lines.get_mut(&self.credits).is_some_and(|line| line.remove(&self.id).is_some() && line.is_empty());
        if is_empty {
            lines.remove(&self.credits);
        }
        self.queue.count.fetch_sub(1, Ordering::Relaxed);
        self.queue.moved.notify_waiters();
    }
}

const MOST_COMPARED: usize = 64;

//! The one budget for what stays in memory beyond an ordinary request: large requests and responses, uploads, the lines of batches, large frames
//! and conversations of sockets, and recordings.
//!
//! A workspace may hold a multiple of what would still be free. So the heaviest one waits first, and some room is always left for another.

use std::collections::HashMap;
use std::hash::BuildHasher;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

#[derive(Debug)]
pub struct MemoryBudget {
    total: usize,
    used: Mutex<Used>,
    freed: Notify,
}

#[derive(Debug, Default)]
struct Used {
    all: usize,
    by_workspace: HashMap<u64, usize>,
    /// The workspaces that have a room beyond their share.
    overdrawn: Vec<u64>,
}

/// How much a workspace may hold, as a multiple of what is then free.
#[derive(Debug, Clone, Copy)]
pub enum Urgency {
    /// A client waits. Alone, its workspace gets three quarters of the budget.
    Foreground = 3,
    /// The work can wait, or be left out. Alone, its workspace gets half.
    Background = 1,
}

/// A part of the budget. Dropping it gives that back.
#[derive(Debug)]
pub struct Room {
    budget: Arc<MemoryBudget>,
    workspace: u64,
    urgency: Urgency,
    bytes: usize,
    /// It may grow beyond its share.
    is_overdrawn: bool,
}

impl MemoryBudget {
    pub fn new(total: usize) -> Arc<Self> {
        Arc::new(Self { total, used: Mutex::default(), freed: Notify::new() })
    }

    /// An empty room.
    pub fn room(self: &Arc<Self>, workspace: Option<&str>, urgency: Urgency) -> Room {
        let workspace = foldhash::quality::FixedState::default().hash_one(workspace);
        Room { budget: Arc::clone(self), workspace, urgency, bytes: 0, is_overdrawn: false }
    }
}

impl Room {
    /// An empty room of the same workspace.
    pub fn another(&self) -> Self {
        Self { budget: Arc::clone(&self.budget), bytes: 0, is_overdrawn: false, ..*self }
    }

    /// False if it would grow, and the workspace has its share.
    pub fn try_resize(&mut self, bytes: usize) -> bool {
        if bytes == self.bytes {
            return true;
        }
        let mut used = self.budget.used.lock();
        let own = used.by_workspace.get(&self.workspace).copied().unwrap_or(0);
        let own_after = (own - self.bytes).saturating_add(bytes);
        let all_after = (used.all - self.bytes).saturating_add(bytes);
        let free = self.budget.total.checked_sub(all_after);
        // What is larger than a share runs as the only one of its workspace, and what is larger than the budget runs alone.
        let runs_alone = own == self.bytes && (free.is_some() || used.all == own);
        let is_within_share = free.is_some_and(|free| own_after <= free.saturating_mul(self.urgency as usize));
        if bytes > self.bytes && !is_within_share && !runs_alone && !self.is_overdrawn {
            return false;
        }
        used.all = all_after;
        if own_after == 0 {
            used.by_workspace.remove(&self.workspace);
        } else {
            used.by_workspace.insert(self.workspace, own_after);
        }
        drop(used);
        if std::mem::replace(&mut self.bytes, bytes) > bytes {
            self.budget.freed.notify_waiters();
        }
        true
    }

    /// Waits for as long as that takes.
    pub(crate) async fn resized(mut self, bytes: usize) -> Self {
        let budget = Arc::clone(&self.budget);
        loop {
            let freed = pin!(budget.freed.notified());
            if self.try_resize(bytes) {
                return self;
            }
            freed.await;
        }
    }

    /// It takes at most a quarter of the budget, so that a guess neither locks others out nor waits for all of them.
    pub async fn resized_for_guess(self, bytes: usize) -> Self {
        let most = self.budget.total / 4;
        self.resized(bytes.min(most)).await
    }

    /// For a body whose size shows only while it is read. Such rooms could all wait for each other, so one of a workspace grows in any case.
    pub async fn grow(&mut self, bytes: usize) {
        let budget = Arc::clone(&self.budget);
        loop {
            let freed = pin!(budget.freed.notified());
            if self.try_resize(bytes.max(self.bytes)) || (self.overdraw() && self.try_resize(bytes)) {
                return;
            }
            freed.await;
        }
    }

    fn overdraw(&mut self) -> bool {
        let overdrawn = &mut self.budget.used.lock().overdrawn;
        self.is_overdrawn = overdrawn.len() < MOST_OVERDRAWN && !overdrawn.contains(&self.workspace);
        overdrawn.extend(self.is_overdrawn.then_some(self.workspace));
        self.is_overdrawn
    }

    /// For bytes that a client is about to send. They wait unread, so TCP slows the client down. `None` if that takes too long.
    pub async fn resized_in_time(self, bytes: usize) -> Option<Self> {
        tokio::time::timeout(LONGEST_WAIT, self.resized(bytes)).await.ok()
    }

    /// The same for a body that has begun: see [`Self::grow`].
    pub(crate) async fn grown_in_time(mut self, bytes: usize) -> Option<Self> {
        tokio::time::timeout(LONGEST_WAIT, self.grow(bytes)).await.ok().map(|()| self)
    }

    pub fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// Keeps room for `needed` bytes at most until the last slice of `body` is dropped.
    pub fn keep_for(mut self, body: Bytes, needed: usize) -> Bytes {
        self.try_resize(needed.min(self.bytes));
        Bytes::from_owner(Held { body, _room: self })
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        if self.is_overdrawn {
            self.budget.used.lock().overdrawn.retain(|workspace| *workspace != self.workspace);
        }
        self.try_resize(0);
    }
}

struct Held {
    body: Bytes,
    _room: Room,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

/// The heaviest workspace, and another.
const MOST_OVERDRAWN: usize = 2;
/// Below the minute after which proxies commonly give up on a client that cannot send.
const LONGEST_WAIT: Duration = Duration::from_secs(45);

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    /// Takes rooms of 10 bytes while it gets any.
    fn fill(budget: &Arc<MemoryBudget>, workspace: &str, urgency: Urgency) -> Vec<Room> {
        let take = || Some(budget.room(Some(workspace), urgency)).and_then(|mut room| room.try_resize(10).then_some(room));
        std::iter::from_fn(take).collect()
    }

    #[test]
    fn the_heaviest_workspace_leaves_room_for_the_next() {
        let budget = MemoryBudget::new(1_000);
        let rooms = [("a", Urgency::Background), ("a", Urgency::Foreground), ("b", Urgency::Foreground), ("c", Urgency::Background)]
            .map(|(workspace, urgency)| fill(&budget, workspace, urgency));
        assert_eq!(rooms.each_ref().map(Vec::len), [50, 25, 18, 3]);
        drop(rooms);
        assert_eq!(budget.used.lock().all, 0);
        assert!(budget.used.lock().by_workspace.is_empty());
    }

    #[test]
    fn of_rooms_that_wait_for_each_other_one_grows() {
        let budget = MemoryBudget::new(1_000);
        let mut rooms = fill(&budget, "a", Urgency::Foreground);
        assert_eq!([0, 1].map(|at| rooms[at].grow(500).now_or_never()), [Some(()), None]);
        assert_eq!(budget.room(Some("b"), Urgency::Foreground).grow(100).now_or_never(), Some(()));
        rooms.remove(0);
        assert_eq!(rooms[0].grow(500).now_or_never(), Some(()));
    }

    #[test]
    fn a_large_guess_runs_beside_others() {
        let budget = MemoryBudget::new(1_000);
        let _idle = budget.room(Some("a"), Urgency::Background).resized(10).now_or_never().unwrap();
        let _line = budget.room(Some("b"), Urgency::Background).resized_for_guess(2_000).now_or_never().unwrap();
        assert!(!fill(&budget, "c", Urgency::Foreground).is_empty());
    }

    #[test]
    fn what_exceeds_the_budget_waits_until_it_is_alone() {
        let budget = MemoryBudget::new(1_000);
        let others = fill(&budget, "a", Urgency::Background);
        let mut large = pin!(budget.room(None, Urgency::Foreground).resized(2_000));
        assert!(large.as_mut().now_or_never().is_none());
        drop(others);
        let _room = large.now_or_never().unwrap();
        assert!(fill(&budget, "a", Urgency::Foreground).is_empty());
    }
}

//! Requests that have been settled, so that nothing is settled twice.
//!
//! At thousands of requests per second these ids are by far the largest part of a store. They are forgotten a whole table at a time, so that the lock
//! is never held while each of them is checked.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ulid::Ulid;

use crate::clock::Micros;

/// Ids, and until when each is remembered.
#[derive(Debug, Default)]
pub(super) struct Remembered {
    recent: NewestFirst,
    older: NewestFirst,
    turned_at: Micros,
}

/// Ids sort by time, and nearly all that are looked up are new. So only the first few nodes of the tree are read, and these stay in the cache. A hash
/// table would be read all over, and would hold the lock for as long as it takes to grow. Dropping a tree holds it too, but much less long.
type NewestFirst = BTreeMap<Reverse<Ulid>, Micros>;

impl Remembered {
    pub(super) fn has(&self, id: Ulid, now: Micros) -> bool {
        let id = Reverse(id);
        self.recent.get(&id).or_else(|| self.older.get(&id)).is_some_and(|until| *until > now)
    }

    pub(super) fn insert(&mut self, id: Ulid, until: Micros) {
        self.recent.insert(Reverse(id), until);
    }

    /// Drops the older table, at most once per `longest`. All its ids have expired by then, because no id may be inserted for longer than `longest`.
    pub(super) fn forget(&mut self, now: Micros, longest: Micros) {
        if now >= self.turned_at.saturating_add(longest) {
            self.turned_at = now;
            self.older = std::mem::take(&mut self.recent);
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.recent.is_empty() && self.older.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_remembered_for_as_long_as_it_was_said_and_then_takes_no_room() {
        let mut remembered = Remembered::default();
        let id = Ulid::from_parts(1, 2);
        for turn in 0..10_u64 {
            let began = 1_000 + turn * 137;
            remembered.insert(id, began + 60);
            for now in began..began + 137 {
                remembered.forget(now, 60);
                assert_eq!(remembered.has(id, now), now < began + 60, "{now} of {began}");
            }
            assert!(remembered.is_empty(), "two turns later it is gone");
        }
    }
}

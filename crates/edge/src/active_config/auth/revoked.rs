//! Revoked API keys whose running responses are cut off at their next chunk.

use std::collections::{HashSet, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

/// The newest of these keys. While none is added, a stream pays one atomic load per chunk.
#[derive(Debug, Default)]
pub(crate) struct RevokedKeys {
    added: AtomicU64,
    newest: Mutex<Newest>,
}

#[derive(Debug, Default)]
struct Newest {
    ids: HashSet<String>,
    order: VecDeque<String>,
}

impl RevokedKeys {
    /// Cuts the running responses of these keys.
    pub(crate) fn add(&self, ids: Vec<String>) {
        if ids.is_empty() {
            return;
        }
        let mut newest = self.newest.lock();
        for id in ids {
            if newest.ids.insert(id.clone()) {
                newest.order.push_back(id);
            }
        }
        while newest.order.len() > REMEMBERED {
            if let Some(oldest) = newest.order.pop_front() {
                newest.ids.remove(&oldest);
            }
        }
        drop(newest);
        self.added.fetch_add(1, Ordering::Release);
    }

    /// Forgets the keys that work again, so that their next streams are not cut.
    pub(crate) fn forget(&self, works: impl Fn(&str) -> bool) {
        let Newest { ids, order } = &mut *self.newest.lock();
        order.retain(|id| !(works(id) && ids.remove(id)));
    }

    /// Whether a stream of this key is to end. `seen` is what the stream remembers between calls, 0 at first. The key is looked up only
    /// when one was added since.
    pub(crate) fn includes<'a>(&self, public_id: impl FnOnce() -> &'a str, seen: &mut u64) -> bool {
        let added = self.added.load(Ordering::Acquire);
        if added == *seen {
            return false;
        }
        *seen = added;
        self.newest.lock().ids.contains(public_id())
    }
}

/// Keys that are remembered. Before so many newer ones are added, every stream has looked.
const REMEMBERED: usize = 10_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_notices_once_and_others_do_not() {
        let revoked_keys = RevokedKeys::default();
        let mut one = 0;
        let mut other = 0;
        assert!(!revoked_keys.includes(|| "k1", &mut one));
        revoked_keys.add(vec!["k1".to_owned()]);
        assert!(revoked_keys.includes(|| "k1", &mut one));
        assert!(!revoked_keys.includes(|| "k2", &mut other));
        assert_eq!(other, 1, "nothing to look up until the next cut");
        revoked_keys.forget(|id| id == "k1");
        assert!(!revoked_keys.includes(|| "k1", &mut 0), "it was enabled again");
    }

    #[test]
    fn memory_is_bounded() {
        let revoked_keys = RevokedKeys::default();
        revoked_keys.add((0..REMEMBERED + 5).map(|number| number.to_string()).collect());
        assert_eq!(revoked_keys.newest.lock().ids.len(), REMEMBERED);
        assert!(!revoked_keys.includes(|| "0", &mut 0));
        assert!(revoked_keys.includes(|| "9999", &mut 0));
    }
}

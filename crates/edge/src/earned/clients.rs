//! Finds a client's [`Earned`] again. Its requests go on running through a new token, and through a change of its key or of the configuration.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::Earned;

/// The clients that have an account or a request.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    hasher: RandomState,
    known: Mutex<Known>,
}

#[derive(Debug, Default)]
struct Known {
    by_hash: HashMap<u64, Weak<Earned>>,
    /// Those that are gone are removed when there are so many.
    sweep_at: usize,
}

impl Clients {
    /// Of an API key or person, or of one of their end users.
    pub(crate) fn earned(&self, key: &str, end_user: Option<&str>) -> Arc<Earned> {
        let hash = self.hasher.hash_one((key, end_user));
        let mut known = self.known.lock();
        if let Some(earned) = known.by_hash.get(&hash).and_then(Weak::upgrade) {
            return earned;
        }
        if known.by_hash.len() >= known.sweep_at {
            known.by_hash.retain(|_, earned| earned.strong_count() > 0);
            known.sweep_at = 2 * known.by_hash.len();
        }
        let earned = Arc::default();
        known.by_hash.insert(hash, Arc::downgrade(&earned));
        earned
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_found_while_it_is_held_and_forgotten_afterwards() {
        let clients = Clients::default();
        let held = clients.earned("ann", None);
        for number in 0..1_000 {
            assert!(!Arc::ptr_eq(&held, &clients.earned("ann", Some(&number.to_string()))));
        }
        assert!(Arc::ptr_eq(&held, &clients.earned("ann", None)));
        assert!(clients.known.lock().by_hash.len() <= 2);
    }
}

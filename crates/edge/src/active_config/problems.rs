//! The current problems of this edge, and when each began.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tidegate_spec::fault::Fault;

use super::auth::Keys;
use super::state::{RoutingState, Target};

/// Troubles with which an edge can go on, and since when each lasts.
#[derive(Debug, Default)]
pub(crate) struct StatusProblems {
    /// The configuration file is rejected.
    pub(crate) file: Since,
    /// What the control plane sent last is rejected.
    pub(crate) revision: Since,
    /// No control node is followed.
    pub(crate) control_lost: Since,
    /// The file store cannot be read.
    pub(crate) files: Since,
    /// A client has sent an API key that is not known. That never ends.
    pub(crate) unknown_key: Since,
    /// What the process around the edge has found, by kind.
    reported: Mutex<BTreeMap<&'static str, String>>,
    /// The unknown models that a vendor has served, each with a sentence for the operator.
    new_models: Mutex<BTreeMap<String, String>>,
    audited: Mutex<Option<Audited>>,
}

/// The faults of one configuration with one table of keys. It keeps neither alive.
#[derive(Debug)]
struct Audited {
    state: Weak<RoutingState>,
    keys: Weak<Keys>,
    faults: Arc<[Fault]>,
}

const MOST_NEW_MODELS: usize = 16;

impl StatusProblems {
    pub(crate) fn note_new_model(&self, slug: String, relative: &Target) {
        let mut known = self.new_models.lock();
        if known.len() < MOST_NEW_MODELS || known.contains_key(&slug) {
            let note = format!(
                "`{slug}` is served at the estimated price of `{0}`. Check the vendor's price, and confirm it with `{slug}: {{like: {0}}}` in \
                     the `catalog` of the provider `{1}`.",
                relative.model, relative.provider.info.slug
            );
            known.insert(slug, note);
        }
    }

    /// Asks the operator to confirm those that are still a guess.
    pub(crate) fn new_models(&self, state: &RoutingState) -> Vec<String> {
        let mut known = self.new_models.lock();
        known.retain(|slug, _| matches!(state.resolve(slug), Some((_, Some(name))) if name.is_new_model()));
        known.values().cloned().collect()
    }

    /// Calls `audit` only if the configuration or the keys have changed: it looks at every key, and anybody may ask for the status.
    pub(crate) fn faults(&self, state: &Arc<RoutingState>, keys: &Arc<Keys>, audit: impl FnOnce() -> Vec<Fault>) -> Arc<[Fault]> {
        let state = Arc::downgrade(state);
        let keys = Arc::downgrade(keys);
        let mut audited = self.audited.lock();
        let current = audited.take().filter(|last| last.state.ptr_eq(&state) && last.keys.ptr_eq(&keys));
        let current = current.unwrap_or_else(|| Audited { state, keys, faults: audit().into() });
        Arc::clone(&audited.insert(current).faults)
    }

    /// `None` ends the problem of this kind.
    pub(crate) fn report(&self, kind: &'static str, message: Option<String>) {
        match message {
            Some(message) => self.reported.lock().insert(kind, message),
            None => self.reported.lock().remove(kind),
        };
    }

    pub(crate) fn reported(&self) -> BTreeMap<&'static str, String> {
        self.reported.lock().clone()
    }
}

/// The beginning of something that lasts.
#[derive(Debug, Default)]
pub(crate) struct Since(AtomicU64);

impl Since {
    /// Notes that it holds `now`, in Unix seconds. Until it ends, only the first call counts.
    pub(crate) fn holds(&self, now: u64) {
        // Where it holds already there is nothing to do.
        let _ = self.0.compare_exchange(NEVER, now.max(1), Ordering::Relaxed, Ordering::Relaxed);
    }

    /// It is over.
    pub(crate) fn ends(&self) {
        self.0.store(NEVER, Ordering::Relaxed);
    }

    /// Unix seconds of its beginning, while it lasts.
    pub(crate) fn get(&self) -> Option<u64> {
        Some(self.0.load(Ordering::Relaxed)).filter(|began| *began != NEVER)
    }
}

/// How a configuration file differs from what runs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FileDifference {
    /// Why the file as a whole is not used, if it is not.
    pub rejected: Option<String>,
    /// Sections that only a restart takes over.
    pub restart: Vec<&'static str>,
}

const NEVER: u64 = 0;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::testing::mesh;
    use crate::metrics::Metrics;

    #[test]
    fn keys_are_audited_once_for_each_change() {
        let metrics = Metrics::register(&prometheus::Registry::new()).unwrap();
        let [state, next_state] = ["old", "new"].map(|model| Arc::new(RoutingState::build(mesh(1, model), None, &metrics).unwrap()));
        let keys = Arc::new(Keys::empty(None));
        let next_keys = Arc::new(Keys::empty(None));
        let problems = StatusProblems::default();
        let is_audited = |state, keys| {
            let mut is_called = false;
            problems.faults(state, keys, || {
                is_called = true;
                Vec::new()
            });
            is_called
        };
        assert!(is_audited(&state, &keys));
        assert!(!is_audited(&state, &keys), "nothing has changed");
        assert!(is_audited(&state, &next_keys), "a key has changed");
        assert!(is_audited(&next_state, &next_keys), "the configuration has changed");
    }

    #[test]
    fn the_first_moment_counts_until_it_is_over() {
        let since = Since::default();
        assert_eq!(since.get(), None);
        since.holds(5);
        since.holds(9);
        assert_eq!(since.get(), Some(5));
        since.ends();
        since.holds(9);
        assert_eq!(since.get(), Some(9));
    }
}

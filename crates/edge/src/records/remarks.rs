//! What is learned of a running request away from its generation, and belongs in its record: why it failed, and what guardrails did.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tidegate_journal::entry::Remarks;

/// By the ID of the request. Some are never taken, such as those of a request that only counts tokens, so the older half is dropped when the
/// newer is full.
#[derive(Default)]
pub(crate) struct PendingRemarks(Mutex<Halves>);

#[derive(Default)]
struct Halves {
    newer: HashMap<Arc<str>, Remarks>,
    older: HashMap<Arc<str>, Remarks>,
}

impl PendingRemarks {
    pub(crate) fn edit(&self, id: &Arc<str>, edit: impl FnOnce(&mut Remarks)) {
        let mut halves = self.0.lock();
        let mut remarks = halves.take(id).unwrap_or_default();
        edit(&mut remarks);
        if halves.newer.len() >= HALF {
            halves.older = std::mem::take(&mut halves.newer);
        }
        halves.newer.insert(Arc::clone(id), remarks);
    }

    #[cold]
    pub(crate) fn take(&self, id: &str) -> Option<Remarks> {
        self.0.lock().take(id)
    }

    /// Moves the remarks of a request to its new ID.
    pub(crate) fn rename(&self, old: &str, new: &Arc<str>) {
        if let Some(taken) = self.take(old) {
            self.edit(new, |remarks| *remarks = taken);
        }
    }
}

impl Halves {
    fn take(&mut self, id: &str) -> Option<Remarks> {
        self.newer.remove(id).or_else(|| self.older.remove(id))
    }
}

/// More than the requests that an edge has in flight.
const HALF: usize = 20_000;

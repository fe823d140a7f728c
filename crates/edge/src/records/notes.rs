//! What policies did to the latest requests, for `tidegate explain` and the console. A note never has a value from a prompt.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

/// Oldest first, each with the ID of its request.
#[derive(Default)]
pub(crate) struct Notes(Mutex<VecDeque<(Arc<str>, String)>>);

impl Notes {
    pub(crate) fn add(&self, id: &Arc<str>, note: String) {
        let mut notes = self.0.lock();
        if notes.len() >= KEPT {
            notes.pop_front();
        }
        notes.push_back((Arc::clone(id), note));
    }

    /// Moves the notes that a request has just got to its new ID.
    pub(crate) fn rename(&self, old: &str, new: &Arc<str>) {
        self.0.lock().iter_mut().rev().take(64).filter(|(id, ..)| **id == *old).for_each(|(id, ..)| *id = Arc::clone(new));
    }

    pub(crate) fn of(&self, id: &str) -> Vec<String> {
        self.0.lock().iter().filter(|(of, ..)| **of == *id).map(|(_, note)| note.clone()).collect()
    }
}

/// About 4 MB when full.
const KEPT: usize = 20_000;

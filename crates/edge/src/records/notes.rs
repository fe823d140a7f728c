//! What policies did to the latest requests, for `tidegate explain` and the console. A note never has a value from a prompt.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use tidegate_guardrails::Action;

/// Oldest first, each with the ID of its request, and with the action if it is about a finding of a guardrail.
#[derive(Default)]
pub(crate) struct Notes(Mutex<VecDeque<Note>>);

/// The id of a request, the text, and the action if it is about the finding of a guardrail.
type Note = (Arc<str>, String, Option<Action>);

impl Notes {
    pub(crate) fn add(&self, id: &Arc<str>, note: String) {
        self.add_with(id, note, None);
    }

    pub(crate) fn add_with(&self, id: &Arc<str>, note: String, action: Option<Action>) {
        let mut notes = self.0.lock();
        if notes.len() >= KEPT {
            notes.pop_front();
        }
        notes.push_back((Arc::clone(id), note, action));
    }

    /// Moves the notes that a request has just got to its new ID.
    pub(crate) fn rename(&self, old: &str, new: &Arc<str>) {
        self.0.lock().iter_mut().rev().take(64).filter(|(id, ..)| **id == *old).for_each(|(id, ..)| *id = Arc::clone(new));
    }

    pub(crate) fn of(&self, id: &str) -> Vec<String> {
        self.0.lock().iter().filter(|(of, ..)| **of == *id).map(|(_, note, _)| note.clone()).collect()
    }

    /// What guardrails did, by the ID of the request.
    pub(crate) fn actions(&self) -> HashMap<Arc<str>, BTreeSet<Action>> {
        let found: Vec<_> = self.0.lock().iter().filter_map(|(id, _, action)| action.map(|action| (Arc::clone(id), action))).collect();
        let mut all: HashMap<_, BTreeSet<_>> = HashMap::new();
        found.into_iter().for_each(|(id, action)| all.entry(id).or_default().extend([action]));
        all
    }
}

/// About 4 MB when full.
const KEPT: usize = 20_000;

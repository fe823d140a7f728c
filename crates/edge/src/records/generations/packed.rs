//! A finished generation in as little memory as it needs. The next one in the same slot uses that memory again.

use std::sync::Arc;

use prost::Message;
use tidegate_ledger::Generation;
use tidegate_proto::v1::journal_entry::Entry;
use tidegate_proto::v1::{GenerationRecord, JournalEntry};
use tidegate_routing::{Decision, Timestamp};

use super::ID_LENGTH;
use crate::active_config::state::RoutingState;
use crate::records::finished::Finished;

/// Its record as the journal has it, and its decision.
#[derive(Clone)]
pub(crate) struct Packed {
    pub(super) ended: Timestamp,
    pub(super) id: [u8; ID_LENGTH],
    entry: Vec<u8>,
    decision: Option<Decision>,
    state: Arc<RoutingState>,
}

impl Packed {
    /// Packs a generation into new memory. `entry` is its `JournalEntry`.
    pub(super) fn new(finished: &Finished<'_>, entry: &[u8]) -> Self {
        let decision = finished.decision.cloned();
        let state = Arc::clone(&finished.context.state);
        Self { ended: finished.ended(), id: id_of(finished), entry: entry.to_vec(), decision, state }
    }

    /// Packs another generation into the same memory.
    pub(super) fn again(&mut self, finished: &Finished<'_>, entry: &[u8]) {
        self.ended = finished.ended();
        self.id = id_of(finished);
        overwrite(&mut self.entry, entry);
        match (&mut self.decision, finished.decision) {
            (Some(kept), Some(decision)) => kept.clone_from(decision),
            (kept, decision) => *kept = decision.cloned(),
        }
        if !Arc::ptr_eq(&self.state, &finished.context.state) {
            self.state = Arc::clone(&finished.context.state);
        }
    }

    /// Whether this is its id.
    pub(super) fn is(&self, id: &str) -> bool {
        self.id == id.as_bytes()
    }

    /// The record. `None` when its bytes cannot be read, which does not happen to bytes that this process wrote.
    pub(crate) fn record(&self) -> Option<Generation> {
        self.journal_record()?.try_into().ok()
    }

    /// The same as the journal has it.
    pub(crate) fn journal_record(&self) -> Option<GenerationRecord> {
        match JournalEntry::decode(self.entry.as_slice()).ok()?.entry? {
            Entry::Ended(record) => Some(record),
            _ => None,
        }
    }

    /// Its routing decision; `None` if it was not routed.
    pub(crate) fn decision(&self) -> Option<&Decision> {
        self.decision.as_ref()
    }

    /// The state that the indices of its decision refer to.
    pub(crate) fn state(&self) -> &RoutingState {
        &self.state
    }
}

/// The id as bytes; all zeros, which nobody asks for, when it was not made here.
fn id_of(finished: &Finished<'_>) -> [u8; ID_LENGTH] {
    finished.context.arrived.id.as_bytes().try_into().unwrap_or([0; ID_LENGTH])
}

/// Uses the memory again only if it fits. Otherwise each slot would grow, lap by lap, to twice the longest record that it has ever had.
fn overwrite(kept: &mut Vec<u8>, bytes: &[u8]) {
    if (bytes.len()..=bytes.len() + bytes.len() / 4).contains(&kept.capacity()) {
        kept.clear();
        kept.extend_from_slice(bytes);
    } else {
        *kept = bytes.to_vec();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_keeps_little_more_than_its_latest_record() {
        let mut kept = Vec::new();
        for length in [300, 301, 5_000, 300, 290] {
            overwrite(&mut kept, &vec![7; length]);
            assert!(kept == vec![7; length] && kept.capacity() <= length * 5 / 4, "{length}: {}", kept.capacity());
        }
    }
}

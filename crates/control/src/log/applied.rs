//! The applied state, as consensus accesses it.

use bytes::Bytes;
use tidegate_consensus::{Application, Frozen, RestoreError};

use crate::log::machine::Machine;
use crate::log::state::State;

/// The state as consensus sees it.
pub(crate) struct Applied(pub(crate) Machine);

impl Application for Applied {
    fn apply(&mut self, index: u64, term: u64, payload: Bytes) -> Bytes {
        self.0.apply(index, term, payload)
    }

    fn understands(&self, payload: &[u8]) -> Result<(), String> {
        Machine::understands(payload)
    }

    fn freeze(&self) -> Box<dyn Frozen> {
        Box::new(FrozenState(self.0.freeze()))
    }

    fn restore(&mut self, sections: Vec<(String, Bytes)>) -> Result<(), RestoreError> {
        self.0.restore(sections).map_err(|error| RestoreError { section: error.section().to_owned(), reason: error.to_string() })
    }
}

struct FrozenState(State);

impl Frozen for FrozenState {
    fn sections(&self) -> Vec<(String, Bytes)> {
        self.0.to_sections()
    }
}

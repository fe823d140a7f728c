//! The restrictions of the served configuration and its API keys that do not do what they say.

use std::sync::Arc;

use tidegate_spec::fault::{EdgeFacts, Fault};

use super::Shared;
use crate::active_config::auth::faults;
use crate::active_config::state::RoutingState;

impl Shared {
    pub(crate) fn faults(&self) -> Arc<[Fault]> {
        let state = self.state.load_full();
        let keys = self.access.keys.load_full();
        self.problems.faults(&state, &keys, || faults::of_served(&state.config, &state.owners, &keys, &self.facts(&state)))
    }

    pub(crate) fn facts(&self, state: &RoutingState) -> EdgeFacts {
        EdgeFacts { discovered: state.discovered_models(), receiver_region: self.telemetry.receiver_region().map(str::to_owned) }
    }
}

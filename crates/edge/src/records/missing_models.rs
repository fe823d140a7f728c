//! Counts the requests that a configuration on trial rejects because of a missing model.
//!
//! A configuration that loses a model returns 404, which the 5xx rate does not show. Clients also ask for models that never existed, so
//! only two cases count: a model without endpoints, and a model that the previous configuration had.

use std::collections::BTreeSet;

use arc_swap::ArcSwap;

use crate::active_config::state::RoutingState;
use crate::error::EdgeError;

/// Names that only the configuration before served. Read only when a request ends with an error.
#[derive(Default)]
pub(crate) struct Missed {
    models: ArcSwap<BTreeSet<String>>,
}

impl Missed {
    /// A configuration takes the place of another and has yet to prove itself.
    pub(crate) fn begin(&self, before: &RoutingState, now: &RoutingState) {
        let has: BTreeSet<&str> = now.model_names().collect();
        let missed: BTreeSet<String> = before.model_names().filter(|name| !has.contains(name)).map(str::to_owned).collect();
        self.models.store(missed.into());
    }

    /// The configuration has proven itself: what it leaves out is left out on purpose.
    pub(crate) fn end(&self) {
        if !self.models.load().is_empty() {
            self.models.store(BTreeSet::new().into());
        }
    }

    /// Whether a rejection is the configuration's fault rather than the client's.
    pub(crate) fn is_ours(&self, error: &EdgeError) -> bool {
        match error {
            EdgeError::NoRoute { why, .. } => why.excluded_by.is_empty() || why.code == tidegate_routing::NoRouteCode::Drained,
            EdgeError::UnknownModel { model, .. } => self.models.load().contains(model),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use prometheus::Registry;

    use super::*;
    use crate::config::testing::mesh;
    use crate::metrics::Metrics;

    #[test]
    fn a_model_that_was_there_before_is_missed_until_the_trial_ends() {
        let missed = Missed::default();
        let unknown = |model: &str| EdgeError::UnknownModel { model: model.to_owned(), similar: Vec::new() };
        let metrics = Metrics::register(&Registry::new()).unwrap();
        let [before, now] = ["old", "new"].map(|model| RoutingState::build(mesh(1, model), None, &metrics).unwrap());
        missed.begin(&before, &now);
        assert!(missed.is_ours(&unknown("old")));
        assert!(!missed.is_ours(&unknown("never-was")) && !missed.is_ours(&unknown("new")));
        missed.end();
        assert!(!missed.is_ours(&unknown("old")));
    }
}

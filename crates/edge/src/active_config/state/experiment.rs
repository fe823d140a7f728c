//! An experiment with its models looked up.

use std::sync::Arc;

use tidegate_quality::Experiment;
use tidegate_quota::{Dimension, Limit, Scope, Window};
use tidegate_routing::{EndpointIndex, ModelIndex};

use super::RoutingState;
use crate::active_config::auth::Principal;

pub(crate) struct ActiveExperiment {
    pub(crate) config: Experiment,
    /// See [`Experiment::id`].
    pub(crate) id: u64,
    /// `None` for a class.
    pub(crate) model: Option<ModelIndex>,
    pub(crate) candidate: ModelIndex,
    pub(crate) judge: Option<ModelIndex>,
}

impl ActiveExperiment {
    pub(crate) fn is_shadow(&self) -> bool {
        self.config.shadow.is_some()
    }

    /// Who pays for shadow traffic, up to `limit` micro-dollars.
    pub(crate) fn payer(&self, limit: u64) -> Arc<Principal> {
        let limit = Limit::new(Scope::Key, Dimension::Spend(Window::Total), limit);
        Arc::new(Principal::of_gateway(&tidegate_ledger::shadow_key(&self.config.name), Some(limit)))
    }

    /// The endpoints of `model` that the experiment tries, if it names a provider.
    pub(crate) fn tried_endpoints(&self, model: ModelIndex, state: &RoutingState) -> Vec<EndpointIndex> {
        let is_tried = |endpoint: &EndpointIndex| Some(&state.target(*endpoint).provider.info.slug) == self.config.provider.as_ref();
        state.snapshot.endpoints_of(model).iter().copied().filter(|endpoint| model == self.candidate && is_tried(endpoint)).collect()
    }

    /// `None` while a server has not yet listed the candidate.
    pub(super) fn of(config: &Experiment, state: &RoutingState) -> Option<Self> {
        Some(Self {
            id: config.id(),
            model: state.snapshot.model(&config.model),
            candidate: state.snapshot.model(&config.candidate)?,
            judge: config.shadow.as_ref().and_then(|shadow| state.snapshot.model(shadow.judge.as_ref()?)),
            config: config.clone(),
        })
    }
}

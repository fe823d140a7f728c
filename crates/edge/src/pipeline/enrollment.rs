//! A request's place in an experiment, and the generation id that carries it to whichever edge gets the feedback.

use std::sync::Arc;

use secrecy::ExposeSecret;
use tidegate_quality::{Assignment, Tally, Variant};
use tidegate_routing::{EndpointIndex, ModelIndex};
use ulid::Ulid;

use crate::active_config::auth::Principal;
use crate::active_config::hash;
use crate::active_config::state::{ActiveExperiment, RoutingState};
use crate::shared::Shared;

#[derive(Debug, Clone)]
pub(crate) struct Enrollment {
    /// The position in the experiments of the request's configuration.
    pub(crate) at: usize,
    pub(crate) assignment: Assignment,
    /// The model that is to serve it. Any other is a fallback, which counts as an error.
    pub(crate) model: ModelIndex,
    /// The client's, also for a copy.
    pub(crate) workspace: Option<Arc<str>>,
}

impl Enrollment {
    pub(crate) fn experiment<'a>(&self, state: &'a RoutingState) -> &'a ActiveExperiment {
        &state.experiments[self.at]
    }

    /// Changes the tally that it counts in.
    pub(crate) fn tally(&self, shared: &Shared, state: &RoutingState, change: impl FnOnce(&mut Tally)) {
        tally(shared, self.experiment(state), self.workspace.as_deref(), change);
    }

    /// Whether an endpoint belongs to its variant. Any other is a fallback.
    pub(crate) fn is_own(&self, endpoint: EndpointIndex, state: &RoutingState) -> bool {
        let experiment = self.experiment(state);
        let is_tried = || experiment.tried_endpoints(self.model, state).contains(&endpoint);
        state.endpoint(endpoint).model() == self.model
            && (experiment.config.provider.is_none() || is_tried() == (self.assignment.variant == Variant::Candidate))
    }

    /// The id with variant, group and a check value in place of 38 of its random bits. The check value binds it to experiment and owner.
    pub(crate) fn stamp(&self, id: &str, state: &RoutingState, owner: &Principal) -> Option<String> {
        let place = u128::from(self.assignment.variant == Variant::Candidate) << 5 | u128::from(self.assignment.group());
        let id = parse(id)? & !(0x3f << PLACE_SHIFT) & !CHECK_BITS | place << PLACE_SHIFT;
        Some(format!("gen-{}", Ulid(id | check(id, self.experiment(state), state, owner))))
    }
}

/// Changes an experiment's tally of a workspace's requests.
pub(crate) fn tally(shared: &Shared, experiment: &ActiveExperiment, workspace: Option<&str>, change: impl FnOnce(&mut Tally)) {
    shared.health.quality.tally(experiment.config.slice(workspace.unwrap_or_default()), change);
}

/// The split, variant and group of a generation, if its id was stamped for this owner.
pub(crate) fn stamped<'a>(id: &str, state: &'a RoutingState, owner: &Principal) -> Option<(&'a ActiveExperiment, Variant, u8)> {
    let id = parse(id)?;
    let workspace = owner.account().workspace.clone();
    let mut splits = state.experiments.iter().filter(|one| !one.is_shadow() && one.config.includes(workspace.as_deref()));
    let split = splits.find(|split| check(id & !CHECK_BITS, split, state, owner) == id & CHECK_BITS)?;
    let place = (id >> PLACE_SHIFT) as u8;
    Some((split, if place & 0x20 == 0 { Variant::Baseline } else { Variant::Candidate }, place & 0x1f))
}

/// Only the spelling that the gateway writes, so that one generation has one id.
pub(crate) fn parse(id: &str) -> Option<u128> {
    let digits = id.strip_prefix("gen-")?;
    Ulid::from_string(digits).ok().filter(|ulid| ulid.to_string() == digits).map(|ulid| ulid.0)
}

fn check(id: u128, experiment: &ActiveExperiment, state: &RoutingState, owner: &Principal) -> u128 {
    let pepper = state.config.keys_pepper.as_ref().map_or("", |pepper| pepper.expose_secret());
    let hash = hash::of(&[b"feedback", pepper.as_bytes(), &experiment.id.to_le_bytes(), owner.counted_as().as_bytes(), &id.to_le_bytes()]);
    u128::from(hash as u32) << CHECK_SHIFT
}

/// Below it is the slot of the generation.
const CHECK_SHIFT: u32 = 24;
const CHECK_BITS: u128 = 0xffff_ffff << CHECK_SHIFT;
const PLACE_SHIFT: u32 = CHECK_SHIFT + 32;

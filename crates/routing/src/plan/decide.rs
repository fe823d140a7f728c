//! Chooses among the candidates. The function depends only on recorded inputs and a seed.
//!
//! It gets candidates that are already gated and ranked, keeps only the best rank, and applies these rules
//! in order: another credential, away from poor, failing and slow endpoints, the conversation's endpoint, a probe, exploration, and last the strategy.

use fastrand::Rng;

use super::candidate::Rank;
use crate::gate::Gate;
use crate::id::mix;
use crate::record::{Considered, Pick};
use crate::strategy::{Shortlist, Table, chance, is_worth_staying};
use crate::{BlockReason, EndpointIndex, Mode, ProviderIndex, Settings, Strategy};

/// Everything that a choice depends on besides its candidates.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scene<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) strategy: Strategy,
    /// Seed of the plan; each choice derives its own.
    pub(crate) seed: u64,
    /// 1 for the first choice.
    pub(crate) number: u8,
    /// The endpoint that served the conversation before.
    pub(crate) sticky: Option<EndpointIndex>,
    /// The endpoint to try again, because only its credential failed.
    pub(crate) same_endpoint: Option<EndpointIndex>,
    pub(crate) may_probe: bool,
    pub(crate) expected_output: u32,
    pub(crate) has_cache_to_lose: bool,
    /// Providers this plan tried already.
    pub(crate) used_providers: &'a [ProviderIndex],
}

/// The result of a choice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ruling {
    /// Position among the considered candidates, and the rule that chose it.
    pub(crate) pick: Option<(usize, Pick)>,
    pub(crate) panicked: bool,
    /// Whether another candidate could have been chosen.
    pub(crate) has_alternative: bool,
}

/// Makes the choice, and fills in the weights and costs of the candidates.
pub(crate) fn decide(scene: &Scene<'_>, considered: &mut [Considered]) -> Ruling {
    scene.strategy.weigh(scene.settings, scene.expected_output, considered);
    let considered = &*considered;
    // Each rule narrows this one shortlist in place.
    let mut shortlist = Shortlist::new();
    add_usable(considered, &mut shortlist);
    let panicked = shortlist.first().is_some_and(|at| considered[*at].gate.is_ejected());
    let has_alternative = shortlist.len() > 1;
    let ruling = |pick| Ruling { pick, panicked, has_alternative };
    if shortlist.is_empty() {
        return ruling(None);
    }
    if let Some(at) = position(considered, &shortlist, scene.same_endpoint) {
        return ruling(Some((at, Pick::OtherCredential)));
    }
    let table = Table { settings: scene.settings, considered };
    let mut rng = Rng::with_seed(mix(scene.seed ^ u64::from(scene.number).wrapping_mul(CHOICE_STRIDE)));
    if shortlist.iter().any(|at| considered[*at].poor > 0 || considered[*at].degraded) {
        shortlist = without_worse(considered, &shortlist, &mut rng, given_up_for_quality);
        if !scene.strategy.is_strict() {
            shortlist = without_worse(considered, &shortlist, &mut rng, |one, other| given_up_for_failures(scene, one, other));
        }
    }
    let best = shortlist.iter().map(|at| considered[*at].rank).min();
    prefer(considered, &mut shortlist, |one| Some(one.rank) == best);
    let stale = stale(scene, considered, &shortlist, &mut rng);
    if shortlist.iter().any(|at| considered[*at].slow > 0) && !scene.strategy.is_strict() {
        shortlist = without_slow(scene.settings, considered, &shortlist, &mut rng);
    }
    if scene.number == 1
        && let Some(at) = position(considered, &shortlist, scene.sticky)
        && considered[at].gate == Gate::Open
        && is_worth_staying(considered, &shortlist, at)
    {
        return ruling(Some((at, Pick::Sticky)));
    }
    if let Some(at) = stale {
        return ruling(Some((at, Pick::Exploration)));
    }
    if scene.strategy.is_strict() {
        return ruling(Some((scene.strategy.pick(&table, &shortlist, &mut rng), Pick::Strategy)));
    }
    if let Some(at) = trial(scene, considered, &shortlist) {
        return ruling(Some((at, Pick::Probe)));
    }
    // A half-open endpoint that is not being probed gets no request, unless there is no other endpoint.
    prefer(considered, &mut shortlist, |one| one.gate != Gate::HalfOpen);
    // The provider may be the reason why its endpoint failed, so a retry goes to another one.
    prefer(considered, &mut shortlist, |one| !scene.used_providers.contains(&one.provider));
    if let Some(at) = exploration(scene, considered, &shortlist, &mut rng) {
        return ruling(Some((at, Pick::Exploration)));
    }
    ruling(Some((scene.strategy.pick(&table, &shortlist, &mut rng), Pick::Strategy)))
}

/// Adds the candidates that may be chosen. If none is open, the next best are added: health never leaves a request with nowhere to go.
fn add_usable(considered: &[Considered], shortlist: &mut Shortlist) {
    for (at, one) in considered.iter().enumerate() {
        if matches!(one.gate, Gate::Open | Gate::HalfOpen) {
            shortlist.push(at);
        }
    }
    // The trial of a silent endpoint needs another one to race it.
    if shortlist.iter().all(|at| considered[*at].silent && considered[*at].gate == Gate::HalfOpen) {
        let best = considered.iter().filter_map(last_resort_rank).min();
        shortlist.clear();
        shortlist.extend((0..considered.len()).filter(|at| best.is_some() && last_resort_rank(&considered[*at]) == best));
    }
}

/// An error comes at once and leaves time for another attempt. A silence does not.
fn last_resort_rank(candidate: &Considered) -> Option<u8> {
    match candidate.gate {
        Gate::Late => Some(0),
        Gate::Blocked { reason: BlockReason::RateLimited, .. } => Some(1),
        Gate::HalfOpen => Some(4),
        Gate::Outage => Some(if candidate.silent { 6 } else { 3 }),
        gate if gate.is_ejected() => Some(if candidate.silent { 5 } else { 2 }),
        Gate::Blocked { .. } => Some(7),
        _ => None,
    }
}

fn position(considered: &[Considered], shortlist: &Shortlist, endpoint: Option<EndpointIndex>) -> Option<usize> {
    let endpoint = endpoint?;
    shortlist.iter().copied().find(|at| considered[*at].endpoint == endpoint)
}

/// Keeps only the candidates that fit, if there are any.
fn prefer(considered: &[Considered], shortlist: &mut Shortlist, fits: impl Fn(&Considered) -> bool) {
    if shortlist.len() > 1 && shortlist.iter().any(|at| fits(&considered[*at])) {
        shortlist.retain(|at| fits(&considered[*at]));
    }
}

/// Leaves out each endpoint for the percent of the requests that it `gives_up` to a better one of the same model.
#[cold]
fn without_worse(
    considered: &[Considered],
    shortlist: &Shortlist,
    rng: &mut Rng,
    gives_up: impl Fn(&Considered, &Considered) -> f64,
) -> Shortlist {
    let mut stays = |one: &Considered| {
        let is_peer = |other: &&Considered| other.gate == Gate::Open && other.model == one.model;
        let percent = shortlist.iter().map(|at| &considered[*at]).filter(is_peer).map(|other| gives_up(one, other)).fold(0.0, f64::max);
        percent == 0.0 || chance(one, rng) * 100.0 >= percent
    };
    shortlist.iter().copied().filter(|at| stays(&considered[*at])).collect()
}

fn given_up_for_quality(one: &Considered, other: &Considered) -> f64 {
    if other.poor < one.poor && Rank::can_replace(one.rank, other.rank) { f64::from(one.poor) } else { 0.0 }
}

/// Only a score far above that of the `other` counts, because failures that all providers share are no reason to move. A request that has no
/// cache to lose moves at half the score. A trial stays.
fn given_up_for_failures(scene: &Scene<'_>, one: &Considered, other: &Considered) -> f64 {
    let readiness = if scene.has_cache_to_lose { 1.0 } else { 2.0 };
    let excess = readiness * (f64::from(one.failing) - 2.0 * f64::from(other.failing)) - f64::from(TOLERATED_FAILURES);
    let part = excess / f64::from(INTOLERABLE_FAILURES - TOLERATED_FAILURES);
    if one.gate == Gate::Open && Rank::is_alike(one.rank, other.rank) { MOST_GIVEN_UP * part.clamp(0.0, 1.0) } else { 0.0 }
}

/// Leaves out each slow endpoint for its share of the requests, if an endpoint that is not slow costs at most `slow_price_multiple` times as much.
#[cold]
fn without_slow(settings: &Settings, considered: &[Considered], shortlist: &Shortlist, rng: &mut Rng) -> Shortlist {
    let alternatives = shortlist.iter().map(|at| &considered[*at]).filter(|one| one.slow == 0 && one.gate == Gate::Open);
    let cheapest = alternatives.map(|one| one.price).fold(f64::INFINITY, f64::min);
    let mut stays = |one: &Considered| {
        one.slow == 0
            || one.gate != Gate::Open
            || cheapest > settings.slow_price_multiple * one.price
            || chance(one, rng) * 100.0 >= f64::from(one.slow)
    };
    shortlist.iter().copied().filter(|at| stays(&considered[*at])).collect()
}

/// An endpoint whose latency and speed this request is to measure again. An order by price or by configuration is kept.
fn stale(scene: &Scene<'_>, considered: &[Considered], shortlist: &Shortlist, rng: &mut Rng) -> Option<usize> {
    let mut stale = shortlist.iter().copied().filter(|at| considered[*at].stale && considered[*at].gate == Gate::Open);
    let count = stale.clone().count();
    let keeps_order = || scene.strategy.is_strict() && matches!(scene.strategy.mode, Mode::Price | Mode::Order);
    if count == 0 || !scene.may_probe || keeps_order() {
        return None;
    }
    stale.nth(rng.usize(..count))
}

/// The first half-open endpoint, if the request could still be retried at a healthy one after a failure.
fn trial(scene: &Scene<'_>, considered: &[Considered], shortlist: &Shortlist) -> Option<usize> {
    if !scene.may_probe || scene.number > 1 {
        return None;
    }
    let half_open = shortlist.iter().copied().find(|at| considered[*at].gate == Gate::HalfOpen)?;
    shortlist.iter().any(|at| considered[*at].gate == Gate::Open).then_some(half_open)
}

/// Now and then chooses an endpoint with too little recent data, so that an improvement is noticed. A conversation would lose its cache.
fn exploration(scene: &Scene<'_>, considered: &[Considered], shortlist: &Shortlist, rng: &mut Rng) -> Option<usize> {
    let is_hashed = considered[shortlist[0]].affinity != 0;
    if !scene.strategy.explores() || is_hashed || scene.number > 1 || shortlist.len() < 2 || rng.f64() >= scene.settings.exploration_share {
        return None;
    }
    let least = scene.settings.exploration_samples;
    let unknown: Shortlist = shortlist.iter().copied().filter(|at| f64::from(considered[*at].samples) < least).collect();
    if unknown.is_empty() { None } else { Some(unknown[rng.usize(..unknown.len())]) }
}

/// Percent of failures from which traffic begins to leave, and at which all that may leave has left.
pub(super) const TOLERATED_FAILURES: u8 = 2;
const INTOLERABLE_FAILURES: u8 = 5;
/// Percent. The rest shows when the endpoint works again.
const MOST_GIVEN_UP: f64 = 95.0;
/// An odd number without a pattern, so that the choices of one plan draw independently.
const CHOICE_STRIDE: u64 = 0x9e37_79b9_7f4a_7c15;

#[cfg(test)]
mod tests;

//! Decides the next step of a staged rollout, as a pure function of its stage, the edges and the time.
//!
//! The stages are one canary edge per region, 10% of each region, and all edges. Each lasts until it has baked on edges that serve traffic.
//! A rollout is reverted if an edge rejects the configuration, or if updated edges fail noticeably more often than the others. Failed
//! attempts count even if a failover saved the request.

use std::collections::BTreeMap;
use std::time::Duration;

use tidegate_proto::v1::{AdvanceRollout, EdgeStatus, RevertRollout, Rollout, RolloutStage, command};
pub use tidegate_spec::process::control_node::BAKE;
/// How long edges of a stage may take to use what they were sent, before the stage counts as failed.
const LATEST: Duration = Duration::from_secs(120);
/// How much larger the share of failures may be among edges that have it, as a share of requests.
const WORSE: f64 = 0.02;
/// How many requests or attempts each side must have before the shares of failures are compared.
const ENOUGH: u64 = 100;

/// One edge as the stepper sees it.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct EdgeView {
    /// Its name.
    pub name: String,
    /// Its region.
    pub region: String,
    /// Newest index that it routes by.
    pub applied: u64,
    /// Newest index that it has rejected, and why; absent once the edge uses a newer one.
    pub rejected: Option<(u64, String)>,
    /// Attempts at providers lately.
    pub attempts: Outcomes,
    /// Requests of clients lately.
    pub requests: Outcomes,
}

/// How many there were, and how many of them failed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Outcomes {
    /// All.
    pub all: u64,
    /// Those that failed.
    pub failed: u64,
}

impl From<&EdgeStatus> for EdgeView {
    fn from(edge: &EdgeStatus) -> EdgeView {
        EdgeView {
            name: edge.edge.clone(),
            region: edge.region.clone(),
            applied: edge.applied,
            rejected: edge.rejected.as_ref().map(|nack| (nack.index, nack.reason.clone())),
            attempts: Outcomes { all: edge.attempts, failed: edge.failures },
            requests: Outcomes { all: edge.requests, failed: edge.failed_requests },
        }
    }
}

/// What to do about a rollout.
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "one is made a second, and moved once")]
pub enum Step {
    /// Nothing yet.
    Wait,
    /// Propose this, for this reason.
    Do(command::Body, String),
}

/// Decides. `edges` are the live ones.
pub fn step(rollout: &Rollout, edges: &[EdgeView], now_ms: u64, bake: Duration) -> Step {
    let since = Duration::from_millis(now_ms.saturating_sub(rollout.stage_ms));
    let stage = rollout.stage();
    match stage {
        RolloutStage::Waiting => return advance(rollout, edges, "first edges chosen"),
        RolloutStage::Canary | RolloutStage::Tenth => {}
        RolloutStage::Done | RolloutStage::Reverted | RolloutStage::Superseded | RolloutStage::Unspecified => return Step::Wait,
    }
    let (with, without): (Vec<_>, Vec<_>) = edges.iter().partition(|edge| rollout.cohort.contains(&edge.name));
    if let Some((edge, reason)) = with.iter().find_map(|edge| {
        let (index, reason) = edge.rejected.as_ref()?;
        (*index >= rollout.revision).then_some((edge, reason))
    }) {
        return revert(rollout, format!("edge `{}` rejected it: {reason}", edge.name));
    }
    // Requests of clients are compared first, because no retry hides a response that failed by the edge's own fault. Attempts come second, because
    // retries elsewhere hide a provider that fails.
    let requests = worse(&with, &without, |edge| edge.requests).map(|worse| (worse, "client requests"));
    if let Some((worse, what)) = requests.or_else(|| Some((worse(&with, &without, |edge| edge.attempts)?, "attempts at providers"))) {
        return revert(rollout, format!("{:.1} % more {what} fail on edges that have it", worse * 100.0));
    }
    if with.is_empty() {
        // All edges of the stage have left, so others have to try it.
        return match edges.is_empty() {
            true => Step::Wait,
            false => choose_again(rollout, edges),
        };
    }
    let using = with.iter().all(|edge| edge.applied >= rollout.stage_index);
    if !using {
        let late = since >= LATEST.max(bake);
        return if late { revert(rollout, format!("an edge does not use it after {} s", since.as_secs())) } else { Step::Wait };
    }
    if since < bake { Step::Wait } else { advance(rollout, edges, &format!("baked for {} s", since.as_secs())) }
}

fn advance(rollout: &Rollout, edges: &[EdgeView], reason: &str) -> Step {
    let from = rollout.stage();
    let regions = by_region(edges);
    let (mut to, mut cohort) = match from {
        RolloutStage::Waiting => (RolloutStage::Canary, chosen(rollout, &regions, |_| 1)),
        RolloutStage::Canary => (RolloutStage::Tenth, chosen(rollout, &regions, |edges| edges.div_ceil(10))),
        _ => (RolloutStage::Done, Vec::new()),
    };
    // A stage that reaches no more edges than have it already would prove nothing new. When the cohort has every edge, the rollout is done.
    let same = to == RolloutStage::Tenth && cohort.len() <= rollout.cohort.len();
    if same || cohort.len() == edges.len() && from != RolloutStage::Waiting || edges.is_empty() {
        to = RolloutStage::Done;
        cohort = Vec::new();
    }
    let note = if edges.is_empty() { "no edge is connected".to_owned() } else { reason.to_owned() };
    let advance = AdvanceRollout { revision: rollout.revision, from: from.into(), to: to.into(), note: note.clone(), cohort };
    Step::Do(command::Body::AdvanceRollout(advance), note)
}

/// The edges of a stage have left: the stage begins anew with others.
fn choose_again(rollout: &Rollout, edges: &[EdgeView]) -> Step {
    let waiting = Rollout { stage: RolloutStage::Waiting.into(), ..rollout.clone() };
    match advance(&waiting, edges, "the edges of the stage have left") {
        Step::Do(command::Body::AdvanceRollout(mut advance), reason) => {
            // A rollout only goes forward: it enters the next stage, with other edges.
            (advance.from, advance.to) = match rollout.stage() {
                RolloutStage::Canary => (RolloutStage::Canary.into(), RolloutStage::Tenth.into()),
                _ => (rollout.stage, RolloutStage::Done.into()),
            };
            Step::Do(command::Body::AdvanceRollout(advance), reason)
        }
        other => other,
    }
}

fn revert(rollout: &Rollout, cause: String) -> Step {
    Step::Do(command::Body::RevertRollout(RevertRollout { revision: rollout.revision, cause: cause.clone() }), cause)
}

/// How much larger the share of failures is among edges that have it, when that is more than chance and noise.
fn worse(with: &[&EdgeView], without: &[&EdgeView], outcomes: fn(&EdgeView) -> Outcomes) -> Option<f64> {
    let share = |edges: &[&EdgeView]| {
        let all: u64 = edges.iter().map(|edge| outcomes(edge).all).sum();
        let failed: u64 = edges.iter().map(|edge| outcomes(edge).failed).sum();
        (all >= ENOUGH).then(|| failed as f64 / all as f64)
    };
    let more = share(with)? - share(without)?;
    (more > WORSE).then_some(more)
}

fn by_region(edges: &[EdgeView]) -> BTreeMap<&str, Vec<&str>> {
    let mut regions: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for edge in edges {
        regions.entry(&edge.region).or_default().push(&edge.name);
    }
    regions
}

/// Chooses edges of each region: `count` says how many of all. Edges that have the configuration already stay; the others are chosen by a hash, so
/// that the first edge is not always the same.
fn chosen(rollout: &Rollout, regions: &BTreeMap<&str, Vec<&str>>, count: impl Fn(usize) -> usize) -> Vec<String> {
    let mut chosen = Vec::new();
    for names in regions.values() {
        let mut names = names.clone();
        names.sort();
        names.dedup();
        let wanted = count(names.len());
        names.sort_by_cached_key(|name| (!rollout.cohort.iter().any(|has| has == name), lot(rollout.revision, name)));
        chosen.extend(names.into_iter().take(wanted).map(str::to_owned));
    }
    chosen
}

fn lot(revision: u64, name: &str) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new();
    hasher.update(&revision.to_be_bytes());
    hasher.update(name.as_bytes());
    *hasher.finalize().as_bytes()
}

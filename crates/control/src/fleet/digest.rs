//! The health digest that a region sends to the leader: cells that differ materially from the log, and completed minutes for the history.

use std::collections::BTreeMap;
use std::time::Duration;

use tidegate_proto::v1::{HealthCell, RegionDigest};
use tidegate_proto::{FeatureLevel, observed_state, region_verdict};
use tidegate_routing::{EndpointId, ObservedState, RegionReport, RegionVerdict, Timestamp};

use super::Fleet;
use crate::state::Health;

/// A digest, and whether it should not wait for the next second.
#[derive(Debug)]
pub struct Digested {
    /// For the leader.
    pub digest: RegionDigest,
    /// A verdict has changed, or the share of successes has changed so much that edges in other regions would choose another endpoint.
    pub urgent: bool,
}

impl Fleet {
    /// Sets the cluster's feature level. A field that the log drops would always differ from it, and be sent again and again.
    pub fn set_feature_level(&mut self, level: FeatureLevel) {
        self.shares_outages = level >= FeatureLevel::V4;
    }

    /// What differs materially from what the log says of this region; `None` when nothing does. A node that may not judge yet sends no cells.
    pub fn digest(&mut self, agreed: &Health, unix_ms: u64, now: Timestamp) -> Option<Digested> {
        let mut cells = Vec::new();
        let mut urgent = false;
        let is_warm = self.is_warm(now);
        for (id, state) in self.endpoints.iter_mut().filter(|_| is_warm) {
            let mut cell = state.digest(*id, now);
            let is_everyones =
                |scope: u64| Some((scope, self.outages.outage(scope).filter(|one| one.is_confirmed && one.tenant.is_none())?));
            if self.shares_outages
                && let Some((scope, outage)) = self.domains.get(id).copied().into_iter().chain([id.0]).find_map(is_everyones)
            {
                // As with samples, one edge has a third of the weight of three.
                let confidence = (self.edges.active * 100 / 3).min(100).max(cell.confidence);
                cell = HealthCell { outage: scope, ours: outage.is_connect, confidence, ..cell };
            }
            let known = agreed.cell(*id, &self.region);
            let age = match (known, state.agreed_since) {
                (Some((_, at)), Some((seen, since))) if at == seen => now.since(since),
                (Some((_, at)), _) => {
                    state.agreed_since = Some((at, now));
                    Duration::ZERO
                }
                (None, _) => Duration::MAX,
            };
            let known = known.map(|(cell, _)| cell);
            if is_material(&cell, known, age) {
                urgent |= is_urgent(&cell, known);
                cells.push(cell);
            }
        }
        let shares = self.minutes.shares(&self.region, self.node_id, agreed.share_applied(self.node_id), unix_ms);
        if cells.is_empty() && shares.is_empty() {
            return None;
        }
        self.digest_seq += 1;
        let digest =
            RegionDigest { region: self.region.clone(), node_id: self.node_id, epoch: self.epoch, seq: self.digest_seq, cells, shares };
        Some(Digested { digest, urgent })
    }
}

/// Whether a cell should go into the log.
fn is_material(cell: &HealthCell, known: Option<&HealthCell>, age: Duration) -> bool {
    let speaks = |cell: &HealthCell| cell.samples > 0 || (cell.verdict, cell.outage) != (0, 0) || state_of(cell) != ObservedState::Unknown;
    let Some(known) = known else { return speaks(cell) };
    if has_new_verdict(cell, known) {
        return true;
    }
    if !speaks(cell) {
        // When requests have ended, one last cell says so, unless the agreed cell is already too old to count.
        return speaks(known) && age < CELL_LIFETIME;
    }
    if state_of(cell) != state_of(known) {
        return true;
    }
    let moved = |new: u32, old: u32, most: u32| new.abs_diff(old) > most;
    moved(cell.success_permille, known.success_permille, MATERIAL_PERMILLE)
        || moved(cell.rate_limited_permille, known.rate_limited_permille, MATERIAL_PERMILLE)
        || moved(cell.first_token_p50, known.first_token_p50, MATERIAL_STEPS)
        || moved(cell.first_token_p95, known.first_token_p95, MATERIAL_STEPS)
        || age >= KEEP_ALIVE
}

fn has_new_verdict(cell: &HealthCell, known: &HealthCell) -> bool {
    (cell.verdict, cell.outage) != (known.verdict, known.outage)
}

/// The state of an endpoint, as the region says that sent the cell.
pub(super) fn state_of(cell: &HealthCell) -> ObservedState {
    observed_state(cell.state, cell.verdict, cell.samples)
}

/// The state of an endpoint by the agreed cell of another region; unknown when the cell is too old.
pub(super) fn state_at(cell: &HealthCell, age_ms: u64) -> ObservedState {
    if Duration::from_millis(age_ms) > CELL_LIFETIME { ObservedState::Unknown } else { state_of(cell) }
}

/// Whether other regions should get a cell at once, and not with the news that is sent once a second.
pub(crate) fn is_urgent(cell: &HealthCell, known: Option<&HealthCell>) -> bool {
    let Some(known) = known else {
        let fails = cell.samples > 0 && cell.success_permille + URGENT_PERMILLE <= 1_000;
        return fails || cell.outage != 0 || region_verdict(cell.verdict) != RegionVerdict::Healthy;
    };
    let both_say = cell.samples > 0 && known.samples > 0;
    has_new_verdict(cell, known) || (both_say && cell.success_permille.abs_diff(known.success_permille) >= URGENT_PERMILLE)
}

/// How far a cell moved from what the log says, to decide what waits when not everything fits. A changed verdict goes first.
pub(crate) fn movement(cell: &HealthCell, known: Option<&HealthCell>) -> u32 {
    let Some(known) = known else { return CHANGED_VERDICT };
    if has_new_verdict(cell, known) {
        return CHANGED_VERDICT;
    }
    let success = cell.success_permille.abs_diff(known.success_permille);
    let limited = cell.rate_limited_permille.abs_diff(known.rate_limited_permille);
    // One logarithmic step of latency weighs as much as six thousandths of successes.
    let latency = cell.first_token_p50.abs_diff(known.first_token_p50) + cell.first_token_p95.abs_diff(known.first_token_p95);
    success + limited + latency.saturating_mul(6)
}

/// What the other regions say of each endpoint. The outage of a failure domain counts for all its endpoints, also those that its region does not use.
pub(super) fn said_elsewhere(
    agreed: &Health,
    here: &str,
    domains: &BTreeMap<EndpointId, u64>,
    now_ms: u64,
) -> BTreeMap<EndpointId, Vec<RegionReport>> {
    let mut said: BTreeMap<EndpointId, Vec<RegionReport>> = BTreeMap::new();
    // By failure domain and region. The cells of one failure domain differ in age, and the newest counts.
    let mut pooled: BTreeMap<u64, BTreeMap<&str, RegionReport>> = BTreeMap::new();
    for (region, cell, at_ms) in agreed.cells().filter(|(region, cell, _)| ![0, cell.endpoint].contains(&cell.outage) && *region != here) {
        if let Some(report) = says(cell, now_ms.saturating_sub(at_ms)) {
            let known = pooled.entry(cell.outage).or_default().entry(region).or_insert(report);
            known.confidence = known.confidence.max(report.confidence);
        }
    }
    let is_pooled = |id, region| {
        !pooled.is_empty() && domains.get(&id).and_then(|domain| pooled.get(domain)).is_some_and(|all| all.contains_key(region))
    };
    for (region, cell, at_ms) in agreed.cells().filter(|(region, _, _)| *region != here) {
        let id = EndpointId(cell.endpoint);
        if let Some(report) = says(cell, now_ms.saturating_sub(at_ms)).filter(|_| !is_pooled(id, region)) {
            said.entry(id).or_default().push(report);
        }
    }
    for (id, regions) in domains.iter().filter_map(|(id, domain)| Some((id, pooled.get(domain)?))) {
        said.entry(*id).or_default().extend(regions.values());
    }
    said
}

/// What an agreed cell of another region says at its age; nothing when it is too old or says nothing.
fn says(cell: &HealthCell, age_ms: u64) -> Option<RegionReport> {
    let age = Duration::from_millis(age_ms);
    if age > CELL_LIFETIME {
        return None;
    }
    let verdict = region_verdict(cell.verdict);
    // Within the keep-alive time, silence means no change. After that, trust fades in steps of a quarter, so that edges are not told of every small
    // change.
    let late = age.saturating_sub(KEEP_ALIVE).as_secs_f64() / FADE.as_secs_f64();
    let trust = ((-late).exp() * 4.0).round() / 4.0;
    let own = f64::from(cell.confidence.min(100)) / 100.0;
    // A region that sends nothing there any more has no samples, but its verdict stands.
    let own = if verdict.is_out() { own.max(VERDICT_CONFIDENCE) } else { own };
    // Attempts that hang leave no samples.
    let (verdict, success) = if cell.outage == 0 { (verdict, cell.success_permille) } else { (RegionVerdict::Ejected, 0) };
    (own > 0.0).then(|| RegionReport {
        verdict,
        success: f64::from(success.min(1_000)) / 1_000.0,
        confidence: own * trust,
        ours: cell.ours,
    })
}

/// Larger than every movement of numbers.
const CHANGED_VERDICT: u32 = u32::MAX;
/// A quarter of all requests: a change of this size halves the weight of an endpoint that is not used here.
const URGENT_PERMILLE: u32 = 250;
/// Two percentage points.
const MATERIAL_PERMILLE: u32 = 20;
/// More than one step of 6.3 %: the first whole step beyond 10 %.
const MATERIAL_STEPS: u32 = 1;
/// An unchanged cell is told again after this long.
const KEEP_ALIVE: Duration = Duration::from_secs(10);
/// A cell counts for nothing after this long.
const CELL_LIFETIME: Duration = Duration::from_secs(15);
const FADE: Duration = Duration::from_secs(5);
/// An ejection was decided by a quorum, however few samples are left now.
const VERDICT_CONFIDENCE: f64 = 1.0;

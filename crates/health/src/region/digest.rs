//! The health digest that a region sends to the leader: cells that differ materially from the log, and completed minutes for the history.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidegate_proto::v1::{HealthCell, RegionDigest};
use tidegate_proto::{observed_state, state_reason};
use tidegate_routing::{EndpointId, ObservedState, StateReason, Timestamp};

use super::Fleet;
use crate::mesh::AgreedHealth;

/// A digest, and whether it should not wait for the next second.
#[derive(Debug)]
pub struct Digested {
    /// For the leader.
    pub digest: RegionDigest,
    /// An outage has begun or ended.
    pub urgent: bool,
}

impl Fleet {
    /// What differs materially from what the log says of this region; `None` when nothing does. A node that may not judge yet sends no cells.
    pub fn digest(&mut self, agreed: &AgreedHealth, unix_ms: u64, now: Timestamp) -> Option<Digested> {
        let mut cells = Vec::new();
        let mut urgent = false;
        for (id, state) in self.endpoints.iter_mut().filter(|_| self.concludes) {
            let mut cell = state.digest(*id, now);
            let domain = self.domains.get(id).copied();
            let silent = self.silences.scope_of(*id, domain);
            cell.outage = match state.status.state {
                ObservedState::Down => domain.filter(|domain| self.breakers.has_streak(*domain)).or(silent).unwrap_or(id.0),
                _ => silent.unwrap_or(0),
            };
            if let Some(pace) = self.paces.0.get(&id.0).filter(|pace| !pace.is_guess) {
                cell.halvings = pace.halvings.into();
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
        let reach = self.reach_news(agreed, now);
        if cells.is_empty() && shares.is_empty() && reach.is_none() {
            return None;
        }
        self.digest_seq += 1;
        let digest = RegionDigest {
            region: self.region.clone(),
            node_id: self.node_id,
            epoch: self.epoch,
            seq: self.digest_seq,
            cells,
            shares,
            reach,
        };
        Some(Digested { digest, urgent })
    }
}

/// Whether a cell should go into the log.
fn is_material(cell: &HealthCell, known: Option<&HealthCell>, age: Duration) -> bool {
    let speaks = |cell: &HealthCell| {
        cell.samples > 0 || (cell.verdict, cell.outage, cell.halvings) != (0, 0, 0) || state_of(cell) != ObservedState::Unknown
    };
    let Some(known) = known else { return speaks(cell) };
    if has_new_verdict(cell, known) {
        return true;
    }
    if !speaks(cell) {
        // When requests have ended, one last cell says so, unless the agreed cell is already too old to count.
        return speaks(known) && age < CELL_LIFETIME;
    }
    if state_of(cell) != state_of(known) || cell.halvings != known.halvings {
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
pub fn state_at(cell: &HealthCell, age_ms: u64) -> ObservedState {
    if Duration::from_millis(age_ms) > CELL_LIFETIME { ObservedState::Unknown } else { state_of(cell) }
}

/// Whether other regions should get a cell at once, and not with the news that is sent once a second.
pub(crate) fn is_urgent(cell: &HealthCell, known: Option<&HealthCell>) -> bool {
    has_new_verdict(cell, known.unwrap_or(&HealthCell::default()))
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
    success + limited + latency.saturating_mul(6) + 100 * u32::from(cell.halvings != known.halvings)
}

/// What the regions have lately found slower. This region's own entries also outlive its nodes.
pub(super) fn guesses(agreed: &AgreedHealth, now_ms: u64) -> BTreeMap<u64, u8> {
    let mut guesses = BTreeMap::<u64, u8>::new();
    let is_fresh = |at_ms: u64| Duration::from_millis(now_ms.saturating_sub(at_ms)) <= CELL_LIFETIME;
    for (_, cell, _) in agreed.cells().filter(|(_, cell, at_ms)| cell.halvings > 0 && is_fresh(*at_ms)) {
        let guess = guesses.entry(cell.endpoint).or_default();
        *guess = u8::try_from(cell.halvings).unwrap_or(0).max(*guess);
    }
    guesses
}

/// What the log says is down.
#[derive(Debug, Default)]
pub(super) struct Outages {
    /// Endpoints and failure domains in other regions.
    elsewhere: BTreeSet<u64>,
    /// Those that do not respond there, by proof or by canaries.
    pub(super) silent_elsewhere: BTreeSet<u64>,
    /// In this region, with the reason.
    pub(super) here: BTreeMap<EndpointId, Option<StateReason>>,
}

impl Outages {
    /// Failed connections count only once a second region has them, because their cause may be a region's own egress.
    pub(super) fn of(agreed: &AgreedHealth, here: &str, now_ms: u64) -> Outages {
        let mut outages = Outages::default();
        let mut unreachable = BTreeMap::new();
        for (region, cell, at_ms) in agreed.cells() {
            let age_ms = now_ms.saturating_sub(at_ms);
            let is_down = state_at(cell, age_ms) == ObservedState::Down;
            let is_silent = cell.outage != 0 && (!is_down || state_reason(cell.reason) == Some(StateReason::NotResponding));
            if is_silent && !cell.ours && region != here && Duration::from_millis(age_ms) <= CELL_LIFETIME {
                outages.silent_elsewhere.extend([cell.endpoint, cell.outage]);
            }
            if !is_down {
                continue;
            }
            if region == here {
                outages.here.insert(EndpointId(cell.endpoint), state_reason(cell.reason));
                continue;
            }
            for scope in [cell.endpoint, cell.outage].into_iter().filter(|scope| *scope != 0) {
                if !cell.ours || *unreachable.entry(scope).or_insert(region) != region {
                    outages.elsewhere.insert(scope);
                }
            }
        }
        outages
    }

    pub(super) fn is_down_elsewhere(&self, endpoint: EndpointId, domain: u64) -> bool {
        self.elsewhere.contains(&endpoint.0) || self.elsewhere.contains(&domain)
    }
}

/// Larger than every movement of numbers.
const CHANGED_VERDICT: u32 = u32::MAX;
/// Two percentage points.
const MATERIAL_PERMILLE: u32 = 20;
/// More than one step of 6.3 %: the first whole step beyond 10 %.
const MATERIAL_STEPS: u32 = 1;
/// An unchanged cell is told again after this long.
const KEEP_ALIVE: Duration = Duration::from_secs(10);
/// A cell counts for nothing after this long.
const CELL_LIFETIME: Duration = Duration::from_secs(15);

//! The error bounds of each limit of an API key, for `tidegate quota explain`.

use std::fmt;
use std::sync::Arc;

use crate::bucket::{Bucket, Meter, POSTPAID_PART};
use crate::limit::{Funding, StoreDown};
use crate::set::{LimitSet, Selection};

/// Where a limit is counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Topology {
    /// Edges of this region that the control plane knows of.
    pub known_edges: u32,
    /// The most edges that may run (an autoscaler's maximum). While the control plane cannot be reached, more may run than are known.
    pub most_edges: u32,
    /// Regions that serve this organisation.
    pub regions: u32,
    /// Regions that share global limits; fewer than two share nothing.
    pub sharing: u32,
    /// Whether there is a control plane, whose leader divides global limits.
    pub has_leader: bool,
    /// Whether the store is shared by the edges (Redis), or each edge counts by itself.
    pub shared_store: bool,
}

/// The worst case of one limit, in the limit's unit per window.
#[derive(Debug, Clone)]
pub struct Bound {
    /// The limit.
    pub bucket: Arc<Bucket>,
    /// Admitted per window at most while the store responds; a rate's burst comes on top once.
    pub store_up: u64,
    /// Admitted at most in one window during which the store is away; `None` when nothing bounds it (`open`, or a shadow limit).
    pub store_down: Option<u64>,
    /// Admitted at once at most (rates).
    pub burst: Option<u64>,
    /// Extra units after a fail-over that loses its last writes: two seconds of the rate.
    pub failover: u64,
    /// The sentences for people.
    pub words: Vec<String>,
}

/// Longest tail of writes that a fail-over may lose, in seconds, with `min-replicas-max-lag 2`.
const LOST_TAIL_SECONDS: u64 = 2;

/// The bounds of every selected limit of a key.
pub fn explain(limits: &LimitSet, selection: Selection, topology: Topology) -> Vec<Bound> {
    limits.buckets(selection).map(|bucket| bound(bucket, limits.on_store_down(), topology)).collect()
}

fn bound(bucket: &Arc<Bucket>, policy: StoreDown, topology: Topology) -> Bound {
    let limit = &bucket.limit;
    let amount = limit.amount;
    let known = u64::from(topology.known_edges.max(1));
    let most = u64::from(topology.most_edges.max(topology.known_edges).max(1));
    let sharing = u64::from(topology.sharing);
    let is_shared = limit.global && sharing > 1;
    let regions = if is_shared { 1 } else { u64::from(topology.regions.max(1)) };
    let mut words = Vec::new();

    // Edges that count in memory are given shares of a shared limit. Every other limit each of them counts alone.
    let counters = if topology.shared_store || is_shared || (limit.global && topology.has_leader) { 1 } else { most };
    let store_up = amount.saturating_mul(counters).saturating_mul(regions);
    if is_shared {
        words.push(shared_words(bucket, sharing));
    } else if limit.global && regions > 1 {
        words.push(format!(
            "Counted in each of {regions} regions by itself, though it is global: add them to `defaults.quota_regions`, or remove that setting."
        ));
    } else if regions > 1 {
        words.push(format!("Counted in each of {regions} regions by itself: {regions} times the limit in all. `global: true` shares it."));
    }
    if counters > 1 {
        words.push(format!("Counted in the memory of each of {most} edges by itself: {most} times the limit. A `quota.redis` shares it."));
    }

    let burst = match bucket.rule(amount, 0, 1) {
        crate::bucket::Rule::Rate(rate) => Some(rate.units(rate.tolerance).saturating_mul(regions)),
        crate::bucket::Rule::Slots { .. } | crate::bucket::Rule::Budget { .. } => None,
    };
    if let Some(burst) = burst {
        words.push(format!(
            "Up to {burst} at once after a pause; a larger request is admitted, and later ones wait until the rate has caught up."
        ));
    }

    let whole = |units: u64| units.saturating_mul(regions);
    let store_down = match (limit.shadow, policy) {
        (true, _) => {
            words.push("Shadow: counted and reported, never rejected.".to_owned());
            None
        }
        // A store in the process is never away.
        (false, _) if !topology.shared_store => Some(store_up),
        (false, StoreDown::Open) => {
            words.push("While Redis is down: every request is admitted and counted later (`on_store_down: open`).".to_owned());
            None
        }
        (false, StoreDown::Closed) => {
            words.push("While Redis is down: every request gets 503 (`on_store_down: closed`).".to_owned());
            Some(0)
        }
        (false, StoreDown::Local) if limit.dimension.is_spend() && limit.funding == Funding::Prepaid => {
            words.push("While Redis is down: edges spend only the credits that they had reserved, then return 503.".to_owned());
            Some(0)
        }
        (false, StoreDown::Local) if limit.dimension.is_spend() => {
            let extra = (amount / POSTPAID_PART / known).saturating_mul(most);
            words.push(format!(
                "While Redis is down: up to {} more than Redis has counted, 5 % of the budget for all known edges.",
                shown(bucket, whole(extra))
            ));
            Some(whole(amount.saturating_add(extra)))
        }
        (false, StoreDown::Local) => {
            let admitted = part(bucket, amount, known).saturating_mul(most);
            // A rate begins anew. An edge that decides alone does not know the slots already held, nor the day's earlier requests.
            let (before, besides) = match bucket.meter() {
                Meter::Rate => (0, ""),
                Meter::Slots | Meter::Budget(_) => (amount, ", besides those admitted before"),
            };
            words.push(format!(
                "While Redis is down: each of {known} known edges allows its part; with {most} running that is {} in all{besides}.",
                whole(admitted)
            ));
            Some(whole(before.saturating_add(admitted)))
        }
    };
    let failover = match bucket.meter() {
        Meter::Rate => whole(amount.saturating_mul(LOST_TAIL_SECONDS).div_ceil(60)),
        Meter::Slots | Meter::Budget(_) => 0,
    };
    Bound { bucket: bucket.clone(), store_up, store_down, burst, failover, words }
}

/// How a limit is shared, and what happens while the leader is away.
fn shared_words(bucket: &Bucket, regions: u64) -> String {
    let limit = &bucket.limit;
    let rule = format!("Shared by {regions} regions: each holds what it uses, and an equal part of the spare.");
    match bucket.meter() {
        Meter::Rate | Meter::Slots => format!(
            "{rule} A region that is cut off has {}, beside what the others use, unless the key's `on_store_down` is `closed`.",
            limit.amount.div_ceil(regions)
        ),
        Meter::Budget(_) if limit.is_prepaid() => format!("{rule} A region that is cut off spends its part, then nothing."),
        Meter::Budget(_) if limit.is_postpaid_budget() => {
            format!("{rule} A region that is cut off may spend all of the rest, unless the key's `on_store_down` is `closed`.")
        }
        Meter::Budget(_) => format!("{rule} A region that is cut off has {}.", limit.amount / regions),
    }
}

/// An amount for people: micro-dollars as dollars.
fn shown(bucket: &Bucket, amount: u64) -> String {
    if !bucket.limit.dimension.is_spend() {
        return amount.to_string();
    }
    let text = format!("${}.{:06}", amount / 1_000_000, amount % 1_000_000);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// What one of `counters` counters allows: an exact part of a rate; at least one slot, or one unit of a budget.
fn part(bucket: &Bucket, amount: u64, counters: u64) -> u64 {
    match bucket.meter() {
        Meter::Rate => amount.div_ceil(counters.max(1)),
        Meter::Slots | Meter::Budget(_) if amount == 0 => 0,
        Meter::Slots | Meter::Budget(_) => (amount / counters.max(1)).max(1),
    }
}

impl fmt::Display for Bound {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let limit = &self.bucket.limit;
        write!(out, "{} {} {}: at most {}", limit.scope, limit.dimension, limit.amount, self.store_up)?;
        match self.store_down {
            Some(most) => write!(out, ", while Redis is down {most}")?,
            None => write!(out, ", while Redis is down unbounded")?,
        }
        for sentence in &self.words {
            write!(out, "\n  {sentence}")?;
        }
        Ok(())
    }
}

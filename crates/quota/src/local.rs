//! Local fallback limits for the time when the quota store is unreachable.
//!
//! For rates and concurrency, an edge gets the limit, or its region's share, divided by the number of edges. A prepaid API key can spend
//! only the slices that were already reserved. A postpaid budget may be exceeded by 5%, split over its regions and their edges. The
//! region's grant is ignored, because only the store knows how much of it is left.

use std::collections::HashMap;
use std::hash::BuildHasher;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::bucket::{Bucket, Cost, Meter, Rule};
use crate::clock::Micros;
use crate::decision::{Decision, Missing, Mode, Rejection, RejectionKind, Reservation};
use crate::limit::{Funding, StoreDown};
use crate::memory::Cells;
use crate::settlement::Settlement;
use crate::store::ReserveRequest;
use crate::store_request::{Ask, Given, StoreDecision};

/// The edge's own counters.
#[derive(Debug)]
pub(crate) struct Local {
    shards: Vec<Mutex<Cells>>,
    /// Budgets that were already exceeded when the store last responded: the end of their period, and by how much they were exceeded.
    outrun: Mutex<HashMap<Arc<str>, (Micros, u64)>>,
    hasher: std::collections::hash_map::RandomState,
}

const SHARDS: usize = 16;
/// How long a client is told to wait for the store.
const STORE_WAIT: Duration = Duration::from_secs(2);

impl Local {
    pub(crate) fn new() -> Self {
        Self { shards: std::iter::repeat_with(Mutex::default).take(SHARDS).collect(), outrun: Mutex::default(), hasher: Default::default() }
    }

    /// Decides by the key's policy, as one of `edges`.
    pub(crate) fn reserve(&self, request: &ReserveRequest<'_>, now: Micros, edges: u32, missing: Missing) -> Decision {
        let mut ask = Ask::reserve(request, now, edges.max(1));
        match request.limits.on_store_down {
            StoreDown::Closed => Decision::Rejected(unavailable(None, missing)),
            StoreDown::Open => {
                let given = ask.rows.iter().map(|row| Given { held: 0, left: untouched(&row.rule), full_in: 0 }).collect();
                ask.decision(StoreDecision::Granted(given), now, Mode::Open)
            }
            StoreDown::Local => {
                for row in &mut ask.rows {
                    let limit = &row.bucket.limit;
                    // Only the store has the region's part.
                    row.floor = None;
                    if !limit.dimension.is_spend() || limit.shadow {
                        continue;
                    }
                    if limit.funding == Funding::Prepaid {
                        return Decision::Rejected(unavailable(Some(row.bucket.clone()), missing));
                    }
                    let part = row.bucket.beyond_budget().saturating_sub(self.outrun(row.bucket, now)) / u64::from(edges.max(1));
                    if let Rule::Budget { limit, .. } = &mut row.rule {
                        *limit = part;
                    }
                }
                let verdict = self.shard(&request.limits.slot).lock().reserve(&ask, now);
                let mut decision = ask.decision(verdict, now, Mode::Local);
                if let Decision::Rejected(rejection) = &mut decision
                    && rejection.bucket.as_ref().is_some_and(|bucket| matches!(bucket.meter(), Meter::Budget(_)))
                    && !rejection.too_big
                {
                    // The client need not wait until the period ends: the store may know that enough is left.
                    rejection.retry_after = Some(STORE_WAIT);
                    if rejection.kind == RejectionKind::Funds {
                        rejection.kind = RejectionKind::Unavailable(missing);
                    }
                }
                decision
            }
        }
    }

    /// What this edge has used of a rate or a concurrency limit as one of `edges`, in the store's unit.
    pub(crate) fn used(&self, slot: &str, bucket: &Bucket, now: Micros, edges: u32) -> Cost {
        let rule = bucket.rule(bucket.limit.amount, now, edges.into());
        let counted = self.shard(slot).lock().look(slot, bucket, &rule, now);
        // Each edge's level of a rate is the same fraction of its burst as the region's.
        if bucket.meter() == Meter::Rate { counted.full_in } else { rule.capacity().saturating_sub_signed(counted.left) * u64::from(edges) }
    }

    pub(crate) fn settle(&self, settlement: &Settlement, now: Micros) {
        self.shard(&settlement.reservation.slot).lock().settle(settlement, now);
    }

    /// Takes note of a rejection by the store. When a budget is exceeded already, this edge may let in that much less alone in the same period. (Not
    /// for a shared budget, of which the store knows only the region's part.)
    pub(crate) fn rejected(&self, rejection: &Rejection, now: Micros) {
        let Some(bucket) = rejection.bucket.as_ref().filter(|bucket| !bucket.is_shared() && rejection.remaining < 0) else { return };
        if let (true, Rule::Budget { period, .. }) = (bucket.limit.dimension.is_spend(), bucket.rule(0, now, 1)) {
            let mut outrun = self.outrun.lock();
            outrun.retain(|_, (until, _)| *until > now);
            outrun.insert(bucket.key.clone(), (period.end, rejection.remaining.unsigned_abs()));
        }
    }

    fn outrun(&self, bucket: &Bucket, now: Micros) -> u64 {
        self.outrun.lock().get(&bucket.key).filter(|(until, _)| *until > now).map_or(0, |(_, by)| *by)
    }

    /// Forgets the money that was spent here, because the store knows it now. True when there was any.
    pub(crate) fn forget_spent(&self) -> bool {
        self.shards.iter().filter(|shard| shard.lock().forget_spent()).count() > 0
    }

    pub(crate) fn give_back(&self, reservation: &Reservation, keep: &[Cost], now: Micros) {
        self.shard(&reservation.slot).lock().give_back(reservation, keep, now);
    }

    pub(crate) fn renew(&self, reservation: &Reservation, now: Micros) {
        self.shard(&reservation.slot).lock().renew(reservation, now);
    }

    fn shard(&self, slot: &str) -> &Mutex<Cells> {
        &self.shards[usize::try_from(self.hasher.hash_one(slot) % SHARDS as u64).unwrap_or(0)]
    }
}

fn untouched(rule: &Rule) -> i64 {
    i64::try_from(rule.capacity()).unwrap_or(i64::MAX)
}

pub(crate) fn unavailable(bucket: Option<Arc<Bucket>>, missing: Missing) -> Rejection {
    Rejection { bucket, retry_after: Some(STORE_WAIT), ..Rejection::of_kind(RejectionKind::Unavailable(missing), Mode::Local) }
}

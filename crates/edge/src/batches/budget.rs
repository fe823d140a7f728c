//! Tells a budget that is spent from one that running work has reserved. A quota store counts both together, so this asks the ledger.

use std::sync::Arc;

use tidegate_quota::{Bucket, Period};

use crate::active_config::auth::Principal;
use crate::shared::Shared;
use crate::spend::quota::{Bound, Budgets, MeshRegion, Spent};

/// Whether a budget of `principal` will have room for `wanted` micro-dollars if the work that is running costs nothing.
pub(super) async fn is_only_reserved(shared: &Shared, principal: &Principal, bucket: &Bucket, wanted: u64) -> bool {
    let state = shared.state.load_full();
    let now = shared.clock.unix_micros();
    let spent = Spent {
        own: shared.spend.ledger.totals(),
        region: shared.spend.totals.region(),
        retention: shared.config.ledger.retention(),
        state: &state,
        probing: None,
        users: Vec::new(),
        bound: Bound::AllCounters,
    };
    let mut due = Budgets::default();
    let mut since = |other: &Arc<Bucket>, period: Period| (other.key == bucket.key).then_some(period.start);
    due.add(principal.counted_as(), &principal.resolve(&state.owners), &spent, now, &mut since);
    // Totals that cannot be read now only make the line wait, and ask again.
    if let Some(totals) = shared.stored_totals() {
        let mesh =
            MeshRegion { totals, region: &shared.region, counts_region: shared.counts_region(), waits_for_flux: false, waiting: None };
        drop(due.raise_to_mesh(&mesh, &spent, now).await);
    }
    due.most_spent(&spent, now).await.map_or(true, |used| used.is_some_and(|used| used.saturating_add(wanted) <= bucket.limit.amount))
}

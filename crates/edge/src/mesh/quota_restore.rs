//! Restores the quota store from the ledger: for new limits, which start with the earlier spend, and after the store has lost data.

mod rounds;

use std::collections::{HashSet, VecDeque};
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidegate_journal::usage::Import;
use tidegate_quota::KnownRegions;
use tidegate_runtime::Shutdown;
use tokio::time::{Instant, sleep, sleep_until};

use self::rounds::{FullRounds, PAUSES, Rounds};
use crate::active_config::auth::{Keys, Membership, Owners};
use crate::active_config::state::RoutingState;
use crate::config::StoreConfig;
use crate::mesh::probing;
use crate::shared::Shared;
use crate::spend::mesh_totals::MeshTotals;
use crate::spend::quota::{Bound, Budgets, Fallback, MeshRegion, Restored, Spent, budgets, restore};

/// Ends with the edge.
pub(crate) async fn keep_restored(shared: Arc<Shared>, stopped: Shutdown) {
    let mut rounds = Rounds::new(!matches!(shared.config.quota.store, StoreConfig::Memory));
    let mut counters = Counters { shut_until: Some(Instant::now() + TOTALS_AWAITED), ..Counters::default() };
    let mut full_rounds = FullRounds::new(Instant::now());
    if shared.config.control.is_some() {
        // This edge may replace one.
        full_rounds.edge_lost(Instant::now());
    }
    let mut region_edges = shared.spend.region_edges.subscribe();
    let mut edges = *region_edges.borrow_and_update();
    loop {
        let due = rounds.due().unwrap_or(full_rounds.due());
        // Dropping the losing branches is safe: a notice that nobody waited for is kept.
        tokio::select! {
            biased;
            () = stopped.requested() => return,
            () = shared.spend.limits_changed.notified() => rounds.changed(Instant::now()),
            Ok(()) = region_edges.changed() => {
                let before = std::mem::replace(&mut edges, *region_edges.borrow_and_update());
                if edges < before {
                    full_rounds.edge_lost(Instant::now());
                }
            }
            () = in_doubt(&shared), if rounds.heeds_doubt() => {
                rounds.doubted(Instant::now());
                counters.in_flux_since = None;
                counters.shut_until = Some(Instant::now() + TOTALS_AWAITED);
            }
            () = sleep_until(due) => {
                let follows_a_loss = rounds.follows_a_loss(Instant::now());
                if follows_a_loss {
                    counters.forget();
                }
                counters.tell(&shared, follows_a_loss, Bound::Upper).await;
                if Instant::now() >= full_rounds.due() {
                    counters.forget();
                    full_rounds.begin(Instant::now());
                    counters.tell(&shared, false, Bound::Lower).await;
                }
                rounds.done(follows_a_loss, Instant::now());
            }
            () = sleep_until(counters.repeats.front().map_or(due, |(at, _)| *at)), if !counters.repeats.is_empty() => counters.repeat(&shared).await,
            () = control_is_back(&shared), if counters.lack_mesh && rounds.heeds_doubt() => rounds.changed(Instant::now()),
        }
    }
}

async fn in_doubt(shared: &Shared) {
    let lost = async {
        match shared.spend.totals.region() {
            Some(region) => region.lost().await,
            None => pending().await,
        }
    };
    let backfilled = async {
        match &shared.spend.mesh_totals {
            Some(totals) => totals.backfilled.notified().await,
            None => pending().await,
        }
    };
    // Each of them is a reason for doubt, and the notice of the losing branch is kept.
    tokio::select! {
        () = shared.spend.quotas.gate().spend_in_doubt() => {}
        () = lost => {}
        () = backfilled => {}
    }
}

async fn control_is_back(shared: &Shared) {
    sleep(if shared.spend.quotas.earlier_spend.is_awaited() { ASK_AGAIN_AT_START } else { ASK_AGAIN }).await;
    while shared.problems.control_lost.get().is_some() {
        sleep(ASK_AGAIN).await;
    }
}

/// What the store has been told.
#[derive(Default)]
struct Counters {
    /// Those that were raised to everything that is known. A change of one key must not make every edge read the totals of all budgets.
    restored: Restored,
    /// What the last round went by, if it has restored every counter of that.
    walked: Option<(Arc<Keys>, Arc<Owners>)>,
    /// Budgets that were new at a change, and when control nodes have what other edges had spent of them until then.
    repeats: VecDeque<(Instant, Budgets)>,
    /// Some were not raised to the totals on control nodes.
    lack_mesh: bool,
    /// Until then, an empty Redis gets only complete totals. Requests wait for them.
    shut_until: Option<Instant>,
    /// Since when control nodes say that the region's totals are in flux.
    in_flux_since: Option<Instant>,
    /// The regions that were known at the last round, and those that shared limits.
    regions: (Option<KnownRegions>, Vec<String>),
}

impl Counters {
    fn forget(&mut self) {
        self.restored = Restored::default();
        self.walked = None;
    }

    /// The budgets that are not restored. After a new key or workspace, it looks only at the accounts that these can have changed.
    fn due(&mut self, shared: &Shared, keys: &Keys, spent: &mut Spent<'_>, now_us: u64) -> Budgets {
        let owners = &spent.state.owners;
        let has_unrestored_users = shared.spend.quotas.has_unrestored_users.swap(false, Ordering::Relaxed);
        if let Some((earlier_keys, earlier_owners)) = self.walked.take()
            && !has_unrestored_users
            && let Some(added) =
                if Arc::ptr_eq(owners, &earlier_owners) { Some(HashSet::new()) } else { owners.added_workspaces(&earlier_owners) }
        {
            for before in earlier_keys.not_in(keys) {
                let after = keys.by_id(&before.public_id).map(|key| key.resolve(owners));
                self.restored.forget_own(&before.resolve(&earlier_owners), after.as_deref());
            }
            let mut changed: Vec<_> = keys.not_in(&earlier_keys).collect();
            let mut teams = Vec::new();
            if !added.is_empty() {
                let is_added = |team: &Membership| team.workspace.as_deref().is_some_and(|name| added.contains(name));
                // A key may arrive before its workspace.
                changed.extend(keys.iter().filter(|key| is_added(&key.membership)));
                teams.extend(owners.with_limits().filter(is_added));
            }
            return budgets(changed.into_iter(), teams.into_iter(), spent, &mut self.restored, now_us);
        }
        spent.users = shared.spend.quotas.users.active(shared.clock.unix_seconds());
        self.restored.walk_all(|restored| budgets(keys.iter(), owners.with_limits(), spent, restored, now_us))
    }

    /// If this fails, the hourly round makes up for it.
    async fn repeat(&mut self, shared: &Shared) {
        let Some(((_, mut due), totals)) = self.repeats.pop_front().zip(shared.stored_totals()) else { return };
        let state = shared.state.load_full();
        let spent = spent_at(shared, &state, Bound::Lower);
        let gate = shared.spend.quotas.gate();
        let now = shared.clock.unix_micros();
        let mesh = MeshRegion { totals, region: &shared.region, counts_region: true, waits_for_flux: true, waiting: None };
        if matches!(due.raise_to_mesh(&mesh, &spent, now).await, Ok(true)) && gate.all_settled(SETTLED_WITHIN).await {
            restore(gate.store().as_ref(), &due, &spent, now).await;
        }
    }

    async fn tell(&mut self, shared: &Shared, after_a_loss: bool, bound: Bound) {
        let keys = shared.access.keys.load_full();
        let state = shared.state.load_full();
        // A new edge has its keys a moment before their owners.
        if shared.config.control.is_some() && state.config.revision == 0 {
            return;
        }
        // The leader says what others have spent only while limits are shared.
        let regions = (state.owners.shares().known_regions(), state.owners.shares().regions());
        if regions != self.regions {
            self.regions = regions;
            self.forget();
        }
        let mut spent =
            Spent { probing: probing::payer(state.snapshot.settings(), &shared.config.quota), ..spent_at(shared, &state, bound) };
        let gate = shared.spend.quotas.gate();
        let earlier_spend = &shared.spend.quotas.earlier_spend;
        let now = shared.clock.unix_micros();
        let is_everything = self.restored.is_empty();
        let mut due = self.due(shared, &keys, &mut spent, now);
        // What these usage totals include must be settled with the store first, or it would count twice.
        let settled = if after_a_loss { gate.all_settled_after_loss(SETTLED_WITHIN).await } else { gate.all_settled(SETTLED_WITHIN).await };
        let lacked_mesh = std::mem::take(&mut self.lack_mesh);
        if let Some(totals) = shared.stored_totals() {
            let shares_counters = shared.config.quota.is_shared();
            let waits_for_flux = shares_counters && self.in_flux_since.is_none_or(|since| since.elapsed() < FLUX_ENDS_WITHIN);
            let counts_region = shared.counts_region();
            let mesh = MeshRegion { totals, region: &shared.region, counts_region, waits_for_flux, waiting: Some(earlier_spend) };
            // Counters in memory are this edge's alone, and its own usage totals open them without waiting for anybody.
            if !shares_counters && !lacked_mesh {
                restore(gate.store().as_ref(), &due, &spent, now).await;
                if spent.own.is_new() {
                    earlier_spend.begin_asking(Fallback::OnStoreDown);
                } else {
                    // Control nodes have more: what other edges have spent, and what came with a restore.
                    earlier_spend.begin_asking(Fallback::OwnTotals);
                }
            }
            if spent.region.is_some() && is_everything {
                wait_for_import_state(totals).await;
            }
            match due.raise_to_mesh(&mesh, &spent, now).await {
                Ok(true) if waits_for_flux => self.in_flux_since = None,
                Ok(true) => {}
                Ok(false) => {
                    self.in_flux_since.get_or_insert_with(Instant::now);
                    self.lack_mesh = true;
                }
                Err(status) => {
                    if !lacked_mesh {
                        tracing::info!(error = status.message(), "budgets wait for the usage totals of the control plane");
                    }
                    self.lack_mesh = true;
                }
            }
            if self.lack_mesh {
                for counter in due.counters() {
                    self.restored.remove(counter);
                }
                // Redis may have lost what edges that are gone had spent, and only control nodes know it.
                if shares_counters && self.shut_until.is_some_and(|until| Instant::now() < until) {
                    due = Budgets::default();
                } else if shares_counters {
                    due.remove_prepaid();
                }
            }
        }
        // A round may have begun in an outage. What edges send again after it must arrive first, or it would count twice.
        if let Some(rest) = gate.back_for().and_then(|time| PAUSES[0].checked_sub(time)) {
            sleep(rest).await;
        }
        // After a loss, other edges go on spending, and control nodes are always 2 s behind them.
        due.has_mesh &= !after_a_loss;
        let failed = restore(gate.store().as_ref(), &due, &spent, now).await;
        if settled && failed.is_empty() && is_everything {
            gate.reset_local_spend();
        }
        for counter in &failed {
            self.restored.remove(counter);
        }
        if failed.is_empty() && !self.lack_mesh {
            earlier_spend.set_known();
            self.walked = Some((keys, Arc::clone(&state.owners)));
            if due.has_mesh && spent.region.is_some() && bound == Bound::Upper && due.counters().next().is_some() {
                self.repeats.push_back((Instant::now() + REPORTED_WITHIN, due));
            }
        }
    }
}

/// A new edge learns in a moment whether control nodes have all of Redis's usage. Otherwise it would read the month's totals from Redis too.
async fn wait_for_import_state(totals: &MeshTotals) {
    let until = Instant::now() + IMPORT_KNOWN_WITHIN;
    while totals.unsent().import() == Import::Unknown && Instant::now() < until {
        sleep(ASK_AGAIN_AT_START).await;
    }
}

/// Without the accounts of users and of the edge itself.
fn spent_at<'a>(shared: &'a Shared, state: &'a RoutingState, bound: Bound) -> Spent<'a> {
    let own = shared.spend.ledger.totals();
    let retention = shared.config.ledger.retention();
    Spent { own, region: shared.spend.totals.region(), retention, state, probing: None, users: Vec::new(), bound }
}

/// A little less than postpaid requests wait, so that they get at least this edge's own totals.
const TOTALS_AWAITED: Duration = Duration::from_millis(3_900);
/// While requests wait for them.
const ASK_AGAIN_AT_START: Duration = Duration::from_millis(50);
const IMPORT_KNOWN_WITHIN: Duration = Duration::from_millis(500);
/// An edge reports every 2 s.
const REPORTED_WITHIN: Duration = Duration::from_secs(4);
/// Pause before control nodes are asked again.
const ASK_AGAIN: Duration = Duration::from_secs(1);
/// After an outage, every edge that runs has reported and settled within this time. One that was killed never does.
const FLUX_ENDS_WITHIN: Duration = Duration::from_secs(10);
/// Settlements that waited for the store are sent as soon as it is back.
const SETTLED_WITHIN: Duration = Duration::from_secs(5);

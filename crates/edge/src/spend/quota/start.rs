//! Opens the quota store, and restores its counters from the ledger.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use tidegate_journal::region::{RegionLedger, owner_of};
use tidegate_journal::segment::Directory;
use tidegate_ledger::{Facet, Filter, Period as SumPeriod, Retention, Rollups, Row, RunningTotals};
use tidegate_proto::v1::UsageQuestion;
use tidegate_quota::{
    Bucket, Funding, Limit, MemoryStore, Meter, Period, QuotaStore, RedisOptions, RedisStore, Scope, SpentEntry, StoreError, SystemClock,
    Window,
};
use tonic::Status;

use crate::active_config::auth::{Account, Caller, Keys};
use crate::active_config::state::RoutingState;
use crate::config::{QuotaConfig, StoreConfig};
use crate::spend::ledger::micro_dollars;
use crate::spend::mesh_totals::MeshTotals;

/// Opens the store; true when it outlives this process. A store in memory keeps its rates in the directory of the ledger, which only one process
/// uses at a time. The edge starts even when Redis does not respond now.
///
/// # Errors
/// An address or a certificate that cannot be understood.
pub(crate) fn open(config: &QuotaConfig, directory: Option<&Directory>) -> Result<(Arc<dyn QuotaStore>, bool), StoreError> {
    let clock = Arc::new(SystemClock);
    Ok(match (&config.store, directory) {
        (StoreConfig::Memory, Some(directory)) => (Arc::new(MemoryStore::open(directory.path().join(RATES), clock)), false),
        (StoreConfig::Memory, None) => (Arc::new(MemoryStore::new(clock)), false),
        (StoreConfig::Redis(options), _) => (Arc::new(RedisStore::new(RedisOptions::clone(options))?), true),
    })
}

/// Beside the journal.
const RATES: &str = "rates";

/// Where to read what was spent.
pub(crate) struct Spent<'a> {
    /// By this edge.
    pub(crate) own: &'a parking_lot::Mutex<RunningTotals>,
    /// By every edge of the region, where there is such a ledger.
    pub(crate) region: Option<&'a RegionLedger>,
    /// How far back the region's totals go.
    pub(crate) retention: Retention,
    /// The owners of limits, and what models and providers are called and cost.
    pub(crate) state: &'a RoutingState,
    /// Who pays for requests of the edge itself.
    pub(crate) probing: Option<Caller>,
    /// The accounts of token holders and end users, each with the ID of its key.
    pub(crate) users: Vec<(Arc<str>, Arc<Account>)>,
}

/// Raises the counters of these budgets to what the ledger's totals say, and opens organisations with prepaid credits. Never lowers one, so
/// that it may be done at any time: after a start, when a new configuration declares new limits, and after the store may have lost
/// something. Whatever `due` includes must be settled with the store already, or it counts twice. An organisation whose totals cannot be
/// read stays as it is.
/// Returns the counters that were not raised.
pub(crate) async fn restore(store: &dyn QuotaStore, due: Budgets, spent: &Spent<'_>, now_us: u64) -> Vec<Arc<str>> {
    let mut failed = Vec::new();
    for (organisation, due) in due.0 {
        let counters: Vec<Arc<str>> = due.iter().map(|due| Arc::clone(&due.entry.bucket.key)).collect();
        let known = match spent.region {
            Some(region) => raise(region, spent, due, now_us).await,
            None => Ok(due.into_iter().map(|due| due.entry).collect()),
        };
        let restored = match known {
            Ok(entries) => store.restore(&organisation, &entries).await,
            Err(error) => Err(error),
        };
        if let Err(error) = restored {
            if failed.is_empty() {
                tracing::warn!(%error, %organisation, "what was spent before could not be reported to the quota store yet");
            }
            failed.extend(counters);
        }
    }
    failed
}

/// Budgets' counters by organisation, with what is known to be spent. Organisations without use are there as well: a store has to hear that
/// nothing was spent before it lends them anything.
#[derive(Default)]
pub(crate) struct Budgets(BTreeMap<Arc<str>, Vec<Due>>);

/// A counter, and which totals say what it should be.
struct Due {
    entry: SpentEntry,
    window: Window,
    /// They add up. Only the counter of a person has several: one for their tokens, and one for each of their keys.
    parts: Vec<Part>,
}

/// Some totals, and their owner in the region's ledger.
struct Part {
    owner: String,
    filter: Filter,
}

/// The budgets whose counters are not among `restored`, with what this edge's totals say; and the counters of all budgets.
pub(crate) fn budgets(keys: &Keys, spent: &Spent<'_>, restored: &HashSet<Arc<str>>, now_us: u64) -> (Budgets, HashSet<Arc<str>>) {
    let (mut all, mut seen) = (Budgets::default(), HashSet::new());
    let probing = spent.probing.iter().map(|caller| (caller, caller.resolve(&spent.state.owners)));
    let of_keys = keys.accounts(&spent.state.owners).chain(probing).map(|(caller, account)| (caller.counted_as(), account));
    for (key, account) in of_keys.chain(spent.users.iter().map(|(key, account)| (key, Arc::clone(account)))) {
        all.add(key, &account, spent, now_us, |counter| seen.insert(Arc::clone(counter)) && !restored.contains(counter));
    }
    (all, seen)
}

impl Budgets {
    /// Adds those budgets of an account whose counters are `wanted`.
    pub(crate) fn add(&mut self, key: &str, account: &Account, spent: &Spent<'_>, now_us: u64, mut wanted: impl FnMut(&Arc<str>) -> bool) {
        self.add_wanted(key, account, spent, now_us, &mut wanted);
        // Restoring any counter of an organization opens its prepaid credits, so those must be restored with it.
        if let Some(host) = account.person.as_ref().and_then(|person| person.host.as_ref()) {
            self.add_wanted(key, host, spent, now_us, &mut wanted);
        }
    }

    fn add_wanted(&mut self, key: &str, account: &Account, spent: &Spent<'_>, now_us: u64, wanted: &mut dyn FnMut(&Arc<str>) -> bool) {
        let Some(limits) = &account.limits else { return };
        for bucket in limits.buckets(limits.select_all()) {
            let Meter::Budget(window) = bucket.meter() else { continue };
            let (limit, mut filter) = (&bucket.limit, filter_of(account, key, bucket.limit.scope));
            match limits.user() {
                _ if !limit.per_user => {}
                // The ledger has end users by UTC day, and without models.
                Some(_)
                    if limit.model.is_some()
                        || limit.provider.is_some()
                        || limit.utc_offset_minutes != 0
                        || !limit.dimension.is_spend() =>
                {
                    continue;
                }
                Some(user) => filter.user = Some(user.to_owned()),
                None => filter.key = Some(key.to_owned()),
            }
            if !wanted(&bucket.key) {
                continue;
            }
            let period = Period::containing(now_us, window, limit.utc_offset_minutes);
            // All limits of a token are its person's. A personal key may have some of its own.
            let is_of_person = if limit.scope == Scope::Key { limit.of_person || limits.person().is_none() } else { limit.per_user };
            let parts: Vec<Part> = match account.person.as_ref().filter(|_| is_of_person) {
                Some(person) => {
                    let part = |(organisation, key): &(Option<Arc<str>>, Arc<str>)| Part {
                        owner: owner_of(organisation.as_ref(), key),
                        filter: Filter { key: Some(key.to_string()), ..filter.clone() },
                    };
                    person.spenders.iter().map(part).collect()
                }
                None => vec![Part { owner: owner_of(account.organisation.as_ref(), key), filter }],
            };
            let counted = Counted::of(limit, spent.state);
            let own = |part: &Part| used_of(spent.own.lock().rollups(), &part.filter, &counted, bucket, window, period);
            let used = parts.iter().filter(|part| part.filter.user.is_none()).map(own).sum();
            let due = Due { entry: SpentEntry { bucket: Arc::clone(bucket), period, used }, window, parts };
            self.0.entry(Arc::clone(&limits.subject().organisation)).or_default().push(due);
        }
    }

    /// The counters of these budgets.
    pub(crate) fn counters(&self) -> impl Iterator<Item = &Arc<str>> {
        self.0.values().flatten().map(|due| &due.entry.bucket.key)
    }

    /// Leaves out the organisations with prepaid credits, which a store that has lost their counters then keeps shut.
    pub(crate) fn remove_prepaid(&mut self) {
        self.0.retain(|_, due| due.iter().all(|due| due.entry.bucket.limit.funding != Funding::Prepaid));
    }

    /// Raises the budgets to what control nodes have of `region`, which includes edges that are gone. False, with the rest left as it is, when that
    /// region's totals are in flux and are not to be used.
    pub(crate) async fn raise_to_mesh(&mut self, mesh: &MeshRegion<'_>, spent: &Spent<'_>, now_us: u64) -> Result<bool, Status> {
        // Without Redis, each edge has an allocation of its own of a global budget, and must count only what it has spent itself.
        let mut all: Vec<&mut Due> =
            self.0.values_mut().flatten().filter(|due| mesh.shares_counters || !due.entry.bucket.is_shared()).collect();
        let question = |due: &Due, filter: &Filter| {
            let (first, last) = periods_of(&due.entry, due.window, filter, spent.retention, now_us);
            let (from, until, region) = (first.number(), last.number() + 1, Some(mesh.region.to_owned()));
            let is_everything = Counted::of(&due.entry.bucket.limit, spent.state).is_everything();
            let by: &[Facet] = if is_everything { &[] } else { &[Facet::Model, Facet::Provider] };
            UsageQuestion::new(first.into(), &Filter { from, until, region, ..filter.clone() }, by)
        };
        let parts: Vec<(usize, usize)> =
            all.iter().enumerate().flat_map(|(at, due)| (0..due.parts.len()).map(move |part| (at, part))).collect();
        let mut sums = vec![0; all.len()];
        for some in parts.chunks(ASKED_AT_ONCE) {
            let questions = some.iter().map(|(at, part)| question(all[*at], &all[*at].parts[*part].filter)).collect();
            let (results, is_in_flux) = mesh.totals.for_budgets(mesh.region, questions).await?;
            if is_in_flux && mesh.waits_for_flux {
                return Ok(false);
            }
            for ((at, _), rows) in some.iter().zip(results) {
                let entry = &mut all[*at].entry;
                sums[*at] += Counted::of(&entry.bucket.limit, spent.state).sum(rows.iter());
                entry.used = entry.used.max(sums[*at]);
            }
        }
        Ok(true)
    }
}

/// One region's totals on control nodes.
pub(crate) struct MeshRegion<'a> {
    pub(crate) totals: &'a MeshTotals,
    pub(crate) region: &'a str,
    /// The counters are in the region's Redis, not in this edge's memory.
    pub(crate) shares_counters: bool,
    /// Totals that are in flux are not used.
    pub(crate) waits_for_flux: bool,
}

const ASKED_AT_ONCE: usize = 200;

/// The entries of these counters, raised to what the region's totals say where that is more.
async fn raise(region: &RegionLedger, spent: &Spent<'_>, due: Vec<Due>, now_us: u64) -> Result<Vec<SpentEntry>, StoreError> {
    // Limits of one organisation read the same totals.
    let mut read: HashMap<(String, SumPeriod, SumPeriod), Vec<Row>> = HashMap::new();
    let mut entries = Vec::with_capacity(due.len());
    for Due { mut entry, window, parts } in due {
        let (counted, mut sum) = (Counted::of(&entry.bucket.limit, spent.state), 0);
        for Part { owner, filter } in parts {
            let (first, last) = periods_of(&entry, window, &filter, spent.retention, now_us);
            let rows = match read.entry((owner, first, last)) {
                std::collections::hash_map::Entry::Occupied(rows) => rows.into_mut(),
                std::collections::hash_map::Entry::Vacant(place) => {
                    let rows = region.between(&place.key().0, first, last).await?;
                    place.insert(rows)
                }
            };
            sum += counted.sum(rows.iter().filter(|row| filter.wants(row)));
        }
        entry.used = entry.used.max(sum);
        entries.push(entry);
    }
    Ok(entries)
}

/// The first and the last of the totals that a limit's period is made of. Days where they fit; a day that begins at another hour is put
/// together from hours. A total of one model, provider or end user goes back as far as days are kept.
fn periods_of(entry: &SpentEntry, window: Window, filter: &Filter, retention: Retention, now_us: u64) -> (SumPeriod, SumPeriod) {
    let limit = &entry.bucket.limit;
    let now_ms = now_us / 1_000;
    if window == Window::Total {
        let today = SumPeriod::day_of(now_ms).number();
        return match limit.model.is_none() && limit.provider.is_none() && filter.user.is_none() {
            true => (SumPeriod::Total, SumPeriod::Total),
            false => (SumPeriod::Day(today.saturating_sub(retention.days)), SumPeriod::Day(today)),
        };
    }
    let start_ms = entry.period.start / 1_000;
    match limit.utc_offset_minutes {
        0 => (SumPeriod::day_of(start_ms), SumPeriod::day_of(now_ms)),
        _ => {
            let first = SumPeriod::hour_of(now_ms).number().saturating_sub(retention.hours);
            (SumPeriod::Hour(SumPeriod::hour_of(start_ms).number().max(first)), SumPeriod::hour_of(now_ms))
        }
    }
}

/// What was used of a limit in its period by the totals of this edge.
fn used_of(rollups: &Rollups, filter: &Filter, counted: &Counted<'_>, bucket: &Bucket, window: Window, period: Period) -> u64 {
    let filter = filter.clone();
    if window == Window::Total && counted.is_everything() {
        return micro_dollars(rollups.total(&filter).charged);
    }
    let (start_ms, end_ms) = (period.start / 1_000, period.end / 1_000);
    let day = |ms: u64| SumPeriod::day_of(ms).number();
    // Days where they fit; a day that begins at another hour is put together from hours, as far back as those are kept.
    let rows = if window == Window::Total || bucket.limit.utc_offset_minutes == 0 {
        let until = if window == Window::Total { 0 } else { day(end_ms) };
        rollups.days(&Filter { from: day(start_ms), until, ..filter })
    } else {
        let hour = |ms: u64| SumPeriod::hour_of(ms).number();
        rollups.hours(&Filter { from: hour(start_ms), until: hour(end_ms), ..filter })
    };
    counted.sum(rows.iter())
}

/// What a budget counts of the totals.
struct Counted<'a> {
    limit: &'a Limit,
    /// The providers that it counts, as records call them; `None` for all.
    providers: Option<Vec<&'a str>>,
    /// The free models, when the budget counts requests to them and no money.
    free: Option<HashSet<&'a str>>,
}

impl<'a> Counted<'a> {
    fn of(limit: &'a Limit, state: &'a RoutingState) -> Self {
        // Records call providers by the names that callers see, limits by their slugs.
        let counted = state.config.providers.iter().filter(|one| limit.counts_provider(&one.info.slug));
        let free = || state.models().iter().filter(|model| model.ceiling.free).map(|model| &*model.slug).collect();
        Self {
            limit,
            providers: limit.provider.as_deref().map(|group| counted.map(|one| one.info.name.as_str()).chain([group]).collect()),
            free: (!limit.dimension.is_spend()).then(free),
        }
    }

    fn is_everything(&self) -> bool {
        self.limit.model.is_none() && self.providers.is_none() && self.free.is_none()
    }

    /// Micro-dollars, or requests.
    fn sum<'r>(&self, rows: impl Iterator<Item = &'r Row>) -> u64 {
        let totals = Row::sum(rows.filter(|row| self.wants(row)));
        if self.free.is_some() { totals.requests } else { micro_dollars(totals.charged) }
    }

    fn wants(&self, row: &Row) -> bool {
        let facets = &row.facets;
        self.limit.counts_model(&facets.model)
            && self.providers.as_ref().is_none_or(|names| names.contains(&&*facets.provider))
            && self.free.as_ref().is_none_or(|free| free.contains(&*facets.model))
    }
}

fn filter_of(account: &Account, key: &str, scope: Scope) -> Filter {
    let organisation = Some(account.organisation.as_deref().unwrap_or_default().to_owned());
    match scope {
        Scope::Key => Filter { key: Some(key.to_owned()), ..Filter::default() },
        Scope::Workspace => Filter { workspace: account.workspace.as_deref().map(str::to_owned), ..Filter::default() },
        Scope::Organisation => Filter { organisation, ..Filter::default() },
    }
}

//! Opening the store of counters, and telling it what the ledger knows.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use tidegate_journal::region::{RegionLedger, owner_of};
use tidegate_journal::segment::Directory;
use tidegate_ledger::{Filter, Period as SumPeriod, Retention, Rollups, Row, RunningTotals};
use tidegate_quota::{
    Bucket, Limit, MemoryStore, Meter, Period, QuotaStore, RedisOptions, RedisStore, Scope, SpentEntry, StoreError, SystemClock, Window,
};

use crate::active_config::auth::{Account, Caller, Keys};
use crate::active_config::state::RoutingState;
use crate::config::{QuotaConfig, StoreConfig};
use crate::spend::ledger::micro_dollars;

/// Opens the store; true when it outlives this process. A store in memory keeps its rates in the directory of the ledger, which only one process
/// uses at a time. The edge starts even when Redis does not answer now.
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
    /// How far back the region's sums go.
    pub(crate) retention: Retention,
    /// The owners of limits, and what models and providers are called and cost.
    pub(crate) state: &'a RoutingState,
    /// Who pays for requests of the edge itself.
    pub(crate) probing: Option<Caller>,
}

/// Raises the counters of every budget to what the ledger's sums say, and opens organisations with prepaid credits. Never lowers one, so that it
/// may be done at any time: after a start, when a new configuration declares new limits, and after the store may have lost something. Whatever
/// `due` includes must be settled with the store already, or it counts twice. An organisation whose sums cannot be read stays as it is. True when
/// the store knows everything.
pub(crate) async fn restore(store: &dyn QuotaStore, due: Budgets, spent: &Spent<'_>, now_us: u64) -> bool {
    let mut whole = true;
    for (organisation, due) in due.0 {
        let known = match spent.region {
            Some(region) => raise(region, spent, due, now_us).await,
            None => Ok(due.into_iter().map(|due| due.entry).collect()),
        };
        let restored = match known {
            Ok(entries) => store.restore(&organisation, &entries).await,
            Err(error) => Err(error),
        };
        if let Err(error) = restored {
            tracing::warn!(%error, %organisation, "what was spent before could not be reported to the store of counters yet");
            whole = false;
        }
    }
    whole
}

/// Every budget's counter by organisation, with what this edge's sums say. Organisations without use are there as well: a store has to hear that
/// nothing was spent before it lends them anything.
pub(crate) struct Budgets(BTreeMap<Arc<str>, Vec<Due>>);

/// A counter, and which sums say what it should be.
struct Due {
    entry: SpentEntry,
    window: Window,
    owner: String,
    filter: Filter,
}

/// What this edge knows now.
pub(crate) fn budgets(keys: &Keys, spent: &Spent<'_>, now_us: u64) -> Budgets {
    let mut running = spent.own.lock();
    let rollups = running.rollups();
    let mut all: BTreeMap<Arc<str>, Vec<Due>> = BTreeMap::new();
    let mut seen: HashSet<Arc<str>> = HashSet::new();
    let probing = spent.probing.iter().map(|caller| (caller, caller.resolve(&spent.state.owners)));
    for (caller, account) in keys.accounts(&spent.state.owners).chain(probing) {
        let Some(limits) = &account.limits else { continue };
        for bucket in limits.buckets(limits.select_all()) {
            let Meter::Budget(window) = bucket.meter() else { continue };
            if !seen.insert(Arc::clone(&bucket.key)) {
                continue;
            }
            let key = caller.counted_as();
            let period = Period::containing(now_us, window, bucket.limit.utc_offset_minutes);
            let filter = filter_of(&account, key, bucket.limit.scope);
            let counted = Counted::of(&bucket.limit, spent.state);
            let used = used_of(rollups, &filter, &counted, bucket, window, period);
            all.entry(Arc::clone(&limits.subject().organisation)).or_default().push(Due {
                entry: SpentEntry { bucket: Arc::clone(bucket), period, used },
                window,
                owner: owner_of(account.organisation.as_ref(), key),
                filter,
            });
        }
    }
    Budgets(all)
}

/// The entries of these counters, raised to what the region's sums say where that is more.
async fn raise(region: &RegionLedger, spent: &Spent<'_>, due: Vec<Due>, now_us: u64) -> Result<Vec<SpentEntry>, StoreError> {
    // Limits of one organisation read the same sums.
    let mut read: HashMap<(String, SumPeriod, SumPeriod), Vec<Row>> = HashMap::new();
    let mut entries = Vec::with_capacity(due.len());
    for Due { mut entry, window, owner, filter } in due {
        let (first, last) = periods_of(&entry, window, spent.retention, now_us);
        let rows = match read.entry((owner, first, last)) {
            std::collections::hash_map::Entry::Occupied(rows) => rows.into_mut(),
            std::collections::hash_map::Entry::Vacant(place) => {
                let rows = region.between(&place.key().0, first, last).await?;
                place.insert(rows)
            }
        };
        let counted = Counted::of(&entry.bucket.limit, spent.state);
        entry.used = entry.used.max(counted.sum(rows.iter().filter(|row| filter.wants(row))));
        entries.push(entry);
    }
    Ok(entries)
}

/// The first and the last of the sums that a limit's period is made of. Days where they fit; a day that begins at another hour is put together
/// from hours. A total of one model or provider goes back as far as days are kept.
fn periods_of(entry: &SpentEntry, window: Window, retention: Retention, now_us: u64) -> (SumPeriod, SumPeriod) {
    let limit = &entry.bucket.limit;
    let now_ms = now_us / 1_000;
    if window == Window::Total {
        let today = SumPeriod::day_of(now_ms).number();
        return match limit.model.is_none() && limit.provider.is_none() {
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

/// What was used of a limit in its period by the sums of this edge.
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

/// What a budget counts of the sums.
struct Counted<'a> {
    /// The model and the provider that it names, as records call them.
    model: Option<&'a str>,
    provider: Option<&'a str>,
    /// The free models, when the budget counts requests to them and no money.
    free: Option<HashSet<&'a str>>,
}

impl<'a> Counted<'a> {
    fn of(limit: &'a Limit, state: &'a RoutingState) -> Self {
        // Records call providers by the names that callers see, limits by their slugs.
        let providers = &state.config.providers;
        let name = |slug: &'a str| providers.iter().find(|one| one.info.slug == slug).map_or(slug, |one| one.info.name.as_str());
        let free = || state.models().iter().filter(|model| model.ceiling.free).map(|model| &*model.slug).collect();
        Self {
            model: limit.model.as_deref(),
            provider: limit.provider.as_deref().map(name),
            free: (!limit.dimension.is_spend()).then(free),
        }
    }

    fn is_everything(&self) -> bool {
        self.model.is_none() && self.provider.is_none() && self.free.is_none()
    }

    /// Micro-dollars, or requests.
    fn sum<'r>(&self, rows: impl Iterator<Item = &'r Row>) -> u64 {
        let totals = Row::sum(rows.filter(|row| self.wants(row)));
        if self.free.is_some() { totals.requests } else { micro_dollars(totals.charged) }
    }

    fn wants(&self, row: &Row) -> bool {
        let facets = &row.facets;
        self.model.is_none_or(|model| model == &*facets.model)
            && self.provider.is_none_or(|provider| provider == &*facets.provider)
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

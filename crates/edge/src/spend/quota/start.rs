//! Opens the quota store, and restores its counters from the ledger.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use tidegate_journal::region::{RegionLedger, owner_of};
use tidegate_journal::segment::Directory;
use tidegate_ledger::{Facet, Filter, Period as SumPeriod, Retention, Rollups, Row, RunningTotals, UsageTotals};
use tidegate_proto::v1::UsageQuestion;
use tidegate_quota::{
    Bucket, Funding, Limit, MemoryStore, Meter, Period, QuotaStore, RedisOptions, RedisStore, Scope, SpentEntry, StoreError, SystemClock,
    Window,
};
use tonic::Status;

use crate::active_config::auth::{Account, Keys, Principal};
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
    pub(crate) probing: Option<Principal>,
    /// The accounts of token holders and end users, each with the ID of its key.
    pub(crate) users: Vec<(Arc<str>, Arc<Account>)>,
    pub(crate) bound: Bound,
}

/// Which way to err where totals cannot tell what a counter should be, as for a period that begins within an hour.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bound {
    /// For counters that are probably right.
    Lower,
    /// For counters that may be lost.
    Upper,
    /// Also with all that counters may have rounded up, and with all regions of a global budget.
    AllCounters,
}

/// The counters that were restored, each with the limit that it had then.
pub(crate) type Restored = HashMap<Arc<str>, Arc<Bucket>>;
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
            Ok(entries) => {
                store.restore(&organisation, &entries).await.inspect(|()| entries.iter().for_each(|entry| entry.bucket.review_share()))
            }
            Err(error) => Err(error),
        };
        if let Err(error) = restored {
            if failed.is_empty() {
                tracing::warn!(%error, %organisation, "cannot restore earlier spend to the quota store yet");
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
    /// The start of its period. After a change of the time zone, that of the period before the change, if it is earlier.
    since_us: u64,
    /// They add up. Only the counter of a person has several: one for their tokens, and one for each of their keys.
    parts: Vec<Part>,
}

/// Some totals, and their owner in the region's ledger.
struct Part {
    owner: String,
    filter: Filter,
}

/// The budgets that are not among `restored` with their present periods, with what this edge's totals say; and all budgets.
pub(crate) fn budgets(keys: &Keys, spent: &Spent<'_>, restored: &Restored, now_us: u64) -> (Budgets, Restored) {
    let mut all = Budgets::default();
    let mut seen = Restored::new();
    let mut since = |bucket: &Arc<Bucket>, period: Period| {
        let earlier = restored.get(&bucket.key).map(|earlier| earlier.limit.period(now_us, period.window));
        let is_new = seen.insert(Arc::clone(&bucket.key), Arc::clone(bucket)).is_none() && earlier != Some(period);
        is_new.then(|| earlier.map_or(period.start, |earlier| earlier.start.min(period.start)))
    };
    let shadows = spent.state.experiments.iter().filter_map(|one| Some(one.payer(one.config.shadow.as_ref()?.budget))).collect::<Vec<_>>();
    let own = spent
        .probing
        .iter()
        .chain(shadows.iter().map(|payer| &**payer))
        .map(|principal| (principal, principal.resolve(&spent.state.owners)));
    let of_keys = keys.accounts(&spent.state.owners).chain(own).map(|(principal, account)| (principal.counted_as(), account));
    for (key, account) in of_keys.chain(spent.users.iter().map(|(key, account)| (key, Arc::clone(account)))) {
        all.add(key, &account, spent, now_us, &mut since);
    }
    // A region keeps its part of credits before anybody has used them there.
    for account in spent.state.owners.prepaid() {
        all.add("", &account, spent, now_us, &mut |bucket, period| bucket.limit.is_prepaid().then(|| since(bucket, period))?);
    }
    (all, seen)
}

/// For a budget that is wanted, the time from which its spend counts.
type Since<'a> = &'a mut dyn FnMut(&Arc<Bucket>, Period) -> Option<u64>;

impl Budgets {
    /// Adds the budgets of an account.
    pub(crate) fn add(&mut self, key: &str, account: &Account, spent: &Spent<'_>, now_us: u64, since: Since<'_>) {
        self.add_own(key, account, spent, now_us, since);
        // Restoring any counter of an organization opens its prepaid credits, so those must be restored with it.
        if let Some(host) = account.person.as_ref().and_then(|person| person.host.as_ref()) {
            self.add_own(key, host, spent, now_us, since);
        }
    }

    fn add_own(&mut self, key: &str, account: &Account, spent: &Spent<'_>, now_us: u64, since: Since<'_>) {
        let Some(limits) = &account.limits else { return };
        for bucket in limits.buckets(limits.select_all()) {
            let Meter::Budget(window) = bucket.meter() else { continue };
            let limit = &bucket.limit;
            let mut filter = filter_of(account, key, bucket.limit.scope);
            match limits.user() {
                _ if !limit.per_user => {}
                // The ledger has end users by UTC day, and without models.
                Some(_)
                    if limit.model.is_some()
                        || limit.provider.is_some()
                        || limit.utc_offset_minutes != 0
                        || limit.time_zone.is_some()
                        || !limit.dimension.is_spend() =>
                {
                    continue;
                }
                Some(user) => filter.user = Some(user.to_owned()),
                None => filter.key = Some(key.to_owned()),
            }
            let period = limit.period(now_us, window);
            let Some(since_us) = since(bucket, period) else { continue };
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
            let mut due = Due { entry: SpentEntry { bucket: Arc::clone(bucket), period, used: 0 }, window, since_us, parts };
            let counted = Counted::of(limit, spent);
            let own = |part: &Part| {
                let mut totals = spent.own.lock();
                let mut read = |span| own_totals(totals.rollups(), &part.filter, &counted, span);
                let (whole, before) = due.spans(&part.filter, spent, now_us);
                counted.amount(read(whole), before.map(read))
            };
            due.entry.used = due.parts.iter().filter(|part| part.filter.user.is_none()).map(own).sum();
            self.0.entry(Arc::clone(&limits.subject().organisation)).or_default().push(due);
        }
    }

    /// The counters of these budgets.
    pub(crate) fn counters(&self) -> impl Iterator<Item = &Arc<str>> {
        self.0.values().flatten().map(|due| &due.entry.bucket.key)
    }

    /// The most that any of them has spent, also by the region's totals.
    pub(crate) async fn most_spent(self, spent: &Spent<'_>, now_us: u64) -> Result<Option<u64>, StoreError> {
        let due: Vec<Due> = self.0.into_values().flatten().collect();
        let entries = match spent.region {
            Some(region) => raise(region, spent, due, now_us).await?,
            None => due.into_iter().map(|due| due.entry).collect(),
        };
        Ok(entries.iter().map(|entry| entry.used).max())
    }

    /// Leaves out the organisations with prepaid credits, which a store that has lost their counters then keeps shut.
    pub(crate) fn remove_prepaid(&mut self) {
        self.0.retain(|_, due| due.iter().all(|due| due.entry.bucket.limit.funding != Funding::Prepaid));
    }

    /// Raises the budgets to what control nodes have of `region`, which includes edges that are gone. False, with the rest left as it is, when that
    /// region's totals are in flux and are not to be used.
    pub(crate) async fn raise_to_mesh(&mut self, mesh: &MeshRegion<'_>, spent: &Spent<'_>, now_us: u64) -> Result<bool, Status> {
        // Without Redis, each edge has an allocation of its own of a global budget, and must count only what it has spent itself.
        let is_of_all_regions = |due: &Due| spent.bound == Bound::AllCounters && due.entry.bucket.is_shared();
        let is_asked = |due: &&mut Due| mesh.counts_region || !due.entry.bucket.is_shared() || is_of_all_regions(due);
        let mut all: Vec<&mut Due> = self.0.values_mut().flatten().filter(is_asked).collect();
        let question = |due: &Due, filter: &Filter, (first, last): Span| {
            let region = (!is_of_all_regions(due)).then(|| mesh.region.to_owned());
            let is_everything = Counted::of(&due.entry.bucket.limit, spent).is_everything();
            let by: &[Facet] = if is_everything { &[] } else { &[Facet::Model, Facet::Provider] };
            UsageQuestion::new(first.into(), &Filter { from: first.number(), until: last.number() + 1, region, ..filter.clone() }, by)
        };
        let parts: Vec<(usize, usize)> =
            all.iter().enumerate().flat_map(|(at, due)| (0..due.parts.len()).map(move |part| (at, part))).collect();
        let mut sums = vec![0; all.len()];
        for some in parts.chunks(ASKED_AT_ONCE) {
            let mut questions = Vec::new();
            let mut has_hours = Vec::new();
            for (at, part) in some {
                let filter = &all[*at].parts[*part].filter;
                let (whole, before) = all[*at].spans(filter, spent, now_us);
                questions.extend([Some(whole), before].into_iter().flatten().map(|span| question(all[*at], filter, span)));
                has_hours.push(before.is_some());
            }
            let (results, is_in_flux) = mesh.totals.for_budgets(mesh.region, questions).await?;
            if is_in_flux && mesh.waits_for_flux {
                return Ok(false);
            }
            let mut results = results.into_iter();
            for ((at, _), has_hours) in some.iter().zip(has_hours) {
                let entry = &mut all[*at].entry;
                let counted = Counted::of(&entry.bucket.limit, spent);
                let mut next = || counted.sum(results.next().unwrap_or_default().iter());
                sums[*at] += counted.amount(next(), has_hours.then(next));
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
    /// See [`Shared::counts_region`](crate::shared::Shared::counts_region).
    pub(crate) counts_region: bool,
    /// Totals that are in flux are not used.
    pub(crate) waits_for_flux: bool,
}

/// Each may take two questions.
const ASKED_AT_ONCE: usize = 100;

/// The entries of these counters, raised to what the region's totals say where that is more.
async fn raise(region: &RegionLedger, spent: &Spent<'_>, due: Vec<Due>, now_us: u64) -> Result<Vec<SpentEntry>, StoreError> {
    // Limits of one organisation read the same totals.
    let mut read: HashMap<(String, Span), Vec<Row>> = HashMap::new();
    let mut entries = Vec::with_capacity(due.len());
    for due in due {
        let counted = Counted::of(&due.entry.bucket.limit, spent);
        let mut sum = 0;
        for Part { owner, filter } in &due.parts {
            let (whole, before) = due.spans(filter, spent, now_us);
            for span in [Some(whole), before].into_iter().flatten() {
                if let Entry::Vacant(place) = read.entry((owner.clone(), span)) {
                    place.insert(region.between(owner, span.0, span.1).await?);
                }
            }
            let totals = |span| counted.sum(read[&(owner.clone(), span)].iter().filter(|row| filter.wants(row)));
            sum += counted.amount(totals(whole), before.map(totals));
        }
        entries.push(SpentEntry { used: due.entry.used.max(sum), ..due.entry.clone() });
    }
    Ok(entries)
}

/// The first and the last of some totals.
type Span = (SumPeriod, SumPeriod);

impl Due {
    /// The totals that its period is made of, and the hours of their first day that were before the period. A total of one model, provider or
    /// end user goes back as far as days are kept.
    fn spans(&self, filter: &Filter, spent: &Spent<'_>, now_us: u64) -> (Span, Option<Span>) {
        let limit = &self.entry.bucket.limit;
        let today = SumPeriod::day_of(now_us / 1_000);
        if self.window == Window::Total {
            let is_whole = limit.model.is_none() && limit.provider.is_none() && filter.user.is_none();
            let oldest = SumPeriod::Day(today.number().saturating_sub(spent.retention.days));
            return (if is_whole { (SumPeriod::Total, SumPeriod::Total) } else { (oldest, today) }, None);
        }
        spans_since(self.since_us / 1_000, now_us / 1_000, spent.retention, spent.bound)
    }
}

fn spans_since(start_ms: u64, now_ms: u64, retention: Retention, bound: Bound) -> (Span, Option<Span>) {
    let today = SumPeriod::day_of(now_ms);
    let first_day = SumPeriod::day_of(start_ms);
    let midnight = SumPeriod::hour_of(first_day.begins_ms()).number();
    let hour = SumPeriod::hour_of(start_ms);
    let first_hour = hour.number() + u32::from(bound == Bound::Lower && hour.begins_ms() < start_ms);
    let has_expired = midnight.saturating_add(retention.hours) < SumPeriod::hour_of(now_ms).number();
    if first_hour > midnight && has_expired && bound == Bound::Lower {
        return ((SumPeriod::Day(first_day.number() + 1), today), None);
    }
    ((first_day, today), (first_hour > midnight).then(|| (SumPeriod::Hour(midnight), SumPeriod::Hour(first_hour - 1))))
}

fn own_totals(rollups: &Rollups, filter: &Filter, counted: &Counted<'_>, (first, last): Span) -> UsageTotals {
    let within = Filter { from: first.number(), until: last.number() + 1, ..filter.clone() };
    match first {
        SumPeriod::Total => rollups.total(filter),
        SumPeriod::Day(_) => counted.sum(rollups.days(&within).iter()),
        SumPeriod::Hour(_) => counted.sum(rollups.hours(&within).iter()),
    }
}

/// What a budget counts of the totals.
struct Counted<'a> {
    limit: &'a Limit,
    /// The providers that it counts, as records call them; `None` for all.
    providers: Option<Vec<&'a str>>,
    /// The free models, when the budget counts requests to them and no money.
    free: Option<HashSet<&'a str>>,
    bound: Bound,
}

impl<'a> Counted<'a> {
    fn of(limit: &'a Limit, spent: &Spent<'a>) -> Self {
        let state = spent.state;
        // Records call providers by the names that clients see, limits by their slugs.
        let counted = state.config.providers.iter().filter(|one| limit.counts_provider(&one.info.slug));
        let free = || state.models().iter().filter(|model| model.ceiling.free).map(|model| &*model.slug).collect();
        Self {
            limit,
            providers: limit.provider.as_deref().map(|group| counted.map(|one| one.info.name.as_str()).chain([group]).collect()),
            free: (!limit.dimension.is_spend()).then(free),
            bound: spent.bound,
        }
    }

    fn is_everything(&self) -> bool {
        self.limit.model.is_none() && self.providers.is_none() && self.free.is_none()
    }

    fn sum<'r>(&self, rows: impl Iterator<Item = &'r Row>) -> UsageTotals {
        Row::sum(rows.filter(|row| self.wants(row)))
    }

    /// The micro-dollars or requests of `whole` that were not `before` the period.
    fn amount(&self, whole: UsageTotals, before: Option<UsageTotals>) -> u64 {
        let totals = whole.beyond(&before.unwrap_or_default());
        let rounded_up = if self.bound == Bound::AllCounters { totals.requests } else { 0 };
        if self.free.is_some() { totals.requests } else { micro_dollars(totals.charged).saturating_add(rounded_up) }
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

#[cfg(test)]
mod tests {
    use super::SumPeriod::{Day, Hour};
    use super::*;

    const MINUTE: u64 = 60_000;
    const DAY: u64 = 1_440 * MINUTE;

    #[test]
    fn a_period_is_its_days_without_the_hours_before_it() {
        let days = (Day(100), Day(132));
        for (minutes, bound, before) in [
            (0, Bound::Lower, None),
            (15 * 60, Bound::Lower, Some((Hour(2_400), Hour(2_414)))),
            (15 * 60, Bound::Upper, Some((Hour(2_400), Hour(2_414)))),
            (18 * 60 + 30, Bound::Lower, Some((Hour(2_400), Hour(2_418)))),
            (18 * 60 + 30, Bound::Upper, Some((Hour(2_400), Hour(2_417)))),
        ] {
            assert_eq!(spans_since(100 * DAY + minutes * MINUTE, 132 * DAY, Retention::default(), bound), (days, before), "{minutes}");
        }
    }

    #[test]
    fn without_its_first_hours_a_period_errs_by_less_than_a_day() {
        let spans = |bound| spans_since(100 * DAY + 900 * MINUTE, 120 * DAY, Retention { hours: 24, ..Retention::default() }, bound).0;
        assert_eq!(spans(Bound::Lower), (Day(101), Day(120)));
        assert_eq!(spans(Bound::Upper), (Day(100), Day(120)));
    }
}

//! Opens the quota store, and restores its counters from the ledger.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use tidegate_identity::PersonId;
use tidegate_journal::region::{RegionLedger, owner_of};
use tidegate_journal::segment::Directory;
use tidegate_journal::totals::OwnTotals;
use tidegate_journal::usage::Import;
use tidegate_ledger::{Facet, Filter, Period as SumPeriod, Retention, Row, UsageTotals};
use tidegate_proto::v1::UsageQuestion;
use tidegate_quota::{
    Bucket, Funding, Limit, MemoryStore, Meter, Period, QuotaStore, RedisOptions, RedisStore, Scope, SpentEntry, StoreError, SystemClock,
    TimeZone, Window,
};
use tonic::Status;

use super::Restored;
use super::earlier_spend::EarlierSpend;
use crate::active_config::auth::{Account, Membership, Principal};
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
    pub(crate) own: &'a OwnTotals,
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

/// Raises the counters of these budgets to what the ledger's totals say, and opens organisations with prepaid credits. Never lowers one, so
/// that it may be done at any time: after a start, when a new configuration declares new limits, and after the store may have lost
/// something. Whatever `due` includes must be settled with the store already, or it counts twice. An organisation whose totals cannot be
/// read stays as it is.
/// Returns the counters that were not raised.
pub(crate) async fn restore(store: &dyn QuotaStore, budgets: &Budgets, spent: &Spent<'_>, now_us: u64) -> Vec<Arc<str>> {
    let mut failed = Vec::new();
    let region = if budgets.has_mesh { None } else { spent.region };
    for (organisation, due) in &budgets.by_organisation {
        let restored = match raise(region, spent, due, now_us).await {
            Ok(entries) => store.restore(organisation, &entries).await,
            Err(error) => Err(error),
        };
        if restored.is_ok() {
            for of_counter in due.chunk_by(|one, next| Arc::ptr_eq(&one.entry.bucket, &next.entry.bucket)) {
                let entry = &of_counter[0].entry;
                if let Some(elsewhere) = of_counter.iter().filter_map(|due| due.elsewhere).max() {
                    entry.bucket.set_spent_elsewhere(entry.period, elsewhere);
                }
                entry.bucket.review_share();
            }
        }
        if let Err(error) = restored {
            if failed.is_empty() {
                tracing::warn!(%error, %organisation, "cannot restore earlier spend to the quota store yet");
            }
            failed.extend(due.iter().map(|due| Arc::clone(&due.entry.bucket.key)));
        }
    }
    failed
}

/// Budgets' counters by organisation, with what is known to be spent. Organisations without use are there as well: a store has to hear that
/// nothing was spent before it lends them anything.
#[derive(Default)]
pub(crate) struct Budgets {
    by_organisation: BTreeMap<Arc<str>, Vec<Due>>,
    /// They are raised to the totals on control nodes. The region's ledger is then not read: it has no index, and only adds the last 2 s.
    pub(crate) has_mesh: bool,
}

/// A counter, and which totals say what it should be.
struct Due {
    entry: SpentEntry,
    /// Of a global budget: what control nodes have beyond what the counter stands for.
    elsewhere: Option<u64>,
    /// The totals have rows of this very counter: see [`tidegate_ledger::BudgetMark`].
    is_marked: bool,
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

/// The budgets of these keys and teams, and of what `spent` names, that are not among `restored` with their present periods. They have what this edge's
/// totals say. `restored` gets all of them.
pub(crate) fn budgets<'k>(
    keys: impl Iterator<Item = &'k Arc<Principal>>,
    teams: impl Iterator<Item = Membership>,
    spent: &Spent<'_>,
    restored: &mut Restored,
    now_us: u64,
) -> Budgets {
    let mut all = Budgets::default();
    let mut since = |bucket: &Arc<Bucket>, period: Period| restored.add(bucket, period, now_us);
    let shadows = spent.state.experiments.iter().filter_map(|one| Some(one.payer(one.config.shadow.as_ref()?.budget))).collect::<Vec<_>>();
    let own = spent
        .probing
        .iter()
        .chain(shadows.iter().map(|payer| &**payer))
        .map(|principal| (Arc::clone(principal.counted_as()), principal.resolve(&spent.state.owners)));
    let of_keys = keys.map(|principal| (principal.counted_as(), principal.resolve(&spent.state.owners)));
    let of_keys = of_keys.map(|(key, account)| (Arc::clone(key), account)).chain(own);
    for (key, account) in of_keys.chain(spent.users.iter().cloned()) {
        all.add(&key, &account, spent, now_us, &mut since);
    }
    // A team may have no active key. A region also keeps its part of credits before anybody has used them there.
    let is_of_team = |limit: &Limit| limit.scope != Scope::Key && !limit.per_user;
    for account in teams.filter_map(|team| Account::of_membership(&team, &spent.state.owners).ok()) {
        all.add("", &account, spent, now_us, &mut |bucket, period| is_of_team(&bucket.limit).then(|| since(bucket, period))?);
    }
    all
}

/// A person's usage IDs, each with its organization, and those that their tokens had before an entry of `issuers` was renamed.
fn with_former_ids(ids: &[(Option<Arc<str>>, Arc<str>)], spent: &Spent<'_>) -> Vec<(Option<Arc<str>>, Arc<str>)> {
    let issuers = &spent.state.config.issuers;
    let mut all = ids.to_vec();
    for (organisation, id) in ids {
        let Some((name, subject)) = PersonId::split_usage_key(id) else { continue };
        let Some(entry) = issuers.iter().find(|entry| entry.name == name) else { continue };
        for former in spent.own.issuer_names.with(&entry.issuer, name) {
            let id = (organisation.clone(), PersonId::new(&entry.issuer, subject).usage_key(&former).into());
            if issuers.iter().all(|entry| entry.name != former) && !all.contains(&id) {
                all.push(id);
            }
        }
    }
    all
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
            let sources = sources_of(account, key, bucket, spent);
            let period = limit.period(now_us, window);
            let Some(since_us) = (!sources.is_empty()).then(|| since(bucket, period)).flatten() else { continue };
            for (filter, is_marked) in sources {
                // All limits of a token are its person's. A personal key may have some of its own.
                let is_of_person = if limit.scope == Scope::Key { limit.of_person || limits.person().is_none() } else { limit.per_user };
                let part = |(organisation, key): &(Option<Arc<str>>, Arc<str>)| Part {
                    owner: owner_of(organisation.as_ref(), key),
                    filter: Filter { key: Some(key.to_string()), ..filter.clone() },
                };
                let parts: Vec<Part> = match account.person.as_ref().filter(|_| is_of_person) {
                    Some(person) => with_former_ids(&person.spenders, spent).iter().map(part).collect(),
                    None if filter.key.as_deref() == Some(key) => {
                        with_former_ids(&[(account.organisation.clone(), key.into())], spent).iter().map(part).collect()
                    }
                    None => vec![Part { owner: owner_of(account.organisation.as_ref(), key), filter }],
                };
                let mut due = Due {
                    entry: SpentEntry { bucket: Arc::clone(bucket), period, used: 0 },
                    elsewhere: None,
                    is_marked,
                    window,
                    since_us,
                    parts,
                };
                let counted = Counted::of(bucket, is_marked, spent);
                let own = |part: &Part| {
                    let read = |span| {
                        let rows = spent.own.query(&(&counted.question(&part.filter, span)).into(), now_us / 1_000);
                        counted
                            .sum(rows.inspect_err(|error| tracing::warn!(%error, "cannot read this edge's usage totals")).iter().flatten())
                    };
                    let (whole, before) = due.spans(&part.filter, spent, now_us);
                    counted.amount(read(whole), before.map(read))
                };
                due.entry.used = due.parts.iter().filter(|part| is_marked || part.filter.user.is_none()).map(own).sum();
                self.by_organisation.entry(Arc::clone(&limits.subject().organisation)).or_default().push(due);
            }
        }
    }

    /// The counters of these budgets.
    pub(crate) fn counters(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_organisation.values().flatten().map(|due| &due.entry.bucket.key)
    }

    /// The most that any of them has spent, also by the region's totals.
    pub(crate) async fn most_spent(self, spent: &Spent<'_>, now_us: u64) -> Result<Option<u64>, StoreError> {
        let due: Vec<Due> = self.by_organisation.into_values().flatten().collect();
        let entries = raise(spent.region, spent, &due, now_us).await?;
        Ok(entries.iter().map(|entry| entry.used).max())
    }

    /// Leaves out the organisations with prepaid credits, which a store that has lost their counters then keeps shut.
    pub(crate) fn remove_prepaid(&mut self) {
        self.by_organisation.retain(|_, due| due.iter().all(|due| due.entry.bucket.limit.funding != Funding::Prepaid));
    }

    /// Raises the budgets to what control nodes have of `region`, which includes edges that are gone. False, with the rest left as it is, when that
    /// region's totals are in flux and are not to be used.
    pub(crate) async fn raise_to_mesh(&mut self, mesh: &MeshRegion<'_>, spent: &Spent<'_>, now_us: u64) -> Result<bool, Status> {
        let all: Vec<&mut Due> = self.by_organisation.values_mut().flatten().collect();
        let question = |due: &Due, filter: &Filter, span: Span| {
            let region = (!due.is_global()).then(|| mesh.region.to_owned());
            let mut question = Counted::of(&due.entry.bucket, due.is_marked, spent).question(&Filter { region, ..filter.clone() }, span);
            question.by.push(Facet::Region.as_str().to_owned());
            question
        };
        let parts: Vec<(usize, usize)> =
            all.iter().enumerate().flat_map(|(at, due)| (0..due.parts.len()).map(move |part| (at, part))).collect();
        // Of this region, and of all regions.
        let mut sums = vec![[0; 2]; all.len()];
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
            if let Some(waiting) = mesh.waiting {
                waiting.note_response();
            }
            if is_in_flux && mesh.waits_for_flux {
                return Ok(false);
            }
            let mut results = results.into_iter();
            for ((at, _), has_hours) in some.iter().zip(has_hours) {
                let counted = Counted::of(&all[*at].entry.bucket, all[*at].is_marked, spent);
                let whole = results.next().unwrap_or_default();
                let before = has_hours.then(|| results.next().unwrap_or_default());
                let amount = |is_wanted: &dyn Fn(&&Row) -> bool| {
                    let sum = |rows: &Vec<Row>| counted.sum(rows.iter().filter(is_wanted));
                    counted.amount(sum(&whole), before.as_ref().map(sum))
                };
                sums[*at][0] += amount(&|row| *row.facets.region == *mesh.region);
                sums[*at][1] += amount(&|_| true);
            }
        }
        for (due, [of_region, of_all]) in all.into_iter().zip(sums) {
            if spent.bound == Bound::AllCounters || !due.is_global() {
                due.entry.used = due.entry.used.max(of_all);
            } else if mesh.counts_region {
                due.entry.used = due.entry.used.max(of_region);
                due.elsewhere = Some(of_all.saturating_sub(of_region));
            } else {
                // The leader adds up the counters of edges without Redis, so each must have only what it has spent itself.
                due.elsewhere = Some(of_all.saturating_sub(due.entry.used));
            }
        }
        self.has_mesh = mesh.totals.unsent().import() == Import::Done;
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
    /// Holds back requests until these totals are read.
    pub(crate) waiting: Option<&'a EarlierSpend>,
}

/// Each may take two questions.
const ASKED_AT_ONCE: usize = 500;

/// The entries of these counters, raised to what the region's totals say where that is more.
async fn raise(region: Option<&RegionLedger>, spent: &Spent<'_>, due: &[Due], now_us: u64) -> Result<Vec<SpentEntry>, StoreError> {
    let Some(region) = region else { return Ok(due.iter().map(|due| due.entry.clone()).collect()) };
    let oldest = SumPeriod::Day(SumPeriod::day_of(now_us / 1_000).number().saturating_sub(spent.retention.days));
    // Limits of one organisation read the same totals.
    let mut read: HashMap<(String, Span), RegionRows> = HashMap::new();
    let mut entries = Vec::with_capacity(due.len());
    for due in due {
        let counted = Counted::of(&due.entry.bucket, due.is_marked, spent);
        let mut sum = 0;
        // The region's ledger has no end users.
        for Part { owner, filter } in due.parts.iter().filter(|part| part.filter.user.is_none()) {
            let (whole, before) = due.spans(filter, spent, now_us);
            for span in [Some(whole), before].into_iter().flatten() {
                if let Entry::Vacant(place) = read.entry((owner.clone(), span)) {
                    let first = if matches!(span.0, SumPeriod::Day(_)) { span.0.max(oldest) } else { span.0 };
                    place.insert(RegionRows::new(region.between(owner, first, span.1).await?));
                }
            }
            let totals = |span| counted.sum(read[&(owner.clone(), span)].matching(filter));
            sum += counted.amount(totals(whole), before.map(totals));
        }
        entries.push(SpentEntry { used: due.entry.used.max(sum), ..due.entry.clone() });
    }
    Ok(entries)
}

/// The totals of one owner in the region's ledger, with the positions of each key's and each workspace's rows.
struct RegionRows {
    rows: Vec<Row>,
    positions: HashMap<(Facet, Arc<str>), Vec<usize>>,
}

impl RegionRows {
    fn new(rows: Vec<Row>) -> Self {
        let mut positions = HashMap::<_, Vec<_>>::new();
        for (at, row) in rows.iter().enumerate() {
            for facet in [Facet::Key, Facet::Workspace] {
                positions.entry((facet, Arc::clone(row.facets.get(facet)))).or_default().push(at);
            }
        }
        Self { rows, positions }
    }

    fn matching<'a>(&'a self, filter: &'a Filter) -> impl Iterator<Item = &'a Row> {
        let indexed = [Facet::Key, Facet::Workspace].into_iter().find_map(|facet| Some((facet, filter.name(facet)?.into())));
        let all = if indexed.is_none() { 0..self.rows.len() } else { 0..0 };
        let some = indexed.and_then(|name| self.positions.get(&name)).into_iter().flatten().copied();
        all.chain(some).map(|at| &self.rows[at]).filter(|row| filter.wants(row))
    }
}

/// The first and the last of some totals.
type Span = (SumPeriod, SumPeriod);

impl Due {
    fn is_global(&self) -> bool {
        self.entry.bucket.spans_regions()
    }

    /// The totals that its period is made of, and the hours of their first day that were before the period. A total of one model, provider or
    /// end user is made of all months.
    fn spans(&self, filter: &Filter, spent: &Spent<'_>, now_us: u64) -> (Span, Option<Span>) {
        let limit = &self.entry.bucket.limit;
        let today = SumPeriod::day_of(now_us / 1_000);
        if self.window == Window::Total {
            let is_whole = limit.model.is_none() && limit.provider.is_none() && filter.user.is_none();
            return (if is_whole { (SumPeriod::Total, SumPeriod::Total) } else { (SumPeriod::Day(0), today) }, None);
        }
        if self.is_marked {
            return ((SumPeriod::day_of(self.since_us / 1_000), SumPeriod::day_of(self.entry.period.start / 1_000)), None);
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

/// What a budget counts of the totals.
struct Counted<'a> {
    limit: &'a Limit,
    /// Its rows have only what it counts.
    is_marked: bool,
    /// The providers that it counts, as records call them; `None` for all.
    providers: Option<Vec<&'a str>>,
    /// The slugs of the models at which its names point.
    named: Vec<&'a str>,
    /// The free models, when the budget counts requests to them and no money.
    free: Option<HashSet<&'a str>>,
    bound: Bound,
}

impl<'a> Counted<'a> {
    fn of(bucket: &'a Bucket, is_marked: bool, spent: &Spent<'a>) -> Self {
        let limit = &bucket.limit;
        let state = spent.state;
        // Records call providers by the names that clients see, limits by their slugs.
        let counted = state.config.providers.iter().filter(|one| limit.counts_provider(&one.info.slug));
        let free = || state.models().iter().filter(|model| model.ceiling.free).map(|model| &*model.slug).collect();
        Self {
            limit,
            is_marked,
            providers: limit.provider.as_deref().map(|group| counted.map(|one| one.info.name.as_str()).chain([group]).collect()),
            named: limit
                .model
                .iter()
                .flat_map(|group| group.split(','))
                .filter_map(|name| Some(&*state.model(state.snapshot.model(name)?).slug))
                .collect(),
            free: (!limit.dimension.is_spend()).then(free),
            bound: spent.bound,
        }
    }

    /// Asks for the rows that it needs of a span.
    fn question(&self, filter: &Filter, (first, last): Span) -> UsageQuestion {
        let is_everything = self.is_marked || (self.limit.model.is_none() && self.providers.is_none() && self.free.is_none());
        let by: &[Facet] = if is_everything { &[] } else { &[Facet::Model, Facet::Provider, Facet::Requested, Facet::Credential] };
        UsageQuestion::new(first.into(), &Filter { from: first.number(), until: last.number() + 1, ..filter.clone() }, by).summed()
    }

    fn sum<'r>(&self, rows: impl Iterator<Item = &'r Row>) -> UsageTotals {
        Row::sum(rows.filter(|row| self.is_marked || self.wants(row)))
    }

    /// The micro-dollars or requests of `whole` that were not `before` the period.
    fn amount(&self, whole: UsageTotals, before: Option<UsageTotals>) -> u64 {
        let totals = whole.beyond(&before.unwrap_or_default());
        let rounded_up = if self.bound == Bound::AllCounters { totals.requests } else { 0 };
        if self.free.is_some() { totals.requests } else { micro_dollars(totals.charged).saturating_add(rounded_up) }
    }

    fn wants(&self, row: &Row) -> bool {
        let facets = &row.facets;
        // Totals from before feature level 8 have neither credentials nor names. Then a name has spent all that its model has.
        let is_unnamed = facets.credential.is_empty() && facets.requested.is_empty();
        (self.limit.counts_model(&facets.model, &facets.requested) || (is_unnamed && self.named.contains(&&*facets.model)))
            && self.providers.as_ref().is_none_or(|names| names.contains(&&*facets.provider))
            && self.free.as_ref().is_none_or(|free| free.contains(&*facets.model))
    }
}

/// The totals that say what a counter should be, and whether they are [`Due::is_marked`]. The largest of them counts.
fn sources_of(account: &Account, key: &str, bucket: &Bucket, spent: &Spent<'_>) -> Vec<(Filter, bool)> {
    let limit = &bucket.limit;
    let filter = filter_of(account, key, limit.scope);
    if !limit.per_user {
        return vec![(filter, false)];
    }
    let name = bucket.is_of_end_user().then(|| spent.own.budget_name(&bucket.key)).flatten();
    let marked = name.map(|name| Filter { user: Some(name.to_string()), ..Filter::default() });
    let unmarked = match account.limits.as_ref().and_then(|limits| limits.user()) {
        // All that was spent below feature level 8 is at most there by name and UTC day, and without models.
        Some(user) => {
            let is_utc = limit.utc_offset_minutes == 0 && limit.time_zone.is_none_or(|zone| zone == TimeZone::UTC);
            let is_by_day = is_utc && limit.model.is_none() && limit.provider.is_none() && limit.dimension.is_spend();
            is_by_day.then(|| Filter { user: Some(user.to_owned()), ..filter })
        }
        None if marked.is_some() => None,
        // All of its requests count for its users.
        None if account.rules.as_ref().is_some_and(|rules| rules.trusted_users.is_some()) && account.person.is_none() => {
            Some(Filter { user: Some(String::new()), ..filter })
        }
        None => Some(Filter { key: Some(key.to_owned()), ..filter }),
    };
    marked.map(|filter| (filter, true)).into_iter().chain(unmarked.map(|filter| (filter, false))).collect()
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

//! The console's data access: caches in front of the source, and the demo history if it is enabled.
//!
//! Usage is read in ranges of whole hours or days. A range is cached until the source says that its totals have changed, so a page that covers a
//! year reads only today again, and is still exact. Usage by key or end user is too large for that: it is scanned, and pages keep what they need.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use foldhash::{HashMap, HashMapExt, HashSet};
use futures_util::TryStreamExt;
use tidegate_admin::read::{
    BudgetList, CounterQuery, FailureList, FailureQuery, Health, RegionProgress, ReportedIncident, UptimeQuery, UptimeReport, UptimeSlot,
    UsagePeriod, UsageQuery, UsageScope,
};
use tidegate_admin::{AdminError, Result};
use tidegate_health::record::{newest_minute, provider_id, watched_id};
use tidegate_ledger::{Facet, Filter, Period, Row, UnixMillis, UsageTotals, is_own_key};
use tidegate_routing::EndpointId;
use tidegate_runtime::cache::{Cache, Eviction};

use crate::access::Scope;
use crate::catalog::{Catalog, PriceHistory};
use crate::control_plane::ControlPlane;
use crate::demo::Demo;
use crate::latest::Latest;
use crate::source::Source;
use crate::uptime::{Series, Span};

pub(crate) struct Data {
    pub(crate) source: Arc<dyn Source>,
    demo: Option<Demo>,
    usage: Cache<(Slice, Range<u32>), (u64, Groups)>,
    uptime: Cache<Span, Arc<Uptime>>,
    health: Cache<(), Result<Arc<Health>>>,
    regions: Cache<(), Arc<[RegionProgress]>>,
    failures: Cache<FailureQuery, Arc<FailureList>>,
    latest_plane: Latest<Result<Arc<ControlPlane>>>,
    latest_failures: Latest<Result<Arc<FailureList>>>,
}

/// Which usage is wanted, apart from its time. Only the reader gives it a team.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct Slice {
    hourly: bool,
    /// Whether the rows of a scan have their day.
    daily: bool,
    /// Organisation, workspace, key and region.
    filter: [Option<String>; 4],
    /// At most three, unless it is scanned.
    by: Vec<Facet>,
    of_clients: bool,
}

impl Slice {
    pub(crate) fn days(by: &[Facet]) -> Self {
        Self { by: by.to_vec(), ..Self::default() }
    }

    pub(crate) fn hours(by: &[Facet]) -> Self {
        Self { hourly: true, ..Self::days(by) }
    }

    /// For a scan whose rows have their day.
    pub(crate) fn day_by_day(self) -> Self {
        Self { daily: true, ..self }
    }

    pub(crate) fn of_key(mut self, key: Option<&str>) -> Self {
        self.filter[2] = key.map(str::to_owned);
        self
    }

    pub(crate) fn in_region(mut self, region: Option<&str>) -> Self {
        self.filter[3] = region.map(str::to_owned);
        self
    }

    /// Leaves out what the gateway has sent by itself, such as probes and shadow traffic.
    pub(crate) fn of_clients(self) -> Self {
        Self { of_clients: true, ..self }
    }

    /// The same usage by other facets.
    pub(crate) fn grouped_by(&self, by: &[Facet]) -> Self {
        Self { by: by.to_vec(), ..self.clone() }
    }

    pub(crate) fn by(&self) -> &[Facet] {
        &self.by
    }

    pub(crate) fn key(&self) -> Option<&str> {
        self.filter[2].as_deref()
    }

    /// Its part in a scope. `None` if that has another key.
    pub(crate) fn within(&self, scope: &Scope) -> Option<Self> {
        let [.., key, region] = self.filter.clone();
        if key.as_ref().zip(scope.key.as_ref()).is_some_and(|(asked, own)| asked != own) {
            return None;
        }
        let filter = [scope.organisation.clone(), scope.workspace.clone(), key.or_else(|| scope.key.clone()), region];
        // The gateway's own usage belongs to no organisation.
        Some(Self { of_clients: self.of_clients && filter[..3].iter().all(Option::is_none), filter, ..self.clone() })
    }

    fn query(&self, range: &Range<u32>) -> UsageQuery {
        let [organisation, workspace, key, region] = self.filter.clone();
        let filter = Filter { organisation, workspace, key, region, user: None, from: range.start, until: range.end };
        let period = match (self.hourly, self.daily) {
            (true, _) => UsagePeriod::Hour,
            (false, true) => UsagePeriod::Day,
            (false, false) => UsagePeriod::All,
        };
        UsageQuery { by: self.by.clone(), by_person: false, period, filter, scope: UsageScope::Region, paging: Default::default() }
    }
}

/// The totals of one range, in no order.
pub(crate) type Groups = Arc<[Group]>;

pub(crate) struct Group {
    /// The values of the slice's facets, in its order.
    pub(crate) names: [Arc<str>; 3],
    pub(crate) totals: UsageTotals,
}

/// The history of every endpoint over one span.
pub(crate) struct Uptime {
    pub(crate) span: Span,
    pub(crate) start_ms: u64,
    /// Of the span, up to the last complete minute.
    pub(crate) seconds: u64,
    /// By endpoint or provider, then region.
    series: Arc<HashMap<EndpointId, BTreeMap<String, Series>>>,
    /// Those of the report, by provider and region. Oldest first. Those of the network have an empty provider.
    incidents: HashMap<(String, String), Vec<ReportedIncident>>,
}

impl Uptime {
    /// The same with each incident changed.
    pub(crate) fn with_incidents(&self, change: impl Fn(&mut ReportedIncident)) -> Self {
        let mut incidents = self.incidents.clone();
        incidents.values_mut().flatten().for_each(change);
        Self { series: Arc::clone(&self.series), incidents, ..*self }
    }

    pub(crate) fn get(&self, endpoint: &str, region: &str) -> Option<&Series> {
        self.series.get(&EndpointId::of(endpoint))?.get(region)
    }

    pub(crate) fn incidents(&self, provider: &str, region: &str) -> impl Iterator<Item = &ReportedIncident> {
        self.incidents.get(&(provider.to_owned(), region.to_owned())).into_iter().flatten().filter(|one| one.end_ms > self.start_ms)
    }

    pub(crate) fn of_provider(&self, slug: &str, region: &str) -> Option<&Series> {
        self.series.get(&provider_id(slug))?.get(region)
    }
}

fn no_edge_list() -> AdminError {
    AdminError::unavailable("unavailable", "This node could not ask the edges in time. Reload the page.")
}

impl Data {
    pub(crate) fn new(source: Arc<dyn Source>, demo: Option<Demo>) -> Self {
        let after_seconds = |seconds| Eviction::default().or_after(Duration::from_secs(seconds));
        Self {
            source,
            demo,
            usage: Cache::new(Eviction::above(USAGE_CACHE_BYTES)),
            uptime: Cache::new(after_seconds(20)),
            health: Cache::new(after_seconds(1)),
            regions: Cache::new(after_seconds(2)),
            failures: Cache::new(after_seconds(2)),
            latest_plane: Latest::new(Duration::from_secs(1)),
            latest_failures: Latest::new(Duration::from_secs(2)),
        }
    }

    pub(crate) fn is_demo(&self) -> bool {
        self.demo.is_some()
    }

    pub(crate) fn health(&self) -> Result<Arc<Health>> {
        self.health.get_current(&(), Result::is_ok, || self.source.health().map(Arc::new))
    }

    /// Makes the next page show a change that was just made.
    pub(crate) fn forget_health(&self) {
        self.health.remove(&());
    }

    pub(crate) async fn regions(&self) -> Result<Arc<[RegionProgress]>> {
        if let Some(known) = self.regions.get(&()) {
            return Ok(known);
        }
        let regions: Arc<[RegionProgress]> = self.source.regions().await?.into();
        self.regions.insert(&(), Arc::clone(&regions));
        Ok(regions)
    }

    /// Every edge is asked for them, so all viewers of a scope share one result.
    pub(crate) async fn failures(&self, query: FailureQuery) -> Result<Arc<FailureList>> {
        if let Some(known) = self.failures.get(&query) {
            return Ok(known);
        }
        let list = Arc::new(self.source.failures(query.clone()).await?);
        self.failures.insert(&query, Arc::clone(&list));
        Ok(list)
    }

    /// The control plane and its edges, without waiting for a lost region. `None` on a standalone edge.
    pub(crate) async fn latest_plane(&self) -> Result<Option<Arc<ControlPlane>>> {
        let Some(admin) = self.source.admin().cloned() else { return Ok(None) };
        let query = async move { ControlPlane::ask(&admin).await.map(Arc::new) };
        self.latest_plane.get(|| Box::pin(query)).await.map_or_else(|| Err(no_edge_list()), Arc::unwrap_or_clone).map(Some)
    }

    /// What all clients got lately, without waiting for a lost region.
    pub(crate) async fn latest_failures(&self) -> Result<Arc<FailureList>> {
        let source = Arc::clone(&self.source);
        let query = async move { source.failures(FailureQuery::default()).await.map(Arc::new) };
        self.latest_failures.get(|| Box::pin(query)).await.map_or_else(|| Err(no_edge_list()), Arc::unwrap_or_clone)
    }

    /// The regions that report usage or have a health history, sorted.
    pub(crate) fn region_names(&self, reporting: &[RegionProgress]) -> Vec<String> {
        let health = self.health().ok();
        let mut names: BTreeSet<&String> = reporting.iter().map(|region| &region.region).collect();
        names.extend(health.iter().flat_map(|health| &health.table.rows).map(|row| &row.region));
        names.into_iter().cloned().collect()
    }

    pub(crate) fn price_history(&self, catalog: &Catalog) -> Option<Arc<PriceHistory>> {
        match &self.demo {
            Some(demo) => Some(Arc::new(demo.price_history(catalog))),
            None => self.source.price_history(),
        }
    }

    /// `regions` are those for which the demo makes up a history.
    pub(crate) fn uptime(&self, span: Span, catalog: &Catalog, regions: &[String], now_ms: u64) -> Result<Arc<Uptime>> {
        let health = self.health()?;
        let load = || {
            let endpoints = health.table.rows.iter().map(|row| (EndpointId::of(&row.endpoint), row.provider.as_deref(), &*row.region));
            let providers = health.table.providers.iter().map(|one| (provider_id(&one.provider), Some(&*one.provider), &*one.region));
            let mut wanted: BTreeSet<_> = endpoints.chain(providers).collect();
            for offer in catalog.offers().filter(|_| self.is_demo()) {
                wanted.extend(regions.iter().map(|region| (EndpointId::of(&offer.endpoint.name), Some(offer.provider), &**region)));
            }
            let start_ms = span.start_ms(now_ms);
            let seconds = (newest_minute(now_ms / 1_000) * 60).saturating_sub(start_ms / 1_000);
            let mut series = HashMap::<_, BTreeMap<_, _>>::default();
            let first = start_ms / span.resolution.millis();
            let mut slots = vec![UptimeSlot::default(); span.bars * span.slots_per_bar];
            let mut watched = HashMap::<_, Series>::default();
            for (id, provider, region) in wanted {
                let watched = watched.entry((provider, region)).or_insert_with(|| {
                    self.source.uptime(watched_id(provider.unwrap_or_default()), region, span.resolution, first, &mut slots);
                    Series::of(span, start_ms, &slots)
                });
                self.source.uptime(id, region, span.resolution, first, &mut slots);
                if let Some((demo, provider)) = self.demo.as_ref().zip(provider) {
                    demo.add_uptime(provider, region, span.resolution, first, &mut slots);
                }
                series.entry(id).or_default().insert(region.to_owned(), Series::of(span, start_ms, &slots).watched_for(watched));
            }
            Arc::new(Uptime { span, start_ms, seconds, series: Arc::new(series), incidents: self.incidents(start_ms, catalog, regions) })
        };
        Ok(self.uptime.get_with(&span, load))
    }

    fn incidents(&self, start_ms: u64, catalog: &Catalog, regions: &[String]) -> HashMap<(String, String), Vec<ReportedIncident>> {
        let mut all = HashMap::<_, Vec<_>>::default();
        for (offer, demo) in catalog.offers().zip(self.demo.iter().cycle()) {
            for region in regions {
                let of_demo = all
                    .entry((offer.provider.to_owned(), region.clone()))
                    .or_insert_with(|| demo.incidents(offer.provider, region, start_ms));
                of_demo.iter_mut().for_each(|incident| incident.endpoints.push(offer.endpoint.name.to_string()));
            }
        }
        let query = UptimeQuery { from: Some(UnixMillis(start_ms).date().to_string()), ..UptimeQuery::default() };
        for (provider, region, incident) in self.source.uptime_report(&query).iter().flat_map(UptimeReport::incidents) {
            all.entry((provider.to_owned(), region.to_owned())).or_default().push(incident.clone());
        }
        all
    }

    /// The totals of each range of hours or days.
    pub(crate) async fn usage(&self, slice: &Slice, ranges: &[Range<u32>]) -> Result<Vec<Groups>> {
        // Read before the totals: if they change in between, the next page reads them again.
        let versions = self.source.usage_versions(&slice.query(&(0..0)), ranges.to_vec()).await?;
        let of_demo = match &self.demo {
            Some(_) => Demo::version(&*self.source, &self.regions().await?)?,
            None => 0,
        };
        let versions: Vec<u64> = versions.into_iter().map(|version| version ^ of_demo).collect();
        let cached = |(range, version): (&Range<u32>, &u64)| {
            let (cached_version, groups) = self.usage.get(&(slice.clone(), range.clone()))?;
            (cached_version == *version).then_some(groups)
        };
        let known: Vec<Option<Groups>> = ranges.iter().zip(&versions).map(cached).collect();
        let unknown = ranges.iter().zip(&known).filter(|(_, groups)| groups.is_none()).map(|(range, _)| range.clone());
        let own_keys = match unknown.reduce(|all, range| all.start.min(range.start)..all.end.max(range.end)) {
            Some(span) if slice.of_clients => self.own_keys(slice, &span).await?,
            Some(_) | None => BTreeSet::new(),
        };

        let mut all = Vec::with_capacity(ranges.len());
        let mut names = HashSet::default();
        for ((range, version), known) in ranges.iter().zip(versions).zip(known) {
            if let Some(groups) = known {
                all.push(groups);
                continue;
            }
            let groups = self.load(slice, range, &own_keys, &mut names).await?;
            self.usage.insert_weighted(&(slice.clone(), range.clone()), (version, Arc::clone(&groups)), weight(&groups));
            all.push(groups);
        }
        Ok(all)
    }

    /// Fills the cache with the ranges of each slice. It stops at half of the cache, so that no round evicts what an earlier one has read.
    pub(crate) async fn read_ahead(&self, wanted: &[(Slice, Vec<Range<u32>>)]) -> Result<()> {
        let mut bytes = 0;
        for (slice, ranges) in wanted {
            // The newest ranges come last, and more pages need them.
            for ranges in ranges.rchunks(RANGES_READ_AHEAD) {
                bytes += self.usage(slice, ranges).await?.iter().map(weight).sum::<usize>();
                if bytes as u64 > USAGE_CACHE_BYTES / 2 {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Visits the rows of a range, past the cache. A group may have several rows. The gateway's own usage is always included.
    pub(crate) async fn scan(&self, slice: &Slice, range: &Range<u32>, visit: &mut (dyn FnMut(Row) + Send)) -> Result<()> {
        if range.is_empty() {
            return Ok(());
        }
        let mut chunks = self.source.usage_chunks(slice.query(range));
        while let Some(rows) = chunks.try_next().await? {
            for row in rows {
                visit(row);
            }
        }

        let Some(demo) = &self.demo else { return Ok(()) };
        let regions = self.regions().await?;
        let parts = if slice.daily { range.clone().map(|day| day..day + 1).collect() } else { vec![range.clone()] };
        for part in parts {
            for row in demo.usage(&*self.source, &regions, &slice.query(&part))? {
                visit(if slice.daily { Row { period: Period::Day(part.start), ..row } } else { row });
            }
        }
        Ok(())
    }

    /// The day before which some usage of the range is no longer kept.
    pub(crate) async fn deleted_before(&self, slice: &Slice, range: &Range<u32>) -> Result<Option<u32>> {
        self.source.usage_deleted_before(&slice.query(range)).await
    }

    /// Leaves out the usage of `own_keys`. `names` lets all groups share one copy of each name.
    async fn load(
        &self,
        slice: &Slice,
        range: &Range<u32>,
        own_keys: &BTreeSet<Arc<str>>,
        names: &mut HashSet<Arc<str>>,
    ) -> Result<Groups> {
        let mut names_of = |row: &Row| -> [Arc<str>; 3] {
            std::array::from_fn(|at| {
                let Some(name) = slice.by.get(at).map(|facet| row.facets.get(*facet)) else { return Arc::default() };
                names.get(name).cloned().unwrap_or_else(|| {
                    names.insert(Arc::clone(name));
                    Arc::clone(name)
                })
            })
        };
        let mut groups: HashMap<[Arc<str>; 3], UsageTotals> = HashMap::new();
        self.scan(slice, range, &mut |row| *groups.entry(names_of(&row)).or_default() += row.totals).await?;
        for key in own_keys {
            for row in self.source.usage(&slice.clone().of_key(Some(key)).query(range)).await? {
                groups.entry(names_of(&row)).and_modify(|totals| *totals = totals.beyond(&row.totals));
            }
        }
        let used = groups.into_iter().filter(|(_, totals)| *totals != UsageTotals::default());
        Ok(used.map(|(names, totals)| Group { names, totals }).collect())
    }

    /// The gateway's own keys that have usage in a range.
    async fn own_keys(&self, slice: &Slice, range: &Range<u32>) -> Result<BTreeSet<Arc<str>>> {
        let mut query = slice.grouped_by(&[Facet::Key]).query(range);
        query.filter.organisation = Some(String::new());
        let mut keys = BTreeSet::new();
        let mut chunks = self.source.usage_chunks(query);
        while let Some(rows) = chunks.try_next().await? {
            keys.extend(rows.into_iter().map(|row| row.facets.key).filter(|key| is_own_key(key)));
        }
        Ok(keys)
    }

    pub(crate) async fn counters(&self, query: CounterQuery) -> Result<BudgetList> {
        let mut list = self.source.counters(query).await?;
        if let Some(demo) = &self.demo {
            let regions = self.regions().await?;
            for budget in list.budgets.iter_mut().filter(|budget| budget.for_key.is_none()) {
                demo.add_spend(&*self.source, &regions, budget)?;
            }
        }
        Ok(list)
    }
}

/// The bytes of an entry of the cache.
fn weight(groups: &Groups) -> usize {
    256 + size_of_val(&**groups)
}

/// A group takes about 330 bytes, and a year of weekly totals of 500 endpoints 9 MB.
const USAGE_CACHE_BYTES: u64 = 24 << 20;
/// Between two checks of how much was read.
const RANGES_READ_AHEAD: usize = 8;

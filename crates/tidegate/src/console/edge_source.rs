//! The console's data source on a standalone edge, whose file is the source of truth.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::{Bound, ControlFlow, Range};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value, json};
use tidegate_admin::read::{
    Activity, BatchList, BudgetList, CapacityReport, Consumer, CounterQuery, ExperimentList, Explanation, FailureList, FailureQuery,
    FileList, Health, ReadSource, RegionProgress, RequestList, RequestQuery, TokenHolder, UptimeQuery, UptimeReport, UptimeSlot,
    UsagePeriod, UsageQuery,
};
use tidegate_admin::{AdminError, InProcess, Result};
use tidegate_console::{Budgets, Catalog, ConsoleConfig, KeyAccess, KeyInfo, PersonInfo, PriceHistory, Resolution, SignIn, Source};
use tidegate_edge::auth::OwnerPolicy;
use tidegate_edge::config::{EdgeConfig, KeyConfig, MeshConfig};
use tidegate_edge::{Edge, EdgeSource};
use tidegate_identity::PersonId;
use tidegate_ledger::{Period, Row};
use tidegate_routing::EndpointId;
use tidegate_runtime::api_key::Digester;
use tidegate_runtime::client_address::ClientAddress;
use tidegate_runtime::{BoxFuture, Clock};

use super::{Owners, author_countries, catalog_of, limits_json};

pub(crate) struct StandaloneSource {
    edge: EdgeSource,
    region: String,
    countries: BTreeMap<String, String>,
    /// That of the ledger.
    directory: Option<PathBuf>,
    compiled: Mutex<Option<Arc<Compiled>>>,
    /// The time of the newest record of each actor and action. Older ones were lost with the process before this one.
    records: Mutex<HashMap<(String, String), u64>>,
    started_ms: u64,
    clock: Clock,
}

/// What is derived from one version of the configuration.
struct Compiled {
    version: (u64, u64),
    catalog: Result<Arc<Catalog>>,
    keys: BTreeMap<String, (KeyInfo, OwnerPolicy)>,
    /// By the id of the key.
    budgets: HashMap<String, Budgets>,
    owners: Owners,
    by_digest: HashMap<[u8; 32], String>,
    digester: Digester,
}

impl StandaloneSource {
    pub(crate) fn new(edge: &Edge, settings: &EdgeConfig, config: &ConsoleConfig) -> Arc<Self> {
        let clock = Clock::start();
        Arc::new(Self {
            edge: edge.source(),
            region: settings.region.to_string(),
            directory: settings.ledger.directory.clone(),
            countries: author_countries(config),
            compiled: Mutex::default(),
            records: Mutex::default(),
            started_ms: clock.unix_millis(),
            clock,
        })
    }

    fn compiled(&self) -> Arc<Compiled> {
        let mut known = self.compiled.lock();
        let version = self.edge.config_version();
        let current =
            known.take().filter(|known| known.version == version).unwrap_or_else(|| Arc::new(self.compile(&self.edge.config(), version)));
        Arc::clone(known.insert(current))
    }

    fn compile(&self, mesh: &MeshConfig, version: (u64, u64)) -> Compiled {
        let organisations: HashMap<&str, &String> = mesh.workspaces.iter().map(|one| (&*one.name, &one.organisation)).collect();
        let entry = |key: &KeyConfig| {
            let policy = [("allowed_models", json!(key.allowed_models)), ("limits", limits_json(&key.limits).into())];
            let addresses = key.rules.allowed_addresses.as_ref().map(|ranges| ("rules", json!({ "allowed_addresses": ranges })));
            let policy: Value = policy.into_iter().filter(|(_, list)| *list != json!([])).chain(addresses).collect();
            let info = KeyInfo {
                id: key.name.clone(),
                name: key.name.clone(),
                organisation: key
                    .workspace
                    .as_deref()
                    .and_then(|name| organisations.get(name).copied())
                    .or(key.organisation.as_ref())
                    .cloned(),
                workspace: key.workspace.clone(),
                disabled: key.disabled,
                expires_at: key.expires_at,
                policy: policy.to_string().into(),
                secrets: vec![(key.digest, None)],
                ..KeyInfo::default()
            };
            (key.name.clone(), (info, OwnerPolicy { allowed_models: key.allowed_models.clone(), preferences: key.preferences.clone() }))
        };
        Compiled {
            version,
            owners: Owners::of(mesh),
            catalog: catalog_of(mesh, &self.countries).map(Arc::new),
            keys: mesh.keys.iter().map(entry).collect(),
            budgets: mesh.keys.iter().map(|key| (key.name.clone(), Budgets::of(&key.limits, &key.rules))).collect(),
            by_digest: mesh.keys.iter().map(|key| (key.digest, key.name.clone())).collect(),
            digester: Digester::new(mesh.keys_pepper.as_ref()),
        }
    }
}

impl Source for StandaloneSource {
    fn catalog(&self) -> Result<Arc<Catalog>> {
        self.compiled().catalog.clone()
    }

    fn price_history(&self) -> Option<Arc<PriceHistory>> {
        None
    }

    fn health(&self) -> Result<Health> {
        self.edge.health()
    }

    fn experiments(&self, only: Option<&BTreeSet<String>>) -> Result<ExperimentList> {
        self.edge.experiments(only)
    }

    fn uptime(&self, id: EndpointId, _: &str, resolution: Resolution, first: u64, slots: &mut [UptimeSlot]) {
        match resolution {
            Resolution::Minute => self.edge.history(id).copy_minutes(first, slots),
            Resolution::Hour => self.edge.history(id).copy_hours(first, slots),
        }
    }

    fn uptime_report(&self, query: &UptimeQuery) -> Result<UptimeReport> {
        self.edge.uptime_report(query)
    }

    fn usage<'a>(&'a self, query: &'a UsageQuery) -> BoxFuture<'a, Result<Vec<Row>>> {
        Box::pin(self.edge.usage_rows(query))
    }

    /// Nothing says when totals in Redis change. So a range is read again the less often, the longer ago it ended.
    fn usage_deleted_before<'a>(&'a self, query: &'a UsageQuery) -> BoxFuture<'a, Result<Option<u32>>> {
        Box::pin(async move { Ok(self.edge.usage_deleted_before(query)?.map(|first| first.day().number())) })
    }

    fn usage_versions<'a>(&'a self, query: &'a UsageQuery, ranges: Vec<Range<u32>>) -> BoxFuture<'a, Result<Vec<u64>>> {
        Box::pin(async move {
            let now_ms = self.clock.unix_millis();
            let period = if query.period == UsagePeriod::Hour { Period::Hour } else { Period::Day };
            let version = |range: Range<u32>| {
                let lifetime_ms = match now_ms.saturating_sub(period(range.end).begins_ms()) / 60_000 {
                    0..15 => 1,
                    15..1_440 => 60_000,
                    _ => 3_600_000,
                };
                now_ms - now_ms % lifetime_ms
            };
            Ok(ranges.into_iter().map(version).collect())
        })
    }

    fn regions(&self) -> BoxFuture<'_, Result<Vec<RegionProgress>>> {
        Box::pin(async move {
            Ok(vec![RegionProgress {
                region: self.region.clone(),
                behind: false,
                complete_until: None,
                edges_behind: Vec::new(),
                importing: false,
                gaps: Vec::new(),
            }])
        })
    }

    fn requests(&self, query: RequestQuery) -> BoxFuture<'_, Result<RequestList>> {
        self.edge.requests(query)
    }

    fn explain<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Explanation>> {
        self.edge.explain(id)
    }

    fn failures(&self, query: FailureQuery) -> BoxFuture<'_, Result<FailureList>> {
        self.edge.failures(query)
    }

    fn counters(&self, query: CounterQuery) -> BoxFuture<'_, Result<BudgetList>> {
        Box::pin(self.edge.counters(query))
    }

    fn active_consumers(&self) -> BoxFuture<'_, Vec<Consumer>> {
        Box::pin(async move { self.edge.active_consumers() })
    }

    fn budgets_of(&self, key: &KeyInfo) -> Budgets {
        self.compiled().budgets.get(&key.id).cloned().unwrap_or_default()
    }

    fn limits_of(&self, keys: Vec<String>) -> BoxFuture<'_, Result<BudgetList>> {
        Box::pin(self.edge.limits_of(keys))
    }

    fn capacity(&self) -> BoxFuture<'_, CapacityReport> {
        self.edge.capacity()
    }

    fn batches(&self) -> BoxFuture<'_, Result<BatchList>> {
        self.edge.batches()
    }

    fn files(&self) -> BoxFuture<'_, Result<FileList>> {
        self.edge.files()
    }

    fn activity(&self) -> BoxFuture<'_, Activity> {
        Box::pin(async move { self.edge.activity() })
    }

    fn directory(&self) -> Option<&Path> {
        self.directory.as_deref()
    }

    fn keys(&self, after: Option<&str>, visit: &mut dyn FnMut(KeyInfo) -> ControlFlow<()>) {
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let _ = self.compiled().keys.range::<str, _>(range).try_for_each(|(_, (key, _))| visit(key.clone()));
    }

    fn key(&self, id: &str) -> Option<KeyInfo> {
        self.compiled().keys.get(id).map(|(key, _)| key.clone())
    }

    fn find_secret(&self, secret: &str) -> Option<(String, [u8; 32])> {
        let compiled = self.compiled();
        let digest = compiled.digester.digest(secret);
        Some((compiled.by_digest.get(&digest)?.clone(), digest))
    }

    fn key_access(&self, id: &str) -> Option<KeyAccess> {
        let compiled = self.compiled();
        compiled.keys.get(id).map(|(key, own)| compiled.owners.access(key, std::slice::from_ref(own)))
    }

    fn key_admits(&self, id: &str, client: ClientAddress) -> bool {
        let config = self.edge.config();
        config.keys.iter().find(|key| key.name == id).is_some_and(|key| self.compiled().owners.admission.admits_configured(key, client))
    }

    fn person_access(&self, organisation: Option<&str>, workspace: Option<&str>, mapping: Option<(&str, usize)>) -> Option<KeyAccess> {
        Some(self.compiled().owners.person_access(organisation, workspace, mapping))
    }

    fn token_holder(&self, token: String) -> BoxFuture<'_, Option<TokenHolder>> {
        Box::pin(async move { self.edge.token_holder(&token) })
    }

    fn mapping_admits(&self, issuer: &str, position: usize, client: ClientAddress) -> bool {
        self.compiled().owners.mapping_admits(issuer, position, client)
    }

    fn last_used(&self, ids: Vec<String>) -> BoxFuture<'_, BTreeMap<String, u64>> {
        Box::pin(async move { self.edge.last_used(&ids) })
    }

    /// The id of a key in a file is its name.
    fn key_names(&self, _: BTreeSet<String>) -> BoxFuture<'_, Result<BTreeMap<String, String>>> {
        Box::pin(async move { Ok(BTreeMap::new()) })
    }

    fn stores_people(&self) -> bool {
        false
    }

    fn person(&self, _: &PersonId) -> Option<PersonInfo> {
        None
    }

    fn ids_of_sub(&self, _: &str, _: &str) -> Vec<PersonId> {
        Vec::new()
    }

    fn record_sign_in<'a>(&'a self, _: &'a str, _: SignIn) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { Err(AdminError::bad_request("a standalone edge stores no sign-ins")) })
    }

    fn admin(&self) -> Option<&InProcess> {
        None
    }

    fn record<'a>(&'a self, actor: &'a str, action: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            tracing::info!(actor, action, "console");
            self.records.lock().insert((actor.to_owned(), action.to_owned()), self.clock.unix_millis());
            Ok(())
        })
    }

    fn has_record(&self, since_ms: u64, matches: &dyn Fn(&str, &str) -> bool) -> bool {
        since_ms < self.started_ms || self.records.lock().iter().any(|((actor, action), at)| *at >= since_ms && matches(actor, action))
    }
}

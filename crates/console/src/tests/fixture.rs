//! A source with two tenants. Everything of the second has `globex` in its name.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use futures_util::stream::{self, BoxStream, StreamExt};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tidegate_admin::Permission::{Needs, Read};
use tidegate_admin::read::{
    Activity, BatchList, BatchSummary, Budget, BudgetList, CapacityReport, Consumer, CounterQuery, ExperimentList, Explanation,
    FailureList, FailureQuery, FileList, FileSummary, Health, HealthTable, Owner, RegionProgress, ReportedIncident, ReportedInterval,
    ReportedProvider, RequestError, RequestList, RequestQuery, RequestSummary, UptimeQuery, UptimeReport, UptimeSlot, UsagePeriod,
    UsageQuery, WorkspaceStorage,
};
use tidegate_admin::{AdminError, Client, InProcess, Json, PREFIX, Result, Role, Routes, State};
use tidegate_identity::PersonId;
use tidegate_ledger::{Facets, Money, PROBES_KEY, Period, PriceTable, Rate, Row, UsageTotals};
use tidegate_quota::{Dimension, Limit, Scope, Window};
use tidegate_routing::{CredentialSpec, EndpointSpec, ModelSpec, ProviderSpec, Snapshot, SnapshotSpec};
use tidegate_runtime::{BoxFuture, Clock};

use crate::{
    Budgets, Catalog, IssuerInfo, KeyInfo, MappingInfo, ModelInfo, PersonInfo, PriceHistory, Prices, Resolution, SignIn, Source, Team,
};

/// Endpoints with their prompt price in cents per million tokens.
pub(crate) fn catalog_of(endpoints: Vec<(EndpointSpec, u64)>, teams: Vec<Team>) -> Catalog {
    let names = |name: fn(&EndpointSpec) -> &str| endpoints.iter().map(|(spec, _)| name(spec).to_owned()).collect::<BTreeSet<_>>();
    let provider =
        |slug: String| ProviderSpec { name: slug.to_uppercase(), slug, credentials: vec![CredentialSpec { name: "c".into(), weight: 1 }] };
    let model = |slug: String| ModelInfo { name: slug.clone(), slug, ..ModelInfo::default() };
    let snapshot = Snapshot::build(SnapshotSpec {
        providers: names(|spec| &spec.provider).into_iter().map(provider).collect(),
        models: names(|spec| &spec.model).into_iter().map(|slug| ModelSpec { slug, ..ModelSpec::default() }).collect(),
        endpoints: endpoints.iter().map(|(spec, _)| spec.clone()).collect(),
        ..SnapshotSpec::default()
    });
    let prices = endpoints
        .iter()
        .map(|(_, cents)| Prices::of(&PriceTable { prompt: Rate::from_picodollars(cents * 10_000), ..PriceTable::default() }));
    Catalog::new(snapshot.unwrap(), names(|spec| &spec.model).into_iter().map(model).collect(), prices.collect(), teams)
}

pub(crate) fn budget(owner: Owner, amount_micro_usd: u64, used_micro_usd: u64) -> Budget {
    Budget {
        rejecting: false,
        owner,
        dimension: "spend_day".into(),
        model: None,
        provider: None,
        prepaid: false,
        per_user: false,
        user: None,
        for_key: None,
        shadow: false,
        global: false,
        amount_micro_usd,
        warn_at: None,
        region: "eu".into(),
        edge: None,
        used_micro_usd,
        already_spent_micro_usd: 0,
        since_ms: Some(0),
        resets_ms: Some(86_400_000),
    }
}

/// Id, organisation, workspace and creator. Each has one request, `gen-ID`, and costs a dollar a day.
pub(crate) const KEYS: [[&str; 4]; 4] = [
    ["globex-key", "globex", "globex-claims", "root"],
    ["other-key", "acme", "search", "root"],
    ["own-key", "acme", "search", "Mia <member@idp.test>"],
    ["support-key", "acme", "support", "root"],
];
/// Every count of the whole gateway's requests.
const COUNT: u64 = 7_654_321;
/// Beside the provider of this name, there is an idle one at half the price.
pub(crate) const DEAR: &str = "dear";
/// The name of every request's app.
pub(crate) const MARKUP: &str = "=<img src=x onerror=alert(1)>";

pub(crate) struct Fixture {
    pub(crate) quality: Mutex<tidegate_admin::read::QualityTable>,
    catalog: Arc<Catalog>,
    admin: InProcess,
    /// The path and body of each change.
    pub(crate) changes: Arc<Mutex<Vec<(String, Value)>>>,
    records: Mutex<Vec<(u64, String, String)>>,
    /// Multiplies all usage, and is its version.
    pub(crate) factor: AtomicU64,
    pub(crate) reads: AtomicU64,
    /// Adds the usage of a colleague of the member, and an uptime report with counts.
    pub(crate) is_crowded: AtomicBool,
    /// Adds so many keys `many-N` and tokens `jwt:idp:many-N` to the workspace `search`. Each costs N cents a day.
    pub(crate) many: AtomicU64,
    /// A key that has just used its budget up. The usage totals do not have that yet.
    pub(crate) just_spent: Mutex<Option<String>>,
    /// A key that may no longer use any model.
    pub(crate) restricted: Mutex<Option<String>>,
    pub(crate) counters_read: AtomicU64,
    /// Usage from this day on cannot be read.
    pub(crate) fails_from: AtomicU32,
    pub(crate) deleted_before: AtomicU32,
    /// They are those of `globex`.
    pub(crate) failures: Mutex<FailureList>,
    clock: Clock,
}

impl Fixture {
    pub(crate) fn new(provider: &str, clock: Clock) -> Self {
        let daily = |scope, dollars: u64| {
            Budgets::of(&[Limit::new(scope, Dimension::Spend(Window::Day), dollars * 1_000_000)], &Default::default())
        };
        let mapping = MappingInfo { workspace: Some("search".into()), budgets: daily(Scope::Key, 4), ..MappingInfo::default() };
        let issuer = IssuerInfo { name: "idp".into(), issuer: "https://idp.test".into(), mappings: vec![mapping], ..IssuerInfo::default() };
        let team = |organisation: &str, workspace: Option<&str>| Team {
            organisation: organisation.into(),
            workspace: workspace.map(Into::into),
            limits: vec![json!({ "spend_per_day": 5 })],
            budgets: daily(if workspace.is_some() { Scope::Workspace } else { Scope::Organisation }, 5),
            alerts: Vec::new(),
            markup_ppm: 0,
        };
        let teams = vec![
            team("acme", None),
            team("acme", Some("search")),
            team("acme", Some("support")),
            team("globex", None),
            team("globex", Some("globex-claims")),
        ];
        let groups = Vec::new();
        let subjects = vec!["member".into()];
        let workspace = Some("search".into());
        let member = crate::Binding { role: crate::Role::Member, groups, subjects, organisation: None, workspace };
        let changes = Arc::default();
        let mut endpoints = vec![(EndpointSpec::new("e", provider, "x/m"), 100)];
        if provider == DEAR {
            endpoints.push((EndpointSpec::new("idle", "cheap", "x/m"), 50));
        }
        Self {
            catalog: Arc::new(catalog_of(endpoints, teams).with_role_bindings(vec![member]).with_issuers(vec![issuer])),
            admin: admin(Arc::clone(&changes)),
            changes,
            records: Mutex::default(),
            factor: AtomicU64::new(1),
            reads: AtomicU64::new(0),
            is_crowded: AtomicBool::new(false),
            many: AtomicU64::new(0),
            just_spent: Mutex::default(),
            restricted: Mutex::default(),
            counters_read: AtomicU64::new(0),
            fails_from: AtomicU32::new(u32::MAX),
            deleted_before: AtomicU32::new(0),
            quality: Mutex::default(),
            failures: Mutex::new(FailureList { edges: 1, ..FailureList::default() }),
            clock,
        }
    }

    fn many_keys(&self) -> impl Iterator<Item = String> + use<> {
        (1..=self.many.load(Ordering::Relaxed)).map(|number| format!("many-{number:04}"))
    }

    /// The rows of so many days or hours together.
    fn rows(&self, query: &UsageQuery, period: Period, periods: u64) -> Vec<Row> {
        let times = self.factor.load(Ordering::Relaxed) * periods;
        let row = |[key, organisation, workspace, _]: [&str; 4]| {
            let cost = Money::from_picodollars(picodollars_a_day(key) * i128::from(times));
            let totals = UsageTotals { requests: 100 * times, prompt_tokens: 1_000 * times, cost, charged: cost, ..UsageTotals::default() };
            let [key, organisation, workspace, user, app, model, endpoint] =
                [key, organisation, workspace, &format!("user of {key}"), &format!("{MARKUP} {organisation}"), "x/m", "e"].map(Into::into);
            Row { period, facets: Facets { key, organisation, workspace, user, app, model, endpoint, ..Facets::default() }, totals }
        };
        let many: Vec<String> = self.many_keys().flat_map(|key| [format!("jwt:idp:{key}"), key]).collect();
        KEYS.into_iter()
            .chain([[PROBES_KEY, "", "", ""], ["(shadow:trial)", "", "", ""]])
            .chain(self.is_crowded.load(Ordering::Relaxed).then_some(["jwt:idp:colleague", "acme", "search", ""]))
            .chain(many.iter().map(|key| [key, "acme", "search", ""]))
            .map(row)
            .filter(|row| query.filter.wants(row))
            .collect()
    }

    /// A counter has one micro-dollar more than the usage totals, for a running request.
    fn counter(&self, owner: Owner, dollars: u64) -> Budget {
        self.counters_read.fetch_add(1, Ordering::Relaxed);
        let (Owner::Key(name) | Owner::Workspace(name) | Owner::Organisation(name)) = &owner;
        let rejecting = self.just_spent.lock().as_ref() == Some(name);
        let used = if rejecting { dollars * 1_000_000 } else { (picodollars_a_day(name) / 1_000_000) as u64 + 1 };
        Budget { rejecting, ..budget(owner, dollars * 1_000_000, used) }
    }

    fn all_requests() -> impl Iterator<Item = RequestSummary> {
        let tokens = ["jwt:idp:member", "jwt:idp:neighbour"].map(|id| [id, "acme", "search", ""]);
        KEYS.into_iter().chain(tokens).map(|[key, organisation, workspace, _]| RequestSummary {
            id: format!("gen-{key}"),
            key: key.into(),
            organisation: Some(organisation.into()),
            workspace: Some(workspace.into()),
            app: MARKUP.into(),
            ending: "completed".into(),
            ..RequestSummary::default()
        })
    }
}

fn picodollars_a_day(key: &str) -> i128 {
    key.split_once("many-").map_or(1_000_000_000_001, |(_, number)| number.parse::<i128>().unwrap() * 10_000_000_000)
}

/// The routes of the admin API that the console calls, with their permissions.
fn admin(changes: Arc<Mutex<Vec<(String, Value)>>>) -> InProcess {
    async fn read_resource(client: Client) -> Result<Json<Value>> {
        if client.path.ends_with("/billing") { Err(AdminError::not_found("there is no such resource")) } else { Ok(read(client).await) }
    }
    async fn read(client: Client) -> Json<Value> {
        let organisation = if client.path.contains("globex") { "globex" } else { "acme" };
        let spec = if client.path.contains("/workspace/") { json!({ "organisation": organisation }) } else { json!({}) };
        for (subject, workspace, key) in [("member", "search", "own-key"), ("claims", "globex-claims", "globex-key")] {
            if client.path.ends_with(&format!("%23{subject}")) {
                let grant = json!({ "workspace": workspace, "period": "day", "amount_usd": "0.6", "expires_at": u32::MAX });
                return Json(
                    json!({ "id": format!("https://idp.test#{subject}"), "workspaces": [workspace], "keys": [key], "grants": [grant] }),
                );
            }
        }
        if client.path.ends_with("/provider/a") {
            return Json(json!({ "revision": 1, "spec": { "credentials": [{ "name": "main", "secret": "sealed" }] } }));
        }
        if client.path.ends_with("/workspace/support") {
            let spec = json!({ "organisation": "acme", "limits": [{ "spend_per_day": 5 }, { "spend_per_month": 50 }] });
            let file = json!({ "name": "file", "source": "mesh.yaml", "declarative": true, "fields": [".", "limits[spend_per_day]"] });
            let console = json!({ "name": "console", "declarative": false, "fields": ["limits[spend_per_month]"] });
            return Json(json!({ "revision": 1, "spec": spec, "managers": [console, file] }));
        }
        Json(json!({ "revision": 1, "spec": spec, "archived": 0, "entries": [] }))
    }
    type Changes = Arc<Mutex<Vec<(String, Value)>>>;
    async fn change(State(changes): State<Changes>, client: Client, body: bytes::Bytes) -> Result<Json<Value>> {
        let body: Value = serde_json::from_slice(&body).unwrap();
        let moves_secret = client.path.ends_with("/provider/a") && body["secrets"].is_null() && body["spec"]["base_url"].is_string();
        if moves_secret && body["reason"] == "" {
            return Ok(Json(json!({ "needs": [{ "role": "secret-admin", "kind": "provider", "name": "a", "reason": "it would move" }] })));
        }
        if body["dry_run"] == true {
            return Ok(Json(json!({ "changes": [{ "kind": "class", "name": "c", "before": { "models": ["x/m"] } }] })));
        }
        if body["reason"] == "no leader" {
            return Err(AdminError::unavailable("no_leader", "there is no leader"));
        }
        changes.lock().push((client.path, body));
        Ok(Json(json!({ "revision": 2, "changed": 1, "id": "new", "key": "secret" })))
    }
    let keys = Needs(Role::KeyAdmin).to("", "");
    let operator = Needs(Role::Operator).to("", "");
    let reads = ["/status", "/cluster", "/edges", "/rollouts", "/audit", "/history", "/overrides", "/revisions/{n}"];
    let routes = reads.into_iter().fold(Routes::new(), |routes, path| routes.get(path, read, Read.to("", "")));
    let routes = routes
        .get("/people", read, Read.to("", ""))
        .get("/people/{id}", read, Read.to("", ""))
        .put("/people/{id}/{action}", change, keys)
        .get("/credits", read, Read.to("", ""))
        .get("/credits/entries", read, Read.to("", ""))
        .post("/credits/entries", change, operator)
        .get("/offers", read, Read.to("", ""))
        .get("/resources/{kind}/{name}", read_resource, Read.to("", ""))
        .get("/resources/{kind}", read, Read.to("", ""))
        .post("/providers/{slug}/test", change, operator)
        .put("/credentials", change, Needs(Role::SecretAdmin).to("", ""))
        .post("/people/{id}/{action}", change, keys)
        .put("/resources/{kind}/{name}", change, operator)
        .post("/batches/{id}/cancel", change, operator)
        .delete("/files/{id}", change, operator)
        .put("/overrides", change, operator)
        .delete("/overrides", change, operator)
        .post("/rollouts/{n}/revert", change, operator)
        .post("/rollback", change, operator)
        .post("/keys", change, keys)
        .patch("/keys/{id}", change, keys)
        .post("/keys/{id}/{action}", change, keys);
    routes.under(PREFIX).with_state(changes).in_process()
}

impl Source for Fixture {
    fn catalog(&self) -> Result<Arc<Catalog>> {
        Ok(Arc::clone(&self.catalog))
    }

    fn price_history(&self) -> Option<Arc<PriceHistory>> {
        None
    }

    fn health(&self) -> Result<Health> {
        let (rows, credentials_out, rejections) = Default::default();
        let table = HealthTable {
            providers: Vec::new(),
            regions: Vec::new(),
            region: "eu".into(),
            active_edges: 1,
            suspect_edges: 0,
            concludes: true,
            leader_time_ms: 0,
            rows,
            credentials_out,
            rejections,
            quality: self.quality.lock().clone(),
        };
        Ok(Health { table, overrides: Vec::new() })
    }

    fn experiments(&self, _: Option<&BTreeSet<String>>) -> Result<ExperimentList> {
        Ok(ExperimentList { scope: "mesh".to_owned(), experiments: Vec::new() })
    }

    fn uptime(&self, _: tidegate_routing::EndpointId, _: &str, _: Resolution, _: u64, slots: &mut [UptimeSlot]) {
        slots.fill(UptimeSlot::default());
    }

    fn uptime_report(&self, query: &UptimeQuery) -> Result<UptimeReport> {
        let now_ms = self.clock.unix_millis();
        let mut report = query.report(&tidegate_health::record::Archive::default(), now_ms)?;
        let incident = ReportedIncident {
            start_ms: now_ms - 600_000,
            end_ms: now_ms - 300_000,
            down_seconds: 300,
            saved: COUNT,
            lost: COUNT,
            failed_attempts: COUNT,
            request_ids: vec!["req-globex".into()],
            teams: vec!["globex/globex-claims".into()],
            ..ReportedIncident::default()
        };
        report.rows.extend(self.is_crowded.load(Ordering::Relaxed).then(|| ReportedProvider {
            provider: "a".into(),
            region: "eu".into(),
            attempts: COUNT,
            account_faults: COUNT,
            gateway_faults: COUNT,
            error_intervals: vec![ReportedInterval { start_ms: incident.start_ms, attempts: COUNT, failed: COUNT }],
            incidents: vec![incident],
            ..ReportedProvider::default()
        }));
        Ok(report)
    }

    fn usage<'a>(&'a self, query: &'a UsageQuery) -> BoxFuture<'a, Result<Vec<Row>>> {
        Box::pin(async move {
            self.reads.fetch_add(1, Ordering::Relaxed);
            let days = query.filter.from..query.filter.until;
            Ok(match query.period {
                UsagePeriod::Hour => self.rows(query, Period::Total, 1),
                _ if days.end > self.fails_from.load(Ordering::Relaxed) => {
                    return Err(AdminError::unavailable("unavailable", "the disk has failed"));
                }
                UsagePeriod::Day => days.flat_map(|day| self.rows(query, Period::Day(day), 1)).collect(),
                UsagePeriod::All => self.rows(query, Period::Total, days.len() as u64),
            })
        })
    }

    /// Each row is split over two chunks.
    fn usage_chunks(&self, query: UsageQuery) -> BoxStream<'_, Result<Vec<Row>>> {
        let split = |rows: Result<Vec<Row>>| {
            let Ok(mut rows) = rows else { return stream::iter(vec![rows]) };
            let requests = |row: &mut Row| Row {
                totals: UsageTotals { requests: std::mem::take(&mut row.totals.requests), ..UsageTotals::default() },
                ..row.clone()
            };
            stream::iter(vec![Ok(rows.iter_mut().map(requests).collect()), Ok(rows)])
        };
        stream::once(async move { self.usage(&query).await }).flat_map(split).boxed()
    }

    fn usage_deleted_before<'a>(&'a self, query: &'a UsageQuery) -> BoxFuture<'a, Result<Option<u32>>> {
        Box::pin(async move { Ok(Some(self.deleted_before.load(Ordering::Relaxed)).filter(|day| query.filter.from < *day)) })
    }

    fn usage_versions<'a>(&'a self, _: &'a UsageQuery, ranges: Vec<Range<u32>>) -> BoxFuture<'a, Result<Vec<u64>>> {
        Box::pin(async move { Ok(vec![self.factor.load(Ordering::Relaxed); ranges.len()]) })
    }

    fn regions(&self) -> BoxFuture<'_, Result<Vec<RegionProgress>>> {
        Box::pin(async move {
            let region = |name: &str, behind| RegionProgress {
                region: name.into(),
                behind,
                complete_until: None,
                edges_behind: Vec::new(),
                importing: false,
                gaps: Vec::new(),
            };
            Ok(vec![region("eu", false), region("us", true)])
        })
    }

    fn requests(&self, query: RequestQuery) -> BoxFuture<'_, Result<RequestList>> {
        Box::pin(async move {
            Ok(RequestList { requests: Self::all_requests().filter(|request| query.matches(request)).collect(), ..RequestList::default() })
        })
    }

    fn explain<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Explanation>> {
        Box::pin(async move {
            let request = Self::all_requests().find(|request| request.id == id).ok_or_else(|| AdminError::not_found("no such request"))?;
            let error = RequestError { message: Some(format!("told {id}")), provider_message: Some("kept from the client".into()) };
            Ok(Explanation {
                request: RequestSummary { error_type: Some("e".into()), ..request },
                error: Some(error),
                ..Explanation::default()
            })
        })
    }

    fn failures(&self, query: FailureQuery) -> BoxFuture<'_, Result<FailureList>> {
        Box::pin(async move {
            let is_asked = query.organisation.is_none_or(|name| name == "globex") && query.workspace.is_none() && query.key.is_none();
            let list = self.failures.lock().clone();
            Ok(if is_asked { list } else { FailureList { edges: list.edges, ..FailureList::default() } })
        })
    }

    fn counters(&self, query: CounterQuery) -> BoxFuture<'_, Result<BudgetList>> {
        Box::pin(async move {
            let of_token = |consumer: Consumer| {
                consumer.mapping?;
                let budget = self.counter(Owner::Key(consumer.key.clone()), 4);
                Some(Budget { user: Some(consumer.key.clone()), for_key: Some(consumer.key), ..budget })
            };
            let of_owners = query.owners.into_iter().map(|owner| self.counter(owner, 5));
            Ok(BudgetList {
                budgets: of_owners.chain(query.limits_of.into_iter().filter_map(of_token)).collect(),
                users: query.users.into_iter().filter_map(of_token).collect(),
                ..BudgetList::default()
            })
        })
    }

    fn active_consumers(&self) -> BoxFuture<'_, Vec<Consumer>> {
        Box::pin(async move { self.just_spent.lock().iter().map(|key| Consumer { key: key.clone(), ..Consumer::default() }).collect() })
    }

    fn limits_of(&self, keys: Vec<String>) -> BoxFuture<'_, Result<BudgetList>> {
        self.counters(CounterQuery { owners: keys.into_iter().map(Owner::Key).collect(), ..CounterQuery::default() })
    }

    fn capacity(&self) -> BoxFuture<'_, CapacityReport> {
        Box::pin(async move { CapacityReport::default() })
    }

    fn batches(&self) -> BoxFuture<'_, Result<BatchList>> {
        Box::pin(async move {
            let batch = |(organisation, workspace): (&str, &str)| BatchSummary {
                id: "batch_1".into(),
                region: "eu".into(),
                key: MARKUP.into(),
                organisation: Some(organisation.into()),
                workspace: Some(workspace.into()),
                endpoint: "/v1/embeddings".into(),
                status: "in_progress".into(),
                reason: None,
                created_at: 1_790_000_000,
                total: 2,
                completed: 1,
                failed: 0,
                native: 0,
                cost_usd: 0.5,
            };
            let teams = [("acme", "search"), ("acme", "support"), ("globex", "globex-claims")];
            Ok(BatchList { batches: teams.map(batch).into(), missing: Vec::new() })
        })
    }

    fn files(&self) -> BoxFuture<'_, Result<FileList>> {
        Box::pin(async move {
            let workspace = Some(MARKUP.to_owned());
            let storage =
                WorkspaceStorage { region: "eu".into(), workspace: workspace.clone(), files: 1, bytes: 5 << 20, limit_bytes: 1 << 30 };
            let file = FileSummary { id: "file-1".into(), region: "eu".into(), workspace, bytes: 5 << 20, created_at: 1_790_000_000 };
            Ok(FileList { workspaces: vec![storage], files: vec![file], missing: Vec::new() })
        })
    }

    fn activity(&self) -> BoxFuture<'_, Activity> {
        Box::pin(async move {
            let tool = tidegate_admin::read::ToolName { server: "globex-tools".into(), tool: MARKUP.into() };
            Activity { tools: vec![(tool, Default::default())], edges: 1, ..Activity::default() }
        })
    }

    fn directory(&self) -> Option<&Path> {
        None
    }

    fn keys(&self, after: Option<&str>, visit: &mut dyn FnMut(KeyInfo) -> ControlFlow<()>) {
        let ids: BTreeSet<String> = KEYS.iter().map(|[id, ..]| (*id).to_owned()).chain(self.many_keys()).collect();
        let _ = ids.iter().filter(|id| Some(id.as_str()) > after).filter_map(|id| self.key(id)).try_for_each(visit);
    }

    fn key(&self, id: &str) -> Option<KeyInfo> {
        let many = id.starts_with("many-").then_some([id, "acme", "search", "root"]);
        let [id, organisation, workspace, creator] = KEYS.into_iter().find(|[known, ..]| *known == id).or(many)?;
        Some(KeyInfo {
            id: id.into(),
            name: id.into(),
            organisation: Some(organisation.into()),
            workspace: Some(workspace.into()),
            creator: creator.into(),
            person: (id == "own-key").then(|| "https://idp.test#member".into()),
            revision: 1,
            policy: r#"{"limits": [{"spend_per_day": 5}]}"#.into(),
            secrets: vec![(*blake3::hash(format!("secret of {id}").as_bytes()).as_bytes(), None)],
            ..KeyInfo::default()
        })
    }

    fn find_secret(&self, secret: &str) -> Option<(String, [u8; 32])> {
        Some((secret.rsplit(' ').next()?.to_owned(), *blake3::hash(secret.as_bytes()).as_bytes()))
    }

    fn key_admits(&self, _: &str, _: tidegate_runtime::client_address::ClientAddress) -> bool {
        true
    }

    fn key_access(&self, id: &str) -> Option<crate::KeyAccess> {
        let is_free = self.restricted.lock().as_deref() != Some(id);
        Some(crate::KeyAccess {
            preferences: Arc::default(),
            name_for: Box::new(move |snapshot, model| is_free.then(|| snapshot.models()[model.get()].slug().to_owned())),
        })
    }

    fn person_access(&self, _: Option<&str>, _: Option<&str>, _: Option<(&str, usize)>) -> Option<crate::KeyAccess> {
        Some(crate::KeyAccess {
            preferences: Arc::default(),
            name_for: Box::new(|snapshot, model| Some(snapshot.models()[model.get()].slug().to_owned())),
        })
    }

    fn last_used(&self, ids: Vec<String>) -> BoxFuture<'_, BTreeMap<String, u64>> {
        Box::pin(async move { ids.into_iter().map(|id| (id, self.clock.unix_seconds())).collect() })
    }

    fn key_names(&self, ids: BTreeSet<String>) -> BoxFuture<'_, Result<BTreeMap<String, String>>> {
        Box::pin(async move { Ok(ids.into_iter().map(|id| (id.clone(), id)).collect()) })
    }

    fn stores_people(&self) -> bool {
        true
    }

    fn person(&self, _: &PersonId) -> Option<PersonInfo> {
        None
    }

    fn ids_of_sub(&self, _: &str, _: &str) -> Vec<PersonId> {
        Vec::new()
    }

    fn record_sign_in<'a>(&'a self, _: &'a str, _: SignIn) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { Ok(()) })
    }

    fn admin(&self) -> Option<&InProcess> {
        Some(&self.admin)
    }

    fn record<'a>(&'a self, actor: &'a str, action: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.records.lock().push((self.clock.unix_millis(), actor.into(), action.into()));
            Ok(())
        })
    }

    fn has_record(&self, since_ms: u64, matches: &dyn Fn(&str, &str) -> bool) -> bool {
        self.records.lock().iter().any(|(at, actor, action)| *at >= since_ms && matches(actor, action))
    }
}

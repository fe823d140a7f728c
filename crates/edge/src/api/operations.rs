//! The routes that an edge adds to its operations port.
//!
//! Those below `/admin/v1` are the read side of the admin API, and the CLI uses the others. Only `/status` needs no authentication.

mod budgets;
mod connection;
mod health;
mod queries;
mod requests;
mod shares;
mod status;
mod stored;
mod teams;
mod usage;

use std::collections::BTreeSet;
use std::sync::Arc;

use tidegate_admin::Permission::{Public, Read};
use tidegate_admin::operations::OpsResult;
use tidegate_admin::read::{
    self, Activity, BatchList, BudgetList, CapacityReport, Consumer, CounterQuery, ExperimentList, Explanation, FailureList, FailureQuery,
    FileList, Health, Model, ModelEndpoint, ModelList, Owner, ReadSource, RequestId, RequestList, RequestQuery, UptimeQuery, UptimeReport,
    UsageQuery, UsageReport,
};
use tidegate_admin::{Json, Path, Query, Result, Routes, State};
use tidegate_health::record::History;
use tidegate_ledger::{Period, Row};
use tidegate_routing::{EndpointId, EndpointIndex};
use tidegate_runtime::BoxFuture;
use tidegate_runtime::ops::Readiness;

use crate::config::MeshConfig;
use crate::mesh::control_link::RunQuery;
use crate::shared::Shared;
pub(super) use health::quality_table;
pub use queries::settings_of;

pub(crate) fn routes(source: EdgeSource) -> Routes {
    // An edge of a mesh knows only a part of what a team has spent.
    let is_standalone = source.shared.config.control.is_none();
    let of_teams = if is_standalone { tidegate_admin::team_metrics::routes(source.clone()) } else { Routes::new() };
    Routes::new()
        .get("/status", status::status, Public.to("getEdgeStatus", "whether this edge serves, and whether what it depends on responds"))
        .get("/explain/{id}", explain, Read.to("explainGeneration", "how a generation was routed"))
        .get("/usage", usage, Read.to("getRegionUsage", "usage totals of the region, grouped ?by=model,key,…; ?scope=edge: of this edge"))
        .get("/quota/shares", shares::shares, Read.to("getShares", "shares of limits that span regions, by ?key="))
        .merge(read::routes())
        .with_state(source)
        .merge(of_teams)
}

/// What operators can read of a running edge.
#[derive(Clone)]
pub struct EdgeSource {
    shared: Arc<Shared>,
    readiness: Readiness,
}

impl EdgeSource {
    /// When this edge last accepted each of these API keys, in Unix seconds. A restart forgets that.
    #[must_use]
    pub fn last_used(&self, ids: &[String]) -> std::collections::BTreeMap<String, u64> {
        let keys = self.shared.access.keys.load();
        ids.iter().filter_map(|id| Some((id.clone(), keys.by_id(id)?.used_at()))).filter(|(_, at)| *at > 0).collect()
    }

    /// Who has this JWT, if this edge accepts it.
    pub fn token_holder(&self, token: &str) -> Option<tidegate_admin::read::TokenHolder> {
        let state = self.shared.state.load();
        let keys = self.shared.access.keys.load();
        let verified = state.issuers.as_ref()?.verified(token.as_bytes(), keys.people(), self.shared.clock.unix_seconds()).ok()?;
        Some(tidegate_admin::read::TokenHolder {
            id: verified.principal.public_id.to_string(),
            name: state.person_name(&verified.principal)?,
            mapping: verified.mapping,
            expires_ms: verified.expires.saturating_mul(1_000),
        })
    }

    pub(crate) fn new(shared: &Arc<Shared>, readiness: &Readiness) -> Self {
        Self { shared: Arc::clone(shared), readiness: readiness.clone() }
    }

    /// A copy of the configuration in use, with discovered models.
    #[must_use]
    pub fn config(&self) -> MeshConfig {
        self.shared.state.load_full().whole_config()
    }

    /// Changes with the revision of the configuration, and with the endpoints that discovery adds to it.
    #[must_use]
    pub fn config_version(&self) -> (u64, u64) {
        let state = self.shared.state.load();
        (state.snapshot.revision(), state.targets().iter().fold(0, |ids, target| ids ^ target.id))
    }

    /// The rows behind [`ReadSource::usage`], not yet grouped.
    pub async fn usage_rows(&self, query: &UsageQuery) -> Result<Vec<Row>> {
        Ok(usage::rows(&self.shared, query).await?.1)
    }

    /// The first period that is kept, if those rows may lack deleted usage from before it.
    pub fn usage_deleted_before(&self, query: &UsageQuery) -> Result<Option<Period>> {
        usage::deleted_before(&self.shared, query)
    }

    /// Every limit that applies to these API keys, with their own counters.
    pub async fn limits_of(&self, keys: Vec<String>) -> Result<BudgetList> {
        budgets::of_keys(&self.shared, keys).await
    }

    /// The counters that the query names.
    pub async fn counters(&self, query: CounterQuery) -> Result<BudgetList> {
        budgets::counters(&self.shared, query).await
    }

    /// Those with a budget whose newest spend the usage totals may lack.
    #[must_use]
    pub fn active_consumers(&self) -> Vec<Consumer> {
        budgets::active_consumers(&self.shared)
    }

    /// What this edge has recorded of an endpoint or a provider since its start.
    pub fn history(&self, id: EndpointId) -> History {
        self.shared.health.uptime.history(id)
    }

    /// What guardrails, classes and MCP servers have done since the start.
    #[must_use]
    pub fn activity(&self) -> Activity {
        Activity { tools: self.shared.records.tools.all(), edges: 1, ..self.shared.metrics.activity() }
    }

    /// Runs the queries of control nodes.
    pub(crate) fn for_control_nodes(self) -> RunQuery {
        Arc::new(move |json| {
            let source = self.clone();
            Box::pin(async move { queries::run(&json, &source).await.into() })
        })
    }
}

impl ReadSource for EdgeSource {
    fn health(&self) -> Result<Health> {
        Ok(health::health(&self.shared))
    }

    fn uptime_report(&self, query: &UptimeQuery) -> Result<UptimeReport> {
        query.report(&self.shared.health.uptime.archive(), self.shared.clock.unix_millis())
    }

    fn experiments(&self, only: Option<&BTreeSet<String>>) -> Result<ExperimentList> {
        let state = self.shared.state.load();
        let own = self.shared.health.quality.own();
        let now_ms = self.shared.clock.unix_millis();
        Ok(ExperimentList { scope: "edge".to_owned(), experiments: own.reports(&state.config.policies.experiments, only, now_ms) })
    }

    fn capacity(&self) -> BoxFuture<'_, CapacityReport> {
        Box::pin(async move { super::pools::report(&self.shared) })
    }

    fn batches(&self) -> BoxFuture<'_, Result<BatchList>> {
        Box::pin(stored::batches(&self.shared))
    }

    fn files(&self) -> BoxFuture<'_, Result<FileList>> {
        Box::pin(stored::files(&self.shared))
    }

    fn models(&self) -> Result<ModelList> {
        let state = self.shared.state.load();
        let models = state.models().iter().map(|model| {
            Model::new(
                &model.slug,
                Some(&model.config.name),
                model.config.other_names().cloned().collect(),
                model.config.output_modalities.clone(),
            )
        });
        let endpoints = state.targets().iter().zip(0..).map(|(target, index)| {
            let shown = ModelEndpoint {
                name: target.name.to_string(),
                provider: target.provider.info.slug.to_string(),
                region: target.region.as_deref().map(str::to_owned),
                context_length: state.endpoint(EndpointIndex::new(index)).context_length,
                prompt_usd_per_million: target.prices.prompt.usd_per_million(),
                completion_usd_per_million: target.prices.completion.usd_per_million(),
            };
            (target.model.to_string(), shown)
        });
        Ok(ModelList::new(state.snapshot.revision(), models, endpoints))
    }

    fn usage(&self, query: UsageQuery) -> BoxFuture<'_, Result<UsageReport>> {
        Box::pin(async move { usage::report(&self.shared, &query).await })
    }

    fn requests(&self, query: RequestQuery) -> BoxFuture<'_, Result<RequestList>> {
        Box::pin(requests::list(&self.shared, query))
    }

    fn explain<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Explanation>> {
        Box::pin(requests::explain(&self.shared, id))
    }

    fn failures(&self, query: FailureQuery) -> BoxFuture<'_, Result<FailureList>> {
        Box::pin(async move { Ok(self.shared.recent_failures(&query)) })
    }

    fn budgets(&self, owners: Vec<Owner>) -> BoxFuture<'_, Result<BudgetList>> {
        Box::pin(budgets::list(&self.shared, owners))
    }
}

/// Its output is pasted into tickets, so it has neither words of a provider nor the client's address.
async fn explain(State(edge): State<EdgeSource>, path: Result<Path<RequestId>>) -> OpsResult<Explanation> {
    let mut found = Explanation { error: None, ..edge.explain(&path?.0.id).await? };
    found.request.client_address = None;
    if let Some(own) = found.generation.get_mut("tidegate").and_then(serde_json::Value::as_object_mut) {
        own.shift_remove("client_address");
    }
    Ok(Json(found))
}

async fn usage(State(edge): State<EdgeSource>, query: Result<Query<UsageQuery>>) -> OpsResult<UsageReport> {
    Ok(Json(edge.usage(query?.0).await?))
}

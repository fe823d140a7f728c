//! The read side of the admin API: health, models, experiments, usage, budgets, capacity, batches, requests, failures and explanations.
//!
//! Control nodes and edges mount the same routes, with the same types and authentication. Each implements [`ReadSource`]: an edge for itself,
//! a control node for the mesh. For what only edges have, a control node sends them an [`EdgeQuery`].

mod activity;
mod budgets;
mod capacity;
mod connection;
mod detours;
mod edges;
mod failing;
mod failures;
mod health;
mod limited;
mod models;
mod quality;
mod regions;
mod requests;
mod uptime;
mod usage;
mod waiting;

use std::collections::BTreeSet;

use axum::extract::State;
use serde::{Deserialize, Serialize};
use tidegate_runtime::BoxFuture;

pub use activity::{Activity, FindingKind, PolicyEvent, ToolName, ToolUse};
pub use budgets::{Budget, BudgetList, Consumer, CounterQuery, Owner, RateLimit};
pub use capacity::{
    BatchList, BatchSummary, CapacityReport, FileDeletion, FileList, FileSummary, PoolUse, PriorityClassUse, RegionUse, WorkspaceStorage,
    WorkspaceUse,
};
pub use connection::{ConnectionTest, CredentialTest, TestResult};
pub use detours::{Detour, ProviderState, Unusable};
pub use edges::{DiscoveredEndpoint, EdgeSettings, StorageBackend};
pub use failing::{FailingRequests, ModelOutcomes, UNNAMED_REGION, in_region};
pub use failures::{Failure, FailureCause, FailureKind, FailureList, FailureQuery, Minute, ProcessProblem, RedisUse};
pub use health::{ByWindow, CredentialRow, Health, HealthRow, HealthTable, OverrideEntry, ProviderHealth, RejectionRow};
pub use limited::{LimitedKey, LimitedRequests};
pub use models::{Model, ModelEndpoint, ModelList};
pub use quality::{ExperimentList, FindingRow, QualityTable, ValidRow};
pub use regions::{RegionRow, RegionState, fault_sentence};
pub use requests::{
    AttemptTimes, Explanation, RequestError, RequestId, RequestKind, RequestList, RequestOutcome, RequestQuery, RequestSort,
    RequestSummary, SortOrder, SortValue,
};
pub use tidegate_health::record::{RegionFault, ReportedIncident, ReportedInterval, ReportedProvider, UptimeSlot};
pub use uptime::{UptimeQuery, UptimeReport};
pub use usage::{
    RegionProgress, Spender, Totals, UsageGap, UsagePage, UsagePaging, UsagePeriod, UsageQuery, UsageReport, UsageRow, UsageScope,
};
pub use waiting::{WaitingRequest, WaitingRequests};

use crate::access::Permission::Read;
use crate::extract::{Path, Query};
use crate::response::Json;
use crate::routes::Routes;
use crate::{PREFIX, Result};

/// The data behind the read routes.
pub trait ReadSource: Clone + Send + Sync + 'static {
    /// The health of endpoints.
    fn health(&self) -> Result<Health>;
    /// The uptime of providers over a month or any days.
    fn uptime_report(&self, query: &UptimeQuery) -> Result<UptimeReport>;
    /// The configured models and their endpoints.
    fn models(&self) -> Result<ModelList>;
    /// The reports of splits and shadow traffic. With `only`, they have just the requests of these workspaces.
    fn experiments(&self, only: Option<&BTreeSet<String>>) -> Result<ExperimentList>;

    /// Usage totals.
    fn usage(&self, query: UsageQuery) -> BoxFuture<'_, Result<UsageReport>>;
    /// A page of the list of requests.
    fn requests(&self, query: RequestQuery) -> BoxFuture<'_, Result<RequestList>>;
    /// The routing decision of one request.
    fn explain<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Explanation>>;
    /// Requests that failed through no fault of their clients.
    fn failures(&self, query: FailureQuery) -> BoxFuture<'_, Result<FailureList>>;
    /// The spend limits of these owners, with their use. An owner that does not exist has none.
    fn budgets(&self, owners: Vec<Owner>) -> BoxFuture<'_, Result<BudgetList>>;
    /// The use of capacity pools.
    fn capacity(&self) -> BoxFuture<'_, CapacityReport>;
    /// The newest batches.
    fn batches(&self) -> BoxFuture<'_, Result<BatchList>>;
    /// What is stored for files and batches.
    fn files(&self) -> BoxFuture<'_, Result<FileList>>;
}

/// Who has a JWT that an edge accepts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenHolder {
    /// Under which usage and requests have their tokens.
    pub id: String,
    /// Their e-mail address or name, or else their subject.
    pub name: String,
    /// The fingerprint of the mapping that the token has selected.
    pub mapping: u64,
    /// When the token expires, in Unix milliseconds.
    pub expires_ms: u64,
}

/// What a control node asks its edges, as JSON on the sync stream. The result is a `Result<T, String>` of what [`ReadSource`] returns.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum EdgeQuery {
    /// Sends the edge's newest requests to the list now. The result is null, once a control node has them.
    SendRequests,
    /// See [`ReadSource::explain`]. Only what the edge has in memory.
    Explain(String),
    /// The result is what policies did to the request with this id, as in [`Explanation::policies`].
    Notes(String),
    /// See [`ReadSource::failures`].
    Failures(FailureQuery),
    /// See [`ReadSource::budgets`].
    Budgets(Vec<Owner>),
    /// The result is [`EdgeSettings`].
    Settings,
    /// The result is a list of [`DiscoveredEndpoint`].
    Discovered,
    /// The result is a [`BudgetList`] of every limit that applies to the API keys with these ids.
    Limits(Vec<String>),
    /// The result is a [`BudgetList`].
    Counters(CounterQuery),
    /// The result is a list of [`Consumer`]: those with a budget whose newest spend the usage totals may lack.
    ActiveConsumers,
    /// The result has, by id, the Unix seconds at which the edge last accepted each of these API keys.
    LastUsed(Vec<String>),
    /// The result is [`Activity`].
    Activity,
    /// The result is the [`ConnectionTest`] of the provider with this slug.
    TestConnection(String),
    /// The result is the [`TokenHolder`] of this JWT, or null if the edge does not accept it.
    TokenHolder(String),
    /// See [`ReadSource::capacity`].
    Capacity,
    /// See [`ReadSource::batches`].
    Batches,
    /// See [`ReadSource::files`].
    Files,
    /// Cancels the batch with this ID. The result is its [`BatchSummary`], if the edge has it.
    CancelBatch(String),
    /// Deletes the file with this ID. The result is a [`FileDeletion`], or null if the region does not have it.
    DeleteFile(String),
}

/// The routes, with their prefix. Any role may call them.
pub fn routes<S: ReadSource>() -> Routes<S> {
    Routes::new()
        .get("/health", health::<S>, Read.to("getHealth", "The health of endpoints, by region"))
        .get("/uptime", uptime::<S>, Read.to("getUptime", "The uptime and incidents of providers over a month, by region"))
        .get("/models", models::<S>, Read.to("listModels", "The configured models, with their endpoints and prices"))
        .get("/experiments", experiments::<S>, Read.to("getExperimentReports", "What splits and shadow traffic have shown so far"))
        .get("/usage", usage::<S>, Read.to("getUsage", "Usage totals: of the mesh on a control node, of its region on an edge"))
        .get("/requests", requests::<S>, Read.to("listRequests", "The requests of the last 7 days, failed and rejected ones too"))
        .get("/requests/{id}/explain", explain::<S>, Read.to("explainRequest", "How a request was routed"))
        .get("/failures", failures::<S>, Read.to("listFailures", "Requests that failed in the last hour, by cause"))
        .get("/budgets", budgets::<S>, Read.to("getBudgets", "The spend limits of an owner, and what is used of them"))
        .get("/capacity", capacity::<S>, Read.to("getCapacity", "The use of capacity pools, by region, workspace and priority class"))
        .get("/batches", batches::<S>, Read.to("listBatches", "The newest batches of each region, with progress and cost"))
        .get("/files", files::<S>, Read.to("listFiles", "What each workspace has stored, and the largest files"))
        .under(PREFIX)
}

async fn health<S: ReadSource>(State(source): State<S>) -> Result<Json<Health>> {
    source.health().map(Json)
}

async fn uptime<S: ReadSource>(State(source): State<S>, Query(query): Query<UptimeQuery>) -> Result<Json<UptimeReport>> {
    source.uptime_report(&query).map(Json)
}

async fn models<S: ReadSource>(State(source): State<S>) -> Result<Json<ModelList>> {
    source.models().map(Json)
}

async fn experiments<S: ReadSource>(State(source): State<S>) -> Result<Json<ExperimentList>> {
    source.experiments(None).map(Json)
}

async fn usage<S: ReadSource>(State(source): State<S>, Query(query): Query<UsageQuery>) -> Result<Json<UsageReport>> {
    source.usage(query).await.map(Json)
}

async fn requests<S: ReadSource>(State(source): State<S>, Query(query): Query<RequestQuery>) -> Result<Json<RequestList>> {
    source.requests(query).await.map(Json)
}

async fn explain<S: ReadSource>(State(source): State<S>, Path(RequestId { id }): Path<RequestId>) -> Result<Json<Explanation>> {
    source.explain(&id).await.map(Json)
}

async fn failures<S: ReadSource>(State(source): State<S>, Query(query): Query<FailureQuery>) -> Result<Json<FailureList>> {
    source.failures(query).await.map(Json)
}

async fn budgets<S: ReadSource>(State(source): State<S>, Query(query): Query<budgets::BudgetQuery>) -> Result<Json<BudgetList>> {
    source.budgets(query.owners()?).await.map(Json)
}

async fn capacity<S: ReadSource>(State(source): State<S>) -> Json<CapacityReport> {
    Json(source.capacity().await)
}

async fn files<S: ReadSource>(State(source): State<S>) -> Result<Json<FileList>> {
    source.files().await.map(Json)
}

async fn batches<S: ReadSource>(State(source): State<S>) -> Result<Json<BatchList>> {
    source.batches().await.map(Json)
}

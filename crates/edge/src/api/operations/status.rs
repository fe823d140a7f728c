//! `GET /status`, for `tidegate status`: whether an edge serves, and whether its counters and records arrive.
//!
//! It works when nothing else does: its only call to another process, for `only_in_redis`, may fail.

use std::sync::atomic::Ordering;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Serialize;
use tidegate_admin::read::FailureQuery;
use tidegate_admin::{FeatureLevelView, Json, OverrideView, State};
use tidegate_journal::progress::Destination;
use tidegate_journal::usage::Import;
use tidegate_routing::Timestamp;
use tokio::time::timeout;

use super::EdgeSource;
use crate::shared::Shared;

#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct EdgeStatus {
    version: &'static str,
    region: String,
    /// The revision of the configuration in use.
    revision: u64,
    /// Why the edge is not ready; empty if it is.
    unready: Vec<String>,
    file: FileStatus,
    /// Requests that fail now.
    failing: Vec<Failing>,
    /// Further problems of the process, for people.
    problems: Vec<String>,
    /// What an operator should confirm.
    notes: Vec<String>,
    /// Requests in flight.
    requests: usize,
    counters: QuotaStoreStatus,
    ledger: LedgerStatus,
    /// Since when the store of files and batches cannot be read or written, in Unix seconds.
    files_failing_since: Option<u64>,
    /// Credentials that providers reject.
    credentials_out: Vec<BlockedCredential>,
    /// Request fields that endpoints reject.
    #[serde(rename = "refusals")]
    rejections: Vec<RejectedField>,
    /// Null on an edge that is configured by a file.
    control_plane: Option<ControlPlaneStatus>,
    overrides: Vec<OverrideView>,
}

#[derive(Debug, Serialize, JsonSchema)]
struct Failing {
    /// What the console's banner says.
    message: String,
    /// The models for which most requests fail.
    unavailable_models: Vec<String>,
}

#[derive(Debug, Serialize, JsonSchema)]
struct FileStatus {
    /// Why the configuration file is rejected.
    #[serde(rename = "refused")]
    rejected: Option<String>,
    /// Unix seconds.
    #[serde(rename = "refused_since")]
    rejected_since: Option<u64>,
    /// Changed sections that need a restart.
    restart: Vec<&'static str>,
}

#[derive(Debug, Serialize, JsonSchema)]
struct QuotaStoreStatus {
    /// `redis` or `memory`.
    store: &'static str,
    /// Whether the store responds.
    answers: bool,
    /// The `maxmemory-policy` of Redis, if it can lose counters.
    eviction_policy: Option<String>,
    /// The number of edges that share the store.
    edges: u32,
    settlements_waiting: usize,
}

#[derive(Debug, Serialize, JsonSchema)]
struct LedgerStatus {
    /// Whether records are written to disk.
    journal: bool,
    /// Destinations that cannot be written to.
    failing: Vec<&'static str>,
    /// What the region's Redis has that control nodes lack: `everything` before the upgrade is finalized, `history` until that is imported,
    /// `ambiguous` if an older edge has refilled it, or `nothing`. Null without Redis or without a control plane.
    only_in_redis: Option<&'static str>,
}

#[derive(Debug, Serialize, JsonSchema)]
struct BlockedCredential {
    provider: String,
    credential: String,
    reason: &'static str,
    /// The time until it is tried again.
    again_in_seconds: u64,
}

#[derive(Debug, Serialize, JsonSchema)]
struct RejectedField {
    endpoint: String,
    field: &'static str,
    /// True if the field is dropped. Otherwise requests that have it are routed elsewhere.
    left_out: bool,
    /// The time until the field is tried again.
    seconds_left: u64,
}

#[derive(Debug, Serialize, JsonSchema)]
struct ControlPlaneStatus {
    /// The time since a control node last confirmed the configuration.
    confirmed_seconds_ago: Option<u64>,
    /// Since when no control node is connected, in Unix seconds.
    lost_since: Option<u64>,
    /// Since when the edge rejects the configuration that it is sent, in Unix seconds.
    #[serde(rename = "refused_since")]
    rejected_since: Option<u64>,
    feature_level: FeatureLevelView,
}

pub(super) async fn status(State(EdgeSource { shared, readiness }): State<EdgeSource>) -> Json<EdgeStatus> {
    let only_in_redis = only_in_redis(&shared).await;
    let gate = shared.quotas.gate();
    let state = shared.state.load();
    let file = shared.file.load();
    let problems = &shared.problems;
    let credentials_out = state.credentials_out(Timestamp(shared.clock.micros())).map(|out| BlockedCredential {
        provider: out.provider.to_owned(),
        credential: out.credential.to_owned(),
        reason: out.reason.as_str(),
        again_in_seconds: out.again_in.as_secs(),
    });
    let now = shared.clock.unix_seconds();
    let rejections = shared.learned_quirks.current(now).into_iter().map(|(endpoint, rejection)| RejectedField {
        endpoint: endpoint.to_string(),
        field: rejection.field,
        left_out: rejection.left_out,
        seconds_left: rejection.until - now,
    });
    let failing = shared.failing(&shared.recent_failures(&FailureQuery::default())).into_iter();
    let failing =
        failing.map(|one| Failing { message: format!("{} {}", one.sentence, one.extent()), unavailable_models: one.unavailable_models });
    Json(EdgeStatus {
        failing: failing.collect(),
        problems: problems.reported().into_values().collect(),
        notes: problems.new_models(&shared.state.load()),
        version: env!("CARGO_PKG_VERSION"),
        region: shared.region.to_string(),
        revision: state.snapshot.revision(),
        unready: readiness.missing(),
        file: FileStatus { rejected: file.rejected.clone(), rejected_since: problems.file.get(), restart: file.restart.clone() },
        requests: shared.in_flight.load(Ordering::Relaxed),
        counters: QuotaStoreStatus {
            store: if shared.config.quota.is_shared() { "redis" } else { "memory" },
            answers: gate.is_store_up(),
            eviction_policy: gate.store().eviction_policy(),
            edges: gate.live_edges(),
            settlements_waiting: gate.pending_settlements(),
        },
        ledger: LedgerStatus {
            journal: shared.config.ledger.directory.is_some(),
            failing: shared.ledger.failing().into_iter().map(Destination::as_str).collect(),
            only_in_redis,
        },
        files_failing_since: problems.files.get(),
        credentials_out: credentials_out.collect(),
        rejections: rejections.collect(),
        control_plane: shared.config.control.is_some().then(|| ControlPlaneStatus {
            confirmed_seconds_ago: shared.routed.age(shared.clock.micros()).map(|age| age.as_secs()),
            lost_since: problems.control_lost.get(),
            rejected_since: problems.revision.get(),
            feature_level: FeatureLevelView::new(shared.cluster_level.get()),
        }),
        overrides: state.config.overrides.iter().map(OverrideView::from).collect(),
    })
}

async fn only_in_redis(shared: &Shared) -> Option<&'static str> {
    let region = shared.totals.region()?;
    let totals = shared.mesh_totals.as_ref()?;
    let unsent = totals.unsent();
    Some(match unsent.import() {
        _ if !unsent.is_wanted() || !unsent.has_begun() => "everything",
        Import::Due => "history",
        Import::Ambiguous => "ambiguous",
        // Operators replace Redis on this response, and an older edge may have added to it since the last check.
        Import::Done => match timeout(REDIS_TIMEOUT, region.originals()).await {
            Ok(Ok(found)) if found.requests != 0 && found.requests != totals.imported_requests.load(Ordering::Relaxed) => "history",
            _ => "nothing",
        },
    })
}

const REDIS_TIMEOUT: Duration = Duration::from_millis(500);

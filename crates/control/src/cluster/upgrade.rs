//! Upgrades: starts a new cluster at the newest feature level, finalizes an upgrade, and keeps settings within the level.
//!
//! This is the shell that asks nodes and edges. `support` and `settings` decide; the state holds the level, and the proposer holds every log entry
//! to it.

mod settings;
mod support;

use std::time::Duration;

use thiserror::Error;
use tidegate_consensus::{Consensus, InitError};
use tidegate_proto::v1::Command;
use tidegate_proto::{FeatureLevel, Problem};
use tidegate_runtime::Shutdown;
use tidegate_runtime::backoff::{Backoff, BackoffBounds};

pub use settings::{ResourceChange, required_level};
use support::{NodeSupport, Support};

use crate::log::proposer::{Proposer, SubmitError};
use crate::log::published::Published;
use crate::log::state::{State, raise_feature_level};
use crate::sync::edges::Edges;

/// Manages the cluster's feature level. Clones share everything.
#[derive(Clone)]
pub struct Upgrades {
    proposer: Proposer,
    published: Published,
    edges: Edges,
}

/// What a node's configuration says about upgrades.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UpgradeConfig {
    /// The level to finalize at, as soon as every node and edge supports it.
    pub(crate) finalize: Option<FeatureLevel>,
    /// Whether the node has a `cluster` section, which binaries of level 1 do not know.
    pub(crate) auto_join: bool,
}

/// Why an upgrade cannot be finalized. The level is unchanged.
#[derive(Debug, Error)]
pub enum FinalizeError {
    /// This node does not support the level.
    #[error("this control node supports feature levels up to {newest}, not {0}: upgrade it first", newest = FeatureLevel::NEWEST)]
    Unsupported(FeatureLevel),
    /// Nodes or edges do not support the level, or cannot be asked.
    #[error("the cluster cannot go to feature level {level} yet: {}", .blockers.join("; "))]
    Blocked {
        /// The level that was asked for.
        level: FeatureLevel,
        /// One sentence for each node or group of edges, with what to do.
        blockers: Vec<String>,
    },
}

impl Upgrades {
    /// The upgrades of this node's cluster.
    pub fn new(proposer: Proposer, published: Published, edges: Edges) -> Self {
        Self { proposer, published, edges }
    }

    /// Bootstraps a cluster at the newest level. When the node belongs to that cluster already, its level stays.
    pub(crate) async fn bootstrap(&self, consensus: &Consensus, cluster_id: &str) -> Result<(), InitError> {
        let is_new = consensus.status().node_id == 0;
        consensus.init(cluster_id).await?;
        if is_new && let Err(error) = self.raise(FeatureLevel::NEWEST, "a new cluster").await {
            tracing::warn!(%error, "the new cluster is not at the newest feature level: run `tidegate control finalize`");
        }
        Ok(())
    }

    /// Checks that every member and every connected edge supports `level`. They are asked now, because any of them may have been rolled back.
    ///
    /// # Errors
    /// See [`FinalizeError`].
    pub async fn check_support(&self, level: FeatureLevel) -> Result<(), FinalizeError> {
        if level > FeatureLevel::NEWEST {
            return Err(FinalizeError::Unsupported(level));
        }
        let blockers = self.support().await.blockers(level);
        if blockers.is_empty() { Ok(()) } else { Err(FinalizeError::Blocked { level, blockers }) }
    }

    /// Checks that the cluster's level allows the settings that the changes introduce, and that every connected edge can enforce them.
    ///
    /// # Errors
    /// One problem for each such setting, with the way out.
    pub async fn check_settings<'a>(&self, changes: impl IntoIterator<Item = ResourceChange<'a>>) -> Result<(), Vec<Problem>> {
        let introduced: Vec<_> = changes.into_iter().flat_map(|change| change.introduced()).collect();
        if introduced.is_empty() {
            return Ok(());
        }
        let current = self.published.load().feature_level();
        let edges = self.edges.everywhere().await.edges;
        let problems: Vec<Problem> = introduced.into_iter().filter_map(|setting| support::problem_with(setting, current, &edges)).collect();
        if problems.is_empty() { Ok(()) } else { Err(problems) }
    }

    /// Names the connected edges that support less than `level`; `None` when there are none.
    pub(crate) async fn edges_below(&self, level: FeatureLevel) -> Option<String> {
        support::edges_below(&self.edges.everywhere().await.edges, level, FeatureLevel::V1)
    }

    /// Records level 2 for a cluster that ran that release, and finalizes when the configuration says so. Runs on every node, because the leader
    /// may be an older binary. Ends when the cluster is at the newest level, or with `shutdown`.
    pub(crate) async fn maintain(self, config: UpgradeConfig, shutdown: Shutdown) {
        let mut backoff = Backoff::new(CHECK_INTERVAL, fastrand::u64(..));
        let mut logged = String::new();
        while self.published.load().feature_level() < FeatureLevel::NEWEST {
            let round = async {
                tokio::time::sleep(backoff.next_wait()).await;
                self.maintain_once(config).await
            };
            // Dropping a round is safe: its only effect is one idempotent log entry.
            let outcome = tokio::select! {
                () = shutdown.requested() => return,
                outcome = round => outcome,
            };
            if let Some(waiting) = outcome.err().map(|error| error.to_string()).filter(|waiting| *waiting != logged) {
                tracing::info!(reason = waiting, "`finalize_feature_level` is waiting");
                logged = waiting;
            }
        }
    }

    /// What fails here for want of a leader is tried again in the next round.
    async fn maintain_once(&self, config: UpgradeConfig) -> Result<(), FinalizeError> {
        if self.proposer.agreement().read_barrier().await.is_err() {
            return Ok(());
        }
        let state = self.published.load();
        if !state.records_feature_level() && self.ran_level_2(&state, config).await {
            let _ = self.raise(FeatureLevel::V2, "the cluster ran a release of this level").await;
        }
        if let Some(level) = config.finalize.filter(|level| *level > state.feature_level()) {
            self.check_support(level).await?;
            let _ = self.raise(level, "`finalize_feature_level` of a control node").await;
        }
        Ok(())
    }

    async fn ran_level_2(&self, state: &State, config: UpgradeConfig) -> bool {
        if state.feature_level() >= FeatureLevel::V2 {
            return true;
        }
        // A node of level 1 would have rejected these settings.
        let has_settings = state
            .newest()
            .iter()
            .any(|(id, resource)| id.kind().is_some_and(|kind| settings::required_level(kind, &resource.body) >= FeatureLevel::V2));
        // Level 1 bootstraps only by `init` or `restore`, and audits both.
        let by_command = state.audit().entries().any(|entry| entry.action.starts_with("init ") || entry.action.starts_with("restore as "));
        let bootstrapped_itself = config.auto_join && state.audit().dropped() == 0 && !by_command;
        self.support().await.suggests_level_2(has_settings || bootstrapped_itself)
    }

    pub(crate) async fn raise(&self, level: FeatureLevel, reason: &str) -> Result<(), SubmitError> {
        let command = Command {
            actor: "system/upgrade".to_owned(),
            reason: reason.to_owned(),
            // With an id it is sent again when its outcome is unknown.
            request_id: format!("upgrade-{:032x}", fastrand::u128(..)),
            body: Some(raise_feature_level(level, fastrand::u64(1..))),
            ..Command::default()
        };
        self.proposer.submit(command).await?;
        tracing::info!(feature_level = %level, reason, "the cluster's feature level is recorded");
        Ok(())
    }

    /// Asks every other member what it and its edges support.
    async fn support(&self) -> Support {
        let gathered = self.edges.everywhere().await;
        let agreement = self.proposer.agreement();
        let status = agreement.status();
        let mut nodes = Vec::new();
        for member in status.members.into_iter().filter(|member| member.id != status.node_id) {
            let level = match (gathered.node_levels.get(&member.id), agreement.consensus()) {
                (Some(Some(level)), _) => Some(*level),
                (Some(None), Some(consensus)) => {
                    consensus.implements_names(member.id).await.map(|is_newer| if is_newer { FeatureLevel::V2 } else { FeatureLevel::V1 })
                }
                (Some(None), None) | (None, _) => None,
            };
            nodes.push(NodeSupport { id: member.id, name: member.name, level });
        }
        Support { nodes, edges: gathered.edges }
    }
}

/// Short at first, so that a node sees its older peers before a rolling update replaces them.
const CHECK_INTERVAL: BackoffBounds = BackoffBounds { base: Duration::from_millis(250), cap: Duration::from_secs(10) };

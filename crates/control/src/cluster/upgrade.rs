//! Upgrades: finalizes an upgrade from the previous release, and keeps settings within the feature level.
//!
//! This is the shell that asks nodes and edges. `support` and `settings` decide; the state holds the level, and the proposer holds every log entry
//! to it. Older data is the job of `migrate`.

mod settings;
mod support;

use std::time::Duration;

use thiserror::Error;
use tidegate_proto::v1::{Command, command};
use tidegate_proto::{FeatureLevel, Problem};
use tidegate_runtime::Shutdown;
use tidegate_runtime::backoff::{Backoff, BackoffBounds};

pub use settings::ResourceChange;
use support::{NodeSupport, Support};

use crate::log::proposer::{Proposer, SubmitError, UPGRADE_ACTOR};
use crate::log::published::Published;
use crate::log::state::raise_feature_level;
use crate::sync::edges::Edges;

/// Manages the cluster's feature level. Clones share everything.
#[derive(Clone)]
pub struct Upgrades {
    proposer: Proposer,
    published: Published,
    edges: Edges,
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

    /// Finalizes at `level` as soon as every node and edge supports it. Runs on every node, because the leader may be an older binary. Ends when the
    /// cluster is at that level, or with `shutdown`.
    pub(crate) async fn finalize_when_supported(self, level: FeatureLevel, shutdown: Shutdown) {
        let mut backoff = Backoff::new(CHECK_INTERVAL, fastrand::u64(..));
        let mut logged = String::new();
        while self.published.load().feature_level() < level {
            let round = async {
                tokio::time::sleep(backoff.next_wait()).await;
                self.try_to_finalize(level).await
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
    async fn try_to_finalize(&self, level: FeatureLevel) -> Result<(), FinalizeError> {
        if self.proposer.agreement().read_barrier().await.is_err() {
            return Ok(());
        }
        let state = self.published.load();
        // Raising the level of older data would skip its migrations.
        if state.is_migrated() && level > state.feature_level() {
            self.check_support(level).await?;
            let _ = self.raise(level, "`finalize_feature_level` of a control node").await;
        }
        Ok(())
    }

    pub(crate) async fn raise(&self, level: FeatureLevel, reason: &str) -> Result<(), SubmitError> {
        let command = Command {
            actor: UPGRADE_ACTOR.to_owned(),
            reason: reason.to_owned(),
            // With an id it is sent again when its outcome is unknown.
            request_id: format!("upgrade-{:032x}", fastrand::u128(..)),
            body: Some(raise_to(level)),
            ..Command::default()
        };
        self.proposer.submit(command).await?;
        tracing::info!(feature_level = %level, reason, "the cluster's feature level is recorded");
        Ok(())
    }

    /// Asks every other member what it and its edges support.
    async fn support(&self) -> Support {
        let gathered = self.edges.everywhere().await;
        let status = self.proposer.agreement().status();
        let mut nodes = Vec::new();
        for member in status.members.into_iter().filter(|member| member.id != status.node_id) {
            let level = gathered.node_levels.get(&member.id).map(|level| level.unwrap_or_default());
            nodes.push(NodeSupport { id: member.id, name: member.name, level });
        }
        Support { nodes, edges: gathered.edges }
    }
}

/// The command that raises the level, with its random parts.
pub(crate) fn raise_to(level: FeatureLevel) -> command::Body {
    let mut record_key = [0; 32];
    getrandom::fill(&mut record_key).expect("the operating system has randomness after it has booted");
    raise_feature_level(level, fastrand::u64(1..), &record_key)
}

const CHECK_INTERVAL: BackoffBounds = BackoffBounds { base: Duration::from_millis(250), cap: Duration::from_secs(10) };

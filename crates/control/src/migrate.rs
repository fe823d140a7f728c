//! Lifts a cluster to the feature level of the previous release, which is the lowest that this binary serves.
//!
//! The leader runs the `STEPS` in order, and then records the level. Until then the cluster takes no other change and no edge. So a migration
//! that is killed runs again from its first step, and each step must be idempotent. A new cluster takes the same way, without steps.

mod old_peers;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use prost::Message;
use tidegate_admin::words::list;
use tidegate_consensus::{stored_commands, stored_sections};
use tidegate_proto::v1::{Command, command};
use tidegate_proto::{FeatureLevel, Kind, MIGRATE_HELP};
use tidegate_runtime::Shutdown;

pub(crate) use old_peers::peer_check;

use crate::admin::Admin;
use crate::cluster::leader::leads;
use crate::cluster::standing::Standing;
use crate::log::state::State;
use crate::sync::edges::Edges;
use crate::usage::shares::ReadLimits;

/// Each step with the feature level that introduced it. Data of that level or a higher one skips the step.
const STEPS: [(u32, Step); 3] = [(4, Step::BindCredentials), (6, Step::RecordTokenHolders), (7, Step::NameSharedLimits)];

#[derive(Debug, Clone, Copy)]
enum Step {
    /// Edges check where a secret goes by the destinations that are stored with it.
    BindCredentials,
    /// Without their record, renaming an issuer would restart their budgets.
    RecordTokenHolders,
    /// Each region had these limits in full.
    NameSharedLimits,
}

/// Whether a control node's data directory needs a migration. Changes nothing. Data that cannot be read needs none: opening it reports the fault.
pub fn is_due(directory: &Path) -> bool {
    let Ok(sections) = stored_sections(directory) else { return false };
    if sections.as_ref().is_some_and(|sections| State::level_in(sections).is_ok_and(|level| level >= FeatureLevel::OLDEST)) {
        return false;
    }
    let Ok(Some(commands)) = stored_commands(directory) else { return false };
    let is_new = sections.is_none() && commands.is_empty();
    !is_new && !commands.iter().any(|payload| ends_migration(payload))
}

fn ends_migration(payload: &[u8]) -> bool {
    let body = Command::decode(payload).ok().and_then(|command| command.body);
    matches!(body, Some(command::Body::SetFeatureLevel(set)) if set.level >= FeatureLevel::OLDEST.get())
}

pub(crate) struct Migrator {
    pub(crate) standing: Arc<Standing>,
    pub(crate) admin: Admin,
    pub(crate) edges: Edges,
    pub(crate) read_limits: ReadLimits,
}

impl Migrator {
    /// Runs on every node, because any may become the leader. Ends when the cluster is migrated, or with `shutdown`.
    pub(crate) async fn run(self, shutdown: Shutdown) {
        let migrating = async {
            let consensus = &self.standing.consensus;
            let mut status = consensus.watch_status();
            let mut logged = String::new();
            while !self.standing.published.load().is_migrated() {
                status.mark_unchanged();
                if let Err(reason) = self.try_once().await
                    && reason != logged
                {
                    tracing::warn!(reason, "the migration waits");
                    logged = reason;
                }
                let _ = tokio::time::timeout(RETRY, status.changed()).await;
            }
            consensus.reject_members(Default::default());
        };
        // Dropping a migration is safe: the next leader runs it again.
        tokio::select! {
            () = shutdown.requested() => {}
            () = migrating => {}
        }
    }

    /// Returns what an operator can do, if the migration cannot go on by itself.
    async fn try_once(&self) -> Result<(), String> {
        let Standing { consensus, published, may_migrate, .. } = &*self.standing;
        let status = consensus.status();
        // A node that has joined may get the level with its next entries.
        if status.node_id == 0 || status.applied < status.node_id {
            return Ok(());
        }

        // An old node would go on writing in its own way if it led, and exit at the first new entry if it followed.
        let old = old_peers::among(&status, &self.edges.everywhere().await);
        consensus.reject_members(old.clone());
        if let Some(reason) = old.into_values().next() {
            return Err(reason);
        }

        // After the barrier, the state has everything that an earlier leader committed.
        if !status.hears_leader() || consensus.read_barrier().await.is_err() {
            return Ok(());
        }
        let state = published.load();
        let is_new = state.feature_level() == FeatureLevel::default() && state.newest().is_empty();
        if state.is_migrated() {
            Ok(())
        } else if !is_new && !may_migrate.load(Ordering::Relaxed) {
            Err(format!("the cluster is at feature level {}: {MIGRATE_HELP}", state.feature_level()))
        } else if !leads(&consensus.status()) {
            Ok(())
        } else if is_new {
            self.admin.upgrades().raise(FeatureLevel::NEWEST, "a new cluster").await.map_err(|error| error.to_string())
        } else {
            self.migrate(&state).await
        }
    }

    async fn migrate(&self, state: &State) -> Result<(), String> {
        let from = state.feature_level();
        for (_, step) in STEPS.into_iter().filter(|(level, _)| from.get() < *level) {
            tracing::info!(?step, %from, "migrating the cluster's data");
            match step {
                Step::BindCredentials => self.admin.bind_credentials().await.map_err(|error| error.message)?,
                Step::RecordTokenHolders => self.admin.record_earlier_tokens().await.map_err(|error| error.message)?,
                Step::NameSharedLimits => self.name_shared_limits(state),
            }
        }
        self.admin.upgrades().raise(FeatureLevel::OLDEST, "a migration").await.map_err(|error| error.to_string())
    }

    fn name_shared_limits(&self, state: &State) {
        let defaults = state.newest().of_kind(Kind::Defaults).map(|(_, resource)| (self.read_limits)(Kind::Defaults, &resource.body));
        let lists_regions = defaults.into_iter().any(|declared| !declared.regions.is_empty());
        if lists_regions || self.admin.is_embedded() {
            return;
        }
        let mut owners = Vec::new();
        for kind in [Kind::Organisation, Kind::Workspace, Kind::Key] {
            for (id, resource) in state.newest().of_kind(kind) {
                if (self.read_limits)(kind, &resource.body).limits.iter().any(|limit| limit.global && !limit.is_global_by_default) {
                    owners.push(id.to_string());
                }
            }
        }
        if !owners.is_empty() {
            tracing::warn!(
                owners = list(&owners, NAMED_OWNERS),
                "all regions now share these global limits and credits, which each region had in full (docs/operate/upgrades.md#from-an-older-release)"
            );
        }
    }
}

/// Between two attempts, unless the node's status changes.
const RETRY: Duration = Duration::from_millis(250);
const NAMED_OWNERS: usize = 50;

//! Loads the saved state at start-up, before the first request.

use std::sync::Arc;
use std::time::Duration;

use tidegate_proto::v1::LastGood;

use super::super::crash_loop::BootGuard;
use super::super::replica::Restored;
use super::super::validation::{Candidate, try_out};
use super::save::{BUILD, Kept};
use super::{Link, millis_to_micros};

impl Link {
    pub(super) fn boot(&mut self) {
        let Some(store) = self.store.clone() else { return };
        match store.trial() {
            Ok(found) => {
                if let Some(trial) = &found {
                    tracing::error!(
                        revision = trial.index,
                        "the previous process exited soon after loading this revision; using the last good configuration"
                    );
                }
                self.guard = BootGuard::new(found);
            }
            // If the note cannot be read, the process ended while writing it: nothing had been tried yet.
            Err(error) => tracing::warn!(%error, "cannot read the crash-loop marker in `state_dir`; ignoring it"),
        }
        let (found, problems) = store.last_good();
        for problem in problems {
            tracing::error!(error = %problem, "a saved state file in `state_dir` is unusable and is skipped");
        }
        let Some(found) = found else { return };
        let age_ms = self.shared().clock.unix_millis().saturating_sub(found.confirmed_ms);
        if Duration::from_millis(age_ms) > self.config.max_boot_staleness {
            tracing::error!(
                age_hours = age_ms / 3_600_000,
                "the saved state is older than `max_boot_staleness`; waiting for a control node"
            );
            return;
        }
        self.restore(found, age_ms);
    }

    pub(super) fn restore(&mut self, found: LastGood, age_ms: u64) {
        let LastGood { cluster_id, cluster_uid, position, floor, mesh, keys, revoked, build, feature_level, budget_totals, .. } = found;
        self.nodes.learn(found.control_nodes);
        self.learn_regions(found.edge_regions);
        self.learn_budget_key(&found.budget_key);
        self.shared().set_region_edges(found.region_edges);
        if let Some(saved) = budget_totals {
            self.shared().state.load().owners.shares().leader().take_totals(saved.into());
        }
        self.shared().link.cluster_level.raise(feature_level);
        if build == BUILD {
            self.health.seen_to_work();
        }
        self.cluster_id = cluster_id;
        self.cluster_uid = cluster_uid;
        let index = position.as_ref().map_or(floor, |position| position.index);
        self.replica.restore(Restored { position, floor, mesh, keys, newest_revocation: revoked });
        let confirmed = i64::try_from(self.shared().clock.micros()).unwrap_or(i64::MAX).saturating_sub(millis_to_micros(age_ms));
        self.confirmed_micros = Some(confirmed);
        self.shared().link.routed.confirmed_at(confirmed);
        let shared = Arc::clone(self.shared());
        let candidate = Candidate { cluster_id: &self.cluster_id, index, mesh: self.replica.mesh() };
        match try_out(&candidate, &shared.state.load(), &self.services.compile, &shared.metrics) {
            Ok(state) => {
                self.route_by(Arc::new(state), self.replica.mesh().clone(), index);
                self.routed.good = self.routed.mesh.clone();
                self.kept = Kept { digest: Some(self.replica.digest()), at_micros: shared.clock.micros(), ..Kept::default() };
                tracing::info!(index, age_seconds = age_ms / 1000, keys = self.replica.key_count(), "started with the kept state");
            }
            Err(rejection) => {
                tracing::error!(reason = %rejection.reason, stage = rejection.stage.as_str(), "the saved configuration is no longer \
                    valid; waiting for a control node");
                self.publish_keys();
                self.replica.distrust();
            }
        }
    }
}

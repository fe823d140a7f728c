//! Handles the messages of a control node.

use std::sync::Arc;
use std::time::Duration;

use tidegate_identity::PersonId;
use tidegate_proto::Kind;
use tidegate_proto::v1::{ControlMessage, EdgeQuery, ResourceId, Revoke, Welcome, control_message, edge_message};

use super::super::replica::Taken;
use super::super::stream;
use super::super::validation::{Rejection, Stage};
use super::{Ended, Link, millis_to_micros};

impl Link {
    pub(super) fn take(&mut self, message: ControlMessage) -> Result<(), Ended> {
        let now = self.shared().clock.micros();
        let mut stale_ms = 0;
        let taken = match message.body {
            Some(control_message::Body::Welcome(welcome)) => {
                if !self.may_follow(&welcome) {
                    return Err(Ended::OtherCluster(welcome.cluster_id));
                }
                if self.is_replaced_by(&welcome) {
                    self.leave_predecessor(&welcome.cluster_id);
                }
                self.cluster_id = welcome.cluster_id;
                self.learn_cluster_uid(welcome.cluster_uid);
                self.shared().link.cluster_level.raise(welcome.feature_level);
                if let Some(totals) = &self.shared().spend.mesh_totals {
                    totals.follow(&self.cluster_id);
                }
                self.learn_regions(welcome.edge_regions);
                self.learn_budget_key(&welcome.budget_key);
                self.link_shares(true);
                self.tell_rejected();
                Taken::default()
            }
            Some(control_message::Body::Snapshot(part)) => {
                let taken = self.replica.snapshot(part).map_err(Ended::Diverged)?;
                if taken.current {
                    self.shared().metrics.control_snapshots.inc();
                }
                taken
            }
            Some(control_message::Body::Delta(part)) => self.replica.delta(part).map_err(Ended::Diverged)?,
            Some(control_message::Body::Bookmark(bookmark)) => {
                let taken = self.replica.bookmark(&bookmark).map_err(Ended::Diverged)?;
                stale_ms = bookmark.stale_ms;
                self.node_staleness = Duration::from_millis(stale_ms);
                self.learn_cluster_uid(bookmark.cluster_uid);
                self.shared().link.cluster_level.raise(bookmark.feature_level);
                self.learn_regions(bookmark.edge_regions);
                self.learn_budget_key(&bookmark.budget_key);
                let behind = bookmark.at.as_ref().is_some_and(|at| at.index < self.replica.index());
                self.behind_since = if behind { self.behind_since.or(Some(now)) } else { None };
                if !bookmark.control_nodes.is_empty() && bookmark.control_nodes != self.nodes.learned() {
                    self.nodes.learn(bookmark.control_nodes);
                    // The state on disk lacks them.
                    self.kept.digest = None;
                }
                taken
            }
            Some(control_message::Body::Revoke(revoke)) => self.revoke(&revoke),
            Some(control_message::Body::GoAway(away)) => {
                let after = Duration::from_millis(u64::from(away.retry_after_ms));
                return Err(Ended::Away { after, reason: away.reason, hints: away.hints });
            }
            // Views of health come at their own times and say nothing of the state.
            Some(control_message::Body::HealthView(view)) => {
                self.health.heard(view, &Arc::clone(self.shared()));
                return Ok(());
            }
            Some(control_message::Body::QualityView(view)) => {
                match tidegate_json::from_slice(&view.json) {
                    Ok(directives) => {
                        self.shared().health.quality.heard(directives, tidegate_routing::Timestamp(now), self.shared().clock.unix_millis())
                    }
                    Err(error) => tracing::debug!(%error, "the findings of the mesh cannot be read"),
                }
                return Ok(());
            }
            // Shares come at their own times as well.
            Some(control_message::Body::Assign(assign)) => {
                let shares = Arc::clone(self.shared().state.load().owners.shares());
                self.shared().link.shares.heard(&shares, assign);
                return Ok(());
            }
            Some(control_message::Body::Query(EdgeQuery { id, json })) => {
                if self.queries.len() < QUERIES_AT_ONCE {
                    let result = (self.attached.run_query)(json);
                    self.queries.push(Box::pin(async move { EdgeQuery { id, json: result.await } }));
                }
                return Ok(());
            }
            // Keys are pushed whole.
            Some(control_message::Body::KeyInfo(_)) | None => {
                return Ok(());
            }
        };
        self.heard_micros = now;
        self.took(taken, stale_ms);
        Ok(())
    }

    pub(super) fn learn_regions(&mut self, regions: Option<tidegate_proto::v1::EdgeRegions>) {
        let shared = Arc::clone(self.shared());
        if regions.is_some_and(|regions| shared.state.load().owners.shares().learn(regions.into())) {
            // The state on disk lacks them.
            self.kept.digest = None;
            self.kept.is_urgent = true;
            shared.spend.limits_changed.notify_one();
        }
    }

    /// A cluster has one from feature level 8 on.
    pub(super) fn learn_budget_key(&self, key: &[u8]) {
        let Ok(key) = key.try_into() else { return };
        let spend = &self.shared().spend;
        spend.ledger.totals().set_budget_key(key);
        if let Some(totals) = &spend.mesh_totals {
            totals.unsent().set_reports_journal();
        }
    }

    fn may_follow(&self, welcome: &Welcome) -> bool {
        let answers_to = |id: &String| welcome.cluster_id == *id || welcome.predecessors.iter().any(|earlier| earlier.id == *id);
        // The UID is 0 until the edge has followed a cluster.
        let is_same =
            (self.cluster_id.is_empty() || self.cluster_id == welcome.cluster_id) && [0, welcome.cluster_uid].contains(&self.cluster_uid);
        (is_same || self.is_replaced_by(welcome)) && self.config.cluster_id.as_ref().is_none_or(answers_to)
    }

    fn is_replaced_by(&self, welcome: &Welcome) -> bool {
        stream::replaces(welcome, &self.cluster_id, self.cluster_uid)
    }

    /// The edge serves with what it has until the successor's snapshot is complete.
    fn leave_predecessor(&mut self, successor: &str) {
        tracing::warn!(predecessor = self.cluster_id, successor, "this edge's cluster was replaced; switching to the new cluster");
        self.replica.forget_indices();
        self.routed.index = 0;
        self.cluster_uid = 0;
        self.kept.is_urgent = true;
        // Two recoveries can have the same name, and usage is sent again when the name changes.
        self.shared().spend.mesh_totals.iter().for_each(|totals| totals.follow(""));
    }

    fn learn_cluster_uid(&mut self, uid: u64) {
        if self.cluster_uid == 0 && uid != 0 {
            self.cluster_uid = uid;
            // The state on disk lacks it.
            self.kept.digest = None;
        }
    }

    pub(super) fn revoke(&mut self, revoke: &Revoke) -> Taken {
        let mut taken = self.replica.revoke(revoke);
        if let Some(issuers) = self.shared().state.load().issuers.as_ref().filter(|_| revoke.kill_streams) {
            for person in revoke.people.iter().filter_map(|name| PersonId::parse(name)) {
                taken.cut.extend(issuers.usage_keys(&person));
            }
        }
        // Their tokens have no other end, so a crash must not lose this.
        self.kept.is_urgent |= !revoke.people.is_empty();
        if revoke.leader_time_ms > 0 {
            let lag_ms = self.shared().clock.unix_millis().saturating_sub(revoke.leader_time_ms);
            // The revocation is in force as soon as the calling function publishes the keys, which takes microseconds.
            self.shared().metrics.revocation_lag.observe(lag_ms as f64 / 1e3);
        }
        taken
    }

    pub(super) fn took(&mut self, taken: Taken, stale_ms: u64) {
        if taken.keys {
            self.publish_keys();
        }
        if let Some(position) = self.replica.position() {
            self.shared().link.management.taken(position.index);
        }
        self.shared().access.revoked_keys.add(taken.cut);
        if taken.current {
            let now = i64::try_from(self.shared().clock.micros()).unwrap_or(i64::MAX).saturating_sub(millis_to_micros(stale_ms));
            self.confirmed_micros = self.confirmed_micros.max(Some(now));
            // An edge that has keys and no configuration yet would tell clients that their model does not exist.
            if self.routed.ever {
                self.shared().access.contact.confirmed_at(now);
            }
            if self.replica.mesh().digest() == self.routed.mesh.digest() {
                self.shared().link.routed.confirmed_at(now);
            }
        }
        for (key, reason) in taken.unusable.into_iter().take(KEY_PROBLEMS) {
            let resource = Some(ResourceId { kind: Kind::Key.as_str().to_owned(), name: key });
            let rejection = Rejection { resource, ..Rejection::new(Stage::Key, reason) };
            self.shared().metrics.rejected_revision(rejection.stage.as_str());
            self.say(edge_message::Body::Nack(rejection.to_nack(self.replica.index())));
        }
        self.consider();
        self.acknowledge();
    }

    pub(super) fn publish_keys(&self) {
        let keys = self.replica.keys();
        let state = self.shared().state.load();
        self.shared().access.revoked_keys.forget(|id| match state.issuers.as_ref().and_then(|issuers| issuers.person_of(id)) {
            Some(person) => !keys.people().is_disabled(&person),
            None => keys.by_id(id).is_some_and(|key| !key.disabled),
        });
        self.shared().accept_keys(keys.clone());
        let index = i64::try_from(self.replica.index()).unwrap_or(i64::MAX);
        self.shared().metrics.state_revision.with_label_values(&["keys"]).set(index);
    }
}

/// Most unusable keys of one message that are reported one by one.
const KEY_PROBLEMS: usize = 10;
/// Further queries get no result, so that operators cannot take the CPU that requests need.
const QUERIES_AT_ONCE: usize = 8;

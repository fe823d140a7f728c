//! Saves the last good state to disk, for the next start.

use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use tidegate_proto::v1::{LastGood, Resource, ResourceId};
use tidegate_proto::{Digest, FeatureLevel, Kind};

use super::super::last_good::StoreError;
use super::{Link, micros};
use crate::active_config::auth::{Person, Principal};

#[derive(Default)]
pub(super) struct Kept {
    pub(super) digest: Option<Digest>,
    pub(super) at_micros: u64,
    pub(super) totals_cursor: u64,
    /// The next change is kept without the usual pause.
    pub(super) is_urgent: bool,
}

impl Link {
    /// Keeps what is good, at most every ten seconds, and now and then only to say that it is still current.
    pub(super) fn keep(&mut self, now: u64) {
        let Some(store) = &self.store else { return };
        let pauses = !self.kept.is_urgent && self.kept.at_micros.saturating_add(micros(KEEP_EVERY)) > now;
        if self.keeping.is_some() || !self.routed.ever || pauses {
            return;
        }
        let digest = self.keepable_digest();
        let totals_cursor = self.shared().state.load().owners.shares().leader().totals_cursor();
        let due_after = if totals_cursor == self.kept.totals_cursor { KEEP_AT_LEAST_EVERY } else { KEEP_TOTALS_EVERY };
        if self.kept.digest == Some(digest) && self.kept.at_micros.saturating_add(micros(due_after)) > now {
            return;
        }
        if self.routed.good.is_empty() {
            return;
        }
        self.kept = Kept { digest: Some(digest), at_micros: now, totals_cursor, is_urgent: false };
        let store = store.clone();
        let what = self.keepable();
        self.keeping = Some(self.offload.run(move || store.keep(&what())));
    }

    /// Of the keys and the mesh configuration that has proven itself. One that was only received is not kept.
    pub(super) fn keepable_digest(&self) -> Digest {
        let keys = self.replica.digest().without(self.replica.mesh().digest());
        self.routed.good.digest().with(keys)
    }

    /// Makes what is to be kept, which takes a while with many keys.
    pub(super) fn keepable(&self) -> impl FnOnce() -> LastGood + Send + 'static {
        let whole = self.routed.good.digest() == self.replica.mesh().digest();
        let now = self.shared().clock.micros();
        let age = self.shared().access.contact.age(now).unwrap_or(self.config.max_boot_staleness);
        let confirmed_ms = self.shared().clock.unix_millis().saturating_sub(u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
        let cluster_id = self.cluster_id.clone();
        let position = self.replica.position().filter(|_| whole);
        let floor = self.replica.index();
        let revoked = self.replica.newest_revocation();
        let good = self.routed.good.clone();
        let keys = self.replica.keys().clone();
        let internal = self.replica.internal().clone();
        let feature_level = self.shared().link.cluster_level.get().map_or(0, FeatureLevel::get);
        let control_nodes = self.nodes.learned().to_vec();
        let cluster_uid = self.cluster_uid;
        let shares = Arc::clone(self.shared().state.load().owners.shares());
        let region_edges = if feature_level >= FeatureLevel::V8.get() { self.shared().spend.quotas.gate().live_edges() } else { 0 };
        let budget_key = self.shared().spend.ledger.totals().budget_key().map(Vec::from).unwrap_or_default().into();
        move || LastGood {
            cluster_id,
            cluster_uid,
            position,
            floor,
            confirmed_ms,
            // The stored format has people among the resources of the configuration.
            mesh: good
                .iter()
                .chain(internal.values())
                .cloned()
                .chain(keys.people().iter().filter_map(|person| resource_of_person(person)))
                .collect(),
            keys: keys.iter().map(|principal| resource_of(principal)).collect(),
            revoked,
            build: BUILD.to_owned(),
            feature_level,
            control_nodes,
            region_edges,
            budget_key,
            budget_totals: shares.leader().totals_to_save().map(Into::into),
            edge_regions: shares.known_regions().map(Into::into),
        }
    }

    pub(super) fn finished_keeping(&mut self, kept: Result<Result<(), StoreError>, tokio::task::JoinError>) {
        self.keeping = None;
        let problem = match kept {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        };
        self.kept.digest = None;
        tracing::error!(error = %problem, "cannot save the state to `state_dir`; a restart would use an older state");
    }

    /// The end: what has proven itself is kept, so that the next process starts with it.
    pub(crate) async fn keep_now(mut self) {
        if let Some(keeping) = self.keeping.take() {
            let _ = keeping.await;
        }
        let Some(store) = self.store.clone() else { return };
        if let Some(baking) = self.baking.take()
            && self.attached.workers.panics() == baking.panics
        {
            // The process ends because it was asked to, not because of what it tried.
            self.end_trial();
            self.routed.good = self.routed.mesh.clone();
        }
        if self.compiling.take().is_some() {
            self.end_trial();
        }
        if !self.routed.ever || self.routed.good.is_empty() {
            return;
        }
        let what = self.keepable();
        match self.offload.run(move || store.keep(&what())).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::error!(%error, "cannot save the state to `state_dir` at shutdown"),
            Err(error) => tracing::error!(%error, "cannot save the state to `state_dir` at shutdown"),
        }
    }
}

fn resource_of(principal: &Principal) -> Resource {
    let id = ResourceId { kind: Kind::Key.as_str().to_owned(), name: principal.public_id.to_string() };
    Resource { id: Some(id), body: principal.to_agreed().encode_to_vec().into(), revision: principal.revision }
}

/// `None` for one who was disabled ahead of their resource.
fn resource_of_person(Person { id, record, revision, .. }: &Person) -> Option<Resource> {
    let id = ResourceId { kind: Kind::Person.as_str().to_owned(), name: id.to_string() };
    (*revision != 0).then(|| Resource { id: Some(id), body: record.encode_to_vec().into(), revision: *revision })
}

/// What tells one build from another.
pub(super) const BUILD: &str = match option_env!("TIDEGATE_COMMIT") {
    Some(commit) => commit,
    None => env!("CARGO_PKG_VERSION"),
};
/// Least time between two writes of the file.
const KEEP_EVERY: Duration = Duration::from_secs(10);
/// While global budgets are being spent.
const KEEP_TOTALS_EVERY: Duration = Duration::from_secs(60);
/// Most time between two writes, so that the age of the file says how long the edge was off.
const KEEP_AT_LEAST_EVERY: Duration = Duration::from_secs(10 * 60);

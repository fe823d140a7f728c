//! The replicated state: a pure function of the commands in the log.
//!
//! [`State::apply`] takes no clock, no randomness and does no I/O, so every node that applied the same entries holds the same state, to the
//! byte of its snapshot. Everything inside is a persistent map: a clone costs a dozen reference counts, which is how the state is
//! published after each entry and frozen for a snapshot.

mod apply;
mod audit;
mod changes;
mod cluster;
mod credentials;
mod credits;
mod directory;
mod draft;
mod feature_level;
mod final_records;
mod grants;
mod history;
mod id;
mod issuers;
mod key_values;
mod keys;
mod managers;
mod overrides;
mod owners;
mod people;
mod prices;
mod refresh_tokens;
mod requests;
mod resources;
mod rollouts;
mod sections;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use tidegate_health::mesh::AgreedHealth;
use tidegate_proto::v1::{Change, ClusterRecord, Command, MemberMeta, Reply, Resource};
use tidegate_proto::{Digest, FeatureLevel, Kind};

pub use audit::{AUDIT_KEPT, Audit, BrokenChain, verify as verify_audit};
pub use changes::{Changed, Digests, REMEMBERED_CHANGES};
pub use credits::CreditEntries;
pub(crate) use credits::{invoiced_by, usd};
pub(crate) use directory::{Directory, attributes_of};
pub use feature_level::raise_feature_level;
pub use final_records::{FINAL_RECORDS_KEPT, record_name};
pub use grants::Grants;
pub use history::{History, REVISION_BYTES_KEPT, REVISIONS_KEPT};
pub use id::Id;
pub use keys::KEY_TOMBSTONE_SECONDS;
pub use managers::ManagerChanges;
pub use overrides::{override_name, overrides};
pub use owners::{organisation_in, organisation_of};
pub use prices::{PRICE_CHANGES_KEPT, Prices};
pub use requests::REQUESTS_KEPT;
pub use resources::{BODY_BYTES, ResourceSet};
pub(crate) use rollouts::is_risky;
pub use rollouts::{ROLLOUTS_KEPT, Rollouts};
pub use sections::{FORMAT, SectionError};

use changes::Changes;
use managers::Managers;
use refresh_tokens::RefreshTokens;
use requests::Requests;
use resources::Resources;

/// What a cluster has agreed on.
#[derive(Debug, Clone, Default)]
pub struct State {
    applied: u64,
    term: u64,
    revision: u64,
    leader_time_ms: u64,
    feature_level: FeatureLevel,
    cluster_uid: u64,
    /// Signs final records.
    record_key: Bytes,
    cluster: Arc<ClusterRecord>,
    resources: Resources,
    managers: Managers,
    rollouts: Rollouts,
    history: History,
    prices: Prices,
    audit: Audit,
    requests: Requests,
    members: OrdMap<u64, MemberMeta>,
    changes: Changes,
    health: AgreedHealth,
    grants: Grants,
    credit_entries: CreditEntries,
    refresh_tokens: RefreshTokens,
    directories: directory::Directories,
}

impl State {
    /// Applies one entry of the log. A rejected command leaves everything as it was but [`State::applied`].
    pub fn apply(&mut self, index: u64, term: u64, command: &Command) -> Reply {
        self.applied = index;
        self.term = term;
        apply::apply(self, index, term, command)
    }

    /// Notes an entry that carries no command.
    pub fn skip(&mut self, index: u64, term: u64) {
        self.applied = index;
        self.term = term;
    }

    /// The change that sets these resources to the wanted bodies (`None` removes one). It is rejected when something else has changed first.
    pub fn change_to(&self, wanted: BTreeMap<Id, Option<Bytes>>, immediate: bool) -> Change {
        let mut change = Change { expected_revision: Some(self.revision), immediate, ..Change::default() };
        for (id, body) in wanted {
            match body {
                Some(body) => change.upserts.push(Resource { id: Some((&id).into()), body, revision: 0 }),
                None => change.removes.push((&id).into()),
            }
        }
        change
    }

    /// The resources that a rollout has not brought to every edge yet, with their new bodies; `None` removes one.
    pub fn unsettled(&self) -> BTreeMap<Id, Option<Bytes>> {
        let differing = self.resources.differing().iter();
        differing.map(|id| (id.clone(), self.newest().get(id).map(|resource| resource.body.clone()))).collect()
    }

    /// Index of the newest entry that was applied.
    pub fn applied(&self) -> u64 {
        self.applied
    }

    /// Term of that entry.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// Index of the newest entry that changed a resource: the version of what is declared.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The newest leader's stamp that was applied, Unix milliseconds.
    pub fn leader_time_ms(&self) -> u64 {
        self.leader_time_ms
    }

    /// The newest version of what is declared.
    pub fn newest(&self) -> &ResourceSet {
        self.resources.newest()
    }

    /// What edges have that a running rollout has not reached; the same as [`State::newest`] when none runs.
    pub fn settled(&self) -> &ResourceSet {
        self.resources.settled()
    }

    /// What an edge of this name is to have.
    pub fn for_edge(&self, edge: &str) -> &ResourceSet {
        match self.rollouts.running() {
            Some(rollout) if !Rollouts::reaches(rollout, edge) => self.settled(),
            Some(_) | None => self.newest(),
        }
    }

    /// All resources, the newest, by kind and name.
    pub fn resources(&self) -> impl Iterator<Item = &Arc<Resource>> {
        self.newest().iter().map(|(_, resource)| resource)
    }

    /// One resource, the newest.
    pub fn get(&self, kind: Kind, name: &str) -> Option<&Arc<Resource>> {
        self.newest().get(&Id::new(kind, name))
    }

    /// Whether a request with this id was applied, so that its retry gets the stored response.
    pub fn has_applied(&self, request_id: &str) -> bool {
        !matches!(self.requests.look(request_id, &Bytes::new()), requests::Seen::Never)
    }

    /// Digest of the newest resources.
    pub fn digest(&self) -> Digest {
        self.newest().digest()
    }

    /// Digests of both sides as they were after an entry; `None` when that is no longer remembered.
    pub fn digests_at(&self, index: u64) -> Option<Digests> {
        self.changes.digests_at(index)
    }

    /// Entries after `index` that changed something for edges, oldest first; `None` when they are no longer all remembered, so that only a
    /// snapshot helps.
    pub fn changes_since(&self, index: u64) -> Option<impl Iterator<Item = (u64, &Arc<Changed>)>> {
        self.changes.since(index)
    }

    /// The ids of [`State::changes_since`], each once.
    pub fn changed_ids_since(&self, index: u64) -> Option<BTreeSet<Id>> {
        Some(changes::coalesced(self.changes.since(index)?))
    }

    /// Revisions of what operators declare.
    pub fn history(&self) -> &History {
        &self.history
    }

    /// What endpoints have cost.
    pub fn prices(&self) -> &Prices {
        &self.prices
    }

    /// The audit log.
    pub fn audit(&self) -> &Audit {
        &self.audit
    }

    /// Staged rollouts, running and past.
    pub fn rollouts(&self) -> &Rollouts {
        &self.rollouts
    }

    /// How to reach control nodes, by node id.
    pub fn members_meta(&self) -> &OrdMap<u64, MemberMeta> {
        &self.members
    }

    /// The grants of budgets that span regions.
    pub fn grants(&self) -> &Grants {
        &self.grants
    }

    /// Health as agreed.
    pub fn health(&self) -> &AgreedHealth {
        &self.health
    }
}

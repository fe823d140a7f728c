//! A state change in progress. It tracks what was modified, for the history, the audit log and the change records.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use tidegate_proto::v1::command::Body;
use tidegate_proto::v1::{AuditChange, AuditEntry, Command, FieldManager, Rejected, RejectionCode, Resource, Revision, RevisionChange};
use tidegate_proto::{FeatureLevel, Kind};

use super::changes::{Changed, Digests};
use super::managers::to_wire;
use super::resources::{Reach, body_of};
use super::{Id, ManagerChanges, State, key_values};

/// Changes that one line of the audit log lists.
const AUDIT_CHANGES: usize = 200;

/// The state to be, and what is different in it.
pub(super) struct Draft<'a> {
    pub(super) state: State,
    pub(super) index: u64,
    /// The leader's clock, Unix milliseconds; never behind an earlier one.
    pub(super) now_ms: u64,
    command: &'a Command,
    action: Cow<'a, str>,
    noted: bool,
    before: BTreeMap<Id, Option<Arc<Resource>>>,
    managers_before: ManagerChanges,
    /// Ids that edges have to look up again though the newest side did not change.
    revisited: Vec<Id>,
    /// As `before`, for [`Self::put_unaudited`].
    unaudited: BTreeMap<Id, Option<Arc<Resource>>>,
    kill_streams: bool,
}

impl<'a> Draft<'a> {
    pub(super) fn new(state: &State, index: u64, command: &'a Command, action: &'static str) -> Draft<'a> {
        let mut state = state.clone();
        state.leader_time_ms = state.leader_time_ms.max(command.leader_time_ms);
        Draft {
            index,
            now_ms: state.leader_time_ms,
            state,
            command,
            action: action.into(),
            noted: false,
            before: BTreeMap::new(),
            managers_before: ManagerChanges::new(),
            revisited: Vec::new(),
            unaudited: BTreeMap::new(),
            kill_streams: false,
        }
    }

    pub(super) fn now_seconds(&self) -> u64 {
        self.now_ms / 1000
    }

    pub(super) fn actor(&self) -> &'a str {
        &self.command.actor
    }

    pub(super) fn reason(&self) -> &'a str {
        &self.command.reason
    }

    /// Rejects the command unless the state still has that revision.
    pub(super) fn expect_revision(&self, expected: Option<u64>) -> Result<(), Rejected> {
        let revision = self.state.revision;
        match expected {
            Some(expected) if expected != revision => {
                let message = format!("revision {expected} was expected, the state is at revision {revision}: read it again and retry");
                Err(reject(RejectionCode::Conflict, message))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// The revision that has last changed a resource; 0 when it was never there.
    pub(super) fn revision_of(&self, id: &Id) -> u64 {
        self.state.resources.newest().get(id).map_or(0, |resource| resource.revision)
    }

    /// The body of a resource, the newest.
    pub(super) fn body(&self, id: &Id) -> Option<&Bytes> {
        body_of(self.state.resources.newest().get(id))
    }

    /// Sets a resource or, without a body, removes it. Changes nothing when that is so already.
    pub(super) fn put(&mut self, id: &Id, body: Option<Bytes>, reach: Reach) {
        let newest = self.state.resources.newest().get(id).cloned();
        let everywhere = reach == Reach::Cohort || body_of(self.state.resources.settled().get(id)) == body.as_ref();
        if body_of(newest.as_ref()) == body.as_ref() && everywhere {
            return;
        }
        self.before.entry(id.clone()).or_insert(newest);
        let is_removed = body.is_none();
        self.state.resources.put(id, body, self.index, reach);
        if is_removed {
            self.put_managers(id, &[]);
        }
    }

    /// As [`Self::put`] for every edge, for a change that is nobody's decision. It makes no revision and no line of the audit log.
    pub(super) fn put_unaudited(&mut self, id: &Id, body: Option<Bytes>) {
        if self.body(id) != body.as_ref() {
            self.unaudited.entry(id.clone()).or_insert(self.state.resources.newest().get(id).cloned());
            self.state.resources.put(id, body, self.index, Reach::All);
        }
    }

    /// Replaces the managers of a resource. Call it after the resource is put: one that does not exist has none.
    pub(super) fn put_managers(&mut self, id: &Id, managers: &[FieldManager]) {
        let managers = if self.body(id).is_some() { managers } else { &[] };
        if self.state.managers(id) != managers {
            self.managers_before.entry(id.clone()).or_insert_with(|| self.state.managers(id).to_vec());
            self.state.managers.put(id, managers);
        }
    }

    /// Edges have to look these up again.
    pub(super) fn revisit(&mut self, ids: impl IntoIterator<Item = Id>) {
        self.revisited.extend(ids);
    }

    /// Enters this into the audit log though no resource changes.
    pub(super) fn note(&mut self, action: impl Into<Cow<'a, str>>) {
        self.action = action.into();
        self.noted = true;
    }

    pub(super) fn cut_streams(&mut self) {
        self.kill_streams = true;
    }

    /// Ids that were put so far.
    pub(super) fn touched(&self) -> impl Iterator<Item = &Id> {
        self.before.keys()
    }

    /// What was put so far, audited or not, with the body that it had before.
    pub(super) fn earlier_bodies(&self) -> Vec<(Id, Option<Bytes>)> {
        self.before.iter().chain(&self.unaudited).map(|(id, before)| (id.clone(), body_of(before.as_ref()).cloned())).collect()
    }

    /// Writes what was done to the history, the audit log and the change records. Returns the new state and how many resources changed.
    pub(super) fn finish(self) -> (State, u32) {
        let Draft { mut state, index, now_ms, command, action, noted, before, managers_before, mut revisited, unaudited, kill_streams } =
            self;
        state.managers.follow_rollout(state.resources.differing(), &managers_before);
        // A change of managers alone is a revision too, so edges must report that they have reached it.
        let only_managers: Vec<_> = managers_before.keys().filter(|id| !before.contains_key(id)).cloned().collect();
        revisited.extend_from_slice(&only_managers);
        let changes: Vec<_> = before
            .into_iter()
            .map(|(id, before)| {
                let after = state.resources.newest().get(&id).cloned();
                (id, before, after)
            })
            .collect();
        let is_audited = noted || !changes.is_empty() || !revisited.is_empty();
        let mut ids: Vec<Id> = changes.iter().map(|(id, _, _)| id.clone()).chain(revisited).chain(unaudited.into_keys()).collect();
        ids.sort();
        ids.dedup();
        // People come and go all day, and must not make an operator's plan stale. Replay: 0.6.0 counts them.
        let is_only_about_people = state.feature_level >= FeatureLevel::V8
            && matches!(command.body, Some(Body::RecordSignIn(_) | Body::RecordToken(_) | Body::RecordRefreshes(_)))
            && changes.iter().all(|(id, ..)| id.kind() == Some(Kind::Person));
        if !is_only_about_people && (!changes.is_empty() || !only_managers.is_empty()) {
            state.revision = index;
            for (id, before, after) in changes.iter().filter(|(id, _, _)| id.kind() == Some(Kind::Endpoint)) {
                state.prices.note(id.name(), index, now_ms, body_of(before.as_ref()), body_of(after.as_ref()));
            }
            let declared: Vec<_> = changes
                .iter()
                .filter(|(id, _, _)| is_declared(id))
                .map(|(id, before, after)| RevisionChange {
                    id: Some(id.into()),
                    before: before.as_deref().cloned(),
                    after: after.as_deref().cloned(),
                })
                .collect();
            if !declared.is_empty() || !only_managers.is_empty() {
                let actor = command.actor.clone();
                let reason = command.reason.clone();
                let ownership_before = to_wire(managers_before);
                state.history.push(Revision { index, time_ms: now_ms, actor, reason, changes: declared, ownership_before });
            }
        }
        if is_audited {
            let unchanged = only_managers.iter().map(|id| (id, state.newest().get(id), state.newest().get(id)));
            let all = changes.iter().map(|(id, before, after)| (id, before.as_ref(), after.as_ref())).chain(unchanged);
            let listed = all.take(AUDIT_CHANGES).map(|(id, before, after)| {
                let has_values = state.feature_level >= FeatureLevel::V8 && id.kind() == Some(Kind::Key);
                let values = match (before, after) {
                    (Some(before), Some(after)) if has_values => key_values::of_edit(before, after),
                    _ => None,
                };
                let (old_values, new_values) = values.unwrap_or_default();
                AuditChange { id: Some(id.into()), before: digest(before), after: digest(after), old_values, new_values }
            });
            let listed = listed.collect();
            state.audit.push(AuditEntry {
                index,
                time_ms: now_ms,
                actor: command.actor.clone(),
                reason: command.reason.clone(),
                action: action.into_owned(),
                request_id: command.request_id.clone(),
                changes: listed,
                more: (changes.len() + only_managers.len()).saturating_sub(AUDIT_CHANGES) as u32,
                ..AuditEntry::default()
            });
        }
        if !ids.is_empty() {
            let digests = Digests { newest: state.resources.newest().digest(), settled: state.resources.settled().digest() };
            state.changes.push(index, Changed { ids, digests, kill_streams });
        }
        (state, changes.len() as u32)
    }
}

/// Whether operators declare it in a file: what history keeps and a rollback touches.
pub(super) fn is_declared(id: &Id) -> bool {
    id.kind().is_none_or(Kind::is_configuration)
}

/// A rejection at a revision that the caller fills in.
pub(super) fn reject(code: RejectionCode, message: impl Into<String>) -> Rejected {
    Rejected { code: code.into(), message: message.into(), revision: 0 }
}

fn digest(resource: Option<&Arc<Resource>>) -> Bytes {
    let body = body_of(resource);
    body.map(|body| Bytes::copy_from_slice(&blake3::hash(body).as_bytes()[..16])).unwrap_or_default()
}

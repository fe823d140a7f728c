//! Rejects a write that introduces a restriction which does not do what it says. Stored faults stay, so that an unchanged file still applies.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;
use prost::Message;
use serde::Deserialize;
use tidegate_admin::{AdminError, Result};
use tidegate_proto::v1::Key;
use tidegate_proto::{FeatureLevel, Kind};
use tidegate_spec::fault::{AuditResources, EdgeFacts, Fault, FaultEffect, Findings, introduced};

use super::Admin;
use super::validation::{Changes, in_background, with};
use crate::log::state::{Id, State};

/// The audit of the newest configuration. Creating thousands of keys must not compile it for each.
#[derive(Default)]
pub(super) struct LastAudit {
    audited: Mutex<Option<Audited>>,
    /// See [`Admin::declare_trace_receiver`].
    receiver_region: Mutex<Option<String>>,
}

struct Audited {
    /// Of each resource.
    revisions: Vec<u64>,
    facts: EdgeFacts,
    findings: Arc<Findings>,
}

impl Admin {
    /// Tells a node that shares its process with its only edge where that edge's traces go. Other nodes do not know the files of edges.
    pub fn declare_trace_receiver(&self, region: Option<String>) {
        *self.last_audit.receiver_region.lock() = region;
    }

    /// A name that no longer matches because the change removes a model is not rejected: vendors retire models.
    pub(super) async fn reject_new_faults(&self, state: &Arc<State>, changes: &Changes) -> Result<()> {
        self.reject_faults_in(state, changes, changes.keys().cloned().collect()).await
    }

    /// For a rollback, which brings back what was stored, with its faults.
    pub(super) async fn reject_lockouts(&self, state: &Arc<State>, changes: &Changes) -> Result<()> {
        self.reject_faults_in(state, changes, BTreeSet::new()).await
    }

    /// Rejects every new fault of the `written` resources, and of the others those that block any change.
    async fn reject_faults_in(&self, state: &Arc<State>, changes: &Changes, written: BTreeSet<Id>) -> Result<()> {
        if changes.is_empty() {
            return Ok(());
        }
        let audit = self.parts.audit;
        let last = Arc::clone(&self.last_audit);
        let level = state.feature_level();
        let facts = self.edge_facts(state);
        let state = Arc::clone(state);
        let changes = changes.clone();
        let faults = in_background(move || {
            // A server that changes may have other models.
            let mut lasting = facts.clone();
            lasting.discovered.retain(|server, _| !changes.contains_key(&Id::new(Kind::Provider, server)));
            let Some(after) = audit(&with(state.newest(), &changes), &lasting) else { return Vec::new() };
            let before = last.of(&state, &facts, audit);
            let is_written = |fault: &Fault| fault.problem.resource.as_ref().is_some_and(|id| written.contains(&Id::from(id)));
            let mut faults = introduced(before.as_ref().map_or(&[], |before| &before.faults), after.faults.clone());
            faults.retain(|fault| fault.effect.blocks_any_change() || is_written(fault));
            if faults.is_empty() && changes.keys().any(applies_to_keys) {
                faults = newly_rejected_keys(&state, before.as_deref(), &after);
            }
            faults
        });
        reject(faults.await?, level)
    }

    /// `before` is the key as it is stored.
    pub(super) async fn reject_new_faults_of_key(&self, state: &Arc<State>, before: Option<&Key>, after: &Key) -> Result<()> {
        if after.policy.is_empty() {
            return Ok(());
        }
        let audit = self.parts.audit;
        let last = Arc::clone(&self.last_audit);
        let level = state.feature_level();
        let facts = self.edge_facts(state);
        let state = Arc::clone(state);
        // Faults are compared by the key's name, which an edit may change.
        let before = before.map(|before| Key { name: after.name.clone(), ..before.clone() });
        let after = after.clone();
        let faults = in_background(move || {
            let Some(audit) = last.of(&state, &facts, audit) else { return Vec::new() };
            introduced(&before.map(|before| (audit.of_key)(&before)).unwrap_or_default(), (audit.of_key)(&after))
        });
        reject(faults.await?, level)
    }

    fn edge_facts(&self, state: &State) -> EdgeFacts {
        let mut facts = EdgeFacts { receiver_region: self.last_audit.receiver_region.lock().clone(), ..EdgeFacts::default() };
        for resource in self.discovered().resources(state) {
            // The others are models, which have neither field.
            if let Ok(DiscoveredEndpoint { provider, model }) = serde_json::from_slice(&resource.body) {
                facts.discovered.entry(provider).or_default().push(model);
            }
        }
        facts
    }
}

#[derive(Deserialize)]
struct DiscoveredEndpoint {
    provider: String,
    model: String,
}

impl LastAudit {
    fn of(&self, state: &State, facts: &EdgeFacts, audit: AuditResources) -> Option<Arc<Findings>> {
        let kinds = Kind::ALL.into_iter().filter(|kind| !kind.is_client());
        let resources = || kinds.clone().flat_map(|kind| state.newest().of_kind(kind)).map(|(_, resource)| resource);
        let revisions: Vec<u64> = resources().map(|resource| resource.revision).collect();
        let mut last = self.audited.lock();
        if last.as_ref().is_none_or(|last| last.revisions != revisions || last.facts != *facts) {
            let resources: Vec<_> = resources().map(|resource| resource.as_ref().clone()).collect();
            *last = audit(&resources, facts).map(|findings| Audited { revisions, facts: facts.clone(), findings: Arc::new(findings) });
        }
        last.as_ref().map(|last| Arc::clone(&last.findings))
    }
}

/// Whether the account of a key is put together from this resource.
fn applies_to_keys(id: &Id) -> bool {
    matches!(id.kind(), Some(Kind::Guardrail | Kind::Provider | Kind::Organisation | Kind::Workspace | Kind::Defaults))
}

/// Of keys with the same policy and owner, only the first is named.
fn newly_rejected_keys(state: &State, before: Option<&Findings>, after: &Findings) -> Vec<Fault> {
    let mut seen = HashSet::new();
    let mut faults = Vec::new();
    for (_, resource) in state.newest().of_kind(Kind::Key) {
        let Ok(key) = Key::decode(resource.body.clone()) else { continue };
        if key.policy.is_empty() || !seen.insert((key.policy.clone(), key.organisation.clone(), key.workspace.clone())) {
            continue;
        }
        let mut found = (after.of_key)(&key);
        found.retain(|fault| fault.effect.blocks_any_change());
        if !found.is_empty() {
            faults.extend(introduced(&before.map(|before| (before.of_key)(&key)).unwrap_or_default(), found));
        }
        if faults.len() >= MOST_KEYS {
            break;
        }
    }
    for fault in &mut faults {
        if fault.effect == FaultEffect::RejectsKeys {
            fault.problem.help.push("this API key would stop working: edit or revoke it first".to_owned());
        }
    }
    faults
}

fn reject(mut faults: Vec<Fault>, level: FeatureLevel) -> Result<()> {
    if level >= FeatureLevel::V8 {
        faults.retain(|fault| !matches!(fault.effect, FaultEffect::NeedsLevel8 | FaultEffect::MayBeDiscovered));
    }
    if faults.is_empty() { Ok(()) } else { Err(AdminError::invalid(faults.into_iter().map(|fault| fault.problem).collect())) }
}

/// As many as one error names.
const MOST_KEYS: usize = 20;

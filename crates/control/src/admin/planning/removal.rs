//! What a change removes: by name, by a prune, and the catalog's entries that lose their provider.

use std::collections::BTreeSet;

use tidegate_proto::Kind;

use super::{Planner, parse, reference};
use crate::log::ownership::{CATALOG, Conflict, FILE, ROOT, describe, holds};
use crate::log::state::Id;

impl Planner<'_> {
    /// Naming a resource is enough to remove it, unless another file manages it.
    pub(super) fn remove_named(&mut self) {
        for id in &self.intent.removes {
            let files = self.others(id).filter(|other| other.declarative);
            let conflicts: Vec<_> = files.map(|file| (id.clone(), Conflict { field: ROOT.to_owned(), manager: describe(file) })).collect();
            self.plan.conflicts.extend(conflicts);
            self.remove(id);
        }
    }

    /// Removes what only the writer's source has written and no longer wants.
    pub(super) fn prune(&mut self) {
        let intent = self.intent;
        let state = self.state;
        let stored = Kind::ALL.into_iter().filter(|kind| kind.is_configuration()).flat_map(|kind| state.newest().of_kind(kind));
        let is_named = |id: &Id| intent.upserts.contains_key(id) || intent.removes.contains(id);
        let unwanted: Vec<&Id> = stored.map(|(id, _)| id).filter(|id| !is_named(id) && !self.supplied.contains(id)).collect();
        let (from_catalog, own): (Vec<&Id>, Vec<&Id>) = unwanted.into_iter().partition(|id| self.is_from_catalog(id));
        own.into_iter().for_each(|id| self.prune_one(id));
        self.keep_references(Kind::Endpoint, Kind::Provider);
        for id in from_catalog.into_iter().filter(|id| id.kind() == Some(Kind::Endpoint)) {
            let provider = self.body(id).and_then(|body| reference(&parse(body), Kind::Provider));
            if provider.is_some_and(|provider| intent.upserts.contains_key(&provider) && !self.others(&provider).any(holds)) {
                self.prune_unless_edited(id);
            }
        }
        self.plan.kept_for_keys = state.keep_used_owners(&mut self.plan.changes, is_named);
        self.keep_references(Kind::Workspace, Kind::Organisation);
    }

    /// Removes the catalog's endpoints of removed providers, and then its models that have lost their last endpoint.
    pub(super) fn remove_unused_catalog_entries(&mut self) {
        if !self.intent.prune && self.plan.changes.values().all(Option::is_some) {
            return;
        }
        let providers = self.removed(Kind::Provider);
        // Data from before 0.3.0 does not record where an entry came from.
        let named = providers.iter().filter(|provider| self.intent.removes.contains(provider));
        let likely: BTreeSet<Id> = named.flat_map(|provider| self.catalog_entries_of(provider).into_keys()).collect();
        let is_supplied = |planner: &Self, id: &Id| planner.is_from_catalog(id) || (planner.managers(id).is_empty() && likely.contains(id));
        for (id, body) in if providers.is_empty() { Vec::new() } else { self.all(Kind::Endpoint) } {
            if is_supplied(self, &id) && reference(&parse(&body), Kind::Provider).is_some_and(|provider| providers.contains(&provider)) {
                self.remove(&id);
            }
        }
        self.keep_references(Kind::Endpoint, Kind::Model);
        let model_of = |body: &[u8]| reference(&parse(body), Kind::Model);
        let served: BTreeSet<Id> = self.all(Kind::Endpoint).iter().filter_map(|(_, body)| model_of(body)).collect();
        let left: BTreeSet<Id> = self.removed(Kind::Endpoint).iter().filter_map(|id| model_of(self.stored(id)?)).collect();
        for (id, _) in self.all(Kind::Model) {
            let is_unused = !served.contains(&id) && !self.supplied.contains(&id) && (self.intent.prune || left.contains(&id));
            if is_unused && is_supplied(self, &id) {
                self.prune_unless_edited(&id);
            }
        }
    }

    fn prune_one(&mut self, id: &Id) {
        let writer = &self.intent.writer;
        let managers = self.state.managers(id);
        if !managers.iter().any(|manager| writer.has_written(manager)) {
            // The user may expect it to go: its file may have been moved, or be meant as the whole configuration.
            if writer.name == FILE || managers.iter().any(|manager| manager.name == writer.name) {
                let reason = self.reason_to_keep(id).unwrap_or_else(|| "no manager is recorded for it".to_owned());
                self.plan.not_pruned.insert(id.clone(), reason);
            }
            return;
        }
        // Without the writer's fields, a resource that nobody else has declared could be incomplete.
        let can_stand_alone = self.others(id).any(holds) || id.kind().is_some_and(Kind::is_singleton);
        self.prune_unless_edited(id);
        if can_stand_alone && let Some(stored) = self.managed(id) {
            if id.kind() == Some(Kind::Preset) {
                self.plan.managers.insert(id.clone(), self.others(id).cloned().collect());
            } else {
                self.put(id, writer.release(&stored));
            }
        }
    }

    fn prune_unless_edited(&mut self, id: &Id) {
        match self.reason_to_keep(id) {
            Some(reason) if self.intent.prune => drop(self.plan.not_pruned.insert(id.clone(), reason)),
            Some(_) => {}
            None => self.remove(id),
        }
    }

    /// Names a manager besides the writer's source and the catalog.
    fn reason_to_keep(&self, id: &Id) -> Option<String> {
        let others = self.managers(id).iter().filter(|manager| manager.name != CATALOG && !self.intent.writer.has_written(manager));
        others.max_by_key(|other| holds(other)).map(|other| match other.fields.first() {
            Some(field) if !holds(other) => format!("{} manages `{field}`", describe(other)),
            Some(_) | None => format!("{} manages it", describe(other)),
        })
    }

    /// Leaves what would be pruned although another manager's resource of the kind `from` refers to it.
    fn keep_references(&mut self, from: Kind, to: Kind) {
        let mut pruned = self.removed(to);
        pruned.retain(|id| !self.intent.removes.contains(id));
        for (id, body) in if pruned.is_empty() { Vec::new() } else { self.all(from) } {
            // The catalog's endpoints follow their provider.
            if self.intent.upserts.contains_key(&id) || (to == Kind::Provider && self.is_from_catalog(&id)) {
                continue;
            }
            if let Some(needed) = reference(&parse(&body), to).and_then(|needed| pruned.take(&needed)) {
                self.plan.changes.remove(&needed);
                self.plan.not_pruned.insert(needed, format!("{id} needs it"));
            }
        }
    }

    fn removed(&self, kind: Kind) -> BTreeSet<Id> {
        self.plan.changes.iter().filter(|(id, body)| body.is_none() && id.kind() == Some(kind)).map(|(id, _)| id.clone()).collect()
    }
}

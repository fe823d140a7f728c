//! Turns what a client asks for into the resources and managers that change. Pure.
//!
//! `crate::log::ownership` merges one resource. This module decides about the set: what the catalog adds (`catalog`), and what a removal or a prune
//! takes along or must leave (`removal`). It does not validate.

mod catalog;
mod removal;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde_json::Value;
use tidegate_proto::Kind;
use tidegate_proto::v1::FieldManager;
use tidegate_spec::resource::drop_retired;

pub(super) use catalog::{CatalogUse, not_newer_than};

use super::validation::Changes;
use crate::log::ownership::{CATALOG, Conflict, Managed, Writer, holds};
use crate::log::state::{Id, ManagerChanges, State};

/// What a client asks for.
pub(super) struct Intent {
    pub(super) writer: Writer,
    pub(super) upserts: BTreeMap<Id, Value>,
    /// Models and endpoints that the client has taken from its own catalog.
    pub(super) from_catalog: BTreeMap<Id, Value>,
    /// Whether this node adds its catalog's entries for the providers among the upserts.
    pub(super) catalog: CatalogUse,
    /// Providers whose entries from the catalog are brought up to this node's. None of those entries is removed.
    pub(super) refreshed: BTreeSet<Id>,
    pub(super) removes: BTreeSet<Id>,
    /// Also removes the writer's resources that are not among the upserts.
    pub(super) prune: bool,
}

/// What an intent does to a state.
#[derive(Default)]
pub(super) struct Plan {
    pub(super) changes: Changes,
    /// Only those that differ from the present ones.
    pub(super) managers: ManagerChanges,
    /// The plan takes these fields from their managers.
    pub(super) conflicts: Vec<(Id, Conflict)>,
    /// Organisations and workspaces that a prune leaves because keys belong to them, with the number of these keys.
    pub(super) kept_for_keys: BTreeMap<Id, usize>,
    /// What else a prune leaves, and why.
    pub(super) not_pruned: BTreeMap<Id, String>,
}

pub(super) fn plan(state: &State, intent: &Intent) -> Plan {
    let mut planner = Planner { state, intent, plan: Plan::default(), supplied: BTreeSet::new() };
    for (id, spec) in &intent.upserts {
        planner.write(id, &intent.writer, planner.managed(id), spec);
    }
    planner.add_catalog();
    planner.remove_named();
    if intent.prune {
        planner.prune();
    }
    planner.remove_unused_catalog_entries();
    planner.finish()
}

/// A state with the changes that are planned so far.
struct Planner<'a> {
    state: &'a State,
    intent: &'a Intent,
    plan: Plan,
    /// The entries that a catalog supplies in this change.
    supplied: BTreeSet<Id>,
}

impl Planner<'_> {
    fn write(&mut self, id: &Id, writer: &Writer, stored: Option<Managed>, wanted: &Value) {
        // A preset is one field, because the order within it is part of what a model reads.
        let as_text = |spec: &Value| Value::from(spec.to_string());
        let (managed, conflicts) = if id.kind() == Some(Kind::Preset) {
            let stored = stored.map(|stored| Managed { spec: as_text(&stored.spec), ..stored });
            let (managed, conflicts) = writer.write(stored.as_ref(), &as_text(wanted));
            (Managed { spec: wanted.clone(), ..managed }, conflicts)
        } else {
            writer.write(stored.as_ref(), wanted)
        };
        self.plan.conflicts.extend(conflicts.into_iter().map(|conflict| (id.clone(), conflict)));
        self.put(id, managed);
    }

    fn put(&mut self, id: &Id, Managed { spec, managers }: Managed) {
        let spec = if id.kind() == Some(Kind::Preset) { spec } else { canonical(spec) };
        let mut body = Bytes::from(spec.to_string());
        // A file writes as text the fractions that a program has stored as numbers. That is no change.
        let stored = self.stored(id).filter(|stored| **stored != body && id.kind() != Some(Kind::Preset));
        if let Some(stored) = stored.filter(|stored| with_exact_fractions(spec_of(id, stored)) == spec) {
            body = stored.clone();
        }
        self.plan.changes.insert(id.clone(), Some(body));
        self.plan.managers.insert(id.clone(), managers);
    }

    fn remove(&mut self, id: &Id) {
        self.plan.changes.insert(id.clone(), None);
        self.plan.managers.remove(id);
    }

    fn finish(self) -> Plan {
        let Planner { state, mut plan, .. } = self;
        plan.changes.retain(|id, body| state.newest().get(id).map(|resource| &resource.body) != body.as_ref());
        plan.managers.retain(|id, managers| state.managers(id) != managers.as_slice());
        plan
    }

    /// The body before this change.
    fn stored(&self, id: &Id) -> Option<&Bytes> {
        self.state.newest().get(id).map(|resource| &resource.body)
    }

    fn body(&self, id: &Id) -> Option<&Bytes> {
        self.plan.changes.get(id).map_or_else(|| self.stored(id), Option::as_ref)
    }

    fn managers(&self, id: &Id) -> &[FieldManager] {
        self.plan.managers.get(id).map_or_else(|| self.state.managers(id), Vec::as_slice)
    }

    fn managed(&self, id: &Id) -> Option<Managed> {
        Some(Managed { spec: spec_of(id, self.body(id)?), managers: self.managers(id).to_vec() })
    }

    fn is_from_catalog(&self, id: &Id) -> bool {
        self.managers(id).iter().any(|manager| manager.name == CATALOG && holds(manager))
    }

    /// The managers besides the writer and the catalog.
    fn others(&self, id: &Id) -> impl Iterator<Item = &FieldManager> {
        self.managers(id).iter().filter(|manager| manager.name != self.intent.writer.name && manager.name != CATALOG)
    }

    /// The resources of a kind that exist after the planned changes.
    fn all(&self, kind: Kind) -> Vec<(Id, Bytes)> {
        let stored = self.state.newest().of_kind(kind).map(|(id, _)| id).filter(|id| !self.plan.changes.contains_key(id));
        let changed = self.plan.changes.keys().filter(|id| id.kind() == Some(kind));
        stored.chain(changed).filter_map(|id| Some((id.clone(), self.body(id)?.clone()))).collect()
    }
}

/// A stored body without its retired settings, so that they cause neither a change nor a conflict. The next real change removes them.
fn spec_of(id: &Id, body: &[u8]) -> Value {
    let mut spec = parse(body);
    drop_retired(id.kind(), &mut spec);
    spec
}

fn parse(body: &[u8]) -> Value {
    serde_json::from_slice(body).unwrap_or_default()
}

/// The resource that a field of a spec names. The field is called like the kind.
fn reference(spec: &Value, kind: Kind) -> Option<Id> {
    match &spec[kind.as_str()] {
        Value::String(name) => Some(Id::new(kind, name)),
        // A plain `7` in a file.
        Value::Number(name) => Some(Id::new(kind, &name.to_string())),
        _ => None,
    }
}

/// JSON with sorted keys, so that the same thing always has the same bytes.
pub(super) fn canonical(mut value: Value) -> Value {
    value.sort_all_objects();
    value
}

/// JSON with each fraction as text, which is how a file's are stored.
pub(super) fn with_exact_fractions(value: Value) -> Value {
    match value {
        Value::Number(number) if number.is_f64() => number.as_f64().unwrap_or_default().to_string().into(),
        Value::Object(fields) => fields.into_iter().map(|(key, value)| (key, with_exact_fractions(value))).collect(),
        Value::Array(items) => items.into_iter().map(with_exact_fractions).collect(),
        other => other,
    }
}

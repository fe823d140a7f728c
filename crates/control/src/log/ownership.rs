//! Field ownership, modeled on server-side apply in Kubernetes: merges one write into one resource. Pure.
//!
//! Every writer has a manager name, and manages the fields that it has set. Managers that set the same value share the field. A write that would
//! change another manager's field has a [`Conflict`]. This module knows only JSON; `admin::planning` applies it to a whole change.

mod fields;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, HashMap};

use serde_json::Value;
use tidegate_proto::v1::FieldManager;

pub use fields::ROOT;
use fields::{Child, Fields, children, is_same_node};

/// The manager of `tidegate apply` and the Helm chart, unless they name another.
pub const FILE: &str = "file";
/// The manager of the file of `tidegate serve`.
pub const SERVE: &str = "serve";
/// The manager of `PUT` and `DELETE`, unless the request names another.
pub const API: &str = "api";
/// The manager of models and endpoints from the catalog. It gives way to every other manager.
pub const CATALOG: &str = "catalog";

/// Who writes, and how.
#[derive(Debug, Clone)]
pub struct Writer {
    /// The manager's name.
    pub name: String,
    /// A file's path or a Helm release. It tells apart the files that share a default manager.
    pub source: String,
    /// What the written spec means.
    pub mode: Mode,
}

/// What a written spec means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// It has all fields that this manager wants. Those of other managers stay.
    Apply,
    /// It is the whole resource. The writer manages the fields that differ from the stored ones.
    Update,
    /// Like `Apply`, but other managers' values win, so there is no conflict.
    Fill,
}

/// A resource and its managers.
#[derive(Debug, Clone, PartialEq)]
pub struct Managed {
    /// Its content.
    pub spec: Value,
    /// Sorted by name.
    pub managers: Vec<FieldManager>,
}

/// A field of another manager that a write changes or removes. Forcing the write means ignoring its conflicts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    /// The field's path.
    pub field: String,
    /// Its manager, as [`describe`] names it.
    pub manager: String,
}

impl Writer {
    /// The writer of catalog entries.
    pub fn catalog() -> Writer {
        Writer { name: CATALOG.to_owned(), source: String::new(), mode: Mode::Fill }
    }

    /// The resource after writing `wanted`, and the fields that this takes from other managers.
    pub fn write(&self, stored: Option<&Managed>, wanted: &Value) -> (Managed, Vec<Conflict>) {
        let Some(stored) = stored.filter(|stored| self.mode == Mode::Update || self.others(&stored.managers).next().is_some()) else {
            return (self.replace(wanted), Vec::new());
        };
        let before = Fields::of(&stored.spec);
        let spec = match self.mode {
            Mode::Update => wanted.clone(),
            Mode::Apply | Mode::Fill => self.merge(stored, &before, wanted),
        };
        let after = Fields::of(&spec);
        let is_unchanged = |path: &str| before.get(path).zip(after.get(path)).is_some_and(|(old, new)| is_same_node(path, old, new));
        let previous = stored.managers.iter().find(|manager| manager.name == self.name);
        let own: BTreeSet<&str> = match self.mode {
            Mode::Update => {
                let kept = previous.into_iter().flat_map(|previous| before.of_manager(previous)).filter(|path| is_unchanged(path));
                after.paths().filter(|path| !is_unchanged(path)).chain(kept).collect()
            }
            Mode::Apply | Mode::Fill => {
                let wanted = Fields::of(wanted);
                after
                    .iter()
                    .filter(|(path, new)| wanted.get(path).is_some_and(|one| is_same_node(path, one, new)))
                    .map(|one| one.0)
                    .collect()
            }
        };
        let record = match previous {
            // An update in a file's name does not end the file's protection.
            Some(previous) if self.mode == Mode::Update && previous.declarative => previous.clone(),
            Some(_) | None => self.record(),
        };
        let mut managers = Vec::from_iter(with_fields(record, own, &after));
        let mut conflicts = Vec::new();
        for other in self.others(&stored.managers) {
            let (kept, lost): (BTreeSet<&str>, BTreeSet<&str>) = before.of_manager(other).partition(|path| is_unchanged(path));
            if self.respects(other) {
                let lost = fields::outermost(&lost).into_iter();
                conflicts.extend(lost.map(|field| Conflict { field: field.to_owned(), manager: describe(other) }));
            }
            managers.extend(with_fields(other.clone(), kept, &after));
        }
        managers.sort_by(|a, b| a.name.cmp(&b.name));
        (Managed { spec, managers }, conflicts)
    }

    /// The resource without this manager and its fields.
    pub fn release(&self, stored: &Managed) -> Managed {
        let before = Fields::of(&stored.spec);
        let spec = self.merge(stored, &before, &Value::Object(serde_json::Map::new()));
        let after = Fields::of(&spec);
        let remaining = |other: &FieldManager| {
            with_fields(other.clone(), before.of_manager(other).filter(|path| after.get(path).is_some()).collect(), &after)
        };
        let managers = self.others(&stored.managers).filter_map(remaining).collect();
        Managed { spec, managers }
    }

    /// The resource as this writer's alone.
    pub fn replace(&self, wanted: &Value) -> Managed {
        Managed { spec: wanted.clone(), managers: vec![FieldManager { all_fields: true, ..self.record() }] }
    }

    /// Whether this writer's source has written a manager's fields, so that it may prune them. Any file may have a default manager's name, but
    /// a name that somebody has chosen stands for one source, wherever that is applied from.
    pub fn has_written(&self, manager: &FieldManager) -> bool {
        let is_shared = self.name == FILE || self.name == SERVE;
        manager.name == self.name && (!is_shared || manager.source == self.source)
    }

    /// Whether taking a field from this manager is a conflict. Among updates the last one wins, as it has read what it replaces.
    pub fn respects(&self, other: &FieldManager) -> bool {
        other.name != self.name && other.name != CATALOG && (self.mode != Mode::Update || other.declarative)
    }

    fn record(&self) -> FieldManager {
        FieldManager {
            name: self.name.clone(),
            source: self.source.clone(),
            declarative: self.mode == Mode::Apply,
            ..FieldManager::default()
        }
    }

    /// The managers whose fields survive. A file's own entry replaces the catalog's as a whole.
    fn others<'m>(&self, managers: &'m [FieldManager]) -> impl Iterator<Item = &'m FieldManager> {
        managers.iter().filter(|manager| manager.name != self.name && (self.mode != Mode::Apply || manager.name != CATALOG))
    }

    fn merge(&self, stored: &Managed, before: &Fields<'_>, wanted: &Value) -> Value {
        let mut kept: BTreeSet<&str> = self.others(&stored.managers).flat_map(|other| before.of_manager(other)).collect();
        // Fields without a manager belong to whoever has the resource. If nobody has, the last applied file decides about them.
        if kept.contains(ROOT) {
            let managed: BTreeSet<&str> = stored.managers.iter().flat_map(|manager| before.of_manager(manager)).collect();
            kept.extend(before.iter().filter(|(path, value)| !managed.contains(path) && children(path, value).is_none()).map(|one| one.0));
        }
        Merge { kept, gives_way: self.mode == Mode::Fill }.both(ROOT, &stored.spec, wanted)
    }
}

/// Whether a manager created or declared the resource, rather than only setting fields of it.
pub fn holds(manager: &FieldManager) -> bool {
    manages(manager, ROOT)
}

/// Whether a manager has the field at this path.
pub fn manages(manager: &FieldManager, path: &str) -> bool {
    manager.all_fields || manager.fields.iter().any(|field| field == path)
}

/// Spells out the fields of a manager that has all of `spec`, so that a field which is added afterwards is not among them.
pub fn list_fields(manager: &mut FieldManager, spec: &Value) {
    manager.fields = Fields::of(spec).of_manager(manager).map(str::to_owned).collect();
    manager.all_fields = false;
}

/// Such as `` `file` (mesh.yaml) ``.
pub fn describe(manager: &FieldManager) -> String {
    if manager.source.is_empty() { format!("`{}`", manager.name) } else { format!("`{}` ({})", manager.name, manager.source) }
}

/// `None` for a manager without fields.
fn with_fields(manager: FieldManager, fields: BTreeSet<&str>, all: &Fields<'_>) -> Option<FieldManager> {
    let all_fields = fields.len() == all.len();
    let listed = if all_fields { Vec::new() } else { fields.iter().map(|path| (*path).to_owned()).collect() };
    (!fields.is_empty()).then_some(FieldManager { all_fields, fields: listed, ..manager })
}

/// Merges a wanted spec into a stored one. The depth of the recursion is bounded by that of field paths.
struct Merge<'a> {
    /// Stored fields that stay although they are not wanted.
    kept: BTreeSet<&'a str>,
    /// They also stay where another value is wanted.
    gives_way: bool,
}

impl Merge<'_> {
    fn both(&self, path: &str, stored: &Value, wanted: &Value) -> Value {
        let (Some(old), Some(new), true) = (children(path, stored), children(path, wanted), is_same_node(path, stored, wanted)) else {
            let stays = self.gives_way && self.remainder(path, stored).is_some();
            return if stays { stored } else { wanted }.clone();
        };
        let stored_at: HashMap<&str, usize> = old.iter().enumerate().map(|(at, child)| (child.path.as_str(), at)).collect();
        let mut merged = Vec::new();
        let mut used = BTreeSet::new();
        for Child { path, key, value } in &new {
            let at = stored_at.get(path.as_str()).copied();
            used.extend(at);
            merged.push((at, *key, at.map_or_else(|| (*value).clone(), |at| self.both(path, old[at].value, value))));
        }
        let is_in_order = merged.iter().map(|(at, ..)| at.unwrap_or(usize::MAX)).is_sorted();
        let unwanted = old.iter().enumerate().filter(|(at, _)| !used.contains(at));
        merged.extend(unwanted.filter_map(|(at, child)| Some((Some(at), child.key, self.remainder(&child.path, child.value)?))));
        // Otherwise two managers of one list would reorder it in turn.
        if is_in_order {
            merged.sort_by_key(|(at, ..)| at.unwrap_or(usize::MAX));
        }
        if merged.is_empty() { wanted.clone() } else { fields::assemble(merged.into_iter().map(|(_, key, value)| (key, value)), wanted) }
    }

    /// What stays of a stored value that is not wanted.
    fn remainder(&self, path: &str, stored: &Value) -> Option<Value> {
        let Some(children) = children(path, stored) else { return self.kept.contains(path).then(|| stored.clone()) };
        let left: Vec<_> = children.iter().filter_map(|child| Some((child.key, self.remainder(&child.path, child.value)?))).collect();
        (!left.is_empty() || self.kept.contains(path)).then(|| fields::assemble(left.into_iter(), stored))
    }
}

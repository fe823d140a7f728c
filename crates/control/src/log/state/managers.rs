//! The managers of each resource, as they are stored. [`crate::log::ownership`] decides who manages what; edges never see it.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use tidegate_proto::v1::{FieldManager, Ownership, OwnershipSection};

use super::{Id, State};

/// New managers by resource. An empty list leaves a resource without an owner.
pub type ManagerChanges = BTreeMap<Id, Vec<FieldManager>>;

#[derive(Debug, Clone, Default)]
pub(super) struct Managers {
    /// Only resources that have a manager.
    newest: OrdMap<Id, Arc<[FieldManager]>>,
    /// The previous managers of resources in the running rollout, where it changed them.
    settled: OrdMap<Id, Arc<[FieldManager]>>,
}

impl State {
    /// Empty for a resource that was last written before managers were stored.
    pub fn managers(&self, id: &Id) -> &[FieldManager] {
        self.managers.newest.get(id).map_or(&[], |managers| managers)
    }

    /// The `ownership` of a change: those of `wanted` that differ from the present managers.
    pub fn ownership_of(&self, mut wanted: ManagerChanges) -> Vec<Ownership> {
        wanted.retain(|id, managers| self.managers(id) != managers.as_slice());
        to_wire(wanted)
    }
}

impl Managers {
    pub(super) fn put(&mut self, id: &Id, managers: &[FieldManager]) {
        if managers.is_empty() {
            self.newest.remove(id);
        } else {
            self.newest.insert(id.clone(), managers.into());
        }
    }

    /// Remembers the previous managers of the resources that are `staged` now, and forgets those of all others.
    pub(super) fn follow_rollout(&mut self, staged: &OrdSet<Id>, before: &ManagerChanges) {
        let left: Vec<Id> = self.settled.keys().filter(|id| !staged.contains(*id)).cloned().collect();
        for id in &left {
            self.settled.remove(id);
        }
        for (id, managers) in before.iter().filter(|(id, _)| staged.contains(*id)) {
            self.settled.entry(id.clone()).or_insert_with(|| managers.as_slice().into());
        }
    }

    /// What reverting the running rollout restores.
    pub(super) fn before_rollout(&self) -> ManagerChanges {
        copy(&self.settled).collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.newest.is_empty() && self.settled.is_empty()
    }

    pub(super) fn to_section(&self) -> OwnershipSection {
        OwnershipSection { newest: to_wire(copy(&self.newest)), settled: to_wire(copy(&self.settled)) }
    }

    pub(super) fn from_section(OwnershipSection { newest, settled }: OwnershipSection) -> Managers {
        let entry = |one: Ownership| Some((Id::from(&one.id?), Arc::<[FieldManager]>::from(one.managers)));
        Managers { newest: newest.into_iter().filter_map(entry).collect(), settled: settled.into_iter().filter_map(entry).collect() }
    }
}

pub(super) fn to_wire(managers: impl IntoIterator<Item = (Id, Vec<FieldManager>)>) -> Vec<Ownership> {
    managers.into_iter().map(|(id, managers)| Ownership { id: Some((&id).into()), managers }).collect()
}

fn copy(map: &OrdMap<Id, Arc<[FieldManager]>>) -> impl Iterator<Item = (Id, Vec<FieldManager>)> {
    map.iter().map(|(id, managers)| (id.clone(), managers.to_vec()))
}

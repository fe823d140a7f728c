//! Organizations and workspaces, which own API keys and pay for them.
//!
//! They reach every edge at once, because keys that every edge has refer to them. So a staged rollout does not hold them back, and taking a rollout
//! back has to restore them as well. An owner that keys belong to is not removed as a side effect of a prune or a rollback.
//! Removing one by name revokes its keys, or else they would work again for the next owner of that name.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use bytes::Bytes;
use prost::Message;
use serde::Deserialize;
use tidegate_proto::v1::{Change, Key, Resource, Rollout, RolloutStage};
use tidegate_proto::{FeatureLevel, Kind};

use super::draft::Draft;
use super::resources::{Reach, body_of};
use super::{Id, State};

impl State {
    /// Takes removals of owners that keys belong to out of the changes, unless they are named. Returns them with the number of their keys.
    pub fn keep_used_owners(&self, changes: &mut BTreeMap<Id, Option<Bytes>>, named: impl Fn(&Id) -> bool) -> BTreeMap<Id, usize> {
        let mut keys = self.keys_of_removed_owners(changes);
        keys.retain(|id, _| !named(id));
        changes.retain(|id, _| !keys.contains_key(id));
        keys
    }

    /// Owners that changes remove although keys belong to them, with the number of their keys.
    pub fn keys_of_removed_owners(&self, changes: &BTreeMap<Id, Option<Bytes>>) -> BTreeMap<Id, usize> {
        let going = changes.iter().filter(|(id, body)| body.is_none() && is_owner(id));
        let mut keys: BTreeMap<Id, usize> = going.map(|(id, _)| (id.clone(), 0)).collect();
        if keys.is_empty() {
            return keys;
        }
        let organisations = self.organisations_of_workspaces();
        for (_, resource) in self.newest().of_kind(Kind::Key) {
            let Ok(key) = Key::decode(resource.body.clone()) else { continue };
            let organisation = organisation_of(&organisations, &key);
            for owner in [Id::new(Kind::Organisation, organisation), Id::new(Kind::Workspace, &key.workspace)] {
                if let Some(keys) = keys.get_mut(&owner) {
                    *keys += 1;
                }
            }
        }
        keys.retain(|_, keys| *keys > 0);
        keys
    }

    /// The change that undoes what a rollout did to owners; `None` when there is nothing to undo. Make it before the rollout is taken back. Owners
    /// that were changed since, or that keys belong to now, stay as they are. So do credits.
    pub fn owners_before(&self, rollout: &Rollout) -> Option<Change> {
        // For each owner how the rollout has left it, and how it was before.
        let mut touched: BTreeMap<Id, (Option<Bytes>, Option<Bytes>)> = BTreeMap::new();
        let mut revision = rollout.revision;
        loop {
            for change in self.history().get(revision).into_iter().flat_map(|revision| &revision.changes) {
                let Some(id) = change.id.as_ref().map(Id::from).filter(is_owner) else { continue };
                let body = |resource: &Option<Resource>| resource.as_ref().map(|resource| resource.body.clone());
                let before = body(&change.before);
                let after = body(&change.after);
                match touched.get_mut(&id) {
                    None => drop(touched.insert(id, (after, before))),
                    Some((_, later)) if *later == after => *later = before,
                    // Another change came between the two.
                    Some(_) => {}
                }
            }
            // An earlier rollout that this one took over before it was done is taken back with it.
            let taken_over = |earlier: &Rollout| earlier.stage() == RolloutStage::Superseded && earlier.stage_index == revision;
            match self.rollouts().iter().rev().find(|earlier| taken_over(earlier)) {
                Some(earlier) => revision = earlier.revision,
                None => break,
            }
        }
        let as_left = |id: &Id, left: &Option<Bytes>| body_of(self.newest().get(id)) == left.as_ref();
        let mut back: BTreeMap<Id, Option<Bytes>> = touched
            .into_iter()
            .filter(|(id, (left, before))| left != before && as_left(id, left))
            .map(|(id, (_, before))| (id, before))
            .collect();
        self.keep_used_owners(&mut back, |_| false);
        self.keep_workspaces_owned(&mut back);
        let mut managers = self.history().managers_at(revision.saturating_sub(1));
        self.keep_credits(&mut back, &mut managers);
        managers.retain(|id, _| back.contains_key(id));
        (!back.is_empty()).then(|| Change { ownership: self.ownership_of(managers), ..self.change_to(back, true) })
    }

    /// Leaves out changes that would leave a workspace without its organisation.
    fn keep_workspaces_owned(&self, back: &mut BTreeMap<Id, Option<Bytes>>) {
        let stay = self.newest().of_kind(Kind::Workspace).filter(|(id, _)| !back.contains_key(id));
        let stay = stay.filter_map(|(_, resource)| organisation_in(&resource.body));
        let come = back.iter().filter(|(id, _)| id.kind() == Some(Kind::Workspace)).filter_map(|(_, body)| organisation_in(body.as_ref()?));
        let needed: BTreeSet<Id> = stay.chain(come).map(|name| Id::new(Kind::Organisation, &name)).collect();
        back.retain(|id, body| body.is_some() || !needed.contains(id));
        let missing = |id: &Id| !back.contains_key(id) && self.newest().get(id).is_none();
        let missing: BTreeSet<Id> = needed.into_iter().filter(missing).collect();
        back.retain(|_, body| {
            let organisation = body.as_ref().and_then(organisation_in);
            organisation.is_none_or(|name| !missing.contains(&Id::new(Kind::Organisation, &name)))
        });
    }

    /// The organisation of each workspace.
    pub fn organisations_of_workspaces(&self) -> HashMap<String, String> {
        let workspaces = self.newest().of_kind(Kind::Workspace);
        workspaces.filter_map(|(id, resource)| Some((id.name().to_owned(), organisation_in(&resource.body)?))).collect()
    }
}

/// Revokes the keys of the owners that a command has removed, and lets keys follow a workspace that it has moved.
pub(super) fn update_keys(draft: &mut Draft<'_>) {
    // Replay: 0.6.0 leaves them as they are.
    if draft.state.feature_level < FeatureLevel::V8 || !draft.touched().any(is_owner) {
        return;
    }
    let mut changed = BTreeSet::new();
    for (id, before) in draft.earlier_bodies() {
        if is_owner(&id)
            && let Some(before) = before
            && draft.body(&id).is_none_or(|after| organisation_in(after) != organisation_in(&before))
        {
            changed.insert(id);
        }
    }
    if !changed.is_empty() {
        update_keys_of(draft, |owner| changed.contains(owner));
    }
}

/// The same for what was removed or moved below feature level 8.
pub(super) fn update_all_keys(draft: &mut Draft<'_>) {
    update_keys_of(draft, |_| true);
}

fn update_keys_of(draft: &mut Draft<'_>, is_changed: impl Fn(&Id) -> bool) {
    let state = draft.state.clone();
    let organisations = state.organisations_of_workspaces();
    for (id, resource) in state.newest().of_kind(Kind::Key) {
        let Ok(key) = Key::decode(resource.body.clone()) else { continue };
        let owner = if key.workspace.is_empty() {
            Id::new(Kind::Organisation, &key.organisation)
        } else {
            Id::new(Kind::Workspace, &key.workspace)
        };
        if owner.name().is_empty() || !is_changed(&owner) {
            continue;
        }
        let organisation = organisation_of(&organisations, &key).to_owned();
        if state.newest().get(&owner).is_none() {
            draft.put(id, None, Reach::All);
        } else if !key.organisation.is_empty() && key.organisation != organisation {
            draft.put(id, Some(Key { organisation, ..key }.encode_to_vec().into()), Reach::All);
        }
    }
}

/// The organisation of a key, given those of the workspaces: a key in a workspace belongs to the workspace's.
pub fn organisation_of<'a>(organisations: &'a HashMap<String, String>, key: &'a Key) -> &'a str {
    organisations.get(&key.workspace).unwrap_or(&key.organisation)
}

/// The organisation that a workspace says it is part of.
pub fn organisation_in(workspace: &Bytes) -> Option<String> {
    #[derive(Deserialize)]
    struct Workspace {
        organisation: String,
    }
    Some(serde_json::from_slice::<Workspace>(workspace).ok()?.organisation)
}

fn is_owner(id: &Id) -> bool {
    matches!(id.kind(), Some(Kind::Organisation | Kind::Workspace))
}

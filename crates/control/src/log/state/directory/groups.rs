//! Creates, changes and deletes the groups of a directory. Only users are members.

use std::collections::BTreeSet;

use serde_json::Value;
use tidegate_proto::v1::{DirectoryAction, DirectoryGroup, DirectoryUser, EditDirectory, Rejected, RejectionCode};
use tidegate_scim::{Attributes, ResourceType};

use super::users::user_name;
use super::{Editor, attributes_of, edited, not_found};
use crate::log::state::draft::reject;

impl Editor<'_, '_> {
    pub(super) fn put_group(&mut self, asked: &EditDirectory) -> Result<(), Rejected> {
        let id = &asked.id;
        let is_new = asked.action() == DirectoryAction::Create;
        let before = match self.directory.group(id) {
            Some(group) if !is_new => DirectoryGroup::clone(group),
            None if is_new => DirectoryGroup { id: id.clone(), created_ms: self.draft.now_ms, ..DirectoryGroup::default() },
            Some(_) => return Err(reject(RejectionCode::Exists, "A group has this ID already.")),
            None => return Err(not_found(ResourceType::Group)),
        };
        let (attributes, stored) = edited(ResourceType::Group, &before.attributes, asked)?;
        let names = self.group_names(id, &attributes)?;
        if is_new && self.directory.groups.len() >= GROUPS {
            return Err(reject(RejectionCode::Limit, format!("A directory can have at most {GROUPS} groups.")));
        }

        let (joining, leaving) = self.member_changes(asked);
        let mut group = DirectoryGroup { attributes: stored.into(), names, ..before.clone() };
        if group == before && joining.is_empty() && leaving.is_empty() {
            return Ok(());
        }
        group.modified_ms = self.draft.now_ms;
        self.directory.insert_group(group.clone());
        for user in &leaving {
            self.leave(user, id);
        }
        // Members have the group by its names, so a new name changes what they may do.
        let is_renamed = group.names != before.names && self.directory.members(id).next().is_some();
        let staying: Vec<String> = if is_renamed { self.directory.members(id).map(str::to_owned).collect() } else { Vec::new() };
        for user in joining.iter().chain(&staying) {
            self.join(user, id)?;
        }

        let mut changes = Vec::new();
        if is_renamed {
            changes.push(format!("was {}", before.names.join(" / ")));
        }
        for (verb, users) in [("added", &joining), ("removed", &leaving)] {
            if !users.is_empty() {
                changes.push(format!("{verb} {}", self.describe_users(users)));
            }
        }
        if !changes.is_empty() {
            let action = format!("edit_group {}: {}", group.names.join(" / "), changes.join("; "));
            if is_renamed || !leaving.is_empty() { self.draft.note(action) } else { self.audit_addition(action) }
        }
        Ok(())
    }

    pub(super) fn delete_group(&mut self, id: &str) -> Result<(), Rejected> {
        let group = self.directory.group(id).cloned().ok_or_else(|| not_found(ResourceType::Group))?;
        let members: Vec<String> = self.directory.members(id).map(str::to_owned).collect();
        for user in &members {
            self.leave(user, id);
        }
        self.directory.remove_group(id);
        self.draft.note(format!("delete_group {}", group.names.join(" / ")));
        Ok(())
    }

    /// Mappings match both names, so no group may take the `externalId` of another one as its `displayName`.
    fn group_names(&self, id: &str, attributes: &Attributes) -> Result<Vec<String>, Rejected> {
        let mut names = Vec::new();
        for attribute in ["displayName", "externalId"] {
            let Some(name) = attributes.get(attribute).and_then(Value::as_str).filter(|name| !name.is_empty()) else { continue };
            if name.len() > NAME_BYTES {
                return Err(reject(RejectionCode::Limit, format!("The `{attribute}` of a group can have at most {NAME_BYTES} bytes.")));
            }
            if self.directory.group_names.get(&name.to_lowercase()).any(|other| other != id) {
                return Err(reject(RejectionCode::Exists, format!("Another group has `{name}` as its `displayName` or `externalId`.")));
            }
            names.push(name.to_owned());
        }
        Ok(names)
    }

    /// The users who join, and those who leave. Other IDs are skipped: directories also send nested groups, and users that are not assigned.
    fn member_changes(&self, asked: &EditDirectory) -> (Vec<String>, Vec<String>) {
        let is_member = |user: &str| self.directory.has_member(&asked.id, user);
        let added: BTreeSet<&str> = asked.added_members.iter().map(String::as_str).collect();
        let joining = added.iter().filter(|user| self.directory.user(user).is_some() && !is_member(user));
        let leaving = if asked.replaces_members {
            self.directory.members(&asked.id).filter(|user| !added.contains(user)).map(str::to_owned).collect()
        } else {
            asked.removed_members.iter().filter(|user| is_member(user)).cloned().collect()
        };
        (joining.map(|user| (*user).to_owned()).collect(), leaving)
    }

    /// For a member, it publishes the group's present names.
    fn join(&mut self, user_id: &str, group_id: &str) -> Result<(), Rejected> {
        let Some(mut user) = self.directory.user(user_id).map(|user| DirectoryUser::clone(user)) else { return Ok(()) };
        if let Err(at) = user.groups.binary_search_by(|known| known.as_str().cmp(group_id)) {
            user.groups.insert(at, group_id.to_owned());
            user.has_groups = true;
            self.directory.members.insert(group_id, user_id);
        }
        if self.directory.group_names_of(&user).iter().map(String::len).sum::<usize>() > USER_GROUPS_BYTES {
            let message = format!("The names of all groups of user `{user_id}` would have more than {USER_GROUPS_BYTES} bytes.");
            return Err(reject(RejectionCode::Limit, message));
        }
        self.store_groups(user);
        Ok(())
    }

    fn leave(&mut self, user_id: &str, group_id: &str) {
        let Some(mut user) = self.directory.user(user_id).map(|user| DirectoryUser::clone(user)) else { return };
        user.groups.retain(|known| known != group_id);
        self.directory.members.remove(group_id, user_id);
        self.store_groups(user);
    }

    fn store_groups(&mut self, user: DirectoryUser) {
        self.publish_groups(&user);
        self.directory.users.insert(user.id.as_str().into(), user.into());
    }

    /// A first sync adds thousands of members one by one, which would push everything else out of the audit log.
    fn audit_addition(&mut self, action: String) {
        let counters = &mut self.directory.counters;
        let day = self.draft.now_ms / DAY_MS;
        if counters.additions_day != day {
            counters.additions_day = day;
            counters.additions = 0;
        }
        counters.additions += 1;
        if counters.additions < AUDITED_ADDITIONS {
            self.draft.note(action);
        } else if counters.additions == AUDITED_ADDITIONS {
            self.draft.note(format!("{action}; further additions of today are not listed"));
        }
    }

    fn describe_users(&self, ids: &[String]) -> String {
        let users = ids.iter().take(AUDITED_USERS).filter_map(|id| self.directory.user(id));
        let names: Vec<String> = users.map(|user| user_name(&attributes_of(&user.attributes)).to_owned()).collect();
        match ids.len() - names.len() {
            0 => names.join(", "),
            more => format!("{} and {more} more", names.join(", ")),
        }
    }
}

const GROUPS: usize = 10_000;
/// Entra and Okta allow 256 characters.
const NAME_BYTES: usize = 1_024;
/// Each entry of a user has these names. It is enough for 1,000 groups with a UUID and a short name.
const USER_GROUPS_BYTES: usize = 64 << 10;
/// Lines a day for requests that only add members: a tenth of what the audit log keeps.
pub(super) const AUDITED_ADDITIONS: u64 = 1_000;
/// Users that one line of the audit log names for each verb.
const AUDITED_USERS: usize = 20;
const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

//! Creates, changes and deletes the users of a directory.

use serde_json::Value;
use tidegate_identity::DirectoryName;
use tidegate_proto::v1::{DirectoryAction, DirectoryUser, EditDirectory, Rejected, RejectionCode};
use tidegate_scim::{Attributes, ResourceType};

use super::entries::{Status, Update, status_of};
use super::{Editor, attributes_of, edited, not_found};
use crate::log::state::draft::reject;

impl Editor<'_, '_> {
    pub(super) fn put_user(&mut self, asked: &EditDirectory) -> Result<(), Rejected> {
        let now_ms = self.draft.now_ms;
        let is_new = asked.action() == DirectoryAction::Create;
        let (before, status_before) = match self.directory.user(&asked.id) {
            Some(user) if !is_new => (DirectoryUser::clone(user), status_of(&self.draft.state, user)),
            None if is_new => {
                let user = DirectoryUser { id: asked.id.clone(), created_ms: now_ms, ..DirectoryUser::default() };
                (user, Status { active: true, deactivated_ms: 0 })
            }
            Some(_) => return Err(reject(RejectionCode::Exists, "A user has this ID already.")),
            None if asked.active == Some(false) => return self.deactivate_lost_user(&asked.id),
            None => return Err(not_found(ResourceType::User)),
        };

        let (attributes, stored) = edited(ResourceType::User, &before.attributes, asked)?;
        let entry_names = self.entry_names(&attributes)?;
        if self.directory.holders.get(&entry_names[0]).any(|holder| holder != asked.id) {
            return Err(reject(RejectionCode::Exists, format!("Another user has the `userName` `{}`.", user_name(&attributes))));
        }
        if is_new && self.directory.users.len() >= USERS {
            return Err(reject(RejectionCode::Limit, format!("A directory can have at most {USERS} users.")));
        }
        let known_names = before.former_entry_names.iter().chain(&before.entry_names);
        let former_entry_names = known_names.filter(|name| !entry_names.contains(name)).cloned().collect();
        let hides_active = asked.active.is_none() && (before.hides_active || asked.removes_active);
        let mut user = DirectoryUser { attributes: stored.into(), entry_names, former_entry_names, hides_active, ..before.clone() };

        let active = asked.active.unwrap_or(status_before.active);
        let is_deactivated = status_before.active && !active;
        let status = Status { active, deactivated_ms: if is_deactivated { now_ms } else { status_before.deactivated_ms } };
        if user != before || active != status_before.active {
            user.modified_ms = now_ms;
        }
        let entries_before = self.directory.counters.entries;
        self.publish(&user, Update { status, is_stated: asked.active.is_some(), held_before: &before.entry_names });
        self.trim_former_names(&mut user);
        self.directory.insert_user(user);

        // Entra renames a leaver while it deactivates them, and that must work in a full directory too.
        let is_leaver = is_deactivated && !is_new;
        if self.directory.counters.entries > entries_before.max(ENTRIES) && !is_leaver {
            let message = format!("A directory can have at most {ENTRIES} identifiers, those of deleted users included.");
            return Err(reject(RejectionCode::Limit, message));
        }
        if active != status_before.active && !is_new {
            let action = if active { "reactivate_user" } else { "deactivate_user" };
            self.draft.note(format!("{action} {}", user_name(&attributes_of(&before.attributes))));
        }
        Ok(())
    }

    pub(super) fn delete_user(&mut self, id: &str) -> Result<(), Rejected> {
        let Some(user) = self.directory.user(id).cloned() else { return self.deactivate_lost_user(id) };
        self.drop_user(&user);
        self.draft.note(format!("delete_user {}", user_name(&attributes_of(&user.attributes))));
        Ok(())
    }

    /// A user who is newer than a restored backup has entries and no document. They must stop all the same.
    fn deactivate_lost_user(&mut self, id: &str) -> Result<(), Rejected> {
        let names = self.active_entries_of(id);
        if names.is_empty() {
            return Err(not_found(ResourceType::User));
        }
        self.drop_user(&DirectoryUser { id: id.to_owned(), entry_names: names, ..DirectoryUser::default() });
        self.draft.note(format!("deactivate_user {id}"));
        Ok(())
    }

    /// Their entries stay, inactive.
    pub(super) fn drop_user(&mut self, user: &DirectoryUser) {
        self.directory.remove_user(&user.id);
        let former_entry_names = [&user.former_entry_names[..], &user.entry_names].concat();
        let gone = DirectoryUser { id: user.id.clone(), former_entry_names, has_groups: user.has_groups, ..DirectoryUser::default() };
        let status = Status { active: false, deactivated_ms: self.draft.now_ms };
        self.publish(&gone, Update { status, is_stated: true, held_before: &user.entry_names });
        self.publish_groups(&gone);
    }

    /// Never empty: that of `userName` is first.
    fn entry_names(&self, attributes: &Attributes) -> Result<Vec<String>, Rejected> {
        let external_id = attributes.get("externalId").and_then(Value::as_str);
        let emails = attributes.get("emails").and_then(Value::as_array).into_iter().flatten().filter_map(|email| email["value"].as_str());
        let others =
            external_id.map(|id| (DirectoryName::ExternalId, id)).into_iter().chain(emails.map(|email| (DirectoryName::Email, email)));

        let mut names = vec![DirectoryName::UserName.of(&self.directory.issuer, user_name(attributes))];
        let mut longest = user_name(attributes).len();
        for (kind, value) in others {
            let name = kind.of(&self.directory.issuer, value);
            if !value.is_empty() && !names.contains(&name) {
                names.push(name);
            }
            longest = longest.max(value.len());
        }
        if longest > IDENTIFIER_BYTES {
            let message = format!("`userName`, `externalId` and each of `emails` can have at most {IDENTIFIER_BYTES} bytes.");
            return Err(reject(RejectionCode::Limit, message));
        }
        Ok(names)
    }
}

pub(super) fn user_name(attributes: &Attributes) -> &str {
    attributes.get("userName").and_then(Value::as_str).unwrap_or_default()
}

const USERS: usize = 50_000;
/// Entries are resources, of which keys need most.
pub(super) const ENTRIES: u64 = 400_000;
/// Twice the longest e-mail address.
const IDENTIFIER_BYTES: usize = 512;

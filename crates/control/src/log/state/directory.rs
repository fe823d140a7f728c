//! The users and groups that identity providers send by SCIM, by issuer.
//!
//! Each request is one command, so concurrent requests cannot overwrite each other. Edges never get these documents. They get a
//! [`DirectoryEntry`](tidegate_proto::v1::DirectoryEntry) for each identifier of a user, which `entries.rs` keeps up to date.

mod entries;
mod groups;
mod relation;
#[cfg(test)]
mod tests;
mod users;

use std::sync::Arc;

use imbl::OrdMap;
use prost::Message;
use tidegate_identity::{DirectoryName, directory_of};
use tidegate_proto::Kind;
use tidegate_proto::v1::{
    DirectoriesSection, DirectoryAction, DirectoryCounters, DirectoryEntry, DirectoryGroup, DirectoryUser, EditDirectory, Rejected,
    RejectionCode, StoredDirectory,
};
use tidegate_scim::{Attributes, ErrorType, Lookup, Operations, ResourceType};

use super::draft::{Draft, reject};
use super::{Id, State};
use relation::Relation;

/// All directories, by the URL of their issuer, so that renaming an entry of `issuers` loses nothing.
#[derive(Debug, Clone, Default)]
pub(super) struct Directories(OrdMap<Arc<str>, Directory>);

/// The users and groups of one issuer. A clone shares them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Directory {
    issuer: Arc<str>,
    counters: DirectoryCounters,
    users: OrdMap<Arc<str>, Arc<DirectoryUser>>,
    groups: OrdMap<Arc<str>, Arc<DirectoryGroup>>,
    /// From the name of an entry to the users who have that identifier now.
    holders: Relation,
    /// From a group to its users.
    members: Relation,
    /// From each name of a group, in lower case, to that group.
    group_names: Relation,
}

impl State {
    /// Empty if the issuer's directory has never called.
    pub(crate) fn directory(&self, issuer: &str) -> Directory {
        let issuer = directory_of(issuer);
        self.directories.0.get(&*issuer).cloned().unwrap_or_else(|| Directory { issuer: issuer.into(), ..Directory::default() })
    }

    pub(super) fn has_directory_user(&self, id: &str) -> bool {
        self.directories.find_user(id).is_some()
    }
}

impl Directory {
    /// Unix milliseconds; 0 if it has never called.
    pub(crate) fn last_call_ms(&self) -> u64 {
        self.counters.last_call_ms
    }

    /// In the order of their IDs.
    pub(crate) fn users(&self) -> impl ExactSizeIterator<Item = &Arc<DirectoryUser>> {
        self.users.values()
    }

    /// In the order of their IDs.
    pub(crate) fn groups(&self) -> impl ExactSizeIterator<Item = &Arc<DirectoryGroup>> {
        self.groups.values()
    }

    pub(crate) fn user(&self, id: &str) -> Option<&Arc<DirectoryUser>> {
        self.users.get(id)
    }

    pub(crate) fn group(&self, id: &str) -> Option<&Arc<DirectoryGroup>> {
        self.groups.get(id)
    }

    /// The IDs of a group's users.
    pub(crate) fn members(&self, group: &str) -> impl Iterator<Item = &str> {
        self.members.get(group)
    }

    pub(crate) fn has_member(&self, group: &str, user: &str) -> bool {
        self.members.contains(group, user)
    }

    /// The IDs of the resources that may match a filter, in order.
    pub(crate) fn candidates<'a>(&'a self, resource_type: ResourceType, lookup: Option<Lookup<'a>>) -> Vec<&'a str> {
        let holders = |name: DirectoryName, value| self.holders.get(&name.of(&self.issuer, value)).collect();
        match (resource_type, lookup) {
            (_, Some(Lookup::Id(id))) => vec![id],
            (ResourceType::User, Some(Lookup::ExternalId(value))) => holders(DirectoryName::ExternalId, value),
            (ResourceType::User, Some(Lookup::Name(value))) => holders(DirectoryName::UserName, value),
            (ResourceType::User, Some(Lookup::Email(value))) => holders(DirectoryName::Email, value),
            (ResourceType::User, None) => self.users.keys().map(|id| &**id).collect(),
            (ResourceType::Group, Some(Lookup::ExternalId(name) | Lookup::Name(name))) => {
                self.group_names.get(&name.to_lowercase()).collect()
            }
            (ResourceType::Group, Some(Lookup::Email(_)) | None) => self.groups.keys().map(|id| &**id).collect(),
        }
    }

    /// Stores a user, and updates the indexes. The work is that of their own identifiers and groups.
    fn insert_user(&mut self, user: DirectoryUser) {
        self.remove_user(&user.id);
        for name in &user.entry_names {
            self.holders.insert(name, &user.id);
        }
        for group in &user.groups {
            self.members.insert(group, &user.id);
        }
        self.users.insert(user.id.as_str().into(), Arc::new(user));
    }

    fn remove_user(&mut self, id: &str) {
        let Some(user) = self.users.remove(id) else { return };
        for name in &user.entry_names {
            self.holders.remove(name, id);
        }
        for group in &user.groups {
            self.members.remove(group, id);
        }
    }

    fn insert_group(&mut self, group: DirectoryGroup) {
        self.remove_group(&group.id);
        for name in &group.names {
            self.group_names.insert(&name.to_lowercase(), &group.id);
        }
        self.groups.insert(group.id.as_str().into(), Arc::new(group));
    }

    /// Its users keep listing it.
    fn remove_group(&mut self, id: &str) {
        let Some(group) = self.groups.remove(id) else { return };
        for name in &group.names {
            self.group_names.remove(&name.to_lowercase(), id);
        }
    }
}

impl Directories {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn to_section(&self) -> DirectoriesSection {
        let stored = self.0.values().map(|directory| StoredDirectory {
            issuer: directory.issuer.to_string(),
            counters: Some(directory.counters),
            users: directory.users().map(|user| DirectoryUser::clone(user)).collect(),
            groups: directory.groups().map(|group| DirectoryGroup::clone(group)).collect(),
        });
        DirectoriesSection { directories: stored.collect() }
    }

    pub(super) fn from_section(section: DirectoriesSection) -> Self {
        let mut directories = Self::default();
        for stored in section.directories {
            let mut directory =
                Directory { issuer: stored.issuer.into(), counters: stored.counters.unwrap_or_default(), ..Directory::default() };
            for user in stored.users {
                directory.insert_user(user);
            }
            for group in stored.groups {
                directory.insert_group(group);
            }
            directories.insert(directory);
        }
        directories
    }

    fn find_user(&self, id: &str) -> Option<(Directory, Arc<DirectoryUser>)> {
        self.0.values().find_map(|directory| directory.user(id).map(|user| (directory.clone(), Arc::clone(user))))
    }

    fn insert(&mut self, directory: Directory) {
        self.0.insert(Arc::clone(&directory.issuer), directory);
    }
}

/// One command at work on one directory.
struct Editor<'d, 'a> {
    draft: &'d mut Draft<'a>,
    directory: Directory,
}

pub(super) fn edit(draft: &mut Draft<'_>, asked: &EditDirectory) -> Result<(), Rejected> {
    let mut editor = Editor { directory: draft.state.directory(&asked.issuer), draft };
    editor.directory.counters.last_call_ms = editor.draft.now_ms;
    match asked.action() {
        DirectoryAction::Unspecified => return Err(reject(RejectionCode::Malformed, "the action is missing")),
        DirectoryAction::RecordCall => {}
        DirectoryAction::Delete if asked.is_group => editor.delete_group(&asked.id)?,
        DirectoryAction::Delete => editor.delete_user(&asked.id)?,
        DirectoryAction::Create | DirectoryAction::Replace | DirectoryAction::Patch if asked.is_group => editor.put_group(asked)?,
        DirectoryAction::Create | DirectoryAction::Replace | DirectoryAction::Patch => editor.put_user(asked)?,
    }
    editor.draft.state.directories.insert(editor.directory);
    Ok(())
}

/// Drops the document of a user, if they are inactive. Their entries stay, as after a deletion.
pub(super) fn drop_if_inactive(draft: &mut Draft<'_>, user_id: &str) {
    let Some((directory, user)) = draft.state.directories.find_user(user_id) else { return };
    if draft.state.is_active_in_directory(&user) {
        return;
    }
    let mut editor = Editor { draft, directory };
    editor.drop_user(&user);
    editor.draft.state.directories.insert(editor.directory);
}

/// Makes a user and their entry agree on the groups that have returned after a restore.
///
/// A membership is dropped if the backup lacks its user or its group, because the directory could never end it.
pub(super) fn follow_groups_of_entry(draft: &mut Draft<'_>, entry_name: &str) {
    // The record that names its user may come later.
    let Some(entry) = entries::read(&draft.state, entry_name).filter(|entry| !entry.user.is_empty()) else { return };
    let mut known_names = Vec::new();
    if let Some((mut directory, user)) = draft.state.directories.find_user(&entry.user) {
        let mut groups: Vec<String> = Vec::new();
        for name in &entry.groups {
            groups.extend(directory.group_names.get(&name.to_lowercase()).map(str::to_owned));
        }
        groups.sort();
        groups.dedup();
        let user = DirectoryUser { groups, has_groups: entry.has_groups, ..DirectoryUser::clone(&user) };
        known_names = directory.group_names_of(&user);
        directory.insert_user(user);
        draft.state.directories.insert(directory);
    }
    let entry = DirectoryEntry { groups: known_names, ..entry };
    draft.put_unaudited(&Id::new(Kind::DirectoryEntry, entry_name), Some(entry.encode_to_vec().into()));
}

/// The attributes of a stored user or group.
pub(crate) fn attributes_of(stored: &[u8]) -> Attributes {
    serde_json::from_slice(stored).unwrap_or_default()
}

/// The attributes after a request, and their stored form.
fn edited(resource_type: ResourceType, stored: &[u8], asked: &EditDirectory) -> Result<(Attributes, Vec<u8>), Rejected> {
    let before = if asked.action() == DirectoryAction::Patch { attributes_of(stored) } else { Attributes::new() };
    let applied = Operations::from_stored(resource_type, &asked.operations).and_then(|operations| operations.apply(before));
    let attributes = applied.map_err(|error| match error.error_type {
        Some(ErrorType::NoTarget) => reject(RejectionCode::Conflict, error.detail),
        _ => reject(RejectionCode::Malformed, error.detail),
    })?;
    let stored = serde_json::to_vec(&attributes).expect("every key of a JSON object is text");
    if stored.len() > ATTRIBUTES_BYTES {
        return Err(reject(RejectionCode::Limit, format!("The attributes of a resource can have at most {ATTRIBUTES_BYTES} bytes.")));
    }
    Ok((attributes, stored))
}

fn not_found(resource_type: ResourceType) -> Rejected {
    reject(RejectionCode::NotFound, format!("No {} has this ID.", resource_type.name().to_ascii_lowercase()))
}

/// Entra's default mapping fills about 1 KiB.
const ATTRIBUTES_BYTES: usize = 16 << 10;

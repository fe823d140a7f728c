//! Publishes an entry for each identifier of a user, and decides whose it is when several users have or had it.
//!
//! Only the entries say whether a user is active. A restore writes them without the documents, so they may name users that are not stored.

use prost::Message;
use tidegate_proto::Kind;
use tidegate_proto::v1::{DirectoryEntry, DirectoryUser};

use super::{Directory, Editor};
use crate::log::state::{Id, State};

/// Whether a user is active, and when they were last deactivated.
#[derive(Clone, Copy)]
pub(super) struct Status {
    pub(super) active: bool,
    pub(super) deactivated_ms: u64,
}

/// What a request has made of a user.
#[derive(Clone, Copy)]
pub(super) struct Update<'a> {
    pub(super) status: Status,
    /// The request states the status. Otherwise it only applies to entries that become theirs.
    pub(super) is_stated: bool,
    /// `entry_names` before the request.
    pub(super) held_before: &'a [String],
}

impl State {
    pub(crate) fn is_active_in_directory(&self, user: &DirectoryUser) -> bool {
        status_of(self, user).active
    }
}

/// No other user has their `userName`, so its entry is theirs. If a restore has given it to a later user, they have left.
pub(super) fn status_of(state: &State, user: &DirectoryUser) -> Status {
    let entry = user.entry_names.first().and_then(|name| read(state, name)).unwrap_or_default();
    Status { active: entry.active && entry.user == user.id, deactivated_ms: entry.deactivated_ms }
}

pub(super) fn read(state: &State, name: &str) -> Option<DirectoryEntry> {
    DirectoryEntry::decode(state.get(Kind::DirectoryEntry, name)?.body.clone()).ok()
}

impl Editor<'_, '_> {
    /// Writes the entries of a user's present and former identifiers.
    pub(super) fn publish(&mut self, user: &DirectoryUser, update: Update<'_>) {
        for name in user.entry_names.iter().chain(&user.former_entry_names) {
            let is_held = user.entry_names.contains(name);
            let mut entry = match read(&self.draft.state, name) {
                Some(entry) if entry.user == user.id => entry,
                Some(entry) if is_held && self.takes_over(name, &entry, update) => self.entry_of(user, update.status, Some(&entry)),
                None if is_held => {
                    self.directory.counters.entries += 1;
                    self.entry_of(user, update.status, None)
                }
                Some(_) | None => continue,
            };
            if update.is_stated {
                entry.active = update.status.active;
                if !entry.active {
                    entry.deactivated_ms = entry.deactivated_ms.max(update.status.deactivated_ms);
                }
            }
            if let Some((successor, status)) = self.successor(name, &entry, is_held) {
                entry = self.entry_of(successor, status, Some(&entry));
            }
            self.write(name, Some(&entry));
        }
    }

    /// Writes a user's groups, by their names, into their entries.
    pub(super) fn publish_groups(&mut self, user: &DirectoryUser) {
        let groups = self.directory.group_names_of(user);
        for name in user.entry_names.iter().chain(&user.former_entry_names) {
            if let Some(entry) = self.own_entry(user, name) {
                self.write(name, Some(&DirectoryEntry { has_groups: user.has_groups, groups: groups.clone(), ..entry }));
            }
        }
    }

    /// Forgets the former identifiers that others have taken over, and the oldest beyond the limit.
    pub(super) fn trim_former_names(&mut self, user: &mut DirectoryUser) {
        let names = std::mem::take(&mut user.former_entry_names).into_iter();
        let mut own: Vec<_> = names.filter_map(|name| Some((self.own_entry(user, &name)?, name))).collect();
        for (entry, name) in own.drain(..own.len().saturating_sub(FORMER_NAMES)) {
            if entry.deactivated_ms == 0 && entry.replaced_at == 0 {
                self.directory.counters.entries = self.directory.counters.entries.saturating_sub(1);
                self.write(&name, None);
            } else {
                // It has taken access away from somebody, which must last. It no longer follows the user, so it must not give any.
                self.write(&name, Some(&DirectoryEntry { active: false, groups: Vec::new(), ..entry }));
            }
        }
        user.former_entry_names = own.into_iter().map(|(_, name)| name).collect();
    }

    /// Whether a user who has an identifier gets its entry from somebody else.
    fn takes_over(&self, name: &str, entry: &DirectoryEntry, update: Update<'_>) -> bool {
        if self.directory.holders.contains(name, &entry.user) {
            return update.status.active && !entry.active;
        }
        update.is_stated || !update.held_before.iter().any(|held| held == name)
    }

    /// Another user of a shared identifier who has a better claim than its owner: one who is active, or who still has it.
    fn successor(&self, name: &str, entry: &DirectoryEntry, is_held: bool) -> Option<(&DirectoryUser, Status)> {
        if is_held && entry.active {
            return None;
        }
        let others = || {
            let users = self.directory.holders.get(name).filter(|id| *id != entry.user).filter_map(|id| self.directory.user(id));
            users.map(|user| (&**user, status_of(&self.draft.state, user)))
        };
        others().find(|(_, status)| status.active).or_else(|| if is_held { None } else { others().next() })
    }

    /// The entry of an identifier that becomes a user's.
    fn entry_of(&self, user: &DirectoryUser, status: Status, replaced: Option<&DirectoryEntry>) -> DirectoryEntry {
        // A deletion leaves entries inactive. So this is a user whom a restore has lost, and whom the directory sends again.
        let is_same_user = |entry: &DirectoryEntry| entry.active && self.directory.user(&entry.user).is_none();
        DirectoryEntry {
            user: user.id.clone(),
            active: status.active,
            deactivated_ms: replaced.map_or(0, |entry| entry.deactivated_ms).max(status.deactivated_ms),
            replaced_at: replaced.map_or(0, |entry| if is_same_user(entry) { entry.replaced_at } else { self.draft.now_seconds() }),
            has_groups: user.has_groups,
            groups: self.directory.group_names_of(user),
        }
    }

    /// It reads all entries of the directory, so it finds none in a cluster that was never restored.
    pub(super) fn active_entries_of(&self, user_id: &str) -> Vec<String> {
        let state = &self.draft.state;
        if state.cluster().predecessors.is_empty() {
            return Vec::new();
        }
        let prefix = format!("{}#", self.directory.issuer);
        let names = state.newest().of_kind(Kind::DirectoryEntry).map(|(id, _)| id.name()).filter(|name| name.starts_with(&prefix));
        names.filter(|name| read(state, name).is_some_and(|entry| entry.active && entry.user == user_id)).map(str::to_owned).collect()
    }

    fn own_entry(&self, user: &DirectoryUser, name: &str) -> Option<DirectoryEntry> {
        read(&self.draft.state, name).filter(|entry| entry.user == user.id)
    }

    fn write(&mut self, name: &str, entry: Option<&DirectoryEntry>) {
        self.draft.put_unaudited(&Id::new(Kind::DirectoryEntry, name), entry.map(|entry| entry.encode_to_vec().into()));
    }
}

impl Directory {
    pub(super) fn group_names_of(&self, user: &DirectoryUser) -> Vec<String> {
        let mut names: Vec<String> = user.groups.iter().filter_map(|id| self.group(id)).flat_map(|group| group.names.clone()).collect();
        names.sort();
        names.dedup();
        names
    }
}

/// More than a user can have at once, so that one request does not push out what it has just renamed.
const FORMER_NAMES: usize = 32;

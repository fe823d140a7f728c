//! Tests which entries each request publishes.

use prost::Message;
use serde_json::{Value, json};
use tidegate_proto::Kind;
use tidegate_proto::v1::{Command, DirectoryEntry, command, reply};
use tidegate_scim::{Active, Change};

use super::*;
use crate::log::state::Id;

const ISSUER: &str = "https://idp.test";

/// A state whose clock advances by a second with each command.
#[derive(Default)]
struct Cluster {
    state: State,
    now_ms: u64,
}

impl Cluster {
    /// IDs that begin with `g` are of groups.
    fn send(&mut self, action: DirectoryAction, id: &str, body: &Value) -> Result<(), RejectionCode> {
        let is_group = id.starts_with('g');
        let resource_type = if is_group { ResourceType::Group } else { ResourceType::User };
        let change = match action {
            DirectoryAction::Delete => Change::default(),
            DirectoryAction::Patch => Change::of_patch(resource_type, json!({ "Operations": body }).to_string().as_bytes()).unwrap(),
            _ => Change::of_resource(resource_type, body.to_string().as_bytes()).unwrap(),
        };
        let edit = EditDirectory {
            issuer: format!("{ISSUER}/"),
            action: action.into(),
            is_group,
            id: id.to_owned(),
            operations: change.operations.to_stored().into(),
            active: if let Active::Stated(active) = change.active { Some(active) } else { None },
            removes_active: change.active == Active::Removed,
            replaces_members: change.members.replaces,
            added_members: change.members.added.into_iter().collect(),
            removed_members: change.members.removed.into_iter().collect(),
        };
        self.now_ms += 1_000;
        let command = Command { leader_time_ms: self.now_ms, body: Some(command::Body::EditDirectory(edit)), ..Command::default() };
        match self.state.apply(self.state.applied() + 1, 1, &command).outcome.unwrap() {
            reply::Outcome::Applied(_) => Ok(()),
            reply::Outcome::Rejected(rejected) => Err(rejected.code()),
        }
    }

    fn create(&mut self, id: &str, resource: Value) {
        self.send(DirectoryAction::Create, id, &resource).unwrap();
    }

    fn set(&mut self, id: &str, attributes: Value) {
        self.send(DirectoryAction::Patch, id, &json!([{ "op": "replace", "value": attributes }])).unwrap();
    }

    fn members(&mut self, group: &str, op: &str, users: &[&str]) {
        self.send(DirectoryAction::Patch, group, &json!([{ "op": op, "path": "members", "value": users }])).unwrap();
    }

    fn delete(&mut self, id: &str) {
        self.send(DirectoryAction::Delete, id, &Value::Null).unwrap();
    }

    fn entry(&self, kind: DirectoryName, value: &str) -> Option<DirectoryEntry> {
        entries::read(&self.state, &kind.of(ISSUER, value))
    }

    #[track_caller]
    fn by_name(&self, user_name: &str) -> DirectoryEntry {
        self.entry(DirectoryName::UserName, user_name).unwrap()
    }

    fn all_entries(&self) -> Vec<DirectoryEntry> {
        let resources = self.state.settled().of_kind(Kind::DirectoryEntry);
        resources.map(|(_, resource)| DirectoryEntry::decode(resource.body.clone()).unwrap()).collect()
    }

    fn audited(&self) -> Vec<&str> {
        self.state.audit().entries().map(|entry| entry.action.as_str()).collect()
    }

    /// Changes the state as another command would.
    fn with_draft(&mut self, change: impl FnOnce(&mut Draft<'_>)) {
        let command = Command::default();
        let index = self.state.applied() + 1;
        let mut draft = Draft::new(&self.state, index, &command, "test");
        change(&mut draft);
        self.state = draft.finish().0;
        self.state.skip(index, 1);
    }
}

fn with_ann() -> Cluster {
    let mut cluster = Cluster::default();
    cluster.create("u1", json!({ "userName": "Ann", "externalId": "e1", "emails": [{ "value": "ann@corp.test" }] }));
    cluster
}

fn entry(user: &str, active: bool, deactivated_ms: u64, replaced_at: u64) -> DirectoryEntry {
    DirectoryEntry { user: user.to_owned(), active, deactivated_ms, replaced_at, ..DirectoryEntry::default() }
}

#[test]
fn a_deactivation_reaches_every_identifier_and_its_time_outlasts_a_reactivation() {
    let mut cluster = with_ann();
    assert_eq!(cluster.all_entries(), vec![entry("u1", true, 0, 0); 3]);
    cluster.set("u1", json!({ "active": false }));
    cluster.set("u1", json!({ "active": false }));
    assert_eq!(cluster.all_entries(), vec![entry("u1", false, 2_000, 0); 3], "repeating it changes nothing");
    cluster.set("u1", json!({ "active": true, "userName": "ann2" }));
    assert_eq!(cluster.all_entries(), vec![entry("u1", true, 2_000, 0); 4], "a new name revives no session");
    assert_eq!(cluster.audited(), ["deactivate_user Ann", "reactivate_user Ann"]);
}

#[test]
fn only_a_request_that_states_active_changes_it() {
    for active in [false, true] {
        let mut cluster = with_ann();
        cluster.set("u1", json!({ "active": active }));
        cluster.send(DirectoryAction::Replace, "u1", &json!({ "userName": "ann", "emails": ["new@corp.test"] })).unwrap();
        cluster.send(DirectoryAction::Patch, "u1", &json!([{ "op": "remove", "path": "active" }])).unwrap();
        cluster.create("g1", json!({ "displayName": "Staff", "members": ["u1"] }));
        assert_eq!(cluster.all_entries().iter().map(|entry| entry.active).collect::<Vec<_>>(), [active; 4]);
    }
}

#[test]
fn a_leaver_who_is_renamed_or_deleted_stays_inactive_until_another_user_takes_the_name() {
    let mut cluster = with_ann();
    cluster.set("u1", json!({ "userName": "0f3aAnn", "active": "False" }));
    assert_eq!(cluster.by_name("ann"), entry("u1", false, 2_000, 0));
    cluster.create("u2", json!({ "userName": "ANN" }));
    assert_eq!(cluster.by_name("ann"), entry("u2", true, 2_000, 3));
    cluster.delete("u1");
    assert_eq!(cluster.by_name("ann"), entry("u2", true, 2_000, 3), "the name is no longer the leaver's");
    assert_eq!(cluster.by_name("0f3aann"), entry("u1", false, 4_000, 0));
    assert_eq!(cluster.entry(DirectoryName::ExternalId, "e1"), Some(entry("u1", false, 4_000, 0)));
    assert_eq!(cluster.send(DirectoryAction::Delete, "u1", &Value::Null), Err(RejectionCode::NotFound));
}

#[test]
fn a_repeated_creation_is_a_conflict_and_changes_nothing() {
    let mut cluster = with_ann();
    cluster.set("u1", json!({ "active": false }));
    cluster.create("u2", json!({ "userName": "bob" }));
    let before = cluster.all_entries();
    assert_eq!(cluster.send(DirectoryAction::Create, "u3", &json!({ "userName": "aNN", "active": true })), Err(RejectionCode::Exists));
    assert_eq!(cluster.send(DirectoryAction::Replace, "u2", &json!({ "userName": "ann" })), Err(RejectionCode::Exists));
    assert_eq!(cluster.all_entries(), before);
}

#[test]
fn a_shared_address_belongs_to_an_active_user() {
    let mut cluster = with_ann();
    let owner = |cluster: &Cluster| cluster.entry(DirectoryName::Email, "ann@corp.test").map(|entry| (entry.user, entry.active)).unwrap();
    cluster.create("u2", json!({ "userName": "ann-admin", "emails": ["Ann@corp.test"] }));
    assert_eq!(owner(&cluster), ("u1".to_owned(), true), "an active owner keeps it");
    cluster.set("u1", json!({ "active": false }));
    assert_eq!(cluster.entry(DirectoryName::Email, "ann@corp.test"), Some(entry("u2", true, 3_000, 3)));
    cluster.set("u2", json!({ "active": false }));
    assert_eq!(owner(&cluster), ("u2".to_owned(), false));
    cluster.set("u1", json!({ "active": true }));
    assert_eq!(owner(&cluster), ("u1".to_owned(), true));
    cluster.delete("u1");
    assert_eq!(owner(&cluster), ("u2".to_owned(), false), "it goes to the user who still has it");
}

#[test]
fn former_names_are_bounded_and_none_is_left_active_behind() {
    let mut cluster = with_ann();
    for number in 0..40 {
        cluster.set("u1", json!({ "userName": format!("ann{number}") }));
    }
    assert_eq!(cluster.all_entries().len(), 3 + 32);
    assert_eq!(cluster.state.directory(ISSUER).counters.entries, 3 + 32);
    cluster.set("u1", json!({ "active": false }));
    cluster.set("u1", json!({ "active": true, "userName": "last" }));
    assert!(!cluster.by_name("ann7").active, "it was pushed out, and its deactivation must last");
    cluster.set("u1", json!({ "active": false }));
    assert!(cluster.all_entries().iter().all(|entry| !entry.active));
}

#[test]
fn entries_follow_the_members_and_names_of_groups() {
    let mut cluster = with_ann();
    cluster.set("u1", json!({ "userName": "ann2" }));
    cluster.create("u2", json!({ "userName": "bob" }));
    cluster.create("g1", json!({ "displayName": "Staff", "externalId": "9c1" }));
    cluster.create("g2", json!({ "displayName": "Admins", "members": ["u1", "g1", "nobody"] }));
    assert_eq!(cluster.state.directory(ISSUER).members("g2").collect::<Vec<_>>(), ["u1"]);
    assert_eq!(cluster.state.directory(ISSUER).users().len(), 2, "no member becomes a user");
    assert!(!cluster.by_name("bob").has_groups);

    cluster.members("g1", "add", &["u1"]);
    assert_eq!(cluster.by_name("ann").groups, ["9c1", "Admins", "Staff"], "also under a former name");
    cluster.set("g1", json!({ "displayName": "Everyone" }));
    assert_eq!(cluster.by_name("ann2").groups, ["9c1", "Admins", "Everyone"]);
    cluster.members("g1", "replace", &["u2"]);
    cluster.delete("g2");
    assert_eq!(cluster.by_name("ann2"), DirectoryEntry { has_groups: true, ..entry("u1", true, 0, 0) });
    assert_eq!(cluster.by_name("bob").groups, ["9c1", "Everyone"]);
    cluster.delete("u2");
    assert!(cluster.by_name("bob").groups.is_empty());
    assert_eq!(cluster.state.directory(ISSUER).members("g1").count(), 0);
    let expected = [
        "edit_group Admins: added ann2",
        "edit_group Staff / 9c1: added ann2",
        "edit_group Everyone / 9c1: was Staff / 9c1",
        "edit_group Everyone / 9c1: added bob; removed ann2",
        "delete_group Admins",
        "delete_user bob",
    ];
    assert_eq!(cluster.audited(), expected);
}

#[test]
fn no_group_takes_a_name_of_another_one() {
    let mut cluster = Cluster::default();
    cluster.create("g1", json!({ "displayName": "Admins", "externalId": "9c1" }));
    for name in ["admins", "9C1"] {
        assert_eq!(cluster.send(DirectoryAction::Create, "g2", &json!({ "displayName": name })), Err(RejectionCode::Exists), "{name}");
    }
    cluster.set("g1", json!({ "displayName": "9c1" }));
    cluster.create("g2", json!({ "displayName": "Admins" }));
}

#[test]
fn a_first_sync_leaves_room_in_the_audit_log_and_changes_only_each_new_member() {
    let mut cluster = Cluster::default();
    cluster.create("g1", json!({ "displayName": "Staff" }));
    for number in 0..groups::AUDITED_ADDITIONS + 100 {
        let id = format!("u{number}");
        cluster.create(&id, json!({ "userName": id }));
        cluster.members("g1", "add", &[&id]);
        assert_eq!(cluster.state.changed_ids_since(cluster.state.applied() - 1).unwrap().len(), 1);
    }
    assert_eq!(cluster.audited().len() as u64, groups::AUDITED_ADDITIONS);
    assert!(cluster.audited().last().unwrap().ends_with("further additions of today are not listed"));
    cluster.members("g1", "remove", &["u7"]);
    assert_eq!(cluster.audited().last(), Some(&"edit_group Staff: removed u7"));
    cluster.now_ms += 24 * 3_600_000;
    cluster.members("g1", "add", &["u7"]);
    assert_eq!(cluster.audited().last(), Some(&"edit_group Staff: added u7"));
}

#[test]
fn a_full_directory_takes_no_new_identifier_but_that_of_a_leaver() {
    let mut cluster = with_ann();
    let mut directory = cluster.state.directory(ISSUER);
    directory.counters.entries = users::ENTRIES - 1;
    cluster.state.directories.insert(directory);
    cluster.create("u2", json!({ "userName": "bob" }));
    assert_eq!(cluster.send(DirectoryAction::Create, "u3", &json!({ "userName": "cy" })), Err(RejectionCode::Limit));
    cluster.set("u1", json!({ "userName": "0f3aAnn", "active": false }));
    cluster.set("u2", json!({ "title": "Editor" }));
}

#[test]
fn what_a_restore_has_written_into_entries_stands() {
    for restored in [entry("u1", false, 9_000, 0), entry("unknown", true, 9_000, 9)] {
        let mut cluster = with_ann();
        let id = Id::new(Kind::DirectoryEntry, &DirectoryName::UserName.of(ISSUER, "ann"));
        cluster.with_draft(|draft| draft.put_unaudited(&id, Some(restored.encode_to_vec().into())));
        cluster.set("u1", json!({ "title": "Editor" }));
        assert_eq!(cluster.by_name("ann"), restored);
        assert!(!cluster.state.is_active_in_directory(cluster.state.directory(ISSUER).user("u1").unwrap()));
        cluster.set("u1", json!({ "active": true }));
        assert_eq!((cluster.by_name("ann").user.as_str(), cluster.by_name("ann").active), ("u1", true));
    }
}

#[test]
fn erasing_drops_the_document_only_of_an_inactive_user() {
    let mut cluster = with_ann();
    cluster.with_draft(|draft| drop_if_inactive(draft, "u1"));
    assert!(cluster.state.directory(ISSUER).user("u1").is_some());
    cluster.set("u1", json!({ "active": false }));
    cluster.with_draft(|draft| drop_if_inactive(draft, "u1"));
    assert!(cluster.state.directory(ISSUER).user("u1").is_none());
    assert_eq!(cluster.all_entries(), vec![entry("u1", false, 2_000, 0); 3]);
}

#[test]
fn a_snapshot_has_the_directory_with_its_indexes() {
    assert!(State::default().to_sections().iter().all(|(name, _)| name != "directories"), "the previous release would reject it");
    let mut cluster = with_ann();
    cluster.create("g1", json!({ "displayName": "Staff", "members": ["u1"] }));
    let restored = State::from_sections(cluster.state.to_sections()).unwrap();
    assert_eq!(restored.to_sections(), cluster.state.to_sections());
    let directory = restored.directory(ISSUER);
    assert_eq!(directory.candidates(ResourceType::User, Some(Lookup::Email("ANN@corp.test"))), ["u1"]);
    assert_eq!(directory.candidates(ResourceType::Group, Some(Lookup::Name("staff"))), ["g1"]);
    assert!(directory.has_member("g1", "u1"));
    assert_eq!(directory.last_call_ms(), 2_000);
    assert_eq!(restored.directory("https://other.test").users().len(), 0);
}

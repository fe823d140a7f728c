use serde_json::json;

use super::*;
use crate::ResourceType::{Group, User};

const ENTERPRISE: &str = "urn:ietf:params:scim:schemas:extension:enterprise:2.0:User";

fn patch(resource_type: ResourceType, operations: &Value) -> Result<Change, Error> {
    Change::of_patch(resource_type, json!({ "Operations": operations }).to_string().as_bytes())
}

/// Applies the operations as the state machine does, from their stored form.
fn applied(change: &Change, before: &Value) -> Result<Value, Error> {
    let operations = Operations::from_stored(User, &change.operations.to_stored()).unwrap();
    operations.apply(before.as_object().unwrap().clone()).map(Value::from)
}

#[test]
fn a_new_user_keeps_known_attributes_and_no_password() {
    let sent = json!({
        "schemas": ["urn:ietf:params:scim:schemas:core:2.0:User", ENTERPRISE],
        "id": "chosen-by-the-client",
        "USERNAME": "Ann@Example.org",
        "password": "hunter2",
        "name": { "GivenName": "Ann", "middleName": null, "maidenName": "B" },
        "emails": [{ "primary": "True", "type": "work", "value": "ann@example.org" }],
        "title": null,
        "groups": [],
        "roles": [],
        "meta": { "resourceType": "User" },
        "active": true,
        ENTERPRISE: { "employeeNumber": 7, "manager": "u2" },
        "urn:ietf:params:scim:schemas:extension:custom:2.0:User": { "title": "other" },
    });
    let change = Change::of_resource(User, sent.to_string().as_bytes()).unwrap();
    assert_eq!(change.active, Active::Stated(true));
    assert!(!String::from_utf8(change.operations.to_stored()).unwrap().contains("hunter2"));
    let expected = json!({
        "userName": "Ann@Example.org",
        "name": { "givenName": "Ann" },
        "emails": [{ "primary": true, "type": "work", "value": "ann@example.org" }],
        "employeeNumber": "7",
        "manager": { "value": "u2" },
    });
    assert_eq!(applied(&change, &json!({})).unwrap(), expected);
}

#[test]
fn a_resource_changes_active_and_members_only_if_it_has_them() {
    for body in [r#"{"userName":"ann"}"#, r#"{"userName":"ann","active":null}"#] {
        assert_eq!(Change::of_resource(User, body.as_bytes()).unwrap().active, Active::Unchanged, "{body}");
    }
    assert_eq!(Change::of_resource(Group, br#"{"displayName":"a"}"#).unwrap().members, MemberChange::default());
    assert!(Change::of_resource(Group, br#"{"displayName":"a","members":[]}"#).unwrap().members.replaces);
}

#[test]
fn every_spelling_of_a_deactivation_is_understood() {
    for operations in [
        json!([{ "op": "Replace", "path": "active", "value": "False" }]),
        json!([{ "op": "replace", "path": "active", "value": false }]),
        json!([{ "op": "replace", "value": { "active": false } }]),
        json!([{ "op": "Add", "path": "Active", "value": [{ "$ref": null, "value": "false" }] }]),
        json!([{ "OP": "REPLACE", "Path": "urn:ietf:params:scim:schemas:core:2.0:User:active", "Value": false }]),
        json!([{ "op": "replace", "path": "active", "value": true }, { "op": "replace", "path": "active", "value": false }]),
        json!([{ "op": "replace", "path": "active", "value": false }, { "op": "remove", "path": "active" }]),
        json!([{ "op": "Add", "path": "roles[primary eq \"True\"].value", "value": "a" }, { "op": "Add", "path": "active", "value": "False" }]),
    ] {
        assert_eq!(patch(User, &operations).unwrap().active, Active::Stated(false), "{operations}");
    }
    assert_eq!(patch(User, &json!([{ "op": "Replace", "path": "active", "value": "True" }])).unwrap().active, Active::Stated(true));
    assert_eq!(patch(User, &json!([{ "op": "remove", "path": "active" }])).unwrap().active, Active::Removed);
    assert_eq!(patch(User, &json!([{ "op": "add", "path": "title", "value": "a" }])).unwrap().active, Active::Unchanged);
}

#[test]
fn operations_change_what_their_paths_select() {
    let work = json!({ "type": "work", "value": "a@work.example", "primary": true });
    let home = json!({ "type": "home", "value": "a@home.example" });
    let before = json!({ "name": { "givenName": "A", "familyName": "B" }, "emails": [work, home], "department": "R&D" });
    for (operations, attribute, expected) in [
        (json!([{ "op": "Replace", "path": "name.familyName", "value": "C" }]), "name", json!({ "givenName": "A", "familyName": "C" })),
        (json!([{ "op": "replace", "value": { "name.givenName": "C" } }]), "name", json!({ "givenName": "C", "familyName": "B" })),
        (json!([{ "op": "replace", "path": "name", "value": { "givenName": null } }]), "name", json!({ "familyName": "B" })),
        (json!([{ "op": "Remove", "path": "name.givenName" }, { "op": "Remove", "path": "name.familyName" }]), "name", Value::Null),
        (
            json!([{ "op": "Replace", "path": "emails[type eq \"home\"].value", "value": "b@home.example" }]),
            "emails",
            json!([work, { "type": "home", "value": "b@home.example" }]),
        ),
        (
            json!([{ "op": "Add", "path": "phoneNumbers[type eq \"mobile\"].value", "value": "1" }]),
            "phoneNumbers",
            json!([{ "type": "mobile", "value": "1" }]),
        ),
        (
            json!([{ "op": "replace", "value": { "addresses[type eq \"work\"].country": "NO", "addresses[type eq \"work\"].region": "Oslo" } }]),
            "addresses",
            json!([{ "type": "work", "country": "NO", "region": "Oslo" }]),
        ),
        (json!([{ "op": "remove", "path": "emails[type eq \"WORK\"]" }]), "emails", json!([home])),
        (json!([{ "op": "remove", "path": "emails[type eq \"other\"]" }]), "emails", json!([work, home])),
        (json!([{ "op": "remove", "path": "emails", "value": [{ "value": "a@home.example" }] }]), "emails", json!([work])),
        (json!([{ "op": "remove", "path": "emails", "value": [] }]), "emails", json!([work, home])),
        (json!([{ "op": "remove", "path": "emails" }]), "emails", Value::Null),
        (json!([{ "op": "add", "path": "emails", "value": [home] }]), "emails", json!([work, home])),
        (json!([{ "op": "replace", "path": "emails", "value": [home] }]), "emails", json!([home])),
        (
            json!([{ "op": "add", "path": "emails", "value": { "value": "new", "primary": true } }]),
            "emails",
            json!([{ "type": "work", "value": "a@work.example", "primary": false }, home, { "value": "new", "primary": true }]),
        ),
        (json!([{ "op": "Add", "path": format!("{ENTERPRISE}:manager"), "value": "u2" }]), "manager", json!({ "value": "u2" })),
        (json!([{ "op": "Add", "path": "manager", "value": [{ "$ref": null, "value": "u2" }] }]), "manager", json!({ "value": "u2" })),
        (json!([{ "op": "replace", "value": { format!("{ENTERPRISE}:department"): "Sales" } }]), "department", json!("Sales")),
        (json!([{ "op": "remove", "path": ENTERPRISE }]), "department", Value::Null),
        (json!([{ "op": "add", "path": "title", "value": "a" }, { "op": "remove", "path": "title" }]), "title", Value::Null),
        (json!([{ "op": "remove", "path": "title" }, { "op": "add", "path": "title", "value": "a" }]), "title", json!("a")),
        (json!([{ "op": "replace", "path": "password", "value": "hunter2" }]), "password", Value::Null),
    ] {
        let mut after = applied(&patch(User, &operations).unwrap(), &before).unwrap();
        assert_eq!(after[attribute], expected, "{operations}");
        let mut others = before.clone();
        others[attribute] = Value::Null;
        after[attribute] = Value::Null;
        assert_eq!(after, others, "{operations} changes nothing else");
    }
}

#[test]
fn operations_on_members_count_in_their_order() {
    let add = |id: &str| json!({ "op": "Add", "path": "members", "value": [{ "$ref": null, "value": id, "display": "x" }] });
    let remove = |id: &str| json!({ "op": "remove", "path": format!("members[value eq \"{id}\"]") });
    for (operations, replaces, added, removed) in [
        (json!([add("a")]), false, "a", ""),
        (json!([remove("a")]), false, "", "a"),
        (json!([{ "op": "Remove", "path": "members", "value": [{ "value": "a" }, { "value": "b" }] }]), false, "", "a b"),
        (json!([{ "op": "Remove", "path": "members", "value": [] }]), false, "", ""),
        (json!([{ "op": "remove", "path": "members" }]), true, "", ""),
        (json!([add("a"), { "op": "replace", "path": "members", "value": [{ "value": "b" }] }, add("c")]), true, "b c", ""),
        (json!([add("a"), remove("a")]), false, "", "a"),
        (json!([remove("a"), add("a")]), false, "a", ""),
        (json!([{ "op": "add", "value": { "members": [{ "value": "a" }] } }]), false, "a", ""),
        (json!([{ "op": "replace", "value": { "id": "g1", "displayName": "renamed" } }]), false, "", ""),
    ] {
        let ids = |list: &str| list.split_whitespace().map(str::to_owned).collect();
        let expected = MemberChange { replaces, added: ids(added), removed: ids(removed) };
        assert_eq!(patch(Group, &operations).unwrap().members, expected, "{operations}");
    }
}

#[test]
fn an_invalid_request_gets_the_type_of_its_error() {
    let title = json!({ "op": "add", "path": "title", "value": "a" });
    let emails: Vec<Value> = (0..21).map(|n| json!({ "op": "add", "path": "emails", "value": n })).collect();
    for (resource_type, operations, expected) in [
        (User, json!({}), ErrorType::InvalidSyntax),
        (User, json!([{ "op": "move", "path": "title" }]), ErrorType::InvalidSyntax),
        (User, json!([{ "op": "remove" }]), ErrorType::NoTarget),
        (User, json!([{ "op": "add", "path": "title" }]), ErrorType::InvalidValue),
        (User, json!([{ "op": "remove", "path": "userName" }]), ErrorType::Mutability),
        (User, json!([{ "op": "replace", "path": "userName", "value": " " }]), ErrorType::InvalidValue),
        (User, json!([{ "op": "replace", "path": "active", "value": "no" }]), ErrorType::InvalidValue),
        (User, json!([{ "op": "replace", "path": "title", "value": "a".repeat(4_097) }]), ErrorType::InvalidValue),
        (User, json!([{ "op": "remove", "path": "emails[type eq" }]), ErrorType::InvalidPath),
        (User, json!([{ "op": "remove", "path": "name[givenName pr]" }]), ErrorType::InvalidPath),
        (User, json!([{ "op": "replace", "path": "emails[type co \"w\"].value", "value": "a" }]), ErrorType::NoTarget),
        (User, vec![title; 201].into(), ErrorType::InvalidValue),
        (User, emails.into(), ErrorType::InvalidValue),
        (Group, json!([{ "op": "remove", "path": "members", "value": [{ "display": "Ann" }] }]), ErrorType::InvalidValue),
        (Group, json!([{ "op": "remove", "path": "members[value pr]" }]), ErrorType::InvalidFilter),
    ] {
        let error = patch(resource_type, &operations).and_then(|change| applied(&change, &json!({}))).unwrap_err();
        assert_eq!(error.error_type, Some(expected), "{operations}: {}", error.detail);
    }
    assert_eq!(Change::of_resource(User, b"{").unwrap_err().error_type, Some(ErrorType::InvalidSyntax));
    assert_eq!(Change::of_resource(Group, b"{}").unwrap_err().detail, "`displayName` is required.");
}

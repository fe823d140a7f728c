use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tidegate_routing::ObservedState;

use super::*;
use crate::read::{Health, HealthRow};

fn read<T: DeserializeOwned>(json: Value) -> Received<T> {
    Received::read(json).unwrap()
}

#[test]
fn a_newer_response_is_read_and_keeps_what_is_unknown() {
    let known = json!({ "endpoint": "a", "state": "sleeping", "reason": "night", "verdict": "healthy", "new": 1 });
    let unreadable = json!({ "endpoint": "b", "verdict": "undecided" });
    let mut health = read::<Health>(json!({ "rows": [known, unreadable, { "endpoint": "c" }], "new": [2] }));
    assert_eq!(health.retain("/rows", &|row: &HealthRow| row.endpoint != "c").unwrap(), 1);
    assert_eq!(health.table.rows.iter().map(|row| (&*row.endpoint, row.state)).collect::<Vec<_>>(), [("a", ObservedState::Unknown)]);
    assert_eq!(json!(health), json!({ "rows": [known, unreadable], "new": [2] }));
}

#[test]
fn an_older_response_is_not_taken_for_more_than_it_says() {
    let plan = read::<ChangeResponse>(json!({ "base_revision": 4, "dry_run": true, "changes": [] }));
    assert!(plan.written.is_none() && plan.is_empty());
    assert_eq!(read::<ChangeResponse>(json!({ "base_revision": 4, "revision": 9, "changed": 1 })).revision(), 9);
    assert!(read::<KeyBlocked>(json!({ "revision": 9, "changed": 1 })).confirmation.is_none());
    let waited = read::<KeyBlocked>(json!({ "revision": 9, "changed": 1, "confirmed": 1, "missing": [{ "edge": "e" }] }));
    assert!(!waited.body.confirmation.unwrap().is_complete());
    assert_eq!(read::<NodeStatus>(json!({ "node_id": 1 })).feature_level.reminder(), None);
}

#[test]
fn a_full_disk_and_a_lost_quorum_are_problems_and_a_silent_node_is_a_warning() {
    let node = read::<NodeStatus>(json!({ "node_id": 1 }));
    let cluster = |other: Value| read::<ClusterStatus>(json!({ "leader": 1, "members": [{ "id": 1, "name": "c1" }, other] }));
    let healthy = cluster(json!({ "id": 2, "disk_full": false, "responds": true }));
    assert!(healthy.problems(&node).is_empty() && healthy.warnings().is_empty());
    let full = cluster(json!({ "id": 2, "name": "c2", "disk_full": true, "responds": false }));
    assert_eq!(full.problems(&node), ["the disk of control node `c2` is nearly full"]);
    assert!(full.warnings()[0].starts_with("control node `c2` does not respond"));
    let stuck = read::<NodeStatus>(json!({ "node_id": 1, "refusing": "a", "usage_problem": "b" }));
    assert_eq!(healthy.problems(&stuck), ["this control node rejects commands: a", "this control node stores no usage: b"]);
    let lost = read::<ClusterStatus>(json!({ "check": { "problems": ["no quorum"], "warnings": [] } }));
    assert_eq!((lost.problems(&node), lost.warnings()), (vec!["no quorum".to_owned()], vec![]));
}

#[test]
fn a_region_whose_edges_respond_has_a_stopped_node_and_no_broken_link() {
    let seen_with = |regions_of_edges: &[&str], has_quorum: bool| {
        let member =
            |region: &str, responds| json!({ "name": format!("control-{region}"), "region": region, "voter": true, "responds": responds });
        let members = [member("eu", true), member("us", has_quorum), member("ap", false)];
        let links = [json!({ "regions": ["ap", "eu"], "state": "down" })];
        let mut cluster = read::<ClusterStatus>(json!({ "leader": 1, "members": members, "links": links })).body;
        cluster.locate_silence(&regions_of_edges.iter().copied().collect());
        cluster
    };
    let stopped = seen_with(&["ap", "eu"], true);
    assert_eq!(stopped.warnings(), ["control node `control-ap` does not respond in ap. Check its process and its disk"]);
    assert_eq!(stopped.links[0].state, LinkStatus::Unknown);

    let cut = seen_with(&["eu"], true);
    assert!(matches!(&cut.warnings()[..], [only] if only.starts_with("no control node or edge of ap responds")), "{:?}", cut.warnings());
    assert_eq!(cut.links[0].state, LinkStatus::Down);

    let without_quorum = seen_with(&["eu"], false);
    assert_eq!(without_quorum.links[0].state, LinkStatus::Unknown);
    assert!(without_quorum.warnings()[0].ends_with("Either it is cut off, or `control-ap` must be started"));
}

#[test]
fn one_invalid_field_of_a_spec_does_not_hide_the_others() {
    let policy = PolicyOutline::of(&json!({ "limits": [{ "spend_per_day": 1 }], "rules": { "tags": null, "alerts": ["a"] } }));
    assert_eq!((policy.limits.len(), policy.rules.alerts.len()), (1, 1));
}

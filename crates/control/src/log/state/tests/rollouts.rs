//! Tests staged rollouts, and proposals of a former leader.

use tidegate_proto::v1::RevertRollout;

use super::*;

#[test]
fn a_risky_change_reaches_named_edges_first_and_then_everyone() {
    let mut cluster = Cluster::default();
    cluster.done(&change(&[(Kind::Endpoint, "e", "1")], &[], true));
    cluster.done(&change(&[(Kind::Endpoint, "e", "2"), (Kind::Workspace, "w", "1")], &[], false));
    assert_eq!(cluster.body_for("x", Kind::Endpoint, "e").as_deref(), Some("1"), "no edge is named yet");
    assert_eq!(cluster.body_for("x", Kind::Workspace, "w").as_deref(), Some("1"), "workspaces are not staged");
    cluster.advance(RolloutStage::Waiting, RolloutStage::Canary, &["x"]);
    assert_eq!(cluster.body_for("x", Kind::Endpoint, "e").as_deref(), Some("2"));
    assert_eq!(cluster.body_for("y", Kind::Endpoint, "e").as_deref(), Some("1"));
    let seen = cluster.state.changed_ids_since(2).unwrap();
    assert!(seen.contains(&Id::new(Kind::Endpoint, "e")), "edges look again when a stage begins");
    cluster.advance(RolloutStage::Canary, RolloutStage::Done, &[]);
    assert_eq!(cluster.body_for("y", Kind::Endpoint, "e").as_deref(), Some("2"));
    assert!(cluster.state.rollouts().running().is_none());
    assert_eq!(cluster.state.settled().digest(), cluster.state.newest().digest());
}

#[test]
fn a_reverted_rollout_leaves_everyone_with_what_was() {
    let mut cluster = Cluster::default();
    cluster.done(&change(&[(Kind::Endpoint, "e", "1")], &[], true));
    cluster.done(&change(&[(Kind::Endpoint, "e", "2"), (Kind::Endpoint, "f", "1")], &[], false));
    cluster.advance(RolloutStage::Waiting, RolloutStage::Canary, &["x"]);
    cluster.done(&command(command::Body::RevertRollout(RevertRollout { revision: 2, cause: "x refused it".into() })));
    for edge in ["x", "y"] {
        assert_eq!(cluster.body_for(edge, Kind::Endpoint, "e").as_deref(), Some("1"));
        assert_eq!(cluster.body_for(edge, Kind::Endpoint, "f"), None);
    }
    let last = cluster.state.rollouts().iter().next_back().unwrap();
    assert_eq!((last.stage(), last.note.as_str()), (RolloutStage::Reverted, "x refused it"));
    assert_eq!(cluster.state.settled().digest(), cluster.state.newest().digest());
    let again = cluster.rejected(&command(command::Body::RevertRollout(RevertRollout { revision: 2, cause: String::new() })));
    assert_eq!(again.code(), RejectionCode::NotFound);
}

#[test]
fn a_second_risky_change_carries_what_the_first_had_not_finished() {
    let mut cluster = Cluster::default();
    cluster.done(&change(&[(Kind::Endpoint, "e", "1")], &[], false));
    cluster.advance(RolloutStage::Waiting, RolloutStage::Canary, &["x"]);
    cluster.done(&change(&[(Kind::Endpoint, "f", "1")], &[], false));
    let running = cluster.state.rollouts().running().unwrap();
    assert_eq!((running.revision, running.changes.len()), (3, 2));
    assert_eq!(cluster.body_for("x", Kind::Endpoint, "e"), None, "its edges are named anew");
    assert_eq!(cluster.state.rollouts().iter().next().unwrap().stage(), RolloutStage::Superseded);
    // A task that still thinks of the first one is rejected.
    let late =
        AdvanceRollout { revision: 1, from: RolloutStage::Canary.into(), to: RolloutStage::Done.into(), ..AdvanceRollout::default() };
    assert_eq!(cluster.rejected(&command(command::Body::AdvanceRollout(late))).code(), RejectionCode::NotFound);
}

#[test]
fn an_immediate_change_leaves_the_rest_of_a_rollout_running() {
    let mut cluster = Cluster::default();
    cluster.done(&change(&[(Kind::Endpoint, "e", "1"), (Kind::Endpoint, "f", "1")], &[], false));
    cluster.done(&change(&[(Kind::Endpoint, "e", "2")], &[], true));
    assert_eq!(cluster.body_for("y", Kind::Endpoint, "e").as_deref(), Some("2"));
    assert_eq!(cluster.state.rollouts().running().unwrap().revision, 1);
    cluster.done(&change(&[(Kind::Endpoint, "f", "1")], &[], true));
    assert!(cluster.state.rollouts().running().is_none());
}

#[test]
fn a_command_of_a_replaced_leader_is_rejected() {
    let mut cluster = Cluster::default();
    let late = Command { term: 9, ..command(command::Body::Expire(Expire::default())) };
    assert_eq!(cluster.rejected(&late).code(), RejectionCode::StaleTerm);
}

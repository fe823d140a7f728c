//! The feature level in the log and in snapshots.

use prost::Message;
use tidegate_proto::FeatureLevel;
use tidegate_proto::v1::{FeatureLevelSection, HealthBatch, HealthCell, RegionCells, UptimeCount, UptimeShare};

use super::*;

fn drain(started_at: u64) -> Command {
    let target = Some(id(Kind::Provider, "acme"));
    let value = Override { target, action: OverrideAction::Drain.into(), started_at, ..Override::default() };
    command(command::Body::PutOverride(PutOverride { value: Some(value) }))
}

fn health(state: i32, up_seconds: u64) -> Command {
    let cells = vec![HealthCell { endpoint: 7, state, ..HealthCell::default() }];
    let counts = vec![UptimeCount { endpoint: 7, ok: 5, up_seconds, ..UptimeCount::default() }];
    command(command::Body::HealthBatch(HealthBatch {
        regions: vec![RegionCells { region: "eu".into(), cells }],
        shares: vec![UptimeShare { region: "eu".into(), node_id: 1, seq: 1, minute: 0, counts }],
        ..HealthBatch::default()
    }))
}

#[test]
fn the_level_is_the_same_after_the_log_and_after_a_snapshot() {
    let table = [
        ("a drain of the first release", drain(0), FeatureLevel::V1),
        ("health of the first release", health(0, 0), FeatureLevel::V1),
        ("a drain with its start time", drain(9), FeatureLevel::V2),
        ("a state beside a verdict", health(2, 0), FeatureLevel::V2),
        ("seconds of uptime", health(0, 60), FeatureLevel::V2),
        ("the record of level 2", command(raise_feature_level(FeatureLevel::V2, 1)), FeatureLevel::V2),
        ("a finalized upgrade", command(raise_feature_level(FeatureLevel::V3, 1)), FeatureLevel::V3),
    ];
    for (what, command, level) in table {
        let mut cluster = Cluster::default();
        cluster.done(&change(&[(Kind::Provider, "acme", "{}")], &[], true));
        cluster.done(&command);
        let sections = cluster.state.to_sections();
        // Older binaries reject a snapshot with a section that they do not know.
        assert_eq!(sections.iter().any(|(name, _)| name == "feature_level"), level >= FeatureLevel::V3, "{what}");
        assert_eq!((cluster.state.feature_level(), State::from_sections(sections).unwrap().feature_level()), (level, level), "{what}");
    }
}

#[test]
fn the_level_never_falls_and_each_rise_is_audited_once() {
    let mut cluster = Cluster::default();
    for level in [FeatureLevel::V3, FeatureLevel::V3] {
        cluster.done(&command(raise_feature_level(level, 1)));
    }
    let audited: Vec<_> = cluster.state.audit().entries().map(|entry| (entry.action.clone(), entry.actor.clone())).collect();
    assert_eq!(audited, [("feature level 3".to_owned(), "ann".to_owned())]);
    cluster.done(&command(raise_feature_level(FeatureLevel::V2, 1)));
    assert_eq!(cluster.state.feature_level(), FeatureLevel::V3);
}

#[test]
fn a_snapshot_of_an_unsupported_level_is_rejected() {
    let mut sections = State::default().to_sections();
    sections.push((
        "feature_level".into(),
        FeatureLevelSection { cluster: None, level: FeatureLevel::NEWEST.get() + 1, cluster_uid: 1 }.encode_to_vec().into(),
    ));
    let error = State::from_sections(sections).unwrap_err();
    assert!(matches!(error, SectionError::FeatureLevel(_)) && error.to_string().contains("use a newer version"), "{error}");
}

#[test]
fn the_first_uid_stays_and_survives_a_snapshot() {
    let mut cluster = Cluster::default();
    cluster.done(&command(raise_feature_level(FeatureLevel::V2, 5)));
    assert_eq!(cluster.state.cluster_uid(), 0, "binaries of level 2 could not store it");
    for uid in [7, 9] {
        cluster.done(&command(raise_feature_level(FeatureLevel::V3, uid)));
    }
    assert_eq!(State::from_sections(cluster.state.to_sections()).unwrap().cluster_uid(), 7);
}

//! The feature level in the log and in snapshots.

use prost::Message;
use tidegate_proto::FeatureLevel;
use tidegate_proto::v1::FeatureLevelSection;

use super::*;

fn raise(level: u32, cluster_uid: u64) -> Command {
    command(raise_feature_level(FeatureLevel::new(level).unwrap(), cluster_uid, b"key"))
}

#[test]
fn the_level_is_the_same_after_the_log_and_after_a_snapshot() {
    for (level, is_migrated) in [(1, false), (6, false), (7, true)] {
        let mut cluster = Cluster::default();
        cluster.done(&raise(level, 1));
        let sections = cluster.state.to_sections();
        assert_eq!(State::level_in(&sections).unwrap().get(), level);
        let restored = State::from_sections(sections).unwrap();
        assert_eq!(restored.feature_level().get(), level);
        assert_eq!(restored.is_migrated(), is_migrated, "level {level}");
    }
}

#[test]
fn the_level_never_falls_and_each_rise_is_audited_once() {
    let mut cluster = Cluster::default();
    for level in [7, 7, 6] {
        cluster.done(&raise(level, 1));
    }
    let audited: Vec<_> = cluster.state.audit().entries().map(|entry| (entry.action.clone(), entry.actor.clone())).collect();
    assert_eq!(audited, [("feature level 7".to_owned(), "ann".to_owned())]);
    assert_eq!(cluster.state.feature_level(), FeatureLevel::V7);
}

#[test]
fn a_snapshot_of_an_unsupported_level_is_rejected() {
    let mut sections = State::default().to_sections();
    sections.push((
        "feature_level".into(),
        FeatureLevelSection { level: FeatureLevel::NEWEST.get() + 1, cluster_uid: 1, ..FeatureLevelSection::default() }
            .encode_to_vec()
            .into(),
    ));
    let error = State::from_sections(sections).unwrap_err();
    assert!(matches!(error, SectionError::FeatureLevel(_)) && error.to_string().contains("use a newer version"), "{error}");
}

#[test]
fn the_first_uid_stays_and_survives_a_snapshot() {
    let mut cluster = Cluster::default();
    for uid in [7, 9] {
        cluster.done(&raise(7, uid));
    }
    assert_eq!(State::from_sections(cluster.state.to_sections()).unwrap().cluster_uid(), 7);
}

//! Tests how a region's outages affect other regions and the history.

use tidegate_proto::FeatureLevel;
use tidegate_proto::v1::{Elsewhere, FailedAttempt, HealthBatch, RegionCells, ScopeEvidence, StateReason};

use super::*;

const DOMAIN: u64 = 7;

/// `busy` is used in the region with the outage, and `quiet` is not. `other` has another provider.
fn configured() -> ConfiguredFleet {
    let endpoint =
        |(name, domain): (&str, u64)| ConfiguredEndpoint { domain, name: name.to_owned(), provider: "acme".to_owned(), drained: false };
    [("busy", DOMAIN), ("quiet", DOMAIN), ("other", 8)].into_iter().map(endpoint).collect()
}

fn step(fleet: &mut Fleet, agreed: &Health, millis: u64) {
    fleet.tick(agreed, at(millis));
    fleet.observe(&configured(), UNIX_MS + millis, at(millis));
}

fn publish(fleet: &mut Fleet, region: &str, agreed: &mut Health, millis: u64) {
    let cells = fleet.digest(agreed, UNIX_MS + millis, at(millis)).unwrap().digest.cells;
    agreed.apply(
        HealthBatch { regions: vec![RegionCells { region: region.into(), cells }], shares: Vec::new(), quality: Vec::new() },
        UNIX_MS + millis,
    );
}

/// A region of 3 edges, at which 5 models of the failure domain fail like this, and then 2 probes.
fn failing(region: &str, level: FeatureLevel, like: FailedAttempt, shared: bool) -> Fleet {
    let mut fleet = Fleet::new(region, 2, 2);
    fleet.tick(&Health::default(), Timestamp(0));
    fleet.set_feature_level(level);
    all(&mut fleet, 3, 1, &ReportCell { endpoint: EndpointId::of("busy").0, ..cell(9, 0) }, at(0));
    step(&mut fleet, &Health::default(), 0);
    for edge in 0..3 {
        let failures = (0..5).map(|group| FailedAttempt { attempt: edge * 5 + group, group, tenant: 1, ..like }).collect();
        let evidence = vec![ScopeEvidence { scope: DOMAIN, groups: 3, failures, shared, probes_failed: 1, ..ScopeEvidence::default() }];
        fleet.take_report(&format!("edge-{edge}"), HealthReport { evidence, ..report(2, Vec::new()) }, UNIX_MS, at(100));
    }
    step(&mut fleet, &Health::default(), 250);
    assert!(fleet.outage(EndpointId::of("busy")).is_some_and(|outage| outage.is_confirmed));
    fleet
}

/// What a region without traffic tells its edges of each endpoint.
fn heard(agreed: &Health) -> [Option<Elsewhere>; 3] {
    let mut quiet = fleet();
    [0, 250].into_iter().for_each(|millis| step(&mut quiet, agreed, millis));
    ["busy", "quiet", "other"].map(|name| quiet.endpoints.get(&EndpointId::of(name))?.published().elsewhere)
}

#[test]
fn the_outage_of_a_pool_lowers_all_its_endpoints_in_other_regions() {
    let silent = FailedAttempt { overdue: true, ..Default::default() };
    let unreachable = FailedAttempt { connect: true, ..Default::default() };
    for (regions, level, like, is_one_tenants, expected) in [
        (&["us"][..], FeatureLevel::V4, silent, false, Some(Verdict::Healthy)),
        (&["us", "ap"], FeatureLevel::V4, silent, false, Some(Verdict::Degraded)),
        (&["us"], FeatureLevel::V4, unreachable, false, None),
        (&["us", "ap"], FeatureLevel::V4, unreachable, false, Some(Verdict::Degraded)),
        (&["us", "ap"], FeatureLevel::V4, silent, true, None),
        (&["us", "ap"], FeatureLevel::V3, silent, false, None),
    ] {
        let mut agreed = Health::default();
        regions.iter().for_each(|region| publish(&mut failing(region, level, like, is_one_tenants), region, &mut agreed, 250));
        let [busy, quiet, other] = heard(&agreed);
        let seen = quiet.map(|quiet| (quiet.verdict(), quiet.success_permille, quiet.confidence, quiet.regions as usize));
        assert_eq!(seen, expected.map(|verdict| (verdict, 0, 100, regions.len())), "{regions:?} {level:?} {like:?} {is_one_tenants}");
        assert!(other.is_none() && (expected.is_none() || busy == quiet));
    }
}

#[test]
fn an_outage_enters_the_log_once_and_its_end_does_not_wait() {
    let mut fleet = failing("us", FeatureLevel::V4, FailedAttempt::default(), false);
    let mut agreed = Health::default();
    publish(&mut fleet, "us", &mut agreed, 250);
    assert!(fleet.digest(&agreed, UNIX_MS, at(500)).is_none());
    let evidence = vec![ScopeEvidence { scope: DOMAIN, proofs: 3, ..ScopeEvidence::default() }];
    fleet.take_report("edge-0", HealthReport { evidence, ..report(3, Vec::new()) }, UNIX_MS, at(600));
    step(&mut fleet, &agreed, 750);
    assert!(fleet.digest(&agreed, UNIX_MS, at(750)).unwrap().urgent);
    publish(&mut fleet, "us", &mut agreed, 750);
    assert_eq!(heard(&agreed)[1], None);
}

#[test]
fn a_slow_minute_is_uptime_with_a_reason() {
    let mut fleet = fleet();
    let agreed = Health::default();
    step(&mut fleet, &agreed, 1_000);
    for (seq, slow) in [(1, true), (2, false)] {
        all(&mut fleet, 2, seq, &ReportCell { endpoint: EndpointId::of("busy").0, slow, ..cell(9, 0) }, at(seq * 1_000));
        step(&mut fleet, &agreed, seq * 1_000);
    }
    step(&mut fleet, &agreed, 110_000);
    let count = fleet.digest(&agreed, UNIX_MS + 110_000, at(110_000)).unwrap().digest.shares[0]
        .counts
        .iter()
        .find(|one| one.provider.is_none())
        .unwrap()
        .clone();
    assert_eq!((count.up_seconds, count.down_seconds, count.down_reason()), (59, 0, StateReason::Slow));
}

//! Tests how a region's outages affect other regions and the history.

use tidegate_proto::v1::{EndpointObservations, FailedAttempt, HealthBatch, RegionCells, ScopeEvidence, StateReason};

use super::*;

const DOMAIN: u64 = 7;

/// `busy` is used in the region with the outage, and `quiet` is not. `other` has another provider.
fn configured() -> ConfiguredFleet {
    let endpoint =
        |(name, domain): (&str, u64)| ConfiguredEndpoint { domain, name: name.to_owned(), provider: "acme".to_owned(), drained: false };
    [("busy", DOMAIN), ("quiet", DOMAIN), ("other", 8)].into_iter().map(endpoint).collect()
}

fn step(fleet: &mut Fleet, agreed: &AgreedHealth, millis: u64) {
    fleet.observe(&configured(), UNIX_MS + millis, at(millis));
    fleet.tick(agreed, at(millis));
}

fn publish(fleet: &mut Fleet, region: &str, agreed: &mut AgreedHealth, millis: u64) {
    let cells = fleet.digest(agreed, UNIX_MS + millis, at(millis)).unwrap().digest.cells;
    agreed.apply(
        HealthBatch { regions: vec![RegionCells { region: region.into(), cells }], shares: Vec::new(), ..Default::default() },
        UNIX_MS + millis,
    );
}

/// The report of an edge that has seen this at `busy`, in this second.
fn seen(sign: Sign, count: u32, second: u64) -> HealthReport {
    let busy = EndpointId::of("busy").0;
    let observations = vec![EndpointObservations {
        endpoint: busy,
        seconds: vec![0],
        signs: vec![sign as u32],
        counts: vec![count],
        ..Default::default()
    }];
    HealthReport { window_start: UNIX_MS / 1_000 + second, observations, ..report(second + 1, Vec::new()) }
}

/// A region of 3 edges, at each of which `busy` fails 5 times, and so many models of its failure domain with it.
fn failing(region: &str, models: u64, connect: bool) -> Fleet {
    failing_with(region, models, FailedAttempt { connect, ..Default::default() }, None)
}

/// The attempts in the failure domain are all like `attempt`. The newest that was served there began `started_ms` ago.
fn failing_with(region: &str, models: u64, attempt: FailedAttempt, started_ms: Option<u32>) -> Fleet {
    let mut fleet = Fleet::new(region, 2, 2);
    fleet.tick(&AgreedHealth::default(), Timestamp(0));
    step(&mut fleet, &AgreedHealth::default(), 0);
    for edge in 0..3 {
        let failures = (0..5).map(|n| FailedAttempt { attempt: edge * 5 + n, group: n % models, tenant: 1, ..attempt });
        let evidence = vec![ScopeEvidence { scope: DOMAIN, groups: 3, started_ms, failures: failures.collect(), ..Default::default() }];
        let cell = if attempt.connect { ReportCell { connect: 5, ..cell(0, 0) } } else { cell(0, 5) };
        let cells = vec![ReportCell { endpoint: EndpointId::of("busy").0, ..cell }];
        fleet.take_report(&format!("edge-{edge}"), HealthReport { evidence, cells, ..seen(Sign::Failed, 5, 0) }, UNIX_MS, at(100));
    }
    step(&mut fleet, &AgreedHealth::default(), 250);
    assert_eq!(fleet.observed(EndpointId::of("busy")), ObservedState::Down);
    fleet
}

/// Whether a region tells its edges to avoid each endpoint.
fn avoided(fleet: &mut Fleet, agreed: &AgreedHealth, millis: u64) -> [bool; 3] {
    [millis, millis + 250].into_iter().for_each(|millis| step(fleet, agreed, millis));
    ["busy", "quiet", "other"]
        .map(|name| fleet.endpoints.get(&EndpointId::of(name)).is_some_and(|one| one.published().status().is_down_elsewhere))
}

#[test]
fn other_regions_avoid_a_vendors_outage_and_failed_connections_need_a_second_region() {
    for (regions, models, connect, expected) in [
        (&["us"][..], 5, false, [true, true, false]),
        (&["us"], 1, false, [true, false, false]),
        (&["us"], 5, true, [false; 3]),
        (&["us", "ap"], 5, true, [true, true, false]),
    ] {
        let mut agreed = AgreedHealth::default();
        for region in regions {
            publish(&mut failing(region, models, connect), region, &mut agreed, 250);
        }
        assert_eq!(avoided(&mut fleet(), &agreed, 0), expected, "{regions:?} {models} {connect}");
    }
}

#[test]
fn overdue_attempts_extend_an_outage_to_the_provider_unless_a_later_one_was_served() {
    let overdue = FailedAttempt { overdue: true, started_ms: 3_000, ..Default::default() };
    for (served_ms_ago, expected) in [(None, [true, true, false]), (Some(4_000), [true, true, false]), (Some(2_000), [true, false, false])]
    {
        let mut agreed = AgreedHealth::default();
        publish(&mut failing_with("us", 5, overdue, served_ms_ago), "us", &mut agreed, 250);
        assert_eq!(avoided(&mut fleet(), &agreed, 0), expected, "{served_ms_ago:?}");
    }
}

#[test]
fn a_regions_own_success_and_the_age_of_the_news_end_its_caution() {
    let mut agreed = AgreedHealth::default();
    publish(&mut failing("us", 5, false), "us", &mut agreed, 250);
    let mut fleet = fleet();
    assert_eq!(avoided(&mut fleet, &agreed, 0), [true, true, false]);
    fleet.take_report("edge-0", seen(Sign::ProbeServed, 1, 2), UNIX_MS, at(2_000));
    assert_eq!(avoided(&mut fleet, &agreed, 2_000), [false, true, false]);
    // Without a leader there are no entries, and the cells of other regions age by the node's own time.
    assert_eq!(avoided(&mut fleet, &agreed, 15_250), [false; 3]);
}

#[test]
fn an_outage_enters_the_log_once_and_its_end_does_not_wait() {
    let mut us = failing("us", 5, false);
    let mut agreed = AgreedHealth::default();
    publish(&mut us, "us", &mut agreed, 250);
    assert!(us.digest(&agreed, UNIX_MS, at(500)).is_none());
    step(&mut us, &agreed, 2_000);
    us.take_report("edge-0", seen(Sign::Served, 1, 2), UNIX_MS, at(2_000));
    step(&mut us, &agreed, 2_250);
    assert!(us.digest(&agreed, UNIX_MS, at(2_250)).unwrap().urgent);
    publish(&mut us, "us", &mut agreed, 2_250);
    assert_eq!(avoided(&mut fleet(), &agreed, 0), [false; 3]);
}

#[test]
fn the_errors_of_one_edge_are_no_outage_while_another_is_served() {
    let mut fleet = fleet();
    step(&mut fleet, &AgreedHealth::default(), 0);
    for (edge, sign, second, expected) in
        [("a", Sign::Served, 1, false), ("b", Sign::Served, 1, false), ("a", Sign::Failed, 3, false), ("b", Sign::Failed, 5, true)]
    {
        step(&mut fleet, &AgreedHealth::default(), second * 1_000);
        fleet.take_report(edge, seen(sign, 9, second), UNIX_MS, at(second * 1_000));
        step(&mut fleet, &AgreedHealth::default(), second * 1_000);
        assert_eq!(fleet.observed(EndpointId::of("busy")) == ObservedState::Down, expected, "{edge} {sign:?}");
    }
}

#[test]
fn a_slow_minute_is_uptime_with_a_reason() {
    let mut fleet = fleet();
    let agreed = AgreedHealth::default();
    step(&mut fleet, &agreed, 1_000);
    for (second, duration_ms) in (2..).zip([[100; 5], [9_000; 5], [9_000; 5], [100; 5]].concat()) {
        let timed = |(name, duration_ms)| ReportCell {
            endpoint: EndpointId::of(name).0,
            timings: vec![v1::Timing { duration_ms, size: 100, ..Default::default() }],
            ..cell(9, 0)
        };
        fleet.take_report("edge-0", report(second, [("busy", duration_ms), ("other", 100)].map(timed).into()), UNIX_MS, at(second * 1_000));
        step(&mut fleet, &agreed, second * 1_000);
    }
    step(&mut fleet, &agreed, 110_000);
    let shares = fleet.digest(&agreed, UNIX_MS + 110_000, at(110_000)).unwrap().digest.shares;
    let count = shares.iter().flat_map(|share| &share.counts).find(|one| one.endpoint == EndpointId::of("busy").0).unwrap();
    assert_eq!((count.up_seconds, count.down_seconds, count.down_reason()), (59, 0, StateReason::Slow));
}

#[test]
fn the_end_of_a_hang_resets_the_regions_failure_rate_and_that_of_errors_does_not() {
    use tidegate_routing::{StateReason, Status, Tally};
    let busy = EndpointId::of("busy");
    for (reason, stays_degraded) in [(StateReason::NotResponding, false), (StateReason::Errors, true)] {
        let mut fleet = fleet();
        fleet.failure_rates.add(DOMAIN, busy.0, "edge-0", Tally { attempts: 50, loss: 200, final_loss: 200 });
        step(&mut fleet, &AgreedHealth::default(), 0);
        assert!(fleet.failure_rates.is_degraded(DOMAIN, busy.0));

        // The record has no such outage, so it ends with the next step.
        fleet.endpoints.entry(busy).or_default().status = Status { state: ObservedState::Down, reason: Some(reason), ..Status::default() };
        step(&mut fleet, &AgreedHealth::default(), 1_000);
        assert_eq!(fleet.failure_rates.is_degraded(DOMAIN, busy.0), stays_degraded, "{reason:?}");
    }
}

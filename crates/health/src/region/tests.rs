mod outages;

use std::collections::BTreeSet;

use tidegate_proto::v1::{self, MissedMinute, ReportCell, UptimeCount, Verdict};
use tidegate_routing::{Histogram, ObservedState, Sign};

use super::*;

fn at(millis: u64) -> Timestamp {
    Timestamp(1_000_000_000 + millis * 1_000)
}

const UNIX_MS: u64 = 1_800_000_000_000;

fn acme() -> EndpointId {
    EndpointId::of("acme-model")
}

fn cell(ok: u32, server_error: u32) -> ReportCell {
    let mut first_token = Histogram::default();
    (0..ok).for_each(|_| first_token.record(500.0));
    ReportCell { endpoint: acme().0, ok, server_error, first_token: first_token.encode().into(), ..ReportCell::default() }
}

fn report(seq: u64, cells: Vec<ReportCell>) -> HealthReport {
    let observations = cells.iter().map(tidegate_proto::v1::EndpointObservations::of_counts).collect();
    HealthReport { incarnation: 1, seq, window_ms: 250, confidence: 100, cells, observations, ..HealthReport::default() }
}

/// A node that has been up for a while.
fn warm(node_id: u64) -> Fleet {
    let mut fleet = Fleet::new("eu", node_id, node_id);
    judge(&mut fleet, &AgreedHealth::default(), Timestamp(0));
    fleet
}

fn fleet() -> Fleet {
    warm(1)
}

/// Every edge reports the same once.
fn all(fleet: &mut Fleet, edges: u64, seq: u64, one: &ReportCell, now: Timestamp) {
    for edge in 0..edges {
        assert_eq!(fleet.take_report(&format!("edge-{edge}"), report(seq, vec![one.clone()]), UNIX_MS, now), Taken::New);
    }
}

fn judge(fleet: &mut Fleet, agreed: &AgreedHealth, now: Timestamp) -> bool {
    fleet.observe(&configured(false), UNIX_MS + now.since(at(0)).as_millis() as u64, now);
    fleet.tick(agreed, now)
}

fn verdict(fleet: &Fleet) -> Verdict {
    fleet.endpoints[&acme()].published().verdict()
}

#[test]
fn an_edge_hears_of_an_outage_once() {
    let mut fleet = fleet();
    let agreed = AgreedHealth::default();
    let mut cursor = ViewCursor::default();
    all(&mut fleet, 6, 1, &cell(10, 0), at(0));
    judge(&mut fleet, &agreed, at(10));
    let view = fleet.view_for("edge-0", &mut cursor, at(10)).unwrap();
    assert!(view.full && view.acknowledged == 1 && view.active_edges == 6);
    assert_eq!((view.cells[0].verdict(), view.cells[0].success_permille, view.cells[0].reporters), (Verdict::Healthy, 1_000, 6));
    assert_eq!(fleet.view_for("edge-0", &mut cursor, at(20)), None);

    judge(&mut fleet, &agreed, at(1_000));
    all(&mut fleet, 6, 2, &cell(0, 24), at(1_250));
    assert!(judge(&mut fleet, &agreed, at(1_260)));
    let view = fleet.view_for("edge-0", &mut cursor, at(1_260)).unwrap();
    assert!(!view.full && view.acknowledged == 2);
    assert_eq!(view.cells[0].verdict(), Verdict::Ejected);
    assert_eq!(fleet.view_for("edge-0", &mut cursor, at(1_300)), None);
    let heartbeat = fleet.view_for("edge-0", &mut cursor, at(2_300)).unwrap();
    assert!(heartbeat.cells.is_empty() && !heartbeat.full);
}

#[test]
fn an_edge_hears_once_of_a_request_that_has_timed_out_at_another() {
    let (mut fleet, mut cursor) = (fleet(), ViewCursor::default());
    fleet.view_for("edge-1", &mut cursor, at(0));
    fleet.take_report("edge-0", HealthReport { timed_out: vec![7], ..report(1, Vec::new()) }, UNIX_MS, at(10));
    assert!(fleet.take_urgent());
    assert_eq!([10, 2_000].map(|millis| fleet.view_for("edge-1", &mut cursor, at(millis)).unwrap().timed_out), [vec![7], Vec::new()]);
}

#[test]
fn a_report_counts_once_however_often_it_comes() {
    let mut fleet = fleet();
    let agreed = AgreedHealth::default();
    for _ in 0..3 {
        fleet.take_report("edge-0", report(1, vec![cell(4, 1)]), UNIX_MS, at(0));
    }
    let exchanged = fleet.exchange();
    assert_eq!(exchanged.reports.len(), 1);
    fleet.take_exchange(&FleetExchange { node_id: 2, ..exchanged }, at(10));
    fleet.tick(&agreed, at(20));
    assert_eq!(fleet.endpoints[&acme()].published().samples, 5);
    assert_eq!(fleet.take_report("edge-0", report(9, Vec::new()), UNIX_MS, at(30)), Taken::New);
    let restarted = HealthReport { incarnation: 2, ..report(1, vec![cell(1, 0)]) };
    assert_eq!(fleet.take_report("edge-0", restarted, UNIX_MS, at(40)), Taken::New);
    assert!(matches!(fleet.take_report("edge-0", report(10, Vec::new()), UNIX_MS, at(50)), Taken::Rejected(_)));
}

#[test]
fn nodes_of_a_region_come_to_the_same_view_by_exchange() {
    let agreed = AgreedHealth::default();
    let mut one = warm(1);
    let mut two = warm(2);
    for edge in 0..6 {
        let node = if edge % 2 == 0 { &mut one } else { &mut two };
        node.take_report(&format!("edge-{edge}"), report(1, vec![cell(0, 9)]), UNIX_MS, at(0));
    }
    let from_one = one.exchange();
    let from_two = two.exchange();
    one.take_exchange(&from_two, at(2));
    two.take_exchange(&from_one, at(2));
    for fleet in [&mut one, &mut two] {
        judge(fleet, &agreed, at(10));
        assert_eq!((verdict(fleet), fleet.edges()), (Verdict::Ejected, (6, 0)));
    }
    let elsewhere = FleetExchange { region: "us".into(), ..from_one };
    let mut other = warm(3);
    other.take_exchange(&elsewhere, at(20));
    assert_eq!(other.endpoints.len(), 0, "another region's reports are not this region's");
}

#[test]
fn a_suspect_edge_has_no_say_and_is_counted_apart() {
    let mut fleet = fleet();
    let agreed = AgreedHealth::default();
    all(&mut fleet, 5, 1, &cell(10, 0), at(0));
    let sick = HealthReport { suspect: true, confidence: 0, ..report(1, vec![cell(0, 500)]) };
    fleet.take_report("edge-sick", sick, UNIX_MS, at(0));
    fleet.tick(&agreed, at(10));
    assert_eq!(fleet.edges(), (5, 1));
    assert_eq!(fleet.endpoints[&acme()].published().success_permille, 1_000);
}

#[test]
fn an_increment_over_a_long_silence_counts_for_uptime_only() {
    let mut fleet = fleet();
    let agreed = AgreedHealth::default();
    let late = HealthReport { window_ms: 60_000, ..report(1, vec![cell(0, 500)]) };
    fleet.take_report("edge-0", late, UNIX_MS, at(0));
    fleet.tick(&agreed, at(10));
    assert_eq!(fleet.endpoints[&acme()].published().samples, 0);
    let shares = fleet.digest(&agreed, UNIX_MS + 110_000, at(60_000)).unwrap().digest.shares;
    assert_eq!((shares[0].counts[0].ok, shares[0].counts[0].failed), (0, 500));
}

#[test]
fn a_warm_up_ends_with_the_tick_that_publishes_its_samples() {
    let mut fleet = Fleet::new("eu", 1, 1);
    let agreed = AgreedHealth::default();
    let end = WARM_UP.as_millis() as u64;
    let shown = |fleet: &mut Fleet, millis: u64| {
        let has_digest = fleet.digest(&agreed, UNIX_MS + millis, at(millis)).is_some();
        (fleet.concludes(), fleet.seen().next().unwrap().published.samples, has_digest)
    };
    judge(&mut fleet, &agreed, at(0));
    all(&mut fleet, 2, 1, &cell(1, 0), at(1_000));
    judge(&mut fleet, &agreed, at(end - 1));
    assert_eq!(shown(&mut fleet, end + 1), (false, 0, false));
    judge(&mut fleet, &agreed, at(end + 249));
    assert_eq!(shown(&mut fleet, end + 250), (true, 2, true));
}

#[test]
fn a_digest_says_only_what_is_material() {
    let mut fleet = fleet();
    let mut agreed = AgreedHealth::default();
    let tell = |agreed: &mut AgreedHealth, digest: &tidegate_proto::v1::RegionDigest, leader_ms: u64| {
        let region = tidegate_proto::v1::RegionCells { region: digest.region.clone(), cells: digest.cells.clone() };
        let batch = tidegate_proto::v1::HealthBatch { regions: vec![region], shares: digest.shares.clone(), ..Default::default() };
        agreed.apply(batch, leader_ms);
    };
    all(&mut fleet, 6, 1, &cell(100, 0), at(0));
    fleet.tick(&agreed, at(10));
    let first = fleet.digest(&agreed, UNIX_MS, at(10)).unwrap();
    assert!(!first.urgent);
    tell(&mut agreed, &first.digest, UNIX_MS);
    assert!(fleet.digest(&agreed, UNIX_MS, at(20)).is_none());
    // A change by one percentage point is not reported, one by three is.
    all(&mut fleet, 6, 2, &cell(0, 1), at(100));
    fleet.tick(&agreed, at(110));
    assert!(fleet.digest(&agreed, UNIX_MS, at(110)).is_none());
    all(&mut fleet, 6, 3, &cell(0, 2), at(200));
    fleet.tick(&agreed, at(210));
    assert_eq!(fleet.digest(&agreed, UNIX_MS, at(210)).unwrap().digest.cells.len(), 1);
    judge(&mut fleet, &agreed, at(1_000));
    all(&mut fleet, 6, 4, &cell(0, 400), at(1_300));
    judge(&mut fleet, &agreed, at(1_310));
    assert!(fleet.digest(&agreed, UNIX_MS, at(1_310)).unwrap().urgent, "an outage does not wait");
}

#[test]
fn summaries_of_many_regions_come_in_small_views_and_none_is_starved() {
    use prost::Message;
    use tidegate_proto::v1::{HealthBatch, HealthCell, RegionCells};
    let mut fleet = fleet();
    let mut agreed = AgreedHealth::default();
    let mut cursor = ViewCursor::default();
    let mut told = BTreeSet::new();
    for second in 0..12 {
        // Every summary changes with each refresh, which comes before a pass is over.
        let cell =
            |endpoint| HealthCell { endpoint, samples: 9, first_token_p50: 99, first_token_p95: 100 + second, ..HealthCell::default() };
        let region = |number| RegionCells { region: format!("region-{number}"), cells: (1..=300).map(cell).collect() };
        let millis = u64::from(second) * 1_000;
        agreed.apply(HealthBatch { regions: (0..20).map(region).collect(), shares: Vec::new(), ..Default::default() }, UNIX_MS + millis);
        fleet.tick(&agreed, at(millis));
        let view = fleet.view_for("edge-0", &mut cursor, at(millis)).unwrap();
        assert!(view.encoded_len() < 100_000, "{} bytes", view.encoded_len());
        told.extend(view.summaries.into_iter().filter(|one| one.region.starts_with("region-")).map(|one| (one.endpoint, one.region)));
        let soon = fleet.view_for("edge-0", &mut cursor, at(millis + 250));
        assert!(told.len() == 20 * 300 || soon.is_none_or(|view| view.summaries.is_empty()), "a pass has one page a second");
    }
    assert_eq!(told.len(), 20 * 300);
}

#[test]
fn uptime_comes_back_from_the_log_as_a_summary() {
    let mut fleet = fleet();
    let mut agreed = AgreedHealth::default();
    all(&mut fleet, 2, 1, &cell(99, 1), at(0));
    let digest = fleet.digest(&agreed, UNIX_MS + 111_000, at(61_000)).unwrap().digest;
    agreed.apply(tidegate_proto::v1::HealthBatch { regions: Vec::new(), shares: digest.shares, ..Default::default() }, UNIX_MS + 111_000);
    assert!(
        fleet.digest(&agreed, UNIX_MS + 112_000, at(62_000)).is_none_or(|next| next.digest.shares.is_empty()),
        "acknowledged by the log"
    );
    fleet.tick(&agreed, at(70_000));
    let view = fleet.view_for("edge-0", &mut ViewCursor::default(), at(70_000)).unwrap();
    let summary = &view.summaries[0];
    let five = summary.five_minutes.as_ref().unwrap();
    assert_eq!((five.ok.div_ceil(10), five.failed), (20, 2), "within the precision of a byte");
    assert!((summary.first_token_ms.unwrap().p50 / 500.0 - 1.0).abs() < 0.02);
    let [five_minutes, ..] = agreed.windows(acme(), None, "eu", fleet.leader_now_ms(at(70_000)));
    assert!(five_minutes.success(100).is_some_and(|success| (success - 0.99).abs() < 0.002));
}

/// One endpoint.
fn configured(drained: bool) -> ConfiguredFleet {
    ConfiguredFleet::from_iter([ConfiguredEndpoint { domain: 0, name: "acme-model".to_owned(), provider: "acme".to_owned(), drained }])
}

#[test]
fn every_declared_endpoint_has_a_state_and_time_in_it() {
    let mut fleet = fleet();
    let agreed = AgreedHealth::default();
    let acme = acme();
    let seen = |fleet: &mut Fleet, drained, millis| {
        fleet.observe(&configured(drained), UNIX_MS + millis, at(millis));
        fleet.tick(&agreed, at(millis));
        (fleet.observed(acme), fleet.seen().next().map(|seen| seen.status.state))
    };
    assert_eq!(seen(&mut fleet, false, 0), (ObservedState::Unknown, None));
    assert_eq!(seen(&mut fleet, true, 1_000), (ObservedState::Drained, None), "although nobody has used it");
    seen(&mut fleet, false, 2_000);
    all(&mut fleet, 2, 1, &ReportCell { endpoint: acme.0, ..cell(9, 0) }, at(2_000));
    assert_eq!(seen(&mut fleet, false, 2_000), (ObservedState::Up, Some(ObservedState::Up)));
    assert_eq!(seen(&mut fleet, true, 5_000), (ObservedState::Drained, Some(ObservedState::Drained)));
    assert_eq!(seen(&mut fleet, false, 6_000).0, ObservedState::Up);
    // The first edge's errors are only suspicions, until the second confirms them.
    all(&mut fleet, 2, 3, &ReportCell { endpoint: acme.0, ..cell(0, 6) }, at(7_000));
    assert_eq!(seen(&mut fleet, false, 7_000).0, ObservedState::Down);
    assert_eq!(seen(&mut fleet, false, 200_000).0, ObservedState::Unknown);
    assert_eq!(fleet.state_times(acme).known(), [3_000, 0, 60_000, 1_000], "of two drains within a minute, the last counts");
}

#[test]
fn one_edge_probes_a_failure_whatever_the_clock_of_its_witness_says() {
    for skew in [0, 7_200] {
        let mut fleet = fleet();
        let acme = acme().0;
        fleet.observe(&configured(false), UNIX_MS, at(0));
        let route = Some(v1::ProbeRoute { api: 2, credential: 77 });
        let failure = v1::EndpointObservations {
            endpoint: acme,
            seconds: vec![0],
            signs: vec![Sign::Failed as u32],
            counts: vec![1],
            route,
            ..Default::default()
        };
        for (edge, observations) in [("a", vec![failure]), ("b", Vec::new())] {
            fleet.take_report(
                edge,
                HealthReport { window_start: UNIX_MS / 1_000 + skew, observations, ..report(1, Vec::new()) },
                UNIX_MS,
                at(0),
            );
        }
        fleet.observe(&configured(false), UNIX_MS + 6_000, at(6_000));
        let doubts = ["a", "b"].map(|edge| fleet.view_for(edge, &mut ViewCursor::default(), at(6_000)).unwrap().doubts).concat();
        assert_eq!(doubts, [v1::Doubt { endpoint: acme, age_seconds: 6, route }]);

        // A node that has started after the failure passes the doubt on to its edges, for as long as the other one has it.
        let mut new = Fleet::new(fleet.region(), 9, UNIX_MS + 6_000);
        let exchange = FleetExchange { reports: Vec::new(), ..fleet.exchange() };
        new.take_exchange(&exchange, at(6_000));
        fleet.take_exchange(&FleetExchange { node_id: 9, ..exchange }, at(6_000));
        let of_both = |fleet: &Fleet| ["a", "b"].map(|edge| fleet.doubts_for(edge)).concat();
        assert_eq!([of_both(&new), of_both(&fleet)], [doubts.clone(), doubts]);
        new.observe(&configured(false), UNIX_MS + 30_000, at(30_000));
        assert_eq!(of_both(&new), []);
    }
}

#[test]
fn edges_fill_in_only_the_minutes_that_the_node_has_missed() {
    let mut fleet = fleet();
    let mut agreed = AgreedHealth::default();
    let acme = acme().0;
    let first = UNIX_MS / 60_000;
    fleet.observe(&configured(false), UNIX_MS, at(0));
    // The node runs for two minutes, and is suspended for the next two.
    for second in (0..=120).chain([240]) {
        let unix_ms = UNIX_MS + second * 1_000;
        let now = at(second * 1_000);
        all(&mut fleet, 2, second + 1, &ReportCell { endpoint: acme, ..cell(9, 0) }, now);
        fleet.tick(&agreed, now);
        fleet.observe(&configured(false), unix_ms, now);
    }
    let counts = vec![UptimeCount { endpoint: acme, up_seconds: 15, down_seconds: 45, ..UptimeCount::default() }];
    let missed = (1..4).map(|minute| MissedMinute { minute: first + minute, counts: counts.clone() }).collect();
    fleet.take_report("edge-0", HealthReport { missed, ..report(300, Vec::new()) }, UNIX_MS + 240_100, at(240_100));

    // A digest has only a few.
    let mut shares = fleet.digest(&agreed, UNIX_MS + 291_000, at(291_000)).unwrap().digest.shares;
    agreed.apply(v1::HealthBatch { shares: shares.clone(), ..Default::default() }, UNIX_MS + 291_000);
    shares.extend(fleet.digest(&agreed, UNIX_MS + 293_000, at(293_000)).unwrap().digest.shares);
    let seconds = |minute| {
        let counts = &shares.iter().find(|share| share.minute == first + minute)?.counts;
        counts.iter().find(|one| one.endpoint == acme).map(|one| (one.up_seconds, one.down_seconds))
    };
    assert_eq!([1, 2, 3].map(seconds), [Some((60, 0)), Some((15, 45)), Some((15, 45))]);
}

/// Four edges of `eu`, two of which follow a node of `us`.
#[test]
fn an_edge_that_follows_another_regions_node_counts_in_its_own_region() {
    let agreed = AgreedHealth::default();
    let mut host = warm(1);
    let mut other = warm(2);
    let mut guests = guests::Guests::default();
    let nodes_of = |region: &str| if region == "eu" { vec!["host".to_owned(), "other".to_owned()] } else { Vec::new() };
    let mut published: BTreeMap<String, Vec<tidegate_proto::v1::HealthView>> = BTreeMap::new();
    let mut pass_on = |guests: &mut guests::Guests, host: &mut Fleet, other: &mut Fleet, now, lost: bool| {
        for forward in guests.forwards(9, nodes_of, now) {
            assert_eq!(
                (forward.region.as_str(), forward.host.as_str(), forward.others.as_slice()),
                ("eu", "host", &["other".to_owned()][..])
            );
            other.take_exchange(&FleetExchange { guests: Vec::new(), ..forward.exchange.clone() }, now);
            let response = host.host(forward.exchange, UNIX_MS, now);
            if lost {
                continue;
            }
            guests.heard("eu", "host", response.number);
            for view in response.views {
                published.entry(view.edge).or_default().push(view.view.unwrap());
            }
        }
    };
    for step in 0..8_u64 {
        let now = at(step * 250);
        let one = if step < 4 { cell(20, 0) } else { cell(0, 12) };
        for (number, edge) in ["edge-0", "edge-1", "edge-2", "edge-3"].into_iter().enumerate() {
            let report = report(step + 1, vec![one.clone()]);
            match number {
                0 | 1 => assert_eq!(guests.take("eu", edge, report, now), Taken::New),
                2 => assert_eq!(host.take_report(edge, report, UNIX_MS, now), Taken::New),
                _ => assert_eq!(other.take_report(edge, report, UNIX_MS, now), Taken::New),
            }
        }
        let from_host = host.exchange();
        let from_other = other.exchange();
        assert_eq!((from_host.reports.len(), from_other.reports.len()), (1, 1), "guests are not told twice");
        other.take_exchange(&from_host, now);
        host.take_exchange(&from_other, now);
        // A response that is lost on its way is made good by the next.
        pass_on(&mut guests, &mut host, &mut other, now, step == 5);
        judge(&mut host, &agreed, now);
        judge(&mut other, &agreed, now);
    }
    pass_on(&mut guests, &mut host, &mut other, at(2_000), false);
    assert_eq!((host.edges(), other.edges()), ((4, 0), (4, 0)), "all of the region, and each once");
    for fleet in [&host, &other] {
        assert_eq!(verdict(fleet), Verdict::Ejected);
    }
    for edge in ["edge-0", "edge-1"] {
        let views = &published[edge];
        assert!(views[0].full && views.iter().any(|view| view.acknowledged == 8), "{views:?}");
        let last = views.iter().rev().find_map(|view| view.cells.first()).unwrap();
        assert_eq!((last.verdict(), views.last().unwrap().active_edges), (Verdict::Ejected, 4));
        assert_eq!(views.iter().filter(|view| view.full).count(), 2, "anew once, after the answer that was lost");
    }
    let minute = host.digest(&agreed, UNIX_MS + 111_000, at(61_000)).unwrap().digest.shares[0]
        .counts
        .iter()
        .find(|one| one.endpoint == acme().0)
        .unwrap()
        .clone();
    assert_eq!((minute.ok, minute.failed), (3 * 80, 3 * 48), "its own edge and two guests, each report once");

    // When their node is silent, they do not count after ten seconds, like any edge.
    host.tick(&agreed, at(13_000));
    assert_eq!(host.edges(), (0, 0));
    assert!(guests.forwards(9, nodes_of, at(13_000)).is_empty());
}

#[test]
fn a_guest_may_probe_for_its_region_and_the_next_node_is_its_host_when_one_is_away() {
    let agreed = AgreedHealth::default();
    let mut host = warm(1);
    let mut guests = guests::Guests::default();
    let nodes = ["one".to_owned(), "two".to_owned()];
    let nodes_of = |_: &str| nodes.to_vec();
    for edge in ["edge-0", "edge-1", "edge-2", "edge-3"] {
        guests.take("eu", edge, report(1, vec![cell(0, 12)]), at(0));
    }
    let first = guests.forwards(9, nodes_of, at(0)).remove(0);
    guests.failed("eu", &first.host, &nodes);
    let second = guests.forwards(9, nodes_of, at(250)).remove(0);
    assert_eq!((first.host.as_str(), second.host.as_str()), ("one", "two"));
    assert!(second.exchange.reports.is_empty(), "edges say again what was not acknowledged");

    host.host(first.exchange, UNIX_MS, at(250));
    judge(&mut host, &agreed, at(260));
    assert_eq!(verdict(&host), Verdict::Ejected);
    guests.take("eu", "edge-0", HealthReport { window_start: UNIX_MS / 1_000, ..report(2, Vec::new()) }, at(5_000));
    host.host(guests.forwards(9, nodes_of, at(5_000)).remove(0).exchange, UNIX_MS, at(5_000));
    judge(&mut host, &agreed, at(5_000));
    let response = host.host(guests.forwards(9, nodes_of, at(5_250)).remove(0).exchange, UNIX_MS, at(5_250));
    let doubts: usize = response.views.iter().filter_map(|view| view.view.as_ref()).map(|view| view.doubts.len()).sum();
    assert_eq!(doubts, 1, "{response:?}");
}

#[test]
fn what_nobody_uses_is_forgotten() {
    let mut fleet = fleet();
    let agreed = AgreedHealth::default();
    all(&mut fleet, 2, 1, &cell(5, 0), at(0));
    for second in 0..2_500 {
        fleet.tick(&agreed, at(second * 1_000));
    }
    assert_eq!((fleet.endpoints.len(), fleet.changed.len(), fleet.edges.known.len()), (0, 0, 0));
}

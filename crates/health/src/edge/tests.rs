use std::sync::Arc;
use std::time::Duration;

use tidegate_proto::v1::{HealthView, OutageCell, Verdict, ViewCell};
use tidegate_routing::{
    AttemptEnd, AttemptOutcome, BreakerState, CredentialSpec, EndpointId, EndpointSpec, Intent, ModelSpec, Next, ObservedState, Plan,
    Preferences, ProviderSpec, SnapshotSpec, Timestamp,
};

use super::report::Reports;
use super::self_test::SelfCheck;
use super::*;

const MODEL: &str = "author/model";

/// An edge with one endpoint at each of so many providers, and no sockets.
fn state(providers: usize) -> Routing<'static> {
    let slug = |number| format!("provider-{number}");
    let credentials = vec![CredentialSpec { name: "main".into(), weight: 1 }];
    let provider = |number| ProviderSpec { slug: slug(number), name: slug(number), credentials: credentials.clone() };
    let endpoint =
        |number| EndpointSpec { tag: slug(number).into(), ..EndpointSpec::new(format!("endpoint-{number}"), slug(number), MODEL) };
    let spec = SnapshotSpec {
        providers: (0..providers).map(provider).collect(),
        models: vec![ModelSpec { slug: MODEL.into(), ..ModelSpec::default() }],
        endpoints: (0..providers).map(endpoint).collect(),
        ..SnapshotSpec::default()
    };
    let snapshot = Box::leak(Box::new(Snapshot::build(spec).unwrap()));
    Routing { snapshot, health: Box::leak(Box::new(Health::new(snapshot, None))) }
}

fn at(millis: u64) -> Timestamp {
    Timestamp(1_000_000_000 + millis * 1_000)
}

fn id(name: &str) -> EndpointId {
    EndpointId::of(name)
}

/// One request that can only go to one endpoint. Whether it could.
fn request(state: Routing<'_>, endpoint: usize, end: AttemptEnd, now: Timestamp) -> bool {
    let model = state.snapshot.model(MODEL).unwrap();
    let mut intent = Intent::new(model, now + Duration::from_secs(60), fastrand::u64(..));
    let tag = state.snapshot.endpoints()[endpoint].tag.clone();
    intent.preferences = Arc::new(Preferences { only: vec![vec![tag.to_string()]], ..Preferences::default() });
    let mut plan = Plan::new(state.snapshot, intent).unwrap();
    let Next::Attempt(attempt) = plan.next(state.snapshot, state.health, now) else { return false };
    plan.ended(state.snapshot, state.health, &attempt, &AttemptOutcome::new(end, Duration::from_millis(20)), now);
    true
}

fn cell(name: &str, verdict: Verdict) -> ViewCell {
    ViewCell {
        endpoint: id(name).0,
        verdict: verdict as i32,
        success_permille: if verdict == Verdict::Healthy { 1_000 } else { 0 },
        samples: 100,
        reporters: 8,
        confidence: 100,
        ..ViewCell::default()
    }
}

fn view(version: u64, cells: Vec<ViewCell>) -> HealthView {
    HealthView { epoch: 1, version, full: version == 1, active_edges: 8, cells, ..HealthView::default() }
}

#[test]
fn increments_are_told_until_acknowledged_and_never_twice() {
    let state = state(2);
    let mut reports = Reports::new(7, at(0));
    request(state, 0, AttemptEnd::Success, at(10));
    let first = reports.next(state, 100, false, at(250)).unwrap();
    assert_eq!((first.seq, first.incarnation, first.window_ms, first.cells.len(), first.cells[0].ok), (1, 7, 250, 1, 1));
    request(state, 0, AttemptEnd::Connect, at(300));
    let second = reports.next(state, 100, false, at(500)).unwrap();
    assert_eq!((second.cells[0].ok, second.cells[0].connect), (0, 1));
    assert_eq!(reports.next(state, 100, false, at(750)), None, "nothing happened");
    let again = reports.unacknowledged(at(9_000));
    assert_eq!(again.iter().map(|report| (report.seq, report.window_ms)).collect::<Vec<_>>(), [(1, 9_000), (2, 8_750)]);
    reports.acknowledged(1);
    assert_eq!(reports.unacknowledged(at(9_000)).len(), 1);
    let heartbeat = reports.next(state, 100, false, at(1_500)).unwrap();
    assert!(heartbeat.cells.is_empty());
}

#[test]
fn without_acknowledgement_counts_add_up_in_place() {
    let state = state(1);
    let mut reports = Reports::new(7, at(0));
    for round in 0..50 {
        request(state, 0, AttemptEnd::Success, at(round * 250));
        reports.next(state, 100, false, at(round * 250 + 1));
    }
    assert_eq!(reports.unacknowledged(at(20_000)).len(), 16);
    reports.acknowledged(16);
    let rest = reports.next(state, 100, false, at(20_000)).unwrap();
    assert_eq!(rest.cells[0].ok, 34);
}

#[test]
fn a_breaker_that_opens_does_not_wait_for_the_next_report() {
    let state = state(2);
    let mut reports = Reports::new(7, at(0));
    let fail = |count: u64, now| (0..count).all(|_| request(state, 0, AttemptEnd::Server(500), now));
    let due = |reports: &mut Reports, now| reports.due(state.health.take_news().unwrap(), now);
    assert_eq!(state.health.take_news(), None);
    reports.next(state, 100, false, at(0));
    assert!(fail(1, at(20)));
    assert_eq!(due(&mut reports, at(20)), Some(Duration::from_millis(30)), "the first failure, 50 ms after the report before");
    assert!(fail(4, at(70)));
    assert_eq!(due(&mut reports, at(70)), Some(Duration::ZERO), "it opened");
    request(state, 1, AttemptEnd::Server(500), at(80));
    assert_eq!(due(&mut reports, at(80)), None, "a failure somewhere is not worth a second report in a second");
    request(state, 1, AttemptEnd::Success, at(1_080));
    request(state, 1, AttemptEnd::Server(500), at(1_080));
    assert_eq!(due(&mut reports, at(1_080)), Some(Duration::ZERO));
}

#[test]
fn an_open_breaker_of_the_region_holds_requests_back_until_it_closes_or_the_region_is_silent() {
    let state = state(2);
    let region = RegionHealth::default();
    let is_held = |now| state.health.breaker(EndpointIndex::new(0), now) != BreakerState::Closed;
    let open = |version| HealthView {
        outages: vec![OutageCell { scope: id("endpoint-0").0, ..OutageCell::default() }],
        ..view(version, Vec::new())
    };
    region.apply_view(open(1), state, at(0));
    assert!(is_held(at(1)));
    region.apply_view(view(2, Vec::new()), state, at(1_000));
    assert!(!is_held(at(1_001)));
    region.apply_view(open(3), state, at(2_000));
    assert!(is_held(at(17_000)) && !is_held(at(17_001)));
    assert_eq!(region.age(at(3_000)), Some(Duration::from_secs(1)));
}

#[test]
fn silence_of_the_control_plane_ends_its_verdicts() {
    let state = state(2);
    let region = RegionHealth::default();
    region.apply_view(view(1, vec![cell("endpoint-0", Verdict::Ejected)]), state, at(0));
    assert_eq!(region.status(id("endpoint-0"), at(4_000)).map(|status| status.state), Some(ObservedState::Down));
    assert_eq!(region.status(id("endpoint-0"), at(5_001)).map(|status| status.state), None);
}

#[test]
fn an_edge_alone_in_its_failures_says_so() {
    let state = state(4);
    let region = RegionHealth::default();
    let fine = (0..4).map(|at| cell(&format!("endpoint-{at}"), Verdict::Healthy)).collect();
    region.apply_view(view(1, fine), state, at(0));
    let mut reports = Reports::new(1, at(0));
    let mut check = SelfCheck::default();
    for endpoint in 0..3 {
        for _ in 0..4 {
            request(state, endpoint, AttemptEnd::Connect, at(100));
        }
    }
    assert!(!check.step(&region, state, at(200)).suspect, "nothing was counted yet");
    let report = reports.next(state, 100, false, at(250)).unwrap();
    check.count(&report, state, at(250));
    assert!(check.step(&region, state, at(251)).suspect, "three providers, and the region sees none of it");
    let blind = RegionHealth::default();
    let mut alone = SelfCheck::default();
    alone.count(&report, state, at(250));
    assert!(!alone.step(&blind, state, at(251)).suspect, "nobody to compare with");
}

#[test]
fn a_new_build_trusts_itself_half_and_a_suspect_not_at_all() {
    let mut link = Reporter::new(1, at(0));
    assert_eq!((link.confidence(false, at(0)), link.confidence(true, at(0)), link.confidence(false, at(600_000))), (50, 0, 100));
    link.seen_to_work();
    assert_eq!(link.confidence(false, at(0)), 100);
    let mut rng = fastrand::Rng::with_seed(1);
    let spans: Vec<Duration> = (0..200).map(|_| Reporter::interval(&mut rng)).collect();
    assert!(spans.iter().all(|span| (200..=300).contains(&span.as_millis())) && spans.iter().max() != spans.iter().min());
}

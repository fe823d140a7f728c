//! Tests two nodes of one region, one of which has missed reports.

use super::*;

/// Each hears what the other has to say.
fn exchange(one: &mut Fleet, other: &mut Fleet, now: Timestamp) {
    let from_one = one.exchange(now);
    let from_other = other.exchange(now);
    other.take_exchange(&from_one, now);
    one.take_exchange(&from_other, now);
}

/// A node that takes its first look now.
fn started(node_id: u64, now: Timestamp) -> Fleet {
    let mut fleet = Fleet::new("eu", node_id, now.micros());
    fleet.tick(&Health::default(), now);
    fleet
}

/// An edge's word that nothing happened.
fn quiet() -> ReportCell {
    ReportCell { endpoint: ENDPOINT, ..ReportCell::default() }
}

fn tell_leader(agreed: &mut Health, fleet: &mut Fleet, now: Timestamp) {
    if let Some(digested) = fleet.digest(agreed, UNIX_MS, now) {
        let cells = tidegate_proto::v1::RegionCells { region: digested.digest.region, cells: digested.digest.cells };
        agreed.apply(tidegate_proto::v1::HealthBatch { regions: vec![cells], shares: Vec::new(), quality: Vec::new() }, UNIX_MS);
    }
}

/// The failures that opened breakers are over when the node that has just started may judge: its neighbour's verdict has ended them.
#[test]
fn a_node_that_missed_what_opened_breakers_goes_by_its_neighbour() {
    let agreed = Health::default();
    let mut old = warm(1);
    let mut new = started(2, at(0));
    all(&mut old, 6, 1, &quiet(), at(0));
    old.tick(&agreed, at(250));
    all(&mut old, 6, 2, &ReportCell { server_error: 5, ..opened(100, 0) }, at(1_000));
    old.look_again(at(1_020));
    assert_eq!((verdict(&old), old.has_moved()), (Verdict::Ejected, true), "the neighbour is to know at once");
    exchange(&mut old, &mut new, at(1_030));
    assert!(!old.has_moved() && new.has_unjudged());
    let mut cursor = ViewCursor::default();
    assert!(new.look_again(at(1_050)), "edges hear of it from a node that concludes nothing itself");
    let view = new.view_for("edge-0", &mut cursor, at(1_050)).unwrap();
    assert_eq!((view.cells[0].verdict(), view.cells[0].success_permille), (Verdict::Ejected, 0));
    // This holds long after the node has begun to judge, while the endpoint gets no requests.
    for millis in (1_250..9_000).step_by(250) {
        all(&mut old, 6, millis, &quiet(), at(millis));
        exchange(&mut old, &mut new, at(millis));
        old.tick(&agreed, at(millis));
        new.tick(&agreed, at(millis));
        assert_eq!((verdict(&old), verdict(&new)), (Verdict::Ejected, Verdict::Ejected), "{millis} ms");
    }
}

#[test]
fn a_node_that_started_repeats_its_neighbours_course_and_not_its_own_first_impression() {
    let mut agreed = Health::default();
    let mut old = warm(1);
    to_probing(&mut old, &agreed);
    tell_leader(&mut agreed, &mut old, at(20_000));
    assert_eq!(agreed.cell(EndpointId(ENDPOINT), "eu").unwrap().0.verdict(), Verdict::Probing);
    // Other regions use the endpoint, so there is something to report about it, but not by this node.
    let cells = vec![tidegate_proto::v1::HealthCell {
        endpoint: ENDPOINT,
        samples: 50,
        success_permille: 999,
        confidence: 100,
        ..Default::default()
    }];
    let said = tidegate_proto::v1::RegionCells { region: "us".into(), cells };
    agreed.apply(tidegate_proto::v1::HealthBatch { regions: vec![said], shares: Vec::new(), quality: Vec::new() }, UNIX_MS);
    let mut new = started(2, at(20_000));
    new.tick(&agreed, at(20_250));
    let mut cursor = ViewCursor::default();
    let view = new.view_for("edge-0", &mut cursor, at(20_250)).unwrap();
    assert!(view.full && view.cells.is_empty(), "its edges go on with what they know: {view:?}");
    assert!(new.digest(&agreed, UNIX_MS, at(20_250)).is_none(), "and the log with what it says");
    exchange(&mut old, &mut new, at(20_300));
    new.look_again(at(20_320));
    let view = new.view_for("edge-0", &mut cursor, at(20_320)).unwrap();
    assert_eq!((view.cells[0].verdict(), view.cells[0].elsewhere.is_some()), (Verdict::Probing, true));
    // For five seconds a new node says nothing about an endpoint that is not out, and then what it sees itself.
    new.tick(&agreed, at(25_250));
    assert!(new.digest(&agreed, UNIX_MS, at(25_250)).is_none());
}

#[test]
fn what_a_node_took_back_is_taken_back_everywhere_and_not_revived() {
    let agreed = Health::default();
    let mut one = warm(1);
    let mut two = warm(2);
    let mut cursor = ViewCursor::default();
    let began = to_probing(&mut one, &agreed);
    to_probing(&mut two, &agreed);
    exchange(&mut one, &mut two, at(began));
    two.tick(&agreed, at(began));
    two.view_for("edge-9", &mut cursor, at(began));
    let late = two.exchange(at(began + 1_000));
    assert_eq!(late.courses.len(), 1);
    let holder = holders(&one, at(began)).remove(0);
    one.take_report(&holder, report(100_000, vec![ReportCell { probe_ok: 3, ..cell(3, 0) }]), UNIX_MS, at(began + 1_010));
    one.look_again(at(began + 1_020));
    // The exchange has only the course, as if the report had been lost.
    let exchange = FleetExchange { reports: Vec::new(), ..one.exchange(at(began + 1_030)) };
    two.take_exchange(&exchange, at(began + 1_030));
    one.take_exchange(&late, at(began + 1_030));
    // Edges that do not know this yet still report open breakers. That takes the endpoint out on neither node.
    let since = began as u32;
    all(&mut two, 6, 200_000, &opened(since + 90, since), at(began + 1_040));
    for fleet in [&mut one, &mut two] {
        fleet.tick(&agreed, at(began + 1_250));
        assert_eq!(verdict(fleet), Verdict::Healthy);
    }
    let view = two.view_for("edge-9", &mut cursor, at(began + 1_250)).unwrap();
    assert_eq!((view.cells[0].verdict(), view.cells[0].closings), (Verdict::Healthy, 1), "its edges ramp up too");
    let again = two.exchange(at(began + 2_100));
    assert!(again.courses[0].back_ms <= 1_100, "{again:?}");
}

#[test]
fn a_node_that_starts_long_after_an_ejection_starts_no_ramp_and_remembers_the_next_wait() {
    let agreed = Health::default();
    let mut old = warm(1);
    let began = to_probing(&mut old, &agreed);
    let holder = holders(&old, at(began)).remove(0);
    old.take_report(&holder, report(100_000, vec![ReportCell { probe_ok: 3, ..cell(3, 0) }]), UNIX_MS, at(began + 10));
    old.tick(&agreed, at(began + 20));
    old.exchange(at(began + 39_000));
    let mut new = started(2, at(began + 40_000));
    let mut cursor = ViewCursor::default();
    all(&mut old, 6, 200_000, &cell(20, 0), at(began + 40_000));
    exchange(&mut old, &mut new, at(began + 40_010));
    new.tick(&agreed, at(began + 40_250));
    new.tick(&agreed, at(began + 45_250));
    let view = new.view_for("edge-0", &mut cursor, at(began + 45_250)).unwrap();
    assert_eq!((view.cells[0].verdict(), view.cells[0].closings, view.cells[0].samples), (Verdict::Healthy, 0, 120), "{view:?}");
    // Both take it out, and both wait twice as long as the first time.
    for fleet in [&mut old, &mut new] {
        all(fleet, 6, 300_000, &cell(0, 40), at(began + 46_000));
        fleet.tick(&agreed, at(began + 46_010));
        assert_eq!(fleet.verdict(EndpointId(ENDPOINT)), RegionVerdict::Ejected);
    }
    let one = old.exchange(at(began + 46_020));
    let two = new.exchange(at(began + 46_020));
    assert_eq!(one.courses, two.courses);
    assert_eq!((one.courses[0].openings, one.courses[0].returns), (2, 1));
}

#[test]
fn courses_are_told_when_they_move_and_once_a_second() {
    let agreed = Health::default();
    let mut fleet = warm(1);
    all(&mut fleet, 6, 1, &cell(10, 0), at(0));
    fleet.tick(&agreed, at(10));
    assert!(fleet.exchange(at(10)).courses.is_empty(), "nothing to say of what works");
    all(&mut fleet, 6, 2, &cell(0, 20), at(250));
    fleet.tick(&agreed, at(260));
    let courses: Vec<usize> = (260..2_600).step_by(250).map(|millis| fleet.exchange(at(millis)).courses.len()).collect();
    assert_eq!(courses, [1, 0, 0, 1, 0, 0, 0, 1, 0, 0]);
}

#[test]
fn a_message_has_a_thousand_courses_at_most_and_the_next_has_the_others() {
    let says = |endpoint: u64| tidegate_proto::v1::VerdictCourse {
        endpoint,
        verdict: Verdict::Ejected as i32,
        openings: 1,
        left_ms: 300_000,
        ..Default::default()
    };
    let mut one = warm(1);
    let mut two = warm(2);
    let from = |courses| FleetExchange { region: "eu".into(), node_id: 9, courses, ..FleetExchange::default() };
    one.take_exchange(&from((0..5_000).map(says).collect()), at(0));
    assert_eq!(one.endpoints.len(), 1_000, "no more than the protocol says");
    one.take_exchange(&from((1_000..2_000).map(says).collect()), at(0));
    one.take_exchange(&from((2_000..2_500).map(says).collect()), at(0));
    for second in 0..3 {
        let exchange = one.exchange(at(second * 1_000));
        assert!(
            exchange.courses.len() == 1_000 && prost::Message::encoded_len(&exchange) < 40_000,
            "{}",
            prost::Message::encoded_len(&exchange)
        );
        two.take_exchange(&exchange, at(second * 1_000));
    }
    assert_eq!(two.endpoints.len(), 2_500);
}

/// A neighbour that judges edges to be few ends an ejection for both, and a neighbour of an older version says nothing.
#[test]
fn an_ejection_that_ended_because_edges_became_few_ends_at_both() {
    let agreed = Health::default();
    let mut one = warm(1);
    let mut two = warm(2);
    for fleet in [&mut one, &mut two] {
        all(fleet, 4, 1, &cell(0, 12), at(0));
        fleet.tick(&agreed, at(10));
        assert_eq!(verdict(fleet), Verdict::Ejected);
    }
    // Only two edges are left; the first node notices before the second.
    for millis in (250..=12_000).step_by(250) {
        for edge in ["edge-0", "edge-1"] {
            one.take_report(edge, report(1 + millis, vec![cell(0, 12)]), UNIX_MS, at(millis));
        }
        exchange(&mut one, &mut two, at(millis));
        one.tick(&agreed, at(millis));
        if millis % 500 == 0 {
            two.tick(&agreed, at(millis));
        }
    }
    assert_eq!((verdict(&one), verdict(&two)), (Verdict::Degraded, Verdict::Degraded));
    let from_one = one.exchange(at(13_000));
    let from_two = two.exchange(at(13_000));
    assert_eq!((from_one.courses[0].returns, from_two.courses[0].returns), (1, 1));
    two.take_exchange(&FleetExchange { node_id: 3, courses: Vec::new(), ..from_one }, at(13_010));
    assert_eq!(verdict(&two), Verdict::Degraded);
}

#[test]
fn what_is_no_longer_declared_is_forgotten_by_both_though_it_was_out() {
    let agreed = Health::default();
    let mut one = warm(1);
    let mut two = warm(2);
    all(&mut one, 6, 1, &cell(0, 12), at(0));
    one.tick(&agreed, at(10));
    for second in 1..1_000 {
        exchange(&mut one, &mut two, at(second * 1_000));
        one.tick(&agreed, at(second * 1_000));
        two.tick(&agreed, at(second * 1_000));
        // Each in its own minute.
        if second % 60 == 0 {
            one.forget_unconfigured(|_| second < 300, at(second * 1_000));
        }
        if second % 60 == 30 {
            two.forget_unconfigured(|_| second < 300, at(second * 1_000));
        }
        assert!(second > 600 || (one.endpoints.len(), two.endpoints.len()) == (1, 1));
    }
    assert_eq!((one.endpoints.len(), two.endpoints.len(), one.changed.len(), two.changed.len()), (0, 0, 0, 0));
}

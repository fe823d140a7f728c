use proptest::prelude::*;

use super::*;

fn second(second: u64) -> Timestamp {
    Timestamp(second * 1_000_000)
}

fn finding(verdict: RegionVerdict, rule: Rule) -> Finding {
    Finding { verdict, rule, ..Finding::default() }
}

fn step(course: &mut Course, found: &Finding, probes: Probes, at: u64) -> RegionVerdict {
    course.step(found, probes, 0.0, &Settings::default(), second(at));
    course.verdict()
}

const SILENCE: Probes = Probes { ok: 0, failed: 0 };
const WORKED: Probes = Probes { ok: 1, failed: 0 };
const FAILED: Probes = Probes { ok: 0, failed: 1 };

#[test]
fn silence_does_not_bring_an_ejected_endpoint_back_and_three_probes_do() {
    let mut course = Course::default();
    let bad = finding(RegionVerdict::Ejected, Rule::Quorum);
    let quiet = Finding::default();
    assert_eq!(step(&mut course, &bad, SILENCE, 0), RegionVerdict::Ejected);
    assert_eq!(step(&mut course, &quiet, SILENCE, 9), RegionVerdict::Ejected);
    for at in 10..40 {
        assert_eq!(step(&mut course, &quiet, SILENCE, at), RegionVerdict::Probing);
    }
    assert_eq!(step(&mut course, &quiet, WORKED, 41), RegionVerdict::Probing);
    assert_eq!(step(&mut course, &quiet, WORKED, 42), RegionVerdict::Probing);
    assert_eq!(course.returns(), 0);
    assert_eq!(step(&mut course, &quiet, WORKED, 43), RegionVerdict::Healthy);
    assert_eq!(course.returns(), 1);
}

#[test]
fn a_failed_probe_doubles_the_wait_and_healthy_minutes_forget() {
    let mut course = Course::default();
    let bad = finding(RegionVerdict::Ejected, Rule::Quorum);
    let quiet = Finding::default();
    step(&mut course, &bad, SILENCE, 0);
    step(&mut course, &quiet, SILENCE, 10);
    assert_eq!(step(&mut course, &quiet, FAILED, 11), RegionVerdict::Ejected);
    assert_eq!(step(&mut course, &quiet, SILENCE, 30), RegionVerdict::Ejected, "20 s now");
    assert_eq!(step(&mut course, &quiet, SILENCE, 31), RegionVerdict::Probing);
    assert_eq!(step(&mut course, &quiet, Probes { ok: 3, failed: 0 }, 32), RegionVerdict::Healthy);
    step(&mut course, &quiet, SILENCE, 200);
    step(&mut course, &bad, SILENCE, 201);
    assert_eq!(step(&mut course, &quiet, SILENCE, 211), RegionVerdict::Probing, "10 s again");
}

#[test]
fn few_edges_turn_an_ejection_into_a_degradation() {
    let mut course = Course::default();
    step(&mut course, &finding(RegionVerdict::Ejected, Rule::Quorum), SILENCE, 0);
    let few = finding(RegionVerdict::Degraded, Rule::FewEdges);
    assert_eq!(step(&mut course, &few, SILENCE, 1), RegionVerdict::Degraded);
    let fine = finding(RegionVerdict::Healthy, Rule::FewEdges);
    assert_eq!(step(&mut course, &fine, SILENCE, 5), RegionVerdict::Degraded, "held for five seconds");
    assert_eq!(step(&mut course, &fine, SILENCE, 6), RegionVerdict::Healthy);
}

fn heard(course: &Course, said: &Course, at: u64) -> Course {
    let mut course = *course;
    if let Some(said) = said.says(second(at)) {
        course.join(&said, &Settings::default(), second(at));
    }
    course
}

#[test]
fn a_node_that_missed_the_reasons_goes_on_from_where_its_neighbour_is() {
    let mut near = Course::default();
    let bad = finding(RegionVerdict::Ejected, Rule::Quorum);
    let quiet = Finding::default();
    step(&mut near, &bad, SILENCE, 100);
    let mut late = heard(&Course::default(), &near, 104);
    assert_eq!(late.verdict(), RegionVerdict::Ejected);
    assert_eq!(step(&mut late, &quiet, SILENCE, 109), RegionVerdict::Ejected);
    assert_eq!(step(&mut late, &quiet, SILENCE, 110), RegionVerdict::Probing, "it waits no longer than its neighbour");
    // The neighbour saw the probe fail, so its wait starts again and is longer.
    step(&mut near, &quiet, SILENCE, 110);
    step(&mut near, &quiet, FAILED, 111);
    late = heard(&late, &near, 112);
    assert_eq!(late.verdict(), RegionVerdict::Ejected);
    assert_eq!(
        (step(&mut late, &quiet, SILENCE, 130), step(&mut late, &quiet, SILENCE, 131)),
        (RegionVerdict::Ejected, RegionVerdict::Probing)
    );
    let on_its_way = late;
    step(&mut near, &quiet, SILENCE, 131);
    step(&mut near, &quiet, Probes { ok: 3, failed: 0 }, 135);
    late = heard(&late, &near, 138);
    assert_eq!((late.verdict(), late.returns(), late.returned()), (RegionVerdict::Healthy, 1, second(135)));
    // The old message does not revive the ejection, and the remembered ejections double the next wait here too.
    assert_eq!(heard(&near, &on_its_way, 139).verdict(), RegionVerdict::Healthy);
    assert_eq!(
        (step(&mut late, &bad, SILENCE, 140), step(&mut late, &quiet, SILENCE, 159)),
        (RegionVerdict::Ejected, RegionVerdict::Ejected)
    );
    assert_eq!(step(&mut late, &quiet, SILENCE, 160), RegionVerdict::Probing, "20 s");
}

#[test]
fn an_ejection_that_ended_because_edges_became_few_is_not_revived_by_a_late_word() {
    let mut near = Course::default();
    step(&mut near, &finding(RegionVerdict::Ejected, Rule::Quorum), SILENCE, 0);
    let late = near;
    step(&mut near, &finding(RegionVerdict::Degraded, Rule::FewEdges), SILENCE, 1);
    assert_eq!(heard(&near, &late, 2).verdict(), RegionVerdict::Degraded);
    let mut followed = heard(&late, &near, 2);
    assert_eq!(followed.verdict(), RegionVerdict::Degraded);
    assert_eq!(
        (step(&mut followed, &Finding::default(), SILENCE, 5), step(&mut followed, &Finding::default(), SILENCE, 6)),
        (RegionVerdict::Degraded, RegionVerdict::Healthy)
    );
}

#[test]
fn a_degraded_endpoint_is_each_nodes_own_judgement() {
    let mut near = Course::default();
    step(&mut near, &finding(RegionVerdict::Degraded, Rule::FewEdges), SILENCE, 0);
    assert_eq!(near.says(second(0)), None);
}

#[test]
fn probes_that_a_neighbour_counted_do_not_count_twice() {
    let mut near = Course::default();
    let bad = finding(RegionVerdict::Ejected, Rule::Quorum);
    let quiet = Finding::default();
    step(&mut near, &bad, SILENCE, 0);
    let waiting = near;
    step(&mut near, &quiet, SILENCE, 10);
    step(&mut near, &quiet, Probes { ok: 2, failed: 0 }, 11);
    let mut other = heard(&waiting, &near, 11);
    assert_eq!(step(&mut other, &quiet, WORKED, 12), RegionVerdict::Probing);
}

#[test]
fn nobody_is_kept_out_for_longer_than_an_ejection_can_last() {
    let mut course = Course::default();
    let said = CourseReport { verdict: RegionVerdict::Ejected, openings: u32::MAX, left: Duration::MAX, ..CourseReport::default() };
    assert!(course.join(&said, &Settings::default(), second(0)));
    assert_eq!(step(&mut course, &Finding::default(), SILENCE, 24), RegionVerdict::Probing, "20 s and a fifth");
    assert_eq!(step(&mut course, &Finding::default(), FAILED, 25), RegionVerdict::Ejected);
}

#[test]
fn the_number_of_returns_may_wrap_around() {
    let says = |returns| CourseReport { returns, ..CourseReport::default() };
    let mut course = Course::default();
    assert!(course.join(&says(0x7fff_ffff), &Settings::default(), second(0)));
    assert!(course.join(&says(u32::MAX - 1), &Settings::default(), second(0)));
    assert!(course.join(&says(2), &Settings::default(), second(0)));
    assert!(!course.join(&says(u32::MAX), &Settings::default(), second(0)));
}

/// One event on a course: a finding, the results of probes, and how many seconds passed before it.
fn event() -> impl Strategy<Value = (Finding, Probes, u64)> {
    let found = prop_oneof![
        2 => Just(finding(RegionVerdict::Ejected, Rule::Quorum)),
        4 => Just(Finding::default()),
        1 => Just(finding(RegionVerdict::Degraded, Rule::FewEdges)),
    ];
    let probes = prop_oneof![2 => Just(SILENCE), 1 => Just(WORKED), 1 => Just(Probes { ok: 3, failed: 0 }), 1 => Just(FAILED)];
    (found, probes, 0_u64..30)
}

fn walked(events: &[(Finding, Probes, u64)], from: u32) -> Course {
    let mut course = Course { returns: from, ..Course::default() };
    let mut at = 1;
    for (found, probes, after) in events {
        at += after;
        step(&mut course, found, *probes, at);
    }
    course
}

const NOW: u64 = 10_000;

proptest! {
    #[test]
    fn a_course_never_goes_back(events in prop::collection::vec(event(), 1..60)) {
        for length in 1..events.len() {
            let before = walked(&events[..length], 0);
            let after = walked(&events[..=length], 0);
            prop_assert!(!before.is_after(&after), "{:?} then {:?}", before, after);
        }
    }

    /// Whatever nodes hear, in whatever order and however often, the result is the same.
    #[test]
    fn joining_is_commutative_associative_and_idempotent(
        walks in prop::collection::vec(prop::collection::vec(event(), 0..20), 3),
        from in prop_oneof![Just(0_u32), Just(u32::MAX - 1)],
    ) {
        let courses: Vec<Course> = walks.iter().map(|walk| walked(walk, from)).collect();
        let a = &courses[0];
        let b = &courses[1];
        let c = &courses[2];
        let join = |one: &Course, other: &Course| heard(one, other, NOW);
        prop_assert_eq!(join(a, b).progress(), join(b, a).progress());
        prop_assert_eq!(join(&join(a, b), c).progress(), join(a, &join(b, c)).progress());
        prop_assert_eq!(join(a, a), *a);
        prop_assert_eq!(join(&join(a, b), b), join(a, b));
        prop_assert!(!a.is_after(&join(a, b)) && !b.is_after(&join(a, b)));
    }

    /// Two nodes see different things, and their messages come late, twice or not at all. As soon as they hear each other, they agree.
    #[test]
    fn two_nodes_agree_as_soon_as_they_hear_each_other(
        events in prop::collection::vec((event(), any::<bool>(), 0_usize..4, any::<bool>()), 1..80),
    ) {
        let mut nodes = [Course::default(); 2];
        let mut said = Vec::new();
        let mut at = 1;
        for ((found, probes, after), which, back, lost) in events {
            at += after;
            let own = usize::from(which);
            let other = usize::from(!which);
            step(&mut nodes[own], &found, probes, at);
            said.extend(nodes[own].says(second(at)));
            if let (false, Some(word)) = (lost, said.iter().rev().nth(back)) {
                nodes[other].join(word, &Settings::default(), second(at));
            }
        }
        let [one, other] = nodes;
        let (one, other) = (heard(&one, &other, at), heard(&other, &one, at));
        prop_assert_eq!(one.progress(), other.progress());
        prop_assert_eq!(one.verdict().is_out(), other.verdict().is_out());
    }
}

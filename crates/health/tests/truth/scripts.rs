//! Courses of events that random outages do not have.

use tidegate_health::record::{Configured, Recorder, provider_id};
use tidegate_routing::Sign::{Failed, Finished, GivenUp, Isolated, ProbeFailed, ProbeQueued, ProbeServed, ProbeSilent, Served, Silent};
use tidegate_routing::{EndpointId, Observation, Observations, Sign};

use crate::company::EPOCH;

/// The endpoint, the sign, its count, the second for which it counts, and the one in which it is seen.
type Seen = (u64, Sign, u32, u64, u64);

fn seconds_up_and_down(seen: impl Iterator<Item = Seen>) -> (u64, u64) {
    with_drain(seen, u64::MAX)
}

fn with_drain(seen: impl Iterator<Item = Seen>, drained_from: u64) -> (u64, u64) {
    let seen: Vec<Seen> = seen.collect();
    let mut recorder = Recorder::default();
    for now in 0..600 {
        for &(endpoint, sign, count, second, _) in seen.iter().filter(|one| one.4 == now) {
            recorder.add(
                EndpointId(endpoint),
                &Observations { all: vec![Observation { second: EPOCH + second, sign, count }], ..Observations::default() },
            );
        }
        let configured = |id| Configured { id: EndpointId(id), provider: "a", is_drained: now >= drained_from, ..Configured::default() };
        recorder.update(&mut (0..2).map(configured), EPOCH + now);
        let probes_now = seen.iter().any(|one| one.4 == now + 1 && one.1 == ProbeFailed);
        assert!(now < drained_from || !probes_now || !recorder.doubts().is_empty(), "no probe is wanted at {now}");
    }
    let [up, _, down, ..] = recorder.times(provider_id("a")).0;
    (up / 1_000, down / 1_000)
}

fn served(endpoint: u64, began: u64, ended: u64) -> [Seen; 2] {
    [(endpoint, Served, 1, began, ended), (endpoint, Finished, 1, ended, ended)]
}

#[test]
fn a_model_with_one_request_has_hardly_any_weight() {
    let busy = || (0..300).flat_map(|at| served(0, at, at));
    let rare_one_fails = (100..300).step_by(10).map(|at| (1, if at == 100 { Failed } else { ProbeFailed }, 1, at, at));
    assert!(seconds_up_and_down(busy().chain(rare_one_fails)).1 <= 3);
    let busy_one_fails = (300..400).map(|at| (0, Failed, 1, at, at)).chain(served(1, 305, 305)).chain(served(0, 400, 400));
    assert_eq!(seconds_up_and_down(busy().chain(busy_one_fails)).1, 99);
}

#[test]
fn at_night_only_the_share_of_the_probed_model_stays_down() {
    let after_a_busy_evening = |dead| {
        let night = (100..600).step_by(10).map(|at| (dead, if at == 100 { Failed } else { ProbeFailed }, 1, at, at));
        seconds_up_and_down((0..100).flat_map(|at| served(0, at, at)).chain(night)).1
    };
    assert_eq!([0, 1].map(after_a_busy_evening).map(|seconds| seconds / 60), [7, 2]);
}

#[test]
fn the_time_between_blips_is_no_downtime() {
    let blips = [10, 60, 110].into_iter().flat_map(|at| [(0, Failed, 6, at, at), (0, ProbeServed, 1, at + 5, at + 5)]);
    assert_eq!(seconds_up_and_down(blips).1, 15);
}

#[test]
fn while_only_probes_are_served_nothing_is_known() {
    let hang = (0..200).step_by(10).flat_map(|at| [(0, Silent, 5, at, at + 10), (0, ProbeServed, 1, at + 15, at + 15)]);
    assert_eq!(seconds_up_and_down(hang), (0, 0));
}

#[test]
fn a_freeze_lasts_until_its_requests_are_served_and_a_queue_is_no_outage() {
    let waits = |until| (0..until).step_by(10).flat_map(|at| [(0, Silent, 5, at, at + 10), (0, ProbeSilent, 1, at + 11, at + 31)]);
    assert_eq!(seconds_up_and_down(waits(90).chain((0..105).flat_map(|at| served(0, at, 120)))).1, 120);
    assert_eq!(seconds_up_and_down(waits(300).chain((1..320).step_by(4).flat_map(|at| served(0, at, at + 25)))).1, 0);
}

#[test]
fn one_request_that_always_fails_is_an_outage_only_if_probes_fail_too() {
    let job = || (0..300).step_by(15).flat_map(|at| [(0, Failed, 9, at, at), (0, Isolated, if at == 0 { 8 } else { 9 }, at, at)]);
    let probes = |sign: fn(u64) -> Sign| (5..300).step_by(15).map(move |at| (0, sign(at), 1, at, at));
    assert_eq!(seconds_up_and_down(job().chain(probes(|_| ProbeServed))).1, 5);
    let fail_later = probes(|at| if at < 150 { ProbeServed } else { ProbeFailed });
    assert_eq!(seconds_up_and_down(job().chain(fail_later).chain(served(0, 300, 300))).1, 155);
}

#[test]
fn an_outage_begins_with_isolated_errors_although_they_drive_the_traffic_away_at_once() {
    let burst = [(0, Failed, 5, 100, 100), (0, Isolated, 5, 100, 100)];
    let probes = (105..140).step_by(10).map(|at| (0, ProbeFailed, 1, at, at));
    let working = (0..=100).chain(140..200).flat_map(|at| served(0, at, at));
    assert_eq!(seconds_up_and_down(working.chain(burst).chain(probes)).1, 40);
}

#[test]
fn probes_that_wait_behind_a_request_count_only_once_that_is_given_up() {
    let probes = |until| (14..until).step_by(10).map(|at| (0, ProbeQueued, 1, at, at + 20));
    let waits = [(0, Silent, 1, 0, 10), (0, Silent, 1, 5, 15), (0, GivenUp, 1, 5, 25)];
    assert_eq!(seconds_up_and_down(waits.into_iter().chain(probes(180)).chain(served(0, 0, 200))).1, 0);
    let hangs = [(0, Silent, 1, 0, 10), (0, GivenUp, 1, 0, 20), (0, ProbeServed, 1, 200, 200)];
    assert_eq!(seconds_up_and_down(hangs.into_iter().chain(probes(180))).1, 200);
}

#[test]
fn a_drain_keeps_the_whole_outage_in_the_record() {
    let probes = (10..100).step_by(10).map(|at| (0, ProbeFailed, 1, at, at));
    let outage = [(0, Failed, 6, 0, 0), (0, ProbeServed, 1, 100, 100)].into_iter().chain(probes);
    assert_eq!(with_drain(outage, 15), (0, 100));
}

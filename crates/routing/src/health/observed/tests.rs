use std::time::Duration;

use super::*;
use crate::Timestamp;

fn responses(ok: u32, failed: u32) -> ResponseCounts {
    ResponseCounts { ok, failed }
}

fn second(second: u64) -> Timestamp {
    Timestamp(second * 1_000_000)
}

#[test]
fn each_state_has_its_reason() {
    let seen = |ok, failed| Observations { edges: 4, responses: responses(ok, failed), ..Observations::default() };
    let cases = [
        ("nobody asked", seen(0, 0), ObservedState::Unknown),
        ("all work", seen(20, 0), ObservedState::Up),
        ("one failure is an accident", seen(1, 1), ObservedState::Up),
        ("a fifth fails", seen(16, 4), ObservedState::Degraded),
        ("less than a fifth", seen(17, 3), ObservedState::Up),
        ("nearly everything fails", seen(2, 18), ObservedState::Down),
        ("three in a row", Observations { failures_in_a_row: 3, ..seen(17, 3) }, ObservedState::Down),
        ("two are too few to tell", seen(0, 2), ObservedState::Degraded),
        ("the region took it out", Observations { verdict: RegionVerdict::Ejected, ..seen(20, 0) }, ObservedState::Down),
        ("it is being tried", Observations { verdict: RegionVerdict::Probing, ..seen(2, 0) }, ObservedState::Down),
        ("the region says so", Observations { verdict: RegionVerdict::Degraded, ..seen(20, 0) }, ObservedState::Degraded),
        ("one breaker of four", Observations { open_breakers: 1, ..seen(20, 0) }, ObservedState::Degraded),
        ("every breaker", Observations { open_breakers: 4, ..seen(20, 5) }, ObservedState::Down),
        ("no breaker of no edge", Observations { edges: 0, ..seen(0, 0) }, ObservedState::Unknown),
        (
            "an operator's word goes first",
            Observations { drained: true, verdict: RegionVerdict::Ejected, ..seen(0, 9) },
            ObservedState::Drained,
        ),
        ("its host does not answer", Observations { host_answers: Some(false), ..seen(0, 0) }, ObservedState::Down),
        ("that its host answers says too little", Observations { host_answers: Some(true), ..seen(0, 0) }, ObservedState::Unknown),
        ("only the host is back", Observations { open_breakers: 4, host_answers: Some(true), ..seen(0, 0) }, ObservedState::Down),
        ("the host is still away", Observations { open_breakers: 4, host_answers: Some(false), ..seen(0, 0) }, ObservedState::Down),
    ];
    for (why, observations, state) in cases {
        assert_eq!(observations.state(), state, "{why}");
    }
}

#[test]
fn only_the_newest_responses_speak_and_no_old_ones() {
    let mut recent = RecentResponses::default();
    recent.add(responses(0, 15), second(10));
    recent.add(responses(3, 0), second(30));
    assert_eq!(recent.last(second(30)), responses(3, 15));
    recent.add(responses(0, 2), second(30));
    recent.add(responses(0, 1), second(30));
    assert_eq!([30, 31, 9_000].map(|now| recent.failures_in_a_row(second(now))), [0, 3, 3]);
    recent.add(responses(20, 0), second(31));
    assert_eq!(recent.last(second(31)), responses(20, 0), "twenty newer ones");
    assert_eq!(recent.last(second(90)), responses(20, 0));
    assert_eq!(recent.last(second(91)), responses(0, 0), "a minute old");
    for now in 100..1_000 {
        recent.add(responses(1, 0), second(now));
    }
    assert_eq!(recent.last(second(999)), responses(20, 0));
}

#[test]
fn counts_that_began_anew_still_tell_what_is_new() {
    assert_eq!(responses(4, 7).since(responses(u32::MAX, 5)), responses(5, 2));
}

#[test]
fn time_belongs_to_the_state_that_held() {
    let mut times = StateTimes::default();
    assert_eq!(times.look(ObservedState::Up, second(0)), None);
    assert_eq!(times.look(ObservedState::Down, second(7)), Some((ObservedState::Up, Duration::from_secs(7))));
    times.look(ObservedState::Down, second(8));
    times.look(ObservedState::Unknown, second(10));
    assert_eq!(ObservedState::ALL.map(|state| times.spent(state).as_secs()), [7, 0, 3, 0, 0]);
    assert_eq!(times.state(), ObservedState::Unknown);
}

#[test]
fn an_outage_counts_from_its_first_evidence_and_no_second_counts_twice() {
    let mut times = StateTimes::default();
    let mut look = |state, now, since: Option<u64>| {
        times.look(state, second(now));
        since.and_then(|since| times.backdate(second(since))).map(|earlier| (earlier.from, earlier.to))
    };
    look(ObservedState::Up, 0, None);
    assert_eq!(look(ObservedState::Up, 15, Some(10)), None, "it is not down yet");
    assert_eq!(look(ObservedState::Down, 20, Some(10)), Some((second(10), second(20))));
    assert_eq!(look(ObservedState::Down, 25, Some(10)), None);
    look(ObservedState::Up, 30, None);
    assert_eq!(look(ObservedState::Down, 35, Some(28)), Some((second(30), second(35))));
    look(ObservedState::Up, 40, None);
    look(ObservedState::Up, 100, None);
    assert_eq!(ObservedState::ALL.map(|state| times.spent(state).as_secs()), [70, 0, 30, 0, 0]);
}

#[test]
fn windows_forget_and_unknown_time_counts_neither_way() {
    let mut history = crate::health::ring::Windows::<UpTime>::default();
    for now in 1..=600 {
        let state = if now <= 300 { ObservedState::Down } else { ObservedState::Up };
        history.change(second(now), |slot| slot.add(UpTime::of(state, Duration::from_secs(1))));
        history.change(second(now), |slot| slot.add(UpTime::of(ObservedState::Unknown, Duration::from_secs(9))));
    }
    let ratio = |window| history.sum(window, second(600), UpTime::add).ratio();
    assert_eq!(UptimeWindow::ALL.map(ratio), [Some(1.0), Some(0.5), Some(0.5), Some(0.5)]);
    assert_eq!(history.sum(UptimeWindow::Month, second(40 * 86_400), UpTime::add).ratio(), None);
}

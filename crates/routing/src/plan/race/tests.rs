use super::*;
use crate::testing::{World, endpoint};
use crate::{AttemptEnd, Check, FailureRates, Intent, Preferences, Progress};

const SECOND: Duration = Duration::from_secs(1);

/// `a` has served streams with a first token after 2 s, and with a head after `head`.
fn world(head: Duration, settings: Settings) -> World {
    let mut world = World::with_settings(vec![endpoint("a", 1_000), endpoint("b", 1_000)], settings);
    for seed in 0..20 {
        let (mut plan, attempt) = start(&world, intent(&world, seed, ORDERED));
        plan.heard(&attempt, world.now + head);
        world.pass(2 * SECOND);
        plan.first_token(&world.snapshot, &world.health, &attempt, 2 * SECOND, world.now);
        world.end(&mut plan, &attempt, AttemptEnd::Success);
    }
    world
}

fn with_early_heads() -> World {
    world(SECOND / 5, Settings::default())
}

const ORDERED: &str = r#"{"order":["a"]}"#;

fn intent(world: &World, seed: u64, preferences: &str) -> Intent {
    Intent { preferences: Preferences::parse(preferences).unwrap().into(), ..world.intent(seed) }
}

fn start(world: &World, intent: Intent) -> (Plan, AttemptPlan) {
    let mut plan = world.plan(intent);
    let attempt = world.attempt(&mut plan);
    (plan, attempt)
}

/// The second in which a silent attempt is raced, and where, if that happens within 5 minutes.
fn race_of<'a>(world: &'a World, (plan, attempt): &mut (Plan, AttemptPlan)) -> Option<(u32, &'a str)> {
    (1..=300).find_map(|second| {
        let now = world.now + second * SECOND;
        assert!(!matches!(plan.check(&world.snapshot, &world.health, attempt, Progress::Waiting, now), Check::Abandon(_)));
        plan.race(&world.snapshot, &world.health, attempt, true, now).map(|other| (second, world.name(other.endpoint)))
    })
}

#[test]
fn a_stream_without_a_head_is_raced_where_the_client_allows_it() {
    for (preferences, expected) in
        [(ORDERED, Some((6, "b"))), (r#"{"only":["a"]}"#, Some((6, "a"))), (r#"{"order":["a","b"],"allow_fallbacks":false}"#, None)]
    {
        let world = with_early_heads();
        assert_eq!(race_of(&world, &mut start(&world, intent(&world, 1, preferences))), expected, "{preferences}");
    }
}

#[test]
fn a_silence_that_may_be_work_is_not_raced() {
    let usual = crate::Needs::default();
    let thinks = crate::Needs { effort: ReasoningEffort::Medium, ..usual };
    for (head, needs, expected) in [
        (SECOND / 5, thinks, Some(5)),
        (2 * SECOND, usual, Some(5)),
        (2 * SECOND, thinks, None),
        (SECOND / 5, crate::Needs { parameters: crate::ParameterSet::from_names(["tools"]), ..thinks }, None),
        (SECOND / 5, crate::Needs { prompt_tokens: 100_000, ..usual }, Some(30)),
        (SECOND / 5, crate::Needs { buffered: true, ..usual }, None),
        (SECOND / 5, crate::Needs { has_server_tools: true, ..usual }, None),
        (SECOND / 5, crate::Needs { scope: LimitScope { api: 0, tier: LimitScope::FLEX }, ..usual }, None),
    ] {
        let world = world(head, Settings::default());
        let race = race_of(&world, &mut start(&world, Intent { needs, ..intent(&world, 1, ORDERED) }));
        assert_eq!(race.map(|(second, _)| second), expected, "{head:?} {needs:?}");
    }
    let world = with_early_heads();
    let mut with_head = start(&world, intent(&world, 1, ORDERED));
    with_head.0.heard(&with_head.1, world.now);
    assert_eq!(race_of(&world, &mut with_head), None);
}

#[test]
fn a_stream_that_hangs_after_its_head_is_raced_before_an_impatient_client_leaves() {
    let cold = || World::with_settings(vec![endpoint("a", 1_000), endpoint("b", 1_000)], Settings::default());
    for (world, timeout, expected) in [
        (cold(), Some(20), Some((10, "b"))),
        (with_early_heads(), Some(20), Some((10, "b"))),
        (cold(), None, None),
        (cold(), Some(600), None),
        (with_early_heads(), Some(600), None),
    ] {
        let mut stream = start(&world, Intent { max_silence: timeout.map(Duration::from_secs), ..intent(&world, 1, ORDERED) });
        stream.0.heard(&stream.1, world.now);
        assert_eq!(race_of(&world, &mut stream), expected, "{timeout:?}");
    }
}

#[test]
fn a_long_request_is_raced_early_only_after_attempts_have_really_failed() {
    let usual = crate::Needs::default();
    let thinks = crate::Needs { effort: ReasoningEffort::High, ..usual };
    let whole = crate::Needs { buffered: true, ..usual };
    let flex = crate::Needs { scope: LimitScope { api: 0, tier: LimitScope::FLEX }, ..usual };
    for (needs, failures, expected) in [(thinks, 0, false), (thinks, 2, true), (whole, 0, false), (whole, 2, true), (flex, 2, false)] {
        let world = world(2 * SECOND, Settings { first_token_timeout_most: 10 * SECOND, ..Settings::default() });
        world.observe("a", AttemptEnd::Cut, failures);
        world.health.cell(world.index("a")).unwrap().with(|state| state.failing = 20);
        assert_eq!(is_raced_after(&world, needs, if needs == flex { 9 } else { 11 }), expected, "{needs:?} {failures}");
    }
}

fn is_raced_after(world: &World, needs: crate::Needs, seconds: u32) -> bool {
    let (mut plan, attempt) = start(world, Intent { needs, ..intent(world, 1, ORDERED) });
    let now = world.now + seconds * SECOND;
    assert!(matches!(plan.check(&world.snapshot, &world.health, &attempt, Progress::Waiting, now), Check::Overdue(_)));
    plan.race(&world.snapshot, &world.health, &attempt, true, now).is_some()
}

#[test]
fn a_lone_silent_thought_is_raced_before_its_sdk_gives_up() {
    let needs = crate::Needs { effort: ReasoningEffort::Medium, buffered: true, ..crate::Needs::default() };
    assert_eq!([400, 430].map(|seconds| is_raced_after(&with_early_heads(), needs, seconds)), [false, true]);
}

#[test]
fn races_obey_the_switch_and_the_retry_budget() {
    for settings in [
        Settings { early_failover: false, ..Settings::default() },
        Settings { retry_share: 0.0, retry_reserve: 0.0, ..Settings::default() },
    ] {
        let world = world(SECOND / 5, settings);
        assert_eq!(race_of(&world, &mut start(&world, intent(&world, 1, ORDERED))), None);
    }
}

#[test]
fn a_few_silent_streams_move_traffic_until_they_respond() {
    let mut world = with_early_heads();
    let mut streams = [1, 2, 3, 4].map(|seed| start(&world, intent(&world, seed, ORDERED)));
    world.pass(6 * SECOND);
    let mut rates = FailureRates::default();
    let mut is_avoided = || {
        rates.judge(&world.snapshot, &world.health, &[], world.now);
        world.share("a", 200, |_| ()) < 0.1
    };
    for ((plan, attempt), expected) in streams.iter_mut().zip([false, true, true, true]) {
        plan.check(&world.snapshot, &world.health, attempt, Progress::Waiting, world.now);
        assert_eq!(is_avoided(), expected);
    }
    for (plan, attempt) in &mut streams[..3] {
        plan.first_token(&world.snapshot, &world.health, attempt, 6 * SECOND, world.now);
    }
    assert!(!is_avoided());
}

#[test]
fn any_attempt_at_an_endpoint_that_is_down_is_raced_within_5_seconds_without_a_retry_budget() {
    let thinks = crate::Needs { effort: ReasoningEffort::High, buffered: true, ..crate::Needs::default() };
    for (preferences, expected) in [(ORDERED, Some((5, "b"))), (r#"{"order":["a","b"],"allow_fallbacks":false}"#, None)] {
        let world = world(SECOND, Settings { retry_share: 0.0, retry_reserve: 0.0, ..Settings::default() });
        let mut waiting = start(&world, Intent { needs: thinks, ..intent(&world, 1, preferences) });
        world.set_down("a", crate::StateReason::Errors);
        assert_eq!(race_of(&world, &mut waiting), expected, "{preferences}");
    }
}

#[test]
fn a_cheap_request_is_raced_without_evidence_unless_it_may_queue() {
    let whole = crate::Needs { buffered: true, ..crate::Needs::default() };
    let cheap = crate::Needs { is_cheap: true, ..whole };
    let flex = crate::Needs { scope: LimitScope { api: 0, tier: LimitScope::FLEX }, ..cheap };
    for (needs, has_queue, usual, expected) in [
        (cheap, false, None, Some((5, "b"))),
        (cheap, false, Some(SECOND / 2), Some((5, "b"))),
        (cheap, true, None, None),
        (flex, false, None, None),
        (whole, false, None, None),
        (crate::Needs { prompt_tokens: 100, max_output: Some(10), ..whole }, false, None, Some((5, "b"))),
        (crate::Needs { prompt_tokens: 100, max_output: Some(100), ..whole }, false, None, None),
    ] {
        let world = after_whole_responses(has_queue, usual);
        assert_eq!(race_of(&world, &mut start(&world, Intent { needs, ..intent(&world, 1, ORDERED) })), expected, "{needs:?} {has_queue}");
    }
    let world = after_whole_responses(false, Some(10 * SECOND));
    let (second, _) = race_of(&world, &mut start(&world, Intent { needs: cheap, ..intent(&world, 1, ORDERED) })).unwrap();
    assert!((18..=22).contains(&second), "at about twice its usual time: {second}");
}

fn after_whole_responses(has_queue: bool, usual: Option<Duration>) -> World {
    let mut world = World::new(vec![crate::EndpointSpec { has_queue, ..endpoint("a", 1_000) }, endpoint("b", 1_000)]);
    let Some(took) = usual else { return world };
    for seed in 0..20 {
        let needs = crate::Needs { buffered: true, ..crate::Needs::default() };
        let (mut plan, attempt) = start(&world, Intent { needs, ..intent(&world, seed, ORDERED) });
        world.pass(took);
        plan.ended(&world.snapshot, &world.health, &attempt, &crate::AttemptOutcome::new(AttemptEnd::Success, took), world.now);
    }
    world
}

#[test]
fn the_end_of_a_hang_releases_no_attempt_that_has_waited_through_it() {
    let thinks = crate::Needs { effort: ReasoningEffort::High, buffered: true, ..crate::Needs::default() };
    for (reason, expected) in [(crate::StateReason::NotResponding, Some((5, "b"))), (crate::StateReason::Errors, None)] {
        let world = with_early_heads();
        let mut waiting = start(&world, Intent { needs: thinks, ..intent(&world, 1, ORDERED) });
        world.set_down("a", reason);
        waiting.0.check(&world.snapshot, &world.health, &waiting.1, Progress::Waiting, world.now);
        world.set_up("a");
        assert_eq!(race_of(&world, &mut waiting), expected, "{reason:?}");
    }
}

#[test]
fn a_stream_ends_after_a_silent_minute_only_if_a_hang_has_overlapped_that() {
    for (has_hung, has_resumed, ends) in [(true, false, true), (false, false, false), (true, true, false)] {
        let world = with_early_heads();
        let (mut plan, attempt) = start(&world, intent(&world, 1, ORDERED));
        plan.first_token(&world.snapshot, &world.health, &attempt, SECOND, world.now);
        let silent_since = |last_chunk| Progress::Streaming { last_chunk, idle_timeout: attempt.idle_timeout };
        let mut last_chunk = world.now;
        if has_hung {
            world.set_down("a", crate::StateReason::NotResponding);
        }
        plan.check(&world.snapshot, &world.health, &attempt, silent_since(last_chunk), world.now + 12 * SECOND);
        world.set_up("a");
        if has_resumed {
            last_chunk = world.now + 13 * SECOND;
            plan.resumed(&world.health, &attempt, 13 * SECOND, last_chunk);
        }
        let check = plan.check(&world.snapshot, &world.health, &attempt, silent_since(last_chunk), last_chunk + 61 * SECOND);
        assert_eq!(matches!(check, Check::Abandon(_)), ends, "{has_hung} {has_resumed}");
    }
}

#[test]
fn a_request_at_a_silent_endpoint_is_raced_where_it_got_errors_a_few_times() {
    let world = with_early_heads();
    world.set_down("a", crate::StateReason::NotResponding);
    let overloaded = crate::AttemptOutcome { has_worked: true, ..crate::testing::outcome(AttemptEnd::Overloaded) };
    let (mut plan, first) = start(&world, intent(&world, 1, ORDERED));
    plan.ended(&world.snapshot, &world.health, &first, &overloaded, world.now);
    let silent = world.attempt(&mut plan);
    assert_eq!([first, silent].map(|attempt| world.name(attempt.endpoint)), ["b", "a"]);

    let mut raced = Vec::new();
    for second in 1..=300 {
        let now = world.now + second * SECOND;
        plan.check(&world.snapshot, &world.health, &silent, Progress::Waiting, now);
        if let Some(other) = plan.race(&world.snapshot, &world.health, &silent, true, now) {
            // Other requests are served there.
            plan.ended(&world.snapshot, &world.health, &other, &overloaded, now);
            world.health.breakers(other.endpoint).unwrap().endpoint.close(now);
            world.health.breakers(other.endpoint).unwrap().domain.close(now);
            raced.push(second);
        }
    }
    assert_eq!(raced, [5, 7, 11, 19, 35, 67, 112]);
}

#[test]
fn only_an_attempt_that_may_be_lost_is_raced_at_an_endpoint_that_has_asked_for_a_pause() {
    for (end, is_suspect) in [(AttemptEnd::RateLimited, true), (AttemptEnd::Overloaded, true), (AttemptEnd::RateLimited, false)] {
        let world = with_early_heads();
        let (mut other, attempt) = start(&world, intent(&world, 2, r#"{"order":["b"]}"#));
        let paused = crate::AttemptOutcome { retry_after: Some(30 * SECOND), ..crate::testing::outcome(end) };
        other.ended(&world.snapshot, &world.health, &attempt, &paused, world.now);

        let (mut plan, first) = start(&world, intent(&world, 1, ORDERED));
        if is_suspect {
            world.health.suspect_attempts(first.endpoint, world.now, Timestamp::default());
        }
        let now = world.now + 9 * SECOND;
        plan.check(&world.snapshot, &world.health, &first, Progress::Waiting, now);
        let second = plan.race(&world.snapshot, &world.health, &first, false, now);
        assert_eq!(second.map(|second| world.name(second.endpoint)), is_suspect.then_some("b"), "{end:?}");
    }
}

#[test]
fn a_long_list_to_embed_gets_more_time_before_its_race() {
    for (prompt_tokens, expected) in [(25_000, 5), (250_000, 12)] {
        let world = World::new(["a", "b"].map(|name| crate::EndpointSpec { context_length: 300_000, ..endpoint(name, 1_000) }).into());
        let needs = crate::Needs { is_cheap: true, buffered: true, prompt_tokens, ..crate::Needs::default() };
        let (mut plan, first) = start(&world, Intent { needs, ..intent(&world, 1, ORDERED) });
        let is_raced = |second: &u32| plan.race(&world.snapshot, &world.health, &first, true, world.now + *second * SECOND).is_some();
        assert_eq!((1..60).find(is_raced), Some(expected));
    }
}

#[test]
fn a_second_attempt_that_may_be_lost_too_makes_room_for_a_third_endpoint() {
    for (endpoints, makes_room) in [(&["a", "b", "c"][..], true), (&["a", "b"], false)] {
        let world = World::new(endpoints.iter().map(|name| endpoint(name, 1_000)).collect());
        let (mut plan, first) = start(&world, intent(&world, 1, r#"{"order":["a","b"]}"#));
        world.health.suspect_attempts(first.endpoint, world.now, Timestamp::default());
        let raced_at = world.now + 9 * SECOND;
        let second = plan.race(&world.snapshot, &world.health, &first, true, raced_at).unwrap();

        let now = raced_at + 9 * SECOND;
        let mut is_abandoned = || matches!(plan.check(&world.snapshot, &world.health, &second, Progress::Waiting, now), Check::Abandon(_));
        assert!(!is_abandoned(), "it may only think");
        world.health.suspect_attempts(second.endpoint, now, Timestamp::default());
        assert_eq!(is_abandoned(), makes_room);
        if makes_room {
            plan.ended(&world.snapshot, &world.health, &second, &crate::testing::outcome(AttemptEnd::FirstTokenTimeout), now);
            let third = plan.race(&world.snapshot, &world.health, &first, true, now).unwrap();
            assert_eq!(world.name(third.endpoint), "c");
        }
    }
}

#[test]
fn a_second_attempt_gets_its_canary_at_once_if_a_third_endpoint_could_replace_it() {
    for (endpoints, gets_canary) in [(&["a", "b", "c"][..], true), (&["a", "b"], false)] {
        let world = World::new(endpoints.iter().map(|name| endpoint(name, 1_000)).collect());
        let (mut plan, first) = start(&world, intent(&world, 1, r#"{"order":["a","b"]}"#));
        world.health.suspect_attempts(first.endpoint, world.now, Timestamp::default());
        let second = plan.race(&world.snapshot, &world.health, &first, true, world.now + 9 * SECOND).unwrap();
        let wanted = world.health.take_canary_inbox().wanted;
        assert_eq!(wanted.contains_key(&world.snapshot.endpoint(second.endpoint).id()), gets_canary);
    }
}

#[test]
fn an_attempt_is_cut_off_only_if_the_checks_fail_and_its_canary_is_silent() {
    for (is_unreachable, is_suspect) in [(true, true), (true, false), (false, true)] {
        let world = with_early_heads();
        let (mut plan, attempt) = start(&world, intent(&world, 1, ORDERED));
        world.health.set_unreachable(attempt.endpoint, is_unreachable);
        if is_suspect {
            world.health.suspect_attempts(attempt.endpoint, world.now, Timestamp::default());
        }
        let check = plan.check(&world.snapshot, &world.health, &attempt, Progress::Waiting, world.now + 9 * SECOND);
        assert_eq!(check == Check::Abandon(crate::Abandoned::Unreachable), is_unreachable && is_suspect);
    }
}

#[test]
fn an_operator_sees_a_wait_that_is_far_beyond_its_time_or_suspect() {
    for (seconds, pings, is_suspect, is_shown) in
        [(29, false, false, false), (30, false, false, true), (30, true, false, false), (9, true, true, false), (10, true, true, true)]
    {
        let world = with_early_heads();
        let (mut plan, attempt) = start(&world, intent(&world, 1, ORDERED));
        let now = world.now + seconds * SECOND;
        plan.heard(&attempt, world.now);
        if pings {
            plan.heard(&attempt, now);
        }
        if is_suspect {
            world.health.suspect_attempts(attempt.endpoint, world.now, Timestamp::default());
        }
        plan.check(&world.snapshot, &world.health, &attempt, Progress::Waiting, now);
        assert_eq!(plan.long_wait(&world.health, &attempt, Progress::Waiting, now).is_some(), is_shown, "{seconds} {pings} {is_suspect}");
    }
}

#[test]
fn a_request_that_two_providers_have_lost_goes_to_the_first_that_recovers() {
    for (recovered, silent) in [("a", "b"), ("b", "a")] {
        let mut world = World::new(vec![endpoint("a", 1_000), endpoint("b", 1_000)]);
        let needs = crate::Needs { buffered: true, ..crate::Needs::default() };
        let (mut plan, first) = start(&world, Intent { needs, ..intent(&world, 1, ORDERED) });
        world.pass(9 * SECOND);
        world.health.suspect_attempts(first.endpoint, world.now, Timestamp::default());
        let second = plan.race(&world.snapshot, &world.health, &first, true, world.now).unwrap();
        world.pass(30 * SECOND);
        world.health.suspect_attempts(second.endpoint, world.now, Timestamp::default());
        world.set_down(silent, crate::StateReason::NotResponding);
        let mut check = |world: &World| plan.check(&world.snapshot, &world.health, &second, Progress::Waiting, world.now);
        assert!(!matches!(check(&world), Check::Abandon(_)), "there is no better place yet");

        world.observe(recovered, AttemptEnd::Success, 1);
        assert!(matches!(check(&world), Check::Abandon(_)));
        world.end(&mut plan, &second, AttemptEnd::FirstTokenTimeout);
        let third = plan.race(&world.snapshot, &world.health, &first, true, world.now).unwrap();
        assert_eq!(world.name(third.endpoint), recovered);
    }
}

#[test]
fn a_second_attempt_that_has_waited_through_a_hang_makes_room_also_without_a_canary() {
    for (reason, makes_room) in [(crate::StateReason::NotResponding, true), (crate::StateReason::Errors, false)] {
        let mut world = World::new(["a", "b", "c"].map(|name| endpoint(name, 1_000)).into());
        let needs = crate::Needs { buffered: true, ..crate::Needs::default() };
        let (mut plan, first) = start(&world, Intent { needs, ..intent(&world, 1, r#"{"order":["a","b"]}"#) });
        world.pass(9 * SECOND);
        world.health.suspect_attempts(first.endpoint, world.now, Timestamp::default());
        let second = plan.race(&world.snapshot, &world.health, &first, true, world.now).unwrap();
        let mut check = |world: &World| plan.check(&world.snapshot, &world.health, &second, Progress::Waiting, world.now);
        world.set_down("b", reason);
        check(&world);
        world.set_up("b");
        world.pass(9 * SECOND);
        assert_eq!(matches!(check(&world), Check::Abandon(_)), makes_room, "{reason:?}");
    }
}

#[test]
fn a_request_that_hangs_returns_to_an_endpoint_that_it_could_not_reach_once_that_serves() {
    let mut world = World::new(vec![endpoint("a", 1_000), endpoint("b", 1_000)]);
    let needs = crate::Needs { buffered: true, ..crate::Needs::default() };
    let (mut plan, first) = start(&world, Intent { needs, ..intent(&world, 1, ORDERED) });
    world.end(&mut plan, &first, AttemptEnd::Connect);
    let second = world.attempt(&mut plan);
    world.pass(9 * SECOND);
    world.health.suspect_attempts(second.endpoint, world.now, Timestamp::default());
    assert!(plan.race(&world.snapshot, &world.health, &second, true, world.now).is_none());

    world.pass(9 * SECOND);
    world.observe("a", AttemptEnd::Success, 1);
    let third = plan.race(&world.snapshot, &world.health, &second, true, world.now);
    assert_eq!(third.map(|attempt| world.name(attempt.endpoint)), Some("a"));
}

#[test]
fn without_canaries_a_stream_that_lacks_its_head_is_the_evidence_for_a_whole_response() {
    let whole = crate::Needs { buffered: true, ..crate::Needs::default() };
    for (probe_spend_per_day, is_raced) in [(0.0, true), (0.1, false)] {
        let world = world(SECOND / 5, Settings { probe_spend_per_day, first_token_timeout_most: 10 * SECOND, ..Settings::default() });
        let (mut plan, stream) = start(&world, intent(&world, 2, ORDERED));
        plan.check(&world.snapshot, &world.health, &stream, Progress::Waiting, world.now + 6 * SECOND);
        world.health.cell(world.index("a")).unwrap().with(|state| state.failing = 20);
        assert_eq!(is_raced_after(&world, whole, 11), is_raced, "{probe_spend_per_day}");
    }
}

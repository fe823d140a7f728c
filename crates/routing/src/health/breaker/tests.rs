use super::*;
use crate::testing::{World, endpoint, outcome};
use crate::{
    Abandoned, AttemptEnd, AttemptOutcome, AttemptPlan, BreakerState, Check, Intent, ModelIndex, Needs, ObservedState, Plan, Preferences,
    Progress, ReasoningEffort, Settings, StateReason, Status,
};

const FAILS: AttemptEnd = AttemptEnd::Server(500);

/// 6 models of 2 authors at the providers `a` and `b`, with a history of fast responses for tenant 1.
fn world(is_aggregated: bool, settings: Settings) -> World {
    let one = |model: u32, provider: &str| crate::EndpointSpec {
        model: format!("author-{}/{model}", model / 5).into(),
        is_aggregated,
        ..endpoint(&format!("{provider}/{model}"), 1_000)
    };
    let world = World::with_settings((0..6).flat_map(|model| [one(model, "a"), one(model, "b")]).collect(), settings);
    (0..120).for_each(|seed| end(&world, intent(&world, seed % 6, 1), AttemptEnd::Success));
    world
}

fn usual() -> World {
    world(false, Settings::default())
}

/// A request that prefers `a`.
fn intent(world: &World, model: u32, tenant: u64) -> Intent {
    let preferences = Preferences { order: vec!["a".into()], ..Preferences::default() }.into();
    let seed = world.next_seed.replace(world.next_seed.get() + 1);
    Intent { preferences, tenant, ..Intent::new(ModelIndex::new(model), world.now + Duration::from_hours(1), seed) }
}

fn start(world: &World, intent: Intent) -> (Plan, AttemptPlan) {
    let mut plan = world.plan(intent);
    let attempt = world.attempt(&mut plan);
    (plan, attempt)
}

fn end(world: &World, intent: Intent, end: AttemptEnd) {
    let (mut plan, attempt) = start(world, intent);
    world.end(&mut plan, &attempt, end);
}

fn check(world: &World, (plan, attempt): &mut (Plan, AttemptPlan), progress: Progress) -> Check {
    plan.check(&world.snapshot, &world.health, attempt, progress, world.now)
}

/// Starts attempts at model 0, and lets them become overdue.
fn hang(world: &mut World, count: usize, tenant: u64) -> Vec<(Plan, AttemptPlan)> {
    let whole = |world: &World| Intent { needs: Needs { buffered: true, ..Default::default() }, ..intent(world, 0, tenant) };
    if count > 1 {
        (0..20).for_each(|_| end(world, Intent { tenant: 1, ..whole(world) }, AttemptEnd::Success));
    }
    let mut waiting: Vec<_> = (0..count).map(|_| start(world, whole(world))).collect();
    world.pass(Duration::from_secs(3));
    waiting.iter_mut().for_each(|one| assert!(matches!(check(world, one, Progress::Waiting), Check::Overdue(_))));
    waiting
}

fn goes_to_a(world: &World, model: u32, tenant: u64) -> bool {
    world.first(intent(world, model, tenant)).starts_with('a')
}

/// Whether any of 50 requests without an order goes there.
fn may_go_to_a(world: &World, model: u32, tenant: u64) -> bool {
    (0..50).any(|_| world.first(Intent { preferences: Preferences::default().into(), ..intent(world, model, tenant) }).starts_with('a'))
}

#[test]
fn an_order_holds_until_silence_has_lasted() {
    let mut world = usual();
    let _waiting = hang(&mut world, 5, 1);
    assert!(goes_to_a(&world, 0, 1));
    world.pass(Duration::from_secs(12));
    let probe = start(&world, intent(&world, 0, 1));
    assert!(probe.1.probe && !goes_to_a(&world, 0, 1));
}

#[test]
fn only_failures_of_the_provider_across_models_are_pooled() {
    for (is_aggregated, models, failure, is_pooled) in [
        (false, [0, 1, 2, 0, 1], FAILS, true),
        (false, [0, 0, 0, 0, 1], FAILS, false),
        (false, [0, 1, 2, 3, 5], AttemptEnd::RateLimited, false),
        (true, [0, 1, 2, 3, 0], FAILS, false),
        (true, [0, 1, 2, 3, 5], FAILS, true),
    ] {
        let world = world(is_aggregated, Settings::default());
        models.into_iter().for_each(|model| end(&world, intent(&world, model, 1), failure));
        assert_eq!(goes_to_a(&world, 4, 1), !is_pooled, "{is_aggregated} {models:?} {failure:?}");
    }
}

#[test]
fn overdue_attempts_count_while_they_wait_and_are_taken_back() {
    let mut world = usual();
    let mut waiting = hang(&mut world, 5, 1);
    assert!(!may_go_to_a(&world, 0, 1) && may_go_to_a(&world, 1, 1));
    let (plan, attempt) = &mut waiting[4];
    world.end(plan, attempt, AttemptEnd::Success);
    assert!(may_go_to_a(&world, 0, 1));
}

#[test]
fn overdue_attempts_are_shown_unless_a_later_one_was_served() {
    for has_later_success in [false, true] {
        let mut world = usual();
        let whole = |world: &World| Intent { needs: Needs { buffered: true, ..Default::default() }, ..intent(world, 0, 1) };
        (0..20).for_each(|_| end(&world, whole(&world), AttemptEnd::Success));
        let mut waiting: Vec<_> = (0..5).map(|_| start(&world, whole(&world))).collect();
        world.pass(Duration::from_secs(1));
        if has_later_success {
            end(&world, whole(&world), AttemptEnd::Success);
        }
        world.pass(Duration::from_secs(2));
        waiting.iter_mut().for_each(|one| assert!(matches!(check(&world, one, Progress::Waiting), Check::Overdue(_))));
        assert_eq!(world.health.is_failing(world.index("a/0"), world.now), !has_later_success);

        let mut region = RegionBreakers::default();
        let reports = world.health.take_breaker_reports(&world.snapshot, world.now);
        reports.iter().for_each(|report| region.merge("edge", report, 1, &Settings::default(), world.now));
        assert_eq!(reports.iter().any(|report| region.has_streak(report.scope)), !has_later_success);
    }
}

#[test]
fn a_trial_that_succeeds_closes_the_breaker_of_the_provider() {
    let mut world = usual();
    (0..5).for_each(|model| end(&world, intent(&world, model % 3, 1), FAILS));
    world.pass(Duration::from_secs(10));
    end(&world, intent(&world, 3, 1), FAILS);
    assert!(!goes_to_a(&world, 5, 1), "the trial was the provider's");
    world.pass(Duration::from_secs(20));
    end(&world, intent(&world, 4, 1), AttemptEnd::Success);
    assert!(goes_to_a(&world, 5, 1) && goes_to_a(&world, 5, 1));
}

#[test]
fn an_endpoint_that_is_down_goes_last_in_an_order_but_for_trials_and_pins() {
    let mut world = usual();
    world.pass(Duration::from_secs(1));
    world.set_down("a/0", StateReason::Errors);
    assert!(!goes_to_a(&world, 0, 1) && goes_to_a(&world, 1, 1));
    let only = Preferences { only: vec![vec!["a".into()]], ..Preferences::default() }.into();
    assert_eq!(world.first(Intent { preferences: only, ..intent(&world, 0, 1) }), "a/0");
    world.pass(Duration::from_secs(10));
    assert_eq!([(); 2].map(|()| goes_to_a(&world, 0, 1)), [true, false]);
    world.set_up("a/0");
    assert!(goes_to_a(&world, 0, 1));
}

#[test]
fn few_clients_serve_as_trials_while_probes_do() {
    let mut world = usual();
    world.pass(Duration::from_secs(1));
    world.health.set_status(world.index("a/0"), &Status { state: ObservedState::Down, is_probed: true, ..Status::default() }, world.now);
    let is_tried = [119, 1].map(|seconds| {
        world.pass(Duration::from_secs(seconds));
        goes_to_a(&world, 0, 1)
    });
    assert_eq!(is_tried, [false, true]);
}

#[test]
fn what_is_down_elsewhere_is_avoided_until_it_has_served_here() {
    let mut world = usual();
    world.pass(Duration::from_secs(1));
    world.health.set_status(world.index("a/0"), &Status { is_down_elsewhere: true, ..Status::default() }, world.now);
    assert!(!goes_to_a(&world, 0, 1) && !world.health.is_failing(world.index("a/0"), world.now));
    world.pass(Duration::from_secs(10));
    end(&world, intent(&world, 0, 1), AttemptEnd::Success);
    assert!(goes_to_a(&world, 0, 1) && goes_to_a(&world, 0, 1));
}

#[test]
fn a_wait_ends_early_only_where_nothing_responds_and_a_repetition_is_safe() {
    for (reason, early_failover, has_server_tools, is_abandoned) in [
        (Some(StateReason::NotResponding), true, false, true),
        (Some(StateReason::NotResponding), false, false, false),
        (Some(StateReason::NotResponding), true, true, false),
        (Some(StateReason::Errors), true, false, false),
        (None, true, false, false),
    ] {
        let mut world = world(false, Settings { early_failover, ..Settings::default() });
        let _others = hang(&mut world, 5, 1);
        let mut waiting = start(&world, Intent { needs: Needs { has_server_tools, ..Needs::default() }, ..intent(&world, 0, 1) });
        reason.into_iter().for_each(|reason| world.set_down("a/0", reason));
        let checks = [(); 2].map(|()| {
            world.pass(Duration::from_secs(10));
            check(&world, &mut waiting, Progress::Waiting) == Check::Abandon(Abandoned::Outage)
        });
        assert_eq!(checks, [false, is_abandoned], "{reason:?} {early_failover} {has_server_tools}");
    }
}

#[test]
fn one_tenants_silence_moves_only_its_own_requests() {
    let mut world = usual();
    for (mut plan, attempt) in hang(&mut world, 8, 2) {
        world.end(&mut plan, &attempt, AttemptEnd::FirstTokenTimeout);
    }
    assert!(!may_go_to_a(&world, 0, 2) && may_go_to_a(&world, 0, 1));
}

#[test]
fn a_request_whose_stream_breaks_again_is_isolated() {
    let world = usual();
    for _ in 0..3 {
        let (mut plan, attempt) = start(&world, Intent { fingerprint: 7, ..intent(&world, 0, 1) });
        plan.first_token(&world.snapshot, &world.health, &attempt, Duration::from_millis(100), world.now);
        world.end(&mut plan, &attempt, AttemptEnd::Cut);
    }
    let seen = world.health.take_observations(world.index("a/0")).unwrap().all;
    assert_eq!(seen.iter().filter(|one| one.sign == crate::Sign::Isolated).map(|one| one.count).sum::<u32>(), 2);
}

#[test]
fn a_tenants_failures_count_unless_another_tenant_is_served_by_the_same_endpoint() {
    for (others_model, counts) in [(0, false), (1, true)] {
        let mut world = usual();
        world.pass(Duration::from_hours(1));
        end(&world, intent(&world, others_model, 2), AttemptEnd::Success);
        for outcome in [AttemptEnd::Cut, AttemptEnd::Success].repeat(8) {
            end(&world, intent(&world, 0, 1), outcome);
        }
        crate::FailureRates::default().judge(&world.snapshot, &world.health, &[], world.now);
        assert_eq!(world.health.cell(world.index("a/0")).unwrap().with(|state| state.failing > 0), counts, "{others_model}");
    }
}

#[test]
fn errors_are_isolated_until_a_second_tenant_has_one() {
    for (tenants, isolated) in [([2, 2, 2], 3), ([2, 3, 2], 1), ([1, 1, 1], 0)] {
        let mut world = usual();
        world.pass(Duration::from_hours(1));
        for tenant in tenants {
            end(&world, intent(&world, 0, tenant), FAILS);
        }
        let seen = world.health.take_observations(world.index("a/0")).unwrap().all;
        assert_eq!(seen.iter().filter(|one| one.sign == crate::Sign::Isolated).map(|one| one.count).sum::<u32>(), isolated, "{tenants:?}");
    }
}

#[test]
fn silence_counts_in_the_failure_rate_only_if_several_tenants_meet_it() {
    for (tenants, counts) in [([2, 2, 2, 2], false), ([2, 3, 2, 3], true)] {
        let mut world = usual();
        let mut waiting = tenants.map(|tenant| start(&world, intent(&world, 0, tenant)));
        for seconds in [5, 10] {
            world.pass(Duration::from_secs(seconds));
            waiting.iter_mut().for_each(|one| assert!(matches!(check(&world, one, Progress::Waiting), Check::Overdue(_))));
        }
        crate::FailureRates::default().judge(&world.snapshot, &world.health, &[], world.now);
        assert_eq!(world.health.cell(world.index("a/0")).unwrap().with(|state| state.failing > 0), counts, "{tenants:?}");
    }
}

#[test]
fn an_attempt_that_its_client_gives_up_counts_in_the_failure_rate_if_it_is_overdue() {
    for (seconds, counts) in [(1, false), (4, true)] {
        let mut world = usual();
        let waiting = [(); 4].map(|()| start(&world, intent(&world, 0, 1)));
        world.pass(Duration::from_secs(seconds));
        waiting.into_iter().for_each(|(mut plan, attempt)| world.end(&mut plan, &attempt, AttemptEnd::Cancelled));
        crate::FailureRates::default().judge(&world.snapshot, &world.health, &[], world.now);
        assert_eq!(world.health.cell(world.index("a/0")).unwrap().with(|state| state.failing > 0), counts);
    }
}

#[test]
fn a_wait_with_keep_alive_events_counts_in_full_only_after_half_a_minute() {
    let mut world = usual();
    let mut waiting = [(); 2].map(|()| start(&world, intent(&world, 0, 1)));
    let mut rates = crate::FailureRates::default();
    for (seconds, counts) in [(29, false), (1, true)] {
        world.pass(Duration::from_secs(seconds));
        for one in &mut waiting {
            [one.1.started, world.now].into_iter().for_each(|at| one.0.heard(&one.1, at));
            assert!(matches!(check(&world, one, Progress::Waiting), Check::Overdue(_)));
        }
        rates.judge(&world.snapshot, &world.health, &[], world.now);
        assert_eq!(world.health.cell(world.index("a/0")).unwrap().with(|state| state.failing > 0), counts);
    }
}

#[test]
fn the_end_of_a_hang_resets_the_failure_rate_without_canaries_and_that_of_errors_does_not() {
    for (reason, stays_degraded) in [(StateReason::NotResponding, false), (StateReason::Errors, true)] {
        let world = usual();
        let mut rates = crate::FailureRates::default();
        let mut is_degraded = || {
            rates.judge(&world.snapshot, &world.health, &[], world.now);
            world.health.is_failing(world.index("a/0"), world.now)
        };
        world.health.add_loss(world.index("a/0"), 200, world.now);
        world.health.confirm_loss(world.index("a/0"), 200);
        assert!(is_degraded());
        world.set_down("a/0", reason);
        world.set_up("a/0");
        assert_eq!(is_degraded(), stays_degraded, "{reason:?}");
    }
}

#[test]
fn outside_an_outage_an_attempt_waits_for_the_timeout_of_its_request_or_its_model() {
    let needs = |effort, buffered| Needs { effort, buffered, ..Needs::default() };
    for (needs, configured, seconds) in [
        (needs(ReasoningEffort::Unset, false), None, 600),
        (needs(ReasoningEffort::High, false), None, 600),
        (needs(ReasoningEffort::Unset, true), None, 600),
        (needs(ReasoningEffort::Medium, false), None, 600),
        (needs(ReasoningEffort::High, false), Some(Duration::from_secs(8)), 8),
        (needs(ReasoningEffort::Unset, false), Some(Duration::from_secs(900)), 900),
    ] {
        let mut spec = crate::testing::spec(vec![endpoint("a", 1), endpoint("b", 1)], 1);
        spec.models[0].first_token_timeout = configured;
        let world = World::of(spec);
        world.observe("a", AttemptEnd::Success, 20);
        let (mut plan, attempt) = start(&world, Intent { needs, ..intent(&world, 0, 1) });
        assert_eq!(world.wait(&mut plan, &attempt), Duration::from_secs(seconds), "{needs:?} {configured:?}");
    }
}

#[test]
fn a_client_gets_the_whole_time_that_it_has_asked_for() {
    let world = usual();
    for (deadline, max_silence, seconds) in [(30, None, 30), (3_600, Some(20), 20), (3_600, Some(1_800), 1_800)] {
        let deadline = world.now + Duration::from_secs(deadline);
        let needs = Needs { buffered: true, ..Needs::default() };
        let max_silence = max_silence.map(Duration::from_secs);
        let (mut plan, attempt) = start(&world, Intent { needs, deadline, max_silence, ..intent(&world, 0, 1) });
        assert_eq!(world.wait(&mut plan, &attempt), Duration::from_secs(seconds));
    }
}

#[test]
fn an_attempt_times_out_only_while_another_endpoint_has_a_credential() {
    for (is_paused, seconds) in [(false, 20), (true, 200)] {
        let settings = Settings { first_token_timeout_most: Duration::from_secs(20), ..Settings::default() };
        let world = World::with_settings(vec![endpoint("a", 1), endpoint("b", 1)], settings);
        let (mut plan, attempt) = start(&world, intent(&world, 0, 1));
        let retry_after = is_paused.then_some(Duration::from_secs(200));
        world.observe_outcome("b", &AttemptOutcome { retry_after, ..outcome(AttemptEnd::RateLimited) });
        assert_eq!(world.wait(&mut plan, &attempt), Duration::from_secs(seconds));
    }
}

#[test]
fn a_silence_counts_from_the_last_sign_of_life() {
    let mut world = usual();
    let mut stream = start(&world, intent(&world, 0, 1));
    world.pass(Duration::from_secs(1_500));
    stream.0.heard(&stream.1, world.now);
    for (seconds, is_abandoned) in [(599, false), (1, true)] {
        world.pass(Duration::from_secs(seconds));
        assert_eq!(check(&world, &mut stream, Progress::Waiting) == Check::Abandon(Abandoned::Timeout), is_abandoned);
    }
}

#[test]
fn an_attempt_is_overdue_only_against_requests_of_its_model_and_effort_and_after_its_prompt_is_read() {
    let mut world = usual();
    let long_prompt = Needs { prompt_tokens: 100_000, ..Needs::default() };
    (0..20).for_each(|_| end(&world, Intent { needs: long_prompt, ..intent(&world, 0, 1) }, AttemptEnd::Success));
    let whole = Needs { buffered: true, ..Needs::default() };
    (0..20).for_each(|_| end(&world, Intent { needs: whole, ..intent(&world, 1, 1) }, AttemptEnd::Success));
    let high_effort = Needs { effort: ReasoningEffort::High, ..Needs::default() };
    let mut waiting =
        [Needs::default(), high_effort, long_prompt, whole].map(|needs| start(&world, Intent { needs, ..intent(&world, 0, 1) }));
    world.pass(Duration::from_secs(20));
    let overdue = waiting.each_mut().map(|one| matches!(check(&world, one, Progress::Waiting), Check::Overdue(_)));
    assert_eq!(overdue, [true, false, false, false]);
}

#[test]
fn shortened_timeouts_and_time_in_the_own_queue_are_no_evidence() {
    let mut world = usual();
    for _ in 0..10 {
        end(&world, Intent { is_shortened: true, ..intent(&world, 0, 1) }, AttemptEnd::FirstTokenTimeout);
        let mut queued = start(&world, intent(&world, 0, 1));
        world.pass(Duration::from_secs(20));
        assert!(matches!(check(&world, &mut queued, Progress::Queued), Check::Wait(_)));
        queued.0.dispatched(&queued.1, world.now);
        assert!(matches!(check(&world, &mut queued, Progress::Waiting), Check::Wait(_)));
        queued.0.ended(
            &world.snapshot,
            &world.health,
            &queued.1,
            &AttemptOutcome { end: AttemptEnd::Cancelled, ..outcome(FAILS) },
            world.now,
        );
    }
    assert_eq!((world.health.breaker(world.index("a/0"), world.now), goes_to_a(&world, 0, 1)), (BreakerState::Closed, true));
}

#[test]
fn a_stalled_stream_ends_even_alone() {
    let mut world = usual();
    let mut stream = start(&world, intent(&world, 0, 1));
    stream.0.first_token(&world.snapshot, &world.health, &stream.1, Duration::from_millis(300), world.now);
    let progress = Progress::Streaming { last_chunk: world.now, idle_timeout: stream.1.idle_timeout };
    world.pass(Duration::from_secs(599));
    assert!(matches!(check(&world, &mut stream, progress), Check::Overdue(_)));
    world.pass(Duration::from_secs(1));
    assert_eq!(check(&world, &mut stream, progress), Check::Abandon(Abandoned::Stalled));
}

#[test]
fn a_new_edge_takes_the_regions_baseline() {
    let mut world = World::new(vec![endpoint("a", 1), endpoint("b", 1)]);
    world.health.set_region_times(world.index("a"), crate::RegionTimes { first_token: Some([1.0, 1.5]), ..Default::default() });
    let mut stream = start(&world, intent(&world, 0, 1));
    for (millis, is_overdue) in [(2_999, false), (1, true)] {
        world.pass(Duration::from_millis(millis));
        assert_eq!(matches!(check(&world, &mut stream, Progress::Waiting), Check::Overdue(_)), is_overdue);
    }
}

#[test]
fn a_regions_breaker_needs_a_third_of_its_edges() {
    let mut region = RegionBreakers::default();
    let now = Timestamp(1_000_000);
    for edge in 0..14 {
        assert!(region.open().is_empty(), "{edge} of 40 edges may be faulty");
        let failure = |n| Failure {
            attempt: edge * 8 + n,
            started: now,
            at: now,
            kind: FailureKind::Error,
            phase: Phase::Start,
            group: n,
            tenant: 1,
        };
        let report = BreakerReport { scope: 7, groups: 3, failures: (0..5).map(failure).collect(), ..BreakerReport::default() };
        region.merge(&format!("edge-{edge}"), &report, 40, &Settings::default(), now);
    }
    assert!(region.open().contains_key(&7));
}

#[test]
fn a_silent_replica_gets_only_trials_and_its_streams_end() {
    let replica = crate::ReplicaHealth::default();
    let settings = Settings::default();
    let last_chunk = Timestamp(1_000_000);
    let progress = Progress::Streaming { last_chunk, idle_timeout: settings.idle_timeout };
    let review = |attempt, now| replica.review(attempt, progress, Check::Overdue(Duration::ZERO), now);
    let now = last_chunk + Duration::from_secs(3);
    for attempt in [1, 1, 2] {
        assert!(replica.is_available(now));
        assert_eq!(review(attempt, now), Check::Overdue(Duration::ZERO));
    }
    assert!(!replica.is_available(now) && replica.is_available(now + Duration::from_secs(1)));
    assert_eq!(review(1, last_chunk + settings.idle_timeout), Check::Abandon(Abandoned::Stalled));
    replica.responded(Phase::Stream, now + Duration::from_secs(90));
    assert!(!replica.is_silent());
}

#[test]
fn a_provider_with_most_of_a_models_endpoints_can_be_ejected() {
    let world = World::new(["a/1", "a/2", "a/3", "b"].map(|name| endpoint(name, 1_000)).into());
    ["a/1", "a/2", "a/3"].into_iter().for_each(|name| world.observe(name, FAILS, 5));
    assert_eq!(world.share("b", 100, |_| {}), 1.0);
}

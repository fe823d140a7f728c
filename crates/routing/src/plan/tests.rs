mod standby;
mod training;
mod tuning;

use std::sync::Arc;
use std::time::Duration;

use proptest::prelude::*;

use super::*;
use crate::preferences::SortBy;
use crate::testing::{MODEL, World, endpoint, outcome, spec, success};
use crate::{
    Affinity, AttemptEnd, CredentialSpec, EndpointIndex, EndpointSpec, Mode, ParameterSet, Preferences, Price, RateHint, Settings, Tier,
    TierChoice,
};

const FAILS: AttemptEnd = AttemptEnd::Server(500);

fn three() -> World {
    World::new(vec![endpoint("a", 1_000_000), endpoint("b", 2_000_000), endpoint("c", 3_000_000)])
}

fn preferring(world: &World, seed: u64, json: &str) -> Intent {
    let mut intent = world.intent(seed);
    intent.preferences = Arc::new(Preferences::parse(json).unwrap());
    intent
}

fn other_model(mut spec: EndpointSpec, model: &str) -> EndpointSpec {
    spec.model = model.into();
    spec
}

fn with_models(world: &World, mut intent: Intent, models: &[&str]) -> Intent {
    intent.models = models.iter().map(|slug| world.snapshot.model(slug).unwrap()).collect();
    intent
}

#[test]
fn a_failed_attempt_goes_to_every_other_endpoint_once() {
    for seed in 0..50 {
        let world = three();
        let mut tried = world.run(world.intent(seed), |_| AttemptEnd::Empty);
        tried.sort_unstable();
        assert_eq!(tried, ["a", "b", "c"]);
    }
}

#[test]
fn a_summary_calls_at_most_one_endpoint_the_only_one() {
    let world = three();
    let summary_of_failure = |seed| {
        let mut plan = world.plan(world.intent(seed));
        for _ in 0..3 {
            let attempt = world.attempt(&mut plan);
            world.end(&mut plan, &attempt, FAILS);
        }
        plan.decision().summary(&world.snapshot).text
    };
    let first = summary_of_failure(0);
    assert!(first.contains("from 3 endpoints") && first.contains("as the only healthy endpoint that was left"), "{first}");

    let with_open_breakers = (1..40).map(summary_of_failure).find(|text| text.matches("as a last resort").count() == 3);
    assert!(with_open_breakers.is_some_and(|text| !text.contains("only")));
}

#[test]
fn an_attempt_that_is_held_back_is_no_attempt_and_can_be_made_later() {
    let world = three();
    let mut plan = world.plan(world.intent(1));
    let held: Vec<_> = (0..3)
        .map(|_| {
            let attempt = world.attempt(&mut plan);
            plan.hold_back(&attempt);
            attempt
        })
        .collect();
    assert!(held.iter().all(|attempt| attempt.number == 1));
    world.exhausted(&mut plan);
    plan.reopen(held[1].endpoint, held[1].credential);
    let attempt = world.attempt(&mut plan);
    assert_eq!((attempt.number, attempt.endpoint, plan.decision().attempts.len()), (1, held[1].endpoint, 1));
}

#[test]
fn success_cut_and_departure_end_the_plan() {
    for end in [AttemptEnd::Success, AttemptEnd::Cut, AttemptEnd::Cancelled] {
        let world = three();
        let mut plan = world.plan(world.intent(1));
        let attempt = world.attempt(&mut plan);
        world.end(&mut plan, &attempt, end);
        assert_eq!(world.exhausted(&mut plan).reason, Reason::Ended);
    }
}

#[test]
fn who_serves_just_what_was_asked_goes_first_and_the_others_remain() {
    for seed in 0..20 {
        let world = three();
        let mut intent = world.intent(seed);
        intent.only_nearly = [0, 1].into_iter().map(EndpointIndex::new).collect();
        let tried = world.run(intent, |_| AttemptEnd::Empty);
        assert_eq!((tried[0], tried.len()), ("c", 3), "the dearest, but the only one that takes it");

        let mut cheap = endpoint("cheap", 1_000_000);
        cheap.parameters = ParameterSet::from_names(["temperature"]);
        let world = World::new(vec![cheap, endpoint("dear", 9_000_000)]);
        let mut intent = world.intent(seed);
        intent.needs.parameters = ParameterSet::from_names(["temperature", "stop"]);
        assert_eq!(world.run(intent, |_| AttemptEnd::Empty), ["dear", "cheap"]);
    }
}

#[test]
fn at_most_three_attempts() {
    let world = World::new((0..6).map(|at| endpoint(&format!("p{at}"), 1_000_000)).collect());
    let mut plan = world.plan(world.intent(1));
    for number in 1..=3 {
        let attempt = world.attempt(&mut plan);
        assert_eq!(attempt.number, number);
        world.end(&mut plan, &attempt, FAILS);
    }
    let exhausted = world.exhausted(&mut plan);
    assert_eq!((exhausted.reason, exhausted.attempts), (Reason::Attempts, 3));
}

#[test]
fn a_retry_prefers_another_provider() {
    for seed in 0..50 {
        let world = World::new(vec![endpoint("p/one", 1_000), endpoint("p/two", 1_000), endpoint("q", 100_000_000)]);
        let tried = world.run(world.intent(seed), |_| AttemptEnd::Malformed);
        assert_eq!(tried.len(), 3);
        assert_ne!(tried[0].split('/').next(), tried[1].split('/').next(), "{tried:?}");
    }
}

#[test]
fn retries_stop_when_the_budget_is_used_up() {
    let settings = Settings { retry_reserve: 0.0, retry_share: 0.2, breaker_consecutive: 1_000, ..Settings::default() };
    let world = World::with_settings(three_endpoints(), settings);
    for name in ["a", "b", "c"] {
        world.observe(name, AttemptEnd::Success, 1);
        world.observe(name, FAILS, 9);
    }
    let mut retries = 0;
    for seed in 0..100 {
        let mut plan = world.plan(world.intent(seed));
        let first = world.attempt(&mut plan);
        world.end(&mut plan, &first, AttemptEnd::Empty);
        match world.next(&mut plan) {
            Next::Attempt(second) => {
                retries += 1;
                world.end(&mut plan, &second, AttemptEnd::Empty);
            }
            Next::Exhausted(exhausted) => assert_eq!(exhausted.reason, Reason::Budget),
        }
        assert!(plan.decision().is_reproducible(&world.snapshot));
    }
    assert_eq!(retries, 26, "a fifth of all 130 requests");
}

#[test]
fn the_first_failover_is_free_until_its_target_throttles_or_fails() {
    for strain in [AttemptEnd::RateLimited, FAILS] {
        let settings = Settings { retry_reserve: 0.0, retry_share: 0.0, ..Settings::default() };
        let mut world = World::with_settings(three_endpoints(), settings);
        let ordered = |world: &World| preferring(world, 1, r#"{"order":["a","b","c"]}"#);
        let mut waiting: Vec<_> = (0..200).map(|_| world.plan(ordered(&world))).map(|mut plan| (world.attempt(&mut plan), plan)).collect();
        for (attempt, plan) in &mut waiting {
            world.end(plan, attempt, AttemptEnd::FirstTokenTimeout);
        }
        let (_, mut last) = waiting.pop().unwrap();
        let mut failovers: Vec<_> = waiting.into_iter().map(|(_, mut plan)| (world.attempt(&mut plan), plan)).collect();
        assert!(failovers.iter().all(|(attempt, _)| world.name(attempt.endpoint) == "b"));

        for (attempt, plan) in &mut failovers[..2] {
            world.end(plan, attempt, strain);
        }
        world.pass(Duration::from_secs(5));
        assert_eq!(world.exhausted(&mut failovers[0].1).reason, Reason::Budget, "a second failover");
        assert_eq!(world.exhausted(&mut last).reason, Reason::Budget, "after {strain:?}");
    }
}

fn three_endpoints() -> Vec<EndpointSpec> {
    vec![endpoint("a", 1_000_000), endpoint("b", 2_000_000), endpoint("c", 3_000_000)]
}

#[test]
fn order_is_followed_then_the_rest() {
    for seed in 0..20 {
        let world =
            World::new(vec![endpoint("a", 1_000), endpoint("b", 1_000_000), endpoint("c/turbo", 900_000), endpoint("c/slow", 900_000)]);
        let tried = world.run(preferring(&world, seed, r#"{"order":["nobody","c/slow","b"]}"#), |_| FAILS);
        assert_eq!(tried[..2], ["c/slow", "b"]);
        assert_eq!(tried.len(), 3);
    }
}

#[test]
fn without_fallbacks_there_is_one_attempt() {
    let world = three();
    for seed in 0..20 {
        let mut plan = world.plan(preferring(&world, seed, r#"{"allow_fallbacks":false}"#));
        let attempt = world.attempt(&mut plan);
        world.end(&mut plan, &attempt, AttemptEnd::Empty);
        assert_eq!(world.exhausted(&mut plan).reason, Reason::FallbacksDisallowed);
    }
}

#[test]
fn without_fallbacks_an_order_is_all_there_is() {
    let world = three();
    let tried = world.run(preferring(&world, 1, r#"{"order":["c","a"],"allow_fallbacks":false}"#), |_| FAILS);
    assert_eq!(tried, ["c", "a"]);
}

#[test]
fn sort_by_price_is_strict_and_falls_back_upwards() {
    for seed in 0..50 {
        let world = three();
        let tried = world.run(preferring(&world, seed, r#"{"sort":"price"}"#), |_| AttemptEnd::Empty);
        assert_eq!(tried, ["a", "b", "c"]);
    }
}

#[test]
fn sort_by_speed_and_latency_follow_what_was_measured() {
    let mut world = three();
    for _ in 0..20 {
        world.observe_outcome("a", &success(Duration::from_millis(900), 30));
        world.observe_outcome("b", &success(Duration::from_millis(400), 90));
        world.observe_outcome("c", &success(Duration::from_millis(200), 60));
        world.pass(Duration::from_millis(100));
    }
    for seed in 0..50 {
        assert_eq!(world.first(preferring(&world, seed, r#"{"sort":"throughput"}"#)), "b");
        assert_eq!(world.first(preferring(&world, seed, r#"{"sort":"latency"}"#)), "c");
    }
}

#[test]
fn a_strict_sort_tries_the_unmeasured_once() {
    let world = three();
    world.observe_outcome("a", &success(Duration::from_millis(500), 50));
    let first = world.first(preferring(&world, 1, r#"{"sort":"latency"}"#));
    assert_eq!(first, "b");
}

#[test]
fn a_rejection_is_believed_when_a_second_provider_rejects_too() {
    let endpoints = || vec![endpoint("a/one", 1_000), endpoint("a/two", 1_000), endpoint("b", 1_000), endpoint("c", 1_000)];
    let provider = |name: &str| name.split('/').next().unwrap_or_default().to_owned();
    for seed in 0..20 {
        // Asking a second provider uses up neither the attempts of the request nor the retries of the model.
        let settings = Settings { retry_reserve: 0.0, retry_share: 0.0, max_attempts: 1, ..Settings::default() };
        let mut all = endpoints();
        all.push(other_model(endpoint("x", 1_000_000), "author/other"));
        let world = World::with_settings(all, settings);
        let tried = world.run(world.intent(seed), |_| AttemptEnd::Rejected(400));
        assert_eq!(tried.len(), 2);
        assert_ne!(provider(tried[0]), provider(tried[1]), "{tried:?}");

        let intent = with_models(&world, world.intent(seed), &[MODEL, "author/other"]);
        let tried = world.run(intent, |name| if name == "x" { AttemptEnd::Success } else { AttemptEnd::Rejected(400) });
        assert_eq!(tried.last(), Some(&"x"), "{tried:?}");
    }
    let alone = World::new(vec![endpoint("a/one", 1_000), endpoint("a/two", 1_000)]);
    assert_eq!(alone.run(alone.intent(1), |_| AttemptEnd::Rejected(400)).len(), 1, "the same provider says the same");
    let world = World::new(endpoints());
    let strict = preferring(&world, 1, r#"{"allow_fallbacks":false}"#);
    assert_eq!(world.run(strict, |_| AttemptEnd::Rejected(400)).len(), 1, "the caller wants no other");
}

#[test]
fn a_second_opinion_is_not_asked_of_who_is_down() {
    let world = World::new(vec![endpoint("a", 1_000), endpoint("b", 1_000)]);
    world.observe("b", FAILS, 5);
    for seed in 0..20 {
        assert_eq!(world.run(world.intent(seed), |_| AttemptEnd::Rejected(400)), ["a"]);
    }
}

#[test]
fn dead_accounts_cost_neither_attempts_nor_retries() {
    let settings = Settings { retry_reserve: 0.0, retry_share: 0.0, max_attempts: 2, ..Settings::default() };
    let ends = [
        AttemptEnd::CreditExhausted,
        AttemptEnd::Unauthorized,
        AttemptEnd::AccountDisabled,
        AttemptEnd::KeyLeaked,
        AttemptEnd::TooLargeForAccount,
        AttemptEnd::Forbidden,
    ];
    let world = World::of(crate::SnapshotSpec { settings, ..spec(vec![endpoint("a", 1_000)], ends.len() + 1) });
    let mut plan = world.plan(world.intent(1));
    for end in ends {
        let attempt = world.attempt(&mut plan);
        world.end(&mut plan, &attempt, end);
    }
    let good = world.attempt(&mut plan);
    world.end(&mut plan, &good, AttemptEnd::Success);
    let reason = |credential: u32| world.health.block_reason(crate::CredentialIndex::new(credential));
    assert_eq!((0..7).filter_map(reason).count(), 4, "two have rejected only this request");
}

#[test]
fn where_a_provider_does_not_serve_its_other_accounts_come_last() {
    let world = World::of(spec(vec![endpoint("a", 1_000), endpoint("b", 1_000_000_000)], 2));
    let tried = world
        .run(preferring(&world, 1, r#"{"sort":"price"}"#), |name| if name == "a" { AttemptEnd::WrongRegion } else { AttemptEnd::Success });
    assert!(tried.len() <= 3 && tried.last() == Some(&"b"), "{tried:?}");
}

#[test]
fn a_new_configuration_lets_one_request_try_a_dead_account() {
    let mut world = three();
    let ordered = preferring(&world, 1, r#"{"order":["a","b"]}"#);
    world.observe("a", AttemptEnd::CreditExhausted, 1);
    assert_eq!(world.first(ordered.clone()), "b");
    world.health = Health::new(&world.snapshot, Some(&world.health));
    let mut trial = world.plan(ordered.clone());
    let attempt = world.attempt(&mut trial);
    assert_eq!([world.name(attempt.endpoint), world.first(ordered.clone())], ["a", "b"]);
    world.end(&mut trial, &attempt, AttemptEnd::Success);
    assert_eq!((world.first(ordered), world.health.block_reason(attempt.credential)), ("a", None));
}

#[test]
fn every_model_of_the_list_gets_a_chance() {
    for seed in 0..20 {
        let world = World::new(vec![
            endpoint("a", 1_000),
            endpoint("b", 1_000),
            endpoint("c", 1_000),
            other_model(endpoint("x", 1_000_000), "author/other"),
        ]);
        let intent = with_models(&world, world.intent(seed), &[MODEL, "author/other"]);
        let tried = world.run(intent, |_| AttemptEnd::Empty);
        assert_eq!(tried.len(), 3);
        assert_eq!(tried[2], "x");
    }
}

#[test]
fn partition_none_sorts_all_models_together() {
    for (partition, expected) in [("none", ["b", "x", "a"]), ("model", ["b", "a", "x"])] {
        let world = World::new(vec![endpoint("a", 3_000), endpoint("b", 1_000), other_model(endpoint("x", 2_000), "author/other")]);
        let json = format!(r#"{{"sort":{{"by":"price","partition":"{partition}"}}}}"#);
        let intent = with_models(&world, preferring(&world, 1, &json), &[MODEL, "author/other"]);
        assert_eq!(world.run(intent, |_| AttemptEnd::Empty), expected, "{partition}");
    }
}

#[test]
fn a_bad_credential_is_replaced_before_the_endpoint_is() {
    let world = World::of(spec(vec![endpoint("a", 1_000), endpoint("b", 1_000_000_000)], 2));
    let mut plan = world.plan(preferring(&world, 1, r#"{"sort":"price"}"#));
    let first = world.attempt(&mut plan);
    world.end(&mut plan, &first, AttemptEnd::Unauthorized);
    let second = world.attempt(&mut plan);
    assert_eq!(second.endpoint, first.endpoint);
    assert_ne!(second.credential, first.credential);
    world.end(&mut plan, &second, AttemptEnd::CreditExhausted);
    let third = world.attempt(&mut plan);
    assert_eq!(world.name(third.endpoint), "b");

    let view = world.health.credential_view(first.credential, world.now);
    assert_eq!(view.blocked_until, Some(world.now + Duration::from_secs(5)));
    assert_eq!(view.reason, Some(BlockReason::Unauthorized));
    assert_eq!(world.health.window(first.endpoint, world.now), (0.0, 0.0), "not the endpoint's fault");
}

#[test]
fn a_blocked_account_is_avoided_everywhere_and_a_busy_one_only_for_what_it_rejected() {
    for (end, elsewhere) in [(AttemptEnd::RateLimited, "p"), (AttemptEnd::CreditExhausted, "q")] {
        let other = |name| other_model(endpoint(name, 1_000), "author/other");
        let world = World::new(vec![endpoint("p/one", 1_000), endpoint("q/one", 1_000), other("p/two"), other("q/two")]);
        world.observe("p/one", end, 1);
        let provider = |model, api, tier| {
            let mut intent = with_models(&world, preferring(&world, 1, r#"{"order":["p"]}"#), &[model]);
            intent.needs.scope = crate::LimitScope { api, tier };
            &world.first(intent)[..1]
        };
        assert_eq!(provider(MODEL, 0, 0), "q");
        assert_eq!([provider("author/other", 0, 0), provider(MODEL, 1, 0), provider(MODEL, 0, 1)], [elsewhere; 3]);
        assert_eq!(world.run(preferring(&world, 1, r#"{"only":["p"]}"#), |_| end), ["p/one"], "sent once, as it would be directly");
    }
}

#[test]
fn the_author_is_asked_after_two_hosts_have_rejected() {
    let mut endpoints = three_endpoints();
    endpoints.push(EndpointSpec { is_of_author: true, ..endpoint("author", 9_000_000) });
    let world = World::new(endpoints);
    let tried = |json| world.run(preferring(&world, 1, json), |_| AttemptEnd::Rejected(400));
    assert_eq!(tried(r#"{"sort":"price"}"#), ["a", "b", "author"]);
    assert_eq!(tried(r#"{"order":["author","a"]}"#), ["author", "a"]);
}

#[test]
fn a_cached_conversation_tries_its_provider_once_more_and_keeps_its_failovers() {
    for (prompt_tokens, end, at_home) in [(50_000, FAILS, 2), (100, FAILS, 1), (50_000, AttemptEnd::Empty, 1)] {
        let cached = |name| EndpointSpec { price: Price { cache_read: Some(1), ..endpoint(name, 1_000).price }, ..endpoint(name, 1_000) };
        let world = World::new(["a", "b", "c"].map(cached).into());
        let mut intent = world.intent(1);
        intent.needs.prompt_tokens = prompt_tokens;
        intent.affinity = Some(Affinity { key: 9, endpoint: Some(world.index("c")), placement: crate::Placement::MemoryThenHash });
        let tried = world.run(intent, |_| end);
        assert_eq!((tried.iter().take_while(|name| **name == "c").count(), tried.len()), (at_home, at_home + 2), "{tried:?}");
    }
}

#[test]
fn a_plan_starts_over_as_often_as_an_sdk_retries_and_for_the_same_reasons() {
    for (end, attempts) in [(AttemptEnd::RateLimited, 3), (AttemptEnd::FirstTokenTimeout, 3), (AttemptEnd::Rejected(400), 1)] {
        let mut world = World::new(vec![endpoint("a", 1)]);
        let mut plan = world.plan(world.intent(1));
        for number in 1..=attempts {
            let attempt = world.attempt(&mut plan);
            world.end(&mut plan, &attempt, end);
            world.exhausted(&mut plan);
            let pause = plan.start_over(None, world.now);
            assert_eq!(pause.is_some(), number < attempts, "{end:?}");
            world.pass(pause.unwrap_or_default());
        }
    }
}

#[test]
fn credentials_share_by_weight_and_a_nearly_used_up_one_gets_less() {
    let mut of = spec(vec![endpoint("a", 1_000)], 0);
    of.providers[0].credentials = vec![
        CredentialSpec { name: "small".into(), weight: 1 },
        CredentialSpec { name: "large".into(), weight: 3 },
        CredentialSpec { name: "off".into(), weight: 0 },
    ];
    let world = World::of(of);
    let shares = || {
        let mut counts = [0.0_f64; 3];
        for seed in 0..4_000 {
            let mut plan = world.plan(world.intent(seed));
            counts[world.attempt(&mut plan).credential.get()] += 1.0 / 4_000.0;
        }
        counts
    };
    let [small, large, off] = shares();
    assert!((small - 0.25).abs() < 0.03 && (large - 0.75).abs() < 0.03 && off == 0.0, "{small} {large} {off}");

    let mut plan = world.plan(world.intent(0));
    let attempt = world.attempt(&mut plan);
    let mut hinted = outcome(AttemptEnd::Success);
    hinted.rate = Some(RateHint { remaining_ratio: 0.001, reset: Some(Duration::from_secs(30)) });
    plan.ended(&world.snapshot, &world.health, &attempt, &hinted, world.now);
    let hinted_share = shares()[attempt.credential.get()];
    assert!(hinted_share < 0.06, "{hinted_share}");
}

#[test]
fn a_conversation_keeps_its_account() {
    let world = World::of(spec(vec![endpoint("a", 1_000)], 5));
    let credential = |seed, key| {
        let mut intent = world.intent(seed);
        intent.affinity = Some(Affinity { key, endpoint: None, placement: crate::Placement::MemoryThenRandom });
        let mut plan = world.plan(intent);
        world.attempt(&mut plan).credential
    };
    let mut used = std::collections::BTreeSet::new();
    for key in 0..40 {
        let one = credential(1, key);
        assert!((2..10).all(|seed| credential(seed, key) == one));
        used.insert(one);
    }
    assert_eq!(used.len(), 5, "conversations are spread over accounts");
}

#[test]
fn a_conversation_is_weighed_by_its_cached_price_and_a_single_request_by_the_list_price() {
    let mut endpoints = vec![endpoint("plain", 800_000), endpoint("caching", 1_000_000)];
    endpoints[1].price.cache_read = Some(100_000);
    let world = World::new(endpoints);
    for (reuses_prompt, cheapest, share) in [(true, "caching", 0.9..1.0), (false, "plain", 0.3..0.5)] {
        let long = |intent: &mut Intent| intent.needs = crate::Needs { prompt_tokens: 30_000, reuses_prompt, ..intent.needs };
        let got = world.share("caching", 1_000, long);
        assert!(share.contains(&got), "{got}");
        let mut floor = preferring(&world, 1, r#"{"sort":"price"}"#);
        long(&mut floor);
        assert_eq!(world.first(floor), cheapest);
    }
}

#[test]
fn the_conversations_endpoint_goes_first_while_it_pays() {
    let mut endpoints = three_endpoints();
    endpoints[2].price.cache_read = Some(300_000);
    let world = World::new(endpoints);
    let sticky = |name: &str| Some(Affinity { key: 9, endpoint: Some(world.index(name)), placement: crate::Placement::MemoryThenRandom });
    let share = |name: &str| world.share(name, 300, |intent| intent.affinity = sticky(name));
    assert_eq!(share("c"), 1.0);
    assert!(share("b") < 0.9, "without a cheaper cache read there is nothing to go back for");

    let mut ordered = preferring(&world, 1, r#"{"order":["a"]}"#);
    ordered.affinity = sticky("c");
    assert_eq!(world.first(ordered), "a", "an order wins");

    let mut intent = world.intent(1);
    intent.affinity = sticky("c");
    let tried = world.run(intent, |name| if name == "c" { FAILS } else { AttemptEnd::Success });
    assert_eq!(tried.len(), 2, "its failure moves the request");
}

#[test]
fn the_only_endpoint_is_tried_again_after_a_server_error() {
    for (end, preferences, attempts) in [
        (AttemptEnd::Server(503), "{}", 3),
        (AttemptEnd::Server(503), r#"{"only":["a"]}"#, 3),
        (AttemptEnd::Server(503), r#"{"allow_fallbacks":false}"#, 1),
        (AttemptEnd::Overloaded, "{}", 3),
        (AttemptEnd::Malformed, "{}", 1),
    ] {
        let world = World::new(vec![endpoint("a", 1), crate::EndpointSpec { drained: !preferences.contains("only"), ..endpoint("b", 1) }]);
        assert_eq!(world.run(preferring(&world, 1, preferences), |_| end).len(), attempts, "{end:?} {preferences}");
    }
}

#[test]
fn an_endpoint_is_tried_again_if_the_other_is_blocked_or_down() {
    for (end, times) in [(AttemptEnd::Unauthorized, 1), (AttemptEnd::Server(500), 5)] {
        let world = World::new(vec![endpoint("a", 1), endpoint("b", 1)]);
        world.observe("b", end, times);
        assert_eq!(world.run(preferring(&world, 1, "{}"), |_| AttemptEnd::Overloaded), ["a"; 3], "{end:?}");
    }
}

#[test]
fn a_reset_is_not_retried_at_a_provider_that_has_worked_on_the_request() {
    for (millis, has_worked, is_retried) in [(100, false, true), (100, true, false), (12_000, false, false)] {
        let world = World::new(vec![endpoint("a", 1)]);
        let mut plan = world.plan(preferring(&world, 1, "{}"));
        let attempt = world.attempt(&mut plan);
        let outcome =
            crate::AttemptOutcome { has_worked, ..crate::AttemptOutcome::new(AttemptEnd::Server(502), Duration::from_millis(millis)) };
        plan.ended(&world.snapshot, &world.health, &attempt, &outcome, world.now);
        assert_eq!(matches!(world.next(&mut plan), Next::Attempt(_)), is_retried);
    }
}

#[test]
fn clients_who_give_up_on_an_overdue_endpoint_open_its_breaker() {
    for (waited, opens) in [(1, false), (121, true)] {
        let mut world = World::new(vec![endpoint("a", 1_000_000)]);
        let started: Vec<_> = (0..10)
            .map(|seed| {
                let mut plan = world.plan(world.intent(seed));
                (world.attempt(&mut plan), plan)
            })
            .collect();
        world.pass(Duration::from_secs(waited));
        for (attempt, mut plan) in started {
            world.end(&mut plan, &attempt, AttemptEnd::Cancelled);
        }
        assert_eq!(
            matches!(world.health.breaker(world.index("a"), world.now), crate::BreakerState::Open { .. }),
            opens,
            "after {waited} s"
        );
    }
}

#[test]
fn a_deadline_that_has_come_stops_the_plan() {
    let mut world = three();
    let mut intent = world.intent(1);
    intent.deadline = world.now + Duration::from_secs(1);
    let mut plan = world.plan(intent);
    let attempt = world.attempt(&mut plan);
    world.pass(Duration::from_secs(1));
    world.end(&mut plan, &attempt, AttemptEnd::FirstTokenTimeout);
    assert_eq!(world.exhausted(&mut plan).reason, Reason::Deadline);
}

#[test]
fn an_endpoint_too_slow_for_the_deadline_is_left_out() {
    let mut world = three();
    for _ in 0..64 {
        world.observe_outcome("a", &success(Duration::from_secs(10), 50));
        world.pass(Duration::from_millis(10));
    }
    for seed in 0..50 {
        let mut intent = world.intent(seed);
        intent.deadline = world.now + Duration::from_secs(5);
        assert_ne!(world.first(intent), "a");
    }
}

#[test]
fn missed_bounds_move_an_endpoint_to_the_end_and_never_out() {
    let measured = || {
        let mut world = three();
        for _ in 0..10 {
            world.observe_outcome("a", &success(Duration::from_secs(3), 20));
            world.observe_outcome("b", &success(Duration::from_millis(300), 80));
            world.pass(Duration::from_millis(50));
        }
        world
    };
    for seed in 0..20 {
        let world = measured();
        let tried = world.run(preferring(&world, seed, r#"{"preferred_max_latency":1}"#), |_| AttemptEnd::Empty);
        assert_eq!(tried[2], "a");
    }
    let world = measured();
    let alone = preferring(&world, 1, r#"{"preferred_min_throughput":{"p50":1000},"only":["a"]}"#);
    assert_eq!(world.first(alone), "a");
    let all = preferring(&world, 1, r#"{"preferred_min_throughput":{"p50":50,"p99":1000}}"#);
    assert_eq!(world.first(all), "c", "all percentiles must hold, and the unmeasured misses nothing");
}

#[test]
fn places_in_flight_are_given_back_once() {
    let world = three();
    let in_flight = || {
        let seen = |name| world.health.endpoint_view(world.index(name), world.now).in_flight;
        seen("a") + seen("b") + seen("c")
    };
    let mut plan = world.plan(world.intent(1));
    let attempt = world.attempt(&mut plan);
    assert_eq!(in_flight(), 1);
    world.end(&mut plan, &attempt, FAILS);
    world.end(&mut plan, &attempt, FAILS);
    assert_eq!(in_flight(), 0);
    let _second = world.attempt(&mut plan);
    assert_eq!(in_flight(), 1);
    drop(plan);
    assert_eq!(in_flight(), 0, "a plan that vanishes gives its place back");
}

#[test]
fn configured_concurrency_is_never_exceeded() {
    let mut endpoints = vec![endpoint("a", 1_000)];
    endpoints[0].max_concurrency = Some(2);
    let world = World::new(endpoints);
    let mut plans: Vec<Plan> = (0..3).map(|seed| world.plan(world.intent(seed))).collect();
    world.attempt(&mut plans[0]);
    world.attempt(&mut plans[1]);
    assert_eq!(world.exhausted(&mut plans[2]).reason, Reason::Full);
    drop(plans.remove(0));
    world.attempt(&mut plans[1]);
}

#[test]
fn one_probe_at_a_time_and_it_can_be_retried() {
    let mut world = World::new(vec![endpoint("a", 1_000_000), endpoint("b", 1_000_000)]);
    world.observe("a", FAILS, 5);
    assert_eq!(world.share("a", 200, |_| ()), 0.0, "open");
    world.pass(Duration::from_secs(13));
    let mut probing = world.plan(world.intent(1));
    let probe = world.attempt(&mut probing);
    assert!(probe.probe && world.name(probe.endpoint) == "a");
    assert_eq!(world.share("a", 200, |_| ()), 0.0, "the turn is taken");
    world.end(&mut probing, &probe, FAILS);
    assert_eq!(world.name(world.attempt(&mut probing).endpoint), "b", "the caller does not notice");
    assert_eq!(world.share("a", 200, |_| ()), 0.0, "open again");
}

#[test]
fn an_endpoint_that_was_down_ramps_up_over_thirty_seconds() {
    let mut world = World::new(vec![endpoint("a", 1_000_000), endpoint("b", 1_000_000)]);
    world.first(world.intent(1));
    world.set_down("a", crate::StateReason::Errors);
    world.pass(Duration::from_secs(60));
    world.set_up("a");
    world.first(world.intent(1));
    let ramp = |world: &World| world.health.endpoint_view(world.index("a"), world.now).ramp;
    assert_eq!(ramp(&world), 0.1);
    let early = world.share("a", 500, |_| ());
    world.pass(Duration::from_secs(15));
    assert!((ramp(&world) - 0.5).abs() < 1e-6);
    world.pass(Duration::from_secs(15));
    assert_eq!(ramp(&world), 1.0);
    let late = world.share("a", 500, |_| ());
    assert!(early < 0.1 && late > 0.2, "{early} then {late}");
}

#[test]
fn when_everything_fails_a_request_is_still_sent() {
    let world = three();
    for name in ["a", "b", "c"] {
        world.observe(name, FAILS, 5);
    }
    let mut plan = world.plan(world.intent(1));
    world.attempt(&mut plan);
    assert!(plan.decision().attempts[0].panicked);
    let single = World::new(vec![endpoint("a", 1)]);
    single.observe("a", FAILS, 50);
    single.attempt(&mut single.plan(single.intent(1)));
}

#[test]
fn a_server_that_asks_for_rest_gets_it_while_others_can_serve() {
    let mut world = three();
    let mut busy = outcome(AttemptEnd::Server(503));
    busy.retry_after = Some(Duration::from_secs(20));
    world.observe_outcome("a", &busy);
    assert_eq!(world.share("a", 200, |_| ()), 0.0);
    world.pass(Duration::from_secs(21));
    assert!(world.share("a", 200, |_| ()) > 0.0);
}

#[test]
fn a_changed_snapshot_keeps_health_and_places_in_flight() {
    let world = three();
    world.observe("b", FAILS, 5);
    let mut plan = world.plan(preferring(&world, 1, r#"{"only":["a"]}"#));
    let attempt = world.attempt(&mut plan);

    let mut changed = spec(vec![endpoint("c", 1), endpoint("new", 1), endpoint("b", 1), endpoint("a", 1)], 1);
    changed.revision = 2;
    let snapshot = Snapshot::build(changed).unwrap();
    let next = World { health: Health::new(&snapshot, Some(&world.health)), snapshot, now: world.now, next_seed: 0.into() };
    let view = |name| next.health.endpoint_view(next.index(name), next.now);
    assert_eq!(view("a").in_flight, 1);
    assert!(matches!(view("b").breaker, crate::BreakerState::Open { .. }));
    assert_eq!(view("new").in_flight, 0);
    world.end(&mut plan, &attempt, AttemptEnd::Success);
    assert_eq!(view("a").in_flight, 0, "the old plan ends on its own snapshot");
}

#[test]
fn service_tiers_are_used_only_when_asked_for() {
    let tiered = |name: &str, price, tier| EndpointSpec { tier, ..endpoint(name, price) };
    let tried = |tiers, sort: Option<SortBy>, json: &str| {
        let world = World::new(vec![
            endpoint("p", 1_000_000),
            tiered("p/priority", 2_000_000, Tier::Priority),
            tiered("p/flex", 500_000, Tier::Flex),
        ]);
        let mut intent = preferring(&world, 1, json);
        intent.eligible_tiers = tiers;
        intent.variant_sort = sort;
        world.run(intent, |_| AttemptEnd::Empty).join(" ")
    };
    assert_eq!(tried(TierChoice::Default, None, "{}"), "p");
    assert_eq!(tried(TierChoice::Priority, None, "{}"), "p/priority p");
    assert_eq!(tried(TierChoice::Flex, None, "{}"), "p/flex", "flex never falls back");
    assert_eq!(tried(TierChoice::Floor, Some(SortBy::Price), "{}"), "p/flex p");
    assert_eq!(tried(TierChoice::Nitro, Some(SortBy::Throughput), "{}"), "p p/priority");
    assert_eq!(tried(TierChoice::Default, None, r#"{"only":["p/flex"]}"#), "p/flex");
    assert_eq!(tried(TierChoice::Default, None, r#"{"order":["p/priority"]}"#), "p/priority p");
}

#[test]
fn the_record_survives_json_and_reads_well() {
    let world = three();
    world.observe("a", FAILS, 5);
    let mut plan = world.plan(preferring(&world, 4, r#"{"ignore":["c"]}"#));
    let attempt = world.attempt(&mut plan);
    world.end(&mut plan, &attempt, AttemptEnd::Overloaded);
    world.next(&mut plan);
    let json = serde_json::to_string(plan.decision()).unwrap();
    let read: Decision = serde_json::from_str(&json).unwrap();
    assert!(read.is_reproducible(&world.snapshot));
    assert_eq!(read.attempts, plan.decision().attempts);
    let named = read.named(&world.snapshot);
    assert_eq!(named["choices"][0]["chosen"]["endpoint"], "b");
    assert_eq!(named["choices"][0]["chosen"]["credential"], "key-0");
    assert_eq!(named["excluded"][0]["endpoint"], "c");
    let text = read.render(&world.snapshot);
    for expected in ["model     author/model", "excluded  c: ignored provider", "overloaded", "breaker open for", "b by strategy"] {
        assert!(text.contains(expected), "{expected} in\n{text}");
    }
}

#[test]
fn a_record_is_copied_into_the_memory_of_another() {
    let world = three();
    let mut longer = world.plan(preferring(&world, 1, "{}"));
    while let Next::Attempt(attempt) = world.next(&mut longer) {
        world.end(&mut longer, &attempt, AttemptEnd::Overloaded);
    }
    let mut shorter = world.plan(preferring(&world, 2, r#"{"ignore":["c"]}"#));
    world.attempt(&mut shorter);
    let mut kept = longer.decision().clone();
    assert_eq!(&kept, longer.decision());
    let memory = kept.considered.as_ptr();
    for plan in [&shorter, &longer, &shorter] {
        kept.clone_from(plan.decision());
        assert_eq!(&kept, plan.decision());
        assert_eq!(kept.considered.as_ptr(), memory);
    }
}

#[test]
fn a_first_token_is_learned_once() {
    let world = three();
    let mut plan = world.plan(preferring(&world, 1, r#"{"only":["a"]}"#));
    let attempt = world.attempt(&mut plan);
    let early = Duration::from_millis(700);
    plan.first_token(&world.snapshot, &world.health, &attempt, early, world.now);
    plan.first_token(&world.snapshot, &world.health, &attempt, early * 9, world.now);
    world.end(&mut plan, &attempt, AttemptEnd::Success);
    let learned = world.health.endpoint_view(attempt.endpoint, world.now).first_token.unwrap();
    assert_eq!(learned.as_millis(), 700);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Whatever happens to the attempts, a plan ends, never repeats an endpoint with the same account, leaves nothing in
    /// flight, and can be replayed.
    #[test]
    fn plans_end_and_can_be_replayed(
        seed: u64,
        prices in prop::collection::vec(0_u64..5_000_000, 1..7),
        ends in prop::collection::vec(0_usize..10, 8),
        sticky in prop::option::of(0_usize..7),
        json in prop::sample::select(vec![
            "{}", r#"{"sort":"price"}"#, r#"{"sort":"latency"}"#, r#"{"order":["p1","p0"]}"#, r#"{"allow_fallbacks":false}"#,
            r#"{"order":["p0"],"allow_fallbacks":false}"#,
        ]),
        mode in prop::sample::select(vec![
            Mode::Balanced, Mode::Simple, Mode::Price, Mode::Latency, Mode::Throughput, Mode::Order, Mode::Sticky, Mode::Exacto,
        ]),
    ) {
        let kinds = [
            AttemptEnd::Success, AttemptEnd::Connect, FAILS, AttemptEnd::Overloaded, AttemptEnd::RateLimited,
            AttemptEnd::Unauthorized, AttemptEnd::ModelNotFound, AttemptEnd::Rejected(400), AttemptEnd::Empty, AttemptEnd::Cut,
        ];
        let endpoints = prices.iter().enumerate().map(|(at, price)| {
            let mut spec = endpoint(&format!("p{at}"), *price);
            spec.price.cache_read = Some(price / 10);
            spec
        });
        let mut world = World::of(spec(endpoints.collect(), 2));
        for round in 0..4_u64 {
            let mut intent = preferring(&world, seed ^ round, json);
            intent.mode = mode;
            let endpoint = sticky.filter(|at| *at < prices.len()).map(|at| EndpointIndex::new(at as u32));
            intent.affinity = Some(Affinity { key: seed, endpoint, placement: crate::Placement::MemoryThenRandom });
            let Ok(mut plan) = Plan::new(&world.snapshot, intent) else { continue };
            let mut seen = Vec::new();
            let mut paid = 0;
            while let Next::Attempt(attempt) = world.next(&mut plan) {
                let pair = (attempt.endpoint, attempt.credential);
                // A last resort is asked again after it has turned the request away.
                let may_repeat = |end: &AttemptEnd| matches!(end, AttemptEnd::Server(_) | AttemptEnd::Overloaded);
                prop_assert!(seen.iter().all(|(earlier, end)| *earlier != pair || may_repeat(end)) || plan.candidates.len() == 1);
                let end = kinds[ends[(seen.len() + 1 + round as usize) % ends.len()]];
                seen.push((pair, end));
                paid += usize::from(end.is_providers_failure());
                prop_assert!(paid <= 3);
                world.end(&mut plan, &attempt, end);
            }
            prop_assert!(plan.decision().is_reproducible(&world.snapshot), "{}", plan.decision().render(&world.snapshot));
            world.pass(Duration::from_secs(4));
        }
        for endpoint in 0..prices.len() {
            let view = world.health.endpoint_view(EndpointIndex::new(endpoint as u32), world.now);
            prop_assert_eq!(view.in_flight, 0);
        }
    }

    #[test]
    fn the_same_inputs_decide_the_same(seed: u64) {
        let worlds = [three(), three()];
        let tried = worlds.each_ref().map(|world| world.run(world.intent(seed), |_| AttemptEnd::Empty));
        prop_assert_eq!(&tried[0], &tried[1]);
    }
}

#[test]
fn a_probe_is_sent_once_however_it_ends() {
    for end in
        [AttemptEnd::Unauthorized, AttemptEnd::Forbidden, AttemptEnd::RateLimited, AttemptEnd::ModelNotFound, AttemptEnd::Server(500)]
    {
        let world = World::new(vec![endpoint("a", 1_000)]);
        let probe = crate::Probe { endpoint: world.index("a"), credential: CredentialIndex(0), is_canary: true };
        let mut plan = world.plan(Intent { probe: Some(probe), is_unobserved: true, max_attempts: 1, ..world.intent(1) });
        let attempt = world.attempt(&mut plan);
        world.end(&mut plan, &attempt, end);
        assert!(matches!(world.next(&mut plan), Next::Exhausted(_)), "{end:?}");
    }
}

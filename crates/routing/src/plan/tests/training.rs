//! An endpoint that may train on prompts goes behind one that does not.

use super::*;

fn training(name: &str, price: u64) -> EndpointSpec {
    let mut spec = endpoint(name, price);
    spec.data.trains = true;
    spec
}

fn mixed() -> World {
    World::new(vec![training("trains", 1_000_000), endpoint("private", 3_000_000), endpoint("dear", 9_000_000)])
}

/// How many of 100 requests go to `trains` first.
fn sent_to_training(world: &World, intent: impl Fn(u64) -> Intent) -> usize {
    (0..100).filter(|seed| world.first(intent(*seed)) == "trains").count()
}

#[test]
fn it_is_tried_last_in_every_mode_but_order() {
    let world = mixed();
    for mode in [Mode::Balanced, Mode::Simple, Mode::Price, Mode::Latency, Mode::Throughput, Mode::Sticky, Mode::Exacto] {
        assert_eq!(sent_to_training(&world, |seed| Intent { mode, ..world.intent(seed) }), 0, "{mode:?}");
    }
    assert_eq!(sent_to_training(&world, |seed| Intent { mode: Mode::Order, ..world.intent(seed) }), 100);

    let mut plan = world.plan(world.intent(1));
    world.attempt(&mut plan);
    let summary = plan.decision().summary(&world.snapshot);
    let passed_over = summary.candidates.iter().find(|candidate| candidate.endpoint == "trains").unwrap();
    assert_eq!(passed_over.result, "Avoided: it may train on prompts");
    assert_eq!(world.run(world.intent(1), |_| FAILS)[2], "trains", "it remains a fallback");
}

#[test]
fn an_order_a_sort_or_consent_overrides_that() {
    let world = mixed();
    for json in [r#"{"order":["trains","private"]}"#, r#"{"sort":"price"}"#, r#"{"only":["trains"]}"#] {
        assert_eq!(sent_to_training(&world, |seed| preferring(&world, seed, json)), 100, "{json}");
    }
    assert_eq!(sent_to_training(&world, |seed| Intent { variant_sort: Some(SortBy::Price), ..world.intent(seed) }), 100);
    assert!(sent_to_training(&world, |seed| preferring(&world, seed, r#"{"data_collection":"allow"}"#)) > 50, "it is the cheapest");
}

#[test]
fn it_is_the_last_of_those_that_an_order_does_not_name() {
    for seed in 0..20 {
        let world = mixed();
        assert_eq!(world.run(preferring(&world, seed, r#"{"order":["dear"]}"#), |_| FAILS), ["dear", "private", "trains"]);
    }
}

#[test]
fn it_stays_before_the_endpoints_of_a_fallback_model() {
    let other = other_model(endpoint("other", 1_000_000), "author/other");
    let world = World::new(vec![training("trains", 1_000_000), endpoint("private", 3_000_000), other]);
    let intent = with_models(&world, preferring(&world, 1, r#"{"ignore":["private"]}"#), &[MODEL, "author/other"]);
    assert_eq!(world.first(intent), "trains");
}

#[test]
fn it_gets_the_traffic_of_an_endpoint_that_fails_or_whose_responses_are_invalid() {
    type Change = fn(&mut Considered);
    let changes: [(&str, Change); 3] = [
        ("an open circuit breaker", |private| private.gate = Gate::BreakerOpen { until: Timestamp(u64::MAX) }),
        ("failures", |private| (private.failing, private.degraded) = (30, true)),
        ("invalid responses", |private| private.poor = 95),
    ];
    // The second one also differs in a lower part of the rank.
    for is_provisioned in [false, true] {
        let private = EndpointSpec { provisioned: is_provisioned, ..endpoint("private", 1_000_000) };
        let world = World::new(vec![training("trains", 1_000_000), private]);
        for (name, change) in changes {
            let moves = |seed: &u64| {
                let mut plan = world.plan(world.intent(*seed));
                world.attempt(&mut plan);
                let mut decision = plan.decision().clone();
                change(&mut decision.considered[1]);
                decision.replay(world.snapshot.settings())[0] == Some(EndpointIndex::new(0))
            };
            assert!((0..100).filter(moves).count() > 80, "{name}");
        }
    }
}

//! Tests slowness detection with virtual-time traffic to 2 providers. `alpha` costs a third of `beta`.

use std::ops::Range;
use std::sync::Arc;

use fastrand::Rng;

use super::*;
use crate::testing::{World, endpoint};
use crate::{Affinity, AttemptEnd, AttemptOutcome, AttemptPlan, EndpointSpec, Intent, Placement, Plan};

#[derive(Clone, Copy)]
struct Scenario {
    models: usize,
    streamed: bool,
    beta_price: u64,
    preferences: &'static str,
    /// Number of conversations; 0 for none.
    conversations: u64,
    /// Mean seconds to the first token and of output, given whether the provider is `alpha`, and the second.
    times: fn(bool, i64) -> (f64, f64),
}

/// `alpha` takes 4 s instead of 100 ms for a minute.
const OUTAGE: Scenario = Scenario {
    models: 1,
    streamed: true,
    beta_price: 3,
    preferences: "{}",
    conversations: 0,
    times: |is_alpha, second| (if is_alpha && (0..60).contains(&second) { 4.0 } else { 0.1 }, 0.5),
};

struct Run {
    /// The second of each request, and whether it went to `alpha`.
    requests: Vec<(i64, bool)>,
    /// The seconds in which an endpoint was reported as slow.
    slow: Vec<i64>,
}

impl Scenario {
    /// 5 requests a second from second -200 to 150, over the models by Zipf's law.
    fn run(self, seed: u64) -> Run {
        let offer = |model: usize, (provider, price): (&str, u64)| {
            let mut spec =
                EndpointSpec { model: format!("author/m{model}").into(), ..endpoint(&format!("{provider}/{model}"), price * 1_000) };
            spec.price.cache_read = Some(1);
            spec
        };
        let mut offers: Vec<_> =
            (0..self.models).flat_map(|model| [("alpha", 1), ("beta", self.beta_price)].map(|at| offer(model, at))).collect();
        offers.push(endpoint("unused", 1));
        let mut world = World::new(offers);
        let mut slow = SlowEndpoints::default();
        let mut rng = Rng::with_seed(seed);
        let mut run = Run { requests: Vec::new(), slow: Vec::new() };
        let mut running: Vec<(Plan, AttemptPlan, AttemptOutcome)> = Vec::new();
        for tick in -1_000..750_i64 {
            let second = tick.div_euclid(5);
            world.pass(Duration::from_millis(200));
            running.retain_mut(|(plan, attempt, outcome)| {
                let age = world.now.since(attempt.started);
                if let Some(after) = outcome.first_token.filter(|after| *after <= age) {
                    plan.first_token(&world.snapshot, &world.health, attempt, after, world.now);
                }
                if outcome.elapsed <= age {
                    plan.ended(&world.snapshot, &world.health, attempt, outcome, world.now);
                }
                outcome.elapsed > age
            });
            if tick % 5 == 0 {
                slow.judge(&world.snapshot, &world.health, world.now);
                run.slow.extend((0..2 * self.models as u32).any(|at| world.health.is_slow(EndpointIndex::new(at))).then_some(second));
            }
            let mut plan = world.plan(self.intent(&world, &mut rng));
            let attempt = world.attempt(&mut plan);
            assert!(plan.decision().is_reproducible(&world.snapshot));
            let is_alpha = world.name(attempt.endpoint).starts_with("alpha");
            let (first_token, output) = (self.times)(is_alpha, second);
            let [first_token, output] = [first_token, output].map(|mean| Duration::from_secs_f64(mean * (0.8 + 0.4 * rng.f64())));
            let outcome = AttemptOutcome {
                first_token: self.streamed.then_some(first_token),
                prompt_tokens: 100,
                output_tokens: Some(100),
                ..AttemptOutcome::new(AttemptEnd::Success, first_token + output)
            };
            run.requests.push((second, is_alpha));
            running.push((plan, attempt, outcome));
        }
        run
    }

    fn intent(self, world: &World, rng: &mut Rng) -> Intent {
        let model = (self.models as f64 + 1.0).powf(rng.f64()) as usize - 1;
        let mut intent = world.intent(rng.u64(..));
        intent.models[0] = world.snapshot.model(&format!("author/m{model}")).unwrap();
        intent.needs.buffered = !self.streamed;
        intent.preferences = Arc::new(serde_json::from_str(self.preferences).unwrap());
        intent.affinity =
            (self.conversations > 0).then(|| Affinity { key: rng.u64(..self.conversations), endpoint: None, placement: Placement::Hash });
        intent
    }
}

impl Run {
    /// The share of the requests in these seconds that went to `alpha`.
    fn share(&self, seconds: Range<i64>) -> f64 {
        let within = || self.requests.iter().filter(|(second, _)| seconds.contains(second));
        within().filter(|(_, is_alpha)| *is_alpha).count() as f64 / within().count() as f64
    }
}

#[test]
fn a_slow_provider_loses_most_of_its_traffic_and_gets_it_back() {
    let slow_output = |is_alpha, second| (0.1, if is_alpha && (0..60).contains(&second) { 4.0 } else { 0.5 });
    let scenarios = [
        OUTAGE,
        Scenario { streamed: false, ..OUTAGE },
        Scenario { conversations: 40, ..OUTAGE },
        Scenario { times: slow_output, ..OUTAGE },
        Scenario { models: 30, ..OUTAGE },
        Scenario { models: 30, streamed: false, ..OUTAGE },
    ];
    for (number, scenario) in scenarios.into_iter().enumerate() {
        let mut returned = 0.0;
        for seed in 0..3 {
            let run = scenario.run(seed);
            returned += run.share(120..150) / run.share(-100..0) / 3.0;
            assert!(run.share(0..60) <= 0.25, "scenario {number}, seed {seed}: {}", run.share(0..60));
            assert!(run.slow.first().is_some_and(|first| (4..15).contains(first)), "scenario {number}, seed {seed}: {:?}", run.slow);
        }
        assert!(returned >= 0.8, "scenario {number}: {returned} of the usual traffic, 60 to 90 s after the outage");
    }
}

#[test]
fn nothing_is_slow_if_it_always_was_or_if_everything_is() {
    let always = |is_alpha, _| (if is_alpha { 4.0 } else { 0.1 }, 0.5);
    let everything = |_, second| (if second >= 0 { 4.0 } else { 0.1 }, 0.5);
    for (models, seed) in [(1, 0), (1, 1), (30, 2), (30, 3)] {
        for times in [always as fn(bool, i64) -> (f64, f64), everything] {
            let run = Scenario { models, times, ..OUTAGE }.run(seed);
            assert_eq!(run.slow, [0; 0], "seed {seed}");
            assert!(run.share(30..150) > 0.7, "seed {seed}: {}", run.share(30..150));
        }
    }
}

#[test]
fn slowness_overrides_neither_an_order_nor_a_sort_by_price_nor_the_price_multiple() {
    for preferences in [r#"{"order":["alpha","beta"]}"#, r#"{"sort":"price"}"#] {
        assert_eq!(Scenario { preferences, ..OUTAGE }.run(0).share(0..60), 1.0, "{preferences}");
    }
    assert!(Scenario { beta_price: 5, ..OUTAGE }.run(0).share(0..60) > 0.85);
}

#[test]
fn sorts_and_preferences_follow_a_change_within_30_seconds_in_both_directions() {
    let times = |is_alpha, second| match (is_alpha, second) {
        (false, _) => (0.8, 1.5),
        (true, 0..60) => (2.0, 4.0),
        (true, _) => (0.3, 0.6),
    };
    for preferences in [r#"{"sort":"latency"}"#, r#"{"sort":"throughput"}"#, r#"{"preferred_max_latency":1.5}"#] {
        for seed in 0..3 {
            let run = Scenario { preferences, times, ..OUTAGE }.run(seed);
            let shares = [-60..0, 30..60, 90..120].map(|seconds| run.share(seconds));
            assert!(shares[0] > 0.85 && shares[1] < 0.05 && shares[2] > 0.75, "{preferences}, seed {seed}: {shares:?}");
        }
    }
}

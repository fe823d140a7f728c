//! Changes one setting at a time, and checks that what it documents moves in the right direction.

use std::cmp::Ordering::{Greater, Less};
use std::time::Duration;

use super::{FAILS, preferring};
use crate::health::{Baseline, BreakerState, Durations, EndpointView, Paces};
use crate::record::Considered;
use crate::testing::{World, endpoint, outcome, success};
use crate::{AttemptEnd, AttemptOutcome, Mode, RateHint, Settings};

/// Each row is a test: with this value, the scenario's result is `Less` or `Greater` than with the default.
macro_rules! effects {
    ($($setting:ident: $value:expr => $direction:ident, $scenario:expr;)*) => {$(
        #[test]
        fn $setting() {
            let default = run(Settings::default(), $scenario);
            let changed = run(Settings { $setting: $value, ..Settings::default() }, $scenario);
            assert_eq!(changed.partial_cmp(&default), Some($direction), "{changed:?}, and {default:?} by default");
        }
    )*};
}

effects! {
    steep_price_exponent: 1 => Less, |world| share(world, Mode::Price);
    headroom_free_share: 1.0 => Less, share_under_load;
    headroom_rate_share: 1.0 => Less, share_near_the_rate_limit;
    exploration_samples: 0.0 => Less, share_of_an_unknown_endpoint;
    throughput_output_tokens: 1 => Greater, share_with_a_quick_start_and_slow_output;
    outage_ratio: 0.2 => Greater, share_after_1_failure_in_10;
    ramp_floor: 0.5 => Greater, |world| considered(world).weight;
    slow_factor: 100.0 => Greater, share_after_slowing_down;
    slow_margin: seconds(10) => Greater, share_after_slowing_down;
    slow_price_multiple: 1.5 => Greater, share_after_slowing_down;

    breaker_consecutive: 8 => Greater, failures_to_open;
    breaker_open: seconds(3) => Less, |world| until_trial(failed(world, 5));
    breaker_open_cap: seconds(60) => Greater, |world| until_trial(failed(after(failed(world, 5), 10), 1));

    first_token_fall: seconds(1) => Less, |world| estimates_after(world, QUICK).first_token.unwrap();
    first_token_clip: 2.0 => Less, |world| estimates_after(world, seconds(60)).first_token.unwrap();
    speed_fade: seconds(1) => Greater, |world| estimates_after(world, QUICK).speed.unwrap();
    first_token_guess: seconds(5) => Greater, |world| considered(world).cost;
    speed_guess: 500.0 => Less, |world| considered(world).cost;
    unknown_first_token_factor: 0.5 => Greater, share_beside_a_measured_endpoint;

    rate_limit_block: seconds(10) => Greater, |world| endpoint_block(world, AttemptEnd::RateLimited, None);
    rate_limit_block_cap: QUICK => Less, |world| endpoint_block(world, AttemptEnd::RateLimited, None);
    retry_after_cap: seconds(10) => Less, |world| endpoint_block(world, AttemptEnd::RateLimited, Some(seconds(100)));
    failure_penalty_cap: seconds(10) => Less, |world| endpoint_block(world, FAILS, Some(seconds(100)));
    credit_block: seconds(900) => Greater, |world| credential_block(world, AttemptEnd::CreditExhausted);
    unauthorized_block: seconds(900) => Greater, |world| credential_block(world, AttemptEnd::Unauthorized);

    hedge_prompt_most: 99 => Less, hedges_100_tokens;
    first_token_timeout_factor: 8.0 => Greater, timeout_in_an_outage;
}

/// Scenarios are about `a`, which costs half as much as `b`.
fn run<T>(settings: Settings, scenario: fn(&mut World) -> T) -> T {
    assert_eq!(settings.problems(), []);
    scenario(&mut World::with_settings(vec![endpoint("a", 1_000_000), endpoint("b", 2_000_000)], settings))
}

fn share_under_load(world: &mut World) -> f64 {
    let limited = crate::EndpointSpec { max_concurrency: Some(500), ..endpoint("a", 1_000_000) };
    *world = World::with_settings(vec![limited, endpoint("b", 2_000_000)], world.snapshot.settings().clone());
    let mut plans: Vec<_> = (0..400).map(|seed| world.plan(preferring(world, seed, r#"{"only":["a"]}"#))).collect();
    let _running: Vec<_> = plans.iter_mut().map(|plan| world.attempt(plan)).collect();
    share(world, Mode::Price)
}

fn share_near_the_rate_limit(world: &mut World) -> f64 {
    let rate = Some(RateHint { remaining_ratio: 0.2, reset: None });
    world.observe_outcome("a", &AttemptOutcome { rate, ..outcome(AttemptEnd::Success) });
    share(world, Mode::Price)
}

fn share_of_an_unknown_endpoint(world: &mut World) -> f64 {
    world.observe("b", AttemptEnd::Success, 30);
    share(world, Mode::Latency)
}

fn share_beside_a_measured_endpoint(world: &mut World) -> f64 {
    world.observe("b", AttemptEnd::Success, 1);
    share(world, Mode::Latency)
}

fn share_with_a_quick_start_and_slow_output(world: &mut World) -> f64 {
    world.observe_outcome("a", &success(QUICK, 20));
    world.observe_outcome("b", &success(seconds(2), 200));
    share(world, Mode::Throughput)
}

fn share_after_1_failure_in_10(world: &mut World) -> f64 {
    world.observe("a", AttemptEnd::Success, 9);
    share(failed(world, 1), Mode::Simple)
}

fn share_after_slowing_down(world: &mut World) -> f64 {
    let mut durations = Durations::default();
    for second in 0..220 {
        world.observe_outcome("a", &success(if second < 200 { QUICK } else { seconds(4) }, 100));
        world.observe_outcome("b", &success(QUICK, 100));
        world.pass(seconds(1));
        durations.judge(&world.snapshot, &world.health, &Paces::new(), false, world.now);
    }
    share(world, Mode::Balanced)
}

fn failures_to_open(world: &mut World) -> usize {
    (1..10).find(|_| view(failed(world, 1)).breaker != BreakerState::Closed).unwrap()
}

fn until_trial(world: &World) -> Duration {
    let BreakerState::Open { until } = view(world).breaker else { panic!("the circuit breaker is not open") };
    until - world.now
}

/// First tokens have taken 1 s. One more response has this time, and twice the output speed.
fn estimates_after(world: &mut World, first_token: Duration) -> Considered {
    for _ in 0..50 {
        world.observe_outcome("a", &success(seconds(1), 100));
    }
    after(world, 1).observe_outcome("a", &success(first_token, 200));
    considered(world)
}

fn endpoint_block(world: &World, end: AttemptEnd, retry_after: Option<Duration>) -> Duration {
    world.observe_outcome("a", &AttemptOutcome { retry_after, ..outcome(end) });
    view(world).blocked_until.unwrap() - world.now
}

/// After an hour of rejections.
fn credential_block(world: &mut World, end: AttemptEnd) -> Duration {
    let credential = world.attempt(&mut world.plan(preferring(world, 1, r#"{"only":["a"]}"#))).credential;
    world.observe("a", end, 1);
    after(world, 3_600).observe("a", end, 1);
    world.health.credential_view(credential, world.now).blocked_until.unwrap() - world.now
}

fn hedges_100_tokens(world: &mut World) -> bool {
    let mut plan = world.plan(world.intent(1));
    let attempt = world.attempt(&mut plan);
    plan.hedge_after(&world.snapshot, &world.health, &attempt).is_some()
}

fn timeout_in_an_outage(world: &mut World) -> Duration {
    world.plan(world.intent(1)).usual_timeout(Some(Baseline { p95: 2.0 }), world.snapshot.settings())
}

fn failed(world: &mut World, times: usize) -> &mut World {
    world.observe("a", FAILS, times);
    world
}

fn after(world: &mut World, time: u64) -> &mut World {
    world.pass(seconds(time));
    world
}

fn share(world: &World, mode: Mode) -> f64 {
    world.share("a", 1_000, |intent| intent.mode = mode)
}

fn considered(world: &World) -> Considered {
    let mut plan = world.plan(world.intent(1));
    world.attempt(&mut plan);
    *plan.decision().considered.iter().find(|one| one.endpoint == world.index("a")).unwrap()
}

fn view(world: &World) -> EndpointView {
    world.health.endpoint_view(world.index("a"), world.now)
}

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

const QUICK: Duration = Duration::from_millis(100);

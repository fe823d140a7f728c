//! What a pool promises, under four times the load that its account allows. `--nocapture` prints the figures.

#![expect(clippy::print_stdout, reason = "the figures are printed")]

mod sizes;
mod vendor;
mod world;

use std::time::Duration;

use tidegate_capacity::Priority::{Batch, Interactive, Standard};
use tidegate_capacity::{Flow, Limiter, Pool, PoolLimits, Preset, Priority, Tokens};

use sizes::Sizes;
use vendor::Vendor;
use world::{Client, Failure, Scenario, SimulationResult};

const PROMPT: Duration = Duration::from_millis(250);

fn each_seed(name: &str, scenario: &Scenario, check: impl Fn(&SimulationResult)) {
    for seed in 0..5 {
        let outcome = world::run(scenario, seed);
        let used = outcome.used();
        let throttled = outcome.share_of_429s();
        let first = &outcome.clients[0];
        let shares: Vec<String> = outcome.clients.iter().take(4).map(|tally| format!("{:.2}", tally.share())).collect();
        println!(
            "{name}, seed {seed}: {:.1}% used, {:.2}% 429s, shares {shares:?}; first client: {} served, {} rejected, p99 {:.0?}",
            used * 100.0,
            throttled * 100.0,
            first.served,
            first.rejected,
            first.p99()
        );
        check(&outcome);
    }
}

/// Interactive requests everywhere, and floods in two regions.
fn overload() -> Scenario {
    Scenario::of([Client::of(1, Interactive, 0.3), Client::of(2, Standard, 1.7).at(&[0, 1, 2]), Client::of(3, Batch, 2.0).at(&[2, 3])])
}

#[test]
fn the_account_is_used_without_429s_and_interactive_requests_do_not_wait() {
    each_seed("overload", &overload(), |outcome| {
        assert!(outcome.share_of_429s() < 0.01 && outcome.used() > 0.9);
        assert!(outcome.clients[0].rejected == 0 && outcome.clients[0].p99() < PROMPT);
    });
}

#[test]
fn every_region_keeps_serving_without_the_control_plane() {
    for (name, failure) in [("region", Failure::RegionCutOff), ("leader", Failure::LeaderCutOff), ("all", Failure::ControlPlaneGone)] {
        each_seed(&format!("cut off: {name}"), &Scenario { failure, ..overload() }, |outcome| {
            assert!(outcome.share_of_429s() < 0.05 && outcome.used() > 0.85);
            assert!(outcome.clients[0].success() > 0.99);
        });
    }
}

#[test]
fn an_interactive_flood_leaves_other_workspaces_their_share() {
    let scenario = Scenario::of([Client::of(1, Interactive, 0.1), Client::of(2, Interactive, 3.9).at(&[0, 1, 2])]);
    each_seed("interactive flood", &scenario, |outcome| {
        assert!(outcome.share_of_429s() < 0.01 && outcome.used() > 0.9);
        assert!(outcome.clients[0].rejected == 0 && outcome.clients[0].p99() < PROMPT);
    });
}

#[test]
fn more_keys_and_more_regions_gain_nothing() {
    let keys = (0..20).map(|user| Client { flow: Flow { priority: Standard, workspace: 2, user }, ..Client::of(2, Standard, 0.15) });
    let clients: Vec<Client> = [Client::of(1, Standard, 1.0).at(&[0])].into_iter().chain(keys).collect();
    each_seed("20 keys", &Scenario::of(clients), |outcome| assert!((0.42..0.55).contains(&outcome.clients[0].share())));
}

#[test]
fn a_guaranteed_share_holds_against_a_higher_class_and_is_lent_when_idle() {
    for (rate, expected) in [(2.0, 0.3), (0.05, 0.05)] {
        let clients = [Client::of(1, Batch, rate).at(&[0, 4]), Client::of(2, Interactive, 2.0)];
        each_seed("guarantee", &Scenario { guarantees: [(1, 0.3)].into(), ..Scenario::of(clients) }, |outcome| {
            assert!((outcome.clients[0].share() - expected).abs() < 0.03 && outcome.used() > 0.9);
        });
    }
}

#[test]
fn the_pool_shrinks_by_what_others_use_of_the_account() {
    for (has_headers, vendor_seconds, most_429s) in [(true, 60.0, 0.0), (true, 5.0, 0.01), (false, 5.0, 0.05)] {
        let scenario = Scenario { outsiders: 0.4, has_headers, vendor: Vendor::Provisioned(vendor_seconds), seconds: 300, ..overload() };
        each_seed(&format!("outsiders, headers: {has_headers}, bucket: {vendor_seconds} s"), &scenario, |outcome| {
            assert!(outcome.share_of_429s() <= most_429s && outcome.used() > 0.9 * 0.6);
            assert!(outcome.clients[0].success() > 0.99);
        });
    }
}

#[test]
fn without_a_pool_a_light_workspace_is_still_served() {
    for edges in [&[0][..], &[0, 1, 2, 3, 4, 5]] {
        let clients = [Client::of(1, Standard, 0.2).at(edges), Client::of(2, Standard, 4.0).at(edges)];
        each_seed(&format!("no pool, {} edges", edges.len()), &Scenario { has_pool: false, ..Scenario::of(clients) }, |outcome| {
            assert!(outcome.clients[0].success() > 0.9 && outcome.used() > 0.85);
        });
    }
}

/// The account has a bucket of one second. Counting begins with the flood, so the time of learning counts too.
#[test]
fn without_a_pool_an_agent_is_served_from_the_start_of_a_flood() {
    const TOKENS_OF_A_REQUEST: u64 = 3_500;
    for per_second in [3, 5, 10, 50] {
        let from_start = |workspace, rate| Client { begins: world::WARM_UP as f64, ..Client::of(workspace, Standard, rate).at(&[0]) };
        let scenario = Scenario {
            has_pool: false,
            vendor: Vendor::Provisioned(1.0),
            tokens_per_minute: per_second * 60 * TOKENS_OF_A_REQUEST,
            seconds: 20,
            ..Scenario::of([from_start(1, 2.0 / per_second as f64), from_start(2, 4.0)])
        };
        let failed: Vec<u64> = (0..100).filter(|seed| world::run(&scenario, *seed).clients[0].success() < 0.9).collect();
        assert!(failed.len() <= 5, "{per_second} requests a second, seeds {failed:?}");
    }
}

#[test]
fn only_a_light_user_beside_a_flood_tries_again_and_not_for_ever() {
    let mut limiter = Limiter::<()>::new(Pool::default(), Duration::ZERO);
    let second = Duration::from_secs(1);
    let [agent, bulk] = [1, 2].map(|user| Flow { user, ..Flow::default() });
    let large = limiter.offer(agent, 100_000, None, Duration::ZERO);
    limiter.rejected(agent, second, Duration::ZERO);
    assert_eq!(limiter.retry_in(&large, Duration::ZERO, Duration::ZERO), None, "alone, it has caused its own 429");

    let small = (0..10).map(|_| limiter.offer(bulk, 10, None, Duration::ZERO)).fold(large, |_, claim| claim);
    limiter.rejected(bulk, second, Duration::ZERO);
    assert_eq!(limiter.retry_in(&large, Duration::ZERO, Duration::ZERO), Some(second));
    assert_eq!(limiter.retry_in(&large, 10 * second, Duration::ZERO), None, "it has waited long enough");
    assert_eq!(limiter.retry_in(&small, Duration::ZERO, Duration::ZERO), None, "the flood is told at once");
}

#[test]
fn a_flood_of_short_responses_is_held_back_before_the_light_user_has_had_one() {
    let mut limiter = Limiter::<()>::new(Pool::default(), Duration::ZERO);
    let [agent, bulk] = [1, 2].map(|user| Flow { user, ..Flow::default() });
    let mut held_back = 0;
    for number in 0..100 {
        let now = Duration::from_millis(50 * number);
        let flow = if number % 10 == 9 { agent } else { bulk };
        let claim = limiter.offer(flow, 10, None, now);
        if limiter.try_pass(claim, now).is_none() {
            assert_eq!(flow, bulk);
            held_back += 1;
        } else if number % 5 == 0 {
            limiter.settle(&claim, Some(Tokens { input: 10, cached: 0, output: 1 }), now);
        } else {
            limiter.settle(&claim, None, now);
            limiter.rejected(flow, Duration::from_secs(1), now);
        }
    }
    assert!(held_back > 30, "{held_back}");
}

#[test]
fn late_429s_of_requests_from_before_a_limit_was_learned_do_not_disprove_it() {
    let mut limiter = Limiter::<()>::new(Pool::default(), Duration::ZERO);
    let second = Duration::from_secs(1);
    let [agent, bulk] = [1, 2].map(|user| Flow { user, ..Flow::default() });
    limiter.rejected(agent, second, Duration::ZERO);
    let mut send = |flow| {
        let claim = limiter.offer(flow, 10, None, second);
        limiter.pass(claim)
    };
    let light = send(agent);
    let flood: Vec<_> = (0..80).map(|_| send(bulk)).collect();
    // The vendor takes 10. The limit is learned at the 40th rejection, while 30 more are on their way.
    for claim in &flood[10..] {
        limiter.settle(claim, None, second);
        limiter.rejected(bulk, second, second);
    }

    let now = 2 * second;
    limiter.rejected(agent, second, now);
    assert_eq!(limiter.retry_in(&light, Duration::ZERO, now), Some(second));
    assert!(limiter.try_pass(flood[0], now).is_none(), "the flood is still held back");
}

#[test]
fn a_pool_with_room_delays_nobody() {
    let scenario = Scenario::of([Client::of(1, Standard, 0.2), Client::of(2, Batch, 0.2).at(&[3])]);
    each_seed("no overload", &scenario, |outcome| {
        assert!(outcome.clients.iter().all(|tally| tally.rejected == 0 && tally.p99() < PROMPT));
    });
}

const VENDORS: [Vendor; 4] = [Vendor::Anthropic, Vendor::Openai, Vendor::Azure, Vendor::Bedrock];

/// At one edge and at six, with each vendor.
fn each_vendor(name: &str, clients: &[Client], guarantees: &[(u64, f64)], check: impl Fn(&Scenario, &SimulationResult)) {
    for (vendor, edges) in VENDORS.into_iter().flat_map(|vendor| [(vendor, 1), (vendor, 6)]) {
        let guarantees = guarantees.iter().copied().collect();
        let has_headers = matches!(vendor, Vendor::Anthropic | Vendor::Openai);
        let scenario =
            Scenario { vendor, tokens_per_minute: 2_000_000, has_headers, edges, guarantees, seconds: 1_200, ..Scenario::of(clients) };
        each_seed(&format!("{name}, {vendor:?}, {edges} edges"), &scenario, |outcome| check(&scenario, outcome));
    }
}

fn mixed(workspace: u64, priority: Priority, rate: f64) -> Client {
    Client { sizes: Sizes::Mixed, ..Client::of(workspace, priority, rate) }
}

/// Leases count each request in the limit that it uses most. Where both of Anthropic's limits are nearly used up, that leaves a part of each unused.
fn least_use(scenario: &Scenario) -> f64 {
    if scenario.vendor == Vendor::Anthropic && scenario.edges > 1 { 0.75 } else { 0.85 }
}

#[test]
fn at_real_sizes_a_guaranteed_share_is_served_beside_any_batch() {
    for sizes in [Sizes::Mixed, Sizes::Essays, Sizes::Documents] {
        let batch = Client { sizes, begins: 60.0, ..Client::of(2, Batch, 2.0).at(&[2]) };
        each_vendor(&format!("batch of {sizes:?}"), &[mixed(1, Interactive, 0.2), batch], &[(1, 0.3)], |scenario, outcome| {
            // Several large prompts can use up the rest of a fixed window.
            assert!(outcome.clients[0].rejected <= u32::from(scenario.vendor == Vendor::Azure));
            assert!(outcome.share_of_429s() < 0.01 && outcome.used() > least_use(scenario));
        });
    }
}

#[test]
fn at_real_sizes_an_overloaded_account_is_used_without_429s() {
    for flood in [Interactive, Standard] {
        let clients = [mixed(1, Interactive, 0.1), mixed(2, flood, 1.5).at(&[0, 1, 2]), mixed(3, Batch, 1.0).at(&[2, 3])];
        each_vendor(&format!("{flood:?} flood"), &clients, &[(1, 0.3)], |scenario, outcome| {
            assert!(outcome.clients[0].success() > 0.9);
            assert!(outcome.share_of_429s() < 0.01 && outcome.used() > least_use(scenario));
        });
    }
}

#[test]
fn at_real_sizes_a_pool_with_room_rejects_nothing() {
    for sizes in [Sizes::Mixed, Sizes::Essays, Sizes::Documents] {
        each_vendor(&format!("idle, {sizes:?}"), &[Client { sizes, ..Client::of(1, Interactive, 0.1) }], &[], |_, outcome| {
            assert!(outcome.clients[0].rejected == 0 && outcome.throttled == 0);
        });
    }
}

#[test]
fn an_idle_pool_takes_a_minute_of_prompts_at_once_although_it_estimates_them_too_high() {
    let mut limiter = Limiter::new(Pool::default(), Duration::ZERO);
    limiter.configure(Preset::ANTHROPIC.pool(PoolLimits { input_tokens: Some(450_000), ..PoolLimits::default() }));
    limiter.own_whole_pool();
    let mut now = Duration::from_secs(1);
    for _ in 0..4 {
        let claim = limiter.offer(Flow::default(), 120_000, Some(1_000), now);
        limiter.enqueue(claim, 0, Duration::from_secs(10), (), now).unwrap();
        let given_up = now + Duration::from_secs(10);
        while limiter.release(now).0.is_empty() {
            now += Duration::from_millis(250);
            assert!(now < given_up);
        }
    }
}

#[test]
fn a_retry_at_the_stated_time_passes_and_an_earlier_one_does_not() {
    let pool = Pool { limits: PoolLimits { requests: Some(600), ..PoolLimits::default() }, ..Pool::default() };
    let flow = Flow::default();
    for (part, passes) in [(0.9, false), (1.02, true)] {
        let mut limiter = Limiter::new(pool.clone(), Duration::ZERO);
        let mut now = Duration::ZERO;
        limiter.own_whole_pool();
        let claim = limiter.offer(flow, 10, None, now);
        let wait = (0..100).find_map(|_| limiter.enqueue(claim, 0, Duration::from_secs(3), (), now).err()).unwrap();
        while now < wait.mul_f64(part) {
            limiter.release(now);
            now += Duration::from_millis(1);
        }
        assert_eq!(limiter.try_pass(claim, now).is_some(), passes, "{wait:?}");
    }
}

#[test]
fn scattered_429s_slow_nobody() {
    let mut limiter = Limiter::<()>::new(Pool::default(), Duration::ZERO);
    let flow = Flow::default();
    for second in 0..600 {
        let now = Duration::from_secs(second);
        // A burst of 50 in each minute.
        for _ in 0..if second % 60 == 30 { 50 } else { 1 } {
            let claim = limiter.offer(flow, 10, None, now);
            assert!(limiter.try_pass(claim, now).is_some(), "at {now:?}");
        }
        if second % 20 == 0 {
            limiter.rejected(flow, Duration::from_secs(1), now);
        }
    }
}

#[test]
fn a_limit_that_does_not_exist_holds_back_almost_nothing() {
    for (share, users, most_held_back) in [(0.2, 2, 0), (0.7, 1, 0), (0.3, 2, 100), (0.5, 2, 100), (0.7, 2, 100), (0.9, 2, 100)] {
        let mut limiter = Limiter::<()>::new(Pool::default(), Duration::ZERO);
        let mut rng = fastrand::Rng::with_seed(1);
        let mut held_back = 0;
        for number in 0..3_000 {
            let now = Duration::from_millis(200 * number);
            let flow = Flow { workspace: u64::from(number % 10 == 0) % users, ..Flow::default() };
            let claim = limiter.offer(flow, 10, None, now);
            if limiter.try_pass(claim, now).is_none() {
                held_back += 1;
            } else if rng.f64() < share {
                limiter.settle(&claim, None, now);
                limiter.rejected(flow, Duration::from_secs(1), now);
            }
        }
        assert!(held_back <= most_held_back, "{held_back} of 3,000 at a share of {share}");
    }
}

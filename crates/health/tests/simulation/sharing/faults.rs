//! Tests provider faults with real routing plans: the errors that clients see, ejection, and gradual recovery.

use tidegate_routing::{AttemptEnd, MeasuredBy};

use super::world::{Fault, Shape, World};
use crate::seeds::each_seed;

const EDGES: usize = 6;

fn world(endpoints: usize, seed: u64) -> World {
    World::new(Shape { edges: EDGES, endpoints, rate: 4.0, ..Shape::default() }, seed)
}

/// Clients' errors over requests from one second to another.
fn failed(world: &World, from: u64, until: u64) -> f64 {
    let sum = world.clients.range(from..until).fold((0, 0), |sum, (_, tally)| (sum.0 + tally.0, sum.1 + tally.1));
    f64::from(sum.1) / f64::from(sum.0)
}

/// The first endpoint's share of first attempts.
fn share(world: &World, from: u64, until: u64) -> f64 {
    let (first, all) =
        world.firsts.range(from..until).fold((0, 0), |sum, (_, picks)| (sum.0 + picks[0], sum.1 + picks.iter().sum::<u32>()));
    f64::from(first) / f64::from(all)
}

fn everybody_is_back(world: &World) -> bool {
    (0..EDGES).all(|edge| !world.is_down(0, edge, 0) && !world.is_open(0, edge, 0))
}

#[test]
fn clients_hardly_notice_a_provider_fault() {
    each_seed(2, |seed| {
        let kinds =
            [(1.0, AttemptEnd::Server(500)), (0.6, AttemptEnd::Server(502)), (1.0, AttemptEnd::Connect), (0.7, AttemptEnd::Overloaded)];
        for (probability, end) in kinds {
            let mut world = world(3, seed);
            world.faults.all.push(Fault { until_ms: 60_000, end, ..Fault::of(0, 10_000, probability) });
            world.run_until(60_000, |_| false);
            let ratio = failed(&world, 12, 60);
            assert!(ratio < 0.01, "{end:?}: {ratio} of requests failed after the first two seconds");
            let retries = world.retries.range(12..60).map(|(_, count)| count).sum::<u32>();
            let requests = world.clients.range(12..60).map(|(_, of)| of.0).sum::<u32>();
            assert!(f64::from(retries) <= 0.2 * f64::from(requests), "{end:?}: {retries} retries of {requests} requests");
            assert!(world.run_until(500_000, everybody_is_back), "{end:?}: still out at {} ms", world.now_ms);
        }
    });
}

#[test]
fn a_slow_endpoint_loses_its_clients_without_being_ejected() {
    each_seed(4, |seed| {
        let mut world = world(3, seed);
        world.faults.all.push(Fault { slower: 10, ..Fault::of(0, 40_000, 0.0) });
        let out = world.run_until(80_000, |world| (0..EDGES).any(|edge| world.is_down(0, edge, 0)));
        assert!(!out, "slow is not broken");
        let before = share(&world, 20, 40);
        let after = share(&world, 55, 80);
        // 6 edges of 4 requests/s for 25 s: one seed's share is a count of some eighty among six hundred.
        let noise = 3.0 * f64::sqrt(after / (EDGES as f64 * 4.0 * 25.0));
        assert!(before > 0.2 && after - noise < before / 2.0, "its share went from {before} to {after}");
        assert!(failed(&world, 0, 80) == 0.0);
    });
}

#[test]
fn a_region_without_traffic_starts_from_what_another_has_measured_until_it_knows_better() {
    each_seed(2, |seed| {
        let mut world = World::new(Shape { regions: 2, edges: 2, endpoints: 3, ..Shape::default() }, seed);
        world.silence(1);
        world.faults.all.push(Fault { slower: 2, region: Some(0), ..Fault::of(0, 0, 0.0) });
        world.run_until(60_000, |_| false);
        assert!(share(&world, 40, 60) < 0.15, "{}", share(&world, 40, 60));
        assert_eq!([0, 1].map(|region| world.pace(region, 0)), [(3, MeasuredBy::Region), (3, MeasuredBy::OtherRegions)]);
        world.resume(1);
        world.run_until(240_000, |_| false);
        assert_eq!([0, 1].map(|region| world.pace(region, 0).0), [3, 0]);
    });
}

#[test]
fn bursts_of_429_eject_nobody_and_reach_no_client() {
    each_seed(4, |seed| {
        let mut world = world(3, seed);
        world.faults.all.push(Fault { end: AttemptEnd::RateLimited, period_ms: Some(3_000), ..Fault::of(0, 5_000, 0.9) });
        let out = world.run_until(60_000, |world| (0..EDGES).any(|edge| world.is_down(0, edge, 0) || world.is_open(0, edge, 0)));
        assert!(!out, "a 429 is no failure of the endpoint: out at {} ms", world.now_ms);
        assert!(failed(&world, 5, 60) < 0.01, "{}", failed(&world, 5, 60));
    });
}

/// What breaks off after the first byte cannot be sent elsewhere, so that every one of them is a client's error: few there must be.
#[test]
fn an_endpoint_that_cuts_responses_off_is_avoided_soon() {
    let mut sum = 0.0;
    let mut count = 0.0;
    each_seed(4, |seed| {
        let mut world = world(3, seed);
        world.faults.all.push(Fault { end: AttemptEnd::Cut, ..Fault::of(0, 10_000, 1.0) });
        world.run_until(70_000, |_| false);
        let ratio = failed(&world, 12, 70);
        // A dozen of 1,400: one seed has its luck.
        assert!(ratio < 0.02, "{ratio} of requests failed after the first two seconds");
        sum += ratio;
        count += 1.0;
    });
    assert!(sum / count < 0.01, "{} of requests failed after the first two seconds", sum / count);
}

#[test]
fn a_flapping_endpoint_gets_few_requests() {
    each_seed(3, |seed| {
        let mut world = world(3, seed);
        world.faults.all.push(Fault { period_ms: Some(5_000), ..Fault::of(0, 10_000, 1.0) });
        world.run_until(130_000, |_| false);
        assert!(failed(&world, 12, 130) < 0.01, "{}", failed(&world, 12, 130));
        // It works half of the time: its fair share would be a third, and it never gets through a ramp.
        let got = share(&world, 20, 130);
        assert!(got < 0.12, "it still got {got} of the first attempts");
    });
}

/// It comes back little by little, and is not taken for well at the first request that works.
#[test]
fn an_endpoint_that_recovers_slowly_costs_clients_nothing() {
    each_seed(4, |seed| {
        let mut world = world(3, seed);
        for (from, until, probability) in [(10, 30, 1.0), (30, 45, 0.7), (45, 60, 0.4), (60, 75, 0.15)] {
            world.faults.all.push(Fault { until_ms: until * 1_000, ..Fault::of(0, from * 1_000, probability) });
        }
        world.run_until(75_000, |_| false);
        assert!(failed(&world, 12, 75) < 0.01, "{}", failed(&world, 12, 75));
        assert!(share(&world, 12, 60) < 0.1, "{} of the first attempts while most fail", share(&world, 12, 60));
        assert!(world.run_until(500_000, everybody_is_back), "still out at {} ms", world.now_ms);
    });
}

/// No herd: while it comes back, an endpoint gets at most 1.2 times what its ramp allows.
#[test]
fn an_endpoint_that_comes_back_gets_no_more_than_its_ramp() {
    // Requests at the endpoint and in all, by second since it was taken back; over all seeds, as one has too few.
    let mut sums = [(0_u32, 0_u32); 30];
    each_seed(6, |seed| {
        let mut world = World::new(Shape { edges: 20, endpoints: 3, rate: 4.0, ..Shape::default() }, seed);
        world.faults.all.push(Fault::of(0, 10_000, 1.0));
        // If the breaker opens after few errors, this takes two probes.
        assert!(world.run_until(30_000, |world| world.is_down(0, 0, 0)), "it was never out");
        // Edges take the state over once a second.
        world.run_until(world.now_ms + 5_000, |_| false);
        world.faults.all.clear();
        assert!(world.run_until(100_000, |world| !world.is_down(0, 0, 0)), "it never came back");
        let back = world.now_ms / 1_000 + 1;
        world.run_until((back + 30) * 1_000, |_| false);
        for (second, sum) in sums.iter_mut().enumerate() {
            let picks = &world.firsts[&(back + second as u64)];
            *sum = (sum.0 + picks[0], sum.1 + picks.iter().sum::<u32>());
        }
    });
    for (number, five) in sums.chunks(5).enumerate() {
        let (at, all) = five.iter().fold((0.0, 0.0), |sum, one| (sum.0 + f64::from(one.0), sum.1 + f64::from(one.1)));
        // At the end of these five seconds, for an edge that began at once. Beside it the others weigh one each.
        let ramp = ((number as f64 + 1.0) * 5.0 / 30.0).clamp(0.1, 1.0);
        let allowed = 1.2 * all * ramp / (ramp + 2.0);
        let noise = 3.0 * f64::sqrt(allowed);
        println!("{} s: {at} of {all}, allowed {allowed:.0}", number * 5);
        assert!(at <= allowed + noise, "{at} of {all} requests in second {} since it is back", number * 5);
    }
}

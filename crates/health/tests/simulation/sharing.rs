//! Tests of shared health: detection time, the effect of faulty reporters, and what enters the log.
//!
//! Every test runs over seeds. `TIDEGATE_SEEDS` multiplies their number for nightly runs, `TIDEGATE_SEED` runs one; a failure prints the
//! command that replays it.

mod faults;
mod neighbours;
mod quality;
mod uptime;
mod world;

use tidegate_routing::AttemptEnd;
use world::{Fault, Shape, World, at};

use crate::mesh::Lie;
use crate::seeds::each_seed;

/// A busy provider loses all its traffic at once, so there are few failures beside the many successes of the seconds before.
#[test]
fn an_outage_is_avoided_in_its_region_and_in_an_idle_one_within_5_seconds_and_for_as_long_as_it_lasts() {
    each_seed(2, |seed| {
        for (edges, rate) in [(1, 50.0), (2, 50.0), (3, 20.0), (7, 20.0), (12, 4.0)] {
            let mut world = World::new(Shape { regions: 2, edges, rate, ..Shape::default() }, seed);
            world.silence(1);
            world.faults.all.push(Fault { region: Some(0), ..Fault::of(0, 15_000, 1.0) });
            let is_avoided = |world: &World, region| (0..edges).all(|edge| world.is_open(region, edge, 0));
            assert!(world.run_until(18_000, |world| is_avoided(world, 0)), "{edges} edges of {rate} requests/s");
            assert!(world.run_until(35_000, |world| world.is_down(0, 0, 0)), "{edges} edges of {rate} requests/s");
            assert!(world.run_until(world.now_ms + 5_000, |world| is_avoided(world, 1)), "{edges} edges of {rate} requests/s");
            let is_forgotten = world.run_until(world.now_ms + 30_000, |world| !is_avoided(world, 0) || !is_avoided(world, 1));
            assert!(!is_forgotten, "{edges} edges of {rate} requests/s: forgotten at {} ms", world.now_ms);
        }
    });
}

#[test]
fn a_faulty_edge_takes_no_healthy_endpoint_from_the_others() {
    let mut runs = 0;
    let mut ejections = Vec::new();
    each_seed(10, |seed| {
        for (edges, faulty) in [(2, 1), (4, 1), (10, 1), (40, 1)] {
            for lie in [Lie::Pessimist, Lie::Flood] {
                let shape = Shape { edges, endpoints: 3, rate: 1.0 + seed as f64 % 3.0, ..Shape::default() };
                let mut world = World::new(shape, seed);
                // Honest ones meet the usual noise.
                world.faults.all.push(Fault { endpoint: None, ..Fault::of(0, 0, 0.03) });
                world.lie(faulty, lie);
                // Nothing contradicts them until another edge has been served. If its first trial meets the noise, that takes a second one.
                let is_held = |world: &World| (0..3).any(|endpoint| world.is_open(0, edges - 1, endpoint));
                world.run_until(8_000, |_| false);
                assert!(world.run_until(60_000, |world| !is_held(world)), "{faulty} of {edges} by {lie:?} were never contradicted");
                runs += 1;
                if world.run_until(world.now_ms + 20_000, is_held) {
                    let from_ms = world.now_ms;
                    let is_down = (0..3).any(|endpoint| world.is_down(0, edges - 1, endpoint));
                    world.run_until(from_ms + 60_000, |world| !is_held(world));
                    ejections
                        .push(format!("seed {seed}: {faulty} of {edges} by {lie:?} for {} ms, down: {is_down}", world.now_ms - from_ms));
                }
            }
        }
    });
    // Now and then, enough honest edges meet the noise at once to confirm the faulty one.
    assert!(ejections.len() <= runs / 100, "in {runs} runs: {ejections:?}");
}

#[test]
fn optimists_cannot_keep_a_dead_endpoint_in_when_most_see_it_dead() {
    each_seed(10, |seed| {
        let shape = Shape { edges: 10, only_first: true, ..Shape::default() };
        let mut world = World::new(shape, seed);
        world.faults.all.push(Fault::of(0, 5_000, 1.0));
        world.lie(3, Lie::Optimist);
        assert!(world.run_until(20_000, |world| world.is_open(0, 9, 0)));
    });
}

/// One edge that reaches nothing: it is not believed, it leaves, and nobody else notices.
#[test]
fn a_sick_edge_leaves_and_takes_nobody_along() {
    each_seed(10, |seed| {
        let mut world = World::new(Shape { edges: 8, endpoints: 4, ..Shape::default() }, seed);
        let sick = Fault { edges: Some(1), endpoint: None, end: AttemptEnd::Connect, ..Fault::of(0, 10_000, 1.0) };
        world.faults.all.push(sick);
        let left = world.run_until(70_000, |world| {
            assert!(!(0..4).any(|endpoint| world.is_open(0, 7, endpoint)), "a healthy endpoint is out at {} ms", world.now_ms);
            world.edge(0, 0).reporter.verdict().leave
        });
        assert!(left, "it did not leave within a minute");
        assert!(world.mesh.edges[1..].iter().all(|edge| !edge.reporter.verdict().suspect));
    });
}

/// A region whose egress is broken: everything fails there, nobody leaves for it, and nothing is out anywhere else.
#[test]
fn a_region_with_a_broken_egress_ejects_nobody_elsewhere() {
    each_seed(8, |seed| {
        let end = if seed % 2 == 0 { AttemptEnd::Connect } else { AttemptEnd::FirstTokenTimeout };
        let mut world = World::new(Shape { regions: 3, edges: 6, endpoints: 4, ..Shape::default() }, seed);
        world.faults.all.push(Fault { region: Some(0), endpoint: None, end, ..Fault::of(0, 15_000, 1.0) });
        let mut broken_here = false;
        world.run_until(60_000, |world| {
            broken_here |= world.is_down(0, 0, 0);
            for (region, endpoint) in (1..3).flat_map(|region| (0..4).map(move |endpoint| (region, endpoint))) {
                assert!(!world.is_open(region, 0, endpoint), "region {region} at {} ms", world.now_ms);
            }
            assert!(world.mesh.edges.iter().all(|edge| !edge.reporter.verdict().leave), "all alike: nobody leaves");
            false
        });
        assert!(broken_here, "region 0 did see it");
    });
}

#[test]
fn few_clients_meet_an_endpoint_that_is_down() {
    each_seed(6, |seed| {
        let mut world = World::new(Shape { edges: 20, endpoints: 3, rate: 4.0, ..Shape::default() }, seed);
        world.faults.all.push(Fault::of(0, 10_000, 1.0));
        assert!(world.run_until(30_000, |world| (0..20).all(|edge| world.is_down(0, edge, 0))));
        let bad = |world: &World| world.failed_attempts;
        let before = bad(&world);
        world.run_until(world.now_ms + 60_000, |_| false);
        assert!(bad(&world) - before <= 4, "{} requests of 20 edges in a minute", bad(&world) - before);
    });
}

/// 50 endpoints that flap out of step: the log does not feel how many edges there are. What edges hear of it is left out, as they do
/// nothing but report.
#[test]
fn the_log_gets_two_entries_a_second_however_many_edges_there_are() {
    // The last is the scenario of 200 edges; the three before it differ in edges only.
    let mut largest = Vec::new();
    for (regions, edges, seconds, usual) in [(2, 5, 8, 1), (2, 50, 8, 1), (2, 500, 8, 1), (4, 50, 8, 2)] {
        each_seed(usual, |seed| {
            let mut world = World::new(Shape { regions, edges, endpoints: 50, ..Shape::default() }, seed);
            world.flap();
            // What came up before the first verdicts are allowed would only dilute the count.
            let begin = 5_000;
            world.run_until(begin + seconds * 1_000, |_| false);
            let entries: Vec<_> = world.mesh.entries.iter().filter(|entry| entry.at > at(begin)).collect();
            let most = entries.iter().map(|entry| entry.bytes).max().unwrap_or(0);
            let per_second = entries.len() as f64 / seconds as f64;
            println!("{} edges: {per_second:.2} entries/s, at most {most} bytes", regions * edges);
            assert!(per_second <= 2.0 && per_second > 0.5, "{per_second} entries/s");
            assert!(most <= 64 * 1024, "{most} bytes");
            if regions == 2 {
                largest.push(most);
            }
            // As many cells as there are endpoints and regions, with as many edges as there may be.
            assert!(entries.iter().all(|entry| entry.cells <= 50 * regions), "more cells than there are");
        });
    }
    let least = largest.iter().min().copied().unwrap_or(0);
    let most = largest.iter().max().copied().unwrap_or(0);
    assert!(most * 10 <= least * 11, "entries grow with the number of edges: {largest:?} bytes");
}

/// The same seed, the same world: byte for byte what entered the log.
#[test]
fn a_seed_decides_everything() {
    let run = |seed| {
        let mut world = World::new(Shape { regions: 2, edges: 6, endpoints: 3, ..Shape::default() }, seed);
        world.faults.all.push(Fault::of(1, 5_000, 0.7));
        world.run_until(30_000, |_| false);
        (world.mesh.entries.clone(), world.clients.clone(), world.node(1, 0).agreed.to_section())
    };
    each_seed(2, |seed| assert!(run(seed) == run(seed)));
}

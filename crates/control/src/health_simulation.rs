//! Simulation tests of shared health: detection time, the effect of faulty reporters, and what enters the log.
//!
//! Every test runs over seeds. `TIDEGATE_SEEDS` multiplies their number for nightly runs, `TIDEGATE_SEED` runs one; a failure prints the
//! command that replays it.

mod detection;
mod faults;
mod known_bugs;
mod neighbours;
mod quality;
mod seeds;
mod uptime;
mod world;

use seeds::{each_seed, seeds};
use tidegate_routing::{AttemptEnd, RemoteVerdict};
use world::{Fault, Lie, Shape, World};

#[test]
fn detection_times_are_those_of_the_design() {
    // The design's table: median of the local rule, median and largest of the regional verdict, bad requests alone and shared. Seconds of the
    // regional verdict there are with a push delay of 0.5 s; reports, ticks and views here take about as long.
    let table = [(47.0, 5.4, 8.9), (9.6, 1.5, 2.3), (2.3, 0.74, 0.84), (44.0, 1.5, 2.8), (10.4, 0.75, 2.1)];
    for (row, (local, region, region_most)) in detection::ROWS.into_iter().zip(table) {
        let found = detection::measure(row, seeds(1));
        println!(
            "{row:?}: alone {:.1} s; region {:.2} s (most {:.2}); elsewhere {:.2} s (p99 {:.2}); bad requests {:.0} -> {:.0}",
            found.local, found.region, found.region_most, found.other, found.other_p99, found.bad_local, found.bad_shared
        );
        assert!((0.6..1.5).contains(&(found.local / local)), "alone: {} s, the design says {local}", found.local);
        assert!(found.region <= region * 1.5 + 0.3, "region: {} s, the design says {region}", found.region);
        assert!(found.region_most <= region_most * 2.0 + 1.0, "region at most: {} s, the design says {region_most}", found.region_most);
        // The target for a fault that there is traffic enough to see at once, from the fault to a changed choice elsewhere.
        if row.rate >= 2.0 && row.failing == 1.0 {
            assert!(found.other <= 1.0 && found.other_p99 <= 2.0, "elsewhere: {} s, p99 {} s", found.other, found.other_p99);
        }
        assert!(found.bad_shared * 2.0 < found.bad_local, "{} -> {}", found.bad_local, found.bad_shared);
    }
}

/// The target: a fault seen in one region changes choices in another within 2 s (p99) and 1 s (median) at 80 ms between them.
#[test]
fn a_fault_in_one_region_changes_choices_in_another_within_two_seconds() {
    let mut took = Vec::new();
    each_seed(20, |seed| {
        let shape = Shape { regions: 2, edges: 12, rate: 2.0, only_first: true, ..Shape::default() };
        let mut world = World::new(shape, seed);
        world.silence(1);
        world.faults.push(Fault::of(0, 15_000, 1.0));
        let mut seen_ms = None;
        let ok = world.run_until(40_000, |world| {
            if world.now_ms > 15_000 && seen_ms.is_none() && (0..12).any(|edge| world.is_ejected(0, edge, 0)) {
                seen_ms = Some(world.now_ms);
            }
            (0..12).all(|edge| world.view(1, edge, 0).is_some_and(|(_, success)| success < 0.5))
        });
        assert!(ok, "region 1 never heard of it");
        took.push(world.now_ms.saturating_sub(seen_ms.unwrap_or(15_000)) as f64 / 1_000.0);
    });
    took.sort_by(f64::total_cmp);
    let median = detection::at(&took, 0.5);
    let p99 = detection::at(&took, 0.99);
    println!("from the verdict in region A to every edge of region B: median {median:.2} s, p99 {p99:.2} s");
    assert!(median <= 1.0 && p99 <= 2.0, "median {median} s, p99 {p99} s");
}

/// A fault of a busy provider opens breakers after five failures each, and then nobody sends anything there: few failures beside the many
/// successes of the seconds before. The region and the other one have to know all the same, and for as long as it lasts.
#[test]
fn a_fault_that_stops_all_traffic_at_once_is_known_everywhere() {
    each_seed(2, |seed| {
        for (edges, rate) in [(1, 50.0), (2, 50.0), (3, 20.0), (4, 50.0), (7, 20.0), (20, 100.0)] {
            let mut world = World::new(Shape { regions: 2, edges, rate, ..Shape::default() }, seed);
            world.silence(1);
            world.faults.push(Fault { region: Some(0), ..Fault::of(0, 15_000, 1.0) });
            let few = edges < 4;
            let knows = move |world: &World| {
                let near = |edge| match world.view(0, edge, 0) {
                    Some((RemoteVerdict::Ejected, _)) => !few,
                    Some((RemoteVerdict::Degraded, _)) => few,
                    Some((RemoteVerdict::Healthy, _)) | None => false,
                };
                (0..edges).all(near) && (0..edges).all(|edge| world.view(1, edge, 0).is_some_and(|(_, success)| success < 0.75))
            };
            let known = world.run_until(17_000, knows);
            assert!(known, "{edges} edges of {rate} requests/s: {:?} and {:?} after 2 s", world.view(0, 0, 0), world.view(1, 0, 0));
            println!("{edges} edges of {rate} requests/s: known to all of both regions after {} ms", world.now_ms - 15_000);
            let until = world.now_ms + 30_000;
            let forgotten = world.run_until(until, |world| !knows(world));
            assert!(!forgotten, "{edges} edges of {rate} requests/s: forgotten at {} ms", world.now_ms);
        }
    });
}

#[test]
fn faulty_reporters_of_less_than_a_third_never_eject_a_healthy_endpoint() {
    each_seed(10, |seed| {
        for (edges, faulty) in [(4, 1), (7, 2), (10, 3), (13, 4), (40, 13)] {
            for lie in [Lie::Pessimist, Lie::Flood] {
                let shape = Shape { edges, endpoints: 3, rate: 1.0 + seed as f64 % 3.0, ..Shape::default() };
                let mut world = World::new(shape, seed);
                // Honest ones meet the usual noise.
                world.faults.push(Fault { endpoint: None, ..Fault::of(0, 0, 0.03) });
                world.regions[0].edges.iter_mut().take(faulty).for_each(|edge| edge.lie = Some(lie));
                let ejected = world.run_until(20_000, |world| {
                    world.moved(0, edges - 1) && (0..3).any(|endpoint| world.is_ejected(0, edges - 1, endpoint))
                });
                assert!(!ejected, "{faulty} of {edges} by {lie:?} ejected a healthy endpoint after {} ms", world.now_ms);
            }
        }
    });
}

#[test]
fn optimists_cannot_keep_a_dead_endpoint_in_when_most_see_it_dead() {
    each_seed(10, |seed| {
        let shape = Shape { edges: 10, only_first: true, ..Shape::default() };
        let mut world = World::new(shape, seed);
        world.faults.push(Fault::of(0, 5_000, 1.0));
        world.regions[0].edges.iter_mut().take(3).for_each(|edge| edge.lie = Some(Lie::Optimist));
        assert!(world.run_until(20_000, |world| world.is_ejected(0, 9, 0)));
    });
}

/// One edge that reaches nothing: it is not believed, it leaves, and nobody else notices.
#[test]
fn a_sick_edge_leaves_and_takes_nobody_along() {
    each_seed(10, |seed| {
        let mut world = World::new(Shape { edges: 8, endpoints: 4, ..Shape::default() }, seed);
        let sick = Fault { edges: Some(1), endpoint: None, end: AttemptEnd::Connect, ..Fault::of(0, 10_000, 1.0) };
        world.faults.push(sick);
        let left = world.run_until(70_000, |world| {
            assert!(!(0..4).any(|endpoint| world.is_ejected(0, 7, endpoint)), "a healthy endpoint is out at {} ms", world.now_ms);
            world.regions[0].edges[0].left_ms.is_some()
        });
        assert!(left, "it did not leave within a minute");
        assert!(world.regions[0].edges[1..].iter().all(|edge| edge.left_ms.is_none() && !edge.suspect));
    });
}

/// A region whose egress is broken: everything fails there, nobody leaves for it, and nothing is out anywhere else.
#[test]
fn a_region_with_a_broken_egress_ejects_nobody_elsewhere() {
    each_seed(8, |seed| {
        let end = if seed % 2 == 0 { AttemptEnd::Connect } else { AttemptEnd::FirstTokenTimeout };
        let mut world = World::new(Shape { regions: 3, edges: 6, endpoints: 4, ..Shape::default() }, seed);
        world.faults.push(Fault { region: Some(0), endpoint: None, end, ..Fault::of(0, 5_000, 1.0) });
        let mut broken_here = false;
        world.run_until(60_000, |world| {
            broken_here |= world.is_ejected(0, 0, 0);
            for (region, endpoint) in (1..3).flat_map(|region| (0..4).map(move |endpoint| (region, endpoint))) {
                if let Some((verdict, success)) = world.view(region, 0, endpoint) {
                    assert_eq!(verdict, RemoteVerdict::Healthy, "region {region} at {} ms", world.now_ms);
                    assert!(success > 0.9, "what region 0 says replaced what region {region} sees");
                }
            }
            false
        });
        assert!(broken_here, "region 0 did see it");
        assert!(world.regions[0].edges.iter().all(|edge| edge.left_ms.is_none()), "all alike: nobody leaves");
    });
}

/// An ejected endpoint sees one request at a time from the whole region.
#[test]
fn an_ejected_endpoint_is_probed_by_one_edge_at_a_time() {
    each_seed(6, |seed| {
        let mut world = World::new(Shape { edges: 20, endpoints: 3, rate: 4.0, ..Shape::default() }, seed);
        world.faults.push(Fault::of(0, 10_000, 1.0));
        assert!(world.run_until(20_000, |world| (0..20).all(|edge| world.is_ejected(0, edge, 0))));
        let before: u32 = world.regions[0].edges.iter().map(|edge| edge.bad).sum();
        let until = world.now_ms + 60_000;
        world.run_until(until, |_| false);
        let after: u32 = world.regions[0].edges.iter().map(|edge| edge.bad).sum();
        // 10, 20 and 40 s of waiting: at most three probes end in this minute, and those that were on their way before.
        assert!((1..=4).contains(&(after - before)), "{} requests of 20 edges met a dead endpoint in a minute", after - before);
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
            let mut world = World::new(Shape { regions, edges, endpoints: 50, shared: false, ..Shape::default() }, seed);
            world.flap();
            // What came up before the first verdicts are allowed would only dilute the count.
            let begin = 5_000;
            world.run_until(begin + seconds * 1_000, |_| false);
            let entries: Vec<_> = world.entries.iter().filter(|entry| entry.at_ms > begin).collect();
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
        world.faults.push(Fault::of(1, 5_000, 0.7));
        world.run_until(30_000, |_| false);
        let entries: Vec<(u64, usize, usize)> = world.entries.iter().map(|entry| (entry.at_ms, entry.bytes, entry.cells)).collect();
        (entries, world.clients.clone(), world.regions[1].nodes[0].agreed.to_section())
    };
    each_seed(2, |seed| assert!(run(seed) == run(seed)));
}

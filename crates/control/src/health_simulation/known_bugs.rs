//! Reintroduces known bugs, to prove that the checks detect them.

use super::neighbours::one_starts_around_a_fault;
use super::seeds::{each_seed, seeds};
use super::world::{Fault, Lie, Shape, World};
use crate::fleet::KnownBug;

/// What `faulty_reporters_of_less_than_a_third_never_eject_a_healthy_endpoint` checks, once.
fn one_liar_ejects(bug: Option<KnownBug>, seed: u64) -> bool {
    let mut world = World::new(Shape { edges: 7, endpoints: 3, ..Shape::default() }, seed);
    bug.into_iter().for_each(|bug| world.regions[0].nodes[0].fleet.reintroduce(bug));
    world.regions[0].edges[0].lie = Some(Lie::Flood);
    world.run_until(20_000, |world| (0..3).any(|endpoint| world.is_ejected(0, 6, endpoint)))
}

/// What `detection_times_are_those_of_the_design` checks, roughly: a dead endpoint is out soon.
fn a_dead_endpoint_is_out(bug: Option<KnownBug>, seed: u64) -> bool {
    let mut world = World::new(Shape { edges: 12, rate: 2.0, only_first: true, ..Shape::default() }, seed);
    bug.into_iter().for_each(|bug| world.regions[0].nodes[0].fleet.reintroduce(bug));
    world.faults.push(Fault::of(0, 5_000, 1.0));
    world.run_until(15_000, |world| world.is_ejected(0, 11, 0))
}

#[test]
fn verdict_by_a_single_edge_is_caught() {
    each_seed(5, |seed| {
        assert!(!one_liar_ejects(None, seed));
        assert!(one_liar_ejects(Some(KnownBug::VerdictBySingleEdge), seed), "the bug went unnoticed");
    });
}

#[test]
fn health_by_last_writer_is_caught() {
    each_seed(5, |seed| {
        assert!(a_dead_endpoint_is_out(None, seed));
        assert!(!a_dead_endpoint_is_out(Some(KnownBug::HealthByLastWriter), seed), "the bug went unnoticed");
    });
}

#[test]
fn a_node_that_goes_by_itself_is_caught() {
    // The bug shows with only some seeds, so this takes all of them, whatever `TIDEGATE_SEED` says.
    let disagrees = |bug| (0..seeds(5)).map(|seed| one_starts_around_a_fault(seed, bug).disagreed_ms).max().unwrap_or(0);
    assert!(disagrees(None) <= 1_250);
    assert!(disagrees(Some(KnownBug::VerdictsNotShared)) > 5_000, "the bug went unnoticed");
}

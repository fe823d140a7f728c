//! Tests uptime against faults of known length. Two minutes down out of five is 60%, however many requests the circuit breakers divert.

use tidegate_routing::ObservedState;
use tidegate_routing::UptimeWindow::{Day, FiveMinutes};

use super::world::{Fault, Shape, World};
use crate::seeds::each_seed;

/// The simulation begins with a minute.
const FROM_MS: u64 = 120_000;

#[test]
fn two_minutes_down_of_five_are_sixty_percent_at_every_node_and_in_every_region() {
    each_seed(2, |seed| {
        for edges in [1, 2, 6] {
            let shape = Shape { regions: 2, nodes: 2, edges, rate: 4.0, ..Shape::default() };
            let mut world = World::new(shape, seed);
            let region = Some(0);
            world.faults.all.push(Fault { until_ms: FROM_MS + 120_000, region, ..Fault::of(0, FROM_MS, 1.0) });
            world.run_until(FROM_MS + 60_000, |_| false);
            assert_eq!(world.state(0, 0), ObservedState::Down, "{edges} edges");
            assert_eq!(world.state(1, 0), ObservedState::Up, "{edges} edges of the other region");
            // The window of the last five whole minutes, a moment after they were told.
            world.run_until(415_000, |_| false);
            let reported = [0, 1].map(|node| world.counts(0, node, FiveMinutes).uptime().expect("it was asked all the time"));
            assert!(reported.iter().all(|uptime| (0.50..=0.62).contains(uptime)), "{edges} edges: {reported:?}");
            assert_eq!(reported[0], reported[1], "one number");
            assert_eq!(world.counts(1, 0, FiveMinutes).uptime(), Some(1.0), "the other region saw nothing of it");
            let success = world.counts(0, 0, FiveMinutes).success(100).expect("attempts enough");
            assert!(success > 0.9, "hardly anything failed: {success}");
        }
    });
}

#[test]
fn what_nobody_asks_is_unknown_and_counts_neither_way() {
    let mut world = World::new(Shape { edges: 2, ..Shape::default() }, 7);
    world.run_until(125_000, |_| false);
    assert_eq!((world.state(0, 0), world.counts(0, 0, FiveMinutes).uptime()), (ObservedState::Up, Some(1.0)));
    world.silence(0);
    world.run_until(250_000, |_| false);
    assert_eq!((world.state(0, 0), world.counts(0, 0, FiveMinutes).uptime()), (ObservedState::Unknown, Some(1.0)));
    world.run_until(600_000, |_| false);
    assert_eq!((world.counts(0, 0, FiveMinutes).uptime(), world.counts(0, 0, Day).uptime()), (None, Some(1.0)));
}

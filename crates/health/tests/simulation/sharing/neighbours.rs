//! Tests two control nodes in a region, one of which starts during an outage. They must agree, and edges must see no stale verdict.

use tidegate_proto::v1::Verdict;
use tidegate_routing::ObservedState;

use super::world::{Fault, Shape, World};
use crate::seeds::each_seed;

/// What was seen of two nodes.
#[derive(Debug, Default)]
struct Seen {
    /// The longest time for which one said out and the other in, once both had taken it out. Before, the order in which reports arrive may leave
    /// one of them a failure short until the first probe.
    disagreed_ms: u64,
    /// From the fault until both had taken it out, and until both had taken it back; 0 if they did not within a minute.
    out_ms: u64,
    back_ms: u64,
    /// How often it came back according to the log.
    agreed_back: u32,
    /// Whether an edge was told that all is well while it was out.
    was_let_in: bool,
}

/// Watches two nodes until they have taken an endpoint out and back.
struct Watch {
    seen: Seen,
    fault_ms: u64,
    since: Option<u64>,
    was_out_in_log: bool,
    everybody_knew: bool,
}

impl Watch {
    fn new(fault_ms: u64) -> Watch {
        Watch { seen: Seen::default(), fault_ms, since: None, was_out_in_log: false, everybody_knew: false }
    }

    /// Whether it is over.
    fn look(&mut self, world: &World) -> bool {
        let out: Vec<bool> =
            (0..2).filter(|node| world.node(0, *node).is_up).map(|node| world.state(0, node) == ObservedState::Down).collect();
        let all = out.iter().all(|out| *out);
        let any = out.iter().any(|out| *out);
        if all != any && self.seen.out_ms > 0 {
            let since = *self.since.get_or_insert(world.now_ms);
            self.seen.disagreed_ms = self.seen.disagreed_ms.max(world.now_ms - since);
        } else {
            self.since = None;
        }
        let after = world.now_ms.saturating_sub(self.fault_ms);
        let edges = 0..world.shape.edges;
        if all && self.seen.out_ms == 0 {
            self.seen.out_ms = after;
        }
        let knows = edges.clone().all(|edge| world.is_down(0, edge, 0));
        self.everybody_knew |= knows;
        self.seen.was_let_in |= self.everybody_knew && all && !knows;
        let in_log = world.mesh.log.cell(world.id(0), "region-0").is_some_and(|(cell, _)| cell.verdict() == Verdict::Ejected);
        // A digest from before they agreed may still be on its way.
        let have_agreed = self.seen.out_ms > 0 && after > self.seen.out_ms + 1_000;
        if std::mem::replace(&mut self.was_out_in_log, in_log) && !in_log && have_agreed {
            self.seen.agreed_back += 1;
        }
        let over = self.seen.out_ms > 0 && !any && !in_log && !edges.clone().any(|edge| world.is_down(0, edge, 0));
        if over {
            self.seen.back_ms = after;
        }
        over
    }
}

/// Two nodes, and edges that send so much that breakers open at once. The fault comes within a few seconds of the start of one of them: too
/// soon for it to conclude anything.
fn one_starts_around_a_fault(seed: u64) -> Seen {
    let mut rng = fastrand::Rng::with_seed(seed);
    let shape = Shape { nodes: 2, edges: rng.usize(4..12), rate: 20.0, ..Shape::default() };
    let mut world = World::new(shape, seed);
    let late = rng.usize(0..2);
    let fault_ms = 20_000;
    let starts_ms = fault_ms - 5_500 + rng.u64(0..10_000);
    world.faults.all.push(Fault { until_ms: fault_ms + 20_000, ..Fault::of(0, fault_ms, 1.0) });
    if rng.bool() {
        // It was not there before, or it is there again at once.
        world.mesh.stop_node(late);
    }
    world.run_until(starts_ms, |_| false);
    world.mesh.stop_node(late);
    world.mesh.start_node(late);
    let mut watch = Watch::new(fault_ms);
    world.run_until(fault_ms + 60_000, |world| watch.look(world));
    watch.seen
}

#[test]
fn a_node_that_starts_around_a_fault_agrees_with_its_neighbour() {
    each_seed(24, |seed| {
        let seen = one_starts_around_a_fault(seed);
        assert!(seen.disagreed_ms <= 1_250 && !seen.was_let_in && seen.agreed_back == 1, "{seen:?}");
        // The fault lasts for 20 s, and a probe comes every 10 s.
        assert!(seen.out_ms <= 6_000 && (20_000..=32_000).contains(&seen.back_ms), "{seen:?}");
    });
}

/// As in an upgrade: both nodes start again, one after the other, while an endpoint is out. What the region knows outlives them.
#[test]
fn what_a_region_knows_outlives_its_nodes() {
    each_seed(8, |seed| {
        let mut rng = fastrand::Rng::with_seed(seed);
        let shape = Shape { nodes: 2, edges: rng.usize(4..12), rate: 20.0, ..Shape::default() };
        let mut world = World::new(shape, seed);
        world.faults.all.push(Fault { until_ms: 75_000, ..Fault::of(0, 20_000, 1.0) });
        let mut watch = Watch::new(20_000);
        let mut look = |world: &mut World, until_ms| world.run_until(until_ms, |world| watch.look(world));
        assert!(!look(&mut world, 36_000 + rng.u64(0..4_000)));
        let first = rng.usize(0..2);
        for node in [first, 1 - first] {
            world.mesh.stop_node(node);
            let away = world.now_ms + rng.u64(0..4_000);
            assert!(!look(&mut world, away));
            world.mesh.start_node(node);
            let then = world.now_ms + rng.u64(1_500..8_000);
            assert!(!look(&mut world, then));
        }
        let over = look(&mut world, 200_000);
        let seen = watch.seen;
        assert!(over && !seen.was_let_in && seen.agreed_back == 1 && seen.disagreed_ms <= 1_250, "{seen:?}");
        assert!((55_000..=55_000 + 24_000).contains(&seen.back_ms), "{seen:?}");
    });
}

//! Tests that edges hold the committed state under any network fault.

use std::time::Duration;

use tidegate_edge::simulation::Decision;
use tidegate_proto::Kind;
use tidegate_proto::v1::{AdvanceRollout, Change, CreateKey, Resource, RevokeKeys, RolloutStage, command};
use tidegate_testkit::KEY;
use tidegate_testkit::control::{id, key_of};

use super::seeds;
use super::world::{World, node_name};

const NODES: usize = 3;
const EDGES: usize = 4;
/// Events of one run; one comes every quarter of a second.
const EVENTS: usize = 120;

/// One run. Returns what happened, and the most that ever waited for an edge.
async fn run_with_faults(seed: u64, floods: bool) -> (Vec<String>, u64) {
    let mut world = World::new(seed, NODES, EDGES);
    for edge in 0..EDGES {
        world.start(edge);
    }
    let flood_at = floods.then(|| world.rng.usize(..EVENTS));
    for event in 0..EVENTS {
        if flood_at == Some(event) {
            flood(&mut world);
        } else {
            happen(&mut world).await;
        }
        let pause = world.rng.u64(20..480);
        world.pass(Duration::from_millis(pause)).await;
        for edge in 0..EDGES {
            // It was valid from the beginning: whatever else is wrong, it is never said not to be.
            if world.runs(edge) {
                let decision = world.decide(edge, KEY).await;
                let damaged = decision == Decision::NoRoute && world.was_damaged(edge);
                assert!(damaged || matches!(decision, Decision::Served | Decision::Undecided), "e{edge}: {decision:?}");
            }
        }
    }
    world.settle().await;
    for edge in 0..EDGES {
        assert_eq!(world.decide(edge, KEY).await, Decision::Served, "e{edge}");
    }
    (world.trace(), world.check_memory())
}

async fn happen(world: &mut World) {
    let node = world.rng.usize(..NODES);
    let edge = world.rng.usize(..EDGES);
    let place = node_name(node);
    let name = world.edges[edge].name.clone();
    match world.rng.u32(..100) {
        0..34 => {
            let body = agreed(world);
            world.agree(body);
        }
        34..58 => {
            let behind = world.rng.u64(..4);
            world.apply(node, behind);
        }
        58..66 => world.network.cut(&place, &name),
        66..74 => world.network.heal(&place, &name),
        74..78 => world.nodes[node].kill().await,
        78..84 => world.nodes[node].revive(),
        84..88 => {
            let in_order = world.rng.bool();
            world.end(edge, in_order).await;
        }
        88..93 => world.start(edge),
        93..96 => {
            // From a phone's connection to that of a machine which is swapping.
            let rate = world.rng.u64(500..200_000);
            world.network.rate(&name, Some(rate));
        }
        96..98 => world.network.rate(&name, None),
        _ if world.runs(edge) => world.corrupt(edge).await,
        _ => {}
    }
}

fn agreed(world: &mut World) -> command::Body {
    let name = format!("n{}", world.rng.u32(..12));
    let running = world.newest.rollouts().running().cloned();
    match (world.rng.u32(..14), running) {
        (0..4, _) => {
            let size = world.rng.usize(..3_000);
            put(&name, size, true)
        }
        // More than one message's worth.
        (4, _) => {
            let upserts = (0..8).map(|part| preset(&format!("{name}-{part}"), 12_000)).collect();
            command::Body::Change(Change { upserts, immediate: true, ..Change::default() })
        }
        (5..7, _) => command::Body::Change(Change { removes: vec![id(Kind::Preset, &name)], immediate: true, ..Change::default() }),
        (7..9, Some(rollout)) => {
            let to = [RolloutStage::Canary, RolloutStage::Tenth, RolloutStage::Done][world.rng.usize(..3)];
            let cohort = world.edges.iter().filter(|_| world.rng.bool()).map(|slot| slot.name.clone()).collect();
            let revision = rollout.revision;
            let from = rollout.stage;
            command::Body::AdvanceRollout(AdvanceRollout { revision, from, to: to.into(), cohort, ..AdvanceRollout::default() })
        }
        (7..9, None) => put(&name, 4_000, false),
        (9..12, _) => {
            let text = format!("{name}-{}", world.log.len());
            command::Body::CreateKey(CreateKey { key: Some(key_of(&name, &text, "")), ..CreateKey::default() })
        }
        (_, _) => command::Body::RevokeKeys(RevokeKeys { public_ids: vec![name], kill_streams: world.rng.bool() }),
    }
}

/// More changes than a node remembers one by one, so that edges which are behind need everything anew.
fn flood(world: &mut World) {
    for round in 0..21_usize {
        let upserts = (0..1_000).map(|number| preset(&format!("flood-{number}"), round)).collect();
        world.agree(command::Body::Change(Change { upserts, immediate: true, ..Change::default() }));
    }
}

fn put(name: &str, size: usize, immediate: bool) -> command::Body {
    command::Body::Change(Change { upserts: vec![preset(name, size)], immediate, ..Change::default() })
}

fn preset(name: &str, size: usize) -> Resource {
    Resource { id: Some(id(Kind::Preset, name)), body: vec![b'x'; size].into(), revision: 0 }
}

#[test]
fn an_edge_holds_what_was_agreed_at_its_revision_and_never_goes_back() {
    seeds::run(50, |seed| async move {
        run_with_faults(seed, false).await;
    });
}

#[test]
fn also_when_nodes_forget_what_changed() {
    seeds::run(3, |seed| async move {
        run_with_faults(seed, true).await;
    });
}

/// The replay line is worth something only if the replay is the same.
#[test]
fn a_seed_is_the_same_run_every_time() {
    for seed in 0..5 {
        let first = seeds::once(seed, |seed| run_with_faults(seed, false)).0;
        let second = seeds::once(seed, |seed| run_with_faults(seed, false)).0;
        assert!(first.len() > 10, "{}", first.len());
        assert_eq!(first, second, "seed {seed}");
    }
}

//! An edge in ap that is configured with its own control node alone, and learns of those in us and eu.

use std::time::Duration;

use tidegate_edge::simulation::Decision;
use tidegate_proto::v1::{CreateKey, RevokeKeys, command};
use tidegate_testkit::KEY;
use tidegate_testkit::control::key_of;

use super::seeds;
use super::world::{World, node_name};

const AP: usize = 0;
const US: usize = 1;
const EU: usize = 2;
const EDGE: usize = 0;

async fn mesh(seed: u64) -> World {
    let mut world = World::new(seed, 3, 1);
    world.edges[EDGE].nodes.truncate(1);
    for (node, round_trip) in [(AP, 1), (US, 150), (EU, 230)] {
        world.network.distance(&world.edges[EDGE].name, &node_name(node), Duration::from_millis(round_trip));
        world.nodes[node].advertise(&[AP, US, EU].map(node_name));
    }
    world.start(EDGE);
    let seconds = world.rng.u64(20..30);
    pass(&mut world, seconds, &[AP, US, EU]).await;
    assert_eq!(followed(&world), [AP]);
    world
}

/// Lets time pass in which only these nodes hear the leader.
async fn pass(world: &mut World, seconds: u64, current: &[usize]) {
    for _ in 0..seconds * 2 {
        for node in current {
            world.apply(*node, 0);
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

fn followed(world: &World) -> Vec<usize> {
    (0..world.nodes.len()).filter(|node| !world.nodes[*node].followers().all().is_empty()).collect()
}

/// Creates a key and revokes another one, which the edge must know within 15 s.
async fn keys_arrive(world: &mut World, current: &[usize]) {
    world.agree(command::Body::CreateKey(CreateKey { key: Some(key_of("new", "text-of-new", "")), ..CreateKey::default() }));
    world.agree(command::Body::RevokeKeys(RevokeKeys { public_ids: vec!["test".to_owned()], kill_streams: false }));
    pass(world, 15, current).await;
    assert_eq!(world.decide(EDGE, "text-of-new").await, Decision::Served);
    assert_ne!(world.decide(EDGE, KEY).await, Decision::Served);
}

#[test]
fn an_edge_leaves_its_stale_node_for_the_nearest_current_one_and_returns_when_its_own_is_current() {
    seeds::run(5, |seed| async move {
        let mut world = mesh(seed).await;
        keys_arrive(&mut world, &[US, EU]).await;
        pass(&mut world, 120, &[US, EU]).await;
        assert_eq!(followed(&world), [US]);
        pass(&mut world, 10, &[AP, US, EU]).await;
        assert_eq!(followed(&world), [AP]);
    });
}

#[test]
fn an_edge_whose_node_vanishes_reaches_the_one_region_that_is_left() {
    seeds::run(5, |seed| async move {
        let mut world = mesh(seed).await;
        for node in [AP, US] {
            world.network.cut(&world.edges[EDGE].name, &node_name(node));
        }
        keys_arrive(&mut world, &[AP, US, EU]).await;
    });
}

#[test]
fn an_edge_that_restarts_without_its_node_knows_the_others() {
    seeds::once(0, |seed| async move {
        let mut world = mesh(seed).await;
        pass(&mut world, 5, &[AP, US, EU]).await;
        world.end(EDGE, true).await;
        world.nodes[AP].kill().await;
        world.start(EDGE);
        pass(&mut world, 15, &[US, EU]).await;
        assert_eq!(followed(&world), [US]);
    });
}

#[test]
fn an_edge_stays_while_no_node_is_current_and_when_all_are_again() {
    seeds::run(5, |seed| async move {
        let mut world = mesh(seed).await;
        let seconds = world.rng.u64(5..100);
        pass(&mut world, seconds, &[]).await;
        for _ in 0..20 {
            assert_eq!(followed(&world), [AP]);
            pass(&mut world, 1, &[AP, US, EU]).await;
        }
    });
}

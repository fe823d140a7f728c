//! An endpoint at half the price whose responses are all unusable: real routing, analysis and log, with the longest waits between them.

use std::collections::VecDeque;
use std::time::Duration;

use tidegate_quality::{Action, Analysis, Check, Defect, Inspected, Report, Sample};
use tidegate_routing::{AttemptEnd, AttemptOutcome, EndpointIndex, Intent, Next, Plan, PoorQuality};

use super::world::{MODEL, Shape, World, at};
use crate::seeds::each_seed;

/// The step of an edge, its report and the tick of its control node, of 250 ms each, and the way to the leader.
const TO_LEADER_MS: u64 = 800;
const TICK_MS: u64 = 250;

/// The percent of a tenant's requests that the first endpoint gives up, by what a region's node has applied.
fn gives_up(world: &World, region: usize, tenant: &str) -> u8 {
    let findings = Analysis::restore(world.node(region, 0).agreed.quality(), 0).directives().findings;
    let own = findings.iter().filter(|finding| finding.tenant.as_deref().is_none_or(|only| only == tenant));
    own.map(|finding| if finding.action() == Some(Action::Demote) { 95 } else { 50 }).max().unwrap_or(0)
}

/// The endpoint that an edge without any other trouble chooses.
fn choose(calm: &World, gives_up: u8, seed: u64) -> EndpointIndex {
    let snapshot = &calm.mesh.snapshot;
    let health = &calm.edge(0, 0).health;
    let now = at(0);
    let model = snapshot.model(MODEL).expect("the model");
    let poor = vec![PoorQuality { endpoint: snapshot.endpoints_of(model)[0], gives_up, misses_cache: false }];
    let mut plan = Plan::new(snapshot, Intent { poor, ..Intent::new(model, now + Duration::from_secs(60), seed) }).expect("a route");
    let Next::Attempt(attempt) = plan.next(snapshot, health, now) else { panic!("no attempt") };
    plan.ended(snapshot, health, &attempt, &AttemptOutcome::new(AttemptEnd::Success, Duration::from_millis(20)), now);
    attempt.endpoint
}

#[test]
fn an_unusable_endpoint_loses_its_traffic_within_100_conversations_and_other_regions_know_within_5_seconds() {
    let mut shares = Vec::new();
    let mut delays = Vec::new();
    each_seed(12, |seed| {
        let shape = Shape { regions: 3, edges: 2, first_price: 500_000, ..Shape::default() };
        let mut world = World::new(shape.clone(), seed);
        let calm = World::new(shape, seed);
        let mut rng = fastrand::Rng::with_seed(seed);
        // Half of the runs have a log that is as busy as it may be.
        if seed % 2 == 1 {
            world.flap();
        }
        let workspaces = [3, 8, 30][seed as usize % 3];
        let mut analysis = Analysis::default();
        let mut on_the_way = VecDeque::new();
        let mut sent_ms = None;
        let mut known_ms = None;
        let mut late = 0;
        // Region 1 has a conversation every other tick. Region 0 leads, and region 2 has none.
        for tick in 0..1_000 {
            world.run_until(tick * TICK_MS, |_| false);
            let now_ms = world.now_ms;
            if tick % 2 == 0 {
                let tenant = format!("workspace-{}", rng.usize(..workspaces));
                let endpoint = choose(&calm, gives_up(&world, 1, &tenant), rng.u64(..)).get() as u64;
                late += u32::from(endpoint == 0 && tick >= 200);
                let defect = (endpoint == 0 || rng.f64() < 0.01).then_some(Defect::InvalidToolCall);
                let response = Some(Inspected { check: Check::Tools, defect, cost: 0.01 });
                let sample = Sample { endpoint, tenant, is_workspace: true, conversation: rng.u32(..), response, ..Sample::default() };
                on_the_way.push_back((now_ms, sample));
            }
            let arrived = on_the_way.pop_front_if(|(at_ms, _)| *at_ms + TO_LEADER_MS <= now_ms);
            let unix_ms = world.mesh.unix_ms();
            let at_ms = arrived.as_ref().map(|(at_ms, _)| *at_ms);
            analysis.take(&Report { samples: arrived.into_iter().map(|(_, sample)| sample).collect(), ..Report::default() }, &[], unix_ms);
            analysis.tick(&[], unix_ms);
            let changes = analysis.changes(world.mesh.log.quality().map(|(key, _)| key), unix_ms);
            world.mesh.take_quality(changes);
            let is_demoted = analysis.directives().findings.iter().any(|one| one.tenant.is_none() && one.action() == Some(Action::Demote));
            sent_ms = sent_ms.or(at_ms.filter(|_| is_demoted));
            known_ms = known_ms.or((gives_up(&world, 2, "another") == 95).then_some(now_ms + TICK_MS));
        }
        // From the response that decides it to the edges of a region without such traffic.
        delays.push(known_ms.expect("it is known") - sent_ms.expect("it is demoted"));
        shares.push(f64::from(late) / 400.0);
    });
    println!("shares of conversations 101 to 500: {shares:?}; known elsewhere after ms: {delays:?}");
    assert!(shares.iter().all(|share| *share < 0.1) && delays.iter().all(|delay| *delay <= 5_000));
}

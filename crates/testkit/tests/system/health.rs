//! Tests shared health over real sockets: edges report, control nodes exchange reports and decide states, and a log connects the regions.
//!
//! The control crate simulates the same logic in virtual time. These tests add the real transport.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tidegate_admin::read::HealthRow;
use tidegate_provider_sim::{BadCall, Fault, Timing};
use tidegate_routing::RegionVerdict;
use tidegate_testkit::control::{Following, FollowingEdge, until};
use tidegate_testkit::{TestClient, Topology, chat, wait};

const CHAT: &str = "/v1/chat/completions";
const DOWN: Fault = Fault::Status { status: 500, retry_after: None };
/// Less than an edge waits for word from its control node, and than an attempt waits for its first byte.
const LEAP: Duration = Duration::from_secs(4);

/// Providers that respond at once, all for the same price.
fn topology(providers: &[&str]) -> Topology {
    providers.iter().fold(Topology::new(), |topology, slug| topology.provider(slug, |draft| draft.sim.timing = Timing::instant()))
}

/// Starts edges: which region each is in, by position, and its name.
async fn edges(regions: &[Following], placed: &[(usize, &str)]) -> Vec<FollowingEdge> {
    let mut edges = Vec::new();
    for (region, name) in placed {
        edges.push(regions[*region].ready_edge(name).await);
    }
    // A build trusts itself half for ten minutes, and a fresh control node concludes nothing for five seconds.
    regions[0].forward.pass(Duration::from_secs(601));
    for (region, _) in placed {
        let name = &regions[*region].edge_region();
        let expected = placed.iter().filter(|(of, _)| regions[*of].edge_region() == *name).count();
        until(|| (regions[*region].node.health().active_edges as usize == expected).then_some(())).await;
    }
    edges
}

/// Lets time pass in steps that edges take for a slow moment, with word from the control plane in between.
async fn pass(regions: &[Following], edges: &[FollowingEdge], mut time: Duration) {
    while !time.is_zero() {
        let step = time.min(LEAP);
        regions[0].forward.pass(step);
        time -= step;
        for edge in edges {
            until(|| (edge.metric("tidegate_state_age_seconds", &[("kind", "health")]) < 1.5).then_some(())).await;
        }
    }
}

fn row(node: &Following, endpoint: &str, region: &str) -> Option<HealthRow> {
    node.node.health().rows.into_iter().find(|row| row.endpoint == endpoint && row.region == region)
}

fn verdict(node: &Following, endpoint: &str, region: &str) -> Option<RegionVerdict> {
    row(node, endpoint, region).map(|row| row.verdict)
}

/// Seconds for which the endpoint was down, seen from this edge's region.
fn down(edge: &FollowingEdge, endpoint: &str) -> f64 {
    edge.metric("tidegate_provider_state_seconds_total", &[("endpoint", endpoint), ("state", "down")])
}

/// What the region says to this edge: 1 up, 0.5 degraded, 0 down or unknown.
fn up(edge: &FollowingEdge, endpoint: &str) -> f64 {
    edge.metric("tidegate_provider_up", &[("endpoint", endpoint)])
}

/// Whether an edge holds requests back from an endpoint.
async fn is_held(edge: &FollowingEdge, endpoint: &str, elsewhere: &str) -> bool {
    considered(edge, endpoint, elsewhere).await["gate"] != "open"
}

/// How an edge sees an endpoint when it chooses, asked by a request that does not go there.
async fn considered(edge: &FollowingEdge, endpoint: &str, elsewhere: &str) -> Value {
    considered_for(chat("m", "hello"), edge, endpoint, elsewhere).await
}

async fn considered_for(mut request: Value, edge: &FollowingEdge, endpoint: &str, elsewhere: &str) -> Value {
    request["provider"] = json!({ "order": [elsewhere] });
    let response = edge.post(CHAT, &request).await;
    assert_eq!(response.status, 200, "{}", response.text());
    let id = response.json()["id"].as_str().expect("an id").to_owned();
    let operations = TestClient::new(edge.edge.bound().operations.expect("the operations port is on"));
    let explained = loop {
        let explained = operations.get(&format!("/explain/{id}")).await;
        if explained.status == 200 {
            break explained.json();
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
    };
    let considered = explained["decision"]["choices"][0]["considered"].as_array().cloned().unwrap_or_default();
    let found: Option<&Value> = considered.iter().find(|one| one["endpoint"] == endpoint);
    found.cloned().unwrap_or_else(|| panic!("{endpoint} is not among {considered:?}"))
}

/// Clients that never stop, and how their requests ended.
struct SteadyLoad {
    stop: Arc<AtomicBool>,
    served: Arc<AtomicU64>,
    failed: Arc<AtomicU64>,
    clients: tokio::task::JoinSet<()>,
}

impl SteadyLoad {
    fn at(edges: &[FollowingEdge]) -> Self {
        let mut steady =
            Self { stop: Arc::default(), served: Arc::default(), failed: Arc::default(), clients: tokio::task::JoinSet::new() };
        for edge in edges {
            let client = edge.client();
            let stop = Arc::clone(&steady.stop);
            let served = Arc::clone(&steady.served);
            let failed = Arc::clone(&steady.failed);
            steady.clients.spawn(async move {
                while !stop.load(Ordering::Relaxed) {
                    let ended = if client.post(CHAT, &chat("m", "hello")).await.status == 200 { &served } else { &failed };
                    ended.fetch_add(1, Ordering::Relaxed);
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            });
        }
        steady
    }

    fn served(&self) -> u64 {
        self.served.load(Ordering::Relaxed)
    }

    async fn until_served(&self, more: u64) {
        let enough = self.served() + more;
        until(|| (self.served() >= enough).then_some(())).await;
    }

    /// Served and failed in all.
    async fn end(self) -> (u64, u64) {
        self.stop.store(true, Ordering::Relaxed);
        self.clients.join_all().await;
        (self.served.load(Ordering::Relaxed), self.failed.load(Ordering::Relaxed))
    }
}

async fn end(edges: Vec<FollowingEdge>) {
    for edge in edges {
        edge.edge.shutdown().await;
    }
}

/// A provider that fails hard: breakers open after five failures at each edge, and then nobody sends there. Its region knows all the same,
/// over two control nodes; the other region hears of it; and it comes back by a probe and a ramp.
#[tokio::test(flavor = "multi_thread")]
async fn a_fault_in_one_region_is_known_everywhere_and_its_end_is_proven_gently() {
    let regions = Topology::in_regions(&["eu", "us", "eu"], || topology(&["near", "spare"]));
    let mut edges = edges(&regions, &[(0, "e1"), (0, "e2"), (2, "e3"), (2, "e4"), (1, "u1")]).await;
    let elsewhere = edges.split_off(4);
    let near = |request: fn(&Following) -> u64| [&regions[0], &regions[2]].map(request).iter().sum::<u64>();
    let hits = || near(|following| following.sim("near").stats().requests);
    let steady = SteadyLoad::at(&edges);
    steady.until_served(400).await;
    assert_eq!(verdict(&regions[0], "near/m", "eu"), Some(RegionVerdict::Healthy));
    assert!(!is_held(&elsewhere[0], "near/m", "spare").await);

    let began = Instant::now();
    regions[0].sim("near").set_fault(Some(DOWN));
    regions[2].sim("near").set_fault(Some(DOWN));
    for node in [&regions[0], &regions[2]] {
        until(|| (verdict(node, "near/m", "eu") == Some(RegionVerdict::Ejected)).then_some(())).await;
    }
    println!("ejected at both nodes of the region after {:?}", began.elapsed());
    while !is_held(&elsewhere[0], "near/m", "spare").await {
        assert!(began.elapsed() < Duration::from_secs(20), "the other region does not hear of it: {:?}", row(&regions[1], "near/m", "eu"));
    }
    println!("avoided in the other region after {:?}", began.elapsed());
    assert_eq!(verdict(&regions[1], "near/m", "us").unwrap_or_default(), RegionVerdict::Healthy, "a guess, and no state of its own");

    // Until a probe is served, hardly anything goes there.
    regions[0].sim("near").set_fault(None);
    regions[2].sim("near").set_fault(None);
    let before = hits();
    let served = steady.served();
    let mut waited = Duration::ZERO;
    while verdict(&regions[0], "near/m", "eu") != Some(RegionVerdict::Healthy) {
        assert!(waited < Duration::from_secs(60), "{:?}", row(&regions[0], "near/m", "eu"));
        // Once one of them has taken it back the others only have to hear of it, which takes no time that leaps; and what is decided is
        // said within a second of real time, in which the ramp must not go by.
        let is_out = [&regions[0], &regions[2]].iter().all(|node| verdict(node, "near/m", "eu") == Some(RegionVerdict::Ejected));
        if is_out {
            pass(&regions, &edges, Duration::from_secs(1)).await;
            waited += Duration::from_secs(1);
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    for edge in &edges {
        let is_used =
            || edge.metric("tidegate_edge_model_endpoints", &[("state", "out")]) + edge.metric("tidegate_edge_breaker_state", &[]) == 0.0;
        until(|| is_used().then_some(())).await;
    }
    let probes = hits() - before;
    let served = steady.served() - served;
    println!("taken back after {probes} requests to it of {served}");
    // Most would go there if it were not out; those of the moment at which it is taken back are among these.
    assert!(probes >= 1 && probes * 4 < served, "{probes} of {served} requests went to it before it was back");

    // A tenth of its weight at first; all of it after half a minute.
    for edge in &edges {
        let ramp = considered(edge, "near/m", "spare").await["ramp"].as_f64();
        assert!(ramp.is_some_and(|ramp| ramp < 0.5), "a ramp of {ramp:?}");
    }
    pass(&regions, &edges, Duration::from_secs(36)).await;
    for edge in &edges {
        assert_eq!(considered(edge, "near/m", "spare").await["ramp"], 1.0);
    }
    let back = hits();
    until(|| (hits() >= back + 50).then_some(())).await;
    let (served, failed) = steady.end().await;
    assert_eq!(failed, 0, "of {served} requests");
    end(edges).await;
    end(elsewhere).await;
}

/// Half of a region's edges follow a node of the other region: they count in their own, and hear what it says.
#[tokio::test(flavor = "multi_thread")]
async fn edges_that_follow_another_regions_node_count_in_their_own() {
    let mut regions = Topology::in_regions(&["eu", "us"], || topology(&["near", "spare"]));
    let near = regions[0].link.endpoints.clone();
    let far = regions[1].link.endpoints.clone();
    let mut all = Vec::new();
    for (name, follows) in [("u1", &far), ("u2", &far), ("guest-1", &near), ("guest-2", &near)] {
        regions[1].link.endpoints.clone_from(follows);
        let edge = regions[1].edge(name).await;
        edge.until_ready().await;
        all.push(edge);
    }
    let home = regions[0].ready_edge("e1").await;
    regions[0].forward.pass(Duration::from_secs(601));
    until(|| (regions[1].node.health().active_edges == 4).then_some(())).await;
    until(|| (regions[0].node.health().active_edges == 1).then_some(())).await;
    let steady = SteadyLoad::at(&all);
    steady.until_served(400).await;
    regions[1].sim("near").set_fault(Some(DOWN));
    let began = Instant::now();
    until(|| (verdict(&regions[1], "near/m", "us") == Some(RegionVerdict::Ejected)).then_some(())).await;
    for edge in &all {
        until(|| (up(edge, "near/m") == 0.0).then_some(())).await;
    }
    println!("known to all edges of the region, wherever they are connected, after {:?}", began.elapsed());
    assert_eq!(verdict(&regions[0], "near/m", "eu").unwrap_or_default(), RegionVerdict::Healthy, "nobody of this region said anything");
    assert_eq!(down(&home, "near/m"), 0.0);
    regions[1].sim("near").set_fault(None);
    let mut waited = Duration::ZERO;
    while verdict(&regions[1], "near/m", "us") != Some(RegionVerdict::Healthy) {
        assert!(waited < Duration::from_secs(60), "{:?}", row(&regions[1], "near/m", "us"));
        if verdict(&regions[1], "near/m", "us") == Some(RegionVerdict::Ejected) {
            pass(&regions, &all, Duration::from_secs(1)).await;
            waited += Duration::from_secs(1);
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    for edge in &all {
        until(|| (up(edge, "near/m") == 1.0).then_some(())).await;
    }
    assert_eq!(steady.end().await.1, 0);
    end(all).await;
    end(vec![home]).await;
}

/// An edge that reaches no provider while its neighbours do: it is not believed, it leaves, and nothing is out for anybody else.
#[tokio::test(flavor = "multi_thread")]
async fn a_sick_edge_says_so_and_leaves() {
    let providers = ["a", "b", "c", "d"];
    let regions = Topology::in_regions(&["eu", "eu"], || topology(&providers));
    let mut edges = edges(&regions, &[(0, "e1"), (0, "e2"), (0, "e3"), (0, "e4"), (1, "sick")]).await;
    let sick = edges.split_off(4);
    let steady = SteadyLoad::at(&edges);
    steady.until_served(400).await;
    providers.iter().for_each(|slug| regions[1].sim(slug).set_fault(Some(Fault::Refuse)));
    let began = Instant::now();
    let unlucky = SteadyLoad::at(&sick);
    until(|| (regions[0].node.health().suspect_edges == 1).then_some(())).await;
    let mut waited = Duration::ZERO;
    while sick[0].edge.readiness().is_ok() {
        assert!(waited < Duration::from_secs(60), "it does not leave");
        pass(&regions, &edges, Duration::from_secs(2)).await;
        steady.until_served(20).await;
        waited += Duration::from_secs(2);
        for slug in providers {
            let seen = || verdict(&regions[0], &format!("{slug}/m"), "eu");
            assert_ne!(seen(), Some(RegionVerdict::Ejected), "{slug} works for everybody else");
            // The sick edge's streak of failures shows until another edge reports a success.
            until(|| (seen() == Some(RegionVerdict::Healthy)).then_some(())).await;
        }
    }
    let why = sick[0].edge.readiness().expect_err("it left");
    assert!(format!("{why:?}").contains("network"), "{why:?}");
    assert!(waited + began.elapsed() >= Duration::from_secs(20), "it left after {waited:?}");
    assert!(edges.iter().all(|edge| edge.edge.readiness().is_ok()));
    assert_eq!(steady.end().await.1, 0);
    unlucky.end().await;
    end(edges).await;
    end(sick).await;
}

/// A region that reaches no provider at all ejects them there and nowhere else, and nobody takes its word for it.
#[tokio::test(flavor = "multi_thread")]
async fn a_region_whose_egress_is_broken_ejects_nobody_elsewhere() {
    let providers = ["a", "b", "c"];
    let regions = Topology::in_regions(&["eu", "us"], || topology(&providers));
    let mut edges = edges(&regions, &[(0, "e1"), (0, "e2"), (0, "e3"), (0, "e4"), (1, "u1"), (1, "u2")]).await;
    let elsewhere = edges.split_off(4);
    let there = SteadyLoad::at(&edges);
    let here = SteadyLoad::at(&elsewhere);
    there.until_served(400).await;
    here.until_served(100).await;
    providers.iter().for_each(|slug| regions[0].sim(slug).set_fault(Some(Fault::Refuse)));
    for slug in providers {
        let endpoint = format!("{slug}/m");
        until(|| (verdict(&regions[0], &endpoint, "eu") == Some(RegionVerdict::Ejected)).then_some(())).await;
        // The other region has heard it.
        until(|| (verdict(&regions[1], &endpoint, "eu") == Some(RegionVerdict::Ejected)).then_some(())).await;
    }
    here.until_served(200).await;
    for slug in providers {
        let endpoint = format!("{slug}/m");
        assert_eq!(verdict(&regions[1], &endpoint, "us"), Some(RegionVerdict::Healthy));
        let other = if slug == "a" { "b" } else { "a" };
        for edge in &elsewhere {
            assert_eq!(up(edge, &endpoint), 1.0, "{slug}");
            assert!(!is_held(edge, &endpoint, other).await, "{slug}");
        }
    }
    assert!(edges.iter().all(|edge| edge.edge.readiness().is_ok()), "all alike: nobody leaves");
    assert_eq!(here.end().await.1, 0);
    assert!(there.end().await.1 > 0, "callers there notice, of course");
    end(edges).await;
    end(elsewhere).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_retry_after_a_timeout_avoids_the_silent_endpoint_at_another_edge() {
    let regions = Topology::in_regions(&["eu"], || topology(&["stuck", "spare"]));
    let edges = edges(&regions, &[(0, "e1"), (0, "e2")]).await;
    regions[0].sim("stuck").set_fault(Some(Fault::Hang));
    let mut request = chat("m", "hello");
    request["provider"] = json!({ "order": ["stuck"] });
    assert!(tokio::time::timeout(Duration::from_secs(3), edges[0].post(CHAT, &request)).await.is_err());
    // This asks with a request of the same conversation and length, which counts as the same.
    let is_known = async { while considered_for(request.clone(), &edges[1], "stuck/m", "spare").await["gate"] != "timed_out" {} };
    tokio::time::timeout(Duration::from_secs(20), is_known).await.expect("the other edge hears of it");
    let retry = tokio::time::timeout(Duration::from_secs(10), edges[1].post(CHAT, &request)).await.expect("a response");
    assert_eq!((retry.status, regions[0].sim("stuck").stats().requests), (200, 1));
    end(edges).await;
}

#[tokio::test]
async fn unusable_responses_in_one_region_move_the_traffic_of_another() {
    let regions = Topology::in_regions(&["us", "eu"], || topology(&["broken", "spare"]));
    let edges = edges(&regions, &[(0, "u1"), (1, "e1")]).await;
    regions.iter().for_each(|region| region.sim("broken").set_fault(Some(Fault::BadCalls(BadCall::InvalidJson))));
    let calling = |number: u32| {
        let mut request = chat("m", &format!("Conversation {number}"));
        request["tools"] = json!([{ "type": "function", "function": { "name": "tide", "parameters": { "type": "object" } } }]);
        request["tool_choice"] = json!("required");
        request
    };
    let demoted = [("endpoint", "broken/m"), ("action", "demote")];
    // After the leap of the clock, the edge drops its samples until it hears of the leader again.
    let mut numbers = 0..;
    wait::until("the other region to know", async || {
        edges[1].post(CHAT, &calling(numbers.next().unwrap())).await;
        edges[0].metric("tidegate_provider_quality_findings", &demoted) > 0.0
    })
    .await;
    for number in numbers.take(100) {
        edges[0].post(CHAT, &calling(number)).await;
    }
    let hits = [&regions[0], &regions[1]].map(|region| region.sim("broken").stats().requests);
    assert!(hits[0] < 15, "{hits:?}");
    assert_eq!(regions[1].node.health().quality.findings[0].endpoint, "broken/m");
}

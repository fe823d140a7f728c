//! Tests global limits over real sockets: 2 regions with a Redis each, 4 edges, and a control node behind connections that a test can cut.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tidegate_edge::config::{ControlEndpoint, Rules, StoreConfig};
use tidegate_proto::Kind;
use tidegate_testkit::control::{Body, Following, FollowingEdge, until};
use tidegate_testkit::raw::RawUpstream;
use tidegate_testkit::wait::found;
use tidegate_testkit::{Redis, TestClient, Topology, chat};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

const CHAT: &str = "/v1/chat/completions";
const MEMBER: &str = "sk-member-of-acme";

/// The way of a region to the control node.
struct ControlRoute {
    address: SocketAddr,
    open: watch::Sender<bool>,
    _carrying: JoinSet<()>,
}

impl ControlRoute {
    async fn to(target: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("it is bound");
        let (open, state) = watch::channel(true);
        let mut carrying = JoinSet::new();
        carrying.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((mut near, _)) = listener.accept().await {
                let target = target.clone();
                let mut state = state.clone();
                connections.spawn(async move {
                    if !*state.borrow_and_update() {
                        return;
                    }
                    let Ok(mut far) = TcpStream::connect(target).await else { return };
                    // Losing a half-copied connection is what a cut is.
                    tokio::select! {
                        _ = tokio::io::copy_bidirectional(&mut near, &mut far) => {}
                        _ = state.wait_for(|open| !open) => {}
                    }
                });
            }
        });
        Self { address, open, _carrying: carrying }
    }

    fn cut(&self) {
        self.open.send_replace(false);
    }

    fn heal(&self) {
        self.open.send_replace(true);
    }
}

/// Two regions.
struct World {
    following: Following,
    edges: Vec<(&'static str, FollowingEdge)>,
    ways: [ControlRoute; 2],
    redis: [Redis; 2],
}

const REGIONS: [&str; 2] = ["eu", "us"];

impl World {
    /// Two regions of `each` edges, in which keys of `acme` share what this body says.
    async fn new(each: usize, acme: Body, price: &str) -> Self {
        Self::with(each, acme, price, Topology::new()).await
    }

    async fn with(each: usize, acme: Body, price: &str, topology: Topology) -> Self {
        let mut following = topology.provider("a", |_| {}).under_control();
        let node = &following.node;
        node.put(&[(Kind::Endpoint, "a/m", Body { price: Some(price.to_owned()), ..Body::default() })]);
        node.put(&[(Kind::Defaults, "mesh", Body { quota_regions: REGIONS.map(str::to_owned).to_vec(), ..Body::default() })]);
        node.put(&[(Kind::Organisation, "acme", acme)]);
        node.create_member("member", MEMBER, "acme");
        let redis = [Redis::durable(), Redis::durable()];
        let ways = [ControlRoute::to(node.address()).await, ControlRoute::to(node.address()).await];
        let mut edges = Vec::new();
        for (index, region) in REGIONS.into_iter().enumerate() {
            following.edge_config.region = region.to_owned();
            following.edge_config.quota.store = redis[index].store();
            following.link.endpoints = vec![ControlEndpoint { address: ways[index].address.to_string(), region: None }];
            for number in 0..each {
                edges.push((region, following.ready_edge(&format!("{region}-{number}")).await));
            }
        }
        Self { following, edges, ways, redis }
    }

    /// An edge of a region.
    fn edge(&self, region: &str) -> &FollowingEdge {
        self.edges.iter().find(|(of, _)| *of == region).map(|(_, edge)| edge).expect("a region of this world")
    }

    fn clients(&self) -> Vec<(usize, TestClient)> {
        let index = |region: &str| REGIONS.iter().position(|one| *one == region).expect("a region of this world");
        self.edges.iter().map(|(region, edge)| (index(region), edge.client().with_key(MEMBER))).collect()
    }

    /// What an edge shows of the first shared limit.
    async fn shown(&self, region: &str) -> Value {
        let edge = &self.edge(region).edge;
        let operations = TestClient::new(edge.bound().operations.expect("the operations port is on"));
        operations.get("/quota/shares?key=member").await.json()
    }

    /// Sends requests to a region until one gets a 503. Returns its `error.metadata`, and what the edge's status says of failing requests.
    async fn unavailable(&self, region: &str) -> (Value, String) {
        let edge = self.edge(region);
        let client = edge.client().with_key(MEMBER);
        let mut request = chat("m", "hi");
        request["max_tokens"] = json!(8);
        let rejected = found(async || Some(client.post(CHAT, &request).await).filter(|response| response.status == 503)).await;
        let operations = TestClient::new(edge.edge.bound().operations.expect("the operations port is on"));
        (rejected.json()["error"]["metadata"].take(), operations.get("/status").await.json()["failing"].to_string())
    }

    async fn shutdown(self) {
        for (_, edge) in self.edges {
            edge.edge.shutdown().await;
        }
        self.following.node.kill().await;
    }
}

/// Requests let in, by region, counted as they complete.
#[derive(Default)]
struct Admitted {
    by_region: [AtomicU64; 2],
    rejected: AtomicU64,
}

impl Admitted {
    fn now(&self) -> [u64; 2] {
        [self.by_region[0].load(Ordering::SeqCst), self.by_region[1].load(Ordering::SeqCst)]
    }
}

/// A moment of the run.
#[derive(Clone, Copy)]
struct Sample {
    at: Duration,
    admitted: [u64; 2],
}

/// Both regions are busy, so the one that is cut off holds its equal part already.
#[tokio::test(flavor = "multi_thread")]
async fn two_regions_under_overload_share_the_limit_and_one_that_is_cut_off_keeps_half() {
    const PER_MINUTE: u64 = 1_200;
    let world = World::new(2, Body { global_requests_per_minute: Some(PER_MINUTE), ..Body::default() }, "1").await;
    let admitted = Arc::new(Admitted::default());
    let stop = Arc::new(AtomicBool::new(false));
    let began = Instant::now();
    let mut clients = JoinSet::new();
    for (region, client) in world.clients() {
        for _ in 0..4 {
            let client = client.clone();
            let admitted = Arc::clone(&admitted);
            let stop = Arc::clone(&stop);
            // Each asks for more than the whole limit allows.
            clients.spawn(async move {
                while !stop.load(Ordering::SeqCst) {
                    match client.post(CHAT, &chat("m", "hello")).await.status {
                        200 => admitted.by_region[region].fetch_add(1, Ordering::SeqCst),
                        429 => admitted.rejected.fetch_add(1, Ordering::SeqCst),
                        other => panic!("status {other}"),
                    };
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
            });
        }
    }
    let mut samples = vec![Sample { at: Duration::ZERO, admitted: [0, 0] }];
    let run_for = async |seconds: u64, samples: &mut Vec<Sample>| {
        let until = Instant::now() + Duration::from_secs(seconds);
        while Instant::now() < until {
            tokio::time::sleep(Duration::from_millis(100)).await;
            samples.push(Sample { at: began.elapsed(), admitted: admitted.now() });
        }
        samples.len() - 1
    };
    // The bursts are used up, and both regions have their shares.
    let settled = run_for(12, &mut samples).await;
    let both = run_for(8, &mut samples).await;
    world.ways[1].cut();
    let leased = run_for(15, &mut samples).await;
    let cut = run_for(8, &mut samples).await;
    let shown = world.shown("us").await;
    world.ways[1].heal();
    let healed = run_for(9, &mut samples).await;
    stop.store(true, Ordering::SeqCst);
    clients.join_all().await;
    let rate = |from: usize, to: usize, region: usize| {
        let a = samples[from];
        let b = samples[to];
        (b.admitted[region] - a.admitted[region]) as f64 * 60.0 / (b.at - a.at).as_secs_f64()
    };
    for (name, from, to) in [
        ("start", 0, settled),
        ("both", settled, both),
        ("cut, leased", both, leased),
        ("cut, equal part", leased, cut),
        ("healed", cut, healed),
    ] {
        println!("{name}: {:.0} + {:.0} of {PER_MINUTE} per minute", rate(from, to, 0), rate(from, to, 1));
    }
    println!("refused {}; shown of the region that is cut off: {}", admitted.rejected.load(Ordering::SeqCst), shown["limits"]);
    // Every window while both are connected: the rate, ten seconds' worth at once, and what completed a sample later than it was let in.
    let burst = PER_MINUTE / 6 + 8;
    let mut tightest = f64::MAX;
    for (index, a) in samples[..both].iter().enumerate() {
        for b in &samples[index + 1..=both] {
            let count = (b.admitted.iter().sum::<u64>() - a.admitted.iter().sum::<u64>()) as f64;
            let bound = PER_MINUTE as f64 * (b.at - a.at).as_secs_f64() / 60.0 + burst as f64;
            tightest = tightest.min(bound - count);
            assert!(count <= bound, "{count} let in between {:?} and {:?}, at most {bound:.0}", a.at, b.at);
        }
    }
    println!("the tightest window had room for {tightest:.0} more");
    assert!(rate(settled, both, 0) + rate(settled, both, 1) > 0.8 * PER_MINUTE as f64, "the limit is there to be used");
    assert!(rate(settled, both, 0) > 0.2 * PER_MINUTE as f64 && rate(settled, both, 1) > 0.2 * PER_MINUTE as f64, "by both");
    assert!((0.4..0.6).contains(&(rate(leased, cut, 1) / PER_MINUTE as f64)), "a region that is cut off keeps an equal part");
    let gained_burst = (burst / 2) as f64 * 60.0 / (samples[cut].at - samples[leased].at).as_secs_f64();
    assert!(rate(leased, cut, 0) < 1.1 * PER_MINUTE as f64 + gained_burst, "which is all the excess");
    assert_eq!((&shown["limits"][0]["floor"], &shown["limits"][0]["home_away"]), (&json!(PER_MINUTE / 2), &json!(true)));
    world.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_thousand_requests_at_once_in_two_regions_spend_no_more_than_the_credits_they_share() {
    // $0.01 a token: a request holds at most $0.33 and the budget covers about ten.
    const BUDGET: f64 = 3.3;
    let world = World::new(2, Body { global_spend_total: Some(BUDGET), is_prepaid: true, ..Body::default() }, "10000").await;
    let clients = world.clients();
    let mut asking = JoinSet::new();
    for number in 0..1_000 {
        let (region, client) = clients[number % clients.len()].clone();
        let mut request = chat("m", "hi");
        request["max_tokens"] = json!(16);
        asking.spawn(async move {
            let response = client.post(CHAT, &request).await;
            (region, response.status, response.json()["usage"]["cost"].as_f64().unwrap_or(0.0))
        });
    }
    let mut spent = [0.0; 2];
    let mut served = 0;
    let mut statuses = std::collections::BTreeMap::new();
    for (region, status, cost) in asking.join_all().await {
        *statuses.entry(status).or_insert(0) += 1;
        spent[region] += cost;
        served += u32::from(status == 200);
    }
    println!("{served} of 1000 served for ${:.2} + ${:.2} of ${BUDGET}; statuses {statuses:?}", spent[0], spent[1]);
    // On a busy machine all of them may have waited long enough before the first grant came: then it is there for the next ones.
    let deadline = Instant::now() + Duration::from_secs(60);
    for (region, client) in clients.iter().cycle() {
        if served >= 5 || Instant::now() >= deadline {
            break;
        }
        let response = client.post(CHAT, &chat("m", "hi")).await;
        spent[*region] += response.json()["usage"]["cost"].as_f64().unwrap_or(0.0);
        served += u32::from(response.status == 200);
    }
    assert!(spent.iter().sum::<f64>() <= BUDGET + 1e-9, "{spent:?}");
    assert!(served >= 5, "the budget is there to be used: {statuses:?}");
    // What an overloaded machine makes of providers is not the point.
    assert!(statuses.keys().all(|status| [200, 402, 429, 502, 503, 504].contains(status)), "{statuses:?}");
    world.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_leader_a_region_spends_all_of_the_rest_and_no_more() {
    const BUDGET: f64 = 20.0;
    let mut world = World::new(1, Body { global_spend_total: Some(BUDGET), ..Body::default() }, "10000").await;
    let client = world.clients().remove(0).1;
    let mut request = chat("m", "hi");
    request["max_tokens"] = json!(8);
    let first = client.post(CHAT, &request).await;
    assert_eq!(first.status, 200, "{}", first.text());
    let mut spent = first.json()["usage"]["cost"].as_f64().expect("a cost");
    world.following.node.kill().await;
    let mut last = 0.0;
    loop {
        let response = client.post(CHAT, &request).await;
        if response.status == 402 {
            break;
        }
        assert_eq!(response.status, 200, "{}", response.text());
        last = response.json()["usage"]["cost"].as_f64().expect("a cost");
        spent += last;
        assert!(spent < BUDGET + last, "${spent:.2} of ${BUDGET}");
    }
    assert!(spent > BUDGET - last, "${spent:.2} of ${BUDGET}");
    // Its Redis knew of that. Without it as well, the region has its part of the allowance.
    world.redis[0].kill();
    let mut again = 0.0;
    let mut rejected = 0;
    while rejected < 40 {
        let response = client.post(CHAT, &request).await;
        match response.status {
            200 => again += response.json()["usage"]["cost"].as_f64().expect("a cost"),
            402 | 503 => rejected += 1,
            other => panic!("status {other}: {}", response.text()),
        }
        assert!(again <= BUDGET / 40.0 + 1e-9, "${again:.2}");
    }
    println!("without Redis as well ${again:.2} more were spent");
    assert!(again > 0.0);
    world.shutdown().await;
}

/// Regions that share credits. The first has served a request, and is then cut off from the control plane.
async fn cut_off_with_credits(credits: f64) -> World {
    let world = World::new(1, Body { global_spend_total: Some(credits), is_prepaid: true, ..Body::default() }, "10000").await;
    let client = world.clients().remove(0).1;
    let mut request = chat("m", "hi");
    request["max_tokens"] = json!(8);
    found(async || (client.post(CHAT, &request).await.status == 200).then_some(())).await;
    world.ways[0].cut();
    world
}

#[tokio::test(flavor = "multi_thread")]
async fn a_region_that_gets_no_share_blames_the_leader_and_redis_only_when_that_fails() {
    let mut world = cut_off_with_credits(5.0).await;
    let (error, failing) = world.unavailable("eu").await;
    assert!(failing.contains("Raft leader") && !failing.contains("Redis"), "{failing}");
    assert_eq!((&error["reason"], &error["limit_source"]), (&json!("share_unavailable"), &json!("openrouter_credits")));

    world.redis[0].kill();
    let (error, failing) =
        found(async || Some(world.unavailable("eu").await).filter(|(error, _)| error["reason"] != "share_unavailable")).await;
    assert!(failing.contains("Redis is unavailable"), "{failing}");
    assert_eq!((&error["reason"], &error["limit_source"]), (&json!("store_unavailable"), &json!("quota_store")));
    world.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn credits_that_wait_for_the_usage_totals_do_not_blame_a_redis_that_responds() {
    let world = cut_off_with_credits(100_000.0).await;
    world.redis[0].wipe();
    // The edge remembers the first rejection, and decides the second without Redis.
    for _ in 0..2 {
        let (error, failing) = world.unavailable("eu").await;
        assert!(failing.contains("usage totals") && !failing.contains("Redis"), "{failing}");
        assert_eq!((&error["reason"], &error["limit_source"]), (&json!("spend_unknown"), &json!("openrouter_credits")));
    }
    world.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_their_redis_all_edges_together_spend_a_twentieth_of_a_shared_budget_and_say_so() {
    const BUDGET: f64 = 200.0;
    let mut world = World::new(2, Body { global_spend_total: Some(BUDGET), ..Body::default() }, "10000").await;
    let mut request = chat("m", "hi");
    request["max_tokens"] = json!(8);
    for (region, client) in world.clients() {
        assert_eq!(client.post(CHAT, &request).await.status, 200, "{}", REGIONS[region]);
    }
    for region in REGIONS {
        // The control plane tells each edge of the other one.
        while world.shown(region).await["edges"] != 2 {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
    world.redis.iter_mut().for_each(Redis::kill);
    let mut spent = 0.0;
    let mut dearest = 0.0_f64;
    for (_, client) in world.clients() {
        let rejected = loop {
            let response = client.post(CHAT, &request).await;
            if response.status != 200 {
                break response;
            }
            let cost = response.json()["usage"]["cost"].as_f64().expect("a cost");
            spent += cost;
            dearest = dearest.max(cost);
            assert!(spent < BUDGET, "nothing ends it");
        };
        assert_eq!(rejected.status, 503, "{}", rejected.text());
        assert_eq!(rejected.json()["error"]["metadata"]["reason"], "local_part_exhausted", "{}", rejected.text());
        assert_eq!(rejected.header("retry-after"), "2", "the store may know of enough");
    }
    println!("without Redis ${spent:.2} of a budget of ${BUDGET} were spent by four edges");
    // Each edge may have had a little less left than a request holds.
    assert!(spent <= BUDGET / 20.0 + 1e-9 && spent > BUDGET / 20.0 - 8.0 * dearest, "${spent:.2}, ${dearest:.2} at most for one");
    world.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_time_its_redis_is_away_a_region_spends_its_part_of_a_twentieth_beyond_a_shared_budget() {
    const BUDGET: f64 = 40.0;
    // Half of a twentieth, as two regions share the budget.
    const PART: f64 = BUDGET / 40.0;
    let mut world = World::new(1, Body { global_spend_total: Some(BUDGET), ..Body::default() }, "10000").await;
    let client = world.clients().remove(0).1;
    let deadline = Instant::now() + Duration::from_secs(90);
    // A status, why, and what it cost.
    let ask = async |max_tokens: u32| {
        let mut request = chat("m", "hi");
        request["max_tokens"] = json!(max_tokens);
        let response = client.post(CHAT, &request).await;
        assert!(Instant::now() < deadline, "nothing ends it: {}", response.text());
        let body = response.json();
        let status = response.status;
        (status, body["error"]["metadata"]["reason"].clone(), body["usage"]["cost"].as_f64().unwrap_or(0.0))
    };
    // Whether the whole budget is spent, as the region's Redis has it: 503 is for what is allocated elsewhere and comes back.
    let is_spent = async || ask(8).await.0 == 402;
    let mut spent = 0.0;
    let mut last = 0.0;
    loop {
        match ask(if spent < BUDGET - 2.0 { 100 } else { 8 }).await {
            (200, _, cost) => (spent, last) = (spent + cost, cost),
            (402, ..) => break,
            _ => {}
        }
    }
    assert!(BUDGET - 1e-9 <= spent && spent < BUDGET + last, "${spent:.2} with everybody there");

    // An outage that begins before Redis has heard of everything goes on with what is left, which is nothing. Each leaves more time for that.
    let mut outages = Vec::new();
    let mut calm = Duration::from_secs(5);
    while outages.len() < 2 {
        world.redis[0].kill();
        let mut beyond = 0.0;
        loop {
            match ask(8).await {
                (200, _, cost) => beyond += cost,
                (503, reason, _) if reason == "local_part_exhausted" => break,
                _ => {}
            }
        }
        world.redis[0].restart();
        let back = Instant::now();
        while !is_spent().await || back.elapsed() < calm {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        if beyond > 0.0 {
            outages.push(beyond);
        }
        calm += Duration::from_secs(3);
    }
    println!("${spent:.2} of ${BUDGET} spent, and in two outages of one region's Redis ${outages:.2?} more, at most ${PART} each");
    assert!(outages.iter().all(|beyond| *beyond <= PART + 1e-9), "{outages:?}");
    assert!(outages.iter().sum::<f64>() > PART, "the second one adds to the first: {outages:?}");
    world.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_global_budget_per_user_holds_across_regions_and_alerts_once() {
    let hook = RawUpstream::bind().await;
    let rules = Rules { trust_user: Some(true), alerts: vec!["hook".to_owned()], ..Rules::default() };
    let topology = Topology::new().with(|topology| topology.defaults.rules = rules).webhook("hook", &hook);
    let world = World::with(2, Body { global_spend_total: Some(4.0), per_user: true, ..Body::default() }, "10000", topology).await;
    let ask = async |client: &TestClient, user: &str| {
        let mut request = chat("m", "Hi");
        request["user"] = json!(user);
        request["max_tokens"] = json!(10);
        client.post(CHAT, &request).await
    };
    let mut spent = 0.0;
    let mut open = world.clients();
    let began = Instant::now();
    while let Some((region, client)) = open.pop() {
        assert!(began.elapsed() < Duration::from_secs(90), "the budget did not run out: ${spent}");
        let response = ask(&client, "ann").await;
        spent += response.json()["usage"]["cost"].as_f64().unwrap_or_default();
        if response.status != 402 {
            open.insert(0, (region, client));
        }
    }
    // All is spent before every edge has reported: one region may get to 90 % while the other has its first 45 %.
    assert!((2.0..=5.4).contains(&spent), "${spent}");
    let (_, client) = &world.clients()[0];
    while ask(client, "bob").await.status != 200 {
        assert!(began.elapsed() < Duration::from_secs(100), "another user is not served");
    }

    let mut call = hook.accept().await;
    call.respond("200 OK", "", "ok").await;
    let alert: Value = serde_json::from_slice(&call.body).expect("JSON");
    assert_eq!(json!([alert["type"], alert["data"]["user"], alert["data"]["region"]]), json!(["budget.exhausted", "ann", null]));
    let count =
        |result| world.edges.iter().map(|(_, edge)| edge.metric("tidegate_edge_policy_events_total", &[("result", result)])).sum::<f64>();
    until(|| (count("sent") == 1.0 && count("sent_elsewhere") == 3.0).then_some(())).await;
    world.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn credits_stay_spent_at_an_edge_without_redis_when_its_region_stops_sharing() {
    let mut world = World::new(1, Body { global_spend_total: Some(5.0), is_prepaid: true, ..Body::default() }, "10000").await;
    let client = world.clients().remove(0).1;
    let mut request = chat("m", "hi");
    request["max_tokens"] = json!(8);
    let served = found(async || Some(client.post(CHAT, &request).await).filter(|response| response.status == 200)).await;
    // It sends its usage to the control node before it stops.
    world.edges.remove(0).1.edge.shutdown().await;

    world.following.edge_config.region = "eu".to_owned();
    world.following.edge_config.quota.store = StoreConfig::Memory;
    world.edges.push(("eu", world.following.ready_edge("eu-alone").await));
    let client = world.edge("eu").client().with_key(MEMBER);
    let node = &world.following.node;
    let index = node.put(&[(Kind::Defaults, "mesh", Body { quota_regions: vec!["eu".to_owned()], ..Body::default() })]);
    node.until_applied("eu-alone", index).await;
    let counted = async || client.get("/v1/key").await.json()["data"]["tidegate"]["limits"][0]["used"].take();
    found(async || (counted().await == served.json()["usage"]["cost"]).then_some(())).await;
    world.shutdown().await;
}

//! Tests billing after faults of a region's Redis. The costs reported to clients, the records, the region's usage totals and the counters
//! must agree to the micro-dollar.
//!
//! The tests of the binary cover an edge that is killed.

#[path = "../../../quota/tests/integration/servers.rs"]
mod servers;

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use serde_json::Value;
use servers::Server;
use tidegate_edge::config::{KeyConfig, LedgerConfig, QuotaConfig, StoreConfig};
use tidegate_ledger::Money;
use tidegate_quota::{Dimension, Limit, RedisAuth, RedisOptions, RedisTopology, Scope, StoreDown, Window};
use tidegate_testkit::{KEY, Mesh, Topology, chat, key};

const CHAT: &str = "/v1/chat/completions";
/// US dollars; far more than is spent, so that nobody is rejected.
const BUDGET: u64 = 1_000_000_000;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Two edges of a region.
struct Region {
    edges: Vec<Mesh>,
    _folder: tempfile::TempDir,
}

async fn edge(topology: RedisTopology, directory: &Path) -> Mesh {
    let mut options = RedisOptions::new(topology);
    // Test machines stall for longer than a healthy store may take.
    options.call_timeout = Duration::from_millis(250);
    options.connect_timeout = Duration::from_secs(1);
    options.auth = Some(RedisAuth { username: Some("tidegate".to_owned()), password: "PASSWORD".into(), password_file: None });
    let limits =
        vec![Limit::new(Scope::Key, Dimension::Spend(Window::Month), BUDGET), Limit::new(Scope::Key, Dimension::Concurrent, 1_000)];
    let ledger = LedgerConfig { directory: Some(directory.to_owned()), ..LedgerConfig::default() };
    let store = StoreConfig::Redis(Box::new(options));
    Topology::new()
        .provider("a", |_| {})
        .with(|topology| {
            topology.key = KeyConfig { limits, on_store_down: StoreDown::Local, ..key("test", KEY) };
            topology.ledger = ledger;
            topology.quota = QuotaConfig { store, ..QuotaConfig::default() };
        })
        .start()
        .await
}

/// A server on which edges have the permissions that the manual names, and no others. Tests use the default user.
fn server(arguments: &[&str]) -> Server {
    let manual = include_str!("../../../../docs/guides/quotas.md");
    let rule = manual.lines().find_map(|line| line.strip_prefix("ACL SETUSER ")).expect("the manual has an ACL");
    let arguments: Vec<&str> = arguments.iter().copied().chain(["--user"]).chain(rule.split(' ')).collect();
    let server = Server::start(&arguments);
    servers::wait("redis-server to answer", || server.text(&["PING"]) == "PONG");
    server
}

/// Requests of a load; fewer say little.
const ENOUGH: u64 = 20;

impl Region {
    async fn start(topology: RedisTopology) -> Self {
        let folder = tempfile::tempdir().expect("a directory");
        let mut edges = Vec::new();
        for number in ["1", "2"] {
            edges.push(edge(topology.clone(), &folder.path().join(number)).await);
        }
        Self { edges, _folder: folder }
    }

    /// Two clients of each edge until `fault` is over; returns what they were told to pay, and how many requests that were.
    #[expect(clippy::print_stdout, reason = "what callers saw is worth reading; shown with --nocapture")]
    async fn load_during(&self, fault: impl Future<Output = ()>) -> (Money, u64) {
        let over = AtomicBool::new(false);
        let responded = AtomicU64::new(0);
        let client = async |mesh: &Mesh| {
            let mut billed = Money::ZERO;
            let mut waits = Vec::new();
            while !over.load(Ordering::SeqCst) {
                let asked = Instant::now();
                let response = mesh.post(CHAT, &chat("m", "hello")).await;
                waits.push(asked.elapsed());
                responded.fetch_add(1, Ordering::SeqCst);
                assert_eq!(response.status, 200, "a budget that is far away refuses nobody: {}", response.text());
                billed += money(&response.json()["usage"]["cost"]);
                tokio::time::sleep(Duration::from_millis(3)).await;
            }
            (billed, waits)
        };
        let fault = async {
            tokio::time::sleep(Duration::from_millis(300)).await;
            fault.await;
            tokio::time::sleep(Duration::from_millis(700)).await;
            // A busy machine takes longer to say enough.
            servers::wait_async("enough requests", async || responded.load(Ordering::SeqCst) > ENOUGH).await;
            over.store(true, Ordering::SeqCst);
        };
        let [one, two] = [&self.edges[0], &self.edges[1]];
        let clients = [one, one, two, two].map(|mesh| Box::pin(client(mesh)));
        let [a, b, c, d] = clients;
        let ((), a, b, c, d) = tokio::join!(fault, a, b, c, d);
        let (billed, waits): (Vec<Money>, Vec<_>) = [a, b, c, d].into_iter().unzip();
        let mut waits = waits.concat();
        waits.sort_unstable();
        let at = |part: usize| waits[(waits.len() - 1) * part / 1_000];
        println!(
            "{} requests, all answered with 200; p50 {:.1?}, p99 {:.1?}, p99.9 {:.1?}, longest {:.1?}",
            waits.len(),
            at(500),
            at(990),
            at(999),
            at(1_000)
        );
        (billed.into_iter().sum(), waits.len() as u64)
    }

    /// Waits until everything agrees; says what does not.
    async fn agrees(&self, (billed, requests): (Money, u64)) {
        assert!(requests > ENOUGH, "{requests} requests say little");
        let mut found = Value::Null;
        let agreed = async {
            loop {
                found = self.found().await;
                if self.is_one_number(&found, billed, requests) {
                    return;
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        let in_time = tokio::time::timeout(TIMEOUT, agreed).await.is_ok();
        assert!(in_time, "callers were billed {billed} for {requests} requests; found {found:#}");
    }

    async fn found(&self) -> Value {
        let mut edges = Vec::new();
        let mut region = Vec::new();
        let mut counted = Vec::new();
        for mesh in &self.edges {
            edges.push(mesh.operations().get("/usage?scope=edge&period=all").await.json()["total"].clone());
            region.push(mesh.operations().get("/usage?period=all").await.json());
            let response = mesh.get("/v1/key").await;
            counted.push(if response.status == 200 { response.json()["data"].clone() } else { Value::Null });
        }
        serde_json::json!({ "edges": edges, "region": region, "counted": counted })
    }

    fn is_one_number(&self, found: &Value, billed: Money, requests: u64) -> bool {
        let charged = |total: &Value| total["charged_usd"].as_str().and_then(|text| Money::parse_usd(text).ok());
        let edges = found["edges"].as_array().expect("edges");
        let records: Money = edges.iter().filter_map(charged).sum();
        let made: u64 = edges.iter().filter_map(|total| total["requests"].as_u64()).sum();
        let region = found["region"].as_array().expect("answers");
        let counted = found["counted"].as_array().expect("answers");
        let left = |data: &Value| Money::parse_usd(&data["limit_remaining"].to_string()).ok();
        let budget = Money::from_picodollars(i128::from(BUDGET) * 1_000_000);
        (records, made) == (billed, requests)
            && region.iter().all(|response| {
                response["scope"] == "region" && charged(&response["total"]) == Some(billed) && response["total"]["requests"] == requests
            })
            // Whole micro-dollars in this topology: nothing was rounded.
            && counted.iter().all(|data| left(data).is_some_and(|left| budget - left == billed))
            && counted.iter().all(|data| Money::parse_usd(&data["usage"].to_string()) == Ok(billed))
    }

    async fn end(self) {
        for mesh in self.edges {
            mesh.edge.shutdown().await;
        }
    }
}

fn money(value: &Value) -> Money {
    Money::parse_usd(&value.to_string()).unwrap_or_else(|error| panic!("{value}: {error}"))
}

async fn pause(millis: u64) {
    tokio::time::sleep(Duration::from_millis(millis)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redis_that_is_killed_and_comes_back() {
    let mut server = server(&[]);
    let region = Region::start(RedisTopology::Single(server.address())).await;
    let billed = region
        .load_during(async {
            server.kill();
            pause(500).await;
            server.restart();
        })
        .await;
    region.agrees(billed).await;
    region.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redis_that_is_paused() {
    let server = server(&[]);
    let region = Region::start(RedisTopology::Single(server.address())).await;
    let billed = region
        .load_during(async {
            server.pause();
            pause(1_500).await;
            server.resume();
        })
        .await;
    region.agrees(billed).await;
    region.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redis_that_is_wiped_while_nothing_is_asked() {
    let mut server = server(&[]);
    let region = Region::start(RedisTopology::Single(server.address())).await;
    let (billed, requests) = region.load_during(async {}).await;
    region.agrees((billed, requests)).await;
    server.wipe();
    region.agrees((billed, requests)).await;
    let (more, again) = region.load_during(async {}).await;
    region.agrees((billed + more, requests + again)).await;
    region.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_rows_are_written_and_read_in_small_commands_that_the_acl_allows() {
    const APPS: usize = 700;
    let mut server = server(&[]);
    let region = Region::start(RedisTopology::Single(server.address())).await;
    let edge = &region.edges[0];
    let mut id = Value::Null;
    for app in 0..APPS {
        let response = edge.client().with_header("x-title", &format!("app-{app}")).post(CHAT, &chat("m", "hello")).await;
        id = response.json()["id"].clone();
    }
    let has_all = async || {
        let report = region.edges[1].operations().get("/usage?by=app&period=day").await.json();
        report["scope"] == "region" && report["total"]["requests"] == APPS
    };
    servers::wait_async("the region's totals", has_all).await;

    // After a wipe the edge sends all rows at once.
    server.wipe();
    let mut monitor = std::net::TcpStream::connect(server.address()).expect("a connection");
    monitor.write_all(b"MONITOR\r\n").expect("a command");
    servers::wait_async("the region's totals again", has_all).await;
    let generation = format!("/v1/generation?id={}", id.as_str().expect("an id"));
    for path in ["/v1/key", "/v1/credits", "/v1/activity", &generation] {
        servers::wait_async(path, async || region.edges[1].get(path).await.status == 200).await;
    }
    assert_eq!(server.ask(&["ACL", "LOG"]), Ok(redis::Value::Array(Vec::new())), "nothing was denied");
    server.ask(&["ECHO", "the end"]).expect("an echo");
    let lines = BufReader::new(monitor).lines().map(|line| line.expect("a command"));
    let commands: Vec<String> = lines.take_while(|line| !line.contains("the end")).collect();
    assert!(commands.iter().any(|command| command.contains("\"HSCAN\"")), "a hash of {APPS} rows is read in parts");
    for command in commands {
        let arguments = command.matches("\" \"").count();
        assert!(arguments < 3_999, "{arguments} arguments: {:.200}", command);
        assert!(!command.contains("\"HMGET\"") || arguments <= 501, "{arguments} fields: {:.200}", command);
    }
    region.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fail_over_that_loses_the_last_writes() {
    let mut primary = server(&["--repl-diskless-sync-delay", "0"]);
    let replica = server(&["--repl-diskless-sync-delay", "0", "--replicaof", "127.0.0.1", &primary.port.to_string()]);
    servers::wait("the replica to be in sync", || replica.text(&["INFO", "replication"]).contains("master_link_status:up"));
    let sentinels: Vec<Server> = (0..3).map(|_| Server::sentinel(primary.port, 2)).collect();
    for sentinel in &sentinels {
        servers::wait("the sentinels to know each other and the replica", || {
            let text = sentinel.text(&["INFO", "sentinel"]);
            text.contains("slaves=1") && text.contains("sentinels=3")
        });
    }
    let addresses = sentinels.iter().map(Server::address).collect();
    let region = Region::start(RedisTopology::Sentinel { sentinels: addresses, primary: "mesh".to_owned() }).await;
    let billed = region
        .load_during(async {
            // Cut the replication, and nothing else; what is written from here on is lost.
            replica.ask(&["CONFIG", "SET", "masteruser", "nobody"]).expect("a setting");
            replica.ask(&["CONFIG", "SET", "masterauth", "wrong"]).expect("a setting");
            primary.ask(&["CLIENT", "KILL", "TYPE", "replica"]).expect("a kill");
            pause(400).await;
            primary.kill();
            servers::wait_async("the fail-over", async || replica.text(&["INFO", "replication"]).contains("role:master")).await;
        })
        .await;
    region.agrees(billed).await;
    region.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_whose_slots_move() {
    let nodes: Vec<Server> =
        (0..3).map(|_| server(&["--appendonly", "no", "--cluster-enabled", "yes", "--cluster-node-timeout", "5000"])).collect();
    servers::form_cluster(&nodes).await;
    let region = Region::start(RedisTopology::Cluster(nodes.iter().map(Server::address).collect())).await;
    // Counters and ledger, each in a slot of its own, as many of them as there are.
    let billed = region.load_during(async { move_all(&nodes).await }).await;
    region.agrees(billed).await;
    region.end().await;
}

/// Moves every slot that holds something from its node to the next one.
async fn move_all(nodes: &[Server]) {
    let ids: Vec<String> = nodes.iter().map(|node| node.text(&["CLUSTER", "MYID"])).collect();
    let mut moves = Vec::new();
    for (at, node) in nodes.iter().enumerate() {
        let keys: Vec<String> = redis::from_redis_value(node.ask(&["KEYS", "*"]).expect("keys")).expect("a list");
        let mut slots: Vec<u16> = keys
            .iter()
            .map(|key| redis::from_redis_value(node.ask(&["CLUSTER", "KEYSLOT", key]).expect("a slot")).expect("a number"))
            .collect();
        slots.sort_unstable();
        slots.dedup();
        moves.extend(slots.into_iter().map(|slot| (slot, at, (at + 1) % nodes.len())));
    }
    assert!(!moves.is_empty(), "there is something to move");
    for (slot, from, to) in moves {
        let slot = slot.to_string();
        nodes[to].ask(&["CLUSTER", "SETSLOT", &slot, "IMPORTING", &ids[from]]).expect("importing");
        nodes[from].ask(&["CLUSTER", "SETSLOT", &slot, "MIGRATING", &ids[to]]).expect("migrating");
        loop {
            let keys: Vec<String> =
                redis::from_redis_value(nodes[from].ask(&["CLUSTER", "GETKEYSINSLOT", &slot, "10"]).expect("keys")).expect("a list");
            if keys.is_empty() {
                break;
            }
            let port = nodes[to].port.to_string();
            let mut words = vec!["MIGRATE", "127.0.0.1", &port, "", "0", "5000", "KEYS"];
            words.extend(keys.iter().map(String::as_str));
            nodes[from].ask(&words).expect("a migration");
            pause(1).await;
        }
        for node in [to, from, 3 - to - from] {
            nodes[node].ask(&["CLUSTER", "SETSLOT", &slot, "NODE", &ids[to]]).expect("a new owner");
        }
        servers::cluster_agrees(nodes).await;
    }
}

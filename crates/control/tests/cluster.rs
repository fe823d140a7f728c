//! Three control nodes in one process over real sockets and disks: commands from any node, a lost leader, a node that comes back, a backup.

#![allow(clippy::unwrap_used)]

#[path = "../src/admin/tests/schema_check.rs"]
mod described;

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tidegate_consensus::{ConsensusConfig, Timing};
use tidegate_control::admin::{Access, Role, openapi_document};
use tidegate_control::usage::shares::Declared;
use tidegate_control::{AutoJoin, ControlConfig, Node, NodeServices};
use tidegate_proto::FeatureLevel;
use tidegate_proto::Kind;
use tidegate_proto::v1::relay_client::RelayClient;
use tidegate_proto::v1::shares_client::SharesClient;
use tidegate_proto::v1::sync_client::SyncClient;
use tidegate_proto::v1::{self, EdgeMessage, Goodbye, Hello, Position, ShareAssign, ShareReports, control_message, edge_message, proposed};
use tidegate_quota::{Dimension, Funding, Limit, LimitName, Period, Scope, ShareReport, Window};
use tidegate_runtime::Clock;
use tidegate_runtime::dev_ca::{LeafOptions, MeshCa};
use tidegate_runtime::mesh::{self, MeshName};
use tidegate_runtime::ops::OpsAddress;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

/// Far above what any step takes, so that only a hang reaches it.
const TIMEOUT: Duration = Duration::from_secs(60);

fn config(directory: &Path, name: &str, peers: &[String]) -> ControlConfig {
    let local: SocketAddr = ([127, 0, 0, 1], 0).into();
    let mut consensus = ConsensusConfig::new(directory.join(name), name, "127.0.0.1:0");
    consensus.region = "eu".into();
    consensus.timing = Timing::LOCAL;
    consensus.peers = peers.to_vec();
    consensus.ballast = 1 << 20;
    ControlConfig {
        consensus,
        auto_join: None,
        finalize_feature_level: None,
        migrate: false,
        raft_listen: local,
        sync_listen: local,
        admin_socket: None,
        backup_interval: None,
        requests_bytes: 64 << 20,
        admin_listen: local,
        operations: None,
        admin_address: "127.0.0.1:0".into(),
        sync_address: "127.0.0.1:0".into(),
        identity: None,
        access: Access { anyone: Role::ALL.into_iter().collect(), ..Access::default() },
        keyring: None,
        pepper: None,
        bake: Duration::from_secs(1),
        audit_archive: directory.join(name).join("audit"),
        usage: Default::default(),
    }
}

async fn start(config: ControlConfig) -> Node {
    let services = || NodeServices {
        registry: prometheus::Registry::new(),
        validate: Arc::new(|_| Ok(())),
        inspect: Arc::new(|_, _| Default::default()),
        audit: |_, _| None,
        validate_policy: Arc::new(|_| Ok(())),
        read_limits: Arc::new(read_limits),
        build: "test".into(),
    };
    let asked = tokio::time::Instant::now();
    loop {
        match Node::start(config.clone(), services()).await {
            // A process releases its log when it exits. Here, a thread of the stopped node may still have it.
            Err(error) if format!("{error:?}").contains("Database already open") && asked.elapsed() < TIMEOUT => {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            started => return started.unwrap(),
        }
    }
}

async fn send(address: SocketAddr, method: Method, path: &str, body: Bytes) -> (StatusCode, Bytes) {
    let request = Request::builder().method(method).uri(format!("/admin/v1{path}")).header("host", "localhost").header("x-reason", "test");
    exchange(address, request.body(Full::new(body)).unwrap()).await
}

async fn get(address: SocketAddr, path: &str) -> (StatusCode, Bytes) {
    exchange(address, Request::get(path).header("host", "localhost").body(Full::default()).unwrap()).await
}

async fn exchange(address: SocketAddr, request: Request<Full<Bytes>>) -> (StatusCode, Bytes) {
    let stream = TcpStream::connect(address).await.unwrap();
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.unwrap();
    let asking = async {
        let response = sender.send_request(request).await.unwrap();
        let status = response.status();
        (status, response.into_body().collect().await.unwrap().to_bytes())
    };
    tokio::pin!(asking);
    tokio::select! {
        reply = &mut asking => reply,
        _ = connection => asking.await,
    }
}

async fn call(node: &Node, method: Method, path: &str, body: Value) -> (StatusCode, Value) {
    let body = if body.is_null() { Bytes::new() } else { body.to_string().into() };
    let (status, body) = send(node.bound().admin, method.clone(), path, body).await;
    let body = serde_json::from_slice(&body).unwrap();
    if status.is_success() {
        described::check(&openapi_document(), method.as_str(), &format!("/admin/v1{path}"), status.as_u16(), &body);
    }
    (status, body)
}

/// A response that must be good. On a busy machine a leader may be lost in between, and the API says to ask again.
async fn good(node: &Node, method: Method, path: &str, body: Value) -> Value {
    let asked = tokio::time::Instant::now();
    loop {
        let (status, response) = call(node, method.clone(), path, body.clone()).await;
        if response["error"]["code"] == "no_leader" && asked.elapsed() < TIMEOUT {
            tokio::time::sleep(Duration::from_millis(50)).await;
            continue;
        }
        assert!(status.is_success(), "{path}: {status} {response}");
        return response;
    }
}

/// Waits until a response is what is wanted; the last one is shown when it never is.
async fn until(what: &str, node: &Node, path: &str, wanted: impl Fn(&Value) -> bool) -> Value {
    let mut last = Value::Null;
    let waiting = async {
        loop {
            last = call(node, Method::GET, path, Value::Null).await.1;
            if wanted(&last) {
                return;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let done = tokio::time::timeout(TIMEOUT, waiting).await.is_ok();
    assert!(done, "{what}: {last}");
    last
}

fn voters(cluster: &Value) -> usize {
    cluster["members"].as_array().into_iter().flatten().filter(|member| member["voter"] == true).count()
}

async fn three(directory: &Path) -> Vec<Node> {
    let first = start(config(directory, "a", &[])).await;
    good(&first, Method::POST, "/cluster/init", json!({ "cluster_id": "test" })).await;
    good(&first, Method::POST, "/cluster/init", json!({ "cluster_id": "test" })).await;
    let peers = [first.bound().raft.to_string()];
    let mut nodes = vec![first];
    for name in ["b", "c"] {
        let node = start(config(directory, name, &peers)).await;
        good(&node, Method::POST, "/cluster/join", json!({})).await;
        nodes.push(node);
    }
    until("three voters", &nodes[0], "/cluster", |cluster| voters(cluster) == 3).await;
    nodes
}

/// Addresses that were free a moment ago, for nodes that must know each other before they start.
async fn free_addresses<const N: usize>() -> [SocketAddr; N] {
    let mut held = Vec::new();
    for _ in 0..N {
        held.push(tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap());
    }
    std::array::from_fn(|index| held[index].local_addr().unwrap())
}

/// The node `a`, `b` or `c` of a mesh that finds itself; `a` founds it.
fn by_itself(directory: &Path, index: usize, raft: &[SocketAddr; 3], bootstrap_delay: Duration) -> ControlConfig {
    let peers: Vec<String> = raft.iter().map(SocketAddr::to_string).collect();
    let mut config = config(directory, ["a", "b", "c"][index], &peers);
    config.raft_listen = raft[index];
    config.consensus.address = peers[index].clone();
    config.auto_join = Some(AutoJoin { cluster_id: "mesh".into(), may_bootstrap: index == 0, bootstrap_delay });
    config
}

fn model(number: u32) -> Value {
    json!({ "upserts": [{ "kind": "model", "name": format!("acme/m{number}"), "spec": { "n": number } }], "immediate": true })
}

async fn stop(nodes: Vec<Node>) {
    for node in nodes {
        node.shutdown(Duration::from_secs(5)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_node_takes_commands_and_serves_reads_that_see_them() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = three(directory.path()).await;
    for (number, node) in nodes.iter().enumerate() {
        let done = good(node, Method::POST, "/apply", model(number as u32)).await;
        for other in &nodes {
            let seen = good(other, Method::GET, "/resources?kind=model", Value::Null).await;
            assert_eq!(seen["resources"].as_array().unwrap().len(), number + 1, "a read after a write sees it, wherever");
            assert_eq!(seen["revision"], done["revision"]);
        }
    }
    let digests: Vec<String> = nodes.iter().map(|node| node.published().load().digest().to_string()).collect();
    assert!(digests.iter().all(|digest| *digest == digests[0]));
    // Leadership moves on request, asked of any node.
    let leader = nodes[0].consensus().status().leader.unwrap();
    let follower = nodes.iter().find(|node| node.consensus().status().node_id != leader).unwrap();
    let moved = good(follower, Method::POST, "/cluster/transfer-leader", json!({})).await;
    assert_ne!(moved["node_id"], leader);
    let audit =
        until("the change is in the audit log", follower, "/audit", |audit| audit["entries"][0]["action"] == "transfer leadership").await;
    assert_eq!(audit["entries"][0]["actor"], "anyone");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_go_on_without_one_node_and_it_catches_up() {
    let directory = tempfile::tempdir().unwrap();
    let mut nodes = three(directory.path()).await;
    good(&nodes[0], Method::POST, "/apply", model(1)).await;
    let leader = nodes[0].consensus().status().leader.unwrap();
    let position = nodes.iter().position(|node| node.consensus().status().node_id == leader).unwrap();
    let lost = nodes.remove(position);
    let name = ["a", "b", "c"][position];
    let raft = lost.bound().raft;
    lost.shutdown(Duration::from_secs(5)).await;

    // The caller waits while another leader is found.
    good(&nodes[0], Method::POST, "/apply", model(2)).await;
    let mut again = config(directory.path(), name, &[]);
    again.raft_listen = raft;
    let back = start(again).await;
    let seen =
        until("it has caught up", &back, "/resources?kind=model", |seen| seen["resources"].as_array().is_some_and(|all| all.len() == 2))
            .await;
    assert_eq!(seen["resources"][1]["spec"], json!({ "n": 2 }));
    nodes.push(back);
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_bootstraps_another_cluster_with_the_same_state() {
    let directory = tempfile::tempdir().unwrap();
    let first = start(config(directory.path(), "a", &[])).await;
    let (early, _) = call(&first, Method::POST, "/apply", model(1)).await;
    assert_eq!(early, StatusCode::SERVICE_UNAVAILABLE, "a node without a cluster takes no commands");
    good(&first, Method::POST, "/cluster/init", json!({ "cluster_id": "test" })).await;
    let (other, rejected) = call(&first, Method::POST, "/cluster/init", json!({ "cluster_id": "other" })).await;
    assert_eq!(other, StatusCode::CONFLICT, "{rejected}");
    good(&first, Method::POST, "/apply", model(1)).await;
    let (status, backup) = send(first.bound().admin, Method::GET, "/cluster/backup", Bytes::new()).await;
    assert_eq!(status, StatusCode::OK);

    let second = start(config(directory.path(), "b", &[])).await;
    let (status, response) = send(second.bound().admin, Method::POST, "/cluster/restore?cluster_id=copy", backup).await;
    assert_eq!(status, StatusCode::OK, "{response:?}");
    let seen = until("it answers", &second, "/resources?kind=model", |seen| seen["resources"].is_array()).await;
    assert_eq!(seen["resources"][0]["spec"], json!({ "n": 1 }));
    good(&second, Method::POST, "/apply", model(2)).await;
    assert_eq!(good(&first, Method::GET, "/resources", Value::Null).await["resources"].as_array().unwrap().len(), 1);
    stop(vec![first, second]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stopping_node_commits_the_writes_of_connections_that_it_has_accepted() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(config(directory.path(), "one", &[])).await;
    good(&node, Method::POST, "/cluster/init", json!({ "cluster_id": "mesh" })).await;
    good(&node, Method::POST, "/keys", json!({ "name": "first" })).await;
    let request = "POST /admin/v1/keys HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\nx-reason: test\r\ncontent-length: 12\r\n\r\n{\"name\":\"a\"}";
    let address = node.bound().admin;
    let mut clients = Vec::new();
    for sent in [0, request.len() - 1] {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(&request.as_bytes()[..sent]).await.unwrap();
        clients.push((stream, &request[sent..]));
    }
    // Connections are accepted in order.
    get(address, "/admin/v1/status").await;

    let calling = async {
        while TcpStream::connect(address).await.is_ok() {
            tokio::task::yield_now().await;
        }
        for (mut stream, rest) in clients {
            stream.write_all(rest.as_bytes()).await.unwrap();
            let mut response = String::new();
            stream.read_to_string(&mut response).await.unwrap();
            assert!(response.starts_with("HTTP/1.1 201"), "{response}");
        }
    };
    tokio::time::timeout(TIMEOUT, async { tokio::join!(node.shutdown(TIMEOUT), calling) }).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_rejoins_responds_before_it_restarts() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(config(directory.path(), "one", &[])).await;
    good(&node, Method::POST, "/cluster/init", json!({ "cluster_id": "old" })).await;
    // With a window of one byte, the node can send the response only while the test reads it.
    let endpoint = tonic::transport::Endpoint::from_shared(format!("http://{}", node.bound().raft)).unwrap();
    let mut client = RelayClient::new(endpoint.initial_stream_window_size(1).connect().await.unwrap());
    let replaced = client.describe(v1::DescribeRequest::default()).await.unwrap().into_inner();
    let successor = v1::NodeDescription {
        node_id: 1,
        cluster: Some(v1::ClusterIdentity { id: "new".into(), uid: 1 }),
        predecessors: replaced.cluster.into_iter().collect(),
        ..v1::NodeDescription::default()
    };
    let mut rejoining = Box::pin(client.rejoin(v1::RejoinRequest { successor: Some(successor) }));
    // The call is only borrowed, and goes on below.
    tokio::select! {
        biased;
        _ = node.restart_requested() => {}
        response = &mut rejoining => panic!("no restart was requested: {response:?}"),
    }

    let for_edges = node.bound().sync;
    let reading = async {
        while TcpStream::connect(for_edges).await.is_ok() {
            tokio::task::yield_now().await;
        }
        rejoining.await
    };
    let ((), response) = tokio::time::timeout(TIMEOUT, async { tokio::join!(node.shutdown(TIMEOUT), reading) }).await.unwrap();
    assert_eq!(response.unwrap().into_inner().name, "one");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_tells_when_its_certificate_ends() {
    let directory = tempfile::tempdir().unwrap();
    let now = Clock::start().unix_seconds();
    let ca = MeshCa::create(&directory.path().join("ca"), "mesh.example", false, now).unwrap();
    let name = MeshName::new("mesh.example", "eu", mesh::Role::Control, "a").unwrap();
    let day = LeafOptions { dns: Vec::new(), ips: Vec::new(), life: Duration::from_secs(86_400) };
    let issued = ca.issue(&directory.path().join("identity"), &name, &day, now).unwrap();
    let operations = Some(OpsAddress::Set(([127, 0, 0, 1], 0).into()));
    let node = start(ControlConfig { identity: Some(issued.files), operations, ..config(directory.path(), "a", &[]) }).await;
    let metrics = String::from_utf8(get(node.bound().operations.unwrap(), "/metrics").await.1.to_vec()).unwrap();
    let line = metrics.lines().find(|line| line.starts_with("tidegate_cert_expiry_seconds{")).unwrap_or_else(|| panic!("{metrics}"));
    let left: f64 = line.rsplit(' ').next().unwrap().parse().unwrap();
    assert!((86_000.0..=86_400.0).contains(&left), "{line}");
    stop(vec![node]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_what_follows_the_first_declaration_is_staged_and_without_edges_it_is_everywhere_at_once() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(config(directory.path(), "a", &[])).await;
    good(&node, Method::POST, "/cluster/init", json!({ "cluster_id": "test" })).await;
    let first = json!({ "upserts": [{ "kind": "endpoint", "name": "acme/m1@sim", "spec": {} }] });
    good(&node, Method::POST, "/apply", first).await;
    assert_eq!(good(&node, Method::GET, "/rollouts", Value::Null).await["rollouts"], json!([]));
    let mut change = model(1);
    change["immediate"] = false.into();
    good(&node, Method::POST, "/apply", change).await;
    let rollouts = until("the rollout is done", &node, "/rollouts", |rollouts| rollouts["rollouts"][0]["stage"] == "done").await;
    assert_eq!(rollouts["rollouts"][0]["note"], "no edge is connected");
    stop(vec![node]).await;
}

/// A relayed command that is longer than what the leader reads of it comes from a newer node.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_does_not_know_all_of_a_command_is_named_and_proposes_nothing_of_it() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = three(directory.path()).await;
    let status = nodes[0].consensus().status();
    let leader = nodes.iter().find(|node| node.consensus().status().node_id == status.leader.unwrap()).unwrap();
    let name = status.leader_member().unwrap().instance.name.clone();
    let mut client = RelayClient::connect(format!("http://{}", leader.bound().raft)).await.unwrap();
    let note = v1::Command {
        actor: "ann".into(),
        body: Some(v1::command::Body::Note(v1::Note { action: "look".into() })),
        ..v1::Command::default()
    };
    let mut propose = async |more: usize| {
        let mut request = tonic::Request::new(note.clone());
        let bytes = prost::Message::encoded_len(&note) + more;
        request.metadata_mut().insert("tidegate-command-bytes", bytes.to_string().parse().unwrap());
        client.propose(request).await.unwrap().into_inner().outcome.unwrap()
    };
    let entries = || leader.published().load().audit().entries().filter(|entry| entry.action == "look").count();
    let before = entries();
    match propose(3).await {
        proposed::Outcome::Outdated(outdated) => assert_eq!((outdated.node, outdated.build), (name, "test".to_owned())),
        other => panic!("{other:?}"),
    }
    assert_eq!(entries(), before, "nothing of it was agreed on");
    assert!(matches!(propose(0).await, proposed::Outcome::Committed(_)));
    assert_eq!(entries(), before + 1);
    stop(nodes).await;
}

fn hello(name: &str, build: &str, max_feature_level: u32) -> Hello {
    Hello { edge_id: name.into(), region: "eu".into(), build: build.into(), schema_max: 1, max_feature_level, ..Hello::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_edge_before_the_previous_release_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let node = start(config(directory.path(), "c1", &[])).await;
    good(&node, Method::POST, "/cluster/init", json!({ "cluster_id": "mesh" })).await;
    let mut client = SyncClient::connect(format!("http://{}", node.bound().sync)).await.unwrap();
    let stream = |hello| tokio_stream::once(EdgeMessage { body: Some(edge_message::Body::Hello(hello)) });
    for (build, level) in [("0.1.0", 0), ("0.5.0", 6)] {
        let rejected = client.follow(stream(hello("e", build, level))).await.unwrap_err();
        let expected =
            format!("edge `e` has version {build}, and control node `c1` of version test needs 0.6.0 or newer: upgrade the edge");
        assert_eq!(rejected.message(), expected);
    }
    assert!(client.follow(stream(hello("e", "0.6.0", 7))).await.is_ok());
    stop(vec![node]).await;
}

/// An edge as far as a control node can tell: it takes what comes and confirms it.
struct Follower {
    say: mpsc::Sender<EdgeMessage>,
    following: tokio::task::JoinSet<()>,
}

impl Follower {
    async fn start(node: &Node, name: &str) -> Follower {
        let (say, queue) = mpsc::channel(16);
        let hello = hello(name, "t", FeatureLevel::NEWEST.get());
        say.send(EdgeMessage { body: Some(edge_message::Body::Hello(hello)) }).await.unwrap();
        let mut client = SyncClient::connect(format!("http://{}", node.bound().sync)).await.unwrap();
        let mut incoming = client.follow(ReceiverStream::new(queue)).await.unwrap().into_inner();
        let confirm = say.downgrade();
        let mut following = tokio::task::JoinSet::new();
        following.spawn(async move {
            while let Ok(Some(message)) = incoming.message().await {
                let received = match message.body {
                    Some(control_message::Body::Snapshot(v1::Snapshot { part: Some(v1::snapshot::Part::End(end)) })) => end.position,
                    Some(control_message::Body::Delta(delta)) => delta.to,
                    _ => None,
                };
                let (Some(Position { index, .. }), Some(say)) = (received, confirm.upgrade()) else { continue };
                let ack = v1::Ack { received: index, applied: index, revoked: index };
                let _ = say.send(EdgeMessage { body: Some(edge_message::Body::Ack(ack)) }).await;
            }
        });
        Follower { say, following }
    }

    /// As a process that is killed, or a cable that is cut.
    fn cut(mut self) {
        self.following.abort_all();
    }

    async fn stop(mut self) {
        self.say.send(EdgeMessage { body: Some(edge_message::Body::Goodbye(Goodbye {})) }).await.unwrap();
        drop(self.say);
        self.following.join_next().await.unwrap().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revocation_names_the_edge_that_was_cut_off_and_none_that_stopped() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = three(directory.path()).await;
    let stays = Follower::start(&nodes[0], "stays").await;
    let cut = Follower::start(&nodes[1], "cut").await;
    let moves = Follower::start(&nodes[1], "moves").await;
    let stops = Follower::start(&nodes[1], "stops").await;
    let count = |what: &'static str, many: usize| move |seen: &Value| seen[what].as_array().is_some_and(|edges| edges.len() == many);
    until("four edges", &nodes[2], "/edges", count("edges", 4)).await;
    // From one node to another and then away for good: the first node only knows that it went.
    moves.cut();
    let moved = Follower::start(&nodes[0], "moves").await;
    stops.stop().await;
    cut.cut();
    until("one is lost", &nodes[2], "/edges", count("lost", 1)).await;

    let revoke = async |node: &Node| {
        let key = good(node, Method::POST, "/keys", json!({ "name": "k" })).await;
        let id = key["id"].as_str().unwrap();
        good(node, Method::POST, &format!("/keys/{id}/revoke?wait=all"), json!({})).await
    };
    let response = revoke(&nodes[2]).await;
    assert_eq!((&response["confirmed"], &response["missing"]), (&json!(2), &json!([])), "{response}");
    let lost = response["lost"].as_array().unwrap();
    assert_eq!((lost.len(), &lost[0]["edge"], &lost[0]["region"]), (1, &json!("cut"), &json!("eu")), "{response}");

    // It comes back, wherever, and has it all before anything else; another one stops.
    let back = Follower::start(&nodes[0], "cut").await;
    moved.stop().await;
    until("two are left, none is lost", &nodes[2], "/edges", |seen| count("edges", 2)(seen) && count("lost", 0)(seen)).await;
    let response = revoke(&nodes[2]).await;
    assert_eq!((&response["confirmed"], &response["missing"], &response["lost"]), (&json!(2), &json!([]), &json!([])), "{response}");
    stays.cut();
    back.cut();
    stop(nodes).await;
}

fn read_limits(kind: Kind, body: &[u8]) -> Declared {
    let body: Value = serde_json::from_slice(body).unwrap_or_default();
    let limit = |name: &str, dimension: Dimension| {
        let amount = body[name].as_u64()?;
        let funding = if dimension.is_spend() { Funding::Prepaid } else { Funding::Postpaid };
        Some(Limit { global: true, funding, ..Limit::new(Scope::Organisation, dimension, amount) })
    };
    match kind {
        Kind::Organisation => {
            let limits = [limit("rate", Dimension::RequestsPerMinute), limit("budget", Dimension::Spend(Window::Total))];
            Declared { limits: limits.into_iter().flatten().collect(), ..Declared::default() }
        }
        Kind::Defaults => {
            let regions = body["regions"].as_array().into_iter().flatten().filter_map(Value::as_str);
            Declared { regions: regions.map(str::to_owned).collect(), ..Declared::default() }
        }
        _ => Declared::default(),
    }
}

/// The leader's response to one report of a region; asked of every node until one responds.
async fn share(nodes: &[Node], region: &str, limit: &LimitName, report: ShareReport) -> ShareAssign {
    let reports = ShareReports {
        region: region.into(),
        edge: format!("{region}-1"),
        shared_store: true,
        reports: vec![v1::ShareReport::of(limit, &report)],
        ..ShareReports::default()
    };
    let asking = async {
        loop {
            for node in nodes {
                let mut client = SharesClient::connect(format!("http://{}", node.bound().raft)).await.unwrap();
                let response = client.report(reports.clone()).await.unwrap().into_inner();
                if let Some(share) = response.assign.and_then(|assign| assign.shares.first().copied()) {
                    return share;
                }
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, asking).await.expect("some node leads and knows the limit")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_regions_were_allocated_and_hold_outlives_the_leader_and_reports_cost_no_entries() {
    const BUDGET: u64 = 5_000_000;
    let directory = tempfile::tempdir().unwrap();
    let mut nodes = three(directory.path()).await;
    let declared = json!({ "immediate": true, "upserts": [
        { "kind": "organisation", "name": "acme", "spec": { "budget": BUDGET } },
        { "kind": "organisation", "name": "blue", "spec": { "rate": 600 } },
        { "kind": "defaults", "name": "mesh", "spec": { "regions": ["eu", "us"] } },
    ] });
    good(&nodes[0], Method::POST, "/apply", declared).await;
    let name = |owner: &str, dimension: Dimension| LimitName {
        user: None,
        scope: Scope::Organisation,
        owner: owner.into(),
        dimension,
        model: None,
        provider: None,
        period: dimension.window().map(|window| Period::containing(0, window, 0)),
    };
    let budget = name("acme", Dimension::Spend(Window::Total));
    let rate = name("blue", Dimension::RequestsPerMinute);

    let asks = ShareReport { id: 1, demand: 100, wanted: 500_000, ..ShareReport::default() };
    let allocated = loop {
        let share = share(&nodes, "eu", &budget, asks.clone()).await;
        if share.amount > 0 {
            break share;
        }
    };
    // A leader who has just been elected gives no share until it knows what the other region holds.
    let held = loop {
        let share = share(&nodes, "eu", &rate, ShareReport { id: 2, demand: 100, ..ShareReport::default() }).await;
        if share.amount > 0 {
            break share;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    assert_eq!((allocated.amount, held.amount), (BUDGET, 350), "only regions with edges have a part of credits");

    // Reports that change nothing leave no trace in the log.
    let applied = |nodes: &[Node]| nodes.iter().map(|node| node.consensus().status().applied).max().unwrap();
    let before = applied(&nodes);
    for id in 10..210 {
        share(&nodes, "eu", &budget, ShareReport { id, holding: allocated.sequence, ..asks.clone() }).await;
        share(&nodes, "eu", &rate, ShareReport { id, demand: id, holding: held.sequence, ..ShareReport::default() }).await;
    }
    let entries = applied(&nodes) - before;
    println!("400 reports, {entries} entries");
    assert!(entries <= 4, "{entries} entries for 400 reports");

    let leader = nodes[0].consensus().status().leader.unwrap();
    let position = nodes.iter().position(|node| node.consensus().status().node_id == leader).unwrap();
    nodes.remove(position).shutdown(Duration::from_secs(5)).await;

    // The new leader prolongs what one region proves to hold, and does not know yet that the other holds nothing.
    let proof =
        ShareReport { id: 300, demand: 100, holding: held.sequence, amount: held.amount, left: 14_000_000, ..ShareReport::default() };
    let kept = share(&nodes, "eu", &rate, proof).await;
    assert_eq!(kept.amount, held.amount);
    assert!(kept.sequence > held.sequence, "newer than what the leader before told");
    let other = share(&nodes, "us", &rate, ShareReport { id: 301, demand: 10_000, ..ShareReport::default() }).await;
    assert_eq!((other.amount, other.is_provisional), (0, true));
    // Money that was allocated stays allocated.
    let greedy = ShareReport { id: 302, demand: 1, wanted: 100 * BUDGET, ..ShareReport::default() };
    for _ in 0..50 {
        assert_eq!(share(&nodes, "us", &budget, greedy.clone()).await.amount, 0);
    }
    assert_eq!(share(&nodes, "us", &budget, greedy).await.spent_elsewhere, Some(0), "it is not spent either");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_found_their_cluster_once_and_find_back_to_it() {
    let directory = tempfile::tempdir().unwrap();
    let raft = free_addresses::<3>().await;
    let node = |index| start(by_itself(directory.path(), index, &raft, Duration::ZERO));
    let b = node(1).await;
    let a = node(0).await;
    // One is missing, and could belong to a cluster.
    assert_eq!(a.consensus().status().node_id, 0);
    let c = node(2).await;
    until("three voters", &a, "/cluster", |cluster| voters(cluster) == 3).await;
    good(&c, Method::POST, "/apply", model(1)).await;

    // The founder loses its volume. It must not found a second cluster.
    a.shutdown(Duration::from_secs(5)).await;
    std::fs::remove_dir_all(directory.path().join("a")).unwrap();
    let a = node(0).await;
    until("the state is back", &a, "/resources?kind=model", |seen| seen["resources"].as_array().is_some_and(|all| all.len() == 1)).await;
    until("it votes in the place of the lost one", &b, "/cluster", |cluster| {
        voters(cluster) == 3 && cluster["members"].as_array().is_some_and(|all| all.len() == 3)
    })
    .await;
    stop(vec![a, b, c]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_that_an_edge_remembers_is_not_bootstrapped_again() {
    let directory = tempfile::tempdir().unwrap();
    let raft = free_addresses::<3>().await;
    let b = start(by_itself(directory.path(), 1, &raft, Duration::ZERO)).await;
    // The edge asks a node that may not found anything; the founder hears of it there.
    let hello = Hello { cluster_id: "lost".into(), edge_id: "e".into(), region: "eu".into(), schema_max: u32::MAX, ..Hello::default() };
    let stream = tokio_stream::once(EdgeMessage { body: Some(edge_message::Body::Hello(hello)) });
    let rejected = SyncClient::connect(format!("http://{}", b.bound().sync)).await.unwrap().follow(stream).await;
    assert!(rejected.unwrap_err().message().contains("no cluster"));
    let c = start(by_itself(directory.path(), 2, &raft, Duration::ZERO)).await;
    let founder = by_itself(directory.path(), 0, &raft, Duration::ZERO);
    let a = start(ControlConfig { operations: Some(OpsAddress::Set(([127, 0, 0, 1], 0).into())), ..founder }).await;
    // It has asked them all, and an operator's word is what it waits for.
    let mut probe = String::new();
    let waits = async {
        while !probe.contains("edges follow cluster `lost`") {
            let (status, body) = get(a.bound().operations.unwrap(), "/readyz").await;
            assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
            probe = String::from_utf8(body.to_vec()).unwrap();
        }
    };
    tokio::time::timeout(TIMEOUT, waits).await.unwrap_or_else(|_| panic!("{probe}"));
    assert_eq!(a.consensus().status().node_id, 0);
    good(&a, Method::POST, "/cluster/init", json!({ "cluster_id": "new" })).await;
    stop(vec![a, b, c]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn edges_get_the_whole_bootstrap_delay_after_the_last_peer_is_up() {
    const DELAY: Duration = Duration::from_secs(3);
    let directory = tempfile::tempdir().unwrap();
    let raft = free_addresses::<3>().await;
    let node = |index| start(by_itself(directory.path(), index, &raft, DELAY));
    let a = node(0).await;
    let b = node(1).await;
    let mut status = a.consensus().watch_status();
    assert!(tokio::time::timeout(DELAY, status.wait_for(|status| status.node_id != 0)).await.is_err(), "a peer is missing");
    let last_started = tokio::time::Instant::now();
    let c = node(2).await;
    tokio::time::timeout(TIMEOUT, status.wait_for(|status| status.node_id != 0)).await.unwrap().unwrap();
    assert!(last_started.elapsed() >= DELAY, "bootstrapped after {:?}", last_started.elapsed());
    stop(vec![a, b, c]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silent_node_is_removed_when_running_nodes_get_a_shorter_peer_list() {
    let directory = tempfile::tempdir().unwrap();
    let raft = free_addresses::<3>().await;
    let node = |index| {
        let mut config = by_itself(directory.path(), index, &raft, Duration::ZERO);
        config.consensus.leave_after = Some(Duration::from_secs(1));
        start(config)
    };
    let a = node(0).await;
    let b = node(1).await;
    let c = node(2).await;
    until("three voters", &a, "/cluster", |cluster| voters(cluster) == 3).await;
    stop(vec![c]).await;
    for node in [&a, &b] {
        node.consensus().set_peers(raft[..2].iter().map(SocketAddr::to_string).collect());
    }
    until("the two are alone", &a, "/cluster", |cluster| cluster["members"].as_array().is_some_and(|all| all.len() == 2)).await;
    stop(vec![a, b]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_region_that_gets_smaller_lets_a_node_go_and_takes_it_back_later() {
    let directory = tempfile::tempdir().unwrap();
    let raft = free_addresses::<3>().await;
    let node = |index, named: usize| {
        let mut config = by_itself(directory.path(), index, &raft, Duration::ZERO);
        config.consensus.peers.truncate(named);
        config.consensus.leave_after = Some(Duration::from_secs(1));
        start(config)
    };
    let a = node(0, 3).await;
    let b = node(1, 3).await;
    let c = node(2, 3).await;
    until("three voters", &a, "/cluster", |cluster| voters(cluster) == 3).await;
    let id = c.consensus().status().node_id;
    stop(vec![c, b, a]).await;
    // As an update leaves it: those that stay have a file without the last one.
    let a = node(0, 2).await;
    let b = node(1, 2).await;
    until("the two are alone", &a, "/cluster", |cluster| cluster["members"].as_array().is_some_and(|all| all.len() == 2)).await;
    good(&b, Method::POST, "/apply", model(1)).await;
    // With its old volume, and nobody asks for it.
    let c = node(2, 3).await;
    until("it votes again", &a, "/cluster", |cluster| voters(cluster) == 3).await;
    until("it has what it missed", &c, "/resources?kind=model", |seen| seen["resources"].as_array().is_some_and(|all| all.len() == 1))
        .await;
    assert_eq!(c.consensus().status().node_id, id, "the same node as before");
    stop(vec![a, b, c]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_stop_for_good_leave_first_and_the_last_one_stays() {
    let directory = tempfile::tempdir().unwrap();
    let mut nodes = three(directory.path()).await;
    while nodes.len() > 1 {
        // The leader each time: it hands over before it goes.
        let leader = nodes.iter().position(|node| node.consensus().leads()).unwrap_or_default();
        let node = nodes.remove(leader);
        node.leave(TIMEOUT).await;
        node.shutdown(Duration::from_secs(5)).await;
        let left = good(&nodes[0], Method::GET, "/cluster", Value::Null).await;
        assert_eq!((voters(&left), left["members"].as_array().map(Vec::len)), (nodes.len(), Some(nodes.len())), "{left}");
    }
    nodes[0].leave(TIMEOUT).await;
    good(&nodes[0], Method::POST, "/apply", model(1)).await;
    stop(nodes).await;
}

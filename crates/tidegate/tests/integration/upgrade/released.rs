//! The previous release beside the current binary: rolling upgrades in each order under load, and the rollback.
//!
//! `bash .ci/test upgrade` builds it, and names it in `TIDEGATE_PREVIOUS`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use tidegate_journal::segment;
use tidegate_testkit::wait::blocking::until;

use super::mesh::{EDGES, Mesh, current};

const NODES: u16 = 3;

/// `control-1` leads when an upgrade begins. The followers are interchangeable, so these are all orders of the nodes.
const LEADER_FIRST: [&str; 5] = ["control-1", "control-2", "control-3", "edge-1", "edge-2"];
const LEADER_SECOND: [&str; 5] = ["edge-2", "control-2", "control-1", "edge-1", "control-3"];
const LEADER_LAST: [&str; 5] = ["edge-1", "edge-2", "control-3", "control-2", "control-1"];

#[test]
#[ignore = "needs the previous release: bash .ci/test upgrade"]
fn the_leader_is_upgraded_first() {
    upgrade_and_roll_back(LEADER_FIRST);
}

#[test]
#[ignore = "needs the previous release: bash .ci/test upgrade"]
fn the_leader_is_upgraded_second() {
    upgrade_and_roll_back(LEADER_SECOND);
}

#[test]
#[ignore = "needs the previous release: bash .ci/test upgrade"]
fn the_leader_is_upgraded_last() {
    upgrade_and_roll_back(LEADER_LAST);
}

fn upgrade_and_roll_back(order: [&'static str; 5]) {
    let previous = previous();
    let mesh = Mesh::prepare(NODES);
    let load = Load::new(mesh.install(&previous, NODES));
    let level = mesh.level(1);
    load.during(&mesh, || {
        lead(&mesh, 1);
        for name in order {
            load.replace(&mesh, name, current());
            let Some(node) = node_of(name) else { continue };
            if order.iter().find_map(|name| node_of(name)) == Some(node) {
                // The new binary leads, and the previous one follows, until a minute of uptime is in the log.
                lead(&mesh, node);
                wait_for_uptime(&mesh, node);
                exercise(&mesh);
                lead(&mesh, 1);
            }
            exercise(&mesh);
        }
        assert_eq!([1, 2, 3].map(|node| mesh.level(node)), [level; 3]);
        mesh.write("shipped.yaml", "catalog: shipped\nproviders: {openai: {credentials: [\"file:data/kek.pub\"]}}\n");
        mesh.command(1, &["apply", "-f", "shipped.yaml", "--yes", "--immediate"]);
        mesh.command(1, &["control", "backup", "--output", "backup"]);

        for name in order {
            load.replace(&mesh, name, &previous);
        }
        exercise(&mesh);
        let edges = mesh.admin(1, "/edges");
        assert!(edges["edges"].as_array().unwrap().iter().all(|edge| edge["refused"].is_null()), "{edges}");

        for name in order {
            load.replace(&mesh, name, current());
        }
        mesh.command(2, &["control", "finalize", "--yes"]);
        exercise(&mesh);
    });
    load.assert_recorded(&mesh);
    let served: u64 = load.served.lock().iter().sum();
    until(format_args!("{served} requests on control nodes"), || mesh.admin(1, "/usage?period=all")["total"]["requests"] == served);
    println!("{order:?}: {:?} requests, none failed", load.served.lock());

    // A backup from before the finalization is the way back after it.
    let restored = Mesh::prepare(1);
    std::fs::copy(mesh.path("data/kek.pub"), restored.path("data/kek.pub")).unwrap();
    restored.start("control-1", &previous);
    restored.command(1, &["control", "restore", mesh.path("backup").to_str().unwrap(), "--cluster-id", "restored"]);
    assert!(restored.command(1, &["keys", "list"]).contains("load"));
}

#[test]
#[ignore = "needs the previous release: bash .ci/test upgrade"]
fn the_previous_binary_starts_on_an_edge_s_data_without_a_control_node() {
    let mesh = Mesh::prepare(1);
    let key = mesh.install(&previous(), 1);
    for name in ["control-1", "edge-1", "edge-2"] {
        mesh.stop(name, "TERM");
        mesh.start(name, current());
    }
    let later = mesh.command(1, &["keys", "create", "--name", "later"]).trim().to_owned();
    for edge in EDGES {
        until(format_args!("the key to reach {edge}"), || mesh.get(edge, 0, "/v1/key", &later).0 == 200);
    }
    mesh.stop("control-1", "TERM");
    for edge in EDGES {
        assert_eq!(mesh.chat(edge, &key), 200);
        mesh.stop(edge, "TERM");
        mesh.start(edge, &previous());
        assert_eq!(mesh.chat(edge, &later), 200, "{edge}");
        until(format_args!("both requests in the totals of {edge}"), || mesh.usage(edge)["requests"] == 2);
    }
}

#[test]
#[ignore = "needs the previous release: bash .ci/test upgrade"]
fn a_standalone_edge_keeps_its_usage_over_an_upgrade_and_a_rollback_without_its_journal() {
    const KEY: &str = "tg_test_0123456789_key-of-the-rollback-test";
    let mesh = Mesh::prepare(0);
    let edge = "edge-2";
    let process = fs::read_to_string(mesh.path("edge-2.yaml")).unwrap();
    let providers = fs::read_to_string(mesh.path("mesh.yaml")).unwrap().replace("env:PROVIDER_KEY", "file:provider-key");
    mesh.write("provider-key", "made-up");
    let keys = format!("keys: {{app: {{organisation: acme, digest: \"blake3:{}\"}}}}", blake3::hash(KEY.as_bytes()).to_hex());
    mesh.write("edge-2.yaml", &format!("{}{providers}{keys}\n", process.split("control:").next().unwrap()));

    let previous = previous();
    for (binary, served) in [&previous, current(), &previous, current()].into_iter().zip(1..) {
        mesh.start(edge, binary);
        assert_eq!(mesh.chat(edge, KEY), 200);
        until(format_args!("{served} requests in the totals"), || mesh.usage(edge)["requests"] == served);
        mesh.stop(edge, "TERM");
        if binary == current() {
            let mut command = Command::new(binary);
            assert!(
                command
                    .args(["edge", "--prepare-rollback", "--config", "edge-2.yaml"])
                    .current_dir(mesh.path(""))
                    .status()
                    .unwrap()
                    .success()
            );
        }
        // As after `ledger.keep`.
        let directory = mesh.path("data/edge-2/ledger");
        for number in segment::numbers(&directory).unwrap() {
            fs::remove_file(segment::path(&directory, number)).unwrap();
        }
    }
}

fn previous() -> PathBuf {
    std::env::var("TIDEGATE_PREVIOUS").expect("run `bash .ci/test upgrade`").into()
}

fn node_of(name: &str) -> Option<u16> {
    name.strip_prefix("control-")?.parse().ok()
}

fn lead(mesh: &Mesh, node: u16) {
    let id = mesh.admin(node, "/status")["node_id"].to_string();
    until(format_args!("control-{node} to lead"), || {
        let leads = mesh.admin(node, "/status")["role"] == "leader";
        if !leads {
            mesh.run(node, &["control", "transfer-leader", "--to", &id]);
        }
        leads
    });
}

/// Waits until this node's binary has put a minute's counts into the log, which it does when the minute is over.
fn wait_for_uptime(mesh: &Mesh, node: u16) {
    let deadline = Instant::now() + Duration::from_secs(200);
    while !mesh.admin(node, "/health")["rows"][0]["uptime_5m"].is_number() {
        assert!(Instant::now() < deadline, "no uptime: {}", mesh.admin(node, "/health"));
        mesh.wait_for_members(NODES);
        std::thread::sleep(Duration::from_millis(500));
    }
}

/// Writes through every node, and checks that a revocation reaches every edge.
fn exercise(mesh: &Mesh) {
    mesh.wait_for_members(NODES);
    // A provider that the load does not need.
    mesh.write("spare.yaml", "providers: {spare: {base_url: \"http://127.0.0.1:9/v1\", credentials: [\"file:data/kek.pub\"]}}\n");
    mesh.command(1, &["apply", "-f", "spare.yaml", "--yes", "--immediate"]);
    for node in 1..=NODES {
        mesh.command(node, &["drain", "provider", "spare", "--region", "eu"]);
        mesh.command(node, &["drain", "provider", "spare", "--region", "eu", "--lift"]);
    }
    let key = mesh.command(2, &["keys", "create", "--name", "revoked"]).trim().to_owned();
    mesh.command(3, &["keys", "revoke", &key[8..18], "--wait"]);
    for edge in EDGES {
        until(format_args!("the revocation at {edge}"), || mesh.get(edge, 0, "/v1/key", &key).0 == 401);
    }
    mesh.wait_for_members(NODES);
}

/// Steady requests at both edges, behind a load balancer that takes an edge out before it stops.
struct Load {
    key: String,
    in_service: [RwLock<()>; 2],
    served: Mutex<[u64; 2]>,
}

impl Load {
    fn new(key: String) -> Self {
        Self { key, in_service: Default::default(), served: Mutex::default() }
    }

    /// No request may fail while `work` runs.
    fn during(&self, mesh: &Mesh, work: impl FnOnce() + Send) {
        let stop = AtomicBool::new(false);
        let call = |at: usize| {
            while !stop.load(Ordering::Relaxed) {
                if let Some(_in_service) = self.in_service[at].try_read() {
                    assert_eq!(mesh.chat(EDGES[at], &self.key), 200, "{}", EDGES[at]);
                    self.served.lock()[at] += 1;
                }
                std::thread::sleep(Duration::from_millis(100));
            }
        };
        std::thread::scope(|scope| {
            scope.spawn(|| call(0));
            scope.spawn(|| call(1));
            let outcome = scope.spawn(work).join();
            stop.store(true, Ordering::Relaxed);
            outcome.unwrap();
        });
    }

    fn replace(&self, mesh: &Mesh, name: &str, binary: &Path) {
        let _out_of_service = EDGES.iter().position(|edge| *edge == name).map(|at| self.in_service[at].write());
        mesh.stop(name, "TERM");
        mesh.start(name, binary);
        mesh.wait_for_members(NODES);
    }

    /// Every request is in the usage totals once, whichever binary served it.
    fn assert_recorded(&self, mesh: &Mesh) {
        for (edge, served) in EDGES.into_iter().zip(*self.served.lock()) {
            until(format_args!("{served} requests in the totals of {edge}"), || mesh.usage(edge)["requests"] == served);
        }
    }
}

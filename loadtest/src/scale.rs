//! A production-scale test: simulated edges in 20 regions follow 3 real control nodes, and report health, quality, demand for capacity
//! and usage. See `docs/internals/scaling.md`.
//!
//! | file | job |
//! |---|---|
//! | `cluster` | the control nodes and their configuration |
//! | `keys` | many keys at once, written into a backup |
//! | `traffic` | what edges report |
//! | `edge` | one simulated edge |
//! | `grpc` | gRPC calls that leave messages encoded |
//! | `usage` | the most usage that one control node can store |

mod cluster;
mod edge;
pub(crate) mod grpc;
mod keys;
pub(crate) mod traffic;
pub(crate) mod usage;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tokio::runtime::Runtime;

use crate::process::Usage;
use crate::{console, interrupt};
use cluster::Cluster;
use edge::Fleet;
use traffic::Traffic;

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The `tidegate` binary, built with `--release`.
    #[arg(long, default_value = "target/release/tidegate")]
    binary: PathBuf,
    /// Simulated edges, at least 10. A third of them follow each control node.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(10..=5_000))]
    edges: u64,
    /// API keys in the cluster.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..=1_100_000))]
    keys: u64,
    /// Endpoints in the cluster, 10 for each model.
    #[arg(long, default_value_t = 4_000, value_parser = clap::value_parser!(u64).range(10..=10_000))]
    endpoints: u64,
    /// Requests per second that each edge reports, at least 4.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(4..=5_000))]
    rate: u64,
    /// Seconds between the arrival of the last edge and the measurement of the steady state.
    #[arg(long, default_value_t = 15)]
    warm_up: u64,
    /// Seconds of steady state to measure. Control nodes write usage totals every 30 s and uptime every 60 s.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: u64,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let Arguments { edges, keys, endpoints, rate, .. } = *arguments;
    let directory = tempfile::tempdir().context("create a temporary folder")?;
    console::progress(format!("starting 3 control nodes with {endpoints} endpoints and {keys} keys"));
    let cluster = Cluster::start(
        &arguments.binary,
        directory.path(),
        NODES,
        endpoints,
        keys,
        &cluster::More { mesh: cluster::pools(), node: String::new() },
    )?;
    let traffic = Arc::new(Traffic::new(endpoints, keys, rate));
    console::result(format!("{edges} edges at {rate} requests/s each, {keys} keys, {endpoints} endpoints"));
    console::result(format!("memory without edges: {}", memory(&cluster.usage())));

    let (runtime, fleet) = join(&cluster, &traffic, edges, "start of all edges")?;
    interrupt::sleep_until(Instant::now() + Duration::from_secs(arguments.warm_up))?;
    steady(&cluster, &fleet, Duration::from_secs(arguments.seconds))?;

    let began = Instant::now();
    cluster.revoke()?;
    wait(&fleet.revoked, edges, "edges have the revocation")?;
    console::result(format!("revocation at every edge: {:.2?}", began.elapsed()));

    let began = Instant::now();
    fleet.is_faulty.store(true, Relaxed);
    wait(&fleet.warned, edges, "edges know of the fault")?;
    console::result(format!("provider fault at every edge: {:.2?}", began.elapsed()));

    // Its tasks end with it, and their connections break as those of killed processes do.
    drop(runtime);
    let _restarted = join(&cluster, &traffic, edges, "restart of all edges")?;
    console::result(format!("memory at the end: {}", memory(&cluster.usage())));
    Ok(())
}

/// Starts edges that have no state, all at once, and waits until each has its snapshot.
fn join(cluster: &Cluster, traffic: &Arc<Traffic>, edges: u64, what: &str) -> Result<(Runtime, Arc<Fleet>)> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let fleet = Arc::new(Fleet::new(Arc::clone(traffic), cluster.sync_addresses()));
    let began = Instant::now();
    let before = cluster.usage();
    for number in 0..edges {
        runtime.spawn(edge::run(Arc::clone(&fleet), number));
    }
    wait(&fleet.ready, edges, "edges have a snapshot")?;
    let cpu: Duration = cluster.usage().iter().zip(&before).map(|(after, before)| after.cpu_since(before)).sum();
    let megabytes = fleet.snapshot_bytes.load(Relaxed) as f64 / edges as f64 / 1e6;
    console::result(format!("{what}: {:.1?}, {megabytes:.1} MB per edge, {cpu:.1?} of CPU on all control nodes", began.elapsed()));
    Ok((runtime, fleet))
}

fn steady(cluster: &Cluster, fleet: &Fleet, length: Duration) -> Result<()> {
    let counters = [
        ("messages to edges", &fleet.received.messages),
        ("bytes to edges", &fleet.received.bytes),
        ("messages from edges", &fleet.sent.messages),
        ("bytes from edges", &fleet.sent.bytes),
        ("requests in acknowledged usage", &fleet.stored_requests),
        ("failed usage reports", &fleet.failed_reports),
        ("leases of pools", &fleet.leases),
        ("broken streams", &fleet.broken_streams),
    ];
    let counts = || counters.map(|(_, counter)| counter.load(Relaxed));
    let entries = cluster.raft_index()?;
    let before = cluster.usage();
    let own = Usage::of_self();
    let counted = counts();
    let began = Instant::now();
    interrupt::sleep_until(began + length)?;
    let after = cluster.usage();
    let counts = counts();
    let seconds = began.elapsed().as_secs_f64();
    let cores = |after: &Usage, before: &Usage| format!("{:.3}", after.cpu_since(before).as_secs_f64() / seconds);
    let nodes: Vec<_> = after.iter().zip(&before).map(|(after, before)| cores(after, before)).collect();
    console::result(format!("cores per control node: {}; for the simulation: {}", nodes.join(", "), cores(&Usage::of_self(), &own)));
    console::result(format!("memory: {}", memory(&after)));
    console::result(format!("Raft entries: {:.2}/s", cluster.raft_index()?.saturating_sub(entries) as f64 / seconds));
    for (((name, _), after), before) in counters.iter().zip(counts).zip(counted) {
        console::result(format!("{name}: {:.1}/s", (after - before) as f64 / seconds));
    }
    console::result(format!("largest health view: {} bytes", fleet.largest_view.load(Relaxed)));
    Ok(())
}

fn memory(nodes: &[Usage]) -> String {
    nodes.iter().map(|node| format!("{} MB", node.rss / 1_000_000)).collect::<Vec<_>>().join(", ")
}

fn wait(counter: &AtomicU64, edges: u64, what: &str) -> Result<()> {
    let began = Instant::now();
    while counter.load(Relaxed) < edges {
        ensure!(began.elapsed() < TIMEOUT, "after {TIMEOUT:?}, only {} of {edges} {what}", counter.load(Relaxed));
        interrupt::sleep_until(Instant::now() + Duration::from_millis(5))?;
    }
    Ok(())
}

const TIMEOUT: Duration = Duration::from_secs(180);
const NODES: u64 = 3;
/// The first three have a control node.
const REGIONS: u64 = 20;
const CLUSTER_ID: &str = "scale";

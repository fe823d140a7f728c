//! The cost of usage accounting: one control node gets the reports of a large mesh as fast as it acknowledges them. See `docs/internals/scaling.md`.
//!
//! Every node of a cluster adds up every row, so one node's limit is that of the mesh.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use prost::Message;
use tidegate_proto::v1::{RollupPeriod, UsageBatch, UsageEdge, UsageFound, UsageLookup, UsageQuestion, UsageUpload};
use tokio::task::JoinSet;

use super::cluster::{Cluster, More};
use super::grpc::Connection;
use super::traffic::{Traffic, USAGE_EVERY, unix_millis};
use super::{CLUSTER_ID, REGIONS, keys};
use crate::{console, interrupt};

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The `tidegate` binary, built with `--release`.
    #[arg(long, default_value = "target/release/tidegate")]
    binary: PathBuf,
    /// Simulated edges, in 20 regions.
    #[arg(long, default_value_t = 200, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    edges: u64,
    /// Requests per second of each edge, at least 4. A report has those of 2 s.
    #[arg(long, default_value_t = 750, value_parser = clap::value_parser!(u64).range(4..=5_000))]
    rate: u64,
    /// API keys that have traffic.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..=1_100_000))]
    keys: u64,
    /// Reports of each edge. The node writes its totals every 30 s, so a shorter run leaves that work out.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    reports: u64,
    /// The node's `usage.buffer_bytes`, such as 256MiB [default: that of the node].
    #[arg(long, value_name = "SIZE")]
    buffer: Option<String>,
}

/// Numbers the batches of one edge.
pub(super) struct Source {
    id: Bytes,
    edge: UsageEdge,
    sequence: u64,
}

impl Source {
    pub(super) fn new(name: &str, region: u64) -> Self {
        let edge = UsageEdge { region: format!("region-{region}"), name: name.to_owned(), ..UsageEdge::default() };
        Self { id: Bytes::copy_from_slice(&fastrand::u128(..).to_le_bytes()), edge, sequence: 0 }
    }

    /// An encoded `UsageUpload` with these packed rows.
    pub(super) fn upload(&mut self, rows: Vec<Bytes>) -> Vec<u8> {
        let batch = |rows| {
            self.sequence += 1;
            let edge = Some(UsageEdge { until_ms: unix_millis(), ..self.edge.clone() });
            UsageBatch { source: self.id.clone(), sequence: self.sequence, rows, edge, ..UsageBatch::default() }
        };
        UsageUpload { cluster_id: CLUSTER_ID.to_owned(), batches: rows.into_iter().map(batch).collect() }.encode_to_vec()
    }
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    report(arguments, 0).map(console::result)
}

/// A short run with flushes and reports by model, for the profile of a PGO build.
pub(crate) fn train(binary: &Path) -> Result<()> {
    report(&Arguments { binary: binary.to_owned(), edges: 20, rate: 250, keys: 500, reports: 10, buffer: Some("4MiB".into()) }, 10)
        .map(drop)
}

/// `reads` is the number of reports by model that are read afterwards.
fn report(arguments: &Arguments, reads: u32) -> Result<String> {
    let Arguments { edges, rate, keys, reports, .. } = *arguments;
    let traffic = Traffic::new(ENDPOINTS, keys, rate);
    let per_report = rate * USAGE_EVERY.as_secs();
    let requests = edges * reports * per_report;
    let mut rows = 0;
    let mut all = Vec::new();
    console::progress(format!("preparing the usage of {requests} requests"));
    for number in 0..edges {
        interrupt::check()?;
        let mut source = Source::new(&format!("edge-{number}"), number % REGIONS);
        let upload = |_| {
            let (batches, count) = traffic.usage(number % REGIONS, per_report)?;
            rows += count;
            Ok(source.upload(batches))
        };
        all.push((0..reports).map(upload).collect::<Result<Vec<_>>>()?);
    }
    let directory = tempfile::tempdir().context("create a temporary folder")?;
    let node = arguments.buffer.as_ref().map(|size| format!("usage: {{buffer_bytes: {size:?}}}\n")).unwrap_or_default();
    let cluster = Cluster::start(&arguments.binary, directory.path(), 1, ENDPOINTS, keys, &More { node, mesh: String::new() })?;
    console::progress(format!("reporting {rows} rows"));
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let result = measure(&cluster, all, requests, rows).await?;
        let reader = Connection::open(cluster.sync_addresses()[0]).await?;
        for _ in 0..reads {
            let by_model = UsageQuestion { period: RollupPeriod::Day.into(), by: vec!["model".to_owned()], ..UsageQuestion::default() };
            stored_requests(&reader, by_model).await?;
        }
        Ok(result)
    })
}

/// `uploads` has those of each edge.
async fn measure(cluster: &Cluster, uploads: Vec<Vec<Vec<u8>>>, requests: u64, rows: usize) -> Result<String> {
    let node = cluster.sync_addresses()[0];
    let mut edges = JoinSet::new();
    let reader = Connection::open(node).await?;
    let before = cluster.usage()[0];
    let began = Instant::now();
    for uploads in uploads {
        edges.spawn(async move {
            let connection = Connection::open(node).await?;
            for upload in uploads {
                connection.unary("UsageStore/Report", &upload).await?;
            }
            anyhow::Ok(())
        });
    }
    let mut lookups = Vec::new();
    let mut memory = 0;
    while !edges.is_empty() {
        interrupt::check()?;
        let asked = Instant::now();
        stored_requests(&reader, UsageQuestion { key: Some(keys::id(0)), ..UsageQuestion::default() }).await?;
        lookups.push(asked.elapsed());
        memory = memory.max(cluster.usage()[0].rss);
        tokio::time::sleep(LOOKUP_PAUSE).await;
        while let Some(ended) = edges.try_join_next() {
            ended??;
        }
    }
    let micros = cluster.usage()[0].cpu_since(&before).as_secs_f64() * 1e6;
    let seconds = began.elapsed().as_secs_f64();
    let stored = stored_requests(&reader, UsageQuestion::default()).await?;
    ensure!(stored == requests, "the node has {stored} of {requests} requests");
    lookups.sort_unstable();
    let lines = [
        format!("stored: {:.0} requests/s, for {seconds:.0} s", requests as f64 / seconds),
        format!("CPU of all threads: {:.2} µs per request, {:.2} µs per row", micros / requests as f64, micros / rows as f64),
        format!("lookup of a key meanwhile: median {:.1?}, longest {:.1?}", lookups[lookups.len() / 2], lookups[lookups.len() - 1]),
        format!("peak memory: {} MB", memory / 1_000_000),
    ];
    Ok(lines.join("\n"))
}

async fn stored_requests(connection: &Connection, question: UsageQuestion) -> Result<u64> {
    let lookup = UsageLookup { cluster_id: CLUSTER_ID.to_owned(), questions: vec![question], ..UsageLookup::default() };
    let found = UsageFound::decode(connection.unary("UsageStore/Lookup", &lookup.encode_to_vec()).await?)?;
    Ok(found.results.iter().flat_map(|result| &result.rows).map(|row| row.requests).sum())
}

const ENDPOINTS: u64 = 4_000;
const LOOKUP_PAUSE: Duration = Duration::from_millis(100);

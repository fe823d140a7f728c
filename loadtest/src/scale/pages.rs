//! The console at production size: the CPU that a control node spends on each page, and the page's size. See `docs/internals/console.md`.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::cluster::Cluster;
use super::grpc::Connection;
use super::traffic::{self, Traffic, unix_millis};
use super::usage::Source;
use super::{NODES, TIMEOUT, join};
use crate::{console, interrupt};

#[derive(Debug, clap::Args)]
pub(crate) struct Arguments {
    /// The `tidegate` binary, built with `--release`.
    #[arg(long, default_value = "target/release/tidegate")]
    binary: PathBuf,
    /// Days of usage history.
    #[arg(long, default_value_t = 400, value_parser = clap::value_parser!(u32).range(1..=400))]
    days: u32,
    /// Usage rows of each day.
    #[arg(long, default_value_t = 2_000, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    rows: u64,
    /// Endpoints in the cluster, 10 for each model.
    #[arg(long, default_value_t = 4_000, value_parser = clap::value_parser!(u64).range(10..=10_000))]
    endpoints: u64,
    /// Regions, each with one simulated edge that reports health and usage.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=super::REGIONS))]
    regions: u64,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let Arguments { days, rows, endpoints, regions, .. } = *arguments;
    let directory = tempfile::tempdir().context("create a temporary folder")?;
    console::progress(format!("starting 3 control nodes with {endpoints} endpoints and {KEYS} keys"));
    let cluster = Cluster::start(&arguments.binary, directory.path(), NODES, endpoints, KEYS, &super::cluster::More::default())?;
    let (runtime, _fleet) = join(&cluster, &Arc::new(Traffic::new(endpoints, KEYS, 100)), regions, "start of the edges")?;
    console::progress(format!("reporting {days} days of {rows} usage rows"));
    runtime.block_on(report_history(cluster.sync_addresses()[0], arguments))?;
    console::progress("waiting until the totals are written");
    interrupt::sleep_until(Instant::now() + SETTLE)?;

    let (address, link) = cluster.console()?;
    let (head, _) = get(address, &link[link.find("/sign-in").context("no sign-in link")?..], "")?;
    let cookie = head.lines().find_map(|line| line.strip_prefix("set-cookie: ")?.split(';').next()).context("the sign-in failed")?;
    let measure = |path: &str| -> Result<(f64, usize)> {
        let before = cluster.usage()[0];
        let (head, size) = get(address, path, cookie)?;
        ensure!(head.starts_with("HTTP/1.1 200"), "{path}: {head}");
        Ok((cluster.usage()[0].cpu_since(&before).as_secs_f64() * 1e3, size))
    };
    console::result(format!("{:<40} {:>9} {:>9} {:>8}", "page", "first, ms", "again, ms", "gzip, KB"));
    for path in PAGES {
        let (first, size) = measure(path)?;
        // After the interval of live updates, so that the caches of the present health have expired.
        interrupt::sleep_until(Instant::now() + Duration::from_secs(2))?;
        console::result(format!("{path:<40} {first:>9.0} {:>9.0} {:>8.1}", measure(path)?.0, size as f64 / 1e3));
    }
    console::result(format!("memory: {}", super::memory(&cluster.usage())));
    Ok(())
}

async fn report_history(node: SocketAddr, arguments: &Arguments) -> Result<()> {
    let connection = Connection::open(node).await?;
    let mut source = Source::new("edge-0", 0);
    let today = (unix_millis() / 86_400_000) as u32;
    for day in today - arguments.days..today {
        let rows = traffic::day(day, arguments.rows, KEYS, arguments.endpoints).pack()?;
        connection.unary("UsageStore/Report", &source.upload(vec![rows])).await?;
    }
    Ok(())
}

/// The head of the response, and the size of its body.
fn get(address: SocketAddr, path: &str, cookie: &str) -> Result<(String, usize)> {
    let mut stream = TcpStream::connect(address)?;
    let mut response = Vec::new();
    stream.set_read_timeout(Some(TIMEOUT))?;
    let request =
        format!("GET {path} HTTP/1.1\r\nhost: {address}\r\ncookie: {cookie}\r\naccept-encoding: gzip\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes())?;
    stream.read_to_end(&mut response)?;
    let end = memchr::memmem::find(&response, b"\r\n\r\n").context("a response without a head")?;
    Ok((String::from_utf8_lossy(&response[..end]).into_owned(), response.len() - end - 4))
}

const PAGES: [&str; 24] = [
    "/",
    "/health",
    "/health?range=90d",
    "/health/provider-0",
    "/models",
    "/models/maker/model-0",
    "/rankings",
    "/rankings?by=app",
    "/playground",
    "/usage",
    "/usage?by=key",
    "/usage?days=365",
    "/usage?days=365&by=key",
    "/usage?days=365&scope=organisation:org-1",
    "/statement",
    "/budgets",
    "/requests",
    "/keys",
    "/people",
    "/policies",
    "/settings/endpoints",
    "/settings/providers/edit",
    "/cluster",
    "/changes",
];
const KEYS: u64 = 2_000;
/// Control nodes write totals every 30 s, and the console reads changed ones ahead of its visitors.
const SETTLE: Duration = Duration::from_secs(100);

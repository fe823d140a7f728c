//! Times `tidegate serve` itself: its start after a stop and after a kill, its memory at rest, and what it writes.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use rustix::process::Signal;

use super::client::Client;
use super::generate::{Installation, create_key};
use super::meter::{self, Cost, Meter};
use super::report::{Limit, Report, Row};
use super::site::{Server, Site, TIMEOUT};
use crate::process::{self, Usage};
use crate::{console, interrupt};

/// Returns the server, at rest.
pub(super) fn measure(site: &Site, installation: &Installation, report: &mut Report) -> Result<Server> {
    let size = installation.shape.size;
    let limits = size.limits();
    let ready = Limit::Cpu(limits.ready);

    console::progress("starting serve");
    let mut server = site.serve(&[])?;
    report.add(start_row(READY, &server, &[&installation.spent_key], ready)?);
    meter::rest("serve", server.process.pid())?;

    if report.wants(AT_REST) {
        let cost = Cost { memory: process::memory(server.process.pid(), "RssAnon")?, ..Cost::default() };
        report.add(Row::new(AT_REST, cost, &[Limit::Memory(limits.memory_at_rest)]));
    }
    if report.wants(WRITTEN) {
        let limit = Limit::WrittenPerSecond(limits.written_per_second);
        report.add(trickle(&server, &installation.key, size.repeats(TRICKLE_SECONDS), limit)?);
    }
    if report.wants(READY_AFTER_KILL) {
        let just_spent = spend_a_budget(&server)?;
        interrupt::sleep_until(Instant::now() + KILL_MAY_LOSE)?;
        server.process.stop(Signal::KILL, TIMEOUT)?;
        server = site.serve(&[])?;
        report.add(start_row(READY_AFTER_KILL, &server, &[&just_spent, &installation.spent_key], ready)?);
        meter::rest("serve", server.process.pid())?;
    }
    Ok(server)
}

/// For a server that has just become ready: what it has used until it has responded to the first request of each spent key.
fn start_row(name: &str, server: &Server, spent_keys: &[&str], limit: Limit) -> Result<Row> {
    let mut failure = None;
    for key in spent_keys {
        let status = Client::with_token(server.api, key).chat()?.status;
        if status != NO_BUDGET {
            failure = Some(format!("the first request of a key without budget got {status}"));
        }
    }
    let pid = server.process.pid();
    let cost = Cost { cpu: Usage::of_tree(pid).cpu, wall: server.start, memory: process::memory(pid, "VmHWM")? };
    Ok(Row { failure, ..Row::new(name, cost, &[limit]) })
}

/// Sends one request a second.
fn trickle(server: &Server, key: &str, seconds: u32, limit: Limit) -> Result<Row> {
    console::progress(format!("sending one request a second for {seconds} s"));
    let pid = server.process.pid();
    let client = Client::with_token(server.api, key);
    let before = process::bytes_written(pid)?;
    let meter = Meter::start(pid)?;
    let began = Instant::now();
    for second in 1..=seconds {
        client.chat()?.success().context("call a model")?;
        interrupt::sleep_until(began + Duration::from_secs(second.into()))?;
    }

    let written = (process::bytes_written(pid)? - before) / u64::from(seconds);
    let total = meter.cost()?;
    let cost = Cost { cpu: total.cpu / seconds, wall: total.wall / seconds, ..total };
    Ok(Row { written, note: format!("{:.3} MB/s", written as f64 / 1e6), ..Row::new(WRITTEN, cost, &[limit]) })
}

/// Creates a key with a small budget, and uses it until it is rejected. Returns its secret.
fn spend_a_budget(server: &Server) -> Result<String> {
    let (_, key) = create_key(&server.admin, "spent-before-the-kill", SMALL_BUDGET_USD)?;
    let client = Client::with_token(server.api, &key);
    let began = Instant::now();
    let mut was_served = false;
    while began.elapsed() < TIMEOUT {
        match client.chat()?.status {
            NO_BUDGET if was_served => return Ok(key),
            200 => was_served = true,
            // The edge may not have the key yet.
            _ => interrupt::sleep_until(Instant::now() + Duration::from_millis(20))?,
        }
    }
    bail!("a key with a budget of ${SMALL_BUDGET_USD} was not served and then rejected within {TIMEOUT:?}")
}

pub(super) const NO_BUDGET: u16 = 402;
const READY: &str = "serve: ready, with budgets enforced";
const READY_AFTER_KILL: &str = "serve: ready after kill -9, with budgets enforced";
const AT_REST: &str = "serve: memory at rest";
const WRITTEN: &str = "serve: written at one request a second";
/// Longer than the 30 s after which a control node writes its totals.
const TRICKLE_SECONDS: u32 = 35;
/// Enough for a few requests.
const SMALL_BUDGET_USD: f64 = 0.000_5;
/// The manual says milliseconds.
const KILL_MAY_LOSE: Duration = Duration::from_millis(100);

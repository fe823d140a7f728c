//! Times a new edge on its control node, and what a change of the configuration costs that edge. The edge counts in memory.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::json;

use super::client::Client;
use super::generate::{Installation, create_key};
use super::meter::{self, Cost, Meter};
use super::report::{Limit, Report, Row};
use super::server::NO_BUDGET;
use super::shape::{KEY_BUDGET_USD, ORGANISATION};
use super::site::{CONTROL_DIRECTORY, ControlNode, Edge, Site, TIMEOUT};
use crate::issuer::Issuer;
use crate::{console, interrupt};

pub(super) const NAMES: [&str; 4] = [NEW_EDGE, NEW_KEY, NEW_WORKSPACE, NEXT_REQUEST];

pub(super) fn measure(site: &Site, installation: &Installation, report: &mut Report) -> Result<()> {
    let shape = installation.shape;
    let limits = shape.size.limits();
    let issuer = Issuer::start(installation.issuer)?;
    console::progress("starting the control node");
    let node = site.control_node(CONTROL_DIRECTORY, installation.raft)?;
    // It returns once the node leads.
    site.run(&node, &["history"])?;
    meter::rest("the control node", node.process.pid())?;

    console::progress("starting a new edge");
    let meter = Meter::start(node.process.pid())?;
    let edge = site.edge(&node)?;
    let served = requests_until(&Client::with_token(edge.api, &installation.spent_key), NO_BUDGET);
    let wall = meter.cost()?.wall;
    meter::rest("the edge", edge.process.pid())?;
    meter::rest("the control node", node.process.pid())?;
    let mut row = Row::new(NEW_EDGE, Cost { wall, ..meter.cost()? }, &[Limit::Cpu(limits.new_edge)]);
    match served {
        Ok(count) => row.note = format!("a key without budget got {NO_BUDGET} after {count} other responses"),
        Err(error) => row.failure = Some(format!("a key without budget: {error:#}")),
    }
    report.add(row);

    let changes = shape.size.repeats(CHANGES);
    let change = [Limit::Cpu(limits.change)];
    if report.wants(NEW_KEY) {
        let cost = cost_of_change(&edge, changes, |name| create_key(&node.admin, name, KEY_BUDGET_USD).map(drop))?;
        report.add(Row::new(NEW_KEY, cost, &change));
    }
    if !report.wants(NEW_WORKSPACE) && !report.wants(NEXT_REQUEST) {
        return Ok(());
    }

    let mut people = Vec::new();
    for person in 0..shape.size.repeats(PEOPLE) as usize {
        let client = Client::with_token(edge.api, &issuer.token(shape.claims(person))?);
        requests_until(&client, 200).context("call a model with a person's token")?;
        people.push(client);
    }
    let before = median_request(&people, &edge, &node)?;
    let workspace = json!({"spec": {"organisation": ORGANISATION, "limits": [{"spend_per_month": 30_000}]}});
    let cost = cost_of_change(&edge, changes, |name| {
        node.admin.json("PUT", &format!("/admin/v1/resources/workspace/{name}?immediate=true"), Some(&workspace)).map(drop)
    })?;
    report.add(Row::new(NEW_WORKSPACE, cost, &change));

    // "As before it", with room for noise.
    let limit = Limit::Cpu(2 * before.cpu + Duration::from_millis(1));
    let after = median_request(&people, &edge, &node)?;
    report.add(Row { note: format!("{:.1?} before", before.cpu), ..Row::new(NEXT_REQUEST, after, &[limit]) });
    Ok(())
}

/// Returns how many requests got another status first.
fn requests_until(client: &Client, status: u16) -> Result<u32> {
    let began = Instant::now();
    let mut others = 0;
    loop {
        let got = client.chat()?.status;
        if got == status {
            return Ok(others);
        }
        ensure!(began.elapsed() < TIMEOUT, "the status is still {got} after {TIMEOUT:?}");
        others += 1;
        interrupt::sleep_until(Instant::now() + Duration::from_millis(100))?;
    }
}

/// The edge's mean CPU for one change, beyond what it uses at rest. `make` gets a new name each time.
fn cost_of_change(edge: &Edge, count: u32, make: impl Fn(&str) -> Result<()>) -> Result<Cost> {
    let pid = edge.process.pid();
    let idle = Meter::start(pid)?;
    interrupt::sleep_until(Instant::now() + count * CHANGE_EVERY / 2)?;
    let idle = idle.cost()?;

    let meter = Meter::start(pid)?;
    let mut wall = Duration::ZERO;
    for number in 0..count {
        let began = Instant::now();
        make(&format!("new-{number}"))?;
        wall += began.elapsed();
        interrupt::sleep_until(Instant::now() + CHANGE_EVERY)?;
    }
    meter::rest("the edge", pid)?;
    let busy = meter.cost()?;
    let background = idle.cpu.mul_f64(busy.wall.div_duration_f64(idle.wall));
    Ok(Cost { cpu: busy.cpu.saturating_sub(background) / count, wall: wall / count, memory: busy.memory })
}

/// Sends one request of each person. The CPU is that of the edge and the control node together.
fn median_request(people: &[Client], edge: &Edge, node: &ControlNode) -> Result<Cost> {
    let mut costs = Vec::new();
    for person in people {
        let on_node = Meter::start(node.process.pid())?;
        let on_edge = Meter::start(edge.process.pid())?;
        person.chat()?.success().context("call a model with a person's token")?;
        let cost = on_edge.cost()?;
        costs.push(Cost { cpu: cost.cpu + on_node.cpu(), ..cost });
    }
    costs.sort_by_key(|cost| cost.cpu);
    Ok(costs[costs.len() / 2])
}

const NEW_EDGE: &str = "mesh: a new edge has all budgets, on the control node";
const NEW_KEY: &str = "mesh: one new key, on the edge";
const NEW_WORKSPACE: &str = "mesh: one new workspace, on the edge";
const NEXT_REQUEST: &str = "mesh: a person's next request after a new workspace";
const CHANGES: u32 = 8;
/// Long enough that an edge applies each change by itself.
const CHANGE_EVERY: Duration = Duration::from_secs(1);
const PEOPLE: u32 = 30;

//! Crosses workloads with faults, and scores what clients experience with Tidegate, with Envoy's rules and with an oracle.
//!
//! `docs/internals/testing.md` has the command for the whole scoreboard, and `docs/internals/routing-scoreboard.md` its results.

#![expect(clippy::disallowed_methods, reason = "variables choose the runs")]

mod clients;
mod envoy;
mod oracle;
mod providers;
mod tidegate;
mod workload;

use std::fmt;
use std::time::Duration;

use clients::Score;
use envoy::Envoy;
use oracle::Oracle;
use providers::Fault;
use tidegate::{Deployment, Tidegate};
use workload::Workload;

/// One workload with one fault, summed over seeds.
struct Cell {
    workload: Workload,
    fault: Fault,
    seeds: u64,
    mesh: Score,
    standalone: Score,
    envoy: Score,
    envoy_with_timeout: Score,
    oracle: Score,
}

impl Cell {
    fn of(workload: Workload, fault: Fault, seeds: u64) -> Cell {
        let none = Score::default();
        let mut cell = Cell { workload, fault, seeds, mesh: none, standalone: none, envoy: none, envoy_with_timeout: none, oracle: none };
        for seed in 1..=seeds {
            let requests = workload.requests(seed);
            clients::run(&mut Tidegate::new(workload, Deployment::Mesh), fault, &requests, &mut cell.mesh);
            clients::run(&mut Tidegate::new(workload, Deployment::Standalone), fault, &requests, &mut cell.standalone);
            clients::run(&mut Envoy::new(workload, None), fault, &requests, &mut cell.envoy);
            clients::run(&mut Envoy::new(workload, Some(PER_TRY_TIMEOUT)), fault, &requests, &mut cell.envoy_with_timeout);
            clients::run(&mut Oracle::new(workload, fault), fault, &requests, &mut cell.oracle);
        }
        cell
    }

    /// The requests that failed with 0.4.0 in as many runs: in a mesh, and at standalone edges.
    fn released(&self) -> [f64; 2] {
        let name = format!("{:?} {:?} ", self.workload, self.fault);
        let row = include_str!("simulation/released.txt").lines().find_map(|line| line.strip_prefix(&name)?.split_once(' '));
        row.map_or([0.0; 2], |both| <[&str; 2]>::from(both).map(|mean| mean.parse::<f64>().expect("a number") * self.seeds as f64))
    }

    /// The targets that Tidegate misses.
    fn misses(&self) -> Vec<String> {
        let Cell { mesh, standalone, envoy, oracle, fault, .. } = self;
        let mut misses = Vec::new();
        let mut at_most =
            |name: &str, value: f64, bound: f64| misses.extend((value > bound).then(|| format!("{name}: {value:.1} > {bound:.1}")));
        let [released_mesh, released_standalone] = self.released();
        // Two standard deviations of the difference between two counts.
        let beyond_chance = |own: f64, other: f64| other + 2.0 * (own + other).sqrt();
        at_most("failed, against Envoy", mesh.failed, beyond_chance(mesh.failed, envoy.failed));
        at_most("failed, against 0.4.0", mesh.failed, beyond_chance(mesh.failed, released_mesh));
        at_most("failed standalone, against Envoy", standalone.failed, beyond_chance(standalone.failed, envoy.failed));
        at_most("failed standalone, against 0.4.0", standalone.failed, beyond_chance(standalone.failed, released_standalone));
        at_most("healthy attempts abandoned", mesh.abandoned, 0.0);
        if matches!(fault, Fault::None | Fault::Noise | Fault::AllSlow) {
            at_most("% from the oracle's bill", (100.0 * mesh.bill / oracle.bill - 100.0).abs(), 1.0);
            at_most("% of turns moved", mesh.moved.percent(), oracle.moved.percent() + 1.0);
            return misses;
        }
        if matches!(fault, Fault::Hangs(30..)) || (matches!(fault, Fault::Cuts(30..)) && self.workload != Workload::Quiet) {
            at_most("failed, against half of Envoy", mesh.failed, envoy.failed / 2.0);
        }
        if matches!(fault, Fault::Hangs(30) | Fault::Stalls(30) | Fault::Cuts(30)) {
            at_most("% at the provider after 30 failures", mesh.at_alpha_after_failures.percent(), 10.0);
        }
        if matches!(fault, Fault::Errors(100) | Fault::Hangs(100) | Fault::Stalls(100) | Fault::Cuts(100)) {
            let returned = 100.0 * mesh.at_alpha_in_the_end.percent() / mesh.at_alpha_before.percent();
            at_most("% of the traffic that has not returned", 100.0 - returned, 20.0);
        }
        misses
    }
}

/// A row of the table. Its figures are per run.
impl fmt::Display for Cell {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "| {:?} | {:?} |", self.workload, self.fault)?;
        for score in [self.mesh, self.standalone, self.envoy, self.envoy_with_timeout, self.oracle] {
            let [failed, seconds, dollars] = [score.failed, score.seconds_lost, score.dollars_wasted].map(|sum| sum / self.seeds as f64);
            write!(out, " {failed:.0} / {seconds:.0} / {dollars:.2} |")?;
        }
        write!(out, " {} |", self.misses().join("; "))
    }
}

/// It leaves an impatient client time for a second attempt.
const PER_TRY_TIMEOUT: Duration = Duration::from_secs(30);

const WORKLOADS: [Workload; 10] = [
    Workload::Chat,
    Workload::Agents,
    Workload::Reasoning,
    Workload::LongResponses,
    Workload::ManyModels,
    Workload::FreshEdges,
    Workload::OddTenants,
    Workload::Impatient,
    Workload::WaitingAgents,
    Workload::Quiet,
];

fn faults() -> impl Iterator<Item = Fault> {
    let partial =
        [Fault::Errors, Fault::Hangs, Fault::Stalls, Fault::Cuts, Fault::Slow].into_iter().flat_map(|kind| [10, 30, 100].map(kind));
    let others = [Fault::Flapping, Fault::OneBackend, Fault::OneRegion, Fault::OneEdge];
    [Fault::None, Fault::Noise, Fault::AllSlow].into_iter().chain(partial).chain(others)
}

fn assert_targets(cells: &[(Workload, Fault)]) {
    for (workload, fault) in cells {
        let cell = Cell::of(*workload, *fault, 1);
        assert!(cell.misses().is_empty(), "{cell}");
    }
}

#[test]
fn agents_keep_their_cache_and_nothing_is_abandoned() {
    assert_targets(&[(Workload::Agents, Fault::None), (Workload::Agents, Fault::AllSlow)]);
}

#[test]
fn long_and_odd_requests_are_no_outage() {
    assert_targets(&[Workload::Reasoning, Workload::LongResponses, Workload::OddTenants].map(|workload| (workload, Fault::None)));
}

#[test]
fn a_fault_costs_clients_less_than_with_envoy() {
    assert_targets(
        &[Fault::Cuts(30), Fault::Errors(100), Fault::Stalls(100), Fault::Flapping, Fault::OneEdge].map(|fault| (Workload::Chat, fault)),
    );
    assert_targets(&[
        (Workload::Impatient, Fault::Hangs(30)),
        (Workload::Impatient, Fault::Stalls(30)),
        (Workload::Quiet, Fault::Hangs(30)),
        (Workload::Reasoning, Fault::Hangs(30)),
    ]);
}

/// `SIMULATION_ONLY` chooses rows by their words, such as `Agents Cuts,None`.
#[test]
#[ignore = "prints the whole table; needs an optimized build"]
fn scoreboard() {
    let seeds = std::env::var("SIMULATION_SEEDS").map_or(5, |seeds| seeds.parse().expect("SIMULATION_SEEDS is a number"));
    let only = std::env::var("SIMULATION_ONLY").unwrap_or_default();
    println!("Failed requests / seconds lost / dollars wasted, per run\n");
    println!(
        "| Workload | Fault | Mesh | Standalone edges | Envoy | With a per-try timeout | Oracle | Missed targets |\n|---|---|---|---|---|---|---|---|"
    );
    for workload in WORKLOADS {
        let is_chosen = |row: String| only.split(',').any(|words| words.split_whitespace().all(|word| row.contains(word)));
        for fault in faults().filter(|fault| is_chosen(format!("{workload:?} {fault:?}"))) {
            println!("{}", Cell::of(workload, fault, seeds));
        }
    }
}

//! Crosses workloads with faults, and scores what clients experience with Tidegate, with Envoy's rules and with an oracle.
//!
//! `docs/internals/testing.md` has the command for the whole scoreboard, and `docs/internals/routing-scoreboard.md` its results.

mod calm;
mod clients;
mod envoy;
mod incidents;
mod oracle;
mod providers;
mod released;
mod row;
mod score;
mod tidegate;
mod workload;

use providers::Fault;
use row::Row;
use workload::Workload;

fn faults(workload: Workload) -> Vec<Fault> {
    use Fault::*;
    use Workload::{Agents, Chat, ColdRetrying, LateRegions, Quiet, Retrying, Standby, Unstreamed};

    if workload.has_equal_prices() {
        return vec![None, Noise, AllSlow, SlowStart, SlowOutput, Slow(100), Overload, Hangs(30), Hangs(100)];
    }
    if matches!(workload, Standby | Unstreamed | Retrying | ColdRetrying | LateRegions) {
        return vec![None, Errors(100), Hangs(30), Hangs(100), Stalls(100), Slow(100), Pings];
    }
    let mut all = vec![None, Noise, AllSlow, Flapping, OneBackend, OneRegion, OneEdge];
    all.extend([Errors, Hangs, Stalls, Cuts, Slow].into_iter().flat_map(|kind| [10, 30, 100].map(kind)));
    if matches!(workload, Chat | Agents | Quiet) {
        all.extend([Pings, Throttled(30), Overload, RejectedCredential]);
    }
    all
}

/// `SIMULATION_ONLY` chooses rows by their words, such as `Agents Cuts,None`.
fn chosen_rows() -> impl Iterator<Item = (Workload, Fault)> {
    let only = std::env::var("SIMULATION_ONLY").unwrap_or_default();
    let all = Workload::ALL.into_iter().flat_map(|workload| faults(workload).into_iter().map(move |fault| (workload, fault)));
    all.filter(move |(workload, fault)| {
        let name = [format!("{workload:?}"), format!("{fault:?}")];
        only.split(',').any(|words| words.split_whitespace().all(|word| name.iter().any(|part| part.starts_with(word))))
    })
}

fn assert_targets(rows: &[(Workload, Fault)]) {
    for (workload, fault) in rows {
        let row = Row::of(*workload, *fault, 1);
        assert!(row.misses().is_empty(), "{}\n{row}", Row::HEAD);
    }
}

#[test]
fn agents_keep_their_cache_and_nothing_is_abandoned() {
    assert_targets(&[(Workload::Agents, Fault::None), (Workload::EqualAgents, Fault::AllSlow)]);
}

#[test]
fn long_and_odd_requests_are_no_outage() {
    assert_targets(&[Workload::Reasoning, Workload::LongResponses].map(|workload| (workload, Fault::None)));
}

#[test]
fn a_fault_costs_clients_no_more_than_with_the_last_release() {
    assert_targets(&[
        (Workload::Impatient, Fault::Stalls(30)),
        (Workload::Quiet, Fault::Hangs(30)),
        (Workload::Standby, Fault::Errors(100)),
    ]);
}

#[test]
fn a_new_edge_loses_no_call_to_a_hung_provider() {
    assert_targets(&[(Workload::ColdRetrying, Fault::Hangs(100))]);
}

#[test]
fn the_nearest_and_the_quickest_get_the_traffic() {
    assert_targets(&[(Workload::Deployments, Fault::None), (Workload::EqualChat, Fault::SlowStart)]);
}

#[test]
#[ignore = "the whole table needs an optimized build"]
fn scoreboard() {
    let seeds = std::env::var("SIMULATION_SEEDS").map_or(released::SEEDS, |seeds| seeds.parse().expect("SIMULATION_SEEDS is a number"));
    println!("Failed requests / seconds lost / dollars wasted, per run\n\n{}", Row::HEAD);
    let rows = chosen_rows().map(|(workload, fault)| Row::of(workload, fault, seeds)).inspect(|row| println!("{row}"));
    let missed = rows.filter(|row| !row.misses().is_empty()).count();
    assert_eq!(missed, 0, "rows miss their targets");
}

#[test]
#[ignore = "prints the lines of released.txt, for a release"]
fn figures_for_a_release() {
    chosen_rows().for_each(|(workload, fault)| println!("{}", Row::of(workload, fault, released::SEEDS).as_released()));
}

//! Simulates outages in seeded traffic, and compares our rules with Envoy's. The traffic has 200 Zipf-distributed models, and responses of
//! 0.5 s to 5 minutes with pauses.
//!
//! `docs/testing.md` has the command for all 200 runs, and `docs/health.md` their results.

#![expect(clippy::print_stdout, clippy::disallowed_methods, reason = "variables choose the runs, and their results are printed")]

mod envoy;
mod region;
mod traffic;

use std::ops::Range;

use traffic::{END, FAULT, MENDED, Scenario};

const OUTAGES: [Scenario; 7] = [
    Scenario::Errors,
    Scenario::TruncatedStreams,
    Scenario::StreamsHang,
    Scenario::WholeResponsesHang,
    Scenario::ClientsGiveUp,
    Scenario::Stalls,
    Scenario::Slow,
];
const NO_OUTAGES: [Scenario; 4] = [Scenario::Healthy, Scenario::ShortTimeouts, Scenario::HugeRequests, Scenario::AllSlow];

/// Totals over the runs of one scenario.
#[derive(Debug, Default)]
struct Totals {
    affected: usize,
    with_envoy: usize,
    /// Seeds.
    worse_than_envoy: Vec<u64>,
    /// The seed of each aborted attempt.
    aborted: Vec<u64>,
    /// Seconds, by run; infinite if nothing was noticed.
    detection: Vec<f64>,
    /// Seconds, for the runs in which something was marked down.
    marked_down: Vec<f64>,
    /// Requests for the 180 quiet models, and those of them that went to the cheaper provider: before the fault, and 75 to 90 s after it.
    usual: (usize, usize),
    recovered: (usize, usize),
}

impl Totals {
    /// One run for each seed. Seeds 1 to 40 have as many edges, and then the numbers repeat.
    fn of(scenario: Scenario, seeds: &[u64]) -> Totals {
        let mut totals = Totals::default();
        for &seed in seeds {
            let edges = (seed as usize - 1) % 40 + 1;
            let requests = scenario.requests(edges, seed);
            let results = region::run(scenario, &requests, edges);
            let count = |times: Range<f64>, first_model: usize| {
                let all = requests.iter().zip(&results.at_alpha).filter(|(one, _)| times.contains(&one.at) && one.model >= first_model);
                all.fold((0, 0), |(all, at_alpha), (_, is_at_alpha)| (all + 1, at_alpha + usize::from(*is_at_alpha)))
            };
            let (affected, with_envoy) = (count(FAULT..MENDED, 0).1, envoy::affected(scenario, &requests, edges));
            totals.affected += affected;
            totals.with_envoy += with_envoy;
            totals.worse_than_envoy.extend((affected > with_envoy).then_some(seed));
            totals.marked_down.extend(results.marked_down_after);
            totals.aborted.extend(std::iter::repeat_n(seed, results.aborted));
            totals.detection.push(results.detected_after.unwrap_or(f64::INFINITY));
            for (sum, times) in [(&mut totals.usual, FAULT - 100.0..FAULT), (&mut totals.recovered, END - 15.0..END)] {
                let (all, at_alpha) = count(times, 20);
                *sum = (sum.0 + all, sum.1 + at_alpha);
            }
        }
        totals.detection.sort_by(f64::total_cmp);
        totals.marked_down.sort_by(f64::total_cmp);
        let median = |seconds: &[f64]| seconds.get(seconds.len() / 2).copied().unwrap_or(f64::INFINITY);
        println!(
            "{scenario:?}: {} affected, {} with Envoy; noticed after {:.1} s; {} runs marked down, after {:.1} s; {} aborted; {:.0}% back",
            totals.affected,
            totals.with_envoy,
            median(&totals.detection),
            totals.marked_down.len(),
            median(&totals.marked_down),
            totals.aborted.len(),
            100.0 * totals.recovery(),
        );
        totals
    }

    fn recovery(&self) -> f64 {
        let share = |(all, at_alpha): (usize, usize)| at_alpha as f64 / all as f64;
        share(self.recovered) / share(self.usual)
    }
}

fn assert_outages(seeds: &[u64]) {
    for (scenario, totals) in run(&OUTAGES, seeds) {
        println!("{scenario:?}: seeds that are worse than with Envoy: {:?}", totals.worse_than_envoy);
        assert!(totals.affected <= totals.with_envoy && totals.recovery() >= 0.8, "{scenario:?}: {totals:?}");
    }
}

fn assert_no_false_alarms(seeds: &[u64]) {
    for (scenario, totals) in run(&NO_OUTAGES, seeds) {
        assert_eq!((totals.marked_down.len(), totals.aborted), (0, Vec::new()), "{scenario:?}: runs marked down, and seeds with aborts");
    }
}

/// Runs these scenarios, or only the one that `SIMULATION_SCENARIO` names.
fn run(scenarios: &[Scenario], seeds: &[u64]) -> Vec<(Scenario, Totals)> {
    let only = std::env::var("SIMULATION_SCENARIO").ok();
    let chosen = scenarios.iter().filter(|scenario| only.as_ref().is_none_or(|only| *only == format!("{scenario:?}")));
    chosen.map(|scenario| (*scenario, Totals::of(*scenario, seeds))).collect()
}

/// 5 runs for each number of edges from 1 to 40, or those in `SIMULATION_SEEDS`.
fn all_runs() -> Vec<u64> {
    match std::env::var("SIMULATION_SEEDS") {
        Ok(list) => list.split(',').map(|seed| seed.parse().expect("SIMULATION_SEEDS is a list of numbers, such as 1,4,40")).collect(),
        Err(_) => (1..=200).collect(),
    }
}

#[test]
fn an_outage_affects_no_more_requests_than_with_envoy_and_traffic_returns() {
    assert_outages(&[1, 4]);
}

#[test]
fn without_an_outage_nothing_is_marked_down_or_aborted() {
    assert_no_false_alarms(&[1, 4]);
}

#[test]
#[ignore = "1,400 runs; needs an optimized build"]
fn outages_in_200_runs() {
    assert_outages(&all_runs());
}

#[test]
#[ignore = "800 runs; needs an optimized build"]
fn no_false_alarms_in_200_runs() {
    assert_no_false_alarms(&all_runs());
}

//! Outages in seeded traffic: 200 models by Zipf's law, responses of 0.5 s to 5 minutes with pauses, and Envoy's rules beside ours.
//!
//! `docs/health.md` has the command for all 200 runs, and their results.

#![expect(clippy::print_stdout, clippy::disallowed_methods, reason = "a variable chooses the runs, and their results are printed")]

mod envoy;
mod region;
mod traffic;

use std::ops::Range;

use traffic::{END, FAULT, MENDED, Scenario};

const OUTAGES: [Scenario; 6] =
    [Scenario::Errors, Scenario::Cuts, Scenario::StreamsHang, Scenario::WholeResponsesHang, Scenario::ClientsGiveUp, Scenario::Stalls];
const NO_OUTAGES: [Scenario; 4] = [Scenario::Healthy, Scenario::ShortTimeouts, Scenario::HugeRequests, Scenario::AllSlow];

/// Sums over the runs of one scenario.
#[derive(Debug, Default)]
struct Totals {
    affected: usize,
    with_envoy: usize,
    runs_worse_than_envoy: usize,
    runs_marked_down: usize,
    aborted: usize,
    /// Seconds, by run; infinite if nothing was noticed.
    detection: Vec<f64>,
    /// Requests for the 180 quiet models, and those of them that went to the cheaper provider: before the fault, and 75 to 90 s after it.
    usual: (usize, usize),
    recovered: (usize, usize),
}

impl Totals {
    /// One run for each number of edges. Its position is its seed.
    fn of(scenario: Scenario, edges: &[usize]) -> Totals {
        let mut totals = Totals::default();
        for (seed, edges) in (1..).zip(edges) {
            let requests = scenario.requests(*edges, seed);
            let results = region::run(scenario, &requests, *edges);
            let count = |times: Range<f64>, first_model: usize| {
                let all = requests.iter().zip(&results.at_alpha).filter(|(one, _)| times.contains(&one.at) && one.model >= first_model);
                all.fold((0, 0), |(all, at_alpha), (_, is_at_alpha)| (all + 1, at_alpha + usize::from(*is_at_alpha)))
            };
            let (affected, with_envoy) = (count(FAULT..MENDED, 0).1, envoy::affected(scenario, &requests, *edges));
            totals.affected += affected;
            totals.with_envoy += with_envoy;
            totals.runs_worse_than_envoy += usize::from(affected > with_envoy);
            totals.runs_marked_down += usize::from(results.was_marked_down);
            totals.aborted += results.aborted;
            totals.detection.push(results.detected_after.unwrap_or(f64::INFINITY));
            for (sum, times) in [(&mut totals.usual, FAULT - 100.0..FAULT), (&mut totals.recovered, END - 15.0..END)] {
                let (all, at_alpha) = count(times, 20);
                *sum = (sum.0 + all, sum.1 + at_alpha);
            }
        }
        totals.detection.sort_by(f64::total_cmp);
        println!(
            "{scenario:?}: {} affected, {} with Envoy, {} runs worse; noticed after {:.1} s (median); {} runs marked down; {} aborted; {:.0}% back",
            totals.affected,
            totals.with_envoy,
            totals.runs_worse_than_envoy,
            totals.detection[edges.len() / 2],
            totals.runs_marked_down,
            totals.aborted,
            100.0 * totals.recovery(),
        );
        totals
    }

    fn recovery(&self) -> f64 {
        let share = |(all, at_alpha): (usize, usize)| at_alpha as f64 / all as f64;
        share(self.recovered) / share(self.usual)
    }
}

fn assert_outages(edges: &[usize]) {
    for (scenario, totals) in OUTAGES.map(|scenario| (scenario, Totals::of(scenario, edges))) {
        assert!(totals.affected <= totals.with_envoy && totals.recovery() >= 0.8, "{scenario:?}: {totals:?}");
    }
}

fn assert_no_false_alarms(edges: &[usize]) {
    for (scenario, totals) in NO_OUTAGES.map(|scenario| (scenario, Totals::of(scenario, edges))) {
        assert_eq!((totals.runs_marked_down, totals.aborted), (0, 0), "{scenario:?}");
    }
}

/// 5 runs for each number of edges from 1 to 40, or one for each number in `SIMULATION_EDGES`.
fn all_runs() -> Vec<usize> {
    match std::env::var("SIMULATION_EDGES") {
        Ok(list) => list.split(',').map(|edges| edges.parse().expect("SIMULATION_EDGES is a list of numbers, such as 1,4,40")).collect(),
        Err(_) => (1..=40).cycle().take(200).collect(),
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
#[ignore = "1,200 runs; needs an optimized build"]
fn outages_in_200_runs() {
    assert_outages(&all_runs());
}

#[test]
#[ignore = "800 runs; needs an optimized build"]
fn no_false_alarms_in_200_runs() {
    assert_no_false_alarms(&all_runs());
}

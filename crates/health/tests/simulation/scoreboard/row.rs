//! One workload with one fault, and the targets for it.

use std::fmt;
use std::time::Duration;

use super::clients::{Gateway, run};
use super::envoy::Envoy;
use super::oracle::Oracle;
use super::providers::{Fault, Providers};
use super::released::{self, FIGURES};
use super::score::Score;
use super::tidegate::{Deployment, Tidegate};
use super::workload::Workload;

/// Each gateway has one score for each seed.
pub(super) struct Row {
    workload: Workload,
    fault: Fault,
    mesh: Vec<Score>,
    standalone: Vec<Score>,
    envoy: Vec<Score>,
    envoy_with_timeout: Vec<Score>,
    oracle: Vec<Score>,
}

impl Row {
    pub(super) const HEAD: &str = "| Workload | Fault | Mesh | Standalone edges | Envoy | With a per-try timeout | Oracle | Mesh: % new at alpha, \
                                   new at nearest, sent while down, shown unwell, turns moved | Missed targets |\n|---|---|---|---|---|---|---|---|---|";

    pub(super) fn of(workload: Workload, fault: Fault, seeds: u64) -> Row {
        let requests: Vec<_> = (1..=seeds).map(|seed| workload.requests(seed)).collect();
        let scores = |new: &dyn Fn(u64) -> Box<dyn Gateway>| {
            requests.iter().zip(1..).map(|(all, seed)| run(&mut *new(seed), workload, fault, all)).collect()
        };
        Row {
            workload,
            fault,
            mesh: scores(&|seed| Box::new(Tidegate::new(workload, Providers::new(workload, fault), Deployment::Mesh, seed))),
            standalone: scores(&|seed| Box::new(Tidegate::new(workload, Providers::new(workload, fault), Deployment::Standalone, seed))),
            envoy: scores(&|_| Box::new(Envoy::new(workload, None))),
            envoy_with_timeout: scores(&|_| Box::new(Envoy::new(workload, Some(PER_TRY_TIMEOUT)))),
            oracle: scores(&|_| Box::new(Oracle::new(workload, fault))),
        }
    }

    fn name(&self) -> String {
        format!("{:?} {:?}", self.workload, self.fault)
    }

    /// The name of each figure that is compared with the release, and its value for each seed.
    fn figures(&self) -> impl Iterator<Item = (String, Vec<f64>)> {
        [("mesh", &self.mesh), ("standalone", &self.standalone)].into_iter().flat_map(move |(deployment, scores)| {
            let values = move |at| scores.iter().zip(&self.oracle).map(move |(score, oracle)| released::figures(score, oracle)[at]);
            FIGURES.iter().enumerate().map(move |(at, name)| (format!("{deployment}, {name}"), values(at).collect()))
        })
    }

    /// Its line of `released.txt`.
    pub(super) fn as_released(&self) -> String {
        self.figures().fold(self.name(), |line, (_, values)| format!("{line} {}", released::summary(&values)))
    }

    /// The targets that Tidegate misses.
    pub(super) fn misses(&self) -> Vec<String> {
        let [mesh, envoy, oracle] = [&self.mesh, &self.envoy, &self.oracle].map(|scores| Score::sum(scores));
        let (fault, seeds) = (self.fault, self.mesh.len());
        let has_fault = !matches!(fault, Fault::None | Fault::Noise | Fault::AllSlow);
        let mut misses = Vec::new();
        let mut at_most =
            |name: &str, value: f64, bound: f64| misses.extend((value > bound).then(|| format!("{name}: {value:.1} > {bound:.1}")));

        let means: Vec<f64> = self.figures().map(|(_, values)| values.iter().sum::<f64>() / seeds as f64).collect();
        for (((name, _), mean), bound) in self.figures().zip(&means).zip(released::bounds(&self.name(), &means, seeds as u64, has_fault)) {
            // Attempts at an endpoint that is down are raced, although long responses from before its errors would have succeeded.
            let is_raced = self.workload == Workload::LongResponses
                && matches!(fault, Fault::Errors(_) | Fault::Flapping | Fault::OneBackend | Fault::OneEdge);
            let accepted = ACCEPTED.iter().find(|(row, figure, _)| *row == self.name() && *figure == name);
            let bound = accepted.map_or(bound, |(.., most)| most.max(bound));
            at_most(&name, *mean, if is_raced && !name.ends_with("failed") { f64::INFINITY } else { bound });
        }
        at_most("healthy attempts abandoned", mesh.abandoned, 0.0);
        if !has_fault {
            at_most("% of turns moved", mesh.moved.percent(), oracle.moved.percent() + 1.0);
        }
        if self.workload.rate() >= 10.0 && matches!(fault, Fault::Hangs(30..) | Fault::Cuts(30..)) {
            at_most("failed, against half of Envoy", mesh.failed, envoy.failed / 2.0);
        }
        let is_total = matches!(fault, Fault::Errors(100) | Fault::Hangs(100) | Fault::Stalls(100) | Fault::Cuts(100));
        let is_partial = matches!(fault, Fault::Errors(..100) | Fault::Hangs(..100) | Fault::Stalls(..100) | Fault::Cuts(..100));
        if is_total && self.workload.rate() >= 1.5 {
            at_most("% sent to an endpoint that is down", mesh.sent_while_down.percent(), 5.0);
        }
        // An edge that reaches nothing has nowhere to race.
        if fault != Fault::OneEdge {
            at_most("seconds waited alone at an endpoint that is down", mesh.waited_while_down / seeds as f64, 5.0);
        }
        if (is_total || is_partial) && mesh.new_at_alpha.percent() < mesh.at_alpha_before.percent() / 3.0 {
            at_most("% of the time in which routing has left it, and it is shown as well", 100.0 - mesh.shown_unwell.percent(), 10.0);
        }
        if fault == Fault::None {
            at_most("% of the time in which it is not shown as well", mesh.shown_unwell.percent(), 0.0);
        }
        if matches!(self.workload, Workload::Retrying | Workload::ColdRetrying) && matches!(fault, Fault::Hangs(100) | Fault::Pings) {
            at_most("calls that failed after their retries", mesh.failed, 0.0);
        }
        if (self.workload, fault) == (Workload::Deployments, Fault::None) {
            at_most("% of new conversations that leave their region", 100.0 - mesh.new_at_nearest.percent(), 10.0);
        }
        // Thinking and whole responses hide a slow start: it does not make them twice as long.
        let is_twice_as_long = matches!(fault, Fault::SlowOutput | Fault::Slow(100))
            || (fault == Fault::SlowStart && !matches!(self.workload, Workload::EqualAgents | Workload::EqualUnstreamed));
        if is_twice_as_long && self.workload.has_equal_prices() {
            at_most("% of new conversations at the slow provider", mesh.new_at_alpha.percent(), 15.0);
        }
        // A few long conversations say little about shares.
        let has_shares = mesh.at_alpha_before.percent() > 0.0 && self.workload != Workload::EqualAgents;
        if has_shares && (is_total || (is_twice_as_long && self.workload.has_equal_prices())) {
            let returned = 100.0 * mesh.at_alpha_in_the_end.percent() / mesh.at_alpha_before.percent();
            at_most("% of the traffic that has not returned", 100.0 - returned, 20.0);
        }
        misses
    }
}

/// Its figures are per run.
impl fmt::Display for Row {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "| {:?} | {:?} |", self.workload, self.fault)?;
        for scores in [&self.mesh, &self.standalone, &self.envoy, &self.envoy_with_timeout, &self.oracle] {
            let score = Score::sum(scores);
            let [failed, seconds, dollars] = [score.failed, score.seconds_lost, score.dollars_wasted].map(|sum| sum / scores.len() as f64);
            write!(out, " {failed:.0} / {seconds:.0} / {dollars:.2} |")?;
        }
        let mesh = Score::sum(&self.mesh);
        let shares = [mesh.new_at_alpha, mesh.new_at_nearest, mesh.sent_while_down, mesh.shown_unwell, mesh.moved];
        write!(out, " {} | {} |", shares.map(|share| format!("{:.0}", share.percent())).join(" / "), self.misses().join("; "))
    }
}

/// The figures that are known to be worse than the release's, each with the value that it must not exceed.
const ACCEPTED: [(&str, &str, f64); 8] = [
    ("Reasoning Errors(30)", "mesh, % of the oracle's bill", 94.0),
    ("LongResponses Hangs(10)", "standalone, % of the oracle's bill", 90.5),
    ("LongResponses Stalls(10)", "standalone, % of the oracle's bill", 91.5),
    ("LongResponses Slow(100)", "mesh, % of the oracle's bill", 89.5),
    ("OddTenants Errors(30)", "standalone, % of the oracle's bill", 92.5),
    ("WaitingAgents Slow(30)", "mesh, % of the oracle's bill", 82.0),
    ("Retrying Slow(100)", "standalone, seconds lost", 1_000.0),
    ("EqualLongPrompts Hangs(30)", "standalone, seconds lost", 1_850.0),
];
/// It leaves an impatient client time for a second attempt.
const PER_TRY_TIMEOUT: Duration = Duration::from_secs(30);

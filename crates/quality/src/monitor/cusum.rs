//! Sequential tests: Page's CUSUM for a rise of a failure rate, and its reverse for the recovery.
//!
//! Evidence is a log-likelihood ratio, in nats. Each voter has its own sum, so that the weight of one can be capped.

use crate::finding::Example;
use crate::sample::Defect;

/// Failures among samples. Old ones fade, so these are not whole numbers.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Counts {
    pub(super) failed: f64,
    pub(super) all: f64,
}

/// The evidence against one endpoint.
#[derive(Debug, Default)]
pub(super) struct Test {
    runs: Vec<Run>,
    /// The latest failures of the runs.
    pub(super) examples: Vec<Example>,
}

/// One voter's samples since the evidence began to grow.
#[derive(Debug, Default)]
struct Run {
    voter: u64,
    evidence: f64,
    own: Counts,
    /// The sum of the baselines of `own`.
    expected: f64,
    /// At the model's other endpoints, in the same time.
    peers: Counts,
    defects: [u32; Defect::ALL.len()],
}

/// Whose evidence a test has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    Tenant,
    /// The voter with the most evidence is left out, so that none can convict alone. So is the one with the least, which could hide a fault.
    Shared,
}

/// One sample, as a test sees it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Trial {
    pub(super) voter: u64,
    pub(super) has_failed: bool,
    pub(super) defect: Option<Defect>,
}

impl Counts {
    pub(super) fn of(has_failed: bool) -> Self {
        Self { failed: f64::from(u8::from(has_failed)), all: 1.0 }
    }

    pub(super) fn plus(self, other: Self) -> Self {
        Self { failed: self.failed + other.failed, all: self.all + other.all }
    }

    pub(super) fn rate(self) -> f64 {
        self.failed / self.all.max(1.0)
    }

    /// Keeps the rate, and forgets what is beyond `most` samples.
    pub(super) fn faded(self, most: f64) -> Self {
        let kept = (most / self.all.max(1.0)).min(1.0);
        Self { failed: self.failed * kept, all: self.all * kept }
    }

    /// The evidence that these come from a rate whose odds are `odds_ratio` times those of `baseline`.
    pub(super) fn evidence(self, baseline: f64, odds_ratio: f64) -> f64 {
        self.failed * odds_ratio.ln() - self.all * (baseline * (odds_ratio - 1.0)).ln_1p()
    }
}

impl Test {
    /// Adds a sample of the endpoint. Returns the samples that no longer count as evidence.
    pub(super) fn add(&mut self, trial: Trial, baseline: f64, scope: Scope) -> Counts {
        let Some(run) = entry(&mut self.runs, |run| run.voter == trial.voter) else { return Counts::default() };
        let one = Counts::of(trial.has_failed);
        run.voter = trial.voter;
        // Where failures are common, chance has more tries at the threshold.
        let weight = (1.0 - 1.25 * baseline).max(0.5);
        run.evidence = (run.evidence + weight * one.evidence(baseline, ODDS_RATIO)).max(FLOOR);
        run.own = run.own.plus(one);
        run.expected += baseline;
        trial.defect.into_iter().for_each(|defect| run.defects[defect as usize] += 1);
        if self.evidence(scope) > 0.0 {
            return Counts::default();
        }
        let highest = self.runs.iter().map(|run| run.evidence).fold(f64::MIN_POSITIVE, f64::max);
        let released = self.runs.extract_if(.., |run| run.evidence < highest).fold(Counts::default(), |sum, run| sum.plus(run.own));
        if self.runs.is_empty() {
            self.examples = Vec::new();
        }
        released
    }

    pub(super) fn add_example(&mut self, example: Example) {
        self.examples.push(example);
        self.examples.drain(..self.examples.len().saturating_sub(MAX_EXAMPLES));
    }

    /// Adds a sample of the endpoint after the conclusion. It only corrects the rate, which the run that reached the threshold overstates.
    pub(super) fn count(&mut self, trial: Trial) {
        if let Some(run) = self.runs.iter_mut().find(|run| run.voter == trial.voter) {
            run.expected += run.expected / run.own.all;
            run.own = run.own.plus(Counts::of(trial.has_failed));
        }
    }

    /// Adds a sample of another endpoint.
    pub(super) fn add_peer(&mut self, trial: Trial) {
        if let Some(run) = self.runs.iter_mut().find(|run| run.voter == trial.voter) {
            run.peers = run.peers.plus(Counts::of(trial.has_failed));
        }
    }

    /// That the endpoint fails more often than its baseline.
    pub(super) fn evidence(&self, scope: Scope) -> f64 {
        let each = self.runs.iter().map(|run| run.evidence);
        match scope {
            Scope::Tenant => each.sum(),
            Scope::Shared => without_lowest(each.clone()) - each.fold(0.0, f64::max),
        }
    }

    /// That the other endpoints have stayed at the baseline. It is negative if they have changed too, as they do when the workload changes.
    pub(super) fn peers_unchanged(&self, scope: Scope) -> f64 {
        let odds_ratio = odds_ratio(self.own().rate(), self.expected());
        let each = self.runs.iter().map(|run| -run.peers.evidence(run.expected / run.own.all, odds_ratio));
        match scope {
            Scope::Tenant => each.sum(),
            Scope::Shared => without_lowest(each),
        }
    }

    pub(super) fn own(&self) -> Counts {
        self.runs.iter().fold(Counts::default(), |sum, run| sum.plus(run.own))
    }

    /// The mean baseline of the samples.
    pub(super) fn expected(&self) -> f64 {
        self.runs.iter().map(|run| run.expected).sum::<f64>() / self.own().all.max(1.0)
    }

    pub(super) fn most_frequent_defect(&self) -> Option<Defect> {
        let count = |defect: &Defect| self.runs.iter().map(|run| run.defects[*defect as usize]).sum::<u32>();
        Defect::ALL.into_iter().filter(|defect| count(defect) > 0).max_by_key(count)
    }
}

/// The evidence that an endpoint is back at its baseline, by voter.
#[derive(Debug, Default)]
pub(super) struct Recovery(Vec<(u64, f64)>);

impl Recovery {
    /// Returns the evidence so far.
    pub(super) fn add(&mut self, trial: Trial, baseline: f64, odds_ratio: f64) -> f64 {
        if let Some((voter, evidence)) = entry(&mut self.0, |(voter, _)| *voter == trial.voter) {
            *voter = trial.voter;
            *evidence = (*evidence - Counts::of(trial.has_failed).evidence(baseline, odds_ratio)).max(FLOOR);
        }
        let sum = without_lowest(self.0.iter().map(|(_, evidence)| *evidence));
        if sum <= 0.0 {
            self.0.clear();
        }
        sum
    }
}

/// How much higher the odds of a failure are than expected, within the range that tests can use.
pub(super) fn odds_ratio(observed: f64, expected: f64) -> f64 {
    let odds = |rate: f64| rate.clamp(0.001, 0.8) / (1.0 - rate.clamp(0.001, 0.8));
    (odds(observed) / odds(expected)).max(ODDS_RATIO)
}

fn without_lowest(values: impl Iterator<Item = f64> + Clone) -> f64 {
    values.clone().sum::<f64>() - values.fold(0.0, f64::min)
}

fn entry<T: Default>(all: &mut Vec<T>, is_it: impl Fn(&T) -> bool) -> Option<&mut T> {
    let at = all.iter().position(is_it).unwrap_or(all.len());
    if at == all.len() && at < MAX_VOTERS {
        all.push(T::default());
    }
    all.get_mut(at)
}

/// The rise that is looked for, such as from 1% to 6%. Larger ones are found sooner, and half of it much later.
const ODDS_RATIO: f64 = 6.0;
/// The least evidence of one voter.
const FLOOR: f64 = -2.0;
/// Evidence is reset long before so many voters have added to it.
const MAX_VOTERS: usize = 512;
const MAX_EXAMPLES: usize = 5;

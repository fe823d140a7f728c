//! The data of one experiment, and the rules by which it stops.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};

use super::estimate::{Metric, Pair};
use super::tally::Tally;
use super::{Experiment, Feedback};
use crate::hash;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Progress {
    pub(super) tally: Tally,
    /// When the first and the last request were reported.
    pub(crate) first_ms: u64,
    pub(super) last_ms: u64,
    /// Scores whose name found no room.
    pub(super) ignored_scores: u64,
    /// Counts up with each change.
    pub(crate) version: u64,
    /// Since `recent_ms`. Weeks of good data would hide a new fault in the whole tally.
    #[serde(skip)]
    recent: Tally,
    #[serde(skip)]
    recent_ms: u64,
    /// The newer and the older values of feedback with their times, so that a repeat can replace them.
    #[serde(skip)]
    given: [HashMap<u64, (f64, u64)>; 2],
}

/// Why an experiment has stopped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stop {
    /// For people.
    pub reason: String,
    /// When.
    pub at_ms: u64,
    /// Hash of the limits or the budget. With others, the experiment runs again.
    bounds: u64,
}

impl Stop {
    /// Whether it holds for the experiment as it is configured now.
    #[must_use]
    pub fn holds(&self, experiment: &Experiment) -> bool {
        self.bounds == bounds(experiment)
    }
}

impl Progress {
    pub(crate) fn add(&mut self, tally: &Tally, now_ms: u64) {
        if now_ms.saturating_sub(self.recent_ms) >= RECENT_MS {
            (self.recent, self.recent_ms) = (Tally::default(), now_ms);
        }
        self.tally.merge(tally);
        self.recent.merge(tally);
        if !tally.baseline.is_empty() || !tally.candidate.is_empty() || tally.eligible > 0 {
            self.first_ms = if self.first_ms == 0 { now_ms } else { self.first_ms };
            self.last_ms = now_ms;
        }
        self.version += 1;
    }

    pub(crate) fn add_feedback(&mut self, feedback: &Feedback) {
        self.version += 1;
        let (name, value) = feedback.score.as_ref().map_or(("", 1.0), |(name, value)| (name, *value));
        let names = self.tally.score_names();
        if !name.is_empty() && names.len() >= MAX_SCORES && !names.contains(name) {
            self.ignored_scores += 1;
            return;
        }
        if self.given[0].len() >= MAX_GIVEN {
            self.given = [HashMap::new(), std::mem::take(&mut self.given[0])];
        }
        let key = hash::of_numbers([&*feedback.generation, name].map(hash::of_text));
        let before = self.given.iter().find_map(|given| given.get(&key)).copied();
        if before.is_some_and(|(_, at_ms)| at_ms > feedback.at_ms) {
            return;
        }
        self.given[0].insert(key, (value, feedback.at_ms));
        let group = self.tally.group(feedback.variant, feedback.group);
        let sum = if name.is_empty() { &mut group.complaints } else { group.scores.entry(name.to_owned()).or_default() };
        match before {
            Some((before, _)) => sum.0 += value - before,
            None => sum.add(value),
        }
    }

    /// Whether the experiment must stop now.
    pub(crate) fn stop(&self, experiment: &Experiment, now_ms: u64) -> Option<Stop> {
        let reason = match &experiment.shadow {
            Some(shadow) => (self.tally.spent * 1e6 >= shadow.budget as f64 || self.tally.exhausted_budget >= shadow.budget)
                .then(|| "the budget is spent".to_owned()),
            None => breach(&self.tally, experiment).or_else(|| breach(&self.recent, experiment)),
        };
        Some(Stop { reason: reason?, at_ms: now_ms, bounds: bounds(experiment) })
    }
}

/// The first limit that the candidate exceeds beyond doubt.
fn breach(tally: &Tally, Experiment { limits, .. }: &Experiment) -> Option<String> {
    let checks = [
        (Metric::Errors, ("errors", limits.errors), "errors", 10.0),
        (Metric::Invalid, ("invalid", limits.invalid), "invalid responses", 10.0),
        (Metric::Latency, ("latency", limits.latency), "the response time", 30.0),
        (Metric::Cost, ("cost", limits.cost), "the cost per conversation", 50.0),
    ];
    checks.into_iter().find_map(|(metric, (name, limit), what, least)| {
        let (pair, is_share) = (Pair::of(tally, metric), matches!(metric, Metric::Errors | Metric::Invalid));
        if pair.conversations() < least {
            // With a high share, there may never be a baseline.
            let own = (is_share && pair.candidate.conversations >= least).then(|| pair.estimate(&pair.candidate, BEYOND_DOUBT))?;
            let reason = format!("{what} are at {:.0}% without a baseline, and `limits.{name}` is {limit}", own.value * 100.0);
            return (own.low > ASSUMED_BASELINE + limit && pair.baseline.value <= ASSUMED_BASELINE).then_some(reason);
        }
        let change = pair.change(BEYOND_DOUBT).filter(|change| change.low > limit)?.value;
        Some(match metric {
            Metric::Errors | Metric::Invalid => format!("{what} rose by {:.1} points, and `limits.{name}` is {limit}", change * 100.0),
            _ => format!("{what} is {change:.2} times the baseline's, and `limits.{name}` is {limit}"),
        })
    })
}

fn bounds(Experiment { limits, shadow, .. }: &Experiment) -> u64 {
    match shadow {
        Some(shadow) => shadow.budget,
        None => hash::of_numbers([limits.errors, limits.invalid, limits.latency, limits.cost].map(f64::to_bits)),
    }
}

/// Standard errors. Far more than in a report, because limits are checked again and again.
const BEYOND_DOUBT: f64 = 4.0;
/// The share of errors, and of invalid responses, that a baseline without enough data is assumed to have.
const ASSUMED_BASELINE: f64 = 0.2;
const RECENT_MS: u64 = 3_600_000;
/// With more, the data would not fit into one entry of the log.
const MAX_SCORES: usize = 4;
/// About 3 MB.
const MAX_GIVEN: usize = 50_000;

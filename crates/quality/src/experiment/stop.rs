//! The rules by which an experiment stops.

use serde::{Deserialize, Serialize};

use super::Experiment;
use super::estimate::{Metric, Pair};
use super::progress::Progress;
use super::tally::Tally;
use crate::hash;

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
    /// Whether the experiment must stop now. `limit` is what edges enforce for shadow traffic, in micro-dollars.
    pub(crate) fn stop(&self, experiment: &Experiment, limit: u64, now_ms: u64) -> Option<Stop> {
        let reason = match &experiment.shadow {
            Some(shadow) => {
                let is_exhausted = self.tallies().any(|tally| tally.exhausted_budget >= limit);
                (is_exhausted || self.spent() * 1e6 >= shadow.budget as f64).then(|| "the budget is spent".to_owned())
            }
            None => {
                // Each recent period stands alone, because one without a baseline has no weight among others.
                let recent = self.recent();
                let periods = self.periods(None);
                [&periods[..]].into_iter().chain(recent.chunks(1)).find_map(|periods| breach(periods, experiment))
            }
        };
        Some(Stop { reason: reason?, at_ms: now_ms, bounds: bounds(experiment) })
    }
}

/// The first limit that the candidate exceeds beyond doubt.
fn breach(periods: &[Tally], Experiment { limits, .. }: &Experiment) -> Option<String> {
    let checks = [
        (Metric::Errors, ("errors", limits.errors), "errors", 10.0),
        (Metric::Invalid, ("invalid", limits.invalid), "invalid responses", 10.0),
        (Metric::Latency, ("latency", limits.latency), "the response time", 30.0),
        (Metric::Cost, ("cost", limits.cost), "the cost per conversation", 50.0),
    ];
    checks.into_iter().find_map(|(metric, (name, limit), what, least)| {
        let pair = Pair::of(periods, metric);
        let is_share = matches!(metric, Metric::Errors | Metric::Invalid);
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

//! Estimates from the groups of a tally, by the delete-a-group jackknife (Kott, 2001).
//!
//! The requests of one conversation are not independent, but groups of conversations are. Shadow traffic has the same conversations in the same
//! groups on both sides, so its comparisons are paired without further work.

use super::GROUPS;
use super::tally::{Group, Groups, Sum, Tally};
use crate::interval::Estimate;

/// What is compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Metric<'a> {
    Cost,
    Latency,
    FirstToken,
    Errors,
    Invalid,
    Complaints,
    Judge,
    Score(&'a str),
}

/// A quotient of two totals.
pub(super) struct Ratio {
    pub(super) value: f64,
    /// The denominator.
    pub(super) count: f64,
    /// About how many conversations it rests on.
    pub(super) conversations: f64,
    /// For each group, how much the value changes without it.
    changes: [f64; GROUPS as usize],
}

/// Both variants of one metric.
pub(super) struct Pair<'a> {
    metric: Metric<'a>,
    pub(super) baseline: Ratio,
    pub(super) candidate: Ratio,
}

impl Metric<'_> {
    fn of(self, group: &Group) -> (f64, f64) {
        let sum = match self {
            Self::Cost => return (group.cost.0, group.conversations.count()),
            Self::Complaints => Sum(group.complaints.0.min(group.cost.1 as f64), group.cost.1),
            Self::Latency => group.latency,
            Self::FirstToken => group.first_token,
            Self::Errors => group.errors,
            Self::Invalid => group.invalid,
            Self::Judge => group.judge,
            Self::Score(name) => group.scores.get(name).copied().unwrap_or_default(),
        };
        (sum.0, sum.1 as f64)
    }
}

impl Ratio {
    fn of(groups: &Groups, metric: Metric<'_>) -> Self {
        let (mut parts, mut conversations) = ([(0.0, 0.0); GROUPS as usize], 0.0);
        for (number, group) in groups {
            let part = metric.of(group);
            parts[usize::from(number % GROUPS)] = part;
            conversations += group.conversations.count().max(1.0).min(part.1);
        }
        let (total, count) = parts.iter().fold((0.0, 0.0), |sum, part| (sum.0 + part.0, sum.1 + part.1));
        let value = if count > 0.0 { total / count } else { 0.0 };
        let changes = parts.map(|part| if count > part.1 { (total - part.0) / (count - part.1) - value } else { 0.0 });
        Self { value, count, conversations, changes }
    }

    fn error(&self) -> f64 {
        standard_error(self.changes.into_iter())
    }

    /// Korn and Graubard: Wilson's interval with as many trials as the variance is worth. Few events say little about the variance, so then
    /// each conversation is one trial.
    fn share(&self, z: f64) -> Estimate {
        let value = self.value.clamp(0.0, 1.0);
        let by_variance = (value * (1.0 - value) / self.error().powi(2)).min(self.count);
        let events = by_variance * value.min(1.0 - value);
        Estimate::of_share(value, if events >= 20.0 { by_variance } else { by_variance.min(self.conversations) }, z)
    }
}

impl<'a> Pair<'a> {
    pub(super) fn of(tally: &Tally, metric: Metric<'a>) -> Self {
        Self { metric, baseline: Ratio::of(&tally.baseline, metric), candidate: Ratio::of(&tally.candidate, metric) }
    }

    /// Of the variant that has fewer.
    pub(super) fn conversations(&self) -> f64 {
        self.baseline.conversations.min(self.candidate.conversations)
    }

    /// The value of one variant. `z` is the half width in standard errors.
    pub(super) fn estimate(&self, one: &Ratio, z: f64) -> Estimate {
        match self.metric {
            Metric::Cost if one.value > 0.0 => Estimate::around(one.value.ln(), z * one.error() / one.value).map(f64::exp),
            Metric::Latency | Metric::FirstToken => Estimate::around(one.value, z * one.error()).map(f64::exp),
            Metric::Errors | Metric::Invalid | Metric::Complaints | Metric::Judge => one.share(z),
            Metric::Cost | Metric::Score(_) => Estimate::around(one.value, z * one.error()),
        }
    }

    /// The candidate against the baseline: a multiple for cost and time, and otherwise a difference. `None` if the baseline is free.
    pub(super) fn change(&self, z: f64) -> Option<Estimate> {
        let Self { baseline, candidate, .. } = self;
        Some(match self.metric {
            Metric::Cost if baseline.value <= 0.0 => return None,
            Metric::Cost if candidate.value <= 0.0 => Estimate::around(0.0, 0.0),
            Metric::Cost => {
                let changes =
                    baseline.changes.iter().zip(candidate.changes).map(|(one, other)| other / candidate.value - one / baseline.value);
                Estimate::around((candidate.value / baseline.value).ln(), z * standard_error(changes)).map(f64::exp)
            }
            Metric::Latency | Metric::FirstToken => self.difference(z).map(f64::exp),
            Metric::Errors | Metric::Invalid | Metric::Complaints => candidate.share(z).minus(baseline.share(z)),
            // What one side wins, the other loses.
            Metric::Judge => candidate.share(z).map(|share| 2.0 * share - 1.0),
            Metric::Score(_) => self.difference(z),
        })
    }

    pub(super) fn difference(&self, z: f64) -> Estimate {
        let changes = self.baseline.changes.iter().zip(self.candidate.changes).map(|(one, other)| other - one);
        Estimate::around(self.candidate.value - self.baseline.value, z * standard_error(changes))
    }
}

fn standard_error(changes: impl Iterator<Item = f64>) -> f64 {
    (changes.map(|change| change * change).sum::<f64>() * f64::from(GROUPS - 1) / f64::from(GROUPS)).sqrt()
}

//! Estimates from the groups of a tally, by the delete-a-group jackknife (Kott, 2001).
//!
//! The requests of one conversation are not independent, but groups of conversations are. Shadow traffic has the same conversations in the same
//! groups on both sides, so its comparisons are paired without further work.
//!
//! Each period of one share is estimated by itself. Both variants then give it the same weight, that of Mantel and Haenszel.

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
    /// The lowest and the highest value of a score, if they differ.
    range: Option<(f64, f64)>,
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
    pub(super) fn of(groups: &Groups, metric: Metric<'_>) -> Self {
        let mut parts = [(0.0, 0.0); GROUPS as usize];
        let mut conversations = 0.0;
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

    /// The mean of several periods.
    fn weighted<'r>(periods: impl Iterator<Item = (f64, &'r Self)> + Clone) -> Self {
        let total: f64 = periods.clone().map(|(weight, _)| weight).sum();
        let periods = periods.filter(|(weight, _)| *weight > 0.0).map(|(weight, ratio)| (weight / total, ratio));
        // Kish's effective size.
        let size = |of: fn(&Self) -> f64| {
            let variance: f64 = periods.clone().map(|(weight, ratio)| weight * weight / of(ratio)).sum();
            if variance > 0.0 { (1e6 / variance).round() / 1e6 } else { 0.0 }
        };
        Self {
            value: periods.clone().map(|(weight, ratio)| weight * ratio.value).sum(),
            count: size(|ratio| ratio.count),
            conversations: size(|ratio| ratio.conversations),
            changes: std::array::from_fn(|group| periods.clone().map(|(weight, ratio)| weight * ratio.changes[group]).sum()),
        }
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
    /// `periods` has one tally for each share.
    pub(super) fn of(periods: &[Tally], metric: Metric<'a>) -> Self {
        let pairs: Vec<[Ratio; 2]> =
            periods.iter().map(|tally| [&tally.baseline, &tally.candidate].map(|groups| Ratio::of(groups, metric))).collect();
        let in_common = |[one, other]: &[Ratio; 2]| one.count * other.count / (one.count + other.count).max(1.0);
        // Without a period that has both, each variant stands alone.
        let is_comparable = pairs.iter().any(|pair| in_common(pair) > 0.0);
        let side =
            |at: usize| Ratio::weighted(pairs.iter().map(|pair| (if is_comparable { in_common(pair) } else { pair[at].count }, &pair[at])));
        let ranges =
            periods.iter().filter_map(|tally| if let Metric::Score(name) = metric { tally.ranges.get(name).copied() } else { None });
        let range = ranges.reduce(|one, other| (one.0.min(other.0), one.1.max(other.1))).filter(|(low, high)| low < high);
        let mut pair = Self { metric, range, baseline: side(0), candidate: side(1) };
        if !is_comparable && pair.candidate.count > 0.0 {
            // The baseline's data is of another time.
            pair.baseline = Ratio::of(&Groups::new(), metric);
        }
        pair
    }

    /// Of the variant that has fewer.
    pub(super) fn conversations(&self) -> f64 {
        self.baseline.conversations.min(self.candidate.conversations)
    }

    /// The value of one variant. `z` is the half width in standard errors.
    pub(super) fn estimate(&self, one: &Ratio, z: f64) -> Estimate {
        let half = (z * one.error()).hypot(self.unseen(one, z));
        match self.metric {
            Metric::Cost if one.value > 0.0 => Estimate::around(one.value.ln(), half / one.value).map(f64::exp),
            Metric::Cost => Estimate { value: 0.0, low: 0.0, high: half },
            Metric::Latency | Metric::FirstToken => Estimate::around(one.value, half).map(f64::exp),
            Metric::Errors | Metric::Invalid | Metric::Complaints | Metric::Judge => one.share(z),
            Metric::Score(_) => {
                let (low, high) = self.range.unwrap_or((f64::MIN, f64::MAX));
                Estimate::around(one.value, half).map(|value| value.clamp(low, high))
            }
        }
    }

    /// What rare values that have not come yet could add to the half width, as Wilson's interval has it for a share without any event.
    fn unseen(&self, one: &Ratio, z: f64) -> f64 {
        let spread = match (self.metric, self.range) {
            (Metric::Cost, _) if one.value > 0.0 => one.value,
            (Metric::Cost, _) => self.baseline.value.max(self.candidate.value).max(LEAST_COST),
            (Metric::Latency | Metric::FirstToken, _) => std::f64::consts::LN_2,
            (_, Some((low, high))) => high - low,
            (_, None) => one.value.abs().max(1.0),
        };
        spread * z * z / one.conversations.max(1.0)
    }

    /// The candidate against the baseline: a multiple for cost and time, and otherwise a difference. `None` if the baseline is free.
    pub(super) fn change(&self, z: f64) -> Option<Estimate> {
        let Self { baseline, candidate, .. } = self;
        Some(match self.metric {
            Metric::Cost if baseline.value <= 0.0 => return None,
            Metric::Cost if candidate.value <= 0.0 => self.estimate(candidate, z).map(|cost| cost / baseline.value),
            Metric::Cost => {
                let changes =
                    baseline.changes.iter().zip(candidate.changes).map(|(one, other)| other / candidate.value - one / baseline.value);
                let unseen = (self.unseen(baseline, z) / baseline.value).hypot(self.unseen(candidate, z) / candidate.value);
                Estimate::around((candidate.value / baseline.value).ln(), unseen.hypot(z * standard_error(changes))).map(f64::exp)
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
        let unseen = self.unseen(&self.baseline, z).hypot(self.unseen(&self.candidate, z));
        Estimate::around(self.candidate.value - self.baseline.value, unseen.hypot(z * standard_error(changes)))
    }
}

fn standard_error(changes: impl Iterator<Item = f64>) -> f64 {
    (changes.map(|change| change * change).sum::<f64>() * f64::from(GROUPS - 1) / f64::from(GROUPS)).sqrt()
}

/// US dollars.
const LEAST_COST: f64 = 1e-6;

//! What an experiment's comparisons add up to, and the change that follows from it.

use serde::{Deserialize, Serialize};

use super::report::{Comparison, ComparisonResult, Unit};
use super::{Experiment, StopLimits};

/// Whether the candidate can replace the baseline.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Conclusion {
    /// The intervals of errors, invalid responses, response time and cost are within `limits`, and no score or verdict is worse.
    GoodEnough,
    /// A metric is beyond its limit, or a score or verdict is worse.
    Worse {
        /// The labels of those metrics. Empty if the split has stopped for those of the last hour, or of other workspaces.
        metrics: Vec<String>,
    },
    /// An interval includes its limit.
    NeedsData {
        /// About how many more conversations decide it, if the figures stay as they are. Null if no number will: a figure is at its limit, or
        /// the share leaves a variant without any.
        conversations: Option<u64>,
    },
}

/// A comparison, with the conversations of the variant that has fewer.
pub(super) type Measured<'a> = (&'a Comparison, f64);

impl Conclusion {
    /// `conversations` are those of the experiment so far, and `least` those that a metric needs in each variant.
    pub(super) fn of(experiment: &Experiment, comparisons: &[Measured<'_>], is_stopped: bool, conversations: u64, least: f64) -> Self {
        let limit = |one: &Comparison| limit_of(&experiment.limits, &one.metric);
        let is_worse = |one: &&Comparison| match (limit(one), one.change) {
            (Some(limit), Some(change)) => change.low > limit,
            _ => one.verdict == ComparisonResult::Worse && one.unit != Unit::Seconds,
        };
        let metrics: Vec<String> = comparisons.iter().map(|(one, _)| *one).filter(is_worse).map(|one| one.label.clone()).collect();
        if is_stopped || !metrics.is_empty() {
            return Self::Worse { metrics };
        }
        let smaller_share = if experiment.shadow.is_some() { 1.0 } else { experiment.share.min(1.0 - experiment.share) };
        let so_far = conversations as f64;
        // With inspection turned off, there never are invalid responses to count.
        let is_counted = |one: &Comparison, size: f64| one.metric != "invalid" || size > 0.0 || one.baseline.or(one.candidate).is_some();
        let decides = |(one, size): &&Measured<'_>| (limit(one).is_some() || one.metric == "judge") && is_counted(one, *size);
        let needed = comparisons.iter().filter(decides).map(|(one, size)| match (limit(one), one.change) {
            _ if one.verdict == ComparisonResult::NotEnoughData && *size >= 1.0 => so_far * least / size,
            _ if one.verdict == ComparisonResult::NotEnoughData => so_far + least / smaller_share,
            (Some(limit), Some(change)) if change.high > limit => {
                let half = if change.value < limit { change.high - change.value } else { change.value - change.low };
                let narrower = half / (limit - change.value).abs();
                // Without any event, an interval narrows with the size itself, and not with its root.
                let has_events = [one.baseline, one.candidate].iter().flatten().any(|estimate| estimate.value > 0.0);
                so_far * if has_events { narrower * narrower } else { narrower }
            }
            _ => 0.0,
        });
        match needed.fold(0.0, f64::max) {
            0.0 => Self::GoodEnough,
            needed => {
                let is_in_reach = needed <= MOST_CONVERSATIONS && smaller_share > 0.0;
                Self::NeedsData { conversations: is_in_reach.then(|| rounded_up((needed - so_far).max(1.0))) }
            }
        }
    }

    /// As a sentence.
    #[must_use]
    pub fn text(&self) -> String {
        match self {
            Self::GoodEnough => "Good enough: the candidate is within all limits.".to_owned(),
            Self::Worse { metrics } if metrics.is_empty() => "Worse: the candidate has exceeded a limit.".to_owned(),
            Self::Worse { metrics } => format!("Worse: {}.", metrics.join(", ")),
            Self::NeedsData { conversations: Some(more) } => format!("Not decided: it needs about {more} more conversations."),
            Self::NeedsData { conversations: None } => {
                "Not decided, and more of the same will not do: a figure is at its limit, or the share leaves a variant out.".to_owned()
            }
        }
    }
}

impl Experiment {
    /// The YAML that gives the candidate all of its traffic.
    pub(super) fn promotion(&self) -> String {
        let quoted = |text: &str| serde_json::Value::from(text).to_string();
        let StopLimits { errors, invalid, latency, cost } = self.limits;
        let lines = [
            Some(format!("model: {}", quoted(&self.model))),
            Some(format!("candidate: {}", quoted(&self.candidate))),
            self.provider.as_deref().map(|provider| format!("provider: {}", quoted(provider))),
            Some(format!("workspaces: [{}]", self.workspaces.iter().map(|name| quoted(name)).collect::<Vec<_>>().join(", "))),
            Some(format!("limits: {{ errors: {errors}, invalid: {invalid}, latency: {latency}, cost: {cost} }}")),
            Some(format!("share: 1   # was {}{}", self.share, if self.shadow.is_some() { ", with `shadow`" } else { "" })),
        ];
        lines.into_iter().flatten().fold(format!("experiments:\n  {}:\n", quoted(&self.name)), |yaml, line| format!("{yaml}    {line}\n"))
    }
}

fn limit_of(limits: &StopLimits, metric: &str) -> Option<f64> {
    match metric {
        "errors" => Some(limits.errors),
        "invalid" => Some(limits.invalid),
        "latency" => Some(limits.latency),
        "cost" => Some(limits.cost),
        _ => None,
    }
}

/// To 2 significant digits.
fn rounded_up(count: f64) -> u64 {
    let unit = 10_f64.powf((count.log10().floor() - 1.0).max(0.0));
    ((count / unit).ceil() * unit) as u64
}

const MOST_CONVERSATIONS: f64 = 1e8;

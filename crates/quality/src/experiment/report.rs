//! The report of an experiment, for the admin API, the CLI and the console.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::estimate::{Metric, Pair, Ratio};
use super::progress::Progress;
use super::tally::{Groups, Tally};
use super::{Conclusion, Experiment, Stop};
use crate::interval::Estimate;

/// What an experiment has shown so far.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ExperimentReport {
    /// Its name.
    pub name: String,
    /// `split` or `shadow`.
    pub kind: String,
    /// Whether it runs.
    pub status: Status,
    /// Why it has stopped.
    pub reason: Option<String>,
    /// Of the conversations, from 0 to 1.
    pub share: f64,
    /// Whose requests take part.
    pub workspaces: Vec<String>,
    /// The model that clients ask for.
    pub baseline: VariantSize,
    /// The model that is tried.
    pub candidate: VariantSize,
    /// One for each metric.
    pub comparisons: Vec<Comparison>,
    /// What they add up to.
    pub conclusion: Option<Conclusion>,
    /// The YAML that gives the candidate all of the traffic. Null unless it is good enough, and has less.
    pub promotion: Option<String>,
    /// Null without enough data, or with less than a day of it.
    pub monthly_saving: Option<Saving>,
    /// Requests that did not take part: the candidate could not serve them, or shadow traffic had no room.
    pub skipped: u64,
    /// Scores that were dropped, because an experiment has at most 4 names of scores.
    pub ignored_scores: u64,
    /// Copies on which the judge has given a verdict; null without a judge.
    pub judged: Option<u64>,
    /// US dollars that shadow traffic has spent; null for a split.
    pub spent_usd: Option<f64>,
    /// US dollars that shadow traffic may spend.
    pub budget_usd: Option<f64>,
}

/// Whether an experiment runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// It gets its share.
    Running,
    /// A split has exceeded a limit.
    Stopped,
    /// Shadow traffic has reached its budget or its end date.
    Ended,
}

/// How much traffic a variant had.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VariantSize {
    /// Its model, and its provider if it has only one.
    pub model: String,
    /// Estimated, within about 3%.
    pub conversations: u64,
    /// Exact.
    pub requests: u64,
}

/// One metric of both variants.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Comparison {
    /// `cost`, `latency`, `first_token`, `errors`, `invalid`, `complaints`, `judge` or `score:NAME`.
    pub metric: String,
    /// For people.
    pub label: String,
    /// Of the values.
    pub unit: Unit,
    /// Null without enough data, as are the next two.
    pub baseline: Option<Estimate>,
    /// The candidate's value.
    pub candidate: Option<Estimate>,
    /// The candidate against the baseline: a multiple for dollars and seconds, and otherwise a difference.
    pub change: Option<Estimate>,
    /// What the interval of `change` says about the candidate.
    pub verdict: ComparisonResult,
}

/// The unit of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Unit {
    /// US dollars.
    Usd,
    /// Seconds.
    Seconds,
    /// From 0 to 1.
    Share,
    /// That of a client's score.
    Score,
}

/// The result of one comparison. A higher score counts as better.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "schema", schemars(rename = "Verdict"))]
pub enum ComparisonResult {
    /// A variant has fewer than 50 conversations with this metric.
    NotEnoughData,
    /// The interval includes no change.
    NoClearDifference,
    /// The candidate is better.
    Better,
    /// The candidate is worse.
    Worse,
}

/// What moving all of the experiment's traffic to the candidate would save in 30 days.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Saving {
    /// US dollars; negative if the candidate costs more.
    pub usd: Estimate,
    /// The length of the traffic that it is extrapolated from.
    pub from_seconds: u64,
}

impl Progress {
    /// Of all workspaces, or `only` of some. That has nothing of the others.
    pub(crate) fn report(
        &self,
        experiment: &Experiment,
        stop: Option<&Stop>,
        only: Option<&BTreeSet<String>>,
        now_ms: u64,
    ) -> ExperimentReport {
        let shadow = experiment.shadow.as_ref();
        let periods = &self.periods(only);
        let mut tally = Tally::default();
        periods.iter().for_each(|period| tally.merge(period));
        let (status, reason) = match (shadow, stop.filter(|stop| stop.holds(experiment))) {
            (None, Some(_)) if only.is_some() => (Status::Stopped, Some("the candidate has exceeded a limit".to_owned())),
            (None, Some(stop)) => (Status::Stopped, Some(stop.reason.clone())),
            (Some(_), Some(stop)) => (Status::Ended, Some(stop.reason.clone())),
            (Some(shadow), None) if now_ms / 1_000 >= shadow.until => (Status::Ended, Some("its end date has passed".to_owned())),
            (_, None) => (Status::Running, None),
        };
        // A copy that fails costs nothing, and has no fallback that would.
        let has_cost = shadow.is_none() || Pair::of(periods, Metric::Errors).difference(Z).low <= MAX_FAILED_COPIES;
        let mut metrics: Vec<_> = has_cost.then_some(Metric::Cost).into_iter().chain([Metric::Latency]).collect();
        metrics.extend(tally.baseline.values().any(|group| group.first_token.1 > 0).then_some(Metric::FirstToken));
        metrics.extend([Metric::Errors, Metric::Invalid]);
        metrics.extend(shadow.is_none().then_some(Metric::Complaints));
        metrics.extend(shadow.and_then(|shadow| shadow.judge.as_ref()).map(|_| Metric::Judge));
        metrics.extend(tally.score_names().into_iter().map(Metric::Score));
        let at = experiment.provider.as_ref().map(|provider| format!(" at {provider}")).unwrap_or_default();
        let pairs: Vec<Pair<'_>> = metrics.iter().map(|metric| Pair::of(periods, *metric)).collect();
        let comparisons: Vec<Comparison> =
            metrics.iter().zip(&pairs).map(|(metric, pair)| Comparison::of(*metric, pair, experiment)).collect();
        let baseline = VariantSize::of(experiment.model.clone(), &tally.baseline);
        let candidate = VariantSize::of(format!("{}{at}", experiment.candidate), &tally.candidate);
        let conversations = candidate.conversations + if shadow.is_some() { 0 } else { baseline.conversations };
        let measured: Vec<_> = comparisons.iter().zip(pairs.iter().map(Pair::conversations)).collect();
        let conclusion = Conclusion::of(experiment, &measured, status == Status::Stopped, conversations, LEAST_CONVERSATIONS);
        let can_be_promoted = conclusion == Conclusion::GoodEnough && only.is_none() && (shadow.is_some() || experiment.share < 1.0);
        let included = |only: &BTreeSet<String>| only.iter().filter(|name| experiment.includes(Some(name))).cloned().collect();
        ExperimentReport {
            name: experiment.name.clone(),
            kind: if shadow.is_some() { "shadow" } else { "split" }.to_owned(),
            status,
            reason,
            share: experiment.share,
            workspaces: only.map_or_else(|| experiment.workspaces.clone(), included),
            baseline,
            candidate,
            comparisons,
            conclusion: Some(conclusion),
            promotion: can_be_promoted.then(|| experiment.promotion()),
            monthly_saving: self.saving(experiment, periods).filter(|_| has_cost),
            skipped: tally.skipped,
            ignored_scores: if only.is_some() { 0 } else { self.head.ignored_scores },
            judged: shadow.and_then(|shadow| shadow.judge.as_ref()).map(|_| tally.candidate.values().map(|group| group.judge.1).sum()),
            spent_usd: shadow.map(|_| if only.is_some() { tally.spent } else { self.spent() }),
            budget_usd: shadow.filter(|_| only.is_none()).map(|shadow| shadow.budget as f64 / 1e6),
        }
    }

    /// What the traffic would cost at the baseline, times the part of it that the candidate saves.
    fn saving(&self, experiment: &Experiment, periods: &[Tally]) -> Option<Saving> {
        let cost = Some(Pair::of(periods, Metric::Cost))
            .filter(|cost| cost.conversations() >= LEAST_CONVERSATIONS && cost.baseline.value > 0.0)?;
        let from_seconds = Some(self.head.last_ms.saturating_sub(self.head.first_ms) / 1_000).filter(|seconds| *seconds >= DAY_SECONDS)?;
        let at_baseline = |period: &Tally| {
            let [baseline, candidate] = [&period.baseline, &period.candidate].map(|groups| Ratio::of(groups, Metric::Cost));
            let own = baseline.value * baseline.count;
            match experiment.shadow {
                Some(_) if period.eligible_cost > 0.0 => period.eligible_cost,
                Some(_) => own * (period.eligible as f64 / requests(&period.baseline).max(1) as f64).max(1.0),
                None if baseline.conversations >= LEAST_CONVERSATIONS || cost.candidate.value <= 0.0 => {
                    own + baseline.value * candidate.count
                }
                None => own + candidate.value * candidate.count * cost.baseline.value / cost.candidate.value,
            }
        };
        let monthly = periods.iter().map(at_baseline).sum::<f64>() * (30 * DAY_SECONDS) as f64 / from_seconds as f64;
        Some(Saving { usd: cost.difference(Z).map(|more| monthly * (-more / cost.baseline.value).min(1.0)), from_seconds })
    }
}

impl ExperimentReport {
    /// Which conversations go where, as a sentence.
    #[must_use]
    pub fn setup(&self) -> String {
        let whose =
            if self.workspaces.iter().any(|name| name == "*") { String::new() } else { format!(" in {}", self.workspaces.join(", ")) };
        let (kind, verb) = if self.kind == "shadow" { ("Shadow traffic", "are copied") } else { ("A split", "go") };
        let percent = (self.share * 1e4).round() / 100.0;
        format!("{kind}: {percent}% of the conversations with {}{whose} {verb} to {}.", self.baseline.model, self.candidate.model)
    }

    /// The monthly saving, as a sentence.
    #[must_use]
    pub fn saving_text(&self) -> String {
        let Some(Saving { usd, from_seconds }) = self.monthly_saving else {
            return "Monthly saving: not enough data. It takes at least a day of traffic.".to_owned();
        };
        let dollars = |usd: f64| format!("{}${}", if usd < 0.0 { "-" } else { "" }, significant(usd.abs()));
        let time = if from_seconds < 2 * DAY_SECONDS {
            format!("{} hours", from_seconds / 3_600)
        } else {
            format!("{} days", from_seconds / DAY_SECONDS)
        };
        let value = dollars(usd.value);
        let low = dollars(usd.low);
        let high = dollars(usd.high);
        format!("Monthly saving with only the candidate: {value} ({low} to {high}), extrapolated from {time} of traffic.")
    }

    /// What else a reader has to know, as sentences.
    #[must_use]
    pub fn notes(&self) -> Vec<String> {
        let lacks_data = self.comparisons.iter().any(|comparison| comparison.verdict == ComparisonResult::NotEnoughData);
        [
            self.comparisons.iter().all(|one| one.metric != "cost").then(|| "Too many copies have failed to compare the cost.".to_owned()),
            lacks_data.then(|| format!("A metric needs {LEAST_CONVERSATIONS} conversations in each variant.")),
            self.spent_usd.zip(self.budget_usd).map(|(spent, budget)| format!("Spent: ${} of ${budget}.", significant(spent))),
            self.judged.map(|judged| format!("The judge has given a verdict on {judged} of {} copies.", self.candidate.requests)),
            (self.skipped > 0).then(|| format!("Requests that could not take part: {}.", self.skipped)),
            (self.ignored_scores > 0).then(|| format!("Scores beyond the first 4 names were dropped: {}.", self.ignored_scores)),
        ]
        .into_iter()
        .flatten()
        .collect()
    }
}

impl VariantSize {
    fn of(model: String, groups: &Groups) -> Self {
        let conversations = groups.values().map(|group| group.conversations.count()).sum::<f64>().round() as u64;
        Self { model, conversations: conversations.min(requests(groups)), requests: requests(groups) }
    }
}

fn requests(groups: &Groups) -> u64 {
    groups.values().map(|group| group.cost.1).sum()
}

impl Comparison {
    fn of(metric: Metric<'_>, pair: &Pair<'_>, experiment: &Experiment) -> Self {
        let judge = experiment.shadow.as_ref().and_then(|shadow| shadow.judge.as_deref()).unwrap_or_default();
        let (name, label, unit) = match metric {
            Metric::Cost => ("cost".into(), "Cost per conversation".into(), Unit::Usd),
            Metric::Latency => ("latency".into(), "Response time".into(), Unit::Seconds),
            Metric::FirstToken => ("first_token".into(), "Time to first token".into(), Unit::Seconds),
            Metric::Errors => ("errors".into(), "Errors".into(), Unit::Share),
            Metric::Invalid => ("invalid".into(), "Invalid responses".into(), Unit::Share),
            Metric::Complaints => ("complaints".into(), "Complaints".into(), Unit::Share),
            Metric::Judge => ("judge".into(), format!("Preferred by the model {judge}"), Unit::Share),
            Metric::Score(name) => (format!("score:{name}"), format!("Score: {name}"), Unit::Score),
        };
        let estimate = |one: &Ratio| (one.conversations >= LEAST_CONVERSATIONS).then(|| pair.estimate(one, Z));
        let baseline = estimate(&pair.baseline);
        let candidate = estimate(&pair.candidate);
        let change = baseline.and(candidate).and_then(|_| pair.change(Z));
        let same = if matches!(unit, Unit::Usd | Unit::Seconds) { 1.0 } else { 0.0 };
        let higher_is_better = matches!(metric, Metric::Judge | Metric::Score(_));
        let verdict = match (baseline.and(candidate), change) {
            (None, _) => ComparisonResult::NotEnoughData,
            (Some(candidate), None) if candidate.value > 0.0 => ComparisonResult::Worse,
            (Some(_), Some(change)) if change.low > same || change.high < same => {
                if (change.low > same) == higher_is_better {
                    ComparisonResult::Better
                } else {
                    ComparisonResult::Worse
                }
            }
            (Some(_), _) => ComparisonResult::NoClearDifference,
        };
        Self { metric: name, label, unit, baseline, candidate, change, verdict }
    }

    /// Baseline, candidate and change as texts, each a value and its interval.
    #[must_use]
    pub fn texts(&self) -> [Option<(String, String)>; 3] {
        let value = |value: f64| match self.unit {
            Unit::Usd => format!("${}", significant(value)),
            Unit::Seconds => format!("{} s", significant(value)),
            Unit::Share => format!("{:.1}%", value * 100.0),
            Unit::Score => significant(value),
        };
        let change = |value: f64| match self.unit {
            Unit::Usd | Unit::Seconds => format!("{:+.0}%", (value - 1.0) * 100.0),
            Unit::Share => format!("{:+.1} pt", value * 100.0),
            Unit::Score => format!("{}{}", if value > 0.0 { "+" } else { "" }, significant(value)),
        };
        let both = |one: Estimate, text: &dyn Fn(f64) -> String| (text(one.value), format!("{} to {}", text(one.low), text(one.high)));
        [self.baseline.map(|one| both(one, &value)), self.candidate.map(|one| both(one, &value)), self.change.map(|one| both(one, &change))]
    }
}

/// With 3 significant digits.
fn significant(value: f64) -> String {
    let decimals = if value == 0.0 { 0.0 } else { (2.0 - value.abs().log10().floor()).clamp(0.0, 9.0) };
    format!("{value:.*}", decimals as usize)
}

impl ComparisonResult {
    /// For people.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::NotEnoughData => "Not enough data",
            Self::NoClearDifference => "No clear difference",
            Self::Better => "Better",
            Self::Worse => "Worse",
        }
    }
}

impl Status {
    /// The label in metrics.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Stopped => "stopped",
            Self::Ended => "ended",
        }
    }
}

/// Student's t for 95% and 31 degrees of freedom.
const Z: f64 = 2.04;
const LEAST_CONVERSATIONS: f64 = 50.0;
/// Share of the copies, beyond that of the originals.
const MAX_FAILED_COPIES: f64 = 0.05;
/// Less says little about a month, because traffic follows the hours of the day.
const DAY_SECONDS: u64 = 86_400;

//! The sums of an experiment. They have a fixed size, and those of different edges and times add up.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::sketch::Sketch;
use super::{Assignment, GROUPS, Variant};
use crate::hash;

/// The requests of an experiment that one tally is of.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Slice {
    pub(crate) experiment: u64,
    /// Millionths. Variants are compared only under the same share, because the traffic of another time may be different.
    pub(super) share: u32,
    /// Empty for requests without one, and for those of the workspaces that found no room.
    pub(super) workspace: String,
}

impl Slice {
    pub(crate) fn without_workspace(&self) -> Self {
        Self { workspace: String::new(), ..*self }
    }

    pub(crate) fn id(&self) -> u64 {
        hash::of_numbers([self.experiment, self.share.into(), hash::of_text(&self.workspace)])
    }
}

/// Everything that was measured.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tally {
    pub(super) baseline: Groups,
    pub(super) candidate: Groups,
    /// Requests that shadow traffic could have copied at a share of 1.
    pub eligible: u64,
    /// US dollars for those.
    #[serde(skip_serializing_if = "is_zero")]
    pub eligible_cost: f64,
    /// Requests within the share that did not take part.
    pub skipped: u64,
    /// US dollars for shadow traffic and its judge.
    pub spent: f64,
    /// An edge has found no room in the budget of this many micro-dollars.
    pub exhausted_budget: u64,
    /// The lowest and the highest value of each score.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) ranges: BTreeMap<String, (f64, f64)>,
}

fn is_zero(value: &f64) -> bool {
    *value == 0.0
}

pub(super) type Groups = BTreeMap<u8, Group>;

/// The sums over some conversations.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Group {
    pub(super) conversations: Sketch,
    pub(super) cost: Sum,
    pub(super) errors: Sum,
    /// Of the logarithms of seconds, as is the next.
    pub(super) latency: Sum,
    pub(super) first_token: Sum,
    pub(super) invalid: Sum,
    pub(super) complaints: Sum,
    pub(super) judge: Sum,
    pub(super) scores: BTreeMap<String, Sum>,
}

/// A total, and the number of its terms.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Sum(pub(super) f64, pub(super) u64);

/// How one request ended.
#[derive(Debug, Clone, Copy)]
pub struct TurnOutcome {
    /// US dollars.
    pub cost: f64,
    /// It failed, stalled, was rejected or filtered, or a fallback served it.
    pub is_error: bool,
    /// To the end of the response; `None` if that did not come.
    pub latency: Option<Duration>,
    /// Of a stream.
    pub first_token: Option<Duration>,
}

impl Tally {
    /// Counts a request.
    pub fn add(&mut self, assignment: Assignment, outcome: TurnOutcome) {
        let group = self.group(assignment.variant, assignment.group());
        group.conversations.add(assignment.hash);
        group.cost.add(outcome.cost);
        group.errors.add(f64::from(u8::from(outcome.is_error)));
        for (sum, time) in [(&mut group.latency, outcome.latency), (&mut group.first_token, outcome.first_token)] {
            time.into_iter().for_each(|time| sum.add(time.as_secs_f64().max(1e-4).ln()));
        }
    }

    /// Counts a response that was inspected.
    pub fn add_inspected(&mut self, assignment: Assignment, is_valid: bool) {
        self.group(assignment.variant, assignment.group()).invalid.add(f64::from(u8::from(!is_valid)));
    }

    /// Counts a judge's verdict; `None` is a tie.
    pub fn add_verdict(&mut self, assignment: Assignment, winner: Option<Variant>) {
        for variant in [Variant::Baseline, Variant::Candidate] {
            self.group(variant, assignment.group()).judge.add(winner.map_or(0.5, |winner| f64::from(u8::from(winner == variant))));
        }
    }

    /// Adds another tally.
    pub fn merge(&mut self, other: &Self) {
        for (variant, groups) in [(Variant::Baseline, &other.baseline), (Variant::Candidate, &other.candidate)] {
            groups.iter().for_each(|(number, group)| self.group(variant, *number).merge(group));
        }
        self.eligible += other.eligible;
        self.eligible_cost += other.eligible_cost;
        other.ranges.iter().for_each(|(name, (low, high))| self.widen(name, *low, *high));
        self.skipped += other.skipped;
        self.spent += other.spent;
        self.exhausted_budget = self.exhausted_budget.max(other.exhausted_budget);
    }

    pub(super) fn widen(&mut self, score: &str, low: f64, high: f64) {
        let range = self.ranges.entry(score.to_owned()).or_insert((low, high));
        *range = (range.0.min(low), range.1.max(high));
    }

    pub(super) fn group(&mut self, variant: Variant, number: u8) -> &mut Group {
        let groups = if variant == Variant::Baseline { &mut self.baseline } else { &mut self.candidate };
        groups.entry(number % GROUPS).or_default()
    }

    pub(super) fn score_names(&self) -> std::collections::BTreeSet<&str> {
        self.baseline.values().chain(self.candidate.values()).flat_map(|group| group.scores.keys()).map(String::as_str).collect()
    }
}

impl Group {
    fn merge(&mut self, other: &Self) {
        self.conversations.merge(&other.conversations);
        let pairs = [
            (&mut self.cost, other.cost),
            (&mut self.errors, other.errors),
            (&mut self.latency, other.latency),
            (&mut self.first_token, other.first_token),
            (&mut self.invalid, other.invalid),
            (&mut self.complaints, other.complaints),
            (&mut self.judge, other.judge),
        ];
        pairs.into_iter().for_each(|(own, other)| own.merge(other));
        other.scores.iter().for_each(|(name, sum)| self.scores.entry(name.clone()).or_default().merge(*sum));
    }
}

impl Sum {
    fn merge(&mut self, other: Self) {
        *self = Self(self.0 + other.0, self.1 + other.1);
    }

    pub(super) fn add(&mut self, value: f64) {
        *self = Self(self.0 + value, self.1 + 1);
    }
}

//! The data of one experiment, by share and workspace, and its records.
//!
//! An experiment that began before 0.4.0 has one tally without slices, in the record `progress`. That is its first period.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::given::{Chunk, Given};
use super::tally::{Slice, Tally};
use super::{Experiment, Feedback};
use crate::hash;
use crate::record::Entry;

#[derive(Debug, Default)]
pub(crate) struct Progress {
    pub(super) head: Head,
    unsliced: Option<Unsliced>,
    slices: BTreeMap<u64, Sliced>,
    given: Given,
    /// Since `recent_ms`, by share. Weeks of good data would hide a new fault.
    recent: BTreeMap<u32, Tally>,
    recent_ms: u64,
    /// When the last feedback came.
    feedback_ms: u64,
}

/// The record `experiment`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Head {
    name: String,
    /// When the first and the last request were reported.
    pub(super) first_ms: u64,
    pub(super) last_ms: u64,
    /// Scores whose name found no room.
    pub(super) ignored_scores: u64,
    /// Each share, with the time from which it was in force. The oldest first.
    shares: Vec<(u64, u32)>,
    /// US dollars in the periods that were dropped.
    dropped_spent: f64,
    /// Counts up with each change.
    version: u64,
}

/// The record `progress`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Unsliced {
    tally: Tally,
    first_ms: u64,
    last_ms: u64,
    ignored_scores: u64,
    version: u64,
}

/// The record `slice`.
#[derive(Debug, Serialize, Deserialize)]
struct Sliced {
    slice: Slice,
    tally: Tally,
    version: u64,
}

impl Progress {
    /// Takes a record of the stored form, if it is one of an experiment.
    pub(crate) fn restore(all: &mut BTreeMap<u64, Self>, kind: &str, id: u64, json: &[u8]) {
        match kind {
            "experiment" if let Ok(head) = tidegate_json::from_slice(json) => all.entry(id).or_default().head = head,
            "progress" if let Ok(unsliced) = tidegate_json::from_slice::<Unsliced>(json) => {
                let progress = all.entry(id).or_default();
                if progress.head.version == 0 {
                    let Unsliced { first_ms, last_ms, ignored_scores, .. } = unsliced;
                    progress.head = Head { first_ms, last_ms, ignored_scores, ..Head::default() };
                }
                progress.unsliced = Some(unsliced);
            }
            "slice" if let Ok(sliced) = tidegate_json::from_slice::<Sliced>(json) => {
                all.entry(sliced.slice.experiment).or_default().slices.insert(id, sliced);
            }
            "feedback" if let Ok(chunk) = tidegate_json::from_slice::<Chunk>(json) => {
                all.entry(chunk.experiment).or_default().given.restore(chunk);
            }
            _ => {}
        }
    }

    pub(crate) fn entries(&self, id: u64, now_ms: u64) -> impl Iterator<Item = Entry<'_>> {
        // Young data changes most, and somebody is probably watching it. Feedback cannot be measured again.
        let longest_ms = if now_ms.saturating_sub(self.feedback_ms) < 60_000 { 5_000 } else { 60_000 };
        let pause_ms = (now_ms.saturating_sub(self.head.first_ms) / 30).clamp(1_000, longest_ms);
        let unsliced = self.unsliced.iter().map(move |one| Entry::of("progress", id, one.version, pause_ms, one));
        let slices = self.slices.iter().map(move |(id, one)| Entry::of("slice", *id, one.version, pause_ms, one));
        let chunks = self.given.chunks();
        let chunks =
            chunks.map(move |one| Entry::of("feedback", hash::of_numbers([id, one.number]), one.values.len() as u64, pause_ms, one));
        let head = Entry::of("experiment", id, self.head.version, pause_ms, &self.head);
        unsliced.chain([head]).chain(slices).chain(chunks)
    }

    /// Notes how it is configured now.
    pub(crate) fn follow(&mut self, experiment: &Experiment, now_ms: u64) {
        let Head { name, shares, version, .. } = &mut self.head;
        if shares.last().is_none_or(|(_, share)| *share != experiment.share_ppm()) {
            name.clone_from(&experiment.name);
            shares.push((now_ms, experiment.share_ppm()));
            shares.drain(..shares.len().saturating_sub(MAX_SLICES));
            *version += 1;
        }
    }

    pub(crate) fn name(&self) -> &str {
        &self.head.name
    }

    /// Whether it began before 0.4.0.
    pub(crate) fn is_earlier(&self) -> bool {
        self.unsliced.is_some()
    }

    pub(crate) fn add(&mut self, slice: &Slice, tally: &Tally, now_ms: u64) {
        if now_ms.saturating_sub(self.recent_ms) >= RECENT_MS {
            self.recent.clear();
            self.recent_ms = now_ms;
        }
        self.recent.entry(slice.share).or_default().merge(tally);
        if !tally.baseline.is_empty() || !tally.candidate.is_empty() || tally.eligible > 0 {
            self.head.first_ms = if self.head.first_ms == 0 { now_ms } else { self.head.first_ms };
            self.head.last_ms = now_ms;
        }
        self.change(Some(slice)).merge(tally);
    }

    pub(crate) fn add_feedback(&mut self, feedback: &Feedback, now_ms: u64) {
        let (name, value) = feedback.score.as_ref().map_or(("", 1.0), |(name, value)| (name, *value));
        let slice = self.slice_of(feedback);
        let is_new_name =
            !name.is_empty() && !self.tallies().any(|tally| tally.ranges.contains_key(name) || tally.score_names().contains(name));
        if is_new_name && self.tallies().flat_map(Tally::score_names).collect::<BTreeSet<_>>().len() >= MAX_SCORES {
            self.head.ignored_scores += 1;
            self.change(slice.as_ref());
            return;
        }
        let key = hash::of_numbers([&*feedback.generation, name].map(hash::of_text));
        let before = self.given.get(key);
        if before.is_some_and(|(_, at_ms)| at_ms > feedback.at_ms) {
            return;
        }
        self.given.insert(feedback.experiment, key, value, feedback.at_ms);
        self.feedback_ms = now_ms;
        let tally = self.change(slice.as_ref());
        if !name.is_empty() && slice.is_some() {
            tally.widen(name, value, value);
        }
        let group = tally.group(feedback.variant, feedback.group);
        let sum = if name.is_empty() { &mut group.complaints } else { group.scores.entry(name.to_owned()).or_default() };
        match before.filter(|_| sum.1 > 0) {
            Some((before, _)) => sum.0 += value - before,
            None => sum.add(value),
        }
    }

    /// `None` for a generation from the time of the one tally.
    fn slice_of(&self, feedback: &Feedback) -> Option<Slice> {
        if self.unsliced.as_ref().is_some_and(|unsliced| feedback.created_ms <= unsliced.last_ms) {
            return None;
        }
        let shares = &self.head.shares;
        let (_, share) = shares.iter().rfind(|(from_ms, _)| *from_ms <= feedback.created_ms).or(shares.first())?;
        Some(Slice { experiment: feedback.experiment, share: *share, workspace: feedback.workspace.clone() })
    }

    /// The tally that is about to change.
    fn change(&mut self, slice: Option<&Slice>) -> &mut Tally {
        self.head.version += 1;
        let Some(slice) = slice else {
            let unsliced = self.unsliced.get_or_insert_default();
            unsliced.version += 1;
            return &mut unsliced.tally;
        };
        let has_room = self.slices.len() < MAX_NAMED_SLICES || self.slices.contains_key(&slice.id());
        let slice = if has_room { slice.clone() } else { slice.without_workspace() };
        if self.slices.len() >= MAX_SLICES && !self.slices.contains_key(&slice.id()) {
            self.drop_oldest_period();
        }
        let sliced = self.slices.entry(slice.id()).or_insert_with(|| Sliced { slice, tally: Tally::default(), version: 0 });
        sliced.version = self.head.version;
        &mut sliced.tally
    }

    fn drop_oldest_period(&mut self) {
        let last_used = |share: &u32| self.head.shares.iter().rposition(|(_, own)| own == share);
        let oldest = self.slices.values().map(|sliced| sliced.slice.share).min_by_key(last_used);
        let dropped = self.slices.extract_if(.., |_, sliced| Some(sliced.slice.share) == oldest);
        self.head.dropped_spent += dropped.map(|(_, sliced)| sliced.tally.spent).sum::<f64>();
    }

    pub(super) fn tallies(&self) -> impl Iterator<Item = &Tally> {
        self.unsliced.iter().map(|unsliced| &unsliced.tally).chain(self.slices.values().map(|sliced| &sliced.tally))
    }

    /// US dollars for shadow traffic.
    pub(crate) fn spent(&self) -> f64 {
        self.tallies().map(|tally| tally.spent).sum::<f64>() + self.head.dropped_spent
    }

    /// One tally for each share, of all workspaces or `only` of some.
    pub(super) fn periods(&self, only: Option<&BTreeSet<String>>) -> Vec<Tally> {
        let mut periods = BTreeMap::<u32, Tally>::new();
        for Sliced { slice, tally, .. } in self.slices.values().filter(|one| only.is_none_or(|only| only.contains(&one.slice.workspace))) {
            periods.entry(slice.share).or_default().merge(tally);
        }
        self.unsliced.iter().filter(|_| only.is_none()).map(|unsliced| unsliced.tally.clone()).chain(periods.into_values()).collect()
    }

    /// The periods of up to an hour.
    pub(super) fn recent(&self) -> Vec<Tally> {
        self.recent.values().cloned().collect()
    }
}

const RECENT_MS: u64 = 3_600_000;
/// With more, a slice would not fit into one entry of the log.
const MAX_SCORES: usize = 4;
/// Each has up to 48 KB.
const MAX_SLICES: usize = 32;
/// The others are for all further workspaces together, under further shares.
const MAX_NAMED_SLICES: usize = 24;

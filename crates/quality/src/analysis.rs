//! Everything that is concluded from the reports of edges, and its stored form.
//!
//! Baselines are not stored: a new leader learns them again.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use crate::experiment::{Experiment, ExperimentReport, Feedback, Progress, Slice, Stop, Tally};
use crate::finding::Finding;
use crate::hash;
use crate::monitor::Monitor;
use crate::record::{Entry, Record};
use crate::sample::Sample;
use crate::validity::{ValidResponses, Validity};

/// What one edge, or several, saw since their last report.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// Oldest first.
    pub samples: Vec<Sample>,
    /// By a hash of the slice.
    pub slices: BTreeMap<u64, (Slice, Tally)>,
    /// Oldest first.
    pub feedback: Vec<Feedback>,
}

/// What edges act on.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Directives {
    /// The open findings.
    pub findings: Vec<Finding>,
    /// By [`Experiment::id`].
    pub stops: BTreeMap<u64, Stop>,
    /// The experiments that began before 0.4.0. They keep that time's definition of a conversation, and so their assignment.
    pub earlier: BTreeSet<u64>,
    /// By the hash of a name: the micro-dollars that former experiments of that name have spent.
    pub spent_before: BTreeMap<u64, u64>,
}

/// The state of the leader, or of an edge without one.
#[derive(Debug, Default)]
pub struct Analysis {
    monitor: Monitor,
    /// Findings that have ended, oldest first.
    incidents: VecDeque<Finding>,
    validity: BTreeMap<u64, Validity>,
    progress: BTreeMap<u64, Progress>,
    stops: BTreeMap<u64, Stop>,
    /// As in [`Directives`], like the next.
    earlier: BTreeSet<u64>,
    spent_before: BTreeMap<u64, u64>,
    /// The version of each record, and when it was handed out.
    written: BTreeMap<String, (u64, u64)>,
    ticked_ms: u64,
    /// Counts up with each change of the directives about experiments.
    experiments_version: u64,
}

impl Report {
    /// The most samples, and the most feedback, that wait to be sent. About 2 MB each.
    pub const MAX_ITEMS: usize = 8_000;

    /// Whether there is nothing to send.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.samples.is_empty() && !self.has_experiments()
    }

    /// Whether it has data of experiments, which nobody can measure again.
    #[must_use]
    pub fn has_experiments(&self) -> bool {
        !(self.slices.is_empty() && self.feedback.is_empty())
    }

    /// The tally of a slice. Without room for another, it is that of all further workspaces.
    pub fn tally(&mut self, slice: Slice) -> &mut Tally {
        let has_room = self.slices.len() < MAX_NAMED_SLICES || self.slices.contains_key(&slice.id());
        let slice = if has_room { slice } else { slice.without_workspace() };
        &mut self.slices.entry(slice.id()).or_insert_with(|| (slice, Tally::default())).1
    }

    /// Takes out as much as fits into one message.
    #[must_use]
    pub fn take_part(&mut self) -> Self {
        Self {
            samples: self.samples.drain(..self.samples.len().min(MESSAGE_ITEMS)).collect(),
            slices: std::iter::from_fn(|| self.slices.pop_first()).take(MAX_TALLIES).collect(),
            feedback: self.feedback.drain(..self.feedback.len().min(MESSAGE_ITEMS)).collect(),
        }
    }

    /// Adds a later report. If there is too much, the oldest samples and the newest feedback are dropped.
    pub fn merge(&mut self, later: Self) {
        self.samples.extend(later.samples);
        self.samples.drain(..self.samples.len().saturating_sub(Self::MAX_ITEMS));
        self.feedback.extend(later.feedback);
        self.feedback.truncate(Self::MAX_ITEMS);
        for (slice, tally) in later.slices.into_values() {
            if self.slices.len() < MAX_NAMED_SLICES + MAX_TALLIES || self.slices.contains_key(&slice.without_workspace().id()) {
                self.tally(slice).merge(&tally);
            }
        }
    }
}

impl Directives {
    /// Reads them from the stored form.
    pub fn read<'a>(records: impl IntoIterator<Item = (&'a str, &'a [u8])>) -> Self {
        let (directives, others): (Vec<_>, Vec<_>) = records.into_iter().partition(|(key, _)| Record::is_directive(key));
        let earlier = others.into_iter().filter_map(|(key, _)| Record::parse(key)).filter(|(kind, _)| *kind == "progress");
        Self { earlier: earlier.map(|(_, id)| id).collect(), ..Analysis::restore(directives, 0).directives() }
    }

    /// The limit under which edges send the copies of shadow traffic, in micro-dollars. Its counter goes by the experiment's name.
    #[must_use]
    pub fn limit_of(&self, experiment: &Experiment) -> u64 {
        limit_of(&self.spent_before, experiment)
    }
}

fn limit_of(spent_before: &BTreeMap<u64, u64>, experiment: &Experiment) -> u64 {
    let before = spent_before.get(&hash::of_text(&experiment.name)).copied().unwrap_or_default();
    experiment.shadow.as_ref().map_or(0, |shadow| shadow.budget.saturating_add(before))
}

impl Analysis {
    /// Reads the stored form. A record that cannot be read is left out.
    pub fn restore<'a>(records: impl IntoIterator<Item = (&'a str, &'a [u8])>, now_ms: u64) -> Self {
        let mut analysis = Self::default();
        let mut findings = Vec::new();
        for (key, json) in records {
            let Some((kind, id)) = Record::parse(key) else { continue };
            match kind {
                "finding" => findings.extend(tidegate_json::from_slice::<Finding>(json).ok()),
                "incident" => analysis.incidents.extend(tidegate_json::from_slice::<Finding>(json).ok()),
                "validity" => analysis.validity.extend(tidegate_json::from_slice(json).ok().map(|value| (id, value))),
                "spent" => analysis.spent_before.extend(tidegate_json::from_slice(json).ok().map(|value: u64| (id, value))),
                "stop" => analysis.stops.extend(tidegate_json::from_slice(json).ok().map(|value| (id, value))),
                _ => Progress::restore(&mut analysis.progress, kind, id, json),
            }
        }
        analysis.incidents.make_contiguous().sort_by_key(|incident| incident.ended_ms);
        analysis.monitor.adopt(findings, now_ms);
        analysis.earlier = analysis.progress.iter().filter(|(_, progress)| progress.is_earlier()).map(|(id, _)| *id).collect();
        analysis.written = analysis.entries(now_ms).map(|entry| (entry.key, (entry.version, now_ms))).collect();
        analysis
    }

    /// Takes a report. The data of an experiment that is not among `experiments` is dropped.
    pub fn take(&mut self, report: &Report, experiments: &[Experiment], now_ms: u64) {
        for sample in &report.samples {
            if self.monitor.observe(sample, now_ms)
                && let Some(response) = &sample.response
                && (self.validity.len() < MAX_ENDPOINTS || self.validity.contains_key(&sample.endpoint))
            {
                self.validity.entry(sample.endpoint).or_default().add(response, now_ms);
            }
        }
        self.incidents.extend(self.monitor.take_ended());
        experiments.iter().for_each(|experiment| self.take_of(experiment, report, now_ms));
    }

    fn take_of(&mut self, experiment: &Experiment, report: &Report, now_ms: u64) {
        let id = experiment.id();
        let tallies: Vec<&(Slice, Tally)> = report.slices.values().filter(|(slice, _)| slice.experiment == id).collect();
        let feedback: Vec<&Feedback> = report.feedback.iter().filter(|feedback| feedback.experiment == id).collect();
        if tallies.is_empty() && feedback.is_empty() {
            return;
        }
        let progress = self.progress.entry(id).or_default();
        progress.follow(experiment, now_ms);
        tallies.iter().for_each(|(slice, tally)| progress.add(slice, tally, now_ms));
        feedback.iter().for_each(|feedback| progress.add_feedback(feedback, now_ms));
        if !tallies.is_empty()
            && !self.stops.get(&id).is_some_and(|stop| stop.holds(experiment))
            && let Some(stop) = progress.stop(experiment, limit_of(&self.spent_before, experiment), now_ms)
        {
            self.stops.insert(id, stop);
            self.experiments_version += 1;
        }
    }

    /// Forgets what is old or no longer configured. Returns false, and does nothing, if it did so less than a second ago.
    pub fn tick(&mut self, experiments: &[Experiment], now_ms: u64) -> bool {
        if now_ms.abs_diff(self.ticked_ms) < 1_000 {
            return false;
        }
        self.ticked_ms = now_ms;
        self.monitor.expire(now_ms);
        self.incidents.extend(self.monitor.take_ended());
        self.incidents.drain(..self.incidents.len().saturating_sub(MAX_INCIDENTS));
        self.incidents.retain(|incident| incident.ended_ms.is_some_and(|ended_ms| now_ms.saturating_sub(ended_ms) < INCIDENTS_KEPT_MS));
        self.validity.retain(|_, validity| {
            validity.expire(now_ms);
            validity.total().is_some()
        });
        let configured: BTreeMap<u64, &Experiment> = experiments.iter().map(|experiment| (experiment.id(), experiment)).collect();
        for (id, progress) in self.progress.extract_if(.., |id, _| !configured.contains_key(id)) {
            self.earlier.remove(&id);
            self.experiments_version += 1;
            if progress.spent() > 0.0 {
                *self.spent_before.entry(hash::of_text(progress.name())).or_default() += (progress.spent() * 1e6).ceil() as u64;
            }
        }
        while self.spent_before.len() > MAX_NAMES {
            self.spent_before.pop_first();
        }
        self.progress.iter_mut().for_each(|(id, progress)| progress.follow(configured[id], now_ms));
        let lifted = self.stops.extract_if(.., |id, stop| !configured.get(id).is_some_and(|experiment| stop.holds(experiment))).count();
        self.experiments_version += lifted as u64;
        true
    }

    /// Changes whenever the directives do.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.monitor.version() + self.experiments_version
    }

    /// What edges are to act on.
    #[must_use]
    pub fn directives(&self) -> Directives {
        let findings = self.monitor.findings().cloned().collect();
        Directives { findings, stops: self.stops.clone(), earlier: self.earlier.clone(), spent_before: self.spent_before.clone() }
    }

    /// Replaces its own conclusions by those of the leader.
    pub fn adopt(&mut self, directives: Directives, now_ms: u64) {
        self.monitor.adopt(directives.findings, now_ms);
        self.stops = directives.stops;
        self.earlier = directives.earlier;
        self.spent_before = directives.spent_before;
    }

    /// The open findings, and then those that have ended, newest first.
    pub fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.monitor.findings().chain(self.incidents.iter().rev())
    }

    /// By the id of the endpoint.
    pub fn valid_responses(&self) -> impl Iterator<Item = (u64, ValidResponses)> {
        self.validity.iter().filter_map(|(endpoint, validity)| Some((*endpoint, validity.total()?)))
    }

    /// What an experiment has shown so far.
    #[must_use]
    pub fn report(&self, experiment: &Experiment, now_ms: u64) -> ExperimentReport {
        self.report_of(experiment, None, now_ms)
    }

    /// The reports of all experiments by name, or `only` of those that include these workspaces, with their requests alone.
    #[must_use]
    pub fn reports(&self, experiments: &[Experiment], only: Option<&BTreeSet<String>>, now_ms: u64) -> Vec<ExperimentReport> {
        let is_shown = |experiment: &&Experiment| only.is_none_or(|only| only.iter().any(|name| experiment.includes(Some(name))));
        let mut reports: Vec<_> = experiments.iter().filter(is_shown).map(|experiment| self.report_of(experiment, only, now_ms)).collect();
        reports.sort_by(|a, b| a.name.cmp(&b.name));
        reports
    }

    fn report_of(&self, experiment: &Experiment, only: Option<&BTreeSet<String>>, now_ms: u64) -> ExperimentReport {
        let id = experiment.id();
        self.progress.get(&id).unwrap_or(&Progress::default()).report(experiment, self.stops.get(&id), only, now_ms)
    }

    /// The records that are due to be written or deleted. `stored` has the keys of the stored form, in case a former leader wrote one late.
    pub fn changes<'a>(&mut self, stored: impl IntoIterator<Item = &'a str>, now_ms: u64) -> Vec<Record> {
        let mut changes = Vec::new();
        let mut written = BTreeMap::new();
        for entry in self.entries(now_ms) {
            let mut last = self.written.get(&entry.key).copied();
            if last.is_none_or(|(version, at_ms)| version != entry.version && now_ms.saturating_sub(at_ms) >= entry.pause_ms) {
                last = Some((entry.version, now_ms));
                changes.push(Record { key: entry.key.clone(), value: (entry.json)() });
            }
            written.extend(last.map(|last| (entry.key, last)));
        }
        let before = std::mem::replace(&mut self.written, written);
        let gone = stored.into_iter().filter(|key| !before.contains_key(*key)).map(str::to_owned).chain(before.keys().cloned());
        changes.extend(gone.filter(|key| !self.written.contains_key(key)).map(|key| Record { key, value: Vec::new() }));
        changes
    }

    /// The whole stored form.
    #[must_use]
    pub fn records(&self) -> Vec<Record> {
        self.entries(0).map(|entry| Record { key: entry.key, value: (entry.json)() }).collect()
    }

    fn entries(&self, now_ms: u64) -> impl Iterator<Item = Entry<'_>> {
        let findings =
            self.monitor.findings().map(|one| Entry::of("finding", one.id(), one.since_ms * 2 + u64::from(one.is_confirmed), 0, one));
        let stops = self.stops.iter().map(|(id, stop)| Entry::of("stop", *id, stop.at_ms, 0, stop));
        let incidents = self.incidents.iter().map(|one| Entry::of("incident", one.id() ^ one.since_ms, 0, 0, one));
        // Young data changes most, and somebody is probably watching it.
        let pause = |ms: u64| ms.clamp(1_000, 60_000);
        let validity = self.validity.iter().map(move |(id, validity)| {
            let samples = validity.total().map_or(0, |total| total.samples);
            Entry::of("validity", *id, samples, pause(samples * 50), validity)
        });
        let progress = self.progress.iter().flat_map(move |(id, one)| one.entries(*id, now_ms));
        let spent = self.spent_before.iter().map(|(name, spent)| Entry::of("spent", *name, *spent, 0, spent));
        findings.chain(stops).chain(spent).chain(incidents).chain(validity).chain(progress)
    }
}

const MESSAGE_ITEMS: usize = 1_000;
const MAX_INCIDENTS: usize = 200;
/// As long as uptime.
const INCIDENTS_KEPT_MS: u64 = 90 * 86_400_000;
const MAX_ENDPOINTS: usize = 20_000;
/// Twice the experiments of a configuration, for the time in which it changes.
const MAX_TALLIES: usize = 64;
/// Of a report.
const MAX_NAMED_SLICES: usize = 128;
/// Of shadow traffic that has ended.
const MAX_NAMES: usize = 256;

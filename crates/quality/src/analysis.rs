//! Everything that is concluded from the reports of edges, and its stored form.
//!
//! The stored form is a set of small JSON records, so that a change rewrites only one. Baselines are not stored: a new leader learns them again.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use crate::experiment::{Experiment, ExperimentReport, Feedback, Progress, Stop, Tally};
use crate::finding::Finding;
use crate::monitor::Monitor;
use crate::sample::Sample;
use crate::validity::{ValidResponses, Validity};

/// What one edge, or several, saw since their last report.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// Oldest first.
    pub samples: Vec<Sample>,
    /// By [`Experiment::id`].
    pub tallies: BTreeMap<u64, Tally>,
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
}

/// A change of the stored form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// `KIND/ID`.
    pub key: String,
    /// JSON; empty to delete the record.
    pub value: Vec<u8>,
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
    /// The version of each record, and when it was handed out.
    written: BTreeMap<String, (u64, u64)>,
    ticked_ms: u64,
    /// Counts up with each change of `stops`.
    stops_version: u64,
}

impl Report {
    /// The most samples, and the most feedback, that wait to be sent. About 2 MB each.
    pub const MAX_ITEMS: usize = 8_000;

    /// Whether there is nothing to send.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.samples.is_empty() && self.tallies.is_empty() && self.feedback.is_empty()
    }

    /// Takes out as much as fits into one message.
    #[must_use]
    pub fn take_part(&mut self) -> Self {
        Self {
            samples: self.samples.drain(..self.samples.len().min(MESSAGE_ITEMS)).collect(),
            tallies: std::mem::take(&mut self.tallies),
            feedback: self.feedback.drain(..self.feedback.len().min(MESSAGE_ITEMS)).collect(),
        }
    }

    /// Adds a later report. If there is too much, the oldest samples and the newest feedback are dropped.
    pub fn merge(&mut self, later: Self) {
        self.samples.extend(later.samples);
        self.samples.drain(..self.samples.len().saturating_sub(Self::MAX_ITEMS));
        self.feedback.extend(later.feedback);
        self.feedback.truncate(Self::MAX_ITEMS);
        for (id, tally) in later.tallies {
            if self.tallies.len() < MAX_TALLIES || self.tallies.contains_key(&id) {
                self.tallies.entry(id).or_default().merge(&tally);
            }
        }
    }
}

impl Record {
    /// Whether edges act on the record with this key.
    #[must_use]
    pub fn is_directive(key: &str) -> bool {
        key.starts_with("finding/") || key.starts_with("stop/")
    }
}

impl Analysis {
    /// Reads the stored form. A record that cannot be read is left out.
    pub fn restore<'a>(records: impl IntoIterator<Item = (&'a str, &'a [u8])>, now_ms: u64) -> Self {
        let (mut analysis, mut findings) = (Self::default(), Vec::new());
        for (key, json) in records {
            let Some((kind, Ok(id))) = key.split_once('/').map(|(kind, id)| (kind, u64::from_str_radix(id, 16))) else { continue };
            match kind {
                "finding" => findings.extend(tidegate_json::from_slice::<Finding>(json).ok()),
                "incident" => analysis.incidents.extend(tidegate_json::from_slice::<Finding>(json).ok()),
                "validity" => analysis.validity.extend(tidegate_json::from_slice(json).ok().map(|value| (id, value))),
                "progress" => analysis.progress.extend(tidegate_json::from_slice(json).ok().map(|value| (id, value))),
                "stop" => analysis.stops.extend(tidegate_json::from_slice(json).ok().map(|value| (id, value))),
                _ => {}
            }
        }
        analysis.incidents.make_contiguous().sort_by_key(|incident| incident.ended_ms);
        analysis.monitor.adopt(findings, now_ms);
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
        for experiment in experiments {
            let id = experiment.id();
            for feedback in report.feedback.iter().filter(|feedback| feedback.experiment == id) {
                self.progress.entry(id).or_default().add_feedback(feedback);
            }
            let Some(tally) = report.tallies.get(&id) else { continue };
            let progress = self.progress.entry(id).or_default();
            progress.add(tally, now_ms);
            if !self.stops.get(&id).is_some_and(|stop| stop.holds(experiment))
                && let Some(stop) = progress.stop(experiment, now_ms)
            {
                self.stops.insert(id, stop);
                self.stops_version += 1;
            }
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
        self.progress.retain(|id, _| configured.contains_key(id));
        let lifted = self.stops.extract_if(.., |id, stop| !configured.get(id).is_some_and(|experiment| stop.holds(experiment))).count();
        self.stops_version += lifted as u64;
        true
    }

    /// Changes whenever the directives do.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.monitor.version() + self.stops_version
    }

    /// What edges are to act on.
    #[must_use]
    pub fn directives(&self) -> Directives {
        Directives { findings: self.monitor.findings().cloned().collect(), stops: self.stops.clone() }
    }

    /// Replaces its own conclusions by those of the leader.
    pub fn adopt(&mut self, directives: Directives, now_ms: u64) {
        self.monitor.adopt(directives.findings, now_ms);
        self.stops = directives.stops;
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
        let id = experiment.id();
        self.progress.get(&id).unwrap_or(&Progress::default()).report(experiment, self.stops.get(&id), now_ms)
    }

    /// The records that are due to be written or deleted. `stored` has the keys of the stored form, in case a former leader wrote one late.
    pub fn changes<'a>(&mut self, stored: impl IntoIterator<Item = &'a str>, now_ms: u64) -> Vec<Record> {
        let (mut changes, mut written) = (Vec::new(), BTreeMap::new());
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
        let progress = self
            .progress
            .iter()
            .map(move |(id, one)| Entry::of("progress", *id, one.version, pause(now_ms.saturating_sub(one.first_ms) / 30), one));
        findings.chain(stops).chain(incidents).chain(validity).chain(progress)
    }
}

/// A record before it is serialized.
struct Entry<'a> {
    key: String,
    version: u64,
    /// The least time between two writes.
    pause_ms: u64,
    json: Box<dyn Fn() -> Vec<u8> + 'a>,
}

impl<'a> Entry<'a> {
    fn of(kind: &str, id: u64, version: u64, pause_ms: u64, value: &'a impl Serialize) -> Self {
        Self { key: format!("{kind}/{id:016x}"), version, pause_ms, json: Box::new(move || serde_json::to_vec(value).unwrap_or_default()) }
    }
}

const MESSAGE_ITEMS: usize = 1_000;
const MAX_INCIDENTS: usize = 200;
/// As long as uptime.
const INCIDENTS_KEPT_MS: u64 = 90 * 86_400_000;
const MAX_ENDPOINTS: usize = 20_000;
/// Twice the experiments of a configuration, for the time in which it changes.
const MAX_TALLIES: usize = 64;

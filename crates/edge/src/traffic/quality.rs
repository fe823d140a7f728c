//! This edge's part in the quality of responses and in experiments: what it has to report, and what it acts on.
//!
//! It follows the leader's directives while it hears them. Otherwise its own analysis takes over, starting from the last that it heard.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tidegate_quality::{Action, Analysis, Check, Directives, Experiment, Feedback, Finding, Report, Sample, Slice, Tally, TurnKind};
use tidegate_routing::{CredentialIndex, Timestamp};
use tidegate_runtime::cache::{Cache, Eviction};
use tokio::sync::{Semaphore, mpsc};

use super::conversations::Conversations;
use super::sampler::Sampler;
use super::shadow_pacing::CopyPace;
use crate::active_config::hash;

pub(crate) struct Quality {
    pub(crate) conversations: Conversations,
    pub(crate) sampler: Sampler,
    /// Work for after a response, which may take milliseconds.
    pub(crate) inspections: mpsc::Sender<Inspection>,
    /// The bytes of requests and responses that are kept for it.
    pub(crate) kept_bytes: Arc<AtomicUsize>,
    sampled_streams: Arc<AtomicUsize>,
    /// The last turn of the conversations whose next one should hit the prompt cache, by the sampler's key.
    pub(crate) turns: Cache<u64, Turn>,
    /// For the copies of shadow traffic that run at once.
    pub(crate) shadows: Arc<Semaphore>,
    pub(crate) copy_pace: CopyPace,
    /// Whether any finding changes routing.
    moves_traffic: AtomicBool,
    steering: ArcSwap<Steering>,
    /// Since the last step. Requests in an experiment take this lock.
    pending: Mutex<Report>,
    /// For the control node; `None` on a standalone edge.
    unsent: Option<Mutex<Report>>,
    own: Mutex<Analysis>,
    /// When the leader's directives last came.
    heard: Mutex<Option<Timestamp>>,
}

pub(crate) type Inspection = Box<dyn FnOnce() + Send>;

/// A place among the open streams that are kept for an inspection.
pub(crate) struct SampledStream(Arc<AtomicUsize>);

impl Drop for SampledStream {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Turn {
    pub(crate) ended: Timestamp,
    pub(crate) credential: CredentialIndex,
    /// Hash of the beginning of its prompt.
    pub(crate) prefix: u64,
    pub(crate) prompt_tokens: u64,
}

/// The directives in force, in the form that requests read.
#[derive(Default)]
pub(crate) struct Steering {
    pub(crate) directives: Directives,
    /// By endpoint: the position of each finding, and the hash of its tenant.
    by_endpoint: HashMap<u64, Vec<(usize, Option<u64>)>>,
    /// False until an edge of a mesh has heard which splits are stopped, now or before a restart.
    pub(crate) allows_splits: bool,
    /// False while nobody adds up what the regions spend.
    allows_shadows: bool,
    /// Of the edge's own analysis, if it comes from that.
    version: Option<u64>,
}

impl Quality {
    /// Returns the queue of inspections too.
    pub(crate) fn new(follows: bool) -> (Self, mpsc::Receiver<Inspection>) {
        let (inspections, queue) = mpsc::channel(MAX_INSPECTIONS);
        let quality = Self {
            conversations: Conversations::default(),
            sampler: Sampler::default(),
            inspections,
            kept_bytes: Arc::default(),
            sampled_streams: Arc::default(),
            turns: Cache::new(Eviction::above(MAX_TURNS)),
            shadows: Arc::new(Semaphore::new(MAX_SHADOWS)),
            copy_pace: CopyPace::default(),
            moves_traffic: AtomicBool::new(false),
            steering: ArcSwap::from_pointee(Steering::of(Directives::default(), !follows, !follows, None)),
            pending: Mutex::default(),
            unsent: follows.then(Mutex::default),
            own: Mutex::default(),
            heard: Mutex::default(),
        };
        (quality, queue)
    }

    #[inline]
    pub(crate) fn moves_traffic(&self) -> bool {
        self.moves_traffic.load(Ordering::Relaxed)
    }

    /// A stream that is kept takes twice the memory, so only a part of the `in_flight` requests may be.
    pub(crate) fn sample_stream(&self, in_flight: usize) -> Option<SampledStream> {
        let others = self.sampled_streams.fetch_add(1, Ordering::Relaxed);
        // Dropping it takes it out of the count again.
        let stream = SampledStream(Arc::clone(&self.sampled_streams));
        (others < (in_flight / SAMPLED_STREAMS_ONE_IN).max(LEAST_SAMPLED_STREAMS)).then_some(stream)
    }

    pub(crate) fn running_shadows(&self) -> usize {
        MAX_SHADOWS - self.shadows.available_permits()
    }

    pub(crate) fn steering(&self) -> arc_swap::Guard<Arc<Steering>> {
        self.steering.load()
    }

    /// The analysis of this edge's own requests. No request takes this lock.
    pub(crate) fn own(&self) -> MutexGuard<'_, Analysis> {
        self.own.lock()
    }

    pub(crate) fn add_sample(&self, sample: Sample) {
        self.pending.lock().samples.push(sample);
    }

    /// Changes the tally of a slice of an experiment.
    pub(crate) fn tally(&self, slice: Slice, change: impl FnOnce(&mut Tally)) {
        change(self.pending.lock().tally(slice));
    }

    /// False if too much is waiting already.
    pub(crate) fn add_feedback(&self, feedback: Feedback) -> bool {
        let unsent = self.unsent.as_ref().map_or(0, |unsent| unsent.lock().feedback.len());
        let waiting = &mut self.pending.lock().feedback;
        let has_room = unsent + waiting.len() < Report::MAX_ITEMS;
        waiting.extend(has_room.then_some(feedback));
        has_room
    }

    /// The next report for the control node, as JSON; empty if there is none.
    pub(crate) fn next_report(&self) -> Bytes {
        let report = self.unsent.as_ref().map(|unsent| unsent.lock().take_part()).filter(|report| !report.is_empty());
        report.and_then(|report| serde_json::to_vec(&report).ok()).unwrap_or_default().into()
    }

    /// Whether data of experiments waits for a control node.
    pub(crate) fn owes_report(&self) -> bool {
        // A step holds this while it moves that data.
        let _step = self.own.lock();
        self.unsent.as_ref().is_some_and(|unsent| self.pending.lock().has_experiments() || unsent.lock().has_experiments())
    }

    /// Takes the leader's directives.
    pub(crate) fn heard(&self, directives: Directives, now: Timestamp, now_ms: u64) {
        let mut own = self.own.lock();
        *self.heard.lock() = Some(now);
        own.adopt(directives.clone(), now_ms);
        self.steer(Steering::of(directives, true, true, None));
    }

    /// Takes the directives that an earlier process has heard.
    pub(crate) fn recall(&self, directives: Directives, now_ms: u64) {
        let mut own = self.own.lock();
        own.adopt(directives.clone(), now_ms);
        self.steer(Steering::of(directives, true, false, None));
    }

    /// Analyzes what has happened since the last step, and queues it for the control node.
    pub(crate) fn step(&self, experiments: &[Experiment], now: Timestamp, now_ms: u64) {
        let mut own = self.own.lock();
        let mut report = std::mem::take(&mut *self.pending.lock());
        own.take(&report, experiments, now_ms);
        own.tick(experiments, now_ms);
        let is_led = self.heard.lock().is_some_and(|heard| now.since(heard) <= BELIEVED);
        if !is_led && self.steering.load().version != Some(own.version()) {
            let is_standalone = self.unsent.is_none();
            self.steer(Steering::of(own.directives(), self.steering.load().allows_splits, is_standalone, Some(own.version())));
        }
        if let Some(unsent) = &self.unsent {
            // By the time that there is a leader again, they would say nothing about the present.
            report.samples.retain(|_| is_led);
            unsent.lock().merge(report);
        }
    }

    fn steer(&self, steering: Steering) {
        let moves_traffic =
            steering.directives.findings.iter().any(|finding| finding.action().is_some_and(|action| action != Action::Alert));
        self.steering.store(Arc::new(steering));
        self.moves_traffic.store(moves_traffic, Ordering::Relaxed);
    }
}

impl Steering {
    fn of(directives: Directives, allows_splits: bool, allows_shadows: bool, version: Option<u64>) -> Self {
        let mut by_endpoint: HashMap<_, Vec<_>> = HashMap::new();
        for (at, finding) in directives.findings.iter().enumerate() {
            let tenant = finding.tenant.as_ref().map(|name| hash::of(&[name.as_bytes()]));
            by_endpoint.entry(finding.endpoint).or_default().push((at, tenant));
        }
        Self { directives, by_endpoint, allows_splits, allows_shadows, version }
    }

    /// The findings about an endpoint that apply to a tenant's request of one kind.
    pub(crate) fn findings(&self, endpoint: u64, tenant: u64, check: Check, kind: TurnKind) -> impl Iterator<Item = &Finding> {
        let own = self.by_endpoint.get(&endpoint).into_iter().flatten().filter(move |(_, only)| only.is_none_or(|only| only == tenant));
        own.map(|(at, _)| &self.directives.findings[*at])
            .filter(move |finding| (finding.check == check && finding.kind.covers(kind)) || finding.check == Check::Cache)
    }

    pub(crate) fn is_stopped(&self, id: u64, experiment: &Experiment) -> bool {
        self.directives.stops.get(&id).is_some_and(|stop| stop.holds(experiment))
    }

    /// Whether an experiment takes requests now.
    pub(crate) fn runs(&self, id: u64, experiment: &Experiment, unix_seconds: u64) -> bool {
        let is_allowed = experiment.shadow.as_ref().map_or(self.allows_splits, |shadow| self.allows_shadows && unix_seconds < shadow.until);
        is_allowed && !self.is_stopped(id, experiment)
    }
}

/// As long as the region's verdicts.
const BELIEVED: Duration = Duration::from_secs(15);
/// What finds no room is not inspected.
const MAX_INSPECTIONS: usize = 1_024;
/// As many as the edge samples in 10 minutes.
const MAX_TURNS: u64 = 12_000;
const MAX_SHADOWS: usize = 32;
const SAMPLED_STREAMS_ONE_IN: usize = 12;
const LEAST_SAMPLED_STREAMS: usize = 64;

#[cfg(test)]
mod tests {
    use tidegate_quality::{Defect, Inspected, ShadowTraffic, StopLimits};

    use super::*;

    fn experiment(shadow: Option<ShadowTraffic>) -> Experiment {
        let limits = StopLimits { errors: 0.0, invalid: 0.0, latency: 1.0, cost: 1.0 };
        Experiment {
            name: "e".into(),
            model: "a".into(),
            candidate: "b".into(),
            provider: None,
            workspaces: Vec::new(),
            share: 1.0,
            limits,
            shadow,
        }
    }

    #[test]
    fn an_edge_follows_the_leader_and_judges_by_itself_without_one() {
        let (quality, _) = Quality::new(true);
        let split = experiment(None);
        let shadow = experiment(Some(ShadowTraffic { budget: 1, until: u64::MAX, judge: None }));
        let state = || (quality.moves_traffic(), quality.steering().runs(1, &split, 0), quality.steering().runs(2, &shadow, 0));
        quality.step(&[], Timestamp(0), 0);
        assert_eq!(state(), (false, false, false));

        quality.heard(Directives::default(), Timestamp(0), 0);
        for number in 0..100 {
            let response = Some(Inspected { check: Check::Text, defect: (number % 2 == 0).then_some(Defect::Loop), cost: 0.0 });
            quality.add_sample(Sample { endpoint: (number % 2).into(), conversation: number, response, ..Sample::default() });
        }
        quality.step(&[], Timestamp(1_000_000), 1_000);
        assert_eq!(state(), (false, true, true));
        assert!(!quality.next_report().is_empty() && quality.next_report().is_empty());

        quality.step(&[], Timestamp(16_000_000), 16_000);
        assert_eq!(state(), (true, true, false));
        quality.heard(Directives::default(), Timestamp(17_000_000), 17_000);
        assert_eq!(state(), (false, true, true));
    }
}

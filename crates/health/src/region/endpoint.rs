//! A region's health state of one endpoint.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tidegate_proto::v1::{Elsewhere, HealthCell, ReportCell, Verdict, ViewCell};
use tidegate_proto::{observed_state, state_beside};
use tidegate_routing::{
    CONFIRMING_ERRORS, EndpointId, Log8, Observations, ObservedState, OutageCause, Percentiles, Sign, Status, Timestamp, quorum,
};

use super::Edges;
use super::report::{Reported, uptime_of};
use super::ring::{CountRing, Counts, SketchRing};

#[derive(Debug, Default)]
pub(super) struct EndpointState {
    reporters: BTreeMap<Arc<str>, Reports>,
    /// No reporter was last seen before this.
    oldest_report: Timestamp,
    /// Of the edges' last attempts in the last minute.
    witnesses: Witnesses,
    /// The Unix second in which the newest attempt began that was served at any edge.
    pub(super) served: u64,
    sketches: SketchRing,
    pub(super) recent: Recent,
    /// Its last failures were failed connections.
    fails_to_connect: bool,
    /// Whether its host responded to an edge that asked it after the last attempt.
    pub(super) host_answers: Option<bool>,
    /// By the record of uptime.
    pub(super) status: Status,
    pub(super) seen: Timestamp,
    last_published: ViewCell,
    version: u64,
    /// The leader's time of its agreed cell at the last digest, and when this node first saw that cell.
    pub(super) agreed_since: Option<(u64, Timestamp)>,
}

#[derive(Debug, Default)]
struct Reports {
    counts: CountRing,
    last_attempts: Option<LastAttempts>,
    seen: Timestamp,
}

/// Of one edge.
#[derive(Clone, Copy, Debug)]
struct LastAttempts {
    failed_in_a_row: u32,
    /// The Unix second of the newest failure.
    failed: u64,
    reported: Timestamp,
}

impl LastAttempts {
    /// The failures that no success of the region contradicts. Any edge has a stray one now and then.
    fn failures_after(self, served: u64) -> u32 {
        if self.failed > served { self.failed_in_a_row } else { 0 }
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Witnesses {
    working: usize,
    failing: usize,
    failures: u32,
}

impl Witnesses {
    fn add(&mut self, in_a_row: u32) {
        *(if in_a_row > 0 { &mut self.failing } else { &mut self.working }) += 1;
        self.failures += in_a_row;
    }

    fn remove(&mut self, in_a_row: u32) {
        *(if in_a_row > 0 { &mut self.failing } else { &mut self.working }) -= 1;
        self.failures -= in_a_row;
    }
}

/// The last ten seconds at the edges that trust themselves.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Recent {
    samples: f32,
    reporters: u32,
    /// The sum of their shares of successes.
    successes: f64,
    rate_limited: f64,
    /// 0 to 1. Three edges have all of it.
    pub(super) confidence: f64,
}

/// How recent a report is, which decides what it counts for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Age {
    /// About now.
    New,
    /// Counts of the last seconds.
    Recent,
    /// It says little about now: uptime only.
    Old,
}

impl EndpointState {
    /// Notes what an edge that trusts itself knows of the host.
    pub(super) fn heard(&mut self, cell: &ReportCell) {
        let (ok, failed) = uptime_of(cell);
        if failed > 0 {
            self.fails_to_connect = 2 * u64::from(cell.connect) >= failed;
        }
        if ok + failed > 0 {
            self.host_answers = None;
        } else if cell.host_ok + cell.host_failed > 0 {
            self.host_answers = Some(cell.host_ok > 0);
        }
    }

    /// Takes a report in.
    pub(super) fn add(&mut self, edge: &Arc<str>, reported: &Reported, age: Age, now: Timestamp) {
        self.seen = now;
        let own = self.reporters.entry(Arc::clone(edge)).or_default();
        own.seen = now;
        self.sketches.add(&reported.sketches, now);
        if age != Age::Old {
            own.counts.add(&reported.counts, now);
        }
    }

    /// Turns an edge's errors into suspicions while other edges use the endpoint, and too few of the region's `edges` fail too. They then count if probes fail too.
    pub(super) fn weigh(&mut self, edge: &Arc<str>, observations: &mut Observations, edges: usize, now: Timestamp) {
        self.seen = now;
        let is_failure = |sign| matches!(sign, Sign::Failed | Sign::Broken | Sign::Silent | Sign::Stalled);
        let served = observations.all.iter().filter(|one| matches!(one.sign, Sign::Served | Sign::ProbeServed)).map(|one| one.second).max();
        if let Some(second) = served {
            self.note_served(second);
        }
        let own = self.reporters.entry(Arc::clone(edge)).or_default();
        own.seen = now;
        let failures = observations.all.iter().filter(|one| is_failure(one.sign) && served <= Some(one.second));
        let failed = failures.clone().map(|one| one.second).max().unwrap_or(0);
        let failures = failures.fold(0_u32, |sum, one| sum.saturating_add(one.count));
        if served.is_none() && failures == 0 {
            return;
        }

        let earlier = if served.is_some() { 0 } else { own.last_attempts.map_or(0, |last| last.failed_in_a_row) };
        let in_a_row = earlier.saturating_add(failures).min(CONFIRMING_ERRORS);
        let last = LastAttempts { failed_in_a_row: in_a_row, failed, reported: now };
        if let Some(before) = own.last_attempts.replace(last) {
            self.witnesses.remove(before.failures_after(self.served));
        }
        let others = self.witnesses;
        self.witnesses.add(last.failures_after(self.served));

        let is_confirmed = others.failing + 1 >= quorum(edges) && others.failures >= CONFIRMING_ERRORS;
        if in_a_row > 0 && others.working + others.failing > 0 && !is_confirmed {
            let errors = observations.all.iter_mut().filter(|one| matches!(one.sign, Sign::Failed | Sign::Broken));
            errors.for_each(|one| one.sign = Sign::Contradicted);
            // These would be set against the errors of other edges.
            observations.all.retain(|one| one.sign != Sign::Isolated);
        }
    }

    /// The witnesses are counted again at most once for each second.
    fn note_served(&mut self, second: u64) {
        if second <= self.served {
            return;
        }
        self.served = second;
        if self.witnesses.failing > 0 {
            self.witnesses = Witnesses::default();
            for last in self.reporters.values().filter_map(|reports| reports.last_attempts) {
                self.witnesses.add(last.failures_after(second));
            }
        }
    }

    /// Whether this edge's last attempt there has failed.
    pub(super) fn fails_for(&self, edge: &str) -> bool {
        self.reporters.get(edge).and_then(|reports| reports.last_attempts).is_some_and(|last| last.failed_in_a_row > 0)
    }

    /// Adds up what the edges have said lately.
    pub(super) fn look(&mut self, edges: &Edges, now: Timestamp) {
        let mut all = Counts::default();
        self.recent = Recent::default();
        for (name, reports) in &mut self.reporters {
            if let Some(last) = reports.last_attempts.take_if(|last| now.since(last.reported) > USED_LATELY) {
                self.witnesses.remove(last.failures_after(self.served));
            }
            let Some(counts) = reports.counts.sum(now) else { continue };
            all.add(&counts);
            if let Some(edge) = edges.of(name).filter(|edge| edge.confidence > 0.0 && counts.samples > 0.0) {
                self.recent.samples += counts.samples;
                self.recent.reporters += 1;
                self.recent.successes += f64::from(1.0 - counts.failed / counts.samples);
                self.recent.confidence = (self.recent.confidence + edge.confidence / 3.0).min(1.0);
            }
        }
        self.recent.rate_limited = f64::from(all.rate_limited / (all.samples + all.rate_limited).max(1.0));
    }

    pub(super) fn version(&self) -> u64 {
        self.version
    }

    pub(super) fn published(&self) -> &ViewCell {
        &self.last_published
    }

    /// Publishes the cell to edges under the next version, if there is news; true when there was.
    pub(super) fn republish(&mut self, id: EndpointId, version: &mut u64, changed: &mut BTreeMap<u64, EndpointId>) -> bool {
        let cell = self.cell(id);
        if !is_news(&cell, &self.last_published) {
            return false;
        }
        self.last_published = cell;
        *version += 1;
        changed.remove(&std::mem::replace(&mut self.version, *version));
        changed.insert(*version, id);
        true
    }

    pub(super) fn expire(&mut self, now: Timestamp) {
        self.sketches.expire(now);
        if now.since(self.oldest_report) > REPORTER_FORGOTTEN {
            self.reporters.retain(|_, reports| now.since(reports.seen) <= REPORTER_FORGOTTEN);
            self.oldest_report = self.reporters.values().map(|reports| reports.seen).min().unwrap_or(now);
        }
    }

    /// Whether the endpoint can be dropped: nothing is lost with it, and edges know its last state.
    pub(super) fn is_forgettable(&self, now: Timestamp) -> bool {
        self.reporters.is_empty()
            && self.sketches.is_empty()
            && (self.last_published.verdict, self.last_published.elsewhere) == (0, None)
            && now.since(self.seen) > REPORTER_FORGOTTEN
    }

    fn cell(&self, id: EndpointId) -> ViewCell {
        let verdict = Verdict::from(self.status.verdict()) as i32;
        let Recent { samples, reporters, successes, rate_limited, confidence } = self.recent;
        ViewCell {
            endpoint: id.0,
            verdict,
            success_permille: permille(successes / f64::from(reporters.max(1))),
            samples: samples as u32,
            reporters,
            confidence: (confidence * 100.0).round() as u32,
            rate_limited_permille: permille(rate_limited),
            probed: self.status.is_probed,
            cause: tidegate_proto::v1::OutageCause::from(self.status.cause).into(),
            reason: tidegate_proto::v1::StateReason::from(self.status.reason) as i32,
            elsewhere: self.status.is_down_elsewhere.then_some(Elsewhere { down: true }),
            state: state_beside(self.status.state, verdict, samples as u32),
        }
    }

    /// The cell for the log.
    pub(super) fn digest(&mut self, id: EndpointId, now: Timestamp) -> HealthCell {
        let recent = self.sketches.recent(now);
        let ViewCell { endpoint, verdict, success_permille, samples, reporters, confidence, rate_limited_permille, reason, state, .. } =
            self.cell(id);
        let byte = |value| u32::from(Log8::of(value).0);
        HealthCell {
            endpoint,
            samples,
            success_permille,
            rate_limited_permille,
            first_token_p50: byte(recent.first_token_p50),
            first_token_p95: byte(recent.first_token_p95),
            speed_p50: byte(recent.speed_p50),
            verdict,
            reporters,
            confidence,
            ours: (self.fails_to_connect || self.status.cause != OutageCause::Provider) && self.status.state == ObservedState::Down,
            state,
            reason,
            outage: 0,
            halvings: 0,
        }
    }

    /// Milliseconds to the first token and tokens per second over half an hour; with the 95th percentile of each.
    pub(super) fn half_hour(&self) -> [Option<(Percentiles, f64)>; 2] {
        let all = self.sketches.half_hour();
        [&all.first_token, &all.speed].map(|histogram| Some((histogram.percentiles()?, histogram.quantile(0.95)?)))
    }
}

/// Whether edges should hear it: anything that changes a choice, and numbers when they moved noticeably.
fn is_news(cell: &ViewCell, last_published: &ViewCell) -> bool {
    let moved = |new: u32, old: u32, least: u32| new.abs_diff(old) >= least || (new == 0) != (old == 0);
    let state = |cell: &ViewCell| observed_state(cell.state, cell.verdict, cell.samples);
    cell.verdict != last_published.verdict
        || cell.reason != last_published.reason
        || cell.cause != last_published.cause
        || cell.probed != last_published.probed
        || state(cell) != state(last_published)
        || moved(cell.success_permille, last_published.success_permille, 10)
        || moved(cell.confidence, last_published.confidence, 10)
        || moved(cell.rate_limited_permille, last_published.rate_limited_permille, 20)
        || moved(cell.samples, last_published.samples, last_published.samples / 2 + 1)
        || cell.elsewhere != last_published.elsewhere
}

fn permille(ratio: f64) -> u32 {
    (ratio.clamp(0.0, 1.0) * 1_000.0).round() as u32
}

/// An edge counts as a user of an endpoint for this long after its last report about it: as long as responses count.
const USED_LATELY: Duration = Duration::from_secs(60);
/// An edge that did not use an endpoint for this long is forgotten there.
const REPORTER_FORGOTTEN: Duration = Duration::from_secs(600);

//! A region's health state of one endpoint.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tidegate_proto::v1::{Elsewhere as ElsewhereMessage, HealthCell, ReportCell, Verdict, VerdictCourse, VerdictRule, ViewCell};
use tidegate_proto::{observed_state, state_beside};
use tidegate_routing::{
    Course, CourseReport, Elsewhere, EndpointId, Finding, Log8, Opening, Percentiles, Probes, RegionVerdict, Reporter, Seen, Settings,
    Timestamp, judge_windows,
};
use tidegate_uptime::Status;

use super::probe::Held;
use super::report::{Reported, uptime_of};
use super::ring::{CountRing, Counts, SHORTER, SketchRing, VERDICT_SECONDS};
use super::{Edges, Judges};

#[derive(Debug, Default)]
pub(super) struct EndpointState {
    reporters: BTreeMap<Arc<str>, Reports>,
    /// No reporter was last seen before this.
    oldest_report: Timestamp,
    /// How many reporters found it slow. Nearly always none has, and then they need not be read.
    slow_reporters: usize,
    sketches: SketchRing,
    course: Course,
    /// How often edges were told that it is in use again after it was out.
    closings: u32,
    finding: Finding,
    /// The share of failures that took it out. What is seen later, while it gets hardly any requests, does not replace this.
    failed_when_out: f64,
    rate_limited: f64,
    /// Results of probes since the last judgement.
    probes: Probes,
    /// Whether its host responded to an edge that asked it after the last attempt.
    pub(super) host_answers: Option<bool>,
    /// By the record of uptime.
    pub(super) status: Status,
    pub(super) token: Option<Held>,
    /// A token of another node of the region: its id, and until when.
    pub(super) foreign_token: Option<(u64, Timestamp)>,
    /// Who had the last token.
    pub(super) last_holder: Option<Arc<str>>,
    pub(super) elsewhere: Option<Elsewhere>,
    /// When it was last put in use again. Failures that opened a breaker before that prove nothing any more.
    taken_back: Timestamp,
    pub(super) seen: Timestamp,
    /// It is neither declared nor used any more.
    pub(super) is_abandoned: bool,
    last_published: ViewCell,
    version: u64,
    /// The leader's time of its agreed cell at the last digest, and when this node first saw that cell.
    pub(super) agreed_since: Option<(u64, Timestamp)>,
}

#[derive(Debug, Default)]
struct Reports {
    counts: CountRing,
    /// What the edge's open breaker knows, and when the edge last said so.
    opening: Option<(Opening, Timestamp)>,
    /// Whether the edge found the endpoint slow in its last report.
    is_slow: bool,
    seen: Timestamp,
}

impl Reports {
    /// What an open breaker knows, while that is recent enough to count.
    fn opening(&self, now: Timestamp) -> Option<&Opening> {
        self.opening.as_ref().filter(|(_, reported)| now.since(*reported) <= OPENING_LIFETIME).map(|(opening, _)| opening)
    }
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
        if uptime_of(cell) != (0, 0) {
            self.host_answers = None;
        } else if cell.host_ok + cell.host_failed > 0 {
            self.host_answers = Some(cell.host_ok > 0);
        }
    }

    /// It is slow if at least half of the edges that used it lately say so.
    pub(super) fn is_slow(&self, now: Timestamp) -> bool {
        let users = || self.reporters.values().filter(|reports| now.since(reports.seen) <= USED_LATELY);
        self.slow_reporters > 0 && 2 * users().filter(|reports| reports.is_slow).count() >= users().count().max(1)
    }

    /// Takes a report in. True when it may change the verdict, so that the endpoint should be judged soon.
    pub(super) fn add(&mut self, edge: &Arc<str>, reported: &Reported, age: Age, now: Timestamp) -> bool {
        self.seen = now;
        let out = self.course.verdict().is_out();
        let probed = reported.probes.ok + reported.probes.failed > 0;
        let failing = reported.counts.failed > 0.0 && reported.counts.failed * 2.0 >= reported.counts.samples();
        let mut may_change = if out { probed } else { failing };
        let own = self.reporters.entry(Arc::clone(edge)).or_default();
        own.seen = now;
        self.slow_reporters += usize::from(reported.is_slow);
        self.slow_reporters -= usize::from(std::mem::replace(&mut own.is_slow, reported.is_slow));
        self.sketches.add(&reported.sketches, now);
        if age != Age::Old {
            own.counts.add(&reported.counts, now);
        }
        if age == Age::New {
            let before = own.opening.take();
            own.opening = reported.opening.filter(|opening| opening.at >= self.taken_back).map(|opening| (opening, now));
            may_change |= own.opening.is_some() && before.is_none();
        }
        self.probes.ok += reported.probes.ok;
        self.probes.failed += reported.probes.failed;
        may_change
    }

    #[cfg(test)]
    pub(super) fn forget_reporters(&mut self) {
        self.reporters.clear();
    }

    /// Whether this edge used the endpoint lately, and so would use a token.
    pub(super) fn is_used_by(&self, edge: &str) -> bool {
        self.reporters.contains_key(edge)
    }

    /// Judges anew by what the edges said. True when the region's other nodes should be told.
    pub(super) fn judge(&mut self, id: EndpointId, edges: &Edges, judges: &mut Judges, now: Timestamp) -> bool {
        self.look(edges, &mut judges.seen, now);
        self.finding = judge_windows(&judges.seen, edges.active as usize, &judges.rules);
        let probes = std::mem::take(&mut self.probes);
        if probes.ok + probes.failed > 0 {
            // An edge whose probe succeeded keeps the token.
            self.token = self.token.take().filter(|_| probes.failed == 0);
        }
        let before = self.course;
        // All nodes of the region compute the same jitter.
        let jitter = ((id.0 ^ u64::from(before.returns())) % 2_001) as f64 / 1_000.0 - 1.0;
        self.course.step(&self.finding, probes, jitter, &judges.settings, now);
        if self.verdict().is_out() && !before.verdict().is_out() {
            self.failed_when_out = self.finding.failure_ratio;
        }
        self.followed(&before, now);
        self.course.is_after(&before)
    }

    /// Continues from the course of another node of the region, if that is further; true when it was. `failed` is the share of failures that took the
    /// endpoint out there.
    pub(super) fn join(&mut self, said: &CourseReport, failed: f64, settings: &Settings, now: Timestamp) -> bool {
        let before = self.course;
        if !self.course.join(said, settings, now) {
            return false;
        }
        // The other node's course includes these probes already.
        self.probes = Probes::default();
        if self.verdict().is_out() {
            self.failed_when_out = failed;
            self.seen = now;
        }
        self.followed(&before, now);
        true
    }

    /// Whether it is or was out.
    pub(super) fn is_on_course(&self) -> bool {
        self.verdict().is_out() || self.course.returns() != 0
    }

    /// What the region's other nodes are to know of its course.
    pub(super) fn course(&self, id: EndpointId, now: Timestamp) -> Option<VerdictCourse> {
        let said = self.course.says(now).filter(|_| !self.is_abandoned)?;
        Some(VerdictCourse::of(id, &said, self.failed_when_out))
    }

    /// Drops the results of probes, for a node that may not judge yet.
    pub(super) fn pass_over_probes(&mut self) {
        self.probes = Probes::default();
    }

    /// When the endpoint is in use again, forgets what took it out, which would otherwise take it out again at once.
    fn followed(&mut self, before: &Course, now: Timestamp) {
        if self.course.returns() == before.returns() || self.verdict() != RegionVerdict::Healthy {
            return;
        }
        if before.verdict().is_out() {
            self.closings = self.closings.wrapping_add(1);
        }
        self.taken_back = self.taken_back.max(self.course.returned());
        let since = self.taken_back;
        let is_recent = now.since(self.taken_back) <= Duration::from_secs(VERDICT_SECONDS);
        for reports in self.reporters.values_mut() {
            if is_recent {
                reports.counts.clear();
            }
            reports.opening = reports.opening.take().filter(|(opening, _)| opening.at > since);
        }
    }

    /// Collects what each edge saw, by window. Also notes the share of all requests in the longest window that were rejected with a 429.
    fn look(&mut self, edges: &Edges, seen: &mut [Seen; WINDOWS], now: Timestamp) {
        seen.iter_mut().for_each(|window| window.reporters.clear());
        let [shorter @ .., longest] = seen;
        let mut all = Counts::default();
        let mut any_failed = false;
        // Most reporters of most endpoints have nothing in any window.
        let is_recent = |(_, reports): &(&Arc<str>, &Reports)| now.since(reports.seen) <= Duration::from_secs(VERDICT_SECONDS);
        for (name, reports) in self.reporters.iter().filter(is_recent) {
            let whole = reports.counts.whole(now);
            let opening = reports.opening(now);
            whole.iter().for_each(|whole| all.add(whole));
            let Some(edge) = edges.of(name) else { continue };
            let reporter = match (opening, whole) {
                (Some(opening), _) => of_opening(opening, edge.confidence),
                (None, Some(counts)) if counts.samples() > 0.0 => of_counts(&counts, edge.confidence),
                (None, Some(_) | None) => continue,
            };
            any_failed |= reporter.failed > 0.0;
            longest.reporters.push(reporter);
        }
        self.limited(&all);
        // Nearly always nothing has failed, and then the shorter windows need not be added up.
        if !any_failed {
            return;
        }
        for (name, reports) in self.reporters.iter().filter(is_recent) {
            let Some(edge) = edges.of(name) else { continue };
            let opening = reports.opening(now);
            for (window, counts) in shorter.iter_mut().zip(reports.counts.shorter(now)) {
                match opening.filter(|opening| now.since(opening.began) <= window.length) {
                    Some(opening) => window.reporters.push(of_opening(opening, edge.confidence)),
                    None if counts.samples() > 0.0 => window.reporters.push(of_counts(&counts, edge.confidence)),
                    None => {}
                }
            }
        }
    }

    fn limited(&mut self, all: &Counts) {
        let asked = all.samples() + all.rate_limited;
        self.rate_limited = if asked > 0.0 { f64::from(all.rate_limited / asked) } else { 0.0 };
    }

    pub(super) fn verdict(&self) -> RegionVerdict {
        self.course.verdict()
    }

    /// Share of successes, 0 to 1; 0 when nothing is known.
    fn success(&self) -> f64 {
        match self.verdict() {
            RegionVerdict::Ejected | RegionVerdict::Probing => 1.0 - self.finding.failure_ratio.max(self.failed_when_out),
            RegionVerdict::Healthy | RegionVerdict::Degraded if self.finding.samples > 0.0 => 1.0 - self.finding.failure_ratio,
            RegionVerdict::Healthy | RegionVerdict::Degraded => 0.0,
        }
    }

    pub(super) fn finding(&self) -> &Finding {
        &self.finding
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
            self.slow_reporters = self.reporters.values().filter(|reports| reports.is_slow).count();
            self.oldest_report = self.reporters.values().map(|reports| reports.seen).min().unwrap_or(now);
        }
    }

    /// Whether the endpoint can be dropped: nothing is lost with it, and edges know its last state.
    pub(super) fn is_forgettable(&self, now: Timestamp) -> bool {
        self.reporters.is_empty()
            && self.sketches.is_empty()
            && self.verdict() == RegionVerdict::Healthy
            && self.elsewhere.is_none()
            && self.is_unused(now)
    }

    /// Whether no edge has said anything of it for long.
    pub(super) fn is_unused(&self, now: Timestamp) -> bool {
        now.since(self.seen) > REPORTER_FORGOTTEN
    }

    fn cell(&self, id: EndpointId) -> ViewCell {
        let verdict = Verdict::from(self.verdict()) as i32;
        let samples = self.finding.samples as u32;
        ViewCell {
            endpoint: id.0,
            verdict,
            rule: VerdictRule::from(self.finding.rule) as i32,
            success_permille: permille(self.success()),
            samples,
            reporters: self.finding.reporters as u32,
            confidence: (self.finding.confidence * 100.0).round() as u32,
            rate_limited_permille: permille(self.rate_limited),
            closings: self.closings,
            reason: tidegate_proto::v1::StateReason::from(self.status.reason) as i32,
            elsewhere: self.elsewhere.map(|others| ElsewhereMessage {
                verdict: if others.degraded { Verdict::Degraded } else { Verdict::Healthy } as i32,
                success_permille: permille(others.success),
                confidence: (others.confidence * 100.0).round() as u32,
                regions: others.regions as u32,
                ejected: others.against as u32,
            }),
            state: state_beside(self.status.state, verdict, samples),
        }
    }

    /// The cell for the log.
    pub(super) fn digest(&mut self, id: EndpointId, now: Timestamp) -> HealthCell {
        let recent = self.sketches.recent(now);
        let verdict = Verdict::from(self.verdict()) as i32;
        let samples = self.finding.samples as u32;
        let byte = |value| u32::from(Log8::of(value).0);
        HealthCell {
            endpoint: id.0,
            samples,
            success_permille: permille(self.success()),
            rate_limited_permille: permille(self.rate_limited),
            first_token_p50: byte(recent.first_token_p50),
            first_token_p95: byte(recent.first_token_p95),
            speed_p50: byte(recent.speed_p50),
            verdict,
            reporters: self.finding.reporters as u32,
            confidence: (self.finding.confidence * 100.0).round() as u32,
            ours: self.finding.ours,
            state: state_beside(self.status.state, verdict, samples),
            reason: tidegate_proto::v1::StateReason::from(self.status.reason) as i32,
            outage: 0,
        }
    }

    /// Milliseconds to the first token and tokens per second over half an hour; with the 95th percentile of each.
    pub(super) fn half_hour(&self) -> [Option<(Percentiles, f64)>; 2] {
        let all = self.sketches.half_hour();
        [&all.first_token, &all.speed].map(|histogram| Some((histogram.percentiles()?, histogram.quantile(0.95)?)))
    }
}

fn of_counts(counts: &Counts, confidence: f64) -> Reporter {
    Reporter {
        samples: counts.samples().into(),
        failed: counts.failed.into(),
        maybe_own_fault: counts.maybe_own_fault.into(),
        confidence,
        open: false,
    }
}

fn of_opening(opening: &Opening, confidence: f64) -> Reporter {
    let Opening { samples, failed, maybe_own_fault, .. } = *opening;
    Reporter { samples, failed, maybe_own_fault, confidence, open: true }
}

/// Buffers for what edges saw: the shorter windows, and the whole ten seconds.
pub(super) fn room() -> [Seen; WINDOWS] {
    std::array::from_fn(|at| {
        let length = SHORTER.get(at).map_or(Duration::from_secs(VERDICT_SECONDS), |span| span.length());
        Seen { length, reporters: Vec::new() }
    })
}

/// Whether edges should hear it: anything that changes a choice, and numbers when they moved noticeably.
fn is_news(cell: &ViewCell, last_published: &ViewCell) -> bool {
    let moved = |new: u32, old: u32, least: u32| new.abs_diff(old) >= least || (new == 0) != (old == 0);
    let state = |cell: &ViewCell| observed_state(cell.state, cell.verdict, cell.samples);
    cell.verdict != last_published.verdict
        || cell.rule != last_published.rule
        || cell.reason != last_published.reason
        || cell.closings != last_published.closings
        || state(cell) != state(last_published)
        || moved(cell.success_permille, last_published.success_permille, 10)
        || moved(cell.confidence, last_published.confidence, 10)
        || moved(cell.rate_limited_permille, last_published.rate_limited_permille, 20)
        || moved(cell.samples, last_published.samples, last_published.samples / 2 + 1)
        || match (&cell.elsewhere, &last_published.elsewhere) {
            (None, None) => false,
            (Some(new), Some(old)) => {
                new.verdict != old.verdict
                    || moved(new.success_permille, old.success_permille, 20)
                    || moved(new.confidence, old.confidence, 10)
            }
            (Some(_), None) | (None, Some(_)) => true,
        }
}

pub(super) fn permille(ratio: f64) -> u32 {
    (ratio.clamp(0.0, 1.0) * 1_000.0).round() as u32
}

/// Windows that a verdict looks at.
pub(super) const WINDOWS: usize = SHORTER.len() + 1;
/// Edges say once a second that a breaker is open.
const OPENING_LIFETIME: Duration = Duration::from_secs(3);
/// An edge counts as a user of an endpoint for this long after its last report about it: as long as responses count.
const USED_LATELY: Duration = Duration::from_secs(60);
/// An edge that did not use an endpoint for this long is not offered a token first.
const REPORTER_FORGOTTEN: Duration = Duration::from_secs(600);

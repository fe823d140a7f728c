//! An edge's exchange with its control node: reports go out, and views come in.

use std::time::Duration;

use bytes::Bytes;
use tidegate_proto::v1::{FieldRejection, HealthReport, HealthView, HostChecks};
use tidegate_routing::{SelfVerdict, Timestamp};

use super::report::Reports;
use super::self_test::SelfCheck;
use super::{Routing, UptimeView};

/// It lives as long as the process, over all connections.
pub struct Reporter {
    reports: Reports,
    check: SelfCheck,
    started: Timestamp,
    /// The build was seen to work here before.
    known_build: bool,
}

impl Reporter {
    /// `incarnation` is the start of the process in Unix milliseconds. A build reports with half its confidence for its first ten minutes,
    /// unless it was [seen to work](Self::seen_to_work).
    pub fn new(incarnation: u64, now: Timestamp) -> Self {
        Self { reports: Reports::new(incarnation, now), check: SelfCheck::default(), started: now, known_build: false }
    }

    /// This build kept a good state here before.
    pub fn seen_to_work(&mut self) {
        self.known_build = true;
    }

    /// How long to wait before the next report: 250 ms, ± 20 % so that edges do not report in step.
    pub fn interval(rng: &mut fastrand::Rng) -> Duration {
        REPORT_EVERY.mul_f64(0.8 + 0.4 * rng.f64())
    }

    /// How long the next report may still wait, if routing has news that should not wait for its turn.
    pub fn due(&mut self, routing: Routing<'_>, now: Timestamp) -> Option<Duration> {
        self.reports.due(routing.health.take_news()?, now)
    }

    /// Compares this edge with its region. Call it before each report, also if that cannot be sent.
    pub fn examine(&mut self, uptime: UptimeView<'_>, routing: Routing<'_>) {
        self.check.compare_checks(&uptime.own.checks(), uptime.region, uptime.now);
        self.check.step(uptime.region, routing, uptime.now);
    }

    /// What the last examination has found.
    pub fn verdict(&self) -> SelfVerdict {
        self.check.verdict()
    }

    /// Adds what the edge has learned besides health. `quality` is asked only once its last report has gone out.
    pub fn attach(&mut self, rejections: Vec<FieldRejection>, quality: impl FnOnce() -> Bytes) {
        self.reports.rejections = rejections;
        if self.reports.quality.is_empty() {
            self.reports.quality = quality();
        }
    }

    /// What has happened since the last report. While too many are unacknowledged, it stays in the counts of the next one.
    pub fn report(&mut self, uptime: UptimeView<'_>, routing: Routing<'_>) -> Option<HealthReport> {
        if self.reports.missed.is_empty() {
            self.reports.missed = uptime.take_missed();
        }
        if self.reports.observations.is_empty() {
            self.reports.observations = uptime.own.take_unreported();
        }
        if self.reports.unix_seconds != uptime.unix_seconds() {
            self.reports.unix_seconds = uptime.unix_seconds();
            self.reports.hosts = Some(HostChecks { all: uptime.own.checks() });
        }
        // Their ages are those of now, so none is kept for a later report.
        self.reports.silent = uptime.canaries.silent(uptime.now);
        self.reports.served_canaries = uptime.canaries.take_served(uptime.now);

        let suspect = self.verdict().suspect;
        let report = self.reports.next(routing, self.confidence(suspect, uptime.now), suspect, uptime.now)?;
        self.check.count(&report, routing, uptime.now);
        Some(report)
    }

    /// What was sent and never acknowledged, as it was: a new connection may lead to a node that never saw it.
    pub fn resend(&mut self, now: Timestamp) -> Vec<HealthReport> {
        self.reports.unacknowledged(now)
    }

    /// Takes in what the region says, and passes it on to routing.
    pub fn heard(&mut self, view: HealthView, uptime: UptimeView<'_>, routing: Routing<'_>) {
        self.reports.acknowledged(view.acknowledged);
        uptime.canaries.heard(&view.silent, &view.served_canaries, uptime.now);
        uptime.region.apply_view(view, routing, uptime.now);
    }

    /// Percent.
    pub(super) fn confidence(&self, suspect: bool, now: Timestamp) -> u32 {
        match suspect {
            true => 0,
            false if !self.known_build && now.since(self.started) < NEW_BUILD => 50,
            false => 100,
        }
    }
}

const REPORT_EVERY: Duration = Duration::from_millis(250);
/// How long a build that was not seen before is on probation.
const NEW_BUILD: Duration = Duration::from_secs(600);

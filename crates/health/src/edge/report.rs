//! What this edge reports to its region: increments, each sent again until it is acknowledged, and counted only once.

use std::collections::VecDeque;
use std::time::Duration;

use tidegate_proto::v1::{
    CredentialOut, EndpointObservations, FieldRejection, HealthReport, HostChecks, MissedMinute, ReportCell, ScopeEvidence, ServedCanary,
    SilentScope,
};
use tidegate_routing::{EndpointId, EndpointIndex, News, Observations, Timestamp};

use super::Routing;
use crate::ages::millis;

/// Reports on their way.
pub(super) struct Reports {
    incarnation: u64,
    seq: u64,
    /// Sent and not acknowledged, oldest first, with the start of what they cover. Bounded: beyond [`MOST_UNACKNOWLEDGED`] nothing is taken from
    /// the cells, where counts add up without taking more memory.
    unacknowledged: VecDeque<(Timestamp, HealthReport)>,
    /// Where the next increment begins.
    from: Timestamp,
    /// When something was last sent.
    sent: Option<Timestamp>,
    /// When a report was last sent early because failures began.
    hurried: Option<Timestamp>,
    /// What this edge learnt of rejected fields, for the next reports.
    pub(super) rejections: Vec<FieldRejection>,
    /// The report of quality that the next report takes along.
    pub(super) quality: bytes::Bytes,
    /// Likewise the minutes that the region may have missed.
    pub(super) missed: Vec<MissedMinute>,
    /// Likewise what attempts have shown, and the present by the clock of their times.
    pub(super) observations: Vec<(EndpointId, Observations)>,
    pub(super) unix_seconds: u64,
    /// Likewise the last checks of hosts.
    pub(super) hosts: Option<HostChecks>,
    /// Likewise what canaries have found.
    pub(super) silent: Vec<SilentScope>,
    pub(super) served_canaries: Vec<ServedCanary>,
}

impl Reports {
    pub(super) fn new(incarnation: u64, now: Timestamp) -> Self {
        Self {
            incarnation,
            seq: 0,
            unacknowledged: VecDeque::new(),
            from: now,
            sent: None,
            hurried: None,
            rejections: Vec::new(),
            quality: bytes::Bytes::new(),
            missed: Vec::new(),
            observations: Vec::new(),
            unix_seconds: 0,
            hosts: None,
            silent: Vec::new(),
            served_canaries: Vec::new(),
        }
    }

    /// The next report. An empty one goes out once a second, to say that this edge is there.
    pub(super) fn next(&mut self, routing: Routing<'_>, confidence: u32, suspect: bool, now: Timestamp) -> Option<HealthReport> {
        if self.unacknowledged.len() >= MOST_UNACKNOWLEDGED {
            return None;
        }
        let cells: Vec<ReportCell> = routing.endpoints().filter_map(|(index, _)| cell_of(routing, index)).collect();
        let evidence = routing.health.take_breaker_reports(routing.snapshot, now);
        let timed_out: Vec<u64> = routing.health.take_timed_out().iter().map(|request| request.0).collect();
        let is_empty =
            cells.is_empty() && evidence.is_empty() && timed_out.is_empty() && self.quality.is_empty() && self.observations.is_empty();
        if is_empty
            && self.silent.is_empty()
            && self.served_canaries.is_empty()
            && self.sent.is_some_and(|sent| now.since(sent) < HEARTBEAT)
        {
            return None;
        }
        self.seq += 1;
        let window_start = self.unix_seconds.saturating_sub(now.since(self.from).as_secs());
        let report = HealthReport {
            // Whoever receives it knows who sent it.
            edge: String::new(),
            incarnation: self.incarnation,
            seq: self.seq,
            window_ms: millis(now.since(self.from)),
            confidence,
            suspect,
            cells,
            credentials_out: credentials_out(routing, now).take(MOST_CREDENTIALS).collect(),
            rejections: self.rejections.clone(),
            quality: std::mem::take(&mut self.quality),
            missed: std::mem::take(&mut self.missed),
            window_start,
            timed_out,
            silent: std::mem::take(&mut self.silent),
            served_canaries: std::mem::take(&mut self.served_canaries),
            hosts: self.hosts.take(),
            observations: self.observations.drain(..).map(|(id, all)| EndpointObservations::of(id, &all, window_start)).collect(),
            evidence: evidence.iter().map(|report| ScopeEvidence::of(report, now)).collect(),
        };
        self.unacknowledged.push_back((self.from, report.clone()));
        self.from = now;
        self.sent = Some(now);
        Some(report)
    }

    /// How long to wait before reporting this news; `None` when it can wait for the next regular report.
    pub(super) fn due(&mut self, news: News, now: Timestamp) -> Option<Duration> {
        let since = self.sent.map_or(Duration::MAX, |sent| now.since(sent));
        let is_soon = match news {
            News::Urgent => true,
            // Some endpoints fail all the time, everywhere: not every such failure is worth a message.
            News::FailureBegan => self.hurried.is_none_or(|hurried| now.since(hurried) >= HURRY_AGAIN),
        };
        if news == News::FailureBegan && is_soon {
            self.hurried = Some(now);
        }
        is_soon.then(|| LEAST_INTERVAL.saturating_sub(since))
    }

    /// Everything up to this number has arrived.
    pub(super) fn acknowledged(&mut self, seq: u64) {
        while self.unacknowledged.front().is_some_and(|(_, report)| report.seq <= seq) {
            self.unacknowledged.pop_front();
        }
    }

    /// The reports that must be sent again. The window of each says how old it is by now.
    pub(super) fn unacknowledged(&mut self, now: Timestamp) -> Vec<HealthReport> {
        let again = self.unacknowledged.iter_mut().map(|(from, report)| {
            report.window_ms = millis(now.since(*from));
            report.clone()
        });
        again.collect()
    }
}

fn cell_of(routing: Routing<'_>, index: EndpointIndex) -> Option<ReportCell> {
    let cell =
        ReportCell::of(routing.snapshot.endpoint(index).id(), &routing.health.take_increment(index)?, routing.health.in_flight(index));
    let model = if cell.timings.is_empty() { 0 } else { routing.health.ids_of(routing.snapshot, index).model };
    Some(ReportCell { model, round_trip_ms: routing.health.round_trip(index).into(), ..cell })
}

fn credentials_out(routing: Routing<'_>, now: Timestamp) -> impl Iterator<Item = CredentialOut> {
    routing.snapshot.providers().iter().flat_map(move |provider| {
        provider.credentials().filter_map(move |(index, credential)| {
            let reason = routing.health.credential_view(index, now).reason?;
            Some(CredentialOut { provider: provider.slug().into(), credential: credential.name().into(), reason: reason.as_str().into() })
        })
    })
}

/// Two seconds of reports, and some that did not wait: more than any round trip to a control node, and the acknowledgement's wait for the
/// next view.
const MOST_UNACKNOWLEDGED: usize = 16;
/// Least time between an early report and the one before it.
const LEAST_INTERVAL: Duration = Duration::from_millis(50);
/// Least time between two early reports about the beginning of failures.
const HURRY_AGAIN: Duration = Duration::from_secs(1);
/// Most rejected credentials that are reported; a longer list helps nobody.
const MOST_CREDENTIALS: usize = 100;
/// The region counts an edge as active for ten seconds after its last report.
const HEARTBEAT: Duration = Duration::from_secs(1);

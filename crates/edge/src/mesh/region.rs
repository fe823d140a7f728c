//! Connects the edge's [`Reporter`] to the rest of the edge: its readiness, and what depends on the number of the region's edges.
//!
//! The control link owns the connection and calls in here: [`HealthLink::report`] every [`HealthLink::interval`], [`HealthLink::resend`] first
//! thing on a new connection, [`HealthLink::heard`] for each view.

mod unshared;

use std::time::Duration;

use tidegate_health::edge::Reporter;
use tidegate_proto::v1::{HealthReport, HealthView};
use tidegate_routing::{SelfVerdict, Timestamp};
use tidegate_runtime::ops::Condition;

use crate::shared::Shared;
use unshared::Unshared;

/// The state of one edge's reporting; lives as long as the process, over all connections.
pub(crate) struct HealthLink {
    reporter: Reporter,
    unshared: Unshared,
    /// Holds while this edge does not take itself for sick.
    condition: Condition,
    rng: fastrand::Rng,
}

impl HealthLink {
    /// Begins to report. `incarnation` is the start of the process in Unix milliseconds; `condition` is met at once and then follows the
    /// self-test.
    pub(crate) fn new(incarnation: u64, condition: Condition, now: Timestamp) -> Self {
        condition.met();
        Self { reporter: Reporter::new(incarnation, now), unshared: Unshared::default(), condition, rng: fastrand::Rng::new() }
    }

    /// This build kept a good state here before.
    pub(crate) fn seen_to_work(&mut self) {
        self.reporter.seen_to_work();
    }

    /// How long to wait before the next report.
    pub(crate) fn interval(&mut self) -> Duration {
        Reporter::interval(&mut self.rng)
    }

    /// See [`Reporter::due`].
    pub(crate) fn due(&mut self, shared: &Shared) -> Option<Duration> {
        self.reporter.due(shared.state.load().routing(), Timestamp(shared.clock.micros()))
    }

    /// Tests this edge itself, and reports what happened since the last report. Nothing is taken while it could not be sent (without `has_room`):
    /// what happens then stays in the counts of the next one.
    pub(crate) fn report(&mut self, shared: &Shared, has_room: bool) -> Option<HealthReport> {
        let state = shared.state.load();
        let before = self.reporter.verdict();
        self.reporter.examine(shared.uptime(), state.routing());
        if self.reporter.verdict() != before {
            self.follow(self.reporter.verdict());
        }
        if !has_room {
            return None;
        }

        let rejections = shared.health.learned_quirks.rejections(&state, shared.clock.unix_seconds());
        self.reporter.attach(rejections, || shared.health.quality.next_report());
        self.reporter.report(shared.uptime(), state.routing())
    }

    /// See [`Reporter::resend`].
    pub(crate) fn resend(&mut self, shared: &Shared) -> Vec<HealthReport> {
        self.reporter.resend(Timestamp(shared.clock.micros()))
    }

    /// Takes in what the region says.
    pub(crate) fn heard(&mut self, view: HealthView, shared: &Shared) {
        self.unshared.warn(shared, view.active_edges);
        shared.set_region_edges(view.active_edges);
        shared.health.affinity.set_edges(view.active_edges);
        shared.health.quality.sampler.set_edges(view.active_edges);
        self.reporter.heard(view, shared.uptime(), shared.state.load().routing());
    }

    fn follow(&self, verdict: SelfVerdict) {
        match (verdict.suspect, verdict.leave) {
            (_, true) => {
                let reason = "this edge fails at providers that work for the rest of its region: look at its network";
                self.condition.unmet(reason);
                tracing::warn!(reason, "this edge reports itself as not ready");
            }
            (true, false) => {
                self.condition.met();
                tracing::warn!(
                    "this edge fails to call providers that work for the rest of its region; its health reports are \
                     ignored. Check its network"
                );
            }
            (false, false) => {
                self.condition.met();
                tracing::info!("this edge agrees with its region again");
            }
        }
    }
}

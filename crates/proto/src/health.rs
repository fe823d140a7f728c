//! Converts health between protobuf messages and the types of `routing`.

use std::collections::HashSet;
use std::time::Duration;

use tidegate_routing::{
    CourseReport, Elsewhere, EndpointId, FailureCause, Histogram, HistogramError, Increment, ObservedState, Opening, RegionEvidence,
    RegionVerdict, RemoteEvidence, Rule, StateReason, Timestamp, combine,
};

use crate::v1::{self, HealthView, OpenBreaker, ReportCell, State, Verdict, VerdictCourse, VerdictRule, ViewCell};

impl ReportCell {
    /// One endpoint's increment as an edge reports it.
    #[must_use]
    pub fn of(endpoint: EndpointId, increment: &Increment, in_flight: u32) -> ReportCell {
        let failed = |class: FailureCause| increment.failed[class as usize];
        ReportCell {
            endpoint: endpoint.0,
            ok: increment.ok,
            connect: failed(FailureCause::Connect),
            first_token_timeout: failed(FailureCause::FirstTokenTimeout),
            server_error: failed(FailureCause::Server),
            overloaded: failed(FailureCause::Overloaded),
            cut: failed(FailureCause::Cut),
            malformed: failed(FailureCause::Malformed),
            rate_limited: increment.rate_limited,
            in_flight,
            first_token: increment.first_token.encode().into(),
            speed: increment.speed.encode().into(),
            probe_ok: increment.probe_ok,
            probe_failed: increment.probe_failed,
            open: None,
            host_ok: increment.host_ok,
            host_failed: increment.host_failed,
            slow: false,
            loss: increment.loss,
        }
    }

    /// The same cell, with what the edge's own breaker knows if it is open.
    #[must_use]
    pub fn with_opening(self, opening: Option<Opening>, now: Timestamp) -> ReportCell {
        ReportCell { open: opening.map(|opening| OpenBreaker::of(&opening, now)), ..self }
    }

    /// The increment.
    ///
    /// # Errors
    /// A distribution that cannot be read.
    pub fn increment(&self) -> Result<Increment, HistogramError> {
        Ok(Increment {
            ok: self.ok,
            failed: FailureCause::ALL.map(|class| match class {
                FailureCause::Connect => self.connect,
                FailureCause::FirstTokenTimeout => self.first_token_timeout,
                FailureCause::Server => self.server_error,
                FailureCause::Overloaded => self.overloaded,
                FailureCause::Cut => self.cut,
                FailureCause::Malformed => self.malformed,
            }),
            loss: self.loss,
            rate_limited: self.rate_limited,
            probe_ok: self.probe_ok,
            probe_failed: self.probe_failed,
            host_ok: self.host_ok,
            host_failed: self.host_failed,
            first_token: Histogram::decode(&self.first_token)?,
            speed: Histogram::decode(&self.speed)?,
        })
    }
}

impl OpenBreaker {
    fn of(opening: &Opening, now: Timestamp) -> OpenBreaker {
        OpenBreaker {
            began_ms: millis(now.since(opening.began)),
            opened_ms: millis(now.since(opening.at)),
            samples: opening.samples as f32,
            failed: opening.failed as f32,
            connect: opening.maybe_own_fault as f32,
        }
    }

    /// What the cell says about an open breaker, with times relative to `now`; `None` when its numbers make no sense.
    #[must_use]
    pub fn opening(&self, now: Timestamp) -> Option<Opening> {
        let ago = |millis: u32| {
            let micros = Duration::from_millis(millis.into()).as_micros() as u64;
            Timestamp(now.micros().saturating_sub(micros))
        };
        // NaN is in no range.
        let sane = (0.0..=MOST_SAMPLES).contains(&self.samples)
            && self.samples > 0.0
            && (0.0..=self.samples).contains(&self.failed)
            && (0.0..=self.failed).contains(&self.connect);
        sane.then(|| Opening {
            began: ago(self.began_ms.max(self.opened_ms)),
            at: ago(self.opened_ms),
            samples: self.samples.into(),
            failed: self.failed.into(),
            maybe_own_fault: self.connect.into(),
        })
    }
}

fn millis(length: Duration) -> u32 {
    u32::try_from(length.as_millis()).unwrap_or(u32::MAX)
}

/// Far above what opens a breaker; the next one would have opened it before.
const MOST_SAMPLES: f32 = 1e6;

impl VerdictCourse {
    /// How far a control node is on the course of an endpoint, which was taken out for the share `failed` of failures, 0 to 1.
    #[must_use]
    pub fn of(endpoint: EndpointId, said: &CourseReport, failed: f64) -> VerdictCourse {
        VerdictCourse {
            endpoint: endpoint.0,
            returns: said.returns,
            verdict: Verdict::from(said.verdict) as i32,
            openings: said.openings,
            left_ms: millis(said.left),
            healthy_ms: millis(said.healthy_for),
            back_ms: millis(said.back_for),
            failed_permille: (failed.clamp(0.0, 1.0) * 1_000.0).round() as u32,
        }
    }

    /// What it says.
    #[must_use]
    pub fn says(&self) -> CourseReport {
        let length = |millis: u32| Duration::from_millis(millis.into());
        CourseReport {
            returns: self.returns,
            verdict: region_verdict(self.verdict),
            openings: self.openings,
            left: length(self.left_ms),
            healthy_for: length(self.healthy_ms),
            back_for: length(self.back_ms),
        }
    }

    /// The share of failures that took it out, 0 to 1.
    #[must_use]
    pub fn failed(&self) -> f64 {
        f64::from(self.failed_permille.min(1_000)) / 1_000.0
    }
}

impl HealthView {
    /// Merges a later view for the same edge into this one, so that both are sent as one.
    pub fn absorb(&mut self, later: HealthView) {
        if later.full || later.epoch != self.epoch {
            *self = later;
            return;
        }
        let full = self.full;
        let mut cells = std::mem::take(&mut self.cells);
        let mut summaries = std::mem::take(&mut self.summaries);
        let newer: HashSet<_> = later.cells.iter().map(|cell| cell.endpoint).collect();
        cells.retain(|cell| !newer.contains(&cell.endpoint));
        let newer: HashSet<_> = later.summaries.iter().map(|summary| (summary.endpoint, summary.region.as_str())).collect();
        summaries.retain(|summary| !newer.contains(&(summary.endpoint, summary.region.as_str())));
        *self = later;
        self.full = full;
        self.cells.splice(0..0, cells);
        self.summaries.splice(0..0, summaries);
    }
}

impl ViewCell {
    /// The evidence that routing gets about an endpoint: the region's own, and that of other regions where the region has none.
    #[must_use]
    pub fn evidence(&self, received: Timestamp) -> RemoteEvidence {
        let ratio = |permille: u32| f64::from(permille.min(1_000)) / 1_000.0;
        let percent = |percent: u32| f64::from(percent.min(100)) / 100.0;
        let region = RegionEvidence {
            verdict: region_verdict(self.verdict),
            success: ratio(self.success_permille),
            confidence: if self.samples > 0 { percent(self.confidence) } else { 0.0 },
        };
        let others = self.elsewhere.map(|others| Elsewhere {
            degraded: others.verdict() != Verdict::Healthy,
            success: ratio(others.success_permille),
            confidence: percent(others.confidence),
            regions: others.regions as usize,
            against: others.ejected as usize,
        });
        combine(region, others, received)
    }
}

/// The verdict of a message. A verdict that only a newer build knows counts as degraded: the endpoint is used with care, but not taken out.
#[must_use]
pub fn region_verdict(message: i32) -> RegionVerdict {
    match Verdict::try_from(message) {
        Ok(Verdict::Healthy) => RegionVerdict::Healthy,
        Ok(Verdict::Ejected) => RegionVerdict::Ejected,
        Ok(Verdict::Probing) => RegionVerdict::Probing,
        Ok(Verdict::Degraded) | Err(_) => RegionVerdict::Degraded,
    }
}

/// The state of a message, where this build knows it; otherwise what its verdict implies.
#[must_use]
pub fn observed_state(message: i32, verdict: i32, samples: u32) -> ObservedState {
    match State::try_from(message) {
        Ok(State::Up) => ObservedState::Up,
        Ok(State::Degraded) => ObservedState::Degraded,
        Ok(State::Down) => ObservedState::Down,
        Ok(State::Drained) => ObservedState::Drained,
        Ok(State::Unknown) => ObservedState::Unknown,
        Ok(State::Implied) | Err(_) => match region_verdict(verdict) {
            RegionVerdict::Ejected | RegionVerdict::Probing => ObservedState::Down,
            RegionVerdict::Degraded => ObservedState::Degraded,
            RegionVerdict::Healthy if samples > 0 => ObservedState::Up,
            RegionVerdict::Healthy => ObservedState::Unknown,
        },
    }
}

/// The state for a message that also has the verdict. Most of the time the verdict implies the state, which then takes no room.
#[must_use]
pub fn state_beside(state: ObservedState, verdict: i32, samples: u32) -> i32 {
    if observed_state(State::Implied as i32, verdict, samples) == state { State::Implied as i32 } else { State::from(state) as i32 }
}

/// The reason in a message; `None` also for one of a newer build.
pub fn state_reason(message: i32) -> Option<StateReason> {
    match v1::StateReason::try_from(message).ok()? {
        v1::StateReason::None => None,
        v1::StateReason::Errors => Some(StateReason::Errors),
        v1::StateReason::NotResponding => Some(StateReason::NotResponding),
        v1::StateReason::Slow => Some(StateReason::Slow),
    }
}

impl From<Option<StateReason>> for v1::StateReason {
    fn from(reason: Option<StateReason>) -> Self {
        match reason {
            None => Self::None,
            Some(StateReason::Errors) => Self::Errors,
            Some(StateReason::NotResponding) => Self::NotResponding,
            Some(StateReason::Slow) => Self::Slow,
        }
    }
}

impl From<ObservedState> for State {
    fn from(state: ObservedState) -> State {
        match state {
            ObservedState::Up => State::Up,
            ObservedState::Degraded => State::Degraded,
            ObservedState::Down => State::Down,
            ObservedState::Drained => State::Drained,
            ObservedState::Unknown => State::Unknown,
        }
    }
}

impl From<RegionVerdict> for Verdict {
    fn from(verdict: RegionVerdict) -> Verdict {
        match verdict {
            RegionVerdict::Healthy => Verdict::Healthy,
            RegionVerdict::Degraded => Verdict::Degraded,
            RegionVerdict::Ejected => Verdict::Ejected,
            RegionVerdict::Probing => Verdict::Probing,
        }
    }
}

impl From<Rule> for VerdictRule {
    fn from(rule: Rule) -> VerdictRule {
        match rule {
            Rule::NoEvidence => VerdictRule::NoEvidence,
            Rule::Quorum => VerdictRule::Quorum,
            Rule::FewEdges => VerdictRule::FewEdges,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidegate_routing::RemoteVerdict;

    #[test]
    fn an_increment_comes_back_from_its_cell() {
        let mut increment =
            Increment { ok: 7, failed: [1, 2, 3, 4, 5, 6], rate_limited: 8, probe_ok: 1, host_ok: 2, ..Increment::default() };
        increment.first_token.record(412.0);
        increment.speed.record(77.0);
        assert_eq!(ReportCell::of(EndpointId(5), &increment, 3).increment(), Ok(increment));
        let foreign = ReportCell { speed: vec![9, 9].into(), ..ReportCell::default() };
        assert!(foreign.increment().is_err());
    }

    #[test]
    fn an_open_breaker_is_told_by_its_age() {
        let sent = Timestamp(60_000_000);
        let heard = Timestamp(1_000_000_000);
        let opening = Opening { began: Timestamp(58_000_000), at: Timestamp(59_500_000), samples: 5.0, failed: 4.5, maybe_own_fault: 1.0 };
        let cell = ReportCell::of(EndpointId(5), &Increment::default(), 0).with_opening(Some(opening), sent);
        let reported = cell.open.unwrap();
        let expected = Opening { began: Timestamp(998_000_000), at: Timestamp(999_500_000), ..opening };
        assert_eq!(reported.opening(heard), Some(expected));
        for wrong in [
            OpenBreaker { samples: f32::NAN, ..reported },
            OpenBreaker { samples: 0.0, failed: 0.0, connect: 0.0, ..reported },
            OpenBreaker { failed: 6.0, ..reported },
            OpenBreaker { samples: f32::INFINITY, ..reported },
            OpenBreaker { connect: -1.0, ..reported },
        ] {
            assert_eq!(wrong.opening(heard), None, "{wrong:?}");
        }
    }

    #[test]
    fn where_a_node_is_with_an_endpoint_comes_back_from_its_message() {
        let said = CourseReport {
            returns: u32::MAX,
            verdict: RegionVerdict::Probing,
            openings: 3,
            left: Duration::from_millis(1),
            healthy_for: Duration::from_secs(70),
            back_for: Duration::from_millis(u32::MAX.into()),
        };
        let reported = VerdictCourse::of(EndpointId(7), &said, 0.75);
        assert_eq!((reported.endpoint, reported.says(), reported.failed()), (7, said, 0.75));
        let longer = VerdictCourse::of(EndpointId(7), &CourseReport { back_for: Duration::MAX, ..said }, 2.0);
        assert_eq!((longer.says(), longer.failed()), (said, 1.0));
        let newer = VerdictCourse { verdict: 99, ..reported };
        assert!(!newer.says().verdict.is_out(), "what this build does not know takes nothing out");
    }

    #[test]
    fn two_views_told_as_one_lose_nothing() {
        let cell = |endpoint, samples| ViewCell { endpoint, samples, ..ViewCell::default() };
        let view = |version, full, cells| HealthView { epoch: 1, version, full, cells, acknowledged: version, ..HealthView::default() };
        let mut waiting = view(1, true, vec![cell(1, 10), cell(2, 10)]);
        waiting.absorb(view(2, false, vec![cell(2, 20), cell(3, 20)]));
        assert_eq!(waiting, view(2, true, vec![cell(1, 10), cell(2, 20), cell(3, 20)]));
        waiting.absorb(view(5, true, vec![cell(9, 1)]));
        assert_eq!(waiting, view(5, true, vec![cell(9, 1)]));
    }

    /// Comparing each pair would take 10^10 steps.
    #[test]
    fn views_with_the_most_endpoints_are_merged_in_linear_time() {
        let view = |endpoints: std::ops::Range<u64>| HealthView {
            cells: endpoints.clone().map(|endpoint| ViewCell { endpoint, ..ViewCell::default() }).collect(),
            summaries: endpoints.map(|endpoint| crate::v1::EndpointSummary { endpoint, ..Default::default() }).collect(),
            ..HealthView::default()
        };
        let mut waiting = view(0..100_000);
        waiting.absorb(view(90_000..190_000));
        assert!(waiting == view(0..190_000));
    }

    #[test]
    fn a_state_comes_back_and_is_told_only_where_the_verdict_does_not_say_it() {
        for verdict in [Verdict::Healthy, Verdict::Degraded, Verdict::Ejected, Verdict::Probing].map(|verdict| verdict as i32) {
            for samples in [0, 5] {
                for state in ObservedState::ALL {
                    assert_eq!(observed_state(state_beside(state, verdict, samples), verdict, samples), state);
                }
            }
        }
        assert_eq!(state_beside(ObservedState::Up, Verdict::Healthy as i32, 9), 0);
        assert_eq!(state_beside(ObservedState::Down, Verdict::Probing as i32, 0), 0);
        assert_eq!(observed_state(99, Verdict::Ejected as i32, 0), ObservedState::Down, "of a newer build");
    }

    #[test]
    fn a_verdict_of_a_newer_build_degrades() {
        assert_eq!(region_verdict(99), RegionVerdict::Degraded);
        let cell = ViewCell { verdict: 99, ..ViewCell::default() };
        assert_eq!(cell.evidence(Timestamp(1)).verdict, RemoteVerdict::Degraded);
    }
}

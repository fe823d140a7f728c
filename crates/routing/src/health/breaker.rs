//! The circuit breaker of an endpoint.
//!
//! Two things open it: several hard failures in a row, and a high failure ratio. Each time it fails again soon,
//! it stays open twice as long; then one probe at a time is sent, and successful probes close it. The breaker does not decide whether
//! an ejection is *honoured*: the plan ignores ejections when too many endpoints of a model would be gone.

use serde::{Deserialize, Serialize};

use super::window::{Counts, Window};
use crate::{Settings, Timestamp};

/// What a breaker lets through.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BreakerState {
    /// Everything.
    Closed,
    /// One probe at a time.
    HalfOpen,
    /// Nothing before `until`.
    Open {
        /// When the first probe may go.
        until: Timestamp,
    },
}

#[derive(Clone, Debug)]
#[repr(C)]
pub(crate) struct Breaker {
    /// The first field, because every decision reads it.
    phase: Phase,
    /// Hard failures since the last success.
    consecutive: u32,
    /// Number of remembered openings; each doubles the next open time.
    openings: u32,
    /// When it last opened or closed, or when one opening was last forgotten.
    healthy_since: Timestamp,
    /// How many of the failures in a row point at this edge as much as at the endpoint.
    maybe_own_fault: u32,
    /// Time of the first of the failures in a row.
    began: Timestamp,
    /// What opened it and what was seen since; `None` while it is closed.
    opening: Option<Box<Opening>>,
}

/// What an open breaker knows: the failures that opened it, from the first one on, and the results of requests that were sent there although it
/// was open.
///
/// This evidence is kept apart, because it would be lost among other counts: the breaker opens after a few failures, then nothing more is sent,
/// and those few failures are hardly visible beside the successes of the seconds before.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Opening {
    /// Time of the first of these failures.
    pub began: Timestamp,
    /// When the breaker opened, or when a probe last failed.
    pub at: Timestamp,
    /// Attempts.
    pub samples: f64,
    /// Failures among them; a soft failure counts half.
    pub failed: f64,
    /// Failures of classes that point at the observer itself.
    pub maybe_own_fault: f64,
}

impl Opening {
    /// Adds a result that was seen while the breaker was open. Old results fade, so that they do not outweigh recent ones.
    fn saw(&mut self, failed: f64, maybe_own_fault: f64) {
        if self.samples >= OPENING_MEMORY {
            self.samples /= 2.0;
            self.failed /= 2.0;
            self.maybe_own_fault /= 2.0;
        }
        self.samples += 1.0;
        self.failed += failed;
        self.maybe_own_fault += maybe_own_fault;
    }
}

/// What a failure did to a breaker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transition {
    /// Nothing new.
    None,
    /// The first failure after a success.
    Began,
    /// It opened.
    Opened,
}

/// How a failure counts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Failure {
    /// Whether it is certainly a failure; otherwise it counts half.
    pub(crate) hard: bool,
    /// Whether its class points at this edge as much as at the endpoint.
    pub(crate) points_at_us: bool,
    /// Whether the attempt was a probe.
    pub(crate) probe: bool,
}

#[derive(Clone, Copy, Debug)]
enum Phase {
    Closed,
    /// Open until `until`, half-open after that.
    Tripped {
        until: Timestamp,
        successes: u32,
        probing: bool,
    },
}

/// Failure counts a breaker judges by.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Evidence {
    /// The endpoint's own window, this failure included.
    pub(crate) counts: Counts,
    /// Whether others report the endpoint as degraded: fewer failures then open the breaker.
    pub(crate) degraded: bool,
}

impl Default for Breaker {
    fn default() -> Breaker {
        Breaker {
            phase: Phase::Closed,
            consecutive: 0,
            openings: 0,
            healthy_since: Timestamp(0),
            maybe_own_fault: 0,
            began: Timestamp(0),
            opening: None,
        }
    }
}

impl Breaker {
    /// What it lets through now.
    pub(crate) fn state(&self, now: Timestamp) -> BreakerState {
        match self.phase {
            Phase::Closed => BreakerState::Closed,
            Phase::Tripped { until, .. } if now < until => BreakerState::Open { until },
            Phase::Tripped { .. } => BreakerState::HalfOpen,
        }
    }

    /// What it knows while it is open or half-open.
    pub(crate) fn opening(&self) -> Option<Opening> {
        self.opening.as_deref().copied()
    }

    /// Whether a probe is on its way.
    pub(crate) fn is_probing(&self) -> bool {
        matches!(self.phase, Phase::Tripped { probing: true, .. })
    }

    /// Takes the probe token. False when another request has it, or when there is nothing to probe.
    pub(crate) fn begin_probe(&mut self, now: Timestamp) -> bool {
        match &mut self.phase {
            Phase::Tripped { until, probing, .. } if now >= *until && !*probing => {
                *probing = true;
                true
            }
            Phase::Closed | Phase::Tripped { .. } => false,
        }
    }

    /// Gives the probe token back without a verdict: after a 429, a mistake of the client, or a client that left.
    pub(crate) fn abandon_probe(&mut self) {
        if let Phase::Tripped { probing, .. } = &mut self.phase {
            *probing = false;
        }
    }

    /// Learns of a success. True when that closed the breaker.
    pub(crate) fn succeeded(&mut self, probe: bool, settings: &Settings, now: Timestamp) -> bool {
        self.consecutive = 0;
        self.maybe_own_fault = 0;
        match &mut self.phase {
            Phase::Closed => {
                self.forget(settings, now);
                false
            }
            // A request that began before the breaker opened proves nothing about the present.
            Phase::Tripped { .. } if !probe => {
                self.opening.iter_mut().for_each(|opening| opening.saw(0.0, 0.0));
                false
            }
            Phase::Tripped { successes, probing, .. } => {
                *probing = false;
                *successes += 1;
                if *successes < settings.breaker_close_successes {
                    return false;
                }
                self.phase = Phase::Closed;
                self.opening = None;
                self.healthy_since = now;
                true
            }
        }
    }

    /// Learns of a failure. `jitter` is a draw from −1 to 1.
    pub(crate) fn failed(&mut self, failure: Failure, evidence: &Evidence, jitter: f64, settings: &Settings, now: Timestamp) -> Transition {
        let began = failure.hard && self.consecutive == 0;
        if began {
            self.began = now;
        }
        if failure.hard {
            self.consecutive = self.consecutive.saturating_add(1);
            self.maybe_own_fault += u32::from(failure.points_at_us);
        }
        let trips = match self.phase {
            Phase::Closed => {
                self.forget(settings, now);
                self.opening = self.over_the_bar(evidence, settings, now).map(Box::new);
                self.opening.is_some()
            }
            Phase::Tripped { .. } => {
                let at_us = if failure.points_at_us { 1.0 } else { 0.0 };
                self.opening.iter_mut().for_each(|opening| opening.saw(if failure.hard { 1.0 } else { 0.5 }, at_us));
                failure.probe
            }
        };
        if trips {
            self.open(jitter, settings, now);
        }
        match (trips, began && matches!(self.phase, Phase::Closed)) {
            (true, _) => Transition::Opened,
            (false, true) => Transition::Began,
            (false, false) => Transition::None,
        }
    }

    /// Closes, because probes of the region have shown that the endpoint works.
    pub(crate) fn close(&mut self, now: Timestamp) {
        self.phase = Phase::Closed;
        self.opening = None;
        self.consecutive = 0;
        self.maybe_own_fault = 0;
        self.healthy_since = now;
    }

    /// The evidence for opening the breaker, if there is enough of it.
    fn over_the_bar(&self, evidence: &Evidence, settings: &Settings, now: Timestamp) -> Option<Opening> {
        let in_a_row = if evidence.degraded { settings.breaker_consecutive_degraded } else { settings.breaker_consecutive };
        let run = f64::from(self.consecutive);
        let maybe_own_fault = f64::from(self.maybe_own_fault);
        if self.consecutive >= in_a_row {
            return Some(Opening { began: self.began, at: now, samples: run, failed: run, maybe_own_fault });
        }
        let counts = evidence.counts;
        let over = counts.total() >= settings.breaker_ratio_samples && counts.failure_ratio() >= settings.breaker_ratio;
        // The window does not know the classes of its failures, so we assume the same shares as among the last failures in a row.
        let share = if run > 0.0 { maybe_own_fault / run } else { 0.0 };
        over.then(|| Opening {
            began: Timestamp(now.micros().saturating_sub(Window::LENGTH.as_micros() as u64)),
            at: now,
            samples: counts.total(),
            failed: counts.failed,
            maybe_own_fault: counts.failed * share,
        })
    }

    fn open(&mut self, jitter: f64, settings: &Settings, now: Timestamp) {
        let doublings = self.openings.min(MOST_DOUBLINGS);
        let length = settings.breaker_open.saturating_mul(1 << doublings).min(settings.breaker_open_cap);
        let until = now + length.mul_f64((1.0 + settings.jitter * jitter).max(0.0));
        self.openings = (doublings + 1).min(MOST_DOUBLINGS);
        self.consecutive = 0;
        self.maybe_own_fault = 0;
        self.opening.iter_mut().for_each(|opening| opening.at = now);
        self.healthy_since = now;
        self.phase = Phase::Tripped { until, successes: 0, probing: false };
    }

    /// Forgets one opening per healthy minute.
    fn forget(&mut self, settings: &Settings, now: Timestamp) {
        while self.openings > 0 && now.since(self.healthy_since) >= settings.breaker_forget {
            self.openings -= 1;
            self.healthy_since = self.healthy_since + settings.breaker_forget.max(std::time::Duration::from_micros(1));
        }
    }
}

/// With any sensible first open time this is far beyond the cap, and it cannot overflow the shift.
const MOST_DOUBLINGS: u32 = 16;
/// Number of attempts after which the counts of an opening are halved: about a minute of traffic to an endpoint whose ejection is ignored.
const OPENING_MEMORY: f64 = 100.0;

#[cfg(test)]
mod tests {
    use super::*;

    const NO_COUNTS: Evidence = Evidence { counts: Counts { ok: 0.0, failed: 0.0, missing: 0.0 }, degraded: false };

    const HARD: Failure = Failure { hard: true, points_at_us: false, probe: false };
    const PROBE: Failure = Failure { probe: true, ..HARD };

    fn second(second: u64) -> Timestamp {
        Timestamp(second * 1_000_000)
    }

    fn counts(ok: f64, failed: f64) -> Evidence {
        Evidence { counts: Counts { ok, failed, missing: 0.0 }, ..NO_COUNTS }
    }

    fn opened(settings: &Settings, now: Timestamp) -> Breaker {
        let mut breaker = Breaker::default();
        for _ in 0..4 {
            assert_ne!(breaker.failed(HARD, &NO_COUNTS, 0.0, settings, now), Transition::Opened);
        }
        assert_eq!(breaker.failed(HARD, &NO_COUNTS, 0.0, settings, now), Transition::Opened);
        breaker
    }

    #[test]
    fn five_hard_failures_in_a_row_open_it_for_ten_seconds() {
        let breaker = opened(&Settings::default(), second(100));
        assert_eq!(breaker.state(second(109)), BreakerState::Open { until: second(110) });
        assert_eq!(breaker.state(second(110)), BreakerState::HalfOpen);
    }

    #[test]
    fn a_success_in_between_starts_the_count_again() {
        let settings = Settings::default();
        let mut breaker = Breaker::default();
        for _ in 0..20 {
            for _ in 0..4 {
                assert_ne!(breaker.failed(HARD, &NO_COUNTS, 0.0, &settings, second(1)), Transition::Opened);
            }
            breaker.succeeded(false, &settings, second(1));
        }
        assert_eq!(breaker.state(second(1)), BreakerState::Closed);
    }

    #[test]
    fn two_suffice_when_others_say_degraded() {
        let settings = Settings::default();
        let mut breaker = Breaker::default();
        let degraded = Evidence { degraded: true, ..NO_COUNTS };
        assert_ne!(breaker.failed(HARD, &degraded, 0.0, &settings, second(1)), Transition::Opened);
        assert_eq!(breaker.failed(HARD, &degraded, 0.0, &settings, second(1)), Transition::Opened);
    }

    #[test]
    fn ratios_open_it_only_with_enough_samples() {
        let settings = Settings::default();
        let trips = |evidence: Evidence| Breaker::default().failed(HARD, &evidence, 0.0, &settings, second(1)) == Transition::Opened;
        assert!(!trips(counts(9.0, 10.0)));
        assert!(trips(counts(10.0, 10.0)));
    }

    #[test]
    fn open_time_doubles_to_the_cap_and_jitter_stays_in_its_band() {
        let settings = Settings { breaker_open_cap: std::time::Duration::from_secs(300), ..Settings::default() };
        let mut breaker = opened(&settings, second(0));
        let mut now = second(10);
        for expected in [20, 40, 80, 160, 300, 300] {
            assert!(breaker.begin_probe(now));
            assert_eq!(breaker.failed(PROBE, &NO_COUNTS, 0.0, &settings, now), Transition::Opened);
            let until = now + std::time::Duration::from_secs(expected);
            assert_eq!(breaker.state(now), BreakerState::Open { until });
            now = until;
        }
        assert!(breaker.begin_probe(now));
        breaker.failed(PROBE, &NO_COUNTS, 1.0, &settings, now);
        assert_eq!(breaker.state(now), BreakerState::Open { until: now + std::time::Duration::from_secs(360) });
    }

    #[test]
    fn one_probe_at_a_time_and_three_successes_close_it() {
        let settings = Settings::default();
        let mut breaker = opened(&settings, second(0));
        assert!(!breaker.begin_probe(second(9)), "still open");
        for round in 0..3 {
            assert!(breaker.begin_probe(second(10)));
            assert!(!breaker.begin_probe(second(10)), "the token is taken");
            assert_eq!(breaker.succeeded(true, &settings, second(10)), round == 2);
        }
        assert_eq!(breaker.state(second(10)), BreakerState::Closed);
    }

    #[test]
    fn an_abandoned_probe_is_neutral_and_late_responses_do_not_close_it() {
        let settings = Settings::default();
        let mut breaker = opened(&settings, second(0));
        assert!(breaker.begin_probe(second(10)));
        breaker.abandon_probe();
        assert_eq!(breaker.state(second(10)), BreakerState::HalfOpen);
        for _ in 0..5 {
            assert!(!breaker.succeeded(false, &settings, second(10)));
        }
        assert!(breaker.begin_probe(second(10)));
    }

    #[test]
    fn an_open_breaker_knows_what_opened_it_and_what_was_seen_since() {
        let settings = Settings::default();
        let mut breaker = Breaker::default();
        let connect = Failure { points_at_us: true, ..HARD };
        assert_eq!(breaker.failed(connect, &NO_COUNTS, 0.0, &settings, second(1)), Transition::Began);
        assert_eq!((breaker.failed(HARD, &NO_COUNTS, 0.0, &settings, second(1)), breaker.opening()), (Transition::None, None));
        let ends: Vec<Transition> = (0..3).map(|_| breaker.failed(HARD, &NO_COUNTS, 0.0, &settings, second(2))).collect();
        assert_eq!(ends, [Transition::None, Transition::None, Transition::Opened]);
        let opening = Opening { began: second(1), at: second(2), samples: 5.0, failed: 5.0, maybe_own_fault: 1.0 };
        assert_eq!(breaker.opening(), Some(opening));
        // Ejections are ignored, and the endpoint works again: successes show that long before a probe may go.
        assert!((0..7).all(|_| !breaker.succeeded(false, &settings, second(3))));
        assert_eq!(breaker.opening(), Some(Opening { samples: 12.0, ..opening }));
        assert!(breaker.begin_probe(second(12)));
        assert_eq!(breaker.failed(PROBE, &NO_COUNTS, 0.0, &settings, second(12)), Transition::Opened);
        assert_eq!(breaker.opening(), Some(Opening { at: second(12), samples: 13.0, failed: 6.0, ..opening }));
        breaker.close(second(13));
        assert_eq!(breaker.opening(), None);
        breaker.failed(HARD, &counts(10.0, 10.0), 0.0, &settings, second(14));
        assert_eq!(breaker.opening().map(|opening| (opening.samples, opening.failed)), Some((20.0, 10.0)), "by the ratio");
    }

    #[test]
    fn a_healthy_minute_forgets_one_opening() {
        let settings = Settings::default();
        let mut breaker = opened(&settings, second(0));
        assert!(breaker.begin_probe(second(10)));
        breaker.failed(PROBE, &NO_COUNTS, 0.0, &settings, second(10));
        for _ in 0..3 {
            assert!(breaker.begin_probe(second(30)));
            breaker.succeeded(true, &settings, second(30));
        }
        breaker.succeeded(false, &settings, second(90));
        for _ in 0..5 {
            breaker.failed(HARD, &NO_COUNTS, 0.0, &settings, second(91));
        }
        assert_eq!(breaker.state(second(91)), BreakerState::Open { until: second(91 + 20) });
    }
}

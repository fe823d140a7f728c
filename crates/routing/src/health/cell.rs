//! One edge's health state of one endpoint, behind one short lock.
//!
//! A cell outlives snapshots: the old and the new health share it, so requests that began under one snapshot still count
//! under the next. Requests in flight are an atomic outside the lock.

use std::mem::offset_of;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use smallvec::SmallVec;

use super::account::Allowance;
use super::baseline::{Baselines, Wait, WaitKind};
use super::breaker::SharedBreaker;
use super::duration::{MeasuredBy, Pace, Timing};
use super::ewma::Ewma;
use super::failure_rate::Unjudged;
use super::heads::Heads;
use super::history::History;
use super::increment::{FailureCause, Pending};
use super::observations::Observations;
use super::observed::UptimeWindow;
use super::requests::FailedRequests;
use super::tail::{CLASS_RATIO, CLASSES, Tail, prompt_class};
use super::window::{Counts, Window};
use crate::outcome::AttemptOutcome;
use crate::{AttemptEnd, LimitScope, Settings, Timestamp};

/// With thousands of endpoints, few cells are in a core's own cache, and a decision reads the cell of every endpoint of its model. So the fields
/// that a decision reads lie together, in the order below: three cache lines for an endpoint that works.
#[derive(Debug, Default)]
#[repr(C)]
pub(crate) struct EndpointCell {
    in_flight: AtomicU32,
    state: Mutex<State>,
    pub(crate) breaker: SharedBreaker,
}

/// What is known, guarded by the cell's lock.
#[derive(Debug, Default)]
#[repr(C)]
pub(crate) struct State {
    pub(crate) window: Window,
    /// Time from which the weight ramps up.
    pub(crate) ramp_from: Option<Timestamp>,
    /// After a server error, the provider asked us to wait until then.
    pub(crate) backing_off_until: Timestamp,
    /// Prompt classes with a known time to first token, one bit each.
    timed: u8,
    /// Prompt classes whose [tails](State::tails) are known, one bit each.
    tailed: u8,
    /// Whether an account was rejected here, or the provider said what is left of its limit.
    limited: bool,
    /// Set by [`Durations`](super::Durations).
    pub(crate) pace: Pace,
    pub(crate) pace_by: MeasuredBy,
    /// Its failure rate in percent; set by [`FailureRates`](super::FailureRates).
    pub(crate) failing: u8,
    /// By this edge's own rates.
    pub(super) is_degraded: bool,
    /// It has been down since the last decision.
    pub(crate) was_down: bool,
    /// Output tokens per second between the first and the last token.
    pub(crate) speed: Ewma,
    /// Allocated with the first observation, because one edge never uses most of the tens of thousands of endpoints.
    pub(crate) measured: Option<Box<Measured>>,
    /// Allocated with the first sample.
    pub(crate) baselines: Option<Box<Baselines>>,
    pub(crate) heads: Heads,
    /// Milliseconds, as this edge has measured it; 0 if it has not.
    pub(super) own_round_trip: u16,
    /// A hang has ended since the failure rates were last judged.
    pub(super) has_recovered: bool,
}

/// The large part of what is measured.
#[derive(Debug, Default)]
pub(crate) struct Measured {
    first_token: [Ewma; CLASSES],
    allowances: SmallVec<Allowance, 2>,
    pub(crate) history: History,
    /// Counts that were not reported yet.
    pub(crate) pending: Pending,
    pub(super) observations: Observations,
    failed_requests: FailedRequests,
    pub(super) unjudged: Unjudged,
    /// For this edge's own durations.
    timings: Vec<Timing>,
    /// When the provider last responded with a 429.
    throttled: Option<Timestamp>,
    /// See [`Health::take_spend`](super::Health::take_spend).
    pub(super) spend: f64,
}

impl EndpointCell {
    /// Requests on their way.
    pub(crate) fn in_flight(&self) -> u32 {
        self.in_flight.load(Ordering::Relaxed)
    }

    /// Counts one more request in flight, unless there are already `most`.
    pub(crate) fn enter(&self, most: u32) -> bool {
        if most == u32::MAX {
            self.in_flight.fetch_add(1, Ordering::Relaxed);
            return true;
        }
        // Adding first and subtracting afterwards would wrongly reject other requests for a moment.
        let place = |taken: u32| (taken < most).then_some(taken + 1);
        self.in_flight.try_update(Ordering::Relaxed, Ordering::Relaxed, place).is_ok()
    }

    /// Counts one request in flight less.
    pub(crate) fn leave(&self) {
        self.in_flight.fetch_sub(1, Ordering::Relaxed);
    }

    /// Runs `work` under the lock. Keep it short: no other lock, no allocation beyond the first observation.
    pub(crate) fn with<T>(&self, work: impl FnOnce(&mut State) -> T) -> T {
        work(&mut self.state.lock())
    }

    /// Failure ratio and sample count of the window.
    pub(crate) fn counts(&self, now: Timestamp) -> Counts {
        self.state.lock().window.counts(now)
    }
}

/// Everything that a decision reads of an endpoint that works lies within three cache lines of 64 bytes, including the counts of its `Arc`.
const _: () = assert!(size_of::<[usize; 2]>() + offset_of!(EndpointCell, state) + 8 + offset_of!(State, baselines) <= 192);

/// What an observation needs to know besides the outcome.
#[derive(Debug)]
pub(crate) struct Context {
    /// It was no request of the gateway's own.
    pub(crate) is_of_client: bool,
    /// Stable id of the credential it used.
    pub(crate) credential: u64,
    pub(crate) client: u64,
    pub(crate) fingerprint: u64,
    pub(crate) scope: LimitScope,
    pub(crate) started: Timestamp,
    /// Whether its time to first token was learned already.
    pub(crate) first_token_known: bool,
    /// What it adds to the baselines.
    pub(crate) wait: Option<Wait>,
    pub(crate) timings: SmallVec<Timing, 2>,
    /// Draw from −1 to 1, for delays that must not be the same on all edges.
    pub(crate) jitter: f64,
}

impl State {
    pub(crate) fn observations(&mut self) -> &mut Observations {
        &mut self.measured.get_or_insert_default().observations
    }

    pub(crate) fn failed_requests(&mut self) -> &mut FailedRequests {
        &mut self.measured.get_or_insert_default().failed_requests
    }

    /// Share of its weight that an endpoint gets: usually 1, less for a while after the endpoint came back or was added.
    pub(crate) fn ramp(&mut self, settings: &Settings, now: Timestamp) -> f64 {
        // The first request for a model looks at all its endpoints, so on an edge that has just started they all ramp up alike and none is
        // preferred.
        let from = *self.ramp_from.get_or_insert(now);
        if settings.ramp.is_zero() {
            return 1.0;
        }
        (now.seconds_since(from) / settings.ramp.as_secs_f64()).clamp(settings.ramp_floor, 1.0)
    }

    /// Expected time to first token of a prompt class, in seconds. A class without data uses the value of the nearest class that has some.
    pub(crate) fn first_token(&self, class: usize) -> Option<f64> {
        // No time to first token is known as long as no response was streamed.
        if self.timed == 0 {
            return None;
        }
        let times = &self.measured.as_ref()?.first_token;
        let is_timed = |other: &usize| self.timed & bit(*other) != 0;
        let nearest = if is_timed(&class) { class } else { (0..CLASSES).filter(is_timed).min_by_key(|other| other.abs_diff(class))? };
        Some(times[nearest].get()? * (CLASS_RATIO[class] / CLASS_RATIO[nearest]))
    }

    /// The percentiles of a class's time to first token in seconds, once there are enough samples.
    pub(crate) fn tails(&self, class: usize) -> Option<&Tail> {
        if self.tailed & bit(class) == 0 {
            return None;
        }
        self.baselines.as_ref()?.usual(WaitKind::first_token(class))
    }

    /// Attempts of the last half hour that say something about the endpoint.
    pub(super) fn requests_30m(&self, now: Timestamp) -> u32 {
        self.measured.as_ref().map_or(0, |all| all.history.tally(UptimeWindow::HalfHour, now).all())
    }

    /// What one account may do here; `None` until a limit was seen.
    pub(crate) fn allowance(&self, credential: u64, scope: LimitScope) -> Option<&Allowance> {
        if !self.limited {
            return None;
        }
        self.measured.as_ref()?.allowances.iter().find(|allowance| allowance.credential == credential && allowance.scope == scope)
    }

    /// The end of an account's longest pause in the standard tier.
    pub(super) fn paused_until(&self, credential: u64, now: Timestamp) -> Option<Timestamp> {
        let standard = self.measured.as_ref()?.allowances.iter().filter(|one| one.credential == credential && one.scope.tier == 0);
        standard.filter_map(|one| one.blocked_until(now)).max()
    }

    /// Learns a time to first token.
    pub(crate) fn learn_first_token(&mut self, seconds: f64, prompt_tokens: u32, settings: &Settings, now: Timestamp) {
        let class = prompt_class(prompt_tokens);
        let clip = self.tails(class).map_or(f64::INFINITY, |tail| tail.p95 * settings.first_token_clip);
        let clipped = seconds.min(clip);
        let measured = self.measured.get_or_insert_default();
        measured.first_token[class].observe(clipped, settings.first_token_fall, now);
        self.timed |= bit(class);
        measured.history.first_token(seconds, now);
        measured.pending.first_token(seconds);
    }

    /// Adds a wait to the baselines.
    pub(crate) fn learn_wait(&mut self, wait: Wait) {
        if self.baselines.get_or_insert_default().record(wait)
            && let Some(class) = wait.kind.first_token_class()
        {
            self.tailed |= bit(class);
        }
    }

    /// Learns from a finished attempt.
    pub(crate) fn learn(&mut self, outcome: &AttemptOutcome, context: &Context, settings: &Settings, now: Timestamp) {
        if !matches!(outcome.end, AttemptEnd::Cancelled | AttemptEnd::Rejected(_) | AttemptEnd::OverLimit) {
            self.measured.get_or_insert_default().pending.count(outcome.end);
        }
        if outcome.end == AttemptEnd::Success {
            self.learn_success(outcome, context, settings, now);
        } else if let Some(cause) = FailureCause::of(outcome.end) {
            self.window.record(Counts { ok: 1.0 - cause.weight(), failed: cause.weight() }, now);
            self.measured.get_or_insert_default().history.count(false, now);
            if let Some(asked) = outcome.retry_after {
                self.backing_off_until = self.backing_off_until.max(now + asked.min(settings.failure_penalty_cap));
            }
        }
        self.learn_allowance(outcome, context, settings, now);
    }

    fn learn_success(&mut self, outcome: &AttemptOutcome, context: &Context, settings: &Settings, now: Timestamp) {
        self.window.record(Counts::OK, now);
        if let (Some(first_token), false) = (outcome.first_token, context.first_token_known) {
            self.learn_first_token(first_token.as_secs_f64(), outcome.prompt_tokens, settings, now);
        }
        let total = outcome.elapsed.as_secs_f64();
        let writing = outcome.first_token.map_or(total, |first| total - first.as_secs_f64());
        let measured = self.measured.get_or_insert_default();
        measured.history.count(true, now);
        for all in [&mut measured.timings, measured.pending.timings()] {
            all.extend(context.timings.iter().take(Timing::MOST_AT_ONCE.saturating_sub(all.len())));
        }
        if outcome.first_token.is_none() {
            measured.history.whole(total, now);
        }
        let Some(tokens) = outcome.output_tokens.filter(|tokens| *tokens > 0) else {
            return;
        };
        if total > 0.0 {
            measured.history.speed(f64::from(tokens) / total, now);
            measured.pending.speed(f64::from(tokens) / total);
        }
        // A handful of tokens, or a response that came at once, says little about speed.
        if writing > LEAST_WRITING && (tokens >= LEAST_TOKENS || outcome.first_token.is_none()) {
            self.speed.observe(f64::from(tokens) / writing, settings.speed_fade, now);
        }
    }

    fn learn_allowance(&mut self, outcome: &AttemptOutcome, context: &Context, settings: &Settings, now: Timestamp) {
        let rejected = outcome.end == AttemptEnd::RateLimited;
        let succeeded = outcome.end == AttemptEnd::Success;
        let says_something = rejected || succeeded || outcome.rate.is_some();
        if self.measured.is_none() && !says_something {
            return;
        }
        let allowances = &mut self.measured.get_or_insert_default().allowances;
        let known = allowances.iter().position(|one| one.credential == context.credential && one.scope == context.scope);
        if known.is_none() && !says_something {
            return;
        }
        let at = known.unwrap_or_else(|| {
            // Credentials are added and removed by configuration, so entries without current information are removed before the list grows.
            allowances.retain(|one| !one.is_stale(now));
            allowances.push(Allowance::new(context.credential, context.scope));
            allowances.len() - 1
        });
        let allowance = &mut allowances[at];
        if let Some(hint) = outcome.rate {
            allowance.hinted(hint, now);
        }
        if rejected {
            allowance.rejected(outcome.retry_after, context.jitter, settings, now);
        } else if succeeded {
            allowance.accepted();
        }
        self.limited |= allowance.is_limited();
        if rejected {
            self.measured.get_or_insert_default().throttled = Some(now);
        }
    }

    /// Whether the endpoint has lately throttled requests, or slowed down.
    pub(crate) fn is_strained(&self, now: Timestamp) -> bool {
        let is_throttled = |all: &Measured| all.throttled.is_some_and(|at| now.since(at) < THROTTLED_FOR);
        self.measured.as_deref().is_some_and(is_throttled) || self.pace.is_slow
    }

    pub(super) fn take_timings(&mut self) -> Vec<Timing> {
        self.measured.as_mut().map(|all| std::mem::take(&mut all.timings)).unwrap_or_default()
    }
}

fn bit(class: usize) -> u8 {
    1 << class
}

/// How long a 429 counts as a sign of strain: as long as the retry budget remembers.
const THROTTLED_FOR: Duration = Duration::from_secs(10);
/// Seconds between first and last token below which a speed is mostly noise.
const LEAST_WRITING: f64 = 0.001;
/// Output tokens below which a speed is mostly noise.
const LEAST_TOKENS: u32 = 4;

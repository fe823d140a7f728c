//! Collects each candidate's inputs once: health, credentials, deadline and the client's bounds. It takes one short lock per candidate.

use std::time::Duration;

use smallvec::SmallVec;

use super::Plan;
use super::candidate::Candidate;
use super::decide::TOLERATED_FAILURES;
use crate::gate::Gate;
use crate::health::{Breakers, Cause, Health, MeasuredBy, Percentiles, State};
use crate::id::mix;
use crate::preferences::Cutoffs;
use crate::record::{Considered, Quality};
use crate::strategy::affinity;
use crate::{Mode, Price, Snapshot, Timestamp};

impl Plan {
    /// Appends one entry per candidate to the record.
    pub(super) fn gather(&mut self, snapshot: &Snapshot, health: &Health, now: Timestamp) {
        // Read all counters before the first lock: no load can pass a lock, and with thousands of endpoints each load waits for memory.
        let mut in_flight = SmallVec::<u32, 8>::new();
        for candidate in &self.candidates {
            in_flight.push(health.cell(candidate.endpoint).map_or(0, |cell| cell.in_flight()));
        }
        for (at, in_flight) in in_flight.iter().copied().enumerate() {
            let candidate = self.candidates[at];
            let entry = self.look_at(&candidate, in_flight, snapshot, health, now);
            self.decision.considered.push(entry);
        }
    }

    pub(super) fn look_at(
        &self,
        candidate: &Candidate,
        in_flight: u32,
        snapshot: &Snapshot,
        health: &Health,
        now: Timestamp,
    ) -> Considered {
        let endpoint = snapshot.endpoint(candidate.endpoint);
        let mut entry = Considered {
            endpoint: candidate.endpoint,
            provider: endpoint.provider(),
            gate: candidate.gate(),
            model: candidate.model,
            rank: 0,
            price: candidate.price,
            success: 0.0,
            samples: 0.0,
            failures: 0.0,
            first_token: endpoint.prior_first_token.map(|prior| prior.as_secs_f32()),
            first_token_p95: None,
            speed: endpoint.prior_tokens_per_second,
            in_flight,
            limit: endpoint.max_concurrency.unwrap_or(u32::MAX),
            remaining: 1.0,
            ramp: 1.0,
            degraded: false,
            slow: 0,
            halvings: 0,
            round_trip_ms: None,
            preferred: endpoint.is_preferred,
            far: false,
            measured_by: MeasuredBy::Edge,
            failing: 0,
            silent: false,
            poor: 0,
            stale: false,
            quality: Quality::default(),
            affinity: 0,
            weight: 0.0,
            cost: 0.0,
        };
        if let Some(conversation) = self.hashed {
            entry.affinity = affinity(conversation, endpoint.hash);
        }
        if !self.intent.poor.is_empty() && !endpoint.pinned {
            self.apply_quality(&mut entry, &endpoint.price);
        }
        let Some(cell) = health.cell(candidate.endpoint) else {
            return entry;
        };
        let reading = cell.with(|state| self.read(state, &mut entry, snapshot, health, now));
        if self.rejected_model == Some(candidate.model)
            && !endpoint.is_of_author
            && (entry.gate.is_ejected() || matches!(entry.gate, Gate::Blocked { .. }))
        {
            // A second rejection would add nothing, so an ejected endpoint is not tried for it, even if no other endpoint is left.
            entry.gate = Gate::ModelClosed;
        }
        if entry.gate == Gate::Open || entry.gate == Gate::HalfOpen {
            let full = endpoint.max_concurrency.is_some_and(|most| entry.in_flight >= most);
            if full {
                entry.gate = Gate::Full;
            } else if !endpoint.pinned && health.has_timed_out(self.intent.fingerprint, endpoint.hash, now) {
                entry.gate = Gate::TimedOut;
            } else if reading.is_late {
                entry.gate = Gate::Late;
            }
        }
        if self.intent.is_unobserved && entry.gate != Gate::Open {
            entry.gate = Gate::Full;
        }
        entry.rank = candidate.rank.value(reading.misses_bounds);
        entry
    }

    /// Applies the findings about an endpoint, unless that would override an explicit order.
    #[cold]
    fn apply_quality(&self, entry: &mut Considered, price: &Price) {
        let Some(poor) = self.intent.poor.iter().find(|poor| poor.endpoint == entry.endpoint).filter(|_| !self.is_ordered()) else {
            return;
        };
        entry.poor = poor.gives_up;
        if poor.misses_cache {
            entry.price *= price.cost_of_cache_misses(self.intent.needs.prompt_tokens, self.intent.needs.expected_output);
        }
    }

    /// Whether the client or the configuration gives an order, or sorts strictly.
    pub(super) fn is_ordered(&self) -> bool {
        self.strategy.is_strict() || !self.intent.preferences.order.is_empty()
    }

    /// Reads everything that needs the cell's lock.
    fn read(&self, state: &mut State, entry: &mut Considered, snapshot: &Snapshot, health: &Health, now: Timestamp) -> Reading {
        let settings = snapshot.settings();
        let counts = state.window.counts(now);
        entry.success = 1.0 - counts.failure_ratio() as f32;
        entry.samples = counts.total() as f32;
        entry.failures = counts.failed as f32;
        entry.slow = if state.pace.is_slow { GIVEN_UP_WHEN_SLOW } else { 0 };
        entry.halvings = state.pace.halvings;
        entry.round_trip_ms = Some(state.pace.round_trip).filter(|millis| *millis > 0);
        entry.measured_by = state.pace_by;
        let is_pinned = snapshot.endpoint(entry.endpoint).pinned;
        if !is_pinned {
            entry.failing = state.failing;
            entry.degraded = state.failing > TOLERATED_FAILURES / 2;
            entry.ramp = state.ramp(settings, now) as f32;
        }
        self.read_times(state, entry);
        let mut reading = Reading::default();
        if let Some(tail) = state.tails(self.class) {
            entry.first_token_p95 = Some(tail.p95 as f32);
            let remaining = self.intent.deadline.since(now).as_secs_f64();
            reading.is_late = !self.intent.needs.buffered && remaining < tail.p10;
        }
        if self.strategy.mode == Mode::Exacto {
            let tools = state.measured.as_ref().and_then(|all| all.history.valid_tools(settings, now));
            entry.quality = Quality { speed: entry.speed, tools: tools.map(|share| share as f32) };
        }
        reading.misses_bounds = self.read_percentiles(state, entry, now);
        if entry.gate != Gate::Open {
            return reading;
        }
        let mut best = 0.0_f32;
        entry.gate = match self.accounts(state, entry.endpoint, snapshot, health, now, |one| best = best.max(one.remaining)) {
            Ok(()) => {
                entry.remaining = best;
                if state.backing_off_until > now && !is_pinned { Gate::BackingOff { until: state.backing_off_until } } else { Gate::Open }
            }
            Err(gate) => gate,
        };
        if let Some(breakers) = health.breakers(entry.endpoint)
            && (state.was_down || breakers.endpoint.has_hold() || breakers.domain.has_hold())
            && !is_pinned
        {
            self.apply_hold(entry, state, &breakers, now);
            entry.ramp = state.ramp(settings, now) as f32;
        }
        reading
    }

    /// This edge's times go before those of others, and those before the configured ones.
    fn read_times(&self, state: &State, entry: &mut Considered) {
        let own = (state.first_token(self.class).map(|seconds| seconds as f32), state.speed.get().map(|speed| speed as f32));
        let others = state.baselines.as_ref().filter(|_| own == (None, None)).map(|all| all.region).unwrap_or_default();
        entry.first_token = own.0.or(others.first_token.map(|[p50, _]| p50)).or(entry.first_token);
        entry.speed = own.1.or(others.speed).or(entry.speed);
        if matches!(self.strategy.mode, Mode::Latency | Mode::Throughput) {
            entry.measured_by = others.by;
        }
    }

    /// Whether the request belongs to a conversation that is placed for its prompt cache, and is long enough to have one.
    pub(super) fn has_cache(&self) -> bool {
        self.class > 0 && self.hashed.is_some()
    }

    /// Replaces quick estimates by percentiles if the strategy wants them. Returns whether the endpoint misses the client's bounds.
    fn read_percentiles(&self, state: &State, entry: &mut Considered, now: Timestamp) -> bool {
        let preferences = &self.intent.preferences;
        let wanted = self.strategy.wants_percentiles();
        let speeds_wanted = wanted || preferences.preferred_min_throughput.is_some();
        let times_wanted = wanted || preferences.preferred_max_latency.is_some();
        if !speeds_wanted && !times_wanted {
            return false;
        }
        // An endpoint that loses by these figures gets no requests, so nothing else would show that it has become faster.
        let may_measure =
            self.attempts == 0 && entry.in_flight == 0 && mix(self.intent.seed ^ REMEASURE_SALT).is_multiple_of(REMEASURE_ONE_IN);
        let Some(measured) = state.measured.as_ref().filter(|_| !wanted || entry.measured_by == MeasuredBy::Edge) else {
            entry.stale = may_measure && wanted && entry.measured_by != MeasuredBy::Edge;
            return false;
        };
        let speeds = if speeds_wanted { measured.history.latest_speed(now) } else { None };
        let times = if times_wanted { measured.history.latest_first_token(now) } else { None };
        if wanted {
            entry.speed = speeds.map(|all| all.p50 as f32).or(entry.speed);
            // The first token of a response that is not streamed comes with its last.
            let whole = measured.history.latest_whole(now).filter(|_| self.intent.needs.buffered);
            entry.first_token = whole.or(times).map(|all| all.p50 as f32).or(entry.first_token);
        }
        let too_slow = bounds(preferences.preferred_min_throughput, speeds, |value, bound| value < bound);
        let too_late = bounds(preferences.preferred_max_latency, times, |value, bound| value > bound);
        let misses = too_slow || too_late;
        entry.stale = (wanted || misses) && may_measure && measured.history.is_stale(now);
        misses && !entry.stale
    }

    /// Whether the client or the configuration gives an order that does not depend on speed.
    pub(super) fn has_fixed_order(&self) -> bool {
        let by_price = self.strategy.strict && self.strategy.mode == Mode::Price;
        by_price || self.strategy.mode == Mode::Order || !self.intent.preferences.order.is_empty()
    }

    /// Puts an endpoint last while something holds it back, and starts its ramp once it is no longer down.
    #[cold]
    fn apply_hold(&self, entry: &mut Considered, state: &mut State, breakers: &Breakers<'_>, now: Timestamp) {
        if !breakers.endpoint.has_hold() && std::mem::take(&mut state.was_down) {
            state.ramp_from = state.ramp_from.max(Some(breakers.endpoint.recovered(now)));
        }
        let Some(hold) = breakers.hold(self.intent.tenant, now).filter(|_| entry.gate == Gate::Open) else { return };
        if hold.cause == Cause::SilentCanary && self.awaits_late_canary(breakers, now) {
            return;
        }
        (entry.failing, entry.degraded, entry.silent) = (100, true, hold.is_silent);
        // Mere slowness never overrides a fixed order.
        let may_be_slow = || now.since(hold.since) < ORDER_GRACE || breakers.domain.responds_late(ORDER_GRACE, now);
        entry.gate = match hold.cause {
            Cause::Silence if self.has_fixed_order() && may_be_slow() => Gate::Open,
            _ if now >= hold.next_trial => Gate::HalfOpen,
            Cause::Silence | Cause::Errors | Cause::SilentCanary => Gate::BreakerOpen { until: hold.next_trial },
            Cause::DownElsewhere => Gate::RemoteEjected,
            Cause::Down | Cause::Hanging => Gate::Outage,
        };
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Reading {
    is_late: bool,
    misses_bounds: bool,
}

/// Whether any bound is missed. An endpoint that was never measured misses none.
fn bounds(cutoffs: Option<Cutoffs>, seen: Option<Percentiles>, misses: impl Fn(f64, f64) -> bool) -> bool {
    let (Some(cutoffs), Some(seen)) = (cutoffs, seen) else {
        return false;
    };
    let pairs = [(seen.p50, cutoffs.p50), (seen.p75, cutoffs.p75), (seen.p90, cutoffs.p90), (seen.p99, cutoffs.p99)];
    pairs.into_iter().any(|(value, bound)| bound.is_some_and(|bound| misses(value, bound)))
}

/// Percent. The rest of its traffic shows when the endpoint is quick again.
const GIVEN_UP_WHEN_SLOW: u8 = 95;
/// Makes the draw of requests that measure a stale endpoint independent of those for choices.
const REMEASURE_SALT: u64 = 0x7265_6d65_6173_7572;
/// Where requests are rare, every endpoint is always stale. At most one in this many then goes to another than the best.
const REMEASURE_ONE_IN: u64 = 10;
/// The first attempts of a slow provider have responded by then.
const ORDER_GRACE: Duration = Duration::from_secs(15);

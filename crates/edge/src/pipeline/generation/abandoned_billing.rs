//! Accounts for attempts that a provider bills although they have not served.
//!
//! | the attempt | who pays | in which record |
//! |---|---|---|
//! | the client has left, or its deadline or read timeout has passed | the client | that of the request |
//! | it has lost against a hedge, or as one | the client | one of its own |
//! | it has lost a race, the gateway has given it up, or its response was unusable | the operator | one of its own, under the key `(abandoned:REASON)` |
//!
//! Such a record waits until the response has been read to its end, if the provider finishes it. Otherwise it has an estimate.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tidegate_ledger::{Ending, Period, Row, Usage, abandoned_key};
use tidegate_routing::{AttemptEnd, AttemptPlan};
use tidegate_wire::{Facts, InPath};
use tokio::runtime::Handle;

use super::{Admission, Generation};
use crate::active_config::auth::Principal;
use crate::context::{Arrived, Billed, RequestContext};
use crate::hints::Hints;
use crate::pipeline::load_shedding::InFlight;
use crate::records::finished::{AttemptNote, End};
use crate::records::times::Times;
use crate::shared::Shared;
use crate::spend::quota::ReservationGuard;

/// Only a request that has stopped an attempt or begun a hedge has one.
#[derive(Default)]
pub(super) struct Stops {
    /// The attempt whose cost goes into this generation's record.
    own: Option<Stopped>,
    /// The generations of other attempts. Each looks for its remainder when it is dropped, so its exchange must be dropped first.
    separate: Vec<Generation>,
    /// For the next separate record that is the client's.
    extra: Option<ReservationGuard>,
    /// A provider bills some attempt that has failed.
    has_cost: bool,
    /// The gateway has begun a second attempt, and not the client's hedging.
    pub(super) is_race: bool,
}

struct Stopped {
    attempt: AttemptPlan,
    /// Of the request that has made the attempt.
    request: Arc<RequestContext>,
}

impl Generation {
    /// Reserves the cost of the hedge with this number. False if a budget has no room for it.
    pub(crate) async fn reserve_hedge(&mut self, number: u8) -> bool {
        let Some(held) = self.reserve_extra(number).await else { return false };
        self.stops.get_or_insert_default().extra = Some(held);
        true
    }

    async fn reserve_extra(&mut self, number: u8) -> Option<ReservationGuard> {
        let quotas = &self.worker.shared.spend.quotas;
        let Some(limits) = self.admission.held.by_attempt() else { return Some(ReservationGuard::nothing(quotas)) };
        quotas.reserve_extra(limits, &self.context.principal, number).await.ok()
    }

    /// The attempt whose remainder this generation's record waits for.
    pub(crate) fn stopped_attempt(&self) -> Option<AttemptPlan> {
        Some(self.stops.as_ref()?.own.as_ref()?.attempt)
    }

    /// Lets the record wait for the usage of the attempt that has just been stopped. False if it is settled already.
    pub(crate) fn await_usage(&mut self) -> bool {
        let last = self.attempts.last().map(|note| note.plan).filter(|_| !self.settled);
        last.inspect(|attempt| self.wait_for(*attempt, Arc::clone(&self.context))).is_some()
    }

    fn lacks_reports(&self) -> bool {
        self.context.forecast.lacks_reports(self.worker.shared.spend.quotas.gate().live_edges() > 1)
    }

    /// Whether a provider bills an attempt that has failed.
    pub(super) fn has_failed_at_a_cost(&self) -> bool {
        self.stops.as_ref().is_some_and(|stops| stops.has_cost)
    }

    /// Lets the records of other attempts go their own way. Call it while no exchange is running.
    #[inline]
    pub(crate) fn release_separate(&mut self) {
        if let Some(stops) = &mut self.stops {
            stops.separate.clear();
        }
    }

    /// Decides who pays for an attempt that has not succeeded. `held` is what is reserved for it alone.
    #[cold]
    pub(super) fn account_for(
        &mut self,
        note: &AttemptNote,
        has_responded: bool,
        billed: Option<Box<Facts>>,
        held: &mut Option<Box<ReservationGuard>>,
    ) {
        let live = &self.context.live;
        let announced = live.take_announced(note.plan.number).filter(|_| !has_responded);
        let was_stopped = matches!(note.end, AttemptEnd::Cancelled | AttemptEnd::FirstTokenTimeout) && live.has_reached(note.plan.number);
        if !was_stopped {
            live.set_reached(note.plan.number, has_responded);
            return billed.into_iter().for_each(|facts| self.write_off_attempt(note, note.end.label(), Billed::Partial(*facts)));
        }
        let known = Billed::Partial(Facts { usage: announced, ..Facts::default() });
        if has_responded {
            // Its record has what was delivered.
            if self.context.is_billed_after_cancel(&note.plan) || self.lacks_reports() {
                self.wait_for(note.plan, Arc::clone(&self.context));
            }
        } else if let Some(reason) = self.operators_reason(note) {
            self.write_off_attempt(note, reason, known);
        } else if self.current.is_some() {
            let extra = self.stops.get_or_insert_default().extra.take();
            let mut loser = self.separate(note, Arc::clone(&self.context.principal), extra);
            loser.held_by_last = held.take();
            self.keep_separate(loser, End { error_type: "hedge", ..End::CANCELLED }, known);
        } else {
            announced.iter().for_each(|usage| self.context.live.announce(note.plan.number, usage));
            self.wait_for(note.plan, Arc::clone(&self.context));
            self.stops.get_or_insert_default().has_cost = true;
        }
    }

    /// Why a stopped attempt is not the client's to pay, if it is not.
    fn operators_reason(&self, note: &AttemptNote) -> Option<&'static str> {
        match note.end {
            _ if self.worker.draining.is_over() => Some("shutdown"),
            AttemptEnd::FirstTokenTimeout if self.has_time_left() && !self.is_read_timeout(note) => Some("timeout"),
            _ if self.current.is_some() && self.stops.as_ref().is_some_and(|stops| stops.is_race) => Some("race"),
            AttemptEnd::Cancelled if self.deferred.is_some() && self.current.is_none() => Some("lost_result"),
            _ => None,
        }
    }

    /// Whether the timeout of the client's SDK has ended a stream that had its head. The SDK would not retry that.
    fn is_read_timeout(&self, note: &AttemptNote) -> bool {
        let silence = self.context.live.signs_of_life(&note.plan).map(|[_, latest]| self.now().since(latest));
        silence.zip(self.context.hints.sdk_silence()).is_some_and(|(silence, most)| silence >= most)
    }

    fn has_time_left(&self) -> bool {
        self.now() + DEADLINE_SLACK < self.admission.deadline
    }

    /// Records the response of the last attempt as the operator's cost.
    #[cold]
    pub(crate) fn write_off(&mut self, reason: &'static str, facts: &Facts) {
        if let Some(note) = self.attempts.last().cloned() {
            self.write_off_attempt(&note, reason, Billed::Whole(facts.clone()));
        }
    }

    fn write_off_attempt(&mut self, note: &AttemptNote, reason: &'static str, known: Billed) {
        let key = abandoned_key(reason);
        let operator = Arc::new(Principal::former(&key, &key, None));
        if !self.context.state.target(note.plan.endpoint).is_free() || self.context.route_price.is_some() {
            self.stops.get_or_insert_default().has_cost = true;
            let generation = self.separate(note, operator, None);
            self.keep_separate(generation, End { error_type: reason, ..End::CANCELLED }, known);
        }
    }

    /// Opens a generation for one attempt of this one. Its session is this one's ID.
    fn separate(&self, note: &AttemptNote, payer: Arc<Principal>, held: Option<ReservationGuard>) -> Box<Self> {
        let shared = &self.worker.shared;
        let own = &self.context;
        let arrived = Arrived {
            id: shared.records.generations.new_id(own.arrived.created_ms * 1_000, fastrand::u128(..)),
            region: Arc::clone(&own.arrived.region),
            path: InPath::default(),
            bedrock: None,
            ..own.arrived
        };
        let is_clients = Arc::ptr_eq(&payer, &own.principal);
        let context = RequestContext {
            paid: own.paid.clone(),
            forecast: own.forecast.without_key(),
            hints: Hints {
                tags: own.hints.tags.clone().filter(|_| is_clients),
                is_native_batch: own.hints.is_native_batch,
                ..Hints::default()
            },
            session_id: Some(own.arrived.id.to_string()),
            user: own.user.clone().filter(|_| is_clients),
            names: own.names.clone(),
            is_internal: true,
            retention: own.retention,
            route_price: own.route_price,
            ..RequestContext::plain(&own.state, &payer, arrived, note.plan.model)
        };
        context.live.serving(note.plan.endpoint, note.plan.credential);
        context.live.set_reached(note.plan.number, true);
        let held = held.unwrap_or_else(|| ReservationGuard::nothing(&shared.spend.quotas));
        let admission = Admission {
            prompt_tokens: self.admission.prompt_tokens,
            ..Admission::plain(self.admission.deadline, self.admission.trace.child(), InFlight::regardless(&shared.load.in_flight), held)
        };
        let mut generation = Self::begin(Arc::clone(&self.worker), context, None, Times::of(note.sent, note.sent), admission);
        generation.attempts.push(note.clone());
        generation.wait_for(note.plan, Arc::clone(own));
        generation
    }

    fn keep_separate(&mut self, mut generation: Box<Self>, end: End, known: Billed) {
        generation.settle(end, &Facts::default(), &generation.bill(Ending::Failed, &Facts::default()));
        generation.charge(known);
        self.stops.get_or_insert_default().separate.push(*generation);
    }

    fn wait_for(&mut self, attempt: AttemptPlan, request: Arc<RequestContext>) {
        self.stops.get_or_insert_default().own = Some(Stopped { attempt, request });
    }

    /// Replaces the bill of the record that waits.
    fn charge(&mut self, billed: Billed) {
        let (ending, facts) = match billed {
            Billed::Nothing => (Ending::Failed, Facts::default()),
            Billed::Whole(facts) => (Ending::Completed, Facts { content_seen: true, ..facts }),
            Billed::Partial(facts) => (Ending::Cancelled, Facts { content_seen: true, ..facts }),
        };
        let mut bill = self.bill(ending, &facts);
        let Some(unrecorded) = &mut self.unrecorded else { return };
        if unrecorded.end.error_type == NO_RESULT {
            // The client's record has these tokens.
            bill.usage = Usage::default();
        }
        unrecorded.facts = facts;
        unrecorded.bill = bill;
    }

    /// Called when a settled generation is dropped. If its record has to wait, it moves to a task of its own.
    #[cold]
    pub(super) fn finish_stops(&mut self) {
        self.release_separate();
        let Some(Stopped { attempt, request }) = self.stops.as_mut().and_then(|stops| stops.own.take()) else { return };
        if self.unrecorded.as_ref().is_some_and(|unrecorded| !unrecorded.bill.is_priced) {
            let usage = request.live.take_announced(attempt.number);
            self.charge(Billed::Partial(Facts { usage, ..Facts::default() }));
        }
        if let Some(remainder) = request.live.take_remainder(attempt.number) {
            self.read_on(&attempt, remainder.reading);
        } else if let Some(unrecorded) = self.unrecorded.as_ref().filter(|waiting| waiting.facts.usage.is_none() && self.lacks_reports()) {
            self.read_on(&attempt, Box::pin(std::future::ready(Billed::Partial(unrecorded.facts.clone()))));
        }
    }

    /// `None` if the edge has no room for that. The record then keeps its estimate.
    fn read_on(&mut self, attempt: &AttemptPlan, rest: BoxFuture<'static, Billed>) -> Option<()> {
        let worker = Arc::clone(&self.worker);
        let shared = &worker.shared;
        let runtime = Handle::try_current().ok().filter(|_| !worker.draining.is_over())?;
        let permit = Arc::clone(&self.context.state.target(attempt.endpoint).provider.unwanted_responses).try_acquire_owned().ok()?;
        // Clients keep half of the places.
        let place =
            InFlight::take(&shared.load.in_flight, shared.config.limits.requests_in_flight.div_ceil(2), &shared.load.memory).ok()?;
        let mut generation = self.move_out(place);
        generation.admission.held.release_slots();
        generation.held_by_last.iter_mut().for_each(|held| held.release_slots());
        self.context.principal.ended_at.store(shared.clock.unix_micros(), Ordering::Relaxed);
        worker.spawn_detached(&runtime, "unwanted-response", async move {
            let mut reading = pin!(tokio::time::timeout(LONGEST_READ, rest));
            let billed = match generation.worker.draining.or(reading.as_mut()).await {
                Some(billed) => billed,
                None => tokio::time::timeout(LONGEST_READ_IN_DRAIN, reading).await.and_then(|billed| billed),
            };
            if matches!(billed, Ok(Billed::Partial(_))) && generation.lacks_reports() {
                ask_ledger_for_cache(&generation.worker.shared, &generation.context).await;
            }
            billed.into_iter().for_each(|billed| generation.charge(billed));
            drop(permit);
        });
        Some(())
    }

    /// Moves everything that the record needs into another generation.
    fn move_out(&mut self, place: InFlight) -> Self {
        let admission = Admission {
            review: self.admission.review.take(),
            captured: self.admission.captured.take(),
            prompt_tokens: self.admission.prompt_tokens,
            ..Admission::plain(self.admission.deadline, self.admission.trace, place, self.take_reservation())
        };
        Self {
            worker: Arc::clone(&self.worker),
            context: Arc::clone(&self.context),
            admission,
            ticket: self.ticket,
            plan: self.plan.take(),
            current: None,
            other_attempt: None,
            attempts: std::mem::take(&mut self.attempts),
            times: self.times,
            renewed: self.renewed,
            echoes: Vec::new(),
            settled: true,
            unrecorded: self.unrecorded.take(),
            held_by_last: self.held_by_last.take(),
            observed: self.observed.take(),
            passes: self.passes.take(),
            deferred: None,
            stops: None,
            listed: None,
        }
    }
}

/// Confirms a prompt cache if the client's prompts for this model had cache reads in this hour or the last, mostly by reports.
async fn ask_ledger_for_cache(shared: &Shared, context: &RequestContext) {
    let hour = Period::hour_of(context.arrived.created_ms).number();
    // Other edges must have passed on the turns just before.
    tokio::time::sleep(REPORTED_WITHIN).await;
    let rows =
        shared.spend.totals.hours(shared.stored_totals(), &context.principal, &[hour.saturating_sub(1), hour]).await.unwrap_or_default();
    let totals = Row::sum(rows.iter().filter(|row| row.facets.model == context.state.model(context.model).slug));
    if totals.cached_tokens > totals.prompt_tokens / 10
        && totals.estimated.picodollars() < totals.charged.picodollars() / 5
        && shared.spend.quotas.forecasts.confirm(&context.forecast)
    {
        context.live.confirm_cache();
    }
}

const REPORTED_WITHIN: Duration = Duration::from_secs(3);
/// The reason of a response that has ended without output, and is free for its client.
pub(super) const NO_RESULT: &str = "no_result";
/// A timer may fire this much before the deadline that it was set for.
const DEADLINE_SLACK: Duration = Duration::from_millis(50);
/// Less than the time by which a reservation outlasts its request.
pub(crate) const LONGEST_READ: Duration = Duration::from_secs(540);
/// No client waits for it, so it does not hold up a rollout.
pub(crate) const LONGEST_READ_IN_DRAIN: Duration = Duration::from_secs(5);

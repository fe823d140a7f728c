//! The end of a generation: the one place where a request is accounted for.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidegate_admin::read::FailureCause;
use tidegate_journal::entry::Record;
use tidegate_ledger::BudgetMark;
use tidegate_ledger::{Ending, Usage};
use tidegate_routing::{AttemptEnd, EndpointId, EndpointIndex, StateReason, Timestamp};
use tidegate_wire::{Facts, FinishReason};

use super::abandoned_billing::NO_RESULT;
use super::{AttemptDetails, Completed, Generation, Review};
use crate::error::{EdgeError, Fault};
use crate::forecast::Report;
use crate::pipeline::{access_line, trace};
use crate::records::failures::Unserved;
use crate::records::finished::{AttemptNote, End, Finished, serving_attempt};
use crate::shared::Failed;
use crate::spend::bill::{Bill, Delivered};
use crate::spend::ledger::{PendingSettlement, micro_dollars};
use crate::spend::quota::ReservationGuard;

/// The arguments of [`Generation::record`].
pub(super) struct Unrecorded {
    pub(super) end: End,
    pub(super) facts: Facts,
    pub(super) bill: Bill,
    pub(super) at: Timestamp,
}

impl Generation {
    /// What the response costs, and what the client is charged.
    pub(crate) fn bill(&self, ending: Ending, facts: &Facts) -> Bill {
        let current = self.current.as_ref().map(|current| (&current.plan, &current.changes));
        let serving = current.or_else(|| self.attempts.last().map(|note| (&note.plan, &note.changes)));
        let own_key = serving.is_some_and(|(plan, _)| self.context.state.is_own_key(plan.credential));
        let changes = serving.and_then(|(_, changes)| changes.as_deref()).unwrap_or_default();
        let delivered = Delivered {
            hidden_reasoning: self.context.forecast.hidden_reasoning(facts.output_bytes, || self.now()),
            ..Delivered::of(facts, self.context.arrived.api.task(), self.admission.prompt_tokens, changes)
        };
        Bill::of(ending, &delivered, self.target(), own_key, &self.context)
    }

    /// Keeps the error that ends it, and counts it among the recent failures unless the client has caused it.
    #[cold]
    pub(crate) fn count_failure(&self, error: &EdgeError, fault: &Fault) {
        let context = &self.context;
        if !context.is_internal && !self.settled {
            let request = Failed {
                id: &context.arrived.id,
                principal: Some(&context.principal),
                model: &context.state.model(context.model).slug,
                retention: context.retention,
                is_impatient: context.hints.timeout(PATIENT) < PATIENT,
            };
            self.worker.shared.count_failure(&request, error, fault);
        }
    }

    /// Ends the generation: the one place where a request is accounted for. Later calls do nothing.
    pub(crate) fn settle(&mut self, end: End, facts: &Facts, bill: &Bill) {
        self.settle_at(end, facts, bill, self.now());
    }

    /// [`Generation::settle`] where the moment is known.
    pub(crate) fn settle_at(&mut self, end: End, facts: &Facts, bill: &Bill, now: Timestamp) {
        if std::mem::replace(&mut self.settled, true) {
            return;
        }
        self.remember_conversation(end, &bill.usage);
        // Not with the record, which may wait for the very provider that hangs.
        if end.ending == Ending::Cancelled && !self.context.is_internal && self.was_given_up() {
            self.count_unserved(Unserved::GivenUp);
        }
        if let Some(target) = self.target().filter(|_| end.ending == Ending::Completed) {
            target.observe_reasoning(facts.reasoning_in);
        }
        if let Some(review) = &self.admission.review
            && let Some(target) = self.target()
            && end.ending == Ending::Completed
            && !matches!(facts.finish_reason, Some(FinishReason::Error | FinishReason::ContentFilter))
        {
            review.completed.get_or_init(|| Completed { cost: bill.charge.total, model: Arc::clone(&target.model) });
        }
        let can_be_rejected = self.admission.review.as_ref().is_some_and(|review| review.can_reject);
        if end.ending != Ending::Completed {
            self.deferred = None;
        }
        if !bill.is_priced && end.ending == Ending::Completed && bill.usage.prompt_tokens > 0 {
            self.write_off(NO_RESULT, facts);
        }
        if can_be_rejected || self.deferred.is_some() || self.stopped_attempt().is_some() {
            self.unrecorded = Some(Box::new(Unrecorded { end, facts: facts.clone(), bill: bill.clone(), at: now }));
            return;
        }
        self.record(end, facts, bill, now);
    }

    /// The review that this generation's record waits for, once it is settled.
    #[inline]
    pub(crate) fn pending_review(&self) -> Option<Arc<Review>> {
        self.unrecorded.as_ref().and_then(|_| self.admission.review.clone())
    }

    /// Drops a settled generation, but not before its review is over.
    #[inline]
    pub(crate) fn await_review(self: Box<Self>) {
        if self.deferred.is_some() {
            self.hand_over();
        } else if let Some(review) = self.pending_review() {
            review.hold(self);
        }
    }

    fn record(&mut self, end: End, facts: &Facts, bill: &Bill, now: Timestamp) {
        let elapsed = now - self.times.received;
        if !self.context.is_internal {
            self.count(end, elapsed);
        }
        self.count_use(bill, elapsed);
        if self.worker.shared.records.access_log.is_on() {
            self.worker.shared.records.access_log.line(|line| access_line::generation(line, self, end, facts, bill, elapsed));
        }
        let span = trace::export_attempts(self, end, facts, bill, elapsed);
        match self.observed.take() {
            Some(observed) => self.conclude(*observed, end, facts, bill, span, now),
            None => span.into_iter().for_each(|span| self.worker.shared.telemetry.record(span)),
        }
        let plan = self.plan.take();
        if let Some(passes) = self.passes.take() {
            self.settle_passes(*passes, bill);
        }
        self.teach_forecasts(facts, bill, now);
        let end_user_budgets = self.end_user_budgets();
        let mut owed = self.settle_held(bill);
        let captured = self.admission.captured.take();
        let account = self.context.principal.account();
        let finished = Finished {
            context: &self.context,
            account: &account,
            attempts: &self.attempts,
            times: &self.times,
            elapsed,
            end,
            facts,
            bill,
            decision: plan.as_ref().map(|plan| plan.decision()),
        };
        if let Some(captured) = captured {
            self.worker.shared.records.content.store(*captured, &finished);
        }
        let shared = &self.worker.shared;
        if !self.context.is_internal {
            shared.records.detours.count(&finished, || shared.clock.unix_millis());
        }
        if account.rules.as_ref().is_some_and(|rules| rules.spend_alert.is_some()) {
            shared.spend.quotas.alerts.spenders.add(&self.context.principal, &account, bill.toll.charged, self.context.arrived.created_ms);
        }
        shared.spend.quotas.alerts.note_use(&self.context.principal, self.context.arrived.created_ms / 1_000);
        let has_guardrails = account.rules.as_ref().is_some_and(|rules| rules.guardrails.is_some());
        let may_have_remarks = has_guardrails || !end.error_type.is_empty();
        let remarks = if may_have_remarks { shared.records.remarks.take(&self.context.arrived.id) } else { None };
        let record = Record { end_user_budgets: &end_user_budgets, ..finished.record(remarks.as_ref()) };
        shared.spend.ledger.end(self.ticket, &record, &mut owed, |entry| shared.records.generations.keep(&finished, entry));
        // A remote store gets pending settlements once the record is written; those that the journal has no room for, it gets now, without a record.
        owed.into_iter().flatten().for_each(|owed| self.admission.held.settle_anyway(owed));
    }

    fn teach_forecasts(&self, facts: &Facts, bill: &Bill, now: Timestamp) {
        let Some(last) = self.attempts.last().filter(|last| bill.is_priced && last.plan.model == self.context.model) else { return };
        let forecasts = &self.worker.shared.spend.quotas.forecasts;
        let target = self.context.state.target(last.plan.endpoint);
        let endpoint = EndpointId(target.id);
        let Some(usage) = facts.usage.as_ref().filter(|usage| usage.prompt_tokens > 0) else {
            return forecasts.assumed(&self.context.forecast, facts.output_bytes > 0, endpoint, now);
        };
        let report = Report {
            usage,
            output_bytes: (!bill.estimated).then_some(facts.output_bytes),
            endpoint,
            cache_lifetime: self.context.state.endpoint(last.plan.endpoint).cache_lifetime,
            implicit_caching: target.implicit_caching,
        };
        forecasts.reported(&self.context.forecast, &report, now);
    }

    /// The budgets of an end user that count this request. The totals have no other way to restore them.
    fn end_user_budgets(&self) -> Vec<BudgetMark> {
        let of_attempt = self.current.as_ref().and_then(|current| current.held.as_deref()).or(self.held_by_last.as_deref());
        let served = serving_attempt(&self.attempts).map(|note| self.context.limited(note.plan.model));
        let of = |held: &ReservationGuard| held.end_user_budgets(&self.worker.shared.spend.ledger, served, self.context.arrived.created_ms);
        let mut marks = of(&self.admission.held);
        marks.extend(of_attempt.into_iter().flat_map(of));
        marks
    }

    /// Settles what is reserved for the request and its attempt; returns the pending settlements that must wait for the record.
    fn settle_held(&mut self, bill: &Bill) -> [Option<PendingSettlement>; 2] {
        let used = tidegate_quota::Usage {
            requests: 1,
            input_tokens: bill.usage.prompt_tokens,
            cached_tokens: bill.usage.cached_tokens,
            padding: 0,
            output_tokens: bill.usage.completion_tokens,
            micro_dollars: micro_dollars(bill.toll.charged),
        };
        let last = self.admission.held.by_attempt().and_then(|_| serving_attempt(&self.attempts));
        let served = last.map(|note| self.context.limited(note.plan.model));
        let owed = [self.admission.held.settle(used, served), self.settle_attempt(used)];
        if owed.iter().any(Option::is_some) {
            self.context.principal.ended_at.store(self.worker.shared.clock.unix_micros(), Ordering::Relaxed);
        }
        owed
    }

    /// Settles what is reserved for the serving attempt alone; returns the pending settlement if it must wait for the record.
    fn settle_attempt(&mut self, used: tidegate_quota::Usage) -> Option<PendingSettlement> {
        let held = self.current.as_mut().and_then(|current| current.held.take()).or_else(|| self.held_by_last.take());
        held?.settle(used, None)
    }

    /// Counts what the client saw.
    fn count(&self, end: End, elapsed: Duration) {
        let metrics = &self.worker.shared.metrics;
        let asked = self.context.state.model(self.context.model);
        if end.status == 200 && end.error_type.is_empty() {
            metrics.responses(&asked.metrics, self.context.arrived.api, &asked.slug).inc();
            if self.attempts.is_empty() {
                self.count_unserved(Unserved::Cached);
            }
        } else {
            metrics.request(self.context.arrived.api, &asked.slug, end.status, end.error_type);
            if end.ending == Ending::Cancelled && elapsed >= PATIENT && self.has_met_a_hang() {
                metrics.slo_failure(FailureCause::Timeout);
            }
        }
        metrics.latency.observe(self.context.arrived.api, self.context.streamed, elapsed, self.times.overhead());
        let served = self.attempts.last().filter(|note| note.end == AttemptEnd::Success);
        if served.is_some_and(|note| note.plan.number > 1) {
            metrics.failovers.inc();
        }
        metrics.request_bytes.inc_by(self.context.request_bytes as u64);
    }

    #[cold]
    fn count_unserved(&self, outcome: Unserved) {
        let shared = &self.worker.shared;
        shared.records.failures.add_to_model(
            Arc::clone(&self.context.state.model(self.context.model).slug),
            outcome,
            shared.clock.unix_millis(),
        );
    }

    /// Whether a client that has left had waited for a provider in vain.
    #[cold]
    fn was_given_up(&self) -> bool {
        let is_silent = |note: &AttemptNote| self.context.state.health.silent_since(note.plan.endpoint, self.now()).is_some();
        let without_token = self.attempts.last().filter(|last| last.end == AttemptEnd::Cancelled && last.latency == last.duration);
        without_token
            .is_some_and(|last| last.duration >= VERY_PATIENT || (last.duration >= PATIENT && (is_silent(last) || self.has_met_a_hang())))
    }

    /// Whether probes have shown that its last endpoint does not respond.
    #[cold]
    fn has_met_a_hang(&self) -> bool {
        let status = |last: &AttemptNote| self.worker.shared.uptime().status(self.context.state.endpoint(last.plan.endpoint).id());
        self.attempts.last().is_some_and(|last| status(last).reason == Some(StateReason::NotResponding))
    }

    /// Counts what the endpoint delivered.
    fn count_use(&self, bill: &Bill, elapsed: Duration) {
        if (bill.usage.total_tokens() > 0 || !bill.itemization.items.is_empty())
            && let Some(target) = self.target()
        {
            let micros = u64::try_from(bill.charge.total.micro_dollars_rounded_up()).unwrap_or(0);
            let generating = self.times.sent.map_or(elapsed, |sent| self.times.received + elapsed - sent);
            target.metrics.used(&bill.usage, micros, generating);
            if !bill.itemization.unpriced.is_empty() {
                self.worker.shared.metrics.unpriced(&target.provider.info.slug, &target.model);
            }
            if let Some(slug) = self.context.unpriced_at(target).and_then(|name| name.new_slug()) {
                self.worker.shared.problems.note_new_model(slug, target);
            }
            if bill.itemization.cost_mismatch {
                self.worker.shared.metrics.cost_mismatch(&target.provider.info.slug, &target.model);
            }
            if self.context.is_internal && tidegate_ledger::is_probe_key(&self.context.principal.name) {
                self.worker.shared.metrics.probe_cost(&target.provider.info.slug, micros);
            }
        }
    }

    /// The endpoint that has this conversation in its cache, as far as this edge knows.
    pub(crate) fn cached_at(&self) -> Option<EndpointIndex> {
        self.context.state.endpoint_by_id(self.worker.shared.health.affinity.get(self.admission.conversation?)?)
    }

    /// Arms, keeps or drops the stickiness of this conversation.
    fn remember_conversation(&self, end: End, usage: &Usage) {
        let (Some(conversation), Some(last)) = (self.admission.conversation, self.attempts.last()) else { return };
        if end.ending != Ending::Completed {
            if last.end != AttemptEnd::Cancelled {
                self.worker.shared.health.affinity.forget(conversation);
            }
            return;
        }
        // After a spill or a fault, it returns to a cheaper endpoint for as long as that has its cache. A class keeps to one model.
        let price = |endpoint| self.context.state.endpoint(endpoint).price.expected_with_cache(1, 0);
        let may_return = !self.admission.is_of_class || self.passes.as_ref().is_some_and(|passes| passes.spilled_from.is_some());
        if may_return && self.cached_at().is_some_and(|home| price(home) < price(last.plan.endpoint)) {
            return;
        }
        let endpoint = self.context.state.endpoint(last.plan.endpoint);
        let cache_used = usage.cached_tokens > 0 || usage.cache_write_tokens > 0;
        if self.admission.is_of_class || (cache_used || self.admission.session_named) && endpoint.price.rewards_stickiness() {
            let target = self.context.state.target(last.plan.endpoint);
            self.worker.shared.health.affinity.arm(
                conversation,
                target.id,
                endpoint.cache_lifetime.max(self.context.state.config.defaults.sticky_for),
            );
        }
    }
}

impl Drop for Generation {
    fn drop(&mut self) {
        if !self.settled {
            // The client left before a byte was relayed; the relay settles itself once it has begun. Up to two attempts were under way.
            while self.current.is_some() {
                self.end_attempt(AttemptEnd::Cancelled, AttemptDetails::default());
            }
            let facts = Facts::default();
            let bill = self.bill(Ending::Cancelled, &facts);
            self.settle(End::CANCELLED, &facts, &bill);
        }
        if self.deferred.is_some() {
            self.lose_result();
        }
        if self.stops.is_some() {
            self.finish_stops();
        }
        self.context.live.close();
        if let Some(unrecorded) = self.unrecorded.take() {
            let Unrecorded { end, facts, bill, at } = *unrecorded;
            let rejection = self.admission.review.as_ref().and_then(|review| review.rejection.get().copied());
            self.record(rejection.unwrap_or(end), &facts, &bill, at);
        }
    }
}

/// A timeout says something of the provider if the client has allowed this long.
const PATIENT: Duration = Duration::from_secs(5);
/// And after this long even if nothing is known of the endpoint's usual times.
const VERY_PATIENT: Duration = Duration::from_secs(25);

//! Enforces limits: reserves quota before a request is planned, and settles the actual usage afterwards.
//!
//! The `quota` crate does the counting. This module converts a request to an estimate, and a rejection to a client error. An in-process store
//! or a reserved slice needs no waiting. Only an API key without a slice costs a round trip to Redis.

mod attempt;
mod earlier_spend;
mod estimate;
pub(crate) mod limit_response;
mod metrics;
mod reservation_guard;
mod restored;
mod start;
mod turns;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tidegate_ledger::Money;
use tidegate_quota::{
    Decision, Dimension, ForModel, Gate, LimitSet, Mode, Rejection, RejectionKind, Reservation, ReserveRequest, Selection, Terms, Usage,
};
use tidegate_routing::ModelIndex;
use tidegate_wire::Call;
use ulid::Ulid;

use crate::active_config::auth::{Account, Principal};
use crate::active_config::state::RoutingState;
use crate::context::RequestedNames;
use crate::forecast::{Forecast, Forecasts};
use crate::spend::alerts::{Alerts, Level};
use crate::spend::ledger::{PendingSettlement, micro_dollars};
use crate::spend::users::Users;
pub(crate) use attempt::ByAttempt;
use earlier_spend::EarlierSpend;
pub(crate) use earlier_spend::Fallback;
use estimate::Estimate;
pub(crate) use limit_response::{LimitHeaders, headers};
pub(crate) use metrics::QuotaMetrics;
pub(crate) use reservation_guard::ReservationGuard;
pub(crate) use restored::Restored;
pub(crate) use start::{Bound, Budgets, MeshRegion, Spent, budgets, open, restore};

/// The model and the provider whose limits apply to a reservation.
#[derive(Clone, Copy)]
pub(crate) struct ServedBy<'a> {
    pub(crate) model: ForModel<'a>,
    pub(crate) provider: &'a str,
}

/// What all requests of an edge share of quotas.
pub(crate) struct Quotas {
    gate: Arc<Gate>,
    /// The store outlives this process, so that the journal must remember what is to be settled.
    remote: bool,
    pub(crate) forecasts: Forecasts,
    pub(crate) metrics: QuotaMetrics,
    pub(crate) alerts: Alerts,
    pub(crate) users: Users,
    /// The first request of one of `users` could not restore their counters.
    pub(crate) has_unrestored_users: AtomicBool,
    pub(crate) earlier_spend: EarlierSpend,
}

/// What a request wants.
#[derive(Clone, Copy)]
pub(crate) struct Demand<'a> {
    pub(crate) state: &'a RoutingState,
    pub(crate) principal: &'a Arc<Principal>,
    pub(crate) account: &'a Account,
    pub(crate) call: &'a Call,
    /// Accepted models, the first one asked for first.
    pub(crate) models: &'a [ModelIndex],
    pub(crate) names: &'a RequestedNames,
    /// With padding.
    pub(crate) prompt_tokens: u32,
    /// The call's limit, or the lower one that credits pay for.
    pub(crate) max_output: Option<u32>,
    pub(crate) forecast: &'a Forecast,
    /// See [`id_of_round`].
    pub(crate) id: Ulid,
    /// Time that the request may take.
    pub(crate) timeout: Duration,
    /// How long it waits for its turn. Zero if no client waits for it.
    pub(crate) max_wait: Duration,
}

/// The limits of a request.
#[derive(Clone, Copy)]
struct Selected<'a> {
    limits: &'a Arc<LimitSet>,
    /// Those that it reserves from itself.
    selection: Selection,
    asked: ForModel<'a>,
    /// Its attempts reserve from others.
    by_attempt: bool,
}

impl Demand<'_> {
    fn costs_nothing(&self) -> bool {
        let endpoints = self.models.iter().flat_map(|model| self.state.snapshot.endpoints_of(*model));
        endpoints.map(|endpoint| self.state.target(*endpoint)).all(|target| target.is_free() && !target.charges_reported_cost())
    }
}

/// What a relayed call wants: a tool call, a pass-through call, or a turn of a voice session.
pub(crate) struct FixedDemand<'a> {
    pub(crate) model: ForModel<'a>,
    /// `None` until it is chosen.
    pub(crate) provider: Option<&'a str>,
    /// Before fees.
    pub(crate) price: Money,
    /// Input and output.
    pub(crate) tokens: (u64, u64),
    pub(crate) id: &'a str,
    pub(crate) timeout: Duration,
    /// How long it waits for its turn.
    pub(crate) max_wait: Duration,
}

/// A rejection, with what its response says.
#[derive(Debug)]
pub(crate) struct Rejected {
    pub(crate) rejection: Rejection,
    /// When the store rejected, in milliseconds of Unix time.
    pub(crate) at_ms: u64,
    /// For a budget that has no room: the sentences about its owner, its reset and a contact.
    pub(crate) about_budget: String,
}

impl Rejected {
    pub(crate) fn explanation(&self) -> limit_response::Explanation {
        let mut explanation = limit_response::explain(&self.rejection);
        explanation.message.push_str(&self.about_budget);
        explanation
    }

    pub(crate) fn headers(&self) -> LimitHeaders {
        limit_response::rejection_headers(&self.rejection, self.at_ms)
    }
}

impl Quotas {
    pub(crate) fn new(gate: Arc<Gate>, remote: bool, metrics: QuotaMetrics) -> Self {
        Self {
            gate,
            remote,
            forecasts: Forecasts::default(),
            metrics,
            alerts: Alerts::default(),
            users: Users::default(),
            has_unrestored_users: AtomicBool::new(false),
            earlier_spend: EarlierSpend::default(),
        }
    }

    /// The counters behind it, for showing what is used.
    pub(crate) fn gate(&self) -> &Arc<Gate> {
        &self.gate
    }

    /// Reserves the estimate of a request, or rejects the request. The store is not asked about a client without limits.
    pub(crate) async fn reserve(self: &Arc<Self>, demand: &Demand<'_>) -> Result<ReservationGuard, Box<Rejected>> {
        let Some(limits) = demand.account.limits.as_ref() else { return Ok(ReservationGuard::nothing(self)) };
        // A client that names several models may be served by any of them: the request counts as free only if all of them are free.
        let is_free = demand.models.iter().all(|model| demand.state.model(*model).ceiling.free);
        let asked = ForModel { is_free, ..demand.state.model(demand.models[0]).as_limited(demand.names.of(demand.models[0])) };
        let selection = limits.select(asked, None);
        let selection = if is_free && demand.costs_nothing() { limits.without_postpaid(selection) } else { selection };
        let may_pay_twice = demand.principal.policy.own.hedge;
        let by_attempt = limits.names_providers() || may_pay_twice || demand.models.len() > 1 && limits.tells_models_apart();
        if selection.is_empty() && !by_attempt {
            return Ok(ReservationGuard::nothing(self));
        }
        let selected = Selected { limits, selection, asked, by_attempt };
        let estimate = Estimate::of(demand);
        // Without padding, the cost is no guess.
        let Some(earned) = demand.account.earned.as_ref().filter(|_| estimate.usage.padding > 0) else {
            return self.reserve_selected(demand, selected, estimate).await;
        };
        let own = earned.on_estimate();
        // An end user's request also needs a place among those of the API key.
        let (earned, running, of_user) = match &demand.account.earned_by_key {
            Some(of_key) => (of_key, of_key.on_estimate(), own),
            None => (earned, own, None),
        };
        let held = match running {
            Some(running) => self.reserve_selected(demand, selected, estimate.times(running.factor)).await?.earning(running, &estimate),
            None => Box::pin(self.take_turn(earned, of_user.is_some(), demand, selected)).await?,
        };
        Ok(match of_user {
            Some(running) => held.earning(running, &estimate),
            None => held,
        })
    }

    async fn reserve_selected(
        self: &Arc<Self>,
        demand: &Demand<'_>,
        Selected { limits, selection, asked, by_attempt }: Selected<'_>,
        estimate: Estimate,
    ) -> Result<ReservationGuard, Box<Rejected>> {
        let by_attempt = by_attempt.then(|| ByAttempt::boxed(limits, asked, estimate, demand));
        if selection.is_empty() {
            return Ok(ReservationGuard::nothing(self).with(by_attempt));
        }
        let terms = Terms { max_wait: demand.max_wait, max_store_wait: MAX_STORE_WAIT.min(demand.max_wait), ..estimate.terms };
        let lifetime = demand.timeout + RESERVATION_GRACE;
        let request = ReserveRequest { id: demand.id, limits, selection, estimate: estimate.usage, lifetime, terms };
        let mut held = self.decide(&request, demand.principal).await?.with(by_attempt);
        if terms.least_cost > 0 {
            held.fit_output(demand, estimate.usage);
        }
        Ok(held)
    }

    /// Reserves a request that uses no tokens and costs nothing, or rejects it.
    pub(crate) async fn reserve_request(
        self: &Arc<Self>,
        principal: &Principal,
        account: &Account,
        model: ForModel<'_>,
        id: &str,
    ) -> Result<ReservationGuard, Box<Rejected>> {
        let selected = account.limits.as_ref().map(|limits| (limits, limits.without_postpaid(limits.select(model, None))));
        let Some((limits, selection)) = selected.filter(|(_, selection)| !selection.is_empty()) else {
            return Ok(ReservationGuard::nothing(self));
        };
        // If it is rejected, the request may still try the usual rounds.
        let id = id_of_round(id, u8::MAX);
        self.decide(
            &ReserveRequest { id, limits, selection, estimate: ONE_REQUEST, lifetime: RESERVATION_GRACE, terms: Terms::default() },
            principal,
        )
        .await
    }

    /// Reserves one request whose estimate is known, or rejects it.
    pub(crate) async fn reserve_fixed(
        self: &Arc<Self>,
        principal: &Principal,
        account: &Account,
        FixedDemand { model, provider, price, tokens: (input_tokens, output_tokens), id, timeout, max_wait }: FixedDemand<'_>,
    ) -> Result<ReservationGuard, Box<Rejected>> {
        let selected = account.limits.as_ref().map(|limits| (limits, limits.select(model, provider)));
        let Some((limits, selection)) = selected.filter(|(_, selection)| !selection.is_empty()) else {
            return Ok(ReservationGuard::nothing(self));
        };
        let estimate = Usage { input_tokens, output_tokens, micro_dollars: micro_dollars(account.fee.most(price)), ..ONE_REQUEST };
        let selection = if estimate == ONE_REQUEST && provider.is_some() { limits.without_postpaid(selection) } else { selection };
        let terms = Terms { max_wait, max_store_wait: MAX_STORE_WAIT.min(timeout), ..Terms::default() };
        self.decide(
            &ReserveRequest { id: request_id(id), limits, selection, estimate, lifetime: timeout + RESERVATION_GRACE, terms },
            principal,
        )
        .await
    }

    /// The most that a request can cost.
    pub(crate) fn highest_cost(demand: &Demand<'_>) -> u64 {
        Estimate::highest_cost(demand)
    }

    /// Reserves money alone, for work that rate limits do not apply to: a vendor's own batch, or the transcription in a voice session.
    pub(crate) async fn reserve_spend(
        self: &Arc<Self>,
        principal: &Principal,
        account: &Account,
        served: ServedBy<'_>,
        id: Ulid,
        lifetime: Duration,
        micro_dollars: u64,
    ) -> Result<ReservationGuard, Box<Rejected>> {
        let selected = account.limits.as_ref().map(|limits| (limits, limits.select_spend(served.model, Some(served.provider))));
        let Some((limits, selection)) = selected.filter(|(_, selection)| !selection.is_empty()) else {
            return Ok(ReservationGuard::nothing(self));
        };
        let estimate = Usage { micro_dollars, ..Usage::default() };
        // The edge that takes the batch over must be able to release it.
        let terms = Terms { is_standing: micro_dollars > 0, ..Terms::default() };
        self.decide(&ReserveRequest { id, limits, selection, estimate, lifetime: lifetime + RESERVATION_GRACE, terms }, principal).await
    }

    async fn decide(self: &Arc<Self>, request: &ReserveRequest<'_>, principal: &Principal) -> Result<ReservationGuard, Box<Rejected>> {
        if !self.earlier_spend.is_known()
            && let Err(rejection) = Box::pin(self.earlier_spend.wait(request.limits, request.selection)).await
        {
            return self.guard(Decision::Rejected(*rejection), request, principal);
        }
        let decision = match self.gate.reserve_now(request) {
            Some(decision) => decision,
            // Boxed: most requests never come here, and every request's future would carry its state.
            None => Box::pin(self.ask(request, principal)).await,
        };
        self.guard(decision, request, principal)
    }

    #[inline]
    fn guard(
        self: &Arc<Self>,
        decision: Decision,
        request: &ReserveRequest<'_>,
        principal: &Principal,
    ) -> Result<ReservationGuard, Box<Rejected>> {
        match decision {
            Decision::Allowed(reservation) => {
                self.notice(&reservation, request, principal);
                Ok(ReservationGuard::of(self, reservation))
            }
            Decision::Rejected(rejection) => {
                let is_spent = rejection.kind == RejectionKind::Funds && !rejection.too_big && !rejection.is_by_running;
                if let Some(bucket) = rejection.bucket.as_ref().filter(|_| is_spent) {
                    self.alerts.raise(Level::Exhausted, bucket, rejection.remaining, request.limits, principal, micros_of(request.id));
                }
                let budget = rejection.bucket.as_ref().filter(|_| rejection.kind == RejectionKind::Funds);
                let about_budget =
                    budget.map(|bucket| limit_response::about_budget(&bucket.limit, request.limits, principal, micros_of(request.id)));
                Err(Box::new(Rejected { about_budget: about_budget.unwrap_or_default(), rejection, at_ms: request.id.timestamp_ms() }))
            }
        }
    }

    /// Asks a remote store. A slot may still look taken because the end of the client's last request is on its way to the store: then this waits
    /// a moment and retries, because a client that sends one request after the other must never be rejected by a limit of one.
    async fn ask(&self, request: &ReserveRequest<'_>, principal: &Principal) -> Decision {
        let began = tokio::time::Instant::now();
        let mut decision = self.gate.reserve(request).await;
        for pause in SLOT_PAUSES {
            let full = matches!(&decision, Decision::Rejected(rejection) if rejection.bucket.as_ref().is_some_and(|bucket| bucket.limit.dimension == Dimension::Concurrent));
            let since_end = micros_of(request.id).saturating_sub(principal.ended_at.load(Ordering::Relaxed));
            if !full || since_end > JUST_ENDED || began.elapsed() > Duration::from_micros(JUST_ENDED) {
                break;
            }
            tokio::time::sleep(pause).await;
            decision = self.gate.reserve(request).await;
        }
        decision
    }

    /// Shadow limits that would have rejected, and soft thresholds that are reached: counted each time, logged once in a while.
    fn notice(&self, reservation: &Reservation, request: &ReserveRequest<'_>, principal: &Principal) {
        for bucket in reservation.unenforced() {
            self.metrics.noticed("shadow", bucket.limit.dimension.as_str());
            if self.metrics.may_say(&bucket.key) {
                let limit = &bucket.limit;
                tracing::warn!(key = %principal.name, scope = %limit.scope, limit = %limit.dimension, "a shadow limit would have rejected this request");
            }
        }
        for entry in reservation.warnings() {
            let limit = &entry.bucket.limit;
            self.alerts.watch(&entry.bucket, entry.remaining, request.limits, principal, micros_of(request.id));
            self.metrics.noticed("warning", limit.dimension.as_str());
            if self.metrics.may_say(&entry.bucket.key) {
                tracing::warn!(key = %principal.name, scope = %limit.scope, limit = %limit.dimension, remaining = entry.remaining, amount = limit.amount, "a limit's warning threshold is reached");
            }
        }
    }

    /// Settles a reservation: at once with a store in this process, or when it comes from a slice that this process holds. A store that outlives
    /// this process is told after the journal has the record; for that, the pending settlement is returned.
    fn settle(&self, reservation: Reservation, used: Usage) -> Option<PendingSettlement> {
        if self.is_journalled(&reservation) {
            return Some(PendingSettlement { reservation, used });
        }
        self.gate.settle(reservation, &used);
        None
    }

    /// Whether the next start would have to settle it after a crash.
    fn is_journalled(&self, reservation: &Reservation) -> bool {
        self.remote && reservation.mode == Mode::Exact
    }
}

/// A restart of Redis may take 15 s. Then edges restore its counters, which takes 3 s, and up to 17 s if one of them has not reported.
const MAX_STORE_WAIT: Duration = Duration::from_secs(35);

/// How long a request that may take `timeout` waits for its turn. It keeps half of its time, and gets its 429 before the 10 minutes after which
/// SDKs give up.
pub(crate) fn max_wait(timeout: Duration) -> Duration {
    (timeout / 2).min(Duration::from_mins(9))
}

/// For a request that has something better to do than to wait.
pub(crate) const BRIEF_WAIT: Duration = Duration::from_secs(5);

/// The ULID of a generation's id.
pub(crate) fn request_id(id: &str) -> Ulid {
    id.strip_prefix("gen-").and_then(|ulid| ulid.parse().ok()).unwrap_or_default()
}

/// The ID of a reservation, after a limit has rejected the request so often for other models. Each round has its own:
/// a store takes a repeated ID for the request that it has rejected.
pub(crate) fn id_of_round(id: &str, round: u8) -> Ulid {
    Ulid(request_id(id).0 ^ u128::from(round) << 56)
}

/// When a request with this id arrived, microseconds of Unix time.
fn micros_of(id: Ulid) -> u64 {
    id.timestamp_ms() * 1_000
}

const ONE_REQUEST: Usage = Usage { requests: 1, input_tokens: 0, output_tokens: 0, cached_tokens: 0, micro_dollars: 0, padding: 0 };
/// Microseconds. A settlement reaches the store within a few milliseconds; a slot that looks taken for longer than this is taken.
const JUST_ENDED: u64 = 100_000;
const SLOT_PAUSES: [Duration; 3] = [Duration::from_millis(3), Duration::from_millis(10), Duration::from_millis(30)];
/// A model request reserves for this long at most, and renews that if it still runs.
pub(crate) const RENEWED_AFTER: Duration = Duration::from_secs(600);
/// How much longer than its request a reservation lasts.
const RESERVATION_GRACE: Duration = Duration::from_secs(600);

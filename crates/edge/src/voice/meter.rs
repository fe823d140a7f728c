//! Reserves and bills the turns of a session.
//!
//! A provider begins a turn by itself when the speaker pauses, so one turn is always reserved ahead. Each response that runs beside another needs
//! a reservation of its own.

use std::sync::Arc;
use std::time::Duration;

use tidegate_ledger::Ending;
use tidegate_routing::{AttemptPlan, Timestamp};
use tidegate_wire::voice::{ProviderFrame, VoiceApi};
use tidegate_wire::{Api, ErrorType, Facts, RequestError};

use super::admission::{Client, Demand};
use super::settings::Transcriber;
use crate::active_config::auth::{Account, Caller};
use crate::error::EdgeError;
use crate::pipeline::arrive;
use crate::pipeline::intake::InFlight;
use crate::pipeline::relayed::Relayed;
use crate::records::finished::End;
use crate::records::times::Times;
use crate::spend::quota::{FixedDemand, ReservationGuard};

/// Dropping it bills an estimate for output whose usage has not come.
pub(super) struct Meter {
    pub(super) client: Arc<Client>,
    /// Who was admitted last. They pay for a turn that ends after their key is gone.
    pub(super) payer: (Arc<Caller>, Arc<Account>),
    pub(super) attempt: AttemptPlan,
    /// Of the session's own record.
    session_id: Arc<str>,
    pub(super) transcriber: Option<Transcriber>,
    held: Vec<ReservationGuard>,
    /// Responses that the client has asked for, and that have not begun.
    requested: usize,
    running: usize,
    context_tokens: u64,
    /// Since when there is output without usage, and its size.
    unbilled: Option<(Timestamp, u64)>,
}

impl Meter {
    pub(super) fn new(
        client: Arc<Client>,
        payer: (Arc<Caller>, Arc<Account>),
        attempt: AttemptPlan,
        session_id: Arc<str>,
        transcriber: Option<Transcriber>,
    ) -> Self {
        Self {
            client,
            payer,
            attempt,
            session_id,
            transcriber,
            held: Vec::new(),
            requested: 0,
            running: 0,
            context_tokens: 0,
            unbilled: None,
        }
    }

    /// Reserves what is missing. A short wait for a rate limit is better than the end of a call.
    pub(super) async fn reserve(&mut self) -> Result<(), EdgeError> {
        let mut waits = 0;
        while self.held.len() < (self.running + self.requested).max(1) {
            let demand = Demand { model: self.attempt.model, endpoint: Some(self.attempt.endpoint), context_tokens: self.context_tokens };
            match self.client.admit(demand, &arrive(&self.client.worker.shared, Api::Realtime).id).await {
                Ok(granted) => {
                    self.payer = (granted.caller, granted.account);
                    self.held.push(granted.held);
                }
                Err(EdgeError::Quota(refused))
                    if let Some(wait) = refused.refusal.retry_after.filter(|wait| *wait <= LONGEST_WAIT && waits < MOST_WAITS) =>
                {
                    waits += 1;
                    tokio::time::sleep(wait).await;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// The client asks for a response.
    pub(super) async fn request(&mut self) -> Result<(), EdgeError> {
        if self.running + self.requested >= MOST_RESPONSES {
            let message = format!("a session can have {MOST_RESPONSES} responses at a time");
            return Err(RequestError::of(ErrorType::RateLimitExceeded, message).into());
        }
        self.requested += 1;
        self.reserve().await.inspect_err(|_| self.requested -= 1)
    }

    /// Bills what a frame reports. Call [`Meter::reserve`] afterwards.
    pub(super) async fn observe(&mut self, frame: ProviderFrame) {
        let now = self.now();
        if frame.has_begun || frame.is_error {
            self.requested = self.requested.saturating_sub(1);
            self.running += usize::from(frame.has_begun);
        }
        if frame.has_begun || frame.output_millitokens > 0 {
            self.unbilled.get_or_insert((now, 0)).1 += frame.output_millitokens;
        }
        if let Some(facts) = frame.response {
            self.running = self.running.saturating_sub(1);
            match facts.usage {
                Some(usage) => {
                    self.context_tokens = usage.total_tokens();
                    let (began, held) = (self.unbilled.take().map_or(now, |(began, _)| began), self.held.pop());
                    self.bill(self.attempt, (began, Ending::Completed), &facts, held);
                }
                None => self.bill_estimate(),
            }
        }
        if let Some((facts, Transcriber { model, endpoint })) = frame.transcription.zip(self.transcriber) {
            let (Client { worker, state, .. }, (caller, account)) = (&*self.client, &self.payer);
            let (id, provider) = (arrive(&worker.shared, Api::Realtime).id, Some(state.target(endpoint).provider.info.slug.as_str()));
            let demand = FixedDemand {
                model: state.model(model),
                provider,
                price: Default::default(),
                tokens: (0, 0),
                id: &id,
                timeout: LONGEST_WAIT,
            };
            // It has happened already, so it counts even if a limit has no room for it.
            let held = worker.shared.quotas.reserve_fixed((caller, account), demand).await.ok().or_else(|| self.held.pop());
            self.bill(AttemptPlan { model, endpoint, ..self.attempt }, (now, Ending::Completed), &facts, held);
        }
        self.held.truncate((self.running + self.requested).max(1));
    }

    /// Whether usage is still to come.
    pub(super) fn is_waiting(&self) -> bool {
        self.running + self.requested > 0 || self.unbilled.is_some()
    }

    fn bill_estimate(&mut self) {
        if let Some((began, millitokens)) = self.unbilled.take().filter(|(_, millitokens)| *millitokens > 0) {
            let held = self.held.pop();
            self.bill(self.attempt, (began, Ending::Cancelled), &VoiceApi::estimate(millitokens), held);
        }
    }

    fn bill(&self, attempt: AttemptPlan, (began, ending): (Timestamp, Ending), facts: &Facts, held: Option<ReservationGuard>) {
        let (Client { worker, state, head, .. }, (caller, account)) = (&*self.client, &self.payer);
        let shared = &worker.shared;
        // The tags were valid when the session began.
        let mut hints = self.client.hints(account).unwrap_or_default();
        hints.session.get_or_insert_with(|| self.session_id.to_string());
        let relayed = Relayed {
            worker,
            state,
            caller,
            account,
            arrived: arrive(shared, Api::Realtime),
            headers: &head.fields,
            hints,
            model: attempt.model,
            request_bytes: 0,
            prompt_tokens: u32::try_from(self.context_tokens).unwrap_or(u32::MAX),
            times: Times::of(began, began),
            deadline: began,
            place: InFlight::regardless(&shared.in_flight),
        };
        let mut generation = relayed.begin(None, held.unwrap_or_else(|| ReservationGuard::nothing(&shared.quotas)));
        generation.served_by(attempt);
        let bill = generation.bill(ending, facts);
        let (status, error_type) = if ending == Ending::Completed { (200, "") } else { (499, "cancelled") };
        generation.settle(End { ending, status, error_type }, facts, &bill);
    }

    fn now(&self) -> Timestamp {
        Timestamp(self.client.worker.shared.clock.micros())
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        self.bill_estimate();
    }
}

const MOST_RESPONSES: usize = 8;
const LONGEST_WAIT: Duration = Duration::from_secs(2);
const MOST_WAITS: u32 = 2;

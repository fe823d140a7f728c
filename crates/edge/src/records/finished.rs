//! A generation that has just ended: the values from which its record is built.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use tidegate_journal::entry::{Attempt, Record, Remarks};
use tidegate_ledger::{Addend, ApiType, Ending, RESPONSE_CACHE};
use tidegate_routing::{AttemptEnd, AttemptPlan, Decision, Timestamp};
use tidegate_runtime::telemetry::TraceContext;
use tidegate_wire::{Api, Change, Facts, Task};

use crate::active_config::auth::Account;
use crate::context::RequestContext;
use crate::records::times::Times;
use crate::spend::bill::Bill;

/// How the whole request ended.
#[derive(Debug, Clone, Copy)]
pub(crate) struct End {
    pub(crate) ending: Ending,
    /// As sent; 499 when the client left before any.
    pub(crate) status: u16,
    /// Empty when all went well.
    pub(crate) error_type: &'static str,
}

impl End {
    pub(crate) const COMPLETED: Self = Self { ending: Ending::Completed, status: 200, error_type: "" };
    /// Before any response was sent.
    pub(crate) const CANCELLED: Self = Self { ending: Ending::Cancelled, status: 499, error_type: "cancelled" };
}

/// A finished attempt.
#[derive(Clone)]
pub(crate) struct AttemptNote {
    pub(crate) plan: AttemptPlan,
    pub(crate) end: AttemptEnd,
    pub(crate) status: Option<u16>,
    /// From sending to the first token, or to the end without one.
    pub(crate) latency: Duration,
    pub(crate) sent: Timestamp,
    pub(crate) duration: Duration,
    pub(crate) trace: TraceContext,
    pub(crate) upstream_id: Option<String>,
    pub(crate) changes: Option<Box<[Change]>>,
}

/// A finished generation.
pub(crate) struct Finished<'a> {
    pub(crate) context: &'a Arc<RequestContext>,
    /// Of the client.
    pub(crate) account: &'a Account,
    pub(crate) attempts: &'a [AttemptNote],
    pub(crate) times: &'a Times,
    /// Since it was received.
    pub(crate) elapsed: Duration,
    pub(crate) end: End,
    pub(crate) facts: &'a Facts,
    pub(crate) bill: &'a Bill,
    /// `None` if the request was not routed, because the response cache had its response.
    pub(crate) decision: Option<&'a Decision>,
}

impl<'a> Finished<'a> {
    pub(crate) fn ended(&self) -> Timestamp {
        self.times.received + self.elapsed
    }

    /// The record for the journal and for `GET /generation`.
    pub(crate) fn record(&self, remarks: Option<&'a Remarks>) -> Record<'a> {
        let context = self.context;
        let facts = self.facts;
        let bill = self.bill;
        let served = serving_attempt(self.attempts);
        let target = served.map(|note| context.state.target(note.plan.endpoint));
        let since_received = |at: Option<Timestamp>| at.map(|at| micros(at - self.times.received));
        Record {
            id: &context.arrived.id,
            addend: Addend {
                created_ms: context.arrived.created_ms,
                model: target.map_or_else(|| &context.state.model(context.model).slug, |target| &target.model),
                provider: target.map_or_else(|| if self.decision.is_none() { &*CACHE } else { &*NOBODY }, |target| &target.provider.name),
                endpoint: target.map_or(&*NOBODY, |target| &target.name),
                key: context.principal.counted_as(),
                organisation: self.account.organisation.as_ref(),
                workspace: self.account.workspace.as_ref(),
                app: context.hints.title.as_deref().or(context.hints.referer.as_deref()).unwrap_or_default(),
                region: &context.arrived.region,
                ending: self.end.ending,
                error_type: self.end.error_type,
                tags: context.hints.tags.as_deref().unwrap_or_default(),
                credential: served.and_then(|note| context.recorded_credential(note.plan.credential, bill.is_priced)),
                requested: context.recorded_name(served.map_or(context.model, |note| note.plan.model)),
                month: &context.month,
                usage: &bill.usage,
                charge: &bill.charge,
                fee: bill.toll.fee,
                charged: bill.toll.charged,
                upstream_cost: bill.upstream,
                is_byok: bill.own_key,
                first_token_us: since_received(self.times.first_response_at).filter(|_| context.streamed),
                is_estimated: bill.estimated,
                is_rejected_by_provider: self.attempts.last().is_some_and(|last| Addend::is_providers_rejection(last.end.label())),
                failed_over: Addend::has_failed_over(self.attempts.iter().map(|note| (note.plan.number, note.end.label()))),
            },
            itemization: Some(&bill.itemization),
            upstream_id: facts.upstream_id.as_deref(),
            session_id: context.session_id.as_deref(),
            api: context.arrived.api.as_str(),
            api_type: api_type(context.arrived.api),
            streamed: context.streamed,
            first_token_us: since_received(self.times.first_response_at),
            generation_us: served.map(|_| micros(self.elapsed)),
            finish_reason: facts.finish_reason.map(|reason| reason.as_str()),
            native_finish_reason: facts.native_finish_reason.as_deref(),
            service_tier: facts.service_tier.as_deref(),
            data_region: target.and_then(|target| target.region.as_deref()),
            origin: context.hints.origin.as_deref(),
            http_referer: context.hints.referer.as_deref(),
            app_title: context.hints.title.as_deref(),
            user_agent: context.hints.user_agent.as_deref(),
            client_address: context.arrived.client.recorded(),
            external_user: context.user.as_deref(),
            preset_id: context.preset.as_deref(),
            attempts: self.attempts.iter().map(|note| attempt(context, note, self.times.received)).collect(),
            end_user_budgets: &[],
            remarks,
        }
    }
}

#[inline]
pub(crate) fn api_type(api: Api) -> ApiType {
    match api.task() {
        Task::Converse | Task::Tools | Task::Moderate | Task::Realtime => ApiType::Completions,
        Task::Embed => ApiType::Embeddings,
        Task::Rerank => ApiType::Rerank,
        Task::Draw => ApiType::Image,
        Task::Speak => ApiType::Tts,
        Task::Transcribe => ApiType::Stt,
    }
}

/// The attempt that served, or the last one that failed. An attempt that a limit of the client rejected, so that nothing was sent, counts only if
/// there is no other.
pub(crate) fn serving_attempt(attempts: &[AttemptNote]) -> Option<&AttemptNote> {
    attempts.iter().rfind(|note| note.end != AttemptEnd::OverLimit).or(attempts.last())
}

fn attempt<'a>(context: &'a RequestContext, note: &'a AttemptNote, received: Timestamp) -> Attempt<'a> {
    let target = context.state.target(note.plan.endpoint);
    Attempt {
        number: note.plan.number,
        provider_name: &target.provider.name,
        model: &target.model,
        endpoint: &target.name,
        status: note.status,
        outcome: note.end.label(),
        latency_us: micros(note.latency),
        // That of an error is for operators, like the rest of what the provider said.
        upstream_id: note.upstream_id.as_deref().filter(|_| note.status.is_none_or(|status| status < 300)),
        is_byok: context.state.is_own_key(note.plan.credential),
        sent_us: micros(note.sent - received),
        duration_us: micros(note.duration).max(1),
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

/// The provider's name in the record of a request that was not routed. Usage totals by provider then show hits and savings.
static CACHE: LazyLock<Arc<str>> = LazyLock::new(|| RESPONSE_CACHE.into());

/// The provider's name in the record of a request that nobody served.
static NOBODY: LazyLock<Arc<str>> = LazyLock::new(|| "".into());

//! The paid probe: a small inference request that is charged like a client's, but to no API key.
//!
//! What the owner of the mesh allows for a day (`routing.probe_spend_per_day`) is a limit like any other, reserved before a request is sent.
//! Edges that share a Redis count it together. Where each edge counts by itself, each has its part, and none sends probes while there are more
//! edges than parts.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use serde_json::json;
use tidegate_http::Fields;
use tidegate_ledger::Ending;
use tidegate_quota::{Dimension, Limit, Scope, Window};
use tidegate_routing::{AttemptEnd, EndpointId, EndpointIndex, FailureCause, Intent, Plan, Settings, Timestamp};
use tidegate_wire::{Api, ClientApi, Media, ReadLimits, Task};
use tokio::task::JoinSet;

use crate::active_config::auth::Principal;
use crate::active_config::state::RoutingState;
use crate::config::QuotaConfig;
use crate::context::{Live, RequestContext, Retention};
use crate::error::EdgeError;
use crate::forecast::Forecast;
use crate::hints::Hints;
use crate::pipeline;
use crate::pipeline::admit::Permit;
use crate::pipeline::attempt::UpstreamResponse;
use crate::pipeline::attempt_input::AttemptInput;
use crate::pipeline::effective_policy::EffectivePolicy;
use crate::pipeline::generation::{Admission, Generation};
use crate::pipeline::load_shedding::InFlight;
use crate::pipeline::trace::RequestTrace;
use crate::records::finished::End;
use crate::records::times::Times;
use crate::shared::Shared;
use crate::spend::quota::{Demand, request_id};
use crate::worker::{Worker, Workers};

/// What a probe found out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Found {
    Works,
    Fails,
    /// It was not sent, or the response says nothing about the endpoint.
    Nothing,
}

impl Found {
    fn of(end: AttemptEnd) -> Self {
        match (end, FailureCause::of(end)) {
            (AttemptEnd::Success, _) => Self::Works,
            (_, Some(_)) => Self::Fails,
            (_, None) => Self::Nothing,
        }
    }

    fn as_str(self) -> &'static str {
        match self {
            Self::Works => "works",
            Self::Fails => "fails",
            Self::Nothing => "unanswered",
        }
    }
}

/// Probes that are under way.
#[derive(Default)]
pub(super) struct Paid {
    running: JoinSet<(EndpointId, Found)>,
    /// The log says already why nothing is spent.
    has_warned: bool,
}

impl Paid {
    /// The next one that has ended.
    pub(super) fn ended(&mut self) -> Option<(EndpointId, Found)> {
        // A probe that ended with its worker has found out nothing, and nobody needs its result any more.
        self.running.try_join_next().and_then(Result::ok)
    }

    /// Who pays, if anything may be spent.
    pub(super) fn payer(&mut self, shared: &Shared, state: &RoutingState) -> Option<Arc<Principal>> {
        let quota = &shared.config.quota;
        let payer = payer(state.snapshot.settings(), quota)?;
        let edges = shared.quotas.gate().live_edges();
        if quota.is_shared() || edges <= quota.edges.max(1) {
            return Some(Arc::new(payer));
        }
        if !std::mem::replace(&mut self.has_warned, true) {
            tracing::warn!(
                edges,
                "`routing.probe_spend_per_day` is not used: the edges of this region count by themselves, and together could spend more; give them a \
                 `quota.redis`, or say in `quota.edges` how many there are at most"
            );
        }
        None
    }

    /// Sends a request to an endpoint; false when that is not possible now.
    pub(super) fn ask(&mut self, workers: &Workers, state: &Arc<RoutingState>, endpoint: EndpointIndex, payer: &Arc<Principal>) -> bool {
        let Some((worker, runtime)) = workers.any().filter(|_| self.running.len() < MOST_AT_ONCE) else { return false };
        // An image is too expensive for a probe, audio needs a voice or a recording, and a tool has effects.
        let has_no_probe = matches!(
            state.model(state.endpoint(endpoint).model()).task,
            Task::Draw | Task::Speak | Task::Transcribe | Task::Tools | Task::Realtime
        );
        if has_no_probe || state.may_use_principals_account(endpoint) {
            return false;
        }
        let worker = Arc::clone(worker);
        let state = Arc::clone(state);
        let payer = Arc::clone(payer);
        let asking = async move {
            let target = Arc::clone(state.target(endpoint));
            let id = state.endpoint(endpoint).id();
            let found = match request(&worker, state, endpoint, payer).await {
                Ok(end) => end.map_or(Found::Nothing, Found::of),
                Err(error) => {
                    // The day's money is spent, or the edge has no room for more than its clients.
                    tracing::debug!(?error, endpoint = %target.name, "an endpoint that is down is not asked whether it works");
                    worker.shared.metrics.paid_probe(&target.provider.info.slug, HELD_BACK);
                    return (id, Found::Nothing);
                }
            };
            tracing::debug!(endpoint = %target.name, found = found.as_str(), "probed an endpoint that is down and has no traffic");
            worker.shared.metrics.paid_probe(&target.provider.info.slug, found.as_str());
            (id, found)
        };
        self.running.spawn_on(asking, runtime);
        true
    }
}

/// Who pays for the probes of an edge; `None` while nothing may be spent.
pub(crate) fn payer(settings: &Settings, quota: &QuotaConfig) -> Option<Principal> {
    let parts = if quota.is_shared() { 1 } else { quota.edges.max(1) };
    // Checked to be no more than a million dollars.
    let micro_dollars = (settings.probe_spend_per_day * 1e6).round() as u64 / u64::from(parts);
    (micro_dollars > 0)
        .then(|| Principal::of_gateway(tidegate_ledger::PROBES_KEY, Limit::new(Scope::Key, Dimension::Spend(Window::Day), micro_dollars)))
}

/// Asks an endpoint for one word. Returns how the attempt ended, if there was one.
async fn request(
    worker: &Arc<Worker>,
    state: Arc<RoutingState>,
    endpoint: EndpointIndex,
    payer: Arc<Principal>,
) -> Result<Option<AttemptEnd>, EdgeError> {
    let shared = &worker.shared;
    let received = Timestamp(shared.clock.micros());
    let admitted = InFlight::take(&shared.in_flight, shared.config.limits.requests_in_flight, &shared.memory)?;
    let model = state.endpoint(endpoint).model();
    let slug = &*state.model(model).slug;
    let task = state.model(model).task;
    let (api, body) = match task {
        Task::Converse => {
            let question = json!([{ "role": "user", "content": "Answer with the word OK." }]);
            (Api::Chat, json!({ "model": slug, "messages": question, "max_tokens": MAX_OUTPUT_TOKENS }))
        }
        Task::Embed => (Api::Embeddings, json!({ "model": slug, "input": "OK" })),
        Task::Rerank => (Api::Rerank, json!({ "model": slug, "query": "OK", "documents": ["OK"] })),
        Task::Moderate => (Api::Media(Media::Moderation), json!({ "model": slug, "input": "OK" })),
        Task::Draw | Task::Speak | Task::Transcribe | Task::Tools | Task::Realtime => return Ok(None),
    };
    let arrived = pipeline::arrive(shared, api);
    let body = bytes::Bytes::from(body.to_string());
    let bytes = body.len();
    let call = api.read(body, &ReadLimits::default())?;
    let needs = pipeline::needs_of(&call);
    let deadline = received + LONGEST;
    let account = payer.charged(&state.owners).map_err(EdgeError::Auth)?;
    let forecast = Forecast::uncached(needs.prompt_tokens);
    let demand = Demand {
        forecast: &forecast,
        is_unattended: true,
        state: &state,
        principal: &payer,
        account: &account,
        call: &call,
        models: &[model],
        prompt_tokens: needs.prompt_tokens,
        id: request_id(&arrived.id),
        timeout: LONGEST,
    };
    let held = shared.quotas.reserve(&demand).await?;
    let intent = Intent { needs, probed: Some(endpoint), max_attempts: 1, ..Intent::new(model, deadline, fastrand::u64(..)) };
    let plan = Plan::new(&state.snapshot, intent).map(Box::new).map_err(|why| EdgeError::NoRoute {
        why: Box::new(why),
        models: Vec::new(),
        metadata: None,
    })?;
    let context = RequestContext {
        model,
        requested: None,
        forecast,
        paid: None,
        unpriced_name: None,
        route_price: None,
        streamed: false,
        session_id: None,
        conversation: 0,
        user: None,
        preset: None,
        request_bytes: bytes,
        is_internal: true,
        is_recorded: false,
        retention: Retention::Anywhere,
        live: Live::default(),
        state,
        principal: payer,
        arrived,
        hints: Hints::default(),
    };
    let admission = Admission {
        conversation: None,
        session_named: false,
        is_of_class: false,
        review: None,
        prompt_tokens: needs.prompt_tokens,
        deadline,
        trace: RequestTrace::begin(&shared.telemetry, &Fields::default()),
        place: admitted,
        held,
        captured: None,
    };
    let generation = Generation::begin(Arc::clone(worker), context, Some(plan), Times::of(received, received), admission);
    let permit = Permit::WITHOUT_CLIENT_DATA;
    let policy = EffectivePolicy::default();
    let ask = Arc::new(AttemptInput { permit, call, policy, user: None, anthropic_beta: None, without_reasoning: AtomicBool::new(false) });
    let generation = match Box::pin(pipeline::attempts(generation, ask)).await {
        Ok(committed) => {
            let mut generation = committed.generation;
            // No stream was asked for; if one came, dropping it would settle it.
            if let UpstreamResponse::Complete(complete) = committed.response {
                let (completion, details, _room) = *complete;
                generation.end_attempt(AttemptEnd::Success, details);
                let bill = generation.bill(Ending::Completed, completion.facts());
                generation.settle(End { ending: Ending::Completed, status: 200, error_type: "" }, completion.facts(), &bill);
            }
            generation
        }
        Err((mut generation, error)) => {
            // Nobody reads the response; what counts is that the request is settled.
            let _ = pipeline::reject(&mut generation, &error);
            generation
        }
    };
    Ok(generation.attempts().last().map(|note| note.end))
}

/// Label in metrics for a probe that was not sent.
const HELD_BACK: &str = "held_back";
/// Most probes at once; others wait for their turn. When a provider with a thousand endpoints is down, a few of them show it.
const MOST_AT_ONCE: usize = 8;
/// Tokens. One is enough; but models that think first take a few hundred, and some reject a request that leaves them no room for it.
const MAX_OUTPUT_TOKENS: u32 = 256;
/// Longest wait for the response; an endpoint that takes longer for one word does not work.
const LONGEST: Duration = Duration::from_secs(20);

#[cfg(test)]
mod tests {
    use tidegate_quota::{RedisOptions, RedisTopology};

    use super::*;
    use crate::config::StoreConfig;

    #[test]
    fn edges_together_never_have_more_than_the_region() {
        let amount = |dollars, quota: &QuotaConfig| {
            let payer = payer(&Settings { probe_spend_per_day: dollars, ..Settings::default() }, quota)?;
            Some(payer.policy.own.limits[0].amount)
        };
        let alone = QuotaConfig::default();
        assert_eq!((amount(0.0, &alone), amount(0.5, &alone), amount(0.000_001, &alone)), (None, Some(500_000), Some(1)));
        let three = QuotaConfig { edges: 3, ..QuotaConfig::default() };
        assert_eq!((amount(0.5, &three), amount(0.000_002, &three)), (Some(166_666), None));
        let redis = RedisOptions::new(RedisTopology::Single("redis:6379".to_owned()));
        let together = QuotaConfig { store: StoreConfig::Redis(Box::new(redis)), edges: 3, ..QuotaConfig::default() };
        assert_eq!(amount(0.5, &together), Some(500_000), "counted together");
    }

    #[test]
    fn what_says_nothing_about_an_endpoint_is_no_failure() {
        let ends =
            [AttemptEnd::Success, AttemptEnd::Server(500), AttemptEnd::Rejected(400), AttemptEnd::RateLimited, AttemptEnd::OverLimit];
        assert_eq!(ends.map(Found::of), [Found::Works, Found::Fails, Found::Nothing, Found::Nothing, Found::Nothing]);
    }
}

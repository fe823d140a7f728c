//! The paid probe: a small inference request that is charged like a client's, but to no API key.
//!
//! What the owner of the mesh allows for a day (`routing.probe_spend_per_day`) is a limit like any other, reserved before a request is sent.
//! Edges that share a Redis count it together. Where each edge counts by itself, each has its part. Canaries are the same requests, with a key and a
//! budget of their own.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use serde_json::{Value, json};
use tidegate_health::edge::Canary;
use tidegate_health::record::{PROBE_TIMEOUT, ProbeSchedule};
use tidegate_http::Fields;
use tidegate_quota::{Dimension, Limit, Scope, Window};
use tidegate_routing::{CredentialIndex, EndpointIndex, Health, Intent, Plan, Probe, ProbeRoute, Settings, Timestamp};
use tidegate_wire::{Api, ClientApi, Media, ReadLimits, Task};
use tokio::task::JoinSet;

use crate::active_config::auth::Principal;
use crate::active_config::state::RoutingState;
use crate::config::QuotaConfig;
use crate::context::{RequestContext, RequestedNames};
use crate::error::EdgeError;
use crate::forecast::Forecast;
use crate::pipeline;
use crate::pipeline::admit::Permit;
use crate::pipeline::attempt_input::AttemptInput;
use crate::pipeline::effective_policy::EffectivePolicy;
use crate::pipeline::generation::{Admission, Generation};
use crate::pipeline::load_shedding::InFlight;
use crate::pipeline::model_name::no_route;
use crate::pipeline::trace::RequestTrace;
use crate::records::times::Times;
use crate::shared::Shared;
use crate::spend::quota::{Demand, request_id};
use crate::worker::{Worker, Workers};

/// Probes that are under way.
#[derive(Default)]
pub(super) struct Paid {
    running: JoinSet<()>,
    canaries: JoinSet<()>,
    schedule: ProbeSchedule,
}

impl Paid {
    /// Returns the endpoints that were due, also those that cannot be probed.
    pub(super) fn probe_doubts(&mut self, shared: &Shared, workers: &Workers, state: &Arc<RoutingState>) -> Vec<EndpointIndex> {
        while self.running.try_join_next().is_some() {}
        let mut doubts = shared.uptime().doubts();
        self.schedule.keep_due(&mut doubts, ProbeSchedule::MOST_AT_ONCE.saturating_sub(self.running.len()), shared.clock.unix_seconds());
        let mut due = Vec::new();
        for doubt in doubts {
            let Some(endpoint) = state.endpoint_in_mesh(doubt.endpoint) else { continue };
            due.push(endpoint);
            if let Some(payer) = payer(state.snapshot.settings(), &QuotaConfig { edges: edges(shared), ..shared.config.quota.clone() }) {
                spawn(&mut self.running, workers, state, Order { endpoint, route: doubt.route, canary: None, payer });
            }
        }
        due
    }

    /// Also gives routing the verdicts of the earlier ones.
    pub(super) fn send_canaries(&mut self, shared: &Shared, workers: &Workers, state: &Arc<RoutingState>) {
        while self.canaries.try_join_next().is_some() {}
        let now = Timestamp(shared.clock.micros());
        let edges = edges(shared).max(*shared.spend.region_edges.borrow());
        for Canary { endpoint, route, id } in shared.health.canaries.look(state.routing(), edges, now) {
            let payer = Principal::of_gateway(tidegate_ledger::CANARIES_KEY, None);
            if !spawn(&mut self.canaries, workers, state, Order { endpoint, route, canary: Some(id), payer }) {
                shared.health.canaries.finished(state.endpoint(endpoint).id(), id);
            }
        }
    }
}

/// A probe to send.
struct Order {
    endpoint: EndpointIndex,
    route: ProbeRoute,
    /// Its id, if it is a canary.
    canary: Option<u64>,
    payer: Principal,
}

/// It is sent whatever routing thinks of the endpoint. False if the endpoint cannot be probed.
fn spawn(tasks: &mut JoinSet<()>, workers: &Workers, state: &Arc<RoutingState>, order: Order) -> bool {
    let Order { endpoint, route, canary, payer } = order;
    let (Some((worker, runtime)), Some(credential)) = (workers.any(), credential_of(route, endpoint, state)) else { return false };
    let model = state.model(state.endpoint(endpoint).model());
    let Some(question) = question(model.task, &model.slug, route.api) else { return false };
    let worker = Arc::clone(worker);
    let state = Arc::clone(state);
    let asking = async move {
        let target = Arc::clone(state.target(endpoint));
        let endpoint_id = state.endpoint(endpoint).id();
        let probe = Probe { endpoint, credential, is_canary: canary.is_some() };
        let seed = canary.unwrap_or_else(|| fastrand::u64(..));
        if let Err(error) = request(&worker, state, (probe, seed), question, Arc::new(payer)).await {
            // The day's money is spent, or the edge has no room for more than its clients.
            tracing::debug!(error = error.plain_fault(false).label(), endpoint = %target.name, "a probe was not sent");
            worker.shared.metrics.paid_probe(&target.provider.info.slug, HELD_BACK);
        }
        // One that has not reached its provider must not count as silent.
        if let Some(id) = canary {
            worker.shared.health.canaries.finished(endpoint_id, id);
        }
    };
    tasks.spawn_on(asking, runtime);
    true
}

/// Those that share the region's budgets.
fn edges(shared: &Shared) -> u32 {
    shared.config.quota.edges.max(shared.spend.quotas.gate().live_edges())
}

/// The credential that has failed, or else any. Never one that the vendor bills to a client.
fn credential_of(route: ProbeRoute, endpoint: EndpointIndex, state: &RoutingState) -> Option<CredentialIndex> {
    let all = state.snapshot.provider(state.endpoint(endpoint).provider()).credentials();
    let usable = all.filter(|(index, credential)| credential.weight() > 0 && !state.is_own_key(*index));
    usable.min_by_key(|(_, credential)| credential.id() != route.credential).map(|(index, _)| index)
}

/// An image is too expensive for a probe, audio needs a voice or a recording, and a tool has effects.
fn question(task: Task, model: &str, api: u8) -> Option<(Api, Value)> {
    let messages = json!([{ "role": "user", "content": "Say OK." }]);
    let api = [Api::Responses, Api::Messages].into_iter().find(|one| pipeline::number_of(*one) == api).unwrap_or(Api::Chat);
    Some(match task {
        Task::Converse if api == Api::Responses => {
            (api, json!({ "model": model, "input": messages, "max_output_tokens": MAX_OUTPUT_TOKENS, "stream": true, "store": false }))
        }
        Task::Converse => (api, json!({ "model": model, "messages": messages, "max_tokens": MAX_OUTPUT_TOKENS, "stream": true })),
        Task::Embed => (Api::Embeddings, json!({ "model": model, "input": "OK" })),
        Task::Rerank => (Api::Rerank, json!({ "model": model, "query": "OK", "documents": ["OK"] })),
        Task::Moderate => (Api::Media(Media::Moderation), json!({ "model": model, "input": "OK" })),
        Task::Draw | Task::Speak | Task::Transcribe | Task::Tools | Task::Realtime => return None,
    })
}

/// Who pays for the probes of an edge; `None` while nothing may be spent.
pub(crate) fn payer(settings: &Settings, quota: &QuotaConfig) -> Option<Principal> {
    let parts = if quota.is_shared() { 1 } else { quota.edges.max(1) };
    // Checked to be no more than a million dollars.
    let micro_dollars = (settings.probe_spend_per_day * 1e6).round() as u64 / u64::from(parts);
    let limit = Limit::new(Scope::Key, Dimension::Spend(Window::Day), micro_dollars);
    (micro_dollars > 0).then(|| Principal::of_gateway(tidegate_ledger::PROBES_KEY, Some(limit)))
}

async fn request(
    worker: &Arc<Worker>,
    state: Arc<RoutingState>,
    (probe, seed): (Probe, u64),
    (api, body): (Api, Value),
    payer: Arc<Principal>,
) -> Result<(), EdgeError> {
    let shared = &worker.shared;
    let received = Timestamp(shared.clock.micros());
    let admitted = InFlight::take(&shared.load.in_flight, shared.config.limits.requests_in_flight, &shared.load.memory)?;
    let model = state.endpoint(probe.endpoint).model();
    let arrived = pipeline::arrive(shared, api);
    let body = bytes::Bytes::from(body.to_string());
    let bytes = body.len();
    let call = api.read(body, &ReadLimits::default())?;
    let needs = pipeline::needs_of(&call);
    let deadline = received + PROBE_TIMEOUT;
    let account = payer.charged(&state.owners).map_err(EdgeError::Auth)?;
    let forecast = Forecast::uncached(needs.prompt_tokens);
    let demand = Demand {
        forecast: &forecast,
        max_wait: std::time::Duration::ZERO,
        state: &state,
        principal: &payer,
        account: &account,
        call: &call,
        models: &[model],
        names: &RequestedNames::default(),
        prompt_tokens: needs.prompt_tokens,
        max_output: call.max_output(),
        id: request_id(&arrived.id),
        timeout: PROBE_TIMEOUT,
    };
    let held = shared.spend.quotas.reserve(&demand).await?;
    let intent = Intent { needs, probe: Some(probe), is_unobserved: true, max_attempts: 1, ..Intent::new(model, deadline, seed) };
    let plan = Plan::new(&state.snapshot, intent).map(Box::new).map_err(|why| no_route(&state, why, Vec::new(), None))?;
    let context = RequestContext {
        forecast,
        streamed: call.stream(),
        request_bytes: bytes,
        is_internal: true,
        ..RequestContext::plain(&state, &payer, arrived, model)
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
    let outcome = Box::pin(pipeline::attempts(generation, ask)).await;
    pipeline::discard(outcome).await;
    Ok(())
}

/// Label in metrics for a probe that was not sent.
const HELD_BACK: &str = "held_back";
const MAX_OUTPUT_TOKENS: u32 = Health::CANARY_OUTPUT_TOKENS;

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
}

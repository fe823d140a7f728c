//! The token counts of all client APIs: how long a prompt is, before it is sent.
//!
//! An estimate from the length of its texts, the same one by which requests are routed and limits are reserved: the tokenizers of most vendors
//! are not public, and asking the one that would serve costs a call. An inference server with `count_tokens` is asked instead, if the policy lets the
//! prompt go there. Either counts as one request for the key's limits.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::json;
use serde_json::value::{RawValue, to_raw_value};
use tidegate_routing::EndpointIndex;
use tidegate_wire::{Api, Texts};

use super::admit::{Admissible, Admitted, Permit, Subject, admit};
use super::phase::read::{self, Purpose};
use super::phase::{GUARDRAILS, ModelRequest, reserve};
use crate::active_config::auth::Account;
use crate::context::Arrived;
use crate::error::EdgeError;
use crate::net::reply::Reply;
use crate::net::request::{ConnectionInfo, Request};
use crate::pipeline::receive::Sender;
use crate::provider_client::ProviderClient;
use crate::provider_headers::Caller;
use crate::spend::quota::ReservationGuard;
use crate::worker::Worker;

pub(crate) async fn respond(
    worker: &Arc<Worker>,
    connection: &ConnectionInfo,
    arrived: Arrived,
    http: Request,
) -> Result<Reply, EdgeError> {
    let request = read::run(worker, Sender::Client(connection), arrived, http, Purpose::CountTokens).await?;
    let mut count = Count { request, server: None };
    let Admitted { permit, route, mut held, guard } =
        admit(&mut count).await.map_err(|error| count.request.rejected(error, &mut Arc::default()))?;
    held.settle_as_request();
    let Count { mut request, .. } = count;
    let counted = match route {
        Some(server) => ask(permit, &request, server).await,
        None => None,
    };
    let tokens = counted.unwrap_or(request.call.prompt_tokens_estimate().into());
    let body = match request.arrived.api {
        Api::Gemini => json!({ "totalTokens": tokens }),
        Api::Responses => json!({ "object": "response.input_tokens", "input_tokens": tokens }),
        _ => json!({ "input_tokens": tokens }),
    };
    let reply = Reply::json(body.to_string());
    Ok(match guard.and_then(|guard| guard.summary()) {
        Some(summary) => {
            request.filter().header(GUARDRAILS, &summary);
            request.filter().add_headers(reply)
        }
        None => reply,
    })
}

struct Count<'a> {
    request: ModelRequest<'a>,
    /// The inference server that gets the prompt. Without one, nothing leaves the edge.
    server: Option<EndpointIndex>,
}

impl Admissible for Count<'_> {
    type Route = Option<EndpointIndex>;
    type Error = EdgeError;

    /// Any model gets an estimate, known and allowed or not.
    fn apply_policy(&mut self) -> Result<(), EdgeError> {
        let ModelRequest { state, call, policy, models, .. } = &mut self.request;
        let Some(model) = call.model().and_then(|name| state.named(name)) else { return Ok(()) };
        models.push(model);
        policy.names.set(model, call.model().and_then(|name| state.given_name(name)));
        // With one endpoint, a plan says that the policy admits this very server.
        let &[endpoint] = state.snapshot.endpoints_of(model) else { return Ok(()) };
        let counts = state.target(endpoint).provider.server.as_ref().is_some_and(|server| server.config.count_tokens);
        let is_asked = counts && call.api() == Api::Messages && policy.can_reach(state, model);
        self.server = is_asked.then_some(endpoint);
        Ok(())
    }

    fn subject(&self) -> Subject<'_> {
        self.request.subject()
    }

    fn charge_to(&mut self, account: Arc<Account>) {
        self.request.charge_to(account);
    }

    async fn texts(&mut self) -> Result<Texts, EdgeError> {
        if self.server.is_some() { self.request.texts().await } else { Ok(Texts::default()) }
    }

    async fn replace_texts(&mut self, edited: Texts) -> Result<(), EdgeError> {
        self.request.replace_texts(edited).await
    }

    async fn reserve(&mut self) -> Result<ReservationGuard, EdgeError> {
        reserve::without_usage(&self.request).await
    }

    fn route(&mut self) -> Result<Self::Route, EdgeError> {
        Ok(self.server)
    }
}

/// The server's count, if it responds.
async fn ask(_: Permit, asked: &ModelRequest<'_>, server: EndpointIndex) -> Option<u64> {
    let ModelRequest { worker, state, principal, arrived, hints, call, .. } = asked;
    let target = state.target(server);
    let upstream_model = to_raw_value(&*target.upstream_model).ok()?;
    let mut request: BTreeMap<String, &RawValue> = tidegate_json::from_slice(call.as_sent()).ok()?;
    request.insert("model".to_owned(), &upstream_model);
    let request = serde_json::to_vec(&request).ok()?;
    let origin = &target.provider.origin;
    let now = worker.shared.clock.unix_seconds();
    let mut http_client = ProviderClient::of(&worker.pool, &target.provider, &state.config.providers, now)?;
    http_client.caller = Some(Caller { state, principal, hints, request_id: &arrived.id });
    let response = http_client.body(origin, &format!("{}/messages/count_tokens", origin.base_path), Some(request.into())).await;
    let response = response.inspect_err(|problem| tracing::debug!(problem, "tokens are estimated")).ok()?;
    tidegate_json::from_slice::<BTreeMap<String, &RawValue>>(&response).ok()?.get("input_tokens")?.get().parse().ok()
}

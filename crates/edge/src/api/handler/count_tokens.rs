//! `POST /messages/count_tokens` and `POST /models/{model}:countTokens`: how long a prompt is, before it is sent.
//!
//! An estimate from the length of its texts, the same one by which requests are routed and limits are reserved: the tokenizers of most vendors
//! are not public, and asking the one that would serve costs a call. An inference server with `count_tokens` is asked instead.
//! Either counts as one request for the key's limits.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde_json::json;
use serde_json::value::{RawValue, to_raw_value};
use tidegate_quota::ForModel;
use tidegate_routing::{Intent, Plan, Timestamp};
use tidegate_wire::Api;

use super::value_answer;
use crate::active_config::auth::Restrictions;
use crate::active_config::inquiry::Inquiry;
use crate::active_config::state::RoutingState;
use crate::error::EdgeError;
use crate::net::coding::Coding;
use crate::net::offload::offload_if_large;
use crate::net::reply::Reply;
use crate::net::request::ConnectionInfo;
use crate::net::request::Request;
use crate::pipeline::admission::read_body;
use crate::pipeline::arrive;
use crate::pipeline::authentication::authenticate_for_models;
use crate::worker::Worker;

pub(super) async fn answer(worker: &Arc<Worker>, connection: &ConnectionInfo, api: Api, request: Request) -> Result<Reply, EdgeError> {
    let Request { head, body } = request;
    let shared = &worker.shared;
    let caller = authenticate_for_models(shared, connection, &head.fields, Timestamp(shared.clock.micros()))?;
    let limits = &shared.config.limits;
    let body = read_body(body, limits, &worker.spares).await?;
    let body = match head.fields.get("content-encoding").and_then(Coding::of) {
        Some(coding) => Box::pin(coding.decode(body, limits.body_bytes)).await?,
        None => body,
    };
    let (sent, read_limits) = (body.clone(), limits.read_limits());
    let call = offload_if_large(sent.len(), move || api.read_prompt(sent, &read_limits)).await?;
    let (state, tokens) = (shared.state.load_full(), call.prompt_tokens_estimate());
    let account = caller.charged(&state.owners).map_err(EdgeError::Auth)?;
    let model = call
        .model()
        .and_then(|name| state.named(name))
        .map_or(ForModel { slug: "", is_free: false }, |model| state.model(model).as_limited());
    shared.quotas.count_request(&caller, &account, model, &arrive(shared, api).id).await?;
    let counted = if api == Api::Messages { by_server(worker, &state, &account.restrictions, call.model(), &body).await } else { None };
    let tokens = counted.unwrap_or(tokens.into());
    Ok(value_answer(&match api {
        Api::Gemini => json!({ "totalTokens": tokens }),
        Api::Chat | Api::Responses | Api::Messages | Api::Completions | Api::Embeddings | Api::Rerank | Api::Mcp | Api::Media(_) => {
            json!({ "input_tokens": tokens })
        }
    }))
}

/// The count of the model's inference server, if the key may send its prompts there and the server responds.
async fn by_server(worker: &Worker, state: &RoutingState, restrictions: &Restrictions, model: Option<&str>, body: &Bytes) -> Option<u64> {
    let model = state.named(model?).filter(|model| restrictions.allows(&state.snapshot, *model))?;
    // With one endpoint, a plan says that the key's policies admit this very server.
    let &[endpoint] = state.snapshot.endpoints_of(model) else { return None };
    let target = state.target(endpoint);
    target.provider.server.as_ref().filter(|server| server.config.count_tokens)?;
    Plan::new(&state.snapshot, Intent { preferences: Arc::clone(&restrictions.preferences), ..Intent::new(model, Timestamp(u64::MAX), 0) })
        .ok()?;
    let upstream_model = to_raw_value(&*target.upstream_model).ok()?;
    let mut request: BTreeMap<String, &RawValue> = tidegate_json::from_slice(body).ok()?;
    request.insert("model".to_owned(), &upstream_model);
    let request = serde_json::to_vec(&request).ok()?;
    let (origin, now) = (&target.provider.origin, worker.shared.clock.unix_seconds());
    let inquiry = Inquiry::of(&worker.pool, &target.provider, &state.config.providers, now)?;
    let response = inquiry.body(origin, &format!("{}/messages/count_tokens", origin.base_path), Some(request.into())).await;
    let response = response.inspect_err(|problem| tracing::debug!(problem, "tokens are estimated")).ok()?;
    tidegate_json::from_slice::<BTreeMap<String, &RawValue>>(&response).ok()?.get("input_tokens")?.get().parse().ok()
}

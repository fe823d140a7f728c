//! Writes the request of an attempt: its body in the endpoint's dialect, its URI and its headers.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use http::header::{ACCEPT, CONTENT_TYPE, USER_AGENT};
use http::{HeaderName, HeaderValue, Method, Uri};
use secrecy::{ExposeSecret, SecretString};
use smallvec::SmallVec;
use tidegate_routing::{AttemptPlan, Endpoint, ParameterSet};
use tidegate_wire::{
    Api, Call, CloudApi, Dialect, ErrorType, ModelName, Quirks, ReasoningPlace, RequestError, ResponseForm, Task, UpstreamRequest,
    adapt_to_cloud, encode, keep_readable_reasoning, to_text_completion,
};

use super::failure::not_encodable;
use super::{Prepared, media};
use crate::active_config::state::{RoutingState, Target, VendorName};
use crate::net::offload::{LARGE_DOCUMENT, offload};
use crate::net::upstream::{Outgoing, SegmentBody};
use crate::pipeline::attempt_input::AttemptInput;
use crate::pipeline::generation::Generation;
use crate::provider_headers::{self, Caller};
use crate::shared::Shared;
use crate::traffic::failure::AttemptFailure;

/// How a request differs from the first one of its attempt.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Adaptation {
    /// The output limit that the provider said it has room for.
    pub(super) max_output: Option<u32>,
    /// The API's version is put between the base URL and the path.
    pub(super) adds_version: bool,
}

/// Encodes the attempt that `generation` has just taken up, and notes that it is on its way.
pub(crate) async fn prepare(
    generation: &mut Generation,
    ask: &Arc<AttemptInput>,
    attempt: AttemptPlan,
    adaptation: Adaptation,
) -> Result<Prepared, Box<AttemptFailure>> {
    let bytes = ask.call.as_sent().len();
    let shared = &generation.worker.shared;
    let encoded = if bytes < LARGE_DOCUMENT {
        encode_attempt(shared, &generation.context.state, ask, &attempt, adaptation)
    } else {
        let shared = Arc::clone(shared);
        let state = Arc::clone(&generation.context.state);
        let ask = Arc::clone(ask);
        Box::pin(offload(bytes, move |_| encode_attempt(&shared, &state, &ask, &attempt, adaptation))).await
    };
    let (mut encoded, form) = encoded.map_err(not_encodable)?;
    let state = &*generation.context.state;
    let target = state.target(attempt.endpoint);
    let dialect = form.dialect;
    add_version(&mut encoded.path, target, dialect, adaptation);
    let changes = encoded.changes();
    let outgoing = Outgoing {
        method: Method::POST,
        uri: uri_of(target, &encoded.path, state.credential_query(attempt.credential)).map_err(not_encodable)?,
        body: SegmentBody::new(encoded.body),
        headers: headers_of(generation, ask, target, dialect, encoded.headers, state.credential_header(attempt.credential)),
    };
    let stamp = generation.stamp(target);
    if ask.call.debug_echo() && ask.call.stream() {
        generation.echo(outgoing.body.contiguous());
    }
    generation.sent(changes);
    Ok(Prepared { form, stamp, context: Arc::clone(&generation.context), outgoing, attempt, conversation: generation.conversation() })
}

/// Encodes `ask` as a further request of the attempt that has sent `earlier`, with the same headers.
pub(super) fn prepare_like(
    earlier: &Prepared,
    shared: &Shared,
    ask: &AttemptInput,
    adaptation: Adaptation,
) -> Result<Prepared, Box<AttemptFailure>> {
    let Prepared { context, attempt, .. } = earlier;
    let (mut encoded, form) = encode_attempt(shared, &context.state, ask, attempt, adaptation).map_err(not_encodable)?;
    add_version(&mut encoded.path, earlier.target(), form.dialect, adaptation);
    let outgoing = Outgoing {
        method: Method::POST,
        uri: uri_of(earlier.target(), &encoded.path, context.state.credential_query(attempt.credential)).map_err(not_encodable)?,
        body: SegmentBody::new(encoded.body),
        headers: earlier.outgoing.headers.clone(),
    };
    let stamp = earlier.stamp.clone();
    Ok(Prepared { form, stamp, context: Arc::clone(context), outgoing, attempt: *attempt, conversation: earlier.conversation })
}

fn add_version(path: &mut String, target: &Target, dialect: Dialect, adaptation: Adaptation) {
    if (adaptation.adds_version || target.provider.needs_version.load(Ordering::Relaxed)) && !path.starts_with("//") {
        path.insert_str(0, version(dialect));
    }
}

/// The request in the dialect of the attempt's endpoint, and the form of its response.
pub(super) fn encode_attempt(
    shared: &Shared,
    state: &RoutingState,
    ask: &AttemptInput,
    attempt: &AttemptPlan,
    adaptation: Adaptation,
) -> Result<(UpstreamRequest, ResponseForm), RequestError> {
    let target = state.target(attempt.endpoint);
    let corrected = match ask.policy.vendor_name(target).and_then(|name| name.new_slug().zip(name.at(target))) {
        Some((slug, upstream)) => Some(target.provider.info.quirks_of(ModelName { slug: &slug, upstream: &upstream })),
        None => shared.health.learned_quirks.corrected(target, || shared.clock.unix_seconds()),
    };
    let quirks = corrected.as_ref().unwrap_or_else(|| target.current_quirks());
    let endpoint = state.endpoint(attempt.endpoint);
    let for_fallback = ask.policy.for_fallback(endpoint.model(), &ask.call, state);
    let call = for_fallback.as_ref().unwrap_or(&ask.call);
    let dialect = target.dialect_with(quirks, call);
    let mut encoded = encode_for(ask, call, target, quirks, dialect, endpoint, adaptation)?;
    let account =
        (dialect == Dialect::OpenaiResponses && call.api().task() == Task::Converse).then(|| attempt.credential_id(&state.snapshot) as u32);
    let account_mark =
        account.filter(|account| keep_readable_reasoning(&mut encoded, *account) || ask.without_reasoning.load(Ordering::Relaxed));
    let form = ResponseForm {
        dialect,
        fits: encoded.response_fits,
        cloud_api: quirks.cloud_api,
        total_has_more_input: quirks.total_has_more_input,
        has_think_tags: quirks.reasoning_in == ReasoningPlace::Tags,
        has_int8_vectors: matches!(call, Call::Embeddings(_)) && target.provider.info.vendor() == "perplexity",
        account_mark,
        applies_stop: encoded.applies_stop(),
    };
    Ok((encoded, form))
}

fn encode_for(
    ask: &AttemptInput,
    call: &Call,
    target: &Target,
    quirks: &Quirks,
    dialect: Dialect,
    endpoint: &Endpoint,
    adaptation: Adaptation,
) -> Result<UpstreamRequest, RequestError> {
    let is_guessed = ask.policy.vendor_name(target).is_some_and(VendorName::is_new_model);
    let adaptation = Adaptation { max_output: adaptation.max_output.into_iter().chain(ask.policy.paid_output).min(), ..adaptation };
    let parameters = if is_guessed { ParameterSet::all() } else { endpoint.parameters };
    let extra_body = target.extra_body.as_deref();
    let without_reasoning = ask.without_reasoning.load(Ordering::Relaxed);
    let supports = |name: &str| match ParameterSet::from_name(name) {
        // A catalog lists a parameter or does not; the quirks also know which ones are accepted only while the model does not reason.
        Some(parameter) => parameters.contains(parameter) || quirks.accepts_without_reasoning.iter().any(|known| known == name),
        None => !(without_reasoning && name == "reasoning_details"),
    };
    let completes = target.provider.server.as_ref().is_some_and(|server| server.config.completions && call.api() == Api::Completions);
    let media = match call {
        Call::Media(call) => Some((call, media::options(target))),
        _ => None,
    };
    let vendor_name = ask.policy.vendor_name(target).and_then(|name| name.at(target));
    let target = tidegate_wire::Target {
        dialect,
        model: vendor_name.as_deref().unwrap_or(&target.upstream_model),
        provider: &target.provider.info,
        quirks,
        supports: &supports,
        context_length: Some(endpoint.context_length),
        max_output: if is_guessed && call.max_output().is_some() {
            adaptation.max_output
        } else {
            output_limit(call, endpoint, dialect, adaptation)
        },
        user: ask.user.as_deref(),
        stream: call.stream(),
    };
    let mut request = match media {
        Some((call, options)) => call.encode(&target, options),
        None => encode(call, &target),
    };
    if quirks.cloud_api != CloudApi::None
        && media.is_none()
        && let Ok(request) = &mut request
    {
        adapt_to_cloud(request, call, &target, ask.anthropic_beta.as_ref());
    }
    if let Some(guardrail) = &ask.policy.bedrock_guardrail
        && let Ok(request) = &mut request
    {
        guardrail.add_to(request, &target)?;
    }
    if completes && let Ok(request) = &mut request {
        to_text_completion(request)?;
    }
    if quirks.aggregator
        && !quirks.rejects.iter().any(|field| field == "provider")
        && let Ok(request) = &mut request
    {
        let mut policy = extra_body.and_then(|extra| extra.get("provider")?.as_object().cloned()).unwrap_or_default();
        policy.extend(ask.policy.preferences().filters());
        request.add_provider_object(call.provider(), policy)?;
    }
    if let (Some(extra), Ok(request)) = (extra_body, &mut request) {
        // An aggregator's `provider` has the operator's fields already, under the key's policy.
        request.overwrite(extra.iter().filter(|(name, _)| !(quirks.aggregator && *name == "provider")));
    }
    request
}

/// The most tokens that a response of `endpoint` to `call` may have.
pub(super) fn output_limit(call: &Call, endpoint: &Endpoint, dialect: Dialect, adaptation: Adaptation) -> Option<u32> {
    // Servers of chat completions reject a prompt and a limit that do not fit the context together. The estimate may be twice too high, so some
    // room is always left, and the provider's error corrects it.
    let context = endpoint.context_length;
    let room = (dialect == Dialect::OpenaiChat).then(|| context.saturating_sub(call.prompt_tokens_estimate()).max(context.div_ceil(8)));
    [endpoint.max_output, room, adaptation.max_output].into_iter().flatten().min()
}

/// Headers by allow-list: of the client's head, only what is named here or by the provider goes upstream.
fn headers_of(
    generation: &Generation,
    ask: &AttemptInput,
    target: &Target,
    dialect: Dialect,
    encoded: SmallVec<(HeaderName, HeaderValue), 4>,
    credential: Option<(HeaderName, HeaderValue)>,
) -> Vec<(HeaderName, HeaderValue)> {
    let cloud_api = target.quirks.cloud_api;
    let accept = match ask.call.stream() {
        true if matches!(ask.call, Call::Media(_)) => "*/*",
        true if cloud_api == CloudApi::BedrockInvoke || dialect == Dialect::BedrockConverse => "application/vnd.amazon.eventstream",
        true => "text/event-stream",
        false => "application/json",
    };
    let mut headers = Vec::with_capacity(USUAL_HEADERS);
    if encoded.iter().all(|(name, _)| name != CONTENT_TYPE) {
        headers.push((CONTENT_TYPE, HeaderValue::from_static("application/json")));
    }
    if encoded.iter().all(|(name, _)| name != ACCEPT) {
        headers.push((ACCEPT, HeaderValue::from_static(accept)));
    }
    headers.push((USER_AGENT, HeaderValue::from_static(concat!("tidegate/", env!("CARGO_PKG_VERSION")))));
    headers.extend(target.provider.headers.iter().cloned());
    headers.extend(encoded);
    headers.extend(credential);
    if let Some(beta) = &ask.anthropic_beta
        && dialect == Dialect::AnthropicMessages
        && cloud_api == CloudApi::None
    {
        headers.push((HeaderName::from_static("anthropic-beta"), beta.clone()));
    }
    if target.provider.propagate_trace
        && let Some(traceparent) = generation.traceparent()
    {
        headers.push((HeaderName::from_static("traceparent"), traceparent));
    }
    if !target.provider.variable_headers.is_empty() {
        provider_headers::add(&target.provider, Some(Caller::of(&generation.context)), &mut headers);
    }
    headers
}

/// The version in the paths of `dialect`. Anthropic's paths have it already.
fn version(dialect: Dialect) -> &'static str {
    match dialect {
        Dialect::OpenaiChat | Dialect::OpenaiResponses => "/v1",
        Dialect::Gemini => "/v1beta",
        Dialect::AnthropicMessages | Dialect::BedrockConverse => "",
    }
}

fn uri_of(target: &Target, path: &str, credential: Option<&SecretString>) -> Result<Uri, RequestError> {
    // A URI with a credential is not cached: credentials are kept only where they are configured.
    if credential.is_some() {
        return make_uri(target, path, credential);
    }
    match target.usual_uri.get() {
        Some((usual, uri)) if usual == path => Ok(uri.clone()),
        Some(_) => make_uri(target, path, None),
        None => {
            let uri = make_uri(target, path, None)?;
            // Another thread may have set it first.
            let _ = target.usual_uri.set((path.to_owned(), uri.clone()));
            Ok(uri)
        }
    }
}

fn make_uri(target: &Target, path: &str, credential: Option<&SecretString>) -> Result<Uri, RequestError> {
    // A path that starts with two slashes begins at the root of the host.
    let (base, path) = match path.strip_prefix("//") {
        Some(_) => ("", &path[1..]),
        None => (target.provider.origin.base_path.as_str(), path),
    };
    let mut text = String::with_capacity(base.len() + path.len());
    text.push_str(base);
    text.push_str(path);
    if let Some(credential) = credential {
        text.push(if path.contains('?') { '&' } else { '?' });
        text.push_str(credential.expose_secret());
    }
    Uri::try_from(text).map_err(|_| RequestError::of(ErrorType::InvalidRequest, "the model's name cannot be put into the provider's path"))
}

/// Headers of one request, with room for a few configured ones.
const USUAL_HEADERS: usize = 8;

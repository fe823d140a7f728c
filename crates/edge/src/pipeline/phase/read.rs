//! Phase `read`: admits the request, reads, decompresses and parses its body, and merges in the preset and the stored responses that it names.

use std::sync::Arc;

use smallvec::SmallVec;
use tidegate_routing::Timestamp;
use tidegate_wire::{Api, Call, Media, MediaCall};

use super::ModelRequest;
use super::authenticate::Authenticated;
use super::filter::ResponseFilter;
use crate::active_config::state::RoutingState;
use crate::context::Arrived;
use crate::error::EdgeError;
use crate::hints::Hints;
use crate::net::offload::{LARGE_DOCUMENT, offload, offload_if_large};
use crate::net::request::{Request, RequestBody};
use crate::pipeline::admission::{Admitted, read_body, read_files};
use crate::pipeline::effective_policy::EffectivePolicy;
use crate::pipeline::model_name::ModelName;
use crate::pipeline::stored::Conversations;
use crate::worker::Worker;

/// Rejects a request when the edge is overloaded, or when its body is too large, too slow or invalid.
pub(crate) async fn run(
    worker: &Arc<Worker>,
    Authenticated { caller, received }: Authenticated,
    arrived: Arrived,
    Request { head, body }: Request,
) -> Result<ModelRequest<'_>, EdgeError> {
    let shared = &worker.shared;
    let limits = &shared.config.limits;
    let state = shared.state.load_full();
    let rejected = |error: EdgeError| {
        shared.rejections.keep(&arrived, Some(&caller), None, &error);
        error
    };
    let account = caller.charged(&state.owners).map_err(|failure| rejected(EdgeError::Auth(failure)))?;
    let place = Admitted::admit(&shared.in_flight, limits.requests_in_flight, &shared.memory).map_err(rejected)?;
    let came_whole = matches!(body, RequestBody::Whole(_));
    let mut hints = Hints::read(&head.fields);
    let bytes = match arrived.api {
        Api::Media(kind) if kind.has_uploads() => {
            // Gemini gets images as base64, which is a copy.
            let needed: fn(usize) -> usize =
                if kind == Media::ImageEdit { |bytes| bytes.saturating_add(bytes / 3 * 4) } else { |bytes| bytes };
            Box::pin(read_files(body, hints.coding.take(), needed, worker)).await.map_err(rejected)?
        }
        _ => read_body(body, limits, &worker.spares).await.map_err(|error| rejected(error.into()))?,
    };
    let complete = if came_whole { received } else { Timestamp(shared.clock.micros()) };
    let request_bytes = bytes.len();
    let bytes = match hints.coding {
        Some(coding) => Box::pin(coding.decode(bytes, limits.body_bytes)).await.map_err(|error| rejected(error.into()))?,
        None => bytes,
    };
    let (bytes, filter) = if arrived.api == Api::Responses && account.rules.as_ref().is_some_and(|rules| rules.store_responses) {
        let (bytes, pending) = Box::pin(Conversations::of(shared, &caller, &account).expand(bytes)).await.map_err(rejected)?;
        (bytes, pending.map(|pending| Box::new(ResponseFilter::new(worker, &arrived).storing(pending))))
    } else {
        (bytes, None)
    };
    let call = match arrived.api {
        Api::Media(kind) => {
            let (content_type, limits) = (head.fields.text("content-type").unwrap_or_default().to_owned(), limits.read_limits());
            let size = bytes.len();
            let read = move || MediaCall::read(kind, &content_type, bytes, &limits).map(|call| Call::Media(Box::new(call)));
            Box::pin(offload_if_large(size, read)).await
        }
        api if bytes.len() >= LARGE_DOCUMENT => {
            let (path, limits) = (arrived.path.clone(), limits.read_limits());
            Box::pin(offload(bytes.len(), move |_| api.read_at(&path, bytes, &limits))).await
        }
        api => api.read_at(&arrived.path, bytes, &limits.read_limits()),
    };
    let call = call.map_err(|error| rejected(error.into()))?;
    let requested = hints.metadata_field.and_then(|_| requested(&call));
    let (call, preset) = with_preset(call, &state).map_err(rejected)?;
    let mut policy = EffectivePolicy::of(&account);
    call.provider().map(|provider| policy.narrow_by_json(provider)).transpose().map_err(rejected)?;
    Ok(ModelRequest {
        timeout: hints.timeout(state.config.defaults.deadline),
        worker,
        state,
        caller,
        account,
        filter,
        is_of_class: false,
        arrived,
        head,
        hints,
        call,
        policy,
        requested,
        preset,
        request_bytes,
        received,
        complete,
        place,
        models: SmallVec::new(),
        variant_sort: None,
        unknown: None,
        held: None,
        limit_headers: None,
        conversation: None,
        session_named: false,
    })
}

/// The model as the caller names it, before aliases, variants and presets are looked up; `None` when it is left to the configuration.
fn requested(call: &Call) -> Option<Box<str>> {
    let named = call.model().or_else(|| call.models().first().map(String::as_str));
    let preset = || call.preset().map(|preset| format!("@preset/{}", preset.trim_start_matches("@preset/")).into());
    named.map(Into::into).or_else(preset)
}

/// The call with its preset merged in, if it names one in any of the three ways.
fn with_preset(call: Call, state: &RoutingState) -> Result<(Call, Option<Arc<str>>), EdgeError> {
    let named = match call.preset() {
        Some(preset) => Some(preset.to_owned()),
        None => call.model().and_then(|model| ModelName::parse(model).preset).map(str::to_owned),
    };
    let Some(slug) = named else { return Ok((call, None)) };
    let slug = slug.strip_prefix("@preset/").unwrap_or(&slug);
    let Some(preset) = state.preset(slug) else { return Err(EdgeError::UnknownPreset { preset: slug.to_owned() }) };
    let id: Arc<str> = slug.into();
    Ok((call.with_preset(&preset.fields)?, Some(id)))
}

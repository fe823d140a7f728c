//! Selects the code of a provider dialect: the encoder of requests and the reader of non-streamed responses.

use bytes::Bytes;
use http::HeaderValue;

use super::api::field_name;
use super::{Call, SafetyField, required_tool};
use crate::{
    model::{
        api::Api,
        call::{ChatCall, Untranslatable},
        change::{Change, STOP_BY_GATEWAY},
        cloud::{CloudApi, vertex_path},
        completion::Completion,
        custom::GRAMMAR_IN_WORDS,
        dialect::Dialect,
        error::RequestError,
        facts::Stamp,
        failure::Failure,
        field::Field,
        response_options::ResponseOptions,
        stop::LONGEST_SEQUENCE,
        target::{ResponseForm, Target, UpstreamRequest},
    },
    protocols::{
        anthropic, bedrock, gemini,
        media::{self, MediaOptions},
        openai_chat, openai_responses,
        retrieval::{embeddings, rerank},
    },
    translate::call::NativeCall,
};

/// Writes the request that `target` understands. To send a form, use [`crate::MediaCall::encode`] with a secret boundary.
pub fn encode(call: &Call, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
    match call {
        Call::Chat(chat) => encode_chat(chat, None, target),
        Call::Native(native) if let Some(converse) = call.converse() => {
            if target.dialect == Dialect::BedrockConverse && call.is_relayed_to(target.quirks, target.provider) {
                return converse.encode(call, target);
            }
            let mut request = converse.needs_converse().map_or_else(|| encode_native(native, target), |needed| Err(needed.clone()))?;
            request.dropped.extend(converse.notes.lost.fields.iter().copied());
            Ok(request)
        }
        Call::Native(native) => {
            let mut request = encode_native(native, target)?;
            if call.api() == Api::Responses && native.sent_field("store") == Some("true") {
                request.changed.push(Change { field: "store", instead: "the response is not stored: that needs `rules.store_responses`" });
            }
            Ok(request)
        }
        Call::Embeddings(call) => embeddings::encode(call, target),
        Call::Rerank(call) => rerank::encode(call, target),
        Call::Media(call) => call.encode(target, MediaOptions::default()),
    }
}

fn encode_native(native: &NativeCall, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
    native.forward(target).unwrap_or_else(|| {
        let translation = native.translation()?;
        encode_chat(&translation.chat, Some(&translation.lost), target)
    })
}

/// Adapts what [`encode`] wrote to the cloud's API of `target`. `beta_flags` is the client's `anthropic-beta`, which must not be sent in addition.
pub fn adapt_to_cloud(request: &mut UpstreamRequest, call: &Call, target: &Target<'_>, beta_flags: Option<&HeaderValue>) {
    match target.quirks.cloud_api {
        _ if matches!(call, Call::Embeddings(_) | Call::Rerank(_) | Call::Media(_)) || target.dialect == Dialect::BedrockConverse => {}
        CloudApi::BedrockInvoke | CloudApi::MantleMessages | CloudApi::VertexClaude => {
            anthropic::provider::cloud::adapt(request, target, beta_flags);
        }
        CloudApi::VertexOpenModels => request.path = vertex_path(&target.provider.base_url, "endpoints/openapi/chat/completions"),
        CloudApi::None
        | CloudApi::BedrockConverse
        | CloudApi::BedrockTitanEmbeddings
        | CloudApi::BedrockCohereEmbeddings
        | CloudApi::VertexEmbeddings => {}
    }
}

/// Writes a chat request for any dialect. If it is a translation, `lost` is what the original has in addition.
fn encode_chat(call: &ChatCall, lost: Option<&Untranslatable>, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
    if let Some(needed) = lost.and_then(|lost| lost.needed.as_deref()) {
        return Err(needed.clone());
    }
    if target.dialect != Dialect::OpenaiChat && call.has_legacy_functions() {
        return Err(RequestError::invalid(
            Field::Functions.name(),
            "this model cannot be given the deprecated `functions`: send them as `tools`",
        ));
    }
    if SafetyField::of(call).any(|field| field == SafetyField::Safeguards) {
        return Err(SafetyField::Safeguards.rejection());
    }
    let with_images = if target.quirks.aggregator && target.dialect == Dialect::OpenaiChat { None } else { call.with_images_shown()? };
    let call = with_images.as_ref().unwrap_or(call);
    let takes_custom = target.quirks.custom_tools && call.api() == Api::Chat;
    let with_functions = if takes_custom { None } else { call.with_functions()? };
    let edited = with_functions.as_ref().map(|(call, _)| call);
    let with_short_names = edited.unwrap_or(call).with_short_tool_names(target.dialect)?;
    let mut request = match with_short_names.as_ref().or(edited) {
        None => translate(call, target),
        Some(call) => translate(call, target).map(|request| UpstreamRequest { response_fits: false, ..request }),
    }
    .map_err(|error| in_words_of(call.api(), error))?;
    if let Some(lost) = lost {
        required_tool::check(call, lost, &mut request).map_err(|error| in_words_of(call.api(), error))?;
    }
    if with_images.is_some() {
        request
            .changed
            .push(Change { field: Field::Messages.name(), instead: "the assistant's images are sent in a following user message" });
    }
    if let Some((_, true)) = with_functions {
        request.changed.push(Change { field: Field::Tools.name(), instead: GRAMMAR_IN_WORDS });
    }
    if request.dropped.contains(&Field::Stop.name()) && can_apply_stop(call) {
        request.changed.push(Change { field: Field::Stop.name(), instead: STOP_BY_GATEWAY });
        request.response_fits = false;
    }
    request.dropped.iter_mut().for_each(|field| *field = field_name(call.api(), field));
    request.changed.iter_mut().for_each(|change| change.field = field_name(call.api(), change.field));
    request.dropped.extend(lost.into_iter().flat_map(|lost| lost.fields.iter().copied()));
    request.changed.extend(lost.into_iter().flat_map(|lost| lost.changed.iter().copied()));
    Ok(request)
}

/// A response that is cut is written anew, which audio and the deprecated `functions` do not survive.
fn can_apply_stop(call: &ChatCall) -> bool {
    let sequences = call.stop_sequences();
    let are_short = sequences.iter().all(|sequence| sequence.len() <= LONGEST_SEQUENCE);
    !sequences.is_empty() && are_short && !call.has_legacy_functions() && call.field("audio").is_none()
}

/// Names the field in an error as the client knows it. Messages have other indices in the client's API, so only their list is named.
fn in_words_of(api: Api, mut error: RequestError) -> RequestError {
    if api != Api::Chat
        && let Some(param) = &mut error.param
    {
        let top = Field::names().find(|name| param.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '['])));
        if let Some(top) = top {
            *param = field_name(api, top).to_owned();
        }
    }
    error
}

fn translate(call: &ChatCall, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
    match target.dialect {
        Dialect::OpenaiChat => openai_chat::provider::encode(call, target),
        Dialect::OpenaiResponses => openai_responses::provider::encode(call, target),
        Dialect::AnthropicMessages => anthropic::provider::encode(call, target),
        Dialect::Gemini => gemini::provider::encode(call, target),
        Dialect::BedrockConverse => bedrock::encode(call, target),
    }
}

/// Reads a whole response. `call` is the request that it responds to, if it is still available.
pub fn read_completion(form: impl Into<ResponseForm>, body: Bytes, call: Option<&Call>, stamp: &Stamp) -> Result<Completion, Failure> {
    match call {
        Some(Call::Embeddings(call)) => return embeddings::read_response(body, call, form.into().has_int8_vectors, stamp),
        Some(Call::Rerank(call)) => return rerank::read_response(body, call, stamp),
        Some(Call::Media(call)) => return media::read_response(body, call, form.into().dialect, stamp),
        Some(Call::Chat(_) | Call::Native(_)) | None => {}
    }
    let form = form.into();
    let wanted = call.map(|call| ResponseOptions::by(call, form)).unwrap_or_default();
    let body = match (form.dialect, form.cloud_api) {
        (Dialect::BedrockConverse, _) if wanted.forwards => {
            let read = anthropic::provider::read_completion(bedrock::to_message(&body)?, stamp, &wanted, ResponseOptions::write_response)?;
            return Ok(Completion { head: body.into(), is_relayed: true, ..read });
        }
        (Dialect::BedrockConverse, _) => bedrock::to_message(&body)?,
        (_, CloudApi::BedrockInvoke) => bedrock::with_guardrail_reason(body),
        _ if let Some(account) = form.account_mark => {
            openai_responses::provider::account_mark::marked(&body, account).map_or(body, Bytes::from)
        }
        _ => body,
    };
    match form.dialect {
        Dialect::OpenaiChat => openai_chat::provider::read_completion(body, stamp, &wanted, ResponseOptions::write_response),
        Dialect::OpenaiResponses => openai_responses::provider::read_completion(body, stamp, &wanted, ResponseOptions::write_response),
        Dialect::AnthropicMessages | Dialect::BedrockConverse => {
            anthropic::provider::read_completion(body, stamp, &wanted, ResponseOptions::write_response)
        }
        Dialect::Gemini => gemini::provider::read_completion(body, stamp, &wanted, ResponseOptions::write_response),
    }
}

//! For clients and upstreams that both speak this API: the bytes of each are forwarded with few edits.
//!
//! Fields for the gateway, and fields that the vendor is known to reject, are removed from a request. A response gets our identity, and the cost
//! at its end.

use bytes::{Bytes, BytesMut};
use smallvec::SmallVec;
use tidegate_json::{
    Edits, Json, quoted,
    scan::{Checked, Kind, ScanError, Span},
    sse::Event,
};

use super::{
    History, beta_fields,
    history::{self, LateSystem},
    stream::stop,
    thinking::Replacements,
    usage,
};
use crate::{
    model::{
        api::Api,
        call::{JsonField, RequestFacts, Source, fields, remove},
        change::{Change, SYSTEM_AS_USER},
        cloud::CloudApi,
        completion::Completion,
        delta::End,
        error::RequestError,
        event,
        facts::{Facts, Stamp},
        field::{Field, Treatment},
        quirks::{Quirks, ThinkingStyle},
        target::{Target, UpstreamRequest},
        thinking_plan::Room,
        usage::RawUsage,
    },
    protocols::anthropic::provider,
};

/// Fields for the gateway that chat completions do not know.
const GATEWAY: &str = "fallbacks";

/// Whether the model accepts the request as it came. Other models get it as a chat completion, whose encoder knows how to replace what they do not
/// accept.
pub(crate) fn is_taken(source: &Source, quirks: &Quirks) -> bool {
    let body = &source.body;
    let value = |name: &str| source.fields.iter().find(|field| field.key.is(body, name)).map(|field| field.value.of(body));
    let has = |name: &str, word: &[u8]| value(name).is_some_and(|value| memchr::memmem::find(value, word).is_some());
    match quirks.thinking {
        ThinkingStyle::None => value("thinking").is_none() || has("thinking", b"\"disabled\""),
        ThinkingStyle::Budget => {
            let has_its_effort = || quirks.efforts.iter().any(|effort| has("output_config", format!("\"{}\"", effort.as_str()).as_bytes()));
            !has("thinking", b"\"adaptive\"") && (!has("output_config", b"\"effort\"") || has_its_effort())
        }
        ThinkingStyle::EffortOrBudget => true,
        ThinkingStyle::Effort => !has("thinking", b"\"enabled\""),
    }
}

/// Writes the client's own request for an upstream that speaks the same API. `None` if edits are not enough, and it must be translated.
pub(crate) fn encode(
    call: &RequestFacts,
    source: &Source,
    history: History,
    target: &Target<'_>,
) -> Result<Option<UpstreamRequest>, RequestError> {
    let mut edits = Edits::default();
    let mut dropped = SmallVec::new();
    let mut changed = SmallVec::new();
    let body = &source.body;
    let quirks = target.quirks;
    let lowered = target.lowered(call.max_output());
    let needs_repair = history.may_have_foreign_signature
        || !target.reads_sealed_reasoning()
        || (history.may_have_foreign_blocks && quirks.strict_history)
        || (history.may_have_system_message && !quirks.late_system);
    let mut lacks_thinking = false;
    let mut removed: SmallVec<bool, 32> = SmallVec::with_capacity(source.fields.len());
    for json_field in &source.fields {
        let name = json_field.key.decode(body);
        let rejected = target.quirks.rejects(&name, || call.thinking());
        let is_kept = match (&*name, json_field.field) {
            _ if json_field.kind == Kind::Null || quirks.cloud_api.omits(&name) => false,
            ("model" | "messages" | "max_tokens" | "stream" | "cache_control", _) => true,
            (GATEWAY, _) => {
                // The vendor would choose a model that neither the key's policy nor the price table knows.
                if json_field.kind == Kind::String {
                    dropped.push(GATEWAY);
                } else if super::request::has_own_settings(body.checked().at(json_field.value)) {
                    changed.push(Change { field: GATEWAY, instead: super::request::SAME_SETTINGS });
                }
                false
            }
            ("metadata", _) => target.user.is_some(),
            (_, Some(field)) if field.treatment() == Treatment::Gateway => {
                target.quirks.aggregator && !matches!(field, Field::Models | Field::Provider)
            }
            (_, Some(field)) if rejected || !(target.supports)(&name) => {
                dropped.push(field.name());
                false
            }
            _ => !rejected,
        };
        removed.push(!is_kept);
        match &*name {
            "model" if is_kept => edits.replace(json_field.value, quoted(target.model)),
            "metadata" => {
                if let Some(user) = target.user {
                    edits.replace(json_field.value, [b"{\"user_id\":".as_slice(), &quoted(user), b"}"].concat());
                }
            }
            "messages" if needs_repair => {
                let repaired = history::repair(body, json_field.value, target, &mut edits);
                let repaired = repaired.map_err(|error| RequestError::invalid("messages", error.to_string()))?;
                lacks_thinking = repaired.lacks_thinking;
                match repaired.late_system {
                    LateSystem::Unchanged => {}
                    LateSystem::AsUser => changed.push(Change { field: "messages", instead: SYSTEM_AS_USER }),
                    LateSystem::NotPlain => return Ok(None),
                }
            }
            "max_tokens" if let Some(limit) = lowered => {
                edits.replace(json_field.value, limit.to_string());
                changed.push(Change::output_limit("max_tokens"));
            }
            // The thinking budget must stay below the output limit.
            "thinking" if lowered.is_some_and(|limit| budget(json_field.value.of(body)) >= limit.into()) => return Ok(None),
            _ => {}
        }
    }
    // With a budget, a turn of tool calls is rejected unless it begins with thinking. So the model does not think until the next one.
    let has_budget = |field: &JsonField| field.key.is(body, "thinking") && budget(field.value.of(body)) > 0;
    if lacks_thinking && let Some(at) = source.fields.iter().position(has_budget) {
        removed[at] = true;
        changed.push(Change { field: "thinking", instead: "paused for this turn, whose earlier thinking this provider cannot read" });
        if quirks.cloud_api != CloudApi::BedrockInvoke {
            beta_fields::drop_thinking_edits(body, &source.fields, &mut removed, &mut edits);
        }
    }
    let keeps_thinking = ["thinking", "output_config"].iter().all(|name| !quirks.rejects(name, || call.thinking()));
    if keeps_thinking && let Some(field) = Replacements::of(source, quirks).apply(source, quirks, &mut edits) {
        changed.push(Change { field, instead: "the closest reasoning setting that the model supports is used" });
    }
    if beta_fields::applies_to(target) {
        let left_out = beta_fields::drop(body, &source.fields, target, &mut removed, &mut edits);
        changed.extend(left_out.map_err(|error| RequestError::invalid("messages", error.to_string()))?);
    }
    remove(&source.fields, &removed, &mut edits);
    let mut appended = Vec::new();
    let mut fields = Json::continuing(&mut appended);
    // A client may name several models instead.
    if !source.has("model") && !quirks.cloud_api.omits("model") {
        fields.string_at("model", target.model);
    }
    if !source.has("max_tokens") {
        // The API demands `max_tokens`.
        fields.raw_at("max_tokens", Room::of(target, None).unasked(call.thinking()).to_string().as_bytes());
    }
    if let (Some(last), false) = (source.fields.last(), appended.is_empty()) {
        edits.insert(last.value.end, appended);
    }
    Ok(Some(UpstreamRequest {
        path: provider::path(target),
        body: edits.apply(&source.body),
        headers: provider::version(target).into_iter().collect(),
        dropped,
        changed,
        response_fits: true,
    }))
}

fn budget(thinking: &[u8]) -> u64 {
    Checked::alone(str::from_utf8(thinking).unwrap_or_default()).pick(["budget_tokens"])[0].parse().unwrap_or(0)
}

/// The whole response of an upstream that speaks this API. `facts` are already known from it.
pub(crate) fn read_completion(body: &Bytes, stamp: &Stamp, facts: Facts) -> Completion {
    let mut head = Vec::with_capacity(body.len() + 512);
    // The body was already read as JSON.
    let usage = copy_message(body, 0, stamp, &mut head).ok().flatten();
    Completion::new(Api::Messages, facts, head, usage.map(|usage| RawUsage::whole(body.slice(usage.start..usage.end))))
}

/// Copies the message at `at` with our identity, without its usage and its closing brace. Returns the span of the usage.
fn copy_message(bytes: &[u8], at: usize, stamp: &Stamp, out: &mut Vec<u8>) -> Result<Option<Span>, ScanError> {
    out.push(b'{');
    let mut message = Json::new(out);
    message.string_at("id", &stamp.generation_id);
    message.string_at("model", &stamp.model);
    message.string_at("provider", &stamp.provider);
    let mut usage = None;
    for field in fields(bytes, at)? {
        match field.key.inner.of(bytes) {
            b"id" | b"model" | b"provider" => {}
            b"usage" if field.kind == Kind::Object => usage = Some(field.value),
            _ => message.copy_raw(field.key.outer().of(bytes), field.value.of(bytes)),
        }
    }
    Ok(usage)
}

/// Forwards the upstream's events.
#[derive(Debug, Default)]
pub(crate) struct Forwarder {
    /// The event that says why the model stopped. It is held back until the price is known.
    last: Option<Vec<u8>>,
}

impl Forwarder {
    /// Appends an event that was already read and is no error.
    pub(crate) fn forward(&mut self, event: &Event<'_>, stamp: &Stamp, out: &mut BytesMut) {
        if event.data == b"[DONE]" {
            return;
        }
        let name = event::name_of(event);
        match name {
            b"message_stop" => {}
            b"message_delta" => {
                if let Some(last) = self.last.replace(event.data.to_vec()) {
                    event::write(out, b"message_delta", &last);
                }
            }
            b"message_start" => match start(event.data, stamp) {
                Ok(Some(data)) => event::write(out, name, &data),
                _ => event::write(out, name, event.data),
            },
            _ => event::write(out, name, event.data),
        }
    }

    /// Appends the last events, with the cost.
    pub(crate) fn close(&mut self, end: &End<'_>, out: &mut BytesMut) {
        let last = self.last.take().unwrap_or_else(|| {
            let reason = end.facts.native_finish_reason.as_deref().unwrap_or("end_turn");
            [br#"{"type":"message_delta","delta":{"stop_reason":"#.as_slice(), &quoted(reason), b"}}"].concat()
        });
        let mut data = Vec::with_capacity(last.len() + 256);
        data.push(b'{');
        let mut event = Json::new(&mut data);
        let mut theirs = None;
        for field in fields(&last, 0).unwrap_or_default() {
            if field.key.is(&last, "usage") {
                theirs = Some(field.value.of(&last));
            } else {
                event.copy_raw(field.key.outer().of(&last), field.value.of(&last));
            }
        }
        usage::write_usage(event.key("usage"), end.facts.usage.as_ref(), theirs, end.closing);
        data.push(b'}');
        event::write(out, b"message_delta", &data);
        stop(end, out);
    }
}

/// The first event, with our identity.
fn start(data: &[u8], stamp: &Stamp) -> Result<Option<BytesMut>, ScanError> {
    let event = fields(data, 0)?;
    let Some(message) = event.iter().find(|field| field.kind == Kind::Object && field.key.is(data, "message")) else { return Ok(None) };
    let mut copy = Vec::with_capacity(data.len() + 256);
    if let Some(usage) = copy_message(data, message.value.start, stamp, &mut copy)? {
        Json::continuing(&mut copy).raw_at("usage", usage.of(data));
    }
    copy.push(b'}');
    let mut out = BytesMut::with_capacity(copy.len() + 64);
    let mut json = Json::new(&mut out);
    json.open_object();
    json.string_at("type", "message_start");
    json.raw_at("message", &copy);
    json.close_object();
    Ok(Some(out))
}

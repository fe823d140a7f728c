//! For clients and upstreams that both speak this API: the bytes of each are forwarded with few edits.
//!
//! Fields for the gateway, and fields that the model is known to reject, are removed from a request. A response gets our identity, and the cost
//! at its end.

use bytes::{Bytes, BytesMut};
use memchr::memmem;
use smallvec::SmallVec;
use tidegate_json::{
    Edits, Json,
    scan::{Kind, ScanError, Span},
    sse::Event,
};

use super::{
    History,
    frames::Frames,
    history,
    object::camel,
    request::{NUMBERS, is_for_gateway},
    usage,
};
use crate::model::api::own_name;
use crate::{
    model::{
        api::{Api, Framing},
        call::{Body, RequestFacts, Source, fields, remove},
        change::Change,
        completion::Completion,
        delta::End,
        error::{ErrorBody, RequestError},
        facts::{Facts, Stamp},
        field::{Field, Treatment},
        paid::nonstandard_tier,
        target::{Target, UpstreamRequest},
        usage::RawUsage,
    },
    protocols::gemini::provider,
};

/// Writes the client's own request for an upstream that speaks the same API.
pub(crate) fn encode(call: &RequestFacts, source: &Source, history: History, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
    let mut writer =
        Writer { call, target, body: &source.body, edits: Edits::default(), dropped: SmallVec::new(), changed: SmallVec::new() };
    let mut removed: SmallVec<bool, 32> = SmallVec::with_capacity(source.fields.len());
    let mut headers = SmallVec::new();
    for field in &source.fields {
        let name = field.key.decode(&source.body);
        // The path names the model.
        let mut is_kept = field.kind != Kind::Null && name != "model" && !is_for_gateway(&name) && !writer.rejects(&name);
        if is_kept
            && matches!(&*name, "serviceTier" | "service_tier")
            && let Some(tiers) = target.provider.tiers().filter(|tiers| tiers.header.is_some())
        {
            is_kept = false;
            match call.service_tier().and_then(nonstandard_tier).map(|tier| tiers.header_for(tier)) {
                Some(Some(header)) => headers.push(header),
                Some(None) => writer.dropped.push("serviceTier"),
                None => {}
            }
        }
        removed.push(!is_kept);
        let unread = |error: ScanError| RequestError::invalid(&*name, error.to_string());
        match &*camel(name.as_ref().into()) {
            "contents" if is_kept && super::history::may_be_rejected(history, target) => {
                history::fit(writer.body, field, target, &mut writer.edits).map_err(unread)?;
            }
            "generationConfig" if field.kind == Kind::Object => writer.config(field.value).map_err(unread)??,
            _ => {}
        }
    }
    remove(&source.fields, &removed, &mut writer.edits);
    let Writer { edits, dropped, changed, .. } = writer;
    Ok(UpstreamRequest { path: provider::path(target), body: edits.apply(&source.body), headers, dropped, changed, response_fits: true })
}

struct Writer<'a> {
    call: &'a RequestFacts,
    target: &'a Target<'a>,
    body: &'a Body,
    edits: Edits,
    dropped: SmallVec<&'static str, 4>,
    changed: SmallVec<Change, 2>,
}

impl Writer<'_> {
    fn rejects(&self, name: &str) -> bool {
        self.target.quirks.rejects(name, || self.call.thinking())
    }

    /// Removes the settings that the model does not accept.
    fn config(&mut self, config: Span) -> Result<Result<(), RequestError>, ScanError> {
        let fields = self.body.fields(config.start)?;
        let mut removed: SmallVec<bool, 32> = SmallVec::with_capacity(fields.len());
        for field in &fields {
            let name = camel(field.key.decode(self.body));
            let is_kept = match &*name {
                _ if field.kind == Kind::Null => false,
                "thinkingConfig" => match self.thinking(field.value) {
                    Ok(is_kept) => is_kept,
                    Err(error) => return Ok(Err(error)),
                },
                "maxOutputTokens" if let Some(limit) = self.target.lowered(self.call.max_output()) => {
                    self.edits.replace(field.value, limit.to_string());
                    self.changed.push(Change::output_limit(own_name(&super::FIELD_NAMES, "max_tokens")));
                    true
                }
                _ => self.takes(&name, field.value.text(self.body)),
            };
            removed.push(!is_kept);
        }
        remove(&fields, &removed, &mut self.edits);
        Ok(Ok(()))
    }

    fn takes(&mut self, name: &str, value: &str) -> bool {
        let others = [("stopSequences", "stop"), ("responseLogprobs", "logprobs"), ("responseModalities", "modalities")];
        // Every model responds with text.
        if name == "responseModalities" && value.split('"').skip(1).step_by(2).eq(["TEXT"]) {
            return true;
        }
        let Some((_, chat)) = NUMBERS.iter().chain(&others).find(|(own, _)| *own == name) else { return true };
        let is_parameter = Field::from_name(chat.as_bytes()).is_some_and(|field| field.treatment() == Treatment::Parameter);
        if !is_parameter || (!self.rejects(chat) && (self.target.supports)(chat)) {
            return true;
        }
        // A value of zero changes nothing, so the client need not be told that it was removed.
        if value.parse::<f64>() != Ok(0.0) {
            self.dropped.push(own_name(&super::FIELD_NAMES, chat));
        }
        false
    }

    /// Changes the setting for thinking into the form that this model understands. Returns whether it is kept.
    fn thinking(&mut self, config: Span) -> Result<bool, RequestError> {
        let name = own_name(&super::FIELD_NAMES, "reasoning");
        match provider::fitted(config.text(self.body), self.call, self.target)? {
            provider::Fitted::AsSent => Ok(true),
            provider::Fitted::Changed(nearest) => {
                self.edits.replace(config, nearest);
                self.changed.push(Change { field: name, instead: "the closest reasoning setting that the model supports is used" });
                Ok(true)
            }
            provider::Fitted::Unable => {
                self.dropped.push(name);
                Ok(false)
            }
        }
    }
}

/// The whole response of an upstream that speaks this API. `facts` are already known from it.
pub(crate) fn read_completion(body: &Bytes, stamp: &Stamp, facts: Facts) -> Completion {
    let mut head = Vec::with_capacity(body.len() + 512);
    // The body was already read as JSON; some hosts put the response into a list.
    let start = memchr::memchr(b'{', body).unwrap_or_default();
    let usage = copy_response(body, start, stamp, &mut head).ok().flatten();
    Completion::new(Api::Gemini, facts, head, usage.map(|usage| RawUsage::whole(body.slice(usage.start..usage.end))))
}

/// Copies the response at `at` with our identity, without its usage and its closing brace. Returns the span of the usage.
fn copy_response(bytes: &[u8], at: usize, stamp: &Stamp, out: &mut Vec<u8>) -> Result<Option<Span>, ScanError> {
    out.push(b'{');
    let mut response = Json::new(out);
    let mut usage = None;
    for field in fields(bytes, at)? {
        match field.key.inner.of(bytes) {
            b"responseId" | b"modelVersion" | b"provider" => {}
            b"usageMetadata" if field.kind == Kind::Object => usage = Some(field.value),
            _ => response.copy_raw(field.key.outer().of(bytes), field.value.of(bytes)),
        }
    }
    response.string_at("modelVersion", &stamp.model);
    response.string_at("responseId", &stamp.generation_id);
    response.string_at("provider", &stamp.provider);
    Ok(usage)
}

/// Forwards the upstream's chunks.
#[derive(Debug)]
pub(crate) struct Forwarder {
    frames: Frames,
    /// The chunk that says why the model stopped. It is held back until the price is known.
    last: Option<Last>,
}

#[derive(Debug)]
struct Last {
    /// The chunk without its usage and its closing brace.
    response: Vec<u8>,
    usage: Option<Vec<u8>>,
}

impl Forwarder {
    pub(crate) fn new(framing: Framing) -> Self {
        Self { frames: Frames::new(framing), last: None }
    }

    /// Appends a chunk that was already read and is no error.
    pub(crate) fn forward(&mut self, event: &Event<'_>, stamp: &Stamp, out: &mut BytesMut) {
        if event.data == b"[DONE]" {
            return;
        }
        let mut response = Vec::with_capacity(event.data.len() + 256);
        // The chunk was already read as JSON.
        let Ok(usage) = copy_response(event.data, 0, stamp, &mut response) else { return };
        let chunk = Last { response, usage: usage.map(|usage| usage.of(event.data).to_vec()) };
        if let Some(before) = self.last.take() {
            self.write(before, out);
        }
        let ends = |word: &[u8]| memmem::find(event.data, word).is_some();
        if ends(b"\"finishReason\"") || ends(b"\"blockReason\"") {
            self.last = Some(chunk);
        } else {
            self.write(chunk, out);
        }
    }

    /// Appends the last chunk, with the cost.
    pub(crate) fn close(&mut self, end: &End<'_>, out: &mut BytesMut) {
        let Last { mut response, usage } = self.last.take().unwrap_or_else(|| {
            let last = br#"{"candidates":[{"content":{"parts":[{"text":""}],"role":"model"},"finishReason":"STOP","index":0}]"#;
            Last { response: last.to_vec(), usage: None }
        });
        usage::write_closing(&mut response, end.facts.usage.as_ref(), usage.as_deref(), end.closing);
        response.push(b'}');
        self.frames.write(&response, out);
        self.frames.finish(out);
    }

    /// Ends a stream that failed.
    pub(crate) fn fail(&mut self, body: &ErrorBody<'_>, out: &mut BytesMut) {
        self.frames.fail(&super::error(body), out);
    }

    fn write(&mut self, chunk: Last, out: &mut BytesMut) {
        let Last { mut response, usage } = chunk;
        if let Some(usage) = usage {
            Json::continuing(&mut response).raw_at("usageMetadata", &usage);
        }
        response.push(b'}');
        self.frames.write(&response, out);
    }
}

//! For clients and upstreams that both speak this API: the bytes of each are forwarded with few edits.
//!
//! Fields for the gateway, and fields that the vendor is known to reject, are removed from a request. A response gets our identity, and usage and
//! cost at its end.

use bytes::{Bytes, BytesMut};
use smallvec::SmallVec;
use tidegate_json::{
    Edits, Json, quoted,
    scan::{Checked, Kind, ScanError, Span},
    sse::Event,
};

use super::History;
use crate::{
    model::{
        api::Api,
        call::{RequestFacts, Source, fields, remove},
        change::Change,
        completion::Completion,
        delta::End,
        error::{ErrorBody, RequestError},
        event,
        facts::{Facts, Stamp},
        field::{Field, Treatment},
        quirks::ReasoningStyle,
        reasoning::Effort,
        schema::{RULE_IN_WORDS, for_openai, may_change_for_openai},
        seal,
        target::{Target, UpstreamRequest},
        usage::RawUsage,
    },
    protocols::openai_responses::provider::{LEAST_OUTPUT, path},
};

/// Asks the vendor to seal its reasoning, so that it can be sent back to it in the next turn.
const SEALED: &str = "reasoning.encrypted_content";

/// Writes the client's own request for an upstream that speaks the same API.
pub(crate) fn encode(call: &RequestFacts, source: &Source, history: History, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
    let able = (target.supports)("reasoning") && target.quirks.reasoning != ReasoningStyle::None;
    let mut writer = Writer {
        call,
        source,
        history,
        target,
        able,
        edits: Edits::default(),
        appended: Vec::new(),
        dropped: SmallVec::new(),
        changed: SmallVec::new(),
    };
    writer.write()?;
    let Writer { edits, dropped, changed, .. } = writer;
    Ok(UpstreamRequest {
        path: path(target).to_owned(),
        body: edits.apply(&source.body),
        headers: SmallVec::new(),
        dropped,
        changed,
        response_fits: true,
    })
}

struct Writer<'a> {
    call: &'a RequestFacts,
    source: &'a Source,
    history: History,
    target: &'a Target<'a>,
    /// Whether the model has settings for reasoning.
    able: bool,
    edits: Edits,
    /// New fields, each with a leading comma.
    appended: Vec<u8>,
    dropped: SmallVec<&'static str, 4>,
    changed: SmallVec<Change, 2>,
}

impl Writer<'_> {
    fn write(&mut self) -> Result<(), RequestError> {
        let fields = &self.source.fields;
        let mut removed: SmallVec<bool, 32> = SmallVec::with_capacity(fields.len());
        let mut names_model = false;
        let mut stores = false;
        let mut names_user = false;
        let mut includes = false;
        for field in fields {
            let name = field.key.decode(&self.source.body);
            let raw = || field.value.text(&self.source.body);
            let is_kept = field.kind != Kind::Null && self.keeps(&name, field.field);
            removed.push(!is_kept);
            if !is_kept {
                continue;
            }
            match &*name {
                "model" => {
                    names_model = true;
                    self.edits.replace(field.value, quoted(self.target.model));
                }
                "store" => {
                    stores = true;
                    if raw() != "false" {
                        self.edits.replace(field.value, "false");
                    }
                }
                "user" => {
                    names_user = true;
                    self.edits.replace(field.value, quoted(self.target.user.unwrap_or_default()));
                }
                "include" => {
                    includes = true;
                    self.include(field.value, raw());
                }
                "reasoning" => self.reasoning(field.value, raw()),
                "max_output_tokens" if raw().parse::<u32>().is_ok_and(|limit| limit < LEAST_OUTPUT) => {
                    self.change("max_output_tokens", "raised to 16, the provider's minimum");
                    self.edits.replace(field.value, LEAST_OUTPUT.to_string());
                }
                "max_output_tokens" if let Some(limit) = self.target.lowered(self.call.max_output()) => {
                    self.changed.push(Change::output_limit("max_output_tokens"));
                    self.edits.replace(field.value, limit.max(LEAST_OUTPUT).to_string());
                }
                "input" if field.kind == Kind::Array => {
                    self.input(field.value).map_err(|error| RequestError::invalid("input", error.to_string()))?
                }
                "tools" if field.kind == Kind::Array && !self.target.quirks.schema_choices => self.tools(field.value)?,
                _ => {}
            }
        }
        remove(fields, &removed, &mut self.edits);
        let mut appended = Json::continuing(&mut self.appended);
        if !names_model {
            appended.string_at("model", self.target.model);
        }
        if !stores {
            appended.raw_at("store", b"false");
        }
        if let Some(user) = self.target.user.filter(|_| self.target.quirks.user && !names_user) {
            appended.string_at("user", user);
        }
        if self.able && !includes {
            // The vendor stores nothing, so a reasoning item without a seal could not be sent back to it.
            appended.raw_at("include", format!("[\"{SEALED}\"]").as_bytes());
        }
        if let (Some(last), false) = (fields.last(), self.appended.is_empty()) {
            self.edits.insert(last.value.end, std::mem::take(&mut self.appended));
        }
        Ok(())
    }

    fn keeps(&mut self, name: &str, field: Option<Field>) -> bool {
        let quirks = self.target.quirks;
        let rejected = quirks.rejects(name, || self.call.thinking());
        match (name, field) {
            ("model" | "input" | "stream" | "instructions", _) => true,
            // It is always sent, as false.
            ("store", _) => true,
            ("user", _) => quirks.user && self.target.user.is_some() && !rejected,
            // Codex writes this for its own use. OpenAI's own API rejects it.
            ("client_metadata", _) => false,
            // In this API, these fields are for the vendor, and not for the gateway.
            ("prompt_cache_options", _) if rejected => self.drop("prompt_cache_options"),
            ("max_tool_calls" | "prompt_cache_options" | "stream_options", _) => !rejected,
            ("service_tier", _) if self.target.lacks_tier(self.call.service_tier()) => self.drop("service_tier"),
            ("reasoning", _) if !self.able => self.drop("reasoning"),
            (_, Some(field)) => match field.treatment() {
                Treatment::Gateway => {
                    quirks.aggregator
                        && !rejected
                        && !matches!(field, Field::Models | Field::Route | Field::Preset | Field::Debug | Field::Provider)
                }
                Treatment::Core | Treatment::Reasoning | Treatment::Parameter | Treatment::Extra => {
                    if rejected || !(self.target.supports)(name) { self.drop(field.name()) } else { true }
                }
            },
            (_, None) => !rejected,
        }
    }

    /// Notes that a field is not sent to the vendor. Always returns false.
    fn drop(&mut self, name: &'static str) -> bool {
        self.dropped.push(name);
        false
    }

    fn change(&mut self, field: &'static str, instead: &'static str) {
        if !self.changed.iter().any(|change| change.field == field) {
            self.changed.push(Change { field, instead });
        }
    }

    fn include(&mut self, span: Span, raw: &str) {
        let wanted = || Checked::alone(raw).items();
        let is_sealed = |one: &Checked<'_>| one.text().is_some_and(|one| one == SEALED);
        if wanted().any(|one| is_sealed(&one)) == self.able {
            return;
        }
        let mut list = b"[".to_vec();
        let mut json = Json::new(&mut list);
        wanted().filter(|one| !is_sealed(one)).for_each(|one| json.raw(&one));
        if self.able {
            json.string(SEALED);
        }
        json.close_array();
        self.edits.replace(span, list);
    }

    /// Replaces the effort by the nearest one that this model knows.
    fn reasoning(&mut self, span: Span, raw: &str) {
        let efforts = &self.target.quirks.efforts;
        let Ok(mut wish) = tidegate_json::from_str::<serde_json::Map<String, serde_json::Value>>(raw) else { return };
        let Some(asked) = wish.get("effort").and_then(|effort| Effort::parse(effort.as_str()?)) else { return };
        if let Some(nearest) = asked.nearest(efforts).filter(|nearest| *nearest != asked) {
            wish.insert("effort".to_owned(), nearest.as_str().into());
            self.edits.replace(span, serde_json::Value::Object(wish).to_string());
            self.change("reasoning", "the closest reasoning setting that the model supports is used");
        }
    }

    /// Removes the reasoning items that the vendor could not read: those of other vendors, and those without a seal.
    fn input(&mut self, span: Span) -> Result<(), ScanError> {
        let body = &self.source.body;
        let reads = self.able && self.target.reads_sealed_reasoning();
        let may_remove = if reads { self.history.may_have_unreadable_reasoning } else { self.history.may_have_reasoning };
        if !may_remove || memchr::memmem::find(span.of(body), b"\"reasoning\"").is_none() {
            return Ok(());
        }
        let starts = body.objects(span.start)?;
        let mut kept = None;
        for (at, &start) in starts.iter().enumerate() {
            let item = body.fields(start)?;
            let value = |name: &str| item.iter().find(|field| field.key.is(body, name)).map(|field| field.value.text(body));
            let is_reasoning = value("type") == Some("\"reasoning\"");
            let seal = value("encrypted_content").filter(|seal| seal.len() > 2 && *seal != "null" && !seal::is_marked(seal));
            let end = item.last().map_or(start + 1, |field| field.value.end);
            let end = end + body[end..].iter().position(|byte| *byte == b'}').map_or(0, |at| at + 1);
            let is_plain = self.target.quirks.reads_plain_reasoning()
                && value("content").is_some()
                && value("encrypted_content").is_none_or(|seal| seal == "null");
            if !is_reasoning || (reads && (seal.is_some() || is_plain)) {
                kept = Some(end);
                continue;
            }
            // Also remove the comma before the reasoning item, or, if no item before it is kept, the comma after it.
            match (kept, starts.get(at + 1)) {
                (Some(before), _) => {
                    self.edits.remove(Span { start: before, end });
                    kept = Some(end);
                }
                (None, Some(&next)) => self.edits.remove(Span { start, end: next }),
                (None, None) => self.edits.remove(Span { start, end }),
            }
        }
        Ok(())
    }

    /// Rewrites the schemas that the vendor rejects for functions.
    fn tools(&mut self, span: Span) -> Result<(), RequestError> {
        let unread = |error: ScanError| RequestError::invalid("tools", error.to_string());
        let body = &self.source.body;
        if !may_change_for_openai(span.of(body)) {
            return Ok(());
        }
        for (index, tool) in body.objects(span.start).map_err(unread)?.into_iter().enumerate() {
            let tool = body.fields(tool).map_err(unread)?;
            let schema = tool.iter().find(|field| field.kind == Kind::Object && field.key.is(body, "parameters"));
            if let Some(schema) = schema
                && let Some(plain) = for_openai(schema.value.text(body)).map_err(|error| error.in_tool(index))?
            {
                self.edits.replace(schema.value, plain);
                self.change("tools", RULE_IN_WORDS);
            }
        }
        Ok(())
    }
}

/// The whole response of an upstream that speaks this API. `facts` are already known from it.
pub(crate) fn read_completion(body: &Bytes, stamp: &Stamp, facts: Facts) -> Completion {
    let mut head = Vec::with_capacity(body.len() + 512);
    // The body was already read as JSON.
    let usage = copy_response(body, 0, stamp, &mut head).ok().flatten();
    let usage = usage.map(|usage| RawUsage::whole(body.slice(usage.start..usage.end)));
    Completion { lacks_completed_at: false, ..Completion::new(Api::Responses, facts, head, usage) }
}

/// Copies the `response` object at `at` with our identity, without its usage and its closing brace. Returns the span of the usage.
fn copy_response(bytes: &[u8], at: usize, stamp: &Stamp, out: &mut Vec<u8>) -> Result<Option<Span>, ScanError> {
    out.push(b'{');
    let mut response = Json::new(out);
    response.string_at("id", &stamp.generation_id);
    response.string_at("model", &stamp.model);
    response.string_at("provider", &stamp.provider);
    let mut usage = None;
    for field in fields(bytes, at)? {
        match field.key.inner.of(bytes) {
            b"id" | b"model" | b"provider" => {}
            b"usage" => usage = (field.kind == Kind::Object).then_some(field.value),
            _ => response.copy_raw(field.key.outer().of(bytes), field.value.of(bytes)),
        }
    }
    Ok(usage)
}

/// Forwards the upstream's events.
#[derive(Debug, Default)]
pub(crate) struct Forwarder {
    events: u64,
    /// The last event. It is held back until the price is known.
    last: Option<Last>,
}

#[derive(Debug)]
struct Last {
    name: Vec<u8>,
    /// The `response` object without its usage and its closing brace.
    response: Vec<u8>,
    /// The upstream's own usage object.
    usage: Option<Vec<u8>>,
}

impl Forwarder {
    /// Appends an event that was already read and is no error.
    pub(crate) fn forward(&mut self, event: &Event<'_>, stamp: &Stamp, out: &mut BytesMut) {
        if event.data == b"[DONE]" || self.last.is_some() {
            return;
        }
        let name = event::name_of(event);
        let has_response = matches!(
            name,
            b"response.created" | b"response.in_progress" | b"response.queued" | b"response.completed" | b"response.incomplete"
        );
        self.events += 1;
        if !has_response {
            return event::write(out, name, event.data);
        }
        let mut response = Vec::with_capacity(event.data.len() + 512);
        let at = fields(event.data, 0).ok().and_then(|fields| fields.iter().find(|field| field.key.is(event.data, "response")).copied());
        let Some(Ok(usage)) = at.map(|field| copy_response(event.data, field.value.start, stamp, &mut response)) else {
            return event::write(out, name, event.data);
        };
        if matches!(name, b"response.completed" | b"response.incomplete") {
            self.last = Some(Last { name: name.to_vec(), response, usage: usage.map(|usage| usage.of(event.data).to_vec()) });
            return;
        }
        response.extend_from_slice(b",\"usage\":null}");
        self.write_response(name, &response, self.events - 1, out);
    }

    /// Appends the last event, with usage and cost.
    pub(crate) fn close(&mut self, end: &End<'_>, out: &mut BytesMut) {
        let Last { name, mut response, usage } = self.last.take().unwrap_or_else(|| {
            // Copies of this API may end a stream without this event.
            let mut response = Vec::with_capacity(512);
            super::begin(end.stamp, "completed", None, None, &mut response);
            response.extend_from_slice(b"[]");
            super::write_settings(&[], end.facts.service_tier.as_deref(), &mut response);
            super::write_completed_at(&mut response, None, end.closing);
            self.events += 1;
            Last { name: b"response.completed".to_vec(), response, usage: None }
        });
        super::write_closing(&mut response, end.facts.usage.as_ref(), usage.as_deref(), end.closing);
        response.push(b'}');
        self.write_response(&name, &response, self.events - 1, out);
    }

    /// Ends a stream that failed.
    pub(crate) fn fail(&mut self, stamp: &Stamp, body: &ErrorBody<'_>, out: &mut BytesMut) {
        let mut response = Vec::with_capacity(512);
        super::begin(stamp, "failed", Some(&super::error::of_response(body)), None, &mut response);
        response.extend_from_slice(b"[]");
        super::end_unfinished(&[], &mut response);
        body.write_siblings(&mut Json::continuing(&mut response));
        response.push(b'}');
        self.write_response(b"response.failed", &response, self.events, out);
    }

    fn write_response(&self, name: &[u8], response: &[u8], number: u64, out: &mut BytesMut) {
        let mut data = BytesMut::with_capacity(response.len() + 96);
        let mut event = Json::new(&mut data);
        event.open_object();
        event.string_at("type", std::str::from_utf8(name).unwrap_or_default());
        event.key("sequence_number");
        event.integer(number);
        event.raw_at("response", response);
        event.close_object();
        event::write(out, name, &data);
    }
}

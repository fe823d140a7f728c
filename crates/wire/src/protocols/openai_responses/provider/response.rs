//! Reads a non-streamed response.

use std::borrow::Cow;

use bytes::{Bytes, BytesMut};
use serde::Deserialize;
use serde_json::value::RawValue;
use tidegate_json::{JsonStr, Text, scan::Cursor};

use super::{REASONING_FORMAT, tool_usage};
use crate::{
    model::{
        api::Api,
        choice::{Choice, WriteResponse, complete},
        completion::Completion,
        content::{Annotation, Call, DetailBody, Fragment, Media, Source},
        facts::{Facts, FinishReason, Stamp},
        failure::{Failure, FailureKind, reported_in_body},
        response_options::ResponseOptions,
        unknown, usage,
    },
    protocols::openai_responses::client,
};

/// Translates the upstream's response.
pub(crate) fn read_completion(body: Bytes, stamp: &Stamp, wanted: &ResponseOptions, write: WriteResponse) -> Result<Completion, Failure> {
    let mut reduced = Vec::new();
    let response: Response<'_> = unknown::parse(&body, &mut reduced, KNOWN_TYPES)
        .ok_or_else(|| Failure::seen(FailureKind::Malformed, "the provider's response is not in the Responses API format"))?;
    if let Some(failure) = response.failure() {
        return Err(failure);
    }
    let items = response.output.as_deref().unwrap_or_default();
    if items.is_empty() && response.incomplete_details.is_none() && !wanted.warms_cache {
        return Err(Failure::seen(FailureKind::Empty, "the provider's response was empty"));
    }
    let mut facts = Facts::default();
    items.iter().for_each(|item| item.meter(&mut facts));
    response.note(&mut facts);
    let summaries: Vec<Option<Box<str>>> = items.iter().map(Item::summary).collect();
    let choice = response.choice(items, &summaries);
    if wanted.api == Api::Responses && wanted.forwards {
        choice.note(&mut facts);
        return Ok(client::read_completion(&body, stamp, facts));
    }
    complete(stamp, facts, wanted, &[choice], write)
}

/// The types of events, items and parts whose fields are read.
pub(super) const KNOWN_TYPES: &[&str] = &[
    "message",
    "reasoning",
    "function_call",
    "custom_tool_call",
    "web_search_call",
    "image_generation_call",
    "output_text",
    "refusal",
    "summary_text",
    "reasoning_text",
    "url_citation",
    "error",
    "response.created",
    "response.completed",
    "response.incomplete",
    "response.failed",
    "response.cancelled",
    "response.output_item.added",
    "response.output_item.done",
    "response.output_text.delta",
    "response.function_call_arguments.delta",
    "response.custom_tool_call_input.delta",
    "response.reasoning_summary_text.delta",
    "response.reasoning_summary_part.added",
    "response.reasoning_text.delta",
    "response.refusal.delta",
];

/// The response object, whole or as the events of a stream repeat it.
#[derive(Debug, Deserialize)]
pub(super) struct Response<'a> {
    #[serde(borrow, default)]
    pub(super) id: Option<Text<'a>>,
    #[serde(borrow, default)]
    status: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    error: Option<&'a RawValue>,
    #[serde(borrow, default)]
    incomplete_details: Option<Incomplete<'a>>,
    #[serde(borrow, default)]
    pub(super) output: Option<Vec<Item<'a>>>,
    #[serde(borrow, default)]
    usage: Option<&'a RawValue>,
    #[serde(borrow, default)]
    service_tier: Option<Text<'a>>,
    #[serde(borrow, default)]
    tool_usage: Option<&'a RawValue>,
}

#[derive(Debug, Deserialize)]
struct Incomplete<'a> {
    #[serde(borrow, default)]
    reason: Option<JsonStr<'a>>,
}

/// A reasoning block, a message or a call. It has optional fields and is no tagged enum, because serde would buffer that.
#[derive(Debug, Deserialize)]
pub(super) struct Item<'a> {
    #[serde(borrow, rename = "type")]
    pub(super) kind: Text<'a>,
    #[serde(borrow, default)]
    pub(super) id: Option<Text<'a>>,
    #[serde(borrow, default)]
    pub(super) call_id: Option<Text<'a>>,
    #[serde(borrow, default)]
    pub(super) name: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub(super) arguments: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    input: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub(super) encrypted_content: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    summary: Option<Vec<Part<'a>>>,
    #[serde(borrow, default)]
    pub(super) content: Option<Vec<Part<'a>>>,
    #[serde(borrow, default)]
    action: Option<&'a RawValue>,
    #[serde(borrow, default)]
    container_id: Option<&'a RawValue>,
    #[serde(borrow, default)]
    environment: Option<&'a RawValue>,
    #[serde(borrow, default)]
    result: Option<&'a RawValue>,
    #[serde(borrow, default)]
    output_format: Option<&'a RawValue>,
}

/// A part of a message, a reasoning block or a summary.
#[derive(Debug, Deserialize)]
pub(super) struct Part<'a> {
    #[serde(borrow, default)]
    pub(super) text: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub(super) refusal: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub(super) annotations: Option<Vec<Citation<'a>>>,
    #[serde(borrow, default)]
    logprobs: Option<&'a RawValue>,
}

/// The source of a statement.
#[derive(Debug, Deserialize)]
pub(super) struct Citation<'a> {
    #[serde(borrow, default)]
    url: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    title: Option<JsonStr<'a>>,
    #[serde(default)]
    start_index: Option<u64>,
    #[serde(default)]
    end_index: Option<u64>,
}

impl<'a> Citation<'a> {
    /// The source in the client's form. Files that the vendor stores mean nothing to the client.
    pub(super) fn annotation(&self) -> Option<Annotation<'a>> {
        let range = (self.start_index.unwrap_or(0), self.end_index.unwrap_or(0));
        Some(Annotation { source: Source::Url(self.url?), title: self.title, quote: None, range })
    }
}

impl<'a> Item<'a> {
    /// The parts of the summary as one JSON string, each as a paragraph.
    pub(super) fn summary(&self) -> Option<Box<str>> {
        let parts: Vec<&str> = self.summary.iter().flatten().filter_map(|part| Some(part.text?.inner())).collect();
        (!parts.is_empty()).then(|| format!("\"{}\"", parts.join("\\n\\n")).into())
    }

    /// Counts the item if it is the finished call of a paid tool.
    pub(super) fn meter(&self, facts: &mut Facts) {
        tool_usage::count_item(&self.kind, self.action, facts);
        tool_usage::note_container(self.container_id, self.environment, facts);
    }

    /// The image that the vendor's tool has made, if the item is that.
    pub(super) fn image(&self) -> Option<Media<'a>> {
        let data = self.result.and_then(JsonStr::from_raw).filter(|_| &*self.kind == "image_generation_call")?;
        let media_type = match self.output_format.map(RawValue::get) {
            Some("\"jpeg\"") => "image/jpeg",
            Some("\"webp\"") => "image/webp",
            _ => "image/png",
        };
        Some(Media { media_type, data: data.inner() })
    }

    /// The item as a call, if it is one.
    pub(super) fn call(&self) -> Option<Call<'a>> {
        let arguments = match (&*self.kind, self.arguments) {
            ("function_call", Some(arguments)) if !arguments.is_empty() => Fragment::Literal(arguments),
            ("function_call", _) => Fragment::Json("{}"),
            ("custom_tool_call", _) => Fragment::Input(self.input.unwrap_or(JsonStr::EMPTY)),
            _ => return None,
        };
        let id = self.call_id.as_ref().or(self.id.as_ref())?;
        Some(Call { id: Cow::clone(&id.0), name: self.name?, arguments })
    }
}

impl<'a> Response<'a> {
    /// Why there is no response; `None` if there is one.
    pub(super) fn failure(&self) -> Option<Failure> {
        if let Some(error) = self.error {
            return Some(reported_in_body(error.get().as_bytes()));
        }
        let status = self.status?.inner();
        matches!(status, "failed" | "cancelled")
            .then(|| Failure::seen(FailureKind::Server, "the provider reported the response as failed or cancelled"))
    }

    /// Adds to `facts` what this says about the response.
    pub(super) fn note(&self, facts: &mut Facts) {
        if let Some(id) = &self.id {
            facts.upstream_id = Some(id.to_string());
        }
        if let Some(tier) = &self.service_tier {
            facts.service_tier = Some(tier.to_string());
        }
        if let Some(tools) = self.tool_usage {
            tool_usage::read(tools, facts);
        }
        if let Some(usage) = self.usage.filter(|usage| usage.get().starts_with('{')) {
            // This cannot fail, because it was already read as JSON.
            let _ = usage::read_openai(&mut Cursor::resume(usage.get().as_bytes(), 0), facts);
        }
    }

    /// Why the model stopped, and the API's word for it.
    pub(super) fn finish(&self, has_calls: bool) -> Option<(FinishReason, JsonStr<'a>)> {
        let is_incomplete = self.status.filter(|status| status.inner() == "incomplete");
        if let Some(native) = self.incomplete_details.as_ref().and_then(|details| details.reason).or(is_incomplete) {
            // An incomplete response is cut off, whatever the reason is called.
            let reason = Some(FinishReason::from_native(native.inner())).filter(|reason| *reason != FinishReason::Stop);
            return Some((reason.unwrap_or(FinishReason::Length), native));
        }
        let reason = if has_calls { FinishReason::ToolCalls } else { FinishReason::Stop };
        Some((reason, self.status?))
    }

    fn choice<'c>(&self, items: &[Item<'a>], summaries: &'c [Option<Box<str>>]) -> Choice<'c>
    where
        'a: 'c,
    {
        let mut choice = Choice::default();
        for (item, summary) in items.iter().zip(summaries) {
            match &*item.kind {
                "reasoning" => {
                    let summary = summary.as_deref().and_then(|summary| tidegate_json::from_str(summary).ok());
                    let summary = summary.map(|text| DetailBody::Summary { text });
                    let open = item.content.iter().flatten().filter_map(|part| part.text);
                    let open = open.map(|text| DetailBody::Text { text: Some(text), signature: None });
                    let id = item.id.as_ref().map(|id| Cow::clone(&id.0));
                    let sealed = item.encrypted_content.map(|data| DetailBody::Encrypted { data, id });
                    for body in summary.into_iter().chain(open).chain(sealed) {
                        choice.push_detail(body, REASONING_FORMAT);
                    }
                }
                "message" => {
                    for part in item.content.iter().flatten() {
                        part.text.into_iter().for_each(|text| choice.push_text(Fragment::Literal(text)));
                        choice.refusal = choice.refusal.or(part.refusal);
                        choice.annotations.extend(part.annotations.iter().flatten().filter_map(Citation::annotation));
                        choice.logprobs = choice.logprobs.take().or_else(|| part.logprobs.and_then(logprobs));
                    }
                }
                _ if let Some(call) = item.call() => choice.push_call(call),
                _ if let Some(image) = item.image() => choice.media.push(image),
                // Other items are steps of tools that the vendor ran itself: the text after them says what was found.
                _ => choice.has_untranslated = true,
            }
        }
        if let Some((finish, native)) = self.finish(!choice.calls.is_empty()) {
            choice.finish = Some(finish);
            choice.native_finish = Some(native);
        }
        choice
    }
}

/// A list of probabilities in the client's form; `None` if it is empty.
pub(super) fn logprobs(list: &RawValue) -> Option<BytesMut> {
    let list = list.get();
    if !list.starts_with('[') || list[1..].trim_start().starts_with(']') {
        return None;
    }
    let mut out = BytesMut::with_capacity(list.len() + 32);
    for chunk in ["{\"content\":", list, ",\"refusal\":null}"] {
        out.extend_from_slice(chunk.as_bytes());
    }
    Some(out)
}

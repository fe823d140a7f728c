//! Reads a non-streamed response.

use std::borrow::Cow;

use bytes::Bytes;
use http::HeaderMap;
use serde::Deserialize;
use serde_json::value::RawValue;
use tidegate_json::{JsonStr, Text};

use super::{
    OUTPUT_TOOL, REASONING_FORMAT, finish_reason,
    usage::{Counts, Reported},
};
use crate::{
    model::{
        api::Api,
        choice::{Choice, WriteResponse, complete},
        completion::Completion,
        content::{Annotation, Call, DetailBody, Fragment, Source},
        facts::{Facts, FinishReason, Stamp},
        failure::{Failure, FailureKind, classify},
        response_options::ResponseOptions,
        unknown,
    },
    protocols::anthropic::client,
};

/// Translates the upstream's response.
pub(crate) fn read_completion(body: Bytes, stamp: &Stamp, wanted: &ResponseOptions, write: WriteResponse) -> Result<Completion, Failure> {
    let mut reduced = Vec::new();
    let message: Message<'_> = unknown::parse(&body, &mut reduced, KNOWN_TYPES)
        .ok_or_else(|| Failure::seen(FailureKind::Malformed, "the provider's response is not in the Messages API format"))?;
    if let Some(error) = &message.error {
        return Err(failure(error, &body));
    }
    if message.content.is_empty() && message.stop_reason.is_none() {
        return Err(Failure::seen(FailureKind::Empty, "the provider's response was empty"));
    }
    let mut facts = Facts { upstream_id: message.id.as_deref().map(str::to_owned), ..Facts::default() };
    message.content.iter().for_each(|block| block.meter(&mut facts));
    if let Some(usage) = &message.usage {
        Counts::default().absorb(usage, &mut facts);
    }
    message.stop_details.iter().for_each(|details| details.meter(&mut facts));
    facts.stop_sequence = message.stop_sequence.as_deref().map(Into::into);
    let choice = message.into_choice();
    if wanted.api == Api::Messages && wanted.forwards {
        choice.note(&mut facts);
        return Ok(client::read_completion(&body, stamp, facts));
    }
    complete(stamp, facts, wanted, &[choice], write)
}

/// The types of events, blocks and deltas whose fields are read.
pub(super) const KNOWN_TYPES: &[&str] = &[
    "message",
    "error",
    "message_start",
    "message_delta",
    "content_block_start",
    "content_block_delta",
    "text",
    "thinking",
    "redacted_thinking",
    "tool_use",
    "server_tool_use",
    "text_delta",
    "input_json_delta",
    "thinking_delta",
    "signature_delta",
    "citations_delta",
];

#[derive(Deserialize)]
struct Message<'a> {
    #[serde(borrow, default)]
    id: Option<Text<'a>>,
    #[serde(borrow, default)]
    content: Vec<Block<'a>>,
    #[serde(borrow, default)]
    stop_reason: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    stop_sequence: Option<Text<'a>>,
    #[serde(borrow, default)]
    stop_details: Option<StopDetails<'a>>,
    #[serde(borrow, default)]
    usage: Option<Reported<'a>>,
    #[serde(borrow, default)]
    error: Option<ErrorDetail<'a>>,
}

/// A content block, whole or as a stream begins it. It has optional fields and is no tagged enum, because serde would buffer that.
#[derive(Debug, Deserialize)]
pub(super) struct Block<'a> {
    #[serde(borrow, rename = "type")]
    pub(super) kind: Text<'a>,
    #[serde(borrow, default)]
    pub(super) text: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub(super) thinking: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub(super) signature: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub(super) data: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub(super) id: Option<Text<'a>>,
    #[serde(borrow, default)]
    pub(super) name: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub(super) input: Option<&'a RawValue>,
    #[serde(borrow, default)]
    citations: Option<Vec<Citation<'a>>>,
}

impl<'a> Block<'a> {
    /// Counts the server tools that are billed and not in the usage: Claude's code execution, and Bedrock's system tools.
    pub(super) fn meter(&self, facts: &mut Facts) {
        match self.name.filter(|_| &*self.kind == "server_tool_use").map(JsonStr::inner) {
            Some(name) if name.ends_with("code_execution") => facts.count_metered("code_execution"),
            Some("nova_grounding") => facts.count_metered("nova_grounding"),
            Some("nova_code_interpreter") => facts.count_metered("nova_code_interpreter"),
            _ => {}
        }
    }

    /// Whether this is the tool that is used for structured output.
    pub(super) fn is_output(&self) -> bool {
        self.name.is_some_and(|name| name.inner() == OUTPUT_TOOL)
    }
}

/// Why a classifier stopped the model.
#[derive(Debug, Deserialize)]
pub(super) struct StopDetails<'a> {
    #[serde(borrow, default)]
    pub(super) explanation: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    category: Option<Text<'a>>,
}

impl StopDetails<'_> {
    /// Anthropic and the clouds bill refusals of these categories like any response. The others are free.
    pub(super) fn meter(&self, facts: &mut Facts) {
        if matches!(self.category.as_deref(), Some("bio" | "frontier_llm" | "reasoning_extraction")) {
            facts.extras().is_billed_refusal = true;
        }
    }
}

/// The source of a statement: a search result, or a position in a document of the request.
#[derive(Debug, Deserialize)]
pub(super) struct Citation<'a> {
    #[serde(borrow, default)]
    url: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    source: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    title: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    document_title: Option<JsonStr<'a>>,
    #[serde(default)]
    document_index: Option<u64>,
    #[serde(borrow, default)]
    cited_text: Option<JsonStr<'a>>,
}

impl<'a> Citation<'a> {
    /// The source in the client's form. `range` is the part of the response that it supports, in characters.
    pub(super) fn annotation(&self, range: (u64, u64)) -> Option<Annotation<'a>> {
        let source = match (self.url.or(self.source), self.document_index) {
            (Some(url), _) => Source::Url(url),
            (None, Some(index)) => Source::Document(index),
            (None, None) => return None,
        };
        Some(Annotation { source, title: self.title.or(self.document_title), quote: self.cited_text, range })
    }
}

impl<'a> Message<'a> {
    fn into_choice(self) -> Choice<'a> {
        let mut choice = Choice::default();
        let mut has_output = false;
        let mut counted = Counted::default();
        for block in &self.content {
            match &*block.kind {
                "text" if let Some(text) = block.text => {
                    annotate(&mut choice, &mut counted, text, block.citations.as_deref().unwrap_or_default());
                    choice.push_text(Fragment::Literal(text));
                }
                "thinking" => {
                    let signature = block.signature.filter(|signature| !signature.is_empty());
                    let body = DetailBody::Text { text: block.thinking, signature };
                    choice.push_detail(body, REASONING_FORMAT);
                }
                "redacted_thinking" => {
                    let Some(data) = block.data else { continue };
                    let body = DetailBody::Encrypted { data, id: None };
                    choice.push_detail(body, REASONING_FORMAT);
                }
                "tool_use" if block.is_output() => {
                    has_output = true;
                    block.input.into_iter().for_each(|input| choice.push_text(Fragment::Json(input.get())));
                }
                "tool_use" if let (Some(id), Some(name)) = (&block.id, block.name) => {
                    let arguments = Fragment::Json(block.input.map_or("{}", RawValue::get));
                    choice.push_call(Call { id: Cow::clone(&id.0), name, arguments });
                }
                // Tools that the upstream ran itself, and their results: the text after them says what was found.
                _ => choice.has_untranslated = true,
            }
        }
        choice.native_finish = self.stop_reason;
        choice.finish = self.stop_reason.map(|native| normal_finish(native, has_output, !choice.calls.is_empty()));
        choice.refusal = self.stop_details.and_then(|details| details.explanation);
        choice
    }
}

/// A model that "called" the tool for structured output has simply responded. Some copies of the API end tool calls with `end_turn`.
pub(super) fn normal_finish(native: JsonStr<'_>, has_output: bool, has_calls: bool) -> FinishReason {
    match finish_reason(native.inner()) {
        FinishReason::ToolCalls if has_output => FinishReason::Stop,
        FinishReason::Stop if has_calls => FinishReason::ToolCalls,
        reason => reason,
    }
}

/// The length of the first chunks of a choice's text, so that each chunk is measured once.
#[derive(Default)]
struct Counted {
    chunks: usize,
    characters: u64,
}

fn annotate<'a>(choice: &mut Choice<'a>, counted: &mut Counted, text: JsonStr<'a>, citations: &[Citation<'a>]) {
    if citations.is_empty() {
        return;
    }
    let characters = |chunk: &Fragment<'_>| chunk.characters() as u64;
    let start = counted.characters + choice.text[counted.chunks..].iter().map(characters).sum::<u64>();
    *counted = Counted { chunks: choice.text.len(), characters: start };
    let end = start + characters(&Fragment::Literal(text));
    choice.annotations.extend(citations.iter().filter_map(|citation| citation.annotation((start, end))));
}

/// The `error` object that replaces a response or ends a stream.
#[derive(Debug, Deserialize)]
pub(super) struct ErrorDetail<'a> {
    #[serde(borrow, default, rename = "type")]
    kind: Option<Text<'a>>,
}

/// The meaning of an error that came with status 200; `body` is the whole object that contained it.
pub(super) fn failure(error: &ErrorDetail<'_>, body: &[u8]) -> Failure {
    let status = match error.kind.as_deref() {
        Some("invalid_request_error") => 400,
        Some("authentication_error") => 401,
        Some("billing_error") => 402,
        Some("permission_error") => 403,
        Some("not_found_error") => 404,
        Some("request_too_large") => 413,
        Some("rate_limit_error") => 429,
        Some("timeout_error") => 504,
        Some("overloaded_error") => 529,
        _ => 500,
    };
    classify(status, &HeaderMap::new(), body, 0)
}

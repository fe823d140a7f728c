//! Writes a response as items, and reports them in events.
//!
//! An item is announced, grows in deltas, and is repeated as a whole at its end; the last event repeats all items. Clients differ in what they
//! read: some the deltas, some the end of each item, some only the last event. A whole response has the same items without the events.

mod ending;

use std::{collections::BTreeMap, sync::Arc};

use bytes::{BufMut, BytesMut};
use tidegate_json::{Json, JsonStr};

use self::ending::{write_refusal, write_summary, write_text};
use super::{Context, begin, end_unfinished, error, write_completed_at, write_settings};
use crate::{
    model::{
        choice::Choice,
        content::{Annotation, Call, Detail, Fragment, Media, Source},
        custom::{InputReader, is_in},
        delta::{Delta, End},
        error::ErrorBody,
        facts::{Facts, FinishReason, Stamp},
        response_options::ResponseOptions,
        seal,
    },
    protocols::openai_responses::provider::REASONING_FORMAT,
};

/// Writes one stream.
#[derive(Debug)]
pub(crate) struct StreamWriter {
    events: Events,
    context: Arc<Context>,
    open: Open,
    /// The items that have ended, as JSON, separated by commas.
    output: BytesMut,
    /// Number of items that have begun, which is the index of the next one.
    items: u32,
    finish: Option<FinishReason>,
}

/// Writes events and numbers them.
#[derive(Debug)]
struct Events {
    /// Whether events are written; false for a whole response.
    wanted: bool,
    sequence: u64,
}

/// The item that is growing at the moment. Only calls can grow in parallel.
#[derive(Debug)]
enum Open {
    Nothing,
    Message(Message),
    Reasoning(Reasoning),
    Calls(BTreeMap<u32, OpenCall>),
}

/// The index of an item in the output, and its id.
#[derive(Debug)]
struct OutputItem {
    index: u32,
    id: String,
}

/// The texts are as written in JSON, without quotes.
#[derive(Debug)]
struct Message {
    place: OutputItem,
    text: Option<BytesMut>,
    refusal: Option<BytesMut>,
    /// The annotations as JSON, separated by commas.
    annotations: BytesMut,
    annotated: u32,
    logprobs: BytesMut,
}

#[derive(Debug)]
struct Reasoning {
    place: OutputItem,
    text: Option<BytesMut>,
    /// The number of the reasoning block at the vendor. A block with another number becomes another item here.
    block: u32,
    /// The seal with its quotes.
    seal: BytesMut,
}

#[derive(Debug)]
struct OpenCall {
    place: OutputItem,
    words: &'static CallWords,
    /// The fields that are known from the beginning, as JSON.
    head: BytesMut,
    /// The arguments or the text for the tool so far.
    said: BytesMut,
    /// Extracts the text for a custom tool from the arguments of the function that the upstream called instead.
    input: Option<InputReader>,
}

/// The names that this API uses for the parts of a call.
#[derive(Debug)]
struct CallWords {
    kind: &'static str,
    /// The beginning of the ids.
    id: &'static str,
    /// The name of the field with the arguments or the text for the tool.
    said: &'static str,
    delta: &'static str,
    done: &'static str,
    /// The value of that field if the model wrote nothing.
    nothing: &'static [u8],
}

static FUNCTION: CallWords = CallWords {
    kind: "function_call",
    id: "fc",
    said: "arguments",
    delta: "response.function_call_arguments.delta",
    done: "response.function_call_arguments.done",
    nothing: b"{}",
};
static CUSTOM: CallWords = CallWords {
    kind: "custom_tool_call",
    id: "ctc",
    said: "input",
    delta: "response.custom_tool_call_input.delta",
    done: "response.custom_tool_call_input.done",
    nothing: b"",
};

impl StreamWriter {
    /// Bytes that are kept for the last event, except for the text and arguments of the open item.
    pub(crate) fn buffered(&self) -> usize {
        match &self.open {
            Open::Message(message) => self.output.len() + message.annotations.len() + message.logprobs.len(),
            Open::Nothing | Open::Reasoning(_) | Open::Calls(_) => self.output.len(),
        }
    }

    pub(crate) fn new(wanted: &ResponseOptions) -> Self {
        Self {
            events: Events { wanted: true, sequence: 0 },
            context: wanted.context.clone().unwrap_or_default(),
            open: Open::Nothing,
            output: BytesMut::new(),
            items: 0,
            finish: None,
        }
    }

    /// Appends the events for a delta.
    pub(crate) fn write(&mut self, stamp: &Stamp, delta: &Delta<'_>, out: &mut BytesMut) {
        self.begin(stamp, out);
        match delta {
            Delta::Text(text) => self.text(stamp, *text, out),
            Delta::Refusal(text) => self.refusal(stamp, *text, out),
            Delta::Reasoning(Some(detail)) => self.write_reasoning(stamp, detail, out),
            Delta::CallBegins { index, id, name } => self.call_begins(stamp, *index, id, *name, out),
            Delta::CallArguments { index, arguments } => self.call_arguments(*index, *arguments, out),
            Delta::Call { index, call: Call { id, name, arguments } } => {
                self.call_begins(stamp, *index, id, *name, out);
                self.call_arguments(*index, *arguments, out);
            }
            Delta::Media { media, .. } => self.image(stamp, media, out),
            Delta::Annotations(annotations) => self.annotations(stamp, annotations, out),
            Delta::Logprobs(logprobs) => self.logprobs(logprobs),
            Delta::Finish { reason, refusal, .. } => {
                if let Some(refusal) = refusal {
                    self.refusal(stamp, *refusal, out);
                }
                self.end_item(out);
                self.finish = self.finish.or(Some(*reason));
            }
            // The client does not want to read this reasoning block.
            Delta::Reasoning(None) => {}
        }
    }

    /// Appends the last event, with the whole response.
    pub(crate) fn close(&mut self, end: &End<'_>, out: &mut BytesMut) {
        self.begin(end.stamp, out);
        self.end_item(out);
        let (status, _) = status(self.finish);
        let mut response = self.response(end.stamp, end.facts);
        write_completed_at(&mut response, self.finish, end.closing);
        super::write_closing(&mut response, end.facts.usage.as_ref(), None, end.closing);
        response.push(b'}');
        let name = match status {
            "incomplete" => "response.incomplete",
            "failed" => "response.failed",
            _ => "response.completed",
        };
        self.events.write(out, name, |json| json.raw_at("response", &response));
    }

    /// Ends a stream that failed: writes the items so far, and why there are no more.
    pub(crate) fn fail(&mut self, stamp: &Stamp, body: &ErrorBody<'_>, out: &mut BytesMut) {
        self.begin(stamp, out);
        let mut response = Vec::with_capacity(512 + self.output.len());
        begin(stamp, "failed", Some(&error::of_response(body)), None, &mut response);
        self.write_output(&mut response);
        end_unfinished(&self.context.repeated, &mut response);
        body.write_siblings(&mut Json::continuing(&mut response));
        response.push(b'}');
        self.events.write(out, "response.failed", |json| json.raw_at("response", &response));
    }

    /// The response up to its usage, without its closing brace.
    fn response(&self, stamp: &Stamp, facts: &Facts) -> Vec<u8> {
        let (status, incomplete) = status(self.finish);
        let mut response = Vec::with_capacity(1024 + self.output.len());
        let failed = br#"{"code":"server_error","message":"The provider failed while it generated the answer"}"#.as_slice();
        begin(stamp, status, (status == "failed").then_some(failed), incomplete, &mut response);
        self.write_output(&mut response);
        write_settings(&self.context.repeated, facts.service_tier.as_deref(), &mut response);
        response
    }

    fn write_output(&self, response: &mut Vec<u8>) {
        response.push(b'[');
        response.extend_from_slice(&self.output);
        response.push(b']');
    }

    /// Writes the first two events; clients ignore all events that come before them.
    pub(crate) fn begin(&mut self, stamp: &Stamp, out: &mut BytesMut) {
        if self.events.sequence > 0 || !self.events.wanted {
            return;
        }
        let mut response = Vec::with_capacity(1024);
        begin(stamp, "in_progress", None, None, &mut response);
        self.write_output(&mut response);
        end_unfinished(&self.context.repeated, &mut response);
        response.push(b'}');
        for name in ["response.created", "response.in_progress"] {
            self.events.write(out, name, |json| json.raw_at("response", &response));
        }
    }

    fn place(&mut self, stamp: &Stamp, kind: &str) -> OutputItem {
        let index = self.items;
        self.items += 1;
        let generation = stamp.generation_id.strip_prefix("gen-").unwrap_or(&stamp.generation_id);
        OutputItem { index, id: format!("{kind}_{generation}_{index}") }
    }

    /// Begins a message unless one is growing.
    fn begin_message(&mut self, stamp: &Stamp, out: &mut BytesMut) {
        if !matches!(self.open, Open::Message(_)) {
            self.end_item(out);
            let place = self.place(stamp, "msg");
            self.events.write(out, "response.output_item.added", |json| {
                json.key("output_index");
                json.integer(place.index);
                json.object_at("item");
                json.string_at("type", "message");
                json.string_at("id", &place.id);
                json.string_at("status", "in_progress");
                json.string_at("role", "assistant");
                json.array_at("content");
                json.close_array();
                json.close_object();
            });
            let annotations = BytesMut::new();
            let logprobs = BytesMut::new();
            self.open = Open::Message(Message { place, text: None, refusal: None, annotations, annotated: 0, logprobs });
        }
    }

    fn text(&mut self, stamp: &Stamp, text: Fragment<'_>, out: &mut BytesMut) {
        // Parts are numbered in the order in which they begin, and the text must be the first. So a text after a refusal begins a new message.
        if matches!(&self.open, Open::Message(Message { text: None, refusal: Some(_), .. })) {
            self.end_item(out);
        }
        self.begin_message(stamp, out);
        let Self { events, open: Open::Message(Message { place, text: whole, .. }), .. } = self else { return };
        let whole = whole.get_or_insert_with(|| {
            events.write(out, "response.content_part.added", |json| {
                place.write_part(0, json);
                json.object_at("part");
                write_text(b"", b"", b"", json);
                json.close_object();
            });
            BytesMut::new()
        });
        let start = whole.len();
        text.write_inner(&mut Json::new(whole));
        events.write(out, "response.output_text.delta", |json| {
            place.write_part(0, json);
            json.inner_at("delta", &whole[start..]);
            json.array_at("logprobs");
            json.close_array();
        });
    }

    fn refusal(&mut self, stamp: &Stamp, text: JsonStr<'_>, out: &mut BytesMut) {
        self.begin_message(stamp, out);
        let Self { events, open: Open::Message(Message { place, text: said, refusal, .. }), .. } = self else { return };
        let part = u32::from(said.is_some());
        let whole = refusal.get_or_insert_with(|| {
            events.write(out, "response.content_part.added", |json| {
                place.write_part(part, json);
                json.object_at("part");
                write_refusal(b"", json);
                json.close_object();
            });
            BytesMut::new()
        });
        whole.extend_from_slice(text.inner().as_bytes());
        events.write(out, "response.refusal.delta", |json| {
            place.write_part(part, json);
            json.literal_at("delta", text);
        });
    }

    fn annotations(&mut self, stamp: &Stamp, annotations: &[Annotation<'_>], out: &mut BytesMut) {
        self.begin_message(stamp, out);
        let Self { events, open: Open::Message(message), .. } = self else { return };
        for annotation in annotations {
            // This API cannot refer to documents of the request.
            let Source::Url(url) = annotation.source else { continue };
            let start = message.annotations.len();
            let mut json = Json::new(&mut message.annotations);
            json.open_object();
            json.string_at("type", "url_citation");
            json.literal_at("url", url);
            json.key("title");
            match annotation.title {
                Some(title) => json.literal(title),
                None => json.string(""),
            }
            json.key("start_index");
            json.integer(annotation.range.0);
            json.key("end_index");
            json.integer(annotation.range.1);
            json.close_object();
            let written = message.annotations[start..].strip_prefix(b",").unwrap_or(&message.annotations[start..]);
            events.write(out, "response.output_text.annotation.added", |json| {
                message.place.write_part(0, json);
                json.key("annotation_index");
                json.integer(message.annotated);
                json.raw_at("annotation", written);
            });
            message.annotated += 1;
        }
    }

    /// Keeps probabilities for the end of the text, because they come after the text that they belong to.
    fn logprobs(&mut self, logprobs: &[u8]) {
        let list = logprobs.strip_prefix(b"{\"content\":[").and_then(|rest| rest.strip_suffix(b"],\"refusal\":null}"));
        if let (Open::Message(message), Some(list)) = (&mut self.open, list) {
            if !message.logprobs.is_empty() {
                message.logprobs.put_u8(b',');
            }
            message.logprobs.extend_from_slice(list);
        }
    }

    fn write_reasoning(&mut self, stamp: &Stamp, detail: &Detail<'_>, out: &mut BytesMut) {
        // A seal that comes as a block of its own belongs to the summary before it.
        let continues = |reasoning: &Reasoning| reasoning.seal.is_empty() && (reasoning.block == detail.index || detail.text().is_none());
        if !matches!(&self.open, Open::Reasoning(reasoning) if continues(reasoning)) {
            self.end_item(out);
            let place = self.place(stamp, "rs");
            self.events.write(out, "response.output_item.added", |json| {
                json.key("output_index");
                json.integer(place.index);
                json.object_at("item");
                json.string_at("type", "reasoning");
                json.string_at("id", &place.id);
                json.array_at("summary");
                json.close_array();
                json.close_object();
            });
            self.open = Open::Reasoning(Reasoning { place, text: None, block: detail.index, seal: BytesMut::new() });
        }
        let Self { events, open: Open::Reasoning(reasoning), .. } = self else { return };
        if let Some(text) = detail.text() {
            let Reasoning { place, text: whole, .. } = reasoning;
            let whole = whole.get_or_insert_with(|| {
                events.write(out, "response.reasoning_summary_part.added", |json| {
                    place.write_summary(json);
                    json.object_at("part");
                    write_summary(b"", json);
                    json.close_object();
                });
                BytesMut::new()
            });
            whole.extend_from_slice(text.inner().as_bytes());
            events.write(out, "response.reasoning_summary_text.delta", |json| {
                place.write_summary(json);
                json.literal_at("delta", text);
            });
        }
        seal::write(detail, REASONING_FORMAT, &mut Json::new(&mut reasoning.seal));
    }

    fn call_begins(&mut self, stamp: &Stamp, number: u32, id: &str, name: JsonStr<'_>, out: &mut BytesMut) {
        if !matches!(self.open, Open::Calls(_)) {
            self.end_item(out);
            self.open = Open::Calls(BTreeMap::new());
        }
        let is_custom = is_in(&self.context.custom, name);
        let (words, input) = if is_custom { (&CUSTOM, Some(InputReader::default())) } else { (&FUNCTION, None) };
        let place = self.place(stamp, words.id);
        let mut head = BytesMut::with_capacity(128);
        let mut json = Json::new(&mut head);
        json.string_at("type", words.kind);
        json.string_at("id", &place.id);
        json.string_at("call_id", id);
        let namespaced = &self.context.namespaced;
        match namespaced.get(namespaced.partition_point(|tool| &*tool.flat < name.inner())).filter(|tool| tool.flat == name.inner()) {
            Some(tool) => {
                json.string_at("name", &tool.name);
                json.string_at("namespace", &tool.namespace);
            }
            None => json.literal_at("name", name),
        }
        self.events.write(out, "response.output_item.added", |json| {
            json.key("output_index");
            json.integer(place.index);
            json.object_at("item");
            json.buffer().extend_from_slice(&head);
            json.string_at(words.said, "");
            json.string_at("status", "in_progress");
            json.close_object();
        });
        if let Open::Calls(calls) = &mut self.open {
            calls.insert(number, OpenCall { place, words, head, said: BytesMut::new(), input });
        }
    }

    fn call_arguments(&mut self, number: u32, arguments: Fragment<'_>, out: &mut BytesMut) {
        let Self { events, open: Open::Calls(calls), .. } = self else { return };
        let Some(call) = calls.get_mut(&number) else { return };
        let start = call.said.len();
        match &mut call.input {
            Some(input) => input.push(arguments, &mut call.said),
            None => arguments.write_inner(&mut Json::new(&mut call.said)),
        }
        call.tell(start, events, out);
    }

    /// Writes an image as an item of the vendor's own tool for making images. There is no such item for audio.
    fn image(&mut self, stamp: &Stamp, media: &Media<'_>, out: &mut BytesMut) {
        if media.is_audio() {
            return;
        }
        self.end_item(out);
        let place = self.place(stamp, "ig");
        let mut item = BytesMut::with_capacity(media.data.len() + 128);
        let mut json = Json::new(&mut item);
        json.open_object();
        json.string_at("type", "image_generation_call");
        json.string_at("id", &place.id);
        json.string_at("status", "completed");
        json.plain_at("result", media.data);
        json.close_object();
        for name in ["response.output_item.added", "response.output_item.done"] {
            self.events.write_item(out, name, &place, &item);
        }
        self.keep(&item);
    }
}

/// A whole response up to its usage, without its closing brace. This API has only one choice.
pub(crate) fn write_response(stamp: &Stamp, facts: &Facts, wanted: &ResponseOptions, choices: &[Choice<'_>]) -> Vec<u8> {
    let mut writer = StreamWriter::new(wanted);
    writer.events.wanted = false;
    let nowhere = &mut BytesMut::new();
    if let Some(choice) = choices.first() {
        choice.for_each(wanted.reasoning_visibility, |delta| writer.write(stamp, delta, nowhere));
    }
    writer.end_item(nowhere);
    writer.response(stamp, facts)
}

/// The status of a response that ended for this reason, and why it is incomplete.
fn status(finish: Option<FinishReason>) -> (&'static str, Option<&'static str>) {
    match finish {
        Some(FinishReason::Length) => ("incomplete", Some("max_output_tokens")),
        Some(FinishReason::ContentFilter) => ("incomplete", Some("content_filter")),
        Some(FinishReason::Error) => ("failed", None),
        Some(FinishReason::Stop | FinishReason::ToolCalls) | None => ("completed", None),
    }
}

impl OpenCall {
    /// Reports the arguments or the text after the offset `start`.
    fn tell(&self, start: usize, events: &mut Events, out: &mut BytesMut) {
        if self.said.len() > start {
            events.write(out, self.words.delta, |json| {
                self.place.write(json);
                json.inner_at("delta", &self.said[start..]);
            });
        }
    }
}

impl OutputItem {
    fn write(&self, json: &mut Json<'_>) {
        json.string_at("item_id", &self.id);
        json.key("output_index");
        json.integer(self.index);
    }

    fn write_part(&self, part: u32, json: &mut Json<'_>) {
        self.write(json);
        json.key("content_index");
        json.integer(part);
    }

    /// Writes where a reasoning block stands; it is always a summary with one part.
    fn write_summary(&self, json: &mut Json<'_>) {
        self.write(json);
        json.key("summary_index");
        json.integer(0);
    }
}

impl Events {
    fn write(&mut self, out: &mut BytesMut, name: &'static str, fields: impl FnOnce(&mut Json<'_>)) {
        if !self.wanted {
            return;
        }
        for chunk in ["event: ", name, "\ndata: "] {
            out.extend_from_slice(chunk.as_bytes());
        }
        let mut json = Json::new(out);
        json.open_object();
        json.string_at("type", name);
        json.key("sequence_number");
        json.integer(self.sequence);
        self.sequence += 1;
        fields(&mut json);
        json.close_object();
        out.extend_from_slice(b"\n\n");
    }

    fn write_item(&mut self, out: &mut BytesMut, name: &'static str, place: &OutputItem, item: &[u8]) {
        self.write(out, name, |json| {
            json.key("output_index");
            json.integer(place.index);
            json.raw_at("item", item);
        });
    }
}

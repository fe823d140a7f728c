//! Writes a stream as blocks, one after the other; each block has a start, deltas and an end.

use std::collections::BTreeMap;

use bytes::BytesMut;
use tidegate_json::{Json, JsonStr};

use super::{usage, write_stop_reason};
use crate::{
    model::{
        content::{Annotation, Call, Detail, Fragment, Media, Source},
        delta::{Delta, End},
        facts::{Closing, Stamp},
        response_options::ResponseOptions,
        seal,
    },
    protocols::anthropic::provider::REASONING_FORMAT,
};

/// Writes one stream.
#[derive(Debug, Default)]
pub(crate) struct StreamWriter {
    begun: bool,
    /// Number of blocks that have begun, which is the index of the next one.
    blocks: u32,
    open: Open,
    /// Calls that began while another one was open. This API has only one open block at a time, but upstreams may return to an earlier call.
    waiting: BTreeMap<u32, Waiting>,
    stop_sequences: Vec<String>,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Open {
    #[default]
    Nothing,
    Text,
    Image,
    /// The number of the reasoning block at the vendor. A block with another number becomes another block here.
    Reasoning(u32),
    /// The number of the call in the upstream's deltas.
    Call(u32),
}

/// The texts are as written in JSON: the name with its quotes, the arguments without.
#[derive(Debug)]
struct Waiting {
    id: String,
    name: String,
    arguments: BytesMut,
}

impl StreamWriter {
    pub(crate) fn new(wanted: &ResponseOptions) -> Self {
        Self { stop_sequences: wanted.stop_sequences.clone(), ..Self::default() }
    }

    /// Appends the events for a delta.
    pub(crate) fn write(&mut self, stamp: &Stamp, delta: &Delta<'_>, out: &mut BytesMut) {
        self.begin(stamp, out);
        match delta {
            Delta::Text(text) => self.text(*text, out),
            Delta::Refusal(text) => self.text(Fragment::Literal(*text), out),
            Delta::Reasoning(Some(detail)) => self.write_reasoning(detail, out),
            Delta::CallBegins { index, id, name } => self.call_begins(*index, id, *name, out),
            Delta::CallArguments { index, arguments } => self.call_arguments(*index, *arguments, out),
            Delta::Call { index, call: Call { id, name, arguments } } => {
                self.call_begins(*index, id, *name, out);
                self.call_arguments(*index, *arguments, out);
            }
            Delta::Annotations(annotations) => self.citations(annotations, out),
            Delta::Finish { refusal, .. } => {
                if let Some(refusal) = refusal {
                    self.text(Fragment::Literal(*refusal), out);
                }
                self.end_block(out);
            }
            Delta::Media { media, .. } if !media.is_audio() => self.begin_block(Open::Image, out, |json| write_image(media, json)),
            // This API has no place for audio or probabilities, and the client does not want to read a hidden reasoning block.
            Delta::Reasoning(None) | Delta::Media { .. } | Delta::Logprobs(_) => {}
        }
    }

    /// Appends the last events: why the model stopped, and what the response cost.
    pub(crate) fn close(&mut self, end: &End<'_>, out: &mut BytesMut) {
        self.begin(end.stamp, out);
        self.end_block(out);
        let mut counts = Vec::with_capacity(256);
        usage::write_usage(&mut counts, end.facts.usage.as_ref(), None, end.closing);
        event(out, "message_delta", |json| {
            json.object_at("delta");
            write_stop_reason(end.facts, &self.stop_sequences, json);
            json.close_object();
            json.raw_at("usage", &counts);
        });
        stop(end, out);
    }

    fn begin(&mut self, stamp: &Stamp, out: &mut BytesMut) {
        if std::mem::replace(&mut self.begun, true) {
            return;
        }
        event(out, "message_start", |json| {
            json.object_at("message");
            json.string_at("id", &stamp.generation_id);
            json.string_at("type", "message");
            json.string_at("role", "assistant");
            json.string_at("model", &stamp.model);
            json.string_at("provider", &stamp.provider);
            json.array_at("content");
            json.close_array();
            json.key("stop_reason");
            json.null();
            json.key("stop_sequence");
            json.null();
            super::write_unused_fields(json);
            // Usage is not known yet; the last event has it.
            let mut counts = Vec::with_capacity(256);
            usage::write_usage(&mut counts, None, None, &Closing::default());
            json.raw_at("usage", &counts);
            json.close_object();
        });
    }

    fn begin_block(&mut self, open: Open, out: &mut BytesMut, fields: impl FnOnce(&mut Json<'_>)) {
        self.end_block(out);
        let index = self.blocks;
        self.blocks += 1;
        self.open = open;
        event(out, "content_block_start", |json| {
            json.key("index");
            json.integer(index);
            json.object_at("content_block");
            fields(json);
            json.close_object();
        });
    }

    fn delta(&self, out: &mut BytesMut, kind: &str, fields: impl FnOnce(&mut Json<'_>)) {
        event(out, "content_block_delta", |json| {
            json.key("index");
            json.integer(self.blocks - 1);
            json.object_at("delta");
            json.string_at("type", kind);
            fields(json);
            json.close_object();
        });
    }

    /// Ends the open block, and writes the calls that were waiting for its end.
    fn end_block(&mut self, out: &mut BytesMut) {
        if std::mem::take(&mut self.open) != Open::Nothing {
            let index = self.blocks - 1;
            event(out, "content_block_stop", |json| {
                json.key("index");
                json.integer(index);
            });
        }
        for (number, Waiting { id, name, arguments }) in std::mem::take(&mut self.waiting) {
            self.begin_block(Open::Call(number), out, |json| write_call(&id, &name, json));
            if !arguments.is_empty() {
                self.delta(out, "input_json_delta", |json| json.inner_at("partial_json", &arguments));
            }
            self.end_block(out);
        }
    }

    fn begin_text(&mut self, out: &mut BytesMut) {
        if self.open != Open::Text {
            self.begin_block(Open::Text, out, |json| {
                json.string_at("type", "text");
                json.string_at("text", "");
            });
        }
    }

    fn text(&mut self, text: Fragment<'_>, out: &mut BytesMut) {
        self.begin_text(out);
        self.delta(out, "text_delta", |json| {
            json.key("text");
            text.write(json);
        });
    }

    fn write_reasoning(&mut self, detail: &Detail<'_>, out: &mut BytesMut) {
        let is_open = self.open == Open::Reasoning(detail.index);
        // A seal that comes as a block of its own belongs to the summary before it.
        let belongs = matches!(self.open, Open::Reasoning(_)) && detail.text().is_none();
        let mut seal = BytesMut::new();
        let is_sealed = seal::write(detail, REASONING_FORMAT, &mut Json::new(&mut seal));
        if !is_open && !belongs && detail.text().is_none() && is_sealed && detail.is_encrypted() {
            self.begin_block(Open::Reasoning(detail.index), out, |json| {
                json.string_at("type", "redacted_thinking");
                json.raw_at("data", &seal);
            });
            return self.end_block(out);
        }
        if !is_open && !belongs {
            self.begin_block(Open::Reasoning(detail.index), out, |json| {
                json.string_at("type", "thinking");
                json.string_at("thinking", "");
                json.string_at("signature", "");
            });
        }
        if let Some(text) = detail.text() {
            self.delta(out, "thinking_delta", |json| json.literal_at("thinking", text));
        }
        if is_sealed {
            self.delta(out, "signature_delta", |json| json.raw_at("signature", &seal));
            self.end_block(out);
        }
    }

    fn call_begins(&mut self, number: u32, id: &str, name: JsonStr<'_>, out: &mut BytesMut) {
        let name = name.literal();
        if matches!(self.open, Open::Call(_)) {
            self.waiting.insert(number, Waiting { id: id.to_owned(), name: name.to_owned(), arguments: BytesMut::new() });
        } else {
            self.begin_block(Open::Call(number), out, |json| write_call(id, name, json));
        }
    }

    fn call_arguments(&mut self, number: u32, arguments: Fragment<'_>, out: &mut BytesMut) {
        if self.open == Open::Call(number) {
            self.delta(out, "input_json_delta", |json| {
                json.key("partial_json");
                arguments.write(json);
            });
        } else if let Some(waiting) = self.waiting.get_mut(&number) {
            arguments.write_inner(&mut Json::new(&mut waiting.arguments));
        }
    }

    fn citations(&mut self, annotations: &[Annotation<'_>], out: &mut BytesMut) {
        // OpenRouter sends the sources before the text. A call must not be cut.
        if matches!(self.open, Open::Call(_)) {
            return;
        }
        self.begin_text(out);
        for annotation in annotations {
            self.delta(out, "citations_delta", |json| {
                json.object_at("citation");
                write_citation(annotation, json);
                json.close_object();
            });
        }
    }
}

fn write_call(id: &str, name: &str, json: &mut Json<'_>) {
    json.string_at("type", "tool_use");
    json.string_at("id", id);
    json.copy("name", name);
    json.object_at("input");
    json.close_object();
}

/// Writes the fields of a citation. Clients need all of them.
pub(super) fn write_citation(annotation: &Annotation<'_>, json: &mut Json<'_>) {
    match annotation.source {
        Source::Url(url) => {
            json.string_at("type", "web_search_result_location");
            json.literal_at("url", url);
            json.string_at("encrypted_index", "");
            json.key("title");
        }
        Source::Document(index) => {
            json.string_at("type", "char_location");
            json.key("document_index");
            json.integer(index);
            json.key("start_char_index");
            json.integer(annotation.range.0);
            json.key("end_char_index");
            json.integer(annotation.range.1);
            json.key("document_title");
        }
    }
    match annotation.title {
        Some(title) => json.literal(title),
        None => json.null(),
    }
    json.key("cited_text");
    match annotation.quote {
        Some(quote) => json.literal(quote),
        None => json.string(""),
    }
}

/// Appends `message_stop`, which carries the router metadata.
pub(super) fn stop(end: &End<'_>, out: &mut BytesMut) {
    let mut data = b"event: message_stop\ndata: {\"type\":\"message_stop\"".to_vec();
    usage::write_metadata(&mut data, end.closing);
    data.extend_from_slice(b"}\n\n");
    out.extend_from_slice(&data);
}

fn event(out: &mut BytesMut, name: &'static str, fields: impl FnOnce(&mut Json<'_>)) {
    for chunk in ["event: ", name, "\ndata: "] {
        out.extend_from_slice(chunk.as_bytes());
    }
    let mut json = Json::new(out);
    json.open_object();
    json.string_at("type", name);
    fields(&mut json);
    json.close_object();
    out.extend_from_slice(b"\n\n");
}

/// The fields of a generated image. Claude makes none, so this is the block that a request has.
pub(super) fn write_image(media: &Media<'_>, json: &mut Json<'_>) {
    json.string_at("type", "image");
    json.object_at("source");
    json.string_at("type", "base64");
    json.plain_at("media_type", media.media_type);
    json.plain_at("data", media.data);
    json.close_object();
}

//! A streamed response: chunks, written without intermediate values.

use bytes::{BufMut, BytesMut};
use tidegate_json::Json;

use super::{CHUNK, NO_CHOICE, custom::CustomCalls, parts, preamble, write_closing};
use crate::model::{
    delta::{Delta, End},
    facts::Stamp,
    response_options::ResponseOptions,
    turn_order::TurnOrder,
};

/// Writes the chunks of one stream. Holds what repeats in every chunk, already encoded.
#[derive(Debug)]
pub(crate) struct StreamWriter {
    /// The bytes of a chunk up to the index of its first choice.
    head: Vec<u8>,
    /// One bit per choice that has already named its role; OpenAI names the role only in the first delta.
    introduced: u64,
    /// Whether usage comes in a chunk without any choice.
    usage_apart: bool,
    /// Custom tools, which take a text, and their calls so far.
    pub(super) custom: CustomCalls,
    /// Boxed, because a stream whose chunks are passed on never needs it.
    written: Option<Box<Written>>,
}

/// What the deltas so far were.
#[derive(Debug, Default)]
struct Written {
    /// The choice and index of the latest reasoning block.
    detail: Option<(u32, u32)>,
    annotations: u32,
    /// Of the first choice, in signed blocks and characters.
    order: TurnOrder,
}

impl StreamWriter {
    pub(crate) fn new(wanted: &ResponseOptions) -> Self {
        Self { head: Vec::new(), introduced: 0, usage_apart: wanted.usage_apart, custom: CustomCalls::of(&wanted.custom), written: None }
    }

    /// Whether the upstream's own chunks can be sent with a few edits.
    pub(crate) fn takes_chunks(&self) -> bool {
        !self.custom.are_offered()
    }

    pub(crate) fn write(&mut self, stamp: &Stamp, choice: u32, delta: &Delta<'_>, out: &mut BytesMut) {
        if choice == 0 {
            self.keep_order(stamp, delta, out);
        }
        if self.custom.are_offered() && self.write_custom(stamp, choice, delta, out) {
            return;
        }
        self.open(stamp, choice, out);
        match delta {
            Delta::Logprobs(logprobs) => {
                out.extend_from_slice(b"},\"logprobs\":");
                out.extend_from_slice(logprobs);
                out.extend_from_slice(UNFINISHED);
            }
            Delta::Finish { reason, native, refusal } => {
                let mut json = Json::new(out);
                if let Some(refusal) = refusal {
                    json.literal_at("refusal", *refusal);
                }
                json.close_object();
                json.string_at("finish_reason", reason.as_str());
                json.literal_at("native_finish_reason", *native);
                out.extend_from_slice(b"}]}\n\n");
            }
            _ => {
                self.written.get_or_insert_default().write_fields(choice, delta, &mut Json::new(out));
                out.put_u8(b'}');
                out.extend_from_slice(UNFINISHED);
            }
        }
    }

    /// Notes the place of a delta, and writes an unusual order before the choice ends.
    fn keep_order(&mut self, stamp: &Stamp, delta: &Delta<'_>, out: &mut BytesMut) {
        let Written { order, detail, .. } = &mut **self.written.get_or_insert_default();
        match delta {
            Delta::Text(text) => order.text(text.characters()),
            Delta::Reasoning(Some(detail)) if detail.holds_its_place() => order.reasoning(),
            Delta::CallBegins { .. } | Delta::Call { .. } => order.call(),
            Delta::Finish { .. } if let Some(entry) = order.entry(detail.map_or(0, |(_, index)| index as usize + 1)) => {
                self.open(stamp, 0, out);
                let mut json = Json::new(out);
                json.array_at("reasoning_details");
                json.raw_bytes(&entry);
                json.close_array();
                json.close_object();
                out.extend_from_slice(UNFINISHED);
            }
            _ => {}
        }
    }

    /// Appends the last chunk (a choice without text, usage, cost and router metadata) and `[DONE]`.
    pub(crate) fn close(&self, end: &End<'_>, out: &mut BytesMut) {
        let mut chunk = Vec::with_capacity(640);
        chunk.extend_from_slice(b"data: {");
        preamble(end.stamp, CHUNK, &mut chunk);
        let mut fields = Json::continuing(&mut chunk);
        fields.integer_at("created", end.created);
        fields.optional_string_at("service_tier", end.facts.service_tier.as_deref());
        fields.raw_at("choices", if self.usage_apart { b"[]" } else { NO_CHOICE });
        write_closing(&mut chunk, end.facts.usage.as_ref(), end.upstream_usage, end.closing);
        chunk.extend_from_slice(b"}\n\ndata: [DONE]\n\n");
        out.put_slice(&chunk);
    }

    /// Writes the beginning of a chunk, up to the first field of `delta`.
    pub(super) fn open(&mut self, stamp: &Stamp, choice: u32, out: &mut BytesMut) {
        if self.head.is_empty() {
            self.head = head(stamp);
        }
        out.extend_from_slice(&self.head);
        out.extend_from_slice(itoa::Buffer::new().format(choice).as_bytes());
        out.extend_from_slice(b",\"delta\":{");
        // Choices from the 64th on share the last bit; no upstream offers more than eight.
        let bit = 1 << choice.min(63);
        if self.introduced & bit == 0 {
            self.introduced |= bit;
            out.extend_from_slice(b"\"role\":\"assistant\"");
        }
    }
}

impl Written {
    /// The fields of `delta`.
    fn write_fields(&mut self, choice: u32, delta: &Delta<'_>, json: &mut Json<'_>) {
        match delta {
            Delta::Text(text) => {
                json.key("content");
                text.write(json);
            }
            Delta::Refusal(text) => json.literal_at("refusal", *text),
            Delta::Reasoning(None) | Delta::Logprobs(_) | Delta::Finish { .. } => {}
            Delta::Reasoning(Some(detail)) => {
                if let Some(text) = detail.text() {
                    json.literal_at("reasoning", text);
                }
                json.array_at("reasoning_details");
                let begins = self.detail.replace((choice, detail.index)) != Some((choice, detail.index));
                parts::detail(detail, begins.then_some(detail.format), json);
                json.close_array();
            }
            Delta::CallBegins { index, id, name } => {
                open_call(*index, json);
                json.string_at("id", id);
                json.string_at("type", "function");
                json.object_at("function");
                json.literal_at("name", *name);
                json.string_at("arguments", "");
                json.close_object();
                close_call(json);
            }
            Delta::CallArguments { index, arguments } => {
                open_call(*index, json);
                json.object_at("function");
                json.key("arguments");
                arguments.write(json);
                json.close_object();
                close_call(json);
            }
            Delta::Call { index, call } => {
                open_call(*index, json);
                parts::call(call, json);
                close_call(json);
            }
            Delta::Media { media, .. } if media.is_audio() => {
                json.key("audio");
                parts::audio(media, json);
            }
            Delta::Media { index, media } => {
                json.array_at("images");
                parts::image(media, *index, json);
                json.close_array();
            }
            Delta::Annotations(annotations) => {
                json.array_at("annotations");
                for annotation in *annotations {
                    parts::annotation(annotation, Some(self.annotations), json);
                    self.annotations = self.annotations.saturating_add(1);
                }
                json.close_array();
            }
        }
    }
}

pub(super) fn open_call(index: u32, json: &mut Json<'_>) {
    json.array_at("tool_calls");
    json.open_object();
    json.key("index");
    json.integer(index);
}

pub(super) fn close_call(json: &mut Json<'_>) {
    json.close_object();
    json.close_array();
}

/// Writes a chunk without text that shows a client the body that was sent upstream (`debug.echo_upstream_body`).
pub fn write_echo(stamp: &Stamp, body: &[u8], out: &mut BytesMut) {
    let mut chunk = Vec::with_capacity(body.len() + 256);
    chunk.push(b'{');
    let mut fields = Json::new(&mut chunk);
    fields.string_at("id", &stamp.generation_id);
    fields.string_at("object", CHUNK);
    fields.integer_at("created", stamp.created);
    fields.string_at("model", &stamp.model);
    fields.string_at("provider", &stamp.provider);
    fields.raw_at("choices", NO_CHOICE);
    let debug = fields.key("debug");
    debug.extend_from_slice(b"{\"echo_upstream_body\":");
    // A line break inside a `data:` line would end the line; in JSON it can only be white space.
    debug.extend(body.iter().map(|byte| if matches!(byte, b'\n' | b'\r') { b' ' } else { *byte }));
    debug.extend_from_slice(b"}}");
    out.reserve(chunk.len() + 8);
    out.extend_from_slice(b"data: ");
    out.extend_from_slice(&chunk);
    out.extend_from_slice(b"\n\n");
}

fn head(stamp: &Stamp) -> Vec<u8> {
    let mut out = BytesMut::with_capacity(192);
    out.extend_from_slice(b"data: ");
    let mut json = Json::new(&mut out);
    json.open_object();
    json.string_at("id", &stamp.generation_id);
    json.string_at("object", CHUNK);
    json.key("created");
    json.integer(stamp.created);
    json.string_at("model", &stamp.model);
    json.string_at("provider", &stamp.provider);
    json.array_at("choices");
    json.open_object();
    json.key("index");
    out.into()
}

/// The end of a chunk after its delta, for a choice that is not finished.
pub(super) const UNFINISHED: &[u8] = b",\"finish_reason\":null,\"native_finish_reason\":null}]}\n\n";

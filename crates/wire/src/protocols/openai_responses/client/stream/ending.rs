//! The end of an item: the whole item is written, and kept for the last event.

use bytes::{BufMut, BytesMut};
use tidegate_json::Json;

use super::{Message, Open, OpenCall, Reasoning, StreamWriter};

impl StreamWriter {
    /// Ends the item that is growing.
    pub(super) fn end_item(&mut self, out: &mut BytesMut) {
        match std::mem::replace(&mut self.open, Open::Nothing) {
            Open::Nothing => {}
            Open::Message(message) => self.end_message(&message, out),
            Open::Reasoning(reasoning) => self.end_reasoning(&reasoning, out),
            Open::Calls(calls) => calls.into_values().for_each(|call| self.end_call(call, out)),
        }
    }

    fn end_message(&mut self, message: &Message, out: &mut BytesMut) {
        let Message { place, text, refusal, annotations, logprobs, .. } = message;
        let mut content = BytesMut::with_capacity(text.as_ref().map_or(0, BytesMut::len) + 128);
        // The parts end in the order in which they began: the first part has the lower number, and a refusal is always the last part.
        if let Some(text) = text {
            let mut json = Json::new(&mut content);
            json.open_object();
            write_text(text, annotations, logprobs, &mut json);
            json.close_object();
            self.events.write(out, "response.output_text.done", |json| {
                place.write_part(0, json);
                json.inner_at("text", text);
                json.array_at("logprobs");
                json.buffer().extend_from_slice(logprobs);
                json.close_array();
            });
            self.events.write(out, "response.content_part.done", |json| {
                place.write_part(0, json);
                json.raw_at("part", &content);
            });
        }
        if let Some(refusal) = refusal {
            let part = u32::from(text.is_some());
            let start = content.len();
            let mut json = Json::new(&mut content);
            json.open_object();
            write_refusal(refusal, &mut json);
            json.close_object();
            self.events.write(out, "response.refusal.done", |json| {
                place.write_part(part, json);
                json.inner_at("refusal", refusal);
            });
            let written = content[start..].strip_prefix(b",").unwrap_or(&content[start..]);
            self.events.write(out, "response.content_part.done", |json| {
                place.write_part(part, json);
                json.raw_at("part", written);
            });
        }
        let mut item = BytesMut::with_capacity(content.len() + 128);
        let mut json = Json::new(&mut item);
        json.open_object();
        json.string_at("type", "message");
        json.string_at("id", &place.id);
        json.string_at("status", "completed");
        json.string_at("role", "assistant");
        json.array_at("content");
        json.buffer().extend_from_slice(&content);
        json.close_array();
        json.close_object();
        self.events.write_item(out, "response.output_item.done", place, &item);
        self.keep(&item);
    }

    fn end_reasoning(&mut self, reasoning: &Reasoning, out: &mut BytesMut) {
        let Reasoning { place, text, seal, .. } = reasoning;
        if let Some(text) = text {
            self.events.write(out, "response.reasoning_summary_text.done", |json| {
                place.write_summary(json);
                json.inner_at("text", text);
            });
            self.events.write(out, "response.reasoning_summary_part.done", |json| {
                place.write_summary(json);
                json.object_at("part");
                write_summary(text, json);
                json.close_object();
            });
        }
        let mut item = BytesMut::with_capacity(text.as_ref().map_or(0, BytesMut::len) + seal.len() + 128);
        let mut json = Json::new(&mut item);
        json.open_object();
        json.string_at("type", "reasoning");
        json.string_at("id", &place.id);
        json.array_at("summary");
        if let Some(text) = text {
            json.open_object();
            write_summary(text, &mut json);
            json.close_object();
        }
        json.close_array();
        if !seal.is_empty() {
            json.raw_at("encrypted_content", seal);
        }
        json.close_object();
        self.events.write_item(out, "response.output_item.done", place, &item);
        self.keep(&item);
    }

    fn end_call(&mut self, mut call: OpenCall, out: &mut BytesMut) {
        let start = call.said.len();
        if let Some(input) = &mut call.input {
            input.finish(&mut call.said);
        }
        call.tell(start, &mut self.events, out);
        let said = if call.said.is_empty() { call.words.nothing } else { &*call.said };
        self.events.write(out, call.words.done, |json| {
            call.place.write(json);
            json.inner_at(call.words.said, said);
        });
        let mut item = BytesMut::with_capacity(call.head.len() + said.len() + 64);
        let mut json = Json::new(&mut item);
        json.open_object();
        json.buffer().extend_from_slice(&call.head);
        json.inner_at(call.words.said, said);
        json.string_at("status", "completed");
        json.close_object();
        self.events.write_item(out, "response.output_item.done", &call.place, &item);
        self.keep(&item);
    }

    pub(super) fn keep(&mut self, item: &[u8]) {
        if !self.output.is_empty() {
            self.output.put_u8(b',');
        }
        self.output.extend_from_slice(item);
    }
}

pub(super) fn write_text(text: &[u8], annotations: &[u8], logprobs: &[u8], json: &mut Json<'_>) {
    json.string_at("type", "output_text");
    json.inner_at("text", text);
    for (name, list) in [("annotations", annotations), ("logprobs", logprobs)] {
        json.array_at(name);
        json.buffer().extend_from_slice(list);
        json.close_array();
    }
}

pub(super) fn write_refusal(text: &[u8], json: &mut Json<'_>) {
    json.string_at("type", "refusal");
    json.inner_at("refusal", text);
}

pub(super) fn write_summary(text: &[u8], json: &mut Json<'_>) {
    json.string_at("type", "summary_text");
    json.inner_at("text", text);
}

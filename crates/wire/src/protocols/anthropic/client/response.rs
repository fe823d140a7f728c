//! Writes a non-streamed response.

use bytes::BytesMut;
use tidegate_json::{Json, JsonStr};

use super::{
    stream::{write_citation, write_image},
    write_stop_reason,
};
use crate::{
    model::{
        choice::Choice,
        content::{Annotation, Detail, Fragment, write_input},
        facts::{Facts, Stamp},
        reasoning::ReasoningVisibility,
        response_options::ResponseOptions,
        seal,
    },
    protocols::anthropic::provider::REASONING_FORMAT,
};

/// The response up to its usage, without its closing brace. This API has only one choice.
pub(crate) fn write_response(stamp: &Stamp, facts: &Facts, wanted: &ResponseOptions, choices: &[Choice<'_>]) -> Vec<u8> {
    let mut out = BytesMut::with_capacity(512 + usize::try_from(facts.output_bytes).unwrap_or(0));
    let mut json = Json::new(&mut out);
    json.open_object();
    json.string_at("id", &stamp.generation_id);
    json.string_at("type", "message");
    json.string_at("role", "assistant");
    json.string_at("model", &stamp.model);
    json.string_at("provider", &stamp.provider);
    json.array_at("content");
    for (choice, run) in choices.iter().take(1).flat_map(|choice| choice.runs().map(move |run| (choice, run))) {
        write_reasoning(run.details, wanted.reasoning_visibility, &mut json);
        write_text(run.text, if run.ends_text { &choice.annotations } else { &[] }, &mut json);
        if let Some(refusal) = choice.refusal.filter(|_| run.ends_text) {
            write_text(&[Fragment::Literal(refusal)], &[], &mut json);
        }
        for image in choice.media.iter().filter(|media| run.ends_text && !media.is_audio()) {
            json.open_object();
            write_image(image, &mut json);
            json.close_object();
        }
        for call in run.calls {
            json.open_object();
            json.string_at("type", "tool_use");
            json.string_at("id", &call.id);
            json.literal_at("name", call.name);
            json.key("input");
            write_input(call.arguments, &mut json);
            json.close_object();
        }
    }
    json.close_array();
    write_stop_reason(facts, &wanted.stop_sequences, &mut json);
    out.into()
}

/// Writes the reasoning. A seal that came as a block of its own belongs to the summary before it.
fn write_reasoning(details: &[Detail<'_>], reasoning_visibility: ReasoningVisibility, json: &mut Json<'_>) {
    let mut text: Vec<JsonStr<'_>> = Vec::new();
    for detail in details.iter().filter_map(|detail| detail.as_seen(reasoning_visibility)) {
        text.extend(detail.text());
        let mut sealed = BytesMut::new();
        if !seal::write(&detail, REASONING_FORMAT, &mut Json::new(&mut sealed)) {
            continue;
        }
        json.open_object();
        if text.is_empty() && detail.is_encrypted() {
            json.string_at("type", "redacted_thinking");
            json.raw_at("data", &sealed);
        } else {
            json.string_at("type", "thinking");
            json.key("thinking");
            json.joined(&text);
            json.raw_at("signature", &sealed);
        }
        json.close_object();
        text.clear();
    }
    if !text.is_empty() {
        json.open_object();
        json.string_at("type", "thinking");
        json.key("thinking");
        json.joined(&text);
        json.string_at("signature", "");
        json.close_object();
    }
}

fn write_text(text: &[Fragment<'_>], annotations: &[Annotation<'_>], json: &mut Json<'_>) {
    if text.is_empty() {
        return;
    }
    json.open_object();
    json.string_at("type", "text");
    json.key("text");
    Fragment::write_all(text, json);
    if annotations.is_empty() {
        json.raw_at("citations", b"null");
    } else {
        json.array_at("citations");
        for annotation in annotations {
            json.open_object();
            write_citation(annotation, json);
            json.close_object();
        }
        json.close_array();
    }
    json.close_object();
}

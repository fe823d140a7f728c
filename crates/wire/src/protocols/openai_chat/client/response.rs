//! Writes a non-streamed response.

use bytes::BytesMut;
use tidegate_json::Json;

use super::{COMPLETION, custom, parts};
use crate::model::choice::Choice;
use crate::model::content::Fragment;
use crate::model::custom::is_in;
use crate::model::facts::{Facts, Stamp};
use crate::model::response_options::ResponseOptions;
use crate::model::turn_order::TurnOrder;

/// The fields that identify the provider and the model, without the object's opening brace: `"id":…,"provider":…,"model":…,"object":…`.
pub(crate) fn preamble(stamp: &Stamp, object: &str, out: &mut Vec<u8>) {
    let mut fields = Json::new(out);
    fields.string_at("id", &stamp.generation_id);
    fields.string_at("provider", &stamp.provider);
    fields.string_at("model", &stamp.model);
    fields.string_at("object", object);
}

/// The response up to its usage, without its closing brace.
pub(crate) fn write_response(stamp: &Stamp, facts: &Facts, wanted: &ResponseOptions, choices: &[Choice<'_>]) -> Vec<u8> {
    let mut out = BytesMut::with_capacity(512 + usize::try_from(facts.output_bytes).unwrap_or(0));
    let mut json = Json::new(&mut out);
    json.open_object();
    json.string_at("id", &stamp.generation_id);
    json.string_at("object", COMPLETION);
    json.key("created");
    json.integer(stamp.created);
    json.string_at("model", &stamp.model);
    json.string_at("provider", &stamp.provider);
    if let Some(tier) = &facts.service_tier {
        json.string_at("service_tier", tier);
    }
    json.string_at("system_fingerprint", "");
    json.array_at("choices");
    choices.iter().enumerate().for_each(|(index, choice)| write_choice(choice, index, wanted, &mut json));
    json.close_array();
    out.into()
}

fn write_choice(choice: &Choice<'_>, index: usize, wanted: &ResponseOptions, json: &mut Json<'_>) {
    json.open_object();
    json.key("index");
    json.integer(index);
    json.key("finish_reason");
    match choice.finish {
        Some(finish) => json.string(finish.as_str()),
        None => json.null(),
    }
    json.key("native_finish_reason");
    match choice.native_finish {
        Some(native) => json.literal(native),
        None => json.null(),
    }
    json.key("logprobs");
    match &choice.logprobs {
        Some(logprobs) => json.raw_bytes(logprobs),
        None => json.null(),
    }
    json.object_at("message");
    write_message(choice, wanted, json);
    json.close_object();
    json.close_object();
}

fn write_message(choice: &Choice<'_>, wanted: &ResponseOptions, json: &mut Json<'_>) {
    json.string_at("role", "assistant");
    json.key("content");
    if choice.text.is_empty() {
        json.null();
    } else {
        Fragment::write_all(&choice.text, json);
    }
    json.key("refusal");
    match choice.refusal {
        Some(refusal) => json.literal(refusal),
        None => json.null(),
    }
    let details: Vec<_> = choice.details.iter().filter_map(|detail| detail.as_seen(wanted.reasoning_visibility)).collect();
    if !details.is_empty() {
        let texts: Vec<_> = details.iter().filter_map(|detail| detail.text()).collect();
        json.key("reasoning");
        if texts.is_empty() {
            json.null();
        } else {
            json.joined(&texts);
        }
        json.array_at("reasoning_details");
        details.iter().for_each(|detail| parts::detail(detail, Some(detail.format), json));
        write_order(choice, json);
        json.close_array();
    }
    if !choice.calls.is_empty() {
        json.array_at("tool_calls");
        for call in &choice.calls {
            json.open_object();
            if is_in(&wanted.custom, call.name) {
                custom::call(call, json);
            } else {
                parts::call(call, json);
            }
            json.close_object();
        }
        json.close_array();
    }
    if choice.media.iter().any(|media| !media.is_audio()) {
        json.array_at("images");
        let images = choice.media.iter().filter(|media| !media.is_audio());
        images.enumerate().for_each(|(index, image)| parts::image(image, index, json));
        json.close_array();
    }
    if let Some(audio) = choice.media.iter().find(|media| media.is_audio()) {
        json.key("audio");
        parts::audio(audio, json);
    }
    if !choice.annotations.is_empty() {
        json.array_at("annotations");
        choice.annotations.iter().for_each(|annotation| parts::annotation(annotation, None, json));
        json.close_array();
    }
}

fn write_order(choice: &Choice<'_>, json: &mut Json<'_>) {
    let mut order = TurnOrder::default();
    for run in choice.runs() {
        run.details.iter().filter(|detail| detail.holds_its_place()).for_each(|_| order.reasoning());
        order.text(run.text.len());
        run.calls.iter().for_each(|_| order.call());
    }
    order.write_entry_by_parts(choice.text.iter().map(Fragment::characters), choice.details.len(), json);
}

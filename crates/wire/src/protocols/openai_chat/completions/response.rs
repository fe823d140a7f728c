//! Writes a non-streamed response.

use bytes::BytesMut;
use tidegate_json::Json;

use super::{OBJECT, logprobs};
use crate::model::{choice::Choice, facts::Stamp, response_options::ResponseOptions};

/// The response up to its usage, without its closing brace.
pub(crate) fn write_response(stamp: &Stamp, wanted: &ResponseOptions, choices: &[Choice<'_>]) -> Vec<u8> {
    let mut out = BytesMut::with_capacity(1024);
    let mut json = Json::new(&mut out);
    json.open_object();
    begin(stamp, &mut json);
    json.array_at("choices");
    for (index, choice) in choices.iter().enumerate() {
        json.open_object();
        json.key("text");
        json.open_string();
        let echo = wanted.echo.as_ref().filter(|echo| echo.covers(index));
        if let Some(echo) = echo {
            json.buffer().extend_from_slice(echo.text.as_bytes());
        }
        choice.text.iter().for_each(|chunk| chunk.write_inner(&mut json));
        if let Some(refusal) = choice.refusal {
            json.buffer().extend_from_slice(refusal.inner().as_bytes());
        }
        json.close_string();
        json.key("index");
        json.integer(index);
        json.key("logprobs");
        let mut offset = echo.map_or(0, |echo| echo.characters);
        match choice.logprobs.as_ref().and_then(|chat| logprobs::in_lists(chat, &mut offset)) {
            Some(lists) => json.raw(&lists),
            None => json.null(),
        }
        json.key("finish_reason");
        match choice.finish {
            Some(finish) => json.string(finish.as_str()),
            None => json.null(),
        }
        json.close_object();
    }
    json.close_array();
    out.into()
}

/// The fields that identify the provider and the model.
pub(super) fn begin(stamp: &Stamp, json: &mut Json<'_>) {
    json.string_at("id", &stamp.generation_id);
    json.string_at("object", OBJECT);
    json.key("created");
    json.integer(stamp.created);
    json.string_at("model", &stamp.model);
    json.string_at("provider", &stamp.provider);
}

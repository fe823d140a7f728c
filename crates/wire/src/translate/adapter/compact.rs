//! `POST /responses/compact`, as a request of the Responses API that ends with a `compaction_trigger`.

use std::time::Duration;

use tidegate_json::{Json, scan::Checked};

use super::{Adapted, AdaptedExtras, Responder, Rewritten, Writer, copy, given, list, null, object, request, word};
use crate::model::{api::Api, call::Source, error::RequestError};

pub(super) fn read(source: &Source) -> Result<Adapted, RequestError> {
    let mut input = null();
    let mut kept = Vec::new();
    let body = request(source, |json| {
        for (name, _, value) in source.given() {
            match &*name {
                "input" => input = value,
                "stream" | "store" | "background" if value == "false" => {}
                "stream" | "store" | "background" => {
                    let message =
                        format!("this path has no `{name}`. End the `input` of POST /v1/responses with a `compaction_trigger` item");
                    return Err(RequestError::invalid(name, message));
                }
                _ => json.copy(&name, &value),
            }
        }
        if given(input).is_none_or(|input| input.starts_with('[') && input.items().next().is_none()) && !source.has("previous_response_id")
        {
            return Err(RequestError::invalid("input", "`input` is required: the conversation to compact"));
        }
        json.raw_at("store", b"false");
        json.array_at("input");
        if input.starts_with('"') {
            write_message("user", input, json);
            write_message("user", input, &mut Json::new(&mut kept));
        } else {
            for item in list(input, "input")? {
                json.raw(&item);
                let [role, content] = item.pick(["role", "content"]);
                if let role @ ("system" | "developer" | "user") = &*word(role) {
                    write_message(role, content, &mut Json::new(&mut kept));
                }
            }
        }
        json.raw(r#"{"type":"compaction_trigger"}"#);
        json.close_array();
        Ok(())
    })?;
    Ok(Adapted::call(Api::Responses, body, AdaptedExtras::default(), Compacted { messages: kept }))
}

fn write_message(role: &str, content: Checked<'_>, json: &mut Writer<'_>) {
    json.open_object();
    json.string_at("type", "message");
    json.string_at("role", role);
    if content.starts_with('"') {
        json.copy("content", &format!(r#"[{{"type":"input_text","text":{}}}]"#, content.get()));
    } else {
        json.copy("content", &content);
    }
    json.close_object();
}

struct Compacted {
    /// Those that are not the model's, with commas between them. The response repeats them before the compaction item.
    messages: Vec<u8>,
}

impl Responder for Compacted {
    fn whole(&mut self, response: Checked<'_>, _: Duration) -> Result<Rewritten, &'static str> {
        let [id, created_at, model, provider, output, usage] = response.pick(["id", "created_at", "model", "provider", "output", "usage"]);
        let item = output.items().find(|item| word(item.pick(["type"])[0]) == "compaction").ok_or(UNFINISHED)?;
        let body = object(|json| {
            json.string_at("object", "response.compaction");
            for (name, value) in [("id", id), ("created_at", created_at), ("model", model), ("provider", provider), ("usage", usage)] {
                copy(json, name, value);
            }
            json.array_at("output");
            json.buffer().append(&mut self.messages);
            json.raw(&item);
            json.close_array();
        });
        Ok(body.into())
    }
}

const UNFINISHED: &str = "The model did not finish its summary: it reached `max_output_tokens`, or a content filter stopped it.";

//! The settings of a request, as its translated response repeats them. Open Responses requires each, also if the client has left it out.

use tidegate_json::{Json, scan::Checked};

/// Each setting, and its JSON for a request that lacks it.
pub const RESPONSE_SETTINGS: [(&str, &str); 18] = [
    ("instructions", "null"),
    ("tools", "[]"),
    ("tool_choice", "\"auto\""),
    ("parallel_tool_calls", "true"),
    ("max_tool_calls", "null"),
    ("max_output_tokens", "null"),
    ("reasoning", "null"),
    ("text", r#"{"format":{"type":"text"}}"#),
    ("temperature", "1"),
    ("top_p", "1"),
    ("top_logprobs", "0"),
    ("presence_penalty", "0"),
    ("frequency_penalty", "0"),
    ("truncation", "\"disabled\""),
    ("background", "false"),
    ("metadata", "{}"),
    ("safety_identifier", "null"),
    ("prompt_cache_key", "null"),
];

/// The settings that a request has given.
#[derive(Default)]
pub(super) struct Settings<'a>([Option<Checked<'a>>; RESPONSE_SETTINGS.len()]);

impl<'a> Settings<'a> {
    /// Notes a top-level field of the request, if it is a setting. No translation truncates its input.
    pub(super) fn note(&mut self, name: &str, value: Checked<'a>) {
        if let Some(at) = RESPONSE_SETTINGS.iter().position(|(known, _)| *known == name && name != "truncation") {
            self.0[at] = Some(value);
        }
    }

    /// Appends every setting to an object that has a field already.
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        out.reserve(512);
        let mut json = Json::continuing(out);
        for ((name, usual), given) in RESPONSE_SETTINGS.into_iter().zip(self.0) {
            match (name, given) {
                (_, None) => json.copy(name, usual),
                ("tools", Some(tools)) => write_tools(tools, &mut json),
                ("reasoning", Some(reasoning)) => {
                    json.key(name);
                    write_with(reasoning, &[("effort", "null"), ("summary", "null")], &mut json);
                }
                ("text", Some(text)) => write_text(text, &mut json),
                (_, Some(value)) => json.copy(name, &value),
            }
        }
    }
}

fn write_tools(tools: Checked<'_>, json: &mut Json<'_, Vec<u8>>) {
    json.array_at("tools");
    for tool in tools.items() {
        if tool.pick(["type"])[0] == "\"function\"" {
            write_with(tool, &[("description", "null"), ("parameters", "null"), ("strict", "null")], json);
        } else {
            json.raw(&tool);
        }
    }
    json.close_array();
}

fn write_text(text: Checked<'_>, json: &mut Json<'_, Vec<u8>>) {
    let [format, verbosity] = text.pick(["format", "verbosity"]);
    json.object_at("text");
    json.key("format");
    match format.pick(["type"])[0].get() {
        "null" => json.raw(r#"{"type":"text"}"#),
        "\"json_schema\"" => write_with(format, &[("name", "\"response\""), ("description", "null"), ("strict", "false")], json),
        _ => json.raw(&format),
    }
    if verbosity != "null" {
        json.copy("verbosity", &verbosity);
    }
    json.close_object();
}

/// Writes `object` with the `required` fields that it lacks. A field that is null counts as left out.
fn write_with(object: Checked<'_>, required: &[(&str, &str)], json: &mut Json<'_, Vec<u8>>) {
    let mut missing = required.to_vec();
    json.open_object();
    // What is no object has no fields, and is rejected with the translation.
    let _ = object.each_field(|name, value| {
        if value != "null" {
            missing.retain(|(required, _)| *required != name);
            json.copy(&name, &value);
        }
    });
    for (name, usual) in missing {
        json.copy(name, usual);
    }
    json.close_object();
}

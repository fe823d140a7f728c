//! The uses of server tools that a response is billed for.

use serde_json::{Value, value::RawValue};

use crate::model::{
    facts::Facts,
    paid::{CODE_INTERPRETER, IMAGE_TOOL_OUTPUT, WEB_SEARCH},
};

/// Counts a finished item of the type `kind`, if it is the call of a paid tool.
pub(super) fn count_item(kind: &str, action: Option<&RawValue>, facts: &mut Facts) {
    let unit = match kind {
        // Opening a page, or finding text in it, is free.
        "web_search_call" if parse(action)["type"].as_str().is_none_or(|action| action == "search") => WEB_SEARCH,
        "x_search_call" => "x_search",
        "file_search_call" => "file_search",
        "code_interpreter_call" => CODE_INTERPRETER,
        "image_generation_call" => IMAGE_CALLS,
        _ => return,
    };
    facts.count_metered(unit);
}

/// Notes the container of a finished item. A hosted shell has it in its `environment`, and is billed like the code interpreter.
pub(super) fn note_container(id: Option<&RawValue>, environment: Option<&RawValue>, facts: &mut Facts) {
    let of_shell = parse(environment)["container_id"].as_str().map(str::to_owned);
    if of_shell.is_some() {
        facts.count_metered(CODE_INTERPRETER);
    }
    let Some(id) = of_shell.or_else(|| parse(id).as_str().map(str::to_owned)) else { return };
    let containers = &mut facts.extras().containers;
    if containers.len() < MAX_CONTAINERS && !containers.contains(&id) {
        containers.push(id);
    }
}

const MAX_CONTAINERS: usize = 64;

/// Reads `tool_usage`, which replaces what [`count_item`] counted.
pub(super) fn read(tool_usage: &RawValue, facts: &mut Facts) {
    // Nearly every response has this object, with only zeros.
    if facts.extras.is_none() && !tool_usage.get().contains(|c| matches!(c, '1'..='9')) {
        return;
    }
    let usage = parse(Some(tool_usage));
    if let Some(searches) = usage["web_search"]["num_requests"].as_u64() {
        facts.report_metered(WEB_SEARCH, searches);
    }
    let count = |pointer| usage["image_gen"].pointer(pointer).and_then(Value::as_u64).unwrap_or(0);
    let input = count("/input_tokens");
    let output = count("/output_tokens");
    if output == 0 {
        return;
    }
    let image_input = count("/input_tokens_details/image_tokens").min(input);
    let cached_image = count("/cached_tokens_details/cached_image_tokens").min(image_input);
    let cached_text = count("/cached_tokens_details/cached_text_tokens").min(input - image_input);
    let text_output = count("/output_tokens_details/text_tokens").min(output);
    for (unit, quantity) in [
        (IMAGE_CALLS, 0),
        ("image_tool_text_input_tokens", input - image_input - cached_text),
        ("image_tool_image_input_tokens", image_input - cached_image),
        ("image_tool_cached_text_tokens", cached_text),
        ("image_tool_cached_image_tokens", cached_image),
        ("image_tool_text_output_tokens", text_output),
        (IMAGE_TOOL_OUTPUT, output - text_output),
    ] {
        facts.set_metered(unit, quantity);
    }
}

fn parse(json: Option<&RawValue>) -> Value {
    json.and_then(|json| tidegate_json::from_str(json.get()).ok()).unwrap_or_default()
}

/// The unit of generated images whose tokens the response does not report.
const IMAGE_CALLS: &str = "image_generation";

//! Writes the conversation as one list of items: messages, tool calls, their results and encrypted reasoning.

use std::{borrow::Cow, collections::HashSet};

use smallvec::SmallVec;
use tidegate_json::{Json, JsonStr};

use super::REASONING_FORMAT;
use crate::model::{
    call::fold,
    canonical::{Content, DataUrl, File, Message, Part, ReasoningDetail, Request, Role},
    error::{ErrorType, RequestError},
    turn_order::Step,
};

/// Longest id of a call, in characters.
const LONGEST_ID: usize = 64;

/// What to do with the reasoning that the client sends back.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sealed {
    GivenBack,
    /// Reasoning without a seal too. Open models need theirs back.
    WithPlain,
    LeftOut,
}

/// Writes the items into the array that is open in `json`.
pub(super) fn write(request: &Request<'_>, sealed: Sealed, json: &mut Json<'_>) -> Result<(), RequestError> {
    let mut texts = HashSet::new();
    for (index, message) in request.messages.iter().enumerate() {
        match message.role {
            Role::System => said(json, "system", index, message)?,
            Role::Developer => said(json, "developer", index, message)?,
            Role::User | Role::Function => said(json, "user", index, message)?,
            Role::Assistant => assistant(json, index, message, sealed, &mut texts)?,
            Role::Tool => result(json, index, message, &texts)?,
        }
    }
    Ok(())
}

/// Writes a message that is not the model's. This API has no field for a name, so the name is put before the text.
fn said(json: &mut Json<'_>, role: &str, index: usize, message: &Message<'_>) -> Result<(), RequestError> {
    let Some(content) = &message.content else { return Ok(()) };
    let parts = match content {
        Content::Text(text) => {
            json.open_object();
            json.string_at("type", "message");
            json.string_at("role", role);
            json.key("content");
            write_named(json, message.name, *text);
            json.close_object();
            return Ok(());
        }
        Content::Parts(parts) => parts,
    };
    if parts.iter().all(is_empty_text) {
        return Ok(());
    }
    json.open_object();
    json.string_at("type", "message");
    json.string_at("role", role);
    json.array_at("content");
    let mut name = message.name;
    for (at, part) in parts.iter().enumerate().filter(|(_, part)| !is_empty_text(part)) {
        let name = if part.text.is_some() { name.take() } else { None };
        write_part(json, part, name, index, at)?;
    }
    json.close_array();
    json.close_object();
    Ok(())
}

/// Reasoning first, then text, then calls, unless the message says that the model produced another order.
fn assistant<'m>(
    json: &mut Json<'_>,
    index: usize,
    message: &'m Message<'_>,
    sealed: Sealed,
    texts: &mut HashSet<&'m str>,
) -> Result<(), RequestError> {
    let details = if sealed == Sealed::LeftOut { &[] } else { message.reasoning_details() };
    let blocks = sealed_blocks(details);
    if sealed == Sealed::WithPlain && blocks.is_empty() && own(details).any(|detail| detail.text.is_some()) {
        json.open_object();
        json.string_at("type", "reasoning");
        json.string_at("id", &format!("rs_{index}"));
        write_readable(json, details);
        json.close_object();
    }
    let Some(steps) = message.steps(|| blocks.len()) else {
        blocks.iter().for_each(|block| write_reasoning(json, block));
        write_assistant_message(json, message);
        return (0..message.tool_calls().len()).try_for_each(|at| call(json, index, message, at, texts));
    };
    for step in steps {
        match step {
            Step::Reasoning(at) => write_reasoning(json, blocks[at]),
            Step::Text(text) => {
                json.open_object();
                json.string_at("type", "message");
                json.string_at("role", "assistant");
                json.string_at("content", &text);
                json.close_object();
            }
            Step::Call(at) => call(json, index, message, at, texts)?,
        }
    }
    Ok(())
}

/// Each ends with its seal, after its summary in as many deltas as it was streamed in. A summary without a seal is of no use to the model.
fn sealed_blocks<'m, 'a>(details: &'m [ReasoningDetail<'a>]) -> SmallVec<&'m [ReasoningDetail<'a>], 2> {
    let is_seal = |detail: &ReasoningDetail<'_>| detail.is_of(REASONING_FORMAT) && detail.data.is_some_and(|data| !data.is_empty());
    details.split_inclusive(is_seal).filter(|block| block.last().is_some_and(is_seal)).collect()
}

fn write_reasoning(json: &mut Json<'_>, block: &[ReasoningDetail<'_>]) {
    let Some(ReasoningDetail { id, data: Some(data), .. }) = block.last() else { return };
    json.open_object();
    json.string_at("type", "reasoning");
    json.optional_string_at("id", id.as_deref());
    write_readable(json, block);
    json.literal_at("encrypted_content", *data);
    json.close_object();
}

/// Writes `summary`, and `content` if the reasoning itself was shown.
fn write_readable(json: &mut Json<'_>, block: &[ReasoningDetail<'_>]) {
    let summary: Vec<JsonStr<'_>> = own(block).filter_map(|detail| detail.summary).collect();
    let content: Vec<JsonStr<'_>> = own(block).filter_map(|detail| detail.text).collect();
    for (name, kind, texts) in [("summary", "summary_text", summary), ("content", "reasoning_text", content)] {
        if texts.is_empty() && name == "content" {
            continue;
        }
        json.array_at(name);
        if !texts.is_empty() {
            json.open_object();
            json.string_at("type", kind);
            json.key("text");
            json.joined(&texts);
            json.close_object();
        }
        json.close_array();
    }
}

fn own<'m, 'a>(details: &'m [ReasoningDetail<'a>]) -> impl Iterator<Item = &'m ReasoningDetail<'a>> {
    details.iter().filter(|detail| detail.is_of(REASONING_FORMAT))
}

/// Writes a message of the model.
fn write_assistant_message(json: &mut Json<'_>, message: &Message<'_>) {
    let parts = match &message.content {
        None => return,
        Some(Content::Text(text)) if text.is_empty() => return,
        Some(Content::Text(text)) => {
            json.open_object();
            json.string_at("type", "message");
            json.string_at("role", "assistant");
            json.literal_at("content", *text);
            return json.close_object();
        }
        Some(Content::Parts(parts)) => parts,
    };
    let is_said = |part: &&Part<'_>| part.text.or(part.refusal).is_some_and(|text| !text.is_empty());
    if !parts.iter().any(|part| is_said(&part)) {
        return;
    }
    json.open_object();
    json.string_at("type", "message");
    json.string_at("role", "assistant");
    json.array_at("content");
    for part in parts.iter().filter(is_said) {
        json.open_object();
        if let Some(text) = part.text {
            json.string_at("type", "output_text");
            json.literal_at("text", text);
        } else if let Some(refusal) = part.refusal {
            json.string_at("type", "refusal");
            json.literal_at("refusal", refusal);
        }
        json.close_object();
    }
    json.close_array();
    json.close_object();
}

/// Writes the call at `at`. Adds the id of a custom tool's call to `texts`, because its result is an item of another type.
fn call<'m>(
    json: &mut Json<'_>,
    index: usize,
    message: &'m Message<'_>,
    at: usize,
    texts: &mut HashSet<&'m str>,
) -> Result<(), RequestError> {
    let call = &message.tool_calls()[at];
    let id = call.id.as_deref().ok_or_else(|| RequestError::invalid(format!("messages[{index}].tool_calls[{at}].id"), "is required"))?;
    json.open_object();
    json.string_at("type", if call.input.is_some() { "custom_tool_call" } else { "function_call" });
    json.string_at("call_id", &taken_id(id));
    json.literal_at("name", call.function.name);
    if let Some(input) = call.input {
        texts.insert(id);
        json.literal_at("input", input);
    } else {
        json.key("arguments");
        call.function.write_arguments(json);
    }
    json.close_object();
    Ok(())
}

fn result(json: &mut Json<'_>, index: usize, message: &Message<'_>, texts: &HashSet<&str>) -> Result<(), RequestError> {
    let id = message.tool_call_id.as_deref();
    let id = id.ok_or_else(|| RequestError::invalid(format!("messages[{index}].tool_call_id"), "is required for role tool"))?;
    json.open_object();
    json.string_at("type", if texts.contains(id) { "custom_tool_call_output" } else { "function_call_output" });
    json.string_at("call_id", &taken_id(id));
    match &message.content {
        Some(Content::Text(text)) => json.literal_at("output", *text),
        Some(Content::Parts(parts)) if !parts.iter().all(is_empty_text) => {
            json.array_at("output");
            for (at, part) in parts.iter().enumerate().filter(|(_, part)| !is_empty_text(part)) {
                write_part(json, part, None, index, at)?;
            }
            json.close_array();
        }
        None | Some(Content::Parts(_)) => json.string_at("output", ""),
    }
    json.close_object();
    Ok(())
}

fn write_part(json: &mut Json<'_>, part: &Part<'_>, name: Option<JsonStr<'_>>, index: usize, at: usize) -> Result<(), RequestError> {
    let path = |field: &str| format!("messages[{index}].content[{at}].{field}");
    json.open_object();
    match (&*part.kind, part) {
        (_, Part { text: Some(text), .. }) => {
            json.string_at("type", "input_text");
            json.key("text");
            write_named(json, name, *text);
        }
        ("image_url", Part { image_url: Some(image), .. }) => {
            if let Some(Err(problem)) = DataUrl::parse(&image.url) {
                return Err(RequestError { error_type: ErrorType::InvalidImage, ..RequestError::invalid(path("image_url.url"), problem) });
            }
            json.string_at("type", "input_image");
            json.string_at("image_url", &image.url);
            json.string_at("detail", image.detail.as_deref().unwrap_or("auto"));
        }
        ("file", Part { file: Some(file), .. }) => {
            json.string_at("type", "input_file");
            write_file(json, file).map_err(|problem| RequestError::invalid(path("file"), problem))?;
        }
        ("input_audio", _) => return Err(RequestError::invalid(path("type"), "this model does not take audio input")),
        ("video_url", _) => return Err(RequestError::invalid(path("type"), "this model does not take video input")),
        _ => return Err(RequestError::invalid(path("type"), "unknown part type, or its field is missing")),
    }
    json.close_object();
    Ok(())
}

fn write_file(json: &mut Json<'_>, file: &File<'_>) -> Result<(), &'static str> {
    if let Some(id) = file.file_id {
        json.literal_at("file_id", id);
        return Ok(());
    }
    let data = file.file_data.as_deref().ok_or("has neither file_data nor file_id")?;
    if data.starts_with("https://") || data.starts_with("http://") {
        json.string_at("file_url", data);
        return Ok(());
    }
    let url = DataUrl::parse(data).ok_or("file_data is neither a data URL nor an HTTP URL")??;
    match file.filename {
        Some(name) => json.literal_at("filename", name),
        // The API derives the type of a file from its name.
        None => json.string_at("filename", if url.media_type == "application/pdf" { "file.pdf" } else { "file.txt" }),
    }
    json.string_at("file_data", data);
    Ok(())
}

fn write_named(json: &mut Json<'_>, name: Option<JsonStr<'_>>, text: JsonStr<'_>) {
    match name {
        None => json.literal(text),
        Some(name) => json.prefixed(name, ": ", text),
    }
}

fn is_empty_text(part: &Part<'_>) -> bool {
    part.text.is_some_and(JsonStr::is_empty)
}

/// Other vendors make ids that are empty or longer than this API accepts. A call and its result get the same new id.
fn taken_id(id: &str) -> Cow<'_, str> {
    if (1..=LONGEST_ID).contains(&id.chars().count()) {
        Cow::Borrowed(id)
    } else {
        Cow::Owned(format!("call_{:016x}", fold(id.as_bytes())))
    }
}

//! Locates the text fields of the Responses API.

use crate::model::visit::{Collector, Object, Signed, Signing, TextForm, TextRole};

/// Lists the texts of a request.
pub(crate) fn request(request: &Object<'_>, texts: &mut Collector) {
    texts.add(request, &["instructions"], TextRole::System, TextForm::Whole);
    texts.items(request, "input", |input, texts| texts.content(input, TextRole::User, TextForm::Whole, item));
}

/// Lists the texts of a whole response. A provider of this API repeats the instructions in it.
pub(crate) fn response(response: &Object<'_>, texts: &mut Collector) {
    texts.add(response, &["instructions"], TextRole::System, TextForm::Whole);
    for (block, output) in (0..).zip(response.objects("output")) {
        texts.block = block;
        item(&output, texts);
    }
}

/// Lists the texts of an event.
pub(crate) fn event(event: &Object<'_>, texts: &mut Collector) {
    event.objects("response").for_each(|whole| response(&whole, texts));
    texts.block = event.number("output_index").unwrap_or(0);
    event.objects("item").for_each(|output| item(&output, texts));
    for part in event.objects("part") {
        match &*part.word("type") {
            "summary_text" | "reasoning_text" => texts.reasoning(&part, &["text"], NOT_YET, TextForm::Whole),
            _ => texts.add(&part, &["text", "refusal"], TextRole::Assistant, TextForm::Whole),
        }
    }
    let kind = event.word("type");
    let Some((subject, _)) = kind.strip_prefix("response.").and_then(|kind| kind.rsplit_once('.')) else { return };
    match subject {
        "output_text" | "refusal" | "audio.transcript" => {
            texts.add(event, &["delta"], TextRole::Assistant, TextForm::Delta);
            texts.add(event, &["text", "refusal"], TextRole::Assistant, TextForm::Whole);
        }
        "reasoning_text" | "reasoning_summary_text" => {
            // Each part of a summary is a text of its own.
            texts.block = texts.block.wrapping_add(event.number("summary_index").unwrap_or(0) << 16);
            texts.reasoning(event, &["delta"], NOT_YET, TextForm::Delta);
            texts.reasoning(event, &["text"], NOT_YET, TextForm::Whole);
        }
        "function_call_arguments" | "mcp_call_arguments" => {
            texts.add(event, &["delta"], TextRole::ToolArguments, TextForm::JsonDelta);
            event.all("arguments").for_each(|arguments| texts.arguments(arguments));
        }
        "custom_tool_call_input" | "code_interpreter_call_code" => {
            texts.add(event, &["delta"], TextRole::ToolArguments, TextForm::Delta);
            texts.add(event, &["input", "code"], TextRole::ToolArguments, TextForm::Whole);
        }
        _ => {}
    }
}

fn item(item: &Object<'_>, texts: &mut Collector) {
    if item.word("type") == "reasoning" {
        let signed = item.signed(&["encrypted_content"]);
        if signed == Signed::Yes {
            texts.signature();
        }
        for part in item.objects("summary").chain(item.objects("content")) {
            texts.reasoning(&part, &["text"], signed, TextForm::Whole);
        }
    } else {
        let role = match &*item.word("role") {
            "system" | "developer" => TextRole::System,
            "assistant" => TextRole::Assistant,
            _ => TextRole::User,
        };
        content(item, "content", role, texts);
    }
    if item.word("type").ends_with("_call") {
        texts.tool_call(item);
    }
    item.all("arguments").for_each(|arguments| texts.arguments(arguments));
    texts.add(item, &["input", "code"], TextRole::ToolArguments, TextForm::Whole);
    // The arguments of built-in tools: shell, patches, search.
    ["action", "operation", "queries"]
        .iter()
        .flat_map(|name| item.all(name))
        .for_each(|value| texts.values(value, TextRole::ToolArguments));
    ["output", "outputs", "results"].iter().for_each(|name| content(item, name, TextRole::ToolResult, texts));
}

fn content(item: &Object<'_>, name: &str, role: TextRole, texts: &mut Collector) {
    for content in item.all(name) {
        texts.content(content, role, TextForm::Whole, |part, texts| {
            texts.add(part, &["text", "refusal", "stdout", "stderr", "logs"], role, TextForm::Whole);
            texts.file_urls(part, &["file_data", "file_url", "image_url", "audio_url"], role);
        });
    }
}

/// The event that ends a reasoning item has its signature.
const NOT_YET: Signed = Signed::NotYet(Signing::InBlock);

//! Locates the text fields of the Gemini API.

use crate::model::visit::{Collector, Object, Signed, Signing, TextForm, TextRole};

/// Lists the texts of a request.
pub(crate) fn request(request: &Object<'_>, texts: &mut Collector) {
    request.objects("system_instruction").for_each(|system| content(&system, TextRole::System, TextForm::Whole, texts));
    texts.items(request, "contents", |node, texts| {
        let object = node.object();
        content(&object, if object.word("role") == "model" { TextRole::Assistant } else { TextRole::User }, TextForm::Whole, texts);
    });
}

/// Lists the texts of a whole response.
pub(crate) fn response(response: &Object<'_>, texts: &mut Collector) {
    candidates(response, TextForm::Whole, texts);
}

/// Lists the texts of a chunk. Function calls arrive whole.
pub(crate) fn event(chunk: &Object<'_>, texts: &mut Collector) {
    candidates(chunk, TextForm::Delta, texts);
}

fn candidates(response: &Object<'_>, form: TextForm, texts: &mut Collector) {
    texts.choices(response, "candidates", |candidate, texts| {
        candidate.objects("content").for_each(|object| content(&object, TextRole::Assistant, form, texts));
    });
}

fn content(content: &Object<'_>, role: TextRole, form: TextForm, texts: &mut Collector) {
    // The signature may be in any later part of the turn.
    let is_signed = content.objects("parts").any(|part| part.signed(&["thought_signature"]) == Signed::Yes);
    if is_signed {
        texts.signature();
    }
    for part in content.objects("parts") {
        if form == TextForm::Delta && !is_text(&part) {
            texts.interruption();
        }
        if part.is_true("thought") {
            texts.reasoning(&part, &["text"], if is_signed { Signed::Yes } else { Signed::NotYet(Signing::AnyTime) }, form);
        } else {
            texts.add(&part, &["text"], role, form);
        }
        files(&part, role, texts);
        for result in part.objects("function_response") {
            for part in result.objects("parts") {
                files(&part, TextRole::ToolResult, texts);
            }
        }
        for call in part.objects("function_call") {
            texts.tool_call(&call);
            call.objects("partial_args")
                .for_each(|argument| texts.add(&argument, &["string_value"], TextRole::ToolArguments, TextForm::Delta));
        }
        for (name, field, role) in VALUES {
            part.objects(name).for_each(|object| object.all(field).for_each(|value| texts.values(value, role)));
        }
    }
}

fn files(part: &Object<'_>, role: TextRole, texts: &mut Collector) {
    for file in part.objects("inline_data") {
        texts.inline_file(&file, "mime_type", "data", role);
    }
    for file in part.objects("file_data") {
        texts.file_urls(&file, &["file_uri"], role);
    }
}

/// True also for a part that has only a signature, which may stand in the middle of a text.
fn is_text(part: &Object<'_>) -> bool {
    let mut others = ["inline_data", "file_data"].into_iter().chain(VALUES.map(|(name, ..)| name));
    others.all(|name| part.all(name).all(|value| !value.is_object()))
}

/// The kinds of parts that belong to tools, each with the field that holds its values.
const VALUES: [(&str, &str, TextRole); 4] = [
    ("function_call", "args", TextRole::ToolArguments),
    ("executable_code", "code", TextRole::ToolArguments),
    ("function_response", "response", TextRole::ToolResult),
    ("code_execution_result", "output", TextRole::ToolResult),
];

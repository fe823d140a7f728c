//! Locates the text fields of chat completions.

use crate::model::visit::{Collector, Object, Signed, Signing, TextForm, TextRole};

/// Lists the texts of a request.
pub(crate) fn request(request: &Object<'_>, texts: &mut Collector) {
    texts.items(request, "messages", |node, texts| {
        let object = node.object();
        let role = match &*object.word("role") {
            "system" | "developer" => TextRole::System,
            "assistant" => TextRole::Assistant,
            "tool" | "function" => TextRole::ToolResult,
            _ => TextRole::User,
        };
        message(&object, role, TextForm::Whole, texts);
    });
    request.objects("prediction").for_each(|prediction| message(&prediction, TextRole::Assistant, TextForm::Whole, texts));
}

/// Lists the texts of a whole response or of a chunk.
pub(crate) fn response(response: &Object<'_>, texts: &mut Collector) {
    texts.choices(response, "choices", |choice, texts| {
        choice.objects("message").for_each(|whole| message(&whole, TextRole::Assistant, TextForm::Whole, texts));
        choice.objects("delta").for_each(|delta| message(&delta, TextRole::Assistant, TextForm::Delta, texts));
    });
}

fn message(message: &Object<'_>, role: TextRole, form: TextForm, texts: &mut Collector) {
    // These fields are copies for display. What a vendor has signed is in `reasoning_details`.
    for (block, name) in (0..).zip(["reasoning", "reasoning_content"]) {
        texts.block = block;
        texts.add(message, &[name], TextRole::Reasoning, form);
    }
    // A signature may be in a later entry than its text.
    let is_signed = message.objects("reasoning_details").any(|detail| detail.signed(&["signature", "data"]) == Signed::Yes);
    for detail in message.objects("reasoning_details") {
        texts.block = detail.number("index").unwrap_or(0).saturating_add(2);
        texts.reasoning(&detail, &["text", "summary"], if is_signed { Signed::Yes } else { Signed::NotYet(Signing::AnyTime) }, form);
    }
    texts.block = 0;
    for content in message.all("content") {
        texts.content(content, role, form, |part, texts| {
            texts.add(part, &["text", "refusal"], role, form);
            files(part, role, texts);
        });
    }
    texts.block = 1;
    texts.add(message, &["refusal"], role, form);
    texts.block = 2;
    message.objects("audio").for_each(|audio| texts.add(&audio, &["transcript"], role, form));
    texts.block = 0;
    message.objects("function_call").for_each(|function| arguments(&function, form, texts));
    for call in message.objects("tool_calls") {
        texts.block = call.number("index").unwrap_or(0);
        call.objects("function").for_each(|function| arguments(&function, form, texts));
        for custom in call.objects("custom") {
            texts.tool_call(&custom);
            texts.add(&custom, &["input"], TextRole::ToolArguments, form);
        }
    }
}

/// Some clients send every attachment as an image, and some providers read it by its media type.
fn files(part: &Object<'_>, role: TextRole, texts: &mut Collector) {
    for file in part.objects("file") {
        texts.file_urls(&file, &["file_data"], role);
    }
    texts.file_urls(part, &["image_url"], role);
    for address in part.objects("image_url").chain(part.objects("video_url")) {
        texts.file_urls(&address, &["url"], role);
    }
}

fn arguments(function: &Object<'_>, form: TextForm, texts: &mut Collector) {
    texts.tool_call(function);
    match form {
        TextForm::Whole | TextForm::FieldName => function.all("arguments").for_each(|arguments| texts.arguments(arguments)),
        TextForm::Delta | TextForm::JsonDelta => texts.add(function, &["arguments"], TextRole::ToolArguments, TextForm::JsonDelta),
    }
}

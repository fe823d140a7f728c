//! Locates the text fields of the Messages API.

use crate::model::visit::{Collector, Object, Signing, TextForm, TextRole};

/// Lists the texts of a request.
pub(crate) fn request(request: &Object<'_>, texts: &mut Collector) {
    content(request, "system", TextRole::System, texts);
    texts.items(request, "messages", |message, texts| {
        let message = message.object();
        let role = match &*message.word("role") {
            "system" => TextRole::System,
            "assistant" => TextRole::Assistant,
            _ => TextRole::User,
        };
        content(&message, "content", role, texts);
    });
}

/// Lists the texts of a whole response.
pub(crate) fn response(message: &Object<'_>, texts: &mut Collector) {
    content(message, "content", TextRole::Assistant, texts);
}

/// Lists the texts of an event.
pub(crate) fn event(event: &Object<'_>, texts: &mut Collector) {
    texts.block = event.number("index").unwrap_or(0);
    event.objects("message").for_each(|message| response(&message, texts));
    for delta in event.objects("content_block").chain(event.objects("delta")) {
        block(&delta, TextRole::Assistant, TextForm::Delta, texts);
        texts.add(&delta, &["partial_json"], TextRole::ToolArguments, TextForm::JsonDelta);
    }
}

fn content(object: &Object<'_>, name: &str, role: TextRole, texts: &mut Collector) {
    for content in object.all(name) {
        texts.content(content, role, TextForm::Whole, |inner, texts| block(inner, role, TextForm::Whole, texts));
    }
}

fn block(block: &Object<'_>, role: TextRole, form: TextForm, texts: &mut Collector) {
    // The results of tools that Anthropic runs are in the assistant's messages.
    let role = if block.word("type").ends_with("tool_result") { TextRole::ToolResult } else { role };
    texts.reasoning(block, &["thinking"], block.signed(&["signature"]).or_later(Signing::InBlock), form);
    texts.add(block, &["title", "context", "stdout", "stderr"], role, TextForm::Whole);
    texts.add(block, &["text"], role, form);
    texts.tool_call(block);
    block.all("input").for_each(|input| texts.values(input, TextRole::ToolArguments));
    content(block, "content", role, texts);
    for source in block.objects("source") {
        if source.word("type") == "text" {
            texts.add(&source, &["data"], role, TextForm::Whole);
        } else {
            texts.inline_file(&source, "media_type", "data", role);
            texts.file_urls(&source, &["url"], role);
        }
        content(&source, "content", role, texts);
    }
}

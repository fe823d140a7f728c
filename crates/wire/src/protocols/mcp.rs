//! The Model Context Protocol: its JSON-RPC messages, its streams, and where the texts are in a message.

pub mod events;
pub mod message;

use crate::model::visit::{Collector, Object, TextForm, TextRole};

/// Lists the arguments of a call, or its result. Other strings are found by [`crate::Texts::with_other_strings`].
pub(crate) fn message(message: &Object<'_>, texts: &mut Collector) {
    for params in message.objects("params") {
        params.all("arguments").for_each(|arguments| texts.values(arguments, TextRole::ToolArguments));
    }
    for result in message.objects("result") {
        for part in result.objects("content") {
            texts.add(&part, &["text"], TextRole::ToolResult, TextForm::Whole);
            for resource in part.objects("resource") {
                texts.inline_file(&resource, "mime_type", "blob", TextRole::ToolResult);
            }
        }
        for resource in result.objects("contents") {
            texts.inline_file(&resource, "mime_type", "blob", TextRole::ToolResult);
        }
        result.all("structured_content").for_each(|content| texts.values(content, TextRole::ToolResult));
    }
}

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
        result.objects("content").for_each(|part| texts.add(&part, &["text"], TextRole::ToolResult, TextForm::Whole));
        result.all("structured_content").for_each(|content| texts.values(content, TextRole::ToolResult));
    }
}

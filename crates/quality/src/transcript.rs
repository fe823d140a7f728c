//! The texts of a request or a response as plain messages, for a judge or a trace.

use bytes::Bytes;
use serde::Serialize;
use tidegate_wire::{Call, TextForm, TextRef, TextRole, Texts, ToolCalls};

use crate::inspect::Output;

/// Messages in their order. Reasoning, images, files and tool definitions are left out.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Transcript(pub Vec<Message>);

/// Consecutive texts of one role.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Message {
    /// `system`, `user`, `assistant` or `tool`.
    pub role: &'static str,
    /// With the names and arguments of tool calls.
    pub content: String,
}

impl Transcript {
    /// The conversation of a request.
    #[must_use]
    pub fn of_request(call: &Call) -> Self {
        call.texts().map(|texts| Self::of(&texts)).unwrap_or_default()
    }

    /// One message, with a line `NAME(ARGUMENTS)` for each tool call. `body` is a whole response, or the events of a stream.
    #[must_use]
    pub fn of_response(call: &Call, body: &Bytes, calls: &ToolCalls) -> Self {
        let text = Output::of(call, body).unwrap_or_default().text;
        let lines = calls.iter().map(|(name, arguments)| format!("{name}({arguments})"));
        let content = Some(text).filter(|text| !text.is_empty()).into_iter().chain(lines).collect::<Vec<_>>().join("\n");
        Self(vec![Message { role: "assistant", content }])
    }

    fn of(texts: &Texts) -> Self {
        let (mut messages, mut separator) = (Vec::<Message>::new(), "");
        let mut append = |role, text: &str, next_separator| {
            match messages.last_mut().filter(|last| last.role == role) {
                Some(last) => last.content.extend([separator, text]),
                None => messages.push(Message { role, content: text.to_owned() }),
            }
            separator = next_separator;
        };
        let mut calls = texts.tool_calls().map(|(before, name)| (before, format!("Tool call: {name}"))).peekable();
        for TextRef { index, text, info } in texts.iter() {
            while let Some((_, call)) = calls.next_if(|(before, _)| *before <= index) {
                append("assistant", &call, "\n");
            }
            let role = match info.role {
                TextRole::System => "system",
                TextRole::User => "user",
                TextRole::Assistant | TextRole::ToolArguments => "assistant",
                TextRole::ToolResult => "tool",
                TextRole::Reasoning | TextRole::MediaUrl | TextRole::Other => continue,
            };
            append(role, &text, if info.form == TextForm::FieldName { ": " } else { "\n" });
        }
        calls.for_each(|(_, call)| append("assistant", &call, "\n"));
        Self(messages)
    }

    /// The newest messages that fit into about `bytes`. No message takes more than half, unless it is the only one. Mask them first:
    /// a value that is cut is not found.
    #[must_use]
    pub fn bounded(self, bytes: usize) -> Self {
        let (mut room, each) = (bytes, if self.0.len() > 1 { bytes / 2 } else { bytes });
        let mut kept = Vec::new();
        for Message { role, mut content } in self.0.into_iter().rev() {
            if room < MESSAGE_BYTES {
                break;
            }
            if content.len() > room.min(each) {
                content.truncate(content.floor_char_boundary(room.min(each)));
                content.push_str(" [truncated]");
            }
            room = room.saturating_sub(content.len() + MESSAGE_BYTES);
            kept.push(Message { role, content });
        }
        kept.reverse();
        Self(kept)
    }
}

/// What a message takes besides its text.
const MESSAGE_BYTES: usize = 64;

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tidegate_wire::{Api, Framing, InPath, ReadLimits};

    use super::*;

    #[test]
    fn an_earlier_tool_call_has_its_name_in_every_api() {
        let (name, input, path) =
            ("delete", json!({"path": "a"}), InPath { model: "m".into(), stream: false, framing: Framing::Events, ..InPath::default() });
        let call = json!({"id": "1", "type": "function", "function": {"name": name, "arguments": input.to_string()}});
        let block = json!({"type": "tool_use", "id": "1", "name": name, "input": input});
        let item = json!({"type": "function_call", "call_id": "1", "name": name, "arguments": input.to_string()});
        for (api, body) in [
            (Api::Chat, json!({"model": "m", "messages": [{"role": "assistant", "tool_calls": [call]}]})),
            (Api::Messages, json!({"model": "m", "max_tokens": 9, "messages": [{"role": "assistant", "content": [block]}]})),
            (Api::Responses, json!({"model": "m", "input": [item]})),
            (Api::Gemini, json!({"contents": [{"role": "model", "parts": [{"functionCall": {"name": name, "args": input}}]}]})),
        ] {
            let call = api.read_at(&path, body.to_string().into(), &ReadLimits::default()).unwrap();
            assert_eq!(
                Transcript::of_request(&call).0,
                [Message { role: "assistant", content: "Tool call: delete\npath: a".into() }],
                "{api:?}"
            );
        }
    }

    #[test]
    fn the_newest_messages_are_kept_and_long_ones_are_cut() {
        let message = |role, content: &str| Message { role, content: content.to_owned() };
        let long = format!("{}secret{}", "é".repeat(98), "x".repeat(1_000));
        let all = Transcript(vec![message("system", "old"), message("user", &long), message("assistant", &"y".repeat(20))]);
        let kept = all.bounded(400).0;
        assert_eq!(kept.iter().map(|message| message.role).collect::<Vec<_>>(), ["user", "assistant"]);
        assert!(kept[0].content.ends_with("ésecr [truncated]"), "{kept:?}");
    }
}

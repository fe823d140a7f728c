//! The texts of a request or a response as plain messages, for a judge or a trace.

use bytes::Bytes;
use serde::Serialize;
use tidegate_wire::{Call, TextForm, TextRef, TextRole, ToolCalls};

use crate::inspect::output;

/// Messages in their order. Reasoning, images, files and tool definitions are left out.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Transcript(pub Vec<Message>);

/// Consecutive texts of one role.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Message {
    /// `system`, `user`, `assistant` or `tool`.
    pub role: &'static str,
    /// With the arguments of tool calls.
    pub content: String,
}

impl Transcript {
    /// The conversation of a request.
    #[must_use]
    pub fn of_request(call: &Call) -> Self {
        call.texts().map(|texts| Self::of(texts.iter())).unwrap_or_default()
    }

    /// One message, with a line `NAME(ARGUMENTS)` for each tool call. `body` is a whole response, or the events of a stream.
    #[must_use]
    pub fn of_response(call: &Call, body: &Bytes, calls: &ToolCalls) -> Self {
        let (text, _reasoning) = output(call, body).unwrap_or_default();
        let lines = calls.iter().map(|(name, arguments)| format!("{name}({arguments})"));
        let content = Some(text).filter(|text| !text.is_empty()).into_iter().chain(lines).collect::<Vec<_>>().join("\n");
        Self(vec![Message { role: "assistant", content }])
    }

    fn of<'a>(texts: impl Iterator<Item = TextRef<'a>>) -> Self {
        let (mut messages, mut separator) = (Vec::<Message>::new(), "");
        for TextRef { text, info, .. } in texts {
            let role = match info.role {
                TextRole::System => "system",
                TextRole::User => "user",
                TextRole::Assistant | TextRole::ToolArguments => "assistant",
                TextRole::ToolResult => "tool",
                TextRole::Reasoning | TextRole::MediaUrl | TextRole::Other => continue,
            };
            match messages.last_mut().filter(|last| last.role == role) {
                Some(last) => last.content.extend([separator, &text]),
                None => messages.push(Message { role, content: text.into_owned() }),
            }
            separator = if info.form == TextForm::FieldName { ": " } else { "\n" };
        }
        Self(messages)
    }

    /// The newest messages that fit into about `bytes`, each passed through `edit` before it is cut. No message takes more than half, unless it
    /// is the only one.
    #[must_use]
    pub fn bounded(self, bytes: usize, mut edit: impl FnMut(String) -> String) -> Self {
        let (mut room, each) = (bytes, if self.0.len() > 1 { bytes / 2 } else { bytes });
        let mut kept = Vec::new();
        for Message { role, content } in self.0.into_iter().rev() {
            if room < MESSAGE_BYTES {
                break;
            }
            let mut content = edit(content);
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
    use super::*;

    #[test]
    fn the_newest_messages_are_kept_and_edited_before_they_are_cut() {
        let message = |role, content: &str| Message { role, content: content.to_owned() };
        let long = format!("{}secret{}", "é".repeat(98), "x".repeat(1_000));
        let all = Transcript(vec![message("system", "old"), message("user", &long), message("assistant", &"y".repeat(20))]);
        let kept = all.bounded(400, |text| text.replace("secret", "[MASKED]")).0;
        assert_eq!(kept.iter().map(|message| message.role).collect::<Vec<_>>(), ["user", "assistant"]);
        assert!(kept[0].content.ends_with("é[MAS [truncated]"), "{kept:?}");
    }
}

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
        let mut messages = Vec::<Message>::new();
        let mut separator = "";
        let mut append = |role, text: &str, next_separator| {
            match messages.last_mut().filter(|last| last.role == role) {
                Some(last) => last.content.extend([separator, text]),
                None => messages.push(Message { role, content: text.to_owned() }),
            }
            separator = next_separator;
        };
        let mut calls = texts.tool_calls().map(|(before, name)| (before, format!("Tool call: {name}"))).peekable();
        for TextRef { index, text, info } in texts.with_literals() {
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

    /// Shortens it to about `bytes`. The first and the newest messages stay, and a long one loses its middle, because a question stands at either
    /// end. The last message of the user gets the most room. Mask them first: a value that is cut is not found.
    #[must_use]
    pub fn bounded(mut self, bytes: usize) -> Self {
        let question = self.0.iter().rposition(|message| message.role == "user");
        let newest = self.0.len().saturating_sub(bytes / LEAST_BYTES);
        let all = std::mem::take(&mut self.0).into_iter().enumerate();
        let kept = all.filter(|(at, _)| *at < FIRST_MESSAGES || *at >= newest || Some(*at) == question);
        let mut kept: Vec<(usize, Message)> =
            kept.map(|(at, message)| (if Some(at) == question { QUESTION_WEIGHT } else { 1 }, message)).collect();

        let mut room = bytes.saturating_sub(kept.len() * MESSAGE_BYTES);
        let mut weights: usize = kept.iter().map(|(weight, _)| weight).sum();
        // What a short message does not need goes to the longer ones.
        let mut by_need: Vec<&mut (usize, Message)> = kept.iter_mut().collect();
        by_need.sort_by_key(|(weight, message)| message.content.len() / weight);
        for (weight, message) in by_need {
            let own = (room * *weight / weights).min(message.content.len());
            shorten(&mut message.content, own);
            room -= own;
            weights -= *weight;
        }
        Self(kept.into_iter().map(|(_, message)| message).collect())
    }
}

fn shorten(text: &mut String, bytes: usize) {
    if text.len() > bytes {
        let middle = text.floor_char_boundary(bytes / 2)..text.ceil_char_boundary(text.len() - bytes / 2);
        text.replace_range(middle, " [truncated] ");
    }
}

/// What a message takes besides its text.
const MESSAGE_BYTES: usize = 64;
/// With less for each message, older ones are left out.
const LEAST_BYTES: usize = 512;
/// The system prompt and the task.
const FIRST_MESSAGES: usize = 2;
const QUESTION_WEIGHT: usize = 16;

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tidegate_wire::{Api, ClientApi, Framing, InPath, ReadLimits};

    use super::*;

    #[test]
    fn an_earlier_tool_call_has_its_name_in_every_api() {
        let name = "delete";
        let input = json!({"path": "a", "dry": false});
        let path = InPath { model: "m".into(), stream: false, framing: Framing::Events, ..InPath::default() };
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
                [Message { role: "assistant", content: "Tool call: delete\npath: a\ndry: false".into() }],
                "{api:?}"
            );
        }
    }

    #[test]
    fn the_task_and_the_question_survive_any_length() {
        let message = |role, content: &str| Message { role, content: content.to_owned() };
        let question = format!("Documents: {} Who signed?", "é".repeat(7_000));
        let short = Transcript(vec![message("system", "Be brief."), message("user", &question)]);
        assert_eq!(short.clone().bounded(16_384), short);

        let steps = (0..400).map(|at| message(["assistant", "tool"][at % 2], &format!("{}{at}", "x".repeat(3_000))));
        let kept = Transcript(short.0.into_iter().chain(steps).collect()).bounded(16_384).0;
        assert!(kept.iter().map(|message| message.content.len()).sum::<usize>() <= 16_384);
        assert_eq!(kept[0].content, "Be brief.");
        assert!(kept[1].content.starts_with("Documents") && kept[1].content.ends_with("Who signed?") && kept[1].content.len() > 4_000);
        assert!(kept[kept.len() - 1].content.ends_with("x399"));
    }
}

//! Makes user and assistant turns alternate, for vendors that reject any other conversation.

use tidegate_json::{
    Edits,
    scan::{ScanError, Span},
};

use crate::model::call::{ChatCall, is_empty};

/// Joins successive messages of the user, or of the model, into one. System messages after the first turn become messages of the user; returns
/// whether there were any.
pub(super) fn take_turns(call: &ChatCall, edits: &mut Edits) -> Result<bool, ScanError> {
    let body = call.outlined();
    let mut turns: Vec<Turn<'_>> = Vec::new();
    let mut late_system = false;
    for start in body.objects(call.messages().span.start)? {
        let message = body.fields(start)?;
        let value = |name: &str| message.iter().find(|field| field.key.is(body, name)).map(|field| field.value.text(body));
        let begins = turns.last().is_none_or(|turn| turn.speaker == Speaker::System);
        let role = value("role").unwrap_or_default();
        let speaker = match role {
            "\"system\"" | "\"developer\"" if begins => Speaker::System,
            "\"system\"" | "\"developer\"" | "\"user\"" => Speaker::User,
            "\"assistant\"" if value("tool_calls").is_none_or(|calls| calls == "null" || is_empty(calls.as_bytes())) => Speaker::Model,
            _ => Speaker::Other,
        };
        let is_late = speaker == Speaker::User && role != "\"user\"";
        late_system |= is_late;
        let span = body.span(start)?;
        let content = value("content").unwrap_or("null");
        match turns.last_mut() {
            Some(turn) if turn.speaker == speaker && matches!(speaker, Speaker::User | Speaker::Model) => {
                turn.span.end = span.end;
                turn.said.push(content);
                turn.is_new = true;
            }
            _ => turns.push(Turn { speaker, span, said: vec![content], is_new: is_late }),
        }
    }
    for turn in turns.iter().filter(|turn| turn.is_new) {
        let role = if turn.speaker == Speaker::User { "user" } else { "assistant" };
        edits.replace(turn.span, format!("{{\"role\":\"{role}\",\"content\":{}}}", joined(&turn.said)));
    }
    Ok(late_system)
}

/// Successive messages of one speaker.
struct Turn<'b> {
    speaker: Speaker,
    span: Span,
    /// The `content` of each message, as JSON.
    said: Vec<&'b str>,
    /// Whether it must be written again, because it is not a single message as the client sent it.
    is_new: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Speaker {
    System,
    User,
    /// The model, in a message without calls. A message with calls is never joined with others.
    Model,
    Other,
}

/// Joins several values of `content`: into a text with paragraphs, or into a list of all parts.
fn joined(contents: &[&str]) -> String {
    let inner = |content: &&str| content.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).map(str::to_owned);
    let given: Vec<&str> = contents.iter().copied().filter(|content| *content != "null").collect();
    if let Some(texts) = given.iter().map(inner).collect::<Option<Vec<String>>>() {
        return format!("\"{}\"", texts.join("\\n\\n"));
    }
    let parts = given.iter().filter_map(|content| match content.strip_prefix('[') {
        Some(list) => list.strip_suffix(']').map(|list| list.trim().to_owned()).filter(|list| !list.is_empty()),
        None => Some(format!("{{\"type\":\"text\",\"text\":{content}}}")),
    });
    format!("[{}]", parts.collect::<Vec<_>>().join(","))
}

//! Reads what a model has written from a response in any client API.

use std::collections::BTreeMap;

use bytes::Bytes;
use tidegate_wire::{ApiTexts, Call, EventTemplate, Framing, TextForm, TextInfo, TextRole};

#[derive(Debug, Default)]
pub(crate) struct Output {
    pub(crate) text: String,
    pub(super) reasoning: String,
    /// The arguments of each streamed tool call, or the values in those of a whole one.
    pub(super) arguments: Vec<String>,
}

impl Output {
    /// `body` is a whole response, or the events of a stream.
    pub(crate) fn of(call: &Call, body: &Bytes) -> Option<Self> {
        let mut output = Self::default();
        let mut streamed = BTreeMap::<u32, String>::new();
        let mut add = |info: TextInfo, part: &str| match (info.role, info.form) {
            (TextRole::ToolArguments, TextForm::Delta | TextForm::JsonDelta) => streamed.entry(info.block).or_default().push_str(part),
            (TextRole::ToolArguments, _) => output.arguments.push(part.to_owned()),
            (_, form) if call.stream() && form != TextForm::Delta => {}
            (TextRole::Assistant, _) => output.text.push_str(part),
            (TextRole::Reasoning, _) => output.reasoning.push_str(part),
            _ => {}
        };
        if call.stream() {
            // The JSON of an event is on one line. Most are like the one before, and need no parsing.
            let mut template: Option<EventTemplate> = None;
            for line in Framing::Array.events(body).filter(|line| line.contains(&b'{')) {
                if let Some((info, found)) = template.as_ref().and_then(|template| Some((template.info, template.read(&line)?))) {
                    add(info, &found.text);
                    continue;
                }
                let texts = call.api().stream_texts(line).ok()?;
                texts.iter().for_each(|part| add(part.info, &part.text));
                template = texts.template();
            }
        } else {
            call.api().response_texts(body.clone()).ok()?.iter().for_each(|part| add(part.info, &part.text));
        }
        // Go's encoder escapes `<` and `>`, which would hide a marker.
        let unescaped = |json: String| tidegate_json::from_str::<serde_json::Value>(&json).map_or(json, |value| value.to_string());
        output.arguments.extend(streamed.into_values().map(unescaped));
        Some(output)
    }

    /// What a client acts on.
    pub(super) fn visible(&self) -> impl Iterator<Item = &str> {
        [&self.text].into_iter().chain(&self.arguments).map(String::as_str)
    }
}

/// Whether a response has media, or a call in another form than that of functions. A quote in a text is escaped, so no text matches.
pub(super) fn has_other_content(body: &[u8]) -> bool {
    let body = String::from_utf8_lossy(body);
    let has_value = |rest: &str| {
        let value = rest.trim_start().strip_prefix(':').map(str::trim_start);
        value.is_some_and(|value| !["null", "\"\"", "[]", "{}"].iter().any(|nothing| value.starts_with(nothing)))
    };
    OTHER_FIELDS.iter().any(|field| body.match_indices(field).any(|(at, _)| has_value(&body[at + field.len()..])))
}

const OTHER_FIELDS: [&str; 7] =
    [r#""function_call""#, r#""audio""#, r#""images""#, r#""inlineData""#, r#""executableCode""#, r#""executed_tools""#, r#""call_id""#];

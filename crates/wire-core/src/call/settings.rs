//! The values of the top-level fields that the gateway itself reads.

use tidegate_json::scan::{Span, StringToken};

use super::{ResponseFormat, tools::Tools};
use crate::{field::Field, paid::PaidOptions};

/// The values of the known top-level fields. Spans lie in the body.
#[derive(Debug, Clone, Default)]
pub(super) struct Settings {
    pub(super) model: Option<Text>,
    pub(super) models: Vec<String>,
    pub(super) stream: bool,
    pub(super) wants_usage: bool,
    pub(super) wants_usage_apart: bool,
    pub(super) preset: Option<Text>,
    pub(super) session_id: Option<Text>,
    pub(super) prompt_cache_key: Option<Text>,
    pub(super) user: Option<Text>,
    pub(super) metadata_user_id: Option<Text>,
    pub(super) service_tier: Option<Text>,
    pub(super) route: Option<Text>,
    pub(super) max_output: Option<u32>,
    pub(super) response_format: Option<ResponseFormat>,
    pub(super) tools: Tools,
    pub(super) tools_bytes: u64,
    /// The names as written in JSON.
    pub(super) custom_tools: Vec<Box<str>>,
    /// `tool_choice` is an object without another one inside.
    pub(super) has_flat_choice: bool,
    pub(super) format_bytes: u64,
    pub(super) debug_echo: bool,
    pub(super) cache_marked: bool,
    pub(super) hides_reasoning: bool,
    pub(super) unknown: Vec<String>,
    pub(super) for_routers: Option<(Field, String)>,
    pub(super) paid: Option<Box<PaidOptions>>,
}

impl Settings {
    pub(super) fn paid(&mut self) -> &mut PaidOptions {
        self.paid.get_or_insert_default()
    }
}

/// A string of the request: a span if it has no escape sequences, otherwise the decoded text.
#[derive(Debug, Clone)]
pub(super) enum Text {
    Plain(Span),
    Decoded(Box<str>),
}

impl Text {
    pub(super) fn new(token: StringToken, body: &[u8]) -> Self {
        if token.is_escaped() { Self::Decoded(token.decode(body).into()) } else { Self::Plain(token.inner) }
    }

    pub(super) fn get<'a>(&'a self, body: &'a [u8]) -> &'a str {
        match self {
            Self::Plain(span) => span.text(body),
            Self::Decoded(text) => text,
        }
    }
}

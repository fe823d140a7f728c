//! Shortens tool names that a provider rejects, and finds the client's names again in the response.
//!
//! Agents prefix the tools of MCP servers with the server's name, which often gives more than OpenAI's 64 characters.

use std::collections::BTreeMap;

use tidegate_json::{
    Edits, JsonStr, quoted,
    scan::{Kind, ScanError, Span},
};

use super::{Body, ChatCall, RequestFacts, fold, not_json};
use crate::{
    dialect::Dialect,
    error::RequestError,
    field::Field,
    limits::{MAX_REPEATED_NAME, PORTABLE_NAME},
};

/// Whether every provider takes a name, as it is written in JSON.
pub fn is_portable(name: &str) -> bool {
    name.len() <= PORTABLE_NAME && name.chars().all(is_portable_letter)
}

fn is_portable_letter(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_' || letter == '-'
}

/// A portable name for another one. It depends only on `name`, so it is the same in every turn.
pub fn shortened(name: &str) -> String {
    // The end distinguishes the tools of one server, and the hash all others. Gemini needs a letter first.
    let hash = format!("t{:07x}_", fold(name.as_bytes()) & 0xfff_ffff);
    let start = name.char_indices().rev().nth(PORTABLE_NAME - hash.len() - 1).map_or(0, |(at, _)| at);
    hash + &name[start..].replace(|letter| !is_portable_letter(letter), "_")
}

/// The client's tool names as JSON strings, by their shortened names.
#[derive(Debug, Clone, Default)]
pub struct ToolAliases(BTreeMap<String, String>);

impl ToolAliases {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The client's name for a tool that the model called `name`.
    pub fn restore<'a>(&'a self, name: JsonStr<'a>) -> JsonStr<'a> {
        self.0.get(&*name.decode()).and_then(|literal| JsonStr::of(literal)).unwrap_or(name)
    }
}

impl RequestFacts {
    /// Whether `dialect` may reject the name of a tool. Converse also rejects characters that clients of the other APIs use.
    pub fn may_need_tool_aliases(&self, dialect: Dialect) -> bool {
        self.settings.tools.longest_name > dialect.max_tool_name() || (dialect == Dialect::BedrockConverse && self.has_tools())
    }
}

impl ChatCall {
    /// The request with names that `dialect` accepts; `None` if it accepts them all.
    pub fn with_short_tool_names(&self, dialect: Dialect) -> Result<Option<Self>, RequestError> {
        if !self.may_need_tool_aliases(dialect) {
            return Ok(None);
        }
        let mut names = self.long_names_in_tools(dialect).map_err(not_json)?;
        self.add_long_names_in_use(dialect, &mut names).map_err(not_json)?;
        if names.is_empty() {
            return Ok(None);
        }
        let mut edits = Edits::default();
        names.into_iter().for_each(|(span, short)| edits.replace(span, quoted(&short)));
        self.with_body(edits.apply(&self.body).concat().into()).map(Some)
    }

    /// The names that [`ChatCall::with_short_tool_names`] replaces.
    pub fn tool_aliases(&self, dialect: Dialect) -> ToolAliases {
        let names = if self.may_need_tool_aliases(dialect) { self.long_names_in_tools(dialect).unwrap_or_default() } else { Vec::new() };
        ToolAliases(names.into_iter().map(|(span, short)| (short, span.text(&self.body).to_owned())).collect())
    }

    fn long_names_in_tools(&self, dialect: Dialect) -> Result<Vec<(Span, String)>, ScanError> {
        let mut names = Vec::new();
        for tools in self.fields.iter().filter(|field| field.field == Some(Field::Tools) && field.kind == Kind::Array) {
            for tool in self.body.objects(tools.value.start)? {
                names.extend(long_name(&self.body, tool, dialect)?);
            }
        }
        Ok(names)
    }

    /// Adds the names in `tool_choice` and in earlier calls.
    fn add_long_names_in_use(&self, dialect: Dialect, names: &mut Vec<(Span, String)>) -> Result<(), ScanError> {
        let body = &self.body;
        for choice in self.fields.iter().filter(|field| field.field == Some(Field::ToolChoice) && field.kind == Kind::Object) {
            names.extend(long_name(body, choice.value.start, dialect)?);
        }
        for message in body.objects(self.messages.span.start)? {
            let Some(calls) = body.field(message, "tool_calls", Kind::Array)? else { continue };
            for call in body.objects(calls.start)? {
                names.extend(long_name(body, call, dialect)?);
            }
        }
        Ok(())
    }
}

/// The name in the tool, call or choice at `at`, with its replacement, if `dialect` rejects it.
fn long_name(body: &Body, at: usize, dialect: Dialect) -> Result<Option<(Span, String)>, ScanError> {
    let Some(span) = body.tool_name(at)? else { return Ok(None) };
    // A response repeats the restored name with each call, so its length is bounded.
    let is_rejected = |name: &JsonStr<'_>| {
        let name = name.inner();
        name.len() <= MAX_REPEATED_NAME
            && (name.len() > dialect.max_tool_name() || (dialect == Dialect::BedrockConverse && !is_portable(name)))
    };
    Ok(JsonStr::of(span.text(body)).filter(is_rejected).map(|name| (span, shortened(&name.decode()))))
}

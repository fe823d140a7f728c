//! Requests that are no conversation: texts that become vectors, or that are ranked.
//!
//! Routing, limits and records treat them like any other request: they name a model, a user and preferences, and have a number of tokens. So each
//! of them is a [`ChatCall`] too, without messages. Only their own API reads their other members.

use super::{ChatCall, Messages, ReadLimits, Source, TENTH_BYTES_PER_TOKEN, native::Native, tools::Tools, validate};
use crate::model::{api::Api, error::RequestError, field::Field};

/// How much text there is, by our estimate.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Texts {
    /// Tokens of all texts together.
    pub(crate) tokens: u32,
    /// Tokens of the longest text that the model reads separately.
    pub(crate) longest: u32,
    /// Number of searches; some providers charge for ranking by these.
    pub(crate) searches: u32,
}

impl Texts {
    /// Adds a text with this many tokens.
    pub(crate) fn add(&mut self, tokens: u32) {
        self.tokens = self.tokens.saturating_add(tokens);
        self.longest = self.longest.max(tokens);
    }

    /// Estimates the tokens of a text from its bytes, in the same way as for a prompt.
    pub(crate) fn tokens_of(bytes: usize) -> u32 {
        u32::try_from(bytes as u64 * 11 / TENTH_BYTES_PER_TOKEN).unwrap_or(u32::MAX).max(1)
    }
}

impl ChatCall {
    /// Reads a request of `api`. `own` names the members of this API that chat completions do not have.
    pub(crate) fn of_texts(source: Source, api: Api, own: &[&str], texts: Texts, limits: &ReadLimits) -> Result<Self, RequestError> {
        let mut facts = validate::read_facts(&source.body, &source.members, Tools::default(), limits)?;
        if facts.stream {
            return Err(RequestError::invalid(Field::Stream.name(), "there is no stream here: the answer comes whole"));
        }
        if facts.preset.is_some() || facts.model.as_ref().is_some_and(|model| model.get(&source.body).contains("@preset/")) {
            return Err(RequestError::invalid(Field::Preset.name(), "presets are for conversations: leave it out"));
        }
        facts.unknown.retain(|name| !own.contains(&name.as_str()));
        // The answer has no tokens.
        facts.max_output = Some(0);
        facts.texts = Some(texts);
        Ok(Self {
            body: source.body.clone(),
            members: source.members.clone(),
            messages: Messages::default(),
            facts,
            native: Some(Box::new(Native::of_texts(api, source))),
        })
    }
}

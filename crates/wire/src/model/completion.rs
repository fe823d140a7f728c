//! A non-streamed response to which usage and cost have not yet been added.

use tidegate_ledger::Usage;

use crate::model::{api::Api, facts::Facts, usage::RawUsage};

/// A response that was read: the client's JSON without its last fields, which are known only at the end of the request.
#[derive(Debug)]
pub struct Completion {
    pub(crate) api: Api,
    pub(crate) facts: Facts,
    /// An object without its closing brace and without `usage`; at least one field.
    pub(crate) head: Vec<u8>,
    /// The upstream's own `usage` object, if it has the client's shape; its unknown fields are kept.
    pub(crate) usage: Option<RawUsage>,
    /// The content type, if `head` is plain text and complete.
    pub(crate) text_type: Option<&'static str>,
    /// `head` is the provider's complete response. Converse has no fields for what the gateway adds.
    pub(crate) is_relayed: bool,
    /// `head` was translated for the Responses API, whose responses say when they have ended.
    pub(crate) lacks_completed_at: bool,
}

impl Completion {
    /// `head` is the response in the client's API up to, and without, its closing brace and its `usage` field.
    pub(crate) fn new(api: Api, facts: Facts, head: Vec<u8>, usage: Option<RawUsage>) -> Self {
        Self { api, facts, head, usage, text_type: None, is_relayed: false, lacks_completed_at: api == Api::Responses }
    }

    /// The content type of a response that is not JSON.
    pub fn text_type(&self) -> Option<&'static str> {
        self.text_type
    }

    /// The facts that the response gave us.
    pub fn facts(&self) -> &Facts {
        &self.facts
    }

    /// Appends the vectors of the next of [`Call::batches`](crate::Call::batches).
    pub fn append_batch(&mut self, next: &Self) {
        const DATA: &[u8] = b"\"data\":[";
        if let Some(start) = memchr::memmem::find(&next.head, DATA) {
            // Both heads end with the bracket of `data`.
            self.head.pop();
            self.head.push(b',');
            self.head.extend_from_slice(&next.head[start + DATA.len()..]);
        }
        let sum = |(one, other): (Usage, Usage)| Usage { prompt_tokens: one.prompt_tokens.saturating_add(other.prompt_tokens), ..one };
        self.facts.usage = self.facts.usage.zip(next.facts.usage).map(sum);
        // The reported cost is that of one batch, so the price table applies.
        self.facts.upstream_cost = None;
    }

    /// Uses an estimate if the upstream reported no usage.
    pub fn assume_usage(&mut self, usage: Usage) {
        self.facts.usage.get_or_insert(usage);
    }

    /// Reports the seconds of audio that are billed.
    pub fn assume_input_seconds(&mut self, seconds: u64) {
        self.facts.set_metered(tidegate_ledger::Metered::INPUT_SECONDS, seconds);
    }
}

//! The properties of a request that decide how its response is written.

use std::sync::Arc;

use crate::model::{
    api::{Api, Framing},
    call::ToolAliases,
    context::{Context, Echo},
    reasoning::ReasoningVisibility,
    think_tags::ThinkTags,
};

/// How a client's response is written.
#[derive(Debug, Clone, Default)]
pub(crate) struct ResponseOptions {
    pub(crate) api: Api,
    pub(crate) reasoning_visibility: ReasoningVisibility,
    /// Whether usage comes in a chunk without any choice; see [`crate::RequestFacts::wants_usage_apart`].
    pub(crate) usage_apart: bool,
    /// Anything else from the request that the response needs.
    pub(crate) context: Option<Arc<Context>>,
    /// Whether a response that is already in the client's own API is forwarded as it is.
    pub(crate) forwards: bool,
    pub(crate) framing: Framing,
    /// Custom tools, whose calls the client gets as texts although the upstream calls functions.
    pub(crate) custom: Vec<Box<str>>,
    /// The prompt, if the response must begin with it.
    pub(crate) echo: Option<Echo>,
    /// The client's names of tools whose names were shortened.
    pub(crate) tool_aliases: ToolAliases,
    /// Whether reasoning is hidden in a signature of our own. `thoughts` is then `Shown`, so that the dialect passes its text on.
    pub(crate) seals_reasoning: bool,
    /// See [`crate::Quirks::total_has_more_input`].
    pub(crate) total_has_more_input: bool,
    /// Set for a provider that puts reasoning into the content.
    pub(crate) think_tags: Option<Box<ThinkTags>>,
    /// Whether a response without output is what the client asked for.
    pub(crate) warms_cache: bool,
    /// The stop sequences, if they are applied here, or for an API whose response names the one that was reached.
    pub(crate) stop_sequences: Vec<String>,
    /// See [`crate::ResponseForm::applies_stop`].
    pub(crate) applies_stop: bool,
}

impl ResponseOptions {
    /// Whether the response is edited between the provider's dialect and the client's API.
    pub(crate) fn restores(&self) -> bool {
        self.seals_reasoning || self.applies_stop || !self.tool_aliases.is_empty()
    }
}

//! The properties of a request that decide how its response is written.

use std::sync::Arc;

use crate::model::{
    api::{Api, Framing},
    context::{Context, Echo},
    reasoning::ReasoningVisibility,
};

/// How a client's response is written.
#[derive(Debug, Clone, Default)]
pub(crate) struct ResponseOptions {
    pub(crate) api: Api,
    pub(crate) thoughts: ReasoningVisibility,
    /// Whether usage comes in a chunk without any choice; see [`crate::RequestFacts::wants_usage_apart`].
    pub(crate) usage_apart: bool,
    /// Anything else from the request that the answer needs.
    pub(crate) context: Option<Arc<Context>>,
    /// Whether an answer that is already in the caller's own API is forwarded as it is.
    pub(crate) forwards: bool,
    pub(crate) framing: Framing,
    /// Custom tools, whose calls the caller gets as texts although the upstream calls functions.
    pub(crate) custom: Vec<Box<str>>,
    /// The prompt, if the response must begin with it.
    pub(crate) echo: Option<Echo>,
}

//! The part of a request that its attempts read, and that work after its response keeps.

use std::sync::atomic::AtomicBool;

use http::HeaderValue;
use tidegate_wire::Call;

use super::admit::Permit;
use super::effective_policy::EffectivePolicy;

/// What a request brings to every attempt.
pub(crate) struct AttemptInput {
    pub(crate) permit: Permit,
    pub(crate) call: Call,
    /// An aggregator must keep it too.
    pub(crate) policy: EffectivePolicy,
    /// The client's end user, hashed with the account.
    pub(crate) user: Option<String>,
    /// The client's `anthropic-beta` flags.
    pub(crate) anthropic_beta: Option<HeaderValue>,
    /// Another account than before serves the conversation, and cannot read the reasoning made under the earlier one: the request is sent without
    /// that reasoning.
    pub(crate) without_reasoning: AtomicBool,
}

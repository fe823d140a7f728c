//! Anthropic's Messages API.

pub(crate) mod client;
pub(crate) mod provider;

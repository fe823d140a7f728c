//! OpenAI's Responses API.

pub(crate) mod client;
pub(crate) mod provider;

//! OpenAI's Chat Completions API, and the legacy Completions API, which shares its usage and error formats.

pub(crate) mod client;
pub(crate) mod completions;
pub(crate) mod provider;

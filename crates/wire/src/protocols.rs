//! The middle layer: one folder per protocol. A protocol imports [`crate::model`] and never another protocol.
//!
//! A chat protocol has two sides:
//!
//! - `client` serves clients that use it. It has `read` for requests, a `StreamWriter` for deltas, and writers for a non-streamed response, usage
//!   and errors. If the provider uses the same protocol, its `forward` module edits the bytes instead of translating them.
//! - `provider` calls providers that use it. It has `encode` for requests, `read_completion` for a non-streamed response, and a `StreamDecoder`,
//!   which owns the framing of the stream and turns its bytes into deltas.
pub(crate) mod anthropic;
pub(crate) mod bedrock;
pub(crate) mod gemini;
pub mod mcp;
pub(crate) mod media;
pub(crate) mod openai_chat;
pub(crate) mod openai_responses;
pub(crate) mod retrieval;
pub mod voice;

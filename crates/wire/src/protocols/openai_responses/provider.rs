//! OpenAI's Responses API, for clients of other APIs. [`crate::protocols::openai_responses::client`] serves clients that speak this API.
//!
//! OpenAI's current models accept tools together with reasoning only in this API. The vendor stores nothing (`store: false`): the client's
//! messages are the whole conversation, and the model gets its reasoning back in encrypted form, from the client's `reasoning_details`.
//! Only the account that produced encrypted reasoning can use it, so the edge can ask for a request without it.
//!
//! The API lists reasoning, texts and calls in the order in which they were made, but a chat message cannot express that order. They are
//! sent back as reasoning, text, calls, which is the order of nearly every response.

pub(crate) mod account_mark;
mod input;
mod request;
mod response;
mod stream;
mod tool_usage;

pub(crate) use request::{LEAST_OUTPUT, encode, path};
pub(crate) use response::read_completion;
pub(crate) use stream::StreamDecoder;

/// Marks the reasoning blocks of this API, so that they are never sent to another one.
pub(crate) const REASONING_FORMAT: &str = "openai-responses-v1";

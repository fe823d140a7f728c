//! Reads and writes the wire dialects of LLM providers: gets the few facts that a router needs from bytes, and writes bytes again.
//!
//! The caller speaks any [`Api`], the upstream any [`Dialect`]. When both speak the same one, the caller's bytes are forwarded, and only what must
//! change is edited; when they differ, the request is translated through one canonical form. Nothing here does I/O, waits, or asks for the time: a
//! request is a function from bytes to bytes, and a stream is a state machine that gets chunks. This crate only reports what the provider said
//! ([`Failure`]); it does not decide what a failure *means for routing*.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod api;
mod call;
mod canonical;
mod completion;
mod custom;
mod dialect;
mod error;
mod facts;
mod failure;
mod field;
mod headers;
mod json;
mod keyed_queue;
mod lessons;
mod limits;
mod prefetch;
mod provider;
mod quirks;
mod rate_limit;
mod reasoning;
pub mod scan;
mod schema;
mod splice;
pub mod sse;
mod stream;
mod target;
mod time;
mod tools;
mod usage;

pub use api::{Api, Framing, InPath, Task, chat::write_echo};
pub use call::{ChatCall, Inputs, ReadLimits, ResponseFormat};
pub use completion::Completion;
pub use dialect::{Dialect, encode, read_completion};
pub use error::{Availability, ErrorBody, ErrorType, PreviousError, RequestError};
pub use facts::{Closing, Cost, Facts, FinishReason, Stamp};
pub use failure::{Failure, FailureKind, classify, retry_after};
pub use headers::Headers;
pub use json::is_plain;
pub use lessons::{Lesson, Lessons, refused_field};
pub use prefetch::prefetch;
pub use provider::{AuthScheme, OwnCorrections, ProviderCatalog, ProviderError, ProviderInfo, providers};
pub use quirks::{
    Asked, BadPattern, CallIds, ChatTools, Corrections, DimensionsField, EmbeddingsApi, ForcedTools, MaxTokensField, ModelName,
    NamePattern, Quirks, ReasoningStyle, ResultMedia, ThinkingOff, ThinkingStyle, ThoughtsMember, TokenRange,
};
pub use rate_limit::{RateLimitScheme, RateLimits, rate_limits};
pub use reasoning::Effort;
pub use stream::{KEEP_ALIVE, Progress, StreamReader};
pub use target::{AnswerForm, Change, Target, UpstreamRequest};
pub use tools::{ToolCalls, ToolVerdict};

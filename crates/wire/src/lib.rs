//! Parses and writes the wire formats (dialects) of LLM providers, and extracts the few facts that a router needs.
//!
//! The client speaks any [`Api`], the upstream any [`Dialect`]. When both speak the same one, the client's bytes are forwarded, and only what must
//! change is edited; when they differ, the request is translated through one canonical form. Nothing here does I/O, waits, or asks for the time: a
//! request is a function from bytes to bytes, and a stream is a state machine that gets chunks. This crate only reports what the provider said
//! ([`Failure`]); it does not decide what a failure *means for routing*.
//!
//! The crate has three layers, and each imports only those before it: `model`, `protocols`, `translate`. Most of `model` is the crate
//! `tidegate-wire-core`.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod model;
mod protocols;
mod translate;

pub use crate::protocols::bedrock::relay::ConverseRequest;
pub use model::{
    api::{Api, Framing, InPath, Task},
    bedrock_guardrail::BedrockGuardrail,
    call::{ChatCall, Inputs, ReadLimits, RequestFacts, ResponseFormat, Turn},
    change::Change,
    cloud::{Cloud, CloudApi},
    completion::Completion,
    dialect::Dialect,
    error::{Availability, ErrorBody, ErrorType, PreviousError, RequestError},
    event::{KEEP_ALIVE, data_of_each},
    facts::{Closing, Cost, Extras, Facts, FinishReason, Stamp, Step},
    failure::{Failure, FailureKind, classify, retry_after},
    learned_quirks::{RejectedField, RejectedFields, rejected_field},
    media::{Media, MediaWork},
    paid::{CODE_INTERPRETER, IMAGE_TOOL_OUTPUT, PaidOptions, ServerTool, ToolCost, nonstandard_tier},
    provider::{AuthScheme, OwnCorrections, ProviderCatalog, ProviderInfo, providers},
    quirks::{
        BadPattern, CachePoints, CallIds, ChatTools, Corrections, DimensionsField, EmbeddingsApi, ForcedTools, MaxTokensField, ModelName,
        NamePattern, Quirks, ReasoningField, ReasoningPlace, ReasoningStyle, RequiredFeatures, ResultMedia, ThinkingOff, ThinkingStyle,
        TokenRange,
    },
    rate_limit::{RateLimitScheme, RateLimits, rate_limits},
    reasoning::Effort,
    rejected_effort::{rejected_effort, remove_effort},
    replay::without_usage,
    target::{ResponseForm, Target, UpstreamRequest},
    tools::{ToolCalls, ToolVerdict, violates_schema},
    vendor::{Evidence, Vendor},
    visit::{EventTemplate, Interruption, ReplaceError, Signing, TemplateMatch, TextForm, TextInfo, TextRef, TextRole, Texts},
};
pub use protocols::openai_chat::provider::text_completion::to_text_completion;
pub use protocols::{
    mcp,
    media::{MediaCall, MediaOptions},
    openai_chat::client::write_echo,
    openai_responses::client::{Compaction, NoSummary, RESPONSE_SETTINGS},
    openai_responses::provider::account_mark::keep_readable_reasoning,
    retrieval::{embeddings::EmbeddingsCall, rerank::RerankCall},
    voice,
};
pub use tidegate_wire_core::prefetch;
pub use translate::ping::{skip_opening, write_ping};
pub use translate::{
    ApiTexts, Call, ClientApi, NativeCall, OfferedTools, Progress, SafetyField, StreamReader, adapt_to_cloud, adapter, encode,
    read_completion,
};

//! The vocabulary of `tidegate-wire`: APIs and dialects, the canonical request, errors, texts, and what providers and models support.
//!
//! It has no code of any one protocol. The configuration, the catalog and guardrails need only this crate, so an edit of a dialect does not rebuild
//! the control plane. The names at the root are for all crates; the modules are public for `tidegate-wire` alone.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod aggregator;
pub mod api;
pub mod call;
pub mod canonical;
pub mod change;
pub mod cloud;
pub mod content;
pub mod context;
pub mod custom;
pub mod dialect;
pub mod error;
pub mod facts;
pub mod failure;
mod failure_kind;
pub mod field;
pub mod limits;
mod listed_reasoning;
pub mod media;
pub mod paid;
mod prefetch;
pub mod provider;
pub mod quirks;
pub mod rate_limit;
pub mod reasoning;
pub mod seal;
pub mod target;
pub mod time;
pub mod tools;
pub mod turn_order;
pub mod vendor;
pub mod visit;

pub use api::{Api, Framing, InPath, Task};
pub use call::{ChatCall, Inputs, ReadLimits, RequestFacts, ResponseFormat, Turn};
pub use change::Change;
pub use cloud::{Cloud, CloudApi};
pub use dialect::Dialect;
pub use error::{Availability, ErrorBody, ErrorType, PreviousError, RequestError};
pub use facts::{Closing, Cost, Extras, Facts, FinishReason, Stamp, Step};
pub use failure::{Failure, FailureKind, classify, retry_after};
pub use listed_reasoning::ListedReasoning;
pub use media::{Media, MediaWork};
pub use paid::{CODE_INTERPRETER, IMAGE_TOOL_OUTPUT, PaidOptions, ServerTool, ToolCost, nonstandard_tier};
pub use prefetch::prefetch;
pub use provider::{AuthScheme, OwnCorrections, ProviderCatalog, ProviderInfo, providers};
pub use quirks::{
    BadPattern, CachePoints, CallIds, ChatTools, Corrections, DimensionsField, EmbeddingsApi, ForcedTools, MaxTokensField, ModelName,
    NamePattern, Quirks, ReasoningField, ReasoningPlace, ReasoningStyle, RequiredFeatures, ResultMedia, ThinkingOff, ThinkingStyle,
    TokenRange,
};
pub use rate_limit::{RateLimitScheme, RateLimits, rate_limits};
pub use reasoning::Effort;
pub use target::{ResponseForm, Target, UpstreamRequest};
pub use tools::{ToolCalls, ToolVerdict, violates_schema};
pub use vendor::{Author, Sourced, Vendor};
pub use visit::{EventTemplate, Interruption, ReplaceError, Signing, TemplateMatch, TextForm, TextInfo, TextRef, TextRole, Texts};

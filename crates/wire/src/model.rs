//! The lowest layer: the types that all protocols share.
//!
//! The call and its canonical form, errors, and the capabilities of models and providers come from `tidegate-wire-core`. Response deltas, usage, and
//! what else only protocols need are here. Nothing here imports [`crate::protocols`] or [`crate::translate`].

pub(crate) mod at;
pub(crate) mod bedrock_guardrail;
pub(crate) mod call_ids;
pub(crate) mod choice;
pub(crate) mod completion;
pub(crate) mod delta;
pub(crate) mod event;
pub(crate) mod keyed_queue;
pub(crate) mod learned_quirks;
pub(crate) mod rejected_effort;
pub(crate) mod replay;
pub(crate) mod response_options;
pub(crate) mod schema;
pub(crate) mod sse_decoder;
pub(crate) mod stop;
pub(crate) mod structured;
pub(crate) mod think_tags;
pub(crate) mod thinking_plan;
pub(crate) mod unknown;
pub(crate) mod usage;

pub(crate) use tidegate_wire_core::{
    api, call, canonical, change, cloud, content, context, custom, dialect, error, facts, failure, field, limits, media, paid, provider,
    quirks, rate_limit, reasoning, seal, target, tools, turn_order, vendor, visit,
};

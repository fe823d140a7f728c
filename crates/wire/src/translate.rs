//! The top layer: connects each client API and each provider dialect to its code in [`crate::protocols`].
//!
//! Every `match` here lists all variants, so the compiler reports each place where a new [`crate::Api`] or [`crate::Dialect`] is missing. The
//! methods of model types that need such a match are defined here too.

pub mod adapter;
mod api;
mod call;
mod dialect;
mod mixed_shapes;
pub(crate) mod ping;
mod required_tool;
mod restore;
mod safety;
mod stream;
mod stream_writer;
mod tool_calls;
mod visit;

pub use self::{
    api::ClientApi,
    call::{Call, NativeCall, OfferedTools},
    dialect::{adapt_to_cloud, encode, read_completion},
    safety::SafetyField,
    stream::{Progress, StreamReader},
    visit::ApiTexts,
};

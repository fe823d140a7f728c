//! JSON and server-sent events as bytes.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod scan;
mod splice;
pub mod sse;
mod text;
mod write;

pub use splice::Edits;
pub use text::{JsonStr, StringOr, Text};
pub use write::{Buffer, Json, escape, is_plain, on_one_line, quoted};

//! Scans, splices and writes JSON without building a tree of values, and parses server-sent events.
//!
//! It replaces `serde_json` on the request path because `serde_json` rereads every byte at each level that is parsed later, while this scanner
//! validates 1 MB of chat in one vectorized pass of 107 µs (AVX-512), which keeps such a request at 1.27 times the CPU of a bare relay.
//!
//! To read JSON from outside into types, use [`from_slice`], which has a memory budget. This crate knows nothing about LLM APIs.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod canonical;
mod read;
pub mod scan;
mod splice;
pub mod sse;
mod text;
mod write;

pub use canonical::canonical;
pub use read::{from_chunk, from_slice, from_str, tree};
pub use splice::Edits;
pub use text::{JsonStr, StringOr, Text};
pub use write::{Buffer, Json, escape, is_plain, on_one_line, quoted};

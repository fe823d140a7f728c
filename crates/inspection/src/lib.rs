//! Reads a finished response in any client API: whether it is usable, and its messages for a judge or a trace.
//!
//! It looks at one response at a time. What the defects of many responses mean is decided by `tidegate-quality`.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod inspect;
mod transcript;

pub use inspect::{Inspection, Response, inspect, is_unanswered};
pub use transcript::{Message, Transcript};

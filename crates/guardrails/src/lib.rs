//! Finds secrets and personal data in texts, and masks, blocks or reports them. Pure.
//!
//! A [`Scanner`] is a set of rules, compiled once. A [`Redactor`] belongs to one request: it replaces values by placeholders, and restores them in
//! the response. A [`StreamFilter`] does that for a stream, however it is cut. Where the texts are in each API is known to `tidegate_wire`, and
//! external services are called by the edge.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod builtin;
mod channel;
mod detect;
mod match_ends;
mod passage;
mod patterns;
mod placeholder;
mod quoting;
mod redactor;
mod rule;
mod scanner;
mod stream;

pub use builtin::Builtin;
pub use passage::Passages;
pub use patterns::PatternError;
pub use redactor::{Direction, Finding, Redactor};
pub use rule::{Action, Detector, Rule};
pub use scanner::Scanner;
pub use stream::StreamFilter;

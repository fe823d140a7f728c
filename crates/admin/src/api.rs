//! The responses that servers write and the CLI and the console read, with the rules that follow from them. Those of the routes that both roles
//! serve are in [`read`](crate::read), and the bodies of changes in [`requests`].
//!
//! A client may be older or newer than its server. So a missing field gets its default, and an unknown one is skipped; [`Received`] keeps it
//! for `--json`. A server always writes every field, which `#[schemars(!default)]` says in the OpenAPI document.

#![expect(missing_docs, reason = "doc comments are the descriptions of the OpenAPI document, where a field's name often says it all")]

mod changes;
mod cluster;
mod credits;
mod directories;
mod edge_status;
mod edges;
mod generation;
mod history;
mod keys;
mod outlines;
mod people;
mod providers;
mod reader;
pub mod requests;
mod resources;
mod shares;
mod states;
#[cfg(test)]
mod tests;

pub use changes::*;
pub use cluster::*;
pub use credits::*;
pub use directories::*;
pub use edge_status::*;
pub use edges::*;
pub use generation::*;
pub use history::*;
pub use keys::*;
pub use outlines::*;
pub use people::*;
pub use providers::*;
pub use reader::*;
pub use resources::*;
pub use shares::*;
pub use states::*;
pub use tidegate_proto::header_secret;

pub use crate::error_body::*;

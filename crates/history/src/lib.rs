//! What has happened, in SQLite: usage totals, and the list of single requests. Control nodes and edges use the same code.
//!
//! Every call blocks. Nothing here reads a clock or uses the network.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod database;
pub mod requests;
pub mod totals;

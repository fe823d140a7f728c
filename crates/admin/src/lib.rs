//! The HTTP APIs for operators, on `axum`: what control nodes and edges have in common.
//!
//! This crate has the server, authentication, the error type, the extractors, the [`operations`] port and the [`read`] routes that both roles
//! mount. It does not know Raft or the request pipeline: each role adds its own [`Routes`]. Nothing here is on the data path.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod access;
pub mod api;
mod browser_guard;
mod error;
mod error_body;
mod extract;
mod feature_level;
pub mod field_names;
pub mod openapi;
pub mod operations;
mod overrides;
pub mod read;
mod response;
mod routes;
mod server;
pub mod team_metrics;
pub mod words;

pub use access::{Access, Certificate, Permission, Principal};
pub use axum::extract::State;
pub use error::AdminError;
pub use extract::{Path, Query, flag, read_body};
pub use feature_level::FeatureLevelView;
pub use overrides::OverrideView;
pub use response::{Created, Download, Json, Text};
pub use routes::{Client, InProcess, Operation, Route, Routes};
pub use server::{ServerLimits, client_address, serve};
pub use tidegate_runtime::rbac::{Role, Token};

/// The prefix of every path of the admin API.
pub const PREFIX: &str = "/admin/v1";

/// The result of an admin handler.
pub type Result<T> = std::result::Result<T, AdminError>;

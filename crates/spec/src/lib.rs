//! Every resource and setting, defined once: its type, its defaults, its schema and its validation.
//!
//! The struct that a file is read into is the struct that edges and control nodes use. Its doc comments are the operator's reference
//! (`docs/reference/configuration.md`). Fields with `#[serde(skip)]` are derived by validation, such as the value of a secret. To add a setting, add its field.
//!
//! Nothing here opens a connection or asks the time. Validation reads only the secrets and files that a document names.

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod catalog;
mod config;
pub mod document;
pub mod fault;
pub mod file;
mod localize;
mod mesh;
mod permissive;
pub mod process;
pub mod replicated;
pub mod residency;
pub mod resource;
pub mod schema;
#[cfg(test)]
mod tests;
mod validator;
pub mod value;

pub use config::{Config, ProcessConfig, parse, validate};
pub use document::{Environment, Report, Scope};
pub use file::File;
pub use mesh::{Check, MeshConfig, Policies, StateProblem};
pub use validator::{OpenSealed, SECRET_PLACEHOLDER, Secrets};

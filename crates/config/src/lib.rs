//! Configuration files: loads them, takes them apart into resources for the control plane, and converts those of LiteLLM.
//!
//! The types and their rules are in [`tidegate_spec`]. `tidegate check` and `tidegate edge` take the same steps. They differ in whether a secret may
//! be missing.

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod export;
pub mod import;
pub mod resources;
pub mod server;

use std::path::Path;

pub use tidegate_spec::document::visible;
use tidegate_spec::document::{Node, read_file};
use tidegate_spec::process::control_node::{self, ControlNode};
pub use tidegate_spec::{Check, Config, Environment, Report, Secrets, parse};

/// Reads and checks a file. The report holds every problem; the configuration is there when none of them is an error.
pub fn load(path: &Path, environment: &Environment, secrets: Secrets, check: Check) -> (Option<Config>, Report) {
    match read_file(path) {
        Ok(text) => parse(&path.display().to_string(), text, environment, secrets, check),
        Err(report) => (None, *report),
    }
}

/// Reads and checks the file of a control node.
pub fn load_control(path: &Path, environment: &Environment, secrets: Secrets) -> (Option<ControlNode>, Report) {
    match read_file(path) {
        Ok(text) => control_node::parse(&path.display().to_string(), text, environment, secrets),
        Err(report) => (None, *report),
    }
}

/// Whether a file is for a control node: only such files have a section `raft`.
pub fn is_control(path: &Path) -> bool {
    let Ok(text) = read_file(path) else { return false };
    // A large file that does not contain the word need not be parsed.
    text.contains("raft") && Node::read(&text, 0, &mut Vec::new()).is_some_and(|tree| tree.get("raft").is_some())
}

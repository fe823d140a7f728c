//! Configuration files: loads them, takes them apart into resources for the control plane, and converts those of LiteLLM.
//!
//! The types and their rules are in [`tidegate_spec`]. `tidegate check` and `tidegate edge` take the same steps. They differ in whether a secret may
//! be missing.

#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod chart;
pub mod export;
pub mod import;
pub mod resources;
pub mod server;

use std::path::Path;

use tidegate_spec::Scope;
pub use tidegate_spec::document::visible;
use tidegate_spec::document::{self, Node, read_file};
use tidegate_spec::process::control_node::{self, ControlNode};
pub use tidegate_spec::{Check, Config, Environment, Report, Secrets, parse};

/// Reads and checks a file. The report holds every problem; the configuration is there when none of them is an error.
pub fn load(path: &Path, environment: &Environment, secrets: Secrets, check: Check) -> (Option<Config>, Report) {
    match read_file(path) {
        Ok(text) => parse(&path.display().to_string(), text, environment, secrets, check),
        Err(report) => (None, *report),
    }
}

/// Like [`load`], for a file that admits nobody by itself. It is taken for one of `tidegate apply`, whose API keys are in the control plane.
pub fn load_for_mesh(path: &Path, environment: &Environment, secrets: Secrets, check: Check) -> (Option<Config>, Report) {
    let text = read_file(path).map_err(|report| *report);
    match text.and_then(|text| document::read(&path.display().to_string(), text, environment)) {
        Ok(reading) => tidegate_spec::validate(reading, environment, secrets, Scope::Part, check),
        Err(report) => (None, report),
    }
}

/// Whether a file has only resources, and no way for a client to get in. An edge could serve nobody with it.
pub fn is_for_mesh(path: &Path) -> bool {
    let Some(tree) = read_file(path).ok().and_then(|text| Node::read(&text, 0, &mut Vec::new())) else { return false };
    let is_anonymous = tree.get("defaults").is_some_and(|defaults| defaults.get("anonymous").is_some());
    let has_only_resources = tree.entries().iter().all(|section| resources::is_declarable(&section.key) || &*section.key == "catalog_file");
    !tree.entries().is_empty() && has_only_resources && !is_anonymous && tree.get("issuers").is_none()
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

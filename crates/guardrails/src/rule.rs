//! What to look for, and what to do with it.

use std::sync::Arc;

use crate::builtin::Builtin;

/// One detector of one guardrail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    /// The guardrail's name.
    pub guardrail: Arc<str>,
    /// What it looks for.
    pub detector: Detector,
    /// What happens to a value that it finds.
    pub action: Action,
}

/// A kind of value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Detector {
    /// One that ships with Tidegate.
    Builtin(Builtin),
    /// The operator's own.
    Pattern {
        /// Its name in findings and placeholders.
        name: Arc<str>,
        /// A regular expression in the syntax of the `regex` crate.
        regex: String,
    },
}

/// What happens to a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Only count it.
    Report,
    /// Replace the value by a placeholder. The response gets the request's values back.
    Mask,
    /// Reject the request or response.
    Block,
}

impl Detector {
    /// The name in configuration files, findings and metrics.
    pub fn name(&self) -> &str {
        match self {
            Self::Builtin(builtin) => builtin.as_str(),
            Self::Pattern { name, .. } => name,
        }
    }
}

impl Action {
    /// The name in configuration files and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Report => "report",
            Self::Mask => "mask",
            Self::Block => "block",
        }
    }
}

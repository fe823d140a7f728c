//! Whose request it is, as far as fairness goes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Which requests are served first when a provider has no capacity for all.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Priority {
    /// A person is waiting.
    Interactive,
    /// Gets what interactive requests leave.
    #[default]
    Standard,
    /// Gets what the other two leave.
    Batch,
}

impl Priority {
    /// From the highest to the lowest.
    pub const ALL: [Self; 3] = [Self::Interactive, Self::Standard, Self::Batch];

    /// The word in settings, headers and metrics.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Interactive => "interactive",
            Self::Standard => "standard",
            Self::Batch => "batch",
        }
    }
}

/// The requests of one user in one priority class.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Flow {
    /// Its class.
    pub priority: Priority,
    /// A hash of the workspace, the same on every edge.
    pub workspace: u64,
    /// A hash of the person, or else of the key.
    pub user: u64,
}

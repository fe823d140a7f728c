//! The conclusion that an endpoint fails a check, and what follows from it.

use serde::{Deserialize, Serialize};

use crate::hash;
use crate::sample::{Check, Defect, TurnKind};

/// An endpoint fails a check more often than it should.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Finding {
    /// Id of the endpoint.
    pub endpoint: u64,
    /// What fails.
    pub check: Check,
    /// In which turns.
    #[serde(default, skip_serializing_if = "TurnKind::is_default")]
    pub kind: TurnKind,
    /// The latest of the responses that have led to it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub examples: Vec<Example>,
    /// The only tenant whose evidence it is, and whose traffic moves. `None` is everybody.
    pub tenant: Option<String>,
    /// It is compared with its own history only.
    pub is_pinned: bool,
    /// Otherwise it is suspected, until its peers have served enough of the same traffic.
    pub is_confirmed: bool,
    /// The most frequent one, for the checks of responses.
    pub defect: Option<Defect>,
    /// The share of failures among `samples`.
    pub observed: f64,
    /// The highest share that the baseline makes plausible.
    pub expected: f64,
    /// Samples from the first evidence to the conclusion.
    pub samples: u32,
    /// When it was concluded.
    pub since_ms: u64,
    /// When it ended.
    pub ended_ms: Option<u64>,
}

/// A response with a defect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Example {
    /// The ID of its generation.
    pub generation: String,
    /// Null for an API key without one.
    pub workspace: Option<String>,
}

/// What edges do about a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Routing does not change.
    Alert,
    /// Half of the affected requests go to other endpoints, for comparison.
    Compare,
    /// All but a trickle of the affected requests go to other endpoints.
    Demote,
    /// The expected price of long prompts rises.
    Reprice,
}

impl Finding {
    /// `None` if there is nothing to do or to show yet.
    #[must_use]
    pub fn action(&self) -> Option<Action> {
        match (self.check, self.is_confirmed) {
            (Check::Cache | Check::InputTokens | Check::OutputTokens, false) => None,
            (Check::InputTokens | Check::OutputTokens, true) => Some(Action::Alert),
            (Check::Cache, true) => Some(Action::Reprice),
            // Without a peer, a change of the workload looks the same.
            (Check::Tools | Check::Schema | Check::Text, _) if self.is_pinned => Some(Action::Alert),
            (Check::Tools | Check::Schema | Check::Text, false) => Some(Action::Compare),
            (Check::Tools | Check::Schema | Check::Text, true) => Some(Action::Demote),
        }
    }

    /// What is wrong, such as `invalid tool calls in 84% of 31 responses`.
    #[must_use]
    pub fn describe(&self) -> String {
        let what = match (self.defect, self.check) {
            (Some(Defect::InvalidToolCall), _) => "invalid tool calls",
            (Some(Defect::SchemaViolation), _) => "violated response schemas",
            (Some(Defect::Empty), _) => "empty responses",
            (Some(Defect::Truncated), _) => "truncated responses",
            (Some(Defect::Loop), _) => "looping output",
            (Some(Defect::Garbled), _) => "garbled output",
            (None, Check::Cache) => "lost prompt cache hits",
            (None, Check::InputTokens) => "inflated input token counts",
            (None, Check::OutputTokens) => "inflated output token counts",
            (None, Check::Tools | Check::Schema | Check::Text) => "invalid responses",
        };
        let which = if self.is_pinned { " that had no other endpoint" } else { "" };
        format!("{what} in {:.0}% of {} responses{}{which}", self.observed * 100.0, self.samples, self.kind.describe())
    }

    /// There is one open finding for each id.
    pub(crate) fn id(&self) -> u64 {
        id_of(self.endpoint, (self.check, self.kind), self.tenant.as_deref().map(hash::of_text), self.is_pinned)
    }
}

pub(crate) fn id_of(endpoint: u64, (check, kind): (Check, TurnKind), tenant: Option<u64>, is_pinned: bool) -> u64 {
    hash::of_numbers([endpoint, check as u64 | kind.number() << 8, tenant.unwrap_or(1), u64::from(is_pinned)])
}

impl Action {
    /// What it means for requests, as a sentence.
    #[must_use]
    pub fn consequence(self) -> &'static str {
        match self {
            Self::Alert => "Routing does not change.",
            Self::Compare => "Half of such requests go to other endpoints, for comparison.",
            Self::Demote => "Such requests go to other endpoints, where there are any.",
            Self::Reprice => "Routing expects long prompts to cost more there.",
        }
    }

    /// The label in metrics.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Alert => "alert",
            Self::Compare => "compare",
            Self::Demote => "demote",
            Self::Reprice => "reprice",
        }
    }
}

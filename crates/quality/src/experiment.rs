//! An experiment compares a candidate model with the one that clients ask for, by a split or by shadow traffic.

mod conclusion;
mod estimate;
mod given;
mod progress;
mod report;
mod sketch;
mod stop;
mod tally;

use serde::{Deserialize, Serialize};

pub use self::conclusion::Conclusion;
pub(crate) use self::progress::Progress;
pub use self::report::{Comparison, ComparisonResult, ExperimentReport, Saving, Status, Unit, VariantSize};
pub use self::stop::Stop;
pub use self::tally::{Slice, Tally, TurnOutcome};
use crate::hash;

/// One entry of `experiments`, with names as they are written there.
#[derive(Debug, Clone, PartialEq)]
pub struct Experiment {
    /// Unique.
    pub name: String,
    /// The model or class that clients ask for.
    pub model: String,
    /// The model that is tried.
    pub candidate: String,
    /// The provider that serves the candidate, if it is only one.
    pub provider: Option<String>,
    /// Whose requests take part; `*` is everybody's.
    pub workspaces: Vec<String>,
    /// Of the conversations, from 0 to 1.
    pub share: f64,
    /// When a split stops.
    pub limits: StopLimits,
    /// `None` for a split.
    pub shadow: Option<ShadowTraffic>,
}

/// By how much a candidate may be worse.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct StopLimits {
    /// Added share of requests that fail.
    pub errors: f64,
    /// Added share of invalid responses.
    pub invalid: f64,
    /// Multiple of the response time.
    pub latency: f64,
    /// Multiple of the cost per conversation.
    pub cost: f64,
}

/// The bounds of shadow traffic.
#[derive(Debug, Clone, PartialEq)]
pub struct ShadowTraffic {
    /// Micro-dollars for candidate and judge.
    pub budget: u64,
    /// Its end, in Unix seconds.
    pub until: u64,
    /// The model that compares the responses.
    pub judge: Option<String>,
}

/// One side of an experiment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Variant {
    /// The model that was asked for.
    Baseline,
    /// The one that is tried.
    Candidate,
}

/// The place of a conversation in an experiment. Every edge computes the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Assignment {
    /// Whether it is within the share.
    pub variant: Variant,
    hash: u64,
}

/// What the owner of a generation in an experiment says about it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Feedback {
    /// See [`Experiment::id`].
    pub experiment: u64,
    /// The generation's.
    pub variant: Variant,
    /// See [`Assignment::group`].
    pub group: u8,
    /// The generation's id.
    pub generation: String,
    /// When the generation began, which says under which share.
    #[serde(default)]
    pub created_ms: u64,
    /// That of its owner; empty without one.
    #[serde(default)]
    pub workspace: String,
    /// A name and a value; `None` is a complaint.
    pub score: Option<(String, f64)>,
    /// When an edge received it. Reports of different edges can arrive in another order.
    pub at_ms: u64,
}

impl Experiment {
    /// Identifies its data, which is kept when only share, workspaces or limits change.
    #[must_use]
    pub fn id(&self) -> u64 {
        let names = [&*self.name, &self.model, &self.candidate, self.provider.as_deref().unwrap_or_default()];
        hash::of_numbers(names.map(hash::of_text).into_iter().chain([u64::from(self.shadow.is_some())]))
    }

    /// Where a workspace's requests are counted now. The name is empty for those without one.
    #[must_use]
    pub fn slice(&self, workspace: &str) -> Slice {
        Slice { experiment: self.id(), share: self.share_ppm(), workspace: workspace.to_owned() }
    }

    fn share_ppm(&self) -> u32 {
        (self.share * 1e6).round() as u32
    }

    /// Whether the requests of a workspace take part.
    #[must_use]
    pub fn includes(&self, workspace: Option<&str>) -> bool {
        self.workspaces.iter().any(|name| name == "*" || Some(&**name) == workspace)
    }

    /// Places a conversation. A higher share only adds conversations to the candidate.
    #[must_use]
    pub fn assign(&self, conversation: u64) -> Assignment {
        let hash = hash::of_numbers([hash::of_text(&self.name), conversation]);
        let position = (hash >> 11) as f64 / (1_u64 << 53) as f64;
        Assignment { variant: if position < self.share { Variant::Candidate } else { Variant::Baseline }, hash: hash::mix(hash) }
    }
}

impl Assignment {
    /// The same conversation on another side, as shadow traffic has it on both.
    #[must_use]
    pub fn on(self, variant: Variant) -> Self {
        Self { variant, ..self }
    }

    /// One of 32 random groups of conversations. Intervals come from the differences between them.
    #[must_use]
    pub fn group(self) -> u8 {
        (self.hash % u64::from(GROUPS)) as u8
    }
}

const GROUPS: u8 = 32;

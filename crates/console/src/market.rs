//! The figures of the Rankings page, as pure functions. `docs/internals/rankings.md` defines them.
//!
//! Integers are added first and divided last. What is undefined is `None`, never 0.

pub(crate) mod alternatives;
pub(crate) mod correlation;
pub(crate) mod price_index;
mod ranking;

use serde::Serialize;

pub(crate) use ranking::LEAST_REQUESTS;
pub(crate) use ranking::exact;
pub use ranking::{Growth, MarketTotals, Measure, Ranked, WINDOWS, Window, rank};

/// Models that are ranked against each other.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Market {
    /// Chat and completions.
    #[default]
    Chat,
    /// Embeddings.
    Embeddings,
    /// Reranking.
    Rerank,
    /// Image, audio and moderation models, and MCP servers. They have health and usage, but no comparable price per token.
    Unlisted,
}

impl Market {
    /// The market of a model with these `output_modalities`.
    pub fn of<T: AsRef<str>>(outputs: &[T]) -> Self {
        let has = |name: &str| outputs.iter().any(|output| output.as_ref() == name);
        match (has("embeddings"), has("rerank")) {
            (true, _) => Market::Embeddings,
            (_, true) => Market::Rerank,
            _ if ["speech", "transcription", "moderation", "tools"].into_iter().any(has) || (outputs.len() == 1 && has("image")) => {
                Market::Unlisted
            }
            _ => Market::Chat,
        }
    }
}

/// The author of a model: its slug before the `/`.
pub fn author_of(model: &str) -> &str {
    model.split_once('/').map_or(UNKNOWN, |(author, _)| author)
}

/// The name for an author, country or app that is not known.
pub const UNKNOWN: &str = "unknown";

pub(crate) fn ratio(part: f64, whole: f64) -> Option<f64> {
    (whole > 0.0).then(|| part / whole)
}

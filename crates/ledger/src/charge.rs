//! The totals of a generation's cost, and when nothing is charged at all.

use crate::money::Money;

use crate::usage::Usage;

/// What one generation cost. `total` is the exact sum of `prompt`, `completion` and `request`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Charge {
    /// The whole charge.
    pub total: Money,
    /// Prompt tokens, cache reads and writes, images and audio.
    pub prompt: Money,
    /// Completion and reasoning tokens.
    pub completion: Money,
    /// Everything that is not tokens of the model: fees per request, server tools, and the adjustment to a provider's reported cost.
    pub request: Money,
    /// What caching saved compared with the plain prompt price; negative if cache writes cost more than cache reads saved.
    pub cache_discount: Money,
}

/// The error types that count against availability: those with a 5xx status. A stream that has begun has them in its last event.
pub const SERVER_ERROR_TYPES: [&str; 5] = ["provider_overloaded", "provider_unavailable", "server", "timeout", "unmapped"];

/// How a generation ended, as far as it matters for billing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Ending {
    /// The provider said that the response was complete.
    Completed,
    /// There was no usable response.
    Failed,
    /// The client left.
    Cancelled,
    /// The response broke off after a part of it had been delivered.
    Cut,
}

impl Ending {
    /// Every ending.
    pub const ALL: [Ending; 4] = [Ending::Completed, Ending::Failed, Ending::Cancelled, Ending::Cut];

    /// The name in records.
    pub fn as_str(self) -> &'static str {
        match self {
            Ending::Completed => "completed",
            Ending::Failed => "failed",
            Ending::Cancelled => "cancelled",
            Ending::Cut => "cut",
        }
    }

    /// Whether a generation that ended like this is charged.
    ///
    /// Zero-completion insurance: a generation is free, including the request fee, if it failed or has no result. Any other costs what was
    /// delivered, also if it was cancelled or cut, or ended with an error.
    pub fn is_charged(self, has_result: bool) -> bool {
        self != Ending::Failed && has_result
    }
}

/// The prompt split into parts that are priced differently and add up to `prompt_tokens`.
///
/// Providers' numbers may contradict each other. So each part is limited to what is left of the total, and no prompt token is charged twice.
pub(crate) struct PromptParts {
    pub(crate) plain: u64,
    pub(crate) cached: u64,
    pub(crate) written_5m: u64,
    pub(crate) written_1h: u64,
    pub(crate) audio: u64,
}

impl PromptParts {
    pub(crate) fn of(usage: &Usage) -> PromptParts {
        let mut rest = usage.prompt_tokens;
        let mut take = |wanted: u64| {
            let taken = wanted.min(rest);
            rest -= taken;
            taken
        };
        let cached = take(usage.cached_tokens);
        let written = take(usage.cache_write_tokens);
        let audio = take(usage.audio_tokens);
        let written_1h = usage.cache_write_1h_tokens.min(written);
        PromptParts { plain: rest, cached, written_5m: written - written_1h, written_1h, audio }
    }
}

#[cfg(test)]
mod tests;

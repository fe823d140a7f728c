//! The share of valid responses at one endpoint, over about a day.

use serde::{Deserialize, Serialize};

use crate::interval::Estimate;
use crate::sample::Inspected;

/// The sampled responses of an endpoint in the last 18 to 24 hours.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ValidResponses {
    /// Responses that were inspected, a few for each conversation.
    pub samples: u64,
    /// Those without a defect.
    pub valid: u64,
    /// What all of them cost, in US dollars.
    pub cost_usd: f64,
}

impl ValidResponses {
    /// The share of valid responses, from 0 to 1.
    #[must_use]
    pub fn share(&self) -> Estimate {
        Estimate::of_share(self.valid as f64 / self.samples.max(1) as f64, self.samples as f64, 1.96)
    }

    /// US dollars; `None` if no response was valid.
    #[must_use]
    pub fn cost_per_valid(&self) -> Option<f64> {
        (self.valid > 0).then(|| self.cost_usd / self.valid as f64)
    }

    /// Both together.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self { samples: self.samples + other.samples, valid: self.valid + other.valid, cost_usd: self.cost_usd + other.cost_usd }
    }
}

/// Counts by period, oldest first.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Validity(Vec<(u64, ValidResponses)>);

impl Validity {
    pub(crate) fn add(&mut self, response: &Inspected, now_ms: u64) {
        let one = ValidResponses { samples: 1, valid: u64::from(response.defect.is_none()), cost_usd: response.cost };
        match self.0.last_mut() {
            Some((period, counts)) if *period >= now_ms / PERIOD_MS => *counts = counts.plus(one),
            Some(_) | None => self.0.push((now_ms / PERIOD_MS, one)),
        }
    }

    pub(crate) fn expire(&mut self, now_ms: u64) {
        self.0.retain(|(period, _)| period + PERIODS > now_ms / PERIOD_MS);
    }

    pub(crate) fn total(&self) -> Option<ValidResponses> {
        self.0.iter().map(|(_, counts)| *counts).reduce(ValidResponses::plus)
    }
}

const PERIOD_MS: u64 = 6 * 3_600_000;
const PERIODS: u64 = 4;

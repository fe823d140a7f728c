//! What a vendor bills for one request.

use std::collections::BTreeSet;
use std::fmt;

/// The term for a request in one of the rate file's `unpriced_tiers`. Its lines have the standard rates.
pub(crate) const UNPRICED_TIER: &str = "unpriced_tier";

/// The bill for one request. It covers the whole response, also when a fault or the client cuts the delivery short.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Invoice {
    /// Number of the request, from 1.
    pub request: u64,
    /// What selected the rates or caused lines: a service tier such as `priority`, `downgraded`, `fast`, `us`, `long_context`, `off_peak`,
    /// `explicit_cache`, `cache_warming`, `compaction`, `advisor`, `reported_cost`, `unpriced_tier`.
    pub terms: BTreeSet<String>,
    /// No line has a quantity of 0.
    pub lines: Vec<InvoiceLine>,
    /// The part of `output` that is reasoning.
    pub reasoning_tokens: u32,
}

/// A quantity of one unit at one rate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvoiceLine {
    /// `input`, `input_audio`, `cache_read`, `cache_write`, `cache_write_long`, `output`, `web_search`, `grounded_prompt`, `request`,
    /// `search_unit`, `image_text_input`, `image_input`, `image_output`, `audio_output`, `character` or `second`.
    pub unit: &'static str,
    /// Tokens, or calls.
    pub quantity: u32,
    /// Picodollars for each. `None` if the rate file has no price for it.
    pub rate: Option<u64>,
}

impl Invoice {
    /// The sum of all lines that have a price, in picodollars.
    pub fn total(&self) -> u64 {
        self.lines.iter().map(InvoiceLine::amount).sum()
    }

    /// Whether the tier and every line have a price.
    pub fn is_complete(&self) -> bool {
        !self.terms.contains(UNPRICED_TIER) && self.lines.iter().all(|line| line.rate.is_some())
    }

    /// The quantity of a unit in all lines.
    pub fn quantity(&self, unit: &str) -> u32 {
        self.lines.iter().filter(|line| line.unit == unit).map(|line| line.quantity).sum()
    }

    /// Its terms and the units of its lines.
    pub fn kinds(&self) -> impl Iterator<Item = &str> {
        self.terms.iter().map(String::as_str).chain(self.lines.iter().map(|line| line.unit))
    }

    pub(crate) fn add(&mut self, unit: &'static str, quantity: u32, rate: Option<u64>) {
        if quantity > 0 {
            self.lines.push(InvoiceLine { unit, quantity, rate });
        }
    }

    pub(crate) fn note(&mut self, term: &str, applies: bool) {
        if applies {
            self.terms.insert(term.to_owned());
        }
    }

    /// The sum of the lines of one unit, in picodollars.
    pub(crate) fn amount(&self, unit: &str) -> u64 {
        self.lines.iter().filter(|line| line.unit == unit).map(InvoiceLine::amount).sum()
    }
}

impl InvoiceLine {
    fn amount(&self) -> u64 {
        u64::from(self.quantity) * self.rate.unwrap_or(0)
    }
}

impl fmt::Display for Invoice {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "${}", dollars(self.total()))?;
        self.terms.iter().try_for_each(|term| write!(formatter, ", {term}"))?;
        self.lines.iter().try_for_each(|line| match line.rate {
            Some(rate) => write!(formatter, ", {} {} at ${}", line.quantity, line.unit, dollars(rate)),
            None => write!(formatter, ", {} {} without a price", line.quantity, line.unit),
        })
    }
}

/// Picodollars as dollars. Below $1,000, the shortest text of the result is the exact amount.
pub(crate) fn dollars(picodollars: u64) -> f64 {
    picodollars as f64 / 1e12
}

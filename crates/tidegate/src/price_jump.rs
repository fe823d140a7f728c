//! Detects prices that change by an order of magnitude. This is rarely intended, and a bill reveals it too late.

use std::fmt;

/// How a price jumps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PriceJump {
    FromNothing,
    ToNothing,
    /// The new price is this many times the old one.
    Times(i128),
    /// The new price is the old one divided by this.
    DividedBy(i128),
}

impl PriceJump {
    /// The jump between two prices in the same unit, if the step is that large.
    pub(crate) fn between(before: i128, after: i128) -> Option<PriceJump> {
        let less = before.min(after);
        let more = before.max(after);
        let jumps = more > 0 && more >= less.saturating_mul(LARGE);
        jumps.then(|| match (before, after) {
            (0, _) => PriceJump::FromNothing,
            (_, 0) => PriceJump::ToNothing,
            _ if after > before => PriceJump::Times(after / before),
            _ => PriceJump::DividedBy(before / after),
        })
    }
}

impl fmt::Display for PriceJump {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PriceJump::FromNothing => f.write_str("what was free costs something"),
            PriceJump::ToNothing => f.write_str("what had a price is free"),
            PriceJump::Times(times) => write!(f, "{times} times as much as before"),
            PriceJump::DividedBy(part) => write!(f, "1/{part} of what it was"),
        }
    }
}

/// Smallest factor of a jump. Real price changes of providers stay far below it.
const LARGE: i128 = 10;

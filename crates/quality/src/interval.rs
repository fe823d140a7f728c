//! Confidence intervals.

use serde::{Deserialize, Serialize};

/// A value with its 95% confidence interval.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Estimate {
    /// The best guess.
    pub value: f64,
    /// The lower end.
    pub low: f64,
    /// The upper end.
    pub high: f64,
}

impl Estimate {
    /// Wilson's score interval for a share of `count` independent trials, `z` standard errors wide to each side.
    pub(crate) fn of_share(value: f64, count: f64, z: f64) -> Self {
        if count <= 0.0 {
            return Self { value: 0.0, low: 0.0, high: 1.0 };
        }
        let pull = z * z / count;
        let center = (value + pull / 2.0) / (1.0 + pull);
        let half = (pull * (value * (1.0 - value) + pull / 4.0)).sqrt() / (1.0 + pull);
        Self { value, low: (center - half).clamp(0.0, value), high: (center + half).clamp(value, 1.0) }
    }

    pub(crate) fn around(value: f64, half: f64) -> Self {
        Self { value, low: value - half, high: value + half }
    }

    /// Newcombe's interval for the difference of two independent shares.
    pub(crate) fn minus(self, other: Self) -> Self {
        let value = self.value - other.value;
        let below = (self.value - self.low).hypot(other.high - other.value);
        let above = (self.high - self.value).hypot(other.value - other.low);
        Self { value, low: value - below, high: value + above }
    }

    /// Applies a monotonic function.
    pub(crate) fn map(self, function: impl Fn(f64) -> f64) -> Self {
        let low = function(self.low);
        let high = function(self.high);
        Self { value: function(self.value), low: low.min(high), high: low.max(high) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The examples of Newcombe (1998), Statistics in Medicine 17.
    #[test]
    fn intervals_match_published_ones() {
        let share = |part: f64, all: f64| Estimate::of_share(part / all, all, 1.96);
        let cases = [
            (share(81.0, 263.0), 0.2553, 0.3662),
            (share(0.0, 20.0), 0.0, 0.1611),
            (share(56.0, 70.0).minus(share(48.0, 80.0)), 0.0524, 0.3339),
        ];
        for (found, low, high) in cases {
            assert!((found.low - low).abs() < 1e-4 && (found.high - high).abs() < 1e-4, "{found:?}");
        }
    }
}

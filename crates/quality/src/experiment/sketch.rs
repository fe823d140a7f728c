//! Counts distinct conversations: HyperLogLog with the estimator of Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017).
//!
//! Merging takes the maximum, so a conversation that several edges serve counts once. The error is 9% for a group, and 1.6% for 32 of them.

use serde::{Deserialize, Serialize};

/// Serialized as one digit of base 36 for each register.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub(super) struct Sketch([u8; REGISTERS]);

impl Default for Sketch {
    fn default() -> Self {
        Self([0; REGISTERS])
    }
}

impl Sketch {
    /// The lowest 8 bits of the hash are not used.
    pub(super) fn add(&mut self, hash: u64) {
        let register = &mut self.0[(hash >> 8) as usize % REGISTERS];
        *register = (*register).max((hash.leading_zeros() + 1).min(35) as u8);
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.0.iter_mut().zip(other.0).for_each(|(own, other)| *own = other.max(*own));
    }

    pub(super) fn count(&self) -> f64 {
        let all = REGISTERS as f64;
        let empty = self.0.iter().filter(|rank| **rank == 0).count();
        if empty == REGISTERS {
            return 0.0;
        }
        let mut power = empty as f64 / all;
        let mut sigma = power;
        for step in 0..20 {
            power *= power;
            sigma += power * 2_f64.powi(step);
        }
        let filled: f64 = self.0.iter().filter(|rank| **rank > 0).map(|rank| 0.5_f64.powi(i32::from(*rank))).sum();
        // Removes a bias that grows from 0.4% with empty registers to 0.8% without.
        let unbiased = 1.0 - (1.08 - 0.58 * empty as f64 / all) / all;
        unbiased * all * all / (2.0 * std::f64::consts::LN_2 * (all * sigma + filled))
    }
}

impl From<String> for Sketch {
    fn from(text: String) -> Self {
        let mut sketch = Self::default();
        sketch.0.iter_mut().zip(text.chars()).for_each(|(register, digit)| *register = digit.to_digit(36).unwrap_or(0) as u8);
        sketch
    }
}

impl From<Sketch> for String {
    fn from(sketch: Sketch) -> Self {
        sketch.0.iter().filter_map(|rank| char::from_digit(u32::from(*rank), 36)).collect()
    }
}

const REGISTERS: usize = 128;

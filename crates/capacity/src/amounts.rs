//! What vendors count, and how much of it they allow.

use std::ops::{Add, Mul, Sub};

/// A vendor's limits per minute. `None` is not limited.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct PoolLimits {
    /// Requests.
    pub requests: Option<u64>,
    /// Input tokens.
    pub input_tokens: Option<u64>,
    /// Output tokens.
    pub output_tokens: Option<u64>,
    /// Input tokens and weighted output tokens together.
    pub tokens: Option<u64>,
    /// What an input token counts that is read from the prompt cache.
    pub cached_weight: f64,
    /// What an output token counts in `tokens`.
    pub output_weight: f64,
    /// How a request's `max_tokens` counts in `tokens`.
    pub max_tokens: MaxTokens,
}

/// What a vendor makes of a request's limit on its output.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum MaxTokens {
    /// Only the output counts.
    #[default]
    Ignored,
    /// The request counts the larger of its prompt and that limit, whatever its output is.
    OrPrompt,
    /// It counts the sum of both.
    PlusPrompt,
    /// It counts the sum while it runs, and then what it has used.
    Reserved,
}

impl Default for PoolLimits {
    fn default() -> Self {
        Self {
            requests: None,
            input_tokens: None,
            output_tokens: None,
            tokens: None,
            cached_weight: 1.0,
            output_weight: 1.0,
            max_tokens: MaxTokens::Ignored,
        }
    }
}

/// The tokens of one request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tokens {
    /// With the cached ones.
    pub input: u64,
    /// Read from the prompt cache.
    pub cached: u64,
    /// With reasoning.
    pub output: u64,
}

/// Requests, input tokens, output tokens and all tokens.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Amounts(pub(crate) [f64; 4]);

impl PoolLimits {
    /// 0 is not limited.
    pub(crate) fn per_second(&self) -> Amounts {
        Amounts([self.requests, self.input_tokens, self.output_tokens, self.tokens].map(|limit| limit.unwrap_or(0) as f64 / 60.0))
    }

    pub(crate) fn counted_input(&self, tokens: Tokens) -> f64 {
        let cached = tokens.cached.min(tokens.input);
        (tokens.input - cached) as f64 + cached as f64 * self.cached_weight
    }

    /// What a request counts in the end.
    pub(crate) fn of_request(&self, counted_input: f64, output: f64, max_output: Option<u32>) -> Amounts {
        let tokens = match (self.max_tokens, max_output.map(f64::from)) {
            (MaxTokens::OrPrompt, Some(most)) => counted_input.max(most),
            (MaxTokens::PlusPrompt, Some(most)) => counted_input + most,
            _ => counted_input + output * self.output_weight,
        };
        Amounts([1.0, counted_input, output, tokens])
    }

    /// What is held for a request while it runs: what it is `expected` to count, with at least this `part` of its longest output.
    pub(crate) fn while_running(&self, expected: Amounts, input: u32, max_output: Option<u32>, part: f64) -> Amounts {
        let Some(most) = max_output.map(f64::from) else { return expected };
        let mut held = self.of_request(expected.0[1], expected.output().max(most * part), max_output);
        if self.max_tokens == MaxTokens::Reserved {
            held.0[3] = held.0[3].max(f64::from(input) + most);
        }
        held
    }
}

impl Amounts {
    pub(crate) fn requests(self) -> f64 {
        self.0[0]
    }

    pub(crate) fn input(self) -> f64 {
        self.0[1]
    }

    pub(crate) fn output(self) -> f64 {
        self.0[2]
    }

    /// As seconds of these rates.
    pub(crate) fn over(self, per_second: Self) -> Self {
        self.zip(per_second, |amount, rate| if rate > 0.0 { amount / rate } else { 0.0 })
    }

    /// The largest of the four.
    pub(crate) fn dominant(self) -> f64 {
        self.0.into_iter().fold(0.0, f64::max)
    }

    pub(crate) fn map(self, each: impl Fn(f64) -> f64) -> Self {
        Self(self.0.map(each))
    }

    pub(crate) fn zip(self, other: Self, each: impl Fn(f64, f64) -> f64) -> Self {
        Self(std::array::from_fn(|at| each(self.0[at], other.0[at])))
    }
}

impl Add for Amounts {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        self.zip(other, f64::add)
    }
}

impl Sub for Amounts {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        self.zip(other, f64::sub)
    }
}

impl Mul<f64> for Amounts {
    type Output = Self;

    fn mul(self, factor: f64) -> Self {
        self.map(|amount| amount * factor)
    }
}

//! How much a request is expected to use, or did use.

use crate::limit::{Dimension, Funding, Limit, TokenKind};

/// Amounts of one request: the estimate when reserving, the truth when settling.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Usage {
    /// 1 for a request that counts as one; 0 gives a request back.
    pub requests: u32,
    /// Tokens of the prompt.
    pub input_tokens: u64,
    /// Those of them that come from a prompt cache.
    pub cached_tokens: u64,
    /// Tokens of the response, reasoning included.
    pub output_tokens: u64,
    /// Money in micro-dollars, rounded up from the exact price.
    pub micro_dollars: u64,
    /// The rest of an estimate's worst case, beyond its likely cost. Prepaid credits always reserve it.
    pub padding: u64,
}

impl Usage {
    /// The same estimate, if it cannot cost more than so many micro-dollars.
    #[must_use]
    pub fn at_most(self, cost: u64) -> Self {
        let micro_dollars = self.micro_dollars.min(cost);
        Self { micro_dollars, padding: self.padding.min(cost - micro_dollars), ..self }
    }

    /// The same worst case with a lower likely cost.
    #[must_use]
    pub fn likely_at_most(self, cost: u64) -> Self {
        let micro_dollars = self.micro_dollars.min(cost);
        Self { micro_dollars, padding: self.padding.saturating_add(self.micro_dollars - micro_dollars), ..self }
    }

    /// What a limit counts of it, in the limit's unit.
    pub fn amount(&self, limit: &Limit) -> u64 {
        let input_tokens = || self.input_tokens.saturating_sub(if limit.excludes_cache_reads { self.cached_tokens } else { 0 });
        match limit.dimension {
            // Limits of free models are selected for requests to those only.
            Dimension::RequestsPerMinute | Dimension::FreeRequestsPerDay => u64::from(self.requests),
            Dimension::TokensPerMinute(TokenKind::Input) => input_tokens(),
            Dimension::TokensPerMinute(TokenKind::Output) => self.output_tokens,
            Dimension::TokensPerMinute(TokenKind::Both) => input_tokens().saturating_add(self.output_tokens),
            Dimension::Concurrent => 1,
            Dimension::Spend(_) if limit.funding == Funding::Prepaid => self.micro_dollars.saturating_add(self.padding),
            Dimension::Spend(_) => self.micro_dollars,
        }
    }
}

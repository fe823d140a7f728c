//! How each vendor counts, by its documentation.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::{MaxTokens, Pool, PoolLimits};

/// The rules of a vendor's limits, without the figures of an account.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Preset {
    /// See [`Pool::burst`].
    pub burst: Duration,
    /// See [`Pool::request_burst`].
    pub request_burst: Duration,
    /// See [`Pool::has_fixed_window`].
    pub has_fixed_window: bool,
    /// See [`PoolLimits::cached_weight`].
    pub cached_weight: f64,
    /// See [`PoolLimits::max_tokens`].
    pub max_tokens: MaxTokens,
}

impl Preset {
    /// Token buckets of a minute, which count output as it is generated.
    pub const ANTHROPIC: Self = Self { cached_weight: 0.0, ..Self::with_burst(MINUTE) };
    /// A token bucket of a minute, which is charged once, on arrival.
    pub const OPENAI: Self = Self { max_tokens: MaxTokens::OrPrompt, ..Self::with_burst(MINUTE) };
    /// A count of tokens that starts again each minute, and one of requests each 10 s.
    pub const AZURE: Self = Self {
        request_burst: Duration::from_secs(10),
        has_fixed_window: true,
        max_tokens: MaxTokens::PlusPrompt,
        ..Self::with_burst(MINUTE)
    };
    /// A quota per minute, which gets back what a request has not used.
    pub const BEDROCK: Self = Self { cached_weight: 0.0, max_tokens: MaxTokens::Reserved, ..Self::with_burst(MINUTE) };
    /// For a vendor that may enforce its limits by the second.
    pub const OTHER: Self = Self::with_burst(Duration::from_secs(2));

    const fn with_burst(burst: Duration) -> Self {
        Self { burst, request_burst: burst, has_fixed_window: false, cached_weight: 1.0, max_tokens: MaxTokens::Ignored }
    }

    /// A pool of an account with these figures.
    #[must_use]
    pub fn pool(self, limits: PoolLimits) -> Pool {
        let limits = PoolLimits { cached_weight: self.cached_weight, max_tokens: self.max_tokens, ..limits };
        Pool {
            limits,
            burst: self.burst,
            request_burst: self.request_burst,
            has_fixed_window: self.has_fixed_window,
            guarantees: BTreeMap::new(),
            queue_bytes: 64 << 20,
        }
    }
}

const MINUTE: Duration = Duration::from_secs(60);

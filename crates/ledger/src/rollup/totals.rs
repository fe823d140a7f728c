//! The counts of one row of usage totals.

use std::ops::AddAssign;

use super::addend::Addend;
use crate::charge::{Ending, SERVER_ERROR_TYPES};
use crate::money::Money;

/// What was counted. Tokens are those that the provider counted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct UsageTotals {
    /// Generations, however they ended.
    pub requests: u64,
    /// Requests that failed.
    pub failed: u64,
    /// Requests whose client left.
    pub cancelled: u64,
    /// Requests whose response was cut off.
    pub cut: u64,
    /// Those of `failed` and `cut` that do not count against availability, such as a 400. 0 in totals from before 0.3.0.
    pub client_errors: u64,
    /// Requests that the gateway could not serve, and rejected before any attempt. They are not among `requests`.
    pub unavailable: u64,
    /// The quantity of a line item. Only the separate totals of line items have one.
    pub quantity: u64,
    /// Requests that used the client's own credential.
    pub own_key: u64,
    /// Requests that completed although an attempt failed.
    pub saved_by_retry: u64,
    /// Prompt tokens.
    pub prompt_tokens: u64,
    /// Completion tokens, reasoning included.
    pub completion_tokens: u64,
    /// Reasoning tokens.
    pub reasoning_tokens: u64,
    /// Prompt tokens read from caches.
    pub cached_tokens: u64,
    /// Prompt tokens written to caches.
    pub cache_write_tokens: u64,
    /// The cost by list prices.
    pub cost: Money,
    /// What providers charge.
    pub upstream: Money,
    /// The fees in addition to the cost.
    pub fee: Money,
    /// What clients were charged.
    pub charged: Money,
    /// The part of that whose usage no provider has reported. 0 in totals from before 0.5.0.
    pub estimated: Money,
    /// The list price of requests that used the clients' own credentials.
    pub own_key_cost: Money,
    /// What prompt caching saved; negative where cache writes cost more than cache reads saved.
    pub cache_savings: Money,
    /// Streams by their time to first token: one bucket up to each of [`FIRST_TOKEN_BOUNDS_MS`], and one for the rest.
    pub first_token: [u64; FIRST_TOKEN_BOUNDS_MS.len() + 1],
}

impl UsageTotals {
    /// The counts that one generation adds.
    pub fn of<'a>(one: impl Into<Addend<'a>>) -> Self {
        let Addend {
            ending,
            error_type,
            usage,
            charge,
            fee,
            charged,
            upstream_cost,
            is_byok,
            first_token_us,
            failed_over,
            is_rejected_by_provider,
            is_estimated,
            ..
        } = one.into();
        let one_if = |is: bool| u64::from(is);
        let has_error = matches!(ending, Ending::Failed | Ending::Cut) && !error_type.is_empty();
        let mut totals = Self {
            requests: 1,
            failed: one_if(ending == Ending::Failed),
            cancelled: one_if(ending == Ending::Cancelled),
            cut: one_if(ending == Ending::Cut),
            client_errors: one_if(has_error && !is_rejected_by_provider && !SERVER_ERROR_TYPES.contains(&error_type)),
            unavailable: 0,
            quantity: 0,
            own_key: one_if(is_byok),
            saved_by_retry: one_if(failed_over && ending == Ending::Completed),
            prompt_tokens: usage.prompt_tokens,
            completion_tokens: usage.completion_tokens,
            reasoning_tokens: usage.reasoning_tokens,
            cached_tokens: usage.cached_tokens,
            cache_write_tokens: usage.cache_write_tokens,
            cost: charge.total,
            upstream: upstream_cost,
            fee,
            charged,
            estimated: if is_estimated { charged } else { Money::ZERO },
            own_key_cost: if is_byok { charge.total } else { Money::ZERO },
            cache_savings: charge.cache_discount,
            first_token: Default::default(),
        };
        if let Some(micros) = first_token_us {
            totals.first_token[FIRST_TOKEN_BOUNDS_MS.partition_point(|bound| bound * 1_000 < micros)] = 1;
        }
        totals
    }

    /// The requests that count against availability.
    pub fn server_errors(&self) -> u64 {
        self.failed.saturating_add(self.cut).saturating_sub(self.client_errors).saturating_add(self.unavailable)
    }

    /// The share of requests that got neither a 5xx status nor a broken stream, as in the SLO. `None` without requests.
    pub fn availability(&self) -> Option<f64> {
        let all = self.requests.saturating_add(self.unavailable);
        (all > 0).then(|| all.saturating_sub(self.server_errors()) as f64 / all as f64)
    }

    /// By how much each count exceeds that of `known`; 0 where it does not.
    pub fn beyond(mut self, known: &Self) -> Self {
        self.combine(known, u64::saturating_sub, |ours, known| (ours - known).max(Money::ZERO));
        self
    }

    /// Its amounts of money alone. Unlike counts, these can be negative, so [`Self::negated`] takes them back.
    #[must_use]
    pub fn money(mut self) -> Self {
        self.combine(&Self::default(), |_, _| 0, |ours, _| ours);
        self
    }

    /// The opposite of its amounts of money.
    #[must_use]
    pub fn negated(mut self) -> Self {
        self.combine(&Self::default(), |_, _| 0, |ours, _| Money::ZERO - ours);
        self
    }

    fn combine(&mut self, other: &Self, count: impl Fn(u64, u64) -> u64, amount: impl Fn(Money, Money) -> Money) {
        let count = |ours: &mut u64, theirs: u64| *ours = count(*ours, theirs);
        count(&mut self.requests, other.requests);
        count(&mut self.failed, other.failed);
        count(&mut self.cancelled, other.cancelled);
        count(&mut self.cut, other.cut);
        count(&mut self.client_errors, other.client_errors);
        count(&mut self.unavailable, other.unavailable);
        count(&mut self.quantity, other.quantity);
        count(&mut self.own_key, other.own_key);
        count(&mut self.saved_by_retry, other.saved_by_retry);
        count(&mut self.prompt_tokens, other.prompt_tokens);
        count(&mut self.completion_tokens, other.completion_tokens);
        count(&mut self.reasoning_tokens, other.reasoning_tokens);
        count(&mut self.cached_tokens, other.cached_tokens);
        count(&mut self.cache_write_tokens, other.cache_write_tokens);
        self.first_token.iter_mut().zip(other.first_token).for_each(|(ours, theirs)| count(ours, theirs));
        let amount = |ours: &mut Money, theirs: Money| *ours = amount(*ours, theirs);
        amount(&mut self.cost, other.cost);
        amount(&mut self.upstream, other.upstream);
        amount(&mut self.fee, other.fee);
        amount(&mut self.charged, other.charged);
        amount(&mut self.estimated, other.estimated);
        amount(&mut self.own_key_cost, other.own_key_cost);
        amount(&mut self.cache_savings, other.cache_savings);
    }
}

impl AddAssign for UsageTotals {
    fn add_assign(&mut self, other: Self) {
        // Providers' counts may be wrong, so a sum stays at its highest value and does not wrap around.
        self.combine(&other, u64::saturating_add, |sum, more| sum + more);
    }
}

/// Upper bounds of the buckets of [`UsageTotals::first_token`], inclusive. Stored totals depend on them, so they never change.
pub const FIRST_TOKEN_BOUNDS_MS: [u64; 11] = [100, 200, 350, 500, 750, 1_000, 1_500, 2_500, 5_000, 10_000, 30_000];

//! The state of a provider credential: blocks, and the rate limits that the provider reports.
//!
//! There are two scopes. No credit, or a credential that is not accepted, concerns the account everywhere. A rate limit concerns the account *at
//! one endpoint*: providers count per model, and if we blocked an account for all models because one is busy, we would cause an outage ourselves.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::{BlockReason, EndpointIndex, LimitScope, RateHint, Settings, Timestamp};

/// The block of a whole account. It sends requests to other accounts. When it has ended, one request tries the account while the others stay away.
#[derive(Debug, Default)]
pub(crate) struct AccountCell {
    /// Spares the lock while nothing is known against the account.
    has_block: AtomicBool,
    block: Mutex<Option<Block>>,
}

#[derive(Clone, Debug)]
struct Block {
    reason: BlockReason,
    /// The first rejection since the last success.
    since: Timestamp,
    until: Timestamp,
    /// The latest rejections, each with the time of its kind's next trial.
    rejected: Vec<(RequestKind, Timestamp)>,
}

/// Requests that a vendor probably treats alike: those of one client, in one scope, at one endpoint.
pub(crate) type RequestKind = (u64, LimitScope, EndpointIndex);

impl AccountCell {
    /// The block that holds now.
    #[inline]
    pub(crate) fn blocked(&self, now: Timestamp) -> Option<(Timestamp, BlockReason)> {
        self.block_reason().filter(|(until, _)| *until > now)
    }

    /// Blocks for as long as the rejections have lasted, up to `longest`. So those that were in flight together count once.
    pub(crate) fn rejected(&self, reason: BlockReason, kind: RequestKind, longest: Duration, now: Timestamp) {
        let mut guard = self.block.lock();
        let block = guard.get_or_insert(Block { reason, since: now, until: now, rejected: Vec::new() });
        block.reason = reason;
        block.until = now + now.since(block.since).max(TRIAL_INTERVAL).min(longest);
        block.rejected.insert(0, (kind, now + TRIAL_INTERVAL));
        block.rejected.truncate(MAX_REJECTIONS);
        self.has_block.store(true, Ordering::Relaxed);
    }

    /// Whether a request may use the account now. After a block has ended, the first request may, and tries the account for all others.
    pub(crate) fn admit(&self, now: Timestamp) -> bool {
        self.with(|block| (block.until <= now).then(|| block.until = now + TRIAL_INTERVAL).is_some()).unwrap_or(true)
    }

    /// Admits a request that has no other account. Once the account is known to reject its kind, the error is the time of the next trial.
    pub(crate) fn admit_as_last_resort(&self, kind: RequestKind, now: Timestamp) -> Result<(), Timestamp> {
        let admit = |block: &mut Block| {
            let is_certain = block.rejected.len() >= CERTAIN_REJECTIONS && now.since(block.since) >= TRIAL_INTERVAL;
            match block.rejected.iter_mut().find(|(rejected, _)| is_certain && *rejected == kind) {
                Some((_, next_trial)) if now < *next_trial => return Err(*next_trial),
                Some((_, next_trial)) => *next_trial = now + TRIAL_INTERVAL,
                None => {}
            }
            Ok(())
        };
        self.with(admit).unwrap_or(Ok(()))
    }

    /// A request that was `started` then has succeeded. One from before the block proves nothing.
    pub(crate) fn accepted(&self, started: Timestamp) {
        if self.has_block.load(Ordering::Relaxed) {
            let mut block = self.block.lock();
            block.take_if(|block| started >= block.since);
            self.has_block.store(block.is_some(), Ordering::Relaxed);
        }
    }

    /// Why the account was rejected, and when its block ends or has ended. Known until a request succeeds.
    #[inline]
    pub(crate) fn block_reason(&self) -> Option<(Timestamp, BlockReason)> {
        self.with(|block| (block.until, block.reason))
    }

    /// A copy whose block has ended, so that one request tries the account.
    pub(crate) fn to_try_again(&self) -> AccountCell {
        let block = self.with(|block| Block { until: Timestamp(1), rejected: Vec::new(), ..*block });
        AccountCell { has_block: block.is_some().into(), block: block.into() }
    }

    #[inline]
    fn with<T>(&self, work: impl FnOnce(&mut Block) -> T) -> Option<T> {
        if self.has_block.load(Ordering::Relaxed) { self.block.lock().as_mut().map(work) } else { None }
    }
}

/// What one account may do at one endpoint, in one scope.
#[derive(Clone, Copy, Debug)]
#[repr(C)]
pub(crate) struct Allowance {
    /// Stable id of the credential.
    pub(crate) credential: u64,
    pub(crate) scope: LimitScope,
    pub(crate) blocked_until: Timestamp,
    /// The part of the pause that the provider has asked for.
    pub(crate) retry_at: Timestamp,
    /// The first of the 429s in a row.
    rejected_since: Option<Timestamp>,
    hint: Option<(f32, Timestamp)>,
}

impl Allowance {
    pub(crate) fn new(credential: u64, scope: LimitScope) -> Allowance {
        Allowance { credential, scope, blocked_until: Timestamp(0), retry_at: Timestamp(0), rejected_since: None, hint: None }
    }

    /// When the rate limit lets it through again, if that is later than now.
    pub(crate) fn blocked_until(&self, now: Timestamp) -> Option<Timestamp> {
        (self.blocked_until > now).then_some(self.blocked_until)
    }

    /// Share of its rate limit that is left by the provider's headers, 0 to 1; 1 if that is not known.
    pub(crate) fn remaining(&self, now: Timestamp) -> f32 {
        self.hint.filter(|(_, until)| now < *until).map_or(1.0, |(remaining, _)| remaining)
    }

    /// Learns of a 429. `jitter` is a draw from −1 to 1; it never changes a wait that the provider named.
    pub(crate) fn rejected(&mut self, retry_after: Option<Duration>, jitter: f64, settings: &Settings, now: Timestamp) {
        self.rejected_since.take_if(|_| now.since(self.blocked_until) > settings.rate_limit_block_cap);
        let lasted = now.since(*self.rejected_since.get_or_insert(now));
        let guess = (settings.rate_limit_block + lasted).min(settings.rate_limit_block_cap).mul_f64(1.0 + settings.jitter * jitter);
        let wait = retry_after.map_or(guess, |named| named.min(settings.retry_after_cap));
        if retry_after.is_some() {
            self.retry_at = self.retry_at.max(now + wait);
        }
        self.blocked_until = self.blocked_until.max(now + wait);
    }

    /// Learns that a request succeeded.
    pub(crate) fn accepted(&mut self) {
        self.rejected_since = None;
    }

    /// Learns what the provider said about the limits.
    pub(crate) fn hinted(&mut self, hint: RateHint, now: Timestamp) {
        let lifetime = hint.reset.unwrap_or(HINT_LIFETIME).min(LONGEST_HINT);
        let remaining = if hint.remaining_ratio.is_finite() { hint.remaining_ratio.clamp(0.0, 1.0) } else { 1.0 };
        self.hint = Some((remaining, now + lifetime));
    }

    /// Whether a limit was ever seen. Until then the account may be used freely.
    pub(crate) fn is_limited(&self) -> bool {
        self.blocked_until != Timestamp(0) || self.hint.is_some()
    }

    /// Whether it holds nothing that is still worth keeping.
    pub(crate) fn is_stale(&self, now: Timestamp) -> bool {
        self.blocked_until <= now && self.rejected_since.is_none() && self.hint.is_none_or(|(_, until)| until <= now)
    }
}

const TRIAL_INTERVAL: Duration = Duration::from_secs(5);
/// Fewer in a row may be scattered ones.
const CERTAIN_REJECTIONS: usize = 10;
const MAX_REJECTIONS: usize = 64;
/// How long a remaining share is believed when the provider does not say when the limit resets; its window is usually a minute.
const HINT_LIFETIME: Duration = Duration::from_secs(10);
/// Longest time a remaining share is believed. Daily limits reset hours later, but the next response brings a new value anyway.
const LONGEST_HINT: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::*;

    fn second(second: u64) -> Timestamp {
        Timestamp(second * 1_000_000)
    }

    #[test]
    fn a_shorter_block_never_replaces_a_longer_one() {
        let settings = Settings::default();
        let mut allowance = Allowance::new(1, LimitScope::default());
        allowance.rejected(Some(Duration::from_secs(40)), 0.0, &settings, second(0));
        allowance.rejected(Some(Duration::from_secs(2)), 0.0, &settings, second(1));
        assert_eq!(allowance.blocked_until(second(1)), Some(second(40)));
    }

    fn kind(client: u64) -> RequestKind {
        (client, LimitScope::default(), EndpointIndex(0))
    }

    fn reject(account: &AccountCell, at: u64) {
        account.rejected(BlockReason::KeyLeaked, kind(1), Duration::from_secs(600), second(at));
    }

    #[test]
    fn a_block_grows_with_the_time_of_the_rejections_and_not_with_their_number() {
        let account = AccountCell::default();
        for (at, until) in [(10, 15), (10, 15), (10, 15), (15, 20), (20, 30), (30, 50), (5_000, 5_600)] {
            reject(&account, at);
            assert_eq!(account.blocked(second(at)), Some((second(until), BlockReason::KeyLeaked)));
        }
        let mut allowance = Allowance::new(1, LimitScope::default());
        (0..20).for_each(|_| allowance.rejected(None, 0.0, &Settings::default(), second(7)));
        assert_eq!(allowance.blocked_until(second(7)), Some(second(8)));
    }

    #[test]
    fn after_a_block_one_request_tries_the_account_out() {
        let account = AccountCell::default();
        assert!(account.admit(second(1)) && account.admit(second(1)), "nothing is known against it");
        reject(&account, 10);
        account.accepted(second(9));
        assert!(!account.admit(second(14)), "a response that was on its way does not end a block");
        assert!(account.admit(second(15)) && !account.admit(second(15)));
        account.accepted(second(15));
        assert!(account.admit(second(16)) && account.admit(second(16)));

        reject(&account, 20);
        let replaced = account.to_try_again();
        // The old secret is rejected once more.
        reject(&account, 21);
        assert_eq!((replaced.blocked(second(21)), replaced.block_reason().unwrap().1), (None, BlockReason::KeyLeaked));
        assert!(replaced.admit(second(21)) && !replaced.admit(second(21)), "by one request");
    }

    #[test]
    fn the_last_account_is_withheld_only_from_requests_that_it_keeps_rejecting() {
        let account = AccountCell::default();
        for at in 1..=10 {
            assert_eq!(account.admit_as_last_resort(kind(1), second(at)), Ok(()));
            reject(&account, at);
        }
        assert_eq!(account.admit_as_last_resort(kind(1), second(11)), Err(second(15)));
        assert_eq!(account.admit_as_last_resort(kind(1), second(15)), Ok(()));
        assert_eq!(account.admit_as_last_resort(kind(1), second(15)), Err(second(20)));
        assert_eq!(account.admit_as_last_resort(kind(2), second(15)), Ok(()));
    }

    #[test]
    fn rejections_without_a_named_wait_double_to_a_minute() {
        let settings = Settings::default();
        let mut allowance = Allowance::new(1, LimitScope::default());
        let mut now = second(0);
        for expected in [1, 2, 4, 8, 16, 32, 60, 60] {
            allowance.rejected(None, 0.0, &settings, now);
            let until = allowance.blocked_until(now).unwrap();
            assert_eq!(until - now, Duration::from_secs(expected));
            now = until;
        }
        allowance.accepted();
        allowance.rejected(None, 0.0, &settings, now);
        assert_eq!(allowance.blocked_until(now).unwrap() - now, Duration::from_secs(1));
    }

    #[test]
    fn an_absurd_wait_is_not_believed() {
        let mut allowance = Allowance::new(1, LimitScope::default());
        allowance.rejected(Some(Duration::from_secs(86_400)), 0.0, &Settings::default(), second(0));
        assert_eq!(allowance.blocked_until(second(0)), Some(second(300)));
    }

    #[test]
    fn a_hint_holds_until_the_reset() {
        let mut allowance = Allowance::new(1, LimitScope::default());
        allowance.hinted(RateHint { remaining_ratio: 0.05, reset: Some(Duration::from_secs(3)) }, second(0));
        assert_eq!(allowance.remaining(second(2)), 0.05);
        assert_eq!(allowance.remaining(second(3)), 1.0);
        assert!(allowance.is_stale(second(3)));
    }
}

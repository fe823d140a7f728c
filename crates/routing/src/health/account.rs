//! The state of a provider credential: blocks, and the rate limits that the provider reports.
//!
//! There are two scopes. No credit, or a credential that is not accepted, concerns the account everywhere. A rate limit concerns the account *at
//! one endpoint*: providers count per model, and if we blocked an account for all models because one is busy, we would cause an outage ourselves.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::{BlockReason, RateHint, Settings, Timestamp};

/// A block of a whole account: its end, whether the account is being tried out, and the reason, all in one word, so that one load reads them. 0
/// means that nothing is known against the account.
///
/// When a block has ended, one request tries the account out while the others still stay away. So we find out that a bill was paid without many
/// requests that are rejected for the same reason.
#[derive(Debug, Default)]
pub(crate) struct AccountCell(AtomicU64);

impl AccountCell {
    /// The block that holds now.
    pub(crate) fn blocked(&self, now: Timestamp) -> Option<(Timestamp, BlockReason)> {
        let (until, reason) = read(self.0.load(Ordering::Relaxed));
        (until > now).then_some((until, reason))
    }

    /// Blocks until a moment; a shorter block never replaces a longer one.
    pub(crate) fn block(&self, until: Timestamp, reason: BlockReason) {
        let word = write(until, reason);
        let longer = |old: u64| (old & TRIAL != 0 || old < word).then_some(word);
        // If a longer block holds, nothing changes.
        let _ = self.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, longer);
    }

    /// Whether a request may use the account now. After a block has ended, the first request may, and tries the account out for all others.
    pub(crate) fn admit(&self, now: Timestamp) -> bool {
        let word = self.0.load(Ordering::Relaxed);
        if word == 0 {
            return true;
        }
        let (until, reason) = read(word);
        let trial = write(now + TRIAL_TIME, reason) | TRIAL;
        until <= now && self.0.compare_exchange(word, trial, Ordering::Relaxed, Ordering::Relaxed).is_ok()
    }

    /// A request succeeded. That ends the block only while the account is being tried out: a request that was sent before the block proves
    /// nothing.
    pub(crate) fn accepted(&self) {
        let word = self.0.load(Ordering::Relaxed);
        if word & TRIAL != 0 {
            // If another thread has changed the word meanwhile, its information is newer.
            let _ = self.0.compare_exchange(word, 0, Ordering::Relaxed, Ordering::Relaxed);
        }
    }

    /// Why the account was rejected, and when its block ends or has ended. Also known after the end of the block, until a request succeeds.
    pub(crate) fn block_reason(&self) -> Option<(Timestamp, BlockReason)> {
        let word = self.0.load(Ordering::Relaxed);
        (word != 0).then(|| read(word))
    }

    /// A copy whose block has ended, so that one request tries the account.
    pub(crate) fn to_try_again(&self) -> AccountCell {
        AccountCell(AtomicU64::new(self.block_reason().map_or(0, |(_, reason)| write(Timestamp(1), reason))))
    }
}

fn read(word: u64) -> (Timestamp, BlockReason) {
    let reason = BlockReason::ALL.get((word & REASON) as usize).copied().unwrap_or(BlockReason::Unauthorized);
    (Timestamp(word >> UNTIL_AT), reason)
}

fn write(until: Timestamp, reason: BlockReason) -> u64 {
    until.micros().min(u64::MAX >> UNTIL_AT) << UNTIL_AT | reason as u64
}

/// What one account may do at one endpoint.
#[derive(Clone, Copy, Debug)]
#[repr(C)]
pub(crate) struct Allowance {
    /// Stable id of the credential.
    pub(crate) credential: u64,
    blocked_until: Timestamp,
    /// 429s in a row.
    rejections: u32,
    hint: Option<(f32, Timestamp)>,
}

impl Allowance {
    pub(crate) fn new(credential: u64) -> Allowance {
        Allowance { credential, blocked_until: Timestamp(0), rejections: 0, hint: None }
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
        let wait = match retry_after {
            Some(named) => named.min(settings.retry_after_cap),
            None => {
                let doubled = settings.rate_limit_block.saturating_mul(1 << self.rejections.min(MOST_DOUBLINGS));
                doubled.min(settings.rate_limit_block_cap).mul_f64(1.0 + settings.jitter * jitter)
            }
        };
        self.rejections = self.rejections.saturating_add(1);
        self.blocked_until = self.blocked_until.max(now + wait);
    }

    /// Learns that a request succeeded.
    pub(crate) fn accepted(&mut self) {
        self.rejections = 0;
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
        self.blocked_until <= now && self.rejections == 0 && self.hint.is_none_or(|(_, until)| until <= now)
    }
}

/// The bits of the reason.
const REASON: u64 = 0b111;
/// Set while one request tries the account out.
const TRIAL: u64 = 0b1000;
/// Where the end of the block begins.
const UNTIL_AT: u32 = 4;
/// How long the others wait for the request that tries an account out: longer than most responses take to begin.
const TRIAL_TIME: Duration = Duration::from_secs(10);
/// 2^16 times the first block is longer than any cap.
const MOST_DOUBLINGS: u32 = 16;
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
        let block = AccountCell::default();
        block.block(second(600), BlockReason::Unauthorized);
        block.block(second(300), BlockReason::CreditExhausted);
        assert_eq!(block.blocked(second(1)), Some((second(600), BlockReason::Unauthorized)));
        assert_eq!(block.blocked(second(600)), None);
        let settings = Settings::default();
        let mut allowance = Allowance::new(1);
        allowance.rejected(Some(Duration::from_secs(40)), 0.0, &settings, second(0));
        allowance.rejected(Some(Duration::from_secs(2)), 0.0, &settings, second(1));
        assert_eq!(allowance.blocked_until(second(1)), Some(second(40)));
    }

    #[test]
    fn after_a_block_one_request_tries_the_account_out() {
        let account = AccountCell::default();
        account.accepted();
        assert!(account.admit(second(1)) && account.admit(second(1)), "nothing is known against it");
        account.block(second(300), BlockReason::CreditExhausted);
        account.accepted();
        assert!(!account.admit(second(299)), "an answer that was on its way does not end a block");
        assert!(account.admit(second(300)) && !account.admit(second(300)));
        assert_eq!(account.blocked(second(300)), Some((second(310), BlockReason::CreditExhausted)));

        account.block(second(303), BlockReason::AccountDisabled);
        assert_eq!(account.blocked(second(301)), Some((second(303), BlockReason::AccountDisabled)), "the trial's end is what counts");
        assert!(account.admit(second(303)));
        account.accepted();
        assert!(account.admit(second(303)) && account.admit(second(303)));

        account.block(second(900), BlockReason::KeyLeaked);
        let earlier = &account;
        let account = account.to_try_again();
        // The old secret is rejected once more, after it was replaced.
        earlier.block(Timestamp(u64::MAX), BlockReason::Unauthorized);
        assert_eq!((account.blocked(second(304)), account.block_reason().unwrap().1), (None, BlockReason::KeyLeaked));
        assert!(account.admit(second(304)) && !account.admit(second(304)), "by one request");
    }

    #[test]
    fn every_reason_reads_back() {
        for reason in BlockReason::ALL {
            let block = AccountCell::default();
            block.block(second(5), reason);
            assert_eq!(block.blocked(second(1)), Some((second(5), reason)));
        }
    }

    #[test]
    fn rejections_without_a_named_wait_double_to_a_minute() {
        let settings = Settings::default();
        let mut allowance = Allowance::new(1);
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
        let mut allowance = Allowance::new(1);
        allowance.rejected(Some(Duration::from_secs(86_400)), 0.0, &Settings::default(), second(0));
        assert_eq!(allowance.blocked_until(second(0)), Some(second(300)));
    }

    #[test]
    fn a_hint_holds_until_the_reset() {
        let mut allowance = Allowance::new(1);
        allowance.hinted(RateHint { remaining_ratio: 0.05, reset: Some(Duration::from_secs(3)) }, second(0));
        assert_eq!(allowance.remaining(second(2)), 0.05);
        assert_eq!(allowance.remaining(second(3)), 1.0);
        assert!(allowance.is_stale(second(3)));
    }
}

//! The progress of a running response, which the journal's thread can read at any time.

use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tidegate_ledger::Usage;
use tidegate_routing::{AttemptPlan, CredentialIndex, EndpointIndex, ReplicaHealth, Timestamp};
use tidegate_wire::Facts;

/// Written by the request's own thread, read by the journal's. The values are independent: a reader may see one that is a chunk newer than
/// another, which is no more than what a crash may lose anyway.
#[derive(Default)]
pub(crate) struct Live {
    /// Endpoint and credential that serve, each plus one; 0 while nobody does.
    serving: AtomicU64,
    output_bytes: AtomicU64,
    /// Reported so far; all 0 until the provider says anything.
    prompt: AtomicU64,
    cached: AtomicU64,
    cache_write: AtomicU64,
    completion: AtomicU64,
    /// The provider gave its reason to stop: 1, else 0.
    finished: AtomicU32,
    /// Of the latest attempts, by the remainder of their numbers.
    signs: [Signs; 4],
    /// The client has the head of a stream, so its SDK retries nothing any more.
    has_head: AtomicBool,
    /// The ledger shows that the client has recently read from a prompt cache.
    is_cache_confirmed: AtomicBool,
    /// One bit for each attempt that has reached its provider and not failed.
    reached: AtomicU32,
    /// The attempt whose provider has reported the counts above before its first token.
    announced_by: AtomicU8,
    /// Only a request that has stopped an attempt has any.
    remainders: OnceLock<Box<Mutex<Vec<Remainder>>>>,
    /// By the number of the attempt. Only requests to inference servers have any.
    placements: OnceLock<Box<Mutex<Placements>>>,
}

/// When an attempt without a first token got its response head, and when it last got anything; 0 for never.
#[derive(Default)]
struct Signs {
    head: AtomicU64,
    latest: AtomicU64,
}

type Placements = Vec<(u8, Placement)>;

/// Reads the rest of a response that nobody waits for.
pub(crate) struct Remainder {
    pub(crate) attempt: u8,
    pub(crate) reading: BoxFuture<'static, Billed>,
}

/// What a provider bills for an attempt that was stopped.
pub(crate) enum Billed {
    /// It has responded with an error.
    Nothing,
    /// A response that has ended.
    Whole(Facts),
    /// As much as is known of one that has not.
    Partial(Facts),
}

/// Where an attempt at an inference server is.
#[derive(Debug, Clone)]
pub(crate) enum Placement {
    /// The provider has no replicas.
    None,
    /// In this edge's queue.
    Queued,
    /// It was sent to a replica `at` this time.
    Replica { health: Arc<ReplicaHealth>, at: Timestamp },
}

/// The values as they were read at one time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Seen {
    pub(crate) endpoint: EndpointIndex,
    pub(crate) credential: CredentialIndex,
    pub(crate) output_bytes: u64,
    pub(crate) reported: Option<Usage>,
    pub(crate) finished: bool,
}

impl Live {
    pub(crate) fn place(&self, attempt: u8, placement: Placement) {
        self.placements.get_or_init(Box::default).lock().push((attempt, placement));
    }

    pub(crate) fn has_placement(&self) -> bool {
        self.placements.get().is_some()
    }

    pub(crate) fn placement(&self, attempt: u8) -> Placement {
        let latest = self.placements.get().and_then(|all| all.lock().iter().rfind(|(number, _)| *number == attempt).cloned());
        latest.map_or(Placement::None, |(_, placement)| placement)
    }

    /// An attempt has got the head of a stream.
    pub(crate) fn head_came(&self, attempt: u8, at: Timestamp) {
        self.signs_of(attempt).head.store(at.micros(), Ordering::Relaxed);
        self.keep_alive(attempt, at);
    }

    /// An attempt without a first token has got an event.
    pub(crate) fn keep_alive(&self, attempt: u8, at: Timestamp) {
        self.signs_of(attempt).latest.store(at.micros(), Ordering::Relaxed);
    }

    /// When each of the two last happened to this attempt.
    pub(crate) fn signs_of_life(&self, attempt: &AttemptPlan) -> Option<[Timestamp; 2]> {
        let Signs { head, latest } = self.signs_of(attempt.number);
        Some([head, latest].map(|at| Timestamp(at.load(Ordering::Relaxed)))).filter(|[head, _]| *head > attempt.started)
    }

    /// The last sign of life of any attempt; 0 for none.
    pub(crate) fn last_heard(&self) -> Timestamp {
        Timestamp(self.signs.iter().map(|signs| signs.latest.load(Ordering::Relaxed)).max().unwrap_or(0))
    }

    /// The client gets the head of a stream before any content.
    pub(crate) fn send_head(&self) {
        self.has_head.store(true, Ordering::Relaxed);
    }

    pub(crate) fn has_sent_head(&self) -> bool {
        self.has_head.load(Ordering::Relaxed)
    }

    pub(crate) fn confirm_cache(&self) {
        self.is_cache_confirmed.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_cache_confirmed(&self) -> bool {
        self.is_cache_confirmed.load(Ordering::Relaxed)
    }

    fn signs_of(&self, attempt: u8) -> &Signs {
        &self.signs[usize::from(attempt) % self.signs.len()]
    }

    /// Notes whether the provider has the attempt's request.
    pub(crate) fn set_reached(&self, attempt: u8, has_reached: bool) {
        let others = self.reached.load(Ordering::Relaxed) & !bit(attempt);
        self.reached.store(if has_reached { others | bit(attempt) } else { others }, Ordering::Relaxed);
    }

    pub(crate) fn has_reached(&self, attempt: u8) -> bool {
        self.reached.load(Ordering::Relaxed) & bit(attempt) != 0
    }

    /// Keeps the counts that a provider reports before the first token.
    pub(crate) fn announce(&self, attempt: u8, usage: &Usage) {
        self.set_usage(usage);
        self.announced_by.store(attempt, Ordering::Relaxed);
    }

    /// Takes those counts, so that they hold for no other attempt.
    pub(crate) fn take_announced(&self, attempt: u8) -> Option<Usage> {
        let usage = self.usage().filter(|_| self.announced_by.load(Ordering::Relaxed) == attempt)?;
        self.set_usage(&Usage::default());
        Some(usage)
    }

    /// Keeps it for [`Live::take_remainder`]. It refers to this request's context, so whoever ends the request must call [`Live::close`].
    pub(crate) fn keep_remainder(&self, remainder: Remainder) {
        self.remainders.get_or_init(Box::default).lock().push(remainder);
    }

    pub(crate) fn take_remainder(&self, attempt: u8) -> Option<Remainder> {
        let mut all = self.remainders.get()?.lock();
        let at = all.iter().position(|remainder| remainder.attempt == attempt)?;
        Some(all.swap_remove(at))
    }

    /// Drops the remainders that nobody has taken.
    pub(crate) fn close(&self) {
        drop(self.remainders.get().map(|all| std::mem::take(&mut *all.lock())));
    }

    /// This endpoint serves.
    pub(crate) fn serving(&self, endpoint: EndpointIndex, credential: CredentialIndex) {
        let both = (endpoint.get() as u64 + 1) << 32 | (credential.get() as u64 + 1);
        self.serving.store(both, Ordering::Relaxed);
    }

    /// The endpoint of the latest attempt.
    pub(crate) fn endpoint(&self) -> Option<EndpointIndex> {
        ((self.serving.load(Ordering::Relaxed) >> 32) as u32).checked_sub(1).map(EndpointIndex::new)
    }

    /// Notes how much was delivered.
    pub(crate) fn delivered(&self, facts: &Facts) {
        self.output_bytes.store(facts.output_bytes, Ordering::Relaxed);
        if let Some(usage) = &facts.usage {
            self.set_usage(usage);
        }
        if facts.finish_reason.is_some() {
            self.finished.store(1, Ordering::Relaxed);
        }
    }

    /// How far it has come; `None` while no provider has the request.
    pub(crate) fn see(&self) -> Option<Seen> {
        let serving = self.serving.load(Ordering::Relaxed);
        let output_bytes = self.output_bytes.load(Ordering::Relaxed);
        if serving == 0 || (output_bytes == 0 && self.reached.load(Ordering::Relaxed) == 0) {
            return None;
        }
        let index = |value: u64| u32::try_from(value & u64::from(u32::MAX)).unwrap_or(u32::MAX) - 1;
        Some(Seen {
            endpoint: EndpointIndex::new(index(serving >> 32)),
            credential: CredentialIndex::new(index(serving)),
            output_bytes,
            reported: self.usage(),
            finished: self.finished.load(Ordering::Relaxed) != 0,
        })
    }

    fn set_usage(&self, usage: &Usage) {
        self.prompt.store(usage.prompt_tokens, Ordering::Relaxed);
        self.cached.store(usage.cached_tokens, Ordering::Relaxed);
        self.cache_write.store(usage.cache_write_tokens, Ordering::Relaxed);
        self.completion.store(usage.completion_tokens, Ordering::Relaxed);
    }

    fn usage(&self) -> Option<Usage> {
        let usage = Usage {
            prompt_tokens: self.prompt.load(Ordering::Relaxed),
            cached_tokens: self.cached.load(Ordering::Relaxed),
            cache_write_tokens: self.cache_write.load(Ordering::Relaxed),
            completion_tokens: self.completion.load(Ordering::Relaxed),
            ..Usage::default()
        };
        (usage != Usage::default()).then_some(usage)
    }
}

fn bit(attempt: u8) -> u32 {
    1_u32.rotate_left(attempt.into())
}

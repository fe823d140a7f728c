//! Which endpoint has a conversation's prompt in its cache.
//!
//! An entry is armed by a response that showed cache use (or by any success of a request with a session id), lives as long as the
//! endpoint's cache does after its last use, and is dropped when that endpoint fails. Memory is bounded; losing an entry costs a cache
//! miss at the provider, nothing else. Conversations without an entry, and all of them where a region has several edges, are placed by their hash.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use moka::Expiry;
use moka::sync::Cache;
use tidegate_routing::Placement;

/// Conversation to endpoint.
pub(crate) struct AffinityTable {
    entries: Cache<u64, Entry>,
    /// Checksums of recent short requests, by conversation. A collision only overwrites one.
    recent: Box<[AtomicU64]>,
    /// Whether the region has other edges.
    has_peers: AtomicBool,
}

#[derive(Clone, Copy)]
struct Entry {
    /// Stable id of an endpoint, see [`crate::active_config::state::Target::id`].
    endpoint: u64,
    lifetime: Duration,
}

impl AffinityTable {
    pub(crate) fn new() -> Self {
        Self {
            entries: Cache::builder().max_capacity(CONVERSATIONS).expire_after(CacheLifetime).build(),
            recent: (0..RECENT_REQUESTS).map(|_| AtomicU64::new(0)).collect(),
            has_peers: AtomicBool::new(false),
        }
    }

    /// Notes how many edges the region has, this one included.
    pub(crate) fn set_edges(&self, edges: u32) {
        self.has_peers.store(edges > 1, Ordering::Relaxed);
    }

    /// How to place a request. `unnamed` is its body, if the client has not named a session.
    pub(crate) fn placement(&self, conversation: u64, unnamed: Option<&[u8]>) -> Placement {
        if unnamed.is_some_and(|body| body.len() <= UNCACHED_BYTES && self.is_repeated(conversation, body)) {
            Placement::MemoryThenRandom
        } else if self.has_peers.load(Ordering::Relaxed) {
            Placement::Hash
        } else {
            Placement::MemoryThenHash
        }
    }

    /// Whether this is the conversation's last request again, as health checks and load tests send it, instead of its next turn.
    fn is_repeated(&self, conversation: u64, body: &[u8]) -> bool {
        // The conversation stands for the beginning, and a further turn makes a request longer.
        let (words, _) = body[body.len().saturating_sub(COMPARED_BYTES)..].as_chunks::<8>();
        let checksum = words.iter().fold(conversation ^ body.len() as u64, |sum, word| sum.wrapping_add(u64::from_le_bytes(*word)));
        let slot = &self.recent[conversation as usize % RECENT_REQUESTS];
        let is_repeated = slot.load(Ordering::Relaxed) == checksum;
        if !is_repeated {
            slot.store(checksum, Ordering::Relaxed);
        }
        is_repeated
    }

    /// The endpoint that this conversation was last on.
    pub(crate) fn get(&self, conversation: u64) -> Option<u64> {
        self.entries.get(&conversation).map(|entry| entry.endpoint)
    }

    /// Notes a success; the lifetime starts anew.
    pub(crate) fn arm(&self, conversation: u64, endpoint: u64, lifetime: Duration) {
        self.entries.insert(conversation, Entry { endpoint, lifetime });
    }

    /// Forgets a conversation whose endpoint failed.
    pub(crate) fn forget(&self, conversation: u64) {
        self.entries.invalidate(&conversation);
    }
}

struct CacheLifetime;

impl Expiry<u64, Entry> for CacheLifetime {
    fn expire_after_create(&self, _: &u64, entry: &Entry, _: Instant) -> Option<Duration> {
        Some(entry.lifetime)
    }

    fn expire_after_update(&self, _: &u64, entry: &Entry, _: Instant, _: Option<Duration>) -> Option<Duration> {
        Some(entry.lifetime)
    }
}

/// At about 100 bytes each, 10 MB at most.
const CONVERSATIONS: u64 = 100_000;
const RECENT_REQUESTS: usize = 1_024;
/// At the end of a request.
const COMPARED_BYTES: usize = 128;
/// About 1,024 tokens, below which most providers cache nothing. The copies of a longer request gain from sharing an endpoint.
const UNCACHED_BYTES: usize = 4_096;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_copy_of_a_short_unnamed_request_is_not_hashed() {
        let table = AffinityTable::new();
        let first = &b"the first turn.."[..];
        let second = &b"the second turn."[..];
        let long = &[b'x'; UNCACHED_BYTES + 1][..];
        let placed = [Some(first), Some(second), None, None, Some(long), Some(long)].map(|body| table.placement(7, body));
        assert_eq!(placed, [Placement::MemoryThenHash; 6]);
        assert_eq!(table.placement(7, Some(second)), Placement::MemoryThenRandom);
        table.set_edges(2);
        assert_eq!(table.placement(7, Some(first)), Placement::Hash);
    }

    #[test]
    fn an_armed_conversation_is_found_until_it_is_forgotten() {
        let table = AffinityTable::new();
        assert_eq!(table.get(7), None);
        table.arm(7, 42, Duration::from_secs(3600));
        assert_eq!(table.get(7), Some(42));
        table.forget(7);
        assert_eq!(table.get(7), None);
    }
}

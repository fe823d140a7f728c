//! Chooses the responses that are inspected: one per conversation, endpoint and 10 minutes, within rate limits that no tenant can use up alone.
//!
//! A request that is not chosen costs a few loads. Collisions in the tables only change which responses are chosen.

use std::sync::atomic::{AtomicU64, Ordering};

use tidegate_quality::mix;
use tidegate_routing::Timestamp;

use crate::active_config::sample::{Rate, Sample};

pub(crate) struct Sampler {
    edge: Sample,
    /// Microseconds between two samples of this edge.
    edge_interval: AtomicU64,
    /// By the hash of a tenant, and by that of a tenant and an endpoint.
    tenants: Box<[Sample]>,
    /// The high half of a conversation's hash, the minute of its last sample, and whether its next turn is to be checked for a cache hit.
    seen: Box<[AtomicU64]>,
}

/// What is wanted of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wanted {
    Inspection,
    /// Only its usage, to see whether it hit the prompt cache.
    Usage,
}

impl Default for Sampler {
    fn default() -> Self {
        Self {
            edge: Sample::default(),
            edge_interval: EDGE.interval.into(),
            tenants: (0..TENANT_SLOTS).map(|_| Sample::default()).collect(),
            seen: (0..SEEN_SLOTS).map(|_| AtomicU64::new(0)).collect(),
        }
    }
}

impl Sampler {
    /// Slows the edges of a large region down, so that the leader's work does not grow with them.
    pub(crate) fn set_edges(&self, edges: u32) {
        self.edge_interval.store(EDGE.interval.max(u64::from(edges) * REGION_INTERVAL), Ordering::Relaxed);
    }

    /// Whether anything can be chosen now.
    #[inline]
    pub(crate) fn has_room(&self, now: Timestamp) -> bool {
        self.edge.has_room(self.edge_rate(), now)
    }

    /// `key` is a hash of conversation, endpoint and kind of request.
    pub(crate) fn choose(&self, key: u64, endpoint: u64, tenant: impl FnOnce() -> u64, now: Timestamp) -> Option<Wanted> {
        let seen = self.seen[key as usize % SEEN_SLOTS].load(Ordering::Relaxed);
        let is_recent = seen >> 32 == key >> 32 && minute(now).saturating_sub(u64::from(seen as u32 >> 1)) <= WINDOW_MINUTES;
        let wanted = match (is_recent, seen & 1 == 1) {
            (false, _) => Wanted::Inspection,
            (true, true) => Wanted::Usage,
            (true, false) => return None,
        };
        let tenant = tenant();
        let [own, at_endpoint] = [tenant, mix(tenant ^ endpoint)].map(|hash| &self.tenants[hash as usize % TENANT_SLOTS]);
        let is_taken = own.has_room(TENANT, now) && at_endpoint.takes(TENANT_AT_ENDPOINT, now) && own.takes(TENANT, now);
        (is_taken && self.edge.takes(self.edge_rate(), now)).then_some(wanted)
    }

    /// Notes that a conversation has had its sample.
    pub(crate) fn remember(&self, key: u64, awaits_cache_hit: bool, now: Timestamp) {
        self.seen[key as usize % SEEN_SLOTS].store(key >> 32 << 32 | minute(now) << 1 | u64::from(awaits_cache_hit), Ordering::Relaxed);
    }

    fn edge_rate(&self) -> Rate {
        Rate { interval: self.edge_interval.load(Ordering::Relaxed), ..EDGE }
    }
}

fn minute(now: Timestamp) -> u64 {
    now.micros() / 60_000_000
}

/// 20, 5 and 2 a second. The bursts are what finding a fault takes.
const EDGE: Rate = Rate { interval: 50_000, burst: 1_000 };
const TENANT: Rate = Rate { interval: 200_000, burst: 400 };
const TENANT_AT_ENDPOINT: Rate = Rate { interval: 500_000, burst: 200 };
/// 500 a second for a region.
const REGION_INTERVAL: u64 = 2_000;
const WINDOW_MINUTES: u64 = 10;
const TENANT_SLOTS: usize = 4_096;
const SEEN_SLOTS: usize = 16_384;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_conversation_is_inspected_once_in_a_window_and_once_more_for_its_cache() {
        let (sampler, key) = (Sampler::default(), mix(7));
        let at = |minutes: u64| sampler.choose(key, 1, || 1, Timestamp(minutes * 60_000_000));
        assert_eq!(at(0), Some(Wanted::Inspection));
        sampler.remember(key, true, Timestamp(0));
        assert_eq!(at(1), Some(Wanted::Usage));
        sampler.remember(key, false, Timestamp(0));
        assert_eq!([at(1), at(10), at(11)], [None, None, Some(Wanted::Inspection)]);
    }

    #[test]
    fn a_busy_tenant_leaves_room_for_others() {
        let sampler = Sampler::default();
        let taken = |tenant: u64| (1..5_000).filter_map(|key| sampler.choose(mix(key), key % 50, || tenant, Timestamp(0))).count();
        assert_eq!([taken(1), taken(2)], [400, 400]);
    }
}

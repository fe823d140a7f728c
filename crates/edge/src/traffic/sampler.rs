//! Chooses the responses that are inspected: in a conversation and 10 minutes the first, the first after a tool's result, and later ones by a falling chance.
//! No tenant can use up the rate limits alone.
//!
//! A request that is not chosen costs a few loads. Collisions in the tables only change which responses are chosen.

use std::sync::atomic::{AtomicU64, Ordering};

use tidegate_quality::mix;
use tidegate_routing::Timestamp;

use crate::active_config::sample_rate::{Rate, Sample};

pub(crate) struct Sampler {
    edge: Sample,
    /// Microseconds between two samples of this edge.
    edge_interval: AtomicU64,
    /// By the hash of a tenant, and by that of a tenant, an endpoint and whether the turn is early.
    tenants: Box<[Sample]>,
    /// The high half of one of the [`Keys`], the minute of its last sample, and whether the next turn is to be checked for a cache hit.
    seen: Box<[AtomicU64]>,
}

/// What is wanted of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Wanted {
    pub(crate) inspection: bool,
    /// Its usage, to see whether it, or the turn after it, hits the prompt cache.
    pub(crate) usage: bool,
}

/// The hashes by which a turn is remembered.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Keys {
    /// Of its conversation, and whether it follows a tool's result.
    kind: u64,
    /// Of the turn itself. 0 if its lot has left it out.
    turn: u64,
    /// It is one of the first few, which are all sampled.
    is_early: bool,
    /// Of its conversation and the endpoint.
    pub(crate) cache: u64,
}

impl Keys {
    /// `conversation` includes the model and the check. The lot is the same on every edge, and for a request that is sent again.
    pub(crate) fn of(conversation: u64, follows_result: bool, messages: u32, endpoint: u64) -> Self {
        let turn = mix(conversation ^ u64::from(messages) << 8);
        Self {
            kind: mix(conversation ^ u64::from(follows_result)),
            turn: if (turn >> 16) % u64::from(messages.max(1)) < CHANCES { turn } else { 0 },
            is_early: u64::from(messages) <= CHANCES,
            cache: mix(conversation ^ endpoint),
        }
    }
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

    pub(crate) fn choose(&self, keys: Keys, endpoint: u64, tenant: impl FnOnce() -> u64, now: Timestamp) -> Option<Wanted> {
        let is_first = self.recall(keys.kind, now).is_none();
        let inspection = is_first || (keys.turn != 0 && self.recall(keys.turn, now).is_none());
        let usage = self.recall(keys.cache, now).unwrap_or(inspection);
        if !inspection && !usage {
            return None;
        }
        let tenant = tenant();
        let own = &self.tenants[tenant as usize % TENANT_SLOTS];
        // Early and later turns each have a rate, so that neither can crowd the other out.
        let at_endpoint = &self.tenants[mix(tenant ^ endpoint ^ u64::from(keys.is_early)) as usize % TENANT_SLOTS];
        let is_taken = own.has_room(TENANT, now) && at_endpoint.takes(TENANT_AT_ENDPOINT, now) && own.takes(TENANT, now);
        (is_taken && self.edge.takes(self.edge_rate(), now)).then_some(Wanted { inspection, usage })
    }

    /// Notes that a turn has had its sample.
    pub(crate) fn remember(&self, keys: Keys, wanted: Wanted, awaits_cache_hit: bool, now: Timestamp) {
        let all = [(keys.kind, wanted.inspection), (keys.turn, wanted.inspection && keys.turn != 0), (keys.cache, wanted.usage)];
        for (key, _) in all.into_iter().filter(|(_, is_done)| *is_done) {
            self.seen[key as usize % SEEN_SLOTS].store(key >> 32 << 32 | minute(now) << 1 | u64::from(awaits_cache_hit), Ordering::Relaxed);
        }
    }

    /// If it was remembered lately: whether a cache hit is awaited.
    fn recall(&self, key: u64, now: Timestamp) -> Option<bool> {
        let seen = self.seen[key as usize % SEEN_SLOTS].load(Ordering::Relaxed);
        let is_recent = seen >> 32 == key >> 32 && minute(now).saturating_sub(u64::from(seen as u32 >> 1)) <= WINDOW_MINUTES;
        is_recent.then_some(seen & 1 == 1)
    }

    fn edge_rate(&self) -> Rate {
        Rate { interval: self.edge_interval.load(Ordering::Relaxed), ..EDGE }
    }
}

fn minute(now: Timestamp) -> u64 {
    now.micros() / 60_000_000
}

/// 20, 5 and 2 a second. The bursts are what finding a fault takes.
const EDGE: Rate = Rate { interval: 50_000, burst: 5_000 };
const TENANT: Rate = Rate { interval: 200_000, burst: 2_000 };
const TENANT_AT_ENDPOINT: Rate = Rate { interval: 500_000, burst: 1_000 };
/// 500 a second for a region.
const REGION_INTERVAL: u64 = 2_000;
const WINDOW_MINUTES: u64 = 10;
const TENANT_SLOTS: usize = 4_096;
const SEEN_SLOTS: usize = 32_768;
/// A turn with `n` messages is sampled `CHANCES` times in `n`.
const CHANCES: u64 = 6;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_turn_is_inspected_once_in_a_window_and_read_once_more_for_its_cache() {
        let sampler = Sampler::default();
        let keys = Keys::of(mix(7), false, 1, 1);
        let at = |minutes: u64| sampler.choose(keys, 1, || 1, Timestamp(minutes * 60_000_000));
        let both = Wanted { inspection: true, usage: true };
        let usage = Wanted { inspection: false, usage: true };
        assert_eq!(at(0), Some(both));
        sampler.remember(keys, both, true, Timestamp(0));
        assert_eq!(at(1), Some(usage));
        sampler.remember(keys, usage, false, Timestamp(0));
        assert_eq!([at(1), at(10), at(11)], [None, None, Some(both)]);
    }

    #[test]
    fn every_turn_has_its_chance_and_a_long_conversation_few_samples() {
        let mut sampled = [0; 20];
        for conversation in 1..=200 {
            let sampler = Sampler::default();
            for (turn, count) in (0..).zip(&mut sampled) {
                let keys = Keys::of(mix(conversation), turn > 0, 2 * turn + 1, 1);
                if let Some(wanted) = sampler.choose(keys, 1, || 1, Timestamp(0)) {
                    sampler.remember(keys, wanted, false, Timestamp(0));
                    *count += 1;
                }
            }
        }
        assert!(sampled[..2] == [200, 200] && sampled.iter().all(|count| *count >= 10), "{sampled:?}");
        assert!(sampled.iter().sum::<u32>() < 10 * 200, "{sampled:?}");
    }

    #[test]
    fn many_new_conversations_leave_room_for_later_turns() {
        let sampler = Sampler::default();
        let mut late = 0;
        // 10 conversations a second, so that the bursts are spent after the first 1,000.
        for conversation in 1..=2_000 {
            let now = Timestamp(conversation * 100_000);
            for turn in 0..20 {
                let keys = Keys::of(mix(conversation), turn > 0, 2 * turn + 1, 2);
                if let Some(wanted) = sampler.choose(keys, 2, || 1, now) {
                    sampler.remember(keys, wanted, false, now);
                    late += u32::from(conversation > 1_000 && turn >= 3);
                }
            }
        }
        assert!(late >= 150, "{late} in 100 seconds");
    }

    #[test]
    fn a_busy_tenant_leaves_room_for_others() {
        let sampler = Sampler::default();
        let keys = |conversation| Keys::of(mix(conversation), false, 1, 1);
        let taken = |tenant: u64| (1..5_000).filter_map(|key| sampler.choose(keys(key), key % 50, || tenant, Timestamp(0))).count();
        assert_eq!([taken(1), taken(2)], [2_000, 2_000]);
    }
}

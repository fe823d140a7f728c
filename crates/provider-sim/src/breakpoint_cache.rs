//! A vendor's prompt cache: a prefix is written only at a breakpoint, and found only at one or shortly before one.
//!
//! A cache that needs no markers is the same with a breakpoint after every message.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use crate::request::Prefix;

/// One block of a prompt, with all before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Block {
    pub(crate) prefix: Prefix,
    /// How long the prefix is to stay cached, if the block is a breakpoint.
    pub(crate) breakpoint: Option<Duration>,
}

/// Tokens that a request found in the cache, and that it left there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct CacheUse {
    pub(crate) read: u32,
    /// Includes `written_long`.
    pub(crate) written: u32,
    /// Written for an hour or longer.
    pub(crate) written_long: u32,
}

/// The cached prefixes of all models of a vendor.
#[derive(Debug, Default)]
pub(crate) struct BreakpointCache {
    entries: HashMap<(String, u64), Entry>,
}

#[derive(Debug, Clone, Copy)]
struct Entry {
    used: Instant,
    lifetime: Duration,
}

impl BreakpointCache {
    /// Looks the prompt up and writes its breakpoints. Breakpoints before `minimum` tokens have no effect.
    pub(crate) fn read(&mut self, model: &str, blocks: &[Block], minimum: u32, now: Instant) -> CacheUse {
        self.entries.retain(|_, entry| now.saturating_duration_since(entry.used) < entry.lifetime);
        if self.entries.len() > MOST_PREFIXES {
            self.entries.clear();
        }
        let key = |prefix: Prefix| (model.to_owned(), prefix.hash);
        let cacheable = blocks.iter().enumerate().filter(|(_, block)| block.prefix.tokens >= minimum);
        let breakpoints: Vec<_> = cacheable.filter_map(|(index, block)| Some((index, block.prefix, block.breakpoint?))).collect();
        let searched = breakpoints.iter().flat_map(|(index, ..)| &blocks[index.saturating_sub(LOOKBACK)..=*index]);
        let hit =
            searched.map(|block| block.prefix).filter(|prefix| self.entries.contains_key(&key(*prefix))).max_by_key(|prefix| prefix.tokens);
        if let Some(entry) = hit.and_then(|prefix| self.entries.get_mut(&key(prefix))) {
            entry.used = now;
        }
        let mut used = CacheUse { read: hit.map_or(0, |prefix| prefix.tokens), ..CacheUse::default() };
        for (_, prefix, lifetime) in breakpoints {
            self.entries.entry(key(prefix)).or_insert(Entry { used: now, lifetime }).used = now;
            used.written = prefix.tokens.saturating_sub(used.read);
            if lifetime >= HOUR {
                used.written_long = used.written;
            }
        }
        used
    }
}

pub(crate) const FIVE_MINUTES: Duration = Duration::from_secs(5 * 60);
pub(crate) const HOUR: Duration = Duration::from_secs(60 * 60);
/// Blocks before a breakpoint at which Anthropic looks for a cached prefix.
const LOOKBACK: usize = 20;
/// Bounds the memory: with more prefixes that are still fresh, the cache forgets everything.
const MOST_PREFIXES: usize = 20_000;

#[cfg(test)]
mod tests {
    use super::*;

    /// Blocks of 100 tokens each, with breakpoints after the blocks of these numbers, from 1.
    fn prompt(length: u32, breakpoints: &[(u32, Duration)]) -> Vec<Block> {
        let block = |number: u32| Block {
            prefix: Prefix { hash: number.into(), tokens: number * 100 },
            breakpoint: breakpoints.iter().find(|(at, _)| *at == number).map(|(_, lifetime)| *lifetime),
        };
        (1..=length).map(block).collect()
    }

    #[test]
    fn a_prefix_is_found_up_to_20_blocks_before_a_breakpoint() {
        let now = Instant::now();
        for (breakpoint, read) in [(4, 0), (5, 500), (25, 500), (26, 0)] {
            let mut cache = BreakpointCache::default();
            assert_eq!(cache.read("m", &prompt(9, &[(5, FIVE_MINUTES)]), 0, now), CacheUse { read: 0, written: 500, written_long: 0 });
            let used = cache.read("m", &prompt(30, &[(breakpoint, FIVE_MINUTES)]), 0, now);
            assert_eq!((used.read, used.written), (read, breakpoint * 100 - read), "{breakpoint}");
        }
    }

    #[test]
    fn nothing_is_read_without_a_breakpoint_below_the_minimum_or_of_another_model() {
        let mut cache = BreakpointCache::default();
        let now = Instant::now();
        let marked = prompt(5, &[(5, FIVE_MINUTES)]);
        assert_eq!(cache.read("m", &marked, 501, now), CacheUse::default());
        assert_eq!(cache.read("m", &marked, 500, now).written, 500);
        assert_eq!(cache.read("m", &prompt(5, &[]), 0, now), CacheUse::default());
        assert_eq!(cache.read("n", &marked, 0, now).read, 0);
    }

    #[test]
    fn each_breakpoint_has_its_own_lifetime() {
        let mut cache = BreakpointCache::default();
        let now = Instant::now();
        let marked = prompt(5, &[(2, HOUR), (5, FIVE_MINUTES)]);
        assert_eq!(cache.read("m", &marked, 0, now), CacheUse { read: 0, written: 500, written_long: 200 });
        assert_eq!(cache.read("m", &marked, 0, now + FIVE_MINUTES), CacheUse { read: 200, written: 300, written_long: 0 });
    }
}

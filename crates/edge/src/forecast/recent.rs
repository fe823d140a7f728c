//! A bounded map by hash that keeps what was used last. A general cache would cost a request ten times as much.

use std::collections::BTreeMap;

use parking_lot::Mutex;

pub(super) struct Recent<T>([Mutex<Shard<T>>; SHARDS]);

#[derive(Default)]
struct Shard<T> {
    newer: BTreeMap<u64, T>,
    older: BTreeMap<u64, T>,
}

impl<T: Default> Default for Recent<T> {
    fn default() -> Self {
        Self(std::array::from_fn(|_| Mutex::default()))
    }
}

impl<T: Copy + Default> Recent<T> {
    pub(super) fn get(&self, hash: u64) -> Option<T> {
        let shard = self.0[hash as usize % SHARDS].lock();
        shard.newer.get(&hash).or_else(|| shard.older.get(&hash)).copied()
    }

    /// An unknown value begins as the default.
    pub(super) fn update<R>(&self, hash: u64, change: impl FnOnce(&mut T) -> R) -> R {
        let Shard { newer, older } = &mut *self.0[hash as usize % SHARDS].lock();
        if newer.len() >= KEPT / SHARDS {
            *older = std::mem::take(newer);
        }
        change(newer.entry(hash).or_insert_with(|| older.remove(&hash).unwrap_or_default()))
    }
}

const SHARDS: usize = 64;
/// About this many are kept at least, and twice as many at most.
const KEPT: usize = 8_192;

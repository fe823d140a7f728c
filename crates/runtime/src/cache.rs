//! A `moka` cache for lookups that most requests do not make.
//!
//! Moka's engine is compiled again for each pair of key and value types, which takes about 10 s. All caches here share one pair, at the cost of an
//! allocation per lookup.

use std::any::Any;
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

/// A concurrent cache. Keys are told apart by all the bytes that their `Hash` writes, so that must cover every field, as a derived one does.
pub struct Cache<K: ?Sized, V> {
    entries: Entries,
    types: PhantomData<fn(&K) -> V>,
}

/// When entries leave a cache.
#[derive(Debug, Clone, Copy, Default)]
pub struct Eviction {
    /// The largest sum of weights. An entry weighs 1, unless it is [inserted with a weight](Cache::insert_weighted).
    pub capacity: Option<u64>,
    /// Counted from the insertion.
    pub time_to_live: Option<Duration>,
    /// Counted from the last use.
    pub time_to_idle: Option<Duration>,
}

impl Eviction {
    /// By capacity alone.
    pub fn above(capacity: u64) -> Self {
        Self { capacity: Some(capacity), ..Self::default() }
    }

    /// Also by age.
    #[must_use]
    pub fn or_after(self, time_to_live: Duration) -> Self {
        Self { time_to_live: Some(time_to_live), ..self }
    }
}

impl<K: Hash + ?Sized, V: Clone + Send + Sync + 'static> Cache<K, V> {
    /// An empty cache.
    pub fn new(eviction: Eviction) -> Self {
        Self { entries: Entries::new(eviction), types: PhantomData }
    }

    /// The value of a key.
    pub fn get(&self, key: &K) -> Option<V> {
        self.entries.get(&Key::of(key)).map(Entry::value)
    }

    /// The value of a key, which `load` makes if there is none. Concurrent callers wait for one `load`.
    pub fn get_with(&self, key: &K, load: impl FnOnce() -> V) -> V {
        self.get_current(key, |_| true, load)
    }

    /// Like [`Self::get_with`], and replaces a value that is not current.
    pub fn get_current(&self, key: &K, is_current: impl Fn(&V) -> bool, load: impl FnOnce() -> V) -> V {
        let is_outdated = |entry: &Entry| !entry.value.downcast_ref().is_some_and(&is_current);
        self.entries.get_with(Key::of(key), &is_outdated, Box::new(|| Entry::new(load(), 1))).value()
    }

    /// Sets the value of a key.
    pub fn insert(&self, key: &K, value: V) {
        self.insert_weighted(key, value, 1);
    }

    /// Sets the value of a key, which takes `weight` of the capacity.
    pub fn insert_weighted(&self, key: &K, value: V, weight: usize) {
        self.entries.insert(Key::of(key), Entry::new(value, weight));
    }

    /// Sets the value of a key that has none. Of concurrent callers, only one gets `true`.
    pub fn insert_new(&self, key: &K, value: V) -> bool {
        let mut is_new = false;
        self.get_with(key, || {
            is_new = true;
            value
        });
        is_new
    }

    /// Takes the value of a key out.
    pub fn remove(&self, key: &K) -> Option<V> {
        self.entries.remove(&Key::of(key)).map(Entry::value)
    }
}

/// Its methods are not generic, so they are compiled only here.
struct Entries(moka::sync::Cache<Key, Entry>);

impl Entries {
    fn new(eviction: Eviction) -> Self {
        let mut builder = moka::sync::Cache::builder().weigher(|_, entry: &Entry| entry.weight);
        if let Some(capacity) = eviction.capacity {
            builder = builder.max_capacity(capacity);
        }
        if let Some(time) = eviction.time_to_live {
            builder = builder.time_to_live(time);
        }
        if let Some(time) = eviction.time_to_idle {
            builder = builder.time_to_idle(time);
        }
        Self(builder.build())
    }

    fn get(&self, key: &Key) -> Option<Entry> {
        self.0.get(key)
    }

    fn get_with(&self, key: Key, is_outdated: &dyn Fn(&Entry) -> bool, load: Box<dyn FnOnce() -> Entry + '_>) -> Entry {
        self.0.entry(key).or_insert_with_if(load, is_outdated).into_value()
    }

    fn insert(&self, key: Key, entry: Entry) {
        self.0.insert(key, entry);
    }

    fn remove(&self, key: &Key) -> Option<Entry> {
        self.0.remove(key)
    }
}

#[derive(Default, PartialEq, Eq, Hash)]
struct Key(Vec<u8>);

impl Key {
    fn of(key: &(impl Hash + ?Sized)) -> Self {
        let mut bytes = Self::default();
        key.hash(&mut bytes);
        bytes.0.shrink_to_fit();
        bytes
    }
}

impl Hasher for Key {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    fn finish(&self) -> u64 {
        unreachable!("the bytes themselves are the key")
    }
}

#[derive(Clone)]
struct Entry {
    value: Arc<dyn Any + Send + Sync>,
    weight: u32,
}

impl Entry {
    fn new(value: impl Any + Send + Sync, weight: usize) -> Self {
        Self { value: Arc::new(value), weight: u32::try_from(weight).unwrap_or(u32::MAX) }
    }

    fn value<V: Clone + 'static>(self) -> V {
        self.value.downcast_ref::<V>().expect("a cache has values of one type").clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_whose_parts_join_to_the_same_text_stay_apart() {
        let keys = [(Some("ab"), Some("")), (Some("a"), Some("b")), (Some("ab"), None), (None, Some("ab"))];
        let cache = Cache::new(Eviction::default());
        assert!(keys.iter().zip(0..).all(|(key, value)| cache.insert_new(key, value)));
        assert_eq!(keys.map(|key| cache.get(&key).unwrap()), [0, 1, 2, 3]);
    }

    #[test]
    fn a_value_stays_until_it_is_outdated_or_removed() {
        let cache = Cache::<str, u8>::new(Eviction::default());
        assert_eq!([1, 2].map(|value| cache.get_with("a", || value)), [1, 1]);
        assert!(!cache.insert_new("a", 3));
        assert_eq!([4, 5].map(|value| cache.get_current("a", |known| *known > 1, || value)), [4, 4]);
        assert_eq!([cache.remove("a"), cache.get("a")], [Some(4), None]);
    }

    #[test]
    fn weight_and_age_evict() {
        let at_once = Some(Duration::ZERO);
        let roomy = Eviction::above(1_000);
        let cases =
            [(roomy, 20), (Eviction::above(50), 5), (roomy.or_after(Duration::ZERO), 0), (Eviction { time_to_idle: at_once, ..roomy }, 0)];
        for (eviction, kept) in cases {
            let cache = Cache::new(eviction);
            (0..20).for_each(|key| cache.insert_weighted(&key, (), 10));
            cache.entries.0.run_pending_tasks();
            assert_eq!((0..20).filter_map(|key| cache.get(&key)).count(), kept, "{eviction:?}");
        }
    }
}

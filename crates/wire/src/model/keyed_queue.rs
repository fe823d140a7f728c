//! A queue whose entries are taken out by key, for matching tool calls with their results, signatures and deltas.
//!
//! A turn usually has a few calls, which are searched without hashing or allocating. A hash map takes the rest, so that thousands of calls in any
//! order cost linear time.

use std::{
    collections::{HashMap, VecDeque},
    hash::Hash,
};

use smallvec::SmallVec;

/// Entries with the same key are returned in the order in which they were pushed.
#[derive(Debug)]
pub(crate) struct KeyedQueue<K, V> {
    /// Every entry here is older than every entry in `indexed`.
    searched: SmallVec<(K, V), 4>,
    /// Holds no empty queues.
    indexed: HashMap<K, VecDeque<V>>,
}

impl<K: Hash + Eq, V> KeyedQueue<K, V> {
    pub(crate) fn push(&mut self, key: K, value: V) {
        if self.searched.len() < MAX_SEARCHED && self.indexed.is_empty() {
            self.searched.push((key, value));
        } else {
            self.indexed.entry(key).or_default().push_back(value);
        }
    }

    /// The oldest entry with this key.
    pub(crate) fn peek(&mut self, key: &K) -> Option<&mut V> {
        match self.searched.iter_mut().find(|(known, _)| known == key) {
            Some((_, value)) => Some(value),
            None => self.indexed.get_mut(key)?.front_mut(),
        }
    }

    /// Removes the oldest entry with this key.
    pub(crate) fn pop(&mut self, key: &K) -> Option<V> {
        if let Some(at) = self.searched.iter().position(|(known, _)| known == key) {
            return Some(self.searched.remove(at).1);
        }
        let queue = self.indexed.get_mut(key)?;
        let value = queue.pop_front();
        if queue.is_empty() {
            self.indexed.remove(key);
        }
        value
    }
}

impl<K, V> Default for KeyedQueue<K, V> {
    fn default() -> Self {
        Self { searched: SmallVec::new(), indexed: HashMap::new() }
    }
}

impl<K: Hash + Eq, V> FromIterator<(K, V)> for KeyedQueue<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut queue = Self::default();
        entries.into_iter().for_each(|(key, value)| queue.push(key, value));
        queue
    }
}

/// Up to this many entries, comparing keys is cheaper than hashing them.
const MAX_SEARCHED: usize = 8;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn behaves_like_a_searched_list(steps in prop::collection::vec((prop::bool::weighted(0.6), 0..8_u8), 0..300)) {
            let mut queue = KeyedQueue::default();
            let mut list = Vec::new();
            for (value, (pushes, key)) in steps.into_iter().enumerate() {
                if pushes {
                    queue.push(key, value);
                    list.push((key, value));
                } else {
                    let expected = list.iter().position(|(known, _)| *known == key).map(|at| list.remove(at).1);
                    prop_assert_eq!(queue.peek(&key).copied(), expected);
                    prop_assert_eq!(queue.pop(&key), expected);
                }
            }
        }
    }
}

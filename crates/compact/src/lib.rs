//! Sorts and collects with little machine code, for code off the request path.
//!
//! The standard library compiles its whole sort, about 7 kB, for each call with a closure, and for each `collect` into a `BTreeMap` or `BTreeSet`.
//! The sorts here share one copy. They cost an allocation, and an indirect call per comparison.

#![warn(missing_docs)]

use std::cmp::Ordering;

/// Stable sorts, with the results of the standard library's.
pub trait CompactSort<T> {
    /// Like `sort_by`.
    fn compact_sort_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// Like `sort_by_key` and `sort_by_cached_key`. It computes each key once.
    fn compact_sort_by_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K);

    /// Like `sort`.
    fn compact_sort(&mut self)
    where
        T: Ord,
    {
        self.compact_sort_by(T::cmp);
    }
}

impl<T> CompactSort<T> for [T] {
    fn compact_sort_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let order = sorted_indices(self.len(), &mut |a, b| compare(&self[a], &self[b]));
        permute(order, &mut |a, b| self.swap(a, b));
    }

    fn compact_sort_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        let mut keys = Vec::with_capacity(self.len());
        for element in &*self {
            keys.push(key(element));
        }
        let order = sorted_indices(keys.len(), &mut |a, b| keys[a].cmp(&keys[b]));
        permute(order, &mut |a, b| self.swap(a, b));
    }
}

/// For a `BTreeMap` or `BTreeSet`.
pub trait CompactCollect: Iterator + Sized {
    /// Like `collect`, but inserts the items one by one instead of sorting them first.
    fn compact_collect<C: Default + Extend<Self::Item> + FromIterator<Self::Item>>(self) -> C {
        let mut collection = C::default();
        collection.extend(self);
        collection
    }
}

impl<I: Iterator> CompactCollect for I {}

fn sorted_indices(length: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut order: Vec<usize> = (0..length).collect();
    order.sort_by(|a, b| compare(*a, *b));
    order
}

/// Moves the element at `order[i]` to `i`, cycle by cycle. A position that is done points to itself.
fn permute(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..order.len() {
        let mut at = start;
        loop {
            let from = std::mem::replace(&mut order[at], at);
            if from == start {
                break;
            }
            swap(at, from);
            at = from;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn results_equal_those_of_the_standard_library() {
        for seed in 0..200 {
            let mut rng = fastrand::Rng::with_seed(seed);
            // Few keys, so that stability shows.
            let pairs: Vec<(u8, u64)> = (0..seed).map(|position| (rng.u8(..10), position)).collect();
            let sorted = |sort: fn(&mut [(u8, u64)])| {
                let mut pairs = pairs.clone();
                sort(&mut pairs);
                pairs
            };
            let expected = sorted(|pairs| pairs.sort_by_key(|pair| pair.0));
            assert_eq!(sorted(|pairs| pairs.compact_sort_by_key(|pair| pair.0)), expected, "seed {seed}");
            assert_eq!(sorted(|pairs| pairs.compact_sort_by(|a, b| a.0.cmp(&b.0))), expected, "seed {seed}");
            assert_eq!(sorted(|pairs| pairs.compact_sort()), expected, "seed {seed}");
            assert_eq!(pairs.iter().copied().compact_collect::<BTreeMap<_, _>>(), pairs.into_iter().collect(), "seed {seed}");
        }
    }
}

//! The entries of a mapping: in the order of the file, and found by their keys however many there are.

use std::collections::HashMap;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use super::tree::{Entry, Node};

/// Entries in the order of the file, each key once.
#[derive(Debug, Clone)]
pub enum Mapping {
    /// At most [`FEW`] entries: a file has a hundred thousand such mappings.
    Small(Box<[Entry]>),
    /// Any number.
    Large(Box<Large>),
}

/// Entries that are found by an index.
#[derive(Debug, Clone)]
pub struct Large {
    entries: Vec<Entry>,
    /// Position of each key; made when a key is first looked up.
    places: OnceLock<HashMap<Arc<str>, usize>>,
}

impl Mapping {
    /// The value of a key.
    pub fn get(&self, key: &str) -> Option<&Node> {
        match self {
            Mapping::Small(entries) => entries.iter().find(|entry| *entry.key == *key).map(|entry| &entry.node),
            Mapping::Large(large) => {
                let places =
                    large.places.get_or_init(|| (0..).zip(&large.entries).map(|(at, entry)| (Arc::clone(&entry.key), at)).collect());
                places.get(key).map(|at| &large.entries[*at].node)
            }
        }
    }

    /// The entries, to change them in place.
    pub fn entries_mut(&mut self) -> impl Iterator<Item = &mut Entry> {
        match self {
            Mapping::Small(entries) => entries.iter_mut(),
            Mapping::Large(large) => {
                large.places = OnceLock::new();
                large.entries.iter_mut()
            }
        }
    }

    /// Adds or removes entries.
    pub fn edit<T>(&mut self, change: impl FnOnce(&mut Vec<Entry>) -> T) -> T {
        let mut entries = std::mem::take(self).into_entries();
        let result = change(&mut entries);
        *self = entries.into();
        result
    }

    fn into_entries(self) -> Vec<Entry> {
        match self {
            Mapping::Small(entries) => entries.into_vec(),
            Mapping::Large(large) => large.entries,
        }
    }
}

impl Default for Mapping {
    fn default() -> Mapping {
        Mapping::Small(Box::default())
    }
}

impl From<Vec<Entry>> for Mapping {
    fn from(entries: Vec<Entry>) -> Mapping {
        if entries.len() <= FEW {
            return Mapping::Small(entries.into());
        }
        Mapping::Large(Box::new(Large { entries, places: OnceLock::new() }))
    }
}

impl Deref for Mapping {
    type Target = [Entry];

    fn deref(&self) -> &[Entry] {
        match self {
            Mapping::Small(entries) => entries,
            Mapping::Large(large) => &large.entries,
        }
    }
}

impl IntoIterator for Mapping {
    type Item = Entry;
    type IntoIter = std::vec::IntoIter<Entry>;

    fn into_iter(self) -> Self::IntoIter {
        self.into_entries().into_iter()
    }
}

/// Up to this many entries, looking at each one is as fast as an index.
const FEW: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

    fn of(count: usize) -> Mapping {
        let text: String = (0..count).map(|number| format!("key-{number}: {number}\n")).collect();
        let node = Node::read(&text, 0, &mut Vec::new());
        match node.map(|node| node.value) {
            Some(super::super::tree::Value::Mapping(mapping)) => mapping,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn every_key_is_found_in_small_and_in_large_mappings() {
        for count in [1, FEW, FEW + 1, 1_000] {
            let mapping = of(count);
            for number in 0..count {
                let text = mapping.get(&format!("key-{number}")).and_then(Node::text);
                assert_eq!(text, Some(number.to_string().as_str()), "of {count}");
            }
            assert!(mapping.get("key--1").is_none());
        }
    }

    #[test]
    fn what_is_changed_after_it_was_asked_is_found_where_it_is() {
        let mut mapping = of(100);
        assert!(mapping.get("key-50").is_some());
        mapping.edit(|entries| entries.remove(10));
        assert!(mapping.get("key-10").is_none());
        assert_eq!(mapping.get("key-50").and_then(Node::text), Some("50"));
        for entry in mapping.entries_mut() {
            entry.key = format!("a{}", entry.key).into();
        }
        assert!(mapping.get("key-50").is_none());
        assert_eq!(mapping.get("akey-50").and_then(Node::text), Some("50"));
    }
}

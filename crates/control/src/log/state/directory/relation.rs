//! An index from a text to any number of texts.

use std::sync::Arc;

use imbl::OrdSet;

/// Sorted pairs, so that one pair is added or removed without touching the others of its key.
#[derive(Debug, Clone, Default)]
pub(super) struct Relation(OrdSet<(Arc<str>, Arc<str>)>);

impl Relation {
    /// The values of a key, in order.
    pub(super) fn get<'a>(&'a self, key: &str) -> impl Iterator<Item = &'a str> + use<'a> {
        let key: Arc<str> = key.into();
        let first = (Arc::clone(&key), Arc::default());
        self.0.range(first..).take_while(move |(known, _)| *known == key).map(|(_, value)| &**value)
    }

    pub(super) fn contains(&self, key: &str, value: &str) -> bool {
        self.0.contains(&(key.into(), value.into()))
    }

    pub(super) fn insert(&mut self, key: &str, value: &str) {
        self.0.insert((key.into(), value.into()));
    }

    pub(super) fn remove(&mut self, key: &str, value: &str) {
        self.0.remove(&(key.into(), value.into()));
    }
}

//! Sums by names, compact enough for every key and end user of a large company.
//!
//! A row of usage takes 550 bytes. Here each name is stored once, and a sum has only the figures that its page needs.

use std::cmp::Ordering;
use std::sync::Arc;

use foldhash::HashMap;

/// A sum `V` for each combination of `N` names, in the order in which they were first seen.
pub(crate) struct Tally<const N: usize, V> {
    names: Names,
    positions: HashMap<[NameId; N], u32>,
    sums: Vec<([NameId; N], V)>,
}

/// Distinct names.
#[derive(Default)]
pub(crate) struct Names {
    ids: HashMap<Arc<str>, NameId>,
    texts: Vec<Arc<str>>,
}

/// Stands for one of [`Names`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct NameId(u32);

impl<const N: usize, V> Default for Tally<N, V> {
    fn default() -> Self {
        Self { names: Names::default(), positions: HashMap::default(), sums: Vec::new() }
    }
}

impl<const N: usize, V: Default> Tally<N, V> {
    pub(crate) fn entry(&mut self, names: [&str; N]) -> &mut V {
        let ids = names.map(|name| self.names.id(name));
        let position = *self.positions.entry(ids).or_insert_with(|| {
            self.sums.push((ids, V::default()));
            (self.sums.len() - 1) as u32
        });
        &mut self.sums[position as usize].1
    }

    pub(crate) fn id(&mut self, name: &str) -> NameId {
        self.names.id(name)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = ([&str; N], &V)> {
        self.sums.iter().map(|(ids, sum)| (self.names.texts(*ids), sum))
    }

    pub(crate) fn finish(self) -> (Names, Vec<([NameId; N], V)>) {
        (self.names, self.sums)
    }
}

impl Names {
    fn id(&mut self, name: &str) -> NameId {
        if let Some(id) = self.ids.get(name) {
            return *id;
        }
        let id = NameId(self.texts.len() as u32);
        let name = Arc::<str>::from(name);
        self.texts.push(Arc::clone(&name));
        self.ids.insert(name, id);
        id
    }

    pub(crate) fn text(&self, id: NameId) -> &str {
        &self.texts[id.0 as usize]
    }

    pub(crate) fn shared(&self, id: NameId) -> Arc<str> {
        Arc::clone(&self.texts[id.0 as usize])
    }

    /// Alphabetically, by the first names that differ.
    pub(crate) fn compare(&self, a: &[NameId], b: &[NameId]) -> Ordering {
        a.iter().zip(b).find(|(a, b)| a != b).map_or(Ordering::Equal, |(a, b)| self.text(*a).cmp(self.text(*b)))
    }

    pub(crate) fn texts<const N: usize>(&self, ids: [NameId; N]) -> [&str; N] {
        ids.map(|id| self.text(id))
    }
}

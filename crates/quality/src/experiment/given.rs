//! The latest values of an experiment's feedback, so that a repeat can replace one. They are stored in chunks, of which only the newest changes.

use std::collections::{BTreeMap, HashMap};

use serde::{Deserialize, Serialize};

#[derive(Debug, Default)]
pub(super) struct Given {
    /// By their numbers.
    chunks: BTreeMap<u64, Chunk>,
    /// The chunk and the place of the newest value of each key.
    index: HashMap<u64, (u64, usize)>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Chunk {
    pub(super) experiment: u64,
    pub(super) number: u64,
    /// A hash of generation and name, the value, and when an edge received it.
    pub(super) values: Vec<(u64, f64, u64)>,
}

impl Given {
    /// The value and its time.
    pub(super) fn get(&self, key: u64) -> Option<(f64, u64)> {
        let (number, at) = self.index.get(&key)?;
        self.chunks.get(number)?.values.get(*at).map(|(_, value, at_ms)| (*value, *at_ms))
    }

    pub(super) fn insert(&mut self, experiment: u64, key: u64, value: f64, at_ms: u64) {
        let number = self.chunks.last_key_value().map_or(0, |(number, last)| number + u64::from(last.values.len() >= CHUNK_VALUES));
        let values = &mut self.chunks.entry(number).or_insert_with(|| Chunk { experiment, number, values: Vec::new() }).values;
        self.index.insert(key, (number, values.len()));
        values.push((key, value, at_ms));
        if self.chunks.len() > MAX_CHUNKS
            && let Some((oldest, _)) = self.chunks.pop_first()
        {
            self.index.retain(|_, (number, _)| *number != oldest);
        }
    }

    /// Chunks may come in any order.
    pub(super) fn restore(&mut self, chunk: Chunk) {
        for (at, (key, ..)) in chunk.values.iter().enumerate() {
            let newest = self.index.entry(*key).or_insert((chunk.number, at));
            *newest = (chunk.number, at).max(*newest);
        }
        self.chunks.insert(chunk.number, chunk);
    }

    pub(super) fn chunks(&self) -> impl Iterator<Item = &Chunk> {
        self.chunks.values()
    }
}

/// At most 45 KB, which fit into one entry of the log.
const CHUNK_VALUES: usize = 700;
/// So that the last 20,000 values are known.
const MAX_CHUNKS: usize = 30;

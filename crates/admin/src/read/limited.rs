//! The API keys and tokens whose requests a rate limit or a budget rejects now. Pure.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Requests of this minute and the one before that a limit has rejected. They are no failures.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LimitedRequests {
    /// Their number.
    pub count: u64,
    /// The 100 keys that have most of them, the most first.
    pub keys: Vec<LimitedKey>,
}

/// The rejected requests of one client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LimitedKey {
    /// The id of an API key, or of a person's tokens.
    pub key: String,
    /// Their number.
    pub requests: u64,
}

impl LimitedRequests {
    /// Adds up the parts, and keeps the keys with the most.
    pub fn merge(parts: impl IntoIterator<Item = Self>) -> Self {
        let mut count = 0;
        let mut by_key = BTreeMap::<String, u64>::new();
        for part in parts {
            count += part.count;
            for LimitedKey { key, requests } in part.keys {
                *by_key.entry(key).or_default() += requests;
            }
        }
        let mut keys: Vec<LimitedKey> = by_key.into_iter().map(|(key, requests)| LimitedKey { key, requests }).collect();
        keys.sort_by_key(|key| std::cmp::Reverse(key.requests));
        keys.truncate(MOST_LISTED);
        Self { count, keys }
    }
}

const MOST_LISTED: usize = 100;

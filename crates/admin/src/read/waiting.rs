//! The requests that still run, and have waited beyond their time. Pure.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Requests that have had no content for far longer than usual, or whose provider has been silent meanwhile.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WaitingRequests {
    /// Their number.
    pub count: u64,
    /// The 100 that have waited longest, the longest first.
    pub longest: Vec<WaitingRequest>,
}

/// One request that waits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WaitingRequest {
    /// Its generation id.
    pub id: String,
    /// The region of its edge.
    pub region: String,
    /// The model that it waits for.
    pub model: String,
    /// The display name of the provider.
    pub provider: String,
    /// The time since its arrival, or since the last chunk of its stream, in milliseconds.
    pub waited_ms: u64,
    /// Whether its stream had begun.
    pub in_stream: bool,
}

impl WaitingRequests {
    /// Counts all, and keeps the longest.
    pub fn of(all: Vec<WaitingRequest>) -> Self {
        Self::merge([Self { count: all.len() as u64, longest: all }])
    }

    pub(super) fn merge(parts: impl IntoIterator<Item = Self>) -> Self {
        let mut all = Self::default();
        for part in parts {
            all.count += part.count;
            all.longest.extend(part.longest);
        }
        all.longest.sort_by_key(|request| std::cmp::Reverse(request.waited_ms));
        all.longest.truncate(MOST_LISTED);
        all
    }

    /// What an operator reads. `None` if no request waits.
    pub fn sentence(&self) -> Option<String> {
        let seconds = self.longest.first()?.waited_ms / 1_000;
        let mut providers: Vec<String> = self.longest.iter().map(|request| request.provider.clone()).collect();
        providers.sort();
        providers.dedup();
        let providers = crate::words::list(&providers, 3);
        Some(match self.count {
            1 => format!("1 request has waited {seconds} s for {providers}."),
            count => format!("{count} requests wait for {providers}, for up to {seconds} s so far."),
        })
    }
}

const MOST_LISTED: usize = 100;

#[cfg(test)]
mod tests {
    use super::*;

    fn at(provider: &str, waited_ms: u64) -> WaitingRequest {
        let (id, region, model) = Default::default();
        WaitingRequest { id, region, model, provider: provider.to_owned(), waited_ms, in_stream: false }
    }

    #[test]
    fn even_one_request_is_named_and_many_are_counted_in_full() {
        assert_eq!(WaitingRequests::default().sentence(), None);
        let one = WaitingRequests::of(vec![at("B", 361_400)]);
        assert_eq!(one.sentence().unwrap(), "1 request has waited 361 s for B.");

        let all = WaitingRequests::merge([WaitingRequests::of(vec![at("A", 12_000); 150]), one]);
        assert_eq!(all.longest.len(), MOST_LISTED);
        assert_eq!(all.sentence().unwrap(), "151 requests wait for A and B, for up to 361 s so far.");
    }
}

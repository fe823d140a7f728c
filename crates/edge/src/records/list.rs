//! Where this edge's part of the list of requests is.

use std::sync::Arc;

use tidegate_history::requests::Requests;
use tokio::sync::Semaphore;

use crate::config::LedgerConfig;

/// Where this edge's requests are stored.
pub(crate) enum List {
    Own {
        requests: Arc<Requests>,
        searches: Semaphore,
    },
    /// On control nodes, under the name of this edge.
    Mesh {
        edge: String,
    },
}

impl List {
    /// That of a standalone edge.
    pub(crate) fn own(config: &LedgerConfig) -> Self {
        let max_bytes = if config.directory.is_some() { config.requests_bytes } else { config.requests_bytes.min(IN_MEMORY_BYTES) };
        Self::Own { requests: Arc::new(Requests::new(config.directory.clone(), max_bytes)), searches: Semaphore::new(SEARCHES_AT_ONCE) }
    }
}

const IN_MEMORY_BYTES: u64 = 32 << 20;
const SEARCHES_AT_ONCE: usize = 2;

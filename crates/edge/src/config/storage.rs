//! Where cached and stored responses are kept.

use std::time::Duration;

use secrecy::SecretString;
use tidegate_quota::RedisOptions;

/// Where cached and stored responses are kept.
#[derive(Debug, Clone)]
pub struct StorageConfig {
    /// Shared by the edges of a region. Without it, each edge uses its memory.
    pub redis: Option<Box<RedisOptions>>,
    /// Encrypts what goes to Redis, and decides the placeholders of guardrails. Without it, each process makes its own.
    pub secret: Option<SecretString>,
    /// The size of the store in memory.
    pub memory_bytes: u64,
    /// The largest response, or stored conversation.
    pub entry_bytes: usize,
    /// How long a response of the Responses API is stored.
    pub responses_ttl: Duration,
}

impl Default for StorageConfig {
    fn default() -> Self {
        // OpenAI keeps responses for 30 days.
        Self { redis: None, secret: None, memory_bytes: 64 << 20, entry_bytes: 8 << 20, responses_ttl: Duration::from_secs(30 * 86_400) }
    }
}

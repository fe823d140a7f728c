//! Access to the same servers for other code that keeps data there beside the counters, with the same time-outs and reconnects.

use std::time::Duration;

use parking_lot::Mutex;
use redis::{Cmd, Value};
use tokio::time::Instant;

use super::connections::{Lines, store_error};
use super::options::RedisOptions;
use crate::store::StoreError;

/// Connections of their own, so that a large response never holds up a decision.
pub struct RedisLink {
    lines: Lines,
    call_timeout: Duration,
    /// See [`RedisLink::recent_total_limit`], with the time at which it was read.
    total_limit: Mutex<Option<(Option<u64>, Instant)>>,
}

/// In bytes. Managed services leave out some figures.
#[derive(Debug, Clone, Copy)]
pub struct RedisMemory {
    /// What is in use.
    pub used: Option<u64>,
    /// Its `maxmemory`, if it has one.
    pub limit: Option<u64>,
}

impl RedisLink {
    /// Connects lazily. `call_timeout` replaces the one in the options, because no request waits for these calls.
    ///
    /// # Errors
    /// When an address or a certificate cannot be understood.
    pub fn new(mut options: RedisOptions, call_timeout: Duration) -> Result<Self, StoreError> {
        options.connections = 1;
        options.call_timeout = call_timeout;
        Ok(Self { lines: Lines::new(options)?, call_timeout, total_limit: Mutex::default() })
    }

    /// Runs a command on a primary. In a cluster all its keys must be in one slot.
    ///
    /// # Errors
    /// When the server does not respond in time, or rejects.
    pub async fn run(&self, operation: &'static str, command: &Cmd) -> Result<Value, StoreError> {
        self.run_beside(operation, None, command).await
    }

    /// The memory of the primary that has `key`. Scripts cannot ask for it: Redis Software forbids them `INFO`.
    ///
    /// # Errors
    /// As [`RedisLink::run`].
    pub async fn memory(&self, key: &str) -> Result<RedisMemory, StoreError> {
        let info = self.run_beside("memory", Some(key), redis::cmd("INFO").arg("memory")).await?;
        Ok(RedisMemory { used: figure(&info, "used_memory"), limit: figure(&info, "maxmemory").filter(|limit| *limit > 0) })
    }

    /// The `maxmemory` of all primaries together, going by the one that has `key`. It is asked for at most once a second.
    ///
    /// # Errors
    /// As [`RedisLink::run`].
    pub async fn recent_total_limit(&self, key: &str) -> Result<Option<u64>, StoreError> {
        let known = *self.total_limit.lock();
        if let Some((limit, _)) = known.filter(|(_, at)| at.elapsed() < Duration::from_secs(1)) {
            return Ok(limit);
        }
        let limit = match self.memory(key).await?.limit {
            Some(limit) => Some(limit.saturating_mul(self.shards(key).await?)),
            None => None,
        };
        *self.total_limit.lock() = Some((limit, Instant::now()));
        Ok(limit)
    }

    async fn shards(&self, key: &str) -> Result<u64, StoreError> {
        if !self.lines.is_cluster() {
            return Ok(1);
        }
        let info = self.run_beside("shards", Some(key), redis::cmd("CLUSTER").arg("INFO")).await?;
        Ok(figure(&info, "cluster_size").unwrap_or(1))
    }

    async fn run_beside(&self, operation: &'static str, key: Option<&str>, command: &Cmd) -> Result<Value, StoreError> {
        match self.lines.run_beside(key, command, self.call_timeout).await {
            Some(response) => response.map_err(|error| store_error(operation, &error)),
            None => Err(StoreError::Timeout { operation, millis: u64::try_from(self.call_timeout.as_millis()).unwrap_or(u64::MAX) }),
        }
    }
}

/// A number in the response to `INFO`.
fn figure(info: &Value, field: &str) -> Option<u64> {
    let text: String = redis::from_redis_value_ref(info).ok()?;
    text.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':')?.trim().parse().ok())
}

/// The most words in one command: ElastiCache Serverless allows no more than 3,999 arguments.
pub const MOST_REDIS_ARGUMENTS: usize = 3_998;

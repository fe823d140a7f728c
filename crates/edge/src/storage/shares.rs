//! The owners' shares of a Redis with `maxmemory`. Edges evict by the rule of the store in memory, before Redis evicts by its own.
//!
//! `shares.lua` keeps an index beside the values, and names the values to evict. It never touches a value: a cluster has those in other slots.

use std::sync::Once;
use std::time::Duration;

use redis::{Cmd, Value};
use tidegate_quota::{Clock, RedisLink, StoreError, SystemClock};

use super::{Kind, Name, Owner};

/// A value that is about to be written.
pub(super) struct Entry<'a> {
    pub(super) name: &'a Name,
    pub(super) owner: Owner,
    pub(super) bytes: usize,
    pub(super) ttl: Duration,
}

/// Returns the values to evict. They include the new one if it does not fit into its owner's share.
pub(super) async fn add(link: &RedisLink, Entry { name, owner, bytes, ttl }: &Entry<'_>) -> Result<Vec<(Name, Kind)>, String> {
    let mut command = script("add", name);
    command.arg(ttl.as_secs()).arg(&owner.name[..]).arg(&[owner.kind as u8][..]).arg(bytes + ENTRY_BYTES).arg(&Owner::MCP_TOOLS.name[..]);
    let added = async { link.run("storage", command.arg(capacity(link).await?)).await };
    let evicted = match added.await {
        Ok(Value::Array(evicted)) => evicted,
        Ok(_) => Vec::new(),
        Err(error @ StoreError::Timeout { .. }) => return Err(error.to_string()),
        // A user that may not run scripts can still store values.
        Err(error) => {
            static WARNED: Once = Once::new();
            WARNED.call_once(|| {
                tracing::warn!(%error, "cannot enforce per-owner memory shares in `storage.redis`; Redis's own eviction \
                    policy applies meanwhile")
            });
            Vec::new()
        }
    };
    let parse = |value: &Value| {
        let Value::BulkString(bytes) = value else { return None };
        let (kind, name) = bytes.split_first()?;
        Some((Name::try_from(name).ok()?, Kind::of_code(*kind)?))
    };
    Ok(evicted.iter().filter_map(parse).collect())
}

/// After a failure, the index has an earlier expiry than the value, which then no longer counts.
pub(super) async fn renew(link: &RedisLink, name: &Name, ttl: Duration) {
    drop(link.run("storage", script("renew", name).arg(ttl.as_secs())).await);
}

/// After a failure, the value counts until it would have expired or is evicted.
pub(super) async fn forget(link: &RedisLink, name: &Name) {
    drop(link.run("storage", &script("forget", name)).await);
}

/// The bytes that values may take; 0 if the server has no limit, or does not tell it.
async fn capacity(link: &RedisLink) -> Result<u64, StoreError> {
    let Some(limit) = link.recent_total_limit(KEYS[0]).await? else { return Ok(0) };
    // The last third is for the allocator's rounding, buffers and Redis itself.
    Ok(limit / 3 * 2)
}

fn script(action: &str, name: &Name) -> Cmd {
    let mut command = redis::cmd("EVAL");
    command.arg(include_str!("shares.lua")).arg(KEYS.len()).arg(&KEYS[..]).arg(action).arg(&name[..]);
    let now = SystemClock.now();
    command.arg(now / 1_000_000).arg(now % 1_000_000);
    command
}

/// The braces put them into one slot of a cluster.
const KEYS: [&str; 4] = [
    "tidegate:stored:{shares}:entries",
    "tidegate:stored:{shares}:owners",
    "tidegate:stored:{shares}:order",
    "tidegate:stored:{shares}:expiry",
];
/// What Redis needs for a key and its entries in the index.
const ENTRY_BYTES: usize = 768;

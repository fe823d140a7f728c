//! Finds a shard of a cluster that refuses writes, before a request meets it.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use redis::cluster_routing::Slot;
use redis::{RedisError, Value};

use super::connections::{Lines, is_dead};
use super::scripts::EDGES_KEY;

/// Writes a key at each primary. A silent shard or a moving slot is no refusal.
pub(super) async fn refusal(lines: &Lines) -> Option<RedisError> {
    let (mut connection, timeout) = lines.to_cluster()?;
    let mut list = redis::cmd("CLUSTER");
    list.arg("SLOTS");
    let ranges = tokio::time::timeout(timeout, connection.send_beside(EDGES_KEY, &list)).await.ok()?.ok()?;
    let writes = keys(&ranges).map(|key| {
        let mut connection = connection.clone();
        let mut write = redis::cmd("SET");
        write.arg(key).arg(1).arg("EX").arg(KEPT_SECONDS);
        async move { tokio::time::timeout(timeout, connection.send(&write)).await.ok()?.err() }
    });
    join_all(writes).await.into_iter().flatten().find(|error| error.code().is_some() && !is_dead(error) && !error.is_cluster_error())
}

/// One key for each primary in the response to `CLUSTER SLOTS`.
fn keys(ranges: &Value) -> impl Iterator<Item = String> {
    let mut widest = BTreeMap::<(String, u16), (u16, u16)>::new();
    for (primary, first, last) in ranges.as_sequence().unwrap_or_default().iter().filter_map(range) {
        let known = widest.entry(primary).or_insert((first, last));
        if last.saturating_sub(first) > known.1.saturating_sub(known.0) {
            *known = (first, last);
        }
    }
    widest.into_values().filter_map(|(first, last)| {
        // Slots have no order, and do not tell their number.
        let is_in_range = |slot: Slot| (first..=last).any(|number| Slot::new(number) == Some(slot));
        (0..KEYS_TRIED).map(|number| format!("q:probe:{number}")).find(|key| is_in_range(Slot::for_key(key)))
    })
}

/// The address of a primary, and the first and last of a range of its slots.
fn range(range: &Value) -> Option<((String, u16), u16, u16)> {
    let [first, last, primary, ..] = range.as_sequence()? else { return None };
    let [host, port, ..] = primary.as_sequence()? else { return None };
    let number = |value| redis::from_redis_value_ref::<u16>(value).ok();
    Some(((redis::from_redis_value_ref(host).unwrap_or_default(), number(port)?), number(first)?, number(last)?))
}

const KEPT_SECONDS: u32 = 10;
/// With these, a range of 50 slots is almost certainly hit.
const KEYS_TRIED: u32 = 4_096;

//! A server whose scripts may not call `TIME`, as at some managed services.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::sync::Arc;
use std::time::Duration;

use tidegate_quota::{Decision, QuotaStore, RedisOptions, RedisStore, StoreDown};

use crate::chaos::{DOLLAR, options, prepaid, request, set};
use crate::servers::Server;

#[tokio::test]
async fn credits_are_kept_without_the_servers_clock() {
    let server = Server::start(&["--rename-command", "TIME", ""]);
    let store = Arc::new(RedisStore::new(RedisOptions { call_timeout: Duration::from_secs(5), ..options(server.address()) }).unwrap());
    let limits = set("acme", &[prepaid(DOLLAR)], StoreDown::Local);
    store.tend().await.unwrap();
    store.restore("acme", &[]).await.unwrap();
    assert!(matches!(store.reserve(&request(&limits, DOLLAR)).await.unwrap(), Decision::Allowed(_)));
    assert!(matches!(store.reserve(&request(&limits, DOLLAR)).await.unwrap(), Decision::Rejected(_)));
    assert!(store.ahead().abs() < 5_000_000, "the edge's own clock counts");
}

#[tokio::test]
async fn the_servers_clock_counts_where_scripts_may_ask() {
    let server = Server::start(&[]);
    let clock = include_str!("../../redis/clock.lua");
    let now: u64 = redis::from_redis_value(server.ask(&["EVAL", &format!("{clock}return now"), "0", "7"]).unwrap()).unwrap();
    assert!(now > 1_700_000_000_000_000, "{now}");
}

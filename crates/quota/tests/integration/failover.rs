//! The host of Redis's primary vanishes without a reset, and returns. The timeouts are the defaults.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "a test may panic, and prints what it has measured")]

use std::sync::Arc;
use std::time::Instant;

use tidegate_quota::{Decision, Gate, LimitSet, QuotaStore, RedisOptions, RedisStore, RedisTopology, StoreDown, StoreError};

use crate::chaos::{DOLLAR, cost, prepaid, request, set, wait_used, with_gate};
use crate::servers::{SLOT_RANGES, Server, cluster_agrees, form_cluster, wait_async};

const QUICK_SYNC: [&str; 4] = ["--appendonly", "no", "--repl-diskless-sync-delay", "0"];

fn has(server: &Server, section: &str, words: &str) -> bool {
    server.text(&["INFO", section]).contains(words)
}

/// Sends requests until one is served, and returns what that has cost.
async fn serve(gate: &Gate, limits: &Arc<LimitSet>) -> u64 {
    wait_async("a prepaid request to be served", async || match gate.reserve(&request(limits, 1_000)).await {
        Decision::Allowed(reservation) => {
            gate.settle(reservation, &cost(700));
            true
        }
        Decision::Rejected(_) => false,
    })
    .await;
    700
}

/// `lost` are the processes of one host, the primary first.
async fn lose_and_return(topology: RedisTopology, lost: &[&Server], replica: &Server) {
    let new_store = || Arc::new(RedisStore::new(RedisOptions::new(topology.clone())).unwrap());
    let store = new_store();
    let limits = set("acme", &[prepaid(100 * DOLLAR)], StoreDown::Local);
    with_gate(store.clone(), false, async |gate| {
        wait_async("the store", async || store.restore("acme", &[]).await.is_ok()).await;
        let mut spent = serve(&gate, &limits).await;
        wait_used(&store, &limits, spent).await;
        wait_async("the replica to have it", async || replica.ask(&["DBSIZE"]) == lost[0].ask(&["DBSIZE"])).await;

        lost.iter().for_each(|server| server.pause());
        wait_async("the promotion", async || has(replica, "replication", "role:master")).await;
        let promoted = Instant::now();
        spent += serve(&gate, &limits).await;
        println!("served {:.1} s after the promotion", promoted.elapsed().as_secs_f64());
        let starts = async || with_gate(new_store(), false, async |starting| serve(&starting, &limits).await).await;
        spent += starts().await;

        lost.iter().for_each(|server| server.resume());
        spent += starts().await + serve(&gate, &limits).await;
        wait_used(&store, &limits, spent).await;
    })
    .await;
}

async fn with_sentinels(position: usize) {
    let primary = Server::start(&QUICK_SYNC);
    let replica = Server::start(&[&QUICK_SYNC[..], &["--replicaof", "127.0.0.1", &primary.port.to_string()]].concat());
    wait_async("the replica", async || has(&replica, "replication", "master_link_status:up")).await;
    let sentinels: Vec<Server> = (0..3).map(|_| Server::sentinel(primary.port, 2)).collect();
    wait_async("the sentinels", async || sentinels.iter().all(|sentinel| has(sentinel, "sentinel", "slaves=1,sentinels=3"))).await;
    let topology = RedisTopology::Sentinel { sentinels: sentinels.iter().map(Server::address).collect(), primary: "mesh".to_owned() };
    lose_and_return(topology, &[&primary, &sentinels[position]], &replica).await;
}

async fn with_a_cluster(position: usize) {
    let start = || Server::start(&[&QUICK_SYNC[..], &["--cluster-enabled", "yes", "--cluster-node-timeout", "1500"]].concat());
    let mut nodes: Vec<Server> = (0..3).map(|_| start()).collect();
    form_cluster(&nodes).await;
    let slot: u16 = redis::from_redis_value(nodes[0].ask(&["CLUSTER", "KEYSLOT", "q:{o:acme}"]).unwrap()).unwrap();
    let owner = SLOT_RANGES.iter().position(|(first, last)| (*first..=*last).contains(&slot)).unwrap();
    nodes.push(start());
    nodes[3].ask(&["CLUSTER", "MEET", "127.0.0.1", &nodes[owner].port.to_string()]).unwrap();
    let id = nodes[owner].text(&["CLUSTER", "MYID"]);
    wait_async("the replica to know its primary", async || nodes[3].ask(&["CLUSTER", "REPLICATE", &id]).is_ok()).await;
    wait_async("the replica", async || {
        has(&nodes[3], "replication", "master_link_status:up")
            && nodes.iter().all(|node| node.text(&["CLUSTER", "NODES"]).contains("slave"))
    })
    .await;
    cluster_agrees(&nodes[..3]).await;
    let mut seeds: Vec<String> = nodes[..3].iter().map(Server::address).collect();
    seeds.swap(owner, position);
    lose_and_return(RedisTopology::Cluster(seeds), &[&nodes[owner]], &nodes[3]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_host_with_the_primary_and_any_sentinel_is_lost() {
    futures_util::future::join_all((0..3).map(with_sentinels)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shard_is_lost_that_is_any_seed_of_its_cluster() {
    futures_util::future::join_all((0..3).map(with_a_cluster)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silent_shard_opens_no_breaker_for_the_others() {
    let start = || Server::start(&["--cluster-enabled", "yes", "--cluster-require-full-coverage", "no"]);
    let nodes: Vec<Server> = (0..3).map(|_| start()).collect();
    form_cluster(&nodes).await;
    let shard_of = |name: &str| {
        let slot: u16 = redis::from_redis_value(nodes[0].ask(&["CLUSTER", "KEYSLOT", &format!("{{o:{name}}}")]).unwrap()).unwrap();
        SLOT_RANGES.iter().position(|(first, last)| (*first..=*last).contains(&slot)).unwrap()
    };
    let other = (0..20).map(|number| format!("other-{number}")).find(|name| shard_of(name) != shard_of("acme")).unwrap();
    let store = RedisStore::new(RedisOptions::new(RedisTopology::Cluster(nodes.iter().map(Server::address).collect()))).unwrap();
    let [lost, healthy] = ["acme", &other].map(|name| set(name, &[prepaid(DOLLAR)], StoreDown::Local));
    wait_async("the store", async || store.tend().await.is_ok()).await;
    let is_broken = async |limits| matches!(store.reserve(&request(limits, 1)).await, Err(StoreError::Broken { .. }));

    nodes[shard_of("acme")].pause();
    wait_async("the lost shard's breaker", async || is_broken(&lost).await).await;
    assert!(!is_broken(&healthy).await);
    wait_async("the healthy shard", async || store.restore(&other, &[]).await.is_ok()).await;
    nodes[shard_of("acme")].resume();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_shard_that_refuses_writes_is_noticed_without_a_request() {
    let nodes: Vec<Server> = (0..3).map(|_| Server::start(&["--cluster-enabled", "yes"])).collect();
    form_cluster(&nodes).await;
    let store = Arc::new(RedisStore::new(RedisOptions::new(RedisTopology::Cluster(nodes.iter().map(Server::address).collect()))).unwrap());
    with_gate(store, false, async |gate| {
        for (node, (setting, code)) in
            nodes.iter().zip([("maxmemory", "OOM"), ("min-replicas-to-write", "NOREPLICAS"), ("maxmemory", "OOM")])
        {
            node.ask(&["CONFIG", "SET", setting, "1"]).unwrap();
            wait_async(code, async || !gate.is_store_up() && gate.store_refusal().is_some_and(|refusal| refusal.code == code)).await;
            node.ask(&["CONFIG", "SET", setting, "0"]).unwrap();
            wait_async("the recovery", async || gate.is_store_up() && gate.store_refusal().is_none()).await;
        }
    })
    .await;
}

//! Tests leadership transfer at a graceful shutdown, with a round-trip time of 80 ms between the nodes. `sim::failover` measures how long it takes.

use tokio::task::JoinSet;

use super::distance::Between;
use super::*;

/// Writes one entry after the other, at the present leader.
async fn keep_writing(nodes: Vec<Consensus>) {
    loop {
        if let Some(leading) = nodes.iter().find(|node| node.leads()) {
            // A write may fail during a handover.
            let _ = leading.propose(Bytes::from_static(b"entry")).await;
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

async fn read_until_it_stops(node: Consensus) {
    while !matches!(node.read_barrier().await, Err(ReadError::Stopped(_))) {}
}

/// Restarts each of three nodes twice, in order, while there are writes and reads.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_leader_of_a_rolling_restart_hands_over_without_an_election_timeout() {
    let between = Between::usual(Duration::from_millis(40));
    let mut hosts = cluster_over(&between, &["a", "b", "c"], |config| config.timing = without_timeouts(Timing::CONTINENTAL)).await;
    let mut handovers = 0;
    for place in (0..3).cycle().take(6) {
        handovers += u32::from(hosts[place].up().status().role == Role::Leader);
        let mut writer = JoinSet::new();
        writer.spawn(keep_writing(hosts.iter().map(|host| host.up().clone()).collect()));
        let readers: JoinSet<()> = (0..4).map(|_| read_until_it_stops(hosts[place].up().clone())).collect();
        hosts[place].up().shutdown().await;
        tokio::time::timeout(LONG, readers.join_all()).await.expect("reads end with their node");
        // The log's file is locked until the last handle is dropped.
        writer.shutdown().await;
        hosts[place].consensus = None;

        let written = propose(&hosts, "while one node is away").await;
        hosts[place].start().await;
        let applied = hosts[place].up().applied();
        until("the restarted node has caught up", || *applied.borrow() >= written.index).await;
    }
    assert!(handovers > 0, "no leader was restarted");
}

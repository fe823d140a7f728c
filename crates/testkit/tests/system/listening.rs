//! Tests an edge's listening sockets: conflicts over an address, and accepting on every worker.

use tidegate_edge::config::RuntimeModel;
use tidegate_testkit::{Topology, chat};

#[tokio::test]
async fn an_address_of_another_edge_is_in_use() {
    for model in [RuntimeModel::PerCore, RuntimeModel::Shared] {
        let first = Topology::new().with(|topology| topology.model = model).start().await;
        let address = first.edge.bound().listeners[0].1;
        let second = Topology::new().with(|topology| (topology.model, topology.address) = (model, address));
        let error = second.try_start().await.err().expect("the address is taken").to_string();
        assert_eq!(error, format!("address {address} is in use; stop the other process or choose another address"));
        first.edge.shutdown().await;
        // And it is free again at once.
        let third = Topology::new().with(|topology| (topology.model, topology.address) = (model, address)).start().await;
        assert_eq!(third.edge.bound().listeners[0].1, address);
        third.edge.shutdown().await;
    }
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn whoever_calls_is_served_whichever_worker_accepts() {
    for model in [RuntimeModel::PerCore, RuntimeModel::Shared] {
        let mesh = Topology::new().provider("a", |_| {}).with(|topology| topology.model = model).start().await;
        let port = mesh.edge.bound().listeners[0].1.port();
        assert_eq!(sockets_listening_on(port), if model == RuntimeModel::PerCore { 2 } else { 1 }, "one for each runtime");
        let mut calls = tokio::task::JoinSet::new();
        for _ in 0..32 {
            let client = mesh.client();
            calls.spawn(async move { client.post("/v1/chat/completions", &chat("m", "hello")).await.status });
        }
        assert_eq!(calls.join_all().await, [200; 32]);
        mesh.edge.shutdown().await;
        assert_eq!(sockets_listening_on(port), 0);
    }
}

/// Of this machine's IPv4 sockets, as Linux lists them.
#[cfg(target_os = "linux")]
fn sockets_listening_on(port: u16) -> usize {
    let table = std::fs::read_to_string("/proc/net/tcp").unwrap_or_default();
    let listening = |line: &&str| {
        let mut fields = line.split_ascii_whitespace().skip(1);
        let local = fields.next().is_some_and(|local| local.ends_with(&format!(":{port:04X}")));
        local && fields.nth(1) == Some("0A")
    };
    table.lines().filter(listening).count()
}

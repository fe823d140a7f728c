//! A starting edge is not ready before it has tried to get the signing keys of its issuers.

use std::time::{Duration, Instant};

use serde_json::json;
use tidegate_edge::config::IssuerConfig;
use tidegate_testkit::Topology;
use tidegate_testkit::raw::RawUpstream;
use tidegate_testkit::wait::until;

fn trusting(url: &str) -> Topology {
    let issuer = json!({"issuer": url, "jwks": format!("{url}/keys"), "audiences": ["tidegate"], "mappings": [{}]});
    let issuer = IssuerConfig { name: "company".to_owned(), ..serde_json::from_value(issuer).expect("an issuer") };
    Topology::new().provider("a", |_| {}).with(|topology| topology.issuers.push(issuer))
}

#[tokio::test]
async fn a_new_edge_of_a_mesh_waits_for_its_issuer_before_it_is_ready() {
    let issuer = RawUpstream::bind().await;
    let following = trusting(&issuer.url()).under_control();
    let began = Instant::now();
    let _edge = following.ready_edge("e").await;
    assert!(began.elapsed() >= LONGEST_WAIT);
}

#[tokio::test]
async fn an_issuer_that_hangs_delays_readiness_but_does_not_prevent_it() {
    let issuer = RawUpstream::bind().await;
    let began = Instant::now();
    let mesh = trusting(&issuer.url()).start().await;
    until("the edge is ready", async || mesh.edge.readiness().is_ok()).await;
    assert!(began.elapsed() >= LONGEST_WAIT);
}

const LONGEST_WAIT: Duration = Duration::from_secs(3);

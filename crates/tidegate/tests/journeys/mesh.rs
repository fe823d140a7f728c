//! The README's demo: three regions of real processes, used through the console's map.

use std::fs;
use std::net::{SocketAddr, TcpListener};

use http::Method;
use serde_json::{Value, json};
use tidegate_testkit::wait::{found, until};
use tidegate_testkit::{Process, TestClient};

use crate::machine::{CHAT, Machine, served};

#[tokio::test(flavor = "multi_thread")]
async fn the_demo_shows_three_regions_and_keeps_serving_without_its_leader() {
    // If this fails, something else has the port, which is as good.
    let _busy = TcpListener::bind("127.0.0.1:7413");
    let machine = Machine::new();
    let mut demo = Demo::start(&machine).await;
    assert_eq!(demo.ready["store"], "memory");

    let map = found(async || demo.map().await.filter(|map| regions_with_traffic(map) == 3 && map["links"][2]["state"] == "up")).await;
    for (link, distance) in map["links"].as_array().unwrap().iter().zip([230.0, 150.0, 80.0]) {
        assert!(link["round_trip_ms"].as_f64().is_none_or(|measured| measured >= distance), "{link}");
    }
    assert!(machine.run("control status").contains("control-3") && machine.run("console link").contains("/sign-in/link"));
    let first = found(async || leader(&demo.map().await?)).await;
    demo.cause(&format!("kind=stop&target={first}")).await;
    let map = found(async || demo.map().await.filter(|map| leader(map).is_some_and(|next| next != first))).await;
    assert!(map["faults"].as_array().is_some_and(|faults| !faults.is_empty()), "{map}");
    for clients in map["demo"]["clients"].as_array().unwrap() {
        assert!(clients["served"].as_u64() > Some(0) && clients["failed"] == 0, "{clients}");
    }

    // Every edge gets the changes of the new leader.
    let edges: Vec<TestClient> =
        demo.ready["edges"].as_array().unwrap().iter().map(|edge| TestClient::new(address(&edge["http"]))).collect();
    let key = machine.run("keys create --name after --organisation acme --timeout 60");
    let chat = json!({ "model": "tidal/harbor", "messages": [{ "role": "user", "content": "Hello" }], "max_tokens": 5 });
    for edge in edges.into_iter().map(|edge| edge.with_key(&key)) {
        until("the new key to arrive", async || edge.get("/v1/key").await.status == 200).await;
        served(edge.post(CHAT, &chat).await);
    }

    assert!(!machine.output("status --data-dir elsewhere").status.success());
    assert!(String::from_utf8_lossy(&machine.output("ask Hello").stderr).contains("TIDEGATE_KEY"));
    assert!(demo.process.signal("INT").success());
    for url in demo.ready["edges"].as_array().unwrap().iter().map(|edge| &edge["http"]).chain([&demo.ready["control"]]) {
        assert!(std::net::TcpStream::connect(address(url)).is_err(), "{url} still listens");
    }
}

struct Demo {
    process: Process,
    ready: Value,
    /// Signed in.
    console: TestClient,
}

impl Demo {
    async fn start(machine: &Machine) -> Self {
        let process = machine.start("demo", "dev mesh --ready-file ready.json", "Ctrl-C stops").await;
        let ready: Value = found(async || serde_json::from_slice(&fs::read(machine.path("ready.json")).ok()?).ok()).await;
        let host = address(&ready["console"]);
        let console = TestClient::new(host).without_key().with_header("host", &host.to_string());
        let mut demo = Self { process, ready, console };
        let link = demo.ready["console"].as_str().unwrap();
        let signed_in = demo.console.get(&link[link.find("/sign-in").unwrap()..]).await;
        assert!(signed_in.header("location").ends_with("/map"), "{}", signed_in.text());
        let cookie = signed_in.header("set-cookie").split(';').next().unwrap();
        demo.console = demo.console.clone().with_header("cookie", cookie).with_header("sec-fetch-site", "same-origin");
        demo
    }

    /// `None` if the node that served it has been stopped.
    async fn map(&self) -> Option<Value> {
        let console = self.console.clone();
        let response = tokio::task::JoinSet::from_iter([async move { console.get("/map?format=json").await }]).join_next().await?.ok()?;
        (response.status == 200).then(|| response.json()["data"].take())
    }

    async fn cause(&self, fault: &str) {
        let response = self.console.send(Method::POST, "/map/faults", fault.to_owned().into()).await;
        assert_eq!(response.status, 303, "{}", response.text());
    }
}

/// Only the demo itself can end its processes.
impl Drop for Demo {
    fn drop(&mut self) {
        if self.process.exit_status().is_none() {
            self.process.signal("TERM");
        }
    }
}

fn address(url: &Value) -> SocketAddr {
    url.as_str().unwrap().split('/').nth(2).unwrap().parse().unwrap()
}

fn all<'a>(list: &'a Value, field: &'a str) -> impl Iterator<Item = &'a Value> {
    list.as_array().unwrap().iter().flat_map(move |one| one[field].as_array().unwrap())
}

fn regions_with_traffic(map: &Value) -> usize {
    let used = all(&map["providers"], "routes").filter(|route| route["state"] == "up" && route["per_second"].as_f64() > Some(0.0));
    used.map(|route| route["region"].to_string()).collect::<std::collections::BTreeSet<_>>().len()
}

fn leader(map: &Value) -> Option<String> {
    all(&map["regions"], "nodes").find(|node| node["leader"] == true && node["responds"] == true)?["name"].as_str().map(str::to_owned)
}

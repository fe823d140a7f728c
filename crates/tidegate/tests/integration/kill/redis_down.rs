//! Kills the Redis of 4 edges that have no control plane. Checks what clients and operators are told, and how much traffic is admitted.

use std::io::Read;
use std::net::SocketAddr;
use std::time::Instant;

use serde_json::Value;
use tidegate_provider_sim::{Fault, Script, Sim, SimSpec};

use super::{Edge, Redis, found, get, json, send};

const EDGES: usize = 4;
/// US dollars. A twentieth of it is some ten requests.
pub(super) const BUDGET: f64 = 8.0;

pub(super) fn config(redis: u16, sim: SocketAddr, ledger: &std::path::Path) -> String {
    let key = |name: &str, more: &str| format!("  {name}: {{digest: \"blake3:{}\", {more}}}\n", blake3::hash(name.as_bytes()).to_hex());
    let keys = [
        key("rate", "limits: [{requests_per_minute: 60}]"),
        key("budget", &format!("limits: [{{spend_total: {BUDGET}}}]")),
        key("slots", &format!("limits: [{{concurrent_requests: {EDGES}}}]")),
        key("open", "on_store_down: open, limits: [{requests_per_minute: 60}]"),
        key("closed", "on_store_down: closed, limits: [{requests_per_minute: 60}]"),
        key("prepaid", "organisation: acme"),
    ];
    format!(
        "listeners: [{{address: \"127.0.0.1:0\"}}]\noperations: {{address: \"127.0.0.1:0\"}}\nruntime: {{workers: 1}}\n\
         quota: {{redis: {{address: \"127.0.0.1:{redis}\", call_timeout: 500ms}}}}\nledger: {{directory: {}}}\n\
         providers:\n  sim: {{base_url: \"http://{sim}/v1\", dialect: openai-chat, allow_plain_http: true, allow_private_addresses: true, \
         credentials: [env:KILL_TEST_KEY]}}\n\
         models: {{sim/m: {{}}}}\nendpoints:\n  - {{provider: sim, model: sim/m, context_length: 8000, prices: {{prompt: 1000, completion: 1000}}}}\n\
         organisations: {{acme: {{credits: 100}}}}\nkeys:\n{}",
        ledger.display(),
        keys.concat(),
    )
}

/// Status and body.
pub(super) fn ask(edge: &Edge, key: &str) -> (u16, Value) {
    let mut response = String::new();
    send(edge, key, false, 20).read_to_string(&mut response).unwrap();
    (response[9..12].parse().unwrap(), json(&response))
}

/// What all edges together let a key spend until each of them rejects.
fn spend(edges: &[Edge]) -> f64 {
    let mut spent = 0.0;
    for edge in edges {
        let rejected = loop {
            let (status, response) = ask(edge, "budget");
            if status != 200 {
                break (status, response);
            }
            spent += response["usage"]["cost"].as_f64().unwrap();
            assert!(spent < BUDGET, "nothing ends it");
        };
        assert_eq!(rejected.0, 503, "{}", rejected.1);
        assert_eq!(rejected.1["error"]["metadata"]["reason"], "local_part_exhausted", "{}", rejected.1);
    }
    spent
}

#[test]
fn four_edges_whose_redis_is_killed_let_in_what_the_documentation_says() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let _entered = runtime.enter();
    let sim = Sim::start(SimSpec::default()).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let mut server = Redis::start();
    let port = server.port;
    let mut edges: Vec<Edge> = std::thread::scope(|scope| {
        let starting: Vec<_> = (0..EDGES)
            .map(|number| {
                let path = directory.path().join(format!("{number}.yaml"));
                std::fs::write(&path, config(port, sim.addr(), &directory.path().join(number.to_string()))).unwrap();
                scope.spawn(move || Edge::start(&path))
            })
            .collect();
        starting.into_iter().map(|edge| edge.join().unwrap()).collect()
    });
    let counters = |edge: &Edge| json(&get(edge.operations, "/status", ""))["counters"].clone();
    found(|| edges.iter().all(|edge| counters(edge)["edges"] == EDGES).then_some(()));
    found(|| edges.iter().all(|edge| ask(edge, "prepaid").0 == 200).then_some(()));
    assert_eq!(edges[0].status().0, Some(0), "{}", edges[0].status().1);

    server.kill();
    // A sixth of a minute's worth at once in all, of which each edge has two whole requests; then one per second.
    let began = Instant::now();
    let served = edges.iter().map(|edge| (0..10).filter(|_| ask(edge, "rate").0 == 200).count()).sum::<usize>();
    let most = 2 * EDGES + began.elapsed().as_secs() as usize + EDGES;
    assert!((2 * EDGES..=most).contains(&served), "{served} were let in, {most} at most");
    for edge in &edges {
        // One slot for each edge.
        sim.push_script(Script { fault: Some(Fault::Stall { after: 3 }), ..Script::default() });
        let mut open = send(edge, "slots", true, 20);
        open.read_exact(&mut [0; 12]).unwrap();
        assert_eq!(ask(edge, "slots").0, 429);
        drop(open);
        assert!((0..12).all(|_| ask(edge, "open").0 == 200), "more than a rate of 60 lets in at once");
        assert_eq!((ask(edge, "closed").0, ask(edge, "prepaid").0), (503, 503));
    }
    let spent = spend(&edges);
    assert!(spent > BUDGET / 40.0 && spent <= BUDGET / 20.0 + 1e-9, "${spent} of a budget of ${BUDGET}");
    let (code, text) = edges[0].status();
    assert_eq!(code, Some(1));
    assert!(text.contains("a part of each limit for each of 4 edges"), "{text}");

    // An edge that starts now knows of the others from its file, and has its part of what is spent beyond the budget.
    let start = |ledger: &str| {
        let path = directory.path().join(format!("{ledger}.yaml"));
        let config = config(port, sim.addr(), &directory.path().join(ledger)).replace("quota: {", &format!("quota: {{edges: {EDGES}, "));
        std::fs::write(&path, config).unwrap();
        let edge = Edge::start(&path);
        assert_eq!(counters(&edge)["edges"], EDGES);
        let part = spend(std::slice::from_ref(&edge));
        assert!(part > 0.0 && part <= BUDGET / 20.0 / EDGES as f64 + 1e-9, "${part}");
        edge
    };
    drop(start("late"));
    // So has one that has used its part up and is restarted.
    edges[0].process.kill();
    edges[0] = start("0");

    // It comes back empty: credits are shut until the ledger has told it what was spent, and the next outage begins anew.
    server.restart();
    found(|| edges.iter().all(|edge| edge.process.log().contains("knows what this edge let in alone")).then_some(()));
    assert!(edges.iter().all(|edge| ask(edge, "prepaid").0 == 200));
    server.kill();
    let again = spend(&edges);
    assert!(again > BUDGET / 40.0 && again <= BUDGET / 20.0 + 1e-9, "${again} the second time");
}

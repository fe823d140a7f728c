//! Tests that quota counters recover as `docs/internals/limit-accuracy.md` describes, after an edge is killed or its Redis is wiped.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;

use tidegate_ledger::Rate;
use tidegate_provider_sim::{Sim, SimHandle, SimSpec};
use tokio::runtime::Runtime;

use super::redis_down::{self, ask};
use super::{Edge, KEY, Redis, agrees, config, found, get, json, money, stalled};

/// Requests that were paid from what an edge had reserved in advance.
const SLICED: &str = r#"tidegate_quota_decisions_total{decision="allowed",kind="all",mode="slice",region="local",tidegate_region="local"}"#;

/// A provider, and what it runs on.
fn provider() -> (Runtime, SimHandle) {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let sim = {
        let _entered = runtime.enter();
        Sim::start(SimSpec::default()).unwrap()
    };
    (runtime, sim)
}

fn edge(directory: &Path, name: &str, text: &str) -> Edge {
    let path = directory.join(format!("{name}.yaml"));
    std::fs::write(&path, text).unwrap();
    Edge::start(&path)
}

/// What an edge says is used of a key's limits of a dimension, as numbers or US dollars.
fn used(edge: &Edge, key: &str, dimension: &str) -> Vec<f64> {
    let about = json(&get(edge.listener, "/v1/key", key));
    let limits = about["data"]["tidegate"]["limits"].as_array().unwrap_or_else(|| panic!("{about}")).clone();
    let of_dimension = limits.iter().filter(|limit| limit["dimension"] == dimension);
    of_dimension.map(|limit| limit["used"].as_f64().unwrap_or_else(|| money(&limit["used"]).picodollars() as f64 / 1e12)).collect()
}

#[test]
fn what_a_killed_edge_held_counts_everywhere_until_its_next_start() {
    let (_runtime, sim) = provider();
    let directory = tempfile::tempdir().unwrap();
    let server = Redis::start();
    let port = server.port;
    let text = |name: &str| config(&directory.path().join(name), &sim, Some(port), "");
    let mut killed = edge(directory.path(), "killed", &text("killed"));
    let other = edge(directory.path(), "other", &text("other"));
    let _open = stalled(&killed, &sim, 30);
    killed.process.kill();
    // That of the key, and that of the key at this provider.
    assert_eq!(used(&other, KEY, "concurrent"), [1.0, 1.0]);
    let held = used(&other, KEY, "spend_total");
    assert!(held.len() == 2 && held.iter().all(|held| *held > 0.0), "{held:?}");
    assert_eq!(ask(&other, KEY).0, 429, "its slot is taken");

    let _killed = edge(directory.path(), "killed", &text("killed"));
    other.until_free();
    agrees(&other, &sim, 1, Rate::per_million_usd("1").unwrap());
    assert!(used(&other, KEY, "spend_total").iter().zip(held).all(|(spent, held)| *spent < held), "less was spent than was held");
}

#[test]
fn a_slice_of_a_killed_edge_counts_as_spent_and_is_a_twentieth_of_the_limit_at_most() {
    let (_runtime, sim) = provider();
    let directory = tempfile::tempdir().unwrap();
    let server = Redis::start();
    let port = server.port;
    let text = |name: &str| redis_down::config(port, sim.addr(), &directory.path().join(name));
    let mut killed = edge(directory.path(), "killed", &text("killed"));
    let other = edge(directory.path(), "other", &text("other"));
    let mut charged = 0.0;
    found(|| {
        let (status, response) = ask(&killed, "budget");
        assert_eq!(status, 200, "{response}");
        charged += response["usage"]["cost"].as_f64().unwrap();
        // Reserved for the next requests, and not yet spent.
        (used(&other, "budget", "spend_total")[0] > charged + 1e-9 && killed.metric(SLICED) > 0.0).then_some(())
    });
    killed.process.kill();
    let counted = used(&other, "budget", "spend_total")[0];
    assert!(counted > charged && counted <= charged + redis_down::BUDGET / 20.0, "${counted} counted, ${charged} charged");
}

#[test]
fn a_standalone_edge_keeps_what_was_spent_unless_it_is_told_otherwise_or_cannot() {
    let (_runtime, sim) = provider();
    let directory = tempfile::tempdir().unwrap();
    let with_ledger = config(directory.path(), &sim, None, "");
    let text: String = with_ledger.lines().filter(|line| !line.starts_with("ledger:")).map(|line| format!("{line}\n")).collect();
    std::fs::write(directory.path().join("unusable.data"), "a file is in its place").unwrap();

    for (name, ledger, is_kept, code) in
        [("usual", "", true, 0), ("told", "ledger: {in_memory: true}", false, 0), ("unusable", "", false, 1)]
    {
        let text = format!("{text}{ledger}\n");
        let mut before = edge(directory.path(), name, &text);
        assert_eq!(ask(&before, KEY).0, 200, "{name}");
        before.total(1);
        let spent = used(&before, KEY, "spend_total");
        before.process.kill();

        let after = edge(directory.path(), name, &text);
        assert_eq!(ask(&after, KEY).0, 200, "{name}");
        after.total(1 + u64::from(is_kept));
        assert_eq!(used(&after, KEY, "spend_total") != spent, is_kept, "{name}");
        let (status, said) = after.status();
        assert_eq!((status, said.contains("Set `ledger.directory`")), (Some(code), code == 1), "{name}: {said}");
    }
}

#[test]
fn a_wiped_redis_learns_what_was_spent_and_credits_wait_until_then() {
    let (_runtime, sim) = provider();
    let directory = tempfile::tempdir().unwrap();
    let server = Redis::start();
    let port = server.port;
    let edges =
        ["one", "two"].map(|name| edge(directory.path(), name, &redis_down::config(port, sim.addr(), &directory.path().join(name))));
    let [one, two] = &edges;
    found(|| edges.iter().all(|edge| ask(edge, "prepaid").0 == 200).then_some(()));
    let spent: f64 = edges.iter().map(|edge| ask(edge, "budget").1["usage"]["cost"].as_f64().unwrap()).sum();
    let settled = |edge: &Edge| (used(edge, "budget", "spend_total")[0] - spent).abs() < 1e-9;
    found(|| settled(one).then_some(()));
    while ask(one, "rate").0 == 200 {}

    // On a server that runs on, nothing tells that it is another one.
    let credits_spent = json(&get(one.listener, "/v1/credits", "prepaid"))["data"]["total_usage"].as_f64().unwrap();
    assert!(credits_spent > 0.0);
    let mut connection = TcpStream::connect(("127.0.0.1", port)).unwrap();
    write!(connection, "FLUSHALL\r\n").unwrap();
    connection.read_exact(&mut [0; 3]).unwrap();
    let (status, response) = ask(two, "prepaid");
    assert_eq!(status, 200, "{response}");
    let least = credits_spent + response["usage"]["cost"].as_f64().unwrap();
    let counted = used(two, "prepaid", "spend_total")[0];
    assert!(counted >= least - 1e-9, "the request was served before the spend was restored: ${counted} of ${least}");
    let anew = (0..10).filter(|_| ask(two, "rate").0 == 200).count();
    assert!(anew >= 8, "{anew}: a burst of ten can be had again");
    found(|| settled(two).then_some(()));
}

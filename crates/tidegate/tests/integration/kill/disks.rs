//! Tests an edge whose disk is full, has free space again, or is mounted read-only.
//!
//! The disks are mounted in a namespace of their own, in which the test starts itself again. Where that is not allowed it says so and passes.

use std::io::Read;
use std::process::Command;

use serde_json::Value;
use tidegate_provider_sim::{Sim, SimSpec};
use tidegate_testkit::SmallDisk;

use super::{Edge, KEY, config, found, get, send};

const INSIDE: &str = "TIDEGATE_TEST_HAS_ITS_OWN_MOUNTS";

/// Runs the test of this name where its mounts are nobody else's; true inside of it.
fn has_its_own_mounts(test: &str) -> bool {
    if std::env::var_os(INSIDE).is_some() {
        return true;
    }
    let output = Command::new("unshare")
        .args(["--map-root-user", "--mount"])
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", test, "--nocapture"])
        .env(INSIDE, "1")
        .output()
        .expect("this test needs `unshare`");
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && said.contains("1 passed"), "{said}{}", String::from_utf8_lossy(&output.stderr));
    false
}

fn response_to(edge: &Edge, key: &str) -> String {
    let mut response = String::new();
    send(edge, key, false, 3_000).read_to_string(&mut response).unwrap();
    response
}

fn served(edge: &Edge, key: &str) -> bool {
    response_to(edge, key).starts_with("HTTP/1.1 200")
}

const WITHOUT_BUDGET: &str = "a-key-without-a-budget";

#[test]
fn an_edge_serves_on_without_room_and_keeps_its_ledger_when_there_is_some() {
    if !has_its_own_mounts("kill::disks::an_edge_serves_on_without_room_and_keeps_its_ledger_when_there_is_some") {
        return;
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    let _entered = runtime.enter();
    let sim = Sim::start(SimSpec::default()).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let mounted = directory.path().join("disk");
    let disk = SmallDisk::mount(mounted.to_str().unwrap(), 32).unwrap();
    // The journal's reserve is half of what is free.
    disk.fill("most", 1 << 20);
    let path = directory.path().join("tidegate.yaml");
    let log = mounted.join("access.log");
    let text = config(&mounted, &sim, None, "").replace("ledger: {", "ledger: {required: true, ");
    let text = text.replace("keys:\n", &format!("keys:\n  free: {{digest: \"blake3:{}\"}}\n", blake3::hash(WITHOUT_BUDGET.as_bytes())));
    std::fs::write(&path, format!("{text}access_log: \"file:{}\"\n", log.display())).unwrap();
    let ready = |edge: &Edge| get(edge.operations, "/readyz", "").starts_with("HTTP/1.1 200");

    let mut edge = Edge::start(&path);
    found(|| ready(&edge).then_some(()));
    assert!(served(&edge, KEY));
    found(|| std::fs::read_to_string(&log).unwrap().ends_with('\n').then_some(()));
    disk.fill("else", 0);
    let mut requests = 1;
    while ready(&edge) {
        assert!(served(&edge, WITHOUT_BUDGET), "request {requests}");
        requests += 1;
    }
    assert!(requests > 200, "the journal's reserve has taken only {requests}");
    let rejected = response_to(&edge, KEY);
    assert!(rejected.starts_with("HTTP/1.1 503") && rejected.contains("ledger_unavailable"), "{rejected}");
    found(|| edge.process.log().contains("lines of the access log are lost").then_some(()));
    let (code, status) = edge.status();
    assert!(code == Some(1) && status.contains("`ledger.required`") && status.contains(mounted.to_str().unwrap()), "{status}");

    // A crash does not make it worse: it starts on the full disk, and its load balancer hears why it should wait.
    edge.process.kill();
    let edge = Edge::start(&path);
    assert!(edge.process.log().contains("make room on its disk"), "{}", edge.process.log());
    assert!(!ready(&edge), "{}", edge.process.log());
    assert!(served(&edge, WITHOUT_BUDGET));
    disk.remove("most");
    found(|| ready(&edge).then_some(()));
    assert!(served(&edge, KEY));
    found(|| std::fs::read_to_string(&log).unwrap().ends_with('\n').then_some(()));
    let lines = std::fs::read_to_string(&log).unwrap();
    let torn = lines.lines().filter(|line| serde_json::from_str::<Value>(line).is_err()).count();
    assert!(torn <= 1 && serde_json::from_str::<Value>(lines.lines().last().unwrap()).is_ok(), "{torn} torn lines:\n{lines}");
    drop(edge);

    // Nothing that the next start reads is damaged.
    let edge = Edge::start(&path);
    assert!(!edge.process.log().contains("damaged"), "{}", edge.process.log());
    drop(edge);

    let remounted = Command::new("mount").args(["-o", "remount,ro"]).arg(&mounted).status().unwrap();
    assert!(remounted.success());
    let rejected =
        Command::new(env!("CARGO_BIN_EXE_tidegate")).args(["edge", "--config"]).arg(&path).env("KILL_TEST_KEY", "k").output().unwrap();
    let said = String::from_utf8_lossy(&rejected.stderr);
    assert!(
        !rejected.status.success() && said.contains(mounted.to_str().unwrap()) && said.contains("mount its disk for writing"),
        "{said}"
    );
}

//! The list of requests on one server.

use serde_json::{Value, json};
use tidegate_testkit::wait::blocking::until;

use super::rig::{MODEL, Machine, curl};

fn listed(machine: &Machine, filters: &str) -> Vec<Value> {
    let list: Value = serde_json::from_str(&machine.run(&format!("requests --json --limit 1000 {filters}"))).unwrap();
    list["requests"].as_array().unwrap().clone()
}

#[test]
fn requests_survive_a_kill_and_a_flood_of_rejections_and_an_erasure_reaches_them() {
    let machine = Machine::new();
    machine.write("server.yaml", "ledger: { requests_bytes: 1MiB }\n");
    let server = machine.serve("--config server.yaml");
    machine.add_provider();
    let key = machine.create_key("");
    let of_carl = |model: &str| json!({ "model": model, "user": "Carl@example.org", "messages": [{ "role": "user", "content": "Hello" }] });
    let served = server.call(&key, "/chat/completions", &of_carl(MODEL)).expect(200).json()["id"].as_str().unwrap().to_owned();
    server.call(&key, "/chat/completions", &of_carl("absent")).expect(400);
    until("the rejection in the journal", || {
        let journal = std::fs::read(machine.data("ledger/journal-0000000001.tgj")).unwrap();
        String::from_utf8_lossy(&journal).contains("absent")
    });
    drop(server);

    let server = machine.serve("--config server.yaml");
    until("the requests from before the kill", || listed(&machine, "--user carl@example.org").len() == 2);
    let rejected = listed(&machine, "--outcome rejected")[0]["id"].as_str().unwrap().to_owned();
    assert!(machine.run(&format!("explain {rejected}")).contains("absent"));
    assert!(machine.run(&format!("explain {served}")).contains("attempt 1: sent after"));

    curl(&["-d", "{}", "--oauth2-bearer", "guess", &format!("{}/v1/chat/completions?[1-300]", server.url("api"))]);
    let all = listed(&machine, "--client-address 127.0.0.1 --ascending");
    assert!((10..300).contains(&all.len()), "only the newest of the flood are kept: {}", all.len());
    assert_eq!([&all[0]["id"], &all[1]["id"]], [&served, &rejected]);

    let recent = server.call(&key, "/chat/completions", &of_carl(MODEL)).expect(200).json()["id"].as_str().unwrap().to_owned();
    let explains_the_user = || machine.run(&format!("explain {recent} --json")).contains("Carl");
    assert!(explains_the_user());
    let token = std::fs::read_to_string(machine.data("secrets/admin-token")).unwrap();
    let erase = format!("{}/admin/v1/usage/users?user=CARL@example.org", server.url("admin"));
    curl(&["-X", "DELETE", &erase, "--oauth2-bearer", token.trim(), "-H", "x-reason: asked for"]).expect(200);
    assert!(listed(&machine, "--user carl@example.org").is_empty());
    assert!(!explains_the_user());
    let erased = &listed(&machine, "--outcome completed --ascending")[0];
    assert_eq!([&erased["id"], &erased["user"], &erased["client_address"]], [&json!(served), &Value::Null, &Value::Null]);
    server.stop();
}

//! The steps of docs/operate/move-to-kubernetes.md, with processes in place of pods. `helm/tests/cluster/test_move.py` runs them on Kubernetes.

use std::fs;

use serde_json::{Value, json};
use tidegate_testkit::wait::blocking::until;

use super::mesh::{EDGES, Mesh, SERVER, current};

#[test]
fn a_server_moves_into_a_mesh_with_its_keys_usage_and_credentials() {
    // The mesh is in the region `eu`, and the server in the default one.
    let mesh = Mesh::prepare(3);
    let resources = fs::read_to_string(mesh.path("mesh.yaml")).unwrap().replace("acme: {}", "acme: {}, prepaid: {credits: 0.001}");
    mesh.write("server.yaml", &resources);
    mesh.write("small.json", r#"{"limits": [{"spend_total": 0.001}]}"#);
    mesh.start_server("server.yaml");
    let key = |name: &str, more: &[&str]| mesh.at_server(&[&["keys", "create", "--name", name], more].concat()).trim().to_owned();
    let open = key("open", &["--organisation", "acme", "--policy", "policy.json"]);
    let exhausted = [key("budget", &["--organisation", "none", "--policy", "small.json"]), key("credits", &["--organisation", "prepaid"])];
    let revoked = key("revoked", &["--organisation", "none"]);
    mesh.at_server(&["keys", "revoke", &revoked[8..18]]);

    assert_eq!(mesh.chat(SERVER, &open), 200);
    // One model, so one row.
    let report = ["usage", "--period", "all", "--json"];
    let totals = |row: &Value| ["requests", "prompt_tokens", "completion_tokens", "charged_usd"].map(|field| row[field].clone());
    let usage = || totals(&serde_json::from_str::<Value>(&mesh.at_server(&report)).unwrap()[0]);
    let mut served = 1;
    for key in &exhausted {
        let mut is_settled = false;
        // A first 402 may be for the reservation of the request before.
        until("the money to run out", || {
            let status = mesh.chat(SERVER, key);
            served += u64::from(status == 200);
            let was_settled = std::mem::replace(&mut is_settled, status == 402 && usage()[0] == served);
            was_settled && is_settled
        });
    }
    let usage = usage();
    let keys = [&open, &exhausted[0], &exhausted[1]];
    let budgets = keys.map(|key| spent(&mesh, SERVER, key));
    assert!(budgets.iter().all(|used| used.len() == 1 && used[0].as_f64() > Some(0.0)), "{budgets:?}");
    mesh.at_server(&["control", "backup", "--output", "server.backup"]);
    fs::copy(mesh.path("data/serve/secrets/sealing-key"), mesh.path("data/kek")).unwrap();
    mesh.write("data/kek.pub", &mesh.at_server(&["kek", "public", "data/kek"]));
    assert_eq!(mesh.stop(SERVER, "TERM"), Some(0));

    // As with the chart, everything runs before the restore.
    mesh.start_redis();
    (1..=3).for_each(|node| mesh.start(&format!("control-{node}"), current()));
    EDGES.into_iter().for_each(|edge| mesh.spawn(edge, current()));
    mesh.command(1, &["control", "restore", "server.backup", "--cluster-id", "tidegate"]);
    for node in [2, 3] {
        mesh.command(node, &["control", "join"]);
    }
    mesh.wait_for_members(3);
    for node in 1..=3 {
        until(format_args!("the usage at control-{node}"), || totals(&mesh.admin(node, "/usage?period=all&region=eu")["total"]) == usage);
    }
    for edge in EDGES {
        until(format_args!("the budgets at {edge}"), || keys.map(|key| spent(&mesh, edge, key)) == budgets);
        let statuses = [&exhausted[0], &exhausted[1], &revoked].map(|key| mesh.chat(edge, key));
        assert_eq!(statuses, [402, 402, 401], "{edge}, after {budgets:?}");
    }
    // The provider accepts only the credential that the server had in its environment.
    EDGES.into_iter().for_each(|edge| assert_eq!(mesh.chat(edge, &open), 200, "{edge}"));
    until("the new usage", || mesh.admin(3, "/usage?period=all")["total"]["requests"] == served + 2);
    let regions = mesh.admin(3, "/usage?period=all")["regions"].take();
    let regions: Vec<_> = regions.as_array().unwrap().iter().map(|one| (&one["region"], &one["behind"])).collect();
    assert_eq!(regions, [(&json!("eu"), &json!(false))]);

    // Only under the server's manager can its file change what it has set.
    mesh.write("server.yaml", &resources.replace("credits: 0.001", "credits: 100"));
    let apply = ["apply", "-f", "server.yaml", "--yes", "--immediate", "--prune"];
    assert!(mesh.rejected(2, &apply).contains("`serve`"));
    mesh.command(2, &[&apply[..], &["--manager", "serve"]].concat());
    until("the new credits", || mesh.chat("edge-1", &exhausted[1]) == 200);
}

/// What the counters of an API key's budgets and credits hold, in US dollars.
fn spent(mesh: &Mesh, edge: &str, key: &str) -> Vec<Value> {
    let about = mesh.get(edge, 0, "/v1/key", key).1;
    let limits = about["data"]["tidegate"]["limits"].as_array().into_iter().flatten();
    limits.filter(|limit| limit["dimension"] == "spend_total").map(|limit| limit["used"].clone()).collect()
}

//! The list of requests over regions, while edges and control nodes fail.

use std::process::Command;

use serde_json::{Value, json};
use tidegate_testkit::processes::{MODEL, listener};
use tidegate_testkit::wait::blocking::until;

use crate::mesh::{Mesh, mesh, write_again};

/// Null while the node does not respond.
fn list(mesh: &Mesh, filters: &[&str]) -> Value {
    let output = mesh.run("eu", &mesh.admin(1), &[&["requests", "--json"], filters].concat());
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

fn regions(list: &Value) -> Vec<&str> {
    list["requests"].as_array().into_iter().flatten().filter_map(|request| request["region"].as_str()).collect()
}

fn curl(mesh: &Mesh, region: &str, arguments: &[&str]) -> bool {
    let mut command = Command::new("curl");
    command.args(["--silent", "--fail", "--noproxy", "*", "--max-time", "30"]).args(arguments);
    mesh.wan().inside(region, || command.output()).unwrap().unwrap().status.success()
}

#[test]
fn the_list_survives_a_lost_edge_and_an_erasure_reaches_a_node_that_was_down() {
    let mesh = mesh(&["edge-eu-1", "edge-us-1"]);
    let body = json!({ "model": MODEL, "user": "carl", "messages": [{ "role": "user", "content": "hello" }] }).to_string();
    for (region, edge) in [("eu", "edge-eu-1"), ("us", "edge-us-1")] {
        let url = format!("http://{}/v1/chat/completions", listener(edge));
        assert!(curl(&mesh, region, &["--oauth2-bearer", &mesh.key, "--json", &body, &url]));
    }
    until("both requests", || regions(&list(&mesh, &["--user", "carl"])) == ["us", "eu"]);
    let own = mesh.operations("edge-us-1", "/admin/v1/requests?user=carl").json().unwrap();
    assert_eq!(regions(&own), ["us"], "an edge lists only its own requests");

    mesh.kill("edge-us-1");
    assert_eq!(regions(&list(&mesh, &["--user", "carl"])), ["us", "eu"]);
    let id = own["requests"][0]["id"].as_str().unwrap();
    assert!(mesh.command("eu", &mesh.admin(1), &["explain", id]).contains("attempt 1: sent after"));

    mesh.kill("control-2");
    let partial = list(&mesh, &["--user", "carl"]);
    assert_eq!(regions(&partial), ["eu"]);
    assert!(partial["missing"].as_array().unwrap().contains(&json!("the control node control-2")), "{partial}");
    write_again(&mesh, "eu", &[1, 3], "with-a-leader");
    let [ca, certificate, key] = ["ca.crt", "tls.crt", "tls.key"].map(|name| mesh.file(&format!("certs/admin/{name}")));
    let url = format!("{}/admin/v1/usage/users?user=carl", mesh.admin(1));
    // A node's certificate names no address.
    let erase = ["--insecure", "--cacert", &ca, "--cert", &certificate, "--key", &key, "-X", "DELETE", "-H", "x-reason: asked for", &url];
    until("the erasure", || curl(&mesh, "eu", &erase));

    mesh.start("control-2");
    until("the request of the returned node, without its user", || {
        let list = list(&mesh, &["--region", "us"]);
        list["requests"][0]["id"] == id && list["requests"][0]["user"].is_null()
    });
    assert!(regions(&list(&mesh, &["--user", "carl"])).is_empty());
}

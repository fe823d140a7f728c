//! `/metrics/teams` on one server and on a standalone edge. `helm/tests/cluster/test_gitops.py` scrapes a control node.

use serde_json::json;
use tidegate_testkit::wait::blocking::until;

use super::rig::{CREDENTIAL, MODEL, Machine, curl};
use crate::edge::Edge;

const TEAMS: &str = "
organisations: { acme: {} }
workspaces: { search: { organisation: acme, limits: [{ spend_per_month: 10 }] } }
";

/// The value of the workspace's last series of a metric.
fn value(text: &str, name: &str) -> f64 {
    let mut lines =
        text.lines().filter(|line| line.starts_with(&format!("tidegate_team_{name}{{")) && line.contains("workspace=\"search\""));
    lines.next_back().unwrap_or_else(|| panic!("no {name} in {text}")).rsplit(' ').next().unwrap().parse().unwrap()
}

/// After one request of the workspace.
fn assert_metrics(operations: &str, token: &str) {
    let url = format!("{operations}/metrics/teams");
    curl(&[&url]).expect(401);
    assert!(!curl(&[&format!("{operations}/metrics")]).expect(200).text.contains("search"), "the public metrics name no team");
    until("the spend and the budget agree", || {
        let text = curl(&[&url, "--oauth2-bearer", token]).expect(200).text;
        assert!((value(&text, "budget_usd") - 10.0).abs() < f64::EPSILON, "{text}");
        let spend = value(&text, "spend_usd");
        // A budget counts whole micro-dollars.
        spend > 0.0 && (value(&text, "budget_used_usd") - spend).abs() < 2e-6
    });
}

#[test]
fn a_server_shows_the_spend_and_the_budget_of_a_team_only_with_a_token() {
    let machine = Machine::new();
    machine.write("server.yaml", TEAMS);
    let server = machine.serve("--config server.yaml");
    machine.add_provider();
    server.chat(&machine.create_key("--workspace search"), "Hello").expect(200);
    assert_metrics(server.url("operations"), std::fs::read_to_string(machine.data("secrets/admin-token")).unwrap().trim());
    server.stop();
}

#[test]
fn a_standalone_edge_does_the_same() {
    let machine = Machine::new();
    let key = machine.run("key new --name app");
    let digest = |text: &str| format!("blake3:{}", blake3::hash(text.as_bytes()));
    let file = format!(
        "{TEAMS}
listeners: [{{ address: '127.0.0.1:0' }}]
operations: {{ address: '127.0.0.1:0' }}
admin: {{ tokens: [{{ name: prometheus, digest: '{}', roles: [viewer] }}] }}
keys: {{ app: {{ digest: '{}', workspace: search }} }}
catalog: shipped
providers: {{ openai: {{ base_url: '{}', credentials: ['file:{}'] }} }}",
        digest("token"),
        digest(&key),
        machine.base_url(),
        machine.path("credential").display(),
    );
    machine.write("credential", CREDENTIAL);
    machine.write("edge.yaml", &file);
    let edge = Edge::start(&machine.path("edge.yaml"));
    let body = json!({ "model": MODEL, "messages": [{ "role": "user", "content": "Hello" }] }).to_string();
    curl(&[&format!("http://{}/v1/chat/completions", edge.listener), "--oauth2-bearer", &key, "--json", &body]).expect(200);
    assert_metrics(&format!("http://{}", edge.operations), "token");
}

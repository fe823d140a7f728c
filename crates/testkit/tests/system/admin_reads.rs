//! The read side of the admin API on the operations port of a standalone edge.

use serde_json::{Value, json};
use tidegate_control::admin::{Role, Token};
use tidegate_edge::config::LedgerConfig;
use tidegate_ledger::Money;
use tidegate_quota::{Dimension, Limit, Scope, Window};
use tidegate_testkit::{Mesh, Topology, chat, stream};

const ROUTES: [&str; 6] = ["health", "models", "usage", "requests", "failures", "requests/gen-1/explain"];

async fn read(mesh: &Mesh, path: &str) -> Value {
    let response = mesh.operations().get(&format!("/admin/v1/{path}")).await;
    assert_eq!(response.status, 200, "{path}: {}", response.text());
    response.json()
}

/// Sends one request to each model, and returns the ids, newest first.
async fn serve(mesh: &Mesh, models: &[&str]) -> Vec<Value> {
    let mut ids = Vec::new();
    for model in models {
        let id = mesh.post("/v1/chat/completions", &chat(model, "hello")).await.json()["id"].clone();
        mesh.generation(id.as_str().expect("an id")).await;
        ids.insert(0, id);
    }
    mesh.until_metric("tidegate_ledger_records_total", &[], |records| records == models.len() as f64).await;
    ids
}

#[tokio::test]
async fn an_edge_shows_its_health_models_usage_and_decisions() {
    let mesh = Topology::new().provider("a", |provider| provider.price = "1.50".to_owned()).start().await;
    let ids = serve(&mesh, &["m"]).await;
    let id = ids[0].as_str().expect("an id");

    let model = &read(&mesh, "models").await["models"][0];
    let endpoint = &model["endpoints"][0];
    assert_eq!([&model["slug"], &endpoint["provider"], &endpoint["prompt_usd_per_million"]], ["m", "a", "1.5"]);
    let row = &read(&mesh, "health").await["rows"][0];
    assert_eq!(row["endpoint"], endpoint["name"]);
    assert_eq!([&row["provider"], &row["region"], &row["verdict"]], ["a", "test", "healthy"]);

    let usage = read(&mesh, "usage?by=key&period=all").await;
    assert_eq!((&usage["rows"][0]["key"], &usage["total"]["requests"]), (&json!("test"), &json!(1)));
    assert_eq!(usage, mesh.operations().get("/usage?by=key&period=all").await.json());
    let request = &read(&mesh, "requests").await["requests"][0];
    assert_eq!([&request["id"], &request["ending"]], [id, "completed"]);
    assert_eq!(request["charged_usd"], usage["total"]["charged_usd"]);
    let mut explained = read(&mesh, &format!("requests/{id}/explain")).await;
    assert_eq!(explained["generation"]["id"], id);
    // The route that needs no token leaves the address out.
    assert_eq!(explained["request"]["client_address"].take(), "127.0.0.1");
    explained["generation"]["tidegate"].as_object_mut().expect("our fields").remove("client_address");
    assert_eq!(explained, mesh.operations().get(&format!("/explain/{id}")).await.json());

    // Each family of routes has its own error body.
    let message = "`week` is not a period: `hour`, `day` or `all`";
    assert_eq!(mesh.operations().get("/usage?period=week").await.json(), json!({ "error": message }));
    let rejected = mesh.operations().get("/admin/v1/usage?period=week").await.json();
    assert_eq!(rejected, json!({ "error": { "code": "bad_request", "message": message } }));
}

#[tokio::test]
async fn requests_are_listed_newest_first_in_pages() {
    let mesh = Topology::new().model("other").provider("a", |_| {}).start().await;
    let ids = serve(&mesh, &["m", "other", "m"]).await;
    let listed =
        |page: &Value| page["requests"].as_array().expect("a list").iter().map(|request| request["id"].clone()).collect::<Vec<_>>();
    let first = read(&mesh, "requests?limit=2").await;
    assert_eq!(listed(&first), ids[..2]);
    let last = read(&mesh, &format!("requests?cursor={}", first["next_cursor"].as_str().unwrap())).await;
    assert_eq!((&listed(&last)[..], &last["next_cursor"]), (&ids[2..], &Value::Null));
    assert_eq!(listed(&read(&mesh, "requests?model=other").await), ids[1..2]);
    assert!(listed(&read(&mesh, "requests?key=nobody").await).is_empty());
}

#[tokio::test]
async fn rejected_requests_are_listed_with_their_reason() {
    let mesh = Topology::new().provider("a", |_| {}).start().await;
    serve(&mesh, &["m"]).await;
    let unknown_model = mesh.post("/v1/chat/completions", &chat("absent", "hello")).await;
    let unknown_key = mesh.client().with_key("guess").post("/v1/chat/completions", &chat("m", "hello")).await;
    let list = read(&mesh, "requests?outcome=rejected").await;
    let fields = |request: &Value| json!([request["status"], request["key"], request["model"]]);
    let listed: Vec<Value> = list["requests"].as_array().expect("a list").iter().map(fields).collect();
    assert_eq!(listed, [json!([unknown_key.status, "", ""]), json!([unknown_model.status, "test", "absent"])]);
    let explained = read(&mesh, &format!("requests/{}/explain", list["requests"][1]["id"].as_str().expect("an id"))).await;
    assert_eq!(explained["text"].as_str().map(str::trim_end), unknown_model.json()["error"]["message"].as_str());
    assert_eq!(read(&mesh, "requests").await["requests"].as_array().map(Vec::len), Some(3));
}

#[tokio::test]
async fn the_stored_message_of_a_used_up_budget_does_not_name_its_owner() {
    let limits = vec![Limit::new(Scope::Key, Dimension::Spend(Window::Total), 1)];
    let mesh = Topology::new().provider("a", |_| {}).with(|topology| topology.key.limits = limits).start().await;
    let rejected = mesh.post("/v1/chat/completions", &chat("m", "hello")).await;
    assert!(rejected.status == 402 && rejected.text().contains("It belongs to"), "{}", rejected.text());
    let explained = read(&mesh, &format!("requests/{}/explain", rejected.header("x-generation-id"))).await;
    let text = explained["text"].as_str().expect("a text");
    assert!(text.contains("budget") && !text.contains("It belongs to"), "{text}");
}

#[tokio::test]
async fn a_standalone_edge_has_its_requests_and_their_causes_after_a_restart() {
    let directory = tempfile::tempdir().expect("a directory");
    let start = || {
        let ledger = LedgerConfig { directory: Some(directory.path().to_owned()), ..LedgerConfig::default() };
        Topology::new().provider("a", |_| {}).with(|topology| topology.ledger = ledger).start()
    };
    let mesh = start().await;
    serve(&mesh, &["m"]).await;
    mesh.post("/v1/chat/completions", &chat("absent", "hello")).await;
    (0..3).for_each(|_| mesh.sim("a").push_script("status=500".parse().expect("a script")));
    mesh.post("/v1/chat/completions", &chat("m", "hello")).await;
    mesh.edge.shutdown().await;

    let mesh = start().await;
    let list = read(&mesh, "requests").await;
    let fields = |request: &Value| json!([request["ending"], request["cause"]]);
    let listed: Vec<Value> = list["requests"].as_array().expect("a list").iter().map(fields).collect();
    assert_eq!(listed, [json!(["failed", "provider_error"]), json!(["rejected", null]), json!(["completed", null])]);
    let failed = read(&mesh, &format!("requests/{}/explain", list["requests"][0]["id"].as_str().expect("an id"))).await;
    assert_eq!(json!(failed["attempt_times"].as_array().map(Vec::len)), failed["request"]["attempts"]);
    assert_eq!(read(&mesh, "usage").await["total"]["requests"], 2, "a rejection counts in no totals");
}

#[tokio::test]
async fn failures_are_listed_by_cause_and_those_of_clients_are_not() {
    let table = [
        ("status=500", Some("provider_error")),
        ("status=429", Some("throttled")),
        ("status=401", Some("credential")),
        ("cut=3", Some("cut_off")),
        ("status=400", None),
        ("drained", Some("no_endpoint")),
    ];
    for (fault, cause) in table {
        let mesh = Topology::new()
            .provider("a", |provider| provider.endpoint = Box::new(move |one| one.drained = fault == "drained"))
            .start()
            .await;
        // Later requests meet the circuit breaker or the blocked credential, and must get the same cause.
        for _ in 0..3 {
            if fault != "drained" {
                (0..3).for_each(|_| mesh.sim("a").push_script(fault.parse().expect("a script")));
            }
            mesh.post("/v1/chat/completions", &stream("m", "hello")).await;
        }
        mesh.post("/v1/chat/completions", &chat("absent", "hello")).await;
        mesh.client().with_key("guess").post("/v1/chat/completions", &chat("m", "hello")).await;
        let list = read(&mesh, "failures?key=test").await;
        let failures = list["failures"].as_array().expect("a list");
        assert!(
            failures.iter().all(|one| one["cause"].as_str() == cause && one["model"] == "m" && one["is_frequent"] == true),
            "{fault}: {list}"
        );
        let requests: u64 = failures.iter().filter_map(|one| one["requests"].as_u64()).sum();
        assert_eq!(requests, if cause.is_some() { 3 } else { 0 }, "{fault}: {list}");
        assert_eq!(read(&mesh, "failures").await["failures"], list["failures"]);
        assert_eq!(read(&mesh, "failures?key=another").await["failures"], json!([]));
    }
}

#[tokio::test]
async fn a_budget_shows_what_its_counter_has() {
    let limits = vec![Limit::new(Scope::Key, Dimension::Spend(Window::Total), 5_000_000), Limit::new(Scope::Key, Dimension::Concurrent, 9)];
    let mesh = Topology::new().provider("a", |_| {}).with(|topology| topology.key.limits = limits).start().await;
    serve(&mesh, &["m"]).await;
    let charged = Money::parse_usd(read(&mesh, "usage").await["total"]["charged_usd"].as_str().expect("an amount")).expect("an amount");
    let list = read(&mesh, "budgets?key=test").await;
    let [budget] = &list["budgets"].as_array().expect("a list")[..] else { panic!("{list}") };
    assert_eq!([&budget["amount_micro_usd"], &budget["used_micro_usd"]], [5_000_000, charged.micro_dollars_rounded_up()]);
    assert_eq!(mesh.operations().get("/admin/v1/budgets").await.status, 400);
}

#[tokio::test]
async fn with_tokens_reports_need_one_and_probes_do_not() {
    let token = Token { name: "ci".to_owned(), digest: tidegate_edge::auth::digest("secret", None), roles: [Role::Viewer].into() };
    let mesh = Topology::new().provider("a", |_| {}).with(|topology| topology.admin_tokens = vec![token]).start().await;
    for route in ROUTES {
        let path = format!("/admin/v1/{route}");
        assert_eq!(mesh.operations().get(&path).await.status, 401, "{path}");
        assert_eq!(mesh.operations().with_key("guess").get(&path).await.status, 401, "{path}");
        let expected = if route.ends_with("explain") { 404 } else { 200 };
        assert_eq!(mesh.operations().with_key("secret").get(&path).await.status, expected, "{path}");
    }
    for (path, found) in [("/usage", 200), ("/explain/gen-1", 404), ("/quota/shares?key=nobody", 404)] {
        assert_eq!(mesh.operations().get(path).await.status, 401, "{path}");
        assert_eq!(mesh.operations().with_key("secret").get(path).await.status, found, "{path}");
    }
    for path in ["/metrics", "/readyz", "/status"] {
        assert_eq!(mesh.operations().with_key("guess").get(path).await.status, 200, "{path}");
    }
}

#[tokio::test]
async fn a_foreign_host_gets_probes_and_metrics_but_no_admin_route() {
    let mesh = Topology::new().provider("a", |_| {}).start().await;
    let foreign = mesh.operations().with_header("host", "other.test:9090");
    for route in ROUTES {
        assert_eq!(foreign.get(&format!("/admin/v1/{route}")).await.json()["error"]["code"], "cross_site", "{route}");
    }
    assert_eq!(foreign.get("/usage").await.status, 403);
    for path in ["/metrics", "/livez", "/readyz", "/status"] {
        assert_eq!(foreign.get(path).await.status, 200, "{path}");
    }
}

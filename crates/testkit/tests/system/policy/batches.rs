//! Files and batches against policies. `conformance/batches` has the SDKs, a killed edge and the vendors' own batches.

use http::Method;
use serde_json::{Value, json};
use tidegate_provider_sim::{Fault, ResponseMode};
use tidegate_testkit::raw::RawUpstream;
use tidegate_testkit::{TestClient, TestResponse};

use super::{CHAT, Gateway, World, chat, until, with};

impl World {
    async fn with_files(&self, more: Value) -> Gateway {
        self.edge(with(json!({ "files": { "directory": self.folder.path().join("files"), "takeover_after": "1s" } }), more)).await
    }
}

fn line(id: usize, body: Value) -> String {
    json!({ "custom_id": id.to_string(), "method": "POST", "url": CHAT, "body": body }).to_string() + "\n"
}

fn lines(count: usize) -> String {
    (0..count).map(|id| line(id, chat("test/chat", &format!("Question {id}")))).collect()
}

async fn upload(client: TestClient, content: &str) -> TestResponse {
    let field = |name: &str| format!("--b\r\ncontent-disposition: form-data; name=\"{name}\"");
    let form = format!("{}; filename=\"in.jsonl\"\r\n\r\n{content}\r\n{}\r\n\r\nbatch\r\n--b--\r\n", field("file"), field("purpose"));
    client.with_header("content-type", "multipart/form-data; boundary=b").send(Method::POST, "/v1/files", form.into()).await
}

/// The path of a new batch of `ann`.
async fn create(gateway: &Gateway, content: &str) -> String {
    let file = upload(gateway.key("ann"), content).await.json();
    let batch = json!({ "input_file_id": file["id"], "endpoint": CHAT, "completion_window": "24h" });
    let batch = gateway.key("ann").post("/v1/batches", &batch).await.json();
    format!("/v1/batches/{}", batch["id"].as_str().unwrap_or_else(|| panic!("{file} {batch}")))
}

/// The batch, and the lines of its output file and its error file.
async fn ended(client: &TestClient, path: &str) -> (Value, Vec<Value>, Vec<Value>) {
    let is_over = |batch: &Value| matches!(batch["status"].as_str(), Some("completed" | "failed" | "cancelled" | "expired"));
    let batch = until(async || Some(client.get(path).await.json()).filter(is_over)).await;
    let read = async |field: &str| match batch[field].as_str() {
        Some(id) => client.get(&format!("/v1/files/{id}/content")).await.text().lines().map(|line| line.parse().expect("JSON")).collect(),
        None => Vec::new(),
    };
    (batch.clone(), read("output_file_id").await, read("error_file_id").await)
}

fn has_each_id_once(count: usize, results: [&[Value]; 2]) -> bool {
    let mut ids: Vec<usize> = results.concat().iter().filter_map(|line| line["custom_id"].as_str()?.parse().ok()).collect();
    ids.sort_unstable();
    ids.into_iter().eq(0..count)
}

async fn reached_provider(world: &World) {
    until(async || (world.hits("chat") > 0).then_some(())).await;
}

#[tokio::test]
async fn each_line_passes_the_policy_of_its_key_and_is_charged() {
    let world = World::new();
    world.sims["chat"].set_response_mode(ResponseMode::Echo);
    let guardrails =
        json!({ "mail": { "action": "mask", "detect": ["email"] }, "cards": { "action": "block", "detect": ["card_number"] } });
    let ann =
        json!({ "rules": { "guardrails": ["mail", "cards"] }, "allowed_models": ["test/chat"], "limits": [{ "concurrent_requests": 1 }] });
    let gateway = world.with_files(json!({ "guardrails": guardrails, "keys": { "ann": ann } })).await;
    let bodies = [
        chat("test/chat", "Write to ann@corp.example"),
        chat("test/chat", "Pay with 4111 1111 1111 1111"),
        chat("test/claude", "Hi"),
        with(chat("test/chat", "Hi"), json!({ "provider": { "zdr": true } })),
        chat("test/chat", "Hi"),
    ];
    let path = create(&gateway, &bodies.into_iter().enumerate().map(|(id, body)| line(id, body)).collect::<String>()).await;
    let (batch, output, errors) = ended(&gateway.key("ann"), &path).await;
    assert_eq!(batch["request_counts"], json!({ "total": 5, "completed": 2, "failed": 3 }), "{errors:?}");
    assert!(batch["status"] == "completed" && has_each_id_once(5, [&output, &errors]));
    let sent: String = world.sims["chat"].requests().iter().map(|request| String::from_utf8_lossy(&request.body).into_owned()).collect();
    assert!(world.hits("chat") == 2 && world.hits("claude") == 0 && !sent.contains("ann@corp") && !sent.contains("4111"), "{sent}");
    assert!(json!(output).to_string().contains("ann@corp.example"), "{output:?}");
    until(async || (gateway.key("ann").get("/v1/key").await.json()["data"]["usage"] == batch["usage"]["cost"]).then_some(())).await;
    assert_eq!(gateway.admin("/batches").await["batches"][0]["cost_usd"], batch["usage"]["cost"]);
    gateway.stop().await;
}

#[tokio::test]
async fn a_discount_sends_no_batch_to_a_host_that_may_train_beside_one_that_does_not() {
    // Whether the other host trains too, the preferences, and whether the vendor's batch API is used.
    for (other_trains, preferences, is_native) in [
        (false, json!({}), false),
        (true, json!({}), true),
        (false, json!({ "data_collection": "allow" }), true),
        (false, json!({ "order": ["gpt"] }), true),
    ] {
        let world = World::new();
        let vendor = RawUpstream::bind().await;
        let endpoint = |provider: &str, trains: bool| {
            let prices = json!({ "prompt": 1, "completion": 1 });
            json!({ "model": "test/chat", "provider": provider, "prices": prices, "context_length": 4_000, "data_policy": { "trains": trains } })
        };
        let native = json!({ "base_url": format!("http://{}/v1", vendor.addr()), "dialect": "openai-chat", "native_batches": {} });
        let gateway = world
            .with_files(json!({
                "providers": { "gpt": native },
                "endpoints": [endpoint("gpt", true), endpoint("chat", other_trains)],
                "defaults": { "preferences": preferences },
            }))
            .await;
        let path = create(&gateway, &lines(2)).await;
        let ann = gateway.key("ann");
        // The test ends with either branch.
        let was_native = tokio::select! {
            _ = vendor.accept() => true,
            _ = ended(&ann, &path) => false,
        };
        assert_eq!(was_native, is_native, "{other_trains} {preferences}");
        assert_eq!(world.hits("chat"), if is_native { 0 } else { 2 });
        drop(vendor);
        gateway.stop().await;
    }
}

#[tokio::test]
async fn bad_lines_are_reported_by_number_and_nothing_runs() {
    let world = World::new();
    let gateway = world.with_files(json!({})).await;
    let streamed = line(2, with(chat("test/chat", "Hi"), json!({ "stream": true })));
    let content = [lines(1), "\n{broken\n".to_owned(), lines(1), streamed, lines(1).replace(CHAT, "/v1/embeddings")].concat();
    let (batch, ..) = ended(&gateway.key("ann"), &create(&gateway, &content).await).await;
    let problems: Vec<_> =
        batch["errors"]["data"].as_array().expect("a list").iter().map(|one| json!([one["line"], one["code"]])).collect();
    let expected = json!([[3, "invalid_json_line"], [4, "duplicate_custom_id"], [5, "invalid_request"], [6, "mismatched_url"]]);
    assert_eq!((json!(problems), &batch["status"], world.hits("chat")), (expected, &json!("failed"), 0));
    gateway.stop().await;
}

#[tokio::test]
async fn no_other_key_finds_a_file_or_a_batch_and_the_disk_has_no_text() {
    let world = World::new();
    let gateway = world.with_files(json!({})).await;
    let path = create(&gateway, &lines(2)).await;
    let (batch, ..) = ended(&gateway.key("ann"), &path).await;
    for other in [gateway.key("bob"), gateway.key("eve")] {
        let files = ["input_file_id", "output_file_id"].map(|field| format!("/v1/files/{}", batch[field].as_str().expect("an ID")));
        let reads = files
            .iter()
            .flat_map(|file| [(Method::GET, file.clone()), (Method::GET, format!("{file}/content")), (Method::DELETE, file.clone())]);
        let up = (Method::GET, "/v1/files/file-..%2F..%2Fopen".to_owned());
        for (method, path) in reads.chain([(Method::GET, path.clone()), (Method::POST, format!("{path}/cancel")), up]) {
            assert_eq!(other.send(method, &path, "".into()).await.status, 404, "{path}");
        }
        let borrowed = json!({ "input_file_id": batch["input_file_id"], "endpoint": CHAT, "completion_window": "24h" });
        assert_eq!(other.post("/v1/batches", &borrowed).await.status, 404);
        for list in ["/v1/files", "/v1/batches", "/v1/messages/batches"] {
            assert_eq!(other.get(list).await.json()["data"], json!([]));
        }
    }
    let found = std::process::Command::new("grep").args(["-r", "-e", "Question", "-e", "in.jsonl"]).arg(world.folder.path()).status();
    assert_eq!(found.expect("grep").code(), Some(1));
    gateway.stop().await;
}

#[tokio::test]
async fn retention_residency_and_size_limit_what_is_stored() {
    let world = World::new();
    let keys = json!({ "bob": { "preferences": { "zdr": true } }, "eve": { "preferences": { "data_region": "eu" } } });
    let gateway = world
        .with_files(json!({ "region": "us-east-1", "keys": keys, "files": { "file_bytes": "2MiB", "workspace_bytes": "2MiB" } }))
        .await;
    let inline = json!({ "requests": [{ "custom_id": "a", "params": chat("test/chat", "Hi") }] });
    for (key, reason) in [("bob", "zero data retention"), ("eve", "must stay in `eu`")] {
        for response in [upload(gateway.key(key), &lines(1)).await, gateway.key(key).post("/v1/messages/batches", &inline).await] {
            assert!(response.status == 403 && response.text().contains(reason), "{}", response.text());
        }
    }
    let large = "x".repeat(3 << 19);
    let file = upload(gateway.key("ann").over_http2(), &large).await.json();
    let path = format!("/v1/files/{}", file["id"].as_str().expect("an ID"));
    assert!(gateway.key("ann").get(&format!("{path}/content")).await.text() == large);
    assert!(upload(gateway.key("ann"), "x").await.text().contains("storage_full"));
    assert_eq!(gateway.key("ann").send(Method::DELETE, &path, "".into()).await.status, 200);
    assert_eq!(upload(gateway.key("ann"), &large).await.json()["bytes"], large.len());
    gateway.stop().await;
}

#[tokio::test]
async fn a_budget_that_runs_out_ends_the_batch_and_lists_the_rest() {
    let world = World::new();
    let gateway = world.with_files(json!({ "keys": { "ann": { "limits": [{ "spend_per_day": 0.001 }] } } })).await;
    let (batch, output, errors) = ended(&gateway.key("ann"), &create(&gateway, &lines(100)).await).await;
    assert!(batch["status"] == "failed" && batch["errors"]["data"][0]["code"] == "budget_exhausted", "{batch}");
    assert!(has_each_id_once(100, [&output, &errors]) && errors.iter().all(|line| line["error"]["code"] == "budget_exhausted"));
    // The next line could cost 0.0002.
    assert!((0.00075..=0.001).contains(&batch["usage"]["cost"].as_f64().expect("a cost")), "{batch}");
    gateway.stop().await;
}

#[tokio::test]
async fn a_batch_waits_through_an_outage_and_can_be_cancelled_in_it() {
    let world = World::new();
    world.sims["chat"].set_fault(Some(Fault::Status { status: 503, retry_after: None }));
    let gateway = world.with_files(json!({ "files": { "concurrency": 1 } })).await;
    let ann = gateway.key("ann");
    let path = create(&gateway, &lines(5)).await;
    reached_provider(&world).await;
    let input = format!("/v1/files/{}", ann.get(&path).await.json()["input_file_id"].as_str().expect("an ID"));
    assert!(ann.send(Method::DELETE, &input, "".into()).await.text().contains("still reads this file"));
    assert_eq!(ann.post(&format!("{path}/cancel"), &json!({})).await.json()["status"], "cancelling");
    let (batch, output, errors) = ended(&ann, &path).await;
    assert!(batch["status"] == "cancelled" && has_each_id_once(5, [&output, &errors]), "{batch}");
    assert!(errors.iter().all(|line| line["error"]["code"] == "batch_cancelled"), "{errors:?}");
    gateway.stop().await;
}

#[tokio::test]
async fn a_restarted_edge_continues_unless_the_key_is_gone() {
    let world = World::new();
    let stalled = json!({ "keys": { "ann": { "limits": [{ "requests_per_minute": 1, "burst": 1 }] } } });
    for (ann, status, completed) in [(json!({}), "completed", 4), (json!({ "disabled": true }), "cancelled", 1)] {
        let first = world.with_files(stalled.clone()).await;
        let before = world.hits("chat");
        let path = create(&first, &lines(4)).await;
        until(async || (first.key("ann").get(&path).await.json()["request_counts"]["completed"] == 1).then_some(())).await;
        first.stop().await;
        let second = world.with_files(json!({ "keys": { "ann": ann } })).await;
        let batch =
            until(async || Some(second.admin("/batches").await["batches"][0].clone()).filter(|batch| batch["status"] == status)).await;
        assert_eq!((&batch["completed"], world.hits("chat") - before), (&json!(completed), completed), "{batch}");
        second.stop().await;
    }
}

#[tokio::test]
async fn lines_that_wait_for_a_pool_are_not_sent_after_the_batch_is_cancelled() {
    let world = World::new();
    let pool = json!({ "providers": ["chat"], "output_tokens_per_minute": 1, "batch": { "wait": "5m" } });
    let gateway = world.with_files(json!({ "pools": { "main": pool } })).await;
    let ann = gateway.key("ann");
    let path = create(&gateway, &lines(5)).await;
    until(async || (gateway.metric("tidegate_pool_waiting_requests", "").await == 4.0).then_some(())).await;
    ann.post(&format!("{path}/cancel"), &json!({})).await;
    let (batch, output, errors) = ended(&ann, &path).await;
    assert_eq!((&batch["status"], output.len(), errors.len(), world.hits("chat")), (&json!("cancelled"), 1, 4, 1));
    gateway.stop().await;
}

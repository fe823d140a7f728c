//! Tests error responses (reference, checklist 7.3): format, types, availability and retry hints.

use http::Method;
use serde_json::{Value, json};
use tidegate_quota::{Dimension, Limit, Scope, Window};
use tidegate_routing::{DataPolicy, ParameterSet, Quantization};
use tidegate_testkit::{Canned, KEY, Mesh, TestResponse, Topology, chat, key, raw};

const CHAT: &str = "/v1/chat/completions";

/// `error` of a response that must be one, after a look at what holds for every error.
fn error_of(response: &TestResponse) -> Value {
    assert!(response.status >= 400, "not an error: {}", response.text());
    let error = response.json()["error"].clone();
    assert_eq!(error["code"], response.status, "{error}");
    assert!(error["message"].as_str().is_some_and(|message| !message.is_empty()), "{error}");
    assert_eq!(response.header("content-type"), "application/json");
    assert!(response.header("x-generation-id").starts_with("gen-"), "{:?}", response.headers);
    error
}

fn availability(response: &TestResponse) -> Value {
    let availability = error_of(response)["availability"].clone();
    assert!(availability["retryable"].is_boolean() && availability["requested_models"].is_array(), "{availability}");
    assert!(availability["docs_url"].is_string(), "{availability}");
    let empty = |value: &Value| value.is_null() || value == "" || value == &json!([]);
    let fields = availability.as_object().expect("an object");
    assert!(!fields.values().any(empty), "absent members are left out: {availability}");
    availability
}

fn with_long_timeouts(topology: Topology) -> Topology {
    // The budget for retries has its own test.
    topology.with(|t| t.settings.retry_reserve = 1e6)
}

async fn with_provider(body: &Value, mesh: &Mesh) -> TestResponse {
    let mut request = chat("m", "hello");
    request["provider"] = body.clone();
    mesh.post(CHAT, &request).await
}

#[tokio::test]
async fn clients_without_a_good_key_are_told_what_is_wrong_with_it() {
    let mesh = Topology::new()
        .provider("a", |_| {})
        .with(|t| {
            let mut disabled = key("disabled", "tg_disabled");
            disabled.disabled = true;
            let mut expired = key("expired", "tg_expired");
            expired.expires_at = Some(1_000_000_000);
            t.more_keys.extend([disabled, expired]);
        })
        .start()
        .await;
    for (given, word) in
        [(None, "No API key"), (Some("tg_wrong"), "not known"), (Some("tg_disabled"), "disabled"), (Some("tg_expired"), "expired")]
    {
        let keyless = mesh.client().without_key();
        let client = given.map_or(keyless.clone(), |key| keyless.with_key(key));
        let response = client.post(CHAT, &chat("m", "hello")).await;
        let error = error_of(&response);
        assert_eq!((response.status, response.error_type().as_str()), (401, "authentication"));
        assert!(error["message"].as_str().is_some_and(|message| message.contains(word)), "{error}");
        assert_eq!(response.header("x-should-retry"), "false");
    }
    assert_eq!(mesh.hits("a"), 0);
}

#[tokio::test]
async fn a_guesser_is_told_to_wait_and_a_good_client_elsewhere_is_not() {
    let mesh = Topology::new().provider("a", |_| {}).with(|t| t.limits.auth_failures_per_minute = 3).start().await;
    let guesser = mesh.client().without_key();
    for at in 0..3 {
        assert_eq!(guesser.clone().with_key(&format!("tg_guess_{at}")).get("/v1/key").await.status, 401);
    }
    let response = guesser.with_key("tg_guess_4").get("/v1/key").await;
    assert_eq!((response.status, response.error_type().as_str()), (429, "rate_limit_exceeded"));
    assert_eq!((response.header("retry-after"), response.header("retry-after-ms")), ("60", "60000"));
    error_of(&response);
}

#[tokio::test]
async fn a_key_may_be_limited_to_models() {
    let mesh = Topology::new().model("n").provider("a", |_| {}).with(|t| t.key.allowed_models = vec!["n".to_owned()]).start().await;
    assert_eq!(mesh.post(CHAT, &chat("n", "hello")).await.status, 200);
    let response = mesh.post(CHAT, &chat("m", "hello")).await;
    assert_eq!((response.status, response.error_type().as_str()), (403, "permission_denied"));
    assert!(error_of(&response)["message"].as_str().is_some_and(|message| message.contains("It may use `n`.")), "{}", response.text());
}

#[tokio::test]
async fn coding_agents_get_400_for_what_no_retry_changes() {
    let limited = |name: &str, dimension, amount| {
        let mut limited = key(name, &format!("tg_{name}"));
        limited.limits = vec![Limit::new(Scope::Key, dimension, amount)];
        limited
    };
    let mesh = Topology::new()
        .model("n")
        .provider("a", |_| {})
        .with(|t| {
            t.key.allowed_models = vec!["n".to_owned()];
            t.more_keys.extend([limited("poor", Dimension::Spend(Window::Month), 2_000), limited("slow", Dimension::RequestsPerMinute, 1)]);
        })
        .start()
        .await;
    for spent in ["tg_poor", "tg_slow"] {
        let client = mesh.client().with_key(spent);
        while client.post(CHAT, &chat("m", "hello")).await.status == 200 {}
    }
    for (agent, forbidden, budget) in
        [("claude-cli/2.1.361 (external, sdk-cli)", 400, 400), ("codex_exec/0.183.0", 400, 400), ("curl/8", 403, 402)]
    {
        for (key, status, has_wait) in
            [(KEY, forbidden, false), ("tg_poor", budget, budget == 402), ("tg_slow", 429, true), ("tg_wrong", 401, false)]
        {
            let response = mesh.client().with_key(key).with_header("user-agent", agent).post(CHAT, &chat("m", "hello")).await;
            assert_eq!((response.status, !response.header("retry-after").is_empty()), (status, has_wait), "{agent}, {key}");
        }
    }

    let response = mesh.client().with_key("tg_poor").post("/v1/responses", &json!({ "model": "m", "input": "hello" })).await;
    assert_eq!((response.status, response.header("retry-after")), (402, ""));
    assert!(response.json()["error"]["metadata"]["retry_after"].is_u64(), "{}", response.text());
}

#[tokio::test]
async fn a_drain_says_to_come_back_only_if_its_endpoint_could_serve() {
    let mesh = Topology::new().provider("a", |provider| provider.endpoint = Box::new(|endpoint| endpoint.drained = true)).start().await;
    let response = mesh.post(CHAT, &chat("m", "hello")).await;
    assert_eq!((response.status, response.header("retry-after")), (503, "60"));
    assert_eq!(
        (&availability(&response)["code"], &availability(&response)["retryable"]),
        (&json!("temporarily_unavailable"), &json!(true))
    );
    assert_eq!(with_provider(&json!({ "ignore": ["a"] }), &mesh).await.status, 404);
}

#[tokio::test]
async fn bodies_that_are_no_requests_are_rejected() {
    let mesh = Topology::new().provider("a", |_| {}).start().await;
    for body in [
        "",
        "{",
        "[]",
        "null",
        "{\"model\":\"m\"}",
        "{\"model\":\"m\",\"messages\":[{}]",
        "\u{feff}{}",
        "{\"model\":\"m\",\"messages\":[1]}",
    ] {
        let response = mesh.send(Method::POST, CHAT, body.into()).await;
        assert_eq!((response.status, response.error_type().as_str()), (400, "invalid_request"), "{body:?}: {}", response.text());
        error_of(&response);
    }
    assert_eq!(mesh.hits("a"), 0);
}

#[tokio::test]
async fn every_upstream_error_gets_its_type_and_status() {
    let canned = Canned::start("500 Internal Server Error", "{}").await;
    let mesh = with_long_timeouts(Topology::new().provider("a", |p| p.served_by(&canned))).start().await;
    let coded = |code: &str| json!({ "error": { "message": "no", "type": "invalid_request_error", "code": code } }).to_string();
    let said = |message: &str| json!({ "error": { "message": message, "type": "invalid_request_error", "code": null } }).to_string();
    let table = [
        ("400 Bad Request", coded("context_length_exceeded"), 400, "context_length_exceeded"),
        ("400 Bad Request", said("This model's maximum context length is 8192 tokens."), 400, "context_length_exceeded"),
        ("400 Bad Request", coded("string_above_max_length"), 400, "string_too_long"),
        ("400 Bad Request", said("max_tokens is too large: 99999."), 400, "max_tokens_exceeded"),
        ("400 Bad Request", coded("content_filter"), 400, "content_policy_violation"),
        ("400 Bad Request", coded("image_too_large"), 400, "image_too_large"),
        ("400 Bad Request", coded("image_too_small"), 400, "image_too_small"),
        ("400 Bad Request", coded("unsupported_image_format"), 400, "unsupported_image_format"),
        ("400 Bad Request", coded("failed_to_download_image"), 400, "image_download_failed"),
        ("400 Bad Request", coded("invalid_base64_image"), 400, "invalid_image"),
        ("400 Bad Request", said("temperature must be lower"), 400, "invalid_request"),
        ("400 Bad Request", "not even JSON".to_owned(), 400, "invalid_request"),
        ("404 Not Found", coded("model_not_found"), 404, "not_found"),
        ("412 Precondition Failed", said("no"), 412, "precondition_failed"),
        ("413 Content Too Large", said("too big"), 413, "payload_too_large"),
        ("422 Unprocessable Entity", json!({ "detail": [{ "msg": "bad", "type": "x" }] }).to_string(), 422, "unprocessable"),
        ("451 Unavailable For Legal Reasons", said("not there"), 451, "invalid_request"),
        ("500 Internal Server Error", json!({ "error": { "message": "boom" } }).to_string(), 503, "provider_overloaded"),
        ("503 Service Unavailable", String::new(), 503, "provider_overloaded"),
        ("504 Gateway Timeout", "<html>".to_owned(), 503, "provider_overloaded"),
        (
            "529 Overloaded",
            json!({ "type": "error", "error": { "type": "overloaded_error", "message": "Overloaded" } }).to_string(),
            503,
            "provider_overloaded",
        ),
        ("200 OK", "{\"id\":\"x\",\"choices\":[{".to_owned(), 502, "provider_unavailable"),
        ("200 OK", json!({ "id": "x", "choices": [] }).to_string(), 502, "provider_unavailable"),
        ("200 OK", json!({ "error": { "message": "too many", "code": 429 } }).to_string(), 429, "rate_limit_exceeded"),
    ];
    for (status, body, expected, error_type) in table {
        canned.set(status, "", &body);
        let response = mesh.post(CHAT, &chat("m", "hello")).await;
        error_of(&response);
        assert_eq!((response.status, response.error_type().as_str()), (expected, error_type), "{status}: {body}: {}", response.text());
    }
    canned.set("200 OK", "", &raw::completion("well again").to_string());
}

#[tokio::test]
async fn a_problem_with_our_own_account_is_not_the_clients() {
    for (status, body) in [
        ("401 Unauthorized", json!({ "error": { "message": "Incorrect API key provided: sk-live-123456", "code": "invalid_api_key" } })),
        ("402 Payment Required", json!({ "error": { "message": "Insufficient Balance", "code": "insufficient_balance" } })),
        ("429 Too Many Requests", json!({ "error": { "message": "You exceeded your current quota", "code": "insufficient_quota" } })),
        ("403 Forbidden", json!({ "error": { "message": "no access", "type": "permission_error" } })),
    ] {
        let canned = Canned::start(status, &body.to_string()).await;
        let mesh = with_long_timeouts(Topology::new().provider("a", |p| p.served_by(&canned))).start().await;
        let response = mesh.post(CHAT, &chat("m", "hello")).await;
        error_of(&response);
        assert_eq!((response.status, response.error_type().as_str()), (502, "provider_unavailable"), "{status}: {}", response.text());
        assert!(!response.text().contains("sk-live") && !response.text().contains("Balance"), "{}", response.text());
        assert_eq!(response.header("x-should-retry"), "false");
    }
}

#[tokio::test]
async fn an_unknown_model_is_named_with_its_neighbours() {
    let mesh = Topology::new().model("house/large").provider("a", |_| {}).start().await;
    let response = mesh.post(CHAT, &chat("house/lrge", "hello")).await;
    let availability = availability(&response);
    assert_eq!((response.status, response.error_type().as_str()), (400, "invalid_request"));
    assert_eq!((&availability["code"], &availability["retryable"]), (&json!("model_not_found"), &json!(false)));
    assert_eq!(availability["requested_models"], json!(["house/lrge"]));
    let docs = mesh.client().without_key().get(availability["docs_url"].as_str().expect("a path")).await;
    assert!(docs.status == 200 && docs.text().contains("model_not_found"), "the edge itself explains its errors");
    let close = mesh.post(CHAT, &chat("house/larg", "hello")).await;
    assert_eq!(close.json()["error"]["availability"]["fallback_models"], json!(["house/large"]));
    let stranger = mesh.post(CHAT, &chat("zzz", "hello")).await;
    assert!(stranger.json()["error"]["availability"].get("fallback_models").is_none());
}

#[tokio::test]
async fn a_retired_model_names_its_successor() {
    let mesh =
        Topology::new().model("n").change_model("m", |model| model.successor = Some("n".to_owned())).provider("a", |_| {}).start().await;
    let response = mesh.post(CHAT, &chat("m", "hello")).await;
    let availability = availability(&response);
    assert_eq!((response.status, response.error_type().as_str()), (404, "not_found"));
    assert_eq!((&availability["code"], &availability["fallback_models"]), (&json!("model_deprecated"), &json!(["n"])));
}

#[tokio::test]
async fn a_free_variant_that_ended_names_the_paid_one() {
    let mesh = Topology::new().model("house/large").provider("a", |_| {}).start().await;
    let response = mesh.post(CHAT, &chat("house/large:free", "hello")).await;
    let availability = availability(&response);
    assert_eq!((response.status, response.error_type().as_str()), (404, "not_found"));
    assert_eq!((&availability["code"], &availability["fallback_models"]), (&json!("free_variant_ended"), &json!(["house/large"])));
}

#[tokio::test]
async fn a_model_that_nobody_serves_has_no_endpoints() {
    let mesh = Topology::new().model("n").provider("a", |p| p.models = vec!["m".to_owned()]).start().await;
    let response = mesh.post(CHAT, &chat("n", "hello")).await;
    assert_eq!((response.status, &availability(&response)["code"]), (404, &json!("no_endpoints")));
    let response = with_provider(&json!({ "only": ["nobody"] }), &mesh).await;
    let availability = availability(&response);
    assert_eq!((&availability["code"], &availability["excluded_by"]), (&json!("no_endpoints"), &json!(["allowed_providers"])));
    assert_eq!(availability["constraint"]["field"], "provider.only");
}

#[tokio::test]
async fn the_filter_that_left_nothing_is_named() {
    let mesh = Topology::new()
        .provider("a", |p| {
            p.price = "2".to_owned();
            p.endpoint = Box::new(|endpoint| {
                endpoint.data = DataPolicy { trains: true, retains: true };
                endpoint.quantization = Quantization::Fp8;
                endpoint.context_length = 2_000;
                endpoint.max_output = Some(500);
                endpoint.parameters = ParameterSet::all().missing_from(ParameterSet::from_name("seed").expect("a parameter"));
            });
        })
        .start()
        .await;
    for (provider, code, excluded_by, field) in [
        (json!({ "zdr": true }), "privacy_restricted", "data_policy:zdr", "provider.zdr"),
        (json!({ "data_collection": "deny" }), "privacy_restricted", "data_policy:training", "provider.data_collection"),
        (json!({ "enforce_distillable_text": true }), "privacy_restricted", "data_policy:training", "provider.enforce_distillable_text"),
        (json!({ "max_price": { "prompt": 1 } }), "constraint_filtered", "max_price", "provider.max_price"),
        (json!({ "quantizations": ["bf16"] }), "constraint_filtered", "quantization", "provider.quantizations"),
        (json!({ "require_parameters": true }), "constraint_filtered", "require_parameters", "provider.require_parameters"),
        (json!({ "ignore": ["a"] }), "no_endpoints", "allowed_providers", "provider.ignore"),
    ] {
        let mut request = chat("m", "hello");
        request["provider"] = provider.clone();
        request["seed"] = json!(1);
        let response = mesh.post(CHAT, &request).await;
        let availability = availability(&response);
        assert_eq!((response.status, response.error_type().as_str()), (404, "not_found"), "{provider}");
        assert_eq!((&availability["code"], &availability["excluded_by"]), (&json!(code), &json!([excluded_by])), "{provider}");
        assert_eq!(availability["constraint"]["field"], field, "{provider}");
        assert_eq!((&availability["retryable"], response.header("x-should-retry")), (&json!(false), "false"));
    }
    let too_long = mesh.post(CHAT, &chat("m", &"tide ".repeat(4_000))).await;
    let availability = availability(&too_long);
    assert_eq!((too_long.status, too_long.error_type().as_str()), (400, "context_length_exceeded"));
    assert_eq!((&availability["excluded_by"], &availability["constraint"]["field"]), (&json!(["context_length"]), &json!("messages")));
    assert_eq!(mesh.hits("a"), 0);
}

#[tokio::test]
async fn a_model_that_every_provider_forgot_is_unavailable_upstream() {
    let mesh = with_long_timeouts(Topology::new().provider("a", |_| {}).provider("b", |_| {})).start().await;
    for slug in ["a", "b"] {
        mesh.sim(slug).set_models(vec!["another".to_owned()]);
    }
    let response = mesh.post(CHAT, &chat("m", "hello")).await;
    let availability = availability(&response);
    assert_eq!((response.status, response.error_type().as_str()), (404, "not_found"));
    assert_eq!(availability["code"], "model_unavailable_upstream");
    assert_eq!(availability["affected_providers"].as_array().map(Vec::len), Some(2));
    assert_eq!((mesh.hits("a"), mesh.hits("b")), (1, 1));
}

#[tokio::test]
async fn the_shortest_wait_is_told_in_body_and_headers() {
    let mesh = with_long_timeouts(Topology::new().provider("a", |_| {}).provider("b", |_| {})).start().await;
    mesh.sim("a").push_script("status=429; retry-after=40".parse().expect("a script"));
    mesh.sim("b").push_script("status=429; retry-after=10".parse().expect("a script"));
    let response = mesh.post(CHAT, &chat("m", "hello")).await;
    let availability = availability(&response);
    assert_eq!((response.status, response.error_type().as_str()), (429, "rate_limit_exceeded"));
    assert_eq!((&availability["code"], &availability["retryable"]), (&json!("capacity_exhausted"), &json!(true)));
    assert_eq!(availability["requested_models"], json!(["m"]));
    assert_eq!((&availability["retry_after"], &response.json()["error"]["metadata"]["retry_after"]), (&json!(10), &json!(10)));
    assert_eq!((response.header("retry-after"), response.header("retry-after-ms")), ("10", "10000"));
    assert_eq!(response.header("x-should-retry"), "true", "waiting helps");

    assert_eq!(mesh.post(CHAT, &chat("m", "hello")).await.status, 200, "both are paused, so the next request is sent anyway");
}

#[tokio::test]
async fn a_long_wait_is_capped_at_a_minute_because_clients_obey_blindly() {
    let mesh = Topology::new().provider("a", |_| {}).start().await;
    mesh.sim("a").push_script("status=429; retry-after=300".parse().expect("a script"));
    let response = mesh.post(CHAT, &chat("m", "hello")).await;
    assert_eq!((response.header("retry-after"), response.header("retry-after-ms")), ("60", "60000"));
    let availability = availability(&response);
    assert_eq!((&availability["retry_after"], &availability["retryable"]), (&json!(60), &json!(false)), "the body says the same");
    assert_eq!(response.header("x-should-retry"), "false", "a client that waits would be told to wait again");
}

#[tokio::test]
async fn a_hosts_rejection_does_not_hide_that_the_author_may_soon_serve() {
    let mesh = Topology::new().model("deepseek/n").provider("deepseek", |_| {}).provider("b", |_| {}).start().await;
    mesh.sim("deepseek").push_script("status=429".parse().expect("a script"));
    mesh.sim("b").push_script("status=400".parse().expect("a script"));
    let response = mesh.post(CHAT, &chat("deepseek/n", "hello")).await;
    assert_eq!((response.status, response.header("x-should-retry")), (429, "true"));
}

#[tokio::test]
async fn outages_everywhere_are_temporary() {
    let mesh = with_long_timeouts(Topology::new().model("n").provider("a", |_| {}).provider("b", |p| p.models = vec!["m".to_owned()]))
        .start()
        .await;
    for slug in ["a", "b"] {
        mesh.sim(slug).set_fault(Some(tidegate_provider_sim::Fault::Status { status: 500, retry_after: None }));
    }
    let mut request = chat("m", "hello");
    request["models"] = json!(["n"]);
    let response = mesh.post(CHAT, &request).await;
    let availability = availability(&response);
    assert_eq!((response.status, response.error_type().as_str()), (503, "provider_overloaded"));
    assert_eq!((&availability["code"], &availability["retryable"]), (&json!("temporarily_unavailable"), &json!(true)));
    assert_eq!(availability["requested_models"], json!(["m", "n"]));
    assert_eq!((response.header("x-should-retry"), response.header("retry-after")), ("true", ""), "no provider has named a wait");
}

#[tokio::test]
async fn a_dead_port_is_an_outage_too() {
    let mesh = with_long_timeouts(Topology::new().provider("a", |p| {
        // Nothing listens on port 1 of a machine that runs tests.
        p.provider = Box::new(|provider| provider.info.base_url = "http://127.0.0.1:1/v1".into());
    }))
    .start()
    .await;
    let response = mesh.post(CHAT, &chat("m", "hello")).await;
    assert_eq!((response.status, &availability(&response)["code"]), (503, &json!("temporarily_unavailable")));
    assert_eq!(response.json()["error"]["metadata"]["previous_errors"][0]["code"], "connect");
}

#[tokio::test]
async fn previous_errors_say_who_and_what_without_the_providers_words() {
    let secret = "db-17.internal: the password is swordfish";
    let canned =
        Canned::start("500 Internal Server Error", &json!({ "error": { "message": secret, "code": "exploded" } }).to_string()).await;
    let mesh = with_long_timeouts(Topology::new().provider("a", |_| {}).provider("b", |p| p.served_by(&canned)).with(|t| {
        let mut curious = key("curious", "tg_curious");
        curious.raw_errors = true;
        t.more_keys.push(curious);
    }))
    .start()
    .await;
    mesh.sim("a").set_fault(Some(tidegate_provider_sim::Fault::Status { status: 429, retry_after: None }));
    let mut request = chat("m", "hello");
    request["provider"] = json!({ "order": ["a", "b"] });
    let response = mesh.post(CHAT, &request).await;
    let error = error_of(&response);
    assert_eq!((response.status, response.error_type().as_str()), (502, "provider_unavailable"));
    let expected = json!([
        { "provider": "A", "code": "rate_limit_exceeded", "status": 429 },
        { "provider": "B", "code": "exploded", "status": 500 },
    ]);
    assert_eq!(error["metadata"]["previous_errors"], expected);
    assert_eq!(error["metadata"]["provider_name"], "B");
    assert!(!response.text().contains("swordfish"), "{}", response.text());

    let mut request = chat("m", "hello");
    request["provider"] = json!({ "only": ["b"] });
    let shown = mesh.client().with_key("tg_curious").post(CHAT, &request).await;
    let error = error_of(&shown);
    assert!(error["metadata"]["raw"].as_str().is_some_and(|raw| raw.contains("swordfish")), "{error}");
    assert!(!error["message"].as_str().is_some_and(|message| message.contains("swordfish")), "{error}");
    assert!(!shown.text().contains(KEY));
}

#[tokio::test]
async fn a_rejected_request_is_explained_in_the_providers_words() {
    let body = json!({ "error": { "message": "Invalid value for 'logit_bias'.", "type": "invalid_request_error", "param": "logit_bias", "code": null } });
    let canned = Canned::start("400 Bad Request", &body.to_string()).await;
    let mesh =
        with_long_timeouts(Topology::new().provider("a", |p| p.served_by(&canned)).provider("b", |p| p.served_by(&canned))).start().await;
    let response = mesh.post(CHAT, &chat("m", "hello")).await;
    let error = error_of(&response);
    assert_eq!(response.status, 400);
    assert!(error["message"].as_str().is_some_and(|message| message.contains("logit_bias")), "{error}");
    assert_eq!(canned.hits(), 2, "one other provider is asked before a refusal is believed");
    assert_eq!(response.header("x-should-retry"), "false");
}

#[tokio::test]
async fn router_metadata_is_a_sibling_of_the_error_when_asked_for() {
    let mesh = with_long_timeouts(Topology::new().provider("a", |_| {}).with(|t| t.defaults.max_attempts = 1)).start().await;
    mesh.sim("a").push_script("status=500".parse().expect("a script"));
    let curious = mesh.client().with_header("x-openrouter-metadata", "Enabled");
    let failed = curious.post(CHAT, &chat("m", "hello")).await.json();
    assert_eq!((&failed["error"]["code"], &failed["openrouter_metadata"]["attempt"]), (&json!(503), &json!(0)));
    assert_eq!(failed["openrouter_metadata"]["attempts"][0]["status"], 500);

    let mut request = chat("m", "hello");
    request["provider"] = json!({ "only": ["nobody"] });
    let rejected = curious.post(CHAT, &request).await.json();
    assert_eq!((&rejected["error"]["code"], &rejected["openrouter_metadata"]["attempt"]), (&json!(404), &json!(0)));
    assert_eq!(rejected["openrouter_metadata"]["requested"], "m");
    assert_eq!(rejected["openrouter_metadata"]["attempts"], json!([]));

    let plain = mesh.post(CHAT, &request).await.json();
    assert!(plain.get("openrouter_metadata").is_none() && plain.get("tidegate_metadata").is_none(), "{plain}");
}

#[tokio::test]
async fn a_spent_retry_budget_is_said_and_allows_only_the_first_failover() {
    let mesh = Topology::new()
        .provider("a", |_| {})
        .provider("b", |_| {})
        .provider("c", |_| {})
        .with(|t| (t.settings.retry_reserve, t.settings.retry_share) = (0.0, 0.0))
        .start()
        .await;
    for slug in ["a", "b"] {
        mesh.sim(slug).set_fault(Some(tidegate_provider_sim::Fault::Status { status: 500, retry_after: None }));
    }
    let mut request = chat("m", "hello");
    request["provider"] = json!({ "order": ["a", "b"] });
    let response = mesh.post(CHAT, &request).await;
    assert_eq!((response.status, response.header("x-tidegate-retry")), (503, "budget"));
    assert_eq!((mesh.hits("b"), mesh.hits("c")), (1, 0));
}

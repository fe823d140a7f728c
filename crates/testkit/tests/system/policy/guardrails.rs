//! Guardrails in every API and every place of a request.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tidegate_provider_sim::Script;
use tidegate_testkit::raw::RawUpstream;

use super::{CHAT, PROVIDERS, World, chat, in_every_api, output, with};

const MAIL: &str = "ann.lee@example.com";
const CARD: &str = "5555 5555 5555 4444";

fn guarded(action: &str) -> Value {
    json!({
        "guardrails": { "pii": { "action": action, "detect": ["email", "card_number"] } },
        "organisations": { "acme": { "rules": { "guardrails": ["pii"] } } },
    })
}

fn placeholder(sent: &str) -> &str {
    &sent[sent.find("TG_EMAIL_").unwrap_or_else(|| panic!("no placeholder in {sent}"))..][..21]
}

#[tokio::test]
async fn a_masked_value_comes_back_in_text_and_tool_calls_of_every_api_and_dialect() {
    let world = World::new();
    let edge = world.edge(guarded("mask")).await;
    // The simulator repeats what it got, so it responds with the placeholder.
    let turns = [json!([{ "say": format!("Sent to {MAIL}") }]), json!([{ "call": { "tool": "send", "arguments": { "to": MAIL } } }])];
    for ((slug, ..), turn, stream) in
        PROVIDERS.iter().flat_map(|provider| turns.iter().flat_map(move |turn| [(provider, turn, false), (provider, turn, true)]))
    {
        for (path, body) in in_every_api(&format!("test/{slug}"), &format!("<sim-answers>{turn}</sim-answers>"), stream) {
            let response = edge.key("ann").post(&path, &body).await;
            let case = format!("{path} at {slug}, {turn}");
            let text = response.text();
            assert!(output(&text).contains(MAIL) && !output(&text).contains("TG_"), "{case}: {text}");
            assert!(!world.sent(slug).contains("ann.lee"), "{case}");
            assert_eq!(response.header("x-tidegate-guardrails"), "pii/email=mask");
        }
    }
    edge.stop().await;
}

/// Requests with `@@` in every place that a provider reads.
fn places() -> Vec<(&'static str, Value)> {
    let arguments = r#"{"to":"@@"}"#;
    let schema = json!({ "type": "object", "properties": { "to": { "type": "string", "description": "like @@" } } });
    let call = json!({ "id": "c1", "type": "function", "function": { "name": "send", "arguments": arguments } });
    vec![
        (
            CHAT,
            json!({ "model": "test/chat", "novel": { "note": "@@" },
                "tools": [{ "type": "function", "function": { "name": "send", "description": "@@", "parameters": schema } }],
                "messages": [{ "role": "system", "content": "@@" }, { "role": "user", "content": [{ "type": "text", "text": "@@" }] },
                    { "role": "assistant", "content": "@@", "tool_calls": [call] }, { "role": "tool", "tool_call_id": "c1", "content": "@@" }] }),
        ),
        (
            "/v1/messages",
            json!({ "model": "test/claude", "max_tokens": 50, "system": "@@", "tools": [{ "name": "send", "input_schema": schema }],
                "messages": [{ "role": "user", "content": [{ "type": "text", "text": "@@" }, { "type": "hologram", "caption": "@@" }] },
                    { "role": "assistant", "content": [{ "type": "tool_use", "id": "c1", "name": "send", "input": { "to": "@@" } }] },
                    { "role": "user", "content": [{ "type": "tool_result", "tool_use_id": "c1", "content": "@@" }] }] }),
        ),
        (
            "/v1/responses",
            json!({ "model": "test/gpt", "instructions": "@@", "metadata": { "owner": "@@" },
                "input": [{ "role": "user", "content": "@@" }, { "type": "function_call", "call_id": "c1", "name": "send", "arguments": arguments },
                    { "type": "function_call_output", "call_id": "c1", "output": "@@" }] }),
        ),
        (
            "/v1beta/models/test/gemini:generateContent",
            json!({ "systemInstruction": { "parts": [{ "text": "@@" }] },
                "contents": [{ "role": "user", "parts": [{ "text": "@@" }] },
                    { "role": "model", "parts": [{ "functionCall": { "name": "send", "args": { "to": "@@" } } }] },
                    { "role": "user", "parts": [{ "functionResponse": { "name": "send", "response": { "said": "@@" } } }] }] }),
        ),
        ("/v1/completions", json!({ "model": "test/chat", "prompt": "@@" })),
        ("/v1/embeddings", json!({ "model": "test/embed", "input": ["@@", "and @@"] })),
        ("/v1/rerank", json!({ "model": "test/rerank", "query": "@@", "documents": ["@@", { "text": "@@" }] })),
    ]
}

#[tokio::test]
async fn no_planted_value_reaches_a_provider_or_a_log() {
    let world = World::new();
    let log = world.folder.path().join("access.log");
    let endpoint = |model: &str, provider: &str| json!({ "model": model, "provider": provider, "prices": { "prompt": 1, "completion": 1 }, "context_length": 9_000 });
    let mut endpoints = PROVIDERS.map(|(slug, ..)| endpoint(&format!("test/{slug}"), slug)).to_vec();
    endpoints.extend([endpoint("test/embed", "chat"), endpoint("test/rerank", "chat")]);
    let more = json!({
        "access_log": format!("file:{}", log.display()),
        "endpoints": endpoints,
        "models": { "test/embed": { "output_modalities": ["embeddings"] }, "test/rerank": { "output_modalities": ["rerank"] } },
    });
    let masking = world.edge(with(guarded("mask"), more.clone())).await;
    let blocking = world.edge(with(guarded("block"), more)).await;
    let all_sent = || world.sims.values().flat_map(|sim| sim.requests()).map(|request| String::from_utf8_lossy(&request.body).into_owned());
    let mut explained = String::new();
    for (path, template) in places() {
        let template = template.to_string();
        let before = all_sent().count();
        let response = masking.key("ann").post(path, &serde_json::from_str(&template.replace("@@", MAIL)).expect("JSON")).await;
        assert_eq!(all_sent().count(), before + 1, "{path}: {}", response.text());
        // Each place alone is enough to be blocked.
        for (at, _) in template.match_indices("@@") {
            let body = format!("{}{MAIL}{}", &template[..at], &template[at + 2..]);
            let response = blocking.key("ann").post(path, &serde_json::from_str(&body).expect("JSON")).await;
            assert!(
                response.status == 400 && response.text().contains("guardrail `pii` blocked the request"),
                "{body}: {}",
                response.text()
            );
            explained = blocking.operations(&format!("/explain/{}", response.header("x-generation-id"))).await;
        }
        assert_eq!(all_sent().count(), before + 1);
    }
    assert!(explained.contains("guardrail pii: 1 × email in the request, action block"), "{explained}");
    let metrics = masking.operations("/metrics").await;
    assert!(metrics.contains(r#"findings_total{action="mask",detector="email",direction="request",guardrail="pii""#));
    masking.stop().await;
    blocking.stop().await;
    for text in all_sent().chain([explained, metrics, std::fs::read_to_string(log).expect("a log")]) {
        assert!(!text.contains("ann.lee"), "{text}");
    }
}

#[tokio::test]
async fn placeholders_are_the_same_in_a_workspace_and_restored_only_in_their_conversation() {
    let world = World::new();
    let edges = [world.edge(guarded("mask")).await, world.edge(guarded("mask")).await];
    let mut seen = Vec::new();
    for (edge, key) in [(0, "ann"), (1, "bob"), (0, "eve")] {
        edges[edge].key(key).post(CHAT, &chat("test/chat", MAIL)).await;
        seen.push(placeholder(&world.sent("chat")).to_owned());
    }
    assert!(seen[0] == seen[1] && seen[0] != seen[2], "{seen:?}");
    world.sims["chat"].push_script(Script::text(&seen[0]));
    assert_eq!(output(&edges[0].key("ann").post(CHAT, &chat("test/chat", "other@example.com")).await.text()), seen[0]);
    for edge in edges {
        edge.stop().await;
    }
}

#[tokio::test]
async fn signed_reasoning_is_not_touched() {
    let world = World::new();
    let edge = world.edge(guarded("block")).await;
    let thinking = json!([{ "type": "thinking", "thinking": MAIL, "signature": "c2lnbmVk" }, { "type": "text", "text": "Hm." }]);
    let messages =
        json!([{ "role": "user", "content": "Hi" }, { "role": "assistant", "content": thinking }, { "role": "user", "content": "And?" }]);
    edge.key("ann").post("/v1/messages", &with(chat("test/claude", ""), json!({ "messages": messages }))).await;
    assert!(world.sent("claude").contains(MAIL));
    edge.stop().await;
}

#[tokio::test]
async fn a_blocked_request_learns_where_the_value_is() {
    let world = World::new();
    let edge = world.edge(guarded("block")).await;
    let messages = json!([{ "role": "user", "content": "Hi" }, { "role": "user", "content": format!("To:\n{MAIL}") }]);
    let text = edge.key("ann").post(CHAT, &with(chat("test/chat", ""), json!({ "messages": messages }))).await.text();
    assert!(text.contains("found `email` in line 2 of `messages[1].content`. Remove") && !text.contains("ann.lee"), "{text}");
    edge.stop().await;
}

#[tokio::test]
async fn an_attached_text_file_is_masked_or_blocked() {
    let world = World::new();
    let mut masking = guarded("mask");
    let prices = json!({ "prompt": 1, "completion": 1 });
    masking["endpoints"] =
        json!([{ "model": "test/claude", "provider": "claude", "prices": prices, "context_length": 9_000, "inputs": ["file"] }]);
    let request = |text: &str| {
        let file = json!({ "filename": "a.txt", "file_data": format!("data:text/plain;base64,{}", STANDARD.encode(text)) });
        with(chat("test/claude", ""), json!({ "messages": [{ "role": "user", "content": [{ "type": "file", "file": file }] }] }))
    };
    let edge = world.edge(masking.clone()).await;
    assert_eq!(edge.key("ann").post(CHAT, &request(&format!("Owner: {MAIL}"))).await.status, 200);
    assert!(world.sent("claude").contains("Owner: TG_EMAIL_"), "{}", world.sent("claude"));
    edge.stop().await;

    let edge = world.edge(with(masking, guarded("block"))).await;
    let text = edge.key("ann").post(CHAT, &request(&format!("Owner:\n{MAIL}"))).await.text();
    assert!(text.contains("in line 2 of `messages[0].content[0].file.file_data`"), "{text}");
    assert_eq!(edge.key("ann").post(CHAT, &request("Nothing private")).await.status, 200);
    edge.stop().await;
}

#[tokio::test]
async fn token_ids_are_rejected_or_reported() {
    let world = World::new();
    for action in ["mask", "block", "report"] {
        let endpoint = |model: &str| json!({ "model": model, "provider": "chat", "prices": { "prompt": 1, "completion": 1 }, "context_length": 9_000 });
        let more = json!({ "endpoints": [endpoint("test/chat"), endpoint("test/embed")], "models": { "test/embed": { "output_modalities": ["embeddings"] } } });
        let edge = world.edge(with(guarded(action), more)).await;
        for tokens in [json!([1036, 31]), json!([[1036, 31], [17]])] {
            let response = edge.key("ann").post("/v1/embeddings", &json!({ "model": "test/embed", "input": tokens })).await;
            match action {
                "report" => assert_eq!(response.header("x-tidegate-guardrails"), "pii/token_ids=report"),
                _ => assert!(response.status == 400 && response.text().contains("token IDs in `input[0]`"), "{}", response.text()),
            }
        }
        edge.stop().await;
    }
}

#[tokio::test]
async fn a_value_in_a_response_is_masked_blocked_or_reported() {
    let world = World::new();
    for action in ["mask", "block", "report"] {
        let edge = world.edge(guarded(action)).await;
        let array = ("/v1beta/models/test/chat:streamGenerateContent".to_owned(), in_every_api("", "Hi", true)[3].1.clone());
        for (path, body) in [false, true].into_iter().flat_map(|stream| in_every_api("test/chat", "Hi", stream)).chain([array]) {
            world.sims["chat"].push_script(Script::text(format!("Well, you can pay with {CARD} today.")));
            let text = edge.key("ann").post(&path, &body).await.text();
            let flat = match path.ends_with("streamGenerateContent") {
                true => serde_json::from_str::<Value>(&text).unwrap_or_else(|_| panic!("{text}")).to_string(),
                false => text,
            };
            // An ID or a time may have the same digits in its middle.
            let shows = |digits: &str| [' ', '"'].iter().any(|before| flat.contains(&format!("{before}{digits}")));
            match action {
                "mask" => assert!(output(&flat).contains("with TG_CARDNUMBER_") && !shows("4444"), "{path}: {flat}"),
                "block" => assert!(flat.contains("blocked the response") && !shows("5555"), "{path}: {flat}"),
                _ => assert!(output(&flat).contains(CARD), "{path}: {flat}"),
            }
        }
        edge.stop().await;
    }
}

fn with_service(kind: &str, service: &RawUpstream, guardrail: Value) -> Value {
    json!({
        "providers": { "checker": { "service": kind, "base_url": format!("http://{}", service.addr()) } },
        "guardrails": { "outside": with(json!({ "service": "checker", "action": "mask", "on_error": "fail_closed", "timeout": "20s" }), guardrail) },
        "keys": { "ann": { "rules": { "guardrails": ["outside"] } } },
    })
}

/// Responds to one call of the service, and returns its first line and body.
async fn respond(service: &RawUpstream, response: Value) -> (String, Value) {
    let mut call = service.accept().await;
    call.respond("200 OK", "connection: close\r\n", &response.to_string()).await;
    (call.head.lines().next().unwrap_or_default().to_owned(), serde_json::from_slice(&call.body).expect("JSON"))
}

#[tokio::test]
async fn a_generic_service_edits_and_blocks_and_sees_a_stream_whole() {
    let world = World::new();
    let service = RawUpstream::bind().await;
    let edge = world.edge(with_service("guardrail", &service, json!({ "detect": ["email"] }))).await;
    let ann = edge.key("ann");
    let request = with(chat("test/chat", &format!("Ask {MAIL} about Apollo")), json!({ "stream": true }));
    world.sims["chat"].push_script(Script::text("It is a rude project."));
    let verdicts = async {
        let first = respond(&service, json!({ "action": "GUARDRAIL_INTERVENED", "texts": ["Ask about it"] })).await;
        (first, respond(&service, json!({ "action": "GUARDRAIL_INTERVENED", "texts": ["It is a project."] })).await.1)
    };
    let (response, ((line, first), second)) = tokio::join!(ann.post(CHAT, &request), verdicts);
    assert_eq!(line, "POST /beta/litellm_basic_guardrail_api HTTP/1.1");
    assert_eq!(first["texts"][0], format!("Ask {} about Apollo", placeholder(&first.to_string())));
    assert_eq!(
        json!([first["input_type"], second["input_type"], second["texts"]]),
        json!(["request", "response", ["It is a rude project."]])
    );
    assert!(world.sent("chat").contains("Ask about it"));
    assert_eq!(output(&response.text()), "It is a project.");

    let (response, _) =
        tokio::join!(ann.post(CHAT, &request), respond(&service, json!({ "action": "BLOCKED", "blocked_reason": "Apollo" })));
    assert!(response.status == 400 && response.text().contains("says: Apollo"), "{}", response.text());
    let explained = edge.operations(&format!("/explain/{}", response.header("x-generation-id"))).await;
    assert!(explained.contains("blocked the request") && !explained.contains("Apollo"), "{explained}");
    edge.stop().await;
}

#[tokio::test]
async fn presidio_counts_code_points_and_is_asked_once_per_text() {
    let world = World::new();
    let service = RawUpstream::bind().await;
    let edge = world.edge(with_service("presidio", &service, json!({ "scan": "requests" }))).await;
    let ann = edge.key("ann");
    let request = chat("test/chat", r#"😀 <sim-answers>[{"say": "Hi Jörg"}]</sim-answers>"#);
    let (first, _) =
        tokio::join!(ann.post(CHAT, &request), respond(&service, json!([{ "start": 28, "end": 32, "entity_type": "PERSON" }])));
    let second = ann.post(CHAT, &request).await;
    assert!(world.sent("chat").contains("Hi TG_PERSON_"), "{}", world.sent("chat"));
    assert_eq!([output(&first.text()), output(&second.text())], ["Hi Jörg"; 2]);
    edge.stop().await;
}

#[tokio::test]
async fn a_silent_service_fails_open_or_closed_as_configured() {
    let world = World::new();
    let service = RawUpstream::bind().await;
    for (on_error, status, hits) in [("fail_closed", 503, 0), ("fail_open", 200, 1)] {
        let edge = world.edge(with_service("guardrail", &service, json!({ "on_error": on_error, "timeout": "50ms" }))).await;
        assert_eq!((edge.key("ann").post(CHAT, &chat("test/chat", "Hi")).await.status, world.hits("chat")), (status, hits));
        edge.stop().await;
    }
}

//! Tests embeddings and reranking. They take the same path as chat, with limits, records and failover to other hosts of the model.

use serde_json::{Value, json};
use tidegate_ledger::Rate;
use tidegate_provider_sim::{Fault, FaultRule};
use tidegate_quota::{Dimension, Limit, Scope, TokenKind, Window};
use tidegate_testkit::raw::RawUpstream;
use tidegate_testkit::{TestResponse, Topology, chat};
use tidegate_wire::{Dialect, EmbeddingsApi};

use super::ok;

const EMBEDDINGS: &str = "/v1/embeddings";
const RERANK: &str = "/v1/rerank";
/// The simulated providers tell by their names what models do.
const EMBED: &str = "sea/embed-1";
const OTHER: &str = "sea/embed-2";
const RANK: &str = "sea/rerank-1";

/// A mesh with models of every kind, besides `m`, which converses.
fn topology() -> Topology {
    let gives = |topology: Topology, slug: &str, output: &str| {
        topology.model(slug).change_model(slug, |model| model.output_modalities = vec![output.to_owned()])
    };
    let topology = gives(gives(gives(Topology::new(), EMBED, "embeddings"), OTHER, "embeddings"), RANK, "rerank");
    topology.with(|topology| topology.settings.retry_reserve = 1e6)
}

fn numbers(response: &Value) -> Vec<Vec<f64>> {
    let vector = |one: &Value| one["embedding"].as_array().expect("numbers").iter().filter_map(Value::as_f64).collect();
    response["data"].as_array().expect("vectors").iter().map(vector).collect()
}

#[tokio::test]
async fn vectors_are_the_same_whoever_serves() {
    let mesh = topology()
        .provider("openai", |_| {})
        .provider("google", |p| {
            p.dialect = Dialect::Gemini;
            // A slash would name another collection than that of models.
            p.endpoint = Box::new(|endpoint| endpoint.upstream_model = endpoint.upstream_model.replace('/', "-"));
        })
        .provider("cohere", |p| {
            p.provider = Box::new(|provider| {
                provider.info.embeddings_path = Some("//v2/embed".to_owned());
                provider.info.quirks.embeddings_api = EmbeddingsApi::Cohere;
            });
        })
        .start()
        .await;
    let mut seen: Vec<Vec<Vec<f64>>> = Vec::new();
    for provider in ["openai", "google", "cohere"] {
        let request =
            json!({ "model": EMBED, "input": ["ships wait", "for the tide"], "dimensions": 8, "provider": { "only": [provider] } });
        let response = ok(&mesh.post(EMBEDDINGS, &request).await);
        assert_eq!(
            (&response["object"], &response["model"], &response["provider"]),
            (&json!("list"), &json!(EMBED), &json!(provider.to_uppercase()))
        );
        assert!(response["usage"]["prompt_tokens"].as_u64() > Some(0) && response["usage"]["cost"].as_f64() > Some(0.0), "{response}");
        seen.push(numbers(&response));
        let base64 = json!({ "model": EMBED, "input": "x", "encoding_format": "base64", "provider": { "only": [provider] } });
        let response = ok(&mesh.post("/api/v1/embeddings", &base64).await);
        // 1536 numbers of four bytes.
        assert_eq!(response["data"][0]["embedding"].as_str().map(str::len), Some(8_192), "{provider}");
    }
    assert!(seen.iter().all(|vectors| vectors.len() == 2 && vectors.iter().all(|vector| vector.len() == 8)), "{seen:?}");
    for (one, other) in seen[0].iter().flatten().zip(seen[1..].iter().flatten().flatten()) {
        assert!((one - other).abs() < 1e-6, "{seen:?}");
    }
    assert_eq!(mesh.sim("cohere").last_request().expect("a request").path, "/v2/embed");
    mesh.edge.shutdown().await;
}

#[tokio::test]
async fn a_few_texts_are_raced_at_a_silent_host_and_charged_once() {
    let mesh = topology()
        .provider("silent", |p| p.sim.faults = vec![FaultRule::always(Fault::Hang)])
        .provider("alive", |_| {})
        .with(|topology| topology.settings.first_token_timeout_least = std::time::Duration::from_millis(50))
        .start()
        .await;
    let embed = json!({ "model": EMBED, "input": "x" });
    let rank = json!({ "model": RANK, "query": "tide", "documents": ["ships wait"] });
    for (path, mut request) in [(EMBEDDINGS, embed), (RERANK, rank)] {
        request["provider"] = json!({ "only": ["alive"] });
        let direct = ok(&mesh.post(path, &request).await);
        request["provider"] = json!({ "order": ["silent", "alive"] });
        let raced = ok(&mesh.post(path, &request).await);
        assert_eq!((&raced["provider"], &raced["usage"]), (&json!("ALIVE"), &direct["usage"]), "{path}");
    }
    assert_eq!(mesh.metric("tidegate_edge_retries_total", &[("reason", "race")]), 2.0);
}

#[tokio::test]
async fn another_host_of_the_same_model_takes_over_and_no_other_model() {
    let mesh = topology()
        .provider("dead", |p| {
            p.price = "0.1".to_owned();
            p.sim.faults = vec![FaultRule::always(Fault::Reset)];
        })
        .provider("alive", |_| {})
        .provider("other", |p| p.models = vec![OTHER.to_owned()])
        .start()
        .await;
    let only = json!({ "order": ["dead", "alive"] });
    let response = mesh.post(EMBEDDINGS, &json!({ "model": EMBED, "input": "x", "provider": only })).await;
    assert_eq!(ok(&response)["provider"], "ALIVE");
    let record = mesh.generation(response.header("x-generation-id")).await;
    assert_eq!((&record["api_type"], &record["provider_name"]), (&json!("embeddings"), &json!("ALIVE")), "{record}");
    assert_eq!(record["provider_responses"].as_array().map(Vec::len), Some(2), "{record}");
    assert!(record["total_cost"].as_f64() > Some(0.0) && record["tokens_prompt"].as_u64() > Some(0), "{record}");

    mesh.sim("alive").set_fault(Some(Fault::Status { status: 503, retry_after: None }));
    let failed = mesh.post(EMBEDDINGS, &json!({ "model": EMBED, "input": "x" })).await;
    assert_eq!((failed.status, mesh.hits("other")), (503, 0), "{}", failed.text());
    let several = mesh.post(EMBEDDINGS, &json!({ "models": [EMBED, OTHER], "input": "x" })).await;
    assert_eq!((several.status, &several.json()["error"]["param"]), (400, &json!("models")));
    assert!(several.text().contains("are not compatible"), "{}", several.text());
    mesh.edge.shutdown().await;
}

#[tokio::test]
async fn each_model_is_asked_for_what_it_does() {
    let mesh = topology().provider("a", |_| {}).start().await;
    for (path, request, way) in [
        ("/v1/chat/completions", chat(EMBED, "hi"), "/v1/embeddings"),
        ("/v1/messages", json!({ "model": RANK, "max_tokens": 5, "messages": [{ "role": "user", "content": "hi" }] }), "/v1/rerank"),
        (EMBEDDINGS, json!({ "model": "m", "input": "hi" }), "/v1/chat/completions"),
        (EMBEDDINGS, json!({ "model": RANK, "input": "hi" }), "/v1/rerank"),
        (RERANK, json!({ "model": EMBED, "query": "q", "documents": ["a"] }), "/v1/embeddings"),
        ("/v1/completions", json!({ "model": EMBED, "prompt": "hi" }), "/v1/embeddings"),
    ] {
        let rejected = mesh.post(path, &request).await;
        assert!(rejected.status == 400 && rejected.text().contains(way), "{path}: {}", rejected.text());
    }
    let availability =
        mesh.post(EMBEDDINGS, &json!({ "model": "m", "input": "hi" })).await.json()["error"]["metadata"]["availability"].clone();
    let at_top = mesh.post(EMBEDDINGS, &json!({ "model": "m", "input": "hi" })).await.text();
    assert!(availability["code"] == "wrong_endpoint" || at_top.contains("wrong_endpoint"), "{at_top}");
    assert_eq!(mesh.hits("a"), 0);
    let listed = |response: Value| response["data"].as_array().expect("a list").iter().map(|model| model["id"].clone()).collect::<Vec<_>>();
    assert_eq!(listed(mesh.get("/v1/models").await.json()), [json!("m")]);
    assert_eq!(listed(mesh.get("/v1/embeddings/models").await.json()), [json!(EMBED), json!(OTHER)]);
    assert_eq!(listed(mesh.get("/v1/models?output_modalities=rerank").await.json()), [json!(RANK)]);
    mesh.edge.shutdown().await;
}

#[tokio::test]
async fn limits_of_tokens_and_money_count_texts() {
    let limit = |dimension, amount| Limit::new(Scope::Key, dimension, amount);
    let text = "ship ".repeat(200);
    let tokens = topology()
        .provider("a", |_| {})
        .with(|topology| topology.key.limits = vec![Limit { burst: Some(400), ..limit(Dimension::TokensPerMinute(TokenKind::Input), 400) }])
        .start()
        .await;
    ok(&tokens.post(EMBEDDINGS, &json!({ "model": EMBED, "input": text })).await);
    let rejected = tokens.post(EMBEDDINGS, &json!({ "model": EMBED, "input": text })).await;
    assert_eq!((rejected.status, rejected.error_type().as_str()), (429, "rate_limit_exceeded"), "{}", rejected.text());
    tokens.edge.shutdown().await;

    let searches = topology()
        .provider("a", |p| {
            p.endpoint = Box::new(|endpoint| {
                endpoint.prices.prompt = Rate::default();
                endpoint.prices.request = Rate::per_unit_usd("0.002").expect("a price");
            });
        })
        .with(|topology| topology.key.limits = vec![limit(Dimension::Spend(Window::Day), 5_000)])
        .start()
        .await;
    let documents: Vec<String> = (0..101).map(|number| format!("text {number}")).collect();
    let response = ok(&searches.post(RERANK, &json!({ "model": RANK, "query": "text 7", "documents": documents, "top_n": 3 })).await);
    assert_eq!((&response["usage"]["search_units"], &response["usage"]["cost"]), (&json!(2), &json!(0.004)), "two searches at $0.002");
    assert_eq!((response["results"].as_array().map(Vec::len), &response["results"][0]["index"]), (Some(3), &json!(7)), "{response}");
    let rejected = searches.post(RERANK, &json!({ "model": RANK, "query": "q", "documents": ["a"] })).await;
    assert_eq!(rejected.status, 402, "{}", rejected.text());
    searches.edge.shutdown().await;
}

#[tokio::test]
async fn long_batches_are_judged_text_by_text() {
    let mesh = topology().provider("a", |p| p.endpoint = Box::new(|endpoint| endpoint.context_length = 100)).start().await;
    let short = json!({ "model": EMBED, "input": vec!["a few words"; 500] });
    ok(&mesh.post(EMBEDDINGS, &short).await);
    let long = mesh.post(EMBEDDINGS, &json!({ "model": EMBED, "input": "word ".repeat(2_000) })).await;
    assert_eq!(long.status, 400, "{}", long.text());
    mesh.edge.shutdown().await;
}

/// Embeds `input` at a provider that rejects a list of more than 40 bytes with `message`. Each entry has a number, which becomes its
/// vector. Returns the response, and the number of entries that the provider has embedded.
async fn embed_at_small_provider(input: Value, message: &str) -> (TestResponse, usize) {
    let upstream = RawUpstream::bind().await;
    let mesh = topology().raw("a", &upstream).start().await;
    let mut embedded = 0;
    let provider = async {
        loop {
            let mut exchange = upstream.accept().await;
            let request: Value = serde_json::from_slice(&exchange.body).expect("JSON");
            if request["input"].to_string().len() > 40 {
                exchange.respond("400 Bad Request", "connection: close\r\n", &json!({ "message": message }).to_string()).await;
                continue;
            }
            let number = |entry: &Value| entry.to_string().trim_matches(|c: char| !c.is_ascii_digit()).parse::<u32>().expect("a number");
            let entries = request["input"].as_array().expect("a list").iter().enumerate();
            let data: Vec<Value> = entries.map(|(index, entry)| json!({ "index": index, "embedding": [number(entry)] })).collect();
            embedded += data.len();
            let response = json!({ "usage": { "prompt_tokens": data.len() }, "data": data });
            exchange.respond("200 OK", "connection: close\r\n", &response.to_string()).await;
        }
    };
    let request = json!({ "model": EMBED, "input": input });
    // The provider has nothing left to do once the client has its response.
    let response = tokio::select! {
        response = mesh.post(EMBEDDINGS, &request) => response,
        never = provider => never,
    };
    (response, embedded)
}

const TOO_MANY: &str = "Too many tokens overall, split into more batches.";

#[tokio::test]
async fn a_list_that_is_too_large_is_split_and_each_text_is_embedded_once() {
    // The first texts are longer, so later parts are served before earlier ones.
    let texts: Value = (0..37).map(|number| format!("{number}{}", " sea".repeat(if number < 9 { 5 } else { 0 }))).collect();
    let tokens: Value = (0..37).map(|number| json!([number])).collect();
    for input in [texts, tokens] {
        let (response, embedded) = embed_at_small_provider(input, TOO_MANY).await;
        let response = ok(&response);
        assert_eq!(numbers(&response), (0..37).map(|number| vec![f64::from(number)]).collect::<Vec<_>>());
        assert!((0..37).all(|index| response["data"][index]["index"] == index), "{response}");
        assert_eq!((embedded, &response["usage"]["prompt_tokens"]), (37, &json!(37)));
    }
}

#[tokio::test]
async fn a_rejection_that_splitting_cannot_cure_reaches_the_client() {
    let input = json!(["1", "2", "3 sea".repeat(20)]);
    let (response, _) = embed_at_small_provider(input.clone(), TOO_MANY).await;
    assert!(response.status == 400 && response.text().contains(TOO_MANY), "{}", response.text());
    let (response, embedded) = embed_at_small_provider(input, "An input is not allowed").await;
    assert_eq!((response.status, embedded), (400, 0), "{}", response.text());
}

#[tokio::test]
async fn old_clients_get_text_for_a_prompt() {
    for (dialect, model) in super::DIALECTS {
        let mesh = super::mesh_of(dialect, model).await;
        let whole = ok(&mesh.post("/v1/completions", &json!({ "model": "m", "prompt": "why do tides turn?", "echo": true })).await);
        let text = whole["choices"][0]["text"].as_str().expect("a text");
        assert!(whole["object"] == "text_completion" && text.starts_with("why do tides turn?") && text.len() > 40, "{whole}");
        let chunks = super::events(&mesh, "/v1/completions", &json!({ "model": "m", "prompt": "why?", "stream": true })).await;
        let text: String = chunks.iter().filter_map(|chunk| chunk["choices"][0]["text"].as_str()).collect();
        assert!(text.len() > 20 && chunks.iter().all(|chunk| chunk["object"] == "text_completion"), "{chunks:?}");
        assert!(chunks.last().expect("chunks")["usage"]["cost"].is_number());
        mesh.edge.shutdown().await;
    }
}

//! Tests embeddings and reranking: the request that each provider receives, and the response that clients get.
//!
//! `testdata/apis/<api>/<case>.request.json` is compared with `<case>.sent.json`, which has one entry for each provider. Missing expectations are
//! written, and the test fails so that somebody reads them.

#![expect(clippy::disallowed_methods, reason = "golden files are read, and once written")]
#![expect(clippy::unwrap_used, reason = "a test that cannot read its files has failed")]

use std::{
    fs,
    path::{Path, PathBuf},
};

use bytes::Bytes;
use proptest::prelude::*;
use serde_json::{Map, Value, json};
use tidegate_wire::{
    Api, Call, ClientApi, Closing, Cost, Failure, ModelName, ProviderCatalog, ReadLimits, RequestError, Stamp, Target, UpstreamRequest,
    encode, read_completion,
};

/// Providers of each shape, with a model of theirs.
const EMBEDDING_MODELS: [(&str, &str); 7] = [
    ("openai", "text-embedding-3-small"),
    ("mistral", "codestral-embed-2505"),
    ("mistral", "mistral-embed-2312"),
    ("cohere", "embed-v4.0"),
    ("google-ai-studio", "gemini-embedding-001"),
    ("google-ai-studio", "gemini-embedding-2"),
    ("openrouter", "openai/text-embedding-3-small"),
];
const RERANK_MODELS: [(&str, &str); 3] = [
    ("cohere", "rerank-v4.0-pro"),
    ("fireworks", "accounts/fireworks/models/qwen3-reranker-8b"),
    ("google-ai-studio", "gemini-embedding-001"),
];

fn read(api: Api, request: &Value) -> Result<Call, RequestError> {
    api.read(request.to_string().into(), &ReadLimits::default())
}

fn sent(call: &Call, (provider, model): (&str, &str)) -> Result<UpstreamRequest, RequestError> {
    let provider = ProviderCatalog::shipped().get(provider).unwrap();
    let target = Target {
        dialect: provider.dialect,
        model,
        provider,
        quirks: &provider.quirks_of(ModelName { slug: model, upstream: model }),
        supports: &|_| true,
        context_length: None,
        max_output: None,
        user: call.user().map(|_| "hashed"),
        stream: false,
    };
    let mut request = encode(call, &target)?;
    if target.quirks.aggregator {
        request.add_provider_object(call.provider(), serde_json::Map::new())?;
    }
    Ok(request)
}

fn cases(api: Api) -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/apis").join(api.as_str());
    let mut cases: Vec<PathBuf> = fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    cases.retain(|path| path.to_string_lossy().ends_with(".request.json"));
    cases.sort();
    assert!(!cases.is_empty(), "{}", folder.display());
    cases
}

#[test]
fn a_long_list_is_fetched_from_openai_in_base64() {
    for (count, expected) in [(256, "float"), (257, "base64")] {
        let call = read(Api::Embeddings, &json!({ "model": "m", "encoding_format": "float", "input": vec!["a"; count] })).unwrap();
        let body: Value = serde_json::from_slice(&sent(&call, EMBEDDING_MODELS[0]).unwrap().body.concat()).unwrap();
        assert_eq!(body["encoding_format"], expected);
    }
}

#[test]
fn every_provider_is_asked_in_its_own_shape() {
    let mut missing = 0;
    for (api, models) in [(Api::Embeddings, &EMBEDDING_MODELS[..]), (Api::Rerank, &RERANK_MODELS[..])] {
        for case in cases(api) {
            let request = Bytes::from(fs::read(&case).unwrap());
            let rejected = |error: RequestError| json!({ "refused": { "param": error.param, "message": error.message } });
            let actual = match api.read(request, &ReadLimits::default()) {
                Err(error) => rejected(error),
                Ok(call) => {
                    let one = |of: &(&str, &str)| {
                        let sent = match sent(&call, *of) {
                            Ok(sent) => {
                                let body: Value = tidegate_json::from_slice(&sent.contiguous_body()).unwrap();
                                json!({ "path": sent.path, "dropped": sent.dropped.as_slice(), "body": body })
                            }
                            Err(error) => rejected(error),
                        };
                        (format!("{} {}", of.0, of.1), sent)
                    };
                    let mut all: Map<String, Value> = models.iter().map(one).collect();
                    all.insert("unknown".to_owned(), json!(call.unknown()));
                    all.into()
                }
            };
            let path = case.to_string_lossy().replace(".request.json", ".sent.json");
            let actual = format!("{actual:#}\n");
            match fs::read_to_string(&path) {
                Ok(expected) => assert_eq!(actual, expected, "{path}"),
                Err(_) => {
                    fs::write(&path, actual).unwrap();
                    missing += 1;
                }
            }
        }
    }
    assert_eq!(missing, 0, "so many expectations were missing and are written now: read them");
}

/// What a client gets of an upstream's response.
fn translate_response(api: Api, request: &Value, response: &Value) -> Result<Value, Failure> {
    let call = read(api, request).unwrap();
    let stamp = Stamp { generation_id: "gen-1".into(), model: "author/model".into(), provider: "Vendor".into(), created: 1_700_000_000 };
    let dialect = tidegate_wire::Dialect::OpenaiChat;
    let completion = read_completion(dialect, response.to_string().into(), Some(&call), &stamp)?;
    assert!(completion.facts().content_seen);
    let cost = Cost { total: "0.1", upstream: "0.1", upstream_prompt: "0.1", upstream_completion: "0", is_byok: false };
    let closing =
        Closing { cost: Some(cost), metadata: Some("{\"attempt\":1}"), metadata_field: "openrouter_metadata", now: 1_800_000_000 };
    Ok(tidegate_json::from_slice(&completion.write(&closing).0).unwrap())
}

#[test]
fn vectors_come_in_the_form_that_was_asked_for() {
    let numbers = json!([0.5, -1.0]);
    let base64 = json!("AAAAPwAAgL8=");
    let openai = |vector: &Value| {
        json!({ "object": "list", "model": "x", "data": [
            { "object": "embedding", "index": 1, "embedding": vector }, { "object": "embedding", "index": 0, "embedding": vector },
        ], "usage": { "prompt_tokens": 3, "total_tokens": 3 } })
    };
    let responses = [
        openai(&numbers),
        openai(&base64),
        json!({ "embeddings": [{ "values": numbers }, { "values": numbers }], "usageMetadata": { "promptTokenCount": 3 } }),
        json!({ "id": "1", "embeddings": { "float": [numbers, numbers] }, "texts": [], "meta": { "billed_units": { "input_tokens": 3.0 } } }),
        json!({ "id": "1", "embeddings": { "base64": [base64, base64] }, "meta": { "billed_units": { "input_tokens": 3 } } }),
    ];
    for response in &responses {
        for (format, wanted) in [(json!("base64"), &base64), (json!("float"), &numbers), (Value::Null, &numbers)] {
            let request = json!({ "model": "m", "input": ["a", "b"], "encoding_format": format });
            let embedding = |index: u64| json!({ "object": "embedding", "index": index, "embedding": wanted });
            let expected = json!({
                "id": "gen-1", "object": "list", "model": "author/model", "provider": "Vendor",
                "data": [embedding(0), embedding(1)],
                "usage": { "prompt_tokens": 3, "total_tokens": 3, "cost": 0.1, "is_byok": false, "cost_details": {
                    "upstream_inference_cost": 0.1, "upstream_inference_prompt_cost": 0.1, "upstream_inference_completions_cost": 0,
                } },
                "openrouter_metadata": { "attempt": 1 },
            });
            assert_eq!(translate_response(Api::Embeddings, &request, response).unwrap(), expected, "{format}: {response}");
        }
    }
}

#[test]
fn responses_that_are_none_are_told() {
    let vector = |numbers: usize| json!({ "embedding": vec![0.5; numbers] });
    for (request, response, message) in [
        (json!({ "input": ["a", "b"] }), json!({ "data": [vector(1)] }), "1 vectors for 2 texts"),
        (json!({ "input": "a", "dimensions": 2 }), json!({ "data": [vector(3)] }), "returned 3 dimensions"),
        (json!({ "input": [1, 2], "dimensions": 2 }), json!({ "data": [{ "embedding": "AAAA" }] }), "returned 0 dimensions"),
        (json!({ "input": "a" }), json!({ "data": [{ "embedding": "x" }] }), "cannot be read"),
        (json!({ "input": "a" }), json!({}), "no vectors"),
        (json!({ "input": "a" }), json!({ "error": { "message": "no capacity" } }), "no capacity"),
    ] {
        let failure = translate_response(Api::Embeddings, &request, &response).unwrap_err();
        assert!(failure.message.contains(message), "{failure:?}");
    }
    for (response, message) in [
        (json!({ "results": [{ "index": 2, "relevance_score": 0.1 }, { "index": 0, "relevance_score": 0.1 }] }), "invalid document index"),
        (json!({ "results": [{ "index": 1, "relevance_score": 0.1 }] }), "1 results instead of 2"),
        (json!({}), "no results"),
    ] {
        let failure = translate_response(Api::Rerank, &json!({ "query": "q", "documents": ["a", "b"] }), &response).unwrap_err();
        assert!(failure.message.contains(message), "{failure:?}");
    }
}

#[test]
fn a_ranking_is_in_order_and_has_its_documents() {
    let documents = json!(["a\n", { "text": "b", "id": 7 }, "c"]);
    let results =
        json!([{ "index": 0, "relevance_score": 0.25 }, { "index": 2, "relevance_score": 0.125 }, { "index": 1, "relevance_score": 0.5 }]);
    let cohere = json!({ "id": "1", "results": results, "meta": { "billed_units": { "search_units": 1 } } });
    let jina = json!({ "model": "x", "usage": { "total_tokens": 9 }, "results": results });
    let ranked = |request: &Value, response: &Value| translate_response(Api::Rerank, request, response).unwrap();
    let all = ranked(&json!({ "query": "q", "documents": documents }), &cohere);
    let expected = json!([
        { "index": 1, "relevance_score": 0.5, "document": { "text": "b", "id": 7 } },
        { "index": 0, "relevance_score": 0.25, "document": { "text": "a\n" } },
        { "index": 2, "relevance_score": 0.125, "document": { "text": "c" } },
    ]);
    assert_eq!((&all["results"], &all["meta"]["billed_units"]["search_units"]), (&expected, &json!(1)));
    assert_eq!((&all["usage"]["search_units"], &all["usage"]["cost"]), (&json!(1), &json!(0.1)));
    let best = ranked(&json!({ "query": "q", "documents": documents, "top_n": 1, "return_documents": false }), &jina);
    assert_eq!((&best["results"], best.get("meta")), (&json!([{ "index": 1, "relevance_score": 0.5 }]), None));
    assert_eq!(best["usage"]["total_tokens"], 9);
}

#[test]
fn estimates_know_each_text_and_all_of_them() {
    let of = |api, request: Value| {
        let call = read(api, &request).unwrap();
        (call.prompt_tokens_estimate(), call.longest_read_estimate(), call.search_units_estimate())
    };
    assert_eq!(of(Api::Embeddings, json!({ "input": [[1, 2, 3], [4, 5]] })), (5, 3, 1));
    assert_eq!(of(Api::Embeddings, json!({ "input": [1, 2, 3] })), (3, 3, 1));
    let text = "x".repeat(350);
    assert_eq!(of(Api::Embeddings, json!({ "input": [text, text] })), (220, 110, 1));
    assert_eq!(
        of(Api::Rerank, json!({ "query": text, "documents": vec![text.clone(); 101] })),
        (101 * 220, 110, 2),
        "providers truncate long documents"
    );
}

proptest! {
    /// A damaged request is rejected or served by every dialect, and whatever is sent is JSON.
    #[test]
    fn damaged_requests_never_panic(which in any::<prop::sample::Index>(), at in any::<prop::sample::Index>(), byte: u8) {
        for (api, models) in [(Api::Embeddings, &EMBEDDING_MODELS[..]), (Api::Rerank, &RERANK_MODELS[..])] {
            let cases = cases(api);
            let mut request = fs::read(which.get(&cases)).unwrap();
            let at = at.index(request.len());
            request[at] = byte;
            let Ok(call) = api.read(request.into(), &ReadLimits::default()) else { continue };
            for model in models {
                if let Ok(sent) = sent(&call, *model) {
                    prop_assert!(tidegate_json::from_slice::<Value>(&sent.contiguous_body()).is_ok(), "{api:?} {model:?}");
                }
            }
        }
    }
}

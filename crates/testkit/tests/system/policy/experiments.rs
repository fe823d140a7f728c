//! Splits, shadow traffic and feedback.

use std::time::Duration;

use serde_json::{Value, json};
use tidegate_provider_sim::{Fault, Script};
use tidegate_testkit::raw::{self, RawUpstream};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{CHAT, Gateway, World, chat, until, with};

const FEEDBACK: &str = "/v1/generation/feedback";

/// The experiment `try` compares `test/claude` with `test/chat`, at half the price, in the workspace `lab`.
fn experiment(more: Value) -> Value {
    let base =
        json!({ "model": "test/claude", "candidate": "test/chat", "workspaces": ["lab"], "share": 0.5, "limits": { "latency": 1e6 } });
    json!({ "experiments": { "try": with(base, more) } })
}

fn shadow(budget: f64, more: Value) -> Value {
    let shadow = with(json!({ "budget": budget, "until": "2100-01-01" }), more);
    experiment(json!({ "share": 1, "shadow": shadow, "limits": { "latency": 2 } }))
}

fn conversation(number: usize) -> Value {
    chat("test/claude", &format!("Conversation {number}"))
}

async fn report_when(edge: &Gateway, is_wanted: impl Fn(&Value) -> bool) -> Value {
    until(async || Some(edge.admin("/experiments").await["experiments"][0].take()).filter(&is_wanted)).await
}

fn metric<'a>(report: &'a Value, name: &str) -> &'a Value {
    report["comparisons"].as_array().into_iter().flatten().find(|one| one["metric"] == name).unwrap_or(&Value::Null)
}

/// Which of the first 40 conversations go to the candidate.
async fn moved(edge: &Gateway, key: &str) -> Vec<usize> {
    let mut moved = Vec::new();
    for number in 0..40 {
        let response = edge.key(key).post(CHAT, &conversation(number)).await;
        let is_moved = response.json()["model"] == "test/chat";
        assert_eq!(response.headers.get("x-tidegate-experiment").is_some_and(|variant| variant == "try=candidate"), is_moved);
        moved.extend(is_moved.then_some(number));
    }
    moved
}

#[tokio::test]
async fn edges_assign_alike_and_a_higher_share_moves_nobody_back() {
    let world = World::new();
    let restricted = json!({ "keys": { "bob": { "allowed_models": ["test/claude"] } } });
    let mut all = Vec::new();
    for share in [0.3, 0.3, 0.7] {
        let edge = world.edge(with(experiment(json!({ "share": share })), restricted.clone())).await;
        all.push(moved(&edge, "ann").await);
        assert!(moved(&edge, "eve").await.is_empty(), "another workspace");
        assert!(moved(&edge, "bob").await.is_empty(), "a key that may not use the candidate");
        edge.stop().await;
    }
    assert!(all[0] == all[1] && !all[0].is_empty() && all[0].len() < all[2].len(), "{all:?}");
    assert!(all[0].iter().all(|number| all[2].contains(number)), "{all:?}");
}

#[tokio::test]
async fn the_report_has_cost_and_scores_from_the_owners_of_generations() {
    let world = World::new();
    let edge = world.edge(experiment(json!({}))).await;
    let empty = report_when(&edge, Value::is_object).await;
    assert!(metric(&empty, "cost")["verdict"] == "not_enough_data" && empty["monthly_saving"].is_null(), "{empty}");
    let mut last = Value::Null;
    for number in 0..200 {
        let response = edge.key("ann").post(CHAT, &conversation(number)).await.json();
        let value = u8::from(number % if response["model"] == "test/chat" { 3 } else { 20 } != 0);
        last = json!({ "generation_id": response["id"], "score": { "name": "solved", "value": value } });
        assert_eq!(edge.key("ann").post(FEEDBACK, &last).await.json()["data"]["tidegate"]["experiment"], "try");
    }
    let report = report_when(&edge, |report| metric(report, "score:solved")["verdict"] == "worse").await;
    assert_eq!(metric(&report, "cost")["verdict"], "better", "{report}");
    assert!(report["conclusion"]["kind"] == "worse" && report["monthly_saving"].is_null(), "seconds say nothing of a month: {report}");

    // Another edge knows the owner from the id alone.
    let other = world.edge(experiment(json!({}))).await;
    for (key, status) in [("ann", 200), ("bob", 404), ("eve", 404)] {
        assert_eq!(other.key(key).post(FEEDBACK, &last).await.status, status, "{key}");
    }
    other.stop().await;
    edge.stop().await;
}

#[tokio::test]
async fn feedback_needs_no_experiment_and_names_what_is_wrong_with_it() {
    let world = World::new();
    let edge = world.edge(json!({})).await;
    let about = json!({ "generation_id": edge.key("ann").post(CHAT, &conversation(0)).await.json()["id"] });
    let complaint = with(about.clone(), json!({ "category": "incorrect_response", "comment": "It is noon." }));
    until(async || (edge.key("ann").post(FEEDBACK, &complaint).await.status == 200).then_some(())).await;
    assert_eq!(edge.key("eve").post(FEEDBACK, &complaint).await.status, 404);
    let table = [
        (json!({}), "`category` or a `score`"),
        (json!({ "category": "rude" }), "must be one of latency"),
        (json!({ "score": { "name": "", "value": 1 } }), "score.name"),
        (json!({ "category": "other", "rating": 5 }), "rating"),
    ];
    for (more, message) in table {
        let response = edge.key("ann").post(FEEDBACK, &with(about.clone(), more)).await;
        assert!(response.status == 400 && response.text().contains(message), "{}", response.text());
    }
    edge.stop().await;
}

#[tokio::test]
async fn a_split_whose_candidate_fails_serves_everybody_and_stays_stopped() {
    let world = World::new();
    let config = with(experiment(json!({})), json!({ "ledger": { "directory": world.folder.path() } }));
    let edge = world.edge(config.clone()).await;
    world.sims["chat"].set_fault(Some(Fault::Status { status: 500, retry_after: None }));
    let mut numbers = 0..;
    let report = until(async || {
        assert_eq!(edge.key("ann").post(CHAT, &conversation(numbers.next()?)).await.status, 200);
        Some(edge.admin("/experiments").await["experiments"][0].take()).filter(|report| report["status"] == "stopped")
    })
    .await;
    assert!(report["reason"].as_str().is_some_and(|reason| reason.contains("limits.errors")), "{report}");
    edge.stop().await;

    world.sims["chat"].set_fault(None);
    let edge = world.edge(config.clone()).await;
    assert!(moved(&edge, "ann").await.is_empty());
    assert_eq!(edge.metric("tidegate_split_stopped", "try").await, 1.0);
    edge.stop().await;
    let edge = world.edge(with(config, json!({ "experiments": { "try": { "limits": { "errors": 0.05 } } } }))).await;
    assert!(!moved(&edge, "ann").await.is_empty(), "new limits start it again");
    edge.stop().await;
}

#[tokio::test]
async fn a_candidate_that_rejects_only_reasons_or_falls_silent_is_stopped() {
    let world = World::new();
    let is_stopped = async |edge: &Gateway| (edge.admin("/experiments").await["experiments"][0]["status"] == "stopped").then_some(());
    let cut_call = json!({ "tool_calls": [{ "id": "1", "type": "function", "function": { "name": "f", "arguments": "{\"a" } }] });
    let useless =
        [(json!({ "refusal": "I cannot help." }), "stop"), (json!({ "reasoning_content": "Hm." }), "length"), (cut_call, "length")];
    for (message, finish_reason) in useless {
        let candidate = RawUpstream::bind().await;
        let providers = json!({ "providers": { "chat": { "base_url": candidate.url() } } });
        let edge = world.edge(with(experiment(json!({ "share": 1 })), providers)).await;
        let mut response = raw::completion("");
        response["choices"][0] =
            json!({ "index": 0, "message": with(json!({ "role": "assistant" }), message), "finish_reason": finish_reason });
        let mut provider = JoinSet::<()>::new();
        provider.spawn(async move {
            loop {
                candidate
                    .accept()
                    .await
                    .respond("200 OK", "content-type: application/json\r\nconnection: close\r\n", &response.to_string())
                    .await;
            }
        });
        for number in 0..40 {
            assert_eq!(edge.key("ann").post(CHAT, &with(conversation(number), json!({ "max_tokens": 5 }))).await.status, 200);
        }
        until(async || is_stopped(&edge).await).await;
        edge.stop().await;
    }

    world.sims["chat"].set_fault(Some(Fault::Stall { after: 3 }));
    let edge = world.edge(experiment(json!({ "share": 1 }))).await;
    let mut numbers = 0..;
    until(async || {
        let mut clients = JoinSet::new();
        for number in numbers.by_ref().take(20) {
            let ann = edge.key("ann");
            let request = with(conversation(number), json!({ "stream": true }));
            clients.spawn(timeout(Duration::from_secs(3), async move { ann.post(CHAT, &request).await.status }));
        }
        clients.join_all().await;
        is_stopped(&edge).await
    })
    .await;
    edge.stop().await;
}

#[tokio::test]
async fn candidate_and_fallback_get_their_own_default_parameters() {
    let world = World::new();
    let models = json!({ "test/claude": { "default_parameters": { "temperature": 0.25 } }, "test/chat": { "default_parameters": { "max_tokens": 16 } } });
    let edge = world.edge(with(experiment(json!({ "share": 1 })), json!({ "models": models }))).await;
    world.sims["chat"].set_fault(Some(Fault::Status { status: 500, retry_after: None }));
    assert_eq!(
        edge.key("ann").post(CHAT, &json!({ "model": "test/claude", "messages": [{ "role": "user", "content": "Hi" }] })).await.status,
        200
    );
    let has = |slug: &str| ["tokens\":16", "0.25"].map(|part| world.sent(slug).contains(part));
    assert_eq!([has("chat"), has("claude")], [[true, false], [false, true]]);
    edge.stop().await;
}

#[tokio::test]
async fn a_clients_own_limit_is_no_error_of_the_candidate() {
    let world = World::new();
    for limit in [json!({ "model": "test/chat" }), json!({ "provider": "chat" })] {
        let limited = json!({ "keys": { "bob": { "limits": [with(limit, json!({ "spend_per_day": 0.000_001 }))] } } });
        let edge = world.edge(with(experiment(json!({ "share": 1 })), limited)).await;
        for (key, model) in [("bob", "test/claude"), ("bob", "test/claude"), ("ann", "test/chat")] {
            assert_eq!(edge.key(key).post(CHAT, &conversation(0)).await.json()["model"], model);
        }
        let report = report_when(&edge, |report| report["candidate"]["requests"] != 0).await;
        assert_eq!([&report["candidate"]["requests"], &report["skipped"]], [1, 2]);
        edge.stop().await;
    }
}

#[tokio::test]
async fn an_ollama_client_sees_which_model_has_served() {
    let world = World::new();
    let edge = world.edge(experiment(json!({ "share": 1 }))).await;
    let request = json!({ "model": "test/claude:latest", "prompt": "Hi", "stream": false });
    for (key, model) in [("ann", "test/chat"), ("eve", "test/claude:latest")] {
        assert_eq!(edge.key(key).post("/api/generate", &request).await.json()["model"], model);
    }
    edge.stop().await;
}

#[tokio::test]
async fn copies_leave_half_of_an_endpoints_concurrency_to_clients() {
    let world = World::new();
    let endpoint = |slug: &str| json!({ "model": format!("test/{slug}"), "provider": slug, "context_length": 9_000, "prices": { "prompt": 1, "completion": 1 }, "max_concurrency": 4 });
    let edge = world.edge(with(shadow(1.0, json!({})), json!({ "endpoints": [endpoint("chat"), endpoint("claude")] }))).await;
    for number in 1..=2 {
        world.sims["chat"].push_script(Script::fault(Fault::Hang));
        edge.key("ann").post(CHAT, &conversation(0)).await;
        until(async || (world.hits("chat") == number).then_some(())).await;
    }
    edge.key("ann").post(CHAT, &conversation(0)).await;
    report_when(&edge, |report| report["skipped"] == 1).await;
    assert_eq!(edge.key("eve").post(CHAT, &chat("test/chat", "Hi")).await.status, 200);
    edge.stop().await;
}

#[tokio::test]
async fn a_copy_that_is_throttled_or_fails_is_no_news_about_its_endpoint() {
    for (status, skipped, copied) in [(429, 12, 0), (500, 0, 12)] {
        let world = World::new();
        let edge = world.edge(shadow(1.0, json!({}))).await;
        world.sims["chat"].set_fault(Some(Fault::Status { status, retry_after: None }));
        for number in 0..12 {
            edge.key("ann").post(CHAT, &conversation(number)).await;
        }
        report_when(&edge, |report| report["skipped"] == skipped && report["candidate"]["requests"] == copied).await;
        let failures = edge.admin("/failures").await;
        assert_eq!([&failures["failures"], &failures["unusable"]], [&json!([]); 2], "{status}");
        world.sims["chat"].set_fault(None);
        assert_eq!(edge.key("eve").post(CHAT, &chat("test/chat", "Hi")).await.status, 200, "{status}");
        edge.stop().await;
    }
}

#[tokio::test]
async fn a_copy_is_masked_costs_the_client_nothing_and_is_judged_blind_in_both_orders() {
    let world = World::new();
    let guarded =
        json!({ "guardrails": { "mail": { "action": "mask", "detect": ["email"] } }, "defaults": { "rules": { "guardrails": ["mail"] } } });
    let edge = world.edge(with(shadow(1.0, json!({ "judge": "test/gemini" })), guarded)).await;
    world.sims["claude"].push_script(Script::text("First."));
    world.sims["chat"].push_script(Script::text("Second."));
    ["B", "A"].into_iter().for_each(|choice| world.sims["gemini"].push_script(Script::text(choice)));
    let response = edge.key("ann").post(CHAT, &chat("test/claude", "Write to ann@example.com")).await.json();
    assert_eq!([&response["model"], &response["choices"][0]["message"]["content"]], ["test/claude", "First."]);

    until(async || (world.sims["gemini"].requests().len() == 2).then_some(())).await;
    let questions = world.sims["gemini"].requests().into_iter().map(|request| String::from_utf8_lossy(&request.body).into_owned());
    let questions: Vec<String> = questions.collect();
    assert!(questions[0].find("First.") < questions[0].find("Second.") && questions[1].find("Second.") < questions[1].find("First."));
    assert!(questions.iter().all(|question| !question.contains("claude") && !question.contains("test/chat")), "{questions:?}");
    for sent in questions.iter().chain([&world.sent("chat")]) {
        assert!(sent.contains("Write to") && !sent.contains("ann@example.com"), "{sent}");
    }
    let report = report_when(&edge, |report| report["candidate"]["requests"] == 1).await;
    assert!(
        report["spent_usd"].as_f64() > Some(0.0) && metric(&report, "judge")["label"] == "Preferred by the model test/gemini",
        "{report}"
    );
    assert_eq!(edge.key("ann").get("/v1/key").await.json()["data"]["usage"], response["usage"]["cost"]);
    edge.stop().await;
}

#[tokio::test]
async fn nothing_is_copied_against_the_clients_policy_or_after_the_end() {
    let world = World::new();
    let endpoint = |slug: &str, retains: bool| {
        let prices = json!({ "prompt": 1, "completion": 1 });
        let policy = json!({ "retains": retains, "trains": false });
        json!({ "model": format!("test/{slug}"), "provider": slug, "context_length": 9_000, "prices": prices, "data_policy": policy })
    };
    let more = json!({
        "endpoints": [endpoint("chat", true), endpoint("claude", false), endpoint("gemini", false)],
        "keys": { "bob": { "allowed_models": ["test/claude"] }, "ann": { "allowed_models": ["test/c*"] } },
    });
    let edge = world.edge(with(shadow(1.0, json!({ "judge": "test/gemini" })), more)).await;
    let search = json!({ "tools": [{ "type": "web_search_20250305", "name": "web_search" }] });
    let table = [("bob", CHAT, json!({})), ("ann", CHAT, json!({ "provider": { "zdr": true } })), ("ann", "/v1/messages", search)];
    for (key, path, more) in table {
        assert_eq!(edge.key(key).post(path, &with(conversation(0), more)).await.status, 200);
    }
    edge.key("ann").post(CHAT, &conversation(0)).await;
    report_when(&edge, |report| report["skipped"] == 3 && report["candidate"]["requests"] == 1).await;
    edge.stop().await;

    let edge = world.edge(shadow(1.0, json!({ "until": "2020-01-01" }))).await;
    edge.key("ann").post(CHAT, &conversation(0)).await;
    report_when(&edge, |report| report["status"] == "ended").await;
    edge.stop().await;
    assert_eq!((world.hits("chat"), world.hits("gemini")), (1, 0));
}

#[tokio::test]
async fn shadow_traffic_ends_within_its_budget_and_a_hanging_copy_delays_nobody() {
    let world = World::new();
    let edge = world.edge(shadow(0.004, json!({}))).await;
    edge.key("ann").post(CHAT, &with(chat("test/claude", &"tide ".repeat(2_900)), json!({ "max_tokens": 500 }))).await;
    report_when(&edge, |report| report["skipped"] == 1).await;
    let mut numbers = 0..;
    let report = until(async || {
        assert_eq!(edge.key("ann").post(CHAT, &conversation(numbers.next()?)).await.status, 200);
        Some(edge.admin("/experiments").await["experiments"][0].take()).filter(|report| report["status"] == "ended")
    })
    .await;
    assert!(report["spent_usd"].as_f64().is_some_and(|spent| (0.003..=0.004).contains(&spent)), "{report}");
    edge.stop().await;

    world.sims["chat"].set_fault(Some(Fault::Hang));
    let edge = world.edge(shadow(1.0, json!({}))).await;
    for number in 0..40 {
        assert_eq!(edge.key("ann").post(CHAT, &conversation(number)).await.status, 200);
    }
    report_when(&edge, |report| report["skipped"] == 8).await;
    edge.stop().await;
}

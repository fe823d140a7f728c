//! Tests limits on a provider or a model. Routing skips those where the client has no quota left, and the client gets an error when none
//! remains.

use serde_json::{Value, json};
use tidegate_ledger::{Money, PriceTable};
use tidegate_quota::{Dimension, Limit, Scope, Window};
use tidegate_testkit::{Mesh, ProviderDraft, Topology, chat, key, stream};

const CHAT: &str = "/v1/chat/completions";

fn at(provider: &str, dimension: Dimension, amount: u64) -> Limit {
    Limit { provider: Some(provider.into()), ..Limit::new(Scope::Key, dimension, amount) }
}

/// Two providers, the cheaper one first; the key has these limits, `other-key` none.
async fn two(limits: Vec<Limit>) -> Mesh {
    let topology = Topology::new().provider("a", |_| {}).provider("b", |_| {});
    topology
        .with(|topology| {
            topology.key.limits = limits;
            topology.more_keys = vec![key("other", "other-key")];
        })
        .start()
        .await
}

/// Asks `a` first.
fn ordered(mut request: Value) -> Value {
    request["provider"] = json!({ "order": ["a", "b"] });
    request
}

fn only_a(mut request: Value) -> Value {
    request["provider"] = json!({ "only": ["a"] });
    request
}

#[tokio::test]
async fn a_provider_without_room_is_passed_over_and_named_when_nobody_is_left() {
    // A burst of one.
    let mesh = two(vec![at("a", Dimension::RequestsPerMinute, 6)]).await;
    for _ in 0..4 {
        assert_eq!(mesh.post(CHAT, &ordered(chat("m", "hello"))).await.status, 200);
    }
    assert_eq!((mesh.hits("a"), mesh.hits("b")), (1, 3), "one fits, the others go elsewhere");
    let rejected = mesh.post(CHAT, &only_a(chat("m", "hello"))).await;
    assert_eq!((rejected.status, rejected.error_type().as_str()), (429, "rate_limit_exceeded"), "{}", rejected.text());
    let error = rejected.json()["error"].clone();
    assert_eq!(error["metadata"]["limit_source"], "key_rate_limit");
    assert!(error["message"].as_str().is_some_and(|text| text.contains("provider `a`")), "{error}");
    assert!(rejected.header("retry-after").parse::<u64>().is_ok_and(|wait| (1..=10).contains(&wait)));
    assert_eq!(mesh.hits("a"), 1, "nothing was sent");
    let streamed = mesh.post(CHAT, &only_a(stream("m", "hello"))).await;
    assert_eq!(streamed.status, 429, "before a stream begins, too");
    let other = mesh.client().with_key("other-key");
    for _ in 0..3 {
        assert_eq!(other.post(CHAT, &ordered(chat("m", "hello"))).await.status, 200);
    }
    assert_eq!(mesh.hits("a"), 4, "one caller's limit is nobody else's: the provider counts as well");
    mesh.edge.shutdown().await;
}

#[tokio::test]
async fn what_an_attempt_holds_is_free_when_it_ends_well_or_badly() {
    let mesh = two(vec![at("a", Dimension::Concurrent, 1)]).await;
    for _ in 0..20 {
        assert_eq!(mesh.post(CHAT, &only_a(chat("m", "hello"))).await.status, 200, "one after the other");
    }
    mesh.sim("a").push_script("status=500".parse().expect("a script"));
    assert_eq!(mesh.post(CHAT, &ordered(chat("m", "hello"))).await.status, 200, "the other one serves");
    (0..3).for_each(|_| mesh.sim("a").push_script("status=500".parse().expect("a script")));
    assert!(mesh.post(CHAT, &only_a(chat("m", "hello"))).await.status >= 500);
    mesh.sim("a").push_script("stall=3".parse().expect("a script"));
    let mut held = mesh.stream(CHAT, &ordered(stream("m", "hello"))).await;
    held.next().await.expect("a first token");
    let a = mesh.hits("a");
    let b = mesh.hits("b");
    assert_eq!(mesh.post(CHAT, &ordered(chat("m", "hello"))).await.status, 200);
    assert_eq!((mesh.hits("a"), mesh.hits("b")), (a, b + 1), "the slot is taken while the stream runs");
    drop(held);
    mesh.until_metric("tidegate_edge_streams_active", &[], |streams| streams == 0.0).await;
    assert_eq!(mesh.post(CHAT, &only_a(chat("m", "hello"))).await.status, 200, "a caller who left holds nothing");
    mesh.edge.shutdown().await;
}

#[tokio::test]
async fn a_budget_at_a_provider_counts_what_that_provider_was_paid() {
    let mesh = two(vec![at("a", Dimension::Spend(Window::Day), 1_000_000), at("b", Dimension::Spend(Window::Day), 1_000_000)]).await;
    let response = mesh.post(CHAT, &only_a(chat("m", "hello"))).await.json();
    let money = |value: &Value| Money::parse_usd(&value.to_string()).expect("an amount");
    let cost = money(&response["usage"]["cost"]);
    assert!(cost > Money::ZERO);
    let data = mesh.get("/v1/key").await.json()["data"].clone();
    let used = |provider: &str| {
        let limits = data["tidegate"]["limits"].as_array().expect("limits");
        money(&limits.iter().find(|limit| limit["provider"] == provider).expect("its limit")["used"])
    };
    assert_eq!((used("a"), used("b")), (cost, Money::ZERO), "{data}");
    mesh.edge.shutdown().await;
}

/// A client names the models that a request may fall back to: naming another one first is no way around a limit.
#[tokio::test]
async fn a_model_that_a_request_falls_back_to_counts_against_its_own_limits() {
    let of = |model: &str, dimension, amount| Limit { model: Some(model.into()), ..Limit::new(Scope::Key, dimension, amount) };
    let day = Dimension::Spend(Window::Day);
    // Two at once, and money for many.
    let limits = vec![of("n", Dimension::RequestsPerMinute, 12), of("m", day, 1_000_000), of("n", day, 1_000_000)];
    let mesh = Topology::new()
        .model("n")
        .provider("a", |p| p.models = vec!["m".to_owned()])
        .provider("b", |p| p.models = vec!["n".to_owned()])
        .with(|topology| topology.key.limits = limits)
        .start()
        .await;
    mesh.sim("a").set_fault(Some(tidegate_provider_sim::Fault::Status { status: 500, retry_after: None }));
    let mut request = chat("m", "hello");
    request["models"] = json!(["n"]);
    let mut cost = Money::ZERO;
    let mut statuses = Vec::new();
    let money = |value: &Value| Money::parse_usd(&value.to_string()).expect("an amount");
    for _ in 0..4 {
        let response = mesh.post(CHAT, &request).await;
        statuses.push(response.status);
        if response.status == 200 {
            cost += money(&response.json()["usage"]["cost"]);
        }
    }
    assert_eq!((&statuses[..2], mesh.hits("b")), (&[200, 200][..], 2), "{statuses:?}");
    assert!(statuses[2..].iter().all(|status| *status != 200), "{statuses:?}");
    let data = mesh.get("/v1/key").await.json()["data"].clone();
    let used = |model: &str| {
        let limits = data["tidegate"]["limits"].as_array().expect("limits");
        money(&limits.iter().find(|limit| limit["model"] == model && limit["dimension"] == "spend_day").expect("its limit")["used"])
    };
    assert_eq!((used("m"), used("n")), (Money::ZERO, cost), "{data}");
    mesh.edge.shutdown().await;
}

#[tokio::test]
async fn a_free_model_beside_one_with_a_price_counts_when_it_serves_and_gives_way_when_its_day_is_used_up() {
    // Both at one provider, which a rejection of one model must not close to the other.
    let mesh = Topology::new()
        .model("paid")
        .provider("a", |p| {
            p.endpoint = Box::new(|endpoint| {
                if endpoint.model == "m" {
                    endpoint.prices = PriceTable::default();
                }
            });
        })
        .with(|topology| topology.key.limits = vec![Limit::new(Scope::Key, Dimension::FreeRequestsPerDay, 2)])
        .start()
        .await;
    let asking = |models: [&str; 2]| {
        let mut request = chat(models[0], "hello");
        request["models"] = json!([models[1]]);
        request
    };
    let served = async |request: Value| {
        let response = mesh.post(CHAT, &request).await;
        assert_eq!(response.status, 200, "{}", response.text());
        let model = response.json()["model"].as_str().expect("a model").to_owned();
        let used = mesh.get("/v1/key").await.json()["data"]["free_model_daily_requests"]["used"].clone();
        (model, used.as_u64().expect("a number"))
    };
    let expected = |model: &str, used| (model.to_owned(), used);
    assert_eq!(served(asking(["paid", "m"])).await, expected("paid", 0), "a free model that was not needed");
    assert_eq!(served(asking(["m", "paid"])).await, expected("m", 1));
    mesh.sim("a").push_script("status=400".parse().expect("a script"));
    assert_eq!(served(asking(["m", "paid"])).await, expected("paid", 1), "the free one gave nothing");
    mesh.sim("a").push_script("status=400".parse().expect("a script"));
    assert_eq!(served(asking(["paid", "m"])).await, expected("m", 2), "the free one stepped in");
    assert_eq!(served(asking(["m", "paid"])).await, expected("paid", 2), "the day of free models is used up");
    assert_eq!(served(chat("paid", "hello")).await, expected("paid", 2));
    assert_eq!(mesh.post(CHAT, &chat("m", "hello")).await.status, 429);

    // Nobody is left: the one who was asked says why.
    mesh.sim("a").set_fault(Some(tidegate_provider_sim::Fault::Status { status: 400, retry_after: None }));
    assert_eq!(mesh.post(CHAT, &asking(["m", "paid"])).await.status, 400);
    let failed = mesh.post(CHAT, &asking(["paid", "m"])).await;
    assert_eq!(failed.status, 400);
    let record = mesh.generation(failed.header("x-generation-id")).await;
    assert_eq!(record["model"], "paid", "the free one was not asked: {record}");
    let mut elsewhere = asking(["m", "paid"]);
    elsewhere["provider"] = json!({ "max_price": { "prompt": 0 } });
    let rejected = mesh.post(CHAT, &elsewhere).await;
    assert_eq!((rejected.status, rejected.error_type().as_str()), (429, "rate_limit_exceeded"), "{}", rejected.text());
    assert!(rejected.text().contains("requests to free models per day"), "{}", rejected.text());
    mesh.edge.shutdown().await;
}

#[tokio::test]
async fn the_last_free_request_of_a_day_may_be_served_by_the_second_provider() {
    let free = |p: &mut ProviderDraft| {
        p.endpoint = Box::new(|endpoint| {
            if endpoint.model == "m" {
                endpoint.prices = PriceTable::default();
            }
        });
    };
    let mesh = Topology::new()
        .model("paid")
        .provider("a", free)
        .provider("b", free)
        .with(|topology| topology.key.limits = vec![Limit::new(Scope::Key, Dimension::FreeRequestsPerDay, 1)])
        .start()
        .await;
    mesh.sim("a").push_script("status=500".parse().expect("a script"));
    let mut request = ordered(chat("m", "hello"));
    request["models"] = json!(["paid"]);
    for (model, hits) in [("m", (1, 1)), ("paid", (2, 1))] {
        let response = mesh.post(CHAT, &request).await;
        assert_eq!((response.status, &response.json()["model"]), (200, &json!(model)), "{}", response.text());
        assert_eq!((mesh.hits("a"), mesh.hits("b")), hits);
    }
    mesh.edge.shutdown().await;
}

//! Tests multiple accounts of one provider, and the backoff that the provider requests.

use std::time::Duration;

use secrecy::SecretString;
use serde_json::{Value, json};
use tidegate_edge::config::CredentialConfig;
use tidegate_testkit::raw::completion;
use tidegate_testkit::{Canned, Mesh, ProviderDraft};

use super::{CHAT, asking, costs, explained, plain, served_by, shares, topology};

fn accounts(list: &'static [(&'static str, u32)]) -> impl FnOnce(&mut ProviderDraft) {
    move |p| p.provider = Box::new(move |provider| provider.credentials = list.iter().map(account).collect())
}

fn account((name, weight): &(&str, u32)) -> CredentialConfig {
    CredentialConfig {
        secret_ref: Default::default(),
        name: (*name).to_owned(),
        weight: *weight,
        secret: Some(SecretString::from(format!("secret-{name}"))),
        own_key: false,
    }
}

/// Two accounts at a canned provider, of which the one called `dead` gets its response and `good` is served.
fn one_is_dead(canned: &Canned) -> impl FnOnce(&mut ProviderDraft) {
    canned.only_to("secret-dead", &completion("well"));
    let url = canned.url().to_owned();
    move |p| {
        p.provider = Box::new(move |provider| {
            provider.info.base_url.clone_from(&url);
            provider.credentials = [("dead", 1_000_000), ("good", 1)].iter().map(account).collect();
        });
    }
}

/// The credentials that the edge says are rejected, with the reason.
async fn rejected(mesh: &Mesh) -> Vec<(String, String)> {
    let status = mesh.operations().get("/status").await.json();
    let text = |out: &Value, name: &str| out[name].as_str().expect("a text").to_owned();
    status["credentials_out"].as_array().expect("a list").iter().map(|out| (text(out, "credential"), text(out, "reason"))).collect()
}

/// How vendors say that an account is spent, closed, withdrawn or in the wrong place.
fn dead_accounts() -> [(&'static str, Value, &'static str); 7] {
    let anthropic = |message: &str| json!({ "type": "error", "error": { "type": "invalid_request_error", "message": message } });
    let google = |code: u16, status: &str, message: &str| json!({ "error": { "code": code, "message": message, "status": status } });
    let xai = "Your team 16f2151a-40f4-4a80-8ad0-cae00c27e8dd has either used all available credits or reached its monthly spending limit.";
    [
        (
            "400 Bad Request",
            anthropic("You have reached your specified API usage limits. You will regain access on 2027-01-01."),
            "credit_exhausted",
        ),
        ("400 Bad Request", anthropic("This organization has been disabled."), "account_disabled"),
        (
            "412 Precondition Failed",
            json!({ "error": { "message": "Account acme-corp is suspended, possibly due to reaching the monthly spending limit or failure \
                to pay past invoices.", "code": "PRECONDITION_FAILED", "type": "error" } }),
            "credit_exhausted",
        ),
        ("403 Forbidden", json!({ "code": "permission-denied", "error": xai }), "credit_exhausted"),
        ("429 Too Many Requests", json!(xai), "credit_exhausted"),
        (
            "403 Forbidden",
            google(403, "PERMISSION_DENIED", "Your API key was reported as leaked. Please use another API key."),
            "key_leaked",
        ),
        ("400 Bad Request", google(400, "FAILED_PRECONDITION", "User location is not supported for the API use."), "wrong_region"),
    ]
}

#[tokio::test]
async fn a_dead_account_is_never_the_clients_problem() {
    for (status, body, reason) in dead_accounts() {
        let canned = Canned::start(status, &body.to_string()).await;
        // Neither the attempts of a request nor the budget for retries pay for it.
        let mesh = topology()
            .with(|t| (t.settings.retry_reserve, t.settings.retry_share, t.settings.max_attempts) = (0.0, 0.0, 1))
            .provider("a", one_is_dead(&canned))
            .start()
            .await;
        for _ in 0..12 {
            let response = mesh.post(CHAT, &plain()).await;
            assert_eq!(response.status, 200, "{reason}: {}", response.text());
        }
        assert_eq!(canned.hits(), 13, "{reason}: it went out at once");
        assert_eq!(rejected(&mesh).await, [("dead".to_owned(), reason.to_owned())], "{body}");
        let metrics = mesh.operations().get("/metrics").await.text();
        let line = format!("tidegate_edge_credential_out{{credential=\"dead\",provider=\"a\",reason=\"{reason}\",region=");
        assert!(metrics.lines().any(|shown| shown.starts_with(&line) && shown.ends_with(" 1")), "{line}");
    }
}

#[tokio::test]
async fn when_every_account_is_dead_clients_learn_no_name() {
    let (status, body, _) = dead_accounts()[2].clone();
    let canned = Canned::start(status, &body.to_string()).await;
    let mesh = topology().with(|t| t.key.raw_errors = true).provider("a", |p| p.served_by(&canned)).start().await;
    for _ in 0..2 {
        let response = mesh.post(CHAT, &plain()).await;
        assert!(response.status == 502 && !response.text().contains("acme"), "{}", response.text());
    }
    assert_eq!(canned.hits(), 2, "one rejection does not withhold the last credential");
    canned.only_to("nobody", &completion("well"));
    mesh.edge.reload(mesh.config.clone()).expect("the same configuration");
    assert_eq!(mesh.post(CHAT, &plain()).await.status, 200, "whoever has paid reads the configuration again");
    assert!(rejected(&mesh).await.is_empty());
}

#[tokio::test]
async fn a_stream_that_begins_with_a_dead_account_goes_on_with_another() {
    let body = "data: {\"error\":{\"message\":\"You exceeded your current quota\",\"code\":\"insufficient_quota\"}}\n\n";
    for (kind, body) in [("text/event-stream", body.to_owned()), ("application/json", body[6..].trim().to_owned())] {
        let canned = Canned::start("200 OK", &body).await;
        canned.set("200 OK", &format!("content-type: {kind}\r\n"), &body);
        let mesh = topology().provider("a", |p| p.served_by(&canned)).provider("b", costs("9")).start().await;
        let mut request = asking(&json!({ "order": ["a", "b"] }));
        request["stream"] = json!(true);
        let response = mesh.post(CHAT, &request).await;
        assert!(response.status == 200 && response.text().contains("\"provider\":\"B\""), "{kind}: {}", response.text());
        assert_eq!(rejected(&mesh).await, [("main".to_owned(), "credit_exhausted".to_owned())], "{kind}");
    }
}

#[tokio::test]
async fn a_rejection_is_believed_when_two_providers_say_it() {
    let no =
        |who: &str| json!({ "error": { "message": format!("{who} does not take this"), "type": "invalid_request_error" } }).to_string();
    let first = Canned::start("400 Bad Request", &no("One")).await;
    let second = Canned::start("422 Unprocessable Entity", &no("Two")).await;
    let mesh = topology()
        .with(|t| (t.settings.retry_reserve, t.settings.retry_share) = (0.0, 0.0))
        .provider("a", |p| p.served_by(&first))
        .provider("b", |p| p.served_by(&second))
        .provider("c", |_| {})
        .start()
        .await;
    let request = asking(&json!({ "order": ["a", "b", "c"] }));
    let response = mesh.post(CHAT, &request).await;
    assert!(response.status == 400 && response.text().contains("One does not take this"), "{}", response.text());
    assert_eq!((first.hits(), second.hits(), mesh.hits("c")), (1, 1, 0));
    second.only_to("nobody", &completion("well"));
    assert_eq!(served_by(&mesh, &request).await, "b", "they refuse different things");
}

#[tokio::test]
async fn a_clients_words_take_no_account_away() {
    let words = "your credit balance is too low";
    let body = json!({ "error": { "message": format!("Invalid value: '{words}'."), "type": "invalid_request_error" } });
    let canned = Canned::start("400 Bad Request", &body.to_string()).await;
    canned.only_to(words, &completion("well"));
    let mesh = topology().provider("a", |p| p.served_by(&canned)).start().await;
    let mut request = plain();
    request["messages"][0]["content"] = json!(words);
    assert_eq!(mesh.post(CHAT, &request).await.status, 400);
    assert_eq!((mesh.post(CHAT, &plain()).await.status, rejected(&mesh).await), (200, Vec::new()));
}

/// The accounts that a provider was asked with, oldest first.
fn asked_with(mesh: &Mesh, slug: &str) -> Vec<String> {
    let header = |request: &tidegate_provider_sim::RecordedRequest| {
        let value = request.headers.get("authorization").and_then(|value| value.to_str().ok());
        value.and_then(|value| value.strip_prefix("Bearer secret-")).expect("a key of ours").to_owned()
    };
    mesh.sim(slug).requests().iter().map(header).collect()
}

#[tokio::test]
async fn accounts_share_the_load_by_weight() {
    let mesh = topology().provider("a", accounts(&[("big", 3), ("small", 1)])).start().await;
    assert_eq!(shares(&mesh, ["a"], 200, plain).await, [200]);
    let big = asked_with(&mesh, "a").iter().filter(|name| *name == "big").count();
    // 150 expected, five standard deviations are 31.
    assert!((119..=181).contains(&big), "{big}");
}

#[tokio::test]
async fn a_problem_with_one_account_is_solved_by_another() {
    for (status, stays) in [(401, "until it is replaced"), (402, "until it is paid"), (429, "for a moment")] {
        let mesh = topology().provider("a", accounts(&[("one", 1), ("two", 1)])).provider("b", |_| {}).start().await;
        mesh.sim("a").push_script(format!("status={status}; retry-after=20").parse().expect("a script"));
        let only = asking(&json!({ "only": ["a"] }));
        assert_eq!(shares(&mesh, ["a"], 12, || only.clone()).await, [12], "{status}");
        let asked = asked_with(&mesh, "a");
        assert_eq!(asked.len(), 13, "{status}: one failure, made good at once");
        assert!(asked[1..].iter().all(|name| *name != asked[0]), "{status}: blocked {stays}: {asked:?}");
        assert_eq!(mesh.hits("b"), 0, "the endpoint is well");
    }
}

#[tokio::test]
async fn a_rejected_key_costs_one_attempt_and_no_reputation() {
    let mesh = topology().provider("a", accounts(&[("old", 1), ("new", 1)])).start().await;
    mesh.sim("a").set_keys(vec!["secret-new".to_owned()]);
    assert_eq!(shares(&mesh, ["a"], 20, plain).await, [20]);
    let stats = mesh.sim("a").stats();
    assert!(stats.by_status.get(&401).is_none_or(|rejected| *rejected == 1), "{stats:?}");
    let explained = explained(&mesh, &mesh.post(CHAT, &plain()).await).await;
    assert_eq!(explained["record"]["considered"][0]["failures"], 0.0);
}

#[tokio::test]
async fn a_provider_that_asks_for_a_pause_gets_it_and_no_longer() {
    let mesh = topology().with(|t| t.settings.jitter = 0.0).provider("a", costs("0.01")).provider("b", costs("9")).start().await;
    mesh.sim("a").push_script("status=429; retry-after=1".parse().expect("a script"));
    let request = || asking(&json!({ "sort": "price" }));
    let began = std::time::Instant::now();
    assert_eq!(served_by(&mesh, &request()).await, "b");
    let back = async { while served_by(&mesh, &request()).await != "a" {} };
    tokio::time::timeout(Duration::from_secs(10), back).await.expect("the provider is asked again");
    assert!(began.elapsed() >= Duration::from_millis(950), "{:?}", began.elapsed());
    assert_eq!(mesh.sim("a").stats().by_status.get(&429), Some(&1));
}

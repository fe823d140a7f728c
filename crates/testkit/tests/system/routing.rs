//! Tests routing (reference, checklist 7.4) by counting the requests that each provider receives.

mod accounts;
mod balance;
mod breakers;
mod decision;
mod empty;
mod models;
mod needs;
mod preferences;
mod regions;
mod rejections;
mod tiers;
mod tools;

use serde_json::{Value, json};
use tidegate_provider_sim::Fault;
use tidegate_routing::{Mode, ParameterSet};
use tidegate_testkit::{Mesh, ProviderDraft, TestResponse, Topology, chat, stream};

const CHAT: &str = "/v1/chat/completions";

/// A topology without the limits that have tests of their own.
fn topology() -> Topology {
    Topology::new().with(|t| {
        t.settings.retry_reserve = 1e6;
        t.settings.exploration_share = 0.0;
    })
}

/// As [`topology`], with the rule of the example in the reference: a price and nothing else.
fn simple() -> Topology {
    topology().with(|t| t.defaults.mode = Mode::Simple)
}

fn costs(price: &'static str) -> impl FnOnce(&mut ProviderDraft) {
    move |p| price.clone_into(&mut p.price)
}

/// A request with this `provider` object.
fn asking(provider: &Value) -> Value {
    let mut request = chat("m", "hello");
    request["provider"] = provider.clone();
    request
}

/// Sends a request that must be served, and says by whom.
async fn served_by(mesh: &Mesh, request: &Value) -> String {
    let response = mesh.post(CHAT, request).await;
    assert_eq!(response.status, 200, "{}", response.text());
    response.json()["provider"].as_str().expect("a provider").to_lowercase()
}

/// How many of so many requests each provider serves.
async fn shares<const N: usize>(mesh: &Mesh, slugs: [&str; N], requests: usize, request: impl Fn() -> Value) -> [usize; N] {
    let mut shares = [0; N];
    for _ in 0..requests {
        let by = served_by(mesh, &request()).await;
        shares[slugs.iter().position(|slug| *slug == by).expect("a known provider")] += 1;
    }
    shares
}

/// One short stream, by which a provider's speed becomes known. Later responses are as fast as they can be.
async fn measure(mesh: &Mesh, slug: &str, script: &str) {
    mesh.sim(slug).push_script(script.parse().expect("a script"));
    let mut request = stream("m", "hello");
    request["provider"] = json!({ "only": [slug] });
    request["max_tokens"] = json!(10);
    mesh.stream(CHAT, &request).await.collect().await;
}

fn down(mesh: &Mesh, slug: &str, status: u16) {
    mesh.sim(slug).set_fault(Some(Fault::Status { status, retry_after: None }));
}

fn up(mesh: &Mesh, slug: &str) {
    mesh.sim(slug).set_fault(None);
}

fn plain() -> Value {
    chat("m", "hello")
}

/// The decision behind a response, as the operations port explains it.
async fn explained(mesh: &Mesh, response: &TestResponse) -> Value {
    let id = response.header("x-generation-id");
    mesh.generation(id).await;
    let explained = mesh.operations().get(&format!("/explain/{id}")).await;
    assert_eq!(explained.status, 200, "{}", explained.text());
    explained.json()
}

fn no(parameter: &str) -> ParameterSet {
    ParameterSet::all().missing_from(ParameterSet::from_name(parameter).expect("a parameter"))
}

//! Service tiers.

use serde_json::{Value, json};
use tidegate_routing::Tier;
use tidegate_testkit::{ProviderDraft, Topology, chat};

use super::{CHAT, asking, down, plain, served_by, shares, simple, up};

fn tiers() -> Topology {
    let tier = |tier: Tier, price: &'static str, tag: &'static str| {
        move |p: &mut ProviderDraft| {
            price.clone_into(&mut p.price);
            p.endpoint = Box::new(move |endpoint| {
                endpoint.tier = tier;
                tag.clone_into(&mut endpoint.tag);
            });
        }
    };
    simple()
        .provider("usual", tier(Tier::Default, "2", "p"))
        .provider("priority", tier(Tier::Priority, "4", "p/priority"))
        .provider("flex", tier(Tier::Flex, "1", "p/flex"))
}

const TIERS: [&str; 3] = ["usual", "priority", "flex"];

fn tiered(tier: &str) -> Value {
    let mut request = plain();
    request["service_tier"] = json!(tier);
    request
}

#[tokio::test]
async fn nobody_gets_a_tier_without_asking() {
    let mesh = tiers().start().await;
    assert_eq!(shares(&mesh, TIERS, 50, plain).await, [50, 0, 0]);
    assert_eq!(shares(&mesh, TIERS, 10, || tiered("default")).await, [10, 0, 0]);
    assert_eq!(shares(&mesh, TIERS, 10, || asking(&json!({ "only": ["p"] }))).await, [10, 0, 0]);
    assert_eq!(shares(&mesh, TIERS, 5, || asking(&json!({ "only": ["p/flex"] }))).await, [0, 0, 5]);
    assert_eq!(shares(&mesh, TIERS, 5, || asking(&json!({ "order": ["p/priority"] }))).await, [0, 5, 0]);
}

#[tokio::test]
async fn priority_goes_first_falls_back_and_bills_what_served() {
    let mesh = tiers().start().await;
    for tier in ["priority", "fast"] {
        assert_eq!(served_by(&mesh, &tiered(tier)).await, "priority");
    }
    down(&mesh, "priority", 503);
    let response = mesh.post(CHAT, &tiered("priority")).await;
    let body = response.json();
    assert_eq!(body["provider"], "USUAL");
    let tokens = body["usage"]["total_tokens"].as_u64().expect("tokens");
    assert_eq!(body["usage"]["cost"], json!(2.0 * tokens as f64 / 1e6), "{}", body["usage"]);
    assert_eq!(mesh.hits("flex"), 0);
}

#[tokio::test]
async fn flex_never_falls_back() {
    let mesh = tiers().start().await;
    assert_eq!(shares(&mesh, TIERS, 5, || tiered("flex")).await, [0, 0, 5]);
    down(&mesh, "flex", 429);
    let response = mesh.post(CHAT, &tiered("flex")).await;
    assert_eq!((response.status, mesh.hits("usual"), mesh.hits("priority")), (429, 0, 0), "{}", response.text());
    // Where there is no flex tier the request is an ordinary one.
    let mesh = simple().provider("usual", |_| {}).start().await;
    assert_eq!(served_by(&mesh, &tiered("flex")).await, "usual");
}

#[tokio::test]
async fn variants_admit_the_tier_that_suits_them() {
    let mesh = tiers().start().await;
    for _ in 0..5 {
        assert_eq!(served_by(&mesh, &chat("m:floor", "hello")).await, "flex");
    }
    down(&mesh, "flex", 500);
    assert_eq!(served_by(&mesh, &chat("m:floor", "hello")).await, "usual", "the next cheapest");
    up(&mesh, "flex");
    let mut declined = chat("m:floor", "hello");
    declined["service_tier"] = json!("default");
    assert_eq!(served_by(&mesh, &declined).await, "usual");
    let before = mesh.hits("flex");
    for _ in 0..5 {
        assert_ne!(served_by(&mesh, &chat("m:nitro", "hello")).await, "flex");
    }
    assert_eq!(mesh.hits("flex"), before);
}

//! Tests `service_tier` at vendors whose files list their tiers.

use serde_json::json;
use tidegate_wire::Api;

use crate::exchange::{body, read, write};

#[test]
fn a_vendor_gets_every_tier_but_those_that_it_is_known_to_lack() {
    for (provider, model, tier, is_sent) in [
        ("together", "m", "priority", false),
        ("together", "m", "turbo", false),
        ("groq", "m", "priority", false),
        ("azure", "gpt-5.5", "scale", false),
        ("azure", "gpt-5.5-pro", "scale", false),
        ("groq", "m", "flex", true),
        ("groq", "m", "auto", true),
        ("azure", "gpt-5.5-pro", "priority", true),
        // A new tier, and a vendor whose tiers are not known.
        ("openai", "gpt-5.5", "turbo", true),
        ("nebius", "m", "priority", true),
    ] {
        for (api, history) in [(Api::Chat, "messages"), (Api::Responses, "input")] {
            let request = json!({ "model": "m", history: [{ "role": "user", "content": "a" }], "service_tier": tier });
            let written = write(&read(api, &request).expect("a valid request"), provider, model).expect("it can be written");
            assert_eq!(body(&written)["service_tier"] == tier, is_sent, "{api:?}: {tier} at {provider}");
            assert_eq!(written.dropped.contains(&"service_tier"), !is_sent, "{api:?}: {tier} at {provider}");
        }
    }
}

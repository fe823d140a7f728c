//! Routing preferences for a provider that is itself a gateway.

/// The members of `provider` that an aggregator upstream must honour too: data policy, price, quality. `None` when there are none.
pub(crate) fn provider_constraints(provider: &str) -> Option<Vec<u8>> {
    let mut preferences = super::limits::options_tree(provider.as_bytes());
    preferences.retain(|name, _| !PROVIDER_NAMES.contains(&name.as_str()));
    (!preferences.is_empty()).then(|| serde_json::Value::Object(preferences).to_string().into_bytes())
}

/// Members of `provider` that name providers. An aggregator upstream would read them as names of *its* providers.
const PROVIDER_NAMES: [&str; 5] = ["order", "only", "ignore", "allow_fallbacks", "options"];

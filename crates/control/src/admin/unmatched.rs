//! Entries of a key's `allowed_models` that match no model. They are no error, because a key may be there before its models are.

use serde_json::Value;
use tidegate_pattern::matches_pattern;
use tidegate_proto::Kind;

use crate::log::state::State;

/// A warning for each such entry in the JSON of a policy.
pub(super) fn warnings(policy: &[u8], state: &State) -> Vec<String> {
    let policy: Value = serde_json::from_slice(policy).unwrap_or_default();
    let entries = policy["allowed_models"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let unmatched = entries.filter(|entry| !matches(entry, state));
    unmatched.map(|entry| format!("`{entry}` in `allowed_models` matches no model. `GET /v1/models` lists them")).collect()
}

fn matches(entry: &str, state: &State) -> bool {
    let names = |kind| state.newest().of_kind(kind).map(|(id, _)| id.name());
    let spec = |body: &[u8]| serde_json::from_slice::<Value>(body).unwrap_or_default();
    let is_class = || entry.strip_prefix("auto/").is_some_and(|class| names(Kind::Class).any(|name| matches_pattern(class, name)));
    // Edges discover the models of an inference server, and a provider's slug is their author.
    let provider = entry.split_once('/').and_then(|(author, _)| state.get(Kind::Provider, author));
    let may_be_discovered = || provider.is_some_and(|provider| spec(&provider.body)["server"].is_object());
    let has_alias = |body: &[u8]| spec(body)["aliases"].as_array().is_some_and(|aliases| aliases.iter().any(|alias| alias == entry));
    names(Kind::Model).any(|slug| matches_pattern(entry, slug))
        || is_class()
        || may_be_discovered()
        || state.newest().of_kind(Kind::Model).any(|(_, model)| has_alias(&model.body))
}

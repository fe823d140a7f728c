//! Reads each model's reasoning settings from flags that are true, false or missing. A missing flag states nothing.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::json;
use tidegate_wire_core::{Effort, ListedReasoning, ThinkingOff, Vendor};

use super::entries;
use super::listings::candidates;
use super::spelling::Slugs;
use crate::import::ImportError;
use crate::rules::RULES;
use crate::{Listing, Listings};

#[derive(Default, Deserialize)]
#[serde(default)]
struct Flags {
    /// All efforts that the model accepts. It wins over the single flags.
    reasoning_effort_levels: Option<Vec<String>>,
    supports_none_reasoning_effort: Option<bool>,
    supports_minimal_reasoning_effort: Option<bool>,
    supports_low_reasoning_effort: Option<bool>,
    supports_xhigh_reasoning_effort: Option<bool>,
    supports_max_reasoning_effort: Option<bool>,
    thinking_always_on: Option<bool>,
    supports_between_tools_thinking: Option<bool>,
}

/// The text of `reasoning.jsonl`: one line for each model and provider in `catalog` about whose reasoning the list states anything.
pub fn reasoning(text: &str, catalog: &Listings) -> Result<String, ImportError> {
    let entries = entries(text)?;
    let today = &catalog.header.updated;
    let mut candidates = candidates(&entries, today);
    candidates.sort_by_cached_key(|candidate| std::cmp::Reverse(candidate.preference(today)));
    let slugs = Slugs::new(catalog.lines.iter().map(|line| line.model.as_str()), std::iter::empty());
    let mut by_model: BTreeMap<&str, Vec<(&str, Flags)>> = BTreeMap::new();
    for candidate in &candidates {
        if let Some(model) = slugs.of(&candidate.spelling) {
            by_model.entry(model).or_default().push((candidate.provider, serde_json::from_str(candidate.raw.get()).unwrap_or_default()));
        }
    }

    let mut lines = String::new();
    for scopes in catalog.lines.chunk_by(|a, b| a.provider == b.provider && a.model == b.model) {
        let listing = &scopes[0];
        let Some(hosts) = by_model.get(listing.model.as_str()) else { continue };
        let of =
            |is_host: &dyn Fn(&str) -> bool| hosts.iter().filter(|(host, _)| is_host(host)).map(|(_, flags)| flags).collect::<Vec<_>>();
        // A cloud runs a closed model as its author does. Hosts of open models differ.
        let is_author = |host: &str| Vendor::get(host).is_some_and(|vendor| vendor.info.is_author_of(&listing.model));
        let inherited = of(&|host| RULES.is_closed(&listing.model) && is_author(host));
        if let Some(line) = stated(listing, &of(&|host| host == listing.provider), &inherited) {
            lines.push_str(&json!(line).to_string());
            lines.push('\n');
        }
    }
    Ok(lines)
}

/// The first entry that states a fact wins.
fn stated(listing: &Listing, own: &[&Flags], of_author: &[&Flags]) -> Option<ListedReasoning> {
    let flags = [own, of_author].concat();
    // The list also flags efforts that LiteLLM turns into others: `minimal` at some clouds, and `none`, which is no level of Gemini.
    let takes = |effort: Effort| match effort {
        Effort::Minimal if !of_author.is_empty() => of_author.iter().find_map(|flags| flags.takes(effort)),
        Effort::None if listing.model.starts_with("google/gemini") => None,
        _ => flags.iter().find_map(|flags| flags.takes(effort)),
    };
    let efforts = |is_taken: bool| -> Vec<Effort> { Effort::ALL.into_iter().filter(|effort| takes(*effort) == Some(is_taken)).collect() };
    let has_between_tools = flags.iter().find_map(|flags| flags.supports_between_tools_thinking) == Some(true);
    let thinking_off = flags.iter().find_map(|flags| flags.thinking_always_on).map(|always_on| match always_on {
        true if has_between_tools => ThinkingOff::BetweenTools,
        true => ThinkingOff::Never,
        false => ThinkingOff::Disabled,
    });
    let line = ListedReasoning {
        provider: listing.provider.clone(),
        model: listing.model.clone(),
        upstream_model: listing.upstream_model.clone(),
        takes: efforts(true),
        rejects: efforts(false),
        thinking_off,
    };
    (!line.takes.is_empty() || !line.rejects.is_empty() || thinking_off.is_some()).then_some(line)
}

impl Flags {
    fn takes(&self, effort: Effort) -> Option<bool> {
        // An empty list is that of a model with a switch and no efforts.
        if let Some(levels) = self.reasoning_effort_levels.as_ref().filter(|levels| !levels.is_empty()) {
            return Some(levels.iter().any(|level| level == effort.as_str()));
        }
        match effort {
            Effort::None => self.supports_none_reasoning_effort,
            Effort::Minimal => self.supports_minimal_reasoning_effort,
            Effort::Low => self.supports_low_reasoning_effort,
            Effort::Medium | Effort::High => None,
            Effort::Xhigh => self.supports_xhigh_reasoning_effort,
            Effort::Max => self.supports_max_reasoning_effort,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    /// The lines for a list with these entries, by provider.
    fn imported(list: &Value) -> BTreeMap<String, ListedReasoning> {
        let text = reasoning(&list.to_string(), Listings::shipped()).unwrap();
        let lines = text.lines().map(|line| serde_json::from_str::<ListedReasoning>(line).unwrap());
        lines.map(|line| (line.provider.clone(), line)).collect()
    }

    #[test]
    fn a_cloud_has_the_flags_of_the_author_unless_it_states_its_own() {
        let lines = imported(&json!({
            "claude-sonnet-5-5": { "litellm_provider": "anthropic", "mode": "chat", "thinking_always_on": true,
                "supports_between_tools_thinking": true, "supports_max_reasoning_effort": true },
            "vertex_ai/claude-sonnet-5-5": { "litellm_provider": "vertex_ai-anthropic_models", "mode": "chat",
                "supports_max_reasoning_effort": false, "supports_minimal_reasoning_effort": true },
        }));
        assert_eq!(lines["anthropic"].takes, [Effort::Max]);
        assert_eq!(lines["anthropic"].rejects, []);
        assert_eq!(lines["google-vertex"].takes, [], "only the author's entry grants `minimal`");
        assert_eq!(lines["google-vertex"].rejects, [Effort::Max]);
        assert_eq!(lines["google-vertex"].thinking_off, Some(ThinkingOff::BetweenTools));
    }

    #[test]
    fn a_list_of_levels_states_every_effort_and_only_for_its_host() {
        let entry = |levels: Value| json!({ "moonshot/kimi-k3": { "litellm_provider": "moonshot", "mode": "chat", "reasoning_effort_levels": levels } });
        let lines = imported(&entry(json!(["low", "high", "max"])));
        assert_eq!(lines.keys().collect::<Vec<_>>(), ["moonshot"]);
        assert_eq!(lines["moonshot"].rejects, [Effort::None, Effort::Minimal, Effort::Medium, Effort::Xhigh]);
        assert!(imported(&entry(json!([]))).is_empty());
    }
}

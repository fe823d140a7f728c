//! The reasoning settings of the catalog's models, as its price list states them.
//!
//! `reasoning.jsonl` is generated with the catalog. It corrects the version ranges of the vendors' files, which remain for the models and
//! efforts that the list says nothing about.

use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use crate::{
    quirks::{ModelName, Quirks, ThinkingOff},
    reasoning::Effort,
    vendor::{CUSTOM, Vendor},
};

/// One line: what the list states of one model at one provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListedReasoning {
    pub provider: String,
    pub model: String,
    pub upstream_model: String,
    /// The efforts that it is known to accept.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub takes: Vec<Effort>,
    /// The efforts that it is known to reject.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rejects: Vec<Effort>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub thinking_off: Option<ThinkingOff>,
}

/// Corrects the `quirks` that the vendors' files give `model` at the built-in provider `vendor`, or at a [`CUSTOM`] one.
pub(crate) fn correct(quirks: &mut Quirks, vendor: &str, model: ModelName<'_>) {
    // A family has efforts at a custom provider only if its file says that it has the same ones everywhere.
    let is_as_at_author = vendor == CUSTOM && !quirks.efforts.is_empty();
    let is_of_author = |line: &ListedReasoning| Vendor::get(&line.provider).is_some_and(|file| file.info.is_author_of(&line.model));
    let find = |is_named: &dyn Fn(&ListedReasoning) -> bool| {
        SHIPPED.iter().find(|line| is_named(line) && (line.provider == vendor || (is_as_at_author && is_of_author(line))))
    };
    let Some(line) = find(&|line| line.upstream_model == model.upstream).or_else(|| find(&|line| line.model == model.slug)) else { return };

    if !quirks.efforts.is_empty() || !line.rejects.is_empty() {
        let takes = |effort: &Effort| line.takes.contains(effort) || (quirks.takes(*effort) && !line.rejects.contains(effort));
        quirks.efforts = Effort::ALL.into_iter().filter(takes).collect();
    }
    quirks.thinking_off = line.thinking_off.unwrap_or(quirks.thinking_off);
}

static SHIPPED: LazyLock<Vec<ListedReasoning>> = LazyLock::new(|| {
    let read = |line| tidegate_json::from_str(line).expect("the file is part of the build and a test reads it");
    include_str!("../reasoning.jsonl").lines().map(read).collect()
});

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Dialect, ProviderCatalog, ProviderInfo};

    fn quirks(provider: &str, model: &str) -> Quirks {
        let custom = ProviderInfo::new("own", "Own", "http://localhost", Dialect::AnthropicMessages);
        ProviderCatalog::shipped().get(provider).unwrap_or(&custom).quirks_of(ModelName { slug: "house/model", upstream: model })
    }

    #[test]
    fn the_list_says_how_a_model_stops_thinking() {
        for provider in ["anthropic", "own"] {
            assert_eq!(quirks(provider, "claude-sonnet-5").thinking_off, ThinkingOff::Disabled);
            assert_eq!(quirks(provider, "claude-sonnet-5-5").thinking_off, ThinkingOff::BetweenTools);
            assert_eq!(quirks(provider, "claude-sonnet-5-6").thinking_off, ThinkingOff::Never);
            assert_eq!(quirks(provider, "claude-fable-5").thinking_off, ThinkingOff::Never);
        }
    }

    #[test]
    fn the_list_adds_and_removes_efforts() {
        assert!(quirks("openai", "gpt-6.1-terra").takes(Effort::None), "its version's range lacks it");
        assert_eq!(quirks("openai", "gpt-5.5-pro").efforts, [Effort::Medium, Effort::High, Effort::Xhigh]);
        assert!(quirks("openai", "gpt-5.6").takes(Effort::Max), "the list does not say");
    }

    #[test]
    fn a_model_that_the_list_lacks_has_its_versions_range() {
        assert_eq!(quirks("anthropic", "claude-sonnet-9").thinking_off, ThinkingOff::Never);
        assert!(!quirks("openai", "gpt-9").takes(Effort::None));
    }
}

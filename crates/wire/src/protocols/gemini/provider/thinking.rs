//! Translates the client's reasoning settings into Gemini's thinking configuration.

use bytes::BytesMut;
use serde::Deserialize;
use tidegate_json::{Json, Text};

use crate::model::{
    call::RequestFacts,
    canonical::Request,
    error::RequestError,
    quirks::{Quirks, ReasoningStyle, ThinkingStyle, TokenRange},
    reasoning::{Bounds, Effort, Thinking},
    target::Target,
};

/// Output limit from which a budget is calculated if neither the client nor the catalog gives one; it is that of the 2.5 models.
const DEFAULT_MAX_TOKENS: u32 = 65_536;

/// The budgets that a model accepts if nothing else is known about it.
const ANY_BUDGET: TokenRange = TokenRange { least: 1, most: 24_576, off: 0 };

/// The `thinkingConfig` object.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ThinkingConfig {
    pub(super) budget: Option<u32>,
    pub(super) level: Option<Effort>,
    pub(super) include_thoughts: bool,
    /// Whether this differs from what the client asked for.
    pub(super) changed: bool,
}

impl ThinkingConfig {
    /// Writes the object.
    pub(super) fn write(&self, json: &mut Json<'_>) {
        json.open_object();
        if let Some(budget) = self.budget {
            json.key("thinkingBudget");
            json.integer(budget);
        }
        if let Some(level) = self.level {
            json.string_at("thinkingLevel", level.as_str());
        }
        if self.include_thoughts {
            json.key("includeThoughts");
            json.boolean(true);
        }
        json.close_object();
    }
}

/// What happens to a client's own `thinkingConfig`.
pub(crate) enum Fitted {
    AsSent,
    /// The nearest setting that the model accepts.
    Changed(BytesMut),
    /// The model does not think, or has no setting for it.
    Unable,
}

/// Changes the `thinkingConfig` of `call`, which itself speaks this API, into what the model accepts.
pub(crate) fn fitted(own: &str, call: &RequestFacts, target: &Target<'_>) -> Result<Fitted, RequestError> {
    #[derive(Deserialize)]
    struct Own<'a> {
        #[serde(borrow, default, alias = "thinking_level", rename = "thinkingLevel")]
        level: Option<Text<'a>>,
        #[serde(default, alias = "thinking_budget", rename = "thinkingBudget")]
        budget: Option<i64>,
    }

    let quirks = target.quirks;
    let able = (target.supports)("reasoning") && quirks.reasoning != ReasoningStyle::None && quirks.thinking != ThinkingStyle::None;
    // If it cannot be read, Google decides what is wrong with it.
    let Ok(Own { level, budget }) = tidegate_json::from_str(own) else { return Ok(Fitted::AsSent) };
    let range = quirks.thinking_budget.unwrap_or(ANY_BUDGET);
    let is_taken = match (level.and_then(|level| Effort::parse(&level.to_ascii_lowercase())), budget) {
        _ if !able => false,
        (Some(level), _) => quirks.thinking != ThinkingStyle::Budget && (quirks.efforts.is_empty() || quirks.efforts.contains(&level)),
        // Without a level and with no or a negative budget, the model decides.
        (None, None | Some(..0)) => true,
        (None, Some(0)) => quirks.thinking == ThinkingStyle::Budget && range.off == 0,
        (None, Some(tokens)) if quirks.thinking == ThinkingStyle::Budget => (range.least.into()..=range.most.into()).contains(&tokens),
        (None, Some(_)) => quirks.thinking == ThinkingStyle::EffortOrBudget,
    };
    if is_taken {
        return Ok(Fitted::AsSent);
    }
    let request = Request::parse(call)?;
    let Ok(config) = config(&request, request.thinking()?, quirks, target.max_output, able) else { return Ok(Fitted::Unable) };
    if config == ThinkingConfig::default() {
        return Ok(Fitted::Unable);
    }
    let mut out = BytesMut::new();
    config.write(&mut Json::new(&mut out));
    Ok(Fitted::Changed(out))
}

/// The configuration for what the client wants; `Err` if the client asked for reasoning that the model cannot have. `able` is false if the
/// endpoint does not reason.
pub(super) fn config(
    request: &Request<'_>,
    wish: Thinking,
    quirks: &Quirks,
    cap: Option<u32>,
    able: bool,
) -> Result<ThinkingConfig, Unable> {
    let style = if able { quirks.thinking } else { ThinkingStyle::None };
    let range = quirks.thinking_budget.unwrap_or(ANY_BUDGET);
    let bounds = Bounds { least: range.least, most: range.most };
    let visible = !request.hides_reasoning();
    let budget = |budget| ThinkingConfig { budget: Some(budget), include_thoughts: visible, ..ThinkingConfig::default() };
    let level = |effort: Effort| {
        let nearest = effort.nearest(&quirks.efforts).unwrap_or(effort);
        ThinkingConfig { level: Some(nearest), include_thoughts: visible, changed: nearest != effort, ..ThinkingConfig::default() }
    };
    let max_tokens = request.max_output.or(cap).unwrap_or(DEFAULT_MAX_TOKENS);
    match (wish, style) {
        (Thinking::Unset | Thinking::Off, ThinkingStyle::None) => Ok(ThinkingConfig::default()),
        (Thinking::Effort(_) | Thinking::Budget(_), ThinkingStyle::None) => Err(Unable),
        (Thinking::Unset, _) => Ok(ThinkingConfig { include_thoughts: visible && quirks.thinks_unasked, ..ThinkingConfig::default() }),
        (Thinking::Off, ThinkingStyle::Budget) => {
            Ok(ThinkingConfig { budget: Some(range.off), changed: range.off > 0, ..ThinkingConfig::default() })
        }
        (Thinking::Off, ThinkingStyle::EffortOrBudget | ThinkingStyle::Effort) => {
            Ok(ThinkingConfig { include_thoughts: false, ..level(Effort::None) })
        }
        (Thinking::Effort(effort), ThinkingStyle::Budget) => Ok(budget(effort.budget(max_tokens, bounds))),
        (Thinking::Effort(effort), ThinkingStyle::EffortOrBudget | ThinkingStyle::Effort) => Ok(level(effort)),
        (Thinking::Budget(tokens), ThinkingStyle::Budget) => Ok(budget(bounds.clamp(tokens))),
        // The model still understands budgets besides levels, and a budget is closer to what was asked for than a level.
        (Thinking::Budget(tokens), ThinkingStyle::EffortOrBudget) => Ok(budget(tokens)),
        (Thinking::Budget(tokens), ThinkingStyle::Effort) => Ok(level(Effort::covering(tokens, max_tokens))),
    }
}

/// The model does not think.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Unable;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{
        call::{ChatCall, ReadLimits},
        dialect::Dialect,
        provider::ProviderInfo,
        quirks::ModelName,
    };

    fn thinking(model: &str, extra: &str) -> Result<ThinkingConfig, Unable> {
        let body = format!(r#"{{"messages":[{{"role":"user","content":"x"}}],"max_tokens":10000{extra}}}"#);
        let call = ChatCall::read(body.into(), &ReadLimits::default()).unwrap();
        let request = Request::parse(&call).unwrap();
        let info = ProviderInfo::new("a", "A", "https://a.example", Dialect::Gemini);
        let quirks = info.quirks_of(ModelName { slug: model, upstream: model });
        config(&request, request.thinking().unwrap(), &quirks, None, true)
    }

    fn budget(tokens: u32) -> Result<ThinkingConfig, Unable> {
        Ok(ThinkingConfig { budget: Some(tokens), include_thoughts: true, ..ThinkingConfig::default() })
    }

    fn level(effort: Effort, changed: bool) -> Result<ThinkingConfig, Unable> {
        Ok(ThinkingConfig { level: Some(effort), include_thoughts: true, changed, ..ThinkingConfig::default() })
    }

    #[test]
    fn older_thinkers_get_a_budget_in_their_bounds() {
        assert_eq!(thinking("gemini-2.5-pro", r#","reasoning":{"effort":"high"}"#), budget(8000));
        assert_eq!(thinking("gemini-2.5-pro", r#","reasoning":{"max_tokens":99999}"#), budget(32_768));
        assert_eq!(thinking("gemini-2.5-flash-lite", r#","reasoning":{"max_tokens":5}"#), budget(512));
    }

    #[test]
    fn newer_thinkers_get_the_nearest_level() {
        assert_eq!(thinking("gemini-3-pro-preview", r#","reasoning":{"effort":"medium"}"#), level(Effort::High, true));
        assert_eq!(thinking("gemini-3-flash", r#","reasoning":{"effort":"minimal"}"#), level(Effort::Minimal, false));
        assert_eq!(thinking("gemini-3.1-pro", r#","reasoning":{"effort":"xhigh"}"#), level(Effort::High, true));
        assert_eq!(thinking("gemini-3-pro", r#","reasoning":{"max_tokens":2000}"#), budget(2000));
    }

    #[test]
    fn off_is_the_least_the_model_accepts() {
        let off = r#","reasoning":{"effort":"none"}"#;
        let config = |budget, level, changed| Ok(ThinkingConfig { budget, level, include_thoughts: false, changed });
        assert_eq!(thinking("gemini-2.5-flash", off), config(Some(0), None, false));
        assert_eq!(thinking("gemini-2.5-pro", off), config(Some(128), None, true));
        assert_eq!(thinking("gemini-3-pro", off), config(None, Some(Effort::Low), true));
    }

    #[test]
    fn what_cannot_think_says_so() {
        assert_eq!(thinking("gemini-2.0-flash", r#","reasoning":{"enabled":true}"#), Err(Unable));
        assert_eq!(thinking("gemini-2.0-flash", ""), Ok(ThinkingConfig::default()));
    }
}

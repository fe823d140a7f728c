//! Reads the requested reasoning effort from any of the fields in which a client may give it.

use serde::Deserialize;

use super::RequestFacts;
use crate::{
    field::Field,
    reasoning::{Effort, Thinking},
};

/// The part of the `reasoning` object that can be translated for vendors.
#[derive(Debug, Default, Deserialize)]
struct Wish {
    effort: Option<String>,
    max_tokens: Option<u32>,
    enabled: Option<bool>,
}

impl RequestFacts {
    /// The effort that the request asks for, also by a budget of tokens; `None` if it leaves that to the model.
    pub fn reasoning_effort(&self) -> Option<Effort> {
        Some(match self.thinking() {
            Thinking::Unset => return None,
            Thinking::Off => Effort::None,
            Thinking::Effort(effort) => effort,
            Thinking::Budget(..=2_048) => Effort::Low,
            Thinking::Budget(..=8_192) => Effort::Medium,
            Thinking::Budget(_) => Effort::High,
        })
    }

    /// Combines the spellings: `reasoning` wins over the shorthand, and the shorthand over the old flag.
    pub fn thinking(&self) -> Thinking {
        let wish: Wish = self.raw(Field::Reasoning).and_then(|raw| tidegate_json::from_str(raw).ok()).unwrap_or_default();
        let shorthand = || self.raw(Field::ReasoningEffort).map(|raw| raw.trim_matches('"').to_owned());
        if wish.enabled == Some(false) {
            return Thinking::Off;
        }
        if let Some(effort) = wish.effort.or_else(shorthand).and_then(|name| Effort::parse(&name)) {
            return if effort == Effort::None { Thinking::Off } else { Thinking::Effort(effort) };
        }
        match (wish.max_tokens, wish.enabled) {
            (Some(0), _) => Thinking::Off,
            (Some(tokens), _) => Thinking::Budget(tokens),
            (None, Some(true)) => Thinking::Effort(Effort::Medium),
            // `include_reasoning` says whether reasoning is shown, not whether the model thinks.
            (None, _) => Thinking::Unset,
        }
    }
}

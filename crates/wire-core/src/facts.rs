//! The metadata of a response, apart from its text. The readers of all dialects share these types.

use std::{borrow::Cow, sync::Arc};

use tidegate_json::Json;
use tidegate_ledger::{Metered, Usage};

use crate::{failure::Failure, quirks::ReasoningPlace};

/// The identity that the gateway writes over the upstream's own, in every response and every chunk.
#[derive(Debug, Clone)]
pub struct Stamp {
    /// Our generation id (`gen-…`), which replaces the upstream's `id`.
    pub generation_id: Arc<str>,
    /// The slug of the model that responds.
    pub model: Arc<str>,
    /// The provider's display name.
    pub provider: Arc<str>,
    /// Unix seconds, used if the upstream gives no creation time.
    pub created: u64,
}

/// Facts that are collected while a response passes through. They grow with the stream and are final at its end.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Facts {
    /// The upstream's counts. A report replaces the counts that it has; reports are never added up.
    pub usage: Option<Usage>,
    /// See [`crate::Quirks::total_has_more_input`].
    pub total_has_more_input: bool,
    /// Whether the upstream was asked to report usage, so that its absence is worth noticing.
    pub usage_expected: bool,
    /// Normalised reason of the first choice that ended.
    pub finish_reason: Option<FinishReason>,
    /// The upstream's own word for this reason.
    pub native_finish_reason: Option<String>,
    /// Whether some text, reasoning or tool call was produced.
    pub content_seen: bool,
    /// Whether there was output that only a client of the provider's own API receives, such as a server tool's call.
    pub has_untranslated: bool,
    /// Where a chat completion had its reasoning.
    pub reasoning_in: ReasoningPlace,
    /// Whether the model has refused in the field for that. The finish reason is then an ordinary one.
    pub has_refusal: bool,
    /// Number of tool calls that have begun, over all choices.
    pub tool_calls: u32,
    /// The upstream's id of the generation.
    pub upstream_id: Option<String>,
    /// Service tier that the upstream says it used.
    pub service_tier: Option<String>,
    /// What an aggregator upstream says it charged: decimal text in US dollars.
    pub upstream_cost: Option<String>,
    /// Bytes of generated text, reasoning and tool arguments as they were on the wire (escapes included).
    pub output_bytes: u64,
    /// `output_bytes` when a stream last ended a block or an item. While both are equal, only its usage may be to come.
    pub ended_at_bytes: Option<u64>,
    /// The text that the upstream says it stopped at. It may be a token of the chat template, and not one of the client's stop sequences.
    pub stop_sequence: Option<Box<str>>,
    /// What the upstream bills beyond `usage`. Boxed: most responses have none.
    pub extras: Option<Box<Extras>>,
}

/// What a response reports about its price, beyond the token counts of [`Usage`] and the service tier.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Extras {
    /// Other units, such as web searches. A quantity of 0 says that the unit was counted.
    pub metered: Vec<Metered>,
    /// Model calls whose tokens are not in the usage.
    pub steps: Vec<Step>,
    /// Anthropic's `speed`.
    pub speed: Option<String>,
    /// Anthropic's `inference_geo`, if it names a region.
    pub region: Option<String>,
    /// Perplexity's `search_context_size`.
    pub search_context_size: Option<String>,
    /// The IDs of the containers in which the provider has run code.
    pub containers: Vec<String>,
    /// The provider has refused, and bills the prompt although there may be no output.
    pub is_billed_refusal: bool,
}

/// An additional model call that the provider made for a response.
#[derive(Debug, Clone, PartialEq)]
pub struct Step {
    /// The provider's name for it, such as `compaction`.
    pub kind: String,
    /// The provider's name of its model, if it is reported.
    pub model: Option<String>,
    /// Its tokens.
    pub usage: Usage,
}

impl Facts {
    /// Fails a translated response of which the client would get nothing, although the model has produced something and ended as usual.
    pub fn check_delivered(&self, has_content: bool) -> Result<(), Failure> {
        let has_reason = matches!(self.finish_reason, Some(FinishReason::Length | FinishReason::ContentFilter | FinishReason::Error));
        if self.has_untranslated && !has_content && !has_reason {
            return Err(Failure::untranslated());
        }
        Ok(())
    }

    /// Whether a finished response has neither output nor output tokens, and no limit, filter or refusal explains that.
    pub fn is_unexplained_empty(&self) -> bool {
        if self.content_seen || self.has_refusal {
            return false;
        }
        let Some(reason) = self.finish_reason else { return true };
        // An unknown word counts as `Stop`, and may be that of a new filter.
        let is_normal =
            self.native_finish_reason.as_deref().is_none_or(|word| NORMAL_STOPS.iter().any(|one| one.eq_ignore_ascii_case(word)));
        let has_tokens = self.usage.is_some_and(|usage| usage.completion_tokens > 0);
        matches!(reason, FinishReason::Stop | FinishReason::ToolCalls) && is_normal && !has_tokens && self.stop_sequence.is_none()
    }

    pub fn extras(&mut self) -> &mut Extras {
        self.extras.get_or_insert_default()
    }

    /// Replaces the quantity of `unit`.
    pub fn set_metered(&mut self, unit: impl Into<Cow<'static, str>>, quantity: u64) {
        *self.metered(unit.into()) = quantity;
    }

    /// Like [`Facts::set_metered`], but 0 is a placeholder, which erases nothing.
    #[inline]
    pub fn report_metered(&mut self, unit: &'static str, quantity: u64) {
        if quantity > 0 {
            self.set_metered(unit, quantity);
        }
    }

    /// Replaces the number of tokens that only a total has, and returns the earlier one. A later report may explain them.
    pub fn replace_unexplained(&mut self, tokens: u64) -> u64 {
        let known = self.extras.iter_mut().flat_map(|extras| &mut extras.metered).find(|metered| metered.unit == UNEXPLAINED_TOKENS);
        let earlier = known.map_or(0, |known| std::mem::take(&mut known.quantity));
        self.report_metered(UNEXPLAINED_TOKENS, tokens);
        earlier
    }

    /// Like [`Facts::report_metered`], for the counts of tokens.
    #[inline]
    pub fn report_usage(&mut self, later: Usage) {
        self.usage = Some(self.usage.map_or(later, |earlier| updated(&earlier, &later)));
    }

    /// Counts one more use of `unit`.
    pub fn count_metered(&mut self, unit: &'static str) {
        let quantity = self.metered(unit.into());
        *quantity = quantity.saturating_add(1);
    }

    fn metered(&mut self, unit: Cow<'static, str>) -> &mut u64 {
        let metered = &mut self.extras().metered;
        let unit = if metered.len() < MAX_UNITS || metered.iter().any(|known| known.unit == unit) { unit } else { "other".into() };
        let at = metered.iter().position(|known| known.unit == unit).unwrap_or_else(|| {
            metered.push(Metered { unit, quantity: 0 });
            metered.len() - 1
        });
        &mut metered[at].quantity
    }
}

fn updated(earlier: &Usage, later: &Usage) -> Usage {
    let latest = |count: fn(&Usage) -> u64| if count(later) > 0 { count(later) } else { count(earlier) };
    let prompt_tokens = latest(|usage| usage.prompt_tokens);
    let completion_tokens = latest(|usage| usage.completion_tokens);
    Usage {
        prompt_tokens,
        cached_tokens: latest(|usage| usage.cached_tokens).min(prompt_tokens),
        cache_write_tokens: latest(|usage| usage.cache_write_tokens).min(prompt_tokens),
        cache_write_1h_tokens: latest(|usage| usage.cache_write_1h_tokens),
        completion_tokens,
        reasoning_tokens: latest(|usage| usage.reasoning_tokens).min(completion_tokens),
        audio_tokens: latest(|usage| usage.audio_tokens),
        ..*later
    }
}

/// The unit for tokens that only a reported total has. They are priced as input or output; the unit has no price, which flags the record.
pub const UNEXPLAINED_TOKENS: &str = "unexplained_tokens";

/// The providers' words for a model that has ended its turn by itself.
const NORMAL_STOPS: [&str; 8] = ["stop", "end_turn", "completed", "complete", "eos", "eos_token", "tool_calls", "tool_use"];
/// Providers choose the names of some units. Those beyond this number become the unit `other`, which has no price.
const MAX_UNITS: usize = 32;

/// Why a generation ended, in the five values that clients can rely on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum FinishReason {
    /// The model was finished, or a stop sequence was reached.
    Stop,
    /// The token limit was reached.
    Length,
    /// The model wants tools to be called.
    ToolCalls,
    /// A filter or a refusal ended the response.
    ContentFilter,
    /// The upstream failed while it generated.
    Error,
}

impl FinishReason {
    /// The word on the wire.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Stop => "stop",
            Self::Length => "length",
            Self::ToolCalls => "tool_calls",
            Self::ContentFilter => "content_filter",
            Self::Error => "error",
        }
    }

    /// Normalises an upstream's word. Vendors differ in case and spelling. An unknown word counts as an ordinary stop, because the response before
    /// it is complete; the client also gets the original word.
    pub fn from_native(native: &str) -> Self {
        let mut lower = [0_u8; 40];
        let Some(word) = lower.get_mut(..native.len()) else { return Self::Stop };
        word.copy_from_slice(native.as_bytes());
        word.make_ascii_lowercase();
        match &*word {
            b"length"
            | b"max_tokens"
            | b"max_output_tokens"
            | b"model_length"
            | b"max_length"
            | b"token_limit"
            | b"context_length"
            | b"model_context_window_exceeded"
            | b"insufficient_context"
            | b"continuation"
            | b"pause_turn" => Self::Length,
            b"tool_calls" | b"tool_call" | b"tool_use" | b"function_call" | b"function_calls" => Self::ToolCalls,
            b"content_filter"
            | b"content_filtered"
            | b"safety"
            | b"refusal"
            | b"recitation"
            | b"blocklist"
            | b"prohibited_content"
            | b"spii"
            | b"sensitive"
            | b"guardrail_intervened"
            | b"image_safety"
            | b"language"
            | b"error_toxic" => Self::ContentFilter,
            b"error"
            | b"error_limit"
            | b"network_error"
            | b"insufficient_system_resource"
            | b"server_error"
            | b"server_timeout"
            | b"schema_enforcement_failed"
            | b"malformed_function_call"
            | b"unexpected_tool_call"
            | b"too_many_tool_calls"
            | b"malformed_response"
            | b"abort"
            | b"aborted"
            | b"repetition_truncation" => Self::Error,
            _ => Self::Stop,
        }
    }
}

/// What the gateway adds at the end of a response.
#[derive(Debug, Clone, Copy, Default)]
pub struct Closing<'a> {
    /// Money; left out of `usage` when unknown.
    pub cost: Option<Cost<'a>>,
    /// Router metadata as raw JSON, for clients that asked for it.
    pub metadata: Option<&'a str>,
    /// Name of the field that carries the metadata, such as `openrouter_metadata`.
    pub metadata_field: &'a str,
    /// The end of the response, in Unix seconds.
    pub now: u64,
}

/// The cost of one response. Every amount is the text of a decimal JSON number in US dollars.
#[derive(Debug, Clone, Copy)]
pub struct Cost<'a> {
    /// What the client is charged.
    pub total: &'a str,
    /// What the upstream charges.
    pub upstream: &'a str,
    /// The upstream's charge for the prompt.
    pub upstream_prompt: &'a str,
    /// The upstream's charge for the completion.
    pub upstream_completion: &'a str,
    /// Whether the client's own provider key was used.
    pub is_byok: bool,
}

impl Cost<'_> {
    /// Writes the fields that a `usage` object has for money.
    pub fn write(&self, usage: &mut Json<'_, Vec<u8>>) {
        usage.raw_at("cost", self.total.as_bytes());
        usage.raw_at("is_byok", if self.is_byok { b"true" } else { b"false" });
        let details = usage.key("cost_details");
        details.push(b'{');
        let mut fields = Json::new(details);
        fields.raw_at("upstream_inference_cost", self.upstream.as_bytes());
        fields.raw_at("upstream_inference_prompt_cost", self.upstream_prompt.as_bytes());
        fields.raw_at("upstream_inference_completions_cost", self.upstream_completion.as_bytes());
        details.push(b'}');
    }
}

/// The prefix of the ids that the gateway gives to tool calls that have none.
pub const OWN_CALL_ID: &str = "call_tg_";

/// An id for the `number`th call of a response.
pub fn own_call_id(stamp: &Stamp, choice: u32, number: u32) -> String {
    let generation = stamp.generation_id.strip_prefix("gen-").unwrap_or(&stamp.generation_id);
    format!("{OWN_CALL_ID}{generation}_{choice}_{number}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn native_reasons_of_the_known_vendors_are_normalised() {
        for (native, normal) in [
            ("stop", FinishReason::Stop),
            ("end_turn", FinishReason::Stop),
            ("eos", FinishReason::Stop),
            ("STOP", FinishReason::Stop),
            ("max_tokens", FinishReason::Length),
            ("MAX_TOKENS", FinishReason::Length),
            ("tool_use", FinishReason::ToolCalls),
            ("function_call", FinishReason::ToolCalls),
            ("SAFETY", FinishReason::ContentFilter),
            ("insufficient_system_resource", FinishReason::Error),
            ("a word that is far longer than any finish reason has ever been", FinishReason::Stop),
        ] {
            assert_eq!(FinishReason::from_native(native), normal, "{native}");
        }
    }
}

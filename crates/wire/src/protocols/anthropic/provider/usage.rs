//! The API's token counts. `input_tokens` does not include cached tokens.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, value::RawValue};

use tidegate_json::Text;
use tidegate_ledger::Usage;

use crate::model::facts::{Facts, Step};

/// The `usage` object of a response or of a stream event. A stream reports twice: the input tokens with the first event, and all counts, as totals,
/// with the last one.
#[derive(Debug, Default, Deserialize)]
pub(super) struct Reported<'a> {
    #[serde(default)]
    input_tokens: Option<u64>,
    #[serde(default)]
    cache_creation_input_tokens: Option<u64>,
    #[serde(default)]
    cache_read_input_tokens: Option<u64>,
    #[serde(default)]
    cache_creation: Option<CacheCreation>,
    #[serde(default)]
    output_tokens: Option<u64>,
    #[serde(default)]
    output_tokens_details: Option<OutputDetails>,
    #[serde(borrow, default)]
    service_tier: Option<Text<'a>>,
    #[serde(borrow, default)]
    speed: Option<Text<'a>>,
    #[serde(borrow, default)]
    inference_geo: Option<Text<'a>>,
    /// Uses of server tools, such as `web_search_requests`.
    #[serde(default)]
    server_tool_use: Option<BTreeMap<String, Value>>,
    /// Every model call of the response.
    #[serde(borrow, default)]
    iterations: Option<Vec<&'a RawValue>>,
}

/// The fields that an entry of `iterations` has beside its counts.
#[derive(Deserialize)]
struct Iteration {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default)]
    model: Option<String>,
}

impl Reported<'_> {
    fn note_extras(&self, facts: &mut Facts) {
        if let Some(speed) = &self.speed {
            facts.extras().speed = Some(speed.to_string());
        }
        if let Some(region) = self.inference_geo.as_deref().filter(|region| !matches!(*region, "" | "global" | "not_available")) {
            facts.extras().region = Some(region.to_owned());
        }
        for (name, uses) in self.server_tool_use.iter().flatten() {
            if let Some(uses) = uses.as_u64().filter(|uses| *uses > 0) {
                facts.set_metered(name.strip_suffix("_requests").unwrap_or(name).to_owned(), uses);
            }
        }
        if let Some(iterations) = &self.iterations {
            let steps = iterations.iter().filter_map(|iteration| step(iteration, facts)).collect();
            facts.extras().steps = steps;
        }
    }
}

/// An iteration whose tokens are not in the top-level counts, which cover only those that wrote the message.
fn step(iteration: &RawValue, facts: &mut Facts) -> Option<Step> {
    let (Ok(Iteration { kind, model }), Ok(reported)) =
        (tidegate_json::from_str(iteration.get()), tidegate_json::from_str(iteration.get()))
    else {
        facts.set_metered("unreadable_iteration", 1);
        return None;
    };
    let mut counts = Counts::default();
    counts.add(&reported);
    (!matches!(&*kind, "message" | "fallback_message")).then(|| Step { kind, model, usage: counts.usage() })
}

#[derive(Debug, Deserialize)]
struct CacheCreation {
    #[serde(default)]
    ephemeral_5m_input_tokens: Option<u64>,
    #[serde(default)]
    ephemeral_1h_input_tokens: Option<u64>,
}

#[derive(Debug, Deserialize)]
struct OutputDetails {
    #[serde(default, alias = "thinking_tokens")]
    reasoning_tokens: Option<u64>,
}

/// The counts reported so far.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counts {
    input: u64,
    cache_read: u64,
    cache_write_1h: u64,
    cache_write: u64,
    output: u64,
    reasoning: u64,
}

impl Counts {
    /// Adds a report, and updates `facts`.
    pub(super) fn absorb(&mut self, reported: &Reported<'_>, facts: &mut Facts) {
        self.add(reported);
        if let Some(tier) = &reported.service_tier {
            // The client's dialect has another name for the ordinary tier.
            let tier = if &**tier == "standard" { "default" } else { tier };
            facts.service_tier = Some(tier.to_owned());
        }
        reported.note_extras(facts);
        facts.usage = Some(self.usage());
    }

    /// A report replaces the counts that it has. A 0 is a placeholder, unless the report shows that tokens have moved to another count.
    fn add(&mut self, reported: &Reported<'_>) {
        // After a compaction, the first event has the counts of that step, and the last one those of the message.
        let is_final = reported.iterations.as_ref().is_some_and(|iterations| !iterations.is_empty());
        let replace = |count: &mut u64, reported: Option<u64>| *count = reported.filter(|later| *later > 0 || is_final).unwrap_or(*count);
        // Kimi and other copies of the API begin with the whole prompt as `input_tokens`, and split off the cached part at the end.
        let splits_off_cache =
            reported.cache_read_input_tokens > Some(self.cache_read) || reported.cache_creation_input_tokens > Some(self.cache_write);
        match reported.input_tokens {
            Some(input) if splits_off_cache => self.input = input,
            input => replace(&mut self.input, input),
        }
        replace(&mut self.cache_read, reported.cache_read_input_tokens);
        let split = reported.cache_creation.as_ref();
        let for_an_hour = split.and_then(|split| split.ephemeral_1h_input_tokens);
        let sum = split.map(|split| split.ephemeral_5m_input_tokens.unwrap_or(0).saturating_add(for_an_hour.unwrap_or(0)));
        replace(&mut self.cache_write, reported.cache_creation_input_tokens.max(sum));
        replace(&mut self.cache_write_1h, for_an_hour);
        replace(&mut self.output, reported.output_tokens);
        replace(&mut self.reasoning, reported.output_tokens_details.as_ref().and_then(|details| details.reasoning_tokens));
    }

    fn usage(&self) -> Usage {
        Usage {
            prompt_tokens: self.input.saturating_add(self.cache_read).saturating_add(self.cache_write),
            cached_tokens: self.cache_read,
            cache_write_tokens: self.cache_write,
            cache_write_1h_tokens: self.cache_write_1h.min(self.cache_write),
            completion_tokens: self.output,
            reasoning_tokens: self.reasoning.min(self.output),
            ..Usage::default()
        }
    }
}

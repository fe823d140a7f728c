//! LiteLLM's `model_prices_and_context_window.json`: a flat mapping from ids to facts, prices in USD per token.

mod capabilities;
mod listings;
mod options;
mod reasoning;
mod spelling;

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::value::RawValue;
use tidegate_ledger::Rate;

use super::{ImportError, Imported, Number, Offer, Override, Prices, Selection, Skipped, Unit, Validate, names, without};
use crate::Listings;
use crate::rules::RULES;
use capabilities::Capabilities;
pub use listings::listings;
pub use reasoning::reasoning;
use spelling::{Slugs, Spelling};

/// One entry, as far as we use it. Everything is optional in the list.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct Entry {
    litellm_provider: Option<String>,
    mode: Option<String>,
    max_input_tokens: Option<Number>,
    max_output_tokens: Option<Number>,
    max_tokens: Option<Number>,
    deprecation_date: Option<String>,
    supported_endpoints: Option<Vec<String>>,
    input_cost_per_token: Option<Number>,
    output_cost_per_token: Option<Number>,
    cache_read_input_token_cost: Option<Number>,
    cache_creation_input_token_cost: Option<Number>,
    cache_creation_input_token_cost_above_1hr: Option<Number>,
    output_cost_per_reasoning_token: Option<Number>,
    input_cost_per_audio_token: Option<Number>,
    input_cost_per_image: Option<Number>,
    input_cost_per_request: Option<Number>,
    input_cost_per_query: Option<Number>,
    regional_endpoint_uplift_multiplier: Option<Number>,
    supported_regions: Option<Vec<String>>,
    tiered_pricing: Option<Box<RawValue>>,
    /// Of a tier: the prompt lengths for which it holds.
    range: Vec<Number>,
    off_peak_pricing: Option<Box<RawValue>>,
    // A missing flag means that the list does not know.
    supports_function_calling: Option<bool>,
    supports_tool_choice: Option<bool>,
    supports_parallel_function_calling: Option<bool>,
    supports_response_schema: Option<bool>,
    supports_reasoning: Option<bool>,
    supports_sampling_params: Option<bool>,
    supports_vision: Option<bool>,
    supports_pdf_input: bool,
    supports_audio_input: bool,
    supports_video_input: bool,
}

/// Reads the list.
pub fn read(text: &str, selection: &Selection, validate: Validate) -> Result<Imported, ImportError> {
    let entries = entries(text)?;
    let mut imported = Imported::default();
    let mut rows = Vec::new();
    let shipped = shipped_slugs();
    for (id, raw) in entries.iter().filter(|(id, _)| *id != "sample_spec") {
        match serde_json::from_str(raw.get()) {
            Ok(entry) => rows.push(Row::of(id, entry, raw, &shipped)),
            Err(error) => imported.skipped.push(Skipped { id: id.clone(), reason: format!("not readable: {error}") }),
        }
    }
    let mut by_model: BTreeMap<&str, Vec<&Entry>> = BTreeMap::new();
    for row in &rows {
        by_model.entry(row.slug.as_deref().unwrap_or(row.id)).or_default().push(&row.entry);
    }
    let is_wanted = |row: &&Row<'_>| {
        selection.wants_provider(row.provider.unwrap_or_default(), row.entry.list())
            && row.slug.as_deref().is_none_or(|slug| selection.wants_model(slug))
    };
    for row in rows.iter().filter(is_wanted) {
        match offer(row, Capabilities::of(&[&row.entry], &by_model[row.slug.as_deref().unwrap_or(row.id)])) {
            Ok(offer) => imported.offers.push(offer),
            Err(reason) => imported.skipped.push(Skipped { id: row.id.to_owned(), reason }),
        }
    }
    imported.tidy(validate);
    Ok(imported)
}

/// The slug of the shipped model that some provider calls `upstream`, whatever its spelling and snapshot.
pub fn shipped_model(provider: &str, upstream: &str) -> Option<String> {
    let by_alias = RULES.tables().flat_map(|table| &table.openrouter).find(|(_, theirs)| *theirs == upstream).map(|(ours, _)| ours.clone());
    by_alias.or_else(|| shipped_slugs().of(&Spelling::of(provider, upstream)).map(str::to_owned))
}

fn shipped_slugs() -> Slugs {
    Slugs::new(Listings::shipped().lines.iter().map(|line| line.model.as_str()), std::iter::empty())
}

/// An entry with our names for its provider and model.
struct Row<'a> {
    id: &'a str,
    entry: Entry,
    raw: &'a RawValue,
    provider: Option<&'static str>,
    upstream: &'a str,
    slug: Option<String>,
    /// At Bedrock, the inference profile that the id begins with.
    profile: String,
}

impl<'a> Row<'a> {
    fn of(id: &'a str, entry: Entry, raw: &'a RawValue, shipped: &Slugs) -> Self {
        let provider = names::provider(entry.list());
        let upstream = entry.upstream(id);
        let (slug, profile) = match provider.filter(|provider| is_bedrock(provider)) {
            Some(provider) => {
                let spelling = Spelling::of(provider, upstream);
                let by_author = || Some(format!("{}/{}", spelling.author.as_ref()?, spelling.name));
                (shipped.of(&spelling).map(str::to_owned).or_else(by_author), spelling.scope)
            }
            None => (names::model(upstream), String::new()),
        };
        Row { id, entry, raw, provider, upstream, slug, profile }
    }
}

fn is_bedrock(provider: &str) -> bool {
    provider.starts_with("amazon-bedrock")
}

fn offer(row: &Row<'_>, capabilities: Capabilities) -> Result<Offer, String> {
    let Row { entry, raw, provider, upstream, slug, profile, .. } = row;
    match entry.mode.as_deref() {
        Some("chat" | "responses") => {}
        Some(mode) => return Err(format!("not a chat model ({mode})")),
        None => return Err("the list does not say what kind of model it is".to_owned()),
    }
    let lacks_chat = entry.supported_endpoints.as_ref().is_some_and(|paths| !paths.iter().any(|path| path == "/v1/chat/completions"));
    // Bedrock is called by other APIs.
    if lacks_chat && !provider.is_some_and(is_bedrock) {
        return Err("not served as chat completions".to_owned());
    }
    let provider =
        provider.ok_or_else(|| format!("no provider `{}` ships with Tidegate", entry.litellm_provider.as_deref().unwrap_or("(none)")))?;
    if upstream.split_once('/').is_some_and(|(zone, _)| is_zone(zone)) {
        return Err("a price of one region; give the endpoint a `region` and its price by hand".to_owned());
    }
    if is_bedrock(provider) && upstream.contains('/') {
        return Err("a route of LiteLLM, and not an ID of Bedrock".to_owned());
    }
    let model = slug.clone().ok_or("the author of the model cannot be told from its name")?;
    let mut remarks = Vec::new();
    let (prices, overrides) = rates(entry, raw, provider, &mut remarks)?;
    let context_length = entry.context_length().ok_or("no context length")?;
    if let Some(date) = &entry.deprecation_date {
        remarks.push(format!("the provider announced its end for {date}"));
    }
    if entry.off_peak_pricing.is_some() {
        remarks.push("cheaper at some hours; write them as `overrides` if they matter".to_owned());
    }
    Ok(Offer {
        provider: provider.to_owned(),
        tag: if profile.is_empty() { provider.to_owned() } else { format!("{provider}/{profile}") },
        model,
        upstream_model: (*upstream).to_owned(),
        prices,
        overrides,
        context_length,
        max_output: entry.max_output_tokens.as_ref().and_then(Number::whole).filter(|max| (1..=context_length).contains(max)),
        parameters: without(&capabilities.groups()),
        inputs: capabilities.inputs,
        remarks,
        ..Offer::default()
    })
}

fn entries(text: &str) -> Result<BTreeMap<String, Box<RawValue>>, ImportError> {
    serde_json::from_str(text).map_err(|source| ImportError::Json { source_name: "LiteLLM's price list", source })
}

impl Entry {
    /// LiteLLM's name of the provider.
    fn list(&self) -> &str {
        self.litellm_provider.as_deref().unwrap_or_default()
    }

    /// The id without the provider in front.
    fn upstream<'a>(&self, id: &'a str) -> &'a str {
        [self.list(), "vertex_ai", "bedrock"].iter().find_map(|list| id.strip_prefix(list)?.strip_prefix('/')).unwrap_or(id)
    }

    fn context_length(&self) -> Option<u32> {
        self.max_input_tokens.as_ref().or(self.max_tokens.as_ref()).and_then(Number::whole).filter(|tokens| *tokens > 0)
    }
}

fn rates(entry: &Entry, raw: &RawValue, provider: &str, remarks: &mut Vec<String>) -> Result<(Prices, Vec<Override>), String> {
    if let Some(tiers) = &entry.tiered_pricing {
        return tiered(tiers, provider, remarks);
    }
    let is_retrieval = matches!(entry.mode.as_deref(), Some("embedding" | "rerank"));
    if entry.input_cost_per_token.is_none() || (entry.output_cost_per_token.is_none() && !is_retrieval) {
        return Err("no token price".to_owned());
    }
    let mut prices = Prices::default();
    prices.add("prompt", entry.input_cost_per_token.as_ref(), Unit::One)?;
    if is_retrieval {
        prices.0.push(("completion", Rate::from_picodollars(0)));
        prices.add("request", entry.input_cost_per_query.as_ref().filter(|_| entry.mode.as_deref() == Some("rerank")), Unit::One)?;
        return Ok((prices, Vec::new()));
    }
    prices.add("completion", entry.output_cost_per_token.as_ref(), Unit::One)?;
    for (name, value) in [
        ("cache_read", &entry.cache_read_input_token_cost),
        ("cache_write", &entry.cache_creation_input_token_cost),
        ("cache_write_1h", &entry.cache_creation_input_token_cost_above_1hr),
    ] {
        prices.add_or_remark(name, value.as_ref(), Unit::One, remarks);
    }
    prices.add("reasoning", entry.output_cost_per_reasoning_token.as_ref(), Unit::One)?;
    prices.add("audio", entry.input_cost_per_audio_token.as_ref(), Unit::One)?;
    prices.add("image", entry.input_cost_per_image.as_ref(), Unit::One)?;
    prices.add("request", entry.input_cost_per_request.as_ref(), Unit::One)?;
    prices.drop_if_equal("reasoning", "completion");
    prices.drop_if_equal("audio", "prompt");
    let overrides = options::read(raw, provider, &mut prices, remarks)?;
    Ok((prices, overrides))
}

/// Alibaba's prices by the length of the prompt. A tier has the fields of an entry, and holds for the whole request.
fn tiered(tiers: &RawValue, provider: &str, remarks: &mut Vec<String>) -> Result<(Prices, Vec<Override>), String> {
    let unknown = || "tiered prices of a form that cannot be expressed".to_owned();
    let tiers: Vec<&RawValue> = serde_json::from_str(tiers.get()).ok().filter(|_| provider == "alibaba").ok_or_else(unknown)?;
    let mut steps = tiers.into_iter().map(|raw| {
        let tier = serde_json::from_str::<Entry>(raw.get()).ok().filter(|tier| tier.tiered_pricing.is_none()).ok_or_else(unknown)?;
        let start = tier.range.first().and_then(Number::whole).ok_or_else(unknown)?;
        Ok(Override { min_prompt_tokens: Some(start.into()), prices: rates(&tier, raw, provider, remarks)?.0, ..Override::default() })
    });
    let first: Override = steps.next().unwrap_or_else(|| Err(unknown()))?;
    Ok((first.prices, steps.collect::<Result<_, String>>()?))
}

/// The list puts regions and data zones where other names have the author: `eu-west-1/…`, `us/…`, `global/…`.
fn is_zone(name: &str) -> bool {
    let region = name.matches('-').count() >= 2 && name.ends_with(|c: char| c.is_ascii_digit());
    region || matches!(name, "us" | "eu" | "apac" | "us-gov" | "global" | "global-standard")
}

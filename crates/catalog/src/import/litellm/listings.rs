//! Converts LiteLLM's price list into the listings of the generated catalog, by [`RULES`].

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use serde_json::value::{RawValue, to_raw_value};
use tidegate_ledger::{Rate, UnixMillis};

use super::spelling::{Slugs, Spelling};
use super::{Capabilities, Entry, entries, rates};
use crate::import::write::{is_per_use, prices_json};
use crate::import::{ImportError, Number, Override, Prices};
use crate::rules::{ProviderRules, RULES};
use crate::{Listing, Listings, reviewed};

/// An entry that the rules take.
pub(super) struct Candidate<'a> {
    pub(super) provider: &'a str,
    rules: &'a ProviderRules,
    /// Position of its list in the provider's `lists`.
    list: usize,
    pub(super) spelling: Spelling,
    entry: Entry,
    pub(super) raw: &'a RawValue,
    today: &'a str,
}

/// Reads the list on the day `today`. Models keep their slugs of `current`, and a retired model is taken only to date a listing that exists.
pub fn listings(text: &str, current: &Listings, today: &str, source: &str) -> Result<Listings, ImportError> {
    let entries = entries(text)?;
    let candidates = candidates(&entries, today);
    let reviewed: BTreeSet<(&str, &str)> = reviewed().collect();
    let in_use = current.lines.iter().map(|line| line.model.as_str()).chain(reviewed.iter().map(|(_, model)| *model));
    let slugs = Slugs::new(in_use, candidates.iter().map(|one| &one.spelling));
    let mut offers: BTreeMap<(&str, &str), Vec<&Candidate<'_>>> = BTreeMap::new();
    let mut by_model: BTreeMap<&str, Vec<&Entry>> = BTreeMap::new();
    for candidate in &candidates {
        if let Some(model) = slugs.of(&candidate.spelling) {
            by_model.entry(model).or_default().push(&candidate.entry);
            offers.entry((candidate.provider, model)).or_default().push(candidate);
        }
    }
    let mut lines = Vec::new();
    for ((provider, model), mut offer) in offers {
        // The best comes last, because the last listing of a scope stays.
        offer.sort_by_cached_key(|one| one.preference(today));
        // Entries for one region often have nothing but prices.
        let Some(facts) = offer.iter().rev().map(|one| &one.entry).find(|entry| entry.context_length().is_some()) else { continue };
        let created = offer.iter().filter_map(|one| one.spelling.date.clone()).filter(|day| UnixMillis::parse_date(day).is_some()).min();
        let is_wanted = |line: &Listing| {
            let is_current = line.retires.as_deref().is_none_or(|day| day > today);
            (is_current && !line.off_peak) || reviewed.contains(&(provider, model)) || current.find(line.key()).is_some()
        };
        let capabilities = Capabilities::of(&offer.iter().rev().map(|one| &one.entry).collect::<Vec<_>>(), &by_model[model]);
        let all = offer.iter().flat_map(|one| one.listings(model, facts, &capabilities));
        lines.extend(all.map(|line| Listing { created: created.clone(), ..line }).filter(is_wanted));
    }
    Ok(Listings::new(today, source, lines))
}

pub(super) fn candidates<'a>(entries: &'a BTreeMap<String, Box<RawValue>>, today: &'a str) -> Vec<Candidate<'a>> {
    let mut found = Vec::new();
    for (id, raw) in entries {
        let Ok(entry) = serde_json::from_str::<Entry>(raw.get()) else { continue };
        let theirs = entry.list();
        let id = entry.upstream(id);
        for (provider, rules) in &RULES.providers {
            let Some(list) = rules.lists.iter().position(|list| list == theirs) else { continue };
            if matches!(entry.mode.as_deref(), Some("chat" | "responses" | "embedding" | "rerank")) && RULES.takes(rules, id) {
                found.push(Candidate { provider, rules, list, spelling: Spelling::of(provider, id), entry: entry.clone(), raw, today });
            }
        }
    }
    found
}

impl Candidate<'_> {
    /// Of two entries for one model, the greater is taken: one that is served and has a price, and the name without a date, or the latest date.
    pub(super) fn preference(&self, today: &str) -> impl Ord + use<> {
        let Candidate { entry, spelling, .. } = self;
        let is_served = entry.deprecation_date.as_deref().is_none_or(|day| day > today);
        let is_priced = entry.tiered_pricing.is_some()
            || entry.input_cost_per_token.as_ref().is_some_and(|Number(price)| price.parse::<f64>().is_ok_and(|price| price > 0.0));
        let is_plain = (spelling.date.is_none(), spelling.quantization.is_none(), !spelling.upstream.contains("preview"));
        (is_served, is_priced, Reverse(self.list), is_plain, spelling.date.clone(), !spelling.upstream.contains('@'))
    }

    /// One listing for each scope. None if its prices cannot be expressed.
    fn listings(&self, model: &str, facts: &Entry, capabilities: &Capabilities) -> Vec<Listing> {
        // Claude's searches are billed one by one, also at Google.
        let biller = if model.starts_with("anthropic/") { "anthropic" } else { self.provider };
        let Ok((mut prices, mut overrides)) = rates(&self.entry, self.raw, biller, &mut Vec::new()) else { return Vec::new() };
        if !self.rules.options {
            prices.0.retain(|(name, _)| !name.starts_with("units.web_search"));
            overrides.retain(|entry| entry.when.is_none_or(|(option, _)| option == "service_tier"));
        }
        let usual = self.listing(model, facts, capabilities, &prices, &overrides);
        if self.provider != "google-vertex" {
            return vec![usual];
        }
        if let Some(regions) = &self.entry.supported_regions {
            return regions.iter().map(|region| Listing { scope: region.clone(), ..usual.clone() }).collect();
        }
        let uplift = self.entry.regional_endpoint_uplift_multiplier.as_ref().and_then(|Number(factor)| Rate::per_million_usd(factor).ok());
        let Some(ppm) = uplift.and_then(|factor| u32::try_from(factor.picodollars()).ok()) else { return vec![usual] };
        let (prices, overrides) = scaled(prices, overrides, ppm);
        vec![usual, Listing { scope: "regional".to_owned(), ..self.listing(model, facts, capabilities, &prices, &overrides) }]
    }

    fn listing(&self, model: &str, facts: &Entry, capabilities: &Capabilities, prices: &Prices, overrides: &[Override]) -> Listing {
        let output = match facts.mode.as_deref() {
            Some("embedding") => Some("embeddings"),
            Some("rerank") => Some("rerank"),
            _ => None,
        };
        let max_input = facts.context_length().unwrap_or_default();
        let max_output =
            facts.max_output_tokens.as_ref().and_then(Number::whole).filter(|max| output.is_none() && (1..=max_input).contains(max));
        let mut settings = json!({ "context_length": max_input });
        if let Some(max_output) = max_output {
            settings["max_output"] = max_output.into();
            // These models reserve room for the response, and the list gives what is left.
            if model.starts_with("openai/") && matches!(max_input, 272_000 | 922_000) {
                settings["context_length"] = (max_input + max_output).into();
                settings["max_input"] = max_input.into();
            }
        }
        if let Some(quantization) = self.spelling.quantization {
            settings["quantization"] = quantization.into();
        }
        let endpoint = format!("{model}@{}", self.provider);
        let takes = |input: &&str| *input == "text" || capabilities.inputs.contains(input) || RULES.adds_input(&endpoint, input);
        let inputs: Vec<&str> = ["text", "image", "file", "audio", "video"].into_iter().filter(takes).collect();
        if output.is_none() && inputs.len() > 1 {
            settings["inputs"] = inputs.into();
        }
        if let Some(trains) = self.rules.trains {
            settings["data_policy"] = json!({ "trains": trains });
        }
        settings["prices"] = prices_json(prices, overrides);
        if let Some(change) = RULES.price_change(&endpoint, &settings["prices"]) {
            let (prices, overrides) = scaled(prices.clone(), overrides.to_vec(), change.percent * 10_000);
            if *change.from <= *self.today {
                settings["prices"] = prices_json(&prices, &overrides);
            } else {
                settings["price_changes"] = json!([{ "from": change.from, "prices": prices_json(&prices, &overrides) }]);
            }
        }
        RULES.correct(&endpoint, &mut settings);
        Listing {
            provider: self.provider.to_owned(),
            model: model.to_owned(),
            scope: self.spelling.scope.clone(),
            upstream_model: self.spelling.upstream.clone(),
            output: output.map(str::to_owned),
            created: None,
            retires: self.entry.deprecation_date.clone().filter(|day| UnixMillis::parse_date(day).is_some()),
            off_peak: self.entry.off_peak_pricing.is_some(),
            lacks: if output.is_none() { lacks(capabilities, prices, overrides) } else { Vec::new() },
            settings: to_raw_value(&settings).unwrap_or_default(),
        }
    }
}

/// Multiplies the prices of tokens.
fn scaled(mut prices: Prices, mut overrides: Vec<Override>, ppm: u32) -> (Prices, Vec<Override>) {
    let all = std::iter::once(&mut prices).chain(overrides.iter_mut().map(|entry| &mut entry.prices)).flat_map(|prices| &mut prices.0);
    all.filter(|(name, _)| !is_per_use(name)).for_each(|(_, rate)| *rate = rate.times_ppm(ppm));
    (prices, overrides)
}

/// The parameters that the list denies, and those that would cost something that it has no price for.
fn lacks(capabilities: &Capabilities, prices: &Prices, overrides: &[Override]) -> Vec<String> {
    let depends_on = |option: &str| overrides.iter().any(|entry| entry.when.is_some_and(|(name, _)| name == option));
    let searches = prices.0.iter().any(|(name, _)| name.starts_with("units.web_search")) || depends_on("search_context_size");
    let priced: [(bool, &[&str]); 2] = [(depends_on("service_tier"), &["service_tier"]), (searches, &["web_search_options"])];
    let groups = capabilities.groups().into_iter().chain(priced);
    groups.filter(|(has, _)| !has).flat_map(|(_, names)| names).map(|name| (*name).to_owned()).collect()
}

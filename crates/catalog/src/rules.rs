//! Which entries of a price list are taken, and what their models are called: the `[catalog]` tables of the vendors' files, and `rules.toml`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;
use serde_json::{Map, Value};
use tidegate_wire_core::{Author, Sourced, Vendor};

use crate::glob;
use crate::traits::Traits;

pub(crate) static RULES: LazyLock<Rules> = LazyLock::new(|| Rules::read().expect("the files are part of the build and a test reads them"));

/// `rules.toml`, and what the vendors' files add.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Rules {
    skip: Vec<String>,
    closed: Vec<String>,
    authors: Vec<Author>,
    /// Of the authors that are no provider.
    catalog: ProviderRules,
    #[serde(skip)]
    pub(crate) providers: BTreeMap<&'static str, ProviderRules>,
}

/// One `[catalog]` table. The README of the vendors' files explains its fields.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct ProviderRules {
    pub(crate) lists: Vec<String>,
    pub(crate) trains: Option<bool>,
    pub(crate) options: bool,
    closed: bool,
    only: Vec<String>,
    skip: Vec<String>,
    repriced: Vec<String>,
    reviewed: Vec<String>,
    corrections: Vec<Sourced<Correction>>,
    price_changes: Vec<Sourced<PriceChange>>,
    inputs: Vec<Sourced<MoreInputs>>,
    pub(crate) traits: Vec<Sourced<Traits>>,
    names: BTreeMap<String, Vec<String>>,
    pub(crate) openrouter: BTreeMap<String, String>,
    moving: BTreeMap<String, String>,
    redirected: BTreeMap<String, String>,
    pub(crate) models: BTreeMap<String, Map<String, Value>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Correction {
    endpoint: String,
    /// `name` or `name.name` in the settings of a listing.
    field: String,
    #[serde(default)]
    from: Value,
    to: Value,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct MoreInputs {
    /// Patterns of `model@provider`.
    endpoints: Vec<String>,
    add: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PriceChange {
    endpoints: Vec<String>,
    pub(crate) from: String,
    pub(crate) percent: u32,
    prompt_below: f64,
}

/// OpenRouter's slug of a model; `None` if OpenRouter does not serve it.
pub fn openrouter_slug(model: &str) -> Option<&str> {
    Some(RULES.tables().find_map(|table| table.openrouter.get(model)).map_or(model, String::as_str)).filter(|slug| !slug.is_empty())
}

/// The model that a built-in provider serves when it is asked for `model`, if that is another one.
pub fn redirected(model: &str, provider: &str) -> Option<&'static str> {
    let is_meant = |endpoint: &&String| endpoint.split_once('@') == Some((model, provider));
    RULES.providers.get(provider)?.redirected.iter().find(|(endpoint, _)| is_meant(endpoint)).map(|(_, served)| served.as_str())
}

/// Whether a provider may train on prompts. It may, unless it is built in and its terms for paid use say otherwise.
pub fn may_train(provider: &str) -> bool {
    RULES.providers.get(provider).and_then(|table| table.trains).unwrap_or(true)
}

/// The model that a vendor's moving name, such as `mistral-small-latest`, stands for.
pub fn moving_name(name: &str) -> Option<&'static str> {
    RULES.tables().find_map(|table| table.moving.get(name)).map(String::as_str)
}

/// Whether a dated snapshot has another price than its model.
pub fn is_repriced(name: &str) -> bool {
    RULES.tables().flat_map(|table| &table.repriced).any(|known| known.replace('.', "-").eq_ignore_ascii_case(&name.replace('.', "-")))
}

/// The author of a model, by the beginning of its name.
pub fn author_of(name: &str) -> Option<&'static str> {
    RULES.authors.iter().find(|author| author.families.iter().any(|start| name.starts_with(start))).map(|author| &*author.slug)
}

/// The country of an author's headquarters, by the part of a model's slug before the `/`.
pub fn country_of(author: &str) -> Option<&'static str> {
    RULES.authors.iter().filter(|known| known.slug == author).find_map(|known| known.country.as_deref())
}

/// The provider and the model of each endpoint that tests send every kind of request to.
pub fn reviewed() -> impl Iterator<Item = (&'static str, &'static str)> {
    RULES.providers.iter().flat_map(|(provider, table)| table.reviewed.iter().map(|model| (*provider, &**model)))
}

impl Rules {
    fn read() -> Result<Self, String> {
        let mut rules: Self = toml::from_str(include_str!("../rules.toml")).map_err(|error| format!("rules.toml: {error}"))?;
        for vendor in Vendor::all() {
            let slug = &*vendor.info.slug;
            rules.authors.extend(vendor.author.clone());
            if let Some(table) = vendor.catalog.clone() {
                rules.providers.insert(slug, table.try_into().map_err(|error| format!("vendors/{slug}.toml: {error}"))?);
            }
        }
        Ok(rules)
    }

    /// Every `[catalog]` table.
    pub(crate) fn tables(&self) -> impl Iterator<Item = &ProviderRules> {
        self.providers.values().chain([&self.catalog])
    }

    /// The slugs that have other names, with those.
    pub(crate) fn names(&self) -> impl Iterator<Item = (&String, &Vec<String>)> {
        self.tables().flat_map(|table| &table.names)
    }

    /// The announced change that the `prices` of `model@provider` do not have yet.
    pub(crate) fn price_change(&self, endpoint: &str, prices: &Value) -> Option<&PriceChange> {
        let prompt: f64 = prices["prompt"].as_str()?.parse().ok()?;
        self.tables()
            .flat_map(|table| &table.price_changes)
            .map(|Sourced(change)| change)
            .find(|change| prompt < change.prompt_below && change.endpoints.iter().any(|one| glob::matches(one, endpoint)))
    }

    /// Replaces the known mistakes of the price list in the settings of `model@provider`.
    pub(crate) fn correct(&self, endpoint: &str, settings: &mut Value) {
        for Sourced(correction) in self.tables().flat_map(|table| &table.corrections).filter(|one| one.0.endpoint == endpoint) {
            if *correction.field.split('.').fold(&*settings, |value, name| &value[name]) == correction.from {
                *correction.field.split('.').fold(&mut *settings, |value, name| &mut value[name]) = correction.to.clone();
            }
        }
    }

    /// Whether `model@provider` is known to take this kind of input, whatever the price list says.
    pub(crate) fn adds_input(&self, endpoint: &str, input: &str) -> bool {
        let applies = |rule: &&MoreInputs| rule.endpoints.iter().any(|pattern| glob::matches(pattern, endpoint));
        self.tables()
            .flat_map(|table| &table.inputs)
            .map(|Sourced(rule)| rule)
            .filter(applies)
            .any(|rule| rule.add.iter().any(|added| added == input))
    }

    pub(crate) fn takes(&self, provider: &ProviderRules, id: &str) -> bool {
        let is_in = |patterns: &[String]| patterns.iter().any(|pattern| glob::matches(pattern, id));
        let is_skipped = is_in(&self.skip) || is_in(&provider.skip) || (!provider.closed && is_in(&self.closed));
        !is_skipped && (provider.only.is_empty() || is_in(&provider.only))
    }

    /// Whether only its author and the clouds serve the model with this slug.
    pub(crate) fn is_closed(&self, model: &str) -> bool {
        let name = model.rsplit('/').next().unwrap_or(model);
        self.closed.iter().any(|pattern| glob::matches(pattern, name))
    }

    /// Our name of a model's author, by the author as a list writes it, or else by the beginning of the model's name.
    pub(crate) fn author<'a>(&'a self, written: Option<&'a str>, name: &str) -> Option<&'a str> {
        match written.filter(|author| !matches!(*author, "models" | "routers" | "instant")) {
            Some(author) => {
                let known = self.authors.iter().find(|known| known.spellings.iter().any(|spelling| spelling == author));
                Some(known.map_or(author, |known| &known.slug))
            }
            None => author_of(name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Listings;

    #[test]
    fn every_reviewed_model_is_listed_and_its_author_has_a_country() {
        for (provider, model) in reviewed() {
            assert!(Listings::shipped().find((provider, model, "")).is_some(), "{model} at {provider}");
            assert!(country_of(model.split('/').next().unwrap()).is_some(), "{model}");
        }
    }
}

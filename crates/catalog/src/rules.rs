//! `rules.toml`: which entries of a price list are taken, and what their models are called.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;
use serde_json::Value;

use crate::glob;

pub(crate) static RULES: LazyLock<Rules> =
    LazyLock::new(|| toml::from_str(include_str!("../rules.toml")).expect("the file is part of the build and a test reads it"));

/// The file explains its fields.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Rules {
    skip: Vec<String>,
    closed: Vec<String>,
    families: BTreeMap<String, Vec<String>>,
    authors: BTreeMap<String, String>,
    pub(crate) names: BTreeMap<String, Vec<String>>,
    pub(crate) openrouter: BTreeMap<String, String>,
    redirected: BTreeMap<String, String>,
    moving: BTreeMap<String, String>,
    repriced: Vec<String>,
    corrections: Vec<Correction>,
    price_changes: Vec<PriceChange>,
    inputs: Vec<MoreInputs>,
    pub(crate) providers: BTreeMap<String, ProviderRules>,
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
    Some(RULES.openrouter.get(model).map_or(model, String::as_str)).filter(|slug| !slug.is_empty())
}

/// The model that a built-in provider serves when it is asked for `model`, if that is another one.
pub fn redirected(model: &str, provider: &str) -> Option<&'static str> {
    let is_meant = |endpoint: &&String| endpoint.split_once('@') == Some((model, provider));
    RULES.redirected.iter().find(|(endpoint, _)| is_meant(endpoint)).map(|(_, served)| served.as_str())
}

/// The model that a vendor's moving name, such as `mistral-small-latest`, stands for.
pub fn moving_name(name: &str) -> Option<&'static str> {
    RULES.moving.get(name).map(String::as_str)
}

/// Whether a dated snapshot has another price than its model.
pub fn is_repriced(name: &str) -> bool {
    RULES.repriced.iter().any(|known| known.replace('.', "-").eq_ignore_ascii_case(&name.replace('.', "-")))
}

/// The author of a model, by the beginning of its name.
pub fn author_of(name: &str) -> Option<&'static str> {
    RULES.families.iter().find(|(_, starts)| starts.iter().any(|start| name.starts_with(start))).map(|(author, _)| &**author)
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct ProviderRules {
    pub(crate) lists: Vec<String>,
    pub(crate) trains: Option<bool>,
    pub(crate) options: bool,
    closed: bool,
    only: Vec<String>,
    skip: Vec<String>,
}

impl Rules {
    /// The announced change that the `prices` of `model@provider` do not have yet.
    pub(crate) fn price_change(&self, endpoint: &str, prices: &Value) -> Option<&PriceChange> {
        let prompt: f64 = prices["prompt"].as_str()?.parse().ok()?;
        self.price_changes
            .iter()
            .find(|change| prompt < change.prompt_below && change.endpoints.iter().any(|one| glob::matches(one, endpoint)))
    }

    /// Replaces the known mistakes of the price list in the settings of `model@provider`.
    pub(crate) fn correct(&self, endpoint: &str, settings: &mut Value) {
        for correction in self.corrections.iter().filter(|correction| correction.endpoint == endpoint) {
            if *correction.field.split('.').fold(&*settings, |value, name| &value[name]) == correction.from {
                *correction.field.split('.').fold(&mut *settings, |value, name| &mut value[name]) = correction.to.clone();
            }
        }
    }

    /// Whether `model@provider` is known to take this kind of input, whatever the price list says.
    pub(crate) fn adds_input(&self, endpoint: &str, input: &str) -> bool {
        let applies = |rule: &&MoreInputs| rule.endpoints.iter().any(|pattern| glob::matches(pattern, endpoint));
        self.inputs.iter().filter(applies).any(|rule| rule.add.iter().any(|added| added == input))
    }

    pub(crate) fn takes(&self, provider: &ProviderRules, id: &str) -> bool {
        let is_in = |patterns: &[String]| patterns.iter().any(|pattern| glob::matches(pattern, id));
        let is_skipped = is_in(&self.skip) || is_in(&provider.skip) || (!provider.closed && is_in(&self.closed));
        !is_skipped && (provider.only.is_empty() || is_in(&provider.only))
    }

    /// Our name of a model's author, by the author as a list writes it, or else by the beginning of the model's name.
    pub(crate) fn author<'a>(&'a self, written: Option<&'a str>, name: &str) -> Option<&'a str> {
        match written.filter(|author| !matches!(*author, "models" | "routers" | "instant")) {
            Some(author) => Some(self.authors.get(author).map_or(author, String::as_str)),
            None => author_of(name),
        }
    }
}

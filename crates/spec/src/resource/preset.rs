//! Presets: named fragments of requests.

use std::fmt;

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::document::Place;
use crate::validator::{SLUG_HELP, Validator, is_slug};
use crate::value::Named;

/// Fields of a request, as JSON.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct JsonObject(pub Map<String, Value>);

/// A named request fragment.
#[derive(Clone)]
pub struct PresetConfig {
    /// As in `@preset/slug`.
    pub slug: String,
    /// JSON object of request fields; the request wins.
    pub fields: String,
}

/// A preset holds prompts, which only its users may see.
impl fmt::Debug for PresetConfig {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("PresetConfig").field("slug", &self.slug).finish_non_exhaustive()
    }
}

impl Validator<'_> {
    pub(crate) fn presets(&mut self, presets: &Named<JsonObject>, place: Place<'_>) -> Vec<PresetConfig> {
        let mut configs = Vec::new();
        for (slug, JsonObject(fields)) in &presets.0 {
            if !is_slug(slug) {
                self.error_of_key(place, slug, format!("`{slug}` cannot be the slug of a preset"), SLUG_HELP);
                continue;
            }
            configs.push(PresetConfig { slug: slug.clone(), fields: Value::Object(fields.clone()).to_string() });
        }
        configs
    }
}

//! Models that clients can name, and classes of them.

use std::collections::HashMap;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smart_default::SmartDefault;
use tidegate_catalog::openrouter_slug;
use tidegate_wire_core::{ChatCall, ReadLimits};

use crate::document::Place;
use crate::validator::{Names, Validator, is_model_slug};
use crate::value::{As, Convert, Date, Named};

/// A model that clients can name.
#[derive(Debug, Clone, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Model")]
pub struct ModelConfig {
    /// Display name in model lists. Default: the slug.
    pub name: String,
    /// Short for entries of `names` that never move. Model lists leave these out, unless `listed_as` has them.
    pub aliases: Vec<String>,
    /// The names under which model lists show it, in place of its slug. Each is the slug or one of `aliases`.
    pub listed_as: Vec<String>,
    /// Values for the fields that a request and its preset leave out. For chat models only.
    pub default_parameters: DefaultParameters,
    /// Slugs of the models to try when this one fails, as if the request had them in `models`. For chat models only.
    pub fallbacks: Vec<String>,
    /// How long an attempt waits for its first token before it fails over. A response that is not streamed also gets the time to write
    /// `max_tokens`. By default, only `routing.first_token_timeout_most` of silence ends an attempt.
    pub first_token_timeout: Option<Duration>,
    /// Description in model lists.
    pub description: String,
    /// Release date, such as `2026-11-23`, or an RFC 3339 timestamp.
    #[serde(with = "As::<Date>")]
    pub created: u64,
    /// Day on which its providers stop serving it. From then on it is not listed, and a 404 from them names this date.
    #[serde(with = "As::<Option<Date>>")]
    pub retires: Option<u64>,
    /// The author permits training on the output.
    pub distillable: bool,
    /// Output modalities. An `embeddings`, `rerank`, `speech`, `transcription` or `moderation` model serves nothing else; an `image`
    /// model serves `/v1/images`. Default: text.
    #[serde(with = "As::<Vec<OutputModality>>")]
    #[default(vec!["text".to_owned()])]
    pub output_modalities: Vec<String>,
    /// Tokenizer family, informational.
    pub tokenizer: Option<String>,
    /// Retires the model: requests get 404, with this slug named as the successor.
    pub successor: Option<String>,

    /// `author/name`.
    #[serde(skip)]
    pub slug: String,
    /// The entries of `names` that point at it at present.
    #[serde(skip)]
    pub names: Vec<String>,
}

/// Fields of a chat request.
#[derive(Debug, Clone, Default, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct DefaultParameters {
    /// From 0 to 2.
    pub temperature: Option<f64>,
    /// From 0 to 1.
    pub top_p: Option<f64>,
    /// Number of most likely tokens to sample from.
    pub top_k: Option<u32>,
    /// From -2 to 2.
    pub frequency_penalty: Option<f64>,
    /// From -2 to 2.
    pub presence_penalty: Option<f64>,
    /// Limit of the response, in tokens.
    pub max_tokens: Option<u32>,
    /// Seed for sampling.
    pub seed: Option<u32>,
    /// Texts that end the response.
    pub stop: Option<Vec<String>>,
    /// Such as `low` or `high`.
    pub reasoning_effort: Option<String>,
}

impl DefaultParameters {
    /// The fields that are set, as a JSON object; `None` if there are none.
    pub fn to_json(&self) -> Option<String> {
        let serde_json::Value::Object(mut fields) = serde_json::to_value(self).ok()? else { return None };
        fields.retain(|_, value| !value.is_null());
        (!fields.is_empty()).then(|| serde_json::Value::Object(fields).to_string())
    }
}

impl ModelConfig {
    /// The names under which model lists show it.
    pub fn listed_names(&self) -> impl Iterator<Item = &String> {
        let own = if self.listed_as.is_empty() { std::slice::from_ref(&self.slug) } else { &self.listed_as };
        own.iter().chain(&self.names)
    }

    /// Everything besides its slug by which a request can ask for exactly this model.
    pub fn other_names(&self) -> impl Iterator<Item = &String> + Clone {
        self.names.iter().chain(&self.aliases)
    }

    /// Those of [`Self::other_names`] that an operator has given it. OpenRouter's slug only spells the model in another way.
    pub fn given_names(&self) -> impl Iterator<Item = &String> {
        self.other_names().filter(|name| openrouter_slug(&self.slug) != Some(name.as_str()))
    }

    /// A chat model with every setting at its default.
    #[must_use]
    pub fn new(slug: impl Into<String>) -> Self {
        let slug = slug.into();
        Self { name: slug.clone(), slug, ..Self::default() }
    }
}

/// Interchangeable models. A request for `auto/NAME` gets the cheapest healthy one that can serve it.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Class")]
pub struct ModelClass {
    /// Slugs of its models.
    pub models: Vec<String>,
}

/// A kind of output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum OutputModality {
    Text,
    Image,
    File,
    Audio,
    Video,
    /// Vectors of texts, by `POST /v1/embeddings`.
    Embeddings,
    /// Texts ranked by a question, by `POST /v1/rerank`.
    Rerank,
    /// Spoken text, by `POST /v1/audio/speech`.
    Speech,
    /// The text of a recording, by `POST /v1/audio/transcriptions` and `/translations`.
    Transcription,
    /// Scores for harmful content, by `POST /v1/moderations`.
    Moderation,
    /// The model stands for an MCP server, or for a provider's pass-through routes.
    Tools,
    /// A spoken conversation over WebSocket, by OpenAI's Realtime API or Gemini Live.
    Realtime,
}

impl Convert<Vec<String>> for Vec<OutputModality> {
    fn convert(self) -> Result<Vec<String>, String> {
        serde_json::to_value(self).and_then(serde_json::from_value).map_err(|error| error.to_string())
    }
}

impl Validator<'_> {
    pub(crate) fn models(&mut self, models: &Named<ModelConfig>, place: Place<'_>) -> Vec<ModelConfig> {
        let mut configs = Vec::with_capacity(models.0.len());
        for (slug, raw) in &models.0 {
            if is_model_slug(slug) {
                configs.push(self.model(slug, raw, place.get(slug)));
            } else {
                let message = format!("`{slug}` cannot be the slug of a model");
                self.error_of_key(place, slug, message, "write `author/name` without spaces and `@`");
            }
        }
        configs
    }

    fn model(&mut self, slug: &str, raw: &ModelConfig, place: Place<'_>) -> ModelConfig {
        for (index, alias) in raw.aliases.iter().enumerate() {
            if alias.is_empty() || alias.contains("@preset/") {
                self.error(place.get("aliases").item(index), format!("`{alias}` cannot be an alias"), "use any text without `@preset/`");
            }
        }
        for (index, name) in raw.listed_as.iter().enumerate().filter(|(_, name)| *name != slug && !raw.aliases.contains(name)) {
            self.error(place.get("listed_as").item(index), format!("`{name}` is not a name of this model"), "add it to `aliases`");
        }
        if raw.first_token_timeout.is_some_and(|timeout| timeout.is_zero()) {
            self.error(place.get("first_token_timeout"), "`first_token_timeout` must be above 0", "leave it out to use the default");
        }
        self.default_parameters(raw, place.get("default_parameters"));
        let name = if place.is_set("name") { raw.name.clone() } else { slug.to_owned() };
        ModelConfig { slug: slug.to_owned(), name, ..raw.clone() }
    }

    /// An invalid default would fail every request for the model, so it is checked as a request is.
    fn default_parameters(&mut self, model: &ModelConfig, place: Place<'_>) {
        let Some(fields) = model.default_parameters.to_json() else { return };
        if model.output_modalities.iter().all(|output| output != "text") {
            self.error(place, "only chat models have default parameters", "remove them");
        }
        let request = ChatCall::read(r#"{"messages":[{"role":"user","content":"."}]}"#.into(), &ReadLimits::default());
        if let Err(error) = request.and_then(|request| request.with_preset(&fields)) {
            self.error(place, error.message, "use a value that a request may have");
        }
    }

    /// Checks that are possible only when all models are known.
    pub(crate) fn models_are_consistent(&mut self, models: &Named<ModelConfig>, names: &Names, place: Place<'_>) {
        let mut owners: HashMap<&str, &str> = models.0.iter().map(|(slug, _)| (slug.as_str(), slug.as_str())).collect();
        for (slug, raw) in &models.0 {
            for (index, alias) in raw.aliases.iter().enumerate() {
                if let Some(owner) = owners.insert(alias, slug) {
                    let message = format!("`{alias}` already means `{owner}`");
                    self.error(place.get(slug).get("aliases").item(index), message, "an alias belongs to one model");
                }
            }
            if let Some(successor) = &raw.successor {
                self.known_model(successor, names, place.get(slug).get("successor"));
            }
        }
    }

    /// The models of each class.
    pub(crate) fn classes(&mut self, classes: &Named<ModelClass>, names: &Names, section: Place<'_>) -> Vec<(String, Vec<String>)> {
        let each = classes.0.iter().map(|(name, class)| {
            self.slug_of(name, "a class", section);
            let place = section.get(name).get("models");
            if class.models.is_empty() {
                self.error(place, "a class without models", "list the slugs of the models that it may choose from");
            }
            (name.clone(), self.model_slugs(&class.models, names, place))
        });
        each.collect()
    }
}

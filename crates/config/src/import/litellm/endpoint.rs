//! The endpoint of a deployment: its kind of model, its limits and its prices.

use serde_json::{Map, Value, json};
use tidegate_ledger::Rate;

use super::catalog::{Catalog, Offer};
use super::models::Deployment;
use super::providers::Account;
use super::{REFERENCE, without_empty};
use crate::import::ImportOutcome;
use tidegate_spec::catalog::model_of;
use tidegate_spec::document::Node;
use tidegate_spec::document::json::as_written;
use tidegate_spec::resource::provider::cloud::{AZURE, BEDROCK, FOUNDRY, MANTLE, VERTEX};

/// What is known of a deployment's model, besides the deployment's own settings.
pub(super) struct Known {
    /// What the provider calls the model.
    pub(super) upstream: String,
    source: Source,
}

enum Source {
    /// The catalog has the model at this vendor.
    Catalog(Offer),
    /// The entry of LiteLLM's price list.
    PriceList(Value),
    /// The catalog has the model at another vendor, so only its kind and prices are used.
    Elsewhere(Offer),
    Nothing,
}

impl Known {
    pub(super) fn listed(offer: Offer) -> Self {
        Known { upstream: offer.upstream().to_owned(), source: Source::Catalog(offer) }
    }

    pub(super) fn has_catalog_prices(&self) -> bool {
        matches!(self.source, Source::Catalog(_) | Source::Elsewhere(_))
    }

    fn in_price_list(&self, field: &str) -> &Value {
        if let Source::PriceList(entry) = &self.source { &entry[field] } else { &Value::Null }
    }
}

impl<'a> Deployment<'_, 'a> {
    pub(super) fn known(&self, account: &Account, catalog: &mut Catalog) -> Result<Known, String> {
        let base = self.setting("base_model").map(|node| self.cx.text(node)).transpose()?;
        let prefixes = ["azure/", "azure_ai/", "openai/", "anthropic/", "bedrock/", "vertex_ai/", "gemini/"];
        let name = base.map_or(&*account.upstream, |base| prefixes.iter().find_map(|prefix| base.strip_prefix(prefix)).unwrap_or(base));
        let is_priced = self.setting("input_cost_per_token").is_some();
        let in_list = [base.unwrap_or(&account.listed_name), name].into_iter().find_map(|name| self.cx.price_list.get(name));
        let in_list = in_list.filter(|entry| PRICES.iter().any(|(theirs, _)| entry[theirs].is_number()));
        let source = if let Some(offer) = catalog.find(account, name) {
            let listed = offer.upstream();
            if !is_priced && !name.ends_with(listed) {
                self.note(ImportOutcome::Changed, &format!("has the catalog's prices of `{listed}`, which may be another snapshot"));
            } else if !is_priced && base.is_none() && [AZURE, FOUNDRY].contains(&account.vendor) {
                self.note(ImportOutcome::Changed, &format!("is priced as a Global deployment of `{listed}`, going by its name"));
            }
            Source::Catalog(offer)
        } else if let Some(entry) = in_list {
            Source::PriceList(entry.clone())
        } else if !is_priced
            && !account.is_own_server()
            && let Some(offer) = catalog.elsewhere(account, name)
        {
            let model = model_of(&offer.endpoint);
            let vendor = offer.endpoint["provider"].as_str().unwrap_or_default();
            self.note(ImportOutcome::Todo, &format!("has the prices of `{model}` at `{vendor}`: compare its `prices` with what you pay"));
            Source::Elsewhere(offer)
        } else {
            Source::Nothing
        };
        Ok(Known { upstream: account.upstream.clone(), source })
    }

    /// The `output_modalities` of its model; null for text.
    pub(super) fn output(&self, account: &Account, known: &Known) -> Result<Value, String> {
        let mode = self.setting("mode").map(|node| self.cx.text(node)).transpose()?.or(known.in_price_list("mode").as_str());
        let output = match (mode, &known.source) {
            (None, Source::Catalog(offer) | Source::Elsewhere(offer)) => offer.output_modalities.clone(),
            _ => match mode.or_else(|| self.likely_mode(known)) {
                None | Some("chat" | "responses" | "completion") => Value::Null,
                Some(mode) => {
                    let output = MODES.into_iter().find(|(known, ..)| *known == mode).and_then(|(.., output)| output);
                    json!([output.ok_or_else(|| format!("Tidegate does not serve models of the mode `{mode}`"))?])
                }
            },
        };
        let price = |key| self.setting(key).and_then(|node| self.cx.number(node).ok()).unwrap_or_default();
        let pays_only_input = price("input_cost_per_token") > 0.0 && price("output_cost_per_token") == 0.0;
        if mode.is_none() && output.is_null() && matches!(known.source, Source::Nothing) && pays_only_input {
            self.note(ImportOutcome::Todo, "is taken for a chat model, but its output is free: for embeddings, add `mode: embedding`");
        }
        if is_media(&output) && [BEDROCK, MANTLE, VERTEX, FOUNDRY].contains(&account.vendor) {
            return Err(format!("`{}` is not a provider of images or audio; see docs/guides/images-audio.md", account.vendor));
        }
        Ok(output)
    }

    /// LiteLLM needs no `mode`, because the client's route decides. The model's name shows it, or else a price or the name that clients use.
    fn likely_mode(&self, known: &Known) -> Option<&'static str> {
        let words = format!("-{}", known.upstream.to_lowercase().replace(['/', '_', ':', ' '], "-"));
        let by_model = MODES.into_iter().find(|(_, starts, _)| starts.iter().any(|start| words.contains(&format!("-{start}"))));
        if let Some((mode, ..)) = by_model {
            return Some(mode);
        }

        // Chat models can have prices per image or character too.
        if self.has_setting("output_cost_per_token") || self.has_setting("output_cost_per_character") {
            return None;
        }
        let name = self.name.to_lowercase();
        let is_named = |word: &&str| name.split(|letter: char| !letter.is_ascii_alphanumeric()).any(|part| part == *word);
        let is_shown = |prices: &[&str], words: &[&str]| prices.iter().any(|price| self.has_setting(price)) || words.iter().any(is_named);
        let (mode, ..) = MEDIA_HINTS.into_iter().find(|(_, prices, words)| is_shown(prices, words))?;
        self.note(ImportOutcome::Changed, &format!("has no `mode`, and is taken for `{mode}`: add `mode: chat` if it is a chat model"));
        Some(mode)
    }

    pub(super) fn endpoint(&self, account: &Account, known: &Known, output: &Value, catalog: &mut Catalog) -> Result<Value, String> {
        if known.upstream.is_empty() || known.upstream.contains('*') {
            return Err("its `model` is not the name of one model".to_owned());
        }
        let mut endpoint = json!({ "provider": account.vendor, "model": UNKNOWN, "upstream_model": known.upstream });
        endpoint["inputs"] = if output[0] == "transcription" { json!(["text", "audio"]) } else { json!(["text", "image", "file"]) };
        match &known.source {
            Source::Catalog(offer) => {
                endpoint["inputs"].take();
                for (key, value) in offer.endpoint.as_object().into_iter().flatten() {
                    let is_of_vendor = account.is_foreign && ["data_policy", "region"].contains(&key.as_str());
                    if !is_of_vendor && !["tag", "name", "upstream_model"].contains(&key.as_str()) {
                        endpoint[key] = value.clone();
                    }
                }
            }
            Source::Elsewhere(offer) => endpoint["prices"] = offer.endpoint["prices"].clone(),
            Source::PriceList(entry) => endpoint["prices"] = listed_prices(entry, output),
            Source::Nothing => {
                let is_priced = account.reports_cost() || prices_of(output).into_iter().any(|(theirs, _)| self.setting(theirs).is_some());
                if !is_priced && let Some(prices) = catalog.usual_prices(account, output) {
                    self.note(
                        ImportOutcome::Todo,
                        "is in no price list, so it has the prices of its vendor's median model: set its `prices`",
                    );
                    endpoint["prices"] = prices;
                }
            }
        }
        // The endpoint would inherit the vendor's terms, which do not hold at another host.
        if account.is_foreign && account.vendor != "openai" && !tidegate_catalog::may_train(account.vendor) {
            endpoint["data_policy"] = json!({ "trains": true });
        }
        if account.is_public_server {
            endpoint["data_policy"] = json!({ "trains": true, "retains": true });
        }
        self.price(&mut endpoint, output, account.reports_cost())?;
        endpoint["extra_body"] = self.extra_body(account)?.into();
        self.limit(&mut endpoint, known, output)?;
        if let Some(fields) = endpoint.as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
        tidegate_spec::catalog::validate(&json!({ "models": { model_of(&endpoint): {} }, "endpoints": [endpoint] }).to_string())?;
        Ok(endpoint)
    }

    fn extra_body(&self, account: &Account) -> Result<Option<String>, String> {
        let given = account.speaks_openai().then(|| self.params.take("extra_body")).flatten();
        let mut fields = given.map_or(Value::Null, as_written);
        if account.vendor == "ollama" {
            self.for_ollamas_v1(&mut fields, given);
        }
        let text = Some(&fields).filter(|fields| !fields.is_null() && **fields != json!({})).map(Value::to_string);
        if text.as_ref().is_some_and(|text| text.contains(REFERENCE)) {
            return Err("its `extra_body` refers to a variable".to_owned());
        }
        Ok(text)
    }

    /// LiteLLM calls Ollama's own API. Its `/v1` ignores the fields of that one.
    fn for_ollamas_v1(&self, fields: &mut Value, given: Option<&Node>) {
        if fields.is_null() {
            *fields = json!({});
        }
        let Some(fields) = fields.as_object_mut() else { return };
        let beside = self.params.take("think").map(as_written);
        match fields.shift_remove("think").or(beside) {
            Some(Value::Bool(false)) => drop(fields.insert("reasoning_effort".to_owned(), "none".into())),
            Some(level @ Value::String(_)) => drop(fields.insert("reasoning_effort".to_owned(), level)),
            // A model that can think does so by default.
            _ => {}
        }
        for entry in given.into_iter().flat_map(Node::entries).filter(|entry| ["options", "keep_alive", "format"].contains(&&*entry.key)) {
            fields.shift_remove(&*entry.key);
            let message = format!("`{}`: Ollama's `/v1` ignores it; set it in the Modelfile, on the server or in the client", entry.key);
            self.cx.source.note(&entry.node, ImportOutcome::Todo, message);
        }
    }

    fn limit(&self, endpoint: &mut Value, known: &Known, kind: &Value) -> Result<(), String> {
        let whole = |node: Option<&'a Node>| node.map(|node| self.cx.number(node).map(|number| number as u64)).transpose();
        let of_info = |key: &str| {
            let own = whole(self.info.and_then(|info| self.cx.source.take(info, key)));
            own.map(|own| own.or(known.in_price_list(key).as_u64().filter(|tokens| *tokens > 0)))
        };
        let input = of_info("max_input_tokens")?;
        let either = of_info("max_tokens")?;
        let output = of_info("max_output_tokens")?.or(either.filter(|_| input.is_some())).or(endpoint["max_output"].as_u64());
        let listed = endpoint["context_length"].as_u64();
        if let Some(input) = input {
            // LiteLLM limits only the prompt, so the context has room for a response beyond it.
            let room = if kind.is_null() { output.unwrap_or(input.min(UNKNOWN_OUTPUT)) } else { output.unwrap_or(0) };
            endpoint["context_length"] = input.saturating_add(room).into();
            endpoint["max_input"] = input.into();
        } else if listed.is_none() {
            endpoint["context_length"] = either.unwrap_or(UNKNOWN_CONTEXT).into();
        }
        endpoint["max_output"] = output.into();
        endpoint["max_concurrency"] = whole(self.params.take("max_parallel_requests"))?.into();
        Ok(())
    }

    fn price(&self, endpoint: &mut Value, output: &Value, reports_cost: bool) -> Result<(), String> {
        let mut own = json!({});
        for (theirs, ours) in prices_of(output) {
            let Some(node) = self.setting(theirs) else { continue };
            set_price(&mut own, ours, self.cx.text(node)?).map_err(|error| format!("`{theirs}`: {error}"))?;
        }
        let own: Map<String, Value> = serde_json::from_value(own).unwrap_or_default();
        // The list's other prices and conditions do not fit a price of one's own.
        let mut prices = endpoint["prices"].take();
        if own.contains_key("units") {
            prices = json!({});
        } else if own.contains_key("prompt") || own.contains_key("completion") {
            prices = without_empty(json!({ "prompt": prices["prompt"], "completion": prices["completion"] }));
        }
        let is_reported = reports_cost && own.is_empty();
        if is_reported {
            prices["list_price"] = true.into();
        } else if !own.is_empty() {
            endpoint["price_changes"].take();
        }
        own.into_iter().for_each(|(name, price)| prices[name] = price);
        if !is_complete(&prices, output) && !is_reported {
            self.note(
                ImportOutcome::Todo,
                "lacks a price, so it counts as free in budgets: set its `prices`, or import again with `--prices`",
            );
        }
        for name in ["prompt", "completion"] {
            if prices[name].is_null() {
                prices[name] = "0".into();
            }
        }
        endpoint["prices"] = prices;
        Ok(())
    }
}

fn is_media(output: &Value) -> bool {
    matches!(output[0].as_str(), Some("image" | "speech" | "transcription" | "moderation"))
}

/// LiteLLM's names of the prices that this kind of model has, and ours.
fn prices_of(output: &Value) -> impl Iterator<Item = (&'static str, &'static str)> {
    let units: &[&str] = match output[0].as_str() {
        Some("image") => &["output_images", "image_input_tokens", "image_output_tokens"],
        Some("speech") => &["input_characters", "audio_output_tokens"],
        Some("transcription") => &["input_seconds"],
        _ => &[],
    };
    PRICES.into_iter().filter(move |(_, ours)| ours.strip_prefix("units.").is_none_or(|unit| units.contains(&unit)))
}

/// Whether there is a price for what this kind of model mainly charges.
fn is_complete(prices: &Value, output: &Value) -> bool {
    let has = |name: &str| !prices[name].is_null();
    let has_unit = |name: &str| !prices["units"][name].is_null();
    match output[0].as_str() {
        None => has("prompt") && has("completion"),
        Some("image") => has_unit("output_images") || has_unit("image_output_tokens"),
        Some("speech") => has_unit("input_characters") || has_unit("audio_output_tokens"),
        Some(_) => has("prompt") || has_unit("input_seconds"),
    }
}

fn listed_prices(entry: &Value, output: &Value) -> Value {
    let mut prices = json!({});
    for (theirs, ours) in prices_of(output) {
        // A price that cannot be expressed is reported as missing.
        let _ = entry[theirs].as_f64().map(|price| set_price(&mut prices, ours, &format!("{price:.12}")));
    }
    // The list often has an estimate per image beside the price of its tokens.
    if let Some(units) = prices.get_mut("units").and_then(Value::as_object_mut).filter(|units| units.contains_key("image_output_tokens")) {
        units.remove("output_images");
    }
    prices
}

/// `usd` is the price of one token or unit.
fn set_price(prices: &mut Value, name: &str, usd: &str) -> Result<(), String> {
    let rate = Rate::per_unit_usd(usd).map_err(|error| error.to_string())?;
    match name.strip_prefix("units.") {
        Some(unit) if unit.ends_with("_tokens") => prices["units"][unit] = rate.usd_per_million().into(),
        Some(unit) => prices["units"][unit] = rate.usd_per_unit().into(),
        None => prices[name] = rate.usd_per_million().into(),
    }
    Ok(())
}

/// LiteLLM's mode, words in the names of its models, and our output modality.
const MODES: [(&str, &[&str], Option<&str>); 9] = [
    ("realtime", &["realtime"], None),
    ("video_generation", &["sora", "veo"], None),
    ("rerank", &["rerank"], Some("rerank")),
    ("embedding", &["embed", "bge-", "gte-", "e5-", "minilm", "mpnet"], Some("embeddings")),
    ("image_generation", IMAGE_MODELS, Some("image")),
    ("image_edit", &[], Some("image")),
    ("audio_speech", &["tts", "xtts", "kokoro", "chatterbox", "cosyvoice", "speecht5", "piper-", "eleven-", "fish-speech"], Some("speech")),
    (
        "audio_transcription",
        &["whisper", "transcribe", "asr", "stt", "parakeet", "sensevoice", "paraformer", "wav2vec"],
        Some("transcription"),
    ),
    ("moderation", &["moderation"], Some("moderation")),
];
/// A bare `image` is not among them: Gemini's chat models that draw have it too.
const IMAGE_MODELS: &[&str] = &[
    "dall-e",
    "gpt-image",
    "chatgpt-image",
    "imagen",
    "flux",
    "stable-diffusion",
    "stable-image",
    "sdxl",
    "sd3",
    "sd-turbo",
    "qwen-image",
    "z-image",
    "glm-image",
    "grok-2-image",
    "imagine-image",
    "hidream",
    "seedream",
    "cogview",
    "recraft",
    "ideogram",
];
/// LiteLLM's mode, the prices that only its models have, and whole words in a `model_name` of theirs. In the names of chat models, `image` means vision.
const MEDIA_HINTS: [(&str, &[&str], &[&str]); 3] = [
    (
        "image_generation",
        &["output_cost_per_image", "output_cost_per_pixel", "input_cost_per_pixel"],
        &["dall", "dalle", "flux", "sdxl", "imagegen"],
    ),
    ("audio_speech", &["input_cost_per_character"], &["tts"]),
    // A price per second is also how a GPU for chat is charged.
    ("audio_transcription", &[], &["whisper", "stt", "asr"]),
];
const PRICES: [(&str, &str); 14] = [
    ("input_cost_per_token", "prompt"),
    ("output_cost_per_token", "completion"),
    ("cache_read_input_token_cost", "cache_read"),
    ("cache_creation_input_token_cost", "cache_write"),
    ("cache_creation_input_token_cost_above_1hr", "cache_write_1h"),
    ("output_cost_per_reasoning_token", "reasoning"),
    ("input_cost_per_audio_token", "audio"),
    ("input_cost_per_image", "units.output_images"),
    ("output_cost_per_image", "units.output_images"),
    ("input_cost_per_image_token", "units.image_input_tokens"),
    ("output_cost_per_image_token", "units.image_output_tokens"),
    ("output_cost_per_audio_token", "units.audio_output_tokens"),
    ("input_cost_per_character", "units.input_characters"),
    ("input_cost_per_second", "units.input_seconds"),
];
/// The model of an endpoint that the catalog does not have.
pub(super) const UNKNOWN: &str = "litellm/unknown";
/// So large that the provider decides what is too long, as it does behind LiteLLM.
const UNKNOWN_CONTEXT: u64 = 1_000_000;
/// The room for a response whose limit is not known.
const UNKNOWN_OUTPUT: u64 = 128_000;

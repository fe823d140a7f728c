//! Endpoints: which provider serves which model, and at what price.

use std::collections::HashMap;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value};
use smart_default::SmartDefault;
use tidegate_ledger::PriceTable;
use tidegate_routing::residency::{country_of, is_within, is_within_by_name};
use tidegate_routing::{DataPolicy, MAX_STANDBY, ModalitySet, ParameterSet, Quantization, Tier};

use super::cache_prices::inherit_cache_prices;
use super::price::Prices;
use crate::document::{Node, Place, Span, suggest};
use crate::validator::{Names, Validator};
use crate::value::{As, Convert, Date};

/// One provider's deployment of one model.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Endpoint")]
pub struct EndpointConfig {
    /// Slug of a provider.
    pub provider: String,
    /// Slug of a model.
    pub model: String,
    /// What the provider calls the model. Default: the model's slug after the author.
    #[serde(default)]
    pub upstream_model: String,
    /// How clients address exactly this endpoint, `provider` or `provider/variant`. Default: the provider's slug.
    #[serde(default)]
    pub tag: String,
    /// Unique name in metrics, logs and health; keep it when other things change. Default: `model@tag`.
    #[serde(default)]
    pub name: String,
    /// Prices of the endpoint.
    #[serde(with = "Prices")]
    pub prices: PriceTable,
    /// Prices that replace these on a later day, in the order of their days.
    #[serde(default)]
    pub price_changes: Vec<PriceChange>,
    /// A JSON object, as text. Its fields are set in each request to the provider, and replace the client's.
    pub extra_body: Option<String>,
    /// `prices` has a `discount`, so that of the provider does not apply.
    #[serde(skip)]
    pub has_discount: bool,
    /// The cache prices in `prices` are from the catalog.
    #[serde(skip)]
    pub inherits_cache_prices: bool,
    /// Maximum tokens of prompt and response together.
    pub context_length: u32,
    /// Maximum prompt tokens, as shown in model lists. Default: `context_length`.
    pub max_input: Option<u32>,
    /// Maximum response tokens. If unset, only the context length limits them.
    pub max_output: Option<u32>,
    /// Number format of the weights, as the provider states it.
    #[serde(default)]
    pub quantization: Quantization,
    /// Region of the endpoint, such as `eu` or `us-east-1`.
    pub region: Option<String>,
    /// What the provider does with prompts. What is not stated is inherited from a built-in provider or a `server`, or else assumed to happen.
    #[serde(rename = "data_policy", default = "unknown_data_policy", with = "As::<WrittenDataPolicy>")]
    pub data: DataPolicy,
    /// Supported request parameters, by their OpenAI names. Default: all.
    #[serde(default = "ParameterSet::all", with = "As::<Vec<Parameter>>")]
    pub parameters: ParameterSet,
    /// Input modalities. Default: text.
    #[serde(default = "text_only", with = "As::<Vec<Modality>>")]
    pub inputs: ModalitySet,
    /// Service tier. Endpoints outside `default` are used only when asked for.
    #[serde(default)]
    pub tier: Tier,
    /// Drains the endpoint: it gets no new requests, and in-flight requests finish.
    #[serde(default)]
    pub drained: bool,
    /// Capacity that you have already paid for. It is used before the model's other endpoints, which get what it rejects.
    #[serde(default)]
    pub provisioned: bool,
    /// From 0 to 31. The endpoint gets requests only while all of its model with a lower number fail, are throttled or are full.
    #[serde(default)]
    pub standby: u8,
    /// Maximum concurrent requests per edge. Default: adaptive.
    pub max_concurrency: Option<u32>,
    /// How long the provider's prompt cache lives after its last use.
    #[serde(default = "usual_cache_lifetime")]
    pub cache_lifetime: Duration,
    /// The provider caches prompts without being asked.
    #[serde(default)]
    pub implicit_caching: bool,
    /// Initial performance estimates, used before there are measurements.
    #[serde(default)]
    pub prior: Prior,

    /// An operator's override keeps it in: neither a circuit breaker nor shared health takes it out.
    #[serde(skip)]
    pub pinned: bool,
}

/// An announced price.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PriceChange {
    /// Its first day in UTC, such as `2027-04-01`, or an RFC 3339 timestamp.
    #[serde(with = "As::<Date>")]
    pub from: u64,
    /// All prices from then on. The discount stays unless they have another one above 0.
    #[serde(with = "Prices")]
    pub prices: PriceTable,
}

impl EndpointConfig {
    /// Takes the prices that have begun by `now`. Returns when the next ones do. Both are Unix seconds.
    pub fn advance_prices(&mut self, now: u64) -> Option<u64> {
        for PriceChange { prices, .. } in self.price_changes.extract_if(.., |change| change.from <= now) {
            let discount_ppm = if prices.discount_ppm == 0 { self.prices.discount_ppm } else { prices.discount_ppm };
            self.prices = PriceTable { discount_ppm, ..prices };
        }
        self.price_changes.first().map(|change| change.from)
    }

    /// An endpoint with every optional setting at its default.
    #[must_use]
    pub fn new(provider: &str, model: &str, prices: PriceTable, context_length: u32) -> Self {
        Self {
            provider: provider.to_owned(),
            model: model.to_owned(),
            upstream_model: without_author(model).to_owned(),
            tag: provider.to_owned(),
            name: format!("{model}@{provider}"),
            prices,
            price_changes: Vec::new(),
            extra_body: None,
            has_discount: false,
            inherits_cache_prices: false,
            context_length,
            max_input: None,
            max_output: None,
            quantization: Quantization::default(),
            region: None,
            data: unknown_data_policy(),
            parameters: ParameterSet::all(),
            inputs: text_only(),
            tier: Tier::default(),
            drained: false,
            provisioned: false,
            standby: 0,
            max_concurrency: None,
            cache_lifetime: usual_cache_lifetime(),
            implicit_caching: false,
            prior: Prior::default(),
            pinned: false,
        }
    }
}

/// Initial performance estimates, used before there are measurements.
#[derive(Debug, Clone, Copy, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Prior {
    /// Time to first token.
    pub first_token: Option<Duration>,
    /// Output speed, tokens per second.
    pub tokens_per_second: Option<f32>,
}

impl Validator<'_> {
    /// Frees each endpoint's values as soon as they are converted: together they are most of a large file, and the result needs the memory. `whole`
    /// is the file as it was, if values were taken out of it.
    pub(crate) fn endpoints(&mut self, endpoints: Vec<Node>, names: &Names, whole: Option<&Node>) -> Vec<EndpointConfig> {
        let mut seen: HashMap<String, Span> = HashMap::new();
        let mut configs = Vec::with_capacity(endpoints.len());
        for (index, node) in endpoints.into_iter().enumerate() {
            let at = Place::of_item(&node, "endpoints", index, whole);
            // An endpoint that cannot be read has been reported before.
            let Ok(raw) = EndpointConfig::deserialize(&node) else { continue };
            let Some(config) = self.endpoint(raw, names, at) else { continue };
            if let Some(first) = seen.insert(config.name.clone(), node.span) {
                self.report.problems.push(
                    at.problem(format!("a second endpoint named `{}`", config.name))
                        .help("give one of them its own `tag` (such as `provider/variant`) or `name`")
                        .context(first, "the first one"),
                );
                continue;
            }
            configs.push(config);
        }
        configs
    }

    fn endpoint(&mut self, raw: EndpointConfig, names: &Names, place: Place<'_>) -> Option<EndpointConfig> {
        let provider = self.provider_of(&raw, names, place.get("provider"));
        let model = self.model_of(&raw, names, place.get("model"));
        let tag = if place.is_set("tag") { raw.tag.clone() } else { raw.provider.clone() };
        if tag != raw.provider && !tag.strip_prefix(&raw.provider).is_some_and(|rest| rest.starts_with('/') && rest.len() > 1) {
            let help = format!("write `{0}` or `{0}/variant`", raw.provider);
            self.error(place.get("tag"), format!("tag `{tag}` does not begin with the provider"), help);
        }
        if raw.context_length == 0 {
            self.error(place.get("context_length"), "a context of 0 tokens", "give the provider's limit, such as `131072`");
        }
        if let Some(max_output) = raw.max_output
            && (max_output == 0 || max_output > raw.context_length)
        {
            let message = format!("{max_output} output tokens in a context of {}", raw.context_length);
            self.error(place.get("max_output"), message, "use 1 up to `context_length`, or leave it out");
        }
        if let Some(max_input) = raw.max_input.filter(|tokens| !(1..=raw.context_length).contains(tokens)) {
            let message = format!("{max_input} input tokens in a context of {}", raw.context_length);
            self.error(place.get("max_input"), message, "use 1 up to `context_length`, or leave it out");
        }
        if raw.standby > MAX_STANDBY {
            self.error(place.get("standby"), "too many levels of standbys", format!("use 0 to {MAX_STANDBY}"));
        }
        if raw.max_concurrency == Some(0) {
            self.error(place.get("max_concurrency"), "no request would be let through", "use `drained: true` to take an endpoint out");
        }
        if raw.prior.tokens_per_second.is_some_and(|speed| !speed.is_finite() || speed <= 0.0) {
            self.error(place.get("prior").get("tokens_per_second"), "not a speed", "use tokens per second above 0");
        }
        self.endpoint_prices(&raw, place);
        let is_usable = |fields: Map<String, Value>| ["model", "stream"].iter().all(|name| !fields.contains_key(*name));
        if raw.extra_body.as_ref().is_some_and(|text| !serde_json::from_str(text).is_ok_and(is_usable)) {
            self.error(place.get("extra_body"), "not a JSON object without `model` and `stream`", r#"write it like `'{"min_p": 0.1}'`"#);
        }
        if raw.region.as_deref() == Some("") {
            self.error(place.get("region"), "an empty region", "leave the key out when it is unknown");
        }

        let provider = provider?;
        let model = model?;
        let upstream_model = if place.is_set("upstream_model") { raw.upstream_model.clone() } else { without_author(&model).to_owned() };
        if let Some(region) = &raw.region {
            self.endpoint_region(region, &upstream_model, place.get("region"));
        }
        let name = if place.is_set("name") { raw.name.clone() } else { format!("{model}@{tag}") };
        let inherited = names.data_policies.get(&provider).copied().unwrap_or_else(unknown_data_policy);
        let stated = place.get("data_policy");
        let data = DataPolicy {
            trains: if stated.is_set("trains") { raw.data.trains } else { inherited.trains },
            retains: if stated.is_set("retains") { raw.data.retains } else { inherited.retains },
        };
        let has_discount = place.get("prices").is_set("discount");
        let mut endpoint = EndpointConfig { name, provider, model, tag, upstream_model, has_discount, data, ..raw };
        if let Some(vendor) = names.vendors.get(&endpoint.provider) {
            inherit_cache_prices(&mut endpoint, vendor);
        }
        Some(endpoint)
    }

    fn endpoint_prices(&mut self, raw: &EndpointConfig, place: Place<'_>) {
        self.prices(&raw.prices, place.get("prices"));
        for (index, change) in raw.price_changes.iter().enumerate() {
            self.prices(&change.prices, place.get("price_changes").item(index).get("prices"));
        }
        if !raw.price_changes.is_sorted_by(|a, b| a.from < b.from) {
            self.error(place.get("price_changes"), "the days are not in order", "list each day once, the earliest first");
        }
    }

    fn provider_of(&mut self, raw: &EndpointConfig, names: &Names, place: Place<'_>) -> Option<String> {
        let slug = &raw.provider;
        if names.providers.contains(slug) {
            return Some(slug.clone());
        }
        if self.is_dangling("providers", slug) {
            return None;
        }
        let help = if tidegate_wire_core::ProviderCatalog::shipped().get(slug).is_some() {
            format!("Tidegate knows this provider: add `{slug}: {{credentials: [env:…]}}` under `providers`")
        } else {
            match suggest::nearest(slug, names.providers.iter().map(String::as_str)) {
                Some(near) => format!("did you mean `{near}`?"),
                None => format!("declare `{slug}` under `providers`"),
            }
        };
        self.unknown_name(place, format!("no provider `{slug}`"), help);
        // Reported only once: a catalog may name the provider a hundred times.
        self.dangling.entry("providers").or_default().push(slug.clone());
        None
    }

    fn model_of(&mut self, raw: &EndpointConfig, names: &Names, place: Place<'_>) -> Option<String> {
        match names.models.get(&raw.model) {
            Some(slug) if *slug == raw.model => Some(slug.clone()),
            Some(slug) => {
                self.error(place, format!("`{}` is a name or an alias", raw.model), format!("write the model's slug, `{slug}`"));
                None
            }
            None => {
                self.unknown_model(&raw.model, names, place);
                None
            }
        }
    }

    fn endpoint_region(&mut self, region: &str, upstream_model: &str, place: Place<'_>) {
        if is_within(region, "eu") != is_within_by_name(region, "eu") {
            let country = country_of(region).unwrap_or_default();
            let verb = if is_within(region, "eu") { "admits" } else { "excludes" };
            let help = "the location counts, and not the name; see docs/guides/clouds.md";
            self.warning(place, format!("`{region}` is in {country}, so `data_region: eu` {verb} this endpoint"), help);
        }
        // Bedrock's inference profile decides where a request is processed, whatever the region of the host.
        let profile = upstream_model.split_once('.').filter(|(_, rest)| rest.contains('.')).map(|(profile, _)| profile);
        if let Some(profile @ ("global" | "apac" | "au" | "eu" | "jp" | "us")) = profile.filter(|profile| *profile != region) {
            let help = if profile == "global" { "remove `region`".to_owned() } else { format!("write `region: {profile}`") };
            self.warning(place, format!("the inference profile `{profile}.` also processes data outside of `{region}`"), help);
        }
    }
}

/// What a provider does with prompts.
#[derive(SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "DataPolicy")]
struct WrittenDataPolicy {
    /// The provider trains models on prompts. Inherited from a built-in provider or a `server`.
    #[default(true)]
    trains: bool,
    /// The provider retains prompts after the response. `zdr` requests require `false`. Inherited from a `server`.
    #[default(true)]
    retains: bool,
}

impl Convert<DataPolicy> for WrittenDataPolicy {
    fn convert(self) -> Result<DataPolicy, String> {
        Ok(DataPolicy { trains: self.trains, retains: self.retains })
    }
}

/// The OpenAI name of a request parameter.
#[derive(Deserialize, JsonSchema)]
#[serde(try_from = "String")]
#[schemars(inline, with = "String")]
struct Parameter(ParameterSet);

impl TryFrom<String> for Parameter {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        ParameterSet::from_name(&name).map(Self).ok_or_else(|| {
            let known: Vec<&str> = ParameterSet::all().names().collect();
            format!("no request parameter `{name}`\n{}", suggest::advice(&name, &known).unwrap_or_default())
        })
    }
}

impl Convert<ParameterSet> for Vec<Parameter> {
    fn convert(self) -> Result<ParameterSet, String> {
        Ok(self.into_iter().fold(ParameterSet::default(), |set, parameter| set.union(parameter.0)))
    }
}

/// A kind of input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Modality {
    Text,
    Image,
    File,
    Audio,
    Video,
}

impl Convert<ModalitySet> for Vec<Modality> {
    fn convert(self) -> Result<ModalitySet, String> {
        let each = self.into_iter().map(|modality| match modality {
            Modality::Text => ModalitySet::TEXT,
            Modality::Image => ModalitySet::IMAGE,
            Modality::File => ModalitySet::FILE,
            Modality::Audio => ModalitySet::AUDIO,
            Modality::Video => ModalitySet::VIDEO,
        });
        Ok(each.fold(text_only(), ModalitySet::union))
    }
}

fn without_author(model: &str) -> &str {
    model.split_once('/').map_or(model, |(_, name)| name)
}

/// What is not stated is assumed to happen.
fn unknown_data_policy() -> DataPolicy {
    DataPolicy { trains: true, retains: true }
}

fn text_only() -> ModalitySet {
    ModalitySet::TEXT
}

/// What most vendors promise for an unused prompt cache.
fn usual_cache_lifetime() -> Duration {
    Duration::from_secs(300)
}

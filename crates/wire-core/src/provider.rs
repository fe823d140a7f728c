//! Provider definitions: each vendor's addresses, authentication, what it sends, and its deviations from its dialect.
//!
//! A built-in provider is the table `[api]` of a [`Vendor`]'s file. The catalog says what a provider charges, and which models it serves in which
//! regions.

use std::{collections::HashMap, num::NonZeroUsize, sync::LazyLock};

use http::{HeaderName, HeaderValue};
use serde::Deserialize;

use crate::{
    cloud::{Cloud, CloudApi},
    dialect::Dialect,
    listed_reasoning,
    paid::nonstandard_tier,
    quirks::{Corrections, ModelName, NamePattern, Quirks},
    rate_limit::RateLimitScheme,
    vendor::{self, Tiers, Vendor},
};

/// One vendor.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProviderInfo {
    /// Stable lower-case name in configuration, preferences and metric labels.
    #[serde(skip)]
    pub slug: String,
    /// Display name, as clients see it in `provider`.
    #[serde(skip)]
    pub name: String,
    /// Prefix of every path, without a trailing slash. `{…}` marks what the operator must fill in, such as a region.
    pub base_url: String,
    /// The dialect that it speaks below that URL.
    #[serde(default = "openai_chat")]
    pub dialect: Dialect,
    /// Where the credential is put.
    #[serde(default)]
    pub auth: AuthScheme,
    /// Environment variables that customarily hold a key, most usual first.
    #[serde(default)]
    pub key_env: Vec<String>,
    /// Which rate-limit headers it responds with.
    #[serde(default)]
    pub rate_limits: RateLimitScheme,
    /// Whether closing a stream stops generation and billing.
    #[serde(default)]
    pub cancels_billing: bool,
    /// The chat path below the base URL, if it is not the usual one of the dialect.
    #[serde(default)]
    pub chat_path: Option<String>,
    /// The same for embeddings. If it begins with two slashes, it starts at the root of the host, and not below the base URL.
    #[serde(default)]
    pub embeddings_path: Option<String>,
    /// The same for ranking.
    #[serde(default)]
    pub rerank_path: Option<String>,
    /// Where it differs from the dialect, for all its models.
    #[serde(skip)]
    pub quirks: Quirks,
    /// Slug of the shipped entry that this one is based on, if it is another one.
    #[serde(skip)]
    pub inherits: Option<String>,
    /// Set if the operator has named a region there. Each model then gets the cloud's API for it.
    #[serde(skip)]
    pub cloud: Option<Cloud>,
    /// The operator's own corrections.
    #[serde(skip)]
    pub corrections: OwnCorrections,
    /// Fixed headers of every request.
    #[serde(default)]
    pub extra_headers: HashMap<String, String>,
    /// Vendor's privacy policy.
    #[serde(default)]
    pub privacy_policy_url: Option<String>,
    /// Vendor's terms.
    #[serde(default)]
    pub terms_of_service_url: Option<String>,
    /// Vendor's status page.
    #[serde(default)]
    pub status_page_url: Option<String>,
    /// ISO 3166 country of the company.
    #[serde(default)]
    pub headquarters: Option<String>,
    /// ISO 3166 countries in which it has datacenters.
    #[serde(default)]
    pub datacenters: Vec<String>,
}

/// Where the credential is put.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AuthScheme {
    /// `Authorization: Bearer <key>`.
    #[default]
    Bearer,
    /// A header of this name, holding the bare key.
    Header(String),
    /// A query parameter of this name.
    Query(String),
    /// No credential.
    None,
}

/// Corrections that an operator makes to the shipped data.
#[derive(Debug, Clone, Default)]
pub struct OwnCorrections {
    /// Corrections for every model of the provider.
    pub provider: Corrections,
    /// Corrections for some of its models; later entries correct earlier ones.
    pub models: Vec<(NamePattern, Corrections)>,
}

impl ProviderInfo {
    /// A provider without departures from its dialect: bearer key, no rate-limit headers, no quirks.
    pub fn new(slug: impl Into<String>, name: impl Into<String>, base_url: impl Into<String>, dialect: Dialect) -> Self {
        Self {
            slug: slug.into(),
            name: name.into(),
            base_url: base_url.into(),
            dialect,
            auth: AuthScheme::default(),
            key_env: Vec::new(),
            rate_limits: RateLimitScheme::default(),
            cancels_billing: true,
            chat_path: None,
            embeddings_path: None,
            rerank_path: None,
            quirks: Quirks::default(),
            inherits: None,
            cloud: None,
            corrections: OwnCorrections::default(),
            extra_headers: HashMap::new(),
            privacy_policy_url: None,
            terms_of_service_url: None,
            status_page_url: None,
            headquarters: None,
            datacenters: Vec::new(),
        }
    }

    /// The quirks of one of its models: first those of the provider, then those of the model, then the operator's corrections. This is calculated
    /// once for each endpoint, not for each request.
    pub fn quirks_of(&self, model: ModelName<'_>) -> Quirks {
        let vendor = self.vendor();
        let cloud_api = self.cloud_api(model);
        // The provider's own quirks describe the API at its base URL.
        let mut quirks = Quirks { cloud_api, ..if cloud_api.dialect().is_some() { Quirks::default() } else { self.quirks.clone() } };
        match cloud_api {
            CloudApi::BedrockTitanEmbeddings => quirks.max_embedding_batch = NonZeroUsize::new(1),
            CloudApi::BedrockCohereEmbeddings => quirks.max_embedding_batch = NonZeroUsize::new(96),
            // Gemini's embedding models take one text.
            CloudApi::VertexEmbeddings => {
                quirks.max_embedding_batch = NonZeroUsize::new(if model.upstream.contains("gemini") { 1 } else { 250 })
            }
            _ => {}
        }
        let dialect = cloud_api.dialect().unwrap_or(self.dialect);
        for entry in vendor::entries_for(vendor, dialect, model) {
            quirks.correct(&entry.quirks);
        }
        listed_reasoning::correct(&mut quirks, vendor, model);
        quirks.correct(&self.corrections.provider);
        for (_, corrections) in self.corrections.models.iter().filter(|(names, _)| model.is(names)) {
            quirks.correct(corrections);
        }
        quirks
    }

    fn cloud_api(&self, model: ModelName<'_>) -> CloudApi {
        let of_model = self.corrections.models.iter().rev().filter(|(names, _)| model.is(names)).find_map(|(_, own)| own.cloud_api);
        of_model.or(self.corrections.provider.cloud_api).or(self.cloud.map(|cloud| cloud.api_of(model))).unwrap_or_default()
    }

    /// The file of the built-in provider that this one is, or inherits from.
    pub fn built_in(&self) -> Option<&'static Vendor> {
        Vendor::get(self.inherits.as_deref().unwrap_or(&self.slug))
    }

    /// The slug of that provider, or `custom`.
    pub fn vendor(&self) -> &str {
        self.built_in().map_or(vendor::CUSTOM, |vendor| &vendor.info.slug)
    }

    /// Its service tiers, if they are known.
    pub fn tiers(&self) -> Option<&'static Tiers> {
        self.built_in()?.tiers.as_ref()
    }

    /// Whether its file says that it does not have this service tier. A name that no file has may be a new tier of a vendor that has some.
    pub fn lacks_tier(&self, tier: &str) -> bool {
        if nonstandard_tier(tier).is_none() {
            return false;
        }
        let Some(own) = self.tiers() else { return false };
        let has = |tiers: &Tiers| tiers.names.iter().any(|name| name == tier);
        let is_known = || Vendor::all().iter().filter_map(|vendor| vendor.tiers.as_ref()).any(has);
        let is_corrected = || self.corrections.provider.accepts.iter().any(|field| field == "service_tier");
        !has(own) && (own.names.is_empty() || is_known()) && !is_corrected()
    }

    /// Whether it is OpenAI itself or Azure OpenAI.
    pub fn is_of_openai(&self) -> bool {
        matches!(self.vendor(), "openai" | "azure")
    }

    /// Whether this is the API of the company that has made the model with this slug.
    pub fn is_author_of(&self, model: &str) -> bool {
        let author = self.built_in().and_then(|vendor| vendor.author.as_ref()).map_or(self.vendor(), |author| &author.slug);
        model.split_once('/').is_some_and(|(prefix, _)| prefix == author)
    }

    /// Whether it is the author of the model with this slug, and takes its models by their plain names.
    pub fn has_own_name_for(&self, model: &str) -> bool {
        self.built_in().and_then(|vendor| vendor.author.as_ref()).is_some_and(|author| author.own_names) && self.is_author_of(model)
    }

    /// Whether the quirks of this model are known, from the shipped table or from an operator. They are not needed for a router, which adapts
    /// requests by itself.
    pub fn knows(&self, model: ModelName<'_>) -> bool {
        let vendor = self.vendor();
        let dialect = self.cloud_api(model).dialect().unwrap_or(self.dialect);
        self.quirks.aggregator
            || vendor::entries_for(vendor, dialect, model).next().is_some()
            || self.corrections.models.iter().any(|(names, _)| model.is(names))
    }

    /// The fixed headers, parsed; names and values were checked when the catalog was read.
    pub fn headers(&self) -> impl Iterator<Item = (HeaderName, HeaderValue)> + '_ {
        self.extra_headers.iter().filter_map(|(name, value)| Some((HeaderName::try_from(name.as_str()).ok()?, value.parse().ok()?)))
    }
}

/// The providers that come with Tidegate.
#[derive(Debug, Clone)]
pub struct ProviderCatalog {
    providers: Vec<ProviderInfo>,
}

impl ProviderCatalog {
    /// The only instance.
    pub fn shipped() -> &'static Self {
        static SHIPPED: LazyLock<ProviderCatalog> =
            LazyLock::new(|| ProviderCatalog { providers: Vendor::all().iter().map(|vendor| vendor.info.clone()).collect() });
        &SHIPPED
    }

    /// Every provider, sorted by slug.
    pub fn iter(&self) -> std::slice::Iter<'_, ProviderInfo> {
        self.providers.iter()
    }

    /// The provider with this slug.
    pub fn get(&self, slug: &str) -> Option<&ProviderInfo> {
        self.providers.iter().find(|provider| provider.slug == slug)
    }
}

impl<'a> IntoIterator for &'a ProviderCatalog {
    type Item = &'a ProviderInfo;
    type IntoIter = std::slice::Iter<'a, ProviderInfo>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

/// The providers that come with Tidegate.
pub fn providers() -> &'static [ProviderInfo] {
    &ProviderCatalog::shipped().providers
}

impl ProviderInfo {
    /// What is wrong with which key.
    pub(crate) fn problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        let mut blame = |problem: String| problems.push(problem);
        let slug_ok =
            !self.slug.is_empty() && self.slug.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || matches!(b, b'-' | b'.'));
        if !slug_ok {
            blame("the name of the file must be lower-case letters, digits, `-` and `.`".to_owned());
        }
        if self.name.trim().is_empty() {
            blame("key `name` must not be empty".to_owned());
        }
        if !(self.base_url.starts_with("https://") || self.base_url.starts_with("http://")) || self.base_url.ends_with('/') {
            blame("key `base_url` must be an http(s) URL without a trailing slash".to_owned());
        }
        for (key, path) in [("chat_path", &self.chat_path), ("embeddings_path", &self.embeddings_path), ("rerank_path", &self.rerank_path)]
        {
            if path.as_ref().is_some_and(|path| !path.starts_with('/')) {
                blame(format!("key `{key}` must start with a slash"));
            }
        }
        if let AuthScheme::Header(name) = &self.auth
            && HeaderName::try_from(name.as_str()).is_err()
        {
            blame("key `auth.header` is no header name".to_owned());
        }
        for (name, value) in &self.extra_headers {
            if HeaderName::try_from(name.as_str()).is_err() || HeaderValue::try_from(value.as_str()).is_err() {
                blame(format!("key `extra_headers.{name}` is no header"));
            }
        }
        for (key, url) in [
            ("privacy_policy_url", &self.privacy_policy_url),
            ("terms_of_service_url", &self.terms_of_service_url),
            ("status_page_url", &self.status_page_url),
        ] {
            if url.as_ref().is_some_and(|url| !url.starts_with("https://")) {
                blame(format!("key `{key}` must be an https URL"));
            }
        }
        let country = |code: &String| code.len() == 2 && code.bytes().all(|b| b.is_ascii_uppercase());
        if !self.headquarters.iter().all(country) {
            blame("key `headquarters` must be an ISO country code".to_owned());
        }
        if !self.datacenters.iter().all(country) {
            blame("key `datacenters` must hold ISO country codes".to_owned());
        }
        problems
    }
}

fn openai_chat() -> Dialect {
    Dialect::OpenaiChat
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_dialect_has_a_built_in_provider() {
        let catalog = ProviderCatalog::shipped();
        // This dialect is only used in addition to the chat dialect, for models that need it; no provider has it as its own.
        for dialect in Dialect::ALL.into_iter().filter(|dialect| *dialect != Dialect::OpenaiResponses) {
            assert!(catalog.iter().any(|provider| provider.dialect == dialect), "{dialect:?}");
        }
        assert!(catalog.get("openai").unwrap().cancels_billing);
        assert!(!catalog.get("groq").unwrap().cancels_billing);
    }

    #[test]
    fn an_author_is_known_by_its_file() {
        for (provider, model, is_author, has_own_name) in [
            ("alibaba", "qwen/qwen3.8-max", true, true),
            ("alibaba", "z-ai/glm-5.3", false, false),
            ("xiaomi", "xiaomi/mimo-v2.6-pro", true, true),
            ("amazon-bedrock", "amazon/nova-pro", true, false),
            ("groq", "groq/compound", true, false),
        ] {
            let info = ProviderCatalog::shipped().get(provider).unwrap();
            assert_eq!((info.is_author_of(model), info.has_own_name_for(model)), (is_author, has_own_name), "{model} at {provider}");
        }
    }
}

//! Provider definitions: each vendor's addresses, authentication, what it sends, and its deviations from its dialect.
//!
//! A provider that speaks a known dialect is one entry in `providers.toml`, or in an operator's own file of the same form. The catalog, and not
//! this file, says what a provider charges, and which models it serves in which regions.

use std::{
    collections::{HashMap, HashSet},
    num::NonZeroUsize,
    sync::LazyLock,
};

use http::{HeaderName, HeaderValue};
use serde::Deserialize;

use crate::{
    cloud::{Cloud, CloudApi},
    dialect::Dialect,
    quirks::{self, Corrections, ModelName, NamePattern, Quirks},
    rate_limit::RateLimitScheme,
};

/// One vendor.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProviderInfo {
    /// Stable lower-case name in configuration, preferences and metric labels.
    pub slug: String,
    /// Display name, as clients see it in `provider`.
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
    #[serde(default)]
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
        for entry in quirks::shipped().iter().filter(|entry| entry.is_of(vendor, dialect, model)) {
            quirks.correct(&entry.quirks);
        }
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

    /// The slug of the shipped provider that the table of models uses for this one.
    pub fn vendor(&self) -> &str {
        let slug = self.inherits.as_deref().unwrap_or(&self.slug);
        if ProviderCatalog::shipped().get(slug).is_some() { slug } else { quirks::CUSTOM }
    }

    /// Whether it is OpenAI itself or Azure OpenAI.
    pub fn is_of_openai(&self) -> bool {
        matches!(self.vendor(), "openai" | "azure")
    }

    /// Whether this is the API of the company that has made the model with this slug.
    pub fn is_author_of(&self, model: &str) -> bool {
        let author = match self.vendor() {
            "google-ai-studio" | "google-vertex" => "google",
            "amazon-bedrock" => "amazon",
            "alibaba" => "qwen",
            "mistral" => "mistralai",
            "moonshot" => "moonshotai",
            "xai" => "x-ai",
            same => same,
        };
        model.split_once('/').is_some_and(|(prefix, _)| prefix == author)
    }

    /// Whether the quirks of this model are known, from the shipped table or from an operator. They are not needed for a router, which adapts
    /// requests by itself.
    pub fn knows(&self, model: ModelName<'_>) -> bool {
        let vendor = self.vendor();
        let dialect = self.cloud_api(model).dialect().unwrap_or(self.dialect);
        self.quirks.aggregator
            || quirks::shipped().iter().any(|entry| entry.is_of(vendor, dialect, model))
            || self.corrections.models.iter().any(|(names, _)| model.is(names))
    }

    /// The fixed headers, parsed; names and values were checked when the catalog was read.
    pub fn headers(&self) -> impl Iterator<Item = (HeaderName, HeaderValue)> + '_ {
        self.extra_headers.iter().filter_map(|(name, value)| Some((HeaderName::try_from(name.as_str()).ok()?, value.parse().ok()?)))
    }
}

/// A set of providers with unique slugs.
#[derive(Debug, Clone)]
pub struct ProviderCatalog {
    providers: Vec<ProviderInfo>,
}

/// Why a file of providers was rejected; names the entry and the key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("provider `{entry}`: {detail}")]
pub struct ProviderError {
    /// Slug of the entry, or its position if it has no slug.
    pub entry: String,
    /// What is wrong with which key.
    pub detail: String,
}

impl ProviderCatalog {
    /// The providers that come with Tidegate.
    pub fn shipped() -> &'static Self {
        static SHIPPED: LazyLock<ProviderCatalog> = LazyLock::new(|| {
            ProviderCatalog::parse(include_str!("providers.toml")).expect("the shipped file is part of the build and a test parses it")
        });
        &SHIPPED
    }

    /// Reads a file of `[[provider]]` tables. All problems are reported at once.
    pub fn parse(text: &str) -> Result<Self, Vec<ProviderError>> {
        let whole = |detail: String| vec![ProviderError { entry: "file".to_owned(), detail }];
        let mut table: toml::Table = text.parse().map_err(|error: toml::de::Error| whole(error.to_string()))?;
        let entries = match table.remove("provider") {
            Some(toml::Value::Array(entries)) => entries,
            Some(_) => return Err(whole("key `provider` must be an array of tables".to_owned())),
            None => Vec::new(),
        };
        if let Some(key) = table.keys().next() {
            return Err(whole(format!("unknown key `{key}`")));
        }
        let mut errors = Vec::new();
        let mut providers = Vec::with_capacity(entries.len());
        let mut slugs = HashSet::new();
        for (index, entry) in entries.into_iter().enumerate() {
            let name = entry.get("slug").and_then(toml::Value::as_str).map_or_else(|| format!("#{}", index + 1), str::to_owned);
            let mut blame = |detail: String| errors.push(ProviderError { entry: name.clone(), detail });
            let provider: ProviderInfo = match entry.try_into() {
                Ok(provider) => provider,
                Err(error) => {
                    blame(error.to_string());
                    continue;
                }
            };
            provider.check(&mut blame);
            if !slugs.insert(provider.slug.clone()) {
                blame("key `slug` is used by another entry".to_owned());
            }
            providers.push(provider);
        }
        if errors.is_empty() { Ok(Self { providers }) } else { Err(errors) }
    }

    /// Every provider, in the order of the file.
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
    fn check(&self, blame: &mut impl FnMut(String)) {
        let slug_ok =
            !self.slug.is_empty() && self.slug.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || matches!(b, b'-' | b'.'));
        if !slug_ok {
            blame("key `slug` must be lower-case letters, digits, `-` and `.`".to_owned());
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
    }
}

fn openai_chat() -> Dialect {
    Dialect::OpenaiChat
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_shipped_entry_parses_and_is_unique() {
        let catalog = ProviderCatalog::parse(include_str!("providers.toml")).unwrap();
        assert!(catalog.iter().count() >= 28, "{}", catalog.iter().count());
        let names: HashSet<_> = catalog.iter().map(|provider| &provider.name).collect();
        assert_eq!(names.len(), catalog.iter().count());
        // This dialect is only used in addition to the chat dialect, for models that need it; no provider has it as its own.
        for dialect in Dialect::ALL.into_iter().filter(|dialect| *dialect != Dialect::OpenaiResponses) {
            assert!(catalog.iter().any(|provider| provider.dialect == dialect), "{dialect:?}");
        }
        assert!(catalog.get("openai").unwrap().cancels_billing);
        assert!(!catalog.get("groq").unwrap().cancels_billing);
    }

    #[test]
    fn errors_name_entry_and_key() {
        let text =
            "[[provider]]\nslug='a'\nname='A'\nbase_url='ftp://a'\n[[provider]]\nslug='b'\nname='B'\nbase_url='https://b'\nnonsense=1\n";
        let errors = ProviderCatalog::parse(text).unwrap_err();
        assert_eq!(errors.len(), 2);
        assert!(errors[0].to_string().contains("`a`") && errors[0].to_string().contains("`base_url`"), "{}", errors[0]);
        assert!(errors[1].to_string().contains("`b`") && errors[1].to_string().contains("nonsense"), "{}", errors[1]);
    }

    #[test]
    fn two_entries_may_not_share_a_slug() {
        let entry = "[[provider]]\nslug='a'\nname='A'\nbase_url='https://a'\n";
        let errors = ProviderCatalog::parse(&entry.repeat(2)).unwrap_err();
        assert!(errors[0].detail.contains("slug"));
    }
}

//! Providers: a built-in entry with the operator's changes, and the accounts there.

mod address;
mod alert_settings;
pub mod cloud;
pub mod credential;
pub(crate) mod exposure;
mod header_rules;
mod headers;
mod pass_through;
mod receiver;
mod regions;
mod relayed;
mod server;
mod settings;
pub(crate) mod tls;
mod token_exchange;

pub use alert_settings::{AlertEvent, AlertFilter, AlertScope, EmailConfig};
pub use credential::CredentialConfig;
pub use exposure::{Inspection, inspect};
pub use headers::{Header, HeaderSource, ProviderHeaders, VariableHeader};
pub use pass_through::{HttpMethod, PassThrough, PassThroughRoute};
pub use server::{ServerConfig, ServerOutput};
pub use settings::{DialectName, NativeBatches, ProviderConfig, ProxyChoice, ServiceConfig, ServiceKind, UpstreamHttp};
pub use tls::ProviderTls;
pub use token_exchange::TokenExchange;

use tidegate_cloud::IdentityConfig;
use tidegate_wire_core::{AuthScheme, BadPattern, Corrections, Dialect, NamePattern, OwnCorrections, ProviderCatalog, ProviderInfo};

use self::address::Host;
use self::settings::unknown_vendor;
use crate::document::{Place, suggest};
use crate::validator::{SLUG_HELP, Validator, is_slug};
use crate::value::Named;

/// The slug and the display name of each provider that ships with Tidegate.
pub fn built_in() -> impl Iterator<Item = (&'static str, &'static str)> {
    ProviderCatalog::shipped().iter().map(|info| (info.slug.as_str(), info.name.as_str()))
}

impl Validator<'_> {
    pub(crate) fn providers(&mut self, providers: &Named<ProviderConfig>, place: Place<'_>) -> Vec<ProviderConfig> {
        let mut configs = Vec::with_capacity(providers.0.len());
        for (slug, raw) in &providers.0 {
            if !is_slug(slug) {
                self.error_of_key(place, slug, format!("`{slug}` cannot be the slug of a provider"), SLUG_HELP);
                self.dangling.entry("providers").or_default().push(slug.clone());
                continue;
            }
            match self.provider(slug, raw, place.get(slug)) {
                Some(config) => configs.push(config),
                None => self.dangling.entry("providers").or_default().push(slug.clone()),
            }
        }
        configs
    }

    fn provider(&mut self, slug: &str, raw: &ProviderConfig, place: Place<'_>) -> Option<ProviderConfig> {
        let is_mcp = raw.service == Some(ServiceKind::Mcp);
        if raw.service.and_then(ServiceKind::author).is_some() && !self.is_usable_for_relaying(slug, raw, place) {
            return None;
        }
        self.pass_through(raw, place);
        self.token_exchange(raw, place);
        self.provider_regions(raw, place);
        let own = raw.server.as_ref().map(|_| ProviderConfig { allow_private_addresses: true, allow_plain_http: true, ..raw.clone() });
        let raw = own.as_ref().unwrap_or(raw);
        let shipped = self.inherited(slug, raw, place)?;
        let mut info = shipped.cloned().unwrap_or_else(|| unknown_vendor(slug));
        slug.clone_into(&mut info.slug);
        match raw.service {
            Some(ServiceKind::Guardrail) => info.auth = AuthScheme::Header("x-api-key".to_owned()),
            Some(ServiceKind::Webhook | ServiceKind::Teams | ServiceKind::Pagerduty | ServiceKind::Email) => info.auth = AuthScheme::None,
            // The credential is for the authorization server.
            Some(ServiceKind::Mcp) if raw.token_exchange.is_some() => info.auth = AuthScheme::None,
            Some(ServiceKind::Presidio | ServiceKind::Mcp | ServiceKind::PassThrough) | None => {}
        }
        apply(raw, &mut info);
        info.quirks.correct(&raw.quirks);
        info.inherits = shipped.map(|shipped| shipped.slug.clone());
        info.corrections = OwnCorrections { provider: raw.quirks.clone(), models: self.models_of_provider(raw, place.get("models")) };
        let of_service = (raw.service == Some(ServiceKind::Pagerduty)).then_some(receiver::PAGERDUTY_URL);
        let Some(base_url) = raw.base_url.as_deref().or(of_service).or(shipped.map(|shipped| shipped.base_url.as_str())) else {
            let problem = place.problem(format!("`{slug}` does not ship with Tidegate and has no `base_url`"));
            let known: Vec<&str> = ProviderCatalog::shipped().iter().map(|known| known.slug.as_str()).collect();
            let near = suggest::nearest(slug, known).map(|near| format!("did you mean the shipped provider `{near}`?"));
            self.report.problems.push(problem.maybe_help(near).help("add `base_url: https://…/v1`, or `inherits: SLUG`"));
            return None;
        };
        // Some MCP servers redirect from `/mcp` to `/mcp/`.
        info.base_url = if is_mcp { base_url } else { base_url.trim_end_matches('/') }.to_owned();
        self.cloud(raw, &mut info, place);
        // llama.cpp has an API of its own at the root, which answers `/embeddings` with 200 in another format.
        if (info.inherits.as_deref() == Some("llama.cpp") || raw.server.is_some()) && info.base_url.matches('/').count() == 2 {
            info.base_url.push_str("/v1");
        }
        self.receiver(raw, &mut info, place)?;
        let host = self.address(raw, &info.base_url, place.get("base_url"))?;
        let loopback = host == Host::Loopback;
        for (key, path, usual) in [
            ("chat_path", &raw.chat_path, "/chat/completions"),
            ("embeddings_path", &raw.embeddings_path, "/embeddings"),
            ("rerank_path", &raw.rerank_path, "/rerank"),
        ] {
            if let Some(path) = path.as_ref().filter(|path| !path.starts_with('/')) {
                self.error(place.get(key), format!("`{path}` does not start with a slash"), format!("write `{usual}`"));
            }
        }
        let resolved_headers = self.headers(raw, &mut info, place.get("headers"));

        let (identity, credentials) = match &raw.identity_spec {
            Some(identity) => {
                self.provider_identity(raw, identity, &info, place).map(|(config, credential)| (Some(config), vec![credential]))?
            }
            None => (None, self.credentials(raw, &info, place)?),
        };
        let tls = self.provider_tls(slug, &raw.tls, &info.base_url, place.get("tls"));
        if let Some(native) = raw.native_batches {
            let has_api = matches!(info.dialect, Dialect::OpenaiChat | Dialect::OpenaiResponses | Dialect::AnthropicMessages);
            let is_at_cloud = identity.as_ref().is_some_and(|identity| identity.token_url().is_none());
            let is_plain = !is_at_cloud && raw.server.is_none() && raw.service.is_none() && !info.quirks.aggregator;
            if !has_api || !is_plain || info.quirks.cloud_api != tidegate_wire_core::CloudApi::None {
                let message = "this provider has neither OpenAI's nor Anthropic's batch API";
                self.error(place.get("native_batches"), message, "remove it: the gateway runs batches with any provider");
            } else if !(1..=100).contains(&native.price_percent) {
                self.error(place.get("native_batches").get("price_percent"), "not a discounted price", "use 1 to 100");
            }
        }
        if let Some(server) = &raw.server {
            if info.dialect != Dialect::OpenaiChat || identity.is_some() {
                let message = "discovery needs an OpenAI-compatible server without an `identity`";
                self.error(place.get("server"), message, "write its `endpoints` instead");
            }
            self.server(server, place.get("server"));
        }
        let proxy = self.proxy(raw, &info.base_url, place.get("proxy"));
        let token_endpoint = match identity.as_ref().and_then(IdentityConfig::token_url) {
            Some(url) => {
                let is_loopback = self.address(raw, url, place.get("identity").get("token_url"))? == Host::Loopback;
                // An internal provider has no proxy by default, but its identity provider is often a public one.
                let is_own_url = raw.identity_spec.as_ref().is_some_and(|identity| identity.token_url.is_some());
                Some(Box::new(ProviderConfig {
                    info: ProviderInfo { base_url: url.to_owned(), ..unknown_vendor(slug) },
                    proxy: if is_own_url && !is_loopback && raw.proxy_spec.is_none() { ProxyChoice::Environment } else { proxy.clone() },
                    tls: tls.clone(),
                    allow_plain_http: raw.allow_plain_http || is_loopback,
                    allow_private_addresses: raw.allow_private_addresses || is_loopback,
                    connect_timeout: raw.connect_timeout,
                    http: UpstreamHttp::Http1,
                    ..ProviderConfig::default()
                }))
            }
            None => None,
        };
        Some(ProviderConfig {
            proxy,
            tls,
            token_endpoint,
            allow_plain_http: raw.allow_plain_http || loopback,
            allow_private_addresses: raw.allow_private_addresses || loopback,
            info,
            credentials,
            identity,
            resolved_headers,
            ..raw.clone()
        })
    }

    fn models_of_provider(&mut self, raw: &ProviderConfig, place: Place<'_>) -> Vec<(NamePattern, Corrections)> {
        let mut models = Vec::with_capacity(raw.models.0.len());
        for (pattern, corrections) in &raw.models.0 {
            match pattern.parse() {
                Ok(pattern) => models.push((pattern, corrections.clone())),
                Err(error) => {
                    self.error_of_key(place, pattern, BadPattern::to_string(&error), "write `*gpt-5*`, or `*gpt-{5.1..}*` for versions")
                }
            }
        }
        models
    }

    /// The shipped entry to start from; the outer `None` is a reported error.
    fn inherited(&mut self, slug: &str, raw: &ProviderConfig, place: Place<'_>) -> Option<Option<&'static ProviderInfo>> {
        let catalog = ProviderCatalog::shipped();
        let Some(parent) = &raw.inherits else { return Some(catalog.get(slug)) };
        if let Some(info) = catalog.get(parent) {
            return Some(Some(info));
        }
        let known: Vec<&str> = catalog.iter().map(|info| info.slug.as_str()).collect();
        let problem = place.get("inherits").problem(format!("no provider `{parent}` ships with Tidegate"));
        self.report.problems.push(problem.maybe_help(suggest::advice(parent, &known)));
        None
    }
}

fn apply(raw: &ProviderConfig, info: &mut ProviderInfo) {
    if let Some(name) = &raw.name {
        info.name.clone_from(name);
    }
    match raw.dialect {
        Some(DialectName::OpenaiChat) => info.dialect = Dialect::OpenaiChat,
        Some(DialectName::OpenaiResponses) => info.dialect = Dialect::OpenaiResponses,
        Some(DialectName::AnthropicMessages) => info.dialect = Dialect::AnthropicMessages,
        Some(DialectName::Gemini) => info.dialect = Dialect::Gemini,
        None => {}
    }
    if let Some(auth) = &raw.auth {
        info.auth = match auth {
            AuthScheme::Header(name) => AuthScheme::Header(name.to_ascii_lowercase()),
            other => other.clone(),
        };
    }
    if let Some(scheme) = raw.rate_limits {
        info.rate_limits = scheme;
    }
    for (given, path) in [
        (&raw.chat_path, &mut info.chat_path),
        (&raw.embeddings_path, &mut info.embeddings_path),
        (&raw.rerank_path, &mut info.rerank_path),
    ] {
        if given.is_some() {
            path.clone_from(given);
        }
    }
}

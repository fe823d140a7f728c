//! A provider as the edge uses it: its connections, identity and headers.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use http::{HeaderName, HeaderValue};
use secrecy::ExposeSecret;
use tidegate_cloud::Identity;
use tidegate_wire::ProviderInfo;
use tokio::sync::Semaphore;

use super::RoutingState;
use crate::active_config::discovery::Server;
use crate::active_config::token_exchange::Exchanger;
use crate::config::{HeaderSource, ProviderConfig, VariableHeader};
use crate::net::upstream::Origin;

/// What the edge knows of a provider.
pub(crate) struct Provider {
    pub(crate) info: ProviderInfo,
    pub(crate) name: Arc<str>,
    pub(crate) origin: Arc<Origin>,
    pub(crate) identity: Option<Arc<Identity>>,
    /// Where `identity` gets its tokens, if the provider's connection settings apply to that.
    pub(super) token_origin: Option<Arc<Origin>>,
    pub(crate) server: Option<Box<Server>>,
    /// Set for an MCP server that gets each client's identity.
    pub(crate) exchanger: Option<Box<Exchanger>>,
    pub(crate) propagate_trace: bool,
    /// The price of its own batches in percent, if they are used.
    pub(crate) batch_price: Option<u32>,
    /// Headers that every request to this provider carries. The secret ones are marked as sensitive.
    pub(crate) headers: Vec<(HeaderName, HeaderValue)>,
    /// For [`provider_headers::add`](crate::provider_headers::add).
    pub(crate) variable_headers: Vec<VariableHeader>,
    /// The region whose prices apply because of the provider's address.
    pub(crate) price_region: Option<Box<str>>,
    /// The base URL lacks the API's version, and the provider was seen to need it.
    pub(crate) needs_version: AtomicBool,
    pub(crate) logged_connect_error: AtomicBool,
    /// A permit for each response that is read although nobody waits for it.
    pub(crate) unwanted_responses: Arc<Semaphore>,
    cancels_billing: Option<bool>,
    unpooled: OnceLock<Arc<Origin>>,
}

impl Provider {
    /// Whether it finishes and bills a request whose connection is closed.
    pub(crate) fn bills_after_cancel(&self, is_streamed: bool) -> bool {
        !self.cancels_billing.unwrap_or(self.server.is_some() || (is_streamed && self.info.cancels_billing))
    }

    /// Its origin without kept-alive HTTP/1.1 connections, for requests that must not be sent twice.
    pub(crate) fn unpooled(&self) -> &Arc<Origin> {
        self.unpooled.get_or_init(|| {
            let mut origin = Arc::unwrap_or_clone(self.origin.at(self.origin.host.clone(), self.origin.port));
            origin.idle_connections = 0;
            Arc::new(origin)
        })
    }

    /// The path of the base URL itself, with its trailing slash.
    pub(crate) fn own_path(&self) -> String {
        let has_slash = self.info.base_url.ends_with('/') || self.origin.base_path.is_empty();
        format!("{}{}", self.origin.base_path, if has_slash { "/" } else { "" })
    }

    pub(crate) fn of(config: &ProviderConfig, previous: Option<&RoutingState>) -> Result<Self, String> {
        let slug = &config.info.slug;
        let origin = Origin::of(config, previous.and_then(|previous| previous.origins.get(slug))).map_err(|error| error.to_string())?;
        let known = previous.and_then(|previous| {
            previous.providers.get(slug).map(AsRef::as_ref).or_else(|| previous.services.get(slug).map(|service| &service.provider))
        });
        let (identity, token_origin) = super::identity::of(config, known)?;
        let same_address = previous.and_then(|previous| previous.servers.get(slug)).filter(|known| Arc::ptr_eq(&known.origin, &origin));
        let found = same_address.and_then(|known| known.server.as_ref()).map(|known| &known.found);
        let server = config.server.as_ref().map(|server| Box::new(Server::new(server, found)));
        let mut headers = Vec::new();
        for (name, value) in &config.info.extra_headers {
            let name = HeaderName::try_from(name.as_str()).map_err(|_| format!("`{name}` is not a header name"))?;
            let value =
                HeaderValue::try_from(value.as_str()).map_err(|_| format!("the value of header `{name}` holds control characters"))?;
            headers.push((name, value));
        }
        for (name, secret) in &config.resolved_headers.secret {
            let mut value = HeaderValue::try_from(secret.expose_secret())
                .map_err(|_| format!("the secret of header `{name}` holds control characters"))?;
            value.set_sensitive(true);
            headers.push((name.clone(), value));
        }
        Ok(Self {
            name: config.info.name.as_str().into(),
            info: config.info.clone(),
            origin,
            identity,
            token_origin,
            server,
            exchanger: config.token_exchange.as_ref().map(|exchange| Exchanger::of(config, exchange).map(Box::new)).transpose()?,
            propagate_trace: config.propagate_trace,
            batch_price: config.native_batches.map(|native| native.price_percent),
            price_region: price_region(&config.info),
            needs_version: AtomicBool::new(false),
            logged_connect_error: AtomicBool::new(false),
            unwanted_responses: Arc::new(Semaphore::new(MAX_UNWANTED_RESPONSES)),
            cancels_billing: config.cancels_billing,
            unpooled: OnceLock::new(),
            headers,
            variable_headers: config.resolved_headers.variable.clone(),
        })
    }
}

/// The headers that any of `providers` gets from clients. They are sorted, because they are a part of the response cache's key.
pub(super) fn client_headers(providers: &[ProviderConfig]) -> Vec<HeaderName> {
    let variable = providers.iter().flat_map(|provider| &provider.resolved_headers.variable);
    let mut names: Vec<HeaderName> =
        variable.filter(|header| header.source == HeaderSource::Client).map(|header| header.name.clone()).collect();
    names.sort_unstable_by(|a, b| a.as_str().cmp(b.as_str()));
    names.dedup();
    names
}

/// OpenAI's regional hosts, such as `eu.api.openai.com` and `mtls-eu.api.openai.com`, have a surcharge that responses do not report.
pub(super) fn price_region(provider: &ProviderInfo) -> Option<Box<str>> {
    let url = provider.base_url.parse::<http::Uri>().ok()?;
    match url.host()?.strip_suffix(".api.openai.com")? {
        "mtls" => None,
        label => Some(label.strip_prefix("mtls-").unwrap_or(label).into()),
    }
}

/// A provider that hangs keeps a connection for each.
const MAX_UNWANTED_RESPONSES: usize = 256;

#[cfg(test)]
mod tests {
    use tidegate_wire::Dialect;

    use super::*;

    #[test]
    fn openais_hosts_for_client_certificates_have_the_prices_of_their_region() {
        for (host, region) in [("api", None), ("mtls.api", None), ("eu.api", Some("eu")), ("mtls-eu.api", Some("eu"))] {
            let provider = ProviderInfo::new("openai", "OpenAI", format!("https://{host}.openai.com/v1"), Dialect::OpenaiChat);
            assert_eq!(price_region(&provider).as_deref(), region, "{host}");
        }
    }
}

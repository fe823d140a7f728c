//! The settings of a provider.

use std::time::Duration;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize};
use smart_default::SmartDefault;
use tidegate_cloud::IdentityConfig;
use tidegate_routing::DataPolicy;
use tidegate_runtime::proxy::Proxy;
use tidegate_wire_core::{AuthScheme, Corrections, Dialect, ProviderInfo, RateLimitScheme};

use super::alert_settings::{AlertFilter, EmailConfig};
use super::cloud::identity::{Deployment, Identity};
use super::credential::{Credential, CredentialConfig};
use super::headers::{Header, ProviderHeaders};
use super::pass_through::PassThrough;
use super::server::ServerConfig;
use super::tls::ProviderTls;
use super::token_exchange::TokenExchange;
use crate::resource::preset::JsonObject;
use crate::resource::price::Discount;
use crate::value::{As, Convert, Date, Each, Named, text};

/// A provider and its connection settings.
#[derive(Debug, Clone, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Provider")]
pub struct ProviderConfig {
    /// Slug of a built-in provider to start from: address, dialect, authentication and quirks. Default: the built-in provider of the same slug, if
    /// there is one.
    pub inherits: Option<String>,
    /// Display name. Default: the inherited name, else the slug.
    pub name: Option<String>,
    /// The provider's API format. Default: inherited, else `openai-chat`.
    pub dialect: Option<DialectName>,
    /// Address up to and including the version, such as `https://api.example.com/v1`.
    pub base_url: Option<String>,
    /// For Amazon Bedrock and Vertex AI: the region or location. It completes `base_url`, and selects each model's API and the catalog's prices.
    pub region: Option<String>,
    /// The regions of your mesh whose edges can reach it. The others neither use, probe nor list it. Default: all.
    pub reachable_from: Vec<String>,
    /// The regions of your mesh that prefer it to a model's other providers, whatever their prices, while it has room and is not slower.
    pub preferred_in: Vec<String>,
    /// The only organization that it serves, such as a customer who brought its credential. Default: it serves all.
    pub organisation: Option<String>,
    /// For Vertex AI: the id of the project.
    pub project: Option<String>,
    /// For Azure OpenAI and Foundry: the name of the resource.
    pub resource: Option<String>,
    /// For Azure OpenAI and Foundry: your deployments by name. Each becomes an endpoint with the catalog's price.
    pub deployments: Named<Deployment>,
    /// For Amazon Bedrock: also use the catalog's `global.` inference profiles. They cost less, and process data in any region.
    pub global_profiles: bool,
    /// Makes it an inference server of your own, whose models and replicas are discovered. This implies `allow_private_addresses` and
    /// `allow_plain_http`, and makes credentials optional.
    pub server: Option<ServerConfig>,
    /// Makes it a service at `base_url` that serves no models. Credentials are then optional.
    pub service: Option<ServiceKind>,
    /// For `service: guardrail` and `presidio`: where it processes texts, such as `eu` or `us-east-1`. It must be within the `data_region` of
    /// every request that it checks.
    pub service_region: Option<String>,
    /// For `service: pass-through`: who may call which paths below `base_url`. A change needs `secret-admin`, except that of a price.
    pub pass_through: Option<PassThrough>,
    /// For `service: mcp`: exchange each client's token for one that the server accepts (RFC 8693). The provider's credential is then the
    /// client secret, and the server never gets it. A change needs `secret-admin`.
    pub token_exchange: Option<TokenExchange>,
    /// For a receiver of alerts: which ones it gets. Default: all that it is named for.
    pub filter: Option<AlertFilter>,
    /// For `service: email`: the sender and the recipients.
    pub email: Option<EmailConfig>,
    /// Day on which the prices of its endpoints were last checked, for an alert about old ones. Default: the catalog's date, if it has endpoints there.
    #[serde(with = "As::<Option<Date>>")]
    pub prices_updated: Option<u64>,
    /// Your negotiated share off all of its prices, 0 to 1. The `discount` of an endpoint replaces it.
    #[serde(rename = "discount", with = "As::<Discount>")]
    pub discount_ppm: u32,
    /// Changes to its endpoints from the catalog, by the model's slug: any fields of an endpoint. `like: SLUG` adds a model as a copy of another.
    pub catalog: Named<JsonObject>,
    /// An identity whose short-lived tokens are sent instead of an API key.
    #[serde(rename = "identity")]
    pub identity_spec: Option<Identity>,
    /// The forward proxy: `environment` for `HTTPS_PROXY` and `NO_PROXY`, `none`, or `http://host:port`. Default: `environment`, or `none` with
    /// `allow_private_addresses`.
    #[serde(rename = "proxy")]
    pub proxy_spec: Option<String>,
    /// How credentials are sent: `bearer`, `header:NAME`, `query:NAME` or `none`. Default: the inherited way, else `bearer`.
    #[serde(with = "As::<Option<Auth>>")]
    pub auth: Option<AuthScheme>,
    /// Credentials of your accounts. Multiple credentials share traffic by weight and fail over to each other. Use `none` for a provider that needs
    /// no key. Default: the first of the built-in provider's environment variables that is set.
    #[serde(with = "As::<Vec<Each<Credential, CredentialConfig>>>")]
    pub credentials: Vec<CredentialConfig>,
    /// Headers sent with every request. A value is a text, a secret such as `env:NAME`, or something about the request, such as
    /// `{ from: workspace }`.
    pub headers: Named<Header>,
    /// CAs to trust for this provider, and a client certificate.
    pub tls: ProviderTls,
    /// Permit an `http://` address. If unset, plain HTTP is permitted to loopback addresses only.
    pub allow_plain_http: bool,
    /// Permit private, link-local and other internal addresses. Loopback addresses written in `base_url` need no permission.
    pub allow_private_addresses: bool,
    /// HTTP version.
    pub http: UpstreamHttp,
    /// Time to establish a connection, TLS included.
    // Three round trips around the globe and one lost packet.
    #[default(Duration::from_secs(5))]
    pub connect_timeout: Duration,
    /// Idle connections kept per worker.
    // A burst of this size needs no new handshakes.
    #[default(64)]
    pub idle_connections: usize,
    /// Time after which an idle connection is closed.
    // Shorter than the 100 s or more after which vendors' load balancers close idle connections.
    #[default(Duration::from_secs(90))]
    pub idle_timeout: Duration,
    /// Send W3C `traceparent` to this provider.
    pub propagate_trace: bool,
    /// Send the lines of batches to this provider's own batch API, which is OpenAI's or Anthropic's. It is cheaper, can take 24 hours, and
    /// stores the requests at the provider meanwhile. `{}` turns it on.
    pub native_batches: Option<NativeBatches>,
    /// Whether the provider stops its work and its billing when a request is cancelled. If not, the edge reads the response to its end, to charge
    /// what it costs. Default: `true` for a `server`. Others finish a response that is not streamed, and stop a stream unless they are known not to.
    pub cancels_billing: Option<bool>,
    /// Format of the provider's rate-limit headers. Default: inherited, else `none`.
    pub rate_limits: Option<RateLimitScheme>,
    /// Path of chat completions below `base_url`, where it is not the dialect's own; starts with a slash.
    pub chat_path: Option<String>,
    /// Path of embeddings below `base_url`. With two leading slashes it is relative to the host's root: `//v2/embed`.
    pub embeddings_path: Option<String>,
    /// Path of reranking, in the same format as `embeddings_path`.
    pub rerank_path: Option<String>,
    /// Deviations from the dialect that apply to all models. Unset fields are inherited.
    pub quirks: Corrections,
    /// Deviations of specific models, by a pattern for the catalog name or the provider's name: `*` matches anything, `{5.1..}` a range of versions.
    /// Later entries override earlier ones, and all override the built-in ones.
    pub models: Named<Corrections>,

    /// The built-in provider with the settings above applied. Read the slug, address, dialect, authentication and quirks here.
    #[serde(skip)]
    #[default(unknown_vendor(""))]
    pub info: ProviderInfo,
    /// `identity_spec` with its secret.
    #[serde(skip)]
    pub identity: Option<IdentityConfig>,
    /// The connection settings for the token URL of `identity`, which is its base URL.
    #[serde(skip)]
    pub token_endpoint: Option<Box<ProviderConfig>>,
    /// The secrets and variable values of `headers`.
    #[serde(skip)]
    pub resolved_headers: ProviderHeaders,
    /// What `proxy_spec` means.
    #[serde(skip)]
    pub proxy: ProxyChoice,
    /// What `preferred_in` means for this edge.
    #[serde(skip)]
    pub is_preferred: bool,
}

impl ProviderConfig {
    /// A provider with every other setting at its default.
    #[must_use]
    pub fn new(info: ProviderInfo, credentials: Vec<CredentialConfig>) -> Self {
        Self { info, credentials, ..Self::default() }
    }

    /// What its endpoints do with prompts, unless they state it.
    pub(crate) fn data_policy(&self) -> DataPolicy {
        if self.server.is_some() {
            return DataPolicy { trains: false, retains: false };
        }
        let vendor = self.info.inherits.as_deref().unwrap_or(&self.info.slug);
        let is_own_server = self.allow_private_addresses && SERVER_SOFTWARE.contains(&vendor);
        // A copy with another address may be another company that has the same API.
        let is_vendor = self.info.built_in().is_some() && (self.info.slug == vendor || self.base_url.is_none());
        let is_private = is_own_server || (is_vendor && !tidegate_catalog::may_train(vendor));
        DataPolicy { trains: !is_private, retains: true }
    }

    /// Whether a model with this slug can appear by discovery.
    #[must_use]
    pub fn may_discover(&self, model: &str) -> bool {
        let is_own = model.split_once('/').is_some_and(|(author, _)| author == self.info.slug);
        self.server
            .as_ref()
            .is_some_and(|server| (is_own && !server.only_configured) || server.models.iter().any(|(_, slug)| slug == model))
    }
}

/// The built-in providers that are inference servers, and no companies.
const SERVER_SOFTWARE: [&str; 4] = ["llama.cpp", "ollama", "sglang", "vllm"];

/// A server that is reached like a provider, and serves no models.
#[derive(Debug, Clone)]
pub struct ServiceConfig {
    /// Its protocol.
    pub kind: ServiceKind,
    /// Its address and credentials.
    pub provider: ProviderConfig,
}

/// The protocol of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ServiceKind {
    /// LiteLLM's generic guardrail API. The credential is sent as `x-api-key`.
    Guardrail,
    /// Presidio's analyzer.
    Presidio,
    /// Receives alerts as JSON, which Slack can show. A credential named `signing` signs them, and one named `path` is appended to `base_url`.
    Webhook,
    /// A workflow of Microsoft Teams that receives alerts. The credential is its URL, and `base_url` has its host.
    Teams,
    /// Receives alerts by PagerDuty's Events API v2. The credential is the integration key, and `base_url` is optional.
    Pagerduty,
    /// A mail server that sends alerts. `base_url` is `smtp://HOST:PORT` or `smtps://HOST:PORT`, and the credential is the password.
    Email,
    /// A remote MCP server with Streamable HTTP. Its tools are served at `/mcp`.
    Mcp,
    /// A vendor's API that the gateway does not model. The routes under `pass_through` are relayed at `/pass-through/NAME`.
    PassThrough,
}

impl ServiceKind {
    /// The author of the model that stands for such a service, if requests are routed to it.
    #[must_use]
    pub fn author(self) -> Option<&'static str> {
        match self {
            Self::Mcp => Some("mcp"),
            Self::PassThrough => Some("pass-through"),
            Self::Guardrail | Self::Presidio | Self::Webhook | Self::Teams | Self::Pagerduty | Self::Email => None,
        }
    }

    /// Whether `rules.alerts` and `defaults.outage_alerts` can name such a service.
    #[must_use]
    pub fn receives_alerts(self) -> bool {
        match self {
            Self::Webhook | Self::Teams | Self::Pagerduty | Self::Email => true,
            Self::Guardrail | Self::Presidio | Self::Mcp | Self::PassThrough => false,
        }
    }
}

/// API shape of a provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DialectName {
    /// `POST /chat/completions` as OpenAI defined it.
    OpenaiChat,
    /// `POST /responses` of OpenAI.
    OpenaiResponses,
    /// `POST /v1/messages` of Anthropic.
    AnthropicMessages,
    /// `models/{model}:generateContent` of Google.
    Gemini,
}

/// HTTP version towards a provider.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum UpstreamHttp {
    /// Negotiated by ALPN; HTTP/1.1 without TLS.
    #[default]
    Auto,
    /// HTTP/1.1 only.
    Http1,
    /// HTTP/2 only, also without TLS.
    Http2,
}

/// Whether a provider is reached through a forward proxy.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum ProxyChoice {
    /// As `HTTPS_PROXY` and `NO_PROXY` of the edge say.
    #[default]
    Environment,
    /// Never.
    Direct,
    /// Always through this one.
    Through(Proxy),
}

/// How credentials are sent: `bearer`, `header:NAME`, `query:NAME` or `none`.
struct Auth(AuthScheme);

impl Convert<AuthScheme> for Auth {
    fn convert(self) -> Result<AuthScheme, String> {
        Ok(self.0)
    }
}

impl<'de> Deserialize<'de> for Auth {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        text(deserializer, "`bearer`, `header:NAME`, `query:NAME` or `none`", |text| match text.split_once(':') {
            None if text == "bearer" => Ok(Auth(AuthScheme::Bearer)),
            None if text == "none" => Ok(Auth(AuthScheme::None)),
            Some(("header", name)) if http::HeaderName::try_from(name).is_ok() => Ok(Auth(AuthScheme::Header(name.to_owned()))),
            Some(("query", name)) if !name.is_empty() => Ok(Auth(AuthScheme::Query(name.to_owned()))),
            _ => Err("not a way to send credentials\nallowed: `bearer`, `header:x-api-key` (or another header), `query:key`, `none`"),
        })
    }
}

impl JsonSchema for Auth {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Auth".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        schemars::json_schema!({
            "type": "string",
            "description": "`bearer`, `header:NAME`, `query:NAME` or `none`.",
            "pattern": "^(bearer|none|header:.+|query:.+)$",
        })
    }
}

pub(super) fn unknown_vendor(slug: &str) -> ProviderInfo {
    ProviderInfo::new(slug, slug, "", Dialect::OpenaiChat)
}

/// A provider's own batch API.
#[derive(Debug, Clone, Copy, PartialEq, Eq, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct NativeBatches {
    /// What it charges, in percent of the endpoint's prices.
    #[default(50)]
    pub price_percent: u32,
    /// While its queue is full, lines wait for 12 hours, and then run at the full price. `false` lets them wait until their batch expires.
    #[default(true)]
    pub full_price_fallback: bool,
}

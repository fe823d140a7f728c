//! Vendors and our accounts there.

use std::fmt;
use std::path::PathBuf;

use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::{self, Deserializer, MapAccess, Visitor, value::MapAccessDeserializer};
use serde::{Deserialize, Serialize};
use tidegate_wire::Corrections;

use super::cloud::{Deployment, Identity};
use super::server::Server;
use crate::scalar::{Named, SecretRef, Span};

/// A provider and its connection settings.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Provider {
    /// Slug of a built-in provider to start from: address, dialect, authentication and quirks. Default: the built-in provider of the same slug, if
    /// there is one.
    pub(crate) inherits: Option<String>,
    /// Display name. Default: the inherited name, else the slug.
    pub(crate) name: Option<String>,
    /// The provider's API format. Default: inherited, else `openai-chat`.
    pub(crate) dialect: Option<DialectName>,
    /// Address up to and including the version, such as `https://api.example.com/v1`.
    pub(crate) base_url: Option<String>,
    /// For Amazon Bedrock and Vertex AI: the region or location. It completes `base_url`, and selects each model's API and the catalog's prices.
    pub(crate) region: Option<String>,
    /// For Vertex AI: the id of the project.
    pub(crate) project: Option<String>,
    /// For Azure OpenAI and Foundry: the name of the resource.
    pub(crate) resource: Option<String>,
    /// For Azure OpenAI and Foundry: your deployments by name. Each becomes an endpoint with the catalog's price.
    pub(crate) deployments: Named<Deployment>,
    /// For Amazon Bedrock: also use the catalog's `global.` inference profiles. They cost less, and process data in any region.
    pub(crate) global_profiles: bool,
    /// Makes it an inference server of your own, whose models and replicas are discovered. This implies `allow_private_addresses` and
    /// `allow_plain_http`, and makes credentials optional.
    pub(crate) server: Option<Server>,
    /// Makes it a service at `base_url` that serves no models. Credentials are then optional.
    pub(crate) service: Option<ServiceName>,
    /// Day on which the prices of its endpoints were last checked, for an alert about old ones. Default: the catalog's date, if it has endpoints there.
    pub(crate) prices_updated: Option<String>,
    /// A cloud identity to use instead of an API key.
    pub(crate) identity: Option<Identity>,
    /// The forward proxy: `environment` for `HTTPS_PROXY` and `NO_PROXY`, `none`, or `http://host:port`. Default: `environment`, or `none` with
    /// `allow_private_addresses`.
    pub(crate) proxy: Option<String>,
    /// How credentials are sent: `bearer`, `header:NAME`, `query:NAME` or `none`. Default: the inherited way, else `bearer`.
    pub(crate) auth: Option<Auth>,
    /// Credentials of your accounts. Multiple credentials share traffic by weight and fail over to each other. Use `none` for a provider that needs
    /// no key. Default: the first of the built-in provider's environment variables that is set.
    pub(crate) credentials: Vec<Credential>,
    /// Headers sent with every request, such as an organisation id. Not for secrets.
    pub(crate) headers: Named<String>,
    /// CAs to trust for this provider.
    pub(crate) tls: ProviderTls,
    /// Permit an `http://` address. If unset, plain HTTP is permitted to loopback addresses only.
    pub(crate) allow_plain_http: bool,
    /// Permit private, link-local and other internal addresses. Loopback addresses written in `base_url` need no permission.
    pub(crate) allow_private_addresses: bool,
    /// HTTP version. Default: `auto`.
    pub(crate) http: Option<UpstreamHttpName>,
    /// Time to establish a connection, TLS included. Default: `5s`.
    pub(crate) connect_timeout: Option<Span>,
    /// Idle connections kept per worker. Default: 64.
    pub(crate) idle_connections: Option<usize>,
    /// Time after which an idle connection is closed. Default: `90s`.
    pub(crate) idle_timeout: Option<Span>,
    /// Send W3C `traceparent` to this provider.
    pub(crate) propagate_trace: bool,
    /// The provider stops billing when a stream is cancelled. Default: what is known of the built-in provider.
    pub(crate) cancels_billing: Option<bool>,
    /// Format of the provider's rate-limit headers. Default: inherited, else `none`.
    pub(crate) rate_limits: Option<RateLimitsName>,
    /// Path of chat completions below `base_url`, where it is not the dialect's own; starts with a slash.
    pub(crate) chat_path: Option<String>,
    /// Path of embeddings below `base_url`. With two leading slashes it is relative to the host's root: `//v2/embed`.
    pub(crate) embeddings_path: Option<String>,
    /// Path of reranking, in the same format as `embeddings_path`.
    pub(crate) rerank_path: Option<String>,
    /// Deviations from the dialect that apply to all models. Unset fields are inherited.
    pub(crate) quirks: Corrections,
    /// Deviations of specific models, by a pattern for the catalog name or the provider's name: `*` matches anything, `{5.1..}` a range of versions.
    /// Later entries override earlier ones, and all override the built-in ones.
    pub(crate) models: Named<Corrections>,
}

/// The protocol of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ServiceName {
    /// LiteLLM's generic guardrail API. The credential is sent as `x-api-key`.
    Guardrail,
    /// Presidio's analyzer.
    Presidio,
    /// A receiver of budget alerts. A credential named `signing` signs them, and one named `path` is appended to `base_url`.
    Webhook,
    /// A remote MCP server with Streamable HTTP. Its tools are served at `/mcp`.
    Mcp,
}

/// Format of a provider's rate-limit headers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum RateLimitsName {
    /// None.
    None,
    /// `x-ratelimit-…`.
    Openai,
    /// `anthropic-ratelimit-…`.
    Anthropic,
    /// OpenAI's with `-requests-day` and `-tokens-minute`.
    Cerebras,
    /// OpenAI's with `-tokens-per-minute` and `-tokens-per-day`.
    Digitalocean,
    /// OpenAI's with `-req-minute`, `-tokens-minute` and `-tokens-month`.
    Mistral,
    /// `x-ratelimit-…` and `x-tokenlimit-…`.
    Together,
}

/// One account: a reference to its secret, or a mapping with more.
#[derive(Debug, Clone)]
pub(crate) struct Credential {
    pub(crate) name: Option<String>,
    pub(crate) secret: SecretRef,
    pub(crate) weight: Option<u32>,
    pub(crate) own_key: Option<bool>,
}

/// One account at a provider.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct FullCredential {
    /// Name in logs and metrics. Default: the name of the variable or file.
    name: Option<String>,
    /// Where the secret is found.
    secret: SecretRef,
    /// Share of requests relative to the provider's other credentials; 0 disables the credential. Default: 1.
    weight: Option<u32>,
    /// Bring your own key (BYOK): the provider bills the client directly, and Tidegate charges only `fee.own_key_percent`. Default: `false`.
    own_key: Option<bool>,
}

/// CAs of a provider.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct ProviderTls {
    /// PEM files of additional CAs.
    pub(crate) extra_roots: Vec<PathBuf>,
    /// Trust only `extra_roots`, not the system's CAs.
    pub(crate) only_extra_roots: bool,
}

/// API shape of a provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum DialectName {
    /// `POST /chat/completions` as OpenAI defined it.
    OpenaiChat,
    /// `POST /responses` of OpenAI.
    OpenaiResponses,
    /// `POST /v1/messages` of Anthropic.
    AnthropicMessages,
    /// `models/{model}:generateContent` of Google.
    Gemini,
}

/// How credentials are sent: `bearer`, `header:NAME`, `query:NAME` or `none`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Auth {
    Bearer,
    Header(String),
    Query(String),
    None,
}

/// HTTP version towards a provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum UpstreamHttpName {
    /// Negotiated by ALPN; HTTP/1.1 without TLS.
    Auto,
    /// HTTP/1.1 only.
    Http1,
    /// HTTP/2 only, also without TLS.
    Http2,
}

impl<'de> Deserialize<'de> for Credential {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Either;

        impl<'de> Visitor<'de> for Either {
            type Value = Credential;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a reference such as `env:OPENAI_API_KEY`, or a mapping with `secret`")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Credential, E> {
                let secret = SecretRef::deserialize(de::value::StrDeserializer::new(text))?;
                Ok(Credential { name: None, secret, weight: None, own_key: None })
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Credential, A::Error> {
                let FullCredential { name, secret, weight, own_key } = Deserialize::deserialize(MapAccessDeserializer::new(map))?;
                Ok(Credential { name, secret, weight, own_key })
            }
        }

        deserializer.deserialize_any(Either)
    }
}

impl JsonSchema for Credential {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Credential".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        schemars::json_schema!({
            "description": "An account at a provider: a reference to its secret, or a mapping with more.",
            "anyOf": [generator.subschema_for::<SecretRef>(), generator.subschema_for::<FullCredential>()],
        })
    }
}

impl<'de> Deserialize<'de> for Auth {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Text;

        impl Visitor<'_> for Text {
            type Value = Auth;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("`bearer`, `header:NAME`, `query:NAME` or `none`")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Auth, E> {
                match text.split_once(':') {
                    None if text == "bearer" => Ok(Auth::Bearer),
                    None if text == "none" => Ok(Auth::None),
                    Some(("header", name)) if http::HeaderName::try_from(name).is_ok() => Ok(Auth::Header(name.to_owned())),
                    Some(("query", name)) if !name.is_empty() => Ok(Auth::Query(name.to_owned())),
                    _ => Err(E::custom(
                        "not a way to send credentials\nallowed: `bearer`, `header:x-api-key` (or another header), `query:key`, `none`",
                    )),
                }
            }
        }

        deserializer.deserialize_str(Text)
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

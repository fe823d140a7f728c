//! Vendors, and our accounts there.

use std::path::PathBuf;
use std::time::Duration;

use secrecy::SecretString;
use tidegate_cloud::IdentityConfig;
use tidegate_ledger::PriceTable;
use tidegate_runtime::proxy::Proxy;
use tidegate_wire::ProviderInfo;

/// One vendor and how to reach it.
#[derive(Debug, Clone)]
pub struct ProviderConfig {
    /// Address, dialect, authentication scheme and quirks; the shipped entry with the file's overrides applied.
    pub info: ProviderInfo,
    /// Accounts at the provider; at least one. A provider that needs no key has one credential without a secret.
    pub credentials: Vec<CredentialConfig>,
    /// A cloud identity that authenticates requests, in place of a credential's secret.
    pub identity: Option<IdentityConfig>,
    /// How HTTPS connections leave the network.
    pub proxy: ProxyChoice,
    /// It is an inference server of the operator, whose models and replicas are discovered.
    pub server: Option<ServerConfig>,
    /// When the prices of its endpoints were last checked, in Unix seconds.
    pub prices_updated: Option<u64>,
    /// Additional certificate authorities for this provider (PEM files).
    pub extra_roots: Vec<PathBuf>,
    /// Trust only `extra_roots`, not the system's authorities.
    pub only_extra_roots: bool,
    /// `http://` addresses are refused unless this is set.
    pub allow_plain_http: bool,
    /// Private, loopback and link-local addresses are refused unless this is set.
    pub allow_private_addresses: bool,
    /// Which HTTP version to speak.
    pub http: UpstreamHttp,
    /// Time to establish a connection, TLS included.
    pub connect_timeout: Duration,
    /// Idle connections kept per worker.
    pub idle_connections: usize,
    /// Idle connections are closed after this.
    pub idle_timeout: Duration,
    /// Send W3C `traceparent` to this provider.
    pub propagate_trace: bool,
}

impl ProviderConfig {
    /// Whether a model with this slug can appear by discovery.
    #[must_use]
    pub fn may_discover(&self, model: &str) -> bool {
        let is_own = model.split_once('/').is_some_and(|(author, _)| author == self.info.slug);
        self.server.as_ref().is_some_and(|server| is_own || server.models.iter().any(|(_, slug)| slug == model))
    }
}

/// An inference server of the operator, such as vLLM.
#[derive(Debug, Clone)]
pub struct ServerConfig {
    /// `host:port` of its replicas; empty for the addresses of the base URL's host.
    pub replicas: Vec<String>,
    /// Time between two discoveries.
    pub refresh: Duration,
    /// Slugs by the server's names of models.
    pub models: Vec<(String, String)>,
    /// Of every discovered model.
    pub prices: PriceTable,
    /// Where it runs.
    pub region: Option<String>,
    /// For models whose context length the server does not report.
    pub context_length: u32,
    /// `text`, `embeddings` or `rerank`, for models whose kind the server does not report.
    pub output: &'static str,
    /// Concurrent requests of this edge per replica; `None` for what the server reports.
    pub slots: Option<u32>,
    /// Most requests that wait for a replica.
    pub queue_length: u32,
    /// Longest wait for a replica.
    pub queue_timeout: Duration,
    /// `POST /completions` is passed through.
    pub completions: bool,
    /// `POST /messages/count_tokens` is passed through.
    pub count_tokens: bool,
}

/// Whether a provider is reached through a forward proxy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProxyChoice {
    /// As `HTTPS_PROXY` and `NO_PROXY` of the edge say.
    Environment,
    /// Never.
    Direct,
    /// Always through this one.
    Through(Proxy),
}

/// HTTP version towards a provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UpstreamHttp {
    /// What ALPN agrees on; HTTP/1.1 without TLS.
    Auto,
    /// HTTP/1.1 only.
    Http1,
    /// HTTP/2 only (prior knowledge without TLS).
    Http2,
}

/// One account at a provider.
#[derive(Debug, Clone)]
pub struct CredentialConfig {
    /// Name in logs and metrics.
    pub name: String,
    /// Share of requests relative to the provider's other credentials; at least 1.
    pub weight: u32,
    /// The secret itself; `None` sends no authentication.
    pub secret: Option<SecretString>,
    /// The account belongs to the callers: its provider bills them, and they are charged the fee for own keys only.
    pub own_key: bool,
}

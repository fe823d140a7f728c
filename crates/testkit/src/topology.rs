//! Builds a test mesh: simulated providers, their endpoints, and the edge in front of them.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::ops::Deref;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use serde_json::{Value, json};
use tidegate_edge::config::{
    AccessLogConfig, CredentialConfig, Defaults, EdgeConfig, EndpointConfig, IssuerConfig, KeyConfig, LedgerConfig, Limits, ListenerConfig,
    ListenerTls, MeshConfig, ModelConfig, OrganisationConfig, Policies, PresetConfig, ProviderConfig, ProxyChoice, QuotaConfig,
    RuntimeModel, ServiceConfig, ServiceKind, StorageConfig, WorkerConfig, WorkspaceConfig,
};
use tidegate_edge::{Edge, Services, StartError};
use tidegate_ledger::{PriceTable, Rate};
use tidegate_provider_sim::{Sim, SimHandle, SimSpec};
use tidegate_routing::{DataPolicy, ModalitySet, Settings};
use tidegate_wire::{AuthScheme, Dialect, ProviderInfo, Quirks, RateLimitScheme};

use crate::client::TestClient;
use crate::raw::RawUpstream;

/// What is to be started. Models are `m` unless a provider says otherwise; every provider hosts them all.
pub struct Topology {
    providers: Vec<ProviderDraft>,
    models: Vec<ModelConfig>,
    policies: Policies,
    /// Changeable before the start.
    pub limits: Limits,
    /// Changeable before the start.
    pub defaults: Defaults,
    /// Changeable before the start.
    pub settings: Settings,
    /// Changeable before the start.
    pub presets: Vec<PresetConfig>,
    /// Changeable before the start.
    pub issuers: Vec<IssuerConfig>,
    /// The key that [`Mesh`] calls with; changeable before the start.
    pub key: KeyConfig,
    /// Further keys, with the text as clients send it.
    pub more_keys: Vec<KeyConfig>,
    /// Who pays for keys.
    pub organisations: Vec<OrganisationConfig>,
    /// Parts of organisations.
    pub workspaces: Vec<WorkspaceConfig>,
    /// Records and usage totals.
    pub ledger: LedgerConfig,
    /// Where use is counted against limits.
    pub quota: QuotaConfig,
    /// Where cached and stored responses are kept.
    pub storage: StorageConfig,
    /// Where the access log goes.
    pub access_log: AccessLogConfig,
    /// Serves TLS too; see [`crate::TestCa::listener`].
    pub tls: Option<ListenerTls>,
    /// Where plain HTTP is served: a free port unless changed.
    pub address: SocketAddr,
    /// How workers share connections.
    pub model: RuntimeModel,
    /// Who may call `/admin/v1` on the operations port.
    pub admin_tokens: Vec<tidegate_control::admin::Token>,
    /// Metrics and traces.
    pub services: Services,
}

/// One provider with its endpoints, before the start.
pub struct ProviderDraft {
    /// Slug, and tag of its endpoints.
    pub slug: String,
    /// What the simulation is told.
    pub sim: SimSpec,
    /// The dialect that it speaks.
    pub dialect: Dialect,
    /// US dollars per million tokens, prompt and completion alike.
    pub price: String,
    /// Slugs of the models it hosts; all of the topology when empty.
    pub models: Vec<String>,
    /// Last changes to the provider.
    pub provider: Box<dyn Fn(&mut ProviderConfig) + Send>,
    /// Last changes to each endpoint.
    pub endpoint: Box<dyn Fn(&mut EndpointConfig) + Send>,
}

/// A running mesh; calls like a [`TestClient`] with the first key.
pub struct Mesh {
    /// The edge itself.
    pub edge: Edge,
    client: TestClient,
    sims: HashMap<String, SimHandle>,
    /// What the edge was started with, for reloads.
    pub config: MeshConfig,
}

/// Time between two looks at something that does not report its changes.
const POLL: Duration = Duration::from_millis(2);
/// Longest wait. What should happen takes far less; after this time a test has failed, even on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A free port of this machine.
const FREE: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 0);

/// The key that tests call with.
pub const KEY: &str = "tg_test_0123456789_key-of-the-test-kit";

impl Default for Topology {
    fn default() -> Self {
        Self::new()
    }
}

impl Topology {
    /// One model `m`, no provider yet.
    #[must_use]
    pub fn new() -> Self {
        Self {
            providers: Vec::new(),
            models: vec![model("m")],
            policies: Policies::default(),
            limits: Limits { drain: Duration::from_secs(10), ..Limits::default() },
            defaults: Defaults::default(),
            settings: Settings::default(),
            presets: Vec::new(),
            issuers: Vec::new(),
            key: key("test", KEY),
            more_keys: Vec::new(),
            organisations: Vec::new(),
            workspaces: Vec::new(),
            ledger: LedgerConfig::default(),
            quota: QuotaConfig::default(),
            storage: StorageConfig::default(),
            access_log: AccessLogConfig::Off,
            tls: None,
            address: FREE,
            model: RuntimeModel::PerCore,
            admin_tokens: Vec::new(),
            services: Services::default(),
        }
    }

    /// Adds a model that providers host from now on.
    #[must_use]
    pub fn model(mut self, slug: &str) -> Self {
        self.models.push(model(slug));
        self
    }

    /// Changes the topology itself.
    #[must_use]
    pub fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    /// Changes a model.
    #[must_use]
    pub fn change_model(mut self, slug: &str, change: impl FnOnce(&mut ModelConfig)) -> Self {
        change(self.models.iter_mut().find(|model| model.slug == slug).expect("a model of this topology"));
        self
    }

    /// Adds a provider that speaks OpenAI chat unless changed.
    #[must_use]
    pub fn provider(mut self, slug: &str, change: impl FnOnce(&mut ProviderDraft)) -> Self {
        let mut draft = ProviderDraft {
            slug: slug.to_owned(),
            sim: SimSpec { name: slug.to_owned(), seed: self.providers.len() as u64 + 1, ..SimSpec::default() },
            dialect: Dialect::OpenaiChat,
            price: "1".to_owned(),
            models: Vec::new(),
            provider: Box::new(|_| {}),
            endpoint: Box::new(|_| {}),
        };
        change(&mut draft);
        self.providers.push(draft);
        self
    }

    /// Adds a provider whose every byte the test writes.
    #[must_use]
    pub fn raw(self, slug: &str, upstream: &RawUpstream) -> Self {
        let url = upstream.url();
        self.provider(slug, |draft| draft.provider = Box::new(move |provider| provider.info.base_url.clone_from(&url)))
    }

    /// Adds a receiver of budget alerts.
    #[must_use]
    pub fn webhook(mut self, slug: &str, receiver: &RawUpstream) -> Self {
        let mut provider = config_without_providers(&[slug]).providers.remove(0);
        provider.info.base_url = receiver.url();
        self.policies.services.push(ServiceConfig { kind: ServiceKind::Webhook, provider });
        self
    }

    /// Starts everything.
    pub async fn start(self) -> Mesh {
        self.try_start().await.expect("the edge starts")
    }

    /// The same for an edge that may fail to start.
    ///
    /// # Errors
    /// Why it does not start.
    pub async fn try_start(self) -> Result<Mesh, StartError> {
        let Parts { edge, mesh, sims, services } = self.build();
        let config = mesh;
        let edge = Box::pin(Edge::start(edge, config.clone(), services)).await?;
        let client = TestClient::new(edge.bound().listeners[0].1).with_key(KEY);
        Ok(Mesh { edge, client, sims, config })
    }

    /// Starts the providers, and returns the configuration of an edge in front of them.
    pub(crate) fn build(self) -> Parts {
        let mut sims = HashMap::new();
        let mut config = MeshConfig {
            overrides: Vec::new(),
            faults: Vec::new(),
            unreachable: Vec::new(),
            revision: 1,
            providers: Vec::new(),
            models: self.models.clone(),
            endpoints: Vec::new(),
            organisations: self.organisations,
            workspaces: self.workspaces,
            keys: std::iter::once(self.key).chain(self.more_keys).collect(),
            keys_pepper: None,
            presets: self.presets,
            policies: self.policies,
            issuers: self.issuers,
            role_bindings: Vec::new(),
            defaults: self.defaults,
            settings: self.settings,
        };
        for draft in self.providers {
            let handle = Sim::start(draft.sim.clone()).expect("a free loopback port");
            let mut provider = provider_config(&draft, handle.addr());
            (draft.provider)(&mut provider);
            config.providers.push(provider);
            for model in self.models.iter().filter(|model| draft.models.is_empty() || draft.models.contains(&model.slug)) {
                let mut endpoint = endpoint_config(&draft, &model.slug);
                (draft.endpoint)(&mut endpoint);
                config.endpoints.push(endpoint);
            }
            sims.insert(draft.slug, handle);
        }
        let mut listeners = vec![ListenerConfig::new("http", self.address, None)];
        if self.tls.is_some() {
            listeners.push(ListenerConfig::new("https", FREE, self.tls));
        }
        let edge = EdgeConfig {
            files: Default::default(),
            listeners,
            operations: Some(tidegate_spec::process::OpsAddress::Set(FREE)),
            admin_tokens: self.admin_tokens,
            workers: WorkerConfig { threads: 2, model: self.model },
            limits: self.limits,
            access_log: self.access_log,
            region: "test".to_owned(),
            public_url: None,
            clients: Default::default(),
            generations_kept: 10_000,
            generations_ttl: Duration::from_secs(600),
            control: None,
            ledger: self.ledger,
            quota: self.quota,
            storage: self.storage,
        };
        Parts { edge, mesh: config, sims, services: self.services }
    }
}

/// What is made of a topology before an edge is started.
pub(crate) struct Parts {
    pub(crate) edge: EdgeConfig,
    pub(crate) mesh: MeshConfig,
    pub(crate) sims: HashMap<String, SimHandle>,
    pub(crate) services: Services,
}

impl Mesh {
    /// A simulated provider by slug.
    #[must_use]
    pub fn sim(&self, slug: &str) -> &SimHandle {
        self.sims.get(slug).expect("a provider of this topology")
    }

    /// A client with the first key, to be changed.
    #[must_use]
    pub fn client(&self) -> TestClient {
        self.client.clone()
    }

    /// Address of the TLS listener.
    #[must_use]
    pub fn https(&self) -> SocketAddr {
        self.edge.bound().listeners[1].1
    }

    /// A client of the operations port.
    #[must_use]
    pub fn operations(&self) -> TestClient {
        TestClient::new(self.edge.bound().operations.expect("the operations port is on"))
    }

    /// A metric's value, summed over the series whose labels contain all of `labels`; 0 when absent.
    #[must_use]
    pub fn metric(&self, name: &str, labels: &[(&str, &str)]) -> f64 {
        metric_of(&self.edge, name, labels)
    }

    /// Waits until a metric satisfies `wanted`, for as long as a test may wait.
    pub async fn until_metric(&self, name: &str, labels: &[(&str, &str)], wanted: impl Fn(f64) -> bool) {
        let reached = async {
            while !wanted(self.metric(name, labels)) {
                tokio::time::sleep(POLL).await;
            }
        };
        let in_time = tokio::time::timeout(TIMEOUT, reached).await.is_ok();
        assert!(in_time, "{name}{labels:?} stayed at {}", self.metric(name, labels));
    }

    /// The record of a generation, as soon as there is one.
    pub async fn generation(&self, id: &str) -> Value {
        let found = async {
            loop {
                let response = self.get(&format!("/v1/generation?id={id}")).await;
                if response.status == 200 {
                    return response.json()["data"].clone();
                }
                tokio::time::sleep(POLL).await;
            }
        };
        tokio::time::timeout(TIMEOUT, found).await.unwrap_or_else(|_| panic!("no record of {id} turned up"))
    }

    /// Requests that a provider's simulation has seen.
    #[must_use]
    pub fn hits(&self, slug: &str) -> u64 {
        self.sim(slug).stats().requests
    }
}

/// A metric's value, summed over the series whose labels contain all of `labels`; 0 when absent.
pub(crate) fn metric_of(edge: &Edge, name: &str, labels: &[(&str, &str)]) -> f64 {
    let families = edge.registry().gather();
    let series = families.iter().filter(|family| family.name() == name).flat_map(prometheus::proto::MetricFamily::get_metric);
    let wanted = |metric: &&prometheus::proto::Metric| {
        labels.iter().all(|(name, value)| metric.get_label().iter().any(|pair| pair.name() == *name && pair.value() == *value))
    };
    series
        .filter(wanted)
        .map(|metric| metric.get_counter().get_value() + metric.get_gauge().get_value() + metric.get_histogram().get_sample_count() as f64)
        .sum()
}

impl Deref for Mesh {
    type Target = TestClient;

    fn deref(&self) -> &TestClient {
        &self.client
    }
}

/// A chat request. Each call says something new, so that no two requests are the same conversation.
#[must_use]
pub fn chat(model: &str, text: &str) -> Value {
    static NUMBER: AtomicU64 = AtomicU64::new(0);
    let number = NUMBER.fetch_add(1, Ordering::Relaxed);
    json!({ "model": model, "messages": [{ "role": "user", "content": format!("{text} ({number})") }] })
}

/// A key by its text.
#[must_use]
pub fn key(name: &str, text: &str) -> KeyConfig {
    KeyConfig::new(name, tidegate_edge::auth::digest(text, None))
}

/// [`chat`], streamed.
#[must_use]
pub fn stream(model: &str, text: &str) -> Value {
    let mut request = chat(model, text);
    request["stream"] = json!(true);
    request
}

fn model(slug: &str) -> ModelConfig {
    ModelConfig { created: 1_700_000_000, ..ModelConfig::new(slug) }
}

/// The configuration of an edge in front of these providers. Nothing listens at the providers' addresses.
pub(crate) fn config_without_providers(slugs: &[&str]) -> MeshConfig {
    let mut topology = Topology::new();
    for slug in slugs {
        topology = topology.provider(slug, |_| {});
    }
    let nobody = SocketAddr::from(([127, 0, 0, 1], 1));
    MeshConfig {
        overrides: Vec::new(),
        faults: Vec::new(),
        unreachable: Vec::new(),
        revision: 1,
        providers: topology.providers.iter().map(|draft| provider_config(draft, nobody)).collect(),
        models: topology.models.clone(),
        endpoints: topology.providers.iter().map(|draft| endpoint_config(draft, "m")).collect(),
        organisations: Vec::new(),
        workspaces: Vec::new(),
        keys: Vec::new(),
        keys_pepper: None,
        presets: Vec::new(),
        policies: Policies::default(),
        issuers: Vec::new(),
        role_bindings: Vec::new(),
        defaults: topology.defaults,
        settings: topology.settings,
    }
}

fn provider_config(draft: &ProviderDraft, address: SocketAddr) -> ProviderConfig {
    let (base_url, auth, rate_limits) = match draft.dialect {
        Dialect::OpenaiChat | Dialect::OpenaiResponses | Dialect::BedrockConverse => {
            (format!("http://{address}/v1"), AuthScheme::Bearer, RateLimitScheme::Openai)
        }
        Dialect::AnthropicMessages => (format!("http://{address}"), AuthScheme::Header("x-api-key".to_owned()), RateLimitScheme::Anthropic),
        Dialect::Gemini => (format!("http://{address}/v1beta"), AuthScheme::Header("x-goog-api-key".to_owned()), RateLimitScheme::None),
    };
    ProviderConfig {
        info: ProviderInfo {
            auth,
            rate_limits,
            quirks: Quirks { developer_role: true, ..Quirks::default() },
            ..ProviderInfo::new(draft.slug.as_str(), draft.slug.to_uppercase(), base_url, draft.dialect)
        },
        credentials: vec![CredentialConfig::new("main", Some("upstream-secret".into()))],
        cancels_billing: Some(true),
        proxy: ProxyChoice::Direct,
        allow_plain_http: true,
        allow_private_addresses: true,
        connect_timeout: Duration::from_secs(2),
        idle_connections: 16,
        idle_timeout: Duration::from_secs(30),
        propagate_trace: true,
        ..ProviderConfig::default()
    }
}

fn endpoint_config(draft: &ProviderDraft, model: &str) -> EndpointConfig {
    let rate = Rate::per_million_usd(&draft.price).expect("a price of a test");
    EndpointConfig {
        name: format!("{}/{model}", draft.slug),
        upstream_model: format!("up-{model}"),
        data: DataPolicy { trains: false, retains: false },
        inputs: ModalitySet::all(),
        implicit_caching: true,
        ..EndpointConfig::new(&draft.slug, model, PriceTable { prompt: rate, completion: rate, ..PriceTable::default() }, 128_000)
    }
}

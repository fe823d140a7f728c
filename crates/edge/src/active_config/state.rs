//! The compiled configuration: what a request routes by.
//!
//! A [`RoutingState`] is immutable and replaced as a whole. Building it is the proof that a configuration is good: everything that can be
//! wrong is found here, all at once, and nothing is half applied. Health, breakers and connections live on over a reload, found again
//! by the names of endpoints, credentials and origins.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use http::{HeaderName, HeaderValue, Uri};
use secrecy::{ExposeSecret, SecretString};
use tidegate_cloud::Identity;
use tidegate_ledger::{PriceOption, PriceOptions, PriceTable};
use tidegate_quota::ForModel;
use tidegate_routing::{
    BlockReason, CredentialIndex, CredentialSpec, Endpoint, EndpointId, EndpointIndex, EndpointSpec, Health, ModelIndex, ModelSpec,
    ParameterSet, Price, ProviderSpec, Snapshot, SnapshotSpec, Tier, Timestamp, residency,
};
pub use tidegate_spec::StateProblem;
use tidegate_wire::{AuthScheme, Call, Dialect, Failure, ModelName, ProviderInfo, Quirks, Task};

use crate::active_config::auth::{Account, Owners};
use crate::active_config::ceiling::Ceiling;
use crate::active_config::discovery::Server;
use crate::active_config::issuers::Issuers;
use crate::active_config::sample::Sample;
use crate::active_config::services::{Service, Services};
use crate::config::{CredentialConfig, EndpointConfig, MeshConfig, ModelConfig, PresetConfig, Prior, ProviderConfig};
use crate::metrics::{EndpointMetrics, Metrics, ModelMetrics};
use crate::net::upstream::Origin;

/// Everything that one configuration means.
pub(crate) struct RoutingState {
    /// Without its models and endpoints, which are in `models`, `snapshot` and `targets`: tens of thousands of them are not kept here again.
    pub(crate) config: MeshConfig,
    pub(crate) snapshot: Snapshot,
    pub(crate) health: Health,
    /// Whom keys belong to.
    pub(crate) owners: Arc<Owners>,
    /// The cloud identities, by the slug of their provider. Their tokens outlast a reload.
    pub(crate) identities: HashMap<String, Arc<Identity>>,
    /// The providers that are inference servers, by slug.
    pub(crate) servers: HashMap<String, Arc<Provider>>,
    /// If there are any: the whole configuration without what was discovered.
    pub(crate) declared: Option<Box<MeshConfig>>,
    /// The servers that guardrails and alerts call.
    pub(crate) services: Services,
    pub(crate) issuers: Option<Arc<Issuers>>,
    targets: Vec<Arc<Target>>,
    credentials: Vec<Credential>,
    models: Vec<ModelFacts>,
    origins: HashMap<String, Arc<Origin>>,
    presets: HashMap<String, PresetConfig>,
    /// Models by their name without its author; `None` where several authors have one of that name.
    bare_names: HashMap<String, Option<ModelIndex>>,
}

/// What the edge knows of an endpoint besides what routing knows. The fields have this order in memory: what every request needs comes first.
#[repr(C)]
pub(crate) struct Target {
    pub(crate) provider: Arc<Provider>,
    pub(crate) upstream_model: Arc<str>,
    /// What the provider does with this model. Endpoints that do the same share it.
    pub(crate) quirks: Arc<Quirks>,
    /// The path of the first request, and its URI under the provider's base. Nearly all requests have the same path.
    pub(crate) usual_uri: OnceLock<(String, Uri)>,
    pub(crate) model: Arc<str>,
    pub(crate) name: Arc<str>,
    pub(crate) prices: PriceTable,
    pub(crate) metrics: EndpointMetrics,
    /// Its id in the mesh: a hash of the name.
    pub(crate) id: u64,
    pub(crate) region: Option<Arc<str>>,
    pub(crate) implicit_caching: bool,
    /// Chooses the answers whose tool calls are judged.
    pub(crate) tool_sample: Sample,
    /// The service tier that `prices` are for.
    tier: Tier,
    /// Longest prompt, tokens.
    pub(crate) max_input: u32,
    /// When the circuit breaker's last logged opening ends, in microseconds.
    pub(crate) logged_opening: AtomicU64,
}

/// What the edge knows of a provider.
pub(crate) struct Provider {
    pub(crate) info: ProviderInfo,
    pub(crate) name: Arc<str>,
    pub(crate) origin: Arc<Origin>,
    pub(crate) identity: Option<Arc<Identity>>,
    pub(crate) server: Option<Box<Server>>,
    pub(crate) propagate_trace: bool,
    /// Headers that every request to this provider carries.
    pub(crate) headers: Vec<(HeaderName, HeaderValue)>,
    /// The region whose prices apply because of the provider's address.
    pub(crate) price_region: Option<Box<str>>,
    /// The base URL lacks the API's version, and the provider was seen to need it.
    pub(crate) needs_version: AtomicBool,
    pub(crate) logged_connect_error: AtomicBool,
    unpooled: OnceLock<Arc<Origin>>,
}

impl Target {
    /// The API that serves `call` here.
    pub(crate) fn dialect_for(&self, call: &Call) -> Dialect {
        self.quirks.dialect_for(self.provider.info.dialect, call)
    }

    /// Whether the prices cover this value of `option`.
    pub(crate) fn has_price(&self, option: PriceOption, value: &str) -> bool {
        let is_own_tier = matches!((self.tier, value), (Tier::Flex, "flex") | (Tier::Priority, "priority"));
        (option == PriceOption::ServiceTier && is_own_tier) || self.prices.has_option(option, value)
    }

    /// Whether a cost that the provider reports is charged instead of the prices.
    pub(crate) fn charges_reported_cost(&self) -> bool {
        self.quirks.authoritative_cost && self.prices.is_list_price
    }
}

/// OpenAI's regional hosts, such as `eu.api.openai.com`, have a surcharge that responses do not report.
fn price_region(provider: &ProviderInfo) -> Option<&str> {
    provider.base_url.strip_prefix("https://")?.split(['/', ':']).next()?.strip_suffix(".api.openai.com")
}

/// One account: the header that authenticates us. Never printed.
pub(super) struct Credential {
    name: Arc<str>,
    pub(super) header: Option<(HeaderName, HeaderValue)>,
    /// `name=value`, for the few providers that want the key in the address.
    pub(super) query: Option<SecretString>,
    /// The account is the callers' own: its provider bills them.
    own_key: bool,
    /// The bare secret, to be recognised when a provider repeats it.
    secret: Option<SecretString>,
}

/// A credential that its provider refuses.
pub(crate) struct CredentialOut<'a> {
    pub(crate) provider: &'a str,
    pub(crate) credential: &'a str,
    pub(crate) reason: BlockReason,
    /// Time until a request tries it again.
    pub(crate) again_in: Duration,
}

/// What the edge knows of a model besides what routing knows. The fields have this order in memory.
#[repr(C)]
pub(crate) struct ModelFacts {
    pub(crate) slug: Arc<str>,
    pub(crate) metrics: ModelMetrics,
    /// The most that any endpoint takes for it.
    pub(crate) ceiling: Ceiling,
    /// It has a successor and is not served any more.
    pub(crate) is_retired: bool,
    /// The one task that it can be asked to do.
    pub(crate) task: Task,
    pub(crate) config: ModelConfig,
}

impl ModelFacts {
    /// Whether it can take the place of another model in a request for `task`.
    pub(crate) fn serves(&self, task: Task) -> bool {
        self.task == task && !self.is_retired
    }

    /// As limits see it.
    pub(crate) fn as_limited(&self) -> ForModel<'_> {
        ForModel { slug: &self.slug, is_free: self.ceiling.free }
    }
}

/// Compiles everything that can be wrong, for `tidegate check`.
///
/// # Errors
/// Everything that is wrong with the configuration.
pub fn check(config: &MeshConfig) -> Result<(), Vec<StateProblem>> {
    Compiled::of(&mut Cow::Borrowed(config), None).map(drop)
}

/// What routing knows of a configuration, without connections and credentials. `None` if the configuration fails [`check`].
#[must_use]
pub fn routing_snapshot(config: &MeshConfig) -> Option<Snapshot> {
    Snapshot::build(spec_of(config, &quirks_of(config))).ok()
}

/// The parts of a state that a configuration can spoil.
struct Compiled {
    origins: HashMap<String, Arc<Origin>>,
    providers: HashMap<String, Arc<Provider>>,
    credentials: Vec<Credential>,
    snapshot: Snapshot,
    /// The quirks of each endpoint.
    quirks: Vec<Arc<Quirks>>,
    owners: Arc<Owners>,
    services: Services,
}

impl Compiled {
    /// Adds the models and endpoints that the servers of `previous` have discovered to `config`.
    fn of(config: &mut Cow<'_, MeshConfig>, previous: Option<&RoutingState>) -> Result<Self, Vec<StateProblem>> {
        let mut problems = Vec::new();
        let mut origins = HashMap::new();
        let mut providers = HashMap::new();
        let mut credentials = Vec::new();
        for provider in &config.providers {
            let slug = provider.info.slug.to_string();
            for credential in &provider.credentials {
                match Credential::of(credential, &provider.info) {
                    Ok(credential) => credentials.push(credential),
                    Err(message) => problems.push(StateProblem { section: "providers", entry: slug.clone(), message }),
                }
            }
            match Provider::of(provider, previous) {
                Ok(compiled) => {
                    origins.insert(slug.clone(), Arc::clone(&compiled.origin));
                    providers.insert(slug, Arc::new(compiled));
                }
                Err(message) => problems.push(StateProblem { section: "providers", entry: slug, message }),
            }
        }
        let mut services = Services::new();
        for service in &config.policies.services {
            let slug = service.provider.info.slug.to_string();
            match Provider::of(&service.provider, previous) {
                Ok(compiled) => {
                    origins.insert(slug.clone(), Arc::clone(&compiled.origin));
                    services.insert(slug, Service::new(service, compiled));
                }
                Err(message) => problems.push(StateProblem { section: "providers", entry: slug, message }),
            }
        }
        let mut servers: Vec<_> = providers.iter().filter_map(|(slug, provider)| Some((slug, provider.server.as_ref()?))).collect();
        servers.sort_by_key(|(slug, _)| *slug);
        for (slug, server) in servers {
            server.add_to(config.to_mut(), slug);
        }
        let quirks = quirks_of(config);
        let snapshot = Snapshot::build(spec_of(config, &quirks)).map_err(|errors| {
            problems.extend(errors.iter().map(|error| StateProblem {
                section: "endpoints",
                entry: String::new(),
                message: error.to_string(),
            }));
        });
        let Ok(snapshot) = snapshot else { return Err(problems) };
        if !problems.is_empty() {
            return Err(problems);
        }
        let owners = Owners::of_config(config);
        let owners = match previous {
            Some(previous) => owners.sharing(&config.defaults.quota_regions, previous.owners.own_region(), previous.owners.shares()),
            None => owners,
        };
        let owners = match previous {
            // The same owners stay the same, so that no key's account is put together again.
            Some(previous) if *previous.owners == owners => Arc::clone(&previous.owners),
            _ => Arc::new(owners),
        };
        let wrong = config.keys.iter().filter_map(|key| {
            let message = Account::of_config(key, &owners).err()?;
            Some(StateProblem { section: "keys", entry: key.name.clone(), message })
        });
        let wrong_mappings = config.issuers.iter().filter_map(|issuer| {
            let message = issuer.mappings.iter().find_map(|mapping| Account::of_mapping(mapping, &owners).err())?;
            Some(StateProblem { section: "issuers", entry: issuer.name.clone(), message })
        });
        let wrong: Vec<StateProblem> = wrong.chain(wrong_mappings).collect();
        if !wrong.is_empty() {
            return Err(wrong);
        }
        Ok(Self { origins, providers, credentials, snapshot, quirks, owners, services })
    }
}

impl RoutingState {
    /// Compiles a configuration. `previous` lends its health and its connections.
    pub(crate) fn build(config: MeshConfig, previous: Option<&RoutingState>, metrics: &Metrics) -> Result<Self, Vec<StateProblem>> {
        let declared = config.providers.iter().any(|provider| provider.server.is_some()).then(|| Box::new(config.clone()));
        let (declared_models, mut config) = (config.models.len(), Cow::Owned(config));
        let Compiled { origins, providers, credentials, snapshot, quirks, owners, services } = Compiled::of(&mut config, previous)?;
        let mut config = config.into_owned();
        let models = std::mem::take(&mut config.models);
        let ceilings = ceilings(&config);
        let models: Vec<ModelFacts> = models
            .into_iter()
            .map(|model| (Task::of_outputs(model.output_modalities.iter().map(String::as_str)), model))
            .map(|(task, model)| ModelFacts {
                slug: model.slug.as_str().into(),
                metrics: metrics.model(&model.slug),
                // Limits on requests to free models are not meant for tools.
                ceiling: ceilings
                    .get(model.slug.as_str())
                    .map_or_else(Ceiling::default, |most| Ceiling { free: most.free && task != Task::Tools, ..*most }),
                is_retired: model.successor.is_some(),
                task,
                config: model,
            })
            .collect();
        let endpoints = std::mem::take(&mut config.endpoints);
        let (mut targets, mut texts) = (Vec::with_capacity(endpoints.len()), Texts::default());
        for ((endpoint, compiled), quirks) in endpoints.into_iter().zip(snapshot.endpoints()).zip(quirks) {
            // The snapshot was built, so the provider exists.
            let Some(provider) = providers.get(&endpoint.provider) else { continue };
            let model = &models[compiled.model().get()].slug;
            targets.push(Arc::new(Target::of(endpoint, compiled, &mut texts, provider, model, quirks, metrics)));
        }
        let health = Health::new(&snapshot, previous.map(|previous| &previous.health));
        let presets = config.presets.iter().map(|preset| (preset.slug.clone(), preset.clone())).collect();
        let mut bare_names = HashMap::with_capacity(models.len());
        for (position, model) in (0u32..).zip(&models).filter(|(_, model)| model.task != Task::Tools) {
            let found = bare_names.entry(bare(&model.slug)).or_insert(Some(ModelIndex::new(position)));
            // A discovered model takes no short name away.
            if *found != Some(ModelIndex::new(position)) && ModelIndex::new(position).get() < declared_models {
                *found = None;
            }
        }
        let identities = providers.iter().filter_map(|(slug, provider)| Some((slug.clone(), provider.identity.clone()?))).collect();
        let servers = providers.into_iter().filter(|(_, provider)| provider.server.is_some()).collect();
        let issuers = Issuers::of(&config.issuers, previous.and_then(|previous| previous.issuers.as_ref()));
        Ok(Self {
            services,
            issuers,
            config,
            snapshot,
            health,
            owners,
            identities,
            servers,
            declared,
            targets,
            credentials,
            models,
            origins,
            presets,
            bare_names,
        })
    }

    /// Sets the region in which this edge shares limits with others. To be called before anybody else sees this state; later states inherit it.
    pub(crate) fn in_region(mut self, region: &Arc<str>) -> Self {
        let owners = Owners::of_config(&self.config);
        self.owners = Arc::new(owners.sharing(&self.config.defaults.quota_regions, region, &Arc::default()));
        self
    }

    /// The configuration with its models and endpoints, discovered ones included.
    pub(crate) fn whole_config(&self) -> MeshConfig {
        let endpoint = |(spec, target): (&Endpoint, &Arc<Target>)| EndpointConfig {
            name: spec.name.to_string(),
            provider: target.provider.info.slug.clone(),
            model: target.model.to_string(),
            tag: spec.tag.to_string(),
            upstream_model: target.upstream_model.to_string(),
            prices: target.prices.clone(),
            context_length: spec.context_length,
            max_input: Some(target.max_input),
            max_output: spec.max_output,
            quantization: spec.quantization,
            region: spec.region.as_deref().map(str::to_owned),
            data: spec.data,
            parameters: spec.parameters,
            inputs: spec.inputs,
            tier: spec.tier,
            drained: spec.drained,
            pinned: spec.pinned,
            provisioned: spec.provisioned,
            max_concurrency: spec.max_concurrency,
            cache_lifetime: spec.cache_lifetime,
            implicit_caching: target.implicit_caching,
            prior: Prior { first_token: spec.prior_first_token, tokens_per_second: spec.prior_tokens_per_second },
        };
        MeshConfig {
            models: self.models.iter().map(|model| model.config.clone()).collect(),
            endpoints: self.snapshot.endpoints().iter().zip(&self.targets).map(endpoint).collect(),
            ..self.config.clone()
        }
    }

    pub(crate) fn target(&self, endpoint: EndpointIndex) -> &Arc<Target> {
        &self.targets[endpoint.get()]
    }

    /// All endpoints, in the order of their indices.
    pub(crate) fn targets(&self) -> &[Arc<Target>] {
        &self.targets
    }

    pub(crate) fn endpoint(&self, endpoint: EndpointIndex) -> &Endpoint {
        self.snapshot.endpoint(endpoint)
    }

    pub(crate) fn model(&self, model: ModelIndex) -> &ModelFacts {
        &self.models[model.get()]
    }

    pub(crate) fn models(&self) -> &[ModelFacts] {
        &self.models
    }

    /// The names of all models, aliases included.
    pub(crate) fn model_names(&self) -> impl Iterator<Item = &str> {
        self.models.iter().flat_map(|model| std::iter::once(&model.config.slug).chain(&model.config.aliases)).map(String::as_str)
    }

    /// The model that a caller names: by slug or alias, or as its author's own SDKs do, without the author.
    pub(crate) fn named(&self, name: &str) -> Option<ModelIndex> {
        self.snapshot.model(name).or_else(|| {
            let bare = bare(Some(name).filter(|name| !name.contains('/'))?);
            let known = |name: &str| self.bare_names.get(name).copied().flatten();
            // Anthropic's tools ask for a model by a name that ends in a date.
            known(&bare).or_else(|| known(bare.rsplit_once('-').filter(|(_, day)| is_day(day))?.0))
        })
    }

    /// The endpoint of the model that the provider of `beside` calls `name`.
    pub(crate) fn target_beside(&self, beside: &Target, name: &str) -> Option<&Target> {
        let of_provider = |target: &&Arc<Target>| Arc::ptr_eq(&target.provider, &beside.provider);
        let of_model =
            self.named(name).into_iter().flat_map(|model| self.snapshot.endpoints_of(model)).map(|endpoint| self.target(*endpoint));
        let by_upstream_name = self.targets.iter().filter(|target| *target.upstream_model == *name);
        of_model.chain(by_upstream_name).find(of_provider).map(AsRef::as_ref)
    }

    /// The header that authenticates us with this credential.
    pub(crate) fn credential_header(&self, credential: CredentialIndex) -> Option<(HeaderName, HeaderValue)> {
        self.credentials[credential.get()].header.clone()
    }

    /// The query that authenticates us with this credential, where the provider wants one.
    pub(crate) fn credential_query(&self, credential: CredentialIndex) -> Option<&SecretString> {
        self.credentials[credential.get()].query.as_ref()
    }

    /// Removes our credential from what a provider said: some repeat a key that they refuse.
    pub(crate) fn redact(&self, endpoint: EndpointIndex, credential: CredentialIndex, failure: &mut Failure) {
        let token = self.target(endpoint).provider.identity.as_ref().and_then(|identity| identity.latest());
        let configured = self.credentials[credential.get()].secret.as_ref().map(ExposeSecret::expose_secret);
        let Some(secret) = token.as_ref().and_then(|token| token.sent_secret()).or(configured).filter(|secret| !secret.is_empty()) else {
            return;
        };
        let said = [Some(&mut failure.message), failure.provider_code.as_mut(), failure.raw.as_mut()];
        for text in said.into_iter().flatten().filter(|text| text.contains(secret)) {
            *text = text.replace(secret, "[redacted]");
        }
    }

    /// The account of this credential is the callers' own.
    pub(crate) fn is_own_key(&self, credential: CredentialIndex) -> bool {
        self.credentials[credential.get()].own_key
    }

    /// Whether a request to this endpoint may be sent with an account that is the callers' own.
    pub(crate) fn may_use_callers_account(&self, endpoint: EndpointIndex) -> bool {
        let provider = self.snapshot.provider(self.endpoint(endpoint).provider());
        provider.credentials().any(|(credential, _)| self.is_own_key(credential))
    }

    pub(crate) fn credential_name(&self, credential: CredentialIndex) -> &Arc<str> {
        &self.credentials[credential.get()].name
    }

    /// The credentials that their providers refuse, until a request gets through with them.
    pub(crate) fn credentials_out(&self, now: Timestamp) -> impl Iterator<Item = CredentialOut<'_>> {
        let all = self.snapshot.providers().iter().flat_map(|provider| provider.credentials().map(move |(index, _)| (provider, index)));
        all.filter_map(move |(provider, index)| {
            let view = self.health.credential_view(index, now);
            let again_in = view.blocked_until.map_or(Duration::ZERO, |until| until - now);
            Some(CredentialOut { provider: provider.slug(), credential: self.credential_name(index), reason: view.reason?, again_in })
        })
    }

    /// The endpoint with this stable id, if it still exists.
    pub(crate) fn endpoint_by_id(&self, id: u64) -> Option<EndpointIndex> {
        self.endpoint_in_mesh(EndpointId(id))
    }

    /// The endpoint with this id in the mesh, if this configuration has it.
    pub(crate) fn endpoint_in_mesh(&self, id: EndpointId) -> Option<EndpointIndex> {
        self.health.endpoint_known_as(id)
    }

    pub(crate) fn preset(&self, slug: &str) -> Option<&PresetConfig> {
        self.presets.get(slug)
    }
}

/// The name of a model without its author, in one common spelling: some write `4-5` for `4.5`.
fn bare(slug: &str) -> String {
    slug.rsplit('/').next().unwrap_or(slug).to_ascii_lowercase().replace('.', "-")
}

/// Whether it is a date such as `20251001`.
fn is_day(text: &str) -> bool {
    text.len() == 8 && text.starts_with("20") && text.bytes().all(|byte| byte.is_ascii_digit())
}

impl Provider {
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
        let identity = config.identity.as_ref().map(|wanted| {
            let unchanged = previous.and_then(|previous| previous.identities.get(slug)).filter(|known| known.config() == wanted);
            unchanged.cloned().unwrap_or_else(|| Arc::new(Identity::new(slug, wanted.clone())))
        });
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
        Ok(Self {
            name: config.info.name.as_str().into(),
            info: config.info.clone(),
            origin,
            identity,
            server,
            propagate_trace: config.propagate_trace,
            price_region: price_region(&config.info).map(Into::into),
            needs_version: AtomicBool::new(false),
            logged_connect_error: AtomicBool::new(false),
            unpooled: OnceLock::new(),
            headers,
        })
    }
}

impl Credential {
    pub(super) fn of(config: &CredentialConfig, provider: &ProviderInfo) -> Result<Self, String> {
        let (name, own_key) = (config.name.as_str().into(), config.own_key);
        let Some(secret) = config.secret.as_ref().map(ExposeSecret::expose_secret) else {
            return Ok(Self { name, header: None, query: None, own_key, secret: None });
        };
        let bare = config.secret.clone();
        let (header, value) = match &provider.auth {
            AuthScheme::None => return Ok(Self { name, header: None, query: None, own_key, secret: None }),
            AuthScheme::Query(parameter) => {
                if !secret.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte)) {
                    return Err(format!("credential `{}` holds characters that an address cannot", config.name));
                }
                return Ok(Self { name, header: None, query: Some(format!("{parameter}={secret}").into()), own_key, secret: bare });
            }
            AuthScheme::Bearer => (http::header::AUTHORIZATION, format!("Bearer {secret}")),
            AuthScheme::Header(name) => {
                let name = HeaderName::try_from(name.as_str()).map_err(|_| format!("`{name}` is not a header name"))?;
                (name, secret.to_owned())
            }
        };
        let mut value = HeaderValue::try_from(value)
            .map_err(|_| format!("credential `{}` holds characters that a header cannot (a line end?)", config.name))?;
        value.set_sensitive(true);
        Ok(Self { name, header: Some((header, value)), query: None, own_key, secret: bare })
    }
}

impl Target {
    /// Shares the texts of `compiled`.
    fn of(
        endpoint: EndpointConfig,
        compiled: &Endpoint,
        texts: &mut Texts,
        provider: &Arc<Provider>,
        model: &Arc<str>,
        quirks: Arc<Quirks>,
        metrics: &Metrics,
    ) -> Self {
        Self {
            id: compiled.id().0,
            metrics: metrics.endpoint(&texts.share(&endpoint.provider), model, &compiled.name),
            name: Arc::clone(&compiled.name),
            provider: Arc::clone(provider),
            model: Arc::clone(model),
            upstream_model: texts.share(&endpoint.upstream_model),
            quirks,
            prices: endpoint.prices,
            region: compiled.region.clone(),
            implicit_caching: endpoint.implicit_caching,
            usual_uri: OnceLock::new(),
            tool_sample: Sample::default(),
            tier: endpoint.tier,
            max_input: endpoint.max_input.unwrap_or(endpoint.context_length),
            logged_opening: AtomicU64::new(0),
        }
    }
}

/// The quirks of each endpoint, in the order of the endpoints. There are few kinds of quirks, however many endpoints, and endpoints of one kind
/// share them.
fn quirks_of(config: &MeshConfig) -> Vec<Arc<Quirks>> {
    let providers: HashMap<&str, &ProviderInfo> =
        config.providers.iter().map(|provider| (provider.info.slug.as_str(), &provider.info)).collect();
    let mut known: Vec<Arc<Quirks>> = Vec::new();
    let quirks = config.endpoints.iter().map(|endpoint| {
        let model = ModelName { slug: &endpoint.model, upstream: &endpoint.upstream_model };
        // An endpoint without a provider is refused when the snapshot is built.
        let quirks = providers.get(endpoint.provider.as_str()).map(|provider| provider.quirks_of(model)).unwrap_or_default();
        if let Some(same) = known.iter().find(|known| ***known == quirks) {
            return Arc::clone(same);
        }
        known.push(Arc::new(quirks));
        Arc::clone(&known[known.len() - 1])
    });
    quirks.collect()
}

/// The ceiling of each model that is served, over all its endpoints.
fn ceilings(config: &MeshConfig) -> HashMap<&str, Ceiling> {
    let mut ceilings: HashMap<&str, Ceiling> = HashMap::new();
    let regions: HashMap<&str, &str> =
        config.providers.iter().filter_map(|provider| Some((provider.info.slug.as_str(), price_region(&provider.info)?))).collect();
    for endpoint in &config.endpoints {
        let mut options = PriceOptions::default();
        options.set(PriceOption::Region, regions.get(endpoint.provider.as_str()).copied());
        let one = Ceiling::of(&endpoint.prices, endpoint.max_output, &options, false);
        ceilings.entry(&endpoint.model).and_modify(|most| *most = most.max(one)).or_insert(one);
    }
    ceilings
}

/// What routing needs of a configuration, in the same order, so that indices agree.
fn spec_of(config: &MeshConfig, quirks: &[Arc<Quirks>]) -> SnapshotSpec {
    let providers = config.providers.iter().map(|provider| ProviderSpec {
        slug: provider.info.slug.to_string(),
        name: provider.info.name.to_string(),
        credentials: provider
            .credentials
            .iter()
            .map(|credential| CredentialSpec { name: credential.name.clone(), weight: credential.weight })
            .collect(),
    });
    let models = config.models.iter().map(|model| ModelSpec {
        slug: model.slug.clone(),
        aliases: model.aliases.clone(),
        distillable: model.distillable,
    });
    let mut texts = Texts::default();
    let endpoints = config.endpoints.iter().zip(quirks).map(|(endpoint, quirks)| EndpointSpec {
        tag: texts.share(&endpoint.tag),
        price: price_of(&endpoint.prices),
        context_length: endpoint.context_length,
        max_output: endpoint.max_output,
        quantization: endpoint.quantization,
        region: endpoint.region.as_deref().map(|region| texts.share(region)),
        data: endpoint.data,
        parameters: endpoint.parameters.missing_from(ParameterSet::from_names(quirks.rejects.iter().map(String::as_str))),
        inputs: endpoint.inputs,
        tier: endpoint.tier,
        drained: endpoint.drained,
        pinned: endpoint.pinned,
        provisioned: endpoint.provisioned,
        is_aggregated: quirks.aggregator,
        jurisdictions: jurisdictions_of(config, endpoint).map(|name| texts.share(name)).collect(),
        max_concurrency: endpoint.max_concurrency,
        cache_lifetime: endpoint.cache_lifetime,
        prior_first_token: endpoint.prior.first_token,
        prior_tokens_per_second: endpoint.prior.tokens_per_second,
        ..EndpointSpec::new(endpoint.name.as_str(), texts.share(&endpoint.provider), texts.share(&endpoint.model))
    });
    SnapshotSpec {
        revision: config.revision,
        providers: providers.collect(),
        models: models.collect(),
        endpoints: endpoints.collect(),
        settings: config.settings.clone(),
    }
}

/// The operator's own jurisdictions that an endpoint is in.
fn jurisdictions_of<'a>(config: &'a MeshConfig, endpoint: &'a EndpointConfig) -> impl Iterator<Item = &'a str> {
    let has_it =
        |parts: &[String]| endpoint.region.as_ref().is_some_and(|region| parts.iter().any(|part| residency::is_within(region, part)));
    config.defaults.jurisdictions.iter().filter(move |(_, parts)| has_it(parts)).map(|(name, _)| name.as_str())
}

/// Texts that many endpoints have in common, each kept once.
#[derive(Default)]
struct Texts(HashSet<Arc<str>>);

impl Texts {
    fn share(&mut self, text: &str) -> Arc<str> {
        if let Some(known) = self.0.get(text) {
            return Arc::clone(known);
        }
        let new: Arc<str> = text.into();
        self.0.insert(Arc::clone(&new));
        new
    }
}

/// Routing weighs by plain prices; discounts are applied here, overrides only matter to the bill.
fn price_of(prices: &PriceTable) -> Price {
    let discounted = |rate: tidegate_ledger::Rate| {
        let kept = 1_000_000 - u128::from(prices.discount_ppm.min(1_000_000));
        u64::try_from(u128::from(rate.picodollars()) * kept / 1_000_000).unwrap_or(u64::MAX)
    };
    Price {
        prompt: discounted(prices.prompt),
        completion: discounted(prices.completion),
        cache_read: prices.cache_read.map(discounted),
        cache_write: prices.cache_write.map(discounted),
        request: discounted(prices.request).saturating_add(discounted(prices.usual_media_fee())),
        image: discounted(prices.image),
        audio: prices.audio.map_or(0, discounted),
    }
}

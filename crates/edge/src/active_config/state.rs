//! The compiled configuration: what a request routes by.
//!
//! A [`RoutingState`] is immutable and replaced as a whole. Building it is the proof that a configuration is good: everything that can be
//! wrong is found here, all at once, and nothing is half applied. Health, breakers and connections live on over a reload, found again
//! by the names of endpoints, credentials and origins.

mod compile;
mod credential;
mod experiment;
mod identity;
pub(crate) mod likely_prices;
mod model;
mod names;
mod pools;
mod provider;
mod snapshot;
mod target;
mod texts;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use http::{HeaderName, HeaderValue};
use secrecy::{ExposeSecret, SecretString};
use tidegate_cloud::Identity;
use tidegate_health::edge::Routing;
use tidegate_identity::PersonId;
use tidegate_ledger::PriceOption;
use tidegate_routing::{CredentialIndex, Endpoint, EndpointId, EndpointIndex, Health, ModelIndex, Snapshot, Tier, Timestamp};
use tidegate_runtime::cache::Cache;
use tidegate_runtime::tls::CertificateInfo;
use tidegate_wire::{Failure, nonstandard_tier};

use crate::active_config::auth::{Owners, Principal};
use crate::active_config::issuers::Issuers;
pub(crate) use crate::active_config::known_names::NameKind;
use crate::active_config::services::Services;
use crate::capacity::ActivePool;
use crate::config::{MeshConfig, PresetConfig};
use crate::net::upstream::Origin;
use credential::CredentialOut;
pub use tidegate_spec::StateProblem;

pub use compile::check;
pub(crate) use credential::Credential;
pub(crate) use experiment::ActiveExperiment;
pub(crate) use model::ModelFacts;
pub(crate) use names::VendorName;
pub(crate) use pools::workspace_id;
pub(crate) use provider::Provider;
pub(crate) use snapshot::price_of;
pub use snapshot::routing_snapshot;
pub(crate) use target::Target;

/// Everything that one configuration means.
pub(crate) struct RoutingState {
    /// Without its models and endpoints, which are in `models`, `snapshot` and `targets`: tens of thousands of them are not kept here again.
    pub(crate) config: MeshConfig,
    pub(crate) snapshot: Snapshot,
    pub(crate) health: Health,
    /// Whom keys belong to.
    pub(crate) owners: Arc<Owners>,
    /// The identities, by the slug of their provider. Their tokens outlast a reload.
    pub(crate) identities: HashMap<String, Arc<Identity>>,
    /// By slug.
    pub(crate) providers: HashMap<String, Arc<Provider>>,
    /// The headers that some provider gets from clients.
    pub(crate) client_headers: Vec<HeaderName>,
    /// Those that are inference servers.
    pub(crate) servers: HashMap<String, Arc<Provider>>,
    /// When an announced price begins or a name moves, in Unix seconds.
    pub(crate) next_change_at: Option<u64>,
    /// With either of those: the whole configuration without what was discovered.
    pub(crate) declared: Option<Box<MeshConfig>>,
    /// The servers that guardrails and alerts call.
    pub(crate) services: Services,
    pub(crate) issuers: Option<Arc<Issuers>>,
    /// By a container's ID, the request that has paid for its session here.
    pub(crate) containers: Arc<Cache<String, Arc<str>>>,
    pub(crate) experiments: Vec<ActiveExperiment>,
    pub(crate) pools: Vec<Arc<ActivePool>>,
    targets: Vec<Arc<Target>>,
    credentials: Vec<Credential>,
    /// `PROVIDER/NAME` of each.
    credential_ids: Vec<Arc<str>>,
    models: Vec<ModelFacts>,
    origins: HashMap<String, Arc<Origin>>,
    presets: HashMap<String, PresetConfig>,
    /// JSON objects, for the models that have any.
    default_parameters: HashMap<ModelIndex, String>,
}

impl RoutingState {
    /// The configuration with its models and endpoints, discovered ones included.
    pub(crate) fn whole_config(&self) -> MeshConfig {
        MeshConfig {
            models: self.models.iter().map(|model| model.config.clone()).collect(),
            endpoints: self.snapshot.endpoints().iter().zip(&self.targets).map(|(spec, target)| target.to_config(spec)).collect(),
            ..self.config.clone()
        }
    }

    /// What the console calls the person of a token or personal key: their e-mail address or name, or else their subject.
    pub(crate) fn person_name(&self, principal: &Principal) -> Option<String> {
        if !principal.is_person() {
            return None;
        }
        let person = principal.person.as_deref();
        let stored = person.map(|person| person.record.name.clone()).filter(|name| !name.is_empty());
        let of_token = || Some(self.issuers.as_ref()?.address_of(&principal.public_id)?.to_string());
        let subject = || person.map(|person| person.id.subject()).or_else(|| Some(PersonId::split_usage_key(&principal.public_id)?.1));
        stored.or_else(of_token).or_else(|| subject().map(str::to_owned))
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
        self.models.iter().flat_map(|model| std::iter::once(&model.config.slug).chain(model.config.other_names())).map(String::as_str)
    }

    /// The endpoint of the model that the provider of `beside` calls `name`.
    pub(crate) fn target_beside(&self, beside: &Target, name: &str) -> Option<&Target> {
        let of_provider = |target: &&Arc<Target>| Arc::ptr_eq(&target.provider, &beside.provider);
        let of_model =
            self.named(name).into_iter().flat_map(|model| self.snapshot.endpoints_of(model)).map(|endpoint| self.target(*endpoint));
        let by_upstream_name = self.targets.iter().filter(|target| *target.upstream_model == *name);
        of_model.chain(by_upstream_name).find(of_provider).map(AsRef::as_ref)
    }

    /// The endpoint whose prices hold for a response of `target` in the `reported` service tier: a provider may serve a request in a lower tier
    /// than it asked for, and the tiers may be separate endpoints.
    pub(crate) fn target_of_tier<'a>(&'a self, target: &'a Target, reported: &str) -> &'a Target {
        let tier = match nonstandard_tier(reported) {
            None => Tier::Default,
            Some(name) if target.has_price(PriceOption::ServiceTier, name) => return target,
            Some("flex") => Tier::Flex,
            Some("priority") => Tier::Priority,
            Some(_) => return target,
        };
        if tier == target.tier {
            return target;
        }
        let of_model = self.snapshot.model(&target.model).into_iter().flat_map(|model| self.snapshot.endpoints_of(model));
        let siblings = of_model.map(|endpoint| &**self.target(*endpoint));
        let siblings = siblings.filter(|other| other.tier == tier && Arc::ptr_eq(&other.provider, &target.provider));
        siblings.min_by_key(|other| (other.upstream_model != target.upstream_model, other.region != target.region)).unwrap_or(target)
    }

    /// The certificates that providers and services are shown.
    pub(crate) fn client_certificates(&self) -> Vec<CertificateInfo> {
        self.origins.values().filter_map(|origin| Some(origin.certificate.as_ref()?.info())).collect()
    }

    /// The header that authenticates us with this credential.
    pub(crate) fn credential_header(&self, credential: CredentialIndex) -> Option<(HeaderName, HeaderValue)> {
        self.credentials[credential.get()].header.clone()
    }

    /// The query that authenticates us with this credential, where the provider wants one.
    pub(crate) fn credential_query(&self, credential: CredentialIndex) -> Option<&SecretString> {
        self.credentials[credential.get()].query.as_ref()
    }

    /// Removes our credential and secret headers from what a provider said: some repeat a key that they reject.
    pub(crate) fn redact(&self, endpoint: EndpointIndex, credential: CredentialIndex, failure: &mut Failure) {
        let provider = &self.target(endpoint).provider;
        let token = provider.identity.as_ref().and_then(|identity| identity.latest());
        let configured = self.credentials[credential.get()].secret.as_ref().map(ExposeSecret::expose_secret);
        let of_credential = token.as_ref().and_then(|token| token.sent_secret()).or(configured);
        let of_headers = provider.headers.iter().filter(|(_, value)| value.is_sensitive()).filter_map(|(_, value)| value.to_str().ok());
        for secret in of_credential.into_iter().chain(of_headers).filter(|secret| !secret.is_empty()) {
            let said = [Some(&mut failure.message), failure.provider_code.as_mut(), failure.raw.as_mut()];
            for text in said.into_iter().flatten().filter(|text| text.contains(secret)) {
                *text = text.replace(secret, "[redacted]");
            }
        }
    }

    /// Changes with the provider's address and with the secret or the identity, and reveals none of them.
    pub(crate) fn account_fingerprint(&self, provider: &Provider, credential: CredentialIndex) -> String {
        let secret = self.credentials[credential.get()].secret.as_ref().map_or("", ExposeSecret::expose_secret);
        let mut hasher = blake3::Hasher::new_derive_key("tidegate account fingerprint 1");
        hasher.update(provider.info.base_url.as_bytes()).update(b"\n").update(secret.as_bytes());
        if let Some(identity) = &provider.identity {
            hasher.update(identity.config().account().as_bytes());
        }
        hasher.finalize().to_hex()[..16].to_owned()
    }

    /// The account of this credential is the clients' own.
    pub(crate) fn is_own_key(&self, credential: CredentialIndex) -> bool {
        self.credentials[credential.get()].own_key
    }

    /// Whether a request to this endpoint may be sent with an account that is the clients' own.
    pub(crate) fn may_use_principals_account(&self, endpoint: EndpointIndex) -> bool {
        let provider = self.snapshot.provider(self.endpoint(endpoint).provider());
        provider.credentials().any(|(credential, _)| self.is_own_key(credential))
    }

    pub(crate) fn credential_name(&self, credential: CredentialIndex) -> &Arc<str> {
        &self.credentials[credential.get()].name
    }

    pub(crate) fn credential_id(&self, credential: CredentialIndex) -> &Arc<str> {
        &self.credential_ids[credential.get()]
    }

    /// What the crate `health` works on.
    pub(crate) fn routing(&self) -> Routing<'_> {
        Routing { snapshot: &self.snapshot, health: &self.health }
    }

    /// The credentials that their providers reject, until a request gets through with them.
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

    /// The `default_parameters` of the model with this name.
    pub(crate) fn default_parameters<'n>(&self, name: impl FnOnce() -> Option<&'n str>) -> Option<&str> {
        if self.default_parameters.is_empty() {
            return None;
        }
        let model = self.named(name().or(self.config.defaults.model.as_deref())?)?;
        self.default_parameters.get(&model).map(String::as_str)
    }

    pub(crate) fn preset(&self, slug: &str) -> Option<&PresetConfig> {
        self.presets.get(slug)
    }
}

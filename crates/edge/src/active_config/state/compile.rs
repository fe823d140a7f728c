//! Compiles a configuration into a [`RoutingState`], or reports everything that is wrong with it.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use tidegate_routing::{Health, ModelIndex, Snapshot};
use tidegate_runtime::cache::{Cache, Eviction};
use tidegate_spec::StateProblem;
use tidegate_wire::Quirks;

use super::RoutingState;
use super::credential::Credential;
use super::model::ModelFacts;
use super::provider::Provider;
use super::snapshot::{quirks_of, spec_of};
use super::target::Target;
use super::texts::Texts;
use crate::active_config::auth::{Account, Owners};
use crate::active_config::issuers::Issuers;
use crate::active_config::services::{Service, Services};
use crate::config::MeshConfig;
use crate::metrics::Metrics;
use crate::net::upstream::Origin;

/// Compiles everything that can be wrong, for `tidegate check`.
///
/// # Errors
/// Everything that is wrong with the configuration.
pub fn check(config: &MeshConfig) -> Result<(), Vec<StateProblem>> {
    Compiled::of(&mut Cow::Borrowed(config), None, tidegate_runtime::Clock::start().unix_seconds()).map(drop)
}

impl RoutingState {
    /// Compiles a configuration. `previous` lends its health and its connections.
    pub(crate) fn build(mut config: MeshConfig, previous: Option<&RoutingState>, metrics: &Metrics) -> Result<Self, Vec<StateProblem>> {
        let now = tidegate_runtime::Clock::start().unix_seconds();
        let next_prices_at = config.endpoints.iter_mut().filter_map(|endpoint| endpoint.advance_prices(now)).min();
        let next_change_at = next_prices_at.into_iter().chain(config.next_move_after(now)).min();
        let will_change = next_change_at.is_some() || config.providers.iter().any(|provider| provider.server.is_some());
        let declared = will_change.then(|| Box::new(config.clone()));
        let mut config = Cow::Owned(config);
        let Compiled { origins, providers, credentials, snapshot, quirks, owners, services } = Compiled::of(&mut config, previous, now)?;
        let mut config = config.into_owned();
        let models = std::mem::take(&mut config.models);
        let models = ModelFacts::all(models, &config, metrics);
        let endpoints = std::mem::take(&mut config.endpoints);
        let mut targets = Vec::with_capacity(endpoints.len());
        let mut texts = Texts::default();
        for ((endpoint, compiled), quirks) in endpoints.into_iter().zip(snapshot.endpoints()).zip(quirks) {
            // The snapshot was built, so the provider exists.
            let Some(provider) = providers.get(&endpoint.provider) else { continue };
            let model = &models[compiled.model().get()].slug;
            targets.push(Arc::new(Target::of(endpoint, compiled, &mut texts, provider, model, quirks, metrics)));
        }
        let health = Health::new(&snapshot, previous.map(|previous| &previous.health));
        let presets = config.presets.iter().map(|preset| (preset.slug.clone(), preset.clone())).collect();
        let indexed = (0u32..).map(ModelIndex::new).zip(&models);
        let default_parameters = indexed.filter_map(|(index, model)| Some((index, model.config.default_parameters.to_json()?))).collect();
        let of_services = services.iter().map(|(slug, service)| (slug, &service.provider));
        let all = providers.iter().map(|(slug, provider)| (slug, &**provider)).chain(of_services);
        let identities = all.filter_map(|(slug, provider)| Some((slug.clone(), provider.identity.clone()?))).collect();
        let client_headers = super::provider::client_headers(&config.providers);
        let servers = providers.clone().into_iter().filter(|(_, provider)| provider.server.is_some()).collect();
        let issuers = Issuers::of(&config.issuers, previous.and_then(|previous| previous.issuers.as_ref()));
        let mut credential_ids = Vec::new();
        for provider in &config.providers {
            credential_ids
                .extend(provider.credentials.iter().map(|credential| format!("{}/{}", provider.info.slug, credential.name).into()));
        }
        let state = Self {
            experiments: Vec::new(),
            pools: Vec::new(),
            services,
            issuers,
            containers: previous.map_or_else(|| Arc::new(Cache::new(Eviction::above(10_000))), |previous| Arc::clone(&previous.containers)),
            config,
            snapshot,
            health,
            owners,
            identities,
            client_headers,
            providers,
            servers,
            declared,
            next_change_at,
            targets,
            credentials,
            credential_ids,
            models,
            origins,
            presets,
            default_parameters,
        };
        let experiments =
            state.config.policies.experiments.iter().filter_map(|config| super::ActiveExperiment::of(config, &state)).collect();
        Ok(Self { experiments, pools: super::pools::compile(&state, previous), ..state })
    }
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
    fn of(config: &mut Cow<'_, MeshConfig>, previous: Option<&RoutingState>, now: u64) -> Result<Self, Vec<StateProblem>> {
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
        let declared_models = config.models.len();
        let mut servers: Vec<_> = providers.iter().filter_map(|(slug, provider)| Some((slug, provider.server.as_ref()?))).collect();
        servers.sort_by_key(|(slug, _)| *slug);
        for (slug, server) in servers {
            server.add_to(config.to_mut(), slug);
        }
        if !config.policies.names.is_empty() {
            config.to_mut().attach_names(now);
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
        let owners = owners_of(config, declared_models, previous)?;
        Ok(Self { origins, providers, credentials, snapshot, quirks, owners, services })
    }
}

/// Compiles the organizations and workspaces, and checks the keys and issuer mappings against them.
fn owners_of(config: &MeshConfig, declared_models: usize, previous: Option<&RoutingState>) -> Result<Arc<Owners>, Vec<StateProblem>> {
    let owners = Owners::of_config(config, declared_models);
    let owners = match previous {
        Some(previous) => owners.after(&previous.owners),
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
    if wrong.is_empty() { Ok(owners) } else { Err(wrong) }
}

//! All resources together, with their references checked.

use std::collections::{HashMap, HashSet};
use std::fmt;

use secrecy::SecretString;
use tidegate_proto::v1::Override;
use tidegate_routing::Settings;

use crate::catalog::inherit_shipped;
use crate::document::{Node, Place};
use crate::file::{CatalogChoice, File};
use crate::process::console::Binding;
use crate::resource::{
    Defaults, EndpointConfig, ExchangeRate, GuardrailConfig, IssuerConfig, KeyConfig, ModelConfig, NameConfig, OrganisationConfig,
    PoolConfig, PresetConfig, ProviderConfig, ServiceConfig, WorkspaceConfig, attach_names,
};
use crate::validator::{Names, Sealed, Validator};

/// What a reload replaces.
#[derive(Debug, Clone, Default)]
pub struct MeshConfig {
    /// Number of this configuration; grows with each reload of a process.
    pub revision: u64,
    /// Vendors and our accounts there.
    pub providers: Vec<ProviderConfig>,
    /// Those that [`MeshConfig::localize`] has taken out.
    pub unreachable: Vec<Unreachable>,
    /// What clients can name.
    pub models: Vec<ModelConfig>,
    /// Which provider serves which model, and for how much.
    pub endpoints: Vec<EndpointConfig>,
    /// Who pays for keys.
    pub organisations: Vec<OrganisationConfig>,
    /// Parts of organisations.
    pub workspaces: Vec<WorkspaceConfig>,
    /// Who has which role in the console.
    pub role_bindings: Vec<Binding>,
    /// Who may call.
    pub keys: Vec<KeyConfig>,
    /// Key of the digest function (BLAKE3 keyed mode); `None` uses plain BLAKE3.
    pub keys_pepper: Option<SecretString>,
    /// Named request fragments (`@preset/slug`).
    pub presets: Vec<PresetConfig>,
    /// Guardrails, classes, experiments, pools and services.
    pub policies: Policies,
    /// Whose tokens are accepted in place of keys.
    pub issuers: Vec<IssuerConfig>,
    /// What holds when neither key nor request say otherwise.
    pub defaults: Defaults,
    /// Constants of health, breakers and weights.
    pub settings: Settings,
    /// What operators force here, already applied to `endpoints`: to be shown.
    pub overrides: Vec<Override>,
    /// The [faults](crate::fault) that show without compiling it.
    pub faults: Vec<tidegate_proto::Problem>,
}

impl MeshConfig {
    /// Gives each model the names that point at it at `now`.
    pub fn attach_names(&mut self, now: u64) {
        attach_names(&self.policies.names, &mut self.models, now);
    }

    /// When the next name moves, in Unix seconds.
    pub fn next_move_after(&self, now: u64) -> Option<u64> {
        self.policies.names.iter().filter_map(|name| Some(name.next.as_ref()?.from)).filter(|from| *from > now).min()
    }

    /// The providers that only other regions reach.
    pub fn unreachable_providers(&self) -> impl Iterator<Item = &ProviderConfig> {
        self.unreachable.iter().map(|unreachable| &unreachable.provider)
    }
}

/// What rules and requests refer to by name.
#[derive(Debug, Clone, Default)]
pub struct Policies {
    /// Checks of requests and responses.
    pub guardrails: Vec<GuardrailConfig>,
    /// The models of each class, by its name without `auto/`.
    pub classes: Vec<(String, Vec<String>)>,
    /// The entries of `names`.
    pub names: Vec<NameConfig>,
    /// Splits and shadow traffic.
    pub experiments: Vec<tidegate_quality::Experiment>,
    /// Capacity pools, by name.
    pub pools: Vec<(String, PoolConfig)>,
    /// The models to try after a model, by its slug.
    pub fallbacks: Vec<(String, Vec<String>)>,
    /// For statements.
    pub exchange_rates: Vec<ExchangeRate>,
    /// The servers that guardrails and alerts call.
    pub services: Vec<ServiceConfig>,
}

/// A provider that this region cannot reach.
#[derive(Debug, Clone)]
pub struct Unreachable {
    pub(crate) provider: ProviderConfig,
    /// The slugs of its configured models.
    pub(crate) models: Vec<String>,
}

/// The edge's compiler, which has the last word on a configuration: `tidegate_edge::check`.
pub type Check = fn(&MeshConfig) -> Result<(), Vec<StateProblem>>;

/// One thing that is wrong with a configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateProblem {
    /// Which part, such as `endpoints` or `providers`.
    pub section: &'static str,
    /// Which entry of it, by name.
    pub entry: String,
    /// What is wrong and what to do.
    pub message: String,
}

impl fmt::Display for StateProblem {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} `{}`: {}", self.section, self.entry, self.message)
    }
}

impl Validator<'_> {
    pub(crate) fn mesh(&mut self, file: &File, endpoints: Vec<Node>, root: Place<'_>, whole: Option<&Node>) -> MeshConfig {
        let says_endpoints = !endpoints.is_empty();
        let mut providers = self.providers(&file.providers, root.get("providers"));
        let services = take_services(&mut providers);
        let mut models = self.models(&file.models, root.get("models"));
        let shipped =
            (file.catalog == Some(CatalogChoice::Shipped)).then(|| self.shipped(file, &endpoints, &mut providers, &mut models, root));
        self.models_of_services(&providers, &mut models, root);
        let declared_names = self.names(&file.names, &models, &names_of(&providers, &models), root.get("names"));
        attach_names(&declared_names, &mut models, tidegate_runtime::Clock::start().unix_seconds());
        let webhooks = services.iter().filter(|service| service.kind.receives_alerts());
        let mut names = Names {
            guardrails: file.guardrails.0.iter().map(|(name, _)| name.clone()).collect(),
            classes: file.classes.0.iter().map(|(name, _)| name.clone()).collect(),
            webhooks: webhooks.map(|service| service.provider.info.slug.clone()).collect(),
            ..names_of(&providers, &models)
        };
        self.outage_receivers(&file.defaults.outage_alerts, &services, root.get("defaults").get("outage_alerts"));
        // Also those whose model is unknown, or has yet to be discovered.
        for (name, raw) in &file.names.0 {
            names.models.entry(name.clone()).or_insert_with(|| raw.model.clone());
            names.given.insert(name.clone());
        }
        let mut endpoints = self.endpoints(endpoints, &names, whole);
        if let Some(mut shipped) = shipped {
            // The file's own entries win.
            let own: HashSet<&str> = endpoints.iter().map(|endpoint| endpoint.name.as_str()).collect();
            shipped.retain(|endpoint| !own.contains(endpoint.name.as_str()));
            endpoints.extend(shipped);
        } else if !matches!(self.sealed, Sealed::Nowhere) {
            inherit_shipped(&mut models, &providers, &endpoints, root.get("models"));
        }
        settle_prices(&mut providers, &mut endpoints);
        self.endpoints_of_services(&providers, &mut endpoints, root);
        let workspaces: Vec<&str> = file.workspaces.0.iter().map(|(name, _)| name.as_str()).collect();
        self.pass_through_owners(&providers, &workspaces, root);
        self.models_are_consistent(&file.models, &names, root.get("models"));
        if endpoints.is_empty() && file.control.is_none() && !self.is_part && !says_endpoints && names.servers.is_empty() {
            let help = match file.catalog {
                Some(CatalogChoice::Shipped) => {
                    "set the key variable of a provider, such as `OPENAI_API_KEY`, or give it `credentials` under `providers`"
                }
                _ => "name who serves which model under `endpoints`, or add `catalog: shipped`",
            };
            self.warning(root.get("endpoints"), "no endpoints: every model will return 404", help);
        }
        self.defaults(&file.defaults, &names, root.get("defaults"));
        self.access(file, root.get("defaults"));
        for (name, reason) in file.routing.problems() {
            self.error(root.get("routing").get(name), format!("`{name}` {reason}"), "leave it out to use the built-in value");
        }
        for name in Settings::RETIRED.into_iter().filter(|name| root.get("routing").has(name)) {
            self.warning(root.get("routing").get(name), format!("`{name}` is retired and has no effect"), "remove it");
        }
        if models.iter().any(|model| model.output_modalities.iter().any(|output| output == "realtime")) {
            for (name, _) in file.keys.0.iter().filter(|(_, key)| key.store_content) {
                let help = "speech cannot be archived, so give voice clients a key without it";
                self.warning(root.get("keys").get(name).get("store_content"), "this key cannot open voice sessions", help);
            }
        }
        let mut organisations = self.organisations(&file.organisations, &names, root.get("organisations"));
        self.owners_of_providers(&providers, &mut organisations, root.get("providers"));
        let keys_pepper = match &file.keys_pepper {
            Some(reference) => self.pepper(reference, root.get("keys_pepper")),
            None => None,
        };
        let mesh = MeshConfig {
            overrides: Vec::new(),
            faults: Vec::new(),
            unreachable: Vec::new(),
            revision: 1,
            organisations,
            workspaces: self.workspaces(&file.workspaces, &file.organisations, &names, root.get("workspaces")),
            role_bindings: self.role_bindings(&file.role_bindings, root.get("role_bindings")),
            keys: self.keys(&file.keys, &file.organisations, &names, root.get("keys")),
            presets: self.presets(&file.presets, root.get("presets")),
            policies: Policies {
                experiments: self.experiments(&file.experiments, &file.workspaces, &models, &endpoints, &names, root.get("experiments")),
                pools: self.pools(&file.pools, &file.workspaces, &providers, &endpoints, &names, root.get("pools")),
                names: declared_names,
                exchange_rates: self.exchange_rates(&file.exchange_rates, root.get("exchange_rates")),
                ..self.policies(file, services, &names, root)
            },
            issuers: self.issuers(&file.issuers, &file.workspaces, &names, root.get("issuers")),
            defaults: file.defaults.clone(),
            settings: file.routing.clone(),
            keys_pepper,
            providers,
            models,
            endpoints,
        };
        self.service_regions(&mesh, root);
        mesh
    }

    fn policies(&mut self, file: &File, services: Vec<ServiceConfig>, names: &Names, root: Place<'_>) -> Policies {
        let mut policies = Policies { services, classes: self.classes(&file.classes, names, root.get("classes")), ..Policies::default() };
        for (name, raw) in &file.guardrails.0 {
            self.slug_of(name, "a guardrail", root.get("guardrails"));
            policies.guardrails.push(self.guardrail(name, raw, &policies.services, root.get("guardrails").get(name)));
        }
        for (slug, raw) in file.models.0.iter().filter(|(_, raw)| !raw.fallbacks.is_empty()) {
            policies.fallbacks.push((slug.clone(), self.model_slugs(&raw.fallbacks, names, root.get("models").get(slug).get("fallbacks"))));
        }
        policies
    }

    /// Lets each organization use its own providers.
    fn owners_of_providers(&mut self, providers: &[ProviderConfig], organisations: &mut [OrganisationConfig], section: Place<'_>) {
        for provider in providers {
            let place = section.get(&provider.info.slug);
            let Some(owner) = provider.organisation.as_deref() else {
                if provider.credentials.iter().any(|credential| credential.own_key) {
                    let help = "move it to a provider of its own, with `inherits` and the customer's `organisation`";
                    self.fault(place.get("credentials"), "a credential with `own_key` would serve every organization", help);
                }
                continue;
            };
            // The code of edges finds an owner that is missing.
            if let Some(organisation) = organisations.iter_mut().find(|organisation| organisation.name == owner) {
                organisation.preferences.organisation = Some(owner.into());
            }
        }
    }

    /// Reports a file that lets everybody in, or nobody.
    fn access(&mut self, file: &File, place: Place<'_>) {
        if file.defaults.anonymous && !file.listeners.iter().all(|listener| listener.address.ip().is_loopback()) {
            self.error(
                place.get("anonymous"),
                "requests without a key would be served to everyone who can reach a listener",
                "bind every listener to a loopback address such as `127.0.0.1:8080`, or require keys",
            );
        }
        // Keys that cannot be read count too: they have been reported already.
        let has_keys = !file.keys.0.is_empty()
            || !file.issuers.0.is_empty()
            || (self.whole.has("keys") && !self.whole.get("keys").node().entries().is_empty());
        if !file.defaults.anonymous && file.control.is_none() && !self.is_part && !has_keys {
            self.warning(
                place,
                "no keys and no anonymous access: every request will be rejected",
                "make a key with `tidegate key new`, or set `defaults.anonymous: true` on a loopback listener",
            );
        }
    }
}

/// Applies the providers' discounts, and the changes of prices whose day has come.
fn settle_prices(providers: &mut [ProviderConfig], endpoints: &mut [EndpointConfig]) {
    for provider in providers.iter_mut().filter(|provider| provider.discount_ppm > 0) {
        let own = endpoints.iter_mut().filter(|endpoint| endpoint.provider == provider.info.slug && !endpoint.has_discount);
        let discovered = provider.server.iter_mut().map(|server| &mut server.prices).filter(|prices| prices.discount_ppm == 0);
        own.map(|endpoint| &mut endpoint.prices).chain(discovered).for_each(|prices| prices.discount_ppm = provider.discount_ppm);
    }
    let now = tidegate_runtime::Clock::start().unix_seconds();
    for endpoint in endpoints {
        endpoint.advance_prices(now);
    }
}

/// Takes the providers that are services out of the list. Those that are routed to stay.
fn take_services(providers: &mut Vec<ProviderConfig>) -> Vec<ServiceConfig> {
    let services = providers.extract_if(.., |provider| provider.service.is_some_and(|kind| kind.author().is_none()));
    services.filter_map(|provider| Some(ServiceConfig { kind: provider.service?, provider })).collect()
}

pub(crate) fn names_of(providers: &[ProviderConfig], models: &[ModelConfig]) -> Names {
    let mut by_name = HashMap::new();
    for model in models {
        for alias in model.other_names() {
            by_name.insert(alias.clone(), model.slug.clone());
        }
    }
    // Slugs are added after all aliases, so that a slug means its own model even if it is also an alias of another one.
    for model in models {
        by_name.insert(model.slug.clone(), model.slug.clone());
    }
    let servers = || providers.iter().filter_map(|provider| Some((&provider.info.slug, provider.server.as_ref()?)));
    Names {
        providers: providers.iter().map(|provider| provider.info.slug.clone()).collect(),
        provider_names: providers
            .iter()
            .flat_map(|provider| [&provider.info.slug, &provider.info.name])
            .map(|name| name.to_lowercase())
            .collect(),
        models: by_name,
        given: models.iter().flat_map(ModelConfig::given_names).cloned().collect(),
        servers: servers().filter(|(_, server)| !server.only_configured).map(|(slug, _)| slug.clone()).collect(),
        discovered: servers().flat_map(|(_, server)| &server.models).map(|(_, slug)| slug.clone()).collect(),
        vendors: providers.iter().filter_map(|one| Some((one.info.slug.clone(), &*one.info.built_in()?.info.slug))).collect(),
        data_policies: providers.iter().map(|provider| (provider.info.slug.clone(), provider.data_policy())).collect(),
        ..Names::default()
    }
}

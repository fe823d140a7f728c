//! Turns a file into the configuration of an edge: applies the rules and reports every breach of them.
//!
//! No check stops at the first problem. A value that cannot be used is reported and left out, and what refers to it is not reported
//! again. When everything holds, the edge itself is asked to build its state, because it has the last word.

pub(crate) mod cloud;
mod console;
mod control;
mod control_node;
pub(crate) mod credential;
mod endpoint;
mod exposure;
mod files;
mod issuer;
mod key;
mod ledger;
mod mcp;
mod owner;
mod place;
mod policy;
mod preferences;
mod price;
mod process;
mod provider;
mod quota;
mod replicated;
mod residency;
mod server;
mod shipped;
mod storage;
mod time;

use std::collections::{HashMap, HashSet};

use tidegate_edge::config::{Defaults, EdgeConfig, MeshConfig, ModelConfig, PresetConfig, ProviderConfig, ServiceKind};
use tidegate_routing::{Mode, Settings};
use tidegate_wire::ProviderCatalog;

use super::file::{CatalogChoice, File, JsonObject, ModeName};
use super::problem::Report;
use super::read::{Environment, Reading};
use super::scalar::Named;
use super::suggest;
use super::tree::Node;
use crate::catalog::Catalog;
pub use control::ControlFiles;
pub use control_node::ControlNode;
pub(crate) use control_node::control_node;
pub use exposure::inspect;
use files::Files;
use place::Place;
pub use process::ProcessConfig;
pub use replicated::{CompileOptions, EdgeOptions, check_resources, compile_resources, key_policy, shared_limits};
pub use time::unix_seconds;

/// How seriously missing secrets and files are taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Secrets {
    /// A missing one is an error: the edge is about to use it.
    Required,
    /// A missing one is a warning: the file is checked somewhere else than where it will run.
    Optional,
}

/// How a sealed secret of a provider's credential is opened, or why it cannot be.
pub type OpenSealed<'a> = &'a dyn Fn(&str, &str) -> Result<secrecy::SecretString, String>;

/// Where sealed secrets are.
#[derive(Clone, Copy)]
enum Sealed<'a> {
    /// There are none: the configuration is a file of its own, not the agreed state.
    Nowhere,
    /// In the agreed state, but this process does not open them.
    Unopened,
    /// In the agreed state, by provider and credential.
    Open(OpenSealed<'a>),
}

/// A configuration that an edge can use.
#[derive(Debug)]
pub struct Config {
    pub process: ProcessConfig,
    pub edge: EdgeConfig,
    pub mesh: MeshConfig,
}

/// Applies the rules. The report holds all problems; the configuration is there when none of them is an error.
pub(crate) fn lower(reading: Reading, environment: &Environment, secrets: Secrets) -> (Option<Config>, Report) {
    lower_as(reading, environment, secrets, false)
}

/// The same for declarations, which a control plane puts together from several files.
pub(crate) fn lower_part(reading: Reading, environment: &Environment) -> (Option<Config>, Report) {
    lower_as(reading, environment, Secrets::Optional, true)
}

fn lower_as(reading: Reading, environment: &Environment, secrets: Secrets, is_part: bool) -> (Option<Config>, Report) {
    let Reading { report, file, mut tree, whole } = reading;
    let endpoints = tree.take_items("endpoints");
    let mut lowering = Lowering::new(environment, secrets, Sealed::Nowhere, report, Place::of(whole.as_ref().unwrap_or(&tree)));
    lowering.is_part = is_part;
    crate::permissive::warn(&tree, whole.as_ref(), &mut lowering.report);
    let root = Place::within(&tree, whole.as_ref());

    let (process, edge) = lowering.process(&file, root);
    if file.catalog.is_none() {
        lowering.without_shipped(&file, root);
    }
    let mesh = lowering.mesh(&file, endpoints, root, whole.as_ref());
    let Lowering { mut report, .. } = lowering;
    // For a large mesh, these take most of the memory.
    drop((file, whole));
    let tree = tree.without_values();
    if !report.has_errors()
        && let Err(problems) = tidegate_edge::check(&mesh)
    {
        for problem in problems {
            let place = Place::of(&tree).get(problem.section).get(&problem.entry);
            report.problems.push(place.problem(problem.message));
        }
    }
    report.tidy();
    let config = (!report.has_errors()).then_some(Config { process, edge, mesh });
    (config, report)
}

/// Reads a file of models and endpoints of built-in providers, or of those in `more`.
pub fn catalog(name: &str, text: impl Into<String>, more: &[&str]) -> Result<Catalog, Report> {
    let environment = Environment::default();
    let Reading { report, file, mut tree, whole } = super::read::read::<File>(name, text.into(), &environment)?;
    let endpoints = tree.take_items("endpoints");
    let mut lowering = Lowering::new(&environment, Secrets::Optional, Sealed::Nowhere, report, Place::of(whole.as_ref().unwrap_or(&tree)));
    let root = Place::within(&tree, whole.as_ref());
    let models = lowering.models(&file.models, root.get("models"));
    let mut names = Names::of(&[], &models);
    names.providers =
        ProviderCatalog::shipped().iter().map(|provider| provider.slug.as_str()).chain(more.iter().copied()).map(str::to_owned).collect();
    let endpoints = lowering.endpoints(endpoints, &names, whole.as_ref());
    lowering.models_are_consistent(&file.models, &names, root.get("models"));
    let mut report = lowering.report;
    report.tidy();
    if report.has_errors() { Err(report) } else { Ok(Catalog { models, endpoints }) }
}

/// The state of one lowering.
struct Lowering<'a> {
    environment: &'a Environment,
    secrets: Secrets,
    sealed: Sealed<'a>,
    files: Files<'a>,
    /// Credentials that an edge goes without.
    disabled: Vec<credential::Disabled>,
    report: Report,
    /// The file with the values that could not be read.
    whole: Place<'a>,
    /// Slugs that exist but could not be used, by section.
    dangling: HashMap<&'static str, Vec<String>>,
    /// The file is one of several: what it lacks, such as keys, may be declared elsewhere.
    is_part: bool,
}

impl<'a> Lowering<'a> {
    fn new(environment: &'a Environment, secrets: Secrets, sealed: Sealed<'a>, report: Report, whole: Place<'a>) -> Self {
        let files = match sealed {
            Sealed::Nowhere => Files::Any,
            Sealed::Unopened | Sealed::Open(_) => Files::Unread,
        };
        Self { environment, secrets, sealed, files, disabled: Vec::new(), report, whole, dangling: HashMap::new(), is_part: false }
    }
}

/// What other parts may refer to.
#[derive(Default)]
struct Names {
    providers: HashSet<String>,
    /// Slugs and aliases of models; the value is the slug.
    models: HashMap<String, String>,
    /// The providers that discover models.
    servers: Vec<ProviderConfig>,
    guardrails: Vec<String>,
    classes: Vec<String>,
    webhooks: Vec<String>,
}

impl Lowering<'_> {
    fn mesh(&mut self, file: &File, endpoints: Vec<Node>, root: Place<'_>, whole: Option<&Node>) -> MeshConfig {
        let says_endpoints = !endpoints.is_empty();
        let mut providers = self.providers(&file.providers, root.get("providers"));
        let services = policy::take_services(file, &mut providers);
        let mut models = self.models(&file.models, root.get("models"));
        let shipped = (file.catalog == Some(CatalogChoice::Shipped)).then(|| self.shipped(file, &mut providers, &mut models, root));
        self.mcp_models(file, &providers, &mut models, root);
        let webhooks = services.iter().filter(|service| service.kind == ServiceKind::Webhook);
        let names = Names {
            guardrails: file.guardrails.0.iter().map(|(name, _)| name.clone()).collect(),
            classes: file.classes.0.iter().map(|(name, _)| name.clone()).collect(),
            webhooks: webhooks.map(|service| service.provider.info.slug.clone()).collect(),
            ..Names::of(&providers, &models)
        };
        let mut endpoints = self.endpoints(endpoints, &names, whole);
        if let Some(mut shipped) = shipped {
            // The file's own entries win.
            let own: HashSet<&str> = endpoints.iter().map(|endpoint| endpoint.name.as_str()).collect();
            shipped.retain(|endpoint| !own.contains(endpoint.name.as_str()));
            endpoints.extend(shipped);
        }
        self.mcp_endpoints(file, &providers, &mut endpoints, root);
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
        let keys_pepper = match &file.keys_pepper {
            Some(reference) => self.pepper(reference, root.get("keys_pepper")),
            None => None,
        };
        MeshConfig {
            overrides: Vec::new(),
            revision: 1,
            organisations: self.organisations(&file.organisations, &names, root.get("organisations")),
            workspaces: self.workspaces(&file.workspaces, &file.organisations, &names, root.get("workspaces")),
            keys: self.keys(&file.keys, &names, root.get("keys")),
            presets: self.presets(&file.presets, root.get("presets")),
            policies: self.policies(file, services, &names, root),
            issuers: self.issuers(&file.issuers, &names, root.get("issuers")),
            defaults: self.defaults(file, &names, root.get("defaults")),
            settings: self.settings(file, root.get("routing")),
            keys_pepper,
            providers,
            models,
            endpoints,
        }
    }

    fn presets(&mut self, presets: &Named<JsonObject>, place: Place<'_>) -> Vec<PresetConfig> {
        let mut configs = Vec::new();
        for (slug, JsonObject(fields)) in &presets.0 {
            if !is_slug(slug) {
                self.error_of_key(place, slug, format!("`{slug}` cannot be the slug of a preset"), SLUG_HELP);
                continue;
            }
            configs.push(PresetConfig { slug: slug.clone(), fields: serde_json::Value::Object(fields.clone()).to_string() });
        }
        configs
    }

    fn defaults(&mut self, file: &File, names: &Names, place: Place<'_>) -> Defaults {
        let raw = &file.defaults;
        let built_in = Defaults::default();
        if let Some(model) = &raw.model {
            self.known_model_or_class(model, names, place.get("model"));
        }
        let max_attempts = raw.max_attempts.unwrap_or(built_in.max_attempts);
        if !(1..=MOST_ATTEMPTS).contains(&max_attempts) {
            self.error(
                place.get("max_attempts"),
                format!("{max_attempts} attempts"),
                format!("use 1 to {MOST_ATTEMPTS}; the first try counts as one"),
            );
        }
        let deadline = raw.deadline.map_or(built_in.deadline, |span| span.0);
        if deadline.is_zero() {
            self.error(place.get("deadline"), "a deadline of no time", "give requests at least a second, such as `10m`");
        }
        if raw.anonymous && !file.listeners.iter().all(|listener| listener.address.0.ip().is_loopback()) {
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
        if !raw.anonymous && file.control.is_none() && !self.is_part && !has_keys {
            self.warning(
                place,
                "no keys and no anonymous access: every request will be rejected",
                "make a key with `tidegate key new`, or set `defaults.anonymous: true` on a loopback listener",
            );
        }
        let mut seen = HashSet::new();
        for (index, region) in raw.quota_regions.iter().enumerate() {
            let place = place.get("quota_regions").item(index);
            if region.is_empty() || region.len() > 100 || region.contains('/') || region.chars().any(char::is_control) {
                self.error(place, format!("`{region}` is not the name of a region"), "write what the edges there have as their `region`");
            } else if !seen.insert(region) {
                self.error(place, format!("region `{region}` is named twice"), "name each region once: each has a part of its own");
            }
        }
        Defaults {
            model: raw.model.clone(),
            mode: raw.mode.map_or(built_in.mode, ModeName::lower),
            preferences: self.preferences(&raw.preferences, place.get("preferences")),
            deadline,
            max_attempts,
            anonymous: raw.anonymous,
            refuse_unknown: raw.refuse_unknown,
            refuse_unpriced: raw.refuse_unpriced,
            sticky: raw.sticky.unwrap_or(built_in.sticky),
            sticky_for: raw.sticky_for.map_or(built_in.sticky_for, |span| span.0),
            quota_regions: raw.quota_regions.clone(),
            jurisdictions: self.jurisdictions(&raw.jurisdictions, place.get("jurisdictions")),
            rules: self.rules(&raw.rules, Some(names), place.get("rules")),
        }
    }

    fn settings(&mut self, file: &File, place: Place<'_>) -> Settings {
        let settings = Settings::from(&file.routing);
        for (name, reason) in settings.problems() {
            self.error(place.get(name), format!("`{name}` {reason}"), "leave it out to use the built-in value");
        }
        settings
    }

    /// Reports a slug that is no model, and that no server can discover.
    fn known_model(&mut self, slug: &str, names: &Names, place: Place<'_>) {
        if !names.models.contains_key(slug) && !names.servers.iter().any(|server| server.may_discover(slug)) {
            self.unknown_model(slug, names, place);
        }
    }

    fn known_model_or_class(&mut self, slug: &str, names: &Names, place: Place<'_>) {
        if !slug.strip_prefix("auto/").is_some_and(|name| names.classes.iter().any(|class| class == name)) {
            self.known_model(slug, names, place);
        }
    }

    fn unknown_model(&mut self, slug: &str, names: &Names, place: Place<'_>) {
        if self.is_dangling("models", slug) {
            return;
        }
        let known: Vec<&str> = names.models.keys().map(String::as_str).collect();
        self.report.problems.push(
            place.problem(format!("no model `{slug}`")).help(
                suggest::nearest(slug, known).map_or("declare it under `models`".to_owned(), |near| format!("did you mean `{near}`?")),
            ),
        );
        self.dangling.entry("models").or_default().push(slug.to_owned());
    }

    /// Reports an address that is not a name or a number with a port.
    fn host_and_port(&mut self, address: &str, place: Place<'_>, example: &'static str) {
        let good = address.rsplit_once(':').is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok());
        if !good || address.contains(['/', ' ']) {
            self.error(place, format!("`{address}` is not a host and a port"), example);
        }
    }

    /// The entry stands in the file but could not be used, which has been reported.
    fn is_dangling(&self, section: &'static str, slug: &str) -> bool {
        self.whole.has(section) && self.whole.get(section).has(slug)
            || self.dangling.get(section).is_some_and(|slugs| slugs.iter().any(|known| known == slug))
    }

    fn error(&mut self, place: Place<'_>, message: impl Into<String>, help: impl Into<String>) {
        self.report.problems.push(place.problem(message).help(help));
    }

    /// Reports a problem at the name of an entry, not at its value.
    fn error_of_key(&mut self, section: Place<'_>, key: &str, message: impl Into<String>, help: impl Into<String>) {
        let mut problem = section.get(key).problem(message).help(help);
        if let Some(span) = section.key_span(key) {
            problem.span = span;
        }
        self.report.problems.push(problem);
    }

    fn warning(&mut self, place: Place<'_>, message: impl Into<String>, help: impl Into<String>) {
        self.report.problems.push(place.problem(message).help(help).warning());
    }
}

impl Names {
    fn of(providers: &[ProviderConfig], models: &[ModelConfig]) -> Names {
        let mut by_name = HashMap::new();
        for model in models {
            for alias in &model.aliases {
                by_name.insert(alias.clone(), model.slug.clone());
            }
        }
        // Slugs are added after all aliases, so that a slug means its own model even if it is also an alias of another one.
        for model in models {
            by_name.insert(model.slug.clone(), model.slug.clone());
        }
        let servers = providers.iter().filter(|provider| provider.server.is_some()).cloned().collect();
        Names {
            providers: providers.iter().map(|provider| provider.info.slug.clone()).collect(),
            models: by_name,
            servers,
            ..Names::default()
        }
    }
}

impl ModeName {
    fn lower(self) -> Mode {
        match self {
            ModeName::Balanced => Mode::Balanced,
            ModeName::Simple => Mode::Simple,
            ModeName::Price => Mode::Price,
            ModeName::Latency => Mode::Latency,
            ModeName::Throughput => Mode::Throughput,
            ModeName::Order => Mode::Order,
            ModeName::Sticky => Mode::Sticky,
            ModeName::Exacto => Mode::Exacto,
        }
    }
}

/// Lower-case letters, digits and `-._`, as in provider and preset slugs.
fn is_slug(slug: &str) -> bool {
    !slug.is_empty()
        && slug.len() <= 64
        && slug.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || matches!(byte, b'-' | b'.' | b'_'))
}

/// More attempts would outlive any caller's patience and multiply an outage.
const MOST_ATTEMPTS: u8 = 10;
const SLUG_HELP: &str = "use lower-case letters, digits, `-`, `.` and `_`, at most 64 of them";

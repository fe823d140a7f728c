//! What the names of models and providers mean. Requests and restrictions are resolved here alike.

mod new_model;
mod parts;
mod versions;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use tidegate_routing::ModelIndex;
use tidegate_spec::fault::EdgeFacts;
use tidegate_wire::Task;

use crate::config::{MeshConfig, PoolConfig, ServiceKind};
pub(crate) use new_model::slug_beside;
pub(crate) use parts::ModelName;
use versions::{Host, is_version};
pub(crate) use versions::{NameKind, name_at_author, serves_version};

/// The names of one configuration.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct KnownNames {
    /// By [`ModelIndex`].
    slugs: Vec<Box<str>>,
    /// Slugs, aliases and names.
    exact: HashMap<Box<str>, ModelIndex>,
    /// The names that the operator has given. Those of a model that has yet to be discovered are not in `exact`.
    given: HashSet<Arc<str>>,
    /// Names without their author, and names in the author's own API; `None` where several authors have a model of that name.
    bare: HashMap<String, Option<ModelIndex>>,
    /// Sorted by model.
    hosts: Vec<Host>,
    serves_new_models: bool,
    /// Slugs and display names in lower case; the value is the slug.
    providers: HashMap<String, Box<str>>,
    /// The tags of endpoints in lower case, whole and without their variant.
    tags: HashSet<String>,
    /// Providers whose endpoints may be unknown here: they discover models, or only other regions reach them.
    open_ended: Vec<Box<str>>,
    /// Those that discover models.
    servers: Vec<Box<str>>,
    /// Slugs that servers give to models which they may discover.
    discoverable: Vec<Box<str>>,
    /// Each is `auto/NAME`.
    classes: Vec<String>,
    mcp_servers: Vec<Box<str>>,
    webhooks: Vec<Box<str>>,
}

impl KnownNames {
    /// The first `declared_models` of the models are configured, and the rest were discovered.
    #[must_use]
    pub(crate) fn of(config: &MeshConfig, declared_models: usize) -> Self {
        let mut names = Self { serves_new_models: config.defaults.serve_new_models, ..Self::default() };
        let indexed = || (0..).map(ModelIndex::new).zip(&config.models);
        for (index, model) in indexed() {
            names.exact.extend(model.other_names().map(|name| (name.as_str().into(), index)));
            names.given.extend(model.given_names().map(|name| name.as_str().into()));
        }
        names.given.extend(config.policies.names.iter().map(|name| name.name.as_str().into()));
        for (index, model) in indexed() {
            names.slugs.push(model.slug.as_str().into());
            names.exact.insert(model.slug.as_str().into(), index);
            if Task::of_outputs(model.output_modalities.iter().map(String::as_str)) == Task::Tools {
                continue;
            }
            let found = names.bare.entry(bare(&model.slug)).or_insert(Some(index));
            // A discovered model takes no short name away.
            if *found != Some(index) && index.get() < declared_models {
                *found = None;
            }
        }

        let providers: HashMap<&str, _> = config.providers.iter().map(|provider| (provider.info.slug.as_str(), provider)).collect();
        for endpoint in &config.endpoints {
            let tag = endpoint.tag.to_lowercase();
            names.tags.extend(tag.split_once('/').map(|(base, _)| base.to_owned()));
            names.tags.insert(tag);
            let Some(provider) = providers.get(&*endpoint.provider) else { continue };
            let Some(&model) = names.exact.get(&*endpoint.model) else { continue };
            let facts = &config.models[model.get()];
            let is_author = provider.info.has_own_name_for(&facts.slug);
            // Mistral calls `mistral-medium-3.5` `mistral-medium-2604`. Names with a whole date are snapshots, which are resolved apart.
            if is_author && split_date(&endpoint.upstream_model).is_none() {
                names.bare.entry(bare(&endpoint.upstream_model)).or_insert(Some(model));
            }
            if is_author || is_version(&endpoint.upstream_model) {
                let task = Task::of_outputs(facts.output_modalities.iter().map(String::as_str));
                names.hosts.push(Host {
                    model,
                    upstream_model: endpoint.upstream_model.as_str().into(),
                    context_length: endpoint.context_length,
                    is_author,
                    uses_catalog: provider.prices_updated.is_some(),
                    converses: task == Task::Converse && facts.successor.is_none(),
                });
            }
        }
        names.hosts.sort_by_key(|host| host.model.get());

        for provider in config.providers.iter().chain(config.unreachable_providers()) {
            let slug: Box<str> = provider.info.slug.as_str().into();
            names.providers.entry(provider.info.name.to_lowercase()).or_insert_with(|| slug.clone());
            names.providers.insert(slug.to_lowercase(), slug.clone());
            if provider.service == Some(ServiceKind::Mcp) {
                names.mcp_servers.push(slug.clone());
            }
            if let Some(server) = &provider.server {
                if !server.only_configured {
                    names.servers.push(slug.clone());
                }
                names.discoverable.extend(server.models.iter().map(|(_, slug)| slug.as_str().into()));
            }
            if provider.server.is_some() || !providers.contains_key(&*slug) {
                names.open_ended.push(slug);
            }
        }
        let webhooks = config.policies.services.iter().filter(|service| service.kind.receives_alerts());
        names.webhooks = webhooks.map(|service| service.provider.info.slug.as_str().into()).collect();
        names.classes = config.policies.classes.iter().map(|(name, _)| format!("auto/{name}")).collect();
        names
    }

    /// The model that a name means: by slug or alias, or as its author's own SDKs write it, without the author.
    pub(crate) fn model(&self, name: &str) -> Option<ModelIndex> {
        let exactly = self.exact.get(name).copied().or_else(|| self.bare_model(name));
        exactly.or_else(|| self.bare_model(split_date(name).filter(|(_, date)| !date.contains('-'))?.0))
    }

    pub(crate) fn bare_model(&self, name: &str) -> Option<ModelIndex> {
        if name.contains('/') {
            return None;
        }
        *self.bare.get(&bare(name))?
    }

    /// Whether one model or several have this name without an author.
    fn has_bare(&self, name: &str) -> bool {
        self.bare.contains_key(&bare(name))
    }

    pub(crate) fn is_slug_or_alias(&self, name: &str) -> bool {
        self.exact.contains_key(name) || self.given.contains(name)
    }

    /// `written`, if it is a name that the operator has given.
    #[inline]
    pub(crate) fn given(&self, written: &str) -> Option<&Arc<str>> {
        self.given.get(written)
    }

    /// The model that a name in a restriction means: that of a request with this name, unless that is only a guess.
    pub(crate) fn model_slug(&self, name: &str) -> Option<&str> {
        let plain = without_variant(name);
        let version = || self.version(plain).filter(|(_, _, kind)| !kind.is_guess()).map(|(model, ..)| model);
        Some(self.slug(self.exact.get(name).copied().or_else(|| self.model(plain)).or_else(version)?))
    }

    /// An entry of a limit or a list as edges match it: a given name stays, and anything else is [resolved](Self::resolved).
    pub(crate) fn restricted<'a>(&'a self, entry: &'a str) -> &'a str {
        self.given(entry).or_else(|| self.given(without_variant(entry))).map_or_else(|| self.resolved(entry), |name| name)
    }

    /// The slug of an entry's model, or else its class or pattern.
    pub(crate) fn resolved<'a>(&'a self, entry: &'a str) -> &'a str {
        self.model_slug(entry).unwrap_or_else(|| without_variant(entry))
    }

    /// For a model that the catalog lacks and that requests may name: the slug that it would get, and that of its relative.
    pub(crate) fn new_model(&self, name: &str) -> Option<(String, &str)> {
        let (relative, name, _) = self.version(without_variant(name)).filter(|(.., kind)| *kind == NameKind::NewModel)?;
        Some((slug_beside(self.slug(relative), name)?, self.slug(relative)))
    }

    /// An entry of `allowed_models` as edges match it. It may name a new model, which does not allow its relative.
    pub(crate) fn allowed(&self, entry: &str) -> String {
        if self.model_slug(entry).is_none()
            && let Some((slug, _)) = self.new_model(entry)
        {
            return slug;
        }
        self.restricted(entry).to_owned()
    }

    /// The pool with its models [resolved](Self::resolved).
    pub(crate) fn resolved_pool(&self, pool: &PoolConfig) -> PoolConfig {
        PoolConfig { models: pool.models.iter().map(|entry| self.resolved(entry).to_owned()).collect(), ..pool.clone() }
    }

    pub(crate) fn slug(&self, model: ModelIndex) -> &str {
        &self.slugs[model.get()]
    }

    pub(crate) fn provider_slug(&self, name: &str) -> Option<&str> {
        self.providers.get(&name.to_lowercase()).map(|slug| &**slug)
    }

    /// Whether an entry of `only`, `ignore` or `order` means any endpoint.
    pub(crate) fn is_provider_or_tag(&self, name: &str) -> bool {
        self.provider_slug(name).is_some() || self.tags.contains(&name.to_lowercase()) || self.is_below_open_ended(name)
    }

    /// Whether a model with this slug, or of this pattern, may yet appear.
    pub(crate) fn may_discover(&self, name: &str, facts: &EdgeFacts) -> bool {
        let is_of_unlisted = |(provider, _): (&str, &str)| self.is_open_ended(provider) && !facts.discovered.contains_key(provider);
        name.split_once('/').is_some_and(is_of_unlisted)
            || self.discoverable.iter().any(|slug| tidegate_pattern::matches_pattern(name, slug))
    }

    /// Whether a name without an author may mean a model of a server that has not listed its models.
    pub(crate) fn may_discover_bare(&self, name: &str, facts: &EdgeFacts) -> bool {
        !name.contains('/') && !self.has_bare(name) && self.servers.iter().any(|server| !facts.discovered.contains_key(&**server))
    }

    fn is_below_open_ended(&self, name: &str) -> bool {
        name.split_once('/').is_some_and(|(first, _)| self.is_open_ended(first))
    }

    /// Whether a provider may have endpoints that are not configured.
    pub(crate) fn is_open_ended(&self, provider: &str) -> bool {
        self.open_ended.iter().any(|slug| **slug == *provider)
    }

    pub(crate) fn model_slugs(&self) -> impl Iterator<Item = &str> + Clone {
        self.slugs.iter().map(|slug| &**slug)
    }

    pub(crate) fn provider_slugs(&self) -> impl Iterator<Item = &str> + Clone {
        self.providers.values().map(|slug| &**slug)
    }

    pub(crate) fn classes(&self) -> impl Iterator<Item = &str> + Clone {
        self.classes.iter().map(String::as_str)
    }

    pub(crate) fn webhooks(&self) -> impl Iterator<Item = &str> + Clone {
        self.webhooks.iter().map(|slug| &**slug)
    }

    pub(crate) fn mcp_servers(&self) -> impl Iterator<Item = &str> + Clone {
        self.mcp_servers.iter().map(|slug| &**slug)
    }
}

/// Without `:floor` and the other routing variants. A name with a preset stays, because a preset restricts nothing.
pub(crate) fn without_variant(name: &str) -> &str {
    let parts = ModelName::parse(name);
    if parts.preset.is_none() { parts.slug } else { name }
}

/// The name of a model without its author, in one common spelling: some write `4-5` for `4.5`.
pub(crate) fn bare(slug: &str) -> String {
    slug.rsplit('/').next().unwrap_or(slug).to_ascii_lowercase().replace('.', "-")
}

/// Splits off `-20251001` or `-2024-08-06`.
pub(crate) fn split_date(name: &str) -> Option<(&str, &str)> {
    ["-20######", "-20##-##-##"].into_iter().find_map(|form| {
        let (stem, date) = name.split_at_checked(name.len().checked_sub(form.len())?)?;
        let fits = date.bytes().zip(form.bytes()).all(|(byte, wanted)| if wanted == b'#' { byte.is_ascii_digit() } else { byte == wanted });
        fits.then(|| (stem, &date[1..]))
    })
}

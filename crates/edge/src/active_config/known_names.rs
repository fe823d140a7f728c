//! What the names of models and providers mean. Requests and restrictions are resolved here alike.

use std::collections::{HashMap, HashSet};

use tidegate_routing::ModelIndex;
use tidegate_wire::Task;

use crate::config::{MeshConfig, ServiceKind};

/// The names of one configuration.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct KnownNames {
    /// By [`ModelIndex`].
    slugs: Vec<Box<str>>,
    /// Slugs and aliases.
    exact: HashMap<Box<str>, ModelIndex>,
    /// Names without their author, and names in the author's own API; `None` where several authors have a model of that name.
    bare: HashMap<String, Option<ModelIndex>>,
    /// Slugs and display names in lower case; the value is the slug.
    providers: HashMap<String, Box<str>>,
    /// The tags of endpoints in lower case, whole and without their variant.
    tags: HashSet<String>,
    /// Providers whose endpoints may be unknown here: they discover models, or only other regions reach them.
    open_ended: Vec<Box<str>>,
    /// Slugs that servers give to models which they may discover.
    discoverable: Vec<Box<str>>,
    /// Each is `auto/NAME`.
    classes: Vec<String>,
    mcp_servers: Vec<Box<str>>,
}

impl KnownNames {
    /// The first `declared_models` of the models are configured, and the rest were discovered.
    #[must_use]
    pub(crate) fn of(config: &MeshConfig, declared_models: usize) -> Self {
        let mut names = Self::default();
        let indexed = || (0..).map(ModelIndex::new).zip(&config.models);
        for (index, model) in indexed() {
            names.exact.extend(model.aliases.iter().map(|alias| (alias.as_str().into(), index)));
        }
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
            let is_at_author = providers.get(&*endpoint.provider).is_some_and(|provider| provider.info.has_own_name_for(&endpoint.model));
            // Mistral calls `mistral-medium-3.5` `mistral-medium-2604`. Names with a whole date are snapshots, which are resolved apart.
            if is_at_author
                && split_date(&endpoint.upstream_model).is_none()
                && let Some(&model) = names.exact.get(&*endpoint.model)
            {
                names.bare.entry(bare(&endpoint.upstream_model)).or_insert(Some(model));
            }
        }

        for provider in config.providers.iter().chain(config.unreachable_providers()) {
            let slug: Box<str> = provider.info.slug.as_str().into();
            names.providers.entry(provider.info.name.to_lowercase()).or_insert_with(|| slug.clone());
            names.providers.insert(slug.to_lowercase(), slug.clone());
            if provider.service == Some(ServiceKind::Mcp) {
                names.mcp_servers.push(slug.clone());
            }
            if let Some(server) = &provider.server {
                names.discoverable.extend(server.models.iter().map(|(_, slug)| slug.as_str().into()));
            }
            if provider.server.is_some() || !providers.contains_key(&*slug) {
                names.open_ended.push(slug);
            }
        }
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
    pub(crate) fn has_bare(&self, name: &str) -> bool {
        self.bare.contains_key(&bare(name))
    }

    pub(crate) fn is_slug_or_alias(&self, name: &str) -> bool {
        self.exact.contains_key(name)
    }

    pub(crate) fn model_slug(&self, name: &str) -> Option<&str> {
        Some(&self.slugs[self.model(name)?.get()])
    }

    pub(crate) fn provider_slug(&self, name: &str) -> Option<&str> {
        self.providers.get(&name.to_lowercase()).map(|slug| &**slug)
    }

    /// Whether an entry of `only`, `ignore` or `order` means any endpoint.
    pub(crate) fn is_provider_or_tag(&self, name: &str) -> bool {
        self.provider_slug(name).is_some() || self.tags.contains(&name.to_lowercase()) || self.is_below_open_ended(name)
    }

    /// Whether a model with this slug, or of this pattern, may yet appear.
    pub(crate) fn may_discover(&self, name: &str) -> bool {
        self.is_below_open_ended(name) || self.discoverable.iter().any(|slug| tidegate_pattern::matches_pattern(name, slug))
    }

    fn is_below_open_ended(&self, name: &str) -> bool {
        name.split_once('/').is_some_and(|(first, _)| self.open_ended.iter().any(|slug| **slug == *first))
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

    pub(crate) fn mcp_servers(&self) -> impl Iterator<Item = &str> + Clone {
        self.mcp_servers.iter().map(|slug| &**slug)
    }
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

//! The operator's inference servers: their models become endpoints of this edge, without a change of the configuration.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use serde::{Deserialize, Serialize};
use tidegate_proto::Kind;
use tidegate_proto::v1::{OverrideAction, ResourceId};
use tidegate_routing::{DataPolicy, ModalitySet};

use super::state::{Provider, RoutingState};
use crate::config::{EndpointConfig, MeshConfig, ModelConfig, ServerConfig};
use crate::net::upstream::Replicas;

/// A provider with a `server` section.
pub(crate) struct Server {
    pub(crate) config: ServerConfig,
    /// Outlasts a reload that keeps the provider's address.
    pub(crate) found: Arc<Found>,
    /// The models that this state has endpoints for.
    compiled: Arc<Vec<ServedModel>>,
}

#[derive(Default)]
pub(crate) struct Found {
    pub(crate) replicas: Arc<Replicas>,
    /// Sorted by name.
    pub(crate) models: ArcSwap<Vec<ServedModel>>,
    /// Whether any replica has listed its models since the start.
    pub(crate) has_listed: AtomicBool,
}

/// What a server says of one model.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ServedModel {
    pub(crate) name: String,
    pub(crate) context_length: Option<u32>,
    pub(crate) output: Option<String>,
    /// See [`mark_ambiguous`].
    pub(crate) is_ambiguous: bool,
}

impl Server {
    pub(super) fn new(config: &ServerConfig, found: Option<&Arc<Found>>) -> Self {
        let found = found.cloned().unwrap_or_default();
        Self { config: config.clone(), compiled: found.models.load_full(), found }
    }

    pub(crate) fn is_compiled(&self) -> bool {
        Arc::ptr_eq(&self.compiled, &self.found.models.load())
    }

    /// Whether `slug` may be one of its models although it is not known, because the server has not listed them since the start.
    pub(crate) fn may_have(&self, provider: &str, slug: &str) -> bool {
        let has_prefix = !self.config.only_configured && slug.split_once('/').is_some_and(|(author, _)| author == provider);
        let is_own = has_prefix || self.config.models.iter().any(|(_, own)| own == slug);
        is_own && !self.found.has_listed.load(Ordering::Relaxed)
    }

    /// Adds its models and endpoints. A model that has an endpoint here in the configuration, or whose name is taken, is left as it is.
    /// The endpoints follow a drain or pin of their provider.
    pub(super) fn add_to(&self, mesh: &mut MeshConfig, provider: &str) {
        let is_provider = |target: &ResourceId| target.kind == Kind::Provider.as_str() && target.name == provider;
        let has = |action| mesh.overrides.iter().any(|one| one.action() == action && one.target.as_ref().is_some_and(is_provider));
        let drained = has(OverrideAction::Drain);
        let pinned = has(OverrideAction::Pin);
        let configured = mesh.endpoints.iter().filter(|endpoint| endpoint.provider == provider);
        let configured: HashSet<String> = configured.map(|endpoint| endpoint.upstream_model.clone()).collect();
        let mut endpoint_names: HashSet<String> = mesh.endpoints.iter().map(|endpoint| endpoint.name.clone()).collect();
        for served in self.compiled.iter().filter(|served| !configured.contains(&served.name)) {
            let mapped = self.config.models.iter().find(|(name, _)| *name == served.name).map(|(_, slug)| slug.clone());
            if mapped.is_none() && self.config.only_configured {
                continue;
            }
            let slug = mapped.unwrap_or_else(|| format!("{provider}/{}", served.own_name()));
            let name = format!("{slug}@{provider}");
            let is_name = mesh.policies.names.iter().any(|name| name.name == slug);
            if is_name || mesh.models.iter().any(|model| model.aliases.contains(&slug)) || !endpoint_names.insert(name.clone()) {
                tracing::warn!(
                    provider,
                    model = served.name,
                    slug,
                    "a discovered model is not served because its name is taken: give it another in `server.models`"
                );
                continue;
            }
            if !mesh.models.iter().any(|model| model.slug == slug) {
                mesh.models.push(self.model(&slug, served));
            }
            mesh.endpoints.push(EndpointConfig { drained, pinned, ..self.endpoint(name, provider, slug, served) });
        }
    }

    fn model(&self, slug: &str, served: &ServedModel) -> ModelConfig {
        let output = served.output.as_deref().unwrap_or(self.config.output.as_str());
        ModelConfig { output_modalities: vec![output.to_owned()], ..ModelConfig::new(slug) }
    }

    fn endpoint(&self, name: String, provider: &str, model: String, served: &ServedModel) -> EndpointConfig {
        EndpointConfig {
            name,
            upstream_model: served.name.clone(),
            region: self.config.region.clone(),
            data: DataPolicy { trains: false, retains: false },
            // The server rejects what its model cannot do.
            inputs: ModalitySet::all(),
            provisioned: true,
            implicit_caching: true,
            ..EndpointConfig::new(provider, &model, self.config.prices.clone(), served.context_length.unwrap_or(self.config.context_length))
        }
    }
}

impl RoutingState {
    /// The slugs of the models of each server that has listed any, by the slug of its provider.
    pub(crate) fn discovered_models(&self) -> BTreeMap<String, Vec<String>> {
        let mut models: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for target in self.targets() {
            if target.provider.server.as_ref().is_some_and(|server| !server.compiled.is_empty()) {
                models.entry(target.provider.info.slug.clone()).or_default().push(target.model.to_string());
            }
        }
        models
    }

    /// The server that may have a model which is not known. See [`Server::may_have`].
    pub(crate) fn silent_server_of(&self, model: &str) -> Option<&Provider> {
        let may_have = |provider: &&Provider| provider.server.as_ref().is_some_and(|server| server.may_have(&provider.info.slug, model));
        self.servers.values().map(|provider| &**provider).find(may_have)
    }
}

impl ServedModel {
    /// The name in its slug: `hobbyist/qwen3:8b` is `qwen3:8b`, unless another model has had that name.
    fn own_name(&self) -> String {
        if self.is_ambiguous { self.long_name() } else { plain_name(&self.name) }
    }

    /// With its namespace: `hobbyist-qwen3:8b`.
    fn long_name(&self) -> String {
        plain_name(&self.name.trim_matches(['/', '\\']).replace(['/', '\\'], "-"))
    }
}

/// Marks the models that share their plain name with another one, or did so `before`. The mark stays, so that a name does not pass
/// to another model when its own is removed.
pub(crate) fn mark_ambiguous(models: &mut [ServedModel], before: &[ServedModel]) {
    let mut names: HashMap<String, HashSet<String>> = HashMap::new();
    for model in &*models {
        names.entry(plain_name(&model.name)).or_default().insert(model.name.clone());
    }
    for model in models {
        let was_ambiguous = before.iter().any(|known| known.is_ambiguous && known.name == model.name);
        model.is_ambiguous = was_ambiguous || names[&plain_name(&model.name)].len() > 1;
    }
}

/// `Qwen/Qwen3-32B`, `/models/qwen3-32b.gguf` and `qwen3-32b:latest` are all `qwen3-32b`.
pub(crate) fn plain_name(name: &str) -> String {
    let last = name.trim_end_matches('/').rsplit(['/', '\\']).next().unwrap_or_default();
    let plain = |letter: char| if letter.is_ascii_alphanumeric() || "._:".contains(letter) { letter.to_ascii_lowercase() } else { '-' };
    last.trim_end_matches(".gguf").trim_end_matches(":latest").chars().map(plain).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn models_with_the_same_last_name_keep_their_namespaces() {
        let names = ["hobbyist/qwen3:8b", "qwen3:8b", "Qwen/Qwen3-32B", "/a/model.gguf", "/b/model.gguf"];
        let served = |names: &[&str], before: &[ServedModel]| {
            let mut models: Vec<_> = names.iter().map(|name| ServedModel { name: (*name).to_owned(), ..ServedModel::default() }).collect();
            mark_ambiguous(&mut models, before);
            models
        };
        let own_names = |models: &[ServedModel]| models.iter().map(ServedModel::own_name).collect::<Vec<_>>();
        let all = served(&names, &[]);
        assert_eq!(own_names(&all), ["hobbyist-qwen3:8b", "qwen3:8b", "qwen3-32b", "a-model", "b-model"]);
        assert_eq!(own_names(&served(&names[..1], &served(&names[..1], &all))), ["hobbyist-qwen3:8b"], "after the other is removed");
    }
}

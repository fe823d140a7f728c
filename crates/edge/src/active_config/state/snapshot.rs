//! Converts a configuration to the snapshot that routing reads.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use tidegate_ledger::PriceTable;
use tidegate_routing::{CredentialSpec, EndpointSpec, ModelSpec, ParameterSet, Price, ProviderSpec, Snapshot, SnapshotSpec, residency};
use tidegate_wire::{ModelName, ProviderInfo, Quirks, Task};

use super::texts::Texts;
use crate::config::{EndpointConfig, MeshConfig, ModelConfig};

/// What routing knows of a configuration, without connections and credentials. `None` if the configuration fails [`check`](crate::check).
#[must_use]
pub fn routing_snapshot(config: &MeshConfig) -> Option<Snapshot> {
    Snapshot::build(spec_of(config, &quirks_of(config))).ok()
}

/// The quirks of each endpoint, in the order of the endpoints. There are few kinds of quirks, however many endpoints, and endpoints of one kind
/// share them.
pub(super) fn quirks_of(config: &MeshConfig) -> Vec<Arc<Quirks>> {
    let providers: HashMap<&str, &ProviderInfo> =
        config.providers.iter().map(|provider| (provider.info.slug.as_str(), &provider.info)).collect();
    let mut known: Vec<Arc<Quirks>> = Vec::new();
    let quirks = config.endpoints.iter().map(|endpoint| {
        let model = ModelName { slug: &endpoint.model, upstream: &endpoint.upstream_model };
        // An endpoint without a provider is rejected when the snapshot is built.
        let quirks = providers.get(endpoint.provider.as_str()).map(|provider| provider.quirks_of(model)).unwrap_or_default();
        if let Some(same) = known.iter().find(|known| ***known == quirks) {
            return Arc::clone(same);
        }
        known.push(Arc::new(quirks));
        Arc::clone(&known[known.len() - 1])
    });
    quirks.collect()
}

/// What routing needs of a configuration, in the same order, so that indices agree.
pub(super) fn spec_of(config: &MeshConfig, quirks: &[Arc<Quirks>]) -> SnapshotSpec {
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
        aliases: model.other_names().cloned().collect(),
        distillable: model.distillable,
        first_token_timeout: model.first_token_timeout,
    });
    let infos: HashMap<&str, &ProviderInfo> = config.providers.iter().map(|one| (one.info.slug.as_str(), &one.info)).collect();
    let servers: HashSet<&str> = config.providers.iter().filter(|one| one.server.is_some()).map(|one| one.info.slug.as_str()).collect();
    let preferred: HashSet<&str> = config.providers.iter().filter(|one| one.is_preferred).map(|one| one.info.slug.as_str()).collect();
    let owners: HashMap<&str, &str> =
        config.providers.iter().filter_map(|one| Some((one.info.slug.as_str(), one.organisation.as_deref()?))).collect();
    let probed: HashSet<&str> = config.models.iter().filter(|model| can_be_probed(model)).map(|model| model.slug.as_str()).collect();
    let mut texts = Texts::default();
    let endpoints = config.endpoints.iter().zip(quirks).map(|(endpoint, quirks)| EndpointSpec {
        tag: texts.share(&endpoint.tag),
        price: price_of(&endpoint.prices, endpoint.prices.discount_ppm),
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
        standby: endpoint.standby,
        is_aggregated: quirks.aggregator,
        is_of_author: infos.get(endpoint.provider.as_str()).is_some_and(|info| info.is_author_of(&endpoint.model)),
        is_preferred: preferred.contains(endpoint.provider.as_str()),
        organisation: owners.get(endpoint.provider.as_str()).map(|owner| texts.share(owner)),
        can_be_probed: probed.contains(endpoint.model.as_str()),
        has_queue: servers.contains(endpoint.provider.as_str()),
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

fn can_be_probed(model: &ModelConfig) -> bool {
    let task = Task::of_outputs(model.output_modalities.iter().map(String::as_str));
    matches!(task, Task::Converse | Task::Embed | Task::Rerank | Task::Moderate)
}

/// The operator's own jurisdictions that an endpoint is in.
fn jurisdictions_of<'a>(config: &'a MeshConfig, endpoint: &'a EndpointConfig) -> impl Iterator<Item = &'a str> {
    let has_it =
        |parts: &[String]| endpoint.region.as_ref().is_some_and(|region| parts.iter().any(|part| residency::is_within(region, part)));
    config.defaults.jurisdictions.iter().filter(move |(_, parts)| has_it(parts)).map(|(name, _)| name.as_str())
}

/// Routing weighs by plain prices; discounts are applied here, overrides only matter to the bill.
pub(crate) fn price_of(prices: &PriceTable, discount_ppm: u32) -> Price {
    let discounted = |rate: tidegate_ledger::Rate| {
        let kept = 1_000_000 - u128::from(discount_ppm.min(1_000_000));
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

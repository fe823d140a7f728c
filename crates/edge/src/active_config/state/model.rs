//! A model as the edge uses it.

use std::collections::HashMap;
use std::sync::Arc;

use tidegate_ledger::{PriceOption, PriceOptions};
use tidegate_quota::ForModel;
use tidegate_wire::Task;

use super::provider::price_region;
use crate::active_config::max_cost::Ceiling;
use crate::config::{MeshConfig, ModelConfig};
use crate::metrics::{Metrics, ModelMetrics};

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
    /// Compiles `models`, which are served by the endpoints of `config`.
    pub(super) fn all(models: Vec<ModelConfig>, config: &MeshConfig, metrics: &Metrics) -> Vec<Self> {
        let ceilings = ceilings(config);
        models
            .into_iter()
            .map(|model| (Task::of_outputs(model.output_modalities.iter().map(String::as_str)), model))
            .map(|(task, model)| Self {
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
            .collect()
    }

    /// Whether it can take the place of another model in a request for `task`.
    pub(crate) fn serves(&self, task: Task) -> bool {
        self.task == task && !self.is_retired
    }

    /// As limits see it, for a request that has asked for it by `name`.
    pub(crate) fn as_limited<'a>(&'a self, name: &'a str) -> ForModel<'a> {
        ForModel { slug: &self.slug, name, is_free: self.ceiling.free }
    }
}

/// The ceiling of each model that is served, over all its endpoints.
fn ceilings(config: &MeshConfig) -> HashMap<&str, Ceiling> {
    let mut ceilings: HashMap<&str, Ceiling> = HashMap::new();
    let regions: HashMap<&str, Box<str>> =
        config.providers.iter().filter_map(|provider| Some((provider.info.slug.as_str(), price_region(&provider.info)?))).collect();
    for endpoint in &config.endpoints {
        let mut options = PriceOptions::default();
        options.set(PriceOption::Region, regions.get(endpoint.provider.as_str()).map(|region| &**region));
        let one = Ceiling::usual(&endpoint.prices, &options, endpoint.max_output, endpoint.context_length);
        ceilings.entry(&endpoint.model).and_modify(|most| *most = most.max(one)).or_insert(one);
    }
    ceilings
}

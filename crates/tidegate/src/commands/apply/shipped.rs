//! Fits the shipped catalog to a cluster's feature level.
//!
//! A newer binary ships models that an older cluster cannot store. A file with `catalog: shipped` must still apply before the upgrade is finalized,
//! so those models, and the prices that it has no settings for, are left out. What the file itself names is never left out; the control node rejects it.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::Value;
use tidegate_admin::api::{NodeStatus, ResourceList};
use tidegate_config::resources::{ResourceEntry, ResourceFile};
use tidegate_control::cluster::upgrade::required_level;
use tidegate_proto::{FeatureLevel, Kind};

use crate::admin_client::AdminClient;
use crate::output::Output;

/// Leaves out the shipped models that need a higher feature level than the cluster has, and says so. Returns that level, if the file has such
/// entries and the cluster reports one.
pub(super) fn fit_to_cluster(file: &mut ResourceFile, client: &AdminClient, output: &mut Output) -> anyhow::Result<Option<FeatureLevel>> {
    if !file.resources.iter().any(|resource| resource.shipped) {
        return Ok(None);
    }
    // This read is linearizable, so the status after it is current.
    let models = client.get::<ResourceList>("/resources?kind=model")?;
    let level = client.get::<NodeStatus>("/status")?.feature_level.current.and_then(FeatureLevel::new);
    // An older node reports no level, and rejects what it does not know.
    let Some(level) = level else { return Ok(None) };
    if level < FeatureLevel::V6
        && file.resources.iter_mut().filter(|resource| resource.shipped).filter_map(without_price_changes).count() > 0
    {
        output.note(format_args!(
            "the cluster is at feature level {level}, so announced prices are left out until `tidegate control finalize`"
        ));
    }
    if level >= FeatureLevel::V3 {
        file.date_prices();
    } else if file.resources.iter_mut().filter(|resource| resource.shipped).filter_map(without_level_3).count() > 0 {
        output.note(format_args!(
            "the cluster is at feature level {level}, so shipped endpoints get no service tiers, web search and retirement dates. \
                 Apply again after `tidegate control finalize`"
        ));
    }
    let mut left_out = models_above(file, level);
    // A model that the cluster has must stay, or `--prune` would remove it.
    for present in &models.resources {
        left_out.remove(&present.id.name);
    }
    if !left_out.is_empty() {
        file.resources.retain(|resource| !(resource.shipped && model_of(resource).is_some_and(|model| left_out.contains(&model))));
        let names: Vec<String> = left_out.into_iter().collect();
        output.note(format_args!(
            "the cluster is at feature level {level}, so these shipped models are left out until `tidegate control finalize`: {}",
            names.join(", ")
        ));
    }
    Ok(Some(level))
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Endpoint {
    model: String,
    prices: Prices,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Prices {
    units: serde_json::Map<String, Value>,
}

/// `None` if it has none.
fn without_price_changes(resource: &mut ResourceEntry) -> Option<()> {
    let mut endpoint: Value = serde_json::from_slice(&resource.body).ok()?;
    endpoint.as_object_mut()?.shift_remove("price_changes")?;
    resource.body = endpoint.to_string().into();
    Some(())
}

/// Removes the settings of feature level 3 from a model or an endpoint, and the parameters that they are the prices of. `None` if it has none.
fn without_level_3(resource: &mut ResourceEntry) -> Option<()> {
    if required_level(resource.kind, &resource.body) < FeatureLevel::V3 {
        return None;
    }
    let mut endpoint: Value = serde_json::from_slice(&resource.body).ok()?;
    // Without its units, an endpoint for images or audio would be free. It stays as it is, and its model is left out.
    if Endpoint::deserialize(&endpoint).ok()?.prices.units.keys().any(|unit| MEDIA_UNITS.contains(&unit.as_str())) {
        return None;
    }
    endpoint.as_object_mut()?.retain(|name, _| name != "max_input" && name != "retires");
    if resource.kind == Kind::Model {
        resource.body = endpoint.to_string().into();
        return Some(());
    }
    if let Some(parameters) = endpoint.get_mut("parameters").and_then(Value::as_array_mut) {
        parameters.retain(|name| name != "service_tier" && name != "web_search_options");
    }
    let prices = endpoint.get_mut("prices")?.as_object_mut()?;
    prices.retain(|name, _| name != "units" && name != "list_price");
    if let Some(overrides) = prices.get_mut("overrides").and_then(Value::as_array_mut) {
        overrides.retain(|entry| entry.get("when").is_none());
        overrides.iter_mut().filter_map(Value::as_object_mut).for_each(|entry| entry.retain(|name, _| name != "units"));
    }
    prices.retain(|_, value| value.as_array().is_none_or(|list| !list.is_empty()));
    resource.body = endpoint.to_string().into();
    Some(())
}

/// The units that make up the price of an endpoint for images or audio.
const MEDIA_UNITS: [&str; 4] = ["output_images", "image_output_tokens", "input_characters", "input_seconds"];

/// The shipped models that need more than `level`, unless an endpoint of the file serves them.
fn models_above(file: &ResourceFile, level: FeatureLevel) -> BTreeSet<String> {
    let above = file.resources.iter().filter(|resource| resource.shipped && required_level(resource.kind, &resource.body) > level);
    let mut models: BTreeSet<String> = above.filter_map(model_of).collect();
    for named in file.resources.iter().filter(|resource| !resource.shipped).filter_map(model_of) {
        models.remove(&named);
    }
    models
}

/// The model that a resource is or serves.
fn model_of(resource: &ResourceEntry) -> Option<String> {
    match resource.kind {
        Kind::Model => Some(resource.name.clone()),
        Kind::Endpoint => Some(Endpoint::deserialize(&serde_json::from_slice::<Value>(&resource.body).ok()?).ok()?.model),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shipped_endpoints_fit_level_2_and_ask_for_nothing_that_they_cannot_price() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("mesh.yaml");
        let providers =
            ["openai", "anthropic", "google-ai-studio", "perplexity", "deepseek"].map(|name| format!("{name}: {{credentials: [none]}}"));
        std::fs::write(&path, format!("catalog: shipped\nproviders: {{{}}}", providers.join(", "))).unwrap();
        let mut file = tidegate_config::resources::load(&path, &tidegate_config::Environment::default(), tidegate_edge::check).0.unwrap();
        assert!(file.resources.iter_mut().filter_map(without_level_3).count() > 20);
        let left_out = models_above(&file, FeatureLevel::V2);
        let media = ["openai/gpt-4o-mini-transcribe", "google/gemini-3-pro-image"];
        assert!(media.iter().all(|model| left_out.contains(*model)) && left_out.len() < 20, "{left_out:?}");
        for endpoint in file.resources.iter().filter(|one| one.shipped && model_of(one).is_none_or(|model| !left_out.contains(&model))) {
            let body = String::from_utf8_lossy(&endpoint.body);
            assert!(required_level(endpoint.kind, &endpoint.body) <= FeatureLevel::V2, "{body}");
            assert!(!body.contains("service_tier") && !body.contains("web_search"), "{body}");
        }
    }
}

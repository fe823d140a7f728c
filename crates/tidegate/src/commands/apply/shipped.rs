//! Fits the shipped catalog to a cluster's feature level.
//!
//! A newer binary ships models that an older cluster cannot store. A file with `catalog: shipped` must still apply before the upgrade is finalized,
//! so those models are left out. What the file itself names is never left out; the control node rejects it.

use std::collections::BTreeSet;

use serde_json::Value;
use tidegate_config::resources::{ResourceEntry, ResourceFile};
use tidegate_control::upgrade::required_level;
use tidegate_proto::{FeatureLevel, Kind};

use crate::admin_client::AdminClient;
use crate::output::Output;

/// Leaves out the shipped models that need a higher feature level than the cluster has, and says so.
pub(super) fn fit_to_cluster(file: &mut ResourceFile, client: &AdminClient, output: &mut Output) -> anyhow::Result<()> {
    if models_above(file, FeatureLevel::V1).is_empty() {
        return Ok(());
    }
    // This read is linearizable, so the status after it is current.
    let models = client.get("/resources?kind=model")?;
    let level = client.get("/status")?["feature_level"]["current"].as_u64().and_then(|level| FeatureLevel::new(level.try_into().ok()?));
    // An older node reports no level, and rejects what it does not know.
    let Some(level) = level else { return Ok(()) };
    let mut left_out = models_above(file, level);
    // A model that the cluster has must stay, or `--prune` would remove it.
    for present in models["resources"].as_array().into_iter().flatten().filter_map(|model| model["name"].as_str()) {
        left_out.remove(present);
    }
    if !left_out.is_empty() {
        file.resources.retain(|resource| !(resource.shipped && model_of(resource).is_some_and(|model| left_out.contains(&model))));
        let names: Vec<String> = left_out.into_iter().collect();
        output.note(format_args!(
            "the cluster is at feature level {level}, so these shipped models are left out until `tidegate control finalize`: {}",
            names.join(", ")
        ));
    }
    Ok(())
}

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
        Kind::Endpoint => Some(serde_json::from_slice::<Value>(&resource.body).ok()?["model"].as_str()?.to_owned()),
        _ => None,
    }
}

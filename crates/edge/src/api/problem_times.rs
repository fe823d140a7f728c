//! Tracks when a problem began, for `/status` and the metrics.

use std::sync::Arc;

use prometheus::Registry;
use tidegate_proto::OVERRIDE_METRICS;
use tidegate_runtime::timestamps::{self, Family, Timestamp};

use crate::shared::Shared;

const REJECTED: &str = "tidegate_config_refused_timestamp_seconds";
const CONTROL_LOST: &str = "tidegate_edge_control_lost_timestamp_seconds";
const FAMILIES: [Family; 2] = [(REJECTED, &["source"]), (CONTROL_LOST, &[])];

/// Registers these moments, and those of what operators force.
pub(crate) fn register(registry: &Registry, shared: &Arc<Shared>) -> prometheus::Result<()> {
    let families: Vec<Family> = FAMILIES.into_iter().chain(OVERRIDE_METRICS).collect();
    let shared = Arc::downgrade(shared);
    timestamps::register(registry, &families, move || shared.upgrade().map(|shared| moments(&shared)).unwrap_or_default())
}

fn moments(shared: &Shared) -> Vec<Timestamp> {
    let problems = &shared.problems;
    let own = [
        (REJECTED, vec!["file".to_owned()], problems.file.get()),
        (REJECTED, vec!["control_plane".to_owned()], problems.revision.get()),
        (CONTROL_LOST, Vec::new(), problems.control_lost.get()),
    ];
    let own = own.into_iter().filter_map(|(family, labels, since)| Some(Timestamp { family, labels, unix_seconds: since? }));
    let state = shared.state.load();
    let provider_of = |endpoint: &str| {
        let target = state.targets().iter().find(|target| *target.name == *endpoint);
        target.map(|target| target.provider.info.slug.to_string()).unwrap_or_default()
    };
    let forced = state.config.overrides.iter().flat_map(|forced| forced.metrics(provider_of));
    own.chain(forced.map(|(family, labels, unix_seconds)| Timestamp { family, labels: labels.into(), unix_seconds })).collect()
}

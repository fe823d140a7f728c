//! Exports the active overrides as metrics of a control node.

use prometheus::Registry;
use tidegate_proto::{Kind, OVERRIDE_METRICS};
use tidegate_runtime::timestamps::{self, Timestamp};

use crate::log::published::Published;
use crate::log::state::{State, overrides};

/// Shows what the newest state says.
pub(super) fn register(registry: &Registry, published: Published) -> prometheus::Result<()> {
    timestamps::register(registry, &OVERRIDE_METRICS, move || {
        let state = published.load();
        let metrics = overrides(&state).flat_map(|(_, _, value)| value.metrics(|endpoint| provider_of(&state, endpoint)));
        metrics.map(|(family, labels, unix_seconds)| Timestamp { family, labels: labels.into(), unix_seconds }).collect()
    })
}

/// Empty for an endpoint that is no longer declared.
fn provider_of(state: &State, endpoint: &str) -> String {
    let body = state.get(Kind::Endpoint, endpoint).map(|resource| &resource.body);
    let spec = body.and_then(|body| serde_json::from_slice::<serde_json::Value>(body).ok());
    spec.and_then(|spec| spec["provider"].as_str().map(str::to_owned)).unwrap_or_default()
}

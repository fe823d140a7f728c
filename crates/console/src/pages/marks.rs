//! Drains and changes of the configuration, as marks on the time axis of a chart.

use serde_json::Value;

use super::changes;
use super::fields::{items, text};
use crate::access::Right;
use crate::context::Context;
use crate::params::Link;
use crate::ui::charts::Mark;

/// From the newest entries of the audit log. None for a viewer who may not read it.
pub(super) async fn since(cx: &Context<'_>, since_ms: u64) -> Vec<Mark> {
    if !cx.may(Right::ReadMesh) {
        return Vec::new();
    }
    let audit: Value = cx.optional("The audit log", cx.read(Link::new("/audit".to_owned()).with("limit", READ)).await).unwrap_or_default();
    let mark = |entry: &Value| {
        let at_ms = entry["time_ms"].as_u64().filter(|at| *at >= since_ms)?;
        let affects_routing = items(&entry["changes"]).iter().any(|change| !["key", "person"].contains(&text(&change["kind"])));
        let label = || format!("{}: {}", changes::action(entry), changes::changed(entry, &Default::default()));
        affects_routing.then(|| Mark { at_ms, label: label() })
    };
    items(&audit["entries"]).iter().filter_map(mark).collect()
}

const READ: usize = 200;

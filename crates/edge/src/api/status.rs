//! `GET /status` of the operations port: whether an edge serves, and whether what it counts and writes down arrives, for `tidegate status`.
//!
//! All of this is known already: no other process is asked, so that it answers also when nothing else does.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use serde_json::{Value, json};
use tidegate_journal::progress::Destination;
use tidegate_proto::v1::Override;
use tidegate_routing::Timestamp;
use tidegate_runtime::ops::{OpsResponse, OpsRoute, Readiness};

use crate::shared::Shared;

/// The route.
pub(crate) fn route(shared: &Arc<Shared>, readiness: &Readiness) -> OpsRoute {
    let (shared, readiness) = (Arc::clone(shared), readiness.clone());
    OpsRoute::new("/status", "whether this edge serves, and whether what it depends on answers", move |request| {
        (request.path == "/status").then(|| OpsResponse::json(200, shown(&shared, &readiness.missing()).to_string()))
    })
}

fn shown(shared: &Shared, unready: &[String]) -> Value {
    let gate = shared.quotas.gate();
    let state = shared.state.load();
    let credentials = state.credentials_out(Timestamp(shared.clock.micros())).map(|out| {
        json!({
            "provider": out.provider,
            "credential": out.credential,
            "reason": out.reason.as_str(),
            "again_in_seconds": out.again_in.as_secs(),
        })
    });
    let (file, problems) = (shared.file.load(), &shared.problems);
    let control_age = shared.routed.age(shared.clock.micros());
    json!({
        "version": env!("CARGO_PKG_VERSION"),
        "region": &*shared.region,
        "revision": state.snapshot.revision(),
        "unready": unready,
        "file": { "refused": file.refused, "refused_since": problems.file.get(), "restart": file.restart },
        "requests": shared.in_flight.load(Ordering::Relaxed),
        "counters": {
            "store": if shared.config.quota.is_shared() { "redis" } else { "memory" },
            "answers": gate.is_store_up(),
            "edges": gate.live_edges(),
            "settlements_waiting": gate.pending_settlements(),
        },
        "ledger": {
            "journal": shared.config.ledger.directory.is_some(),
            "failing": shared.ledger.failing().into_iter().map(Destination::as_str).collect::<Vec<_>>(),
        },
        "credentials_out": credentials.collect::<Vec<_>>(),
        "refusals": shared.learned_quirks.shown(shared.clock.unix_seconds()),
        // An edge that is configured by a file has no control plane to report on.
        "control_plane": shared.config.control.is_some().then(|| json!({
            "confirmed_seconds_ago": control_age.map(|age| age.as_secs()),
            "lost_since": problems.control_lost.get(),
            "refused_since": problems.revision.get(),
        })),
        "overrides": state.config.overrides.iter().map(forced).collect::<Vec<_>>(),
    })
}

/// What an operator forces, as the admin API shows it.
fn forced(value: &Override) -> Value {
    let target = value.target.clone().unwrap_or_default();
    let moment = |seconds: u64| (seconds != 0).then_some(seconds);
    json!({
        "kind": target.kind,
        "target": target.name,
        "action": value.action().as_str_name().trim_start_matches("OVERRIDE_ACTION_").to_lowercase(),
        "region": (!value.region.is_empty()).then_some(&value.region),
        "reason": value.reason,
        "actor": value.actor,
        "started_at": moment(value.started_at),
        "expires_at": moment(value.expires_at),
    })
}

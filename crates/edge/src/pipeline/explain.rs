//! Routing metadata for clients that ask why an endpoint was chosen.

use serde_json::{Value, json};
use tidegate_routing::{AttemptEnd, NoRoute};
use tidegate_wire::Failure;

use crate::active_config::state::RoutingState;
use crate::error::{EdgeError, FailedAttempts, Fault};
use crate::pipeline::generation::Generation;
use crate::traffic::failure::end_of;

/// A stream that failed after its first byte.
pub(crate) fn midstream(generation: &Generation, mut failure: Failure) -> EdgeError {
    if let Some(last) = generation.attempts().last() {
        generation.context.state.redact(last.plan.endpoint, last.plan.credential, &mut failure);
    }
    let provider = generation.target().map_or("", |target| target.provider.name.as_ref()).to_owned();
    EdgeError::Attempts(Box::new(FailedAttempts::midstream(end_of(&failure), provider, failure)))
}

/// What the client of this generation reads of an error: with the provider's own words and router metadata where they are wanted.
pub(crate) fn fault(error: &EdgeError, generation: &Generation) -> Fault {
    let mut fault = error.plain_fault(generation.context.principal.raw_errors()).under(generation.worker.shared.config.public_path());
    fault.reads_error_chunk = generation.context.hints.reads_error_chunk();
    if let Some(field) = generation.context.hints.metadata_field
        && !fault.is_ours()
    {
        fault.metadata = Some(metadata(generation, Some(fault.status)));
        fault.metadata_field = field;
    }
    fault
}

/// Router metadata (reference 1.8) as JSON text. `status` is given when the request failed.
pub(crate) fn metadata(generation: &Generation, status: Option<u16>) -> String {
    let state = &generation.context.state;
    let attempts = generation.attempts();
    let served = attempts.last().filter(|last| last.end == AttemptEnd::Success);
    let decision = generation.decision();
    let considered = decision.and_then(|decision| decision.attempts.first().map(|first| first.considered(decision))).unwrap_or_default();
    let available: Vec<Value> = considered
        .iter()
        .map(|candidate| {
            let endpoint = candidate.endpoint;
            let target = state.target(endpoint);
            let mut shown = json!({
                "provider": target.provider.name.as_ref(),
                "model": target.model.as_ref(),
                "selected": served.is_some_and(|served| served.plan.endpoint == endpoint),
            });
            if let Some(share) = candidate.quality.tools {
                shown["valid_tool_calls"] = (f64::from(share) * 100.0).into();
            }
            shown
        })
        .collect();
    let tried: Vec<Value> = attempts
        .iter()
        .map(|note| {
            let target = state.target(note.plan.endpoint);
            json!({
                "provider": target.provider.name.as_ref(),
                "model": target.model.as_ref(),
                "status": note.status.unwrap_or(0),
                "endpoint": target.name.as_ref(),
                "outcome": note.end.label(),
                "changed": note.changes.iter().flatten().map(|change| json!({ "field": change.field, "instead": change.instead })).collect::<Vec<_>>(),
                "latency_ms": note.latency.as_secs_f64() * 1000.0,
            })
        })
        .collect();
    let asked = &state.model(generation.context.model).slug;
    let served_model = served.map(|note| state.target(note.plan.endpoint).model.clone());
    let fell_back = served_model.as_ref().is_some_and(|model| model != asked);
    json!({
        "requested": generation.context.requested.as_deref().unwrap_or(asked),
        "strategy": if fell_back { "fallback" } else { "direct" },
        "region": generation.context.arrived.region.as_ref(),
        "summary": summary(generation, served.is_some(), status),
        "attempt": served.map_or(0, |note| note.plan.number),
        "is_byok": served.is_some_and(|note| state.is_own_key(note.plan.credential)),
        "endpoints": { "total": available.len(), "available": available },
        "attempts": tried,
        "pipeline": [],
        "mode": decision.map(|decision| decision.strategy.to_string()),
        "snapshot_revision": state.snapshot.revision(),
        "overhead_ms": generation.times().overhead().as_secs_f64() * 1000.0,
    })
    .to_string()
}

/// Router metadata of a request that nothing could serve.
pub(crate) fn rejected(state: &RoutingState, requested: &str, why: &NoRoute, region: &str) -> String {
    json!({
        "requested": requested,
        "strategy": "direct",
        "region": region,
        "summary": format!("rejected with {}: none of {} endpoints can serve the request", why.code.status(), why.excluded.len()),
        "attempt": 0,
        "is_byok": false,
        "endpoints": { "total": 0, "available": [] },
        "attempts": [],
        "pipeline": [],
        "snapshot_revision": state.snapshot.revision(),
    })
    .to_string()
}

fn summary(generation: &Generation, served: bool, status: Option<u16>) -> String {
    let count = generation.attempts().len();
    let plural = if count == 1 { "" } else { "s" };
    match (generation.target(), served) {
        (Some(target), true) => format!("served by {} after {count} attempt{plural}", target.name),
        (Some(target), false) => {
            format!("failed with {} after {count} attempt{plural}, the last at {}", status.unwrap_or(200), target.name)
        }
        (None, _) => format!("failed with {} before any attempt", status.unwrap_or(503)),
    }
}

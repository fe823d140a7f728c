//! The span of a rejected request, and what spans call an API.

use std::time::Duration;

use tidegate_runtime::telemetry::{FinishedSpan, KeyValue, SpanKind, TraceEnd};
use tidegate_wire::Api;

use super::Shared;
use crate::active_config::auth::Principal;
use crate::context::Arrived;
use crate::error::Fault;

/// The conventions have no names for reranking, images and audio, and allow custom ones.
pub(crate) fn operation(api: Api) -> &'static str {
    match api {
        Api::Chat | Api::Responses | Api::Messages => "chat",
        Api::Gemini => "generate_content",
        Api::Completions => "text_completion",
        Api::Embeddings => "embeddings",
        Api::Mcp => "execute_tool",
        Api::Rerank => "rerank",
        Api::Media(_) | Api::PassThrough | Api::Realtime => api.as_str(),
    }
}

/// Exports the span of a request that has ended before it was admitted, if anybody wants it.
pub(super) fn export_rejection(shared: &Shared, arrived: &Arrived, principal: Option<&Principal>, model: Option<&str>, fault: &Fault) {
    let context = shared.telemetry.begin(arrived.traceparent, &mut fastrand::Rng::with_seed(fastrand::u64(..)));
    if !shared.telemetry.wants(context, TraceEnd::Failed) {
        return;
    }
    let operation = operation(arrived.api);
    let mut attributes = vec![
        KeyValue::new("gen_ai.operation.name", operation),
        KeyValue::new("gen_ai.response.id", arrived.id.to_string()),
        KeyValue::new("http.response.status_code", i64::from(fault.status)),
        KeyValue::new("tidegate.attempts", 0),
    ];
    attributes.extend(principal.map(|principal| KeyValue::new("tidegate.key", principal.name.to_string())));
    // A name that no model has may be any text of the client's.
    let state = shared.state.load();
    let model = model.and_then(|name| state.snapshot.model(name)).map(|model| &state.model(model).slug);
    attributes.extend(model.map(|slug| KeyValue::new("gen_ai.request.model", slug.to_string())));
    shared.telemetry.record(FinishedSpan {
        context,
        parent_span_id: arrived.traceparent.map(|parent| parent.span_id()),
        parent_is_remote: arrived.traceparent.is_some(),
        name: model.map_or_else(|| operation.into(), |slug| format!("{operation} {slug}").into()),
        kind: SpanKind::Server,
        start_unix_micros: arrived.created_ms * 1000,
        duration: Duration::from_millis(shared.clock.unix_millis().saturating_sub(arrived.created_ms)),
        attributes,
        events: Vec::new(),
        error: Some(fault.label()),
    });
}

//! Spans of a request and its attempts, in the vocabulary of OpenTelemetry's GenAI conventions (attribute names of the registry,
//! `gen_ai.*`). Only this file and [`crate::shared::spans`] know these names.
//!
//! Spans are made when the request is over, so that a request that is not exported costs a few integers and nothing else.

use std::time::Duration;

use http::HeaderValue;
use serde_json::{Value, json};
use tidegate_http::Fields;
use tidegate_inspection::{Message, Transcript};
use tidegate_ledger::Ending;
use tidegate_routing::{AttemptEnd, Timestamp};
use tidegate_runtime::telemetry::{self, Array, FinishedSpan, KeyValue, SpanKind, Telemetry, TraceContext, TraceEnd, parse_traceparent};
use tidegate_wire::Facts;

use super::recording::{Recording, masked};
use crate::active_config::auth::Account;
use crate::active_config::rules::Guardrails;
use crate::pipeline::generation::Generation;
use crate::records::finished::End;
use crate::shared::Shared;
use crate::shared::spans::operation;
use crate::spend::bill::Bill;

/// Where a request stands in its trace.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RequestTrace {
    pub(crate) context: TraceContext,
    principal: Option<TraceContext>,
}

impl RequestTrace {
    /// For another record of the same request.
    pub(crate) fn child(&self) -> Self {
        Self { context: self.attempt(), principal: Some(self.context) }
    }

    /// Continues the client's trace, or begins one.
    pub(crate) fn begin(telemetry: &Telemetry, fields: &Fields) -> Self {
        let principal = fields.text("traceparent").and_then(parse_traceparent);
        let mut random = fastrand::Rng::with_seed(fastrand::u64(..));
        Self { context: telemetry.begin(principal, &mut random), principal }
    }

    /// The place of a new attempt in the trace.
    pub(crate) fn attempt(&self) -> TraceContext {
        self.context.child(&mut fastrand::Rng::with_seed(fastrand::u64(..)))
    }
}

/// The `traceparent` that an attempt sends upstream.
pub(crate) fn outgoing(context: TraceContext) -> HeaderValue {
    context.to_header()
}

/// Exports the spans of a finished generation's attempts, if anybody wants them. Returns that of the generation, which is still to be exported.
pub(crate) fn export_attempts(generation: &Generation, end: End, facts: &Facts, bill: &Bill, elapsed: Duration) -> Option<FinishedSpan> {
    let telemetry = &generation.worker.shared.telemetry;
    let trace = &generation.trace();
    let how = if end.ending == Ending::Completed || end.ending == Ending::Cancelled { TraceEnd::Well } else { TraceEnd::Failed };
    if !telemetry.wants(trace.context, how) {
        return None;
    }
    let started = generation.context.arrived.created_ms * 1000;
    let received = generation.times().received;
    let unix = |at: Timestamp| started + u64::try_from((at - received).as_micros()).unwrap_or(0);
    for note in generation.attempts() {
        let target = generation.context.state.target(note.plan.endpoint);
        let mut attributes = vec![
            KeyValue::new("gen_ai.operation.name", operation(generation.context.arrived.api)),
            KeyValue::new("gen_ai.provider.name", target.provider.info.slug.clone()),
            KeyValue::new("gen_ai.request.model", target.upstream_model.clone()),
            KeyValue::new("server.address", target.provider.origin.host.clone()),
            KeyValue::new("server.port", i64::from(target.provider.origin.port)),
            KeyValue::new("tidegate.endpoint", target.name.to_string()),
            KeyValue::new("tidegate.attempt", i64::from(note.plan.number)),
        ];
        if let Some(status) = note.status {
            attributes.push(KeyValue::new("http.response.status_code", i64::from(status)));
        }
        telemetry.record(FinishedSpan {
            context: note.trace,
            parent_span_id: Some(trace.context.span_id()),
            parent_is_remote: false,
            name: format!("{} {}", operation(generation.context.arrived.api), target.model).into(),
            kind: SpanKind::Client,
            start_unix_micros: unix(note.sent),
            duration: note.duration,
            attributes,
            events: Vec::new(),
            error: (note.end != AttemptEnd::Success).then(|| note.end.label()),
        });
    }
    Some(server_span(generation, trace, end, facts, bill, started, elapsed))
}

/// Exports a span with the masked request, and with the response if it is complete and so has a `finish_reason`. Not for the request path.
pub(crate) fn export_with_content(
    shared: &Shared,
    mut span: FinishedSpan,
    account: &Account,
    recording: &Recording,
    finish_reason: Option<&str>,
) {
    let guardrails = account.rules.as_ref().and_then(|rules| rules.guardrails.as_deref());
    let response = finish_reason.filter(|_| !guardrails.is_some_and(Guardrails::has_response_service)).and_then(|_| recording.response());
    let both = [Transcript::of_request(&recording.input.call), response.unwrap_or_default()];
    if let Some([request, response]) = masked(shared, account.tenant, guardrails, both) {
        for (name, transcript, finish_reason) in
            [("gen_ai.input.messages", request, None), ("gen_ai.output.messages", response, finish_reason)]
        {
            if transcript.0.is_empty() {
                continue;
            }
            let message = |one: Message| {
                let mut message = json!({ "role": one.role, "parts": [{ "type": "text", "content": one.content }] });
                if let Some(reason) = finish_reason {
                    message["finish_reason"] = reason.into();
                }
                message
            };
            let messages: Value = transcript.bounded(CONTENT_BYTES).0.into_iter().map(message).collect();
            span.attributes.push(KeyValue::new(name, messages.to_string()));
        }
    }
    shared.telemetry.record(span);
}

/// Of the texts of a request, and of a response.
const CONTENT_BYTES: usize = 16 * 1024;

fn server_span(
    generation: &Generation,
    trace: &RequestTrace,
    end: End,
    facts: &Facts,
    bill: &Bill,
    started: u64,
    elapsed: Duration,
) -> FinishedSpan {
    let asked = &generation.context.state.model(generation.context.model).slug;
    let count = |tokens: u64| i64::try_from(tokens).unwrap_or(i64::MAX);
    let mut attributes = vec![
        KeyValue::new("gen_ai.operation.name", operation(generation.context.arrived.api)),
        KeyValue::new("gen_ai.request.model", asked.to_string()),
        KeyValue::new("gen_ai.response.id", generation.context.arrived.id.to_string()),
        KeyValue::new("gen_ai.usage.input_tokens", count(bill.usage.prompt_tokens)),
        KeyValue::new("gen_ai.usage.cache_read.input_tokens", count(bill.usage.cached_tokens)),
        KeyValue::new("gen_ai.usage.output_tokens", count(bill.usage.completion_tokens)),
        KeyValue::new("http.request.method", "POST"),
        KeyValue::new("http.response.status_code", i64::from(end.status)),
        KeyValue::new("tidegate.key", generation.context.principal.name.to_string()),
        KeyValue::new("tidegate.attempts", count(generation.attempts().len() as u64)),
        KeyValue::new("tidegate.cost_usd", bill.charge.total.to_string()),
        KeyValue::new("tidegate.stream", generation.context.streamed),
    ];
    if let Some(target) = generation.target() {
        attributes.push(KeyValue::new("gen_ai.provider.name", target.provider.info.slug.clone()));
        attributes.push(KeyValue::new("gen_ai.response.model", target.model.to_string()));
    }
    if let Some(reason) = facts.finish_reason {
        let reasons = telemetry::Value::Array(Array::String(vec![reason.as_str().into()]));
        attributes.push(KeyValue::new("gen_ai.response.finish_reasons", reasons));
    }
    FinishedSpan {
        context: trace.context,
        parent_span_id: trace.principal.map(|principal| principal.span_id()),
        parent_is_remote: trace.principal.is_some(),
        name: format!("{} {asked}", operation(generation.context.arrived.api)).into(),
        kind: SpanKind::Server,
        start_unix_micros: started,
        duration: elapsed,
        attributes,
        events: Vec::new(),
        error: (!end.error_type.is_empty()).then_some(end.error_type),
    }
}

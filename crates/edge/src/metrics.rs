//! The edge's metrics: names, help texts, labels.
//!
//! Labels are bounded by configuration, never by what a client sends. Handles that a request needs are resolved when the configuration
//! is built ([`EndpointMetrics`], [`ModelMetrics`]), so that the hot path adds to atomics and looks nothing up.

mod endpoints;
mod latency;
pub(crate) mod pools;
mod served;

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use prometheus::{Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Registry, core::Collector};
use tidegate_admin::read::{Activity, FailureCause, FindingKind, PolicyEvent};
use tidegate_guardrails::Finding;
use tidegate_ledger::SERVER_ERROR_TYPES;
use tidegate_metrics::opts;
use tidegate_routing::AttemptEnd;
use tidegate_wire::{Api, Dialect, ToolVerdict};

use endpoints::{Counts, Endpoints};
use served::{Handle, LONG, Served};

/// Everything the edge counts.
pub(crate) struct Metrics {
    requests: IntCounterVec,
    /// By cause. They exist from the start, or Prometheus would miss the first failures.
    slo_failures: [IntCounter; FailureCause::LABELS.len()],
    pub(crate) latency: latency::Latency,
    endpoints: Endpoints,
    host_probes: IntCounterVec,
    paid_probes: IntCounterVec,
    probe_cost: IntCounterVec,
    unpriced: IntCounterVec,
    cost_mismatches: IntCounterVec,
    policies: IntCounterVec,
    findings: IntCounterVec,
    inspected: IntCounterVec,
    served: Served,
    pub(crate) pools: pools::PoolMetrics,
    pub(crate) request_bytes: IntCounter,
    pub(crate) response_bytes: IntCounter,
    pub(crate) streams: IntGauge,
    pub(crate) connections_rejected: IntCounter,
    tls_handshakes: IntCounterVec,
    retries: IntCounterVec,
    abandoned: IntCounterVec,
    pub(crate) hedges: IntCounter,
    pub(crate) failovers: IntCounter,
    pub(crate) client_retries: IntCounter,
    pub(crate) access_log_dropped: IntCounter,
    pub(crate) content_dropped: IntCounter,
    pub(crate) state_revision: IntGaugeVec,
    pub(crate) revocation_lag: Histogram,
    pub(crate) control_connected: IntGauge,
    control_streams: IntCounterVec,
    pub(crate) control_snapshots: IntCounter,
    rejected_revisions: IntCounterVec,
    /// See [`Metrics::unroutable`].
    unroutable: IntCounter,
}

impl Metrics {
    /// Makes and registers them; fails only when a name is already taken in `registry`.
    pub(crate) fn register(registry: &Registry) -> prometheus::Result<Self> {
        Ok(Self {
            requests: counters(registry, "tidegate_edge_requests_total", &["dialect", "model", "status", "error_type"])?,
            latency: latency::Latency::register(registry)?,
            endpoints: register(registry, Endpoints::new()?)?,
            host_probes: counters(registry, "tidegate_edge_host_probes_total", &["provider", "result"])?,
            paid_probes: counters(registry, "tidegate_edge_paid_probes_total", &["provider", "result"])?,
            probe_cost: counters(registry, "tidegate_edge_paid_probes_cost_microdollars_total", &["provider"])?,
            unpriced: counters(registry, "tidegate_edge_unpriced_responses_total", &["provider", "model"])?,
            cost_mismatches: counters(registry, "tidegate_edge_cost_mismatches_total", &["provider", "model"])?,
            inspected: counters(registry, "tidegate_edge_inspected_responses_total", &["provider", "endpoint", "result"])?,
            pools: pools::PoolMetrics::register(registry)?,
            policies: counters(registry, "tidegate_edge_policy_events_total", &["feature", "name", "result"])?,
            findings: counters(registry, "tidegate_edge_guardrail_findings_total", &["guardrail", "detector", "action", "direction"])?,
            served: register(registry, Served::new()?)?,
            request_bytes: counter(registry, "tidegate_edge_request_bytes_total")?,
            response_bytes: counter(registry, "tidegate_edge_response_bytes_total")?,
            streams: gauge(registry, "tidegate_edge_streams_active")?,
            connections_rejected: counter(registry, "tidegate_edge_connections_refused_total")?,
            tls_handshakes: counters(registry, "tidegate_edge_tls_handshakes_total", &["listener", "result"])?,
            retries: counters(registry, "tidegate_edge_retries_total", &["reason"])?,
            abandoned: counters(registry, "tidegate_edge_abandoned_attempts_total", &["provider", "reason"])?,
            hedges: counter(registry, "tidegate_edge_hedges_total")?,
            failovers: counter(registry, "tidegate_edge_failovers_total")?,
            client_retries: counter(registry, "tidegate_edge_client_retries_total")?,
            access_log_dropped: counter(registry, "tidegate_edge_access_log_dropped_total")?,
            content_dropped: counter(registry, "tidegate_edge_content_dropped_total")?,
            state_revision: register(registry, IntGaugeVec::new(opts("tidegate_state_revision"), &["kind"])?)?,
            revocation_lag: histogram(registry, "tidegate_revocation_lag_seconds", &[], LAG)?.with_label_values::<&str>(&[]),
            control_connected: gauge(registry, "tidegate_edge_control_connected")?,
            control_streams: counters(registry, "tidegate_edge_control_streams_total", &["end"])?,
            control_snapshots: counter(registry, "tidegate_edge_control_snapshots_total")?,
            slo_failures: counters(registry, "tidegate_edge_slo_failures_total", &["cause"])
                .map(|all| FailureCause::LABELS.map(|cause| all.with_label_values(&[cause])))?,
            unroutable: counter(registry, "tidegate_edge_unroutable_requests_total")?,
            rejected_revisions: counters(registry, "tidegate_edge_refused_revisions_total", &["stage"])?,
        })
    }

    /// Counts a finished request of a client's `api`. `model` is a configured slug or empty.
    pub(crate) fn request(&self, api: Api, model: &str, status: u16, error_type: &str) {
        let mut digits = itoa::Buffer::new();
        self.requests.with_label_values(&[dialect_of(api), model, digits.format(status), error_type]).inc();
    }

    /// Counts a request that has failed through no fault of its client.
    pub(crate) fn slo_failure(&self, cause: FailureCause) {
        self.slo_failures[cause as usize].inc();
    }

    /// Counts a stream to a control node that ended.
    pub(crate) fn control_stream(&self, end: &'static str) {
        self.control_streams.with_label_values(&[end]).inc();
    }

    /// Makes the counter of a stage appear, as 0, before anything was rejected there.
    pub(crate) fn knows_stage(&self, stage: &'static str) {
        self.rejected_revisions.with_label_values(&[stage]);
    }

    /// Counts a revision that was rejected.
    pub(crate) fn rejected_revision(&self, stage: &'static str) {
        self.rejected_revisions.with_label_values(&[stage]).inc();
    }

    /// Counts a request that cannot be routed because of the configuration, not because of the client.
    pub(crate) fn unroutable(&self) {
        self.unroutable.inc();
    }

    /// Finished requests so far, and those of them that count against availability. It must not be called while a request is served.
    pub(crate) fn outcomes(&self) -> (u64, u64) {
        let counts = self.request_counts();
        (counts.all, counts.failed)
    }

    /// Reads every series, so it must not be called while a request is served.
    pub(crate) fn request_counts(&self) -> RequestCounts {
        let mut counts =
            RequestCounts { failed: self.unroutable.get(), first_token: self.latency.first_contents(), ..RequestCounts::default() };
        for ([model, status, error_type], count) in series(&self.requests, ["model", "status", "error_type"]) {
            counts.all += count;
            counts.failed += if status.starts_with('5') || SERVER_ERROR_TYPES.contains(&error_type.as_str()) { count } else { 0 };
            // Requests without a model, such as those for the list of models, say nothing about failures without one.
            if error_type.is_empty() && !model.is_empty() {
                *counts.served.entry(model).or_default() += count;
            }
        }
        counts
    }

    /// The attempts that have ended, by provider. It reads every endpoint.
    pub(crate) fn attempts(&self) -> std::collections::BTreeMap<Arc<str>, u64> {
        self.endpoints.attempts()
    }

    /// What guardrails and other policies have done since the start.
    pub(crate) fn activity(&self) -> Activity {
        let finding = |([guardrail, detector, action, direction], count): ([String; 4], u64)| {
            (FindingKind { guardrail, detector, action, direction }, count)
        };
        let event = |([feature, name, result], count): ([String; 3], u64)| (PolicyEvent { feature, name, result }, count);
        Activity {
            findings: series(&self.findings, ["guardrail", "detector", "action", "direction"]).into_iter().map(finding).collect(),
            events: series(&self.policies, ["feature", "name", "result"]).into_iter().map(event).collect(),
            ..Activity::default()
        }
    }

    /// Counts a probe of a provider's host.
    pub(crate) fn host_probe(&self, provider: &str, is_reachable: bool) {
        self.host_probes.with_label_values(&[provider, if is_reachable { "answers" } else { "silent" }]).inc();
    }

    /// Counts a probe.
    pub(crate) fn paid_probe(&self, provider: &str, found: &str) {
        self.paid_probes.with_label_values(&[provider, found]).inc();
    }

    /// Adds to what such requests cost.
    pub(crate) fn probe_cost(&self, provider: &str, micro_dollars: u64) {
        self.probe_cost.with_label_values(&[provider]).inc_by(micro_dollars);
    }

    /// Counts a response that used something without a price.
    pub(crate) fn unpriced(&self, provider: &str, model: &str) {
        self.unpriced.with_label_values(&[provider, model]).inc();
    }

    /// Counts a response whose reported cost was far from the price table's.
    pub(crate) fn cost_mismatch(&self, provider: &str, model: &str) {
        self.cost_mismatches.with_label_values(&[provider, model]).inc();
    }

    /// Counts what a policy did. `name` is from the configuration, or empty.
    pub(crate) fn policy(&self, feature: &'static str, name: &str, result: &str) {
        self.policies.with_label_values(&[feature, name, result]).inc();
    }

    /// Counts a response that was inspected.
    pub(crate) fn inspected(&self, provider: &str, endpoint: &str, defect: Option<tidegate_quality::Defect>) {
        self.inspected.with_label_values(&[provider, endpoint, defect.map_or("valid", tidegate_quality::Defect::as_str)]).inc();
    }

    /// Counts what a guardrail found.
    pub(crate) fn finding(&self, Finding { guardrail, detector, action, direction, values }: &Finding) {
        self.findings.with_label_values(&[guardrail, detector, action.as_str(), direction.as_str()]).inc_by(*values);
    }

    /// Counts a finished TLS handshake.
    pub(crate) fn tls_handshake(&self, listener: &str, result: &str) {
        self.tls_handshakes.with_label_values(&[listener, result]).inc();
    }

    /// Counts an attempt that had to be repeated.
    pub(crate) fn retry(&self, reason: &'static str) {
        self.retries.with_label_values(&[reason]).inc();
    }

    /// Counts an attempt that the edge has ended itself.
    pub(crate) fn abandoned(&self, provider: &str, reason: &'static str) {
        self.abandoned.with_label_values(&[provider, reason]).inc();
    }

    /// The handles of one endpoint.
    pub(crate) fn endpoint(&self, provider: &Arc<str>, model: &Arc<str>, endpoint: &Arc<str>) -> EndpointMetrics {
        EndpointMetrics { pair: self.served.pair(provider, model), own: self.endpoints.counts(provider, endpoint) }
    }

    /// The handles of one model.
    pub(crate) fn model(&self, model: &str) -> ModelMetrics {
        let metrics = ModelMetrics { responses: std::array::from_fn(|_| OnceLock::new()) };
        // The counter exists from the beginning, so that a rate can be computed for the first responses.
        let _ = self.responses(&metrics, Api::Chat, model);
        metrics
    }

    /// Counts the good responses of a model to clients of an API.
    pub(crate) fn responses<'m>(&self, metrics: &'m ModelMetrics, api: Api, model: &str) -> &'m IntCounter {
        metrics.responses[api.index()].get_or_init(|| self.requests.with_label_values(&[dialect_of(api), model, "200", ""]))
    }
}

/// The requests that have ended since the start.
#[derive(Default)]
pub(crate) struct RequestCounts {
    pub(crate) all: u64,
    /// 5xx, streams that broke off, and [what cannot be routed](Metrics::unroutable).
    pub(crate) failed: u64,
    /// Responses by the buckets of [`first_token_bounds_ms`].
    pub(crate) first_token: Vec<u64>,
    /// Those without an error, by model.
    pub(crate) served: HashMap<String, u64>,
}

impl RequestCounts {
    pub(crate) fn served_of(&self, model: &str) -> u64 {
        self.served.get(model).copied().unwrap_or_default()
    }
}

/// Handles of one endpoint, resolved once.
pub(crate) struct EndpointMetrics {
    /// The numbers of its provider and model, which other endpoints may share.
    pair: Handle,
    own: Arc<Counts>,
}

impl EndpointMetrics {
    /// Counts an attempt's end.
    pub(crate) fn attempt(&self, end: AttemptEnd) {
        self.own.attempt(end);
    }

    /// Counts a response whose tool calls were judged.
    pub(crate) fn tool_calls(&self, verdict: ToolVerdict) {
        self.own.tool_calls(verdict);
    }

    /// Counts what a response used.
    pub(crate) fn used(&self, usage: &tidegate_ledger::Usage, microdollars: u64, elapsed: Duration) {
        self.pair.used(usage, microdollars, elapsed);
    }

    /// The first token (or the whole response) came so long after the request was sent.
    pub(crate) fn first_token(&self, after: Duration) {
        self.pair.first_token(after);
    }

    /// Time between two chunks of a stream.
    pub(crate) fn inter_chunk(&self, gap: Duration) {
        self.pair.inter_chunk(gap);
    }
}

/// Handles of one model, resolved once.
pub(crate) struct ModelMetrics {
    /// One counter for each API, made when it is first needed.
    responses: [OnceLock<IntCounter>; Api::COUNT],
}

pub(crate) fn first_token_bounds_ms() -> Vec<u64> {
    LONG.iter().map(|seconds| (seconds * 1e3).round() as u64).collect()
}

/// The values of these labels in each series that is not 0, with its count.
fn series<const N: usize>(counters: &IntCounterVec, labels: [&str; N]) -> Vec<([String; N], u64)> {
    let one = |metric: &prometheus::proto::Metric| {
        // Counts are far below 2^53.
        let count = metric.get_counter().get_value() as u64;
        let value = |name: &str| metric.get_label().iter().find(|label| label.name() == name).map_or("", |label| label.value()).to_owned();
        (count > 0).then(|| (labels.map(value), count))
    };
    counters.collect().iter().flat_map(prometheus::proto::MetricFamily::get_metric).filter_map(one).collect()
}

fn register<C: Collector + Clone + 'static>(registry: &Registry, collector: C) -> prometheus::Result<C> {
    registry.register(Box::new(collector.clone()))?;
    Ok(collector)
}

fn counter(registry: &Registry, name: &str) -> prometheus::Result<IntCounter> {
    register(registry, IntCounter::with_opts(opts(name))?)
}

fn counters(registry: &Registry, name: &str, labels: &[&str]) -> prometheus::Result<IntCounterVec> {
    register(registry, IntCounterVec::new(opts(name), labels)?)
}

fn gauge(registry: &Registry, name: &str) -> prometheus::Result<IntGauge> {
    register(registry, IntGauge::with_opts(opts(name))?)
}

fn histogram(registry: &Registry, name: &str, labels: &[&str], buckets: &[f64]) -> prometheus::Result<HistogramVec> {
    register(registry, HistogramVec::new(HistogramOpts::from(opts(name)).buckets(buckets.to_vec()), labels)?)
}

/// The dialect that clients of an API speak.
fn dialect_of(api: Api) -> &'static str {
    api.dialect().map_or(api.as_str(), Dialect::as_str)
}

/// Seconds: a revocation takes a quorum's round trip and a push.
const LAG: &[f64] = &[0.01, 0.025, 0.05, 0.1, 0.2, 0.4, 0.7, 1.0, 2.0, 5.0, 15.0, 60.0, 600.0];

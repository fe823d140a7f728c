//! The metrics of edges: requests, responses and the process.

use super::{Role, Section, counter, gauge, histogram};

const ENDPOINT: &[&str] = &["provider", "endpoint"];
const PAIR: &[&str] = &["provider", "model"];

pub(super) const REQUESTS: Section = Section {
    title: "Requests",
    role: Role::Edge,
    text: "Requests as clients see them.",
    metrics: &[
        counter(
            "tidegate_edge_requests_total",
            &["dialect", "model", "status", "error_type"],
            "Finished requests. A `status` of 5xx, or 200 with an `error_type` (a stream that broke off), failed by no fault of the client. \
             [errors.md](errors.md) explains `error_type`.",
        ),
        counter(
            "tidegate_edge_slo_requests_total",
            &[],
            "All finished requests, in one series that exists from the start. Probes and shadow copies are none.",
        ),
        counter(
            "tidegate_edge_slo_failures_total",
            &["cause"],
            "Those that failed through no fault of their clients, also with a provider's 404 or 429. Availability is made of these two.",
        ),
        counter(
            "tidegate_edge_unroutable_requests_total",
            &[],
            "Requests for a model that has no endpoint, or that a configuration on trial has lost. They count as failures too.",
        ),
        histogram(
            "tidegate_edge_request_duration_seconds",
            &["dialect", "stream"],
            "Time from the request headers to the last byte of the response.",
        ),
        histogram(
            "tidegate_edge_overhead_seconds",
            &["dialect"],
            "Time that a request spent in Tidegate itself, without waiting for client or provider. Shows an edge that is short of CPU.",
        ),
        gauge("tidegate_edge_requests_active", &[], "In-flight requests. The autoscaling metric."),
        gauge("tidegate_edge_streams_active", &[], "In-flight streaming requests."),
        counter("tidegate_edge_request_bytes_total", &[], "Bytes of request bodies."),
        counter("tidegate_edge_response_bytes_total", &[], "Bytes of response bodies."),
        counter("tidegate_edge_client_retries_total", &[], "Requests marked as retries by the client. Many retries amplify an outage."),
    ],
};

pub(super) const RESPONSES: Section = Section {
    title: "Speed, tokens and cost",
    role: Role::Edge,
    text: "What providers deliver, for each model.",
    metrics: &[
        histogram(
            "tidegate_edge_first_token_seconds",
            PAIR,
            "From sending a request to its first token, or to the whole response when it is not streamed.",
        ),
        histogram("tidegate_edge_inter_chunk_seconds", PAIR, "Time between two chunks of a stream."),
        histogram("tidegate_edge_output_tokens_per_second", PAIR, "Speed of one response, the wait for its first token included."),
        counter("tidegate_edge_tokens_total", &["provider", "model", "kind"], "Tokens: `prompt`, `completion`, `cached`, `reasoning`."),
        counter(
            "tidegate_edge_cost_microdollars_total",
            PAIR,
            "Cost in millionths of a US dollar. For trends; what to charge a key stands in the ledger (`tidegate usage`).",
        ),
        counter(
            "tidegate_edge_tool_answers_total",
            &["provider", "endpoint", "result"],
            "Evaluated responses with tool calls: `valid`, `invalid_json`, `unknown_name`, `schema_mismatch`. [Quality checks](../guides/quality.md) route by the next one.",
        ),
        counter(
            "tidegate_edge_inspected_responses_total",
            &["provider", "endpoint", "result"],
            "Sampled responses: `valid`, or their [defect](../guides/quality.md#signals).",
        ),
        gauge(
            "tidegate_split_stopped",
            &["experiment"],
            "1 while a [split](../guides/experiments.md#splits) is stopped because of a limit.",
        ),
    ],
};

pub(super) const ROUTING: Section = Section {
    title: "Routing",
    role: Role::Edge,
    text: "What an edge did about providers, and what it knows of them itself.",
    metrics: &[
        counter(
            "tidegate_edge_attempts_total",
            &["provider", "endpoint", "outcome"],
            "Requests to providers, by how they ended: `success`, `server_error`, `rate_limited`, `connect`, `cut`, …",
        ),
        counter("tidegate_edge_retries_total", &["reason"], "Further attempts, by the `outcome` of the one before, or `race`."),
        counter("tidegate_edge_failovers_total", &[], "Requests that succeeded after a failover or retry."),
        counter(
            "tidegate_edge_policy_events_total",
            &["feature", "name", "result"],
            "What a policy did. `feature` is `cache`, `class`, `limit_fallback`, `alert`, `guardrail_service`, `issuer_keys`, `stored_response`, \
             `batch`, `native_batch`, `mcp_tool`, `mcp_list`, `mcp_session`, `mcp_token_exchange`, or `storage` for values that were \
             evicted from the store.",
        ),
        counter(
            "tidegate_edge_guardrail_findings_total",
            &["guardrail", "detector", "action", "direction"],
            "Distinct values that a guardrail found in a request or response. A conversation counts them again with each turn.",
        ),
        counter(
            "tidegate_edge_abandoned_attempts_total",
            &["provider", "reason"],
            "Attempts that the edge ended, and that the provider may still bill: `timeout`, `outage`, `stalled`, `unreachable`.",
        ),
        counter("tidegate_edge_hedges_total", &[], "Hedged attempts, started while the first attempt was still pending."),
        gauge(
            "tidegate_edge_model_endpoints",
            &["model", "state"],
            "Endpoints of a model that this edge routes to (`healthy`), and the others (`out`). All are `out` while the model is unavailable here.",
        ),
        gauge(
            "tidegate_edge_model_recent_requests",
            &["model", "outcome"],
            "Requests of this minute and the one before that were `served` or `failed`, and those `waiting` for a provider that hangs, or given up there.",
        ),
        gauge(
            "tidegate_edge_model_trouble",
            &["model", "provider", "reason"],
            "1 while providers of a model fail, limit or reject its requests. `provider` has their slugs, separated by commas.",
        ),
        gauge(
            "tidegate_edge_unreachable_providers",
            &["cause"],
            "Providers that one [fault of the region](../operate/uptime.md#causes) cuts off: `our_network` or `unknown`.",
        ),
        gauge("tidegate_edge_breaker_state", ENDPOINT, "This edge's circuit breaker: 0 closed, 1 half-open, 2 open."),
        counter(
            "tidegate_edge_paid_probes_total",
            &["provider", "result"],
            "[Probes](../operate/uptime.md#probes), and canaries that were served: the endpoint `works` or `fails`, it has rejected or queued the probe (`unanswered`), or the day's money is spent (`held_back`).",
        ),
        counter(
            "tidegate_edge_paid_probes_cost_microdollars_total",
            &["provider"],
            "What probes and canaries cost, in millionths of a US dollar; `tidegate_edge_cost_microdollars_total` includes it.",
        ),
        counter(
            "tidegate_edge_unpriced_responses_total",
            &["provider", "model"],
            "Responses that used a tier, tool or other unit without a configured price. The record's `unpriced` names it.",
        ),
        counter(
            "tidegate_edge_cost_mismatches_total",
            &["provider", "model"],
            "Responses whose cost, as reported by an authoritative provider, differs from the configured prices by more than 25 %.",
        ),
        counter(
            "tidegate_edge_host_probes_total",
            &["provider", "result"],
            "Probes of a provider's host while an endpoint is down: `answers`, `silent`.",
        ),
        gauge("tidegate_edge_endpoint_in_flight", ENDPOINT, "Requests of this edge at the endpoint now."),
        gauge("tidegate_edge_endpoint_limit", ENDPOINT, "The endpoint's `max_concurrency`, or +Inf without one."),
        gauge("tidegate_edge_endpoint_blocked", ENDPOINT, "1 while the endpoint has asked this edge to wait (429)."),
        gauge(
            "tidegate_edge_credential_out",
            &["provider", "credential", "reason"],
            "1 while a provider rejects a credential. See [health.md](../operate/health.md#credentials).",
        ),
        gauge(
            "tidegate_edge_prices_age_seconds",
            &["provider"],
            "Time since the provider's [prices](../guides/catalog.md#update-prices) were last checked.",
        ),
        gauge(
            "tidegate_edge_model_remaining_seconds",
            &["model"],
            "Time until the model retires; negative afterwards. Absent without a date.",
        ),
        gauge(
            "tidegate_edge_server_replicas",
            &["provider", "state"],
            "Replicas of an [inference server](../guides/own-servers.md): `up` or `down`.",
        ),
        gauge("tidegate_edge_server_queued_requests", &["provider"], "Requests that wait for a replica of an inference server."),
        gauge(
            "tidegate_edge_token_remaining_seconds",
            &["provider"],
            "Time until the token of a provider's `identity` expires; 0 without one. Absent for static keys.",
        ),
        gauge(
            "tidegate_edge_learnt_refusals",
            ENDPOINT,
            "Request fields that an endpoint was seen to reject; they are left out for a day, or such requests go elsewhere.",
        ),
        gauge(
            "tidegate_provider_first_token_seconds",
            &["provider", "endpoint", "quantile"],
            "Time to first token over half an hour, as the region agrees: `0.5`, `0.9`, `0.99`.",
        ),
        gauge(
            "tidegate_verdict_disagreement",
            &["endpoint"],
            "Distance between the failures that this edge sees and what its region says, 0 to 1. High on one edge: the edge is the problem.",
        ),
    ],
};

pub(super) const CAPACITY: Section = Section {
    title: "Capacity",
    role: Role::Edge,
    text: "[Vendor limits](../guides/capacity.md). Ratios are parts of a pool's limit, so their sum over all edges is that of the account.",
    metrics: &[
        gauge("tidegate_pool_used_ratio", &["pool", "workspace"], "What a workspace has used over about 15 seconds."),
        gauge(
            "tidegate_pool_share_ratio",
            &["pool", "kind"],
            "What the edge has `leased`, and what the vendor's headers and 429s leave `available` of that. Absent without a lease.",
        ),
        gauge("tidegate_pool_waiting_requests", &["pool", "priority"], "Requests in the queue."),
        counter("tidegate_pool_requests_total", &["pool", "priority", "result"], "Requests that were `sent`, `spilled` or `rejected`."),
        histogram("tidegate_pool_wait_seconds", &["pool", "priority"], "Time that a request waited before it was sent."),
        counter(
            "tidegate_pool_spillover_microdollars_total",
            &["pool"],
            "What spilled requests have cost at other endpoints, in millionths of a US dollar.",
        ),
        counter(
            "tidegate_edge_throttled_total",
            &["provider", "result"],
            "Requests that were `spilled` or `rejected` because of a limit that the edge has learned from 429s.",
        ),
    ],
};

pub(super) const CONNECTIONS: Section = Section {
    title: "Connections and logs",
    role: Role::Edge,
    text: "",
    metrics: &[
        gauge("tidegate_edge_connections", &[], "Open connections of clients."),
        counter("tidegate_edge_connections_refused_total", &[], "Connections closed at once because `limits.connections` was reached."),
        gauge("tidegate_edge_upstream_connections_idle", &[], "Idle connections to providers that are kept for the next request."),
        counter("tidegate_edge_tls_handshakes_total", &["listener", "result"], "TLS handshakes: `full`, `resumed`, `failed`, `timeout`."),
        counter("tidegate_edge_access_log_dropped_total", &[], "Access log lines dropped because of a slow or full disk."),
        counter("tidegate_edge_content_dropped_total", &[], "Stored prompts and responses dropped because of a slow or full disk."),
        counter(
            "tidegate_trace_spans_total",
            &["result"],
            "Spans: `exported`, `dropped` (queue full), `failed` (at the collector). With `telemetry` only.",
        ),
    ],
};

pub(super) const FOLLOWING: Section = Section {
    title: "Following the control plane",
    role: Role::Edge,
    text: "An edge without a control plane connection keeps serving its last state. These metrics show the age of that state.",
    metrics: &[
        gauge(
            "tidegate_edge_control_connected",
            &[],
            "1 while the edge follows a control node. Always 0 where a file is the authority; `tidegate_state_age_seconds` is 0 then, too.",
        ),
        counter(
            "tidegate_edge_control_streams_total",
            &["end"],
            "Streams to control nodes that ended: `lost`, `sent_away`, `moved`, `unreachable`, `refused`, `diverged`, `other_cluster`.",
        ),
        counter(
            "tidegate_edge_control_snapshots_total",
            &[],
            "Full state transfers. Deltas suffice unless an edge is new or was disconnected for long.",
        ),
        counter(
            "tidegate_edge_refused_revisions_total",
            &["stage"],
            "Changes that the edge rejected as unusable. It keeps its previous state.",
        ),
        gauge(
            "tidegate_state_age_seconds",
            &["kind"],
            "Time since the `keys`, the `snapshot` (what requests are routed by) or the `health` in use was known to be current.",
        ),
        gauge("tidegate_state_revision", &["kind"], "Revision in use. Edges that differ for long have rejected something."),
        histogram("tidegate_revocation_lag_seconds", &[], "Time from the commit of a key revocation until this edge enforces it."),
        counter("tidegate_config_reloads_total", &["result"], "Configuration file reloads: `applied`, `unchanged`, `refused`."),
        gauge(
            "tidegate_config_file_differs",
            &["reason"],
            "1 while the file says something else than what runs: it was `refused`, or waits for a `restart`.",
        ),
        gauge(
            "tidegate_backup_age_seconds",
            &[],
            "Time since the newest backup of a mesh, or scheduled backup of `tidegate serve`; without any, since the start.",
        ),
        gauge("tidegate_backup_interval_seconds", &[], "The time between two such backups. Both are absent while backups are off."),
        gauge(
            "tidegate_config_refused_timestamp_seconds",
            &["source"],
            "Time at which the edge began rejecting its latest configuration, from a `file` or the `control_plane`. Absent otherwise.",
        ),
        gauge(
            "tidegate_edge_control_lost_timestamp_seconds",
            &[],
            "Time at which the edge lost its control node. Absent while connected, and on standalone edges.",
        ),
    ],
};

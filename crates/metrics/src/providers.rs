//! The metrics of provider health, by region.

use super::{Metric, Role, Section, counter, gauge};

const ENDPOINT: &[&str] = &["provider", "endpoint"];
const WINDOWED: &[&str] = &["provider", "endpoint", "window"];

/// What edges and control nodes say alike.
pub(super) const SHARED: Section = Section {
    title: "Providers",
    role: Role::Both,
    text: "The region's view of every endpoint. Control nodes show those of all regions, edges those of their own, so the same value comes \
           from several processes: take one for each endpoint and region, as `tidegate:provider_up` does, and never a sum. [Provider health](../operate/health.md#states) says what the states are.",
    metrics: &[UP, STATE, STATE_SECONDS, UPTIME, COVERAGE, OVERALL_SECONDS, OVERALL_UPTIME, OVERALL_COVERAGE, SUCCESS, FINDINGS],
};

/// What operators force.
pub(super) const FORCED: Section = Section {
    title: "Drains and pins",
    role: Role::Both,
    text: "What operators force, in Unix seconds. An empty `endpoint` means all of the provider, and an empty `region` every region.",
    metrics: &[
        gauge("tidegate_drain_started_timestamp_seconds", ENDPOINT, "Start time of a drain."),
        gauge("tidegate_drain_ends_timestamp_seconds", ENDPOINT, "Expiry time of a drain; absent if it has none."),
        gauge("tidegate_pin_started_timestamp_seconds", ENDPOINT, "Start time of a pin."),
        gauge("tidegate_pin_ends_timestamp_seconds", ENDPOINT, "Expiry time of a pin; absent if it has none."),
    ],
};

const UP: Metric =
    gauge("tidegate_provider_up", ENDPOINT, "1 up, 0.5 degraded, 0 down. Absent while drained, and while nobody knows. What to alert on.");
const STATE: Metric = gauge(
    "tidegate_provider_state",
    &["provider", "endpoint", "state", "reason"],
    "1 for the present state: `up`, `degraded` or `down`; absent while `drained` or `unknown`. Edges report `blocked` or `throttled` in place of `up`, \
     `degraded` or `unknown`, and `unreachable` in place of any. `reason` is `errors`, `not_responding`, `slow` or `none`. Only for the process's own region.",
);
const STATE_SECONDS: Metric = counter(
    "tidegate_provider_state_seconds_total",
    &["provider", "endpoint", "state"],
    "Time in each state: `up`, `degraded`, `down`, `drained`, `unknown`. For uptime over any time that Prometheus keeps.",
);
const UPTIME: Metric = gauge(
    "tidegate_provider_uptime_ratio",
    WINDOWED,
    "1 − downtime ÷ time watched, over `5m`, `30m`, `1d` or `30d`; absent without evidence.",
);
const COVERAGE: Metric = gauge("tidegate_provider_coverage_ratio", WINDOWED, "Time known divided by the length of the window.");
const OVERALL_SECONDS: Metric = counter(
    "tidegate_provider_overall_seconds_total",
    &["provider", "state"],
    "Time that a provider was `up`, `down` or `unknown`, 50 s late. An outage of unknown cause is `unknown`. Unused models have no weight.",
);
const OVERALL_UPTIME: Metric = gauge(
    "tidegate_provider_overall_uptime_ratio",
    &["provider", "window"],
    "A provider's uptime, as in its [report](../operate/uptime.md).",
);
const OVERALL_COVERAGE: Metric =
    gauge("tidegate_provider_overall_coverage_ratio", &["provider", "window"], "The share of the window for which that is known.");
const SUCCESS: Metric = gauge(
    "tidegate_provider_success_ratio",
    WINDOWED,
    "Successes divided by successes plus endpoint faults; absent below a minimum count. Stays high while a provider is down, because it gets no traffic.",
);
const FINDINGS: Metric = gauge(
    "tidegate_provider_quality_findings",
    &["provider", "endpoint", "check", "action", "scope"],
    "Open [quality findings](../guides/quality.md), the same in every region. `scope` is `all`, or `tenant` for those that affect one workspace.",
);

//! The metrics of limits and the ledger.

use super::{Role, Section, counter, gauge, histogram};

pub(super) const LIMITS: Section = Section {
    title: "Limits",
    role: Role::Edge,
    text: "Never by key: `tidegate keys` and `tidegate usage` know those. [quotas.md](../guides/quotas.md) explains the words.",
    metrics: &[
        counter(
            "tidegate_quota_decisions_total",
            &["kind", "decision", "mode"],
            "Decisions `allowed`, `refused` or `shadowed`. `kind` is the limit that rejected, else `all`; `mode` is who decided: the store (`exact`, \
             `slice`), or the edge without it (`local`, `open`).",
        ),
        counter(
            "tidegate_quota_notices_total",
            &["notice", "kind"],
            "Requests that a shadow limit would have rejected, or that passed a warning.",
        ),
        gauge("tidegate_edge_keys_expiring", &[], "API keys that this edge has served, and that expire within 7 days."),
        gauge("tidegate_quota_store_up", &[], "1 while the quota store (Redis) is reachable and takes writes."),
        gauge(
            "tidegate_quota_store_refusing",
            &["code"],
            "1 while Redis responds with this error, such as `OOM`, `NOREPLICAS` or `MISCONF`.",
        ),
        histogram("tidegate_quota_store_duration_seconds", &["operation"], "Time of one call to the store, failures included."),
        counter(
            "tidegate_quota_settlements_total",
            &["result"],
            "Reservations that were corrected to what was used, by what that did in the store.",
        ),
        counter(
            "tidegate_quota_settlements_dropped_total",
            &[],
            "Corrections dropped from the full queue while the quota store was unavailable. The journal still has them.",
        ),
        gauge(
            "tidegate_quota_shared_limits",
            &["kind", "state"],
            "Limits that span regions: with a share that is `leased`, or only their `floor`.",
        ),
        gauge("tidegate_quota_share_age_seconds", &["kind"], "Age of the oldest share whose lease lasts."),
        gauge("tidegate_quota_home_age_seconds", &[], "Time since the control plane last answered about shared limits."),
        counter("tidegate_quota_share_waits_total", &[], "Requests that waited for a larger share."),
    ],
};

pub(super) const LEDGER: Section = Section {
    title: "Ledger",
    role: Role::Edge,
    text: "The journal on the edge's disk, and where its records go from there.",
    metrics: &[
        counter("tidegate_ledger_records_total", &["ending"], "Records of generations: `completed`, `failed`, `cancelled`, `cut`."),
        gauge(
            "tidegate_ledger_failing",
            &["destination"],
            "1 while records do not reach the `journal`, the `region`'s ledger, the `control` nodes, the `files` or the `objects` store. They wait, and are lost in the end.",
        ),
        counter("tidegate_ledger_exported_total", &["receiver"], "Records delivered to their destination."),
        counter(
            "tidegate_ledger_lost_total",
            &["receiver"],
            "Journal segments deleted before a destination read them. Their usage is missing there.",
        ),
        counter("tidegate_ledger_dropped_total", &["reason"], "Entries that never reached the journal."),
        counter("tidegate_ledger_objects_total", &["result"], "Objects sent to the object store: `stored`, `failed`."),
        gauge("tidegate_ledger_objects_waiting_bytes", &[], "Finished objects that the object store has not taken yet."),
        counter("tidegate_ledger_write_errors_total", &[], "Writes to the journal that failed and are tried again."),
        counter("tidegate_ledger_written_bytes_total", &[], "Bytes written to the journal."),
        histogram("tidegate_ledger_fsync_seconds", &[], "Time to fsync the journal."),
        gauge("tidegate_ledger_open", &[], "Requests that the journal knows to have begun and not ended."),
        gauge(
            "tidegate_ledger_noted_bytes",
            &[],
            "Bytes of responses that the journal has noted for them: what a crash now would still charge.",
        ),
        counter("tidegate_ledger_recovered_total", &[], "Requests that a crash had left open and that a later start settled."),
    ],
};

const OF_BUDGET: &[&str] = &["organisation", "workspace", "budget", "models", "providers", "shadow", "counted_in"];

pub(super) const TEAMS: Section = Section {
    title: "Teams",
    role: Role::Both,
    text: "They are only at `/metrics/teams`, which [needs a token](../guides/quotas.md#budgets-in-prometheus), and have no `region`. \
           An organization's own series have an empty `workspace`.",
    metrics: &[
        gauge(
            "tidegate_team_spend_usd",
            &["organisation", "workspace", "period"],
            "What was charged in the present `day` or `month`, in UTC.",
        ),
        gauge(
            "tidegate_team_budget_usd",
            OF_BUDGET,
            "The amount of a budget that is not per user. `counted_in` is empty for a global one, and otherwise a region or an edge.",
        ),
        gauge("tidegate_team_budget_used_usd", OF_BUDGET, "What is spent or reserved of it in its present period."),
        gauge(
            "tidegate_team_metrics_missing",
            &["what"],
            "What the others lack: `teams` beyond the 1,000 that spend most, `budgets` beyond the 5,000 fullest, and `regions` that did not respond.",
        ),
    ],
};

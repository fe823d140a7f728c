//! *Edge*: how much edges carry, and whether they are well.

use super::{Dashboard, Panel, Row, Unit, Variable, View};

pub(super) fn board() -> Dashboard {
    Dashboard {
        uid: "tidegate-edge",
        title: "Tidegate: Edge",
        about: "How much edges carry, and whether they themselves are well.",
        variables: &[Variable::Region],
        rows: vec![load(), process(), following()],
    }
}

/// One line for each edge.
fn each(question: &'static str, unit: Unit, expression: &str) -> Panel {
    Panel::new(View::Lines, unit, question).width(8).ask("{{instance}}", expression)
}

fn load() -> Row {
    Row {
        title: "How much do they carry?",
        panels: vec![
            each("How many requests run?", Unit::Count, r#"tidegate_edge_requests_active{region=~"$region"}"#)
                .about("What edges are scaled by: `edge.autoscaling.requestsPerEdge` of the chart."),
            each("How many of them are streams?", Unit::Count, r#"tidegate_edge_streams_active{region=~"$region"}"#),
            each(
                "Is the load shared evenly?",
                Unit::Requests,
                r#"sum by (instance) (rate(tidegate_edge_requests_total{region=~"$region"}[$__rate_interval]))"#,
            )
            .about("Long connections stay where they are: a new edge fills slowly."),
            each("How many connections are open?", Unit::Count, r#"tidegate_edge_connections{region=~"$region"}"#),
            each(
                "Are connections turned away?",
                Unit::Events,
                r#"rate(tidegate_edge_connections_refused_total{region=~"$region"}[$__rate_interval])"#,
            )
            .about("`limits.connections` is reached: add edges.")
            .should_be_low(0.1, 1.0),
            Panel::new(View::Lines, Unit::Traffic, "How much data goes through?")
                .width(8)
                .ask("requests", r#"sum(rate(tidegate_edge_request_bytes_total{region=~"$region"}[$__rate_interval]))"#)
                .ask("answers", r#"sum(rate(tidegate_edge_response_bytes_total{region=~"$region"}[$__rate_interval]))"#),
        ],
    }
}

fn process() -> Row {
    let edges = r#"* on (instance) group_left () (tidegate_edge_connections{region=~"$region"} * 0 + 1)"#;
    let of = |metric: &str| format!("{metric}{{region=~\"$region\"}} {edges}");
    Row {
        title: "Are they well?",
        panels: vec![
            each(
                "How much time do they add?",
                Unit::Seconds,
                r#"histogram_quantile(0.99, sum by (instance, le) (rate(tidegate_edge_overhead_seconds_bucket{region=~"$region"}[$__rate_interval])))"#,
            )
            .about("To one request in a hundred, more than this. Grows when CPU is short.")
            .should_be_low(0.005, 0.05),
            each(
                "How much CPU do they use?",
                Unit::Cores,
                &format!("rate(process_cpu_seconds_total{{region=~\"$region\"}}[$__rate_interval]) {edges}"),
            ),
            each("How much memory do they use?", Unit::Bytes, &of("process_resident_memory_bytes")),
            each(
                "How many of their files and sockets are in use?",
                Unit::Share,
                &format!("process_open_fds{{region=~\"$region\"}} / process_max_fds {edges}"),
            )
            .should_be_low(0.7, 0.9),
            Panel::new(View::Lines, Unit::Events, "What do slow disks cost?")
                .about("Lines of the access log, and kept prompts and answers, that were lost.")
                .width(8)
                .ask("access log", r#"sum(rate(tidegate_edge_access_log_dropped_total{region=~"$region"}[$__rate_interval]))"#)
                .ask("content", r#"sum(rate(tidegate_edge_content_dropped_total{region=~"$region"}[$__rate_interval]))"#),
            Panel::new(View::Lines, Unit::Requests, "Do callers repeat themselves?")
                .about("Requests that say they repeat an earlier one. Many of them make an outage larger.")
                .width(8)
                .ask("{{region}}", r#"sum by (region) (rate(tidegate_edge_client_retries_total{region=~"$region"}[$__rate_interval]))"#),
        ],
    }
}

fn following() -> Row {
    Row {
        title: "Do they know what is agreed?",
        panels: vec![
            Panel::new(View::Lines, Unit::Seconds, "How old is what they know?")
                .about("The oldest of each kind. Edges serve on with old keys and models, but hear of no revocation.")
                .width(8)
                .should_be_low(60.0, 600.0)
                .ask("{{kind}} in {{region}}", r#"max by (region, kind) (tidegate_state_age_seconds{region=~"$region"})"#),
            each("Which revision do they route by?", Unit::Count, r#"tidegate_state_revision{region=~"$region", kind="snapshot"}"#)
                .about("An edge that stays behind has refused something: `tidegate status` on it says why."),
            each(
                "Do they refuse changes?",
                Unit::Events,
                r#"sum by (instance) (rate(tidegate_edge_refused_revisions_total{region=~"$region"}[$__rate_interval]))"#,
            ),
        ],
    }
}

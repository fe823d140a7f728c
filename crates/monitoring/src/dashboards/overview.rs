//! *Overview*: is it us or them?

use super::{Dashboard, Panel, Row, Unit, Variable, View};

/// What most processes say of an endpoint of a region.
pub(super) const UP: &str = r#"quantile by (provider, endpoint, region) (0.5, tidegate_provider_up{region=~"$region"})"#;
/// Requests that failed by no fault of their callers: with a 5xx, or in the middle of a stream.
const FAILED: &str = r#"rate(tidegate_edge_requests_total{region=~"$region", status=~"5.."}[$__rate_interval])
    or rate(tidegate_edge_requests_total{region=~"$region", status="200", error_type!=""}[$__rate_interval])"#;
/// Those whose model the configuration has lost. There is a value while an edge is there, so a sum with them is 0 when nothing fails.
const UNROUTABLE: &str = r#"rate(tidegate_edge_unroutable_requests_total{region=~"$region"}[$__rate_interval])"#;

pub(super) fn board() -> Dashboard {
    Dashboard {
        uid: "tidegate-overview",
        title: "Tidegate: Overview",
        about: "Is it us or them? Begin here.",
        variables: &[Variable::Region],
        rows: vec![now(), callers(), routing()],
    }
}

fn now() -> Row {
    Row {
        title: "Is it us or them?",
        panels: vec![
            Panel::new(View::Figures, Unit::Share, "Are callers served?")
                .about("Requests that did not fail by no fault of their callers.")
                .should_be_high(0.999, 0.99)
                .ask(
                    "{{region}}",
                    format!(
                        "1 - sum by (region) (\n  {FAILED}\n    or {UNROUTABLE}\n)\n  / (sum by (region) (rate(tidegate_edge_requests_total{{region=~\"$region\"}}[$__rate_interval])) > 0)"
                    ),
                ),
            Panel::new(View::Figures, Unit::Share, "Do providers work?")
                .about("Endpoints that are up. Low, while callers are served: it is them, and routing copes.")
                .should_be_high(0.95, 0.7)
                .ask("{{region}}", format!("avg by (region) ({UP})")),
            Panel::new(View::Figures, Unit::Count, "How many models cannot be served?")
                .about("Models without a healthy endpoint. Callers of these get errors, whatever Tidegate does.")
                .should_be_low(1.0, 1.0)
                .ask(
                    "{{region}}",
                    r#"sum by (region) (max by (region, model) (tidegate_edge_model_endpoints{region=~"$region", state="healthy"}) == bool 0)"#,
                ),
            Panel::new(View::Figures, Unit::Seconds, "How long ago did the control plane agree?")
                .about("More than seconds: nothing can be changed. Callers notice nothing at first.")
                .should_be_low(10.0, 30.0)
                .ask("{{region}}", r#"min by (region) (tidegate_raft_leader_age_seconds{region=~"$region"})"#),
            Panel::new(View::Lines, Unit::Requests, "Which requests fail, and whose fault is it?")
                .about("`provider_…` and `timeout`: theirs. `server`: ours. See docs/errors.md.")
                .ask("all", format!("sum(\n  {FAILED}\n    or {UNROUTABLE}\n)"))
                .ask("{{error_type}}", format!("sum by (error_type) (\n  {FAILED}\n)")),
            Panel::new(View::Lines, Unit::Requests, "What do providers do wrong?")
                .about("Attempts that failed. Most are repeated elsewhere, and callers never hear of them.")
                .ask(
                    "{{provider}} {{outcome}}",
                    r#"sum by (provider, outcome) (rate(tidegate_edge_attempts_total{region=~"$region", outcome!="success"}[$__rate_interval]))"#,
                ),
        ],
    }
}

fn callers() -> Row {
    let quantile = |of: &str, share: &str| {
        format!("histogram_quantile({share}, sum by (le) (rate({of}_bucket{{region=~\"$region\"}}[$__rate_interval])))")
    };
    let (first_token, overhead) = ("tidegate_edge_first_token_seconds", "tidegate_edge_overhead_seconds");
    Row {
        title: "How is it for callers?",
        panels: vec![
            Panel::new(View::Parts, Unit::Requests, "How much do they ask?")
                .width(8)
                .ask("{{region}}", r#"sum by (region) (rate(tidegate_edge_requests_total{region=~"$region"}[$__rate_interval]))"#),
            Panel::new(View::Lines, Unit::Seconds, "How long do they wait for the first token?")
                .about("Answers that are not streamed count with their whole time.")
                .width(8)
                .ask("half of them", quantile(first_token, "0.5"))
                .ask("one in twenty", quantile(first_token, "0.95")),
            Panel::new(View::Lines, Unit::Seconds, "How much of it is Tidegate's own time?")
                .width(8)
                .should_be_low(0.005, 0.05)
                .ask("half of them", quantile(overhead, "0.5"))
                .ask("one in a hundred", quantile(overhead, "0.99")),
        ],
    }
}

fn routing() -> Row {
    Row {
        title: "What does Tidegate do about it?",
        panels: vec![
            Panel::new(View::States, Unit::Count, "Which providers were up, and where?")
                .about("The worst endpoint of each provider in each region. More on the board *Provider health*.")
                .ask("{{provider}} in {{region}}", format!("min by (provider, region) ({UP})")),
            Panel::new(View::Lines, Unit::Requests, "How many failures did callers not notice?")
                .about("Requests that another attempt answered, and second attempts that did not wait for a failure.")
                .ask("answered elsewhere", r#"sum(rate(tidegate_edge_failovers_total{region=~"$region"}[$__rate_interval]))"#)
                .ask("asked twice", r#"sum(rate(tidegate_edge_hedges_total{region=~"$region"}[$__rate_interval]))"#),
            Panel::new(View::Table, Unit::Count, "Which alerts fire?")
                .about("Empty when none does, and when the rules are not loaded. docs/alerts.md says what to do about each.")
                .width(24)
                .ask(
                    "firing",
                    r#"sum by (alertname, severity, region, provider, model) (ALERTS{alertname=~"Tidegate.*", alertstate="firing"})"#,
                ),
        ],
    }
}

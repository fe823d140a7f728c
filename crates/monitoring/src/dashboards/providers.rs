//! *Provider health*: who was up, how fast they were, and what routing made of it.

use super::overview::UP;
use super::{Dashboard, Panel, Row, Unit, Variable, View};

pub(super) fn board() -> Dashboard {
    Dashboard {
        uid: "tidegate-providers",
        title: "Tidegate: Provider health",
        about: "State of each provider in each region, speed, and what routing did about it.",
        variables: &[Variable::Region, Variable::Provider, Variable::Model],
        rows: vec![states(), speed(), routing(), doubts()],
    }
}

fn states() -> Row {
    let uptime = |window: &str| {
        format!(
            "avg by (provider, region) (tidegate_provider_uptime_ratio{{region=~\"$region\", provider=~\"$provider\", window=\"{window}\"}})"
        )
    };
    let up = UP.replace(r#"region=~"$region""#, r#"region=~"$region", provider=~"$provider""#);
    Row {
        title: "How are they?",
        panels: vec![
            Panel::new(View::States, Unit::Count, "When was which provider up, and where?")
                .about("The worst endpoint of each. Red in one region only: look at that region's way out before you call the provider.")
                .width(24)
                .ask("{{provider}} in {{region}}", format!("min by (provider, region) ({up})")),
            Panel::new(View::Table, Unit::Share, "How much of the time were they up?")
                .about("Time up, of the time in which anybody knew. The mean of a provider's endpoints.")
                .should_be_high(0.999, 0.95)
                .ask("5 minutes", uptime("5m"))
                .ask("30 minutes", uptime("30m"))
                .ask("a day", uptime("1d"))
                .ask("30 days", uptime("30d")),
            Panel::new(View::Lines, Unit::Share, "How many of the requests to them succeed?")
                .about("Not uptime: nobody asks a provider that is down, so this recovers before it does.")
                .ask("{{provider}}", format!("{}\n  / ({} > 0)", attempts("provider", r#", outcome="success""#), attempts("provider", ""))),
        ],
    }
}

fn attempts(by: &str, more: &str) -> String {
    format!("sum by ({by}) (rate(tidegate_edge_attempts_total{{region=~\"$region\", provider=~\"$provider\"{more}}}[$__rate_interval]))")
}

fn speed() -> Row {
    let buckets = |of: &str, by: &str| {
        format!(
            "sum by ({by}) (rate(tidegate_edge_{of}_bucket{{region=~\"$region\", provider=~\"$provider\", model=~\"$model\"}}[$__rate_interval]))"
        )
    };
    let quantile = |share: &str, of: &str| format!("histogram_quantile({share}, {})", buckets(of, "provider, le"));
    Row {
        title: "How fast are they?",
        panels: vec![
            Panel::new(View::Lines, Unit::Seconds, "How long until the first token?")
                .about("Half of the answers begin sooner.")
                .ask("{{provider}}", quantile("0.5", "first_token_seconds")),
            Panel::new(View::Spread, Unit::Seconds, "How are these times spread?")
                .about("Two bands: one of the providers, or one of the models, is much slower than the others.")
                .ask("{{le}}", buckets("first_token_seconds", "le")),
            Panel::new(View::Lines, Unit::Tokens, "How fast do they write?")
                .about("Half of the answers are faster.")
                .ask("{{provider}}", quantile("0.5", "output_tokens_per_second")),
            Panel::new(View::Lines, Unit::Seconds, "Do streams stutter?")
                .about("One in a hundred pieces of a stream comes later than this after the one before.")
                .ask("{{provider}}", quantile("0.99", "inter_chunk_seconds")),
        ],
    }
}

fn routing() -> Row {
    let of = |metric: &str| format!("{metric}{{region=~\"$region\", provider=~\"$provider\"}}");
    let drained = |moment: &str| format!("tidegate_drain_{moment}_timestamp_seconds{{region=~\"$region|\", provider=~\"$provider\"}}");
    Row {
        title: "What did routing do about it?",
        panels: vec![
            Panel::new(View::Parts, Unit::Requests, "Who answers?").ask("{{provider}}", attempts("provider", r#", outcome="success""#)),
            Panel::new(View::Lines, Unit::Requests, "Why did attempts fail?")
                .ask("{{provider}} {{outcome}}", attempts("provider, outcome", r#", outcome!="success""#)),
            Panel::new(View::Table, Unit::Seconds, "What did operators take out?")
                .about("Empty when nothing is drained; without a region it holds in all. `tidegate drain … --lift` ends it.")
                .ask("for", format!("max by (region, provider, endpoint) (time() - {})", drained("started")))
                .ask("ends in", format!("max by (region, provider, endpoint) ({} - time())", drained("ends"))),
            Panel::new(View::Lines, Unit::Count, "How many edges keep away by themselves?")
                .about("Open breakers. Many edges: the region takes the endpoint out. One edge: see below.")
                .ask("{{provider}} in {{region}}", format!("sum by (provider, region) ({} == bool 2)", of("tidegate_edge_breaker_state"))),
            Panel::new(View::Lines, Unit::Count, "Who asks us to wait?")
                .about("Endpoints, summed over edges, that answer 429.")
                .ask("{{provider}}", format!("sum by (provider) ({})", of("tidegate_edge_endpoint_blocked"))),
            Panel::new(View::Lines, Unit::Share, "How much of what they take at once do we use?")
                .about("Of the limits that edges have learnt. Near 100 %: requests go elsewhere, or wait.")
                .should_be_low(0.8, 0.95)
                .ask(
                    "{{provider}}",
                    format!(
                        "sum by (provider) ({}) / sum by (provider) ({})",
                        of("tidegate_edge_endpoint_in_flight"),
                        of("tidegate_edge_endpoint_limit")
                    ),
                ),
            Panel::new(View::Parts, Unit::Events, "Can the tools be called as they answer?")
                .about("Judged answers with tool calls, a sample.")
                .ask("{{result}}", format!("sum by (result) (rate({}[$__rate_interval]))", of("tidegate_edge_tool_answers_total"))),
        ],
    }
}

fn doubts() -> Row {
    Row {
        title: "Is it really the provider?",
        panels: vec![
            Panel::new(View::Lines, Unit::Share, "Which edge sees it differently?")
                .about("Distance between an edge's failures and what its region says. One high line: that edge is the problem.")
                .should_be_low(0.3, 0.6)
                .ask("{{instance}}", r#"max by (instance) (tidegate_verdict_disagreement{region=~"$region"})"#),
            Panel::new(View::Table, Unit::Count, "Which credentials are refused?")
                .about("Empty when all work. The provider is well; pay, or replace the key. See docs/health.md.")
                .ask(
                    "edges",
                    r#"sum by (provider, credential, reason, region) (tidegate_edge_credential_out{region=~"$region", provider=~"$provider"})"#,
                ),
        ],
    }
}

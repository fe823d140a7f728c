//! `tidegate health`: shows the health of every provider, as seen from every region.

mod providers;
mod report;

use std::collections::HashMap;
use std::process::ExitCode;

use clap::Args;
use serde::Deserialize;
use serde_json::{Value, json};
use tidegate_admin::read::{FailureList, UNNAMED_REGION};
use tidegate_compact::CompactSort;
use tidegate_quality::Action;
use tidegate_runtime::Clock;

use crate::admin_client::{AdminClient, ControlPlane};
use crate::output::Output;

/// `tidegate health`.
#[derive(Debug, Args)]
#[command(after_help = "\
Prints one line per provider and region: its state and the reason, its uptime, and the share of the time for which that is known. Failing requests
and quality findings come first. With a month or days, it prints the uptime report instead. See docs/operate/uptime.md.

Examples:
  tidegate health
  tidegate health --provider groq --region eu --detail
  tidegate health --unhealthy
  tidegate health --month 2026-11 --target 99.5 --csv
  tidegate health --json | jq '.rows[] | select(.state == \"down\")'")]
pub(crate) struct HealthArgs {
    /// Only this provider.
    #[arg(long)]
    provider: Option<String>,
    /// Only as seen from this region.
    #[arg(long)]
    region: Option<String>,
    /// Only endpoints that are degraded, down, blocked, throttled or drained, that have a quality finding, or whose model is unavailable.
    #[arg(long, alias = "unwell", conflicts_with = "ReportArgs")]
    unhealthy: bool,
    /// One line per endpoint, with routing's verdict and more figures.
    #[arg(long, conflicts_with = "ReportArgs")]
    detail: bool,
    #[command(flatten)]
    report: Option<report::ReportArgs>,
    #[command(flatten)]
    plane: ControlPlane,
}

pub(super) fn run(args: &HealthArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let client = AdminClient::new(&args.plane)?;
    if let Some(report) = &args.report {
        return report.run(&client, [("provider", &args.provider), ("region", &args.region)], args.plane.json, output);
    }
    let mut table = client.get("/health")?;
    let recent = client.get("/failures").ok().and_then(|list| FailureList::deserialize(list).ok()).unwrap_or_default();
    check_names(&client, args, &table, &recent)?;
    let (failing, unavailable) = failing(&client, &recent, args);
    table["failing"] = json!(failing);
    let poor: Vec<Value> = open_findings(&table).map(|finding| finding["endpoint"].clone()).collect();
    let demoted: Vec<Value> = open_findings(&table).filter(|one| one["action"] == "demote").map(|one| one["endpoint"].clone()).collect();
    let is_usable = |row: &Value| providers::Row::deserialize(row).is_ok_and(|row| row.unusable(&recent.unusable).is_none());
    let is_well = |row: &Value| is_well(row) && is_usable(row) && !poor.contains(&row["endpoint"]) && row["model_unavailable"] == false;
    if let Some(rows) = table["rows"].as_array_mut() {
        for row in rows.iter_mut() {
            row["demoted"] = demoted.contains(&row["endpoint"]).into();
            row["model_unavailable"] =
                unavailable.iter().any(|(endpoint, region)| row["endpoint"] == *endpoint && row["region"] == *region).into();
        }
        let is =
            |row: &Value, field: &str, wanted: &Option<String>| wanted.as_ref().is_none_or(|wanted| row[field].as_str() == Some(wanted));
        rows.retain(|row| is(row, "provider", &args.provider) && is(row, "region", &args.region) && !(args.unhealthy && is_well(row)));
    }
    for list in ["/providers", "/credentials_out", "/refusals", "/quality/findings", "/quality/endpoints"] {
        if let (Some(rows), Some(provider)) = (table.pointer_mut(list).and_then(Value::as_array_mut), &args.provider) {
            rows.retain(|row| row["provider"] == provider.as_str());
        }
    }
    if let (Some(rows), Some(region)) = (table.get_mut("providers").and_then(Value::as_array_mut), &args.region) {
        rows.retain(|row| row["region"] == region.as_str());
    }
    if args.plane.json {
        output.line(&table);
    } else if args.detail {
        output.line(render(&table));
    } else {
        output.line(with_notes(&table, &providers::table(&table, &recent.unusable)?));
    }
    Ok(ExitCode::SUCCESS)
}

/// A typing error must not read as good health.
fn check_names(client: &AdminClient, args: &HealthArgs, table: &Value, recent: &FailureList) -> anyhow::Result<()> {
    let each = |list: &Value, field: &str| -> Vec<String> {
        list.as_array().into_iter().flatten().filter_map(|one| Some(one[field].as_str()?.to_owned())).collect()
    };
    for (field, wanted) in [("provider", &args.provider), ("region", &args.region)] {
        let mut known = each(&table["rows"], field);
        let Some(wanted) = wanted.as_ref().filter(|wanted| !known.contains(wanted)) else { continue };
        if field == "region" {
            known.extend(recent.edges_by_region.keys().cloned().chain(table["region"].as_str().map(str::to_owned)));
        } else {
            known.extend(
                client.get("/models")?["models"].as_array().into_iter().flatten().flat_map(|model| each(&model["endpoints"], field)),
            );
        }
        known.compact_sort();
        known.dedup();
        anyhow::ensure!(known.contains(wanted), "there is no {field} `{wanted}`: choose one of {}", known.join(", "));
    }
    Ok(())
}

/// The requests that fail now, each with its `message`, and the endpoint and region of each unavailable model. A node before 0.3.0 knows neither.
fn failing(client: &AdminClient, list: &FailureList, args: &HealthArgs) -> (Vec<Value>, Vec<(String, String)>) {
    let has_failures = !list.failures.is_empty() || list.models.iter().any(|model| model.is_unavailable());
    let models = if has_failures { client.get("/models").unwrap_or_default() } else { Value::Null };
    let of_endpoints = |slug: &str, field: &str| -> Vec<String> {
        let model = models["models"].as_array().into_iter().flatten().filter(|model| model["slug"] == slug);
        let endpoints = model.flat_map(|model| model["endpoints"].as_array().into_iter().flatten());
        endpoints.filter_map(|endpoint| endpoint[field].as_str().map(str::to_owned)).collect()
    };
    let mut failing = list.failing(Clock::start().unix_millis(), &|model| of_endpoints(model, "provider"));
    failing.retain(|one| args.region.as_ref().is_none_or(|region| *region == one.region));
    failing.retain(|one| {
        args.provider.as_ref().is_none_or(|slug| one.models.iter().any(|model| of_endpoints(model, "provider").contains(slug)))
    });
    let shown = failing.iter().map(|one| {
        let mut shown = json!(one);
        shown["message"] = format!("{} {}", one.sentence, one.extent()).into();
        shown
    });
    let unavailable = list.models.iter().filter(|one| one.is_unavailable());
    let endpoints = unavailable.flat_map(|one| of_endpoints(&one.model, "name").into_iter().map(|name| (name, one.region.clone())));
    (shown.collect(), endpoints.collect())
}

/// Whether there is nothing to look into. Older control nodes send only a verdict.
fn is_well(row: &Value) -> bool {
    match row["state"].as_str() {
        Some(state) => matches!(state, "up" | "unknown") && row["reason"].is_null(),
        None => row["verdict"] == "healthy",
    }
}

fn open_findings(table: &Value) -> impl Iterator<Item = &Value> {
    table["quality"]["findings"].as_array().into_iter().flatten().filter(|finding| finding["ended_ms"].is_null())
}

fn finding_line(finding: &Value) -> String {
    let text = |field: &str| finding[field].as_str().unwrap_or("-");
    let whose = finding["tenant"].as_str().map(|tenant| format!(", in {tenant}")).unwrap_or_default();
    let consequence = Action::deserialize(&finding["action"]).map_or("", Action::consequence);
    let since = crate::output::moment(finding["since_ms"].as_u64().unwrap_or_default() / 1_000);
    let examples: Vec<&str> = finding["examples"].as_array().into_iter().flatten().filter_map(|one| one["generation"].as_str()).collect();
    let examples = if examples.is_empty() { String::new() } else { format!(" Examples: {}", examples.join(" ")) };
    format!("{} has {}{whose}, since {since}. {consequence}{examples}", text("endpoint"), text("description"))
}

/// The valid responses of each endpoint, in all regions.
fn valid_shares(table: &Value) -> HashMap<&str, String> {
    let rows = table["quality"]["endpoints"].as_array().into_iter().flatten();
    rows.filter_map(|row| {
        Some((row["endpoint"].as_str()?, format!("{:.1} % of {}", row["share"]["value"].as_f64()? * 100.0, row["samples"])))
    })
    .collect()
}

/// The state, with its reason and with whether the host responded to a probe.
fn state(row: &Value) -> String {
    let state = row["state"].as_str().unwrap_or("-");
    let reason = row["reason"].as_str().map(|reason| reason.replace('_', " "));
    let host = row["host_answers"].as_bool().map(|is_reachable| if is_reachable { "host responds" } else { "host silent" }.to_owned());
    let failing = (row["model_unavailable"] == true).then(|| "requests fail".to_owned());
    let demoted = (row["demoted"] == true).then(|| "demoted".to_owned());
    let notes: Vec<String> = reason.into_iter().chain(host).chain(failing).chain(demoted).collect();
    if notes.is_empty() { state.to_owned() } else { format!("{state} ({})", notes.join(", ")) }
}

/// The detailed view.
fn render(table: &Value) -> String {
    let valid = valid_shares(table);
    let rows = table["rows"].as_array().into_iter().flatten().map(|row| {
        let text = |field: &str| row[field].as_str().unwrap_or("-").to_owned();
        let percent = |field: &str| row[field].as_f64().map_or_else(|| "-".to_owned(), |ratio| format!("{:.2} %", ratio * 100.0));
        let millis = |field: &str| row[field].as_f64().map_or_else(|| "-".to_owned(), |millis| format!("{millis:.0} ms"));
        let hours: Vec<Option<f64>> = row["hours"].as_array().into_iter().flatten().map(Value::as_f64).collect();
        vec![
            text("provider"),
            text("endpoint"),
            text("region"),
            state(row),
            text("verdict"),
            text("rule"),
            percent("uptime_5m"),
            percent("uptime_30m"),
            percent("uptime_1d"),
            percent("uptime_30d"),
            providers::bars(&hours),
            percent("success_1d"),
            millis("first_token_p50_ms"),
            millis("first_token_p95_ms"),
            row["reporters"].as_u64().unwrap_or(0).to_string(),
            valid.get(&*text("endpoint")).map_or("-", String::as_str).to_owned(),
        ]
    });
    with_notes(table, &crate::output::table(&HEADINGS, rows))
}

/// Puts what needs attention above the `rows`.
fn with_notes(table: &Value, rows: &str) -> String {
    let region = table["region"].as_str().unwrap_or("-");
    let is_one_server = region == UNNAMED_REGION && table["active_edges"].as_u64() <= Some(1) && table["suspect_edges"] == 0;
    let mut head = if is_one_server {
        "provider health".to_owned()
    } else {
        format!("region {region}: {} active edges, {} suspect", table["active_edges"], table["suspect_edges"])
    };
    if table["concludes"] == false {
        head.push_str("; this node has just started, and concludes nothing itself yet");
    }
    for message in table["failing"].as_array().into_iter().flatten().filter_map(|one| one["message"].as_str()) {
        head.push_str(&format!("\n{message}"));
    }
    let to_edges = |one: &Value| if is_one_server { String::new() } else { format!(" to {} edges", one["edges"]) };
    for out in table["credentials_out"].as_array().into_iter().flatten() {
        let text = |field: &str| out[field].as_str().unwrap_or("-");
        let reason = super::status::rejection(text("reason"));
        head.push_str(&format!("\n{} rejects the credential `{}`{}: {reason}", text("provider"), text("credential"), to_edges(out)));
    }
    for rejection in table["refusals"].as_array().into_iter().flatten() {
        let text = |field: &str| rejection[field].as_str().unwrap_or("-");
        let what = super::status::avoided(rejection["left_out"] == true);
        head.push_str(&format!(
            "\n{} rejects `{}`{}: {what} (docs/reference/models.md)",
            text("endpoint"),
            text("field"),
            to_edges(rejection)
        ));
    }
    for finding in open_findings(table) {
        head.push_str(&format!("\n{}", finding_line(finding)));
    }
    for forced in super::overrides::sentences(table) {
        head.push_str(&format!("\n{forced}"));
    }
    if table["rows"].as_array().is_none_or(Vec::is_empty) {
        return format!("{head}\nno endpoint has been used lately, or none matches");
    }
    format!("{head}\n{}", rows.trim_end())
}

const HEADINGS: [&str; 16] = [
    "provider",
    "endpoint",
    "region",
    "state",
    "verdict",
    "rule",
    "5 min",
    "30 min",
    "1 day",
    "30 days",
    "24 hours",
    "success",
    "ttft p50",
    "p95",
    "reporters",
    "valid",
];

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_table_says_who_is_out_where_and_by_which_rule() {
        let table = json!({
            "region": "eu", "active_edges": 3, "suspect_edges": 0,
            "rows": [{
                "provider": "acme", "endpoint": "acme/one", "region": "eu", "state": "down", "verdict": "degraded", "rule": "few edges",
                "reporters": 2, "uptime_5m": 0.5, "uptime_30m": 0.98, "uptime_1d": 0.99, "uptime_30d": null, "success_1d": 0.999, "hours": [null, 1.0, 0.97, 0.2],
                "first_token_p50_ms": 412.4, "first_token_p95_ms": null,
            }],
            "quality": { "endpoints": [{ "endpoint": "acme/one", "samples": 8, "share": { "value": 0.75 } }] },
        });
        let text = render(&table);
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[0], "region eu: 3 active edges, 0 suspect");
        let row: Vec<&str> = lines[2].split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect();
        assert_eq!(
            row,
            [
                "acme",
                "acme/one",
                "eu",
                "down",
                "degraded",
                "few edges",
                "50.00 %",
                "98.00 %",
                "99.00 %",
                "-",
                "·█▅▁",
                "99.90 %",
                "412 ms",
                "-",
                "2",
                "75.0 % of 8"
            ]
        );
    }

    #[test]
    fn what_works_and_what_nobody_uses_is_well() {
        let well = |state: &str| is_well(&json!({ "state": state, "verdict": "healthy" }));
        assert_eq!(["up", "unknown", "degraded", "down", "drained"].map(well), [true, true, false, false, false]);
        assert!(is_well(&json!({ "verdict": "healthy" })) && !is_well(&json!({ "verdict": "ejected" })), "of an older node");
    }

    #[test]
    fn a_rejected_credential_stands_above_the_table() {
        let out = json!([{ "provider": "acme", "credential": "main", "reason": "credit_exhausted", "edges": 2 }]);
        let text = render(&json!({ "region": "eu", "active_edges": 2, "suspect_edges": 0, "rows": [], "credentials_out": out }));
        assert!(text.contains("\nacme rejects the credential `main` to 2 edges: no credit is left"), "{text}");
    }

    #[test]
    fn a_rejected_field_stands_above_the_table() {
        let rejection = json!([{ "provider": "acme", "endpoint": "a/m@acme", "field": "store", "left_out": true, "edges": 2 }]);
        let text = render(&json!({ "region": "eu", "active_edges": 2, "suspect_edges": 0, "rows": [], "refusals": rejection }));
        assert!(text.contains("\na/m@acme rejects `store` to 2 edges: it is left out (docs/reference/models.md)"), "{text}");
    }

    #[test]
    fn an_empty_table_says_so() {
        let text = render(&json!({ "region": "eu", "active_edges": 0, "suspect_edges": 0, "concludes": false, "rows": [] }));
        assert!(text.contains("just started") && text.contains("no endpoint"), "{text}");
    }
}

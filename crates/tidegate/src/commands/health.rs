//! `tidegate health`: shows the health of every provider, as seen from every region.

mod providers;
mod report;

use std::collections::{BTreeSet, HashMap};
use std::process::ExitCode;

use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidegate_admin::api::Received;
use tidegate_admin::read::{
    CredentialRow, FailingRequests, FailureList, FindingRow, Health, HealthRow, ModelList, ProviderHealth, RegionRow, RegionState,
    RejectionRow, UNNAMED_REGION, ValidRow, fault_sentence, in_region,
};
use tidegate_routing::{OutageCause, StateReason};
use tidegate_runtime::Clock;

use crate::admin_client::{AdminClient, ControlPlane, warn_of_unreadable};
use crate::cli::Days;
use crate::output::{Output, or_dash};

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
    #[arg(long, conflicts_with_all = ["ReportArgs", "Days"])]
    unhealthy: bool,
    /// One line per endpoint, with routing's verdict and more figures.
    #[arg(long, conflicts_with_all = ["ReportArgs", "Days"])]
    detail: bool,
    #[command(flatten)]
    days: Days,
    #[command(flatten)]
    report: Option<report::ReportArgs>,
    #[command(flatten)]
    plane: ControlPlane,
}

pub(super) fn run(args: &HealthArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let client = AdminClient::for_reads(&args.plane)?;
    if args.report.is_some() || args.days.is_given() {
        let filters = [("provider", &args.provider), ("region", &args.region)];
        return args.report.as_ref().unwrap_or(&report::ReportArgs::default()).run(&client, &args.days, filters, args.plane.json, output);
    }
    let mut health = client.get::<Health>("/health")?;
    let recent = client.get::<FailureList>("/failures")?.body;
    check_names(&client, args, &health, &recent)?;
    let impact = Impact::read(&client, &recent, args);
    let unreadable = filter(&mut health, args, &|row| impact.affects(row) || row.unusable(&recent.unusable).is_some())?;
    if args.plane.json {
        output.line(as_json(health, &impact));
        return Ok(ExitCode::SUCCESS);
    }
    let rows = if args.detail { details(&health, &impact) } else { providers::table(&health.table, &recent.unusable) };
    output.line(with_notes(&health, &impact, &rows));
    warn_of_unreadable(unreadable, output);
    Ok(ExitCode::SUCCESS)
}

/// Returns the number of entries that this version cannot read.
fn filter(health: &mut Received<Health>, args: &HealthArgs, has_problem: &dyn Fn(&HealthRow) -> bool) -> anyhow::Result<usize> {
    let is_at = |provider: Option<&String>| args.provider.is_none() || provider == args.provider.as_ref();
    let is_in = |region: &String| args.region.as_ref().is_none_or(|wanted| region == wanted);
    let poor: Vec<String> = health.table.quality.open_findings().map(|finding| finding.endpoint.clone()).collect();
    let is_well = |row: &HealthRow| row.is_well() && !has_problem(row) && !poor.contains(&row.endpoint);
    let unreadable = [
        health
            .retain("/rows", &|row: &HealthRow| is_at(row.provider.as_ref()) && is_in(&row.region) && !(args.unhealthy && is_well(row)))?,
        health.retain("/providers", &|row: &ProviderHealth| is_at(Some(&row.provider)) && is_in(&row.region))?,
        health.retain("/regions", &|row: &RegionRow| is_in(&row.region))?,
        health.retain("/credentials_out", &|row: &CredentialRow| is_at(Some(&row.provider)))?,
        health.retain("/refusals", &|row: &RejectionRow| is_at(row.provider.as_ref()))?,
        health.retain("/quality/findings", &|row: &FindingRow| is_at(Some(&row.provider)))?,
        health.retain("/quality/endpoints", &|row: &ValidRow| is_at(Some(&row.provider)))?,
    ];
    Ok(unreadable.iter().sum())
}

/// The response, with what this command has worked out.
fn as_json(Received { body: health, mut json }: Received<Health>, impact: &Impact) -> Value {
    for fields in json["rows"].as_array_mut().into_iter().flatten() {
        let Ok(row) = HealthRow::deserialize(&*fields) else { continue };
        fields["demoted"] = health.table.quality.is_demoted(&row.endpoint).into();
        fields["model_unavailable"] = impact.affects(&row).into();
    }
    json["failing"] = json!(impact.failing);
    json
}

/// A typing error must not read as good health.
fn check_names(client: &AdminClient, args: &HealthArgs, health: &Health, recent: &FailureList) -> anyhow::Result<()> {
    let check = |what: &str, wanted: &String, mut known: Vec<String>| {
        known.sort();
        known.dedup();
        anyhow::ensure!(known.contains(wanted), "there is no {what} `{wanted}`: choose one of {}", known.join(", "));
        Ok(())
    };
    let mut providers: Vec<String> = health.table.rows.iter().filter_map(|row| row.provider.clone()).collect();
    if let Some(wanted) = args.provider.as_ref().filter(|wanted| !providers.contains(wanted)) {
        let ModelList { models, .. } = client.get("/models")?.body;
        providers.extend(models.into_iter().flat_map(|model| model.endpoints).map(|endpoint| endpoint.provider));
        check("provider", wanted, providers)?;
    }
    let regions = health.table.rows.iter().map(|row| &row.region).chain(recent.edges_by_region.keys()).chain([&health.table.region]);
    args.region.as_ref().map_or(Ok(()), |wanted| check("region", wanted, regions.cloned().collect()))
}

/// What clients notice now.
#[derive(Default)]
struct Impact {
    failing: Vec<Described>,
    /// The endpoint and region of each unavailable model.
    unavailable: Vec<(String, String)>,
}

#[derive(Serialize)]
struct Described {
    #[serde(flatten)]
    requests: FailingRequests,
    message: String,
}

impl Impact {
    fn read(client: &AdminClient, list: &FailureList, args: &HealthArgs) -> Self {
        let unavailable = || list.models.iter().filter(|one| one.is_unavailable());
        let has_failures = !list.failures.is_empty() || unavailable().next().is_some();
        let models: ModelList = if has_failures { client.get("/models").unwrap_or_default().body } else { ModelList::default() };
        let providers_of = |model: &str| models.endpoints_of(model).iter().map(|endpoint| endpoint.provider.clone()).collect::<Vec<_>>();
        let mut failing = list.failing(Clock::start().unix_millis(), &providers_of);
        failing.retain(|one| args.region.as_ref().is_none_or(|region| *region == one.region));
        failing.retain(|one| args.provider.as_ref().is_none_or(|slug| one.models.iter().any(|model| providers_of(model).contains(slug))));
        let failing =
            failing.into_iter().map(|requests| Described { message: format!("{} {}", requests.sentence, requests.extent()), requests });
        let endpoints =
            unavailable().flat_map(|one| models.endpoints_of(&one.model).iter().map(|at| (at.name.clone(), one.region.clone())));
        Self { failing: failing.collect(), unavailable: endpoints.collect() }
    }

    fn affects(&self, row: &HealthRow) -> bool {
        self.unavailable.iter().any(|(endpoint, region)| row.endpoint == *endpoint && row.region == *region)
    }
}

fn finding_line(FindingRow { endpoint, description, tenant, action, since_ms, examples, .. }: &FindingRow) -> String {
    let whose = tenant.as_ref().map(|tenant| format!(", in {tenant}")).unwrap_or_default();
    let examples: Vec<&str> = examples.iter().map(|one| &*one.generation).collect();
    let examples = if examples.is_empty() { String::new() } else { format!(" Examples: {}", examples.join(" ")) };
    format!("{endpoint} has {description}{whose}, since {}. {}{examples}", crate::output::moment(since_ms / 1_000), action.consequence())
}

/// The state, with its reason and with whether the host responded to a probe.
fn state(row: &HealthRow, health: &Health, impact: &Impact) -> String {
    let state = row.state.label();
    let reason = row.reason.map(|reason| StateReason::label(Some(reason)).replace('_', " "));
    let host = row.host_answers.map(|is_reachable| if is_reachable { "host responds" } else { "host silent" }.to_owned());
    let failing = impact.affects(row).then(|| "requests fail".to_owned());
    let demoted = health.table.quality.is_demoted(&row.endpoint).then(|| "demoted".to_owned());
    let notes: Vec<String> = reason.into_iter().chain(host).chain(failing).chain(demoted).collect();
    if notes.is_empty() { state.to_owned() } else { format!("{state} ({})", notes.join(", ")) }
}

/// The detailed view.
fn details(health: &Health, impact: &Impact) -> String {
    let share = |row: &ValidRow| format!("{:.1} % of {}", row.share.value * 100.0, row.counts.samples);
    let valid: HashMap<&str, String> = health.table.quality.endpoints.iter().map(|row| (&*row.endpoint, share(row))).collect();
    let percent = |ratio: Option<f64>| or_dash(ratio.map(|ratio| format!("{:.2} %", ratio * 100.0)));
    let millis = |time: Option<f64>| or_dash(time.map(|time| format!("{time:.0} ms")));
    let rows = health.table.rows.iter().map(|row| {
        vec![
            or_dash(row.provider.as_ref()),
            row.endpoint.clone(),
            row.region.clone(),
            state(row, health, impact),
            row.verdict.label().to_owned(),
            row.rule.to_string(),
            percent(row.uptime_5m),
            percent(row.uptime_30m),
            percent(row.uptime_1d),
            percent(row.uptime_30d),
            providers::bars(&row.hours),
            percent(row.success_1d),
            millis(row.first_token_p50_ms),
            millis(row.first_token_p95_ms),
            row.reporters.to_string(),
            or_dash(valid.get(&*row.endpoint)),
        ]
    });
    crate::output::table(&HEADINGS, rows)
}

/// Puts what needs attention above the `rows`.
fn with_notes(Health { table, overrides }: &Health, impact: &Impact, rows: &str) -> String {
    let region = &table.region;
    let is_one_server = region == UNNAMED_REGION && table.active_edges <= 1 && table.suspect_edges == 0;
    let mut head = if is_one_server {
        "provider health".to_owned()
    } else {
        format!("region {region}: {} active edges, {} suspect", table.active_edges, table.suspect_edges)
    };
    if !table.concludes {
        head.push_str("; this node has just started, and concludes nothing itself yet");
    }
    for RegionRow { region, state, fault } in &table.regions {
        head.extend(fault.iter().map(|fault| format!("\n{} {}", fault_sentence(fault, region), fault.evidence)));
        head.extend((*state != RegionState::Serving).then(|| format!("\nregion {region} is {}", state.label())));
    }
    let is_regional = |row: &HealthRow| table.regions.iter().any(|one| one.region == row.region && one.fault.is_some());
    let outages = table.rows.iter().filter(|row| row.cause == Some(OutageCause::Provider) || !is_regional(row));
    let outages =
        outages.filter_map(|row| Some(format!("\n{}{}: {}", row.provider.as_ref()?, in_region(&row.region), row.evidence.as_ref()?)));
    head.extend(outages.collect::<BTreeSet<_>>());
    for Described { message, .. } in &impact.failing {
        head.push_str(&format!("\n{message}"));
    }
    let to_edges = |edges: &u32| if is_one_server { String::new() } else { format!(" to {edges} edges") };
    for CredentialRow { provider, credential, reason, edges } in &table.credentials_out {
        let reason = super::status::rejection(reason);
        head.push_str(&format!("\n{provider} rejects the credential `{credential}`{}: {reason}", to_edges(edges)));
    }
    for RejectionRow { endpoint, field, left_out, edges, .. } in &table.rejections {
        let what = super::status::avoided(*left_out);
        head.push_str(&format!("\n{endpoint} rejects `{field}`{}: {what} (docs/reference/models.md)", to_edges(edges)));
    }
    for finding in table.quality.open_findings() {
        head.push_str(&format!("\n{}", finding_line(finding)));
    }
    for forced in super::overrides::sentences(overrides) {
        head.push_str(&format!("\n{forced}"));
    }
    if table.rows.is_empty() {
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

    fn render(response: &Value) -> String {
        let health = Health::deserialize(response).unwrap();
        with_notes(&health, &Impact::default(), &details(&health, &Impact::default()))
    }

    #[test]
    fn the_table_says_who_is_out_where_and_by_which_rule() {
        let table = json!({
            "region": "eu", "concludes": true, "active_edges": 3, "suspect_edges": 0,
            "rows": [{
                "provider": "acme", "endpoint": "acme/one", "region": "eu", "state": "down", "verdict": "degraded", "rule": "few edges",
                "reporters": 2, "uptime_5m": 0.5, "uptime_30m": 0.98, "uptime_1d": 0.99, "uptime_30d": null, "success_1d": 0.999, "hours": [null, 1.0, 0.97, 0.2],
                "first_token_p50_ms": 412.4, "first_token_p95_ms": null,
            }],
            "quality": { "endpoints": [{
                "endpoint": "acme/one", "provider": "acme", "samples": 8, "valid": 6, "cost_usd": 0.1,
                "share": { "value": 0.75, "low": 0.41, "high": 0.93 },
            }] },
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
        let is_well = |row: &Value| HealthRow::deserialize(row).unwrap().is_well();
        let well = |state: &str| is_well(&json!({ "state": state, "verdict": "healthy" }));
        assert_eq!(["up", "unknown", "degraded", "down", "drained"].map(well), [true, true, false, false, false]);
        assert!(is_well(&json!({ "verdict": "healthy" })) && !is_well(&json!({ "verdict": "ejected" })));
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

//! The uptime report of a calendar month or of any days.

use std::process::ExitCode;

use clap::Args;
use tidegate_admin::read::{ReportedInterval, ReportedProvider, UptimeReport};
use tidegate_console::csv;
use tidegate_console::format::{latency, or_dash, percent, uptime};
use tidegate_ledger::UnixMillis;

use crate::admin_client::{AdminClient, encode};
use crate::cli::Days;
use crate::output::{Output, moment, table};

#[derive(Debug, Default, Args)]
pub(super) struct ReportArgs {
    /// The uptime that the report compares with [default: 99.9].
    #[arg(long, value_name = "PERCENT")]
    target: Option<f64>,
    /// Prints the report as CSV.
    #[arg(long, conflicts_with = "json")]
    csv: bool,
}

impl ReportArgs {
    pub(super) fn run(
        &self,
        client: &AdminClient,
        days: &Days,
        filters: [(&str, &Option<String>); 2],
        is_json: bool,
        output: &mut Output,
    ) -> anyhow::Result<ExitCode> {
        // The server's error would name its parameters, not these flags.
        let (first, end) = days.bounds()?;
        let date = |day: u64| UnixMillis(day * 86_400_000).date().to_string();
        let from = days.since.as_ref().and(first).map(date);
        let to = days.until.as_ref().and(end).map(|end| date(end - 1));
        let target = self.target.map(|target| target.to_string());
        let parameters = [("month", &days.month), ("from", &from), ("to", &to), ("target", &target)].into_iter().chain(filters);
        let query: Vec<String> = parameters.filter_map(|(name, value)| Some(format!("{name}={}", encode(value.as_ref()?)))).collect();
        let report = client.get::<UptimeReport>(&format!("/uptime?{}", query.join("&")))?;

        if is_json {
            output.line(report);
        } else if self.csv {
            output.text(csv::line(UptimeReport::COLUMNS));
            report.csv_rows().into_iter().for_each(|row| output.text(csv::line(row)));
        } else {
            output.text(render(&report));
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn render(report: &UptimeReport) -> String {
    let title = format!(
        "uptime from {} to {} UTC{}; the target is {}%",
        report.from,
        report.to,
        if report.complete { "" } else { ", so far" },
        report.target
    );
    if report.rows.is_empty() {
        return format!("{title}\nnothing is recorded for these days; a request shows within two minutes\n");
    }
    let providers = report.rows.iter().map(|row| {
        vec![
            row.provider.clone(),
            row.region.clone(),
            or_dash(row.uptime, uptime),
            or_dash(row.meets_target, |meets| if meets { "met" } else { "missed" }.to_owned()),
            percent(row.coverage),
            minutes(row.down_seconds),
            row.attempts.to_string(),
            or_dash(row.failed_share, percent),
            or_dash(row.interval_error_rate, percent),
            row.account_faults.to_string(),
            or_dash(row.first_token_p50_ms, latency),
            or_dash(row.first_token_p95_ms, latency),
        ]
    });
    let head = [
        "provider",
        "region",
        "uptime",
        "target",
        "coverage",
        "minutes down",
        "attempts",
        "failed",
        "per 5 min",
        "account faults",
        "ttft p50",
        "p95",
    ];
    format!("{title}\n{}\n{}{}", table(&head, providers), incidents(report), error_periods(report))
}

fn minutes(seconds: u64) -> String {
    format!("{:.1}", seconds as f64 / 60.0)
}

/// Each has its details below its line.
fn incidents(report: &UptimeReport) -> String {
    let all = report.incidents();
    if all.is_empty() {
        return "no incidents\n".to_owned();
    }
    let lines = all.iter().map(|(provider, region, one)| {
        vec![
            moment(one.start_ms / 1_000),
            if provider.is_empty() { one.providers.join(", ") } else { (*provider).to_owned() },
            (*region).to_owned(),
            one.cause.label().replace('_', " "),
            minutes(one.down_seconds),
            one.reason.replace('_', " "),
            one.saved.to_string(),
            one.lost.to_string(),
            one.endpoints.join(", "),
        ]
    });
    let details = all.iter().map(|(.., one)| {
        let teams = format!("teams ({}{})", if one.has_more_teams { "at least " } else { "" }, one.teams.len());
        let lists = [("responses", &one.responses), ("request IDs", &one.request_ids), (teams.as_str(), &one.teams)];
        let known = lists.into_iter().filter(|(_, list)| !list.is_empty());
        let lists = known.map(|(name, list)| format!("{name}: {}", list.join(", ")));
        let lines = Some(one.evidence.clone()).filter(|evidence| !evidence.is_empty()).into_iter().chain(lists);
        lines.map(|line| format!("  {}\n", tidegate_config::visible(&line))).collect::<String>()
    });
    let table = table(&["incident", "provider", "region", "cause", "minutes down", "reason", "saved", "lost", "endpoints"], lines);
    let lines = table.lines().zip(std::iter::once(String::new()).chain(details)).map(|(line, details)| format!("{line}\n{details}"));
    lines.chain(report.note_on_incidents().lines().map(|note| format!("{note}\n"))).collect()
}

fn error_periods(report: &UptimeReport) -> String {
    let periods = report.rows.iter().flat_map(|row| row.error_periods().map(move |period| (row, period)));
    let line = |(row, (end_ms, sum)): (&ReportedProvider, (u64, ReportedInterval))| {
        let [from, to] = [sum.start_ms, end_ms].map(|at| moment(at / 1_000));
        vec![from, to, row.provider.clone(), row.region.clone(), sum.attempts.to_string(), percent(sum.error_rate())]
    };
    let lines: Vec<_> = periods.map(line).collect();
    let head = ["errors above 5% from", "to", "provider", "region", "attempts", "failed"];
    if lines.is_empty() { String::new() } else { format!("\n{}", table(&head, lines.into_iter())) }
}

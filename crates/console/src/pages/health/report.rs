//! The uptime report of a calendar month or of any days. It is made to be printed for a vendor.

use std::collections::BTreeSet;

use axum::response::Response;
use http::StatusCode;
use maud::{Markup, html};
use tidegate_admin::Result;
use tidegate_admin::read::{UptimeQuery, UptimeReport};
use tidegate_ledger::UnixMillis;

use super::incidents::cause;
use crate::catalog::Catalog;
use crate::context::{Context, Page};
use crate::csv;
use crate::pages::statement::Month;
use crate::ui::{self, format};

/// Any of these parameters asks for the report.
pub(super) const FIELDS: [&str; 5] = ["report", "month", "from", "to", "target"];

pub(super) fn page(cx: &Context<'_>) -> Result<Response> {
    cx.shows_no_usage();
    let [month, from, to, provider, region] = ["month", "from", "to", "provider", "region"].map(|name| cx.query.text(name));
    let query = UptimeQuery { month, from, to, provider, region, target: cx.query.number("target")? };
    let catalog = cx.catalog()?;
    let report = load(cx, &catalog, &query)?;
    if cx.data.is_demo() {
        cx.lacks("The report has only what was recorded. The demo data of Provider health is not in it.".to_owned());
    }
    if !cx.data.has_all_counts() {
        cx.lacks("Counts of requests are left out, because they include other teams.".to_owned());
    }
    cx.respond_as(&format!("uptime-{}-to-{}", report.from, report.to), &report, Some(as_csv), || Page {
        title: "Uptime report".into(),
        note: format!("{} to {} UTC{}", report.from, report.to, if report.complete { "" } else { ", so far" }),
        controls: html! {
            a.button href=(cx.here().without("from").without("to").with("month", Month::containing(UnixMillis::parse_date(&report.from).map_or(cx.now_ms, |first| first.0)).before())) { "Month before" }
            a.button href=(cx.here().with("format", "csv")) { "Download CSV" }
        },
        body: html! {
            (filters(cx, &catalog, &query, &report))
            (ui::card("Providers", &format!("The target is {}% uptime.", report.target), providers(cx, &catalog, &report)))
            (ui::card("Incidents", report.note_on_incidents(), incidents(cx, &catalog, &report)))
            @if cx.data.has_all_counts() { (ui::card("High error rates", "Intervals of 5 minutes in which more than 5% of the attempts failed.", error_periods(cx, &catalog, &report))) }
            (ui::card("Method", METHOD, html! {}))
        },
        command: format!("tidegate health --from {} --to {}", report.from, report.to),
    })
}

/// A configured provider without a record in these days has an empty report.
fn load(cx: &Context<'_>, catalog: &Catalog, query: &UptimeQuery) -> Result<UptimeReport> {
    let is_configured = || catalog.offers().any(|offer| query.provider.as_deref() == Some(offer.provider));
    match cx.data.uptime_report(query) {
        Err(error) if error.status == StatusCode::NOT_FOUND && is_configured() => {
            let of_all = cx.data.uptime_report(&UptimeQuery { provider: None, ..query.clone() })?;
            Ok(UptimeReport { rows: Vec::new(), network_incidents: Vec::new(), ..of_all })
        }
        other => other,
    }
}

fn filters(cx: &Context<'_>, catalog: &Catalog, query: &UptimeQuery, report: &UptimeReport) -> Markup {
    let slugs: BTreeSet<&str> = report.rows.iter().map(|row| &*row.provider).chain(query.provider.as_deref()).collect();
    let providers = slugs.into_iter().map(|slug| (slug, catalog.provider_name(slug)));
    let fields = html! {
        (ui::field("From", html! { input type="date" name="from" value=(report.from); }))
        (ui::field("To", html! { input type="date" name="to" value=(report.to); }))
        (ui::field("Target, %", html! { input name="target" inputmode="decimal" size="6" value=(report.target); }))
        (ui::select("provider", "All providers", providers, query.provider.as_deref()))
    };
    ui::filters(&cx.here().with("report", "on"), &["month", "from", "to", "target", "provider"], fields)
}

fn providers(cx: &Context<'_>, catalog: &Catalog, report: &UptimeReport) -> Markup {
    let rows = html! {
        (cx.head(&["Provider", "Region", "#Uptime", "Target", "#Coverage", "#Minutes down", "#Attempts", "#Failed", "#Per 5 min", "#Account faults", "#TTFT p50", "#TTFT p95"]))
        tbody {
            @for row in &report.rows {
                tr {
                    th { (catalog.provider_name(&row.provider)) }
                    (cx.mesh_cell(&row.region))
                    td.num { (format::or_dash(row.uptime, format::uptime)) }
                    td {
                        @match row.meets_target {
                            Some(true) => (ui::state("ok", "Met")),
                            Some(false) => (ui::state("bad", "Missed")),
                            None => (ui::state("none", "Too little evidence")),
                        }
                    }
                    td.num { (format::percent(row.coverage)) }
                    td.num { (format!("{:.1}", row.down_seconds as f64 / 60.0)) }
                    td.num { (count(cx, row.attempts)) }
                    td.num { (format::or_dash(row.failed_share, format::percent)) }
                    td.num { (format::or_dash(row.interval_error_rate, format::percent)) }
                    td.num { (count(cx, row.account_faults)) }
                    @for millis in [row.first_token_p50_ms, row.first_token_p95_ms] { td.num { (format::or_dash(millis, format::latency)) } }
                }
            }
        }
    };
    if report.rows.is_empty() {
        ui::empty("Nothing is recorded for these days", "A request shows here within two minutes.")
    } else {
        ui::table("Uptime by provider", rows)
    }
}

fn incidents(cx: &Context<'_>, catalog: &Catalog, report: &UptimeReport) -> Markup {
    let all = report.incidents();
    let rows = html! {
        (cx.head(&["Started", "Ended", "Provider", "Region", "Down for", "Cause", "Endpoints and request IDs", "#Saved", "#Lost"]))
        tbody {
            @for (provider, region, incident) in &all {
                tr {
                    @for at in [incident.start_ms, incident.end_ms] { td { (format::utc(at, "%b %-d, %H:%M:%S")) } }
                    td { (super::incidents::providers(catalog, provider, incident)) }
                    (cx.mesh_cell(region))
                    td { (format::duration(incident.down_seconds)) }
                    td.wrap { (cause(incident)) small { (incident.evidence) } small { (incident.responses.join(", ").replace('_', " ")) } }
                    td.wrap {
                        @for name in &incident.endpoints { div { (name) } }
                        @for id in &incident.request_ids { small { (id) } }
                    }
                    @for requests in [incident.saved, incident.lost] { td.num { (count(cx, requests)) } }
                }
            }
        }
    };
    if all.is_empty() { ui::empty("No incidents", "No endpoint was found to be down.") } else { ui::table("Incidents by time", rows) }
}

fn error_periods(cx: &Context<'_>, catalog: &Catalog, report: &UptimeReport) -> Markup {
    if report.rows.iter().all(|row| row.error_intervals.is_empty()) {
        return ui::empty("None", "No provider has failed so many attempts.");
    }
    let rows = html! {
        (cx.head(&["From", "To", "Provider", "Region", "#Attempts", "#Failed"]))
        tbody {
            @for row in &report.rows {
                @for (end_ms, sum) in row.error_periods() {
                    tr {
                        @for at in [sum.start_ms, end_ms] { td { (format::utc(at, "%b %-d, %H:%M")) } }
                        td { (catalog.provider_name(&row.provider)) }
                        (cx.mesh_cell(&row.region))
                        td.num { (format::grouped(sum.attempts)) }
                        td.num { (format::percent(sum.error_rate())) }
                    }
                }
            }
        }
    };
    ui::table("High error rates by provider", rows)
}

fn count(cx: &Context<'_>, count: u64) -> String {
    format::or_dash(cx.data.has_all_counts().then_some(count), format::grouped)
}

fn as_csv(report: &UptimeReport) -> String {
    csv::table(UptimeReport::COLUMNS, report.csv_rows().into_iter())
}

const METHOD: &str = "Uptime is 1 minus downtime divided by the time for which the provider was configured and watched, so time without requests is no \
    downtime. An endpoint is down from the first of at least three failures in a row, probes included, until a request succeeds. While other models are \
    served, its outage counts with its share of the requests. A response is evidence for 60 seconds, and coverage is the share of the time with evidence. \
    The rate per 5 minutes is the mean share of failed attempts over all such intervals. Clients' mistakes, faults of our network, and those of the \
    account such as rate limits are no failures. An outage of unknown cause is no downtime, but can keep a target from being met. Saved requests were served by failover; lost ones failed.";

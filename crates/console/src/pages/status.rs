//! The public status page: whether requests are served, and the state and uptime of providers.

use axum::response::{IntoResponse, Response};
use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::read::{FailureQuery, ProviderState, RegionState};
use tidegate_admin::{AdminError, Json, Result};
use tidegate_ledger::UnixMillis;
use tidegate_routing::OutageCause;

use super::health::incidents::{self, IncidentRow};
use super::matrix::{self, Present, ProviderRow};
use super::{failures, regions};
use crate::catalog::Catalog;
use crate::context::{Format, Visit};
use crate::data::Uptime;
use crate::ui::{self, format};
use crate::uptime::Span;

#[derive(Serialize)]
struct Status<'a> {
    updated_at: UnixMillis,
    demo: bool,
    verdict: OverallStatus,
    regions: Vec<Region<'a>>,
    providers: Vec<Row<'a>>,
    /// Of the last week, newest first.
    incidents: Vec<Incident<'a>>,
}

#[derive(Serialize)]
struct Region<'a> {
    region: &'a str,
    state: RegionState,
}

#[derive(Serialize)]
struct Incident<'a> {
    /// Several, unless the `cause` is the provider.
    provider: String,
    cause: OutageCause,
    region: &'a str,
    started_at: UnixMillis,
    /// 0 if it was only slow.
    down_seconds: u64,
    ongoing: bool,
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
enum OverallStatus {
    Operational,
    /// Other providers take over its requests.
    ProviderDown,
    /// One is blocked, throttled or degraded.
    ProviderImpaired,
    /// One is withdrawn, or has no edge left.
    RegionUnavailable,
    /// One is silent while a node does not respond. It may be cut off, and serve all its clients.
    RegionUnknown,
    /// Some have waited far beyond their time.
    RequestsWait,
    RequestsFail,
    /// No edge responds.
    Unknown,
}

#[derive(Serialize)]
struct Row<'a> {
    provider: &'a str,
    region: &'a str,
    state: ProviderState,
    uptime_90d: Option<f64>,
    coverage_90d: f64,
}

pub(crate) async fn page(visit: &Visit) -> Result<Response> {
    if !visit.app.config.status_page {
        return Err(AdminError::not_found("There is no such page. Check the address."));
    }
    // The reason for an error is not for the public.
    load(visit).await.map_err(|error| {
        if error.status.is_server_error() { AdminError::unavailable("unavailable", "Try again in a moment.") } else { error }
    })
}

async fn load(visit: &Visit) -> Result<Response> {
    let data = visit.app.demo().unwrap_or(&visit.app.recorded);
    let usage = data.regions().await.unwrap_or_default();
    let regions = data.region_names(&usage);
    let catalog = data.source.catalog()?.seen_by(None);
    let health = data.health()?;
    let history = data.uptime(Span::QUARTER, &catalog, &regions, visit.now_ms)?;
    let recent = data.failures(FailureQuery::default()).await?;
    let present = Present::of(&health).with(&recent);
    let mut public = matrix::by_provider(&catalog);
    public.retain(|_, offers| !offers.iter().all(|offer| catalog.is_tool_server(&offer.endpoint.model)));
    let mut providers = matrix::providers(&catalog, &regions, &present, &history);
    providers.retain(|row| public.contains_key(&*row.slug) && row.regions.iter().any(|cell| cell.uptime.is_some() || cell.in_use > 0));
    providers.sort_by_cached_key(ProviderRow::urgency);
    // The slowdowns of the last day are known by the minute.
    let day = data.uptime(Span::DAY, &catalog, &regions, visit.now_ms)?;
    let week = data.uptime(Span::WEEK, &catalog, &regions, visit.now_ms)?;
    let of = |history: &Uptime| -> Vec<IncidentRow> {
        let of_providers = public.values().flat_map(|offers| incidents::of_provider(offers, &regions, &present, history, visit.now_ms));
        let mut all: Vec<_> = of_providers.chain(incidents::of_network(&regions, &health, history, visit.now_ms)).collect();
        for IncidentRow { incident, .. } in &mut all {
            incident.evidence.clear();
            incident.providers.retain(|slug| public.contains_key(slug.as_str()));
        }
        all
    };
    let earlier = of(&week).into_iter().filter(|row| row.incident.end_ms <= day.start_ms);
    let mut incidents = incidents::newest(of(&day).into_iter().chain(earlier).collect());
    let cut = if incidents.len() > MOST_INCIDENTS { format!("The newest {MOST_INCIDENTS} of {}.", incidents.len()) } else { String::new() };
    incidents.truncate(MOST_INCIDENTS);
    let states = regions::all(&health, &usage, &recent);
    let has = |state: RegionState| states.iter().any(|row| row.state == state);
    let verdict = match providers.first().map(ProviderRow::urgency) {
        _ if recent.edges == 0 => OverallStatus::Unknown,
        _ if !failures::problems(&recent, &catalog, visit.now_ms).is_empty() => OverallStatus::RequestsFail,
        _ if recent.waiting.count > 0 => OverallStatus::RequestsWait,
        _ if has(RegionState::Withdrawn) || (has(RegionState::Silent) && recent.missing.is_empty()) => OverallStatus::RegionUnavailable,
        _ if has(RegionState::Silent) => OverallStatus::RegionUnknown,
        Some(ProviderState::Down) => OverallStatus::ProviderDown,
        Some(ProviderState::Unreachable | ProviderState::Blocked | ProviderState::Throttled | ProviderState::Degraded) => {
            OverallStatus::ProviderImpaired
        }
        _ => OverallStatus::Operational,
    };
    match visit.format()? {
        Format::Html => {}
        Format::Csv => return Err(AdminError::bad_request("This page has no CSV form. Use `format=json`.")),
        Format::Json => {
            let cells = providers.iter().flat_map(|row| row.regions.iter().map(|cell| (&*row.name, cell)));
            let rows = cells.map(|(provider, cell)| Row {
                provider,
                region: &cell.region,
                state: cell.state,
                uptime_90d: cell.uptime,
                coverage_90d: cell.coverage,
            });
            let incidents = incidents.iter().map(|row| Incident {
                provider: incidents::providers(&catalog, &row.provider, &row.incident),
                cause: row.incident.cause,
                region: &row.region,
                started_at: UnixMillis(row.incident.start_ms),
                down_seconds: row.incident.down_seconds,
                ongoing: row.ongoing,
            });
            let updated_at = UnixMillis(visit.now_ms);
            let providers = rows.collect();
            let incidents = incidents.collect();
            let regions = states.iter().map(|row| Region { region: &row.region, state: row.state }).collect();
            return Ok(Json(Status { updated_at, demo: data.is_demo(), verdict, regions, providers, incidents }).into_response());
        }
    }
    let rows = html! {
        thead { tr { th { "Provider" } (matrix::heads(&regions, &history)) } }
        tbody {
            @for row in &providers {
                tr {
                    th { (row.name) }
                    @for cell in &row.regions {
                        @let (class, label) = cell.words();
                        td.cell data-region=[cell.named_region()] { (cell.strip(&history)) p { (ui::state(class, label)) (cell.figures()) } }
                    }
                }
            }
        }
    };
    let (class, sentence) = match verdict {
        OverallStatus::Operational => ("ok", "No requests are failing, and no provider is down."),
        OverallStatus::ProviderDown => ("warn", "A provider is down. No requests are failing."),
        OverallStatus::ProviderImpaired => ("warn", "A provider does not work as it should. No requests are failing."),
        OverallStatus::RegionUnavailable => ("bad", "A region is unavailable. The others serve their requests."),
        OverallStatus::RegionUnknown => ("warn", "The status of a region is unknown. No requests are failing in the others."),
        OverallStatus::RequestsWait => ("warn", "Some requests wait for a provider that does not respond."),
        OverallStatus::RequestsFail => ("bad", "Some requests are failing."),
        OverallStatus::Unknown => ("bad", "The gateway does not report its status."),
    };
    let body = html! {
        div class={ "notice " (class) } { (ui::state(class, "")) p.text { strong { (sentence) } } }
        @if states.len() > 1 { (regions::notices(&states)) }
        p.note { "Updated " (format::time(visit.now_ms)) " UTC " @if data.is_demo() { span.tag.demo { "Demo data" } } }
        (ui::card("Uptime over 90 days", &matrix::legend(Span::QUARTER), html! { div.matrix { (ui::table(&matrix::title("provider", &regions), rows)) } }))
        (ui::card("Incidents of the last week", &cut, incident_table(visit, &catalog, &incidents)))
    };
    Ok(visit.bare_page("Provider status", html! { div.stack #live data-live { (body) } }).into_response())
}

fn incident_table(visit: &Visit, catalog: &Catalog, all: &[IncidentRow]) -> Markup {
    let rows = html! {
        (visit.head(&["Started", "Provider", "Region", "Duration", "What"]))
        tbody {
            @for row in all {
                tr { td { (format::time(row.incident.start_ms)) } td { (incidents::providers(catalog, &row.provider, &row.incident)) } (visit.mesh_cell(&row.region)) (incidents::cells(row)) }
            }
        }
    };
    if all.is_empty() { ui::empty("No incidents", "No provider was down or slow.") } else { ui::table("Incidents by time", rows) }
}

const MOST_INCIDENTS: usize = 10;

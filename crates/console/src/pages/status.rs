//! The public status page: whether requests are served, and the state and uptime of providers.

use axum::response::{IntoResponse, Response};
use maud::html;
use serde::Serialize;
use tidegate_admin::read::FailureQuery;
use tidegate_admin::{AdminError, Json, Result};
use tidegate_ledger::UnixMillis;
use tidegate_routing::ObservedState;

use super::failures;
use super::matrix::{self, Present};
use crate::context::{Format, Visit};
use crate::ui::{self, format};
use crate::uptime::Span;

#[derive(Serialize)]
struct Status<'a> {
    updated_at: UnixMillis,
    demo: bool,
    verdict: Verdict,
    providers: Vec<Row<'a>>,
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
enum Verdict {
    Operational,
    /// Other providers take over its requests.
    ProviderDown,
    RequestsFail,
    /// No edge responds.
    Unknown,
}

#[derive(Serialize)]
struct Row<'a> {
    provider: &'a str,
    region: &'a str,
    state: ObservedState,
    uptime_90d: Option<f64>,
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
    let regions = data.region_names(&data.regions().await.unwrap_or_default());
    let (catalog, health) = (data.source.catalog()?, data.health()?);
    let history = data.uptime(Span::QUARTER, &catalog, &regions, visit.now_ms)?;
    let mut providers = matrix::providers(&catalog, &regions, &Present::of(&health), &history);
    providers.retain(|row| row.regions.iter().any(|cell| cell.uptime.is_some() || cell.in_use > 0));
    let recent = data.failures(FailureQuery::default()).await?;
    let verdict = if recent.edges == 0 {
        Verdict::Unknown
    } else if !failures::problems(&recent, &catalog, visit.now_ms).is_empty() {
        Verdict::RequestsFail
    } else if providers.iter().flat_map(|row| &row.regions).any(|cell| cell.state == ObservedState::Down) {
        Verdict::ProviderDown
    } else {
        Verdict::Operational
    };
    match visit.format()? {
        Format::Html => {}
        Format::Csv => return Err(AdminError::bad_request("This page has no CSV form. Use `format=json`.")),
        Format::Json => {
            let cells = providers.iter().flat_map(|row| row.regions.iter().map(|cell| (&*row.name, cell)));
            let rows = cells.map(|(provider, cell)| Row { provider, region: &cell.region, state: cell.state, uptime_90d: cell.uptime });
            return Ok(Json(Status { updated_at: UnixMillis(visit.now_ms), demo: data.is_demo(), verdict, providers: rows.collect() })
                .into_response());
        }
    }
    let rows = html! {
        thead { tr { th { "Provider" } @for region in &regions { th { (region) } } } }
        tbody {
            @for row in &providers {
                tr {
                    th { (row.name) }
                    @for cell in &row.regions {
                        @let (class, label) = matrix::words(cell.state);
                        td.cell { (cell.strip(&history)) p { (ui::state(class, label)) (format::or_dash(cell.uptime, format::uptime)) } }
                    }
                }
            }
        }
    };
    let (class, sentence) = match verdict {
        Verdict::Operational => ("ok", "No requests are failing, and no provider is down."),
        Verdict::ProviderDown => ("warn", "A provider is down. No requests are failing."),
        Verdict::RequestsFail => ("bad", "Some requests are failing."),
        Verdict::Unknown => ("bad", "The gateway does not report its status."),
    };
    let body = html! {
        div class={ "notice " (class) } { (ui::state(class, "")) p.text { strong { (sentence) } } }
        p.note { "Updated " (format::time(visit.now_ms)) " UTC " @if data.is_demo() { span.tag.demo { "Demo data" } } }
        (ui::card("Uptime over 90 days", &matrix::legend(Span::QUARTER), ui::table("Uptime by provider and region", rows)))
    };
    Ok(visit.bare_page("Provider status", body).into_response())
}

//! The Overview page: current problems, whether the gateway or a provider causes them, and how routing reacted.

use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::Result;
use tidegate_admin::read::{
    CredentialRow, FailingRequests, FailureList, FindingRow, Minute, ProviderState, RegionRow, RegionState, WaitingRequests,
};
use tidegate_ledger::UsageTotals;

use super::expiring_keys::{self, ExpiringKey};
use super::matrix::{self, Present, ProviderRow};
use super::traffic::{Summary, Traffic};
use super::troubles::{self, Drain, Trouble};
use super::{breakdown, failures, gateway_faults, limited, marks, quality, setup, waiting};
use crate::access::Right;
use crate::catalog::Catalog;
use crate::context::{Context, Page};
use crate::market::{self, Measure, Ranked};
use crate::ui::charts::{self, Axis, Mark, Series};
use crate::ui::{self, format};
use crate::uptime::Span;

#[derive(Serialize)]
struct Overview {
    /// Most of them only for roles of the admin API.
    gateway_problems: Vec<String>,
    /// Requests that fail now.
    failing: Vec<FailingRequests>,
    /// Requests that wait beyond their time.
    waiting: WaitingRequests,
    /// Whose requests their limits reject now.
    limited: Option<String>,
    /// The number of edges that have said what their clients got. Without any, nothing is known.
    reporting_edges: u32,
    /// Providers that are down.
    outages: Vec<Trouble>,
    /// Providers that are blocked, throttled or degraded.
    impaired: Vec<Trouble>,
    /// Endpoints whose responses are unusable or overpriced.
    quality_incidents: Vec<FindingRow>,
    drains: Vec<Drain>,
    drained_regions: Vec<RegionRow>,
    expiring_keys: Vec<ExpiringKey>,
    minutes: Vec<Minute>,
    /// Drains and changes of the configuration, newest first. Only for roles of the admin API.
    marks: Vec<Mark>,
    last_24_hours: Option<Summary>,
    hours_ms: Vec<u64>,
    requests_by_provider: Vec<Series>,
    /// Those with problems first, then the busiest.
    providers: Vec<ProviderRow>,
    models: Vec<Ranked>,
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let catalog = cx.catalog()?;
    let regions = cx.region_names();
    let traffic = cx.optional("Usage", Traffic::load(cx).await);
    let health = cx.data.health()?;
    let history = cx.uptime(Span::DAY, &catalog)?;
    let plane = if cx.may(Right::ReadMesh) { cx.optional("The cluster's status", cx.data.control_plane().await).flatten() } else { None };
    let recent = cx.recent().await;
    let mut gateway_problems = gateway_faults::all(plane.as_deref(), &super::regions::all(&health, &cx.regions, &recent), &recent);
    if cx.rights.has(Right::ReadMesh) {
        gateway_problems.extend(health.table.credentials_out.iter().map(rejected_credential));
    }
    gateway_problems.extend(failures::of_processes(cx, &recent));
    let present = Present::of_viewer(&health).with(&recent);
    let (outages, impaired) =
        troubles::all(cx, &catalog, &health, &present, &history, &recent).into_iter().partition(|one| one.state <= ProviderState::Down);
    let (requests_by_provider, models) = traffic.as_ref().map(|traffic| busiest(traffic, &catalog)).unwrap_or_default();
    let mut providers = matrix::providers(&catalog, &regions, &present, &history);
    providers.sort_by_cached_key(|row| {
        (row.urgency(), requests_by_provider.iter().position(|series| series.name == row.name).unwrap_or(usize::MAX))
    });
    providers.truncate(8);
    let data = Overview {
        gateway_problems,
        failing: failures::problems(&recent, &catalog, cx.now_ms),
        waiting: recent.waiting.clone(),
        limited: limited::sentence(cx, &recent.limited).await,
        reporting_edges: recent.edges,
        quality_incidents: quality::findings(&health.table.quality, u64::MAX),
        drains: troubles::drains(&catalog, &regions, &present),
        drained_regions: health.table.regions.iter().filter(|row| row.state == RegionState::Drained).cloned().collect(),
        expiring_keys: expiring_keys::load(cx).await,
        minutes: recent.minutes.clone(),
        marks: marks::since(cx, history.start_ms).await,
        outages,
        impaired,
        last_24_hours: traffic.as_ref().map(Traffic::summary),
        hours_ms: traffic.as_ref().map(|traffic| traffic.starts_ms.clone()).unwrap_or_default(),
        requests_by_provider,
        providers,
        models,
    };
    cx.respond(&data, None, || Page {
        title: "Overview".into(),
        body: html! {
            div.stack #live data-live {
                (setup::notice(cx, traffic.as_ref().is_some_and(|traffic| traffic.total.requests == 0)))
                (verdict(cx, &catalog, &data, &recent))
                @if let Some(traffic) = &traffic { (traffic.tiles()) }
                @if data.reporting_edges > 0 { (failures::cards(cx, &recent, &data.marks)) }
                (ui::card("Requests per hour", "By the provider that served them. The last hour is not over.", hourly(&data)))
                // A column for each region needs the whole width.
                div.columns[regions.len() <= 1].stack[regions.len() > 1] {
                    (ui::card("Providers", "", provider_table(cx, &data, &regions)))
                    (ui::card("Models, 24 h", "", model_table(cx, &data)))
                }
            }
        },
        command: "tidegate top".into(),
        ..Page::default()
    })
}

fn rejected_credential(row: &CredentialRow) -> String {
    format!(
        "{} rejects the credential `{}`: {}. Replace it, or top up the account.",
        row.provider,
        row.credential,
        row.reason.replace('_', " ")
    )
}

/// Requests per hour of the busiest providers, and the models with the most tokens.
fn busiest(traffic: &Traffic, catalog: &Catalog) -> (Vec<Series>, Vec<Ranked>) {
    let provider = |group: &crate::data::Group| Some(catalog.offer(&group.names[0]).map_or(charts::OTHERS, |offer| offer.provider_name));
    let mut providers = market::Window::new();
    let mut models = market::Window::new();
    for groups in &traffic.hours {
        breakdown::window(groups, provider)
            .into_iter()
            .for_each(|(name, market_totals)| *providers.entry(name).or_default() += market_totals);
        breakdown::window(groups, |group| Some(&group.names[1]))
            .into_iter()
            .for_each(|(name, market_totals)| *models.entry(name).or_default() += market_totals);
    }
    providers.remove(charts::OTHERS);
    let providers = market::rank(&[providers], Measure::Requests);
    let served = |totals: &UsageTotals| totals.requests.saturating_sub(totals.failed) as f64;
    let mut series = breakdown::series(&traffic.hours, providers.iter().map(|row| &*row.name), provider, served);
    let failed = |totals: UsageTotals| totals.failed + totals.unavailable;
    if failed(traffic.total) > 0 {
        let values = traffic.hours.iter().map(|groups| Some(failed(breakdown::sum(groups.iter())) as f64)).collect();
        series.push(Series { name: charts::FAILED.to_owned(), values });
    }
    (series, market::rank(&[models], Measure::Tokens).into_iter().take(8).collect())
}

/// Green only if all edges say that their clients are served, and nothing else is wrong.
fn verdict(cx: &Context<'_>, catalog: &Catalog, data: &Overview, recent: &FailureList) -> Markup {
    let is_unserved = data.drains.iter().any(|drain| !drain.unserved_models.is_empty());
    let has_trouble = !data.outages.is_empty() || !data.impaired.is_empty() || !data.quality_incidents.is_empty();
    let is_well = data.gateway_problems.is_empty() && data.failing.is_empty() && data.waiting.count == 0 && !has_trouble && !is_unserved;
    let failed: u64 = recent.failures.iter().map(|failure| failure.requests).sum();
    html! {
        (failures::banners(cx, &data.failing, recent))
        (waiting::notice(cx, &data.waiting))
        @for problem in &data.gateway_problems {
            div.notice.warn { (ui::state("warn", "")) p.text { strong { "Gateway: " } (ui::message(problem)) } }
        }
        (troubles::banners(cx, &data.outages, recent))
        (troubles::banners(cx, &data.impaired, recent))
        (quality::banners(cx, catalog, &data.quality_incidents))
        @if recent.edges == 0 {
            div.notice.bad { (ui::state("bad", "")) p.text { strong { "No edge responds." } " Whether requests are served is unknown." } }
        } @else if is_well && !recent.missing.is_empty() {
            div.notice.warn { (ui::state("warn", "")) p.text { strong { "Only part of the gateway reports." } " The edges that respond serve their requests." } }
        } @else if is_well {
            div.notice.ok {
                (ui::state("ok", ""))
                p.text {
                    strong { @if failed == 0 { "No requests are failing, and no provider is down." } @else { "Requests are served, and no provider is down." } }
                    @if failed > 0 { " " (format::count(failed as usize, "request")) " failed in the last 2 minutes." }
                    @if cx.may(Right::ReadMesh) && !cx.is_one_server() { " The control plane has a leader, and all edges follow it." }
                }
                @if failed > 0 && cx.rights.has(Right::Details) { a.button href=(cx.link("/requests").with("outcome", "unserved")) { "Show requests" } }
            }
        }
        @if let Some(sentence) = &data.limited { (limited::notice(cx, sentence)) }
        (super::regions::notices(&data.drained_regions))
        (troubles::drain_notices(cx, &data.drains))
        (expiring_keys::banner(&data.expiring_keys))
    }
}

fn hourly(data: &Overview) -> Markup {
    html! {
        @if data.requests_by_provider.is_empty() {
            (ui::empty("No requests in the last 24 hours", "Send one from the Playground, or copy a snippet from a model's page."))
        } @else {
            (charts::legend(&data.requests_by_provider))
            (charts::stacked("Requests per hour by provider", &Axis::of(&data.hours_ms).with_marks(&data.marks), &data.requests_by_provider, format::compact))
        }
    }
}

fn provider_table(cx: &Context<'_>, data: &Overview, regions: &[String]) -> Markup {
    let rows = html! {
        thead { tr { th { "Provider" } @for region in regions { th { (matrix::heading(region, "State")) } } th.num { "Uptime, 24 h" } } }
        tbody {
            @for row in &data.providers {
                @let bars: Vec<_> = row.regions.iter().flat_map(|cell| cell.bars.iter().copied()).collect();
                tr {
                    th { a href=(cx.link_to("/health", &row.slug)) { (row.name) } }
                    @for cell in &row.regions { td { (cell.label()) } }
                    td.num { (format::or_dash(crate::uptime::overall(&bars), format::uptime)) }
                }
            }
        }
    };
    html! {
        @if data.providers.is_empty() { (ui::empty("No providers are configured", "Add one under Settings, or under `providers` in your file.")) }
        @else { (ui::table("Providers by region", rows)) a href=(cx.link("/health")) { "All providers" } }
    }
}

fn model_table(cx: &Context<'_>, data: &Overview) -> Markup {
    let rows = html! {
        (ui::head(&["Model", "(Share of tokens)", "#Tokens", "#Cost"]))
        tbody.dense {
            @for row in &data.models {
                tr {
                    td { a href=(cx.link_to("/models", &row.name)) { (row.name) } }
                    td.wide-cell { (charts::meter(row.totals.tokens as f64 / data.models[0].totals.tokens.max(1) as f64, "c0")) }
                    td.num { (format::compact(row.totals.tokens as f64)) }
                    td.num { (ui::money(row.totals.spend)) }
                }
            }
        }
    };
    html! {
        @if data.models.is_empty() { (ui::empty("No model was used", "Models appear here with their first request.")) }
        @else { (ui::table("Most used models", rows)) a href=(cx.link("/rankings")) { "Rankings" } }
    }
}

//! The endpoints of one provider, and the forms that drain and pin them.

use std::collections::BTreeSet;

use axum::response::Response;
use http::Method;
use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::api::requests::{Action, NewOverride, OnlyReason};
use tidegate_admin::api::{Effect, TargetKind};
use tidegate_admin::read::{FindingRow, OverrideEntry, ProviderState};
use tidegate_admin::{AdminError, Result, Role};

use super::incidents::{self, IncidentRow};
use crate::access::Right;
use crate::catalog::{Catalog, Offer};
use crate::context::{Confirmation, Context, Page};
use crate::data::Uptime;
use crate::pages::effects;
use crate::pages::matrix::{self, Cell, Present, SPANS};
use crate::pages::quality::{self, Valid};
use crate::params::{Choice, choice, query_string};
use crate::ui::{self, Paging, format};

#[derive(Serialize)]
struct Provider {
    slug: String,
    name: String,
    start_ms: u64,
    bar_ms: u64,
    /// One page of them.
    endpoints: Vec<EndpointRow>,
    incidents: Vec<IncidentRow>,
    quality_incidents: Vec<FindingRow>,
    /// Only for roles of the admin API.
    overrides: Vec<OverrideEntry>,
}

#[derive(Serialize)]
struct EndpointRow {
    name: String,
    model: String,
    regions: Vec<Cell>,
    valid_responses: Option<Valid>,
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let span = cx.query.choice("range", &SPANS)?.unwrap_or(SPANS[1]);
    let catalog = cx.catalog()?;
    let regions = cx.region_names();
    let health = cx.data.health()?;
    let mut offers: Vec<Offer<'_>> = catalog.offers().filter(|offer| offer.provider == cx.name).collect();
    let name =
        offers.first().ok_or_else(|| AdminError::not_found("No endpoint has this provider. Provider health lists all."))?.provider_name;
    let recent = cx.recent().await;
    let present = Present::of_viewer(&health).with(&recent);
    let history = cx.uptime(span.value, &catalog)?;
    let worst = |offer: &Offer<'_>| regions.iter().map(|region| present.shown(*offer, region)).fold(ProviderState::Up, Ord::min);
    offers.sort_by_cached_key(|offer| (worst(offer), offer.endpoint.name.clone()));
    let detours = cx.data.detours(history.start_ms, &recent);
    let paging = Paging::new(cx.query.number("page")?, 50, offers.len());
    let row = |offer: &Offer<'_>| EndpointRow {
        name: offer.endpoint.name.to_string(),
        model: offer.endpoint.model.to_string(),
        regions: regions.iter().map(|region| Cell::of(&[*offer], region, &present, &history)).collect(),
        valid_responses: cx.data.valid(&[*offer]),
    };
    let mut quality_incidents = quality::findings(&health.table.quality, history.start_ms);
    quality_incidents.retain(|row| row.provider == cx.name);
    let is_shown =
        |entry: &&OverrideEntry| cx.rights.has(Right::ReadMesh) && offers.iter().any(|offer| matrix::covers(&entry.spec, *offer));
    let mut all = incidents::of_network(&regions, &health, &history, cx.now_ms);
    all.retain(|row| row.incident.providers.contains(&cx.name));
    all.extend(incidents::of_provider(&offers, &regions, &present, &history, cx.now_ms));
    let data = Provider {
        slug: cx.name.clone(),
        name: name.to_owned(),
        start_ms: history.start_ms,
        bar_ms: span.value.bar_ms(),
        endpoints: paging.of(&offers).iter().map(row).collect(),
        incidents: incidents::with_impact(cx, all, &detours, Some(&cx.name)),
        quality_incidents,
        overrides: health.overrides.iter().filter(is_shown).cloned().collect(),
    };
    cx.respond(&data, None, || Page {
        title: data.name.clone(),
        note: format::count(offers.len(), "endpoint"),
        controls: ui::tabs("Time range", &cx.here(), "range", &SPANS, span.name),
        body: html! {
            div.stack #live data-live {
                @if !data.overrides.is_empty() { div.stack { @for entry in &data.overrides { (in_force(cx, entry)) } } }
                (ui::card(&matrix::title("endpoint", &regions), &matrix::legend(span.value), html! { (table(cx, &data, &regions, &history)) (paging.links(&cx.here())) }))
                (incidents::card(cx, &catalog, &data.incidents, span.value))
                (quality::incidents(cx, &catalog, &data.quality_incidents))
            }
            @if cx.may(Right::Operate) { (form(cx, &data, &regions, &without_alternative(&catalog, &offers, &regions, &present))) }
        },
        command: "tidegate health".into(),
    })
}

fn table(cx: &Context<'_>, data: &Provider, regions: &[String], history: &Uptime) -> Markup {
    let rows = html! {
        thead { tr { th { "Endpoint" } (matrix::heads(regions, history)) th.num { "Tokens/s" } th.num { "Valid, 24 h" } } }
        tbody {
            @for row in &data.endpoints {
                tr {
                    th { a href=(cx.link_to("/models", &row.model)) { (row.model) } small { (row.name) } }
                    @for cell in &row.regions { (cell.render(history)) }
                    td.num { (format::or_dash(matrix::median(row.regions.iter().filter_map(|cell| cell.tokens_per_second_p50)), format::compact)) }
                    td.num { (quality::share(row.valid_responses)) }
                }
            }
        }
    };
    html! { div.matrix { (ui::table(&matrix::title("endpoint", regions), rows)) } }
}

fn in_force(cx: &Context<'_>, OverrideEntry { name, spec, .. }: &OverrideEntry) -> Markup {
    let done = match spec.action {
        Effect::Drain => "drained",
        Effect::Pin => "pinned",
        _ => "disabled",
    };
    html! {
        div.notice.warn {
            p.text {
                strong { (spec.target) " is " (done) @if !cx.is_one_server() { " in " (spec.region.as_deref().unwrap_or("all regions")) } }
                @if let Some(at) = spec.expires_at { " until " (format::time(at.saturating_mul(1_000))) }
                small { (spec.reason) " · " (format::actor(&spec.actor)) }
            }
            @if cx.may(Right::Operate) {
                (ui::inline_form(&cx.link("/overrides/lift"), &[("name", name), ("provider", &cx.name)], "Reason for lifting it", html! { button { "Lift" } }))
            }
        }
    }
}

/// The models of these endpoints that no other provider can serve now, in at least one region.
fn without_alternative<'a>(catalog: &Catalog, offers: &[Offer<'a>], regions: &[String], present: &Present<'_>) -> Vec<&'a str> {
    use ProviderState::{Blocked, Down, Drained, Unreachable};
    let is_last = |offer: &&Offer<'_>| {
        let others = || catalog.offers_of(&offer.endpoint.model).filter(|other| other.provider != offer.provider);
        others().next().is_none()
            || regions
                .iter()
                .any(|region| others().all(|other| [Unreachable, Down, Blocked, Drained].contains(&present.shown(other, region))))
    };
    offers.iter().filter(is_last).map(|offer| &*offer.endpoint.model).collect::<BTreeSet<_>>().into_iter().collect()
}

fn form(cx: &Context<'_>, data: &Provider, regions: &[String], last_for: &[&str]) -> Markup {
    let fields = html! {
        @if !last_for.is_empty() {
            p.notice.warn.whole { (data.name) " is the last provider of " (format::list(last_for, 3)) ". Requests for such a model fail while its endpoint is drained." }
        }
        input type="hidden" name="provider" value=(data.slug);
        (ui::field("Target", html! { select name="endpoint" { option value="" { "All endpoints" } @for row in &data.endpoints { option { (row.name) } } } }))
        @if !cx.is_one_server() {
            (ui::field("Region", html! {
                select name="region" { option value="" { "All regions" } @for region in regions { option selected[cx.query.get("region") == Some(region)] { (region) } } }
            }))
        }
        (ui::field("For", html! { select name="for" { @for duration in DURATIONS { option value=(duration.name) { (duration.label) } } } }))
    };
    let buttons =
        html! { div.actions { button.primary name="action" value="drain" { "Drain" } button name="action" value="pin" { "Pin" } } };
    let note = "A drained endpoint gets no new requests; running ones finish. A pinned one stays in use whatever its health.";
    html! { div #override { (ui::card("Drain or pin", note, ui::change_form(&cx.link("/overrides"), fields, buttons))) } }
}

pub(crate) async fn put_override(cx: &Context<'_>) -> Result<Response> {
    let provider = cx.form.required("provider")?;
    let (kind, target) = cx.form.get("endpoint").map_or((TargetKind::Provider, provider), |endpoint| (TargetKind::Endpoint, endpoint));
    let seconds = cx.form.choice("for", &DURATIONS)?.and_then(|duration| duration.value);
    let actions = [Action::Drain, Action::Pin, Action::Disable].map(|action| choice(action.as_str(), "", action));
    let action = cx.form.choice("action", &actions)?.ok_or_else(|| AdminError::bad_request("`action` is `drain` or `pin`."))?.value;
    let region = cx.form.text("region").unwrap_or_default();
    let is_target =
        |offer: &Offer<'_>| if kind == TargetKind::Provider { offer.provider == target } else { *offer.endpoint.name == *target };
    if action != Action::Pin
        && let Some(effect) = effects::of_stopping(cx, is_target)
        && let Some(page) = cx.ask(Confirmation {
            title: format!("Drain {target}"),
            effect,
            background: Markup::default(),
            button: "Drain",
            back: cx.link_to("/health", provider),
        })
    {
        return Ok(page);
    }
    let body = NewOverride { kind, target: target.to_owned(), action, region, expires_in_seconds: seconds, ..NewOverride::default() };
    cx.change(Role::Operator, Method::PUT, "/overrides", body).await?;
    Ok(cx.redirect(&cx.link_to("/health", provider)))
}

pub(crate) async fn lift_override(cx: &Context<'_>) -> Result<Response> {
    let back = cx.link_to("/health", cx.form.required("provider")?);
    let path = format!("/overrides?{}", query_string([("name", cx.form.required("name")?)]));
    cx.change(Role::Operator, Method::DELETE, &path, OnlyReason::default()).await?;
    Ok(cx.redirect(&back))
}

const DURATIONS: [Choice<Option<u64>>; 4] = [
    choice("1h", "1 hour", Some(3_600)),
    choice("8h", "8 hours", Some(28_800)),
    choice("24h", "24 hours", Some(86_400)),
    choice("lifted", "Until it is lifted", None),
];

//! What guardrails, the response cache, classes and MCP servers have done.

use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::Result;
use tidegate_admin::read::Activity;
use tidegate_ledger::{Facet, Money, RESPONSE_CACHE};

use super::breakdown::sum;
use crate::access::Right;
use crate::catalog::Catalog;
use crate::context::{Context, Page};
use crate::data::{Groups, Slice};
use crate::market::ratio;
use crate::ui::{self, charts, format};

#[derive(Serialize)]
struct Policies {
    /// Of the last 30 days, the highest savings first.
    cache: Vec<CachedModel>,
    /// The counters of the edges. They are those of all organisations, so only roles of the admin API get them.
    activity: Option<Activity>,
}

#[derive(Serialize)]
struct CachedModel {
    model: String,
    requests: u64,
    hits: u64,
    saved_usd: String,
    #[serde(skip)]
    saved: Money,
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let catalog = cx.catalog()?;
    let days = cx.last_30_days();
    let used = cx.optional("Usage", cx.data.usage(&Slice::days(&[Facet::Model, Facet::Provider]), &days).await);
    let activity = cx.data.activity().await;
    match &activity {
        Some(activity) if !activity.missing.is_empty() => cx.lacks(format!("No counts from {}.", format::list(&activity.missing, 5))),
        Some(Activity { edges: 0, .. }) => {
            cx.lacks("No edge responds, so the counts of guardrails, classes and tools are missing.".to_owned())
        }
        Some(_) | None => {}
    }
    let data = Policies { cache: used.as_deref().map(cached_models).unwrap_or_default(), activity };
    let requests = |name: &str, value: &str, label: &str| {
        html! { @if cx.rights.has(Right::Details) { p { a href=(cx.link("/requests").with(name, value)) { (label) } } } }
    };
    let counted = match data.activity {
        Some(_) => cx.say("Counts are since the server started.", "Counts are since the edges started."),
        None => "The counts include all organizations, so they need an admin role such as `viewer`.",
    };
    cx.respond(&data, None, || Page {
        title: "Policies and tools".into(),
        body: html! {
            (ui::card("Guardrail findings", counted, html! {
                @if let Some(activity) = &data.activity { (findings(&catalog, activity)) }
                (requests("outcome", "flagged", "Requests with findings"))
            }))
            (ui::card("Response cache, 30 days", "Savings are what the hits would have cost.", html! {
                @if used.is_some() { (cache(cx, &data.cache)) }
                (requests("outcome", "cached", "Requests that it served"))
            }))
            (ui::card("Classes", counted, classes(cx, &catalog, data.activity.as_ref())))
            (ui::card("MCP tools", counted, html! {
                @if let Some(activity) = &data.activity { (tools(cx, &catalog, activity)) }
                (requests("kind", "mcp", "Calls of MCP servers"))
            }))
        },
        ..Page::default()
    })
}

fn cached_models(used: &[Groups]) -> Vec<CachedModel> {
    let mut groups: Vec<_> = used.iter().flat_map(|groups| groups.iter()).collect();
    groups.sort_by_key(|group| &group.names[0]);
    let model = |groups: &[&crate::data::Group]| {
        let hits = sum(groups.iter().copied().filter(|group| *group.names[1] == *RESPONSE_CACHE));
        (hits.requests > 0).then(|| CachedModel {
            model: groups[0].names[0].to_string(),
            requests: sum(groups.iter().copied()).requests,
            hits: hits.requests,
            saved_usd: hits.cache_savings.to_string(),
            saved: hits.cache_savings,
        })
    };
    let mut models: Vec<CachedModel> = groups.chunk_by(|a, b| a.names[0] == b.names[0]).filter_map(model).collect();
    models.sort_by_key(|model| std::cmp::Reverse(model.saved));
    models
}

fn cache(cx: &Context<'_>, models: &[CachedModel]) -> Markup {
    let rows = html! {
        (ui::head(&["Model", "Hit rate", "#Requests", "#Hits", "#Saved"]))
        tbody.dense {
            @for row in models {
                @let rate = ratio(row.hits as f64, row.requests as f64).unwrap_or_default();
                tr {
                    td { a href=(cx.link_to("/models", &row.model)) { (row.model) } }
                    td.wide-cell { (charts::meter(rate, "c0")) small { (format::percent(rate)) } }
                    @for count in [row.requests, row.hits] { td.num { (format::grouped(count)) } }
                    td.num { (ui::money(row.saved)) }
                }
            }
        }
        tfoot { tr {
            td colspan="3" { "Total" }
            td.num { (format::grouped(models.iter().map(|row| row.hits).sum())) }
            td.num { (ui::money(models.iter().map(|row| row.saved).sum())) }
        } }
    };
    if models.is_empty() {
        ui::empty("No hits", "A request asks for the cache with a header, or its key has `rules.cache: always`.")
    } else {
        ui::table("Cache hits by model", rows)
    }
}

fn findings(catalog: &Catalog, activity: &Activity) -> Markup {
    let idle = catalog.policies.guardrails.iter().filter(|(name, _)| !activity.findings.iter().any(|(kind, _)| kind.guardrail == *name));
    let rows = html! {
        (ui::head(&["Guardrail", "Action", "Detector", "Found in", "#Values"]))
        tbody.dense {
            @for (kind, count) in &activity.findings {
                tr { th { (kind.guardrail) } td { (kind.action) } td { (kind.detector.replace('_', " ")) } td { (kind.direction) "s" } td.num { (format::grouped(*count)) } }
            }
            @for (name, action) in idle { tr { th { (name) } td { (action) } td { (format::DASH) } td { (format::DASH) } td.num { (count(activity, 0)) } } }
        }
    };
    if catalog.policies.guardrails.is_empty() && activity.findings.is_empty() {
        return ui::empty("No guardrails", "Add one under Settings, and name it in `rules.guardrails` of the defaults or a team.");
    }
    ui::table("Findings by guardrail", rows)
}

fn classes(cx: &Context<'_>, catalog: &Catalog, activity: Option<&Activity>) -> Markup {
    let chosen = |activity: &Activity, class: &str, model: &str| {
        let events = activity.events.iter().filter(|(event, _)| event.feature == "class" && event.name == class && event.result == model);
        count(activity, events.map(|(_, count)| count).sum())
    };
    let rows = html! {
        (ui::head(&["Class", "Model", "#Endpoints", "#Requests"][..3 + usize::from(activity.is_some())]))
        tbody.dense {
            @for (class, models) in &catalog.policies.classes {
                @for (at, name) in models.iter().enumerate() {
                    @let model = catalog.snapshot.model(name).map_or(name.as_str(), |model| catalog.snapshot.models()[model.get()].slug());
                    tr {
                        @if at == 0 { th rowspan=(models.len()) { "auto/" (class) } }
                        td.indent { a href=(cx.link_to("/models", model)) { (name) } }
                        td.num { (catalog.offers_of(model).count()) }
                        @if let Some(activity) = activity { td.num { (chosen(activity, class, model)) } }
                    }
                }
            }
        }
    };
    let advice = "A class is a list of models under one name, such as `auto/coding`. Add one under Settings.";
    if catalog.policies.classes.is_empty() { ui::empty("No classes", advice) } else { ui::table("Models by class", rows) }
}

fn tools(cx: &Context<'_>, catalog: &Catalog, activity: &Activity) -> Markup {
    let servers = catalog.offers().filter(|offer| catalog.is_tool_server(&offer.endpoint.model)).map(|offer| offer.provider);
    let unlisted: Vec<&str> = servers.filter(|server| !activity.tools.iter().any(|(name, _)| name.server == *server)).collect();
    let rows = html! {
        (ui::head(&["Server", "Tool", "Definition changed", "#Calls"]))
        tbody.dense {
            @for (name, used) in activity.tools.iter().take(MOST_TOOLS) {
                tr {
                    th { a href=(cx.link_to("/health", &name.server)) { (name.server) } }
                    td.clip { (name.tool) }
                    td { (format::or_dash(used.changed_at, |at| format::time(at.saturating_mul(1_000)))) }
                    td.num { (format::grouped(used.calls)) }
                }
            }
            @for server in &unlisted { tr { th { a href=(cx.link_to("/health", server)) { (server) } } td.muted colspan="3" { "No client has listed its tools yet" } } }
        }
    };
    html! {
        @if activity.tools.is_empty() && unlisted.is_empty() { (ui::empty("No MCP servers", "Add one under Settings.")) } @else { (ui::table("Tools by server", rows)) }
        @if activity.tools.len() > MOST_TOOLS { p.note { "These are the first " (MOST_TOOLS) ". The JSON has all." } }
    }
}

/// Without an edge, zero would be a guess.
fn count(activity: &Activity, count: u64) -> String {
    format::or_dash((activity.edges > 0).then_some(count), format::grouped)
}

const MOST_TOOLS: usize = 300;

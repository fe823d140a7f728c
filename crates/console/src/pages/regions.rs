//! Whether each region takes clients, and the form that drains one.

use std::collections::BTreeMap;

use axum::response::Response;
use http::Method;
use maud::{Markup, html};
use tidegate_admin::api::TargetKind;
use tidegate_admin::api::requests::{Action, NewOverride, OnlyReason};
use tidegate_admin::read::{FailureList, Health, OverrideEntry, RegionProgress, RegionRow, RegionState};
use tidegate_admin::{AdminError, Result, Role};

use crate::access::Right;
use crate::context::Context;
use crate::params::query_string;
use crate::ui::{self, format};

/// The regions that have edges or have lately lost them, by name. One is silent if none of them has just responded.
pub(super) fn all(health: &Health, usage: &[RegionProgress], recent: &FailureList) -> Vec<RegionRow> {
    let named = |region: &String| RegionRow { region: region.clone(), ..RegionRow::default() };
    let with_edges = usage.iter().filter(|one| !one.edges_behind.is_empty()).map(|one| &one.region).chain(recent.edges_by_region.keys());
    let rows = with_edges.map(named).chain(health.table.regions.iter().cloned());
    let by_name: BTreeMap<String, RegionRow> = rows.map(|row| (row.region.clone(), row)).collect();
    let judged = by_name.into_values().map(|row| {
        let state = match row.state {
            RegionState::Drained => RegionState::Drained,
            _ if edges(recent, &row.region) == 0 => RegionState::Silent,
            RegionState::Withdrawn => RegionState::Withdrawn,
            RegionState::Serving | RegionState::Silent => RegionState::Serving,
        };
        RegionRow { state, ..row }
    });
    judged.collect()
}

/// How many edges of a region have responded.
fn edges(recent: &FailureList, region: &str) -> u32 {
    recent.edges_by_region.get(region).copied().unwrap_or(0)
}

/// The class, the label and the meaning of a state.
fn words(state: RegionState) -> (&'static str, &'static str, &'static str) {
    match state {
        RegionState::Serving => ("ok", "Serving", ""),
        RegionState::Withdrawn => ("bad", "Withdrawn", "It reaches no provider, and asks the load balancer to send clients elsewhere."),
        RegionState::Drained => ("off", "Drained", "An operator has asked the load balancer to send clients elsewhere."),
        RegionState::Silent => ("warn", "Silent", "None of its edges is heard. They may still serve their clients."),
    }
}

/// One for each of these regions that does not serve. They suit the public.
pub(super) fn notices(regions: &[RegionRow]) -> Markup {
    html! {
        @for row in regions.iter().filter(|row| row.state != RegionState::Serving) {
            @let (class, _, meaning) = words(row.state);
            div.notice.warn { (ui::state(class, "")) p.text { strong { "The region " (row.region) " is " (row.state.label()) "." } " " (meaning) } }
        }
    }
}

pub(super) fn table(regions: &[RegionRow], recent: &FailureList) -> Markup {
    let rows = html! {
        (ui::head(&["Name", "State", "#Edges"]))
        tbody {
            @for row in regions {
                @let (class, label, meaning) = words(row.state);
                @let note = row.fault.as_ref().map_or(meaning, |fault| &fault.evidence);
                tr {
                    th { (row.region) }
                    td.wrap { (ui::state(class, label)) @if !note.is_empty() { small { (note) } } }
                    td.num { (format::or_dash(recent.edges_by_region.get(&row.region), ToString::to_string)) }
                }
            }
        }
    };
    ui::table("Regions with edges", rows)
}

/// Who has drained each region and why, with the form that ends that.
pub(super) fn drains(cx: &Context<'_>, health: &Health) -> Markup {
    html! {
        @for OverrideEntry { spec, .. } in health.overrides.iter().filter(|entry| entry.spec.kind == TargetKind::Region) {
            div.notice.warn {
                p.text { strong { "The region " (spec.target) " is drained" } small { (spec.reason) " · " (format::actor(&spec.actor)) } }
                @if cx.may(Right::Operate) {
                    @let fields = [("region", &*spec.target), ("action", "lift")];
                    (ui::inline_form(&cx.link("/cluster/drain"), &fields, &format!("Reason to end the drain of {}", spec.target), html! { button { "End the drain" } }))
                }
            }
        }
    }
}

pub(super) fn drain_form(cx: &Context<'_>, regions: &[RegionRow]) -> Markup {
    let field = ui::field("Region", html! { select name="region" { @for row in regions { option { (row.region) } } } });
    let button = html! { button.primary name="action" value="drain" { "Drain" } };
    let note = "It fails /health/region, so that your global load balancer sends clients elsewhere. It serves those that still come.";
    ui::card("Drain a region", note, ui::change_form(&cx.link("/cluster/drain"), field, button))
}

pub(crate) async fn drain(cx: &Context<'_>) -> Result<Response> {
    let region = cx.form.required("region")?;
    match cx.form.required("action")? {
        "drain" => {
            let body = NewOverride { kind: TargetKind::Region, target: region.to_owned(), action: Action::Drain, ..NewOverride::default() };
            cx.change(Role::Operator, Method::PUT, "/overrides", body).await?
        }
        "lift" => {
            let path = format!("/overrides?{}", query_string([("name", &*format!("region/{region}"))]));
            cx.change(Role::Operator, Method::DELETE, &path, OnlyReason::default()).await?
        }
        _ => return Err(AdminError::bad_request("`action` is `drain` or `lift`.")),
    };
    Ok(cx.redirect(&cx.link("/cluster")))
}

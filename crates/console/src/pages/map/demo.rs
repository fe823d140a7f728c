//! The controls of `tidegate dev mesh`. The demo's own process causes the faults and is the client, so nothing here works elsewhere.

use std::time::Duration;

use axum::response::Response;
use bytes::Bytes;
use http::{Method, Request, StatusCode};
use maud::{Markup, html};
use tidegate_admin::api::ErrorBody;
use tidegate_admin::{AdminError, Result};
use tidegate_runtime::http_client::{ClientLimits, HttpClient, Transport};

use super::mesh::Mesh;
use crate::access::Right;
use crate::context::Context;
use crate::demo::controls::{ClientCounts, DemoFault, DemoState, FaultKind, PATH};
use crate::params::{Link, query_string};
use crate::ui::{self, format};

/// `None` outside of the demo.
pub(super) async fn state(cx: &Context<'_>) -> Option<DemoState> {
    cx.data.demo_address()?;
    cx.optional("The demo's state", call(cx, Method::GET, String::new()).await)
}

pub(crate) async fn change(cx: &Context<'_>) -> Result<Response> {
    let query = query_string(cx.form.iter().filter(|(name, _)| ["kind", "target", "end"].contains(name)));
    call(cx, Method::POST, query).await?;
    Ok(cx.redirect(&with_region(cx, "/map")))
}

/// A fault keeps the region that is chosen.
fn with_region(cx: &Context<'_>, path: &str) -> Link {
    cx.query.get("region").into_iter().fold(cx.link(path), |link, region| link.with("region", region))
}

async fn call(cx: &Context<'_>, method: Method, query: String) -> Result<DemoState> {
    let address = cx.data.demo_address().ok_or_else(|| AdminError::not_found("Only `tidegate dev mesh` can cause faults."))?;
    let failed = |error: &dyn std::fmt::Display| AdminError::unavailable("demo_unavailable", format!("the demo does not respond: {error}"));
    let request = Request::builder().method(method).uri(format!("http://{address}{PATH}?{query}")).body(Bytes::new());
    let response = HttpClient::new(Transport::Plain, LIMITS).send(request.map_err(|error| failed(&error))?).await;
    let response = response.map_err(|error| failed(&error))?;
    if response.status() == StatusCode::OK {
        return serde_json::from_slice(response.body()).map_err(|error| failed(&error));
    }
    let message = serde_json::from_slice::<ErrorBody>(response.body()).map(|body| body.error.message);
    Err(AdminError::bad_request(message.unwrap_or_else(|_| String::from_utf8_lossy(response.body()).into_owned())))
}

pub(super) fn panel(cx: &Context<'_>, state: &DemoState, mesh: &Mesh) -> Markup {
    let note = format!("In the last {}, without any retry of their own. {}", format::duration(state.seconds), state.store);
    html! {
        div.stack {
            @if cx.may(Right::Operate) { (ui::card("Break something", "", controls(cx, state, mesh))) }
            (ui::card("What clients got", &note, clients(&state.clients)))
        }
    }
}

fn controls(cx: &Context<'_>, state: &DemoState, mesh: &Mesh) -> Markup {
    let is_edge = |name: &str| name.starts_with("edge-");
    let is_leader = |name: &str| mesh.leader().is_some_and(|(_, leader)| leader.name == name);
    let action = with_region(cx, "/map/faults");
    let form = |kind: FaultKind, label: &str, wanted: &dyn Fn(&str) -> bool| {
        let targets: Vec<&str> =
            state.possible.iter().filter(|fault| fault.kind == kind && wanted(&fault.target)).map(|fault| &*fault.target).collect();
        html! {
            form method="post" action=(action) {
                input type="hidden" name="kind" value=(name_of(kind));
                // A refresh replaces a form only when its hidden fields have changed.
                input type="hidden" name="choices" value=(targets.join(" "));
                button disabled[targets.is_empty()] { (label) }
                select name="target" aria-label=(label) disabled[targets.is_empty()] { @for target in targets { option { (target) } } }
            }
        }
    };
    html! {
        div.fault-forms {
            (form(FaultKind::Hang, "Hang a provider", &|_| true))
            (form(FaultKind::Egress, "Break the egress of", &|_| true))
            (form(FaultKind::Cut, "Cut off a region", &|_| true))
            (form(FaultKind::Stop, "Stop the leader", &is_leader))
            (form(FaultKind::Stop, "Stop an edge", &is_edge))
            (form(FaultKind::Quota, "Use up a key's quota", &|_| true))
            @for fault @ DemoFault { kind, target } in &state.active {
                form.active method="post" action=(action) {
                    input type="hidden" name="kind" value=(name_of(*kind));
                    input type="hidden" name="target" value=(target);
                    input type="hidden" name="end" value="true";
                    (ui::state("bad", &fault.description()))
                    button.primary aria-label={ "Repair: " (fault.description()) } { "Repair" }
                }
            }
        }
    }
}

fn name_of(kind: FaultKind) -> String {
    format!("{kind:?}").to_lowercase()
}

fn clients(groups: &[ClientCounts]) -> Markup {
    let rows = html! {
        (ui::head(&["Clients", "#Served", "#Failed", "#Limited", "#Longest"]))
        tbody {
            @for group in groups {
                tr data-name=(group.name) {
                    th { (group.name) @if let Some(region) = &group.sent_to { small { "sent to " (region) } } @if group.waiting > 0 { small { (group.waiting) " waiting" } } }
                    td.num { (format::grouped(group.served)) }
                    td.num.loss[group.failed > 0] { (format::grouped(group.failed)) }
                    td.num { (format::grouped(group.limited)) }
                    td.num { (format::latency(group.longest_ms as f64)) }
                }
            }
        }
    };
    html! { div.dense { (ui::table("What clients got", rows)) } }
}

const LIMITS: ClientLimits = ClientLimits { timeout: Duration::from_secs(5), max_response_bytes: 1 << 20 };

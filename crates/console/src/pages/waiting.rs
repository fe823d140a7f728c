//! The requests that still run, and have waited beyond their time: a notice for Overview, and a list for Requests.

use maud::{Markup, html};
use tidegate_admin::read::WaitingRequests;

use crate::access::Right;
use crate::context::Context;
use crate::ui::{self, format};

pub(super) fn notice(cx: &Context<'_>, waiting: &WaitingRequests) -> Markup {
    let Some(sentence) = waiting.sentence() else { return html! {} };
    html! {
        div.notice.warn {
            (ui::state("warn", ""))
            p.text { strong { (sentence) } }
            @if cx.rights.has(Right::AllDetails) { a.button href=(cx.link("/requests")) { "Show requests" } }
        }
    }
}

/// What the viewer may see of them. They may be those of colleagues, which a member cannot open.
pub(super) async fn load(cx: &Context<'_>) -> WaitingRequests {
    if !cx.rights.has(Right::AllDetails) {
        return WaitingRequests::default();
    }
    // The list of requests already names the edges that do not respond.
    cx.optional("What waits now", cx.data.failures().await).map(|recent| recent.waiting.clone()).unwrap_or_default()
}

pub(super) fn card(waiting: &WaitingRequests) -> Markup {
    let Some(sentence) = waiting.sentence() else { return html! {} };
    let rows = html! {
        (ui::head(&["Request", "Region", "Model", "Provider", "Waits for", "#Since"]))
        tbody.dense {
            @for request in waiting.longest.iter().take(MOST_ROWS) {
                tr {
                    td { code { (request.id) } }
                    td { (request.region) }
                    td.clip { (request.model) }
                    td { (request.provider) }
                    td { @if request.in_stream { "the next chunk" } @else { "a response" } }
                    td.num { (format::latency(request.waited_ms as f64)) }
                }
            }
        }
    };
    let cut = if waiting.count > MOST_ROWS as u64 { format!(" These are the {MOST_ROWS} longest.") } else { String::new() };
    ui::card("Waiting now", &format!("{sentence}{cut}"), ui::table("Waiting now", rows))
}

const MOST_ROWS: usize = 20;

//! Why a request failed, and why it went where it did.

use maud::{Markup, html};
use tidegate_admin::read::{RequestError, RequestSummary};
use tidegate_routing::Summary;

use crate::access::Right;
use crate::context::Context;
use crate::pages::failures;
use crate::ui::{self, format};

/// A message can have a provider's words, and so parts of the prompt. What only the gateway was told is for administrators.
pub(super) fn visible(cx: &Context<'_>, request: &RequestSummary, error: RequestError) -> Option<RequestError> {
    if cx.rights.has(Right::ReadMesh) {
        return Some(error);
    }
    // The keys of a team are its owner's. Personal keys and tokens are not.
    let is_owner = cx.data.key(&request.key).is_some_and(|key| key.person.is_none() || cx.data.is_own(&key));
    let is_holder = cx.scope.key.is_some() || cx.data.own_tokens().contains(&request.key);
    (is_owner || is_holder).then_some(RequestError { provider_message: None, ..error })
}

/// Nothing for a request that has not failed. `rejection` is the gateway's own message.
pub(super) fn failure(request: &RequestSummary, error: Option<&RequestError>, rejection: Option<&str>) -> Markup {
    let Some(error_type) = &request.error_type else { return Markup::default() };
    let message = rejection.or(error.and_then(|error| error.message.as_deref()));
    let absent = match error {
        Some(_) => "Not kept: a provider wrote it, and it may quote the prompt.",
        None => "Not available: it is too old, or only for administrators and the key's owner.",
    };
    let facts = html! {
        dl.facts {
            dt { "Error type" } dd { code { (error_type) } @if let Some(status) = request.status { " with status " (status) } }
            @if let Some(cause) = request.cause { dt { "Cause" } dd { (failures::label(cause)) } }
            dt { "The client got" } dd.muted[message.is_none()] { (message.unwrap_or(absent)) }
            @if let Some(said) = error.and_then(|error| error.provider_message.as_deref()) { dt { "The provider said" } dd { (said) } }
        }
    };
    match request.ending.as_str() {
        "rejected" => ui::card("Why it was rejected", "No provider was called.", facts),
        _ => ui::card("Why it failed", "Messages are cut at 500 bytes, and secrets and personal data in them are masked.", facts),
    }
}

/// `record` is the decision as `tidegate explain` prints it.
pub(super) fn routing(cx: &Context<'_>, summary: Option<&Summary>, record: &str) -> Markup {
    let Some(Summary { text, candidates }) = summary else {
        return html! { @if !record.is_empty() { (ui::card("Why it went there", "", ui::snippet("Routing decision", record))) } };
    };
    let rows = html! {
        (ui::head(&["Endpoint", "Result", "#Expected price", "#Success rate", "#Expected first token"]))
        tbody.dense {
            @for one in candidates {
                tr.muted[!one.was_tried] {
                    td { (one.endpoint) }
                    td.wrap { (one.result) }
                    td.num { (format::or_dash(one.price_usd, format::precise_dollars)) }
                    td.num { (format::or_dash(one.success.map(f64::from), format::percent)) }
                    td.num { (format::or_dash(one.first_token_ms.map(f64::from), format::latency)) }
                }
            }
        }
    };
    let body = html! {
        p { (text) }
        (ui::table("Endpoints that were considered", rows))
        @if cx.rights.has(Right::ReadMesh) && !record.is_empty() { details.data { summary { "Show the router's record" } (ui::snippet("Routing decision", record)) } }
    };
    ui::card("Why it went there", "", body)
}

//! The page of one request: a timeline of its attempts, its cost by line item, and the routing decision.

use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use serde_json::Value;
use tidegate_admin::api::{GenerationView, LineItemView};
use tidegate_admin::read::{Explanation, RequestError, RequestSummary};
use tidegate_admin::{AdminError, Result};
use tidegate_routing::Summary;

use super::{outcome, why};
use crate::archive::Archived;
use crate::context::{Context, Page};
use crate::ui::{self, charts, format};

#[derive(Default, Serialize)]
struct Request {
    request: RequestSummary,
    /// As `GET /v1/generation` shows it. Null for a rejected or archived request.
    generation: Value,
    #[serde(skip)]
    record: GenerationView,
    attempts: Vec<Attempt>,
    line_items: Vec<LineItem>,
    /// The routing decision, or the message of a rejection. Null for an archived request.
    explanation: Option<String>,
    /// The decision in a few sentences and a table.
    routing: Option<Summary>,
    /// The messages of a failed request, as far as they are kept and the viewer may see them.
    error: Option<RequestError>,
    /// What guardrails, the cache and other policies did.
    policies: Vec<String>,
}

#[derive(Serialize)]
struct Attempt {
    endpoint: String,
    status: Option<u16>,
    outcome: String,
    /// From the start of the first attempt: when it was sent, when its response began or it failed, and when the response ended.
    start_ms: f64,
    response_ms: f64,
    end_ms: f64,
}

#[derive(Serialize)]
struct LineItem {
    unit: String,
    quantity: u64,
    amount_usd: f64,
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    // The same error whether it is foreign or does not exist.
    let not_found = "There is no such request in this scope. A request is listed once it has ended, and kept for up to 7 days.";
    let Some(mut data) = find(cx).await? else {
        if cx.recent().await.edges == 0 {
            cx.lacks("No edge responds, so recent requests are missing.".to_owned());
        }
        return Err(AdminError::not_found(not_found));
    };
    data.error = data.error.and_then(|error| why::visible(cx, &data.request, error));
    let names = cx.key_names([data.request.key.clone()].into()).await;
    let is_rejected = data.request.ending == "rejected";
    let explanation = data.explanation.as_deref().filter(|text| !text.is_empty());
    cx.respond(&data, None, || Page {
        title: "Request".into(),
        note: data.request.id.clone(),
        body: html! {
            (why::failure(&data.request, data.error.as_ref(), explanation.filter(|_| is_rejected)))
            div.columns {
                (ui::card("Details", "", facts(cx, &data, names.get(&data.request.key).unwrap_or(&data.request.key))))
                @if !is_rejected { (ui::card("Cost", "", cost(&data))) }
            }
            @if !data.policies.is_empty() {
                (ui::card("Policies", "", html! { @for note in &data.policies { p { (note) } } }))
            }
            @if !data.attempts.is_empty() { (ui::card("Attempts", "The first part of a bar is the wait for the response, the second its transfer.", timeline(&data.attempts))) }
            @if explanation == Some(Explanation::FROM_LIST) {
                p.notice.none { (ui::message(Explanation::FROM_LIST)) }
            } @else if !is_rejected { (why::routing(cx, data.routing.as_ref(), explanation.unwrap_or_default())) }
            @if data.explanation.is_none() { p.notice.none { "This request is from the archive, which has neither the attempts nor the routing decision." } }
        },
        command: if is_rejected || explanation.is_none() { String::new() } else { format!("tidegate explain {}", data.request.id) },
        ..Page::default()
    })
}

/// From an edge's memory, the list or the archive.
async fn find(cx: &Context<'_>) -> Result<Option<Request>> {
    match cx.data.request(&cx.name).await? {
        Some(found) => Ok(Some(found.into())),
        None => Ok(cx.data.archived_request(&cx.name).await?.map(Request::from)),
    }
}

impl From<Explanation> for Request {
    fn from(found: Explanation) -> Self {
        let record = found.generation().ok().flatten().unwrap_or_default();
        let Explanation { request, generation, text, policies, summary: routing, error, attempt_times, .. } = found;
        let first_ms = attempt_times.iter().map(|times| times.sent_ms).reduce(f64::min).unwrap_or_default();
        let mut attempts: Vec<Attempt> = Vec::new();
        for (index, response) in record.provider_responses.iter().enumerate() {
            // Without its times, an attempt follows the one before, and ends with the start of its response.
            let (start_ms, duration_ms) = match attempt_times.get(index) {
                Some(times) => (times.sent_ms - first_ms, times.duration_ms),
                None => (attempts.last().map_or(0.0, |before| before.end_ms), response.latency),
            };
            attempts.push(Attempt {
                endpoint: response.endpoint_id.clone(),
                status: response.status,
                outcome: response.outcome.clone(),
                start_ms,
                response_ms: start_ms + response.latency.min(duration_ms),
                end_ms: start_ms + duration_ms,
            });
        }
        let line_item = |item: &LineItemView| LineItem { unit: item.unit.clone(), quantity: item.quantity, amount_usd: item.amount };
        let line_items = record.tidegate.line_items.iter().map(line_item).collect();
        Request { attempts, line_items, explanation: Some(text), routing, error, policies, request, generation, record }
    }
}

impl From<Archived> for Request {
    fn from(Archived { request, line_items }: Archived) -> Self {
        let line_items =
            line_items.into_iter().map(|(unit, quantity, amount)| LineItem { unit, quantity, amount_usd: format::usd(amount) });
        Request { request, line_items: line_items.collect(), ..Request::default() }
    }
}

fn facts(cx: &Context<'_>, Request { request, record, .. }: &Request, key_name: &str) -> Markup {
    let team = [&request.organisation, &request.workspace].into_iter().flatten().cloned().collect::<Vec<_>>().join(" / ");
    let first_token = request.first_token_ms.map(format::latency).unwrap_or_default();
    let tags: Vec<String> = record.tidegate.tags.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let address = request.client_address.map(|address| address.to_string()).unwrap_or_default();
    // Clients choose the last five, so they are text and never links.
    let facts = [
        ("Region", cx.say("", &request.region)),
        ("Endpoint", &request.endpoint),
        ("First token", &first_token),
        ("API", record.tidegate.api.as_deref().unwrap_or_default()),
        ("Key", key_name),
        ("Team", &team),
        ("Client address", &address),
        ("Cost tags", &tags.join(", ")),
        ("App", &request.app),
        ("End user", record.external_user.as_deref().unwrap_or_default()),
        ("Session", record.session_id.as_deref().unwrap_or_default()),
        ("User agent", record.user_agent.as_deref().unwrap_or_default()),
    ];
    let is_known = cx.catalog().is_ok_and(|catalog| catalog.models.contains_key(&request.model));
    html! {
        dl.facts {
            dt { "Outcome" } dd.outcome { (outcome::label(request)) (outcome::marks(request)) }
            dt { "Time" } dd { (format::utc(request.created_ms, "%Y-%m-%d %H:%M:%S%.3f")) }
            @if !request.model.is_empty() {
                dt { "Model" } dd { @if is_known { a href=(cx.link_to("/models", &request.model)) { (request.model) } } @else { (request.model) } }
                @if let Some(name) = &record.tidegate.requested { dt { "Requested as" } dd { (name) } }
            }
            @for (label, value) in facts.iter().filter(|(_, value)| !value.is_empty()) { dt { (label) } dd { (value) } }
        }
    }
}

fn cost(data: &Request) -> Markup {
    let own = &data.record.tidegate;
    let rows = html! {
        (ui::head(&["Line item", "#Quantity", "#Amount"]))
        tbody {
            @for item in &data.line_items {
                tr { td { (item.unit.replace('_', " ")) } td.num { (format::grouped(item.quantity)) } td.num title=(item.amount_usd) { (format::precise_dollars(item.amount_usd)) } }
            }
            @if own.fee > 0.0 { tr { td { "fee" } td {} td.num { (format::precise_dollars(own.fee)) } } }
        }
        tfoot { tr { td { "Charged" } td {} td.num title=(data.request.charged_usd) { (format::precise_dollars(data.request.charged_usd.parse().unwrap_or_default())) } } }
    };

    html! {
        (ui::table("Line items", rows))
        @if !own.unpriced.is_empty() { p.notice.warn { "No price is configured for " (format::list(&own.unpriced, 5)) ", so the charge is an estimate." } }
        @if own.usage_estimated && own.unpriced.is_empty() { p.note { "The provider reported no usage, so the tokens are estimated." } }
        @if data.record.is_byok { p.note { "It used your own provider credential, so only the fee is charged." } }
    }
}

fn timeline(attempts: &[Attempt]) -> Markup {
    let whole = attempts.iter().map(|attempt| attempt.end_ms).fold(1.0, f64::max);
    let rows = html! {
        (ui::head(&["Attempt", "Endpoint", "Result", &format!("0 to {}", format::latency(whole)), "#Sent at", "#Took"]))
        tbody {
            @for (at, attempt) in attempts.iter().enumerate() {
                @let class = if attempt.outcome == "success" { "ok" } else if attempt.outcome.contains("cancel") { "off" } else { "bad" };
                @let status = attempt.status.map(|status| format!("{status} ")).unwrap_or_default();
                tr {
                    td.narrow { (at + 1) }
                    td { (attempt.endpoint) }
                    td { (ui::state(class, &format!("{status}{}", attempt.outcome.replace('_', " ")))) }
                    td.bars { (charts::span([attempt.start_ms, attempt.response_ms, attempt.end_ms].map(|time| time / whole), class)) }
                    td.num { (format::latency(attempt.start_ms)) }
                    td.num { (format::latency(attempt.end_ms - attempt.start_ms)) }
                }
            }
        }
    };
    ui::table("Timeline", rows)
}

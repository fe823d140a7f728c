//! Recent requests from the edges, or older ones from the archive.

pub(crate) mod detail;
mod outcome;

use std::collections::BTreeMap;
use std::ops::Range;

use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::read::{Outcome, RequestList, RequestQuery, RequestSummary};
use tidegate_admin::{AdminError, Result};
use tidegate_ledger::UnixMillis;

use super::keys;
use crate::catalog::Catalog;
use crate::context::{Context, Page, forbidden};
use crate::csv;
use crate::params::{Choice, choice};
use crate::ui::{self, format};

#[derive(Serialize)]
struct Requests {
    #[serde(flatten)]
    list: RequestList,
    key_names: BTreeMap<String, String>,
}

const SOURCES: [Choice<bool>; 2] = [choice("recent", "Recent", false), choice("archive", "Archive", true)];

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let source = cx.query.choice("source", &SOURCES)?.unwrap_or(SOURCES[0]);
    let (query, time) = (query(cx)?, time(cx)?);
    let list = match (&cx.app.archive, source.value) {
        (_, false) if cx.query.get("from").or(cx.query.get("to")).is_some() => {
            return Err(AdminError::bad_request("`from` and `to` need `source=archive`."));
        }
        (_, false) => cx.data.source.requests(query).await?,
        (Some(archive), true) => archive.list(&query, time.clone()).await?,
        (None, true) => return Err(AdminError::not_found("There is no archive. An operator can set `console.clickhouse`.")),
    };
    if !list.missing.is_empty() {
        cx.lacks(format!("No response from {}. Their requests are missing.", format::list(&list.missing, 5)));
    }
    let data = Requests { key_names: cx.key_names(list.requests.iter().map(|request| request.key.clone()).collect()).await, list };
    let reach = match (source.value, data.list.oldest_ms) {
        (true, _) => "From ClickHouse. Rejected requests are not exported.".to_owned(),
        (false, Some(oldest)) => format!("From the memory of the edges, back to {} at most.", format::time(oldest)),
        (false, None) => "From the memory of the edges.".to_owned(),
    };
    let catalog = cx.catalog()?;
    cx.respond(&data, Some(as_csv), || Page {
        title: "Requests".into(),
        controls: html! {
            @if cx.app.archive.is_some() { (ui::tabs("Source", &cx.here().without("from").without("to"), "source", &SOURCES, source.name)) }
            a.button href=(cx.here()) { "Refresh" }
        },
        body: html! {
            (filters(cx, &catalog, source.value.then_some(&time)))
            section.card {
                @match (data.list.requests.is_empty(), &data.list.next_cursor) {
                    (false, _) => (table(cx, &data)),
                    (true, Some(_)) => (ui::empty("No match among the newest requests", "Older searches further back.")),
                    (true, None) => (ui::empty("No requests found", "Clear a filter, or send a request from the Playground.")),
                }
                div.top { p.note { (reach) } @if let Some(cursor) = &data.list.next_cursor { a.button href=(cx.here().with("cursor", cursor)) { "Older" } } }
            }
        },
        ..Page::default()
    })
}

/// The scope and the viewer's keys, narrowed by the parameters.
fn query(cx: &Context<'_>) -> Result<RequestQuery> {
    let (scope, key) = (cx.scope.request_query(), cx.query.text("key"));
    if scope.key.is_some() && key.is_some() && key != scope.key {
        return Err(forbidden("A key shows only its own requests."));
    }
    Ok(RequestQuery {
        key: scope.key.clone().or(key),
        keys: keys::own_keys(cx),
        model: cx.query.text("model"),
        provider: cx.query.text("provider"),
        region: cx.query.text("region"),
        outcome: cx
            .query
            .choice("outcome", &Outcome::ALL.map(|outcome| choice(outcome.as_str(), "", outcome)))?
            .map(|outcome| outcome.value),
        limit: Some(cx.query.number("limit")?.unwrap_or(50)),
        cursor: cx.query.text("cursor"),
        ..scope
    })
}

/// The days to search in the archive, in Unix milliseconds: by default the last 30.
fn time(cx: &Context<'_>) -> Result<Range<u64>> {
    let day = |name: &str| {
        let invalid = || AdminError::bad_request(format!("`{name}` is not a date such as `2026-11-30`."));
        cx.query.get(name).map(|text| UnixMillis::parse_date(text).map(|at| at.0).ok_or_else(invalid)).transpose()
    };
    let end = day("to")?.unwrap_or(u64::from(cx.today()) * DAY_MS) + DAY_MS;
    Ok(day("from")?.unwrap_or(end.saturating_sub(30 * DAY_MS))..end)
}

fn filters(cx: &Context<'_>, catalog: &Catalog, archive: Option<&Range<u64>>) -> Markup {
    let regions = cx.region_names();
    let outcomes = Outcome::ALL.map(|outcome| (outcome.as_str(), outcome.as_str()));
    let providers = catalog.snapshot.providers().iter().map(|provider| (provider.name(), provider.name()));
    let fields = html! {
        input type="search" name="model" value=[cx.query.get("model")] placeholder="Model" aria-label="Model" list="models";
        datalist #models { @for slug in catalog.models.keys() { option value=(slug) {} } }
        @if cx.scope.key.is_none() { input name="key" value=[cx.query.get("key")] size="14" placeholder="Key id" aria-label="Key id"; }
        (ui::select("outcome", "Outcome", outcomes, cx.query.get("outcome")))
        (ui::select("provider", "Provider", providers, cx.query.get("provider")))
        @if regions.len() > 1 { (ui::select("region", "Region", regions.iter().map(|region| (&**region, &**region)), cx.query.get("region"))) }
        @if let Some(time) = archive {
            input type="date" name="from" value=(format::date(time.start)) aria-label="From";
            input type="date" name="to" value=(format::date(time.end - 1)) aria-label="To";
        }
    };
    ui::filters(&cx.here(), &["model", "key", "outcome", "provider", "region", "from", "to"], fields)
}

fn table(cx: &Context<'_>, data: &Requests) -> Markup {
    let or_dash = |text: &str| if text.is_empty() { format::DASH.to_owned() } else { text.to_owned() };
    let rows = html! {
        (ui::head(&["Time", "Outcome", "Model", "Provider", "Key", "App", "#TTFT", "#Tokens in", "#Out", "#Charged"]))
        tbody.dense {
            @for request in &data.list.requests {
                @let is_today = request.created_ms / DAY_MS == u64::from(cx.today());
                tr {
                    td { a.action href=(cx.link_to("/requests", &request.id)) { @if !is_today { (format::date(request.created_ms)) " " } (format::clock(request.created_ms)) } }
                    td { (outcome::label(request)) }
                    td.clip { (or_dash(&request.model)) }
                    td {
                        (or_dash(request.providers.last().map_or("", String::as_str)))
                        @if request.attempts > 1 { " " span.tag title=(request.providers.join(" → ")) { "attempt " (request.attempts) } }
                    }
                    td.clip.short { a href=(cx.here().with("key", &request.key)) { (or_dash(data.key_names.get(&request.key).unwrap_or(&request.key))) } }
                    td.clip.short.muted { (or_dash(&request.app)) }
                    td.num { (format::or_dash(request.first_token_ms, format::latency)) }
                    td.num { (format::grouped(request.prompt_tokens)) }
                    td.num { (format::grouped(request.completion_tokens)) }
                    td.num { (outcome::charged(request)) }
                }
            }
        }
    };
    ui::table("Requests, newest first", rows)
}

fn as_csv(data: &Requests) -> String {
    let head = [
        "id",
        "time",
        "region",
        "ending",
        "error_type",
        "model",
        "endpoint",
        "key",
        "app",
        "attempts",
        "prompt_tokens",
        "completion_tokens",
        "charged_usd",
    ];
    let line = |request: &RequestSummary| {
        let RequestSummary { id, region, ending, error_type, model, endpoint, key, app, charged_usd, .. } = request.clone();
        let [attempts, prompt, completion] =
            [request.attempts as u64, request.prompt_tokens, request.completion_tokens].map(|count| count.to_string());
        [
            id,
            UnixMillis(request.created_ms).to_string(),
            region,
            ending,
            error_type.unwrap_or_default(),
            model,
            endpoint,
            key,
            app,
            attempts,
            prompt,
            completion,
            charged_usd,
        ]
    };
    csv::table(head, data.list.requests.iter().map(line))
}

const DAY_MS: u64 = 86_400_000;

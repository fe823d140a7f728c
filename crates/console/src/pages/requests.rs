//! The list of requests of the last days, or older ones from the archive.

pub(crate) mod detail;
mod outcome;
mod search;
mod why;

use std::collections::BTreeMap;

use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::read::{RequestList, RequestQuery, RequestSort, RequestSummary, SortOrder, Spender, WaitingRequests};
use tidegate_admin::{AdminError, Result};
use tidegate_ledger::UnixMillis;

use super::spenders::Spenders;
use super::waiting;
use crate::context::{Context, Format, Page};
use crate::csv;
use crate::params::{Choice, choice};
use crate::ui::{self, format};

#[derive(Serialize)]
struct Requests {
    #[serde(flatten)]
    list: RequestList,
    key_names: BTreeMap<String, String>,
    /// By the id of a personal key or of tokens.
    people: BTreeMap<String, Spender>,
    /// Those that still run, whatever the filters are.
    waiting: WaitingRequests,
}

const SOURCES: [Choice<bool>; 2] = [choice("recent", "Recent", false), choice("archive", "Archive", true)];

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    if let Some(id) = cx.query.get("q").filter(|text| RequestSummary::arrival_ms(text).is_some()) {
        return Ok(cx.redirect(&cx.link_to("/requests", id).with("format", cx.query.get("format").unwrap_or_default())));
    }
    let source = cx.query.choice("source", &SOURCES)?.unwrap_or(SOURCES[0]);
    let catalog = cx.catalog()?;
    let mut query = search::query(cx, &catalog).await?;
    let is_download = cx.format()? == Format::Csv && cx.query.get("limit").is_none();
    if is_download {
        query.limit = Some(DOWNLOAD_PAGE);
    }
    let mut list = load(cx, source.value, &mut query).await?;
    while let Some(cursor) = list.next_cursor.take_if(|cursor| is_download && query.cursor.as_ref() != Some(cursor)) {
        if list.requests.len() >= MOST_DOWNLOADED {
            return Err(AdminError::bad_request("The file would have more than 200,000 requests. Choose a shorter time, or add a filter."));
        }
        query.cursor = Some(cursor);
        let more = load(cx, source.value, &mut query).await?;
        list.requests.extend(more.requests);
        list.next_cursor = more.next_cursor;
    }
    let spenders = Spenders::load(cx, list.requests.iter().map(|request| &*request.key));
    let people = list.requests.iter().filter_map(|request| Some((request.key.clone(), spenders.of(&request.key)?.clone()))).collect();
    let waiting = if source.value || query.cursor.is_some() { WaitingRequests::default() } else { waiting::load(cx).await };
    let data = Requests {
        waiting,
        key_names: cx.key_names(list.requests.iter().map(|request| request.key.clone()).collect()).await,
        people,
        list,
    };
    let reach = if source.value { "From ClickHouse. Rejected requests are not exported.".to_owned() } else { format::coverage(&data.list) };
    let is_newest_first = query.sort == RequestSort::Time && query.order == SortOrder::Desc;
    cx.respond(&data, Some(as_csv), || Page {
        title: "Requests".into(),
        controls: html! {
            @if cx.data.has_archive() { (ui::tabs("Source", &cx.here().without("from").without("to"), "source", &SOURCES, source.name)) }
            a.button href=(cx.here()) { "Refresh" }
        },
        body: html! {
            (waiting::card(&data.waiting))
            (search::form(cx, &catalog, &query))
            section.card {
                @if !data.list.requests.is_empty() {
                    (table(cx, &data, &query))
                } @else if data.list.missing.is_empty() {
                    (ui::empty("No requests found", "Clear a filter, or send a request from the Playground."))
                } @else {
                    (ui::empty("Requests are missing", "They may be on control nodes or edges that do not respond."))
                }
                div.top { p.note { (reach) } @if let Some(cursor) = &data.list.next_cursor { a.button href=(cx.here().with("cursor", cursor)) { @if is_newest_first { "Older" } @else { "More" } } } }
            }
        },
        ..Page::default()
    })
}

/// One page. The query gets the times that the archive assumes.
async fn load(cx: &Context<'_>, is_archived: bool, query: &mut RequestQuery) -> Result<RequestList> {
    if !is_archived {
        let list = cx.data.requests(query).await?;
        if !list.missing.is_empty() {
            cx.lacks(format!("No response from {}. Some requests may be missing.", format::list(&list.missing, 5)));
        } else if query.cursor.is_none() && cx.recent().await.edges == 0 {
            cx.lacks("No edge responds, so recent requests are missing.".to_owned());
        }
        return Ok(list);
    }
    let until_ms = *query.until_ms.get_or_insert(u64::from(cx.today() + 1) * DAY_MS);
    let since_ms = *query.since_ms.get_or_insert(until_ms.saturating_sub(30 * DAY_MS));
    cx.data.archived(query, since_ms..until_ms).await
}

fn table(cx: &Context<'_>, data: &Requests, query: &RequestQuery) -> Markup {
    let or_dash = |text: &str| if text.is_empty() { format::DASH.to_owned() } else { text.to_owned() };
    // Whoever looks at one key wants to know where it is used.
    let is_about_addresses = query.key.is_some() || query.client_address.is_some() || query.sort == RequestSort::ClientAddress;
    let shows_addresses = is_about_addresses && data.list.requests.iter().any(|request| request.client_address.is_some());
    let client = if shows_addresses { "Address and app" } else { "App" };
    let rows = html! {
        (ui::head(&["Time", "Outcome", "Model", "Provider", "Person or key", client, "#TTFT", "#Took", "#Tokens in", "#Out", "#Charged"]))
        tbody.dense {
            @for request in &data.list.requests {
                @let is_today = request.created_ms / DAY_MS == u64::from(cx.today());
                tr {
                    td { a.action href=(cx.link_to("/requests", &request.id)) { @if !is_today { (format::date(request.created_ms)) " " } (format::clock(request.created_ms)) } }
                    td.outcome { (outcome::label(request)) (outcome::marks(request)) }
                    td.clip { (or_dash(&request.model)) }
                    td {
                        (or_dash(request.providers.last().map_or("", String::as_str)))
                        @if request.attempts > 1 { " " span.tag title=(request.providers.join(" → ")) { "attempt " (request.attempts) } }
                    }
                    @let key = or_dash(data.key_names.get(&request.key).unwrap_or(&request.key));
                    @if let Some(person) = data.people.get(&request.key) {
                        td.clip.short title={ (person.name) ", " (key) } { a href=(cx.here().with("person", &person.id)) { (person.name) } }
                    } @else {
                        td.clip.short title=(key) { a href=(cx.here().with("key", &request.key)) { (key) } }
                    }
                    @match request.client_address.filter(|_| shows_addresses) {
                        Some(address) => td.clip { (address) " " span.muted { (request.app) } },
                        None => td.clip.short.muted { (or_dash(&request.app)) },
                    }
                    td.num { (format::or_dash(request.first_token_ms, format::latency)) }
                    td.num { (format::or_dash(request.duration_ms, |millis| format::latency(millis as f64))) }
                    td.num { (format::grouped(request.prompt_tokens)) }
                    td.num { (format::grouped(request.completion_tokens)) }
                    td.num { (outcome::charged(request)) }
                }
            }
        }
    };
    ui::table("Requests", rows)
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
        "person",
        "person_name",
        "client_address",
        "duration_ms",
        "organisation",
        "workspace",
    ];
    let line = |request: &RequestSummary| {
        let RequestSummary { id, region, ending, error_type, model, endpoint, key, app, charged_usd, .. } = request.clone();
        let person = data.people.get(&key).cloned().unwrap_or_default();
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
            person.id,
            person.name,
            request.client_address.map(|address| address.to_string()).unwrap_or_default(),
            request.duration_ms.map(|millis| millis.to_string()).unwrap_or_default(),
            request.organisation.clone().unwrap_or_default(),
            request.workspace.clone().unwrap_or_default(),
        ]
    };
    csv::table(head, data.list.requests.iter().map(line))
}

const DAY_MS: u64 = 86_400_000;
const DOWNLOAD_PAGE: u64 = 1_000;
const MOST_DOWNLOADED: usize = 200_000;

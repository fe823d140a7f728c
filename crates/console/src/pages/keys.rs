//! The keys and teams of a scope.

pub(crate) mod changes;
pub(crate) mod detail;
pub(crate) mod edits;
mod expiry;
mod lists;
mod visibility;

use std::ops::ControlFlow;

use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::Result;
use tidegate_admin::api::PolicyOutline;
use tidegate_ledger::UnixMillis;

use super::key_use::{KeyUse, add_last_use, last_use};
use super::{limits, teams};
use crate::access::{Right, Scope};
use crate::catalog::{Catalog, Team};
use crate::context::{Context, CsvFile, Format, Page};
use crate::csv;
use crate::params::{Choice, choice};
use crate::source::KeyInfo;
use crate::ui::{self, format};

#[derive(Serialize)]
struct Keys<'a> {
    /// In the order of `sort`, or of their ids.
    keys: Vec<KeyInfo>,
    /// Pass it as `cursor` for the next 50.
    next_cursor: Option<String>,
    teams: Vec<&'a Team>,
}

/// What keys are ordered by.
#[derive(Clone, Copy, PartialEq)]
enum Order {
    Name,
    Charged,
    LastUse,
    Newest,
    Id,
}

const ORDERS: [Choice<Order>; 5] = [
    choice("name", "By name", Order::Name),
    choice("charged", "Highest spend", Order::Charged),
    choice("used", "Last used", Order::LastUse),
    choice("created", "Newest", Order::Newest),
    choice("id", "By id", Order::Id),
];

fn teams_in_scope<'c>(cx: &Context<'_>, catalog: &'c Catalog) -> Vec<&'c Team> {
    catalog.teams.iter().filter(|team| cx.scope.contains(&Scope::of(Some(&team.organisation), team.workspace.as_deref()))).collect()
}

/// The ids of the keys that pass the search and follow the cursor, in their order. There is at most one more than `most`.
fn list(cx: &Context<'_>, order: Order, used: Option<&KeyUse>, most: usize) -> Vec<String> {
    let search = cx.query.get("q").map(str::to_lowercase);
    let cursor = cx.query.get("cursor");
    let place = |key: KeyInfo| {
        let used = || used.map(|used| used.of(&key.id)).unwrap_or_default();
        let first = match order {
            Order::Charged => -used().week.picodollars(),
            Order::LastUse => used().age as i128,
            Order::Newest => -i128::from(key.created_at.unwrap_or_default()),
            Order::Name | Order::Id => 0,
        };
        (first, if order == Order::Id { String::new() } else { key.name.to_lowercase() }, key.id)
    };
    let mut places = Vec::new();
    // The source has them in the order of their ids, so that order needs only one page of them.
    cx.data.keys(cursor.filter(|_| order == Order::Id), &mut |key| {
        let is_found = |search: &String| [&key.name, &key.id, &key.creator].iter().any(|text| text.to_lowercase().contains(search));
        if cx.data.shows_details(&key) && search.as_ref().is_none_or(is_found) {
            places.push(place(key));
        }
        if order == Order::Id && places.len() > most { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    places.sort_unstable();
    let skipped = cursor.and_then(|last| places.iter().position(|(.., id)| id == last)).map_or(0, |at| at + 1);
    places.into_iter().skip(skipped).take(most.saturating_add(1)).map(|(.., id)| id).collect()
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let catalog = cx.catalog()?;
    let format = cx.format()?;
    let order = cx.query.choice("sort", &ORDERS)?.map_or(if format == Format::Html { Order::Name } else { Order::Id }, |order| order.value);
    let is_by_use = matches!(order, Order::Charged | Order::LastUse);
    let mut used = if is_by_use { KeyUse::load(cx, None).await } else { None };
    if format == Format::Csv {
        let ids = list(cx, order, used.as_ref(), usize::MAX);
        return cx.stream_csv(cx.page_name(), &CSV_HEAD, |cx, file| Box::pin(write_csv(cx, file, ids))).await;
    }

    let mut ids = list(cx, order, used.as_ref(), PAGE);
    let next_cursor = (ids.len() > PAGE).then(|| ids[PAGE - 1].clone());
    ids.truncate(PAGE);
    if !is_by_use && format == Format::Html {
        used = KeyUse::load(cx, Some(&ids.iter().map(String::as_str).collect())).await;
    }
    let mut keys: Vec<KeyInfo> = ids.iter().filter_map(|id| cx.data.key(id)).collect();
    add_last_use(cx, &mut keys).await;
    let data = Keys { keys, next_cursor, teams: teams_in_scope(cx, &catalog) };
    let is_all = cx.rights.has(Right::AllDetails);
    cx.respond_beside_csv(&data, || Page {
        title: "Keys and teams".into(),
        controls: html! { @if cx.may(Right::ChangeKeys) { a.button.primary href="#new-key" { "New key" } } },
        body: html! {
            @if !cx.data.has_admin() { p.notice.none { (ui::message("This edge is configured by its file. Add keys there with `tidegate key new`; the edge reloads it.")) } }
            (ui::card(if is_all { "API keys" } else { "Your API keys" }, "", key_table(cx, &data, used.as_ref())))
            @if cx.may(Right::ChangeKeys) { div #new-key { (changes::form(cx, &data.teams)) } }
            @if cx.scope.key.is_none() { (ui::card("Organizations and workspaces", "Their limits are shared by all their keys.", team_table(cx, &data.teams))) }
        },
        command: "tidegate keys list".into(),
        ..Page::default()
    })
}

fn key_table(cx: &Context<'_>, data: &Keys<'_>, used: Option<&KeyUse>) -> Markup {
    let rows = html! {
        (ui::head(&["Name", "Team", "State", "Limits", "Expires", "Created by", "Last use", "#Charged, 7 days"]))
        tbody {
            @for key in &data.keys {
                tr {
                    th.clip { a href=(cx.link_to("/keys", &key.id)) { (key.name) } @if key.id != key.name { small { (key.id) } } }
                    td { (detail::team_of(key)) }
                    td { (detail::state(key, cx.now_ms)) }
                    td.wrap { (limits::summary(&PolicyOutline::of(&key.policy()).limits)) }
                    td { (format::or_dash(key.expires_at, |at| format::date(at.saturating_mul(1_000)))) }
                    td.muted.clip { (if key.creator.is_empty() { format::DASH } else { format::actor(&key.creator) }) }
                    td { (last_use(cx, key, used.map(|used| used.of(&key.id)))) }
                    td.num { @if let Some(used) = used { (ui::money(used.of(&key.id).week)) } @else { (format::DASH) } }
                }
            }
        }
    };
    html! {
        (ui::filters(&cx.here(), &["q", "sort"], html! {
            input type="search" name="q" value=[cx.query.get("q")] placeholder="Search keys   /" aria-label="Search keys";
            (ui::select("sort", "Order", ORDERS.map(|order| (order.name, order.label)), cx.query.get("sort")))
        }))
        @if data.keys.is_empty() { (ui::empty("No keys found", "Clear the search, or create a key.")) } @else { (ui::table("Keys", rows)) }
        @if let Some(cursor) = &data.next_cursor { p.pager { a.button href=(cx.here().with("cursor", cursor)) { "Next" } } }
    }
}

async fn write_csv(cx: &Context<'_>, file: &mut CsvFile, ids: Vec<String>) -> Result<()> {
    for id in ids {
        // It may have been revoked meanwhile.
        let Some(key) = cx.data.key(&id) else { continue };
        let policy = key.policy().to_string();
        let [organisation, workspace] = [key.organisation, key.workspace].map(Option::unwrap_or_default);
        let [created, expires] =
            [key.created_at, key.expires_at].map(|at| csv::optional(at.map(|at| UnixMillis(at.saturating_mul(1_000)))));
        file.write(csv::line([id, key.name, organisation, workspace, key.disabled.to_string(), key.creator, created, expires, policy]))
            .await;
    }
    Ok(())
}

fn team_table(cx: &Context<'_>, teams: &[&Team]) -> Markup {
    let rows = html! {
        (ui::head(&["Name", "Limits", "(Actions)"]))
        tbody {
            @for team in teams.iter().take(MOST_TEAMS) {
                @let scope = Scope::of(Some(&team.organisation), team.workspace.as_deref());
                tr {
                    @if team.workspace.is_some() { td { (scope.label()) } } @else { th { (scope.label()) } }
                    td { (limits::summary(&team.limits)) }
                    td { div.inline {
                        @if let Some(link) = teams::edit_link(cx, &team.organisation, team.workspace.as_deref()) { a.action href=(link) { "Edit limits" } }
                        a.action href=(cx.link("/usage").with("scope", scope.parameter())) { "Usage" }
                    } }
                }
            }
        }
    };
    html! {
        @if teams.is_empty() { (ui::empty("No organizations", "Keys work without one. Add one to share limits and bills among keys.")) } @else { (ui::table("Teams", rows)) }
        @if teams.len() > MOST_TEAMS { p.note { "These are the first " (MOST_TEAMS) ". Choose an organization in the navigation, or open the JSON." } }
        (teams::new_form(cx))
    }
}

const CSV_HEAD: [&str; 9] = ["id", "name", "organisation", "workspace", "disabled", "creator", "created_at", "expires_at", "policy"];
const PAGE: usize = 50;
const MOST_TEAMS: usize = 300;

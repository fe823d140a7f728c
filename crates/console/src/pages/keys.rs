//! The keys and teams of a scope.

pub(crate) mod changes;
pub(crate) mod detail;
mod visibility;

use std::ops::ControlFlow;

use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::Result;
use tidegate_ledger::{Facet, Money, UnixMillis};

pub(super) use self::visibility::{is_visible, own_keys, scope_of};
use super::{limits, teams};
use crate::access::{Right, Scope};
use crate::catalog::Team;
use crate::context::{Context, Format, Page};
use crate::csv;
use crate::data::Slice;
use crate::source::KeyInfo;
use crate::ui::{self, format};

#[derive(Serialize)]
struct Keys<'a> {
    /// In the order of their ids.
    keys: Vec<KeyInfo>,
    /// Pass it as `cursor` for the next 50.
    next_cursor: Option<String>,
    teams: Vec<&'a Team>,
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let (catalog, search) = (cx.catalog()?, cx.query.get("q").map(str::to_lowercase));
    let mut keys = Vec::new();
    // A download has all keys.
    let size = if cx.format()? == Format::Csv { usize::MAX } else { PAGE };
    cx.data.source.keys(cx.query.get("cursor"), &mut |key| {
        let is_found = |search: &String| [&key.name, &key.id, &key.creator].iter().any(|text| text.to_lowercase().contains(search));
        if is_visible(cx, &key) && search.as_ref().is_none_or(is_found) {
            keys.push(key);
        }
        if keys.len() > size { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    let next_cursor = (keys.len() > size).then(|| keys[size - 1].id.clone());
    keys.truncate(size);
    let teams = catalog.teams.iter().filter(|team| cx.scope.contains(&Scope::of(Some(&team.organisation), team.workspace.as_deref())));
    let data = Keys { keys, next_cursor, teams: teams.collect() };
    // The days before today stay cached while today's totals change.
    let days = [cx.today() - 6..cx.today(), cx.today()..cx.today() + 1];
    let used = cx.optional("Usage", cx.data.usage(&Slice::days(cx.scope.usage_filter(), &[Facet::Key]), &days).await);
    let charged = |id: &str| {
        let groups = used.as_ref()?.iter().flat_map(|groups| groups.iter());
        Some(groups.filter(|group| *group.names[0] == *id).map(|group| group.totals.charged).sum())
    };
    let is_all = cx.rights.has(Right::AllDetails);
    cx.respond(&data, Some(|data| as_csv(&data.keys)), || Page {
        title: "Keys and teams".into(),
        controls: html! { @if cx.may(Right::ChangeKeys) { a.button.primary href="#new-key" { "New key" } } },
        body: html! {
            @if cx.data.source.admin().is_none() { p.notice.none { (ui::message("This edge is configured by its file. Add keys there with `tidegate key new`; the edge reloads it.")) } }
            (ui::card(if is_all { "API keys" } else { "Your API keys" }, "", key_table(cx, &data, &charged)))
            @if cx.may(Right::ChangeKeys) { div #new-key { (changes::form(cx, &data.teams)) } }
            @if cx.scope.key.is_none() { (ui::card("Organizations and workspaces", "Their limits are shared by all their keys.", team_table(cx, &data.teams))) }
        },
        command: "tidegate keys list".into(),
        ..Page::default()
    })
}

fn key_table(cx: &Context<'_>, data: &Keys<'_>, charged: &dyn Fn(&str) -> Option<Money>) -> Markup {
    let rows = html! {
        (ui::head(&["Name", "Team", "State", "Limits", "Expires", "Created by", "#Charged, 7 days"]))
        tbody {
            @for key in &data.keys {
                tr {
                    th.clip { a href=(cx.link_to("/keys", &key.id)) { (key.name) } @if key.id != key.name { small { (key.id) } } }
                    td { (detail::team_of(key)) }
                    td { (detail::state(key, cx.now_ms)) }
                    td { (limits::summary(&key.policy()["limits"])) }
                    td { (format::or_dash(key.expires_at, |at| format::date(at.saturating_mul(1_000)))) }
                    td.muted.clip { (if key.creator.is_empty() { format::DASH } else { format::actor(&key.creator) }) }
                    td.num { @if let Some(charged) = charged(&key.id) { (ui::money(charged)) } @else { (format::DASH) } }
                }
            }
        }
    };
    html! {
        (ui::filters(&cx.here(), &["q"], html! { input type="search" name="q" value=[cx.query.get("q")] placeholder="Search keys   /" aria-label="Search keys"; }))
        @if data.keys.is_empty() { (ui::empty("No keys found", "Clear the search, or create a key.")) } @else { (ui::table("Keys", rows)) }
        @if let Some(cursor) = &data.next_cursor { p.pager { a.button href=(cx.here().with("cursor", cursor)) { "Next" } } }
    }
}

fn as_csv(keys: &[KeyInfo]) -> String {
    let line = |key: &KeyInfo| {
        let [organisation, workspace] = [&key.organisation, &key.workspace].map(|name| name.clone().unwrap_or_default());
        let [created, expires] =
            [key.created_at, key.expires_at].map(|at| csv::optional(at.map(|at| UnixMillis(at.saturating_mul(1_000)))));
        let (id, name, creator) = (key.id.clone(), key.name.clone(), key.creator.clone());
        [id, name, organisation, workspace, key.disabled.to_string(), creator, created, expires, key.policy().to_string()]
    };
    csv::table(
        ["id", "name", "organisation", "workspace", "disabled", "creator", "created_at", "expires_at", "policy"],
        keys.iter().map(line),
    )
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

const PAGE: usize = 50;
const MOST_TEAMS: usize = 300;

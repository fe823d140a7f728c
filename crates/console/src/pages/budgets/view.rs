//! The tiles and the table of the Budgets page.

use maud::{Markup, html};
use tidegate_ledger::Money;

use super::list::{Level, SetOn};
use super::{Row, User, share, usd};
use crate::access::{Right, Scope};
use crate::context::Context;
use crate::pages::{spenders, teams};
use crate::params::Link;
use crate::ui::{self, charts, format};

fn class(level: Level) -> &'static str {
    match level {
        Level::Enough => "ok",
        Level::Near => "warn",
        Level::UsedUp => "bad",
    }
}

/// Budgets overlap, so their amounts have no sum. `charged` is that of the whole scope in this month.
pub(super) fn tiles([all, near, used_up]: [usize; 3], charged: Option<Money>) -> Markup {
    html! {
        div.tiles {
            (ui::tile("Charged this month", format::or_dash(charged, format::money), "by all keys, with or without a budget", &[]))
            (ui::tile("Budgets", format::grouped(all as u64), "of teams, keys and sign-in mappings", &[]))
            (ui::tile("Near the limit", format::grouped(near as u64), "past the warning, or forecast to run out", &[]))
            (ui::tile("Used up", format::grouped(used_up as u64), "for at least one who shares it", &[]))
        }
    }
}

fn edit_link(cx: &Context<'_>, owner: &SetOn) -> Option<Link> {
    match owner {
        SetOn::Key(id) => cx.data.key(id).filter(|key| cx.data.shows_details(key)).map(|_| cx.link_to("/keys", id)),
        SetOn::Organisation(name) => teams::edit_link(cx, name, None),
        SetOn::Workspace(name) => teams::edit_link(cx, cx.catalog().ok()?.organisation_of(name)?, Some(name)),
        SetOn::Mapping(_) => None,
    }
}

/// The usage of a team, by key and with the people of the keys.
fn spenders_link(cx: &Context<'_>, owner: &SetOn) -> Option<Link> {
    let scope = match owner {
        SetOn::Organisation(name) => format!("organisation:{name}"),
        SetOn::Workspace(name) => format!("workspace:{name}"),
        SetOn::Key(_) | SetOn::Mapping(_) => return None,
    };
    Some(cx.link("/usage").with("scope", scope).with("by", "key"))
}

fn user_name(cx: &Context<'_>, user: &User) -> Markup {
    html! { @if let Some(link) = spenders::link(cx, &user.id) { a.action href=(link) { (user.name) } } @else { (user.name) } }
}

/// The users of one limit.
pub(super) fn users(cx: &Context<'_>, row: Option<&Row>) -> Markup {
    let Some(row) = row else { return ui::empty("No such budget", "It may have been changed. Open Budgets for the present ones.") };
    let rows = html! {
        (ui::head(&["User", "(Share used)", "#Limit", "#Used", "#Left"]))
        tbody {
            @for user in &row.users {
                @let share = share(user.used_micro_usd, user.limit_micro_usd);
                @let is_used_up = share >= 1.0 || user.rejecting;
                tr {
                    td.clip { (user_name(cx, user)) }
                    td.wide-cell { (charts::meter(share, if is_used_up { "bad" } else { "ok" })) small { (format::percent(share)) } }
                    @for amount in [user.limit_micro_usd, user.used_micro_usd] { td.num { (ui::money(usd(amount))) } }
                    td.num { @if is_used_up { (ui::state("bad", "Used up")) } @else { (ui::money(usd(user.limit_micro_usd - user.used_micro_usd))) } }
                }
            }
        }
    };
    html! {
        h2 { (row.name) ": " (ui::money(usd(row.limit_micro_usd))) " per user, " (row.period) }
        (ui::table("Users of the budget", rows))
    }
}

/// Each limit has a row for each place that has its whole amount, the fullest first: a region, or an edge without Redis.
pub(super) fn table(cx: &Context<'_>, limits: &[Vec<Row>]) -> Markup {
    let rows = html! {
        (ui::head(&["Owner", "Period", "(Share used)", "Forecast", "Resets", "Alerts", "#Limit", "#Used", "#Left"]))
        tbody {
            @for places in limits {
                @let row = &places[0];
                @let is_mapping = matches!(row.owner, SetOn::Mapping(_));
                @let used = if row.per_user { row.users.first().map(|user| user.used_micro_usd) } else { Some(row.used_micro_usd) };
                tr {
                    th.wrap[is_mapping].slim[is_mapping] { @if let Some(link) = edit_link(cx, &row.owner) { a href=(link) { (row.name) } } @else { (row.name) } small { (row.owner.kind()) } }
                    td { (row.period) (scope(cx, places)) }
                    td.wide-cell { (meters(cx, places)) }
                    td { (forecast(row)) }
                    td { (format::or_dash(row.resets_at, |at| format::time(at.0))) }
                    td.muted { @if row.alerts.is_empty() { "No receiver" } @else { (format::list(&row.alerts, 2)) small { @if !row.thresholds.is_empty() { "at " (row.thresholds.iter().map(|percent| format!("{percent}%")).collect::<Vec<_>>().join(", ")) " and " } "when used up" } } }
                    td.num { (ui::money(usd(row.limit_micro_usd))) }
                    @for amount in [used, used.map(|used| row.users.first().map_or(row.limit_micro_usd, |user| user.limit_micro_usd).saturating_sub(used))] {
                        td.num { @if let Some(amount) = amount { (ui::money(usd(amount))) } @else { (format::DASH) } }
                    }
                }
            }
        }
    };
    ui::table("Spend limits", rows)
}

fn scope(cx: &Context<'_>, places: &[Row]) -> Markup {
    let row = &places[0];
    let counted = match (&row.counted_in, row.is_per_edge) {
        (None, _) => (!cx.is_one_server()).then_some("all regions"),
        (Some(_), true) => (places.len() > 1 || cx.regions.len() > 1).then_some("each edge"),
        (Some(_), false) => (cx.regions.len() > 1).then_some("each region"),
    };
    html! {
        span.tags {
            span.tag { @if row.per_user { "per user" } @else { "shared" } }
            @for tag in [row.model.as_deref(), row.provider.as_deref(), counted, row.shadow.then_some("not enforced")].into_iter().flatten() { span.tag { (tag) } }
        }
    }
}

fn meters(cx: &Context<'_>, places: &[Row]) -> Markup {
    let row = &places[0];
    let total = usd(places.iter().map(|place| place.used_micro_usd).sum());
    let nobody = if cx.rights.has(Right::Names) { "No user has spent any of it" } else { "You have spent none of it" };
    html! {
        (charts::meter(row.share, class(row.level)))
        @if let Some(id) = &row.id {
            @for user in row.users.iter().take(NAMED_USERS) {
                small.clip { (format::percent(share(user.used_micro_usd, user.limit_micro_usd))) " " (user_name(cx, user)) }
            }
            @if row.user_count > NAMED_USERS {
                small { a.action href=(cx.link("/budgets").with("limit", id)) { "and " (format::grouped((row.user_count - NAMED_USERS) as u64)) " more" } }
            }
            @if row.users.is_empty() { small { (nobody) } }
        } @else {
            small {
                (format::percent(row.share))
                @if places.len() > 1 { " at " (row.counted_in.as_deref().unwrap_or_default()) }
                @if total > Money::ZERO { @if let Some(link) = spenders_link(cx, &row.owner) { " · " a.action href=(link) { "Who spent" } } }
            }
            @if places.len() > 1 { small { (ui::money(total)) " at all " (places.len()) " together" } }
        }
    }
}

fn forecast(row: &Row) -> Markup {
    match row.runs_out_at {
        _ if row.level == Level::UsedUp => ui::state("bad", if row.per_user { "A user has used it up" } else { "Used up" }),
        Some(at) => ui::state(
            class(row.level),
            &format!("Runs out {}", if row.resets_at.is_some() { format::time(at.0) } else { format::date(at.0) }),
        ),
        None if row.resets_at.is_some() && !row.per_user => ui::state("ok", "Lasts the period"),
        None => html! { (format::DASH) },
    }
}

/// Leads to the form of a team or a key.
pub(super) fn new_budget(cx: &Context<'_>) -> Markup {
    let Ok(catalog) = cx.catalog() else { return Markup::default() };
    let teams = catalog.teams.iter().map(|team| (team, Scope::of(Some(&team.organisation), team.workspace.as_deref())));
    let editable = teams.filter(|(_, scope)| cx.scope.contains(scope));
    let links = editable.filter_map(|(team, scope)| Some((scope, teams::edit_link(cx, &team.organisation, team.workspace.as_deref())?)));
    html! {
        @if cx.may(Right::ChangeTeams) || cx.may(Right::ChangeAllKeys) {
            details.menu {
                summary.button.primary { "New budget" }
                div {
                    @for (scope, link) in links.take(MOST_TEAMS) { a href=(link) { "For " (scope.label()) } }
                    a href=(cx.link("/keys")) { "For a key or another team…" }
                }
            }
        }
    }
}

const NAMED_USERS: usize = 3;
const MOST_TEAMS: usize = 30;

//! One key.

use std::collections::{BTreeMap, BTreeSet};

use axum::response::Response;
use maud::{Markup, html};
use tidegate_admin::Result;
use tidegate_admin::api::PolicyOutline;
use tidegate_ledger::UnixMillis;

use super::MOST_TEAMS;
use super::expiry::Expiries;
use super::visibility::{may_change, may_hold_secret, named};
use crate::access::{Right, Scope};
use crate::context::{Context, Page};
use crate::pages::key_use::{KeyUse, add_last_use, last_use};
use crate::pages::managers::Managers;
use crate::pages::{budgets, diff, limits, tags};
use crate::params::{Choice, Link, choice};
use crate::source::KeyInfo;
use crate::ui::{self, format};

/// How long the old secret stays valid, in seconds.
pub(super) const OVERLAPS: [Choice<u64>; 3] =
    [choice("24h", "24 hours", 86_400), choice("1h", "1 hour", 3_600), choice("0", "Not at all", 0)];

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let mut key = named(cx)?;
    add_last_use(cx, std::slice::from_mut(&mut key)).await;
    let time = |seconds: Option<u64>| format::or_dash(seconds, |at| format::utc(at.saturating_mul(1_000), "%Y-%m-%d %H:%M"));
    let policy = key.policy();
    let facts = html! {
        dl.facts {
            dt { "Id" } dd { (key.id) }
            dt { "State" } dd { (state(&key, cx.now_ms)) @if key.secrets.len() > 1 { " " span.tag { "two secrets, after a rotation" } } }
            dt { "Team" } dd { (team_of(&key)) }
            @if let Some(person) = &key.person { dt { "Personal key of" } dd { (cx.data.spender(&key.id).map_or_else(|| person.clone(), |known| known.name)) } }
            @if let Some(source) = &key.declared_in { dt { "Declared in" } dd { (source) ". Change and rotate it there." } }
            dt { "Limits" } dd { (limits::summary(&PolicyOutline::of(&policy).limits)) }
            dt { "Expires" } dd { (time(key.expires_at)) }
            dt { "Created" } dd { (time(key.created_at)) @if !key.creator.is_empty() { " by " (format::actor(&key.creator)) } }
        }
    };
    let mut settings = BTreeMap::new();
    diff::flatten(String::new(), &policy, &mut settings);
    settings.retain(|path, _| !path.starts_with("limits["));
    let settings = match settings.is_empty() {
        false => html! { dl.facts { @for (path, value) in &settings { dt { (path) } dd { (value) } } } },
        true if key.person.is_some() => ui::empty("The default policy", "The restrictions of its person and its team apply."),
        true => ui::empty("The default policy", "This key can call every model that its team can."),
    };
    let own_limits = budgets::own::load(cx, vec![key.id.clone()]).await;
    let used = KeyUse::load(cx, Some(&[&*key.id].into())).await.map(|used| used.of(&key.id));
    cx.respond(&key, None, || Page {
        title: key.name.clone(),
        note: "API key".into(),
        controls: html! {
            a.button href=(cx.link("/usage").with("key", &key.id)) { "Usage" }
            a.button href=(cx.link("/requests").with("key", &key.id)) { "Requests" }
        },
        body: html! {
            @if let Some(used) = used {
                div.tiles {
                    (ui::tile("Last use", last_use(cx, &key, Some(used)), "", &[]))
                    (ui::tile("Charged, 7 days", ui::money(used.week), "", &[]))
                    (ui::tile("Charged, 30 days", ui::money(used.month), "", &[]))
                }
            }
            div.columns { (ui::card("Details", "", facts)) (ui::card("Policy", "", settings)) }
            @if !key.management { (budgets::own::card(cx, "Limits that apply to it", &own_limits)) }
            @if cx.may(Right::ChangeKeys) { (forms(cx, &key)) }
        },
        ..Page::default()
    })
}

fn action(cx: &Context<'_>, key: &KeyInfo, name: &str) -> Link {
    let mut link = cx.link_to("/keys", &key.id);
    link.path = format!("{}/{name}", link.path);
    link
}

pub(super) fn settings_form(cx: &Context<'_>, key: &KeyInfo) -> Markup {
    let sent = &cx.form;
    let policy = key.policy();
    let fields = html! {
        input type="hidden" name="revision" value=(sent.get("revision").unwrap_or(&key.revision.to_string()));
        (ui::field("Name", html! { input name="name" value=(sent.typed("name").unwrap_or(&key.name)) required; }))
        (team_field(cx, key))
        (super::lists::MODELS.render(&policy, sent))
        (limits::fields(&policy, Managers::default(), sent))
        (super::lists::ADDRESSES.render(&policy, sent))
        (tags::field(&policy, sent))
    };
    let form = ui::review_form(&action(cx, key, "edit"), fields, html! { button.primary { "Review the change" } });
    ui::card("Settings", "The limits and restrictions of the workspace and the organization apply too.", form)
}

fn team_field(cx: &Context<'_>, key: &KeyInfo) -> Markup {
    let mut teams = BTreeSet::from([key.team()]);
    if let Ok(catalog) = cx.catalog() {
        let in_scope = super::teams_in_scope(cx, &catalog).into_iter().take(MOST_TEAMS);
        teams.extend(in_scope.map(|team| Scope::of(Some(&team.organisation), team.workspace.as_deref())));
    }
    if cx.scope.is_mesh() {
        teams.insert(Scope::default());
    }
    let chosen = cx.form.text("team").unwrap_or_else(|| key.team().parameter());
    let select = html! {
        select name="team" {
            @for team in &teams {
                option value=(team.parameter()) selected[team.parameter() == chosen] { @if team.is_mesh() { "None" } @else { (team.label()) } }
            }
        }
    };
    ui::field("Team", select)
}

pub(super) fn expiry_form(cx: &Context<'_>, key: &KeyInfo) -> Markup {
    let present = key.expires_at.map(|at| UnixMillis(at.saturating_mul(1_000)).date().to_string());
    let day = cx.form.typed("expires_on").or(present.as_deref());
    let field = ui::field("Expires on (UTC), or empty for never", html! { input type="date" name="expires_on" value=[day]; });
    let form = ui::change_form_again(&action(cx, key, "expiry"), &cx.form, field, html! { button { "Change expiry" } });
    ui::card("Expiry", "The key keeps its secret, and stops at the start of that day.", form)
}

fn rotation_form(cx: &Context<'_>, key: &KeyInfo) -> Markup {
    if !may_hold_secret(cx, key) {
        return ui::card("Rotate", "Only its person gets the secret of a personal key.", Markup::default());
    }
    let overlap = html! { select name="overlap" { @for overlap in OVERLAPS { option value=(overlap.name) { (overlap.label) } } } };
    let expiries = Expiries::of(cx, !cx.rights.has(Right::ChangeAllKeys));
    let fields = html! { (ui::field("The old secret works for", overlap)) (expiries.field(cx, Some(key))) };
    let form = ui::change_form(&action(cx, key, "rotate"), fields, html! { button { "Rotate" } });
    ui::card("Rotate", "The key gets a new secret and keeps its id, limits and usage.", form)
}

fn switch_form(cx: &Context<'_>, key: &KeyInfo) -> Markup {
    if key.disabled {
        let form = ui::change_form(&action(cx, key, "enable"), Markup::default(), html! { button { "Enable" } });
        return ui::card("Enable", "It works again, with the same secret.", form);
    }
    let form = ui::review_form(&action(cx, key, "disable"), Markup::default(), html! { button { "Disable…" } });
    ui::card("Disable", "It is rejected until it is enabled again.", form)
}

fn forms(cx: &Context<'_>, key: &KeyInfo) -> Markup {
    let streams = html! { label.check { input type="checkbox" name="kill_streams"; "Also cut its running streams" } };
    let revocation = ui::review_form(&action(cx, key, "revoke"), streams, html! { button.danger { "Revoke…" } });
    html! {
        @if may_change(cx, key, Right::ChangeAllKeys) {
            (settings_form(cx, key))
            div.columns { (expiry_form(cx, key)) (switch_form(cx, key)) }
        }
        @if may_change(cx, key, Right::ChangeKeys) {
            div.columns { (rotation_form(cx, key)) (ui::card("Revoke", "It is rejected for good. Its usage stays.", revocation)) }
        }
    }
}

pub(in crate::pages) fn state(key: &KeyInfo, now_ms: u64) -> Markup {
    match (key.disabled, key.is_expired(now_ms)) {
        (true, _) => ui::state("off", "Disabled"),
        (_, true) => ui::state("off", "Expired"),
        _ => ui::state("ok", if key.management { "Management" } else { "Active" }),
    }
}

pub(super) fn team_of(key: &KeyInfo) -> String {
    let team = key.team();
    if team.is_mesh() { format::DASH.to_owned() } else { team.label() }
}

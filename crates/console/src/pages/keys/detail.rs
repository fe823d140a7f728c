//! One key.

use std::collections::BTreeMap;

use axum::response::Response;
use maud::{Markup, html};
use tidegate_admin::Result;
use tidegate_admin::api::PolicyOutline;
use tidegate_ledger::UnixMillis;

use super::expiry::Expiries;
use super::visibility::{may_change, named};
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
            @if let Some(person) = &key.person { dt { "Personal key of" } dd { (person) } }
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

pub(super) fn limits_form(cx: &Context<'_>, key: &KeyInfo) -> Markup {
    let fields = html! {
        input type="hidden" name="revision" value=(cx.form.get("revision").unwrap_or(&key.revision.to_string()));
        (limits::fields(&key.policy(), Managers::default(), &cx.form))
        (super::addresses::field(&key.policy(), &cx.form))
        (tags::field(&key.policy(), &cx.form))
    };
    let form = ui::change_form_again(&action(cx, key, "limits"), &cx.form, fields, html! { button.primary { "Save limits" } });
    ui::card("Its own limits, addresses and cost tags", "Limits of the workspace and the organization apply too.", form)
}

fn forms(cx: &Context<'_>, key: &KeyInfo) -> Markup {
    let action = |name: &str| action(cx, key, name);
    let overlap = html! { select name="overlap" { @for overlap in OVERLAPS { option value=(overlap.name) { (overlap.label) } } } };
    let expiries = Expiries::of(cx, !cx.rights.has(Right::ChangeAllKeys));
    let rotation = html! { (ui::field("The old secret works for", overlap)) (expiries.field(cx, Some(key))) };
    let day = key.expires_at.map(|at| UnixMillis(at.saturating_mul(1_000)).date().to_string());
    let expiry = ui::field("Expires on (UTC), or empty for never", html! { input type="date" name="expires_on" value=[day]; });
    html! {
        @if may_change(cx, key, Right::ChangeAllKeys) {
            (limits_form(cx, key))
            (ui::card("Expiry", "The key keeps its secret, and stops at the start of that day.", ui::change_form(&action("expiry"), expiry, html! { button { "Change expiry" } })))
        }
        @if may_change(cx, key, Right::ChangeKeys) {
            @let confirm = html! { label.check { input type="checkbox" name="confirm" required; "Revoke it permanently" } };
            div.columns {
                (ui::card("Rotate", "The key gets a new secret and keeps its id, limits and usage.", ui::change_form(&action("rotate"), rotation, html! { button { "Rotate" } })))
                (ui::card("Revoke", "It is rejected within seconds. Its usage stays.", ui::change_form(&action("revoke"), confirm, html! { button.danger { "Revoke" } })))
            }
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
    let team = Scope::of(key.organisation.as_deref(), key.workspace.as_deref());
    if team.is_mesh() { format::DASH.to_owned() } else { team.label() }
}

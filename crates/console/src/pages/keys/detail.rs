//! One key.

use axum::response::Response;
use maud::{Markup, html};
use tidegate_admin::Result;

use super::visibility::{may_change, named};
use crate::access::{Right, Scope};
use crate::context::{Context, Page};
use crate::pages::limits;
use crate::params::{Choice, choice};
use crate::source::KeyInfo;
use crate::ui::{self, format};

/// How long the old secret stays valid, in seconds.
pub(super) const OVERLAPS: [Choice<u64>; 3] =
    [choice("24h", "24 hours", 86_400), choice("1h", "1 hour", 3_600), choice("0", "Not at all", 0)];

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let key = named(cx)?;
    let time = |seconds: Option<u64>| format::or_dash(seconds, |at| format::utc(at.saturating_mul(1_000), "%Y-%m-%d %H:%M"));
    let policy = key.policy();
    let facts = html! {
        dl.facts {
            dt { "Id" } dd { (key.id) }
            dt { "State" } dd { (state(&key, cx.now_ms)) @if key.secrets.len() > 1 { " " span.tag { "two secrets, after a rotation" } } }
            dt { "Team" } dd { (team_of(&key)) }
            @if let Some(person) = &key.person { dt { "Personal key of" } dd { (person) } }
            dt { "Limits" } dd { (limits::summary(&policy["limits"])) }
            dt { "Expires" } dd { (time(key.expires_at)) }
            dt { "Created" } dd { (time(key.created_at)) @if !key.creator.is_empty() { " by " (format::actor(&key.creator)) } }
        }
    };
    let json = match policy.as_object().is_some_and(|settings| !settings.is_empty()) {
        true => ui::snippet("Policy as JSON", &format!("{policy:#}")),
        false if key.person.is_some() => ui::empty("The default policy", "The restrictions of its person and its team apply."),
        false => ui::empty("The default policy", "This key can call every model that its team can."),
    };
    cx.respond(&key, None, || Page {
        title: key.name.clone(),
        note: "API key".into(),
        controls: html! {
            a.button href=(cx.link("/usage").with("key", &key.id)) { "Usage" }
            a.button href=(cx.link("/requests").with("key", &key.id)) { "Requests" }
        },
        body: html! {
            div.columns { (ui::card("Details", "", facts)) (ui::card("Policy", "", json)) }
            @if cx.may(Right::ChangeKeys) { (forms(cx, &key)) }
        },
        ..Page::default()
    })
}

fn forms(cx: &Context<'_>, key: &KeyInfo) -> Markup {
    let action = |name: &str| {
        let mut link = cx.link_to("/keys", &key.id);
        link.path = format!("{}/{name}", link.path);
        link
    };
    let overlap = html! { select name="overlap" { @for overlap in OVERLAPS { option value=(overlap.name) { (overlap.label) } } } };
    html! {
        @if may_change(cx, key, Right::ChangeAllKeys) {
            @let fields = html! { input type="hidden" name="revision" value=(key.revision); (limits::fields(&key.policy())) };
            (ui::card("Limits", "Limits of the workspace and the organization apply too.", ui::change_form(&action("limits"), fields, html! { button.primary { "Save limits" } })))
        }
        @if may_change(cx, key, Right::ChangeKeys) {
            @let confirm = html! { label.check { input type="checkbox" name="confirm" required; "Revoke it permanently" } };
            div.columns {
                (ui::card("Rotate", "The key gets a new secret and keeps its id, limits and usage.", ui::change_form(&action("rotate"), ui::field("The old secret works for", overlap), html! { button { "Rotate" } })))
                (ui::card("Revoke", "Edges reject it within seconds. Its usage stays.", ui::change_form(&action("revoke"), confirm, html! { button.danger { "Revoke" } })))
            }
        }
    }
}

pub(super) fn state(key: &KeyInfo, now_ms: u64) -> Markup {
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

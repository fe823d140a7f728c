//! Changing a key without a new secret: its settings, its expiry, and whether it works.

use axum::response::Response;
use http::{Method, StatusCode};
use maud::{Markup, html};
use serde_json::Value;
use tidegate_admin::api::requests::{Edit, OnlyReason, Revoke};
use tidegate_admin::api::{ChangeAction, ChangeView, IdView};
use tidegate_admin::{AdminError, Result, Role};
use tidegate_ledger::UnixMillis;
use tidegate_spec::resource::NO_ORGANISATION;

use super::visibility::changeable;
use super::{detail, lists};
use crate::access::{Right, Scope};
use crate::context::{Confirmation, Context, forbidden, scope_named};
use crate::pages::key_use::{KeyUse, add_last_use, last_use};
use crate::pages::{budgets, diff, effects, limits, tags};
use crate::params::encode;
use crate::source::KeyInfo;
use crate::ui::{self, format};

/// Its name, team, models, limits, addresses and cost tags.
pub(crate) async fn edit(cx: &Context<'_>) -> Result<Response> {
    let key = changeable(cx, Right::ChangeAllKeys)?;
    cx.or_form(edit_settings(cx, &key).await, &key.name, || detail::settings_form(cx, &key))
}

async fn edit_settings(cx: &Context<'_>, key: &KeyInfo) -> Result<Response> {
    // If this node's copy of the key is not the one in the form, its other settings must not be written back.
    if cx.form.number::<u64>("revision")? != Some(key.revision) {
        return Err(AdminError::new(
            StatusCode::CONFLICT,
            "conflict",
            "The key has changed since this form was shown. Go back, reload the page and try again.",
        ));
    }
    let name = cx.form.required("name")?;
    let team = scope_named(&cx.app, cx.form.required("team")?)?.filter(|team| cx.scope.contains(team));
    let team = team.ok_or_else(|| forbidden("This team is not in your scope."))?;
    let mut policy = key.policy();
    lists::MODELS.apply(&mut policy, &cx.form);
    limits::apply(&mut policy, &cx.form)?;
    lists::ADDRESSES.apply(&mut policy, &cx.form);
    tags::apply(&mut policy, &cx.form)?;

    let before = settings(&key.name, &key.team(), key.policy());
    let after = settings(name, &team, policy.clone());
    if before == after {
        return Err(AdminError::bad_request("The key has these settings already. Edit one of them."));
    }
    let is_moved = team != key.team();
    let is_restricted_anew = is_moved || before["allowed_models"] != after["allowed_models"];
    let change = ChangeView { action: ChangeAction::Update, id: IdView { kind: "key".into(), name: key.name.clone() }, before, after };
    let spent = budgets::spent::notice(cx, &change, &key.id).await;
    let effect = html! {
        (diff::cards(&[change]))
        @if is_restricted_anew { (effects::of_restricted_team(cx, &team)) }
        @if is_moved { p.notice.warn { "The budgets and restrictions of its new team apply at once. Its earlier usage stays with the old team." } }
        @if is_moved && key.person.is_some() { p.notice.warn { "It is a personal key, so it is rejected unless its person belongs to the new team." } }
    };
    let review = confirmation(cx, key, "Review the change", effect, "Apply").await;
    if let Some(page) = cx.ask(Confirmation { background: html! { (spent) (review.background) }, ..review }) {
        return Ok(page);
    }

    let body = Edit {
        name: Some(name.to_owned()),
        policy: Some(policy).filter(|policy| *policy != key.policy()),
        organisation: is_moved.then(|| team.organisation.unwrap_or_else(|| NO_ORGANISATION.to_owned())),
        workspace: is_moved.then(|| team.workspace.unwrap_or_default()),
        expected_revision: Some(key.revision),
        ..Edit::default()
    };
    cx.change(Role::KeyAdmin, Method::PATCH, &path(key, ""), body).await?;
    Ok(cx.redirect(&cx.link_to("/keys", &key.id)))
}

/// What the review compares.
fn settings(name: &str, team: &Scope, mut policy: Value) -> Value {
    policy["name"] = name.into();
    policy["organisation"] = team.organisation.clone().into();
    policy["workspace"] = team.workspace.clone().into();
    policy
}

/// Members extend a key by rotating it, so that none of their secrets outlives the choices of a new key.
pub(crate) async fn set_expiry(cx: &Context<'_>) -> Result<Response> {
    let key = changeable(cx, Right::ChangeAllKeys)?;
    cx.or_form(change_expiry(cx, &key).await, &key.name, || detail::expiry_form(cx, &key))
}

async fn change_expiry(cx: &Context<'_>, key: &KeyInfo) -> Result<Response> {
    let expires_at = match cx.form.get("expires_on").map(UnixMillis::parse_date) {
        None => 0,
        Some(Some(day)) if day.0 > cx.now_ms => day.0 / 1_000,
        Some(_) => return Err(AdminError::bad_request("Choose a day after today. To stop the key now, disable it.")),
    };
    cx.change(Role::KeyAdmin, Method::PATCH, &path(key, ""), Edit { expires_at: Some(expires_at), ..Edit::default() }).await?;
    Ok(cx.redirect(&cx.link_to("/keys", &key.id)))
}

pub(crate) async fn disable(cx: &Context<'_>) -> Result<Response> {
    let key = changeable(cx, Right::ChangeAllKeys)?;
    let effect = html! { p.notice.warn { "Its requests are rejected within seconds, until it is enabled again." } };
    if let Some(page) = cx.ask(confirmation(cx, &key, &format!("Disable {}", key.name), effect, "Disable").await) {
        return Ok(page);
    }
    cx.change(Role::KeyAdmin, Method::POST, &path(&key, "/disable"), OnlyReason::default()).await?;
    Ok(cx.redirect(&cx.link_to("/keys", &key.id)))
}

/// Not for members, who could undo an owner's decision.
pub(crate) async fn enable(cx: &Context<'_>) -> Result<Response> {
    let key = changeable(cx, Right::ChangeAllKeys)?;
    cx.change(Role::KeyAdmin, Method::POST, &path(&key, "/enable"), OnlyReason::default()).await?;
    Ok(cx.redirect(&cx.link_to("/keys", &key.id)))
}

pub(crate) async fn revoke(cx: &Context<'_>) -> Result<Response> {
    let key = changeable(cx, Right::ChangeKeys)?;
    let kill_streams = cx.form.get("kill_streams").is_some();
    let effect = html! {
        p.notice.warn { "Its requests are rejected within seconds" @if kill_streams { ", and its running streams are cut" } ". This cannot be taken back." }
    };
    if let Some(page) = cx.ask(confirmation(cx, &key, &format!("Revoke {}", key.name), effect, "Revoke").await) {
        return Ok(page);
    }
    cx.change(Role::KeyAdmin, Method::POST, &path(&key, "/revoke"), Revoke { kill_streams, ..Revoke::default() }).await?;
    Ok(cx.redirect(&cx.link("/keys")))
}

/// It tells whether clients still depend on the key.
pub(super) async fn confirmation(cx: &Context<'_>, key: &KeyInfo, title: &str, effect: Markup, button: &'static str) -> Confirmation {
    let mut key = key.clone();
    add_last_use(cx, std::slice::from_mut(&mut key)).await;
    let used = KeyUse::load(cx, Some(&[&*key.id].into())).await.map(|used| used.of(&key.id));
    let background = html! {
        dl.facts {
            dt { "Team" } dd { (detail::team_of(&key)) }
            dt { "Last use" } dd { (last_use(cx, &key, used)) }
            dt { "Charged, 7 days" } dd { @if let Some(used) = used { (ui::money(used.week)) } @else { (format::DASH) } }
        }
    };
    Confirmation { title: title.to_owned(), effect, background, button, back: cx.link_to("/keys", &key.id) }
}

/// In the admin API.
pub(super) fn path(key: &KeyInfo, action: &str) -> String {
    format!("/keys/{}{action}", encode(&key.id))
}

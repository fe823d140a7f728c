//! Creating and rotating keys, which are the changes that show a secret.
//!
//! The request to the admin API is built here from a few fields, so no form can set anything else, such as `store_content` or the role.

use axum::response::Response;
use http::{Method, StatusCode};
use maud::{Markup, html};
use serde_json::{Value, json};
use tidegate_admin::api::IssuedKey;
use tidegate_admin::api::requests::{NewKey, Rotate};
use tidegate_admin::{AdminError, Result, Role};
use tidegate_spec::resource::NO_ORGANISATION;

use super::detail::OVERLAPS;
use super::expiry::Expiries;
use super::visibility::{changeable, may_hold_secret};
use super::{edits, lists};
use crate::access::{Right, Scope};
use crate::catalog::{ModelInfo, Team};
use crate::context::{Context, Page, forbidden, require, scope_named, typed};
use crate::market::Market;
use crate::pages::models::snippets;
use crate::pages::{limits, playground, tags};
use crate::ui::{self, format};

/// A member's keys in one workspace. It bounds what one person can add to the configuration and the audit log.
const MOST_OWN_KEYS: usize = 20;
const NEW_TEAM: &str = "You joined this team after your last sign-in, so its keys would not work yet. Sign out and sign in again.";
const NOT_STORED: &str = "Your sign-in was not stored, so a key could not follow your limits. Sign out and sign in again. \
    If this stays, the console's log tells an operator why.";

pub(super) fn form(cx: &Context<'_>, teams: &[&Team]) -> Markup {
    let must_choose = teams.iter().any(|team| team.organisation != teams[0].organisation);
    let teams = teams.iter().map(|team| Scope::of(Some(&team.organisation), team.workspace.as_deref())).take(super::MOST_TEAMS);
    let fields = html! {
        (ui::field("Name", html! { input name="name" value=[cx.form.get("name")] required maxlength="100"; }))
        (ui::field("Team", html! {
            select name="team" required {
                @if must_choose { option value="" { "Choose a team" } }
                @for team in teams { option value=(team.parameter()) selected[cx.form.get("team") == Some(&team.parameter())] { (team.label()) } }
                @if cx.scope.is_mesh() { option value="mesh" selected[cx.form.get("team") == Some("mesh")] { "None" } }
            }
        }))
        (Expiries::of(cx, !cx.rights.has(Right::ChangeAllKeys)).field(cx, None))
        (lists::MODELS.render(&Value::Null, &cx.form))
        (limits::common_fields(&cx.form))
        (lists::ADDRESSES.render(&Value::Null, &cx.form))
        @if cx.rights.has(Right::ChangeAllKeys) { (tags::field(&Value::Null, &cx.form)) }
    };
    let is_personal = !cx.rights.has(Right::ChangeAllKeys) && cx.data.stores_people();
    let note = if is_personal { "Your keys and tokens share your budgets and your list of models." } else { "" };
    ui::card("New key", note, ui::change_form_again(&cx.link("/keys"), &cx.form, fields, html! { button.primary { "Create key" } }))
}

pub(crate) async fn create(cx: &Context<'_>) -> Result<Response> {
    let catalog = cx.catalog()?;
    cx.or_form(create_key(cx).await, "New key", || form(cx, &super::teams_in_scope(cx, &catalog)))
}

async fn create_key(cx: &Context<'_>) -> Result<Response> {
    let team = scope_named(&cx.app, cx.form.required("team")?)?.filter(|team| cx.scope.contains(team));
    let team = team.ok_or_else(|| forbidden("This team is not in your scope."))?;
    let rights = cx.viewer.rights(&team);
    require(&rights, Right::ChangeKeys)?;
    let is_member = !rights.has(Right::ChangeAllKeys);
    if is_member && cx.data.own_api_keys().is_some_and(|keys| keys.len() >= MOST_OWN_KEYS) {
        return Err(forbidden(format!("A member can have {MOST_OWN_KEYS} keys in a workspace. Revoke one first.")));
    }
    let expiries = Expiries::of(cx, is_member);
    let expires_at = expiries.chosen(cx)?.unwrap_or_else(|| expiries.first(cx));

    let mut policy = json!({});
    lists::MODELS.apply(&mut policy, &cx.form);
    limits::apply(&mut policy, &cx.form)?;
    lists::ADDRESSES.apply(&mut policy, &cx.form);
    // The tags of a key win over those of its team, so a member could move their costs to others.
    if is_member && cx.form.get("tags").is_some() {
        return Err(forbidden("Only an owner or a `key-admin` sets cost tags. Your key gets those of its team."));
    }
    tags::apply(&mut policy, &cx.form)?;
    let person = || cx.viewer.person.as_ref().ok_or_else(|| AdminError::new(StatusCode::CONFLICT, "sign_in_again", NOT_STORED));
    let person = (is_member && cx.data.stores_people()).then(person).transpose()?;
    if person.is_some() && team.workspace.as_deref().is_some_and(|workspace| cx.data.is_new_to(workspace)) {
        return Err(AdminError::new(StatusCode::CONFLICT, "sign_in_again", NEW_TEAM));
    }
    let body = NewKey {
        person: person.map(|id| id.as_str().to_owned()),
        name: cx.form.required("name")?.to_owned(),
        organisation: team.organisation.unwrap_or_else(|| NO_ORGANISATION.to_owned()),
        workspace: team.workspace.unwrap_or_default(),
        expires_at: (expires_at != 0).then_some(expires_at),
        policy: Some(policy),
        ..NewKey::default()
    };

    issued(cx, "Key created", &cx.change(Role::KeyAdmin, Method::POST, "/keys", body).await?)
}

pub(crate) async fn rotate(cx: &Context<'_>) -> Result<Response> {
    let key = changeable(cx, Right::ChangeKeys)?;
    if !may_hold_secret(cx, &key) {
        return Err(forbidden("Only its person gets the secret of a personal key. Ask them to rotate it, or disable or revoke it."));
    }
    let overlap = cx.form.choice("overlap", &OVERLAPS)?.unwrap_or(OVERLAPS[0]).value;
    let expires_at = Expiries::of(cx, !cx.rights.has(Right::ChangeAllKeys)).chosen(cx)?;
    if overlap == 0 {
        let effect = html! { p.notice.warn { "The old secret is rejected within seconds. Clients fail until they have the new one." } };
        if let Some(page) = cx.ask(edits::confirmation(cx, &key, &format!("Rotate {}", key.name), effect, "Rotate").await) {
            return Ok(page);
        }
    }
    let body = Rotate { overlap_seconds: Some(overlap), expires_at, ..Rotate::default() };
    issued(cx, "Key rotated", &cx.change(Role::KeyAdmin, Method::POST, &edits::path(&key, "/rotate"), body).await?)
}

/// The only page that shows a secret.
fn issued(cx: &Context<'_>, title: &str, response: &Value) -> Result<Response> {
    let IssuedKey { id, key, expires_at, .. } = &typed(response)?;
    let stored = cx.data.key(id);
    let is_client = stored.as_ref().is_none_or(|key| !key.management);
    let usable = key.as_deref().filter(|_| is_client).zip(example_model(cx, id));
    let body = html! {
        section.card {
            @match key.as_deref() {
                Some(secret) => { p { "Copy the key now. It is not stored, and cannot be shown later." } div #secret { (ui::snippet("The key", secret)) } }
                None => p { "This form was already sent, and a secret is shown only once. If you did not copy it, rotate the key." },
            }
            @if let Some(at) = expires_at.map(|at| at.saturating_mul(1_000)) {
                @let time = format::utc(at, "%Y-%m-%d %H:%M");
                @if at <= cx.now_ms { p.notice.warn { "The key expired at " (time) ". Extend it on its page." } } @else { p { "The key expires at " (time) "." } }
            }
            @if stored.is_some_and(|key| key.disabled) { p.notice.warn { "The key is disabled, so the new secret is rejected until it is enabled." } }
            p.links {
                a href=(cx.link_to("/keys", id)) { "Show the key's page" }
            }
        }
        @if let Some((secret, model)) = &usable {
            (snippets::all(cx, model))
            @if cx.app.config.edge_url.is_some() { (playground::form(cx, &[], &[model], Some(secret))) }
        }
    };
    Ok(playground::allow_edge(cx, cx.show(&Page { title: title.to_owned(), body, ..Page::default() })))
}

/// The newest chat model that the key may use, by the name that it has to ask for.
fn example_model(cx: &Context<'_>, id: &str) -> Option<String> {
    let catalog = cx.catalog().ok()?;
    let access = cx.data.key_access(id);
    let usable = |model: &ModelInfo| {
        if model.market != Market::Chat || catalog.offers_of(&model.slug).next().is_none() {
            return None;
        }
        let name = match &access {
            Some(access) => (access.name_for)(&catalog.snapshot, catalog.snapshot.model(&model.slug)?)?,
            None => model.slug.clone(),
        };
        Some((model.created, name))
    };
    catalog.models.values().rev().filter_map(usable).max_by_key(|(created, _)| *created).map(|(_, name)| name)
}

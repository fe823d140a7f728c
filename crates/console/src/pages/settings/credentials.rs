//! The credentials of a provider: adding, removing and replacing one, and the connection test.

use std::collections::BTreeMap;

use axum::response::Response;
use http::Method;
use maud::{Markup, html};
use serde_json::{Value, json};
use tidegate_admin::api::requests::NewCredential;
use tidegate_admin::api::{ConnectionTests, CredentialOutline, ProviderOutline, header_secret};
use tidegate_admin::read::{ConnectionTest, TestResult};
use tidegate_admin::{AdminError, Result};

use super::sections::ProviderKind;
use super::{Target, editor};
use crate::access::Right;
use crate::context::Context;
use crate::pages::connection_test;
use crate::ui::{self, format};

const SEALED: &str = "sealed";
const NONE: &str = "none";
const WEBHOOK: Option<ProviderKind> = Some(super::sections::RECEIVER);

/// The names of those that have a stored secret.
fn sealed(target: &Target) -> Vec<String> {
    ProviderOutline::of(&target.spec()).sealed()
}

/// The fields within the provider's form.
pub(super) fn fields(cx: &Context<'_>, target: &Target) -> Markup {
    let name = cx.form.get("credential");
    let is_first = target.resource.is_none();
    let about = match target.section.provider {
        Some(ProviderKind::Vendor) => "The API key of your account. It is stored encrypted, and storing it needs `secret-admin`.",
        _ => "Leave it empty if none is needed. It is stored encrypted, and storing it needs `secret-admin`.",
    };
    let check =
        |name: &str, label: &str| html! { label.check { input type="checkbox" name=(name) checked[cx.form.get(name).is_some()]; (label) } };
    html! {
        div.field {
            (ui::field("Secret", html! { input type="password" name="secret" autocomplete="off"; }))
            small { (ui::message(about)) }
            @if target.section.provider == Some(ProviderKind::Vendor) {
                @if is_first { (check("no_secret", "It needs none")) }
                (check("own_key", "The account is the callers' own: charge only the fee"))
            }
        }
        @if target.section.provider == WEBHOOK {
            div.field {
                (ui::field("The secret is", html! {
                    select name="credential" {
                        option value="path" { "The URL or its end, the integration key, or the password" }
                        option value="signing" selected[name == Some("signing")] { "The key that signs a webhook's alerts" }
                    }
                }))
            }
        } @else if !is_first {
            div.field { (ui::field("Name of the credential", html! { input name="credential" value=[name] autocomplete="off"; })) small { "A new name adds one. An existing one gets the secret, and so does the only one if this is empty." } }
        }
        div.field {
            (ui::field("Header of a second key", html! { input name="header" value=[cx.form.get("header")] autocomplete="off"; }))
            small { "Optional, such as the subscription key of an API gateway." }
        }
        div.field { (ui::field("Second key", html! { input type="password" name="header_secret" autocomplete="off"; })) small { "It is stored encrypted too." } }
        @for name in ProviderOutline::of(&target.spec()).sealed_credentials() { label.check.whole { input type="checkbox" name="remove" value=(name); "Remove " (name) } }
    }
}

/// Changes the credentials and secret headers of `spec` as the form asks, and returns the secrets to store, by name.
pub(super) fn apply(cx: &Context<'_>, target: &Target, spec: &mut Value) -> std::result::Result<BTreeMap<String, String>, String> {
    let ProviderOutline { credentials: before, identity, .. } = ProviderOutline::of(spec);
    let stored = ProviderOutline::of(&target.spec()).sealed_credentials();
    let mut secrets = BTreeMap::from_iter(add_secret_header(cx, spec)?);
    let mut all = before.clone();
    all.retain(|one| !cx.form.all("remove").any(|name| CredentialOutline::of(one).name == name));
    match (cx.form.get("secret"), cx.form.get("credential")) {
        (Some(secret), name) => {
            // Without a name, it is the new secret of the only credential.
            let name = name.unwrap_or(if let [only] = stored.as_slice() { only } else { "main" });
            all.retain(|one| *one != NONE && CredentialOutline::of(one).secret != NONE);
            if !all.iter().any(|one| CredentialOutline::of(one).name == name) {
                all.push(json!({ "name": name }));
            }
            for one in all.iter_mut().filter(|one| CredentialOutline::of(one).name == name) {
                one["secret"] = SEALED.into();
                cx.form.get("own_key").into_iter().for_each(|_| one["own_key"] = true.into());
            }
            secrets.insert(name.to_owned(), secret.to_owned());
        }
        (None, Some(name)) if target.section.provider != WEBHOOK => {
            return Err(format!("The credential `{name}` has no secret. Fill it in."));
        }
        (None, _) => {}
    }
    let is_new_vendor = target.resource.is_none() && target.section.provider == Some(ProviderKind::Vendor) && identity.is_null();
    match (all.is_empty(), is_new_vendor) {
        (true, true) if cx.form.get("no_secret").is_none() => {
            return Err("The provider has no credential. Enter its secret, or check that it needs none.".to_owned());
        }
        (true, true) => all.push(NONE.into()),
        (true, false) if !before.is_empty() => all.push(NONE.into()),
        _ => {}
    }
    if all != before {
        spec["credentials"] = all.into();
    }
    Ok(secrets)
}

/// Returns the secret of the form's header, with the name to store it under.
fn add_secret_header(cx: &Context<'_>, spec: &mut Value) -> std::result::Result<Option<(String, String)>, String> {
    let (header, secret) = match (cx.form.get("header"), cx.form.get("header_secret")) {
        (Some(header), Some(secret)) => (header, secret),
        (None, None) => return Ok(None),
        _ => return Err("A second key needs both its header and its value. Fill them in.".to_owned()),
    };
    let name = header_secret::name(header);
    let outline = ProviderOutline::of(spec);
    let mut headers = outline.headers.clone();
    headers.insert(outline.header_of(&name).unwrap_or(header).to_owned(), json!({ "secret": SEALED }));
    spec["headers"] = headers.into();
    Ok(Some((name, secret.to_owned())))
}

/// The forms beside that of an existing provider.
pub(super) fn cards(cx: &Context<'_>, target: &Target) -> Markup {
    let names = sealed(target);
    let call = if target.section.provider == WEBHOOK { "sends it a test event" } else { "calls it with each credential" };
    let test = html! { form method="post" action=(target.link(cx, "/test")) { button { "Test the connection" } } };
    let fields = html! {
        (ui::field("Credential", html! { select name="replaced" { @for name in &names { option { (name) } } } }))
        (ui::field("New secret", html! { input type="password" name="secret" required autocomplete="off"; }))
    };
    let replace = ui::change_form(&target.link(cx, "/secret"), fields, html! { button { "Replace" } });
    html! {
        div.columns {
            @if cx.may(Right::Operate) { (ui::card("Connection", &format!("{} {call}, at the saved address. No response body is shown.", cx.say("The server", "An edge of each region")), test)) }
            @if cx.may(Right::ChangeSecrets) && !names.is_empty() { (ui::card("Replace a secret", "It is used at once. A file that has the old secret does not bring that back.", replace)) }
        }
    }
}

pub(crate) async fn replace(cx: &Context<'_>) -> Result<Response> {
    let target = Target::load(cx).await?;
    let name = cx.form.required("replaced")?;
    if !sealed(&target).iter().any(|known| known == name) {
        return Err(AdminError::not_found("The provider has no such credential. Go back and reload the page."));
    }
    let body = NewCredential {
        provider: target.name.clone(),
        credential: name.to_owned(),
        secret: cx.form.required("secret")?.into(),
        ..NewCredential::default()
    };
    cx.change_with(&cx.rights.admin_roles(), Method::PUT, "/credentials", body).await?;
    Ok(cx.redirect(&target.section.saved(cx, &target.name, true).await))
}

pub(crate) async fn test(cx: &Context<'_>) -> Result<Response> {
    let target = Target::load(cx).await?;
    let ConnectionTests { edges, missing } = connection_test::run(cx, cx.query.required("name")?).await?;
    let place = |edge: &ConnectionTest| html! { (cx.mesh_cell(&edge.edge)) (cx.mesh_cell(&edge.region)) };
    let rows = html! {
        (cx.head(&["Edge", "Region", "Credential", "Result", "Detail"]))
        tbody {
            @for edge in &edges {
                @for one in &edge.credentials {
                    @let (class, label) = match one.result { TestResult::Passed => ("ok", "Passed"), TestResult::Reached => ("warn", "Reached"), TestResult::Failed => ("bad", "Failed") };
                    tr { (place(edge)) td { (one.credential) } td { (ui::state(class, label)) } td.wrap { (ui::message(&one.detail)) } }
                }
                @if edge.credentials.is_empty() {
                    tr { (place(edge)) td { (format::DASH) } td { (ui::state("none", "Not tested")) } td.wrap { "The edge does not have it yet. Cluster shows the rollout." } }
                }
            }
        }
    };
    let body = html! {
        @if edges.is_empty() { (ui::empty("No edge has responded", "The test runs on an edge. Cluster shows which are connected.")) } @else { (ui::table("Results by edge", rows)) }
        @if !missing.is_empty() { p.note { "No response from " (format::list(&missing, 5)) "." } }
    };
    Ok(cx.show(&editor::view(cx, &target, ui::card("Connection test", "", body))))
}

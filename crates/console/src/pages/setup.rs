//! The first run: add a provider, create an API key, and send a request.
//!
//! Only `tidegate serve` offers providers here. In a mesh, the first step leads to the form under Settings.

use std::ops::ControlFlow;

use axum::response::Response;
use http::Method;
use maud::{Markup, html};
use serde::Serialize;
use serde_json::json;
use tidegate_admin::api::requests::{Accept, NewKey};
use tidegate_admin::api::{IssuedKey, Offer, OfferList, ProviderOutline, ResourceList};
use tidegate_admin::{Result, Role as AdminRole};
use tidegate_spec::resource::NO_ORGANISATION;

use super::{connection_test, playground};
use crate::access::{Right, Role};
use crate::context::{Context, Page, forbidden, typed};
use crate::data::Slice;
use crate::market::Market;
use crate::params::{Link, encode};
use crate::session::random_id;
use crate::ui;

#[derive(Serialize)]
struct Setup {
    /// The slugs of the configured providers.
    providers: Vec<String>,
    offers: Vec<Offer>,
    has_key: bool,
    /// The names of all organizations. With several, the key needs one.
    organisations: Vec<String>,
    /// Whether a client has got a response within 30 days.
    has_response: bool,
    /// For the first request.
    model: Option<String>,
}

/// For other pages. `is_idle` says that there were no requests lately.
pub(super) fn notice(cx: &Context<'_>, is_idle: bool) -> Markup {
    html! {
        @if cx.may(Right::Operate) && cx.app.needs_setup() {
            p.notice.warn { "There are no models yet. " a href=(cx.link("/setup")) { "Add a provider" } }
        } @else if cx.may(Right::Operate) && cx.scope.is_mesh() && is_idle {
            p.notice.none { "No requests have come in 24 hours. " a href=(cx.link("/setup")) { @if has_key(cx) { "Send one" } @else { "Create an API key" } } }
        }
    }
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let data = load(cx).await?;
    let response = cx.respond(&data, None, || Page { command: "tidegate providers list".into(), ..steps(cx, &data, None) })?;
    Ok(playground::allow_edge(cx, response))
}

pub(crate) async fn add_provider(cx: &Context<'_>) -> Result<Response> {
    if !may_add(cx) {
        return Err(forbidden("Adding a provider needs `operator` and `secret-admin`. Ask an operator for the role."));
    }
    if cx.form.get("base_url").is_some() && cx.form.get("secret").is_none() {
        return Err(forbidden("The server's own provider credential goes only to the provider's usual address. Enter the credential too."));
    }
    let path = format!("/offers/{}?manager=console", encode(cx.form.required("provider")?));
    let body = Accept { secret: cx.form.get("secret").map(Into::into), base_url: cx.form.text("base_url"), ..Accept::default() };
    if let Err(error) = cx.change_with(&[AdminRole::Operator, AdminRole::SecretAdmin], Method::POST, &path, body).await {
        let data = load(cx).await?;
        return cx.or_form(Err(error), "Set up", || steps(cx, &data, None).body);
    }
    Ok(cx.redirect(&connection_test::before(cx, cx.form.required("provider")?, cx.link("/setup")).await))
}

/// The response is the page, with the new key in its last step.
pub(crate) async fn create_key(cx: &Context<'_>) -> Result<Response> {
    if !may_create_key(cx) {
        return Err(forbidden("Creating an API key without a team needs `key-admin`. Ask an operator for the role."));
    }
    // Loaded first: once the key exists, nothing may keep its secret from being shown.
    let data = load(cx).await?;
    let organisation = cx.form.text("organisation").unwrap_or_default();
    let body = NewKey { name: cx.form.required("name")?.to_owned(), organisation, ..NewKey::default() };
    let created = cx.change(AdminRole::KeyAdmin, Method::POST, "/keys", body).await?;
    let IssuedKey { id, key, .. } = &typed(&created)?;
    let Some(key) = key else {
        return Ok(cx.redirect(&cx.link_to("/keys", id)));
    };
    Ok(playground::allow_edge(cx, cx.show(&steps(cx, &data, Some(key)))))
}

async fn load(cx: &Context<'_>) -> Result<Setup> {
    let OfferList { offers } = cx.read(Link::new("/offers".to_owned())).await?;
    let ResourceList { resources, .. } = cx.read(Link::new("/resources/provider".to_owned())).await?;
    let providers = resources.into_iter().filter(|one| ProviderOutline::of(&one.spec).service.is_none()).map(|one| one.id.name).collect();
    let catalog = cx.catalog()?;
    let examples = offers.iter().filter(|offer| offer.configured).filter_map(|offer| offer.example_model.as_ref());
    let chat = catalog.models.values().filter(|model| model.market == Market::Chat).map(|model| &model.slug);
    let model = examples.chain(chat).find(|slug| catalog.snapshot.model(slug).is_some()).cloned();
    let days = cx.last_30_days();
    let used = cx.optional("Usage", cx.data.recorded().usage(&Slice::days(&[]).of_clients(), &days).await);
    let has_response = used.iter().flatten().flat_map(|groups| groups.iter()).any(|group| group.totals.requests > group.totals.failed);
    let organisations = catalog.teams.iter().filter(|team| team.workspace.is_none()).map(|team| team.organisation.clone()).collect();
    Ok(Setup { providers, offers, has_key: has_key(cx), organisations, has_response, model })
}

fn has_key(cx: &Context<'_>) -> bool {
    let mut has_key = false;
    cx.data.keys(None, &mut |key| {
        has_key = !key.management;
        if has_key { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    has_key
}

fn may_add(cx: &Context<'_>) -> bool {
    cx.rights.has_role(Role::Admin(AdminRole::SecretAdmin))
}

fn may_create_key(cx: &Context<'_>) -> bool {
    cx.rights.has_role(Role::Admin(AdminRole::KeyAdmin))
}

fn steps(cx: &Context<'_>, data: &Setup, key: Option<&str>) -> Page {
    let body = html! {
        (ui::card("1. Add a provider", "", provider_step(cx, data)))
        (ui::card("2. Create an API key", "", key_step(cx, data, key)))
        (request_step(cx, data, key))
    };
    Page { title: "Set up".into(), body, ..Page::default() }
}

fn provider_step(cx: &Context<'_>, data: &Setup) -> Markup {
    let open: Vec<&Offer> = data.offers.iter().filter(|offer| !offer.configured).collect();
    let is_first = data.providers.is_empty();
    let is_any_set = open.iter().any(|offer| offer.variable_is_set);
    html! {
        @if let Some(notice) = connection_test::notice(cx) { (notice) }
        @else if !is_first {
            p {
                (ui::state(if data.has_response { "ok" } else { "none" }, "Added")) " " (data.providers.join(", ")) ". "
                @if !data.has_response { "The first response will show that it works. " }
                a href=(cx.link("/models")) { "Models and prices" }
            }
        }
        @if open.is_empty() {
            p.links {
                a.button.primary[is_first] href=(cx.link("/add/provider")) { "Add a provider" }
                a href=(cx.link("/add/server")) { "Add your own model server" }
            }
        } @else if !may_add(cx) {
            p.note { (ui::message("Adding a provider also needs the role `secret-admin`.")) }
        } @else {
            @for offer in open.iter().filter(|offer| offer.variable_is_set) {
                (form(cx, "/setup/provider", "Added a provider in the console", html! {
                    input type="hidden" name="provider" value=(offer.slug);
                    div.submit { button.primary[is_first] { "Add " (offer.name) } " with the server's " code { (offer.variable) } }
                }))
            }
            @if is_first && !is_any_set {
                (credential_form(cx, &open, is_first))
            } @else {
                details open[cx.form.has("secret")] { summary { "Add another provider" } (credential_form(cx, &open, false)) }
            }
        }
    }
}

fn credential_form(cx: &Context<'_>, offers: &[&Offer], is_next: bool) -> Markup {
    let fields = html! {
        (ui::field("Provider", html! { select name="provider" { @for offer in offers { option value=(offer.slug) selected[cx.form.get("provider") == Some(&offer.slug)] { (offer.name) } } } }))
        (ui::field("Provider credential", html! { input type="password" name="secret" required autocomplete="off"; }))
        (ui::field("Base URL, optional", html! { input type="url" name="base_url" value=[cx.form.get("base_url")] placeholder="The provider's own"; }))
        div.submit { button.primary[is_next] { "Add provider" } }
    };
    html! {
        (form(cx, "/setup/provider", "Added a provider in the console", fields))
        p.note { "The credential is stored encrypted. You can also add " a href=(cx.link("/add/server")) { "your own model server" } ", or a cloud under " a href=(cx.link("/settings")) { "Settings" } "." }
    }
}

fn key_step(cx: &Context<'_>, data: &Setup, key: Option<&str>) -> Markup {
    let fields = html! {
        (ui::field("Name", html! { input name="name" value="first" required maxlength="100"; }))
        @if data.organisations.len() > 1 {
            (ui::field("Organization", html! {
                select name="organisation" required {
                    option value="" { "Choose an organization" }
                    @for name in &data.organisations { option value=(name) { (name) } }
                    option value=(NO_ORGANISATION) { "None" }
                }
            }))
        }
        div.submit { button.primary[!data.providers.is_empty()] { "Create key" } }
    };
    let keys = html! { a href=(cx.link("/keys")) { "Keys and teams" } };
    html! {
        @if let Some(key) = key {
            p { (ui::state("ok", "Created")) " Copy the API key now. It is not stored, and cannot be shown again." }
            div #secret { (ui::snippet("The API key", key)) }
        } @else if data.has_key {
            p { (ui::state("ok", "Created")) " Create more, with teams and budgets, in " (keys) "." }
        } @else if may_create_key(cx) {
            (form(cx, "/setup/key", "Created the first API key in the console", fields))
            p.note { "Clients use it in place of the provider credential. It has no limits of its own and does not expire; " (keys) " sets those." }
        } @else {
            p.note { (ui::message("Creating an API key needs the role `key-admin`.")) }
        }
    }
}

fn request_step(cx: &Context<'_>, data: &Setup, key: Option<&str>) -> Markup {
    const TITLE: &str = "3. Send a request";
    let (Some(model), Some(edge), true) = (&data.model, &cx.app.config.edge_url, data.has_key || key.is_some()) else {
        let missing = if cx.app.config.edge_url.is_some() { "a provider and an API key" } else { "the setting `console.edge_url`" };
        return ui::card(TITLE, &format!("This needs {missing}."), Markup::default());
    };
    let body = json!({ "model": model, "messages": [{ "role": "user", "content": "Hello" }] }).to_string().replace('\'', r"'\''");
    let curl =
        format!("curl {edge}/v1/chat/completions \\\n  -H \"Authorization: Bearer {}\" \\\n  -d '{body}'", key.unwrap_or("$TIDEGATE_KEY"));
    html! {
        (ui::card(TITLE, &format!("The base URL for OpenAI's SDKs is `{edge}/v1`. Use a terminal, or the form below."), html! {
            @if data.has_response { p { (ui::state("ok", "Done")) " Clients get responses. The " a href=(cx.link("/")) { "Overview" } " shows them." } }
            (ui::snippet("Command", &curl))
        }))
        (playground::form(cx, &[], &[model], key))
    }
}

/// Like [`ui::change_form`], with a reason that need not be typed.
fn form(cx: &Context<'_>, path: &str, reason: &str, fields: Markup) -> Markup {
    html! {
        form.change method="post" action=(cx.link(path)) {
            input type="hidden" name="nonce" value=(random_id());
            input type="hidden" name="reason" value=(reason);
            (fields)
        }
    }
}

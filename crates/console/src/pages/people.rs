//! The people who have signed in, and disabling one.

use axum::response::Response;
use http::Method;
use maud::{Markup, html};
use serde_json::{Value, json};
use tidegate_admin::{Result, Role};

use super::fields::{items, text};
use crate::access::Right;
use crate::context::{Context, Page};
use crate::params::{Link, encode};
use crate::ui::{self, format};

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let query = |name| cx.query.get(name).unwrap_or_default();
    let list: Value = match cx.data.source.admin() {
        Some(_) => cx.read(Link::new("/people".to_owned()).with("search", query("q")).with("after", query("cursor"))).await?,
        None => json!({ "people": [], "more": false }),
    };
    cx.respond(&list, None, || Page {
        title: "People".into(),
        body: html! {
            @if cx.data.source.admin().is_none() {
                p.notice.none { (ui::message("This edge is configured by its file. To disable a person, add them to `disabled_subjects` of their issuer.")) }
            } @else {
                (ui::card("People", "Everyone who has signed in to the console, or is disabled.", table(cx, &list)))
            }
            @if cx.may(Right::ChangePeople) { div.columns { (forms(cx)) } }
        },
        command: "tidegate people list".into(),
        ..Page::default()
    })
}

fn table(cx: &Context<'_>, list: &Value) -> Markup {
    let people = items(&list["people"]);
    let rows = html! {
        (ui::head(&["Name", "State", "Member of", "#Personal keys", "(Actions)"]))
        tbody {
            @for person in people {
                @let (id, is_disabled) = (text(&person["id"]), person["disabled"] == true);
                @let workspaces: Vec<String> = items(&person["workspaces"]).iter().map(|name| text(name).to_owned()).collect();
                tr {
                    th.clip { (person["name"].as_str().unwrap_or(format::DASH)) small { (id) } }
                    td { @if is_disabled { (ui::state("off", "Disabled")) } @else { (ui::state("ok", "Active")) } }
                    td { @if workspaces.is_empty() { (format::DASH) } @else { (format::list(&workspaces, 3)) } }
                    td.num { (items(&person["keys"]).len()) }
                    td { @if cx.may(Right::ChangePeople) {
                        @let (label, form) = if is_disabled { ("Enable…", "enable") } else { ("Disable…", "disable") };
                        a.action href={ (cx.here().with("person", id)) "#" (form) } { (label) }
                    } }
                }
            }
        }
    };
    html! {
        (ui::filters(&cx.here(), &["q"], html! { input type="search" name="q" value=[cx.query.get("q")] placeholder="Search people   /" aria-label="Search people"; }))
        @if people.is_empty() { (ui::empty("No people found", "People appear here when they sign in with `console.oidc`.")) } @else { (ui::table("People", rows)) }
        @if let Some(last) = people.last().filter(|_| list["more"] == true) { p.pager { a.button href=(cx.here().with("cursor", text(&last["id"]))) { "Next" } } }
    }
}

fn forms(cx: &Context<'_>) -> Markup {
    let person = ui::field("Person", html! { input name="person" required value=[cx.query.get("person")] placeholder="jwt:NAME:SUBJECT"; });
    let options = html! {
        (person)
        label.check { input type="checkbox" name="kill_streams"; "Also cut their running streams" }
        label.check { input type="checkbox" name="keep_team_keys"; "Keep the keys that they created for teams" }
    };
    let disable = ui::change_form(&cx.link("/people/disable"), options, html! { button.danger { "Disable" } });
    let enable = ui::change_form(&cx.link("/people/enable"), person, html! { button { "Enable" } });
    html! {
        div #disable { (ui::card("Disable a person", "Ends their sessions. Edges reject their tokens and keys within seconds.", disable)) }
        div #enable { (ui::card("Enable a person", "Their tokens, and the keys that were disabled with them, work again.", enable)) }
    }
}

pub(crate) async fn disable(cx: &Context<'_>) -> Result<Response> {
    let is_set = |name| cx.form.get(name).is_some();
    change(cx, "disable", json!({ "kill_streams": is_set("kill_streams"), "keep_team_keys": is_set("keep_team_keys") })).await
}

pub(crate) async fn enable(cx: &Context<'_>) -> Result<Response> {
    change(cx, "enable", json!({})).await
}

async fn change(cx: &Context<'_>, action: &str, body: Value) -> Result<Response> {
    cx.change(Role::KeyAdmin, Method::POST, &format!("/people/{}/{action}", encode(cx.form.required("person")?)), body).await?;
    Ok(cx.redirect(&cx.link("/people")))
}

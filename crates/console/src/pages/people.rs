//! People with their keys, use and budgets, and disabling one.

use std::collections::BTreeSet;

use axum::response::Response;
use http::Method;
use maud::{Markup, html};
use serde_json::{Value, json};
use tidegate_admin::read::Budget;
use tidegate_admin::{Result, Role};
use tidegate_identity::PersonId;

use super::budgets;
use super::fields::{items, text};
use super::key_use::{KeyUse, Use};
use crate::access::Right;
use crate::catalog::Catalog;
use crate::context::{Context, Page};
use crate::csv;
use crate::params::{Link, encode};
use crate::ui::{self, charts, format};

/// A person of the admin API's list, with what the page adds.
struct Row {
    person: Value,
    /// `None` if usage cannot be read.
    used: Option<Use>,
    /// The fullest of their own.
    budget: Option<Budget>,
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let query = |name| cx.query.get(name).unwrap_or_default();
    let mut list: Value = match cx.data.source.admin() {
        Some(_) => {
            cx.read(Link::new("/people".to_owned()).with("search", query("q")).with("after", query("cursor")).with("limit", PAGE)).await?
        }
        None => json!({ "people": [], "more": false }),
    };
    let next = items(&list["people"]).last().filter(|_| list["more"] == true).map(|last| cx.here().with("cursor", text(&last["id"])));
    let (catalog, used) = (cx.catalog()?, KeyUse::load(cx, cx.scope.usage_filter()).await);
    let mut people = items(&list["people"]).to_vec();
    // They have no place in the order of the others, so they come on the last page.
    people.extend(used.iter().filter(|_| next.is_none()).flat_map(|used| with_tokens_only(cx, &catalog, used)));
    let ids_of = |person: &Value| -> Vec<String> {
        let id = PersonId::parse(text(&person["id"]));
        items(&person["keys"]).iter().map(|id| text(id).to_owned()).chain(id.iter().flat_map(|id| catalog.token_ids(id))).collect()
    };
    // All keys and tokens of a person share their budgets.
    let limits = budgets::own::load(cx, people.iter().filter_map(|person| ids_of(person).into_iter().next()).collect()).await;
    let own = budgets::combined(limits.budgets.into_iter().filter(|budget| budget.user.is_some()).collect());
    let row = |person: Value| {
        let keys = ids_of(&person);
        let budgets = own.iter().filter(|budget| budget.for_key.as_ref().is_some_and(|key| keys.contains(key)));
        Row {
            used: used.as_ref().map(|used| keys.iter().map(|id| used.of(id)).fold(Use::default(), Use::and)),
            budget: budgets.max_by(|a, b| budgets::share_of(a).total_cmp(&budgets::share_of(b))).cloned(),
            person,
        }
    };
    let rows: Vec<Row> = people.into_iter().map(row).collect();
    list["people"] = rows.iter().map(Row::as_json).collect();
    cx.respond(&list, Some(as_csv), || Page {
        title: "People".into(),
        body: html! {
            @if cx.data.source.admin().is_none() {
                p.notice.none { (ui::message("This edge is configured by its file. To disable a person, add them to `disabled_subjects` of their issuer.")) }
            }
            (ui::card("People", "Everyone who has signed in to the console, has used a token within 30 days, or is disabled.", table(cx, &rows, next)))
            @if cx.may(Right::ChangePeople) { (form(cx)) }
        },
        command: "tidegate people list".into(),
        ..Page::default()
    })
}

/// Those who have used a token and never signed in, the highest spend first.
fn with_tokens_only(cx: &Context<'_>, catalog: &Catalog, used: &KeyUse) -> Vec<Value> {
    let search = cx.query.get("q").unwrap_or_default().to_lowercase();
    let person = |key: &str| {
        let (name, subject) = PersonId::split_usage_key(key)?;
        let id = PersonId::new(&catalog.issuers.iter().find(|issuer| issuer.name == name)?.issuer, subject);
        (id.as_str().to_lowercase().contains(&search) && cx.data.source.person(&id).is_none()).then_some(id)
    };
    let mut found: Vec<(PersonId, Use)> = used.0.iter().filter_map(|(key, used)| Some((person(key)?, *used))).collect();
    found.sort_by(|a, b| b.1.month.cmp(&a.1.month).then_with(|| a.0.as_str().cmp(b.0.as_str())));
    let mut seen = BTreeSet::new();
    found.retain(|(id, _)| seen.insert(id.to_string()));
    if found.len() > PAGE {
        cx.lacks(format!(
            "Of {} people who only use tokens, the {PAGE} with the highest spend are listed. Search for others.",
            found.len()
        ));
    }
    found
        .iter()
        .take(PAGE)
        .map(|(id, _)| json!({ "id": id.as_str(), "name": null, "disabled": false, "workspaces": [], "keys": [] }))
        .collect()
}

impl Row {
    fn as_json(&self) -> Value {
        let mut person = self.person.clone();
        person["last_used"] = json!(self.used.map(Use::last));
        person["charged_30d_usd"] = json!(self.used.map(|used| used.month.to_string()));
        person["budget"] = json!(self.budget);
        person
    }
}

fn as_csv(list: &Value) -> String {
    let line = |person: &Value| {
        let [id, name, last_used, charged] = ["id", "name", "last_used", "charged_30d_usd"].map(|field| text(&person[field]).to_owned());
        let [workspaces, keys] = ["workspaces", "keys"].map(|field| items(&person[field]).iter().map(text).collect::<Vec<_>>().join(" "));
        [id, name, person["disabled"].to_string(), workspaces, keys, last_used, charged]
    };
    csv::table(["id", "name", "disabled", "workspaces", "keys", "last_used", "charged_30d_usd"], items(&list["people"]).iter().map(line))
}

fn table(cx: &Context<'_>, all: &[Row], next: Option<Link>) -> Markup {
    let rows = html! {
        (ui::head(&["Name", "State", "Member of", "Personal keys", "Last use", "Own budget", "#Charged, 30 days", "(Actions)"]))
        tbody {
            @for Row { person, used, budget } in all {
                @let (id, is_disabled) = (text(&person["id"]), person["disabled"] == true);
                @let subject = id.rsplit_once('#').map_or(id, |(_, subject)| subject);
                @let (name, workspaces) = (person["name"].as_str().unwrap_or(subject), items(&person["workspaces"]).iter().map(text).collect::<Vec<_>>());
                tr {
                    th.clip title=(id) { a href=(cx.link("/requests").with("person", subject)) { (name) } small { (id) } }
                    td { @if is_disabled { (ui::state("off", "Disabled")) } @else { (ui::state("ok", "Active")) } }
                    td { @if workspaces.is_empty() { (format::DASH) } @else { (format::list(&workspaces, 2)) } }
                    td { (keys(cx, items(&person["keys"]))) }
                    td { (used.map_or(format::DASH, Use::last)) }
                    td { @if let Some(budget) = budget { (own_budget(budget)) } @else { (format::DASH) } }
                    td.num { @if let Some(used) = used { (ui::money(used.month)) } @else { (format::DASH) } }
                    td { @if cx.may(Right::ChangePeople) {
                        @let (label, path) = if is_disabled { ("Enable", "/people/enable") } else { ("Disable", "/people/disable") };
                        (ui::inline_form(&cx.link(path), &[("person", id)], &format!("Reason to {} {name}", label.to_lowercase()), html! { button.danger[!is_disabled] { (label) } }))
                    } }
                }
            }
        }
    };
    html! {
        (ui::filters(&cx.here(), &["q"], html! { input type="search" name="q" value=[cx.query.get("q")] placeholder="Search people   /" aria-label="Search people"; }))
        @if all.is_empty() { (ui::empty("No people found", "People appear here when they sign in with `console.oidc`, or use a token of an issuer.")) } @else { (ui::table("People", rows)) }
        @if let Some(next) = next { p.pager { a.button href=(next) { "Next" } } }
    }
}

fn keys(cx: &Context<'_>, ids: &[Value]) -> Markup {
    html! {
        @for key in ids.iter().filter_map(|id| cx.data.source.key(text(id))) { a.action.clip.short.block href=(cx.link_to("/keys", &key.id)) { (key.name) } }
        @if ids.is_empty() { (format::DASH) }
    }
}

fn own_budget(budget: &Budget) -> Markup {
    let share = budgets::share_of(budget);
    html! {
        (charts::meter(share, if share >= 1.0 { "bad" } else { "ok" }))
        small { (ui::money(budgets::usd(budget.used_micro_usd))) " of " (ui::money(budgets::usd(budget.amount_micro_usd))) ", " (budgets::period(budget)) }
    }
}

fn form(cx: &Context<'_>) -> Markup {
    let fields = html! {
        (ui::field("Person", html! { input name="person" required value=[cx.query.get("person")] placeholder="jwt:NAME:SUBJECT"; }))
        label.check { input type="checkbox" name="kill_streams"; "Also cut their running streams" }
        label.check { input type="checkbox" name="keep_team_keys"; "Keep the keys that they created for teams" }
    };
    let form = ui::change_form(&cx.link("/people/disable"), fields, html! { button.danger { "Disable" } });
    let note = "Disabling ends a person's sessions. Edges reject their tokens, and all keys that they created, within seconds.";
    html! { div #disable { (ui::card("Disable anybody, with options", note, form)) } }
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

const PAGE: usize = 100;

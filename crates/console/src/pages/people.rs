//! People with their keys, spend and budgets.

pub(crate) mod changes;
pub(crate) mod person;

use std::collections::BTreeMap;

use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use serde_json::json;
use tidegate_admin::Result;
use tidegate_admin::api::{PeopleList, PersonView};
use tidegate_admin::read::Budget;
use tidegate_identity::PersonId;

use super::budgets;
use super::key_use::{KeyUse, Use};
use super::spenders::Spenders;
use crate::access::Right;
use crate::catalog::Catalog;
use crate::context::{Context, Format, Page};
use crate::csv;
use crate::params::Link;
use crate::ui::{self, charts, format};

#[derive(Serialize)]
struct Row {
    #[serde(flatten)]
    person: PersonView,
    /// Null, like the next, if usage cannot be read.
    last_used: Option<&'static str>,
    charged_30d_usd: Option<String>,
    /// The fullest of their own.
    budget: Option<Budget>,
    #[serde(skip)]
    used: Option<Use>,
}

/// Removes the keys whose details the viewer may not see, once their usage is counted.
fn hide_keys(person: &mut PersonView, cx: &Context<'_>) {
    let is_visible = |id: &str| cx.rights.has(Right::Details) && cx.data.key(id).is_some_and(|key| cx.data.shows_details(&key));
    person.keys.retain(|id| is_visible(id));
    person.team_keys.retain(|key| is_visible(&key.id));
    person.revoked_keys.retain(|_| cx.rights.has(Right::ReadMesh));
}

/// The ids of usage that are theirs: keys, revoked ones too, and tokens.
fn usage_ids(person: &PersonView, catalog: &Catalog) -> Vec<String> {
    let tokens = PersonId::parse(&person.id).map(|id| catalog.token_ids(&id).collect::<Vec<_>>());
    person.keys.iter().chain(&person.revoked_keys).cloned().chain(tokens.into_iter().flatten()).collect()
}

fn state(person: &PersonView) -> Markup {
    if person.spec.disabled {
        ui::state("off", "Disabled")
    } else if person.deactivated {
        ui::state("off", "Deactivated")
    } else if person.spec.suspended_at.is_some() {
        ui::state("warn", "Suspended")
    } else {
        ui::state("ok", "Active")
    }
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let catalog = cx.catalog()?;
    let used = KeyUse::load(cx, None).await;
    let mut rows = load(cx, &catalog, used.as_ref()).await?;
    let mut next = None;
    if cx.format()? != Format::Csv {
        rows.retain(|row| cx.query.get("cursor").is_none_or(|after| *row.person.id > *after));
        next = (rows.len() > PAGE).then(|| cx.here().with("cursor", &rows[PAGE - 1].person.id));
        rows.truncate(PAGE);
        add_budgets(cx, &catalog, &mut rows).await;
    }
    if cx.format()? == Format::Json {
        return cx.respond(&json!({ "people": rows, "more": next.is_some() }), None, Page::default);
    }
    cx.respond(&rows, Some(|rows| as_csv(rows)), || Page {
        title: "People".into(),
        controls: html! { a.button href=(cx.link("/usage").with("by", "person")) { "Spend by person" } },
        body: html! {
            @if !cx.data.has_admin() {
                p.notice.none { (ui::message("This edge is configured by its file. To disable a person, add them to `disabled_subjects` of their issuer.")) }
            }
            (ui::card("People", "Everyone who has signed in to the console, has used a token within 30 days, or is disabled.", table(cx, &rows, next)))
            @if cx.may(Right::ChangePeople) { (changes::disable_anybody(cx)) }
        },
        command: "tidegate people list".into(),
        ..Page::default()
    })
}

/// All people of the scope who pass the search, by id.
async fn load(cx: &Context<'_>, catalog: &Catalog, used: Option<&KeyUse>) -> Result<Vec<Row>> {
    let search = cx.query.get("q").unwrap_or_default();
    let mut people = BTreeMap::<String, PersonView>::new();
    let mut has_more = cx.data.has_admin();
    while has_more {
        let after = people.keys().next_back().cloned().unwrap_or_default();
        let list: PeopleList = cx.read_people(Link::default().with("search", search).with("after", after).with("limit", 10_000)).await?;
        has_more = list.more;
        people.extend(list.people.into_iter().map(|person| (person.id.clone(), person)));
    }
    let by_key = || used.into_iter().flat_map(|used| &used.0);
    let spenders = Spenders::load(cx, by_key().map(|(key, _)| &**key));
    let erased_keys = people
        .values()
        .filter(|person| person.spec.erased)
        .flat_map(|person| usage_ids(person, catalog).into_iter().map(|key| (key, person.id.clone())));
    let erased_keys: BTreeMap<String, String> = erased_keys.collect();
    let mut by_person = BTreeMap::<String, Use>::new();
    for (key, of_key) in by_key() {
        let id = PersonId::parse(spenders.person_id(key)).or_else(|| catalog.holder_of(key).filter(|_| spenders.person_id(key) == &**key));
        if let Some(id) = id.map(|id| id.to_string()).or_else(|| erased_keys.get(&**key).cloned()) {
            let sum = by_person.entry(id).or_default();
            *sum = sum.and(*of_key);
        }
    }
    // Those who only use tokens have no record.
    for id in by_person.keys().filter(|id| id.to_lowercase().contains(&search.to_lowercase())) {
        people.entry(id.clone()).or_insert_with(|| PersonView { id: id.clone(), ..PersonView::default() });
    }
    let row = |mut person: PersonView| {
        hide_keys(&mut person, cx);
        let own = by_person.get(&person.id).copied();
        let used = used.map(|_| own.unwrap_or_default());
        (cx.scope.is_mesh() || own.is_some() || !person.spec.workspaces.is_empty()).then(|| Row {
            person,
            last_used: used.map(Use::last),
            charged_30d_usd: used.map(|used| used.month.to_string()),
            budget: None,
            used,
        })
    };
    Ok(people.into_values().filter_map(row).collect())
}

/// All keys and tokens of a person share their budgets, so one of them is asked for.
async fn add_budgets(cx: &Context<'_>, catalog: &Catalog, rows: &mut [Row]) {
    let key_of = |row: &Row| {
        let token = || {
            catalog
                .token_ids(&PersonId::parse(&row.person.id)?)
                .next()
                .filter(|_| cx.scope.is_mesh() || row.person.spec.workspaces.is_empty())
        };
        row.person.keys.first().cloned().or_else(token)
    };
    let limits = budgets::own::load(cx, rows.iter().filter_map(key_of).collect()).await;
    let own = budgets::combined(limits.budgets.into_iter().filter(|budget| budget.user.is_some()).collect());
    for row in rows {
        let key = key_of(row);
        let budgets = own.iter().filter(|budget| key.is_some() && budget.for_key == key);
        row.budget = budgets.max_by(|a, b| budgets::share_of(a).total_cmp(&budgets::share_of(b))).cloned();
    }
}

fn as_csv(rows: &[Row]) -> String {
    let line = |Row { person, last_used, charged_30d_usd, .. }: &Row| {
        let [name, charged] = [&person.spec.name, charged_30d_usd].map(|text| text.clone().unwrap_or_default());
        [
            person.id.clone(),
            name,
            person.spec.disabled.to_string(),
            person.spec.workspaces.join(" "),
            person.keys.join(" "),
            csv::optional(*last_used),
            charged,
        ]
    };
    csv::table(["id", "name", "disabled", "workspaces", "keys", "last_used", "charged_30d_usd"], rows.iter().map(line))
}

fn table(cx: &Context<'_>, all: &[Row], next: Option<Link>) -> Markup {
    let rows = html! {
        (ui::head(&["Name", "State", "Member of", "Keys", "Last use", "Own budget", "#Charged, 30 days"]))
        tbody {
            @for Row { person, used, budget, .. } in all {
                @let own: Vec<_> = person.keys.iter().filter_map(|id| cx.data.key(id)).map(|key| key.name).collect();
                @let of_teams: Vec<&str> = person.team_keys.iter().map(|key| &*key.name).collect();
                tr {
                    th.wrap title=(person.id) { a.action href=(cx.link_to("/people", &person.id)) { (person.shown_name()) } }
                    td { (state(person)) }
                    td.wrap.slim { @if person.spec.workspaces.is_empty() { (format::DASH) } @else { (format::list(&person.spec.workspaces, 2)) } }
                    td.wrap.slim {
                        @if own.is_empty() && of_teams.is_empty() { (format::DASH) } @else { (format::list(&own, 3)) }
                        @if !of_teams.is_empty() { small { "For teams: " (format::list(&of_teams, 3)) } }
                    }
                    td { (used.map_or(format::DASH, Use::last)) }
                    td { @if let Some(budget) = budget { (own_budget(budget)) } @else { (format::DASH) } }
                    td.num { @if let Some(used) = used { (ui::money(used.month)) } @else { (format::DASH) } }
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

fn own_budget(budget: &Budget) -> Markup {
    let share = budgets::share_of(budget);
    html! {
        (charts::meter(share, if share >= 1.0 { "bad" } else { "ok" }))
        small { (ui::money(budgets::usd(budget.used_micro_usd))) " of " (ui::money(budgets::usd(budget.amount_micro_usd))) ", " (budgets::period(budget)) }
    }
}

const PAGE: usize = 100;

//! The page of one person: spend, budgets, grants, their keys and those that they created for teams.

use std::collections::{BTreeMap, BTreeSet};

use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::api::PersonView;
use tidegate_admin::read::BudgetList;
use tidegate_admin::{AdminError, Result};
use tidegate_identity::PersonId;
use tidegate_ledger::{Facet, Money};

use super::changes;
use crate::access::Right;
use crate::context::{Context, Page};
use crate::data::Slice;
use crate::market::exact;
use crate::pages::budgets;
use crate::pages::spenders;
use crate::pages::statement::Month;
use crate::ui::{self, format};

#[derive(Serialize)]
pub(super) struct Profile {
    #[serde(flatten)]
    pub(super) person: PersonView,
    this_month: Spend,
    last_month: Spend,
    /// The workspaces of the scope in which they are a member, or have spent something this month.
    pub(super) teams: BTreeSet<String>,
    limits: BudgetList,
}

#[derive(Default, Serialize)]
struct Spend {
    #[serde(rename = "charged_usd", serialize_with = "exact")]
    charged: Money,
    requests: u64,
    #[serde(skip)]
    by_model: BTreeMap<String, Money>,
    #[serde(skip)]
    by_key: BTreeMap<String, Money>,
    #[serde(skip)]
    workspaces: BTreeSet<String>,
}

/// Somebody whom the viewer may not see does not exist.
pub(super) async fn load(cx: &Context<'_>, id: &str) -> Result<Profile> {
    let unknown = || AdminError::not_found("There is no such person in this scope.");
    let parsed = PersonId::parse(id).filter(|_| cx.rights.has(Right::Names) || cx.viewer.is_person(id)).ok_or_else(unknown)?;
    let stored = cx.read_person(id).await?;
    let is_stored = stored.is_some();
    let mut person =
        stored.filter(|person| !person.id.is_empty()).unwrap_or_else(|| PersonView { id: id.to_owned(), ..PersonView::default() });
    let catalog = cx.catalog()?;
    let mut usage_ids: BTreeSet<String> = super::usage_ids(&person, &catalog).into_iter().collect();
    // A token may have the subject of an earlier `subject_claim`.
    let mut recent = cx.optional("Usage", spenders::recent_keys(cx, &catalog).await).unwrap_or_default();
    usage_ids.extend(recent.remove(&person.id).iter().flatten().map(ToString::to_string));
    let month = Month::containing(cx.now_ms);
    let this_month = spend(cx, month, &usage_ids).await?;
    let last_month = spend(cx, month.before(), &usage_ids).await?;
    // Finance sees their budgets, but not their keys.
    let tokens = catalog.token_ids(&parsed).filter(|token| cx.scope.is_mesh() || this_month.by_key.contains_key(token));
    let limited = person.keys.iter().cloned().chain(tokens).take(MOST_KEYS).collect();
    super::hide_keys(&mut person, cx);
    let has_spent = this_month.requests + last_month.requests > 0;
    if !(has_spent || (is_stored && (cx.scope.is_mesh() || !person.spec.workspaces.is_empty()))) {
        return Err(unknown());
    }
    let teams = person.spec.workspaces.iter().chain(&this_month.workspaces).cloned().collect();
    let mut limits = budgets::own::load(cx, limited).await;
    if !cx.rights.has(Right::Details) {
        limits.budgets.retain(|budget| !matches!(budget.owner, tidegate_admin::read::Owner::Key(_)) || budget.user.is_some());
        limits.rates.clear();
    }
    Ok(Profile { person, this_month, last_month, teams, limits })
}

async fn spend(cx: &Context<'_>, month: Month, usage_ids: &BTreeSet<String>) -> Result<Spend> {
    let mut spend = Spend::default();
    for key in usage_ids {
        for group in month.usage(cx, &Slice::days(&[Facet::Model, Facet::Workspace]).of_key(Some(key))).await?.iter() {
            spend.charged += group.totals.charged;
            spend.requests += group.totals.requests;
            *spend.by_model.entry(group.names[0].to_string()).or_default() += group.totals.charged;
            *spend.by_key.entry(key.clone()).or_default() += group.totals.charged;
            spend.workspaces.extend(Some(group.names[1].to_string()).filter(|name| !name.is_empty()));
        }
    }
    Ok(spend)
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let data = load(cx, &cx.name).await?;
    let Profile { person, this_month, last_month, .. } = &data;
    let key_names = cx.key_names(this_month.by_key.keys().cloned().collect()).await;
    let requests = |spend: &Spend| format::count(spend.requests as usize, "request");
    let grant_form = changes::grant_form(cx, &data);
    cx.respond(&data, None, || Page {
        title: person.shown_name().to_owned(),
        note: if data.teams.is_empty() { String::new() } else { format::list(&Vec::from_iter(&data.teams), 3) },
        controls: html! {
            (super::state(person))
            @if cx.rights.has(Right::Details) { a.button href=(cx.link("/requests").with("person", &person.id)) { "Show requests" } }
        },
        body: html! {
            div.tiles {
                (ui::tile("Charged this month", ui::money(this_month.charged), &requests(this_month), &[]))
                (ui::tile("Charged last month", ui::money(last_month.charged), &requests(last_month), &[]))
            }
            div.columns {
                (ui::card("Models, this month", "", models(this_month)))
                @if cx.rights.has(Right::Details) { (ui::card("Keys and tokens", "Revoked keys are listed while they have spend this month.", keys(cx, &data, &key_names))) }
            }
            @if !person.team_keys.is_empty() {
                (ui::card("Keys that they created for teams", "What these spend is the team's, not theirs.", html! {
                    p.links { @for key in &person.team_keys { a href=(cx.link_to("/keys", &key.id)) { (key.name) } } }
                }))
            }
            (budgets::own::card(cx, "Limits that apply to them", &data.limits))
            (changes::grants(cx, person))
            (grant_form)
            @if cx.may(Right::ChangePeople) { (changes::access_forms(cx, person)) }
        },
        ..Page::default()
    })
}

fn models(spend: &Spend) -> Markup {
    let mut models = Vec::from_iter(&spend.by_model);
    models.sort_by_key(|(_, charged)| std::cmp::Reverse(**charged));
    let rows = html! {
        (ui::head(&["Model", "#Charged"]))
        tbody.dense { @for (model, charged) in &models { tr { td.wrap { (model) } td.num { (ui::money(**charged)) } } } }
    };
    if models.is_empty() {
        ui::empty("Nothing this month", "Their keys and tokens have not been used.")
    } else {
        ui::table("Spend by model", rows)
    }
}

fn keys(cx: &Context<'_>, data: &Profile, names: &BTreeMap<String, String>) -> Markup {
    let ids: BTreeSet<&String> = data.person.keys.iter().chain(data.this_month.by_key.keys()).collect();
    let rows = html! {
        (ui::head(&["Name", "State", "#This month"]))
        tbody.dense {
            @for id in &ids {
                tr {
                    @if let Some(key) = cx.data.key(id) {
                        td.wrap.slim { a.action href=(cx.link_to("/keys", id)) { (key.name) } } td { (crate::pages::keys::detail::state(&key, cx.now_ms)) }
                    } @else if id.starts_with(PersonId::USAGE_PREFIX) {
                        td { "Sign-in tokens" } td { (format::DASH) }
                    } @else {
                        td.wrap.slim { (names.get(*id).unwrap_or(id)) } td { (ui::state("off", "Revoked")) }
                    }
                    td.num { (ui::money(data.this_month.by_key.get(*id).copied().unwrap_or_default())) }
                }
            }
        }
    };
    if ids.is_empty() {
        ui::empty("No personal keys", "A member creates them under Keys and teams.")
    } else {
        ui::table("Personal keys", rows)
    }
}

/// Every edge is asked for their limits.
const MOST_KEYS: usize = 20;

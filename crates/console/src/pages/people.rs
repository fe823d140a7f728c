//! People with their keys, spend and budgets.

pub(crate) mod changes;
mod list;
pub(crate) mod person;

use axum::response::Response;
use maud::{Markup, html};
use serde::Serialize;
use serde_json::json;
use tidegate_admin::Result;
use tidegate_admin::api::PersonView;
use tidegate_admin::read::Budget;
use tidegate_identity::PersonId;

use self::list::People;
use super::budgets;
use super::key_use::{KeyUse, Use};
use crate::access::Right;
use crate::catalog::Catalog;
use crate::context::{Context, CsvFile, Format, Page};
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
    if cx.format()? == Format::Csv {
        let people = People::after(cx, &catalog, "").await;
        let used = KeyUse::load(cx, None).await;
        return cx.stream_csv(cx.page_name(), &CSV_HEAD, |cx, file| Box::pin(write_csv(cx, file, people, used))).await;
    }

    let mut people = People::after(cx, &catalog, cx.query.get("cursor").unwrap_or_default()).await;
    let mut rows = Vec::new();
    while rows.len() <= PAGE {
        let candidates = people.next(cx, PAGE + 1).await?;
        if candidates.is_empty() {
            break;
        }
        let keys = candidates.iter().flat_map(|candidate| &candidate.usage_ids).map(|id| &**id).collect();
        let used = KeyUse::load(cx, Some(&keys)).await;
        rows.extend(candidates.into_iter().filter_map(|candidate| candidate.into_row(cx, used.as_ref())));
    }
    let next = (rows.len() > PAGE).then(|| cx.here().with("cursor", &rows[PAGE - 1].person.id));
    rows.truncate(PAGE);
    add_budgets(cx, &catalog, &mut rows).await;
    if cx.format()? == Format::Json {
        return cx.respond(&json!({ "people": rows, "more": next.is_some() }), None, Page::default);
    }
    cx.respond_beside_csv(&rows, || Page {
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

/// All keys and tokens of a person share their budgets, so one of them is asked for.
async fn add_budgets(cx: &Context<'_>, catalog: &Catalog, rows: &mut [Row]) {
    let key_of = |row: &Row| {
        let token = || {
            let id = catalog.token_ids(&PersonId::parse(&row.person.id)?).next()?;
            let mapping = budgets::own::choose_mapping(cx, catalog, &id, None).and_then(|at| catalog.issuer_of(&id)?.mappings.get(at));
            let works_here = mapping.is_some_and(|mapping| cx.scope.contains(&catalog.scope_of(mapping)));
            (works_here || cx.scope.is_mesh() || row.person.spec.workspaces.is_empty()).then_some(id)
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

async fn write_csv(cx: &Context<'_>, file: &mut CsvFile, mut people: People, used: Option<KeyUse>) -> Result<()> {
    loop {
        let candidates = people.next(cx, PAGE).await?;
        if candidates.is_empty() {
            return Ok(());
        }
        for candidate in candidates {
            let Some(Row { person, last_used, charged_30d_usd, .. }) = candidate.into_row(cx, used.as_ref()) else { continue };
            let fields = [
                person.id,
                person.spec.name.unwrap_or_default(),
                person.spec.disabled.to_string(),
                person.spec.workspaces.join(" "),
                person.keys.join(" "),
                csv::optional(last_used),
                charged_30d_usd.unwrap_or_default(),
            ];
            file.write(csv::line(fields)).await;
        }
    }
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

const CSV_HEAD: [&str; 7] = ["id", "name", "disabled", "workspaces", "keys", "last_used", "charged_30d_usd"];
const PAGE: usize = 100;

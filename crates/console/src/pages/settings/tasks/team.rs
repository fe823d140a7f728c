//! The task that adds a workspace with its budgets, and its organization if that is new.

use maud::{Markup, html};
use serde_json::{Value, json};
use tidegate_admin::{AdminError, Result};

use super::fields::{Input, Labeled, dollars, reject_twin, required};
use super::{Changes, Step};
use crate::context::Context;

const NAME: Labeled = Labeled { name: "name", label: "Name of the team" };
const ORGANISATION: Labeled = Labeled { name: "organisation", label: "Organization" };
const MONTHLY: Labeled = Labeled { name: "spend_per_month", label: "Budget of the team" };
const WARN_AT: Labeled = Labeled { name: "warn_at", label: "Warn from" };
const PER_PERSON: Labeled = Labeled { name: "per_person", label: "Budget of each person" };
const MAX_GRANT: Labeled = Labeled { name: "max_grant", label: "Owners may grant a person up to" };
const CONTACT: Labeled = Labeled { name: "budget_contact", label: "Contact" };

pub(super) fn fields(cx: &Context<'_>) -> Result<Markup> {
    let catalog = cx.catalog()?;
    let organisations: Vec<&str> = catalog.teams.iter().filter(|team| team.workspace.is_none()).map(|team| &*team.organisation).collect();
    let only = if let [only] = organisations[..] { only } else { "" };
    Ok(html! {
        (Input::of(cx, NAME).required().or(cx.query.get(NAME.name).unwrap_or_default()).example("engineering").about("It becomes a workspace. The name cannot be changed later."))
        (Input::of(cx, ORGANISATION).required().or(cx.query.get(ORGANISATION.name).unwrap_or(only)).example("acme").suggesting(organisations.iter().map(|name| (*name).to_owned())).about("Who pays. A new name creates one."))
        (Input::of(cx, MONTHLY).unit("USD a month").example("No limit").about("All keys of the team share it."))
        (Input::of(cx, WARN_AT).unit("percent").example("No warning").about("Of the team's budget. Separate several by commas."))
        (Input::of(cx, PER_PERSON).unit("USD a day").example("No limit").about("Each key that is not personal has it too."))
        (Input::of(cx, MAX_GRANT).unit("USD a day more").example("No grants"))
        (Input::of(cx, CONTACT).example("lead@example.org").about("The error of a spent budget names it, and alerts by e-mail go there."))
    })
}

pub(super) async fn changes(cx: &Context<'_>) -> Result<Changes> {
    let form = &cx.form;
    let organisation = required(form, ORGANISATION)?;
    let catalog = cx.catalog()?;
    reject_twin(organisation, catalog.teams.iter().map(|team| &*team.organisation))?;
    reject_twin(required(form, NAME)?, catalog.teams.iter().filter_map(|team| team.workspace.as_deref()))?;
    let warn_at = crate::pages::limits::thresholds(form.get(WARN_AT.name))?;
    let mut spec = json!({ "organisation": organisation });
    let of_team = budget("spend_per_month", dollars(form, MONTHLY)?, WARN_AT, warn_at, MONTHLY)?;
    let mut of_person =
        budget("spend_per_day", dollars(form, PER_PERSON)?, MAX_GRANT, dollars(form, MAX_GRANT)?.map(Value::from), PER_PERSON)?;
    of_person.iter_mut().for_each(|limit| limit["per_user"] = true.into());
    if of_team.is_some() || of_person.is_some() {
        spec["limits"] = of_team.into_iter().chain(of_person).collect();
    }
    form.get(CONTACT.name).into_iter().for_each(|contact| spec["rules"][CONTACT.name] = contact.into());
    let new_organisation = Some(Step::of_present(cx, "organisations", organisation).await?).filter(|step| step.is_new());
    let steps = new_organisation.into_iter().chain([Step::create("workspaces", required(form, NAME)?, spec)]);
    Ok(Changes { steps: steps.collect(), next: cx.link("/budgets") })
}

/// A limit with one option, which means nothing without the amount of the field `of`.
fn budget(unit: &str, amount: Option<String>, option: Labeled, value: Option<Value>, of: Labeled) -> Result<Option<Value>> {
    match (amount, value) {
        (Some(amount), Some(value)) => Ok(Some(json!({ unit: amount, option.name: value }))),
        (Some(amount), None) => Ok(Some(json!({ unit: amount }))),
        (None, Some(_)) => Err(AdminError::bad_request(format!("\"{}\" needs \"{}\". Fill in both, or neither.", option.label, of.label))),
        (None, None) => Ok(None),
    }
}

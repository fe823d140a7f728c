//! Taking one revision of the configuration back, after a review.
//!
//! It is a rollback of the admin API, which leaves keys, people, payments and secrets as they are.

use std::collections::BTreeMap;

use axum::response::{IntoResponse, Response};
use http::{Method, Request};
use maud::{Markup, html};
use tidegate_admin::api::requests::{RollbackRequest, body_of};
use tidegate_admin::api::{PlanView, RevisionDetails};
use tidegate_admin::{AdminError, PREFIX, Result};

use crate::context::{Confirmation, Context, Page, forbidden};
use crate::pages::settings::blockers;
use crate::pages::settings::changes::{further, loses_secret, moves_secret};
use crate::pages::{diff, effects};
use crate::params::{Link, encode};
use crate::ui::{self, format};

pub(super) fn form(cx: &Context<'_>, revision: u64) -> Markup {
    let note = "Restores what this revision has changed. Revoked keys, erased names and payments stay as they are.";
    let action = cx.link(&format!("/changes/{revision}/take-back"));
    ui::card("Take it back", note, ui::review_form(&action, Markup::default(), html! { button { "Review taking it back" } }))
}

pub(crate) async fn submit(cx: &Context<'_>) -> Result<Response> {
    let revision: RevisionDetails = cx.read(Link::new(format!("/revisions/{}", encode(&cx.name)))).await?;
    let number = revision.head.revision;
    let request = || RollbackRequest { to: number.saturating_sub(1), only: Some(number), ..RollbackRequest::default() };
    let plan = match dry_run(cx, request()).await {
        Ok(plan) => plan,
        Err(error) if error.problems.is_empty() => return Err(error),
        Err(error) => return Ok(refusal(cx, number, &error).await),
    };
    if let Some(page) = cx.ask(confirmation(cx, &revision, &plan).await) {
        return Ok(page);
    }
    let body = RollbackRequest { expected_revision: Some(plan.base_revision), ..request() };
    cx.change_with(&cx.rights.admin_roles(), Method::POST, "/rollback", body).await?;
    Ok(cx.redirect(&cx.link("/changes")))
}

/// Fails unless this viewer can apply it.
async fn dry_run(cx: &Context<'_>, request: RollbackRequest) -> Result<PlanView> {
    let roles = cx.rights.admin_roles();
    let body = body_of(&RollbackRequest { dry_run: true, ..request }).to_string();
    let plan: PlanView = cx.call_with(&roles, Request::post(format!("{PREFIX}/rollback")), body.into()).await?;
    if let Some(need) = plan.needs.iter().find(|need| moves_secret(need)) {
        return Err(forbidden(format!(
            "The console does not do this: {}. Change the provider under Settings and enter its secret again, or use `tidegate rollback`.",
            need.reason
        )));
    }
    if let Some(need) = plan.lacking_roles(&roles).next() {
        return Err(forbidden(format!("This also needs the role `{}`: {}.", need.role, need.reason)));
    }
    if plan.changes.is_empty() {
        let why = if plan.kept.is_empty() { "is as it was before, or has credits" } else { "has API keys" };
        return Err(AdminError::bad_request(format!("Nothing can be taken back. What that revision has changed {why}.")));
    }
    Ok(plan)
}

async fn refusal(cx: &Context<'_>, number: u64, error: &AdminError) -> Response {
    let problems: Vec<String> = error.problems.iter().map(ToString::to_string).collect();
    let blockers = blockers::links(cx, error, "", "").await;
    let body = html! { (ui::rejection(&cx.form, error.status, &problems)) (blockers) (form(cx, number)) };
    (error.status, cx.show(&Page { title: format!("Revision {number}"), body, ..Page::default() })).into_response()
}

async fn confirmation(cx: &Context<'_>, revision: &RevisionDetails, plan: &PlanView) -> Confirmation {
    let left_by_it: BTreeMap<_, _> = revision.changes.iter().map(|change| ((&change.id.kind, &change.id.name), &change.after)).collect();
    let changed_since = plan.changes.iter().filter(|change| left_by_it.get(&(&change.id.kind, &change.id.name)) != Some(&&change.before));
    let changed_since: Vec<&String> = changed_since.map(|change| &change.id.name).collect();
    let (shown, rest) = plan.changes.split_at(plan.changes.len().min(MOST_SHOWN));
    let effect = html! {
        @if !changed_since.is_empty() { p.notice.warn { "This also takes back later changes of " (format::list(&changed_since, 5)) "." } }
        @if !plan.kept.is_empty() { p.notice.none { "Teams that have API keys are kept." } }
        @if plan.changes.iter().any(loses_secret) { p.notice.warn { "The stored secrets of a provider that is removed are deleted for good." } }
        (diff::cards(shown))
        @if !rest.is_empty() { (further(&rest.iter().collect::<Vec<_>>())) }
    };
    let number = revision.head.revision;
    Confirmation {
        title: format!("Take back revision {number}"),
        effect,
        background: html! {
            (effects::of_changes(cx, &plan.changes).await)
            p { "All edges get it at once. If a file declares these values, change it too, or its next apply restores them." }
        },
        button: "Take it back",
        back: cx.link_to("/changes", &number.to_string()),
    }
}

/// The others are named without their settings.
const MOST_SHOWN: usize = 50;

//! Creating an organisation or workspace and editing its limits, by plan and apply.

use axum::response::Response;
use http::{Method, Request, StatusCode};
use maud::{Markup, html};
use serde_json::{Value, json};
use tidegate_admin::{AdminError, PREFIX, Result, Role};

use super::fields::items;
use super::{diff, limits};
use crate::access::{Right, Scope};
use crate::context::{Context, Page, forbidden};
use crate::params::{Link, encode};
use crate::ui;

/// The team that a request names, and its present configuration.
struct Target {
    kind: &'static str,
    name: String,
    spec: Value,
    exists: bool,
}

/// An owner changes only what is below their own scope: the workspaces of their organisation.
fn may_edit(cx: &Context<'_>, organisation: &str, workspace: Option<&str>) -> bool {
    let above = Scope::of(workspace.and(Some(organisation)), None);
    cx.viewer.rights(&above).has(Right::ChangeTeams)
}

pub(super) fn edit_link(cx: &Context<'_>, organisation: &str, workspace: Option<&str>) -> Option<Link> {
    let link = cx.link("/team").with("organisation", organisation).with("workspace", workspace.unwrap_or_default());
    (cx.may(Right::ChangeTeams) && may_edit(cx, organisation, workspace)).then_some(link)
}

pub(super) fn new_form(cx: &Context<'_>) -> Markup {
    let own = cx.scope.organisation.as_deref();
    html! {
        @if cx.may(Right::ChangeTeams) && may_edit(cx, own.unwrap_or_default(), own.and(Some(""))) {
            form.filters action=(cx.plain_link("/team")) {
                @for (name, value) in cx.link("").params.iter() { input type="hidden" name=(name) value=(value); }
                input name="organisation" required value=[own] readonly[own.is_some()] placeholder="Organization" aria-label="Organization";
                input name="workspace" required[own.is_some()] placeholder={ "Workspace" @if own.is_none() { ", optional" } } aria-label="Workspace";
                button { "Add…" }
            }
        }
    }
}

async fn target(cx: &Context<'_>) -> Result<Target> {
    let (organisation, workspace) = (cx.query.required("organisation")?, cx.query.get("workspace"));
    if !may_edit(cx, organisation, workspace) {
        return Err(forbidden("An owner changes the workspaces of their organization. Anything else needs `operator`."));
    }
    let (kind, name) = workspace.map_or(("organisation", organisation), |workspace| ("workspace", workspace));
    let new = if workspace.is_some() { json!({ "organisation": organisation }) } else { json!({}) };
    let spec = match cx.read::<Value>(Link::new(format!("/resources/{kind}/{}", encode(name)))).await {
        Ok(resource) => Some(resource["spec"].clone()),
        Err(error) if error.status == StatusCode::NOT_FOUND => None,
        Err(error) => return Err(error),
    };
    if spec.as_ref().is_some_and(|spec| spec["organisation"] != new["organisation"]) {
        return Err(AdminError::new(
            StatusCode::CONFLICT,
            "exists",
            "Another organization has a workspace of this name. Choose another name.",
        ));
    }
    Ok(Target { kind, name: name.to_owned(), exists: spec.is_some(), spec: spec.filter(Value::is_object).unwrap_or(new) })
}

fn step(cx: &Context<'_>, path: &str) -> Link {
    Link { params: cx.here().params, ..cx.plain_link(path) }
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let target = target(cx).await?;
    let form = html! {
        form.change method="post" action=(step(cx, "/team/plan")) { (limits::fields(&target.spec)) div.submit { button.primary { "Review the change" } } }
    };
    let kind = if target.kind == "workspace" { "Workspace" } else { "Organization" };
    cx.respond(&target.spec, None, || Page {
        title: target.name.clone(),
        note: if target.exists { kind.to_owned() } else { format!("New {}", kind.to_lowercase()) },
        body: html! { (ui::card("Limits", "All keys of the team share them. Each region has the whole amount, unless a limit is `global` in the configuration.", form)) (warning()) },
        ..Page::default()
    })
}

fn change(cx: &Context<'_>, target: &Target) -> Result<Value> {
    let mut spec = target.spec.clone();
    limits::apply(&mut spec, &cx.form)?;
    // At once, so that a key of a new team is not rejected while a rollout runs.
    Ok(json!({ "upserts": [{ "kind": target.kind, "name": target.name, "spec": spec }], "immediate": true }))
}

pub(crate) async fn plan(cx: &Context<'_>) -> Result<Response> {
    let target = target(cx).await?;
    let plan: Value = cx.call(Role::Viewer, Request::post(format!("{PREFIX}/plan")), change(cx, &target)?.to_string().into()).await?;
    let changes = items(&plan["changes"]);
    // The plan reads the agreed state, while this node's copy may have been behind.
    if changes.iter().any(|change| change["before"] != if target.exists { target.spec.clone() } else { Value::Null }) {
        return Err(conflict());
    }
    let fields = html! {
        input type="hidden" name="revision" value=(plan["base_revision"]);
        (limits::hidden(&cx.form))
    };
    let body = match changes {
        [] => html! { section.card { (ui::empty("Nothing would change", "Go back and edit a limit.")) } },
        _ => {
            html! { (diff::cards(changes)) (warning()) section.card { (ui::change_form(&step(cx, "/team/apply"), fields, html! { button.primary { "Apply" } })) } }
        }
    };
    Ok(cx.show(&Page { title: "Review the change".into(), body, ..Page::default() }))
}

pub(crate) async fn apply(cx: &Context<'_>) -> Result<Response> {
    // Rights are checked against this node's copy, so that must not be older than the state that the change is applied to.
    let status: Value = cx.read(Link::new("/status".to_owned())).await?;
    let target = target(cx).await?;
    let planned = cx.form.number::<u64>("revision")?.filter(|revision| status["revision"] == *revision).ok_or_else(conflict)?;
    let mut change = change(cx, &target)?;
    change["expected_revision"] = planned.into();
    cx.change(Role::Operator, Method::POST, "/apply", change).await?;
    Ok(cx.redirect(&cx.link("/keys")))
}

fn conflict() -> AdminError {
    AdminError::new(StatusCode::CONFLICT, "conflict", "The configuration has changed since the plan was made.")
}

fn warning() -> Markup {
    html! { p.notice.warn { (ui::message("If a file or Helm value names this team, its next `tidegate apply` overwrites this change. One with `--prune` removes a team that it does not name.")) } }
}

//! Creating an organisation or workspace and editing its limits, with a review of the change.

use axum::response::Response;
use http::{Method, Request, StatusCode};
use maud::{Markup, html};
use serde_json::{Value, json};
use tidegate_admin::api::requests::{PutResource, body_of};
use tidegate_admin::api::{PlanView, PolicyOutline, ResourceView};
use tidegate_admin::{AdminError, PREFIX, Result, Role};

use super::fields::remove_at;
use super::managers::Managers;
use super::{diff, effects, limits, tags};
use crate::access::{Right, Scope};
use crate::context::{Context, Page, forbidden};
use crate::params::{Link, encode};
use crate::ui;

/// The team that a request names, and its present configuration.
struct Target {
    kind: &'static str,
    name: String,
    spec: Value,
    /// `None` for a new team.
    resource: Option<ResourceView>,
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
    let organisation = cx.query.required("organisation")?;
    let workspace = cx.query.get("workspace");
    if !may_edit(cx, organisation, workspace) {
        return Err(forbidden("An owner changes the workspaces of their organization. Anything else needs `operator`."));
    }
    let (kind, name) = workspace.map_or(("organisation", organisation), |workspace| ("workspace", workspace));
    let new = if workspace.is_some() { json!({ "organisation": organisation }) } else { json!({}) };
    let resource = cx.read_team(organisation, workspace).await?;
    let spec = resource.as_ref().map_or_else(|| new.clone(), |resource| resource.spec.clone());
    if PolicyOutline::of(&spec).organisation != PolicyOutline::of(&new).organisation {
        return Err(AdminError::new(
            StatusCode::CONFLICT,
            "exists",
            "Another organization has a workspace of this name. Choose another name.",
        ));
    }
    Ok(Target { kind, name: name.to_owned(), spec, resource })
}

impl Target {
    /// 0 for a new team.
    fn revision(&self) -> u64 {
        self.resource.as_ref().map_or(0, |resource| resource.revision)
    }

    /// The path and the body of the `PUT` that gives it the limits of the form.
    fn change(&self, cx: &Context<'_>) -> Result<(String, PutResource)> {
        let mut spec = self.spec.clone();
        limits::apply(&mut spec, &cx.form)?;
        tags::apply(&mut spec, &cx.form)?;
        if !cx.may(Right::Operate) && !with_ceiling(&self.spec).eq(with_ceiling(&spec)) {
            return Err(forbidden(
                "A budget per person that allows grants is an operator's to change. Give one person more on their page.",
            ));
        }
        // Rights were checked against this node's copy, so the change must be made to that revision.
        let body = PutResource { spec, revision: Some(self.revision()), ..PutResource::default() };
        Ok((format!("/resources/{}/{}?manager=console", self.kind, encode(&self.name)), body))
    }
}

fn with_ceiling(team: &Value) -> impl Iterator<Item = Value> {
    PolicyOutline::of(team).limits.into_iter().filter(|limit| limits::max_grant(limit).is_some())
}

fn step(cx: &Context<'_>, path: &str) -> Link {
    Link { params: cx.here().params, ..cx.plain_link(path) }
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let target = target(cx).await?;
    let organisation = cx.query.required("organisation")?;
    if target.kind == "workspace" && !cx.catalog()?.teams.iter().any(|team| team.organisation == organisation) {
        // That form creates both.
        return Ok(cx.redirect(&cx.link("/add/team").with("name", &target.name).with("organisation", organisation)));
    }
    let managers = Managers::of(target.resource.as_ref());
    let mut settings = target.spec.clone();
    settings.as_object_mut().into_iter().for_each(|fields| fields.retain(|name, _| name != "limits" && name != "organisation"));
    remove_at(&mut settings, &["rules", "tags"]);
    let kind = if target.kind == "workspace" { "Workspace" } else { "Organization" };
    cx.respond(&target.spec, None, || Page {
        title: target.name.clone(),
        note: if target.resource.is_none() { format!("New {}", kind.to_lowercase()) } else { kind.to_owned() },
        controls: html! {
            @if cx.may(Right::Operate) && target.resource.is_some() { a.button href=(cx.link(&format!("/settings/{}s/edit", target.kind)).with("name", &target.name)) { "All settings" } }
        },
        body: html! { (managers.notice()) (form(cx, &target)) (managers.settings(&settings)) },
        ..Page::default()
    })
}

fn form(cx: &Context<'_>, target: &Target) -> Markup {
    let form = html! {
        form.change method="post" action=(step(cx, "/team/plan")) {
            input type="hidden" name="shown" value=(target.revision());
            (limits::fields(&target.spec, Managers::of(target.resource.as_ref()), &cx.form))
            (tags::field(&target.spec, &cx.form))
            div.submit { button.primary { "Review the change" } }
        }
    };
    let regions = if cx.is_one_server() { "" } else { " By default, regions share a budget, and each has the whole of a rate." };
    ui::card("Limits and cost tags", &format!("They apply to all keys of the team.{regions}"), form)
}

pub(crate) async fn plan(cx: &Context<'_>) -> Result<Response> {
    let target = target(cx).await?;
    cx.or_form(review(cx, &target).await, &target.name, || form(cx, &target))
}

async fn review(cx: &Context<'_>, target: &Target) -> Result<Response> {
    // Fields name limits by their positions.
    if cx.form.number::<u64>("shown")?.is_some_and(|shown| shown != target.revision()) {
        return Err(conflict());
    }
    let (path, body) = target.change(cx)?;
    let request = Request::put(format!("{PREFIX}{path}&dry_run=true"));
    let plan: PlanView = cx.call(Role::Operator, request, body_of(&body).to_string().into()).await.map_err(in_console_terms)?;
    let fields = html! {
        input type="hidden" name="revision" value=(target.revision());
        @for (name, value) in cx.form.fields().filter(|(name, _)| !["nonce", "reason", "revision"].contains(name)) { input type="hidden" name=(name) value=(value); }
    };
    let body = match plan.changes.as_slice() {
        [] => html! { section.card { (ui::empty("Nothing would change", "Go back and edit a limit.")) } },
        changes => {
            let buttons = html! { div.actions { button.primary { "Apply" } a href=(cx.link("/keys")) { "Cancel" } } };
            html! { (diff::cards(changes)) (effects::of_changes(cx, changes).await) section.card { (ui::change_form(&step(cx, "/team/apply"), fields, buttons)) } }
        }
    };
    Ok(cx.show(&Page { title: "Review the change".into(), body, ..Page::default() }))
}

pub(crate) async fn apply(cx: &Context<'_>) -> Result<Response> {
    let target = target(cx).await?;
    if cx.form.number::<u64>("revision")? != Some(target.revision()) {
        return Err(conflict());
    }
    let (path, body) = target.change(cx)?;
    cx.change(Role::Operator, Method::PUT, &path, body).await.map_err(in_console_terms)?;
    Ok(cx.redirect(&cx.link("/keys")))
}

pub(super) fn conflict() -> AdminError {
    AdminError::new(StatusCode::CONFLICT, "conflict", "It has changed since this form was shown. Go back, reload the page and try again.")
}

/// The console does not take over what a file manages.
pub(super) fn in_console_terms(mut error: AdminError) -> AdminError {
    match error.code {
        "precondition_failed" => conflict(),
        "ownership_conflict" => {
            error.problems.iter_mut().for_each(|problem| problem.help = vec!["change it there".to_owned()]);
            AdminError { status: error.status, code: error.code, ..AdminError::invalid(error.problems) }
        }
        _ => error,
    }
}

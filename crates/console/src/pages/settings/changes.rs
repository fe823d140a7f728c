//! The review of a change, and its confirmation.

use std::collections::BTreeMap;

use axum::response::Response;
use http::{Method, Request, StatusCode};
use maud::{Markup, html};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidegate_admin::api::requests::{OnlyReason, PutResource, body_of};
use tidegate_admin::api::{ChangeResponse, ChangeView, NeededRole, ResourceView};
use tidegate_admin::{AdminError, PREFIX, Result, Role};
use tidegate_spec::catalog::endpoint_name;

use super::sections::ProviderKind;
use super::{Section, Target, blockers, credentials, editor, low_prices};
use crate::context::{Context, Page, forbidden};
use crate::form;
use crate::pages::fields::items;
use crate::pages::{diff, effects, teams};
use crate::params::Link;
use crate::session::Purpose;
use crate::ui::{self, format};

/// What was reviewed. It goes through the browser sealed, so exactly this is applied, and no page has a secret in the clear.
#[derive(Serialize, Deserialize)]
pub(super) struct Plan {
    /// Only this viewer can apply it, in this section.
    pub(super) viewer: String,
    pub(super) section: String,
    pub(super) name: String,
    /// 0 for a new resource.
    pub(super) revision: u64,
    /// `None` deletes the resource.
    pub(super) spec: Option<Value>,
    /// By the names of their credentials.
    pub(super) secrets: BTreeMap<String, String>,
}

pub(crate) async fn plan(cx: &Context<'_>) -> Result<Response> {
    let target = Target::load(cx).await?;
    if cx.form.number::<u64>("revision")?.is_some_and(|shown| shown != target.revision()) {
        return Err(teams::conflict());
    }
    let plan = match Plan::of(cx, &target) {
        Ok(plan) => plan,
        Err(problems) => return Ok(editor::rejected(cx, &target, StatusCode::BAD_REQUEST, &problems, Markup::default())),
    };
    match plan.dry_run(cx, target.section).await {
        Ok(result) => Ok(cx.show(&review(cx, target.section, &plan, &result).await)),
        Err(error) if error.status.is_client_error() => {
            let blockers = blockers::links(cx, &error, target.section.kind, &plan.name).await;
            Ok(editor::rejected(cx, &target, error.status, &plan.problems(error), blockers))
        }
        Err(error) => Ok(editor::rejected(cx, &target, error.status, &[error.message], Markup::default())),
    }
}

pub(crate) async fn apply(cx: &Context<'_>) -> Result<Response> {
    let section = Section::of(cx)?;
    let plan = cx.app.sealer.open::<Plan>(Purpose::Plan, cx.form.required("plan")?, cx.now_ms);
    let plan = plan.filter(|plan| plan.viewer == cx.viewer.id && plan.section == section.name);
    let plan = plan.ok_or_else(|| AdminError::bad_request("This review has expired. Go back to the form, and review the change again."))?;
    // Again, because whoever has the session key can forge a plan.
    plan.dry_run(cx, section).await.map_err(teams::in_console_terms)?;
    let (method, path, body) = plan.request(section);
    if plan.spec.is_none() && cx.read::<ResourceView>(Link::new(section.path_of(&plan.name))).await?.revision != plan.revision {
        return Err(teams::conflict());
    }
    let path = format!("{path}&immediate={}", cx.form.get("immediate").is_some());
    cx.change_part(&cx.rights.admin_roles(), "", method, &path, body).await.map_err(teams::in_console_terms)?;
    Ok(cx.redirect(&if plan.spec.is_some() { section.saved(cx, &plan.name, !plan.secrets.is_empty()).await } else { section.link(cx, "") }))
}

impl Plan {
    /// The error has one sentence for each problem of the form.
    fn of(cx: &Context<'_>, target: &Target) -> std::result::Result<Self, Vec<String>> {
        let section = target.section;
        let mut secrets = BTreeMap::new();
        let mut spec = cx.form.get("delete").is_none().then(|| form::apply(&section.fields(), &target.spec(), &cx.form)).transpose()?;
        if let Some(spec) = spec.as_mut().filter(|_| section.provider.is_some()) {
            section.mark(spec);
            if !section.has(spec) {
                return Err(vec![format!(
                    "This `service` is not one of the {}. Use its own form under Settings.",
                    section.title.to_lowercase()
                )]);
            }
            secrets = credentials::apply(cx, target, spec).map_err(|problem| vec![problem])?;
        }
        if let Some(problem) = spec.as_ref().and_then(|spec| unknown_team_of_binding(cx, section, spec)) {
            return Err(vec![problem]);
        }
        let name = match (target.name.as_str(), &spec, cx.form.get("name")) {
            ("", Some(spec), _) if section.kind == "endpoint" => endpoint_name(spec),
            ("", _, Some(name)) => name.to_owned(),
            ("", _, None) => return Err(vec!["The name is missing. Fill it in.".to_owned()]),
            (name, ..) => name.to_owned(),
        };
        Ok(Self { viewer: cx.viewer.id.clone(), section: section.name.to_owned(), name, revision: target.revision(), spec, secrets })
    }

    /// Rejects what would send a secret that is there already to a new destination, whatever the viewer's roles: the session key is on every
    /// control node, and must not be worth the provider credentials.
    pub(super) async fn dry_run(&self, cx: &Context<'_>, section: &Section) -> Result<ChangeResponse> {
        let (method, path, body) = self.request(section);
        let request = Request::builder().method(method).uri(format!("{PREFIX}{path}&dry_run=true"));
        let result: ChangeResponse = cx.call_with(&cx.rights.admin_roles(), request, body.to_string().into()).await?;
        // A secret that equals the stored one does not count as new there, but whoever has typed it knows it.
        let is_typed = |need: &NeededRole| self.secrets.keys().any(|name| need.reason.starts_with(&format!("the credential `{name}` ")));
        match result.plan.needs.iter().find(|need| moves_secret(need) && !is_typed(need)) {
            Some(need) => Err(forbidden(format!(
                "The console does not do this: {}. Enter the secret again with this change, or use `tidegate apply`.",
                need.reason
            ))),
            None => Ok(result),
        }
    }

    /// For the admin API. The path has a query.
    pub(super) fn request(&self, section: &Section) -> (Method, String, Value) {
        let path = format!("{}?manager=console", section.path_of(&self.name));
        match &self.spec {
            Some(spec) => (
                Method::PUT,
                path,
                body_of(&PutResource {
                    spec: spec.clone(),
                    revision: Some(self.revision),
                    secrets: self.secrets.clone(),
                    ..PutResource::default()
                }),
            ),
            None => (Method::DELETE, path, body_of(&OnlyReason::default())),
        }
    }

    pub(super) fn problems(&self, error: AdminError) -> Vec<String> {
        if error.code == "precondition_failed" && self.revision == 0 {
            return vec![format!("`{}` exists already. Choose another name, or open it from the list.", self.name)];
        }
        if error.code == "in_use" {
            return vec![format!("`{}` has API keys, which would stop working. Move or revoke them first.", self.name)];
        }
        let mut error = teams::in_console_terms(error);
        if self.spec.is_none() && error.code != "ownership_conflict" {
            for problem in error.problems.iter_mut().filter(|problem| problem.resource.is_some()) {
                problem.help = vec!["it refers to what you are deleting, so change or delete it first".to_owned()];
            }
        }
        if error.problems.is_empty() { vec![error.message] } else { error.problems.iter().map(ToString::to_string).collect() }
    }
}

/// A file may declare a binding before its team, but in a form that is a typing error, and its people could not sign in.
fn unknown_team_of_binding(cx: &Context<'_>, section: &Section, spec: &Value) -> Option<String> {
    if section.kind != "role_binding" {
        return None;
    }
    let catalog = cx.catalog().ok()?;
    let (noun, name) = match (spec["organisation"].as_str(), spec["workspace"].as_str()) {
        (_, Some(workspace)) if catalog.organisation_of(workspace).is_none() => ("workspace", workspace),
        (Some(organisation), _) if catalog.teams_of(Some(organisation), None).next().is_none() => ("organization", organisation),
        _ => return None,
    };
    Some(format!("There is no {noun} `{name}`. Correct the name, or add the team first."))
}

/// `result` is the dry run's.
async fn review(cx: &Context<'_>, section: &Section, plan: &Plan, result: &ChangeResponse) -> Page {
    let changes = &result.plan.changes;
    let (own, others): (Vec<_>, Vec<_>) = changes.iter().partition(|change| change.id.kind == section.kind && change.id.name == plan.name);
    let roles = cx.rights.admin_roles();
    let lacking: Vec<&NeededRole> = result.plan.lacking_roles(&roles).collect();
    // No request reaches a new webhook or guardrail service, and nothing can refer to it until its rollout has ended.
    let is_unused = plan.revision == 0
        && matches!(section.provider, Some(ProviderKind::Service(kinds)) if kinds != ["mcp"] && kinds != ["pass-through"]);
    let fields = html! {
        input type="hidden" name="plan" value=(cx.app.sealer.seal(Purpose::Plan, plan, cx.now_ms + REVIEW_MS));
        @if !cx.is_one_server() { label.check { input type="checkbox" name="immediate" checked[is_unused]; "Send it to all edges at once, without a staged rollout" } }
    };
    let body = html! {
        @if own.iter().any(|change| loses_secret(change)) {
            p.notice.warn {
                "Its stored secrets are deleted, so this cannot be taken back. "
                "If you add it again, its models and prices are those of the catalog, without your edits."
            }
        }
        @for change in own { (diff::cards(std::slice::from_ref(change))) }
        (effects::of_changes(cx, changes).await)
        @if let Some(question) = plan.spec.as_ref().and_then(low_prices::question) { p.notice.warn { (ui::message(&question)) } }
        @if !others.is_empty() { (further(&others)) }
        @if let Some(why) = &result.not_staged { p.notice.warn { "All edges get this at once: " (why) "." } }
        @for name in plan.secrets.keys() { p.notice.none { "The secret of the credential " code { (name) } " is stored encrypted, and cannot be read back." } }
        @for need in &lacking { p.notice.bad { "You lack the role " code { (need.role) } ", which this needs: " (ui::message(&need.reason)) "." } }
        @if changes.is_empty() && plan.secrets.is_empty() {
            section.card { (ui::empty("Nothing would change", "Go back and edit a setting.")) }
        } @else if lacking.is_empty() {
            section.card { (ui::change_form(&section.link(cx, "/apply"), fields, html! { button.primary { "Apply" } })) }
        }
        @if let Some(spec) = &plan.spec { (section.yaml(&plan.name, spec)) }
    };
    Page { title: "Review the change".into(), body, ..Page::default() }
}

/// Whether a stored secret would go to a new destination.
pub(in crate::pages) fn moves_secret(need: &NeededRole) -> bool {
    need.role == Role::SecretAdmin.as_str() && need.id.kind != "credential" && need.id.kind != "role_binding"
}

/// Whether it deletes a provider that has a stored secret. The history keeps no secrets.
pub(in crate::pages) fn loses_secret(change: &ChangeView) -> bool {
    change.after.is_null() && items(&change.before["credentials"]).iter().any(|credential| credential["secret"] == "sealed")
}

/// What comes and goes with the resource, such as the models of a provider.
pub(in crate::pages) fn further(changes: &[&ChangeView]) -> Markup {
    let mut names = BTreeMap::<(&str, &str), Vec<&str>>::new();
    changes.iter().for_each(|change| names.entry((change.action.as_str(), &change.id.kind)).or_default().push(&change.id.name));
    let body = html! {
        @for ((action, kind), names) in &names { details { summary { span.tag { (action) } " " (format::count(names.len(), kind)) } p.muted { (names.join(", ")) } } }
    };
    ui::card("With it", "", body)
}

const REVIEW_MS: u64 = 30 * 60_000;

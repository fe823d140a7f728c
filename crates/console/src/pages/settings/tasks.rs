//! The common tasks, each as one form with labels in words. The generated forms are the advanced view of the same resources.
//!
//! A task makes its changes one after the other. If one fails, those before it are taken back, and the form returns with what was typed.

mod fields;
mod guardrail;
mod model;
mod provider;
mod team;

use std::collections::BTreeMap;

use axum::response::Response;
use http::StatusCode;
use maud::{Markup, html};
use serde_json::Value;
use tidegate_admin::api::{ProviderOutline, ResourceList, ResourceView};
use tidegate_admin::{AdminError, Result};

use super::changes::Plan;
use super::low_prices;
use super::sections::{ProviderKind, SECTIONS, Section};
use crate::context::{Context, Page, forbidden};
use crate::params::{Choice, Link, choice};
use crate::session::random_id;
use crate::ui;

#[derive(Clone, Copy)]
pub(super) enum Task {
    Provider,
    Server,
    Model,
    Team,
    Guardrail,
}

pub(super) const TASKS: [Choice<Task>; 5] = [
    choice("provider", "Add a provider", Task::Provider),
    choice("server", "Add your own model server", Task::Server),
    choice("model", "Add a model with its price", Task::Model),
    choice("team", "Add a team with a budget", Task::Team),
    choice("guardrail", "Apply a guardrail", Task::Guardrail),
];

impl Task {
    /// Those whose lists lead to it. The first has its advanced form.
    pub(super) fn sections(self) -> &'static [&'static str] {
        match self {
            Self::Provider => &["providers"],
            Self::Server => &["servers"],
            Self::Model => &["endpoints", "models"],
            Self::Team => &["workspaces", "organisations"],
            Self::Guardrail => &["guardrails"],
        }
    }
}

/// One resource as a task wants it.
struct Step {
    section: &'static Section,
    name: String,
    /// 0 for a new one.
    revision: u64,
    spec: Value,
    secret: Option<String>,
}

/// What a task changes, and the page that then shows it.
struct Changes {
    steps: Vec<Step>,
    next: Link,
}

impl Step {
    fn create(section: &str, name: &str, spec: Value) -> Self {
        let section = SECTIONS.iter().find(|known| known.name == section).expect("tasks name sections that exist");
        Self { section, name: name.to_owned(), revision: 0, spec, secret: None }
    }

    /// The resource as it is now. Without one, its spec is empty.
    async fn of_present(cx: &Context<'_>, section: &str, name: &str) -> Result<Self> {
        let new = Self::create(section, name, serde_json::json!({}));
        match cx.read(Link::new(new.section.path_of(name))).await {
            Ok(ResourceView { spec, revision, .. }) => Ok(Self { spec, revision, ..new }),
            Err(error) if error.status == StatusCode::NOT_FOUND => Ok(new),
            Err(error) => Err(error),
        }
    }

    fn is_new(&self) -> bool {
        self.revision == 0
    }

    fn plan(&self, cx: &Context<'_>) -> Plan {
        Plan {
            viewer: cx.viewer.id.clone(),
            section: self.section.name.to_owned(),
            name: self.name.clone(),
            revision: self.revision,
            spec: Some(self.spec.clone()),
            secrets: self.secret.iter().map(|secret| (CREDENTIAL.to_owned(), secret.clone())).collect::<BTreeMap<_, _>>(),
        }
    }
}

fn task(cx: &Context<'_>) -> Result<Choice<Task>> {
    TASKS.into_iter().find(|task| task.name == cx.name).ok_or_else(|| AdminError::not_found("There is no such page. Check the address."))
}

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let task = task(cx)?;
    Ok(cx.show(&Page { title: task.label.into(), body: form(cx, task, false).await?, ..Page::default() }))
}

pub(crate) async fn submit(cx: &Context<'_>) -> Result<Response> {
    let task = task(cx)?;
    let mut has_low_price = false;
    let result = async {
        let Changes { steps, next } = changes(cx, task.value).await?;
        let question = steps.iter().find_map(|step| low_prices::question(&step.spec));
        has_low_price = question.is_some();
        if let Some(question) = question.filter(|_| cx.form.get("low_prices").is_none()) {
            return Err(AdminError::bad_request(question));
        }
        apply(cx, &steps).await?;
        Ok(cx.redirect(&match steps.iter().find(|step| step.secret.is_some() || step.section.provider == Some(ProviderKind::OwnServer)) {
            Some(step) => step.section.saved(cx, &step.name, true).await,
            None => next,
        }))
    }
    .await;
    let again = if result.is_err() { form(cx, task, has_low_price).await? } else { Markup::default() };
    cx.or_form(result, task.label, || again)
}

async fn form(cx: &Context<'_>, task: Choice<Task>, has_low_price: bool) -> Result<Markup> {
    let fields = match task.value {
        Task::Provider => provider::vendor_fields(cx, &names(cx, "provider", |_| true).await?),
        Task::Server => provider::server_fields(cx),
        Task::Model => model::fields(cx, &names(cx, "provider", |spec| ProviderOutline::of(spec).service.is_none()).await?)?,
        Task::Team => team::fields(cx)?,
        Task::Guardrail => guardrail::fields(cx)?,
    };
    let advanced = task.value.sections()[0];
    Ok(html! {
        form.card.task method="post" action=(cx.link_to("/add", task.name)) {
            input type="hidden" name="nonce" value=(random_id());
            div.settings {
                (fields)
                (fields::Input::new(cx, "reason", "Reason, for the audit log").required().or(task.label))
            }
            @if has_low_price { label.check { input type="checkbox" name="low_prices"; "These prices are per million tokens" } }
            div.actions {
                button.primary { (task.label) }
                a href=(cx.link(&format!("/settings/{advanced}/edit"))) { "Advanced form, with all settings" }
            }
        }
    })
}

async fn changes(cx: &Context<'_>, task: Task) -> Result<Changes> {
    match task {
        Task::Provider => provider::vendor_changes(cx),
        Task::Server => provider::server_changes(cx),
        Task::Model => model::changes(cx).await,
        Task::Team => team::changes(cx).await,
        Task::Guardrail => guardrail::changes(cx).await,
    }
}

/// Only the last step may change a resource that exists, so taking a step back means deleting what it has created.
async fn apply(cx: &Context<'_>, steps: &[Step]) -> Result<()> {
    for (at, step) in steps.iter().enumerate() {
        // Nothing uses a resource before the last step, which can refer only to what is rolled out.
        let Err(error) = write(cx, step, step.plan(cx), at + 1 < steps.len()).await else { continue };
        for done in steps[..at].iter().rev() {
            if let Err(error) = write(cx, done, Plan { spec: None, ..done.plan(cx) }, true).await {
                cx.lacks(format!(
                    "The {} `{}` was created, and could not be removed again: {}",
                    done.section.noun, done.name, error.message
                ));
            }
        }
        return Err(error);
    }
    Ok(())
}

async fn write(cx: &Context<'_>, step: &Step, plan: Plan, is_immediate: bool) -> Result<()> {
    let in_words = |error: AdminError| match error.status {
        status if status.is_client_error() => AdminError::bad_request(plan.problems(error).join(" ")),
        _ => error,
    };
    let needs = plan.dry_run(cx, step.section).await.map_err(in_words)?;
    let roles = cx.rights.admin_roles();
    if let Some(need) = needs.plan.lacking_roles(&roles).next() {
        return Err(in_words(forbidden(format!("This also needs the role `{}`: {}.", need.role, need.reason))));
    }
    let (method, path, body) = plan.request(step.section);
    let part = format!("-{method}-{}", step.section.name);
    cx.change_part(&roles, &part, method, &format!("{path}&immediate={is_immediate}"), body).await.map(drop).map_err(in_words)
}

/// The names of the resources of a kind whose spec `is_wanted`.
async fn names(cx: &Context<'_>, kind: &str, is_wanted: fn(&Value) -> bool) -> Result<Vec<String>> {
    let list: ResourceList = cx.read(Link::new(format!("/resources/{kind}"))).await?;
    Ok(list.resources.into_iter().filter(|one| is_wanted(&one.spec)).map(|one| one.id.name).collect())
}

/// The links to all tasks.
pub(super) fn card(cx: &Context<'_>) -> Markup {
    ui::card(
        "Common tasks",
        "",
        html! { p.actions { @for task in TASKS { a.button href=(cx.link_to("/add", task.name)) { (task.label) } } } },
    )
}

/// The name of the credential that a task stores.
const CREDENTIAL: &str = "main";

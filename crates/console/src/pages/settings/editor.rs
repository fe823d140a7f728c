//! The page of one resource, with its form.

use axum::response::{IntoResponse, Response};
use http::StatusCode;
use maud::{Markup, html};
use serde_json::Value;
use tidegate_admin::Result;
use tidegate_spec::resource::provider::built_in;

use super::sections::ProviderKind;
use super::{Target, credentials, trial};
use crate::access::Right;
use crate::context::{Context, Page};
use crate::form::{self, Field};
use crate::pages::connection_test;
use crate::pages::managers::Managers;
use crate::params::Params;
use crate::ui;

pub(crate) async fn page(cx: &Context<'_>) -> Result<Response> {
    let target = Target::load(cx).await?;
    if target.name.is_empty() {
        cx.require(Right::Operate)?;
    }
    let saved = || {
        html! {
            @if cx.query.get("saved").is_some() { p.notice.ok role="status" { "Saved. " a href=(cx.link("/changes")) { "Changes" } " has the revision." } }
        }
    };
    cx.respond(&target.resource, None, || view(cx, &target, connection_test::notice(cx).unwrap_or_else(saved)))
}

/// The form has what was just sent, if anything was. `outcome` is what came of that.
pub(super) fn view(cx: &Context<'_>, target: &Target, outcome: Markup) -> Page {
    let section = target.section;
    let managers = Managers::of(target.resource.as_ref());
    let spec = target.spec();
    let exists = target.resource.is_some();
    let body = html! {
        (outcome)
        @if let Some(source) = managers.file_of(".") {
            p.notice.none { "This " (section.noun) " is declared in " code { (source) } ". Change its values there. Settings that you add here stay when it is applied." }
        }
        @if exists && section.provider.is_some() { (credentials::cards(cx, target)) }
        @if cx.may(Right::Operate) { (form(cx, target, &spec)) }
        @if exists { (section.yaml(&target.name, &spec)) }
    };
    Page {
        title: if target.name.is_empty() {
            format!("New {}", section.noun)
        } else if section.kind == "defaults" {
            section.title.into()
        } else {
            target.name.clone()
        },
        controls: html! { a href=(if section.kind == "defaults" { cx.link("/settings") } else { section.link(cx, "") }) { "Back to the list" } },
        body,
        ..Page::default()
    }
}

/// The form again, with everything that was typed except for a secret.
pub(super) fn rejected(cx: &Context<'_>, target: &Target, status: StatusCode, problems: &[String], blockers: Markup) -> Response {
    let outcome = html! { (ui::rejection(&cx.form, status, problems)) (blockers) };
    (status, cx.show(&view(cx, target, outcome))).into_response()
}

fn form(cx: &Context<'_>, target: &Target, spec: &Value) -> Markup {
    let section = target.section;
    let managers = Managers::of(target.resource.as_ref());
    let fields = target.section.fields();
    let (first, more) = fields.split_at(section.first.len());
    let field = |field: &Field| {
        let example = section.examples.1.iter().find(|(path, _)| *path == field.path).map(|(_, example)| *example);
        let is_set = !field.path.split('.').fold(spec, |value, name| &value[name]).is_null();
        form::render(field, spec, entered(cx, target), managers.file_of(&field.path).filter(|_| is_set), example)
    };
    html! {
        form.card method="post" action=(target.link(cx, "/plan")) {
            input type="hidden" name="revision" value=(cx.form.get("revision").map_or_else(|| target.revision().to_string(), str::to_owned));
            p.muted { (ui::message(section.about)) }
            div.settings {
                @if target.name.is_empty() && section.kind != "endpoint" { (name_field(cx, target)) }
                @if section.provider.is_some() && target.resource.is_none() { (credentials::fields(cx, target)) }
                @for one in first { (field(one)) }
            }
            @if section.provider.is_some() && target.resource.is_some() {
                details open[cx.path.ends_with("/plan")] { summary { "Credentials" } div.settings { (credentials::fields(cx, target)) } }
            }
            @if !more.is_empty() {
                // After an error, the field that caused it may be among these.
                details open[cx.path.ends_with("/plan")] { summary { "More settings" } div.settings { @for one in more { (field(one)) } } }
            }
            div.actions {
                button.primary { "Review the change" }
                @if target.resource.is_some() && section.kind != "defaults" { button.danger name="delete" value="on" formnovalidate { "Delete…" } }
            }
            @if section.kind == "guardrail" { (trial::field(cx, target)) }
        }
    }
}

/// What was sent, or for a new experiment what its link suggests. No other link can fill a form, which could hide an address in it.
fn entered<'a>(cx: &'a Context<'_>, target: &Target) -> &'a Params {
    let is_suggested = target.section.kind == "experiment" && target.name.is_empty() && !cx.form.has("revision");
    if is_suggested { &cx.query } else { &cx.form }
}

fn name_field(cx: &Context<'_>, target: &Target) -> Markup {
    let is_vendor = target.section.provider == Some(ProviderKind::Vendor);
    html! {
        div.field {
            (ui::field("Name (required)", html! {
                input name="name" value=[cx.form.get("name").or(entered(cx, target).get("suggested"))] required maxlength="200" placeholder=(target.section.examples.0) list=[is_vendor.then_some("built-in")] autocomplete="off";
            }))
            small { @if is_vendor { "That of a built-in provider, or one of your own. " } "It cannot be changed later." }
            @if is_vendor { datalist #built-in { @for (slug, name) in built_in() { option value=(slug) { (name) } } } }
        }
    }
}

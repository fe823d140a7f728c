//! Trying a guardrail on a text, with the values that its form has now. The text is neither stored nor sent anywhere.

use axum::response::Response;
use http::StatusCode;
use maud::{Markup, html};
use serde::Deserialize;
use serde_json::Value;
use tidegate_admin::api::GuardrailOutline;
use tidegate_admin::{AdminError, Result};
use tidegate_guardrails::{Action, Builtin, Detector, Redactor, Rule, Scanner};

use super::{Target, editor};
use crate::context::Context;
use crate::form;
use crate::pages::fields::plain;
use crate::session::random;
use crate::ui::{self, format};

pub(super) fn field(cx: &Context<'_>, target: &Target) -> Markup {
    html! {
        (ui::field("A text to try it on. It is not stored.", html! { textarea name="sample" rows="3" { (cx.form.get("sample").unwrap_or_default()) } }))
        div.actions { button formaction=(target.link(cx, "/try")) formnovalidate { "Try it" } }
    }
}

pub(crate) async fn run(cx: &Context<'_>) -> Result<Response> {
    let target = Target::load(cx).await?;
    if target.section.kind != "guardrail" {
        return Err(AdminError::not_found("Only a guardrail can be tried on a text."));
    }
    let tried = form::apply(&target.section.fields(), &target.spec(), &cx.form)
        .and_then(|spec| result(&spec, cx.form.get("sample").unwrap_or_default()).map_err(|problem| vec![problem]));
    Ok(match tried {
        Ok(result) => cx.show(&editor::view(cx, &target, ui::card("Result", "", result))),
        Err(problems) => editor::rejected(cx, &target, StatusCode::BAD_REQUEST, &problems, Markup::default()),
    })
}

fn result(spec: &Value, sample: &str) -> std::result::Result<Markup, String> {
    let spec = GuardrailOutline::of(spec);
    let action = Action::deserialize(&spec.action).map_err(|_| "`action`: choose one.")?;
    let builtin = |name| Builtin::deserialize(name).map(Detector::Builtin).map_err(|error| format!("`detect`: {error}."));
    let pattern = |(name, regex): (&String, &Value)| Ok(Detector::Pattern { name: name.as_str().into(), regex: plain(regex) });
    let detectors = spec.detect.iter().map(builtin).chain(spec.patterns.iter().map(pattern));
    let rule = |detector| Rule { guardrail: "trial".into(), detector, action };
    let rules = detectors.map(|detector| detector.map(rule)).collect::<std::result::Result<Vec<Rule>, String>>()?;
    let scanner = Scanner::new(&rules).map_err(|error| format!("`patterns`: {error}."))?;
    let mut redactor = Redactor::new(random());
    let masked = redactor.edit(&scanner, sample, 0);
    let found: Vec<String> = redactor
        .findings()
        .iter()
        .map(|finding| format!("{} ({})", finding.detector.replace('_', " "), format::count(finding.values as usize, "value")))
        .collect();
    Ok(html! {
        p role="status" {
            @if found.is_empty() { (ui::state("ok", "Passes")) " Nothing was found." } @else {
                @match action {
                    Action::Block => (ui::state("bad", "Blocked")),
                    Action::Mask => (ui::state("warn", "Masked")),
                    Action::Report => (ui::state("warn", "Reported")),
                }
                " Found: " (found.join(", ")) "."
            }
        }
        @if let Some(masked) = masked.filter(|_| action == Action::Mask) { p.note { "The provider would get:" } pre.wrap { (masked) } }
        @if let Some(service) = &spec.service { p.note { "The service " code { (service) } " is not asked in a trial." } }
    })
}

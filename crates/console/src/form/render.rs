//! From fields to HTML.

use maud::{Markup, html};
use serde_json::Value;

use super::{Field, Input};
use crate::params::Params;
use crate::ui;

/// A field has what `form` has sent, or else what `spec` stores. `file` is the one that manages it, which makes it read-only.
pub(crate) fn render(field: &Field, spec: &Value, form: &Params, file: Option<&str>, example: Option<&str>) -> Markup {
    let name = field.name();
    let value = field.sent(form).unwrap_or_else(|| field.stored(spec));
    let placeholder = example.unwrap_or(&field.default);
    let is_fixed = file.is_some();
    let id = format!("about-{}", field.path);
    let options = |choices: &[&str]| {
        html! {
            select name=(name) required[field.is_required] disabled[is_fixed] aria-describedby=(id) {
                option value="" { @if field.is_required { "Choose…" } @else if field.default.is_empty() { "Not set" } @else { "Default: " (field.default) } }
                // A value that the schema does not list must not be lost by showing another.
                @for choice in choices.iter().copied().chain(Some(&*value).filter(|value| !value.is_empty() && !choices.contains(value))) {
                    option selected[choice == value] { (choice) }
                }
            }
        }
    };
    let caption = html! { span { (field.path) @if field.is_required { " (required)" } } };
    let control = match &field.input {
        Input::Flag => options(&["true", "false"]),
        Input::OneOf(choices) => options(&choices.iter().map(String::as_str).collect::<Vec<_>>()),
        Input::SomeOf(choices) => html! {
            div role="group" aria-label=(field.path) aria-describedby=(id) {
                // Without it, a form with no box checked would lack the field.
                input type="hidden" name=(name) disabled[is_fixed];
                @for choice in choices {
                    label.check { input type="checkbox" name=(name) value=(choice) checked[value.lines().any(|line| line == choice)] disabled[is_fixed]; (choice) }
                }
            }
        },
        Input::Lines | Input::Pairs | Input::Yaml => html! {
            @let rows = value.lines().count().max(placeholder.lines().count()).clamp(2, 12);
            textarea name=(name) rows=(rows) placeholder=(placeholder) required[field.is_required] readonly[is_fixed] spellcheck="false" aria-describedby=(id) { (value) }
        },
        Input::Text | Input::Integer | Input::Decimal => html! {
            @let mode = (field.input != Input::Text).then_some("decimal");
            input name=(name) value=(value) placeholder=(placeholder) inputmode=[mode] required[field.is_required] readonly[is_fixed] autocomplete="off" aria-describedby=(id);
        },
    };
    let syntax = match field.input {
        Input::Lines => " One per line.",
        Input::Pairs => " One `name: value` per line.",
        Input::Yaml => " In YAML, as in a file.",
        _ => "",
    };
    html! {
        div.field.whole[field.input == Input::Yaml] {
            @if matches!(field.input, Input::SomeOf(_)) { (caption) (control) } @else { label { (caption) (control) } }
            small id=(id) { @if let Some(file) = file { "Set by " code { (file) } ". " } (ui::message(&field.about)) (ui::message(syntax)) }
        }
    }
}

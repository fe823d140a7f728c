//! The fields of a task's form, and reading them. A field shows what was sent, and an error names its label.

use maud::{Markup, Render, html};
use tidegate_admin::{AdminError, Result};
use tidegate_ledger::Money;

use crate::context::Context;
use crate::params::Params;
use crate::ui;

/// The name of a field in the form, and its label.
#[derive(Clone, Copy)]
pub(super) struct Labeled {
    pub(super) name: &'static str,
    pub(super) label: &'static str,
}

#[must_use]
pub(super) struct Input<'a> {
    name: &'a str,
    label: &'a str,
    value: Option<&'a str>,
    kind: Kind<'a>,
    is_required: bool,
    example: &'a str,
    about: &'a str,
}

enum Kind<'a> {
    Text,
    Secret,
    Number {
        unit: &'a str,
    },
    /// Values with their labels.
    OneOf(Vec<(String, String)>),
    /// Any text, with these offered.
    Suggesting(Vec<String>),
}

impl<'a> Input<'a> {
    pub(super) fn new(cx: &'a Context<'_>, name: &'a str, label: &'a str) -> Self {
        Self { name, label, value: cx.form.typed(name), kind: Kind::Text, is_required: false, example: "", about: "" }
    }

    pub(super) fn of(cx: &'a Context<'_>, field: Labeled) -> Self {
        Self::new(cx, field.name, field.label)
    }

    pub(super) fn required(self) -> Self {
        Self { is_required: true, ..self }
    }

    /// The value until the form is sent.
    pub(super) fn or(self, value: &'a str) -> Self {
        Self { value: self.value.or(Some(value)), ..self }
    }

    pub(super) fn example(self, example: &'a str) -> Self {
        Self { example, ..self }
    }

    pub(super) fn about(self, about: &'a str) -> Self {
        Self { about, ..self }
    }

    pub(super) fn secret(self) -> Self {
        Self { kind: Kind::Secret, ..self }
    }

    pub(super) fn unit(self, unit: &'a str) -> Self {
        Self { kind: Kind::Number { unit }, ..self }
    }

    pub(super) fn one_of<V: Into<String>, L: Into<String>>(self, options: impl IntoIterator<Item = (V, L)>) -> Self {
        Self { kind: Kind::OneOf(options.into_iter().map(|(value, label)| (value.into(), label.into())).collect()), ..self }
    }

    pub(super) fn suggesting(self, names: impl IntoIterator<Item = String>) -> Self {
        Self { kind: Kind::Suggesting(names.into_iter().collect()), ..self }
    }
}

impl Render for Input<'_> {
    fn render(&self) -> Markup {
        let Self { name, value, is_required, example, .. } = *self;
        let about = (!self.about.is_empty()).then(|| format!("about-{name}"));
        let text = |mode: Option<&str>, list: Option<&str>| {
            html! { input name=(name) value=[value] required[is_required] placeholder=(example) inputmode=[mode] list=[list] autocomplete="off" aria-describedby=[&about]; }
        };
        let list = format!("list-{name}");
        html! {
            div.field {
                label {
                    span { (self.label) @if let Kind::Number { unit } = self.kind { ", " (unit) } @if is_required { span.required { " (required)" } } }
                    @match &self.kind {
                        Kind::Text => (text(None, None)),
                        Kind::Number { .. } => (text(Some("decimal"), None)),
                        Kind::Suggesting(_) => (text(None, Some(&list))),
                        Kind::Secret => { input type="password" name=(name) required[is_required] autocomplete="off" aria-describedby=[&about]; }
                        Kind::OneOf(options) => {
                            select name=(name) required[is_required] aria-describedby=[&about] {
                                @if value.is_none_or(str::is_empty) { option value="" { "Choose…" } }
                                @for (own, label) in options { option value=(own) selected[value == Some(own)] { (label) } }
                            }
                        }
                    }
                }
                @if let Kind::Suggesting(names) = &self.kind { datalist id=(list) { @for name in names { option value=(name) {} } } }
                @if let Some(id) = &about { small id=(id) { (ui::message(self.about)) } }
            }
        }
    }
}

pub(super) fn required(form: &Params, field: Labeled) -> Result<&str> {
    form.get(field.name).ok_or_else(|| missing(field.label))
}

pub(super) fn missing(label: &str) -> AdminError {
    AdminError::bad_request(format!("{label} is missing. Fill it in."))
}

/// An amount of US dollars, as exact text. A comma is rejected, because it separates thousands for some and decimals for others.
pub(super) fn dollars(form: &Params, field: Labeled) -> Result<Option<String>> {
    let Labeled { name, label } = field;
    let Some(text) = form.get(name) else { return Ok(None) };
    let amount = Money::parse_usd(text.trim_start_matches('$')).ok().filter(|amount| *amount >= Money::ZERO);
    let invalid =
        || AdminError::bad_request(format!("{label}: `{text}` is not an amount. Write digits, with a point for decimals and no commas."));
    amount.map(|amount| Some(amount.to_string())).ok_or_else(invalid)
}

pub(super) fn whole_number(form: &Params, field: Labeled) -> Result<Option<u64>> {
    let Labeled { name, label } = field;
    let invalid = |text| AdminError::bad_request(format!("{label}: `{text}` is not a whole number. Write only digits."));
    form.get(name).map(|text| text.parse().map_err(|_| invalid(text))).transpose()
}

pub(super) const PER_MILLION: &str = "USD per million tokens";
pub(super) const INPUT_PRICE: Labeled = Labeled { name: "prompt", label: "Input price" };
pub(super) const OUTPUT_PRICE: Labeled = Labeled { name: "completion", label: "Output price" };

/// A name that differs from a known one only in letter case is a typing error, which would create a second resource.
pub(super) fn reject_twin<'a>(name: &str, known: impl Iterator<Item = &'a str>) -> Result<()> {
    let alike: Vec<&str> = known.filter(|known| known.eq_ignore_ascii_case(name)).collect();
    let Some(meant) = alike.first().filter(|_| !alike.contains(&name)) else { return Ok(()) };
    Err(AdminError::bad_request(format!("`{meant}` exists already. Write it so, or choose another name.")))
}

//! Components of pages. They know no request: links come in as values.

pub(crate) mod assets;
pub(crate) mod charts;
pub mod format;

use http::StatusCode;
use maud::{Markup, Render, html};
use tidegate_ledger::Money;

use crate::market::Growth;
use crate::params::{Choice, Link, Params};
use crate::session::random_id;

pub(crate) fn card(title: &str, note: &str, body: Markup) -> Markup {
    html! { section.card { h2 { (title) } @if !note.is_empty() { p.note { (message(note)) } } (body) } }
}

/// A table that scrolls sideways on a narrow screen, also by keyboard. `label` must be unique on its page.
pub(crate) fn table(label: &str, content: Markup) -> Markup {
    html! { div.scroll role="region" aria-label=(label) tabindex="0" { table { (content) } } }
}

/// The head of a table. A label that starts with `#` is that of a column of numbers; one in parentheses is only for screen readers.
pub(crate) fn head(labels: &[&str]) -> Markup {
    html! {
        thead { tr {
            @for label in labels {
                @if let Some(label) = label.strip_prefix('#') { th.num { (label) } }
                @else if let Some(label) = label.strip_prefix('(') { th { span.hidden { (label.trim_end_matches(')')) } } }
                @else { th { (label) } }
            }
        } }
    }
}

/// One large figure.
pub(crate) fn tile(label: &str, value: impl Render, note: &str, trend: &[Option<f64>]) -> Markup {
    html! { div.tile { p.label { (label) } p.value { (value) } (charts::sparkline(trend)) p.note { (note) } } }
}

/// Says why there is nothing, and what to do.
pub(crate) fn empty(what: &str, advice: &str) -> Markup {
    html! { div.empty { p { strong { (what) } } p { (message(advice)) } } }
}

/// Text in which backticks mark code, as in error messages.
pub(crate) fn message(text: &str) -> Markup {
    html! { @for (at, part) in text.split('`').enumerate() { @if at % 2 == 1 { code { (part) } } @else { (part) } } }
}

/// Links that switch one parameter of a view.
pub(crate) fn tabs<T>(label: &str, view: &Link, parameter: &str, choices: &[Choice<T>], current: &str) -> Markup {
    html! {
        nav.tabs aria-label=(label) {
            @for choice in choices { (tab(choice.label, &view.clone().with(parameter, choice.name), choice.name == current)) }
        }
    }
}

/// One link of [`tabs`].
pub(crate) fn tab(label: &str, link: &Link, is_current: bool) -> Markup {
    html! { a href=(link) aria-current=[is_current.then_some("true")] { (label) } }
}

/// A filter of a view. Its first option is no filter.
pub(crate) fn select<'a>(name: &str, any: &str, options: impl IntoIterator<Item = (&'a str, &'a str)>, current: Option<&str>) -> Markup {
    html! {
        select.set[current.is_some()] name=(name) aria-label=(any) data-submits {
            option value="" { (any) }
            @for (value, label) in options { option value=(value) selected[current == Some(value)] { (label) } }
        }
    }
}

/// A form that filters a view. It keeps the parameters for which it has no field.
pub(crate) fn filters(view: &Link, fields: &[&str], content: Markup) -> Markup {
    html! {
        form.filters action=(view.path) {
            @for (name, value) in view.params.iter().filter(|(name, _)| !fields.contains(name)) { input type="hidden" name=(name) value=(value); }
            (content)
            button { "Filter" }
            @if fields.iter().any(|name| view.params.get(name).is_some()) {
                a href=(fields.iter().fold(view.clone(), |link, name| link.without(name))) { "Clear" }
            }
        }
    }
}

pub(crate) fn field(label: &str, input: Markup) -> Markup {
    html! { label { span { (label) } (input) } }
}

/// A form that changes something. It has a reason for the audit log, and an idempotency key, so that sending it twice does no harm.
pub(crate) fn change_form(action: &Link, fields: Markup, button: Markup) -> Markup {
    change_form_again(action, &Params::default(), fields, button)
}

/// The same with the reason and the idempotency key that `sent` has. An error may have hidden that the change was made.
pub(crate) fn change_form_again(action: &Link, sent: &Params, fields: Markup, button: Markup) -> Markup {
    html! {
        form.change method="post" action=(action) {
            input type="hidden" name="nonce" value=(sent.text("nonce").unwrap_or_else(random_id));
            (fields)
            label.wide { span { "Reason, for the audit log" } input name="reason" value=[sent.get("reason")] required maxlength="200"; }
            div.submit { (button) }
        }
    }
}

/// A form that leads to a confirmation, which asks for the reason.
pub(crate) fn review_form(action: &Link, fields: Markup, button: Markup) -> Markup {
    html! { form.change method="post" action=(action) { (fields) div.submit { (button) } } }
}

/// A [`change_form`] that fits into a row: a reason and a button. `label` names the reason's field for screen readers.
pub(crate) fn inline_form(action: &Link, hidden: &[(&str, &str)], label: &str, button: Markup) -> Markup {
    html! {
        form.inline method="post" action=(action) {
            input type="hidden" name="nonce" value=(random_id());
            @for (name, value) in hidden { input type="hidden" name=(name) value=(value); }
            input name="reason" required maxlength="200" size="12" placeholder="Reason" aria-label=(label);
            (button)
        }
    }
}

/// Why a form comes back.
pub(crate) fn rejection(sent: &Params, status: StatusCode, problems: &[String]) -> Markup {
    html! {
        div.notice.bad role="alert" {
            div.text {
                strong { @if status.is_server_error() { "The change may not have been made." } @else { "Nothing was changed." } }
                ul { @for problem in problems { li { (message(problem)) } } }
                @if sent.get("secret").is_some() { "Enter the secret again: it is never sent back to the browser." }
            }
        }
    }
}

/// A state, told by shape and text as well as color. `class` is `ok`, `warn`, `bad`, `off` or `none`.
pub(crate) fn state(class: &str, label: &str) -> Markup {
    html! { span class={ "state " (class) } { (label) } }
}

/// An amount, rounded. The exact one is in its tooltip.
pub(crate) fn money(amount: Money) -> Markup {
    html! { data value=(amount) title={ "$" (amount) } { (format::money(amount)) } }
}

/// Explains why cost and fee are more than what was charged, if they are.
pub(crate) fn own_credentials_note(uncharged: Money) -> Markup {
    html! {
        @if uncharged > Money::ZERO {
            p.note { (money(uncharged)) " of the cost is not charged, because providers bill it to the organizations' own credentials (BYOK)." }
        }
    }
}

pub(crate) fn growth(growth: Option<Growth>) -> Markup {
    let class = match growth {
        Some(Growth::New) => "gain",
        Some(Growth::Change(ratio)) if ratio >= 0.005 => "gain",
        Some(Growth::Change(_)) | None => "muted",
    };
    html! { span class=(class) { (format::or_dash(growth, format::growth)) } }
}

/// Text to copy.
pub(crate) fn snippet(label: &str, text: &str) -> Markup {
    html! { div.snippet { pre tabindex="0" role="region" aria-label=(label) { (text) } button.with-script type="button" data-copy { "Copy" } } }
}

/// One page of a list that is in memory.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Paging {
    /// From 1.
    number: usize,
    size: usize,
    total: usize,
}

impl Paging {
    /// A page beyond the end is the last one.
    pub(crate) fn new(number: Option<usize>, size: usize, total: usize) -> Self {
        Self { number: number.unwrap_or(1).clamp(1, total.div_ceil(size).max(1)), size, total }
    }

    pub(crate) fn of<T>(self, all: &[T]) -> &[T] {
        &all[self.skipped()..self.total.min(self.number * self.size)]
    }

    pub(crate) fn skipped(self) -> usize {
        (self.number - 1) * self.size
    }

    pub(crate) fn links(self, view: &Link) -> Markup {
        let last = self.total.min(self.number * self.size);
        html! {
            @if self.total > self.size {
                p.pager {
                    span { (self.skipped() + 1) "–" (last) " of " (format::grouped(self.total as u64)) }
                    @if self.number > 1 { a.button href=(view.clone().with("page", self.number - 1)) { "Previous" } }
                    @if last < self.total { a.button href=(view.clone().with("page", self.number + 1)) { "Next" } }
                }
            }
        }
    }
}

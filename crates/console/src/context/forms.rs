//! The responses that all forms share: the form again after an error, and the confirmation of a step that takes something away.

use axum::response::{IntoResponse, Response};
use maud::{Markup, html};
use tidegate_admin::{AdminError, Result};

use super::{Context, Page};
use crate::params::Link;
use crate::ui;

/// What a step would do, shown before it is done.
pub(crate) struct Confirmation {
    pub(crate) title: String,
    /// If it differs when the confirmation arrives, it is shown again.
    pub(crate) effect: Markup,
    /// Figures that change from moment to moment, such as a balance.
    pub(crate) background: Markup,
    pub(crate) button: &'static str,
    /// Where "Cancel" leads.
    pub(crate) back: Link,
}

impl Context<'_> {
    /// The response to a form. After an error, that is `form` again, below the message. Only an outdated form is not offered again.
    pub(crate) fn or_form(&self, result: Result<Response>, title: &str, form: impl FnOnce() -> Markup) -> Result<Response> {
        let error = match result {
            Err(error) if error.code != "conflict" => error,
            other => return other,
        };
        self.note_denial(&self.viewer.actor, &error);
        let problems =
            if error.problems.is_empty() { vec![error.message.clone()] } else { error.problems.iter().map(ToString::to_string).collect() };
        let body = html! { (ui::rejection(&self.form, error.status, &problems)) (form()) };
        Ok((error.status, self.show(&Page { title: title.to_owned(), body, ..Page::default() })).into_response())
    }

    /// The page that asks for the confirmation. `None` if the form confirms this very effect.
    pub(crate) fn ask(&self, confirmation: Confirmation) -> Option<Response> {
        let Confirmation { title, effect, background, button, back } = confirmation;
        let digest = blake3::hash(effect.0.as_bytes()).to_hex();
        let seen = self.form.get(SEEN);
        if seen == Some(&digest) {
            return None;
        }
        let buttons = html! { div.actions { button.primary { (button) } a href=(back) { "Cancel" } } };
        let body = html! {
            @if seen.is_some() { p.notice.warn role="alert" { "Nothing was changed, because the effect is no longer what you have confirmed." } }
            (effect)
            section.card { (background) (self.same_form(Some(&digest), buttons)) }
        };
        Some(self.show(&Page { title, body, ..Page::default() }))
    }

    /// Offers to repeat a change whose result is unknown. A secret is never sent back to the browser.
    pub(super) fn retry_form(&self, error: &AdminError) -> Markup {
        html! {
            @if error.status.is_server_error() && self.form.has("nonce") && self.form.get("secret").is_none() {
                (ui::card("Try again", "The change is made only once.", self.same_form(self.form.get(SEEN), html! { button { "Send it again" } })))
            }
        }
    }

    /// A form that repeats this request.
    fn same_form(&self, seen: Option<&str>, buttons: Markup) -> Markup {
        let fields = html! {
            @for (name, value) in self.form.fields().filter(|(name, _)| !["nonce", "reason", SEEN].contains(name)) {
                input type="hidden" name=(name) value=(value);
            }
            @if let Some(digest) = seen { input type="hidden" name=(SEEN) value=(digest); }
        };
        ui::change_form_again(&self.here(), &self.form, fields, buttons)
    }
}

/// The field with the digest of the effect that was shown.
const SEEN: &str = "seen";

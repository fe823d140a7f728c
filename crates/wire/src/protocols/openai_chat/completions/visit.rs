//! Locates the text fields of legacy completions.

use crate::model::visit::{Collector, Object, TextForm, TextRole};

/// Lists the texts of a request.
pub(crate) fn request(request: &Object<'_>, texts: &mut Collector) {
    texts.items(request, "prompt", |prompt, texts| texts.string_or_tokens(prompt, TextRole::User));
}

/// Lists the texts of a whole response.
pub(crate) fn response(response: &Object<'_>, texts: &mut Collector) {
    texts.choices(response, "choices", |choice, texts| texts.add(choice, &["text"], TextRole::Assistant, TextForm::Whole));
}

/// Lists the texts of a chunk.
pub(crate) fn event(chunk: &Object<'_>, texts: &mut Collector) {
    texts.choices(chunk, "choices", |choice, texts| texts.add(choice, &["text"], TextRole::Assistant, TextForm::Delta));
}

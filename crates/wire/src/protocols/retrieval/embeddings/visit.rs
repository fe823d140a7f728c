//! Locates the text fields of the embeddings API. A response has none.

use crate::model::visit::{Collector, Object, TextRole};

/// Lists the texts of a request.
pub(crate) fn request(request: &Object<'_>, texts: &mut Collector) {
    texts.items(request, "input", |input, texts| texts.string_or_tokens(input, TextRole::User));
}

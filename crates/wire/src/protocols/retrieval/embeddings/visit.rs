//! Where the texts are in the embeddings API. A response has none.

use crate::model::visit::{Collector, Object, TextForm, TextRole};

/// Lists the texts of a request. Input that is given as tokens has none.
pub(crate) fn request(request: &Object<'_>, texts: &mut Collector) {
    texts.items(request, "input", |input, texts| texts.string(input, TextRole::User, TextForm::Whole));
}

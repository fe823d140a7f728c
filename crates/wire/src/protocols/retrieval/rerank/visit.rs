//! Locates the text fields of the rerank API.

use crate::model::visit::{Collector, Node, Object, TextForm, TextRole};

/// Lists the texts of a request.
pub(crate) fn request(request: &Object<'_>, texts: &mut Collector) {
    texts.add(request, &["query"], TextRole::User, TextForm::Whole);
    texts.items(request, "documents", document);
}

/// Lists the documents that a response repeats.
pub(crate) fn response(response: &Object<'_>, texts: &mut Collector) {
    texts.choices(response, "results", |result, texts| result.all("document").for_each(|node| document(node, texts)));
}

fn document(node: Node<'_>, texts: &mut Collector) {
    texts.content(node, TextRole::User, TextForm::Whole, |object, texts| texts.add(object, &["text"], TextRole::User, TextForm::Whole));
}

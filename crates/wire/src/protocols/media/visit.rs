//! Locates the text fields of the APIs for images, audio and moderation.

use crate::model::visit::{Collector, Object, TextForm, TextRole};

/// Lists the texts of a request. A form is visited as the JSON of its text fields.
pub(crate) fn request(request: &Object<'_>, texts: &mut Collector) {
    texts.add(request, &["prompt"], TextRole::User, TextForm::Whole);
    texts.add(request, &["instructions"], TextRole::System, TextForm::Whole);
    texts.items(request, "input", |input, texts| {
        texts.content(input, TextRole::User, TextForm::Whole, |part, texts| texts.add(part, &["text"], TextRole::User, TextForm::Whole));
    });
}

/// Lists the texts of a response or an event.
pub(crate) fn response(response: &Object<'_>, texts: &mut Collector) {
    texts.add(response, &["text"], TextRole::Assistant, TextForm::Whole);
    texts.add(response, &["delta"], TextRole::Assistant, TextForm::Delta);
    for (list, name) in [("segments", "text"), ("data", "revised_prompt")] {
        response.objects(list).for_each(|item| texts.add(&item, &[name], TextRole::Assistant, TextForm::Whole));
    }
    // vLLM streams a transcript like a chat completion.
    for choice in response.objects("choices") {
        choice.objects("delta").for_each(|delta| texts.add(&delta, &["content"], TextRole::Assistant, TextForm::Delta));
    }
}

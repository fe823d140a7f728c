//! Images in the assistant's earlier messages. Hardly any API takes them there, so they follow in a message of the user.

use tidegate_json::{
    Edits,
    scan::{Checked, ScanError},
};

use super::{ChatCall, not_json, remove};
use crate::error::RequestError;

impl ChatCall {
    /// `None` if it has none.
    #[inline]
    pub fn with_images_shown(&self) -> Result<Option<Self>, RequestError> {
        if !self.messages.has_generated_images {
            return Ok(None);
        }
        let edits = self.move_images().map_err(not_json)?;
        self.with_body(edits.apply(&self.body).concat().into()).map(Some)
    }

    #[cold]
    fn move_images(&self) -> Result<Edits, ScanError> {
        let body = &self.body;
        let mut edits = Edits::default();
        let mut waiting = String::new();
        let shown = |parts: String| format!(r#"{{"role":"user","content":[{{"type":"text","text":"{CAPTION}"}}{parts}]}}"#);
        for start in body.objects(self.messages.span.start)? {
            let [role] = body.checked().at(body.span(start)?).pick(["role"]).map(Checked::text);
            // Results must follow their calls at once.
            if !waiting.is_empty() && role.as_deref() != Some("tool") {
                edits.insert(start, shown(std::mem::take(&mut waiting)) + ",");
            }
            if role.as_deref() != Some("assistant") {
                continue;
            }
            let fields = body.fields(start)?;
            let has_images = fields.iter().any(|field| field.key.is(body, "images"));
            for field in fields.iter().filter(|field| field.key.is(body, "images") || field.key.is(body, "content")) {
                let value = body.checked().at(field.value);
                let (images, rest): (Vec<_>, Vec<_>) = value.items().partition(|part| part.pick(["image_url"])[0].get() != "null");
                waiting.extend(
                    images.iter().map(|part| format!(r#",{{"type":"image_url","image_url":{}}}"#, part.pick(["image_url"])[0].get())),
                );
                if field.key.is(body, "content") && (!images.is_empty() || (has_images && matches!(value.get(), "null" | "\"\""))) {
                    let rest = rest.into_iter().map(Checked::get).collect::<Vec<_>>().join(",");
                    edits.replace(field.value, if rest.is_empty() { PLACEHOLDER.to_owned() } else { format!("[{rest}]") });
                }
            }
            remove(&fields, &fields.iter().map(|field| field.key.is(body, "images")).collect::<Vec<_>>(), &mut edits);
        }
        if !waiting.is_empty() {
            edits.insert(self.messages.span.end - 1, format!(",{}", shown(waiting)));
        }
        Ok(edits)
    }
}

const CAPTION: &str = "The images of your last message:";
/// Vendors reject a message without content.
const PLACEHOLDER: &str = "\"(image)\"";

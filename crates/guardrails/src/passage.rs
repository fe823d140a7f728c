//! The texts of a document as an external service should read them: whole, and without names and IDs.

use std::collections::HashMap;

use tidegate_wire::{TextForm, TextRole, Texts};

/// One text. In a stream, it is all deltas of a block.
#[derive(Debug)]
pub struct Passage {
    /// The text.
    pub text: String,
    /// Its indices in the [`Texts`].
    parts: Vec<usize>,
    is_json: bool,
}

impl Passage {
    /// The passages of a document, or of a complete stream.
    pub fn all(texts: &Texts) -> Vec<Self> {
        let (mut passages, mut streamed) = (Vec::<Self>::new(), HashMap::new());
        for text in texts.current().filter(|text| text.info.is_editable && !text.text.is_empty()) {
            let (info, next) = (text.info, passages.len());
            let at = match info.form {
                TextForm::FieldName => continue,
                TextForm::Whole if info.role == TextRole::Other && !text.text.contains([' ', '@']) => continue,
                TextForm::Whole => next,
                TextForm::Delta | TextForm::JsonDelta => *streamed.entry((info.role, info.item, info.block)).or_insert(next),
            };
            if at == next {
                passages.push(Self { text: String::new(), parts: Vec::new(), is_json: info.form == TextForm::JsonDelta });
            }
            passages[at].text.push_str(&text.text);
            passages[at].parts.push(text.index);
        }
        passages
    }

    /// Puts `text` in its place. False, with nothing changed, if that would make valid tool arguments invalid.
    pub fn replace(&mut self, texts: &mut Texts, text: String) -> bool {
        let is_json = |text: &str| tidegate_json::scan::check(text.as_bytes()).is_ok();
        if self.is_json && is_json(&self.text) && !is_json(&text) {
            return false;
        }
        for (number, index) in self.parts.iter().enumerate() {
            // Only editable texts were listed.
            let _ = texts.replace(*index, if number == 0 { &text } else { "" });
        }
        self.text = text;
        true
    }
}

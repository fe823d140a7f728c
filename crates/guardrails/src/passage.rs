//! The texts of a document as an external service should read them: whole, and without names and IDs.

use std::collections::HashMap;

use tidegate_wire_core::{TextForm, TextRole, Texts};

/// The passages of a document, or of a complete stream. In a stream, one passage is all deltas of a block.
#[derive(Debug, Default)]
pub struct Passages {
    /// The complete texts, one after the other: a list of numbers has one in every 2 bytes.
    joined: String,
    whole: Vec<Whole>,
    streamed: Vec<Streamed>,
}

#[derive(Debug)]
struct Whole {
    /// In [`Passages::joined`].
    end: u32,
    /// In the [`Texts`].
    index: u32,
}

#[derive(Debug)]
struct Streamed {
    text: String,
    /// In the [`Texts`].
    indices: Vec<usize>,
    is_json: bool,
}

impl Passages {
    /// Reads the texts with their replacements so far. `None` if they take more than 4 GiB.
    pub fn of(texts: &Texts) -> Option<Self> {
        let mut passages = Self::default();
        let mut blocks = HashMap::new();
        for text in texts.current().filter(|text| text.info.is_editable && !text.text.is_empty()) {
            let info = text.info;
            match info.form {
                TextForm::FieldName => {}
                TextForm::Whole if matches!(info.role, TextRole::Other | TextRole::MediaUrl) && is_identifier(&text.text) => {}
                TextForm::Whole => {
                    passages.joined.push_str(&text.text);
                    passages.whole.push(Whole { end: passages.joined.len().try_into().ok()?, index: text.index.try_into().ok()? });
                }
                TextForm::Delta | TextForm::JsonDelta => {
                    let at = *blocks.entry((info.role, info.item, info.block)).or_insert_with(|| {
                        let is_json = info.form == TextForm::JsonDelta;
                        passages.streamed.push(Streamed { text: String::new(), indices: Vec::new(), is_json });
                        passages.streamed.len() - 1
                    });
                    passages.streamed[at].text.push_str(&text.text);
                    passages.streamed[at].indices.push(text.index);
                }
            }
        }
        Some(passages)
    }

    /// The streamed passages, then the others.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &str> {
        (0..self.streamed.len() + self.whole.len()).map(|number| match number.checked_sub(self.streamed.len()) {
            None => &*self.streamed[number].text,
            Some(at) => &self.joined[at.checked_sub(1).map_or(0, |before| self.whole[before].end as usize)..self.whole[at].end as usize],
        })
    }

    /// Replaces the passage at this position of [`Passages::iter`]. False, with nothing changed, if that would make valid tool arguments invalid.
    pub fn replace(&self, number: usize, texts: &mut Texts, text: &str) -> bool {
        let Some(streamed) = self.streamed.get(number) else {
            return texts.replace(self.whole[number - self.streamed.len()].index as usize, text).is_ok();
        };
        let is_json = |text: &str| tidegate_json::scan::check(text.as_bytes()).is_ok();
        if streamed.is_json && is_json(&streamed.text) && !is_json(text) {
            return false;
        }
        streamed.indices.iter().enumerate().all(|(part, index)| texts.replace(*index, if part == 0 { text } else { "" }).is_ok())
    }
}

/// A name, an ID or a URL without a query. Prose in other scripts, minified JSON and CSV have no spaces either, and are none.
fn is_identifier(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-./:+=#$".contains(&byte))
}

#[cfg(test)]
mod tests {
    use tidegate_wire::{Api, ApiTexts};

    use super::*;

    #[test]
    fn a_service_gets_texts_without_spaces_but_no_identifiers() {
        let message = r#"{"result":{"contents":[{"uri":"file:///a.csv","text":"ann,bob"},{"mimeType":"text/plain","text":"你好"}]}}"#;
        let texts = Api::Mcp.response_texts(message.into()).unwrap().with_other_strings();
        assert_eq!(Passages::of(&texts).unwrap().iter().collect::<Vec<_>>(), ["ann,bob", "你好"]);
    }
}

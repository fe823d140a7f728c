//! The strings of a document that its API does not list as texts. A check that must see everything reads them too.

use tidegate_json::scan::{Cursor, Kind, ScanError, Span};

use super::{TextForm, TextInfo, TextRole, Texts};

impl Texts {
    /// Adds all other strings as [`TextRole::Other`], except signatures, base64 data, and the fields that only the gateway reads.
    #[must_use]
    pub fn with_other_strings(mut self) -> Self {
        let plain = self.entries.iter().filter(|entry| entry.within.is_none()).map(|entry| entry.span);
        let mut listed: Vec<Span> = plain.chain(self.embedded.iter().map(|embedded| embedded.string)).collect();
        listed.sort_unstable_by_key(|span| span.start);
        let mut listed = listed.into_iter().peekable();
        let document = self.document.clone();
        let roots = self.roots.clone();
        let info = TextInfo { role: TextRole::Other, form: TextForm::Whole, item: 0, block: 0, is_editable: true, signing: None };
        let outline = std::mem::take(&mut self.outline);
        let known = self.entries.len();
        let mut add = |span: Span, role: TextRole| {
            // Strings are found in the order of the document.
            while listed.next_if(|value| value.end <= span.start).is_some() {}
            if listed.peek().is_some_and(|value| value.start <= span.start) {
                return;
            }
            // Neighbors in a list share an entry, which is 12 times the size of a short string.
            match self.entries[known..]
                .last_mut()
                .filter(|last| last.info.role == role && document[last.span.end..span.start].trim_ascii() == b",")
            {
                Some(last) => (last.span.end, last.is_run, self.count) = (span.end, true, self.count + 1),
                None => self.push(span, None, TextInfo { role, ..info }),
            }
        };
        for root in roots {
            // The document was checked, so this cannot fail.
            let _ = strings(&mut Cursor::along(&document, &outline, root), [b"", b""], &OF_GATEWAY, &mut add);
        }
        self
    }
}

/// Consumes the value of the field `name`, which is in the field `parent`. The recursion is as deep as the JSON.
fn strings(
    cursor: &mut Cursor<'_>,
    [parent, name]: [&[u8]; 2],
    skipped: &[&str],
    add: &mut impl FnMut(Span, TextRole),
) -> Result<(), ScanError> {
    let document = cursor.bytes();
    match cursor.kind()? {
        Kind::Object => {
            let mut object = cursor.enter_object()?;
            while let Some(key) = cursor.next_key(&mut object)? {
                let field = key.inner.of(document);
                if is_one_of(field, skipped) { cursor.skip().map(drop)? } else { strings(cursor, [name, field], &[], add)? }
            }
        }
        Kind::Array => {
            let mut array = cursor.enter_array()?;
            while cursor.next_element(&mut array)? {
                strings(cursor, [parent, name], &[], add)?;
            }
        }
        Kind::String => {
            let span = cursor.skip()?;
            if !is_opaque(name, span.unquoted().of(document)) {
                let is_media = is_one_of(if name == b"url" { parent } else { name }, &MEDIA);
                add(span, if is_media { TextRole::MediaUrl } else { TextRole::Other });
            }
        }
        Kind::Number | Kind::Bool | Kind::Null => _ = cursor.skip()?,
    }
    Ok(())
}

fn is_opaque(name: &[u8], text: &[u8]) -> bool {
    let start = &text[..text.len().min(MIN_DATA)];
    let is_data_url = start.starts_with(b"data:") && memchr::memmem::find(start, b";base64,").is_some();
    let is_base64 = || start.len() == MIN_DATA && start.iter().all(|byte| byte.is_ascii_alphanumeric() || b"+/\\-_.:".contains(byte));
    is_data_url || is_one_of(name, &SIGNATURES) || (is_one_of(name, &DATA) && is_base64())
}

fn is_one_of(name: &[u8], names: &[&str]) -> bool {
    names.iter().any(|known| known.as_bytes() == name)
}

/// Top-level fields that no provider receives as they are.
const OF_GATEWAY: [&str; 6] = ["model", "models", "provider", "preset", "session_id", "user"];
const SIGNATURES: [&str; 6] =
    ["redactedContent", "signature", "thoughtSignature", "thought_signature", "encrypted_content", "encrypted_index"];
const DATA: [&str; 9] = ["bytes", "data", "file_data", "b64_json", "partial_image_b64", "result", "audio", "delta", "embedding"];
/// Fields that hold the URL of an image or a file, directly or in `url`.
const MEDIA: [&str; 8] = ["image_url", "video_url", "audio_url", "file_url", "file_data", "file_uri", "fileUri", "source"];
/// Shorter values are listed, because they may be keys.
const MIN_DATA: usize = 256;

//! Says where a text is in its document, for error messages.

use std::fmt::Write;

use tidegate_json::scan::{Cursor, Kind, ScanError};

use super::Texts;

impl Texts {
    /// The field of the text with this index, such as `messages[2].content`. The path of a value in tool arguments or results ends at these.
    pub fn path(&self, index: usize) -> Option<String> {
        let entry = self.entries.get(self.entries.partition_point(|entry| entry.first <= index).checked_sub(1)?)?;
        let span = match entry.within {
            Some(within) => self.embedded[within as usize].string,
            None if entry.is_run => self.leaves(entry).nth(index - entry.first)?.0,
            None => entry.span,
        };
        self.path_to(span.start)
    }

    /// The field of the first input that is given as token IDs, and so has no text.
    pub fn token_ids(&self) -> Option<String> {
        self.path_to(self.token_ids?.start)
    }

    fn path_to(&self, target: usize) -> Option<String> {
        let root = self.roots.iter().rfind(|root| **root <= target)?;
        let mut cursor = Cursor::resume(&self.document, *root);
        let mut path = String::new();
        for _ in 0..MAX_STEPS {
            if !descend(&mut cursor, target, &mut path).ok()? {
                break;
            }
        }
        Some(path.trim_start_matches('.').to_owned())
    }
}

/// Moves to the field or element that holds `target`. False if the value at the cursor is the target.
fn descend(cursor: &mut Cursor<'_>, target: usize, path: &mut String) -> Result<bool, ScanError> {
    let document = cursor.bytes();
    let kind = cursor.kind()?;
    if cursor.position() == target {
        return Ok(false);
    }
    let mut fields = if kind == Kind::Object { cursor.enter_object()? } else { cursor.enter_array()? };
    for index in 0_usize.. {
        let key = if kind == Kind::Object { cursor.next_key(&mut fields)? } else { cursor.next_element(&mut fields).map(|_| None)? };
        let value = cursor.skip()?;
        if value.end > target {
            let _ = match key.map(|key| key.inner.text(document)) {
                // Any other name may be a secret itself.
                Some(name) if name.len() <= MAX_NAME && name.chars().all(|c| c.is_ascii_alphabetic() || c == '_') => {
                    write!(path, ".{name}")
                }
                Some(_) => write!(path, ".*"),
                None => write!(path, "[{index}]"),
            };
            *cursor = Cursor::resume(document, value.start);
            break;
        }
    }
    Ok(true)
}

/// Each step reads its value again, so this bounds the work.
const MAX_STEPS: usize = 8;
const MAX_NAME: usize = 24;

//! The hashes by which a conversation is recognized in the chat form. They are the same on every machine, and not cryptographic.

use tidegate_json::scan::{Cursor, Kind, ScanError, Span};

use super::{
    ChatCall,
    messages::{Ends, HASHED_HEAD, HASHED_TAIL, fold, hash_opening},
    prompt::Excerpt,
};

impl ChatCall {
    /// A hash of the whole contents of the user messages up to the `last`, counted from 0.
    pub fn user_messages_hash(&self, last: u32) -> Option<u64> {
        let body = &self.body[..];
        let mut cursor = Cursor::resume(body, self.messages.span.start);
        let mut messages = cursor.enter_array().ok()?;
        let mut passed = 0;
        let mut hash = 0_u64;
        let mut joined = Vec::new();
        while cursor.next_element(&mut messages).ok()? {
            let mut role = Span::default();
            let mut content = Span::default();
            let mut fields = cursor.enter_object().ok()?;
            while let Some(key) = cursor.next_key(&mut fields).ok()? {
                let value = cursor.skip().ok()?;
                if key.is(body, "role") {
                    role = value;
                } else if key.is(body, "content") {
                    content = value;
                }
            }
            if role.of(body) != b"\"user\"" {
                continue;
            }
            joined.clear();
            joined.extend_from_slice(&hash.to_le_bytes());
            as_string(content, body, |chunk| joined.extend_from_slice(chunk)).ok()?;
            hash = fold(&joined);
            if passed == last {
                return Some(hash);
            }
            passed += 1;
        }
        None
    }

    /// As releases before 0.4.0 have it: of the first system message and the first other one, as they are written.
    pub fn earlier_conversation_hash(&self) -> u64 {
        hash_opening([self.messages.first_system, self.messages.first_other].map(|span| Some(ends(span?.of(&self.body)))))
    }
}

/// Hashes the contents of a system message and a user message, which are at these spans of `body`.
pub(super) fn hash_spans(spans: [Option<Span>; 2], body: &[u8]) -> u64 {
    if spans.iter().flatten().any(|span| span.of(body).starts_with(b"[")) {
        return hash_parts(spans, body);
    }
    hash_opening(spans.map(|span| Some(ends(span?.of(body)))))
}

#[inline(never)]
fn hash_parts(spans: [Option<Span>; 2], body: &[u8]) -> u64 {
    let excerpts = spans.map(|span| {
        let mut excerpt = Excerpt::default();
        as_string(span?, body, |chunk| excerpt.extend(&[&[chunk]])).ok()?;
        Some(excerpt)
    });
    hash_opening(excerpts.each_ref().map(|excerpt| excerpt.as_ref().map(Excerpt::parts)))
}

/// Writes a list of parts as one string of their texts and media, without cache marks. Any other content stays as it is.
fn as_string(content: Span, body: &[u8], mut write: impl FnMut(&[u8])) -> Result<(), ScanError> {
    if !content.of(body).starts_with(b"[") {
        write(content.of(body));
        return Ok(());
    }
    write(b"\"");
    let mut cursor = Cursor::resume(body, content.start);
    let mut parts = cursor.enter_array()?;
    while cursor.next_element(&mut parts)? {
        let mut fields = cursor.enter_object()?;
        while let Some(key) = cursor.next_key(&mut fields)? {
            let is_string = cursor.kind()? == Kind::String;
            let value = cursor.skip()?;
            if matches!(key.inner.of(body), b"text" | b"refusal" | b"image_url" | b"file" | b"input_audio" | b"video_url") {
                write(if is_string { value.unquoted() } else { value }.of(body));
            }
        }
    }
    write(b"\"");
    Ok(())
}

fn ends(bytes: &[u8]) -> Ends<'_> {
    (bytes.len(), &bytes[..bytes.len().min(HASHED_HEAD)], &bytes[bytes.len().saturating_sub(HASHED_TAIL)..])
}

//! Prepares a complete response, as it was written for a client, to be served again from a cache.

use bytes::Bytes;
use tidegate_json::{
    Edits,
    scan::{Cursor, Kind, ScanError, Span},
};

/// A response or stream in any client API with every count and cost at 0, and without the routing of the original request.
pub fn without_usage(body: &Bytes, is_stream: bool) -> Result<Bytes, ScanError> {
    let mut edits = Edits::default();
    let mut line = 0;
    if is_stream {
        for text in body.split_inclusive(|byte| *byte == b'\n') {
            if let Some(json) = text.iter().position(|byte| *byte == b'{').filter(|_| matches!(text[0], b'd' | b'[' | b',')) {
                envelope(&mut Cursor::resume(body, line + json), &mut edits)?;
            }
            line += text.len();
        }
    } else {
        envelope(&mut Cursor::resume(body, 0), &mut edits)?;
    }
    Ok(edits.apply(body).concat().into())
}

fn envelope(cursor: &mut Cursor<'_>, edits: &mut Edits) -> Result<(), ScanError> {
    if cursor.kind()? != Kind::Object {
        return cursor.skip().map(drop);
    }
    let mut object = cursor.enter_object()?;
    while let Some(key) = cursor.next_key(&mut object)? {
        match key.inner.of(cursor.bytes()) {
            b"response" | b"message" | b"metadata" => envelope(cursor, edits)?,
            b"usage" | b"usageMetadata" | b"meta" => {
                // One edit for all of it: an edit for each number would take 40 times the size of a list of numbers.
                let mut zeroed = Vec::new();
                let start = cursor.position();
                let mut copied = start;
                zero(cursor, &mut copied, &mut zeroed)?;
                if copied > start {
                    edits.replace(Span { start, end: copied }, zeroed);
                }
            }
            b"tidegate_metadata" | b"openrouter_metadata" => edits.replace(cursor.skip()?, r#"{"strategy":"cache","attempts":[]}"#),
            _ => _ = cursor.skip()?,
        }
    }
    Ok(())
}

/// Consumes a value. Appends the document from `copied` to its last number to `out`, with each number as 0.
fn zero(cursor: &mut Cursor<'_>, copied: &mut usize, out: &mut Vec<u8>) -> Result<(), ScanError> {
    match cursor.kind()? {
        Kind::Object => {
            let mut object = cursor.enter_object()?;
            while cursor.next_key(&mut object)?.is_some() {
                zero(cursor, copied, out)?;
            }
        }
        Kind::Array => {
            let mut array = cursor.enter_array()?;
            while cursor.next_element(&mut array)? {
                zero(cursor, copied, out)?;
            }
        }
        Kind::Number => {
            let number = cursor.skip()?;
            out.extend_from_slice(Span { start: std::mem::replace(copied, number.end), end: number.start }.of(cursor.bytes()));
            out.push(b'0');
        }
        Kind::String | Kind::Bool | Kind::Null => _ = cursor.skip()?,
    }
    Ok(())
}

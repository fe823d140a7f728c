//! Prepares a complete response, as it was written for a client, to be served again from a cache.

use bytes::Bytes;
use tidegate_json::{
    Edits,
    scan::{Cursor, Kind, ScanError},
};

/// A response or stream in any client API with every count and cost at 0, and without the routing of the original request.
pub fn without_usage(body: &Bytes, is_stream: bool) -> Result<Bytes, ScanError> {
    let (mut edits, mut line) = (Edits::default(), 0);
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
            b"response" | b"message" => envelope(cursor, edits)?,
            b"usage" | b"usageMetadata" | b"meta" => zero(cursor, edits)?,
            b"tidegate_metadata" | b"openrouter_metadata" => edits.replace(cursor.skip()?, r#"{"strategy":"cache","attempts":[]}"#),
            _ => _ = cursor.skip()?,
        }
    }
    Ok(())
}

fn zero(cursor: &mut Cursor<'_>, edits: &mut Edits) -> Result<(), ScanError> {
    match cursor.kind()? {
        Kind::Object => {
            let mut object = cursor.enter_object()?;
            while cursor.next_key(&mut object)?.is_some() {
                zero(cursor, edits)?;
            }
        }
        Kind::Array => {
            let mut array = cursor.enter_array()?;
            while cursor.next_element(&mut array)? {
                zero(cursor, edits)?;
            }
        }
        Kind::Number => edits.replace(cursor.skip()?, "0"),
        Kind::String | Kind::Bool | Kind::Null => _ = cursor.skip()?,
    }
    Ok(())
}

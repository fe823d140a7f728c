//! Named events, which an upstream that speaks the client's own API sends and which are forwarded to the client.

use bytes::{Bytes, BytesMut};
use tidegate_json::{scan::Cursor, sse::Event};

use crate::model::{api::Framing, call::fields};

/// Appends an event.
pub(crate) fn write(out: &mut BytesMut, name: &[u8], data: &[u8]) {
    out.reserve(name.len() + data.len() + 16);
    for chunk in [b"event: ".as_slice(), name, b"\ndata: ", data, b"\n\n"] {
        out.extend_from_slice(chunk);
    }
}

/// The data of each event that this crate has written into `chunk`; `None` for a comment.
pub fn data_of_each(chunk: &Bytes) -> impl Iterator<Item = Option<Bytes>> {
    Framing::Events.events(chunk).map(|event| {
        let line = event.split(|byte| *byte == b'\n').find_map(|line| line.strip_prefix(b"data:"))?;
        Some(event.slice_ref(line.trim_ascii()))
    })
}

/// The name of an event, or the `type` in its data if it came without a name: both say the same. The data was already read as JSON.
pub(crate) fn name_of<'e>(event: &Event<'e>) -> &'e [u8] {
    if event.name.is_empty() { kind_of(event.data).unwrap_or_default() } else { event.name }
}

fn kind_of(data: &[u8]) -> Option<&[u8]> {
    let fields = fields(data, 0).ok()?;
    let kind = fields.iter().find(|field| field.key.is(data, "type"))?;
    Some(Cursor::resume(data, kind.value.start).string().ok()?.inner.of(data))
}

/// Sent while a provider is silent. It is an SSE comment, so clients see no event.
pub const KEEP_ALIVE: &[u8] = b": TIDEGATE PROCESSING\n\n";

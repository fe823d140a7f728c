//! Events that tell a client that its provider is at work. Some clients ignore comments, and give up on a stream without events.

use std::ops::Range;

use bytes::{Buf, BytesMut};
use tidegate_json::Json;

use crate::model::{event, response_options::ResponseOptions};
use crate::protocols::openai_responses::client as responses;
use crate::{Api, ClientApi, Stamp};

/// Writes an event without content, or a keep-alive if the API has no such event. It commits the stream to no provider.
///
/// If it `is_first` in its stream, pass the next events of another source to [`skip_opening`].
pub fn write_ping(api: Api, stamp: &Stamp, is_first: bool, out: &mut BytesMut) {
    match api {
        Api::Messages => event::write(out, b"ping", br#"{"type":"ping"}"#),
        Api::Responses if is_first => {
            let mut opening = BytesMut::new();
            responses::StreamWriter::new(&ResponseOptions::default()).begin(stamp, &mut opening);
            out.extend_from_slice(&opening[..opening_length(&opening)]);
        }
        Api::Responses => event::write(out, b"keepalive", br#"{"type":"keepalive"}"#),
        Api::Chat => {
            let mut chunk = b"{".to_vec();
            let mut fields = Json::new(&mut chunk);
            fields.string_at("id", &stamp.generation_id);
            fields.string_at("object", "chat.completion.chunk");
            fields.integer_at("created", stamp.created);
            fields.string_at("model", &stamp.model);
            // Some clients take the type of the message from its first chunk.
            let role = if is_first { r#""role":"assistant""# } else { "" };
            fields.raw_at("choices", format!(r#"[{{"index":0,"delta":{{{role}}},"finish_reason":null}}]"#).as_bytes());
            out.extend_from_slice(&[b"data: ", &chunk[..], b"}\n\n"].concat());
        }
        _ => out.extend_from_slice(api.keep_alive()),
    }
}

/// Removes what a stream may have only once, and what its first ping has had.
pub fn skip_opening(api: Api, events: &mut BytesMut) {
    if api != Api::Chat {
        events.advance(opening_length(events));
    } else if let Some(role) = role_field(events) {
        events[role].fill(b' ');
    }
}

/// The first `"role":"assistant"`, with one of the commas beside it.
fn role_field(events: &[u8]) -> Option<Range<usize>> {
    const NAME: &[u8] = b"\"role\":";
    let start = memchr::memmem::find(events, NAME)?;
    let after = events[start + NAME.len()..].trim_ascii_start().strip_prefix(b"\"assistant\"")?;
    Some(match after.trim_ascii_start().strip_prefix(b",") {
        Some(rest) => start..events.len() - rest.len(),
        None => events[..start].trim_ascii_end().strip_suffix(b",").map_or(start, <[u8]>::len)..events.len() - after.len(),
    })
}

fn opening_length(events: &[u8]) -> usize {
    let end = || memchr::memmem::find(events, b"\n\n").map_or(0, |at| at + 2);
    if events.starts_with(b"event: response.created\n") { end() } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_role_is_removed_wherever_it_stands() {
        for (delta, expected) in [
            (r#"{"role":"assistant"}"#, "{}"),
            (r#"{"role": "assistant", "content":"a"}"#, r#"{"content":"a"}"#),
            (r#"{"content":"a", "role":"assistant"}"#, r#"{"content":"a"}"#),
            (r#"{"content":"\"role\":\"assistant\""}"#, r#"{"content":"\"role\":\"assistant\""}"#),
        ] {
            let mut events = BytesMut::from(delta);
            skip_opening(Api::Chat, &mut events);
            assert_eq!(String::from_utf8_lossy(&events).replace(' ', ""), expected);
        }
    }
}

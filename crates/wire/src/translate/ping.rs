//! Events that tell a client that its provider is at work. Some clients ignore comments, and give up on a stream without events.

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
            fields.raw_at("choices", br#"[{"index":0,"delta":{},"finish_reason":null}]"#);
            out.extend_from_slice(&[b"data: ", &chunk[..], b"}\n\n"].concat());
        }
        _ => out.extend_from_slice(api.keep_alive()),
    }
}

/// Removes the event that a stream may have only once, and that its first ping has been.
pub fn skip_opening(events: &mut BytesMut) {
    events.advance(opening_length(events));
}

fn opening_length(events: &[u8]) -> usize {
    let end = || memchr::memmem::find(events, b"\n\n").map_or(0, |at| at + 2);
    if events.starts_with(b"event: response.created\n") { end() } else { 0 }
}

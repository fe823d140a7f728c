//! Separates the chunks of a stream: they are events, or elements of one JSON array.
//!
//! Google's SDKs treat every line that is neither empty nor begins with `data:` as an error, even a comment. So empty lines keep a silent stream
//! alive ([`KEEP_ALIVE`]), and notes are sent as chunks without text.

use bytes::BytesMut;
use tidegate_json::Json;

use crate::model::api::Framing;

/// Keeps a silent stream alive. White space is allowed between events and between elements of an array.
pub(crate) const KEEP_ALIVE: &[u8] = b"\n";

/// What was written so far.
#[derive(Debug, Default)]
pub(super) struct Frames {
    framing: Framing,
    has_begun: bool,
}

impl Frames {
    pub(super) fn new(framing: Framing) -> Self {
        Self { framing, has_begun: false }
    }

    /// Begins a chunk. The client then appends its JSON.
    pub(super) fn begin(&mut self, out: &mut BytesMut) {
        let has_begun = std::mem::replace(&mut self.has_begun, true);
        let begin: &[u8] = match self.framing {
            Framing::Events => b"data: ",
            Framing::Array if has_begun => b", ",
            Framing::Array => b"[",
        };
        out.extend_from_slice(begin);
    }

    /// Ends the chunk.
    pub(super) fn end(&self, out: &mut BytesMut) {
        let end: &[u8] = match self.framing {
            Framing::Events => b"\n\n",
            Framing::Array => b"\n",
        };
        out.extend_from_slice(end);
    }

    /// Writes a whole chunk.
    pub(super) fn write(&mut self, json: &[u8], out: &mut BytesMut) {
        self.begin(out);
        out.extend_from_slice(json);
        self.end(out);
    }

    /// Ends the stream.
    pub(super) fn finish(&self, out: &mut BytesMut) {
        if self.framing == Framing::Array {
            out.extend_from_slice(if self.has_begun { b"]" } else { b"[]" });
        }
    }

    /// Ends the stream with an error. Older SDKs for JavaScript ignore an error inside an event, but notice text that is left after the last
    /// event. So the error is written there once more; to all other clients that line is a field with an unknown name.
    pub(super) fn fail(&mut self, error: &[u8], out: &mut BytesMut) {
        self.write(error, out);
        match self.framing {
            Framing::Array => self.finish(out),
            Framing::Events => {
                out.extend_from_slice(error);
                out.extend_from_slice(b"\n");
            }
        }
    }
}

/// Writes a note about the response before the response begins.
pub(crate) fn write_note(framing: Framing, name: &str, value: &str, out: &mut BytesMut) {
    // Not in an array: the code that writes the response later could not continue an array that was begun here.
    if framing == Framing::Events {
        let mut frames = Frames::new(framing);
        frames.begin(out);
        let mut json = Json::new(out);
        json.open_object();
        json.copy("candidates", r#"[{"content":{"parts":[{"text":""}],"role":"model"},"index":0}]"#);
        json.string(name);
        json.buffer().extend_from_slice(b":");
        json.string(value);
        json.close_object();
        frames.end(out);
    }
}

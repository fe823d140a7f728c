//! Server-sent events of an MCP server.
//!
//! The parser of model streams does not fit: here one event is a whole result, which may have megabytes, and `id` and `retry` matter also
//! in an event without data.

use std::collections::VecDeque;
use std::mem::take;

use bytes::Bytes;

/// One event.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Event {
    /// Where the stream can be resumed.
    pub id: Option<String>,
    /// Milliseconds before the stream is resumed.
    pub retry: Option<u64>,
    /// Its lines of data, joined by line feeds.
    pub data: Vec<u8>,
}

/// Reads each byte once.
#[derive(Default)]
pub struct Parser {
    line: Vec<u8>,
    event: Event,
    after_cr: bool,
    /// Complete events, oldest first.
    pub ready: VecDeque<Event>,
}

impl Event {
    /// With `json` as its data, which must be on one line.
    pub fn write(&self, json: &str) -> Bytes {
        let id = self.id.as_ref().map(|id| format!("id: {id}\n")).unwrap_or_default();
        let retry = self.retry.map(|retry| format!("retry: {retry}\n")).unwrap_or_default();
        let name = if json.is_empty() { "" } else { "event: message\n" };
        format!("{name}{id}{retry}data: {json}\n\n").into()
    }
}

impl Parser {
    /// Reads a chunk, which may end anywhere.
    pub fn push(&mut self, mut chunk: &[u8]) {
        while let Some(first) = chunk.first() {
            if take(&mut self.after_cr) && *first == b'\n' {
                chunk = &chunk[1..];
                continue;
            }
            let Some(end) = memchr::memchr2(b'\n', b'\r', chunk) else { break };
            self.line.extend_from_slice(&chunk[..end]);
            self.after_cr = chunk[end] == b'\r';
            self.end_line();
            chunk = &chunk[end + 1..];
        }
        self.line.extend_from_slice(chunk);
    }

    /// Bytes of the event that is not complete yet.
    pub fn pending(&self) -> usize {
        self.line.len() + self.event.data.len()
    }

    fn end_line(&mut self) {
        let line = take(&mut self.line);
        if line.is_empty() {
            self.ready.extend(Some(take(&mut self.event)).filter(|event| *event != Event::default()));
            return;
        }
        let line = line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&line);
        let (name, value) = memchr::memchr(b':', line).map_or((line, &[][..]), |colon| (&line[..colon], &line[colon + 1..]));
        let value = value.strip_prefix(b" ").unwrap_or(value);
        match name {
            b"data" if self.event.data.is_empty() => self.event.data.extend_from_slice(value),
            b"data" => self.event.data.extend(b"\n".iter().chain(value)),
            b"id" => self.event.id = Some(String::from_utf8_lossy(value).into_owned()),
            b"retry" => self.event.retry = String::from_utf8_lossy(value).parse().ok(),
            _ => {}
        }
    }
}

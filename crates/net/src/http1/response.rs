//! Serializes an HTTP/1.1 response (RFC 9112, sections 4 and 7). Pure, except that the text of the date is cached.

use std::cell::RefCell;
use std::time::{Duration, SystemTime};

use http::StatusCode;

use super::COPIED;
use crate::body::Kind;
use crate::reply::{ID_HEADERS, Reply};
use tidegate_http::ConnectionOptions;

/// How the client learns where a body ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Frame {
    /// By its length, bytes.
    Length(usize),
    Chunks,
    /// By the end of the connection, to clients that know no chunks.
    Close,
    /// There is no body.
    None,
}

impl Frame {
    pub(super) fn of(reply: &Reply, options: &ConnectionOptions) -> Self {
        match &reply.body.kind {
            _ if matches!(reply.status, StatusCode::NO_CONTENT | StatusCode::SWITCHING_PROTOCOLS) => Self::None,
            Kind::Full(bytes) => Self::Length(bytes.len()),
            Kind::Stream(_) if options.old => Self::Close,
            Kind::Stream(_) => Self::Chunks,
        }
    }

    /// What goes before a chunk of a stream.
    pub(super) fn begin_chunk(self, chunk: &[u8], out: &mut Vec<u8>) {
        // An empty chunk would be the last one.
        if self == Self::Chunks && !chunk.is_empty() {
            write_hex(chunk.len(), out);
            out.extend_from_slice(b"\r\n");
        }
    }

    /// What goes behind a chunk, and behind the last one.
    pub(super) fn end_of_chunk(self, chunk: &[u8], last: bool) -> &'static [u8] {
        match (self, chunk.is_empty(), last) {
            (Self::Chunks, false, false) => b"\r\n",
            (Self::Chunks, false, true) => b"\r\n0\r\n\r\n",
            (Self::Chunks, true, true) => b"0\r\n\r\n",
            _ => b"",
        }
    }
}

/// Writes the head of a response. `last` tells the client that no other request is read on this connection; `now` is in Unix seconds.
pub(super) fn write_head(reply: &Reply, frame: Frame, options: &ConnectionOptions, last: bool, now: u64, out: &mut Vec<u8>) {
    // The body follows in the same memory, if it is a small one.
    out.reserve(if let Frame::Length(length @ ..=COPIED) = frame { HEAD + length } else { HEAD });
    if reply.status == StatusCode::OK {
        out.extend_from_slice(b"HTTP/1.1 200 OK\r\n");
    } else {
        out.extend_from_slice(b"HTTP/1.1 ");
        out.extend_from_slice(reply.status.as_str().as_bytes());
        out.push(b' ');
        out.extend_from_slice(reply.status.canonical_reason().unwrap_or_default().as_bytes());
        out.extend_from_slice(b"\r\n");
    }
    out.extend_from_slice(reply.content.lines().as_bytes());
    if let Some(id) = &reply.id {
        ID_HEADERS.iter().for_each(|name| write_field(name, id.as_bytes(), out));
    }
    for (name, value) in &reply.headers {
        write_field(name.as_str(), value.as_bytes(), out);
    }
    match frame {
        Frame::Length(length) => write_field("content-length", itoa::Buffer::new().format(length).as_bytes(), out),
        Frame::Chunks => write_field("transfer-encoding", b"chunked", out),
        Frame::Close | Frame::None => {}
    }
    if last {
        write_field("connection", b"close", out);
    } else if options.old {
        write_field("connection", b"keep-alive", out);
    }
    DATE.with_borrow_mut(|(second, text)| {
        if *second != now || text.is_empty() {
            *second = now;
            *text = httpdate::fmt_http_date(SystemTime::UNIX_EPOCH + Duration::from_secs(now));
        }
        write_field("date", text.as_bytes(), out);
    });
    out.extend_from_slice(b"\r\n");
}

fn write_field(name: &str, value: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(b": ");
    out.extend_from_slice(value);
    out.extend_from_slice(b"\r\n");
}

fn write_hex(number: usize, out: &mut Vec<u8>) {
    let digits = (usize::BITS - number.leading_zeros()).div_ceil(4).max(1);
    for digit in (0..digits).rev() {
        out.push(b"0123456789abcdef"[number >> (4 * digit) & 15]);
    }
}

thread_local! {
    /// The last second that was written, and its text.
    static DATE: RefCell<(u64, String)> = const { RefCell::new((0, String::new())) };
}

/// Room for a head, bytes.
const HEAD: usize = 512;

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::reply::Content;

    fn head(reply: &Reply, options: &ConnectionOptions, last: bool) -> String {
        let mut out = Vec::new();
        write_head(reply, Frame::of(reply, options), options, last, 784_111_777, &mut out);
        String::from_utf8(out).expect("a head is text")
    }

    #[test]
    fn a_response_says_its_length_its_id_and_when_it_was_made() {
        let reply = Reply::json("{}").with_id(&"gen-1".into());
        let expected = "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\nx-generation-id: gen-1\r\nx-request-id: gen-1\r\n\
                        request-id: gen-1\r\ncontent-length: 2\r\n\
                        date: Sun, 06 Nov 1994 08:49:37 GMT\r\n\r\n";
        let stay = ConnectionOptions { close: false, ..ConnectionOptions::last() };
        assert_eq!(head(&reply, &stay, false), expected);
        assert!(head(&reply, &stay, true).contains("\r\nconnection: close\r\n"));
        assert!(head(&reply, &ConnectionOptions { old: true, ..stay }, false).contains("\r\nconnection: keep-alive\r\n"));
    }

    #[test]
    fn what_has_no_content_has_no_length() {
        let reply = Reply::whole(StatusCode::NO_CONTENT, Content::Nothing, Bytes::new()).public();
        let head = head(&reply, &ConnectionOptions::last(), true);
        assert!(head.starts_with("HTTP/1.1 204 No Content\r\n") && !head.contains("content-"), "{head}");
        assert!(head.contains("\r\naccess-control-allow-origin: *\r\n"), "{head}");
    }

    #[test]
    fn chunks_are_chunks_with_their_size() {
        let written = |frame: Frame, chunks: &[&[u8]]| {
            let mut out = Vec::new();
            for (at, chunk) in chunks.iter().enumerate() {
                frame.begin_chunk(chunk, &mut out);
                out.extend_from_slice(chunk);
                out.extend_from_slice(frame.end_of_chunk(chunk, at + 1 == chunks.len()));
            }
            out
        };
        let long = "x".repeat(300);
        let expected = format!("5\r\nhello\r\n12c\r\n{long}\r\n0\r\n\r\n").into_bytes();
        assert_eq!(written(Frame::Chunks, &[b"hello", b"", long.as_bytes()]), expected);
        assert_eq!(written(Frame::Chunks, &[b"hello", b"", long.as_bytes(), b""]), expected);
        assert_eq!(written(Frame::Close, &[b"hello", b""]), b"hello");
    }
}

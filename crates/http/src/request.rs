//! The head of a request in HTTP/1.1, and where its body ends (RFC 9112, section 6.3). Pure.
//!
//! A request that two programs could understand differently is rejected: one with a length as well as chunks, with two lengths, or with another
//! transfer coding than only `chunked`.

use std::mem::MaybeUninit;

use http::{Method, Uri};

use crate::fields::{Fields, Span, Spans};
use crate::framing::Framing;
use crate::head::{Authority, BadHead, Head, check};

/// Limits for a head.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    /// Most bytes of the whole head.
    pub bytes: usize,
    /// Most fields.
    pub fields: usize,
}

/// A request whose head is complete.
#[derive(Debug)]
pub struct ReadRequest {
    /// Its head.
    pub head: Head,
    /// What the head says about its connection.
    pub options: ConnectionOptions,
    /// Its body, as far as it has come.
    pub body: Body,
    /// How many of the bytes belong to this request.
    pub used: usize,
}

/// The part of a body that came together with the head.
#[derive(Debug)]
pub struct Body {
    /// The payload so far.
    pub payload: Vec<u8>,
    /// What is still to come; `None` if the body is complete.
    pub rest: Option<Rest>,
}

/// The part of a body that is still to come.
#[derive(Debug)]
pub enum Rest {
    /// This many bytes.
    Bytes(u64),
    /// Chunks.
    Chunks(Framing),
}

/// What a head says about its own connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionOptions {
    /// Whether the client wants no further response on this connection.
    pub close: bool,
    /// Whether it is HTTP/1.0: there are no chunks, and a connection stays open only if the client asks for that.
    pub old: bool,
    /// Whether the client sends the body only after it was told to (RFC 9110, 10.1.1).
    pub expects: bool,
    /// Whether the response must have no body.
    pub head_only: bool,
}

impl ConnectionOptions {
    /// For a request that could not be understood: the connection ends after the response.
    pub fn last() -> Self {
        Self { close: true, old: false, expects: false, head_only: false }
    }
}

/// Reads the request at the beginning of `bytes`; `None` while its head is not complete.
///
/// # Errors
/// If the head cannot be understood, or can be understood in more than one way. Then nobody knows where the next request begins.
pub fn read_request(bytes: &[u8], bounds: Bounds) -> Result<Option<ReadRequest>, BadHead> {
    let too_large = || BadHead::TooLarge { bytes: bounds.bytes, fields: bounds.fields };
    // Initialising the table for every request would cost more than reading the request.
    let mut few = [const { MaybeUninit::uninit() }; FEW];
    let mut many = Vec::new();
    let table = match few.get_mut(..bounds.fields) {
        Some(table) => table,
        None => {
            many.resize(bounds.fields, MaybeUninit::uninit());
            many.as_mut_slice()
        }
    };
    let mut request = httparse::Request::new(&mut []);
    let length = match httparse::ParserConfig::default().parse_request_with_uninit_headers(&mut request, bytes, table) {
        Ok(httparse::Status::Complete(length)) if length <= bounds.bytes => length,
        Ok(httparse::Status::Partial) if bytes.len() <= bounds.bytes => return Ok(None),
        Ok(_) | Err(httparse::Error::TooManyHeaders) => return Err(too_large()),
        Err(_) => return Err(bad("it breaks the grammar of HTTP")),
    };
    let (Some(method), Some(target)) = (request.method, request.path) else { return Err(bad("it has no first line")) };
    let method = Method::from_bytes(method.as_bytes()).map_err(|_| bad("its method has no name"))?;
    let old = request.version == Some(0);
    let span = |part: &[u8]| Span::of(part, bytes);

    let mut spans = Spans::new();
    let mut said = ParsedFields::default();
    for field in request.headers.iter() {
        spans.push((span(field.name.as_bytes()), span(field.value)));
        said.take(field)?;
    }
    let mut text = bytes.get(..length).unwrap_or_default().to_vec();
    let absolute;
    let (path, query, authority) = match target.strip_prefix('/') {
        Some(_) => {
            let (path, query) = parts_of(target);
            (span(path.as_bytes()), span(query.as_bytes()), if old { Authority::Optional } else { Authority::Missing })
        }
        // A whole URL, as a client sends it to a proxy. This is rare, so path and query may be copied to the end of the text.
        None => {
            absolute = Uri::try_from(target).map_err(|_| bad("its target is no URL"))?;
            let mut behind = |part: &str| {
                let start = text.len();
                text.extend_from_slice(part.as_bytes());
                Span::new(start, text.len())
            };
            let authority = absolute.authority().map(|authority| Authority::Named(authority.as_str()));
            (behind(absolute.path()), behind(absolute.query().unwrap_or_default()), authority.unwrap_or(Authority::Missing))
        }
    };
    let fields = Fields::at(text, spans);
    check(&fields, authority)?;

    let behind = bytes.get(length..).unwrap_or_default();
    let whole = |payload: &[u8]| Body { payload: payload.to_vec(), rest: None };
    let (body, used) = match (said.length, said.chunked) {
        (Some(_), true) => return Err(bad("it gives a length beside chunks")),
        (None, true) if old => return Err(bad("HTTP/1.0 has no chunks")),
        (None, true) => (chunks(behind)?, bytes.len()),
        (None, false) => (whole(&[]), length),
        (Some(announced), false) => match usize::try_from(announced).ok().and_then(|announced| behind.get(..announced)) {
            Some(payload) => (whole(payload), length + payload.len()),
            None => (Body { payload: behind.to_vec(), rest: Some(Rest::Bytes(announced - behind.len() as u64)) }, bytes.len()),
        },
    };
    let options = ConnectionOptions {
        close: said.close || (old && !said.stay),
        old,
        expects: said.expects && !old && body.rest.is_some(),
        head_only: method == Method::HEAD,
    };
    Ok(Some(ReadRequest { head: Head::at(method, path, query, fields), options, body, used }))
}

/// Whether the end of a head may lie in `bytes`, which must be the newest bytes and the three bytes before them.
pub fn may_end(bytes: &[u8]) -> bool {
    bytes.windows(2).any(|pair| pair == b"\n\n") || bytes.windows(3).any(|line| line == b"\n\r\n")
}

/// Path and query of a target that begins with a slash. A fragment is removed, because it is only for the client.
fn parts_of(target: &str) -> (&str, &str) {
    let target = target.split_once('#').map_or(target, |(before, _)| before);
    target.split_once('?').unwrap_or((target, ""))
}

fn chunks(behind: &[u8]) -> Result<Body, BadHead> {
    let mut framing = Framing::chunked();
    let mut payload = behind.to_vec();
    let length = framing.decode(&mut payload).map_err(bad)?;
    payload.truncate(length);
    // If bytes follow the chunks, nobody knows where the next request begins. So the body does not count as complete, and the connection ends
    // after this request.
    let is_whole = framing.is_done() && framing.is_exact();
    Ok(Body { payload, rest: (!is_whole).then_some(Rest::Chunks(framing)) })
}

fn bad(reason: &'static str) -> BadHead {
    BadHead::Unclear(reason)
}

/// What the fields say about the body and the connection.
#[derive(Debug, Default)]
struct ParsedFields {
    length: Option<u64>,
    chunked: bool,
    close: bool,
    stay: bool,
    expects: bool,
}

impl ParsedFields {
    fn take(&mut self, field: &httparse::Header<'_>) -> Result<(), BadHead> {
        // The length of a name already excludes most comparisons.
        let is = |name: &str| field.name.eq_ignore_ascii_case(name);
        match field.name.len() {
            6 if is("expect") => self.expects = field.value.eq_ignore_ascii_case(b"100-continue"),
            10 if is("connection") => {
                for token in field.value.split(|byte| *byte == b',').map(<[u8]>::trim_ascii) {
                    self.close |= token.eq_ignore_ascii_case(b"close");
                    self.stay |= token.eq_ignore_ascii_case(b"keep-alive");
                }
            }
            14 if is("content-length") => {
                let digits = field.value.iter().all(u8::is_ascii_digit);
                let length = std::str::from_utf8(field.value).ok().filter(|_| digits).and_then(|text| text.parse().ok());
                let length = length.ok_or(bad("its length is no number"))?;
                if self.length.replace(length).is_some() {
                    return Err(bad("it gives more than one length"));
                }
            }
            17 if is("transfer-encoding") => {
                if !field.value.eq_ignore_ascii_case(b"chunked") || self.chunked {
                    return Err(bad("its transfer coding is not plain `chunked`"));
                }
                self.chunked = true;
            }
            _ => {}
        }
        Ok(())
    }
}

/// Number of fields for which no memory must be allocated.
const FEW: usize = 100;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const BOUNDS: Bounds = Bounds { bytes: 64 * 1024, fields: 100 };

    fn one(text: &str) -> ReadRequest {
        read_request(text.as_bytes(), BOUNDS).expect("a good request").expect("a whole head")
    }

    fn reason(text: &str) -> &'static str {
        match read_request(text.as_bytes(), BOUNDS) {
            Err(BadHead::Unclear(reason)) => reason,
            Err(BadHead::TooLarge { .. }) => "too large",
            other => panic!("{text:?} is read: {other:?}"),
        }
    }

    #[test]
    fn a_request_is_read_with_its_body_and_not_the_one_behind_it() {
        let text = "POST /v1/x?a=1&b#c HTTP/1.1\r\nHost: a\r\nX-Empty:\r\nContent-Length: 2\r\n\r\nhiGET / HTTP/1.1\r\n";
        let ReadRequest { head, options, body, used } = one(text);
        assert_eq!((head.path(), head.query(), &head.method), ("/v1/x", "a=1&b", &Method::POST));
        assert_eq!((head.fields.text("host"), head.fields.text("x-empty")), (Some("a"), Some("")));
        assert!(body.payload == b"hi" && body.rest.is_none());
        assert_eq!(&text[used..], "GET / HTTP/1.1\r\n");
        assert_eq!(options, ConnectionOptions { close: false, ..ConnectionOptions::last() });
    }

    #[test]
    fn a_body_that_is_not_all_here_is_coming() {
        for (text, whole) in [
            ("POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 3\r\nexpect: 100-Continue\r\n\r\nhi", false),
            ("POST / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: Chunked\r\n\r\n2\r\nhi\r\n", false),
            ("POST / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n", true),
            ("POST / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\nGET", false),
            ("GET / HTTP/1.1\r\nhost: a\r\n\r\n", true),
        ] {
            let ReadRequest { options, body, used, .. } = one(text);
            assert_eq!((body.rest.is_none(), used), (whole, text.len()), "{text}");
            assert_eq!(options.expects, text.contains("expect"));
        }
    }

    #[test]
    fn connections_stay_open_by_the_rules_of_their_version() {
        for (text, close) in [
            ("GET / HTTP/1.1\r\nhost: a\r\n\r\n", false),
            ("GET / HTTP/1.1\r\nhost: a\r\nconnection: x, Close\r\n\r\n", true),
            ("GET / HTTP/1.0\r\n\r\n", true),
            ("GET / HTTP/1.0\r\nconnection: Keep-Alive\r\n\r\n", false),
        ] {
            assert_eq!(one(text).options.close, close, "{text}");
        }
        assert!(one("HEAD / HTTP/1.1\r\nhost: a\r\n\r\n").options.head_only);
    }

    #[test]
    fn a_whole_url_is_a_target_too() {
        let ReadRequest { head, .. } = one("GET http://a/v1/models?x=1 HTTP/1.1\r\nhost: A\r\n\r\n");
        assert_eq!((head.path(), head.query()), ("/v1/models", "x=1"));
        assert!(reason("GET http://b/ HTTP/1.1\r\nhost: a\r\n\r\n").contains("different hosts"));
    }

    #[test]
    fn what_could_be_read_in_two_ways_is_rejected() {
        let head = |fields: &str| format!("POST / HTTP/1.1\r\nhost: a\r\n{fields}\r\n\r\n");
        for (fields, part) in [
            ("content-length: 1\r\ncontent-length: 1", "more than one length"),
            ("content-length: 1, 1", "no number"),
            ("content-length: +1", "no number"),
            ("content-length:", "no number"),
            ("content-length: 99999999999999999999", "no number"),
            ("content-length: 1\r\ntransfer-encoding: chunked", "beside chunks"),
            ("transfer-encoding: gzip, chunked", "not plain"),
            ("transfer-encoding: chunked\r\ntransfer-encoding: chunked", "not plain"),
            ("host: b", "more than one host"),
            ("x : 1", "grammar"),
            ("x: 1\r\n 2", "grammar"),
        ] {
            assert!(reason(&head(fields)).contains(part), "{fields}: {}", reason(&head(fields)));
        }
        assert!(reason("POST / HTTP/1.0\r\ntransfer-encoding: chunked\r\n\r\n").contains("no chunks"));
        assert!(reason("\x16\x03\x01\x02").contains("grammar"), "TLS to a plain port is told at once");
        assert_eq!(reason(&head(&"x: 1\r\n".repeat(100))), "too large");
        assert_eq!(reason(&format!("GET /{}", "x".repeat(70_000))), "too large");
    }

    #[test]
    fn more_fields_are_read_where_that_is_allowed() {
        let bounds = Bounds { fields: 300, ..BOUNDS };
        let text = format!("GET / HTTP/1.1\r\nhost: a\r\n{}\r\n", "x: 1\r\n".repeat(299));
        assert!(read_request(text.as_bytes(), bounds).is_ok_and(|found| found.is_some()));
    }

    proptest! {
        #[test]
        fn a_part_of_a_request_is_waited_for_and_its_end_is_seen(cut in any::<prop::sample::Index>(), bare: bool) {
            let text = "GET /v1/models HTTP/1.1\r\nhost: a\r\nx-y: z\r\n\r\n".replace('\r', if bare { "" } else { "\r" });
            let cut = cut.index(text.len());
            prop_assert!(read_request(&text.as_bytes()[..cut], BOUNDS).unwrap().is_none());
            prop_assert!(may_end(&text.as_bytes()[cut.saturating_sub(3)..]));
        }

        #[test]
        fn nothing_that_is_sent_makes_it_panic(bytes in prop::collection::vec(any::<u8>(), 0..200), tail in "[ -~\r\n]{0,200}") {
            let _ = read_request(&bytes, BOUNDS);
            let _ = read_request(format!("POST /{tail}").as_bytes(), BOUNDS);
        }
    }
}

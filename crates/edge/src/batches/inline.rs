//! Splits the body `{"requests": […]}` of Anthropic's API into its requests while it arrives. Each request is parsed later.

use bytes::Bytes;

pub(crate) struct Splitter {
    place: Place,
    /// The request so far, on one line.
    request: Vec<u8>,
    longest: usize,
}

#[derive(Clone, Copy)]
enum Place {
    /// After so many bytes of [`OPENING`].
    Opening(usize),
    BeforeRequest {
        may_end: bool,
    },
    Request {
        depth: usize,
        in_string: bool,
        is_escaped: bool,
    },
    AfterRequest,
    AfterList,
    End,
}

impl Splitter {
    /// For requests of at most `longest` bytes.
    pub(crate) fn new(longest: usize) -> Self {
        Self { place: Place::Opening(0), request: Vec::new(), longest }
    }

    /// Reads `bytes` up to the end of the next request. `None` if none ends in them.
    pub(crate) fn next(&mut self, bytes: &mut &[u8]) -> Result<Option<Bytes>, &'static str> {
        while let Some(&byte) = bytes.split_off_first() {
            self.place = match (self.place, byte) {
                (Place::Request { depth, in_string, is_escaped }, _) => {
                    if self.request.len() == self.longest {
                        return Err("a request is larger than this gateway accepts");
                    }
                    // In a string, a line break stays as invalid as it was.
                    self.request.push(if matches!(byte, b'\n' | b'\r') { b'\t' } else { byte });
                    match byte {
                        _ if in_string => {
                            Place::Request { depth, in_string: is_escaped || byte != b'"', is_escaped: !is_escaped && byte == b'\\' }
                        }
                        b'}' | b']' if depth == 1 => {
                            self.place = Place::AfterRequest;
                            return Ok(Some(std::mem::take(&mut self.request).into()));
                        }
                        b'}' | b']' => Place::Request { depth: depth - 1, in_string, is_escaped },
                        _ => {
                            Place::Request { depth: depth + usize::from(matches!(byte, b'{' | b'[')), in_string: byte == b'"', is_escaped }
                        }
                    }
                }
                (Place::Opening(at), _) if byte == OPENING[at] => {
                    if at + 1 == OPENING.len() {
                        Place::BeforeRequest { may_end: true }
                    } else {
                        Place::Opening(at + 1)
                    }
                }
                (place, b' ' | b'\t' | b'\n' | b'\r') => place,
                (Place::BeforeRequest { .. }, b'{') => {
                    self.request.push(byte);
                    Place::Request { depth: 1, in_string: false, is_escaped: false }
                }
                (Place::AfterRequest, b',') => Place::BeforeRequest { may_end: false },
                (Place::AfterRequest | Place::BeforeRequest { may_end: true }, b']') => Place::AfterList,
                (Place::AfterList, b'}') => Place::End,
                _ => return Err(SHAPE),
            };
        }
        Ok(None)
    }

    pub(crate) fn finish(&self) -> Result<(), &'static str> {
        if matches!(self.place, Place::End) { Ok(()) } else { Err(SHAPE) }
    }
}

const OPENING: &[u8] = br#"{"requests":["#;
const SHAPE: &str = "the body must be a JSON object whose only field is `requests`, a list of objects";

#[cfg(test)]
mod tests {
    use super::*;

    fn split(body: &str, piece: usize) -> Result<Vec<Bytes>, &'static str> {
        let mut splitter = Splitter::new(40);
        let mut requests = Vec::new();
        for mut piece in body.as_bytes().chunks(piece) {
            while let Some(request) = splitter.next(&mut piece)? {
                requests.push(request);
            }
        }
        splitter.finish().map(|()| requests)
    }

    #[test]
    fn requests_are_found_wherever_the_body_is_cut() {
        let body = " { \"requests\" : [\n{\"a\":\n[{}]} , {\"b\":\"}\\\"]\\\\\"}]}\n";
        for piece in 1..=body.len() {
            assert_eq!(split(body, piece).unwrap(), ["{\"a\":\t[{}]}", r#"{"b":"}\"]\\"}"#]);
        }
    }

    #[test]
    fn other_bodies_are_rejected() {
        let long = format!(r#"{{"requests":[{{"a":"{}"}}]}}"#, "x".repeat(40));
        for body in ["", "[]", r#"{"requests":[1]}"#, r#"{"requests":[{},]}"#, r#"{"requests":[{}],"a":1}"#, r#"{"requests":[{}"#, &long] {
            assert!(split(body, 7).is_err(), "{body}");
        }
    }
}

//! AWS's event stream: binary frames with lengths, headers and checksums.

use crc_fast::{CrcAlgorithm, checksum};

use crate::model::failure::{Failure, FailureKind};

/// Splits chunks into frames.
#[derive(Debug, Default)]
pub(super) struct Frames {
    /// The beginning of a frame.
    partial: Vec<u8>,
}

/// One frame. A header that it lacks is empty.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Frame<'a> {
    /// `:event-type`.
    pub(super) event: &'a str,
    /// `:exception-type` or `:error-code`.
    pub(super) error: &'a str,
    pub(super) payload: &'a [u8],
}

impl Frames {
    /// Passes on each frame that the chunk completes.
    pub(super) fn push(&mut self, chunk: &[u8], mut each: impl FnMut(Frame<'_>) -> Result<(), Failure>) -> Result<(), Failure> {
        let mut read = |mut rest: &[u8]| -> Result<usize, Failure> {
            while let Some((frame, after)) = split(rest).map_err(malformed)? {
                each(frame)?;
                rest = after;
            }
            Ok(rest.len())
        };
        if self.partial.is_empty() {
            let left = read(chunk)?;
            self.partial.extend_from_slice(&chunk[chunk.len() - left..]);
        } else {
            self.partial.extend_from_slice(chunk);
            let left = read(&self.partial)?;
            self.partial.drain(..self.partial.len() - left);
        }
        Ok(())
    }
}

/// Appends a frame whose headers are short texts.
pub(crate) fn write_frame(headers: [(&str, &str); 3], payload: &[u8], out: &mut Vec<u8>) {
    let start = out.len();
    let header_bytes = headers.iter().map(|(name, value)| name.len() + value.len() + 4).sum::<usize>();
    let add_checksum = |out: &mut Vec<u8>| out.extend((checksum(CrcAlgorithm::Crc32IsoHdlc, &out[start..]) as u32).to_be_bytes());
    out.extend([PRELUDE + header_bytes + payload.len() + 4, header_bytes].into_iter().flat_map(|length| (length as u32).to_be_bytes()));
    add_checksum(out);
    for (name, value) in headers {
        for part in [&[name.len() as u8], name.as_bytes(), &[7, 0, value.len() as u8], value.as_bytes()] {
            out.extend_from_slice(part);
        }
    }
    out.extend_from_slice(payload);
    add_checksum(out);
}

fn malformed(what: &str) -> Failure {
    Failure::seen(FailureKind::Malformed, format!("a frame of the provider's event stream {what}"))
}

/// The first frame and what follows it; `None` while it is incomplete.
fn split(bytes: &[u8]) -> Result<Option<(Frame<'_>, &[u8])>, &'static str> {
    let number = |at: usize| u32::from_be_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]]) as usize;
    let is_intact = |end: usize| checksum(CrcAlgorithm::Crc32IsoHdlc, &bytes[..end]) == number(end) as u64;
    if bytes.len() < PRELUDE {
        return Ok(None);
    }
    let length = number(0);
    let headers = number(4);
    if !is_intact(8) || length > LARGEST || length.checked_sub(PRELUDE + 4).is_none_or(|room| headers > room) {
        return Err("has an invalid length");
    }
    if bytes.len() < length {
        return Ok(None);
    }
    if !is_intact(length - 4) {
        return Err("has a wrong checksum");
    }
    let (headers, payload) = bytes[PRELUDE..length - 4].split_at(headers);
    Ok(Some((with_headers(headers, payload).ok_or("has invalid headers")?, &bytes[length..])))
}

fn with_headers<'a>(mut headers: &'a [u8], payload: &'a [u8]) -> Option<Frame<'a>> {
    let mut frame = Frame { payload, ..Frame::default() };
    while let Some(length) = headers.split_off_first() {
        let name = headers.split_off(..usize::from(*length))?;
        let length = match headers.split_off_first()? {
            // Booleans, integers of 1 to 8 bytes, bytes and text, a timestamp, a UUID.
            0 | 1 => 0,
            kind @ 2..=5 => 1 << (kind - 2),
            6 | 7 => usize::from(u16::from_be_bytes(headers.split_off(..2)?.try_into().ok()?)),
            8 => 8,
            9 => 16,
            _ => return None,
        };
        let value = headers.split_off(..length)?;
        match name {
            b":event-type" => frame.event = str::from_utf8(value).ok()?,
            b":exception-type" | b":error-code" => frame.error = str::from_utf8(value).ok()?,
            _ => {}
        }
    }
    Some(frame)
}

/// Both lengths and their checksum.
const PRELUDE: usize = 12;
/// Room for an event with a generated image, in base64.
const LARGEST: usize = 16 << 20;

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::protocols::bedrock) fn frame(header: &str, value: &str, payload: &str) -> Vec<u8> {
        // An integer header that is skipped, then the one that counts.
        let headers =
            [&[1, b'n', 4, 0, 0, 0, 7, header.len() as u8], header.as_bytes(), &[7, 0, value.len() as u8], value.as_bytes()].concat();
        let mut frame = [16 + headers.len() + payload.len(), headers.len()].map(|length| (length as u32).to_be_bytes()).concat();
        for part in [[&headers, payload.as_bytes()].concat(), Vec::new()] {
            frame.extend((checksum(CrcAlgorithm::Crc32IsoHdlc, &frame) as u32).to_be_bytes());
            frame.extend(part);
        }
        frame
    }

    fn read(chunks: &[&[u8]]) -> Result<Vec<String>, Failure> {
        let mut frames = Frames::default();
        let mut seen = Vec::new();
        for chunk in chunks {
            frames.push(chunk, |frame| {
                seen.push(format!("{}|{}|{}", frame.event, frame.error, String::from_utf8_lossy(frame.payload)));
                Ok(())
            })?;
        }
        Ok(seen)
    }

    #[test]
    fn a_stream_cut_at_any_byte_gives_the_same_frames() {
        let stream = [frame(":event-type", "chunk", "{}"), frame(":exception-type", "throttlingException", "")].concat();
        for cut in 0..stream.len() {
            assert_eq!(read(&[&stream[..cut], &stream[cut..]]).unwrap(), ["chunk||{}", "|throttlingException|"], "{cut}");
        }
    }

    #[test]
    fn written_frames_are_read_back() {
        let mut stream = Vec::new();
        for payload in ["{}", "[1]"] {
            write_frame([(":event-type", "chunk"), (":content-type", "a"), (":message-type", "event")], payload.as_bytes(), &mut stream);
        }
        assert_eq!(read(&[&stream]).unwrap(), ["chunk||{}", "chunk||[1]"]);
    }

    #[test]
    fn every_damaged_byte_is_noticed() {
        let intact = frame(":event-type", "chunk", "{}");
        for at in 0..intact.len() {
            let mut damaged = intact.clone();
            damaged[at] ^= 0x10;
            assert_eq!(read(&[&damaged]).unwrap_err().kind, FailureKind::Malformed, "{at}");
        }
    }
}

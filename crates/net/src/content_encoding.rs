//! Decompresses request bodies (`Content-Encoding`).
//!
//! To stop decompression bombs, the output is limited by the maximum body size and by a maximum compression ratio. The decoder yields to
//! other requests on the same core.

use std::io::Read;

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use tokio::task::yield_now;

use crate::read_error::Unreadable;

/// How a body is compressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Coding {
    Gzip,
    /// Codex and others send this.
    Zstd,
    /// Two codings at once, or one that is not read here.
    Other,
}

impl Coding {
    /// Reads the value of the header; `None` when the body is not compressed.
    pub fn of(value: &[u8]) -> Option<Self> {
        match value.trim_ascii() {
            b"" => None,
            name if name.eq_ignore_ascii_case(b"identity") => None,
            name if name.eq_ignore_ascii_case(b"gzip") || name.eq_ignore_ascii_case(b"x-gzip") => Some(Self::Gzip),
            name if name.eq_ignore_ascii_case(b"zstd") => Some(Self::Zstd),
            _ => Some(Self::Other),
        }
    }

    /// The body as it was before it was compressed, if that is at most `most` bytes.
    pub async fn decode(self, body: Bytes, most: usize) -> Result<Bytes, Unreadable> {
        let mut decoder: Box<dyn Read + Send + '_> = match self {
            Self::Gzip => Box::new(MultiGzDecoder::new(&*body)),
            Self::Zstd => {
                let mut decoder = zstd::Decoder::with_buffer(&*body).map_err(broken)?;
                decoder.window_log_max(WINDOW_LOG).map_err(broken)?;
                Box::new(decoder)
            }
            Self::Other => return Err(Unreadable::UnknownCoding { readable: READABLE }),
        };
        let mut text = Vec::with_capacity((body.len() * USUAL_RATIO).min(most));
        loop {
            let before = text.len();
            decoder.by_ref().take(STEP).read_to_end(&mut text).map_err(broken)?;
            if text.len() == before {
                return Ok(text.into());
            }
            if text.len() > most {
                return Err(Unreadable::BodyTooLarge { limit: most });
            }
            if text.len() > HARMLESS.max(body.len().saturating_mul(MOST_RATIO)) {
                return Err(Unreadable::Inflates { times: MOST_RATIO });
            }
            yield_now().await;
        }
    }
}

fn broken(error: std::io::Error) -> Unreadable {
    Unreadable::WrongCoding { reason: error.to_string() }
}

/// What [`Coding::decode`] reads, for the error when a client sent something else.
pub const READABLE: &str = "gzip, zstd";
/// Text of conversations shrinks to a fifth or so.
const USUAL_RATIO: usize = 5;
/// Honest requests that repeat themselves shrink to a fiftieth.
const MOST_RATIO: usize = 200;
/// Bytes that may come out of a body, however small it is.
const HARMLESS: usize = 1 << 20;
/// Bytes between two looks at the bounds and at other requests: a fraction of a millisecond.
const STEP: u64 = 256 * 1024;
/// 8 MiB, which every decoder should support and encoders should not pass (RFC 8878, 3.1.1.1.2).
const WINDOW_LOG: u32 = 23;

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn gzip(text: &[u8]) -> Bytes {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
        encoder.write_all(text).unwrap();
        encoder.finish().unwrap().into()
    }

    #[tokio::test]
    async fn what_was_compressed_comes_out_again() {
        let text = "{\"model\":\"m\"} ".repeat(100_000).into_bytes();
        let noise: Vec<u8> = text.iter().enumerate().map(|(at, byte)| byte ^ (at / 97) as u8).collect();
        for text in [&b""[..], b"{}", &noise] {
            let zstd = Bytes::from(zstd::encode_all(text, 3).unwrap());
            for (coding, body) in [("x-gzip", gzip(text)), (" ZSTD", zstd)] {
                let coding = Coding::of(coding.as_bytes()).unwrap();
                assert_eq!(coding.decode(body, noise.len()).await.unwrap(), text, "{coding:?}");
            }
        }
        assert_eq!((Coding::of(b"identity"), Coding::of(b"br")), (None, Some(Coding::Other)));
    }

    #[tokio::test]
    async fn a_small_body_does_not_become_a_huge_one() {
        let zeros = vec![b' '; 8 << 20];
        for (coding, body) in [(Coding::Gzip, gzip(&zeros)), (Coding::Zstd, zstd::encode_all(&*zeros, 3).unwrap().into())] {
            assert!(matches!(coding.decode(Bytes::clone(&body), usize::MAX).await, Err(Unreadable::Inflates { .. })), "{coding:?}");
            assert!(matches!(coding.decode(body, 1_000).await, Err(Unreadable::BodyTooLarge { limit: 1_000 })), "{coding:?}");
        }
    }

    #[tokio::test]
    async fn what_is_not_compressed_is_rejected() {
        for coding in [Coding::Gzip, Coding::Zstd] {
            let decoded = coding.decode(Bytes::from_static(b"{\"model\":\"m\"}"), 1_000).await;
            assert!(matches!(decoded, Err(Unreadable::WrongCoding { .. })), "{coding:?}");
        }
    }
}

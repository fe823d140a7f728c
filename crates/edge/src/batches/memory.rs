//! How much of the memory budget a line takes while it runs. Its response is not known yet, so this guesses, and learns from the batch.

use std::sync::atomic::{AtomicUsize, Ordering};

use memchr::memmem;

#[derive(Default)]
pub(super) struct LineSizes {
    /// It falls slowly while smaller ones come.
    largest_response: AtomicUsize,
}

impl LineSizes {
    /// For a request with this body to `endpoint`.
    pub(super) fn needed(&self, endpoint: &str, body: &[u8]) -> usize {
        let guess = if endpoint.ends_with("/embeddings") {
            VECTOR_BYTES * inputs(body)
        } else if endpoint.contains("/images/")
            || ["logprobs\"", "modalities\""].iter().any(|name| memmem::find(body, name.as_bytes()).is_some())
        {
            MEDIA_BYTES
        } else {
            TEXT_BYTES
        };
        Self::of_result(body.len() + guess.max(self.largest_response.load(Ordering::Relaxed)))
    }

    /// For bytes that are known.
    pub(super) fn of_result(bytes: usize) -> usize {
        bytes.saturating_mul(COPIES)
    }

    pub(super) fn learn(&self, response_bytes: usize) {
        let _ =
            self.largest_response.try_update(Ordering::Relaxed, Ordering::Relaxed, |known| Some((known - known / 64).max(response_bytes)));
    }
}

/// The number of texts or lists of tokens, or a little more.
fn inputs(body: &[u8]) -> usize {
    (memchr::memchr_iter(b'"', body).count() / 2 + memchr::memchr_iter(b'[', body).count()).min(MOST_INPUTS)
}

/// As it comes, as the client's API has it, in an entry of the log, and encrypted.
const COPIES: usize = 4;
const TEXT_BYTES: usize = 32 << 10;
const MEDIA_BYTES: usize = 4 << 20;
/// 1,536 numbers in JSON.
const VECTOR_BYTES: usize = 20 << 10;
/// OpenAI's limit.
const MOST_INPUTS: usize = 2_048;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_needs_room_for_what_it_asks_and_for_what_others_got() {
        let sizes = LineSizes::default();
        let texts = serde_json::json!({ "input": vec!["a"; 500] }).to_string();
        assert_eq!(sizes.needed("/v1/embeddings", texts.as_bytes()) >> 20, 39);
        assert_eq!(sizes.needed("/v1/chat/completions", b"{}") >> 10, 128);
        sizes.learn(10 << 20);
        assert_eq!(sizes.needed("/v1/chat/completions", b"{}") >> 20, 40);
    }
}

//! Reads from a provider's error how many output tokens it would accept.
//!
//! The gateway's estimate of a prompt is 0.4 to 2 times its real length, so only the provider knows how much of the context is left.

use super::Failure;
use crate::error::ErrorType;

impl Failure {
    /// A lower output limit with which the request may succeed, if the provider rejected the limit `sent`.
    pub fn output_room(&self, sent: u32) -> Option<u32> {
        if !matches!(self.error_type, ErrorType::ContextLengthExceeded | ErrorType::MaxTokensExceeded) {
            return None;
        }
        let text = self.message.to_ascii_lowercase();
        let room = after(&text, &["supports at most "]).or_else(|| before(&text, &[", which is the maximum allowed"]));
        room.or_else(|| left_in_context(&text, sent)).filter(|room| (MIN_ROOM..sent).contains(room))
    }
}

/// The wordings of OpenAI, vLLM, SGLang, DeepSeek, TGI, Anthropic and OpenRouter.
fn left_in_context(text: &str, sent: u32) -> Option<u32> {
    let context = after(text, &["maximum context length is ", "maximum context length of ", "must be <= ", " > "])?;
    let prompt = before(text, &[" in the messages", " input tokens", " tokens from the input", " `inputs` tokens", " + "])
        .or_else(|| after(text, &["you requested about "])?.checked_sub(sent))?;
    let room = context.checked_sub(prompt)?;
    // vLLM stops counting at the first token that does not fit, so its figure is only a lower bound.
    Some(if text.contains("at least") { room.min(sent / 4) } else { room })
}

/// The number after the first of `phrases` that has one.
fn after(text: &str, phrases: &[&str]) -> Option<u32> {
    phrases.iter().find_map(|phrase| text.split_once(phrase)?.1.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok())
}

/// The number before the first of `phrases` that has one.
fn before(text: &str, phrases: &[&str]) -> Option<u32> {
    phrases.iter().find_map(|phrase| text.split_once(phrase)?.0.rsplit(|c: char| !c.is_ascii_digit()).next()?.parse().ok())
}

/// With fewer tokens a response is of no use, and an agent should compact its conversation instead.
const MIN_ROOM: u32 = 256;

#[cfg(test)]
mod tests {
    use crate::failure::classify;

    #[test]
    fn the_room_is_read_from_each_wording() {
        let context = "This model's maximum context length is 32768 tokens";
        for (message, room) in [
            (format!("{context}. However, you requested 42000 tokens (10000 in the messages, 32000 in the completion)."), Some(22_768)),
            (format!("'max_tokens' is too large: 32000. {context} and your request has 5000 input tokens (32000 > 32768 - 5000)."), Some(27_768)),
            (format!("{context}. However, you requested 32000 output tokens and your prompt contains at least 769 input tokens."), Some(8_000)),
            (format!("{context}. However, you requested about 40000 tokens (7000 of text input, 1000 of tool input, 32000 in the output)."), Some(24_768)),
            (format!("{context}. However, your messages resulted in 40000 tokens."), None),
            (format!("{context}. However, you requested 64700 tokens (32700 in the messages, 32000 in the completion)."), None),
            ("exceeds the model's maximum context length of 32768 tokens. You requested a total of 34000 tokens: 2000 tokens from the input messages".into(), Some(30_768)),
            ("`inputs` tokens + `max_new_tokens` must be <= 8192. Given: 192 `inputs` tokens and 32000 `max_new_tokens`".into(), Some(8_000)),
            ("input length and `max_tokens` exceed context limit: 190000 + 32000 > 200000".into(), Some(10_000)),
            ("max_tokens is too large: 32000. This model supports at most 16384 completion tokens".into(), Some(16_384)),
            ("max_tokens: 32000 > 8192, which is the maximum allowed number of output tokens".into(), Some(8_192)),
            ("prompt is too long: 210000 tokens > 200000 maximum".into(), None),
        ] {
            let body = serde_json::json!({ "error": { "message": message } }).to_string();
            assert_eq!(classify(400, &http::HeaderMap::new(), body.as_bytes(), 0).output_room(32_000), room, "{message}");
        }
    }
}

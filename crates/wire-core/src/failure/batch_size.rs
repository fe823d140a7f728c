//! Recognizes the rejection of a list of texts for its total size.

use super::{Failure, FailureKind};

impl Failure {
    /// Whether an embeddings provider may accept the same texts in shorter lists. An error about a single text says no.
    pub fn is_about_batch_size(&self) -> bool {
        if !matches!(self.kind, FailureKind::InvalidRequest | FailureKind::ContextLength | FailureKind::Unprocessable) {
            return self.kind == FailureKind::PayloadTooLarge;
        }
        let message = self.message.to_ascii_lowercase();
        PHRASES.iter().any(|phrase| message.contains(phrase))
    }
}

/// In lower case.
const PHRASES: [&str; 13] = [
    // OpenAI and Azure
    "tokens per request",
    "maximum request size",
    "array length must be",
    // Azure and Mistral
    "too many inputs",
    // Bedrock
    "maximum item count",
    // Servers that validate with Pydantic
    "list should have at most",
    // Cloudflare
    "max context reached",
    // Vertex AI
    "input token count",
    // Mistral
    "too many tokens",
    // Voyage
    "per submitted batch",
    // Alibaba, SiliconFlow and Text Embeddings Inference
    "batch size",
    // Gemini
    "in one batch",
    // Cohere
    "total number of texts",
];

#[cfg(test)]
mod tests {
    use http::HeaderMap;
    use serde_json::json;

    use crate::classify;

    #[test]
    fn only_the_size_of_the_whole_list_counts() {
        for (status, message, expected) in [
            (400, "Requested 453357 tokens, max 300000 tokens per request", true),
            (400, "Too many tokens in batch. Max is 16384 got 17555", true),
            (400, "The input token count is 50000 but the model supports up to 20000.", true),
            (400, "batch size is invalid, it should not be larger than 10.", true),
            (400, "Too many inputs in request, split into more batches.", true),
            (413, "Request Entity Too Large", true),
            (400, "This model's maximum context length is 8192 tokens, however you requested 9000 tokens", false),
            (400, "`dimensions` is not supported", false),
            (429, "Too many tokens, please wait before trying again.", false),
            (500, "input is too large to process. increase the physical batch size", false),
        ] {
            let body = json!({ "error": { "message": message } }).to_string();
            assert_eq!(classify(status, &HeaderMap::new(), body.as_bytes(), 0).is_about_batch_size(), expected, "{message}");
        }
    }
}

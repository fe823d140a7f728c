//! The client APIs of the matrix: each one's request path, and where its response reports the cost.

use serde_json::{Value, json};

/// An API that clients speak. Providers speak the same four.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Api {
    /// OpenAI Chat Completions.
    Chat,
    /// OpenAI Responses.
    Responses,
    /// Anthropic Messages.
    Messages,
    /// Gemini `generateContent`.
    Gemini,
}

impl Api {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::Chat, Self::Responses, Self::Messages, Self::Gemini];

    /// Path and body of a request for a model.
    pub(super) fn request(self, mut body: Value, model: &str, stream: bool) -> (String, Value) {
        let path = match self {
            Self::Chat => "/v1/chat/completions",
            Self::Responses => "/v1/responses",
            Self::Messages => "/v1/messages",
            Self::Gemini => {
                let action = if stream { "streamGenerateContent?alt=sse" } else { "generateContent" };
                return (format!("/v1beta/models/{model}:{action}"), body);
            }
        };
        body["model"] = json!(model);
        body["stream"] = json!(stream);
        (path.to_owned(), body)
    }

    /// The API of a path.
    pub(super) fn of_path(path: &str) -> Self {
        match path.rsplit('/').next() {
            Some("completions") => Self::Chat,
            Some("responses") => Self::Responses,
            Some("messages") => Self::Messages,
            _ => Self::Gemini,
        }
    }
}

/// The cost in a response or a stream event of any API, in dollars.
pub(super) fn cost_in(response: &Value) -> Option<f64> {
    ["/usage/cost", "/response/usage/cost", "/usageMetadata/cost"].iter().find_map(|pointer| response.pointer(pointer)?.as_f64())
}

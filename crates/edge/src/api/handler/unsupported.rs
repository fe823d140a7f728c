//! Paths that SDKs call and this gateway does not support.
//!
//! They return 400 with a suggestion, and not 404: agents take a 404 for a missing model and hide its message.

use super::detect_api;

/// What to do instead, if an SDK knows the path; `below` is the path without its version.
pub(super) fn way_out(below: &str) -> Option<&'static str> {
    let below = if is_method(below) { detect_api::GOOGLES_VERSION } else { below };
    let is_within = |path: &str| below.strip_prefix(path).is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', ':']));
    KNOWN.iter().find(|(paths, _)| paths.iter().any(|path| is_within(path))).map(|(_, way_out)| *way_out)
}

/// Whether the path calls a method of a model as Google's API does, `/models/MODEL:method`.
pub(super) fn is_method(below: &str) -> bool {
    below.starts_with("/models/") && below.rsplit('/').next().is_some_and(|last| last.contains(':'))
}

/// The first row with the path counts.
const KNOWN: [(&[&str], &str); 11] = [
    (&["/complete"], "Send the prompt as a message of the user to POST /v1/chat/completions."),
    (
        &["/responses", "/chat/completions", "/conversations", "/threads", "/assistants"],
        "This gateway keeps no conversations: send the whole conversation with each request.",
    ),
    (
        &["/files", "/uploads", "/containers", "/vector_stores", "/skills"],
        "This gateway keeps no files: send them within the request, as data or by address.",
    ),
    (&["/batches", "/messages/batches"], "This gateway takes no batches: send the requests one by one."),
    (&["/images", "/audio"], "It has /images/generations, /images/edits, /audio/speech, /audio/transcriptions and /audio/translations."),
    (&["/videos"], "Ask a provider of this kind of model itself, or a model that answers with media by POST /v1/chat/completions."),
    (&["/realtime", "/fine_tuning", "/evals"], "Only the provider itself has this."),
    (&["/v1beta/openai"], "OpenAI's APIs are spoken below /v1: make that the base address of your client."),
    (&["/v1beta/files"], "This gateway keeps no files: send them within the request, as `inlineData` or by address."),
    (&["/v1beta/cachedContents"], "This gateway keeps no caches: send the whole prompt, whose beginning providers keep by themselves."),
    (&["/v1beta"], "Of Google's API this gateway has models, generateContent, streamGenerateContent and countTokens."),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_sdks_know_has_a_way_out() {
        for path in [
            "/images/variations",
            "/responses/resp_1",
            "/files",
            "/v1beta/files",
            "/models/a/b:embedContent",
            "/chat/completions/chatcmpl-1",
        ] {
            assert!(way_out(path).is_some(), "{path}");
        }
        for path in ["/filesystem", "/nothing", ""] {
            assert_eq!(way_out(path), None, "{path}");
        }
    }
}

//! Makes a final rejection final for the coding agents that would retry it.
//!
//! Claude Code takes a 403 for a stale credential, and retries for minutes. Codex retries every status but 400, and sleeps for as long as
//! `Retry-After` says, which for a budget is the rest of its period. Neither reads `x-should-retry`.

use http::StatusCode;
use http::header::RETRY_AFTER;
use tidegate_http::Fields;

use crate::net::reply::Reply;

/// Whether a request is from one of them. Programs that embed Codex put their own name into its `User-Agent`.
pub(super) fn is_agent(fields: &Fields) -> bool {
    let begins_with = |agent: &[u8], start: &str| agent.get(..start.len()).is_some_and(|own| own.eq_ignore_ascii_case(start.as_bytes()));
    fields.iter().any(|(name, value)| match name {
        b"user-agent" => begins_with(value, "claude-cli/") || begins_with(value, "codex"),
        _ => name.starts_with(b"x-codex-"),
    })
}

/// Both show the message of a 400 at once. The body, the records and the metrics keep the usual status.
pub(super) fn make_final(reply: &mut Reply) {
    if matches!(reply.status, StatusCode::PAYMENT_REQUIRED | StatusCode::FORBIDDEN) {
        reply.status = StatusCode::BAD_REQUEST;
        reply.headers.remove(RETRY_AFTER);
        reply.headers.remove("retry-after-ms");
    }
}

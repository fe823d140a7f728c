//! Recognizes errors that are caused by the account and not by the request.
//!
//! Vendors use any status for this, even 400, and mostly say it only in the message. An error that repeats the client's text can contain the same
//! phrases, and must not make the account unusable for everybody. So if vendors also use the status for wrong requests, the message must begin
//! with the phrase.

use super::FailureKind;

/// Any of the codes or phrases means this failure. Codes are compared as a whole, in lower case; a `*` in a phrase stands for a name.
struct Rule {
    kind: FailureKind,
    codes: &'static [&'static str],
    phrases: &'static [&'static str],
}

/// The words that many vendors share, in order of precedence. Those of one vendor are in its file.
const RULES: &[Rule] = &[
    Rule {
        kind: FailureKind::CreditExhausted,
        codes: &["insufficient_balance", "insufficient_credits", "payment_required", "spend_limit_exceeded", "credits_exhausted"],
        phrases: &["credit balance is too low", "insufficient balance", "insufficient credit", "out of credits", "insufficient funds"],
    },
    Rule { kind: FailureKind::AccountDisabled, codes: &[], phrases: &["account * is suspended"] },
    Rule {
        kind: FailureKind::Unauthorized,
        codes: &["invalid_api_key", "authentication_error", "unauthenticated", "invalid_authentication", "invalid_authentication_error"],
        phrases: &["incorrect api key", "invalid api key"],
    },
    Rule { kind: FailureKind::Unauthorized, codes: CERTIFICATE_CODES, phrases: &[] },
];

/// OpenAI's codes for mutual TLS.
pub(super) const CERTIFICATE_CODES: &[&str] =
    &["certificate_verification_failed", "certificate_attribute_verification_failed", "certificate_required", "invalid_certificate"];

/// Whether it is nginx's page for a client certificate that is missing or not valid. nginx completes the handshake, and then sends this.
pub(super) fn is_certificate_page(page: &[u8]) -> bool {
    let page = String::from_utf8_lossy(page);
    ["<title>400 No required SSL certificate was sent", "<title>400 The SSL certificate error"].iter().any(|title| page.contains(title))
}

/// The trouble with the account, if the response is about that. Codes and message are in lower case.
pub(super) fn failure_kind(status: Option<u16>, codes: &[String], message: &str) -> Option<FailureKind> {
    let coded = |rule: &Rule| codes.iter().any(|code| rule.codes.contains(&code.as_str()));
    RULES.iter().find(|rule| coded(rule) || rule.phrases.iter().any(|phrase| says(status, message, phrase))).map(|rule| rule.kind)
}

/// Whether the vendor itself says `phrase` of the account.
pub(super) fn says(status: Option<u16>, message: &str, phrase: &str) -> bool {
    match status {
        // A server error may contain a stack trace, and with it any phrase.
        Some(500..) => false,
        Some(401..=403 | 412 | 429) => has_phrase(message, phrase),
        _ => message.starts_with(phrase.split('*').next().unwrap_or_default()) && has_phrase(message, phrase),
    }
}

/// Whether `phrase` is anywhere in `message`.
pub(super) fn has_phrase(message: &str, phrase: &str) -> bool {
    let mut parts = phrase.split('*');
    let Some((_, mut rest)) = message.split_once(parts.next().unwrap_or_default()) else { return false };
    parts.all(|part| match rest.find(part) {
        Some(at) if at <= LONGEST_NAME => {
            rest = &rest[at + part.len()..];
            true
        }
        _ => false,
    })
}

/// Longest text that a `*` stands for, in bytes.
const LONGEST_NAME: usize = 160;

//! The messages of the latest failed requests. A provider's message can have secrets and parts of the prompt, so it is masked and cut before
//! it is kept. It stays in memory.

use std::collections::VecDeque;
use std::sync::{Arc, LazyLock};

use parking_lot::Mutex;
use tidegate_admin::read::RequestError;
use tidegate_guardrails::{Action, Builtin, Detector, Redactor, Rule, Scanner};

use crate::context::Retention;
use crate::error::{EdgeError, Fault, QUOTE};
use crate::spend::quota::limit_response;

/// Oldest first, each with the ID of its request.
#[derive(Default)]
pub(crate) struct Errors(Mutex<VecDeque<(Arc<str>, RequestError)>>);

impl Errors {
    pub(crate) fn keep(&self, id: &Arc<str>, error: RequestError) {
        let mut kept = self.0.lock();
        let _oldest = if kept.len() >= KEPT { kept.pop_front() } else { None };
        kept.push_back((Arc::clone(id), error));
    }

    pub(crate) fn of(&self, id: &str) -> Option<RequestError> {
        self.0.lock().iter().find(|(of, _)| **of == *id).map(|(_, error)| error.clone())
    }
}

/// What the journal and the list of requests may have of the message that a client got. It is empty if a provider has written that.
pub(crate) fn storable(error: &EdgeError, fault: &Fault) -> String {
    match error {
        // Without the sentences about a budget's owner, whose name can be erased.
        EdgeError::Quota(rejected) => limit_response::explain(&rejected.rejection).message,
        _ => own_words(fault.message(), error.provider_message()).unwrap_or_default().to_owned(),
    }
}

/// `None` if the `message` that a client got is, or contains, the message of the provider.
fn own_words<'a>(message: &'a str, providers: Option<&str>) -> Option<&'a str> {
    let message = without_quote(message);
    let is_quoted = providers.is_some_and(|providers| message.contains(providers));
    (!is_quoted).then(|| shortened(message))
}

/// What this edge keeps in memory of both messages.
pub(crate) fn messages(message: &str, providers: Option<&str>, retention: Retention) -> RequestError {
    let own_words = own_words(message, providers).map(str::to_owned);
    match (retention, own_words) {
        (Retention::Nowhere, own_words) => RequestError { message: own_words, provider_message: None },
        (Retention::OnThisEdge, None) => RequestError { message: redacted(without_quote(message)), provider_message: None },
        (Retention::OnThisEdge, own_words) => RequestError { message: own_words, provider_message: providers.and_then(redacted) },
    }
}

fn without_quote(message: &str) -> &str {
    message.split(QUOTE).next().unwrap_or_default()
}

/// With every built-in detector masking. Its placeholders are keyed at random, so that no guess of a value can be checked.
fn redacted(text: &str) -> Option<String> {
    static SCANNER: LazyLock<Option<Scanner>> = LazyLock::new(|| {
        let rule = |builtin| Rule { guardrail: "errors".into(), detector: Detector::Builtin(builtin), action: Action::Mask };
        Scanner::new(&Builtin::ALL.map(rule)).ok()
    });
    let text = &text[..text.floor_char_boundary(SCANNED_BYTES)];
    let masked = Redactor::new(std::array::from_fn(|_| fastrand::u8(..))).edit(SCANNER.as_ref()?, text, 0);
    Some(shortened(masked.as_deref().unwrap_or(text)).replace(char::is_control, " "))
}

fn shortened(text: &str) -> &str {
    &text[..text.floor_char_boundary(KEPT_BYTES)]
}

/// About 2 MB when full.
const KEPT: usize = 1_000;
const KEPT_BYTES: usize = 500;
/// More than the longest private key, so that none that begins in the kept part is cut before it is found.
const SCANNED_BYTES: usize = 16 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_of_a_provider_are_masked_and_cut() {
        let said = format!("no user ann@example.org {}", "ö".repeat(400));
        for (client_got, is_passed_on) in [(said.as_str(), true), ("The provider returned an error", false)] {
            let RequestError { message, provider_message } = messages(client_got, Some(&said), Retention::OnThisEdge);
            assert_eq!(provider_message.is_none(), is_passed_on);
            let kept = provider_message.or(message).unwrap();
            assert!(kept.starts_with("no user ") && !kept.contains("ann@") && (499..=500).contains(&kept.len()), "{kept}");
        }
    }

    #[test]
    fn they_are_kept_only_where_the_request_allows() {
        let has_them = |error: &RequestError| format!("{error:?}").contains("prompt");
        for (retention, is_kept) in [(Retention::OnThisEdge, true), (Retention::Nowhere, false)] {
            for (client_got, is_own) in [("bad prompt", false), ("The provider returned an error", true)] {
                assert_eq!(has_them(&messages(client_got, Some("bad prompt"), retention)), is_kept, "{retention:?} {client_got}");
                assert_eq!(own_words(client_got, Some("bad prompt")), is_own.then_some(client_got));
            }
        }
        assert!(!has_them(&messages(&format!("Blocked{QUOTE}the prompt"), None, Retention::OnThisEdge)));
    }
}

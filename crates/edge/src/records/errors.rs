//! The messages of the latest failed requests. A provider's message can have secrets and parts of the prompt, so it is masked and cut before
//! it is kept. It stays in memory unless the request's content is stored too.

use std::collections::VecDeque;
use std::sync::{Arc, LazyLock};

use parking_lot::Mutex;
use tidegate_admin::read::{FailureCause, RequestError};
use tidegate_guardrails::{Action, Builtin, Detector, Redactor, Rule, Scanner};

use crate::context::Retention;
use crate::error::QUOTE;

/// Oldest first.
#[derive(Default)]
pub(crate) struct Errors(Mutex<VecDeque<Arc<KeptError>>>);

pub(crate) struct KeptError {
    pub(crate) id: Arc<str>,
    pub(crate) failed_ms: u64,
    pub(crate) cause: Option<FailureCause>,
    pub(crate) messages: Messages,
}

pub(crate) struct Messages {
    pub(crate) on_this_edge: RequestError,
    /// The same, without what must not reach a disk or leave the region.
    pub(crate) elsewhere: RequestError,
}

impl Errors {
    pub(crate) fn keep(&self, error: KeptError) {
        let error = Arc::new(error);
        let mut kept = self.0.lock();
        let _oldest = if kept.len() >= KEPT { kept.pop_front() } else { None };
        kept.push_back(error);
    }

    pub(crate) fn all(&self) -> Vec<Arc<KeptError>> {
        self.0.lock().iter().cloned().collect()
    }
}

impl Messages {
    /// `message` is what the client got. It may be, or contain, the `providers`.
    pub(crate) fn of(message: &str, providers: Option<&str>, retention: Retention) -> Self {
        let message = message.split(QUOTE).next().unwrap_or_default();
        let is_quoted = providers.is_some_and(|providers| message.contains(providers));
        let own_words = RequestError { message: (!is_quoted).then(|| shortened(message).to_owned()), provider_message: None };
        let on_this_edge = match providers.filter(|_| retention != Retention::Nowhere) {
            Some(_) if is_quoted => RequestError { message: redacted(message), provider_message: None },
            providers => RequestError { provider_message: providers.and_then(redacted), ..own_words.clone() },
        };
        Self { elsewhere: if retention == Retention::Anywhere { on_this_edge.clone() } else { own_words }, on_this_edge }
    }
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
            let RequestError { message, provider_message } = Messages::of(client_got, Some(&said), Retention::Anywhere).elsewhere;
            assert_eq!(provider_message.is_none(), is_passed_on);
            let kept = provider_message.or(message).unwrap();
            assert!(kept.starts_with("no user ") && !kept.contains("ann@") && (499..=500).contains(&kept.len()), "{kept}");
        }
    }

    #[test]
    fn they_are_kept_only_where_the_request_allows() {
        let has_them = |error: &RequestError| format!("{error:?}").contains("prompt");
        for (retention, expected) in
            [(Retention::Anywhere, [true, true]), (Retention::OnThisEdge, [true, false]), (Retention::Nowhere, [false; 2])]
        {
            for client_got in ["bad prompt", "The provider returned an error"] {
                let Messages { on_this_edge, elsewhere } = Messages::of(client_got, Some("bad prompt"), retention);
                assert_eq!([&on_this_edge, &elsewhere].map(has_them), expected, "{retention:?} {client_got}");
                assert!(elsewhere.message.is_some() || client_got == "bad prompt");
            }
        }
        assert!(!has_them(&Messages::of(&format!("Blocked{QUOTE}the prompt"), None, Retention::Anywhere).on_this_edge));
    }
}

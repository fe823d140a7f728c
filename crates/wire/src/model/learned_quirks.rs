//! Learns quirks from rejections: a vendor may start to reject a field that the quirks table lists as supported.
//!
//! One refusal proves nothing, because the client may have made a mistake that is not detected here. So several keys must get a refusal of the
//! same field within an hour. Then the endpoint does not get the field for a day; after that, it is tried again. This is pure: an edge keeps one
//! [`RejectedFields`] for each endpoint that has rejected anything, and passes the time in.

use crate::model::{
    call::RequestFacts,
    failure::{Failure, FailureKind},
    field::Field,
    rejected_effort::effort_named,
};

/// Number of keys that must get the same refusal.
const KEYS: usize = 3;
/// Seconds within which they must get it.
const MEMORY: u64 = 3600;
/// Seconds for which a lesson holds.
const DAY: u64 = 24 * 3600;
/// Number of fields per endpoint that are watched at the same time, so that responses with many names cost nothing.
const WATCHED: usize = 8;

/// Fields that can be left out: the response is still useful without them.
const HARMLESS: [Field; 18] = [
    Field::PromptCacheKey,
    Field::PromptCacheRetention,
    Field::SafetyIdentifier,
    Field::Store,
    Field::Metadata,
    Field::User,
    Field::ServiceTier,
    Field::Prediction,
    Field::Seed,
    Field::Temperature,
    Field::TopP,
    Field::TopK,
    Field::MinP,
    Field::TopA,
    Field::FrequencyPenalty,
    Field::PresencePenalty,
    Field::RepetitionPenalty,
    Field::Verbosity,
];

/// What one endpoint was seen to reject.
#[derive(Debug, Default)]
pub struct RejectedFields {
    suspicions: Vec<Suspicion>,
    learnt: Vec<RejectedField>,
}

#[derive(Debug)]
struct Suspicion {
    field: &'static str,
    /// Which keys got the refusal, and when, in Unix seconds.
    keys: Vec<(u64, u64)>,
}

/// A field that an endpoint rejects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RejectedField {
    /// The name of the field.
    pub field: &'static str,
    /// Whether the field is left out; if not, the endpoint gets no request that has it.
    pub left_out: bool,
    /// End of the lesson, in Unix seconds.
    pub until: u64,
}

impl RejectedFields {
    /// Notes that `key` got a refusal that names `field`. Returns the lesson if this refusal was the last one needed for it.
    pub fn hear(&mut self, field: &'static str, key: u64, now: u64) -> Option<RejectedField> {
        if self.holding(now).any(|refusal| refusal.field == field) {
            return None;
        }
        for suspicion in &mut self.suspicions {
            suspicion.keys.retain(|(_, at)| now.saturating_sub(*at) < MEMORY);
        }
        self.suspicions.retain(|suspicion| !suspicion.keys.is_empty());
        let at = match self.suspicions.iter().position(|suspicion| suspicion.field == field) {
            Some(at) => at,
            None if self.suspicions.len() == WATCHED => return None,
            None => {
                self.suspicions.push(Suspicion { field, keys: Vec::new() });
                self.suspicions.len() - 1
            }
        };
        let keys = &mut self.suspicions[at].keys;
        if !keys.iter().any(|(known, _)| *known == key) {
            keys.push((key, now));
        }
        if keys.len() < KEYS {
            return None;
        }
        self.suspicions.remove(at);
        let refusal = RejectedField { field, left_out: is_harmless(field) || effort_named(field).is_some(), until: now + DAY };
        self.learnt.retain(|old| old.until > now);
        self.learnt.push(refusal);
        Some(refusal)
    }

    /// The lessons that hold now.
    pub fn holding(&self, now: u64) -> impl Iterator<Item = &RejectedField> {
        self.learnt.iter().filter(move |refusal| refusal.until > now)
    }
}

/// The field of `call` that a refusal names, if it names exactly one. The field's value was already checked when the call was read.
pub fn rejected_field(call: &RequestFacts, failure: &Failure) -> Option<&'static str> {
    let is_refusal = matches!(failure.kind, FailureKind::InvalidRequest | FailureKind::Unprocessable);
    if !is_refusal || !matches!(failure.status, Some(400 | 422)) {
        return None;
    }
    // A request that was rejected here, and not by the vendor, has no raw response.
    let said = failure.raw.as_deref()?;
    let mut named = call.json_fields().iter().filter_map(|field| field.field).map(Field::name).filter(|name| names(said, name));
    let lower = said.to_ascii_lowercase();
    let says = |phrases: &[&str]| phrases.iter().any(|phrase| lower.contains(phrase));
    if call.has_tools() && says(&NO_TOOLS) && !says(&ONLY_IN_SOME_CASES) {
        return Some(Field::Tools.name());
    }
    // A mistake in a tool or a schema names the field too, and must not take the endpoint from other clients.
    let first = named.next().filter(|name| is_harmless(name) || (says(&UNSUPPORTED) && !says(&ONLY_IN_SOME_CASES)))?;
    // A vendor never stops accepting the conversation or the model.
    (named.next().is_none() && !matches!(first, "messages" | "model" | "stream")).then_some(first)
}

fn is_harmless(field: &str) -> bool {
    HARMLESS.iter().any(|harmless| harmless.name() == field)
}

/// Whether `said` names the field `name`: in quotes, or in one of the phrases that vendors use without quotes. Some vendors write `topP` for
/// `top_p`.
fn names(said: &str, name: &str) -> bool {
    is_named(said, name) || (name.contains('_') && is_named(said, &in_camel_case(name)))
}

fn is_named(said: &str, name: &str) -> bool {
    said.match_indices(name).any(|(at, _)| {
        let before = &said[..at];
        let after = &said[at + name.len()..];
        let quote = |c: Option<char>| matches!(c, Some('"' | '\'' | '`'));
        // Some vendors write `body.store`, and quotes inside JSON are escaped.
        let begins = quote(before.chars().next_back()) || before.ends_with('.');
        let is_quoted = begins && (quote(after.chars().next()) || after.starts_with('\\'));
        let is_word = |c: Option<char>| c.is_some_and(|c| c.is_alphanumeric() || c == '_');
        let stands_alone = !is_word(before.chars().next_back()) && !is_word(after.chars().next());
        is_quoted
            || (stands_alone
                && (BEFORE_A_NAME.iter().any(|phrase| before.ends_with(phrase))
                    || BEHIND_A_NAME.iter().any(|phrase| after.starts_with(phrase))))
    })
}

/// `top_p` as `topP`.
fn in_camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |mut whole, word| {
        let mut letters = word.chars();
        whole.extend(letters.next().map(|letter| letter.to_ascii_uppercase()));
        whole.push_str(letters.as_str());
        whole
    })
}

/// Phrases before the name with which OpenAI and xAI reject a field: they are about the field itself, not about its value.
const BEFORE_A_NAME: [&str; 2] = ["argument supplied: ", "support parameter "];
/// Phrases after the name with which Cohere and Anthropic do the same.
const BEHIND_A_NAME: [&str; 2] = [" is not supported", ": Extra inputs are not permitted"];
/// Phrases in lower case that say that a field is not supported, as opposed to its value being wrong.
const UNSUPPORTED: [&str; 8] =
    ["not support", "n't support", "unsupported", "unrecognized", "unknown name", "unknown parameter", "unknown field", "extra inputs"];
/// How Bedrock, Ollama, llama.cpp, vLLM and others say that a model has no tools.
const NO_TOOLS: [&str; 6] = [
    "n't support tool use",
    "not support tools",
    "tools param requires --jinja",
    "requires --enable-auto-tool-choice",
    "tool calling is not supported",
    "function calling is not supported",
];
/// Words of a refusal that is about one value, or about a combination of fields.
const ONLY_IN_SOME_CASES: [&str; 8] =
    ["stream", "tool_choice", "invalid schema", "keyword", "unsupported value", " with ", " when ", " while "];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{
        call::{ChatCall, ReadLimits},
        failure::classify,
    };

    #[test]
    fn it_takes_several_keys_within_an_hour_and_holds_for_a_day() {
        let mut refusals = RejectedFields::default();
        for time in 0..50 {
            assert_eq!(refusals.hear("store", 1, time), None, "one caller changes nothing, however often");
        }
        assert_eq!(refusals.hear("store", 2, 60), None);
        assert_eq!(refusals.hear("store", 3, 60 + MEMORY), None, "the first two are forgotten");
        assert_eq!(refusals.hear("store", 4, 70 + MEMORY), None);
        let until = 80 + MEMORY + DAY;
        assert_eq!(refusals.hear("store", 5, 80 + MEMORY), Some(RejectedField { field: "store", left_out: true, until }));
        assert_eq!(refusals.hear("store", 6, 90 + MEMORY), None, "known");
        assert_eq!((refusals.holding(until - 1).count(), refusals.holding(until).count()), (1, 0));
    }

    #[test]
    fn only_what_is_harmless_is_left_out() {
        for (field, left_out) in [("prompt_cache_key", true), ("tools", false), ("response_format", false), ("stop", false)] {
            let mut refusals = RejectedFields::default();
            let learnt = (0..KEYS as u64).filter_map(|key| refusals.hear(field, key, 0)).last();
            assert_eq!(learnt.map(|refusal| refusal.left_out), Some(left_out), "{field}");
        }
    }

    #[test]
    fn tools_and_schemas_are_learned_only_from_an_explicit_error() {
        let body = r#"{"messages":[{"role":"user","content":"x"}],"tools":[{"type":"function","function":{"name":"f"}}],
            "response_format":{"type":"json_object"}}"#;
        let call = ChatCall::read(body.into(), &ReadLimits::default()).unwrap();
        for (message, expected) in [
            ("This model doesn't support tool use.", Some("tools")),
            ("registry.ollama.ai/library/gemma:2b does not support tools", Some("tools")),
            ("Unsupported parameter: 'tools'", Some("tools")),
            ("'response_format' is not supported by this model", Some("response_format")),
            ("This model doesn't support tool use in streaming mode.", None),
            ("'tools' is not supported with reasoning", None),
            ("Invalid 'tools': array too long", None),
            ("Invalid schema for 'response_format': unsupported type", None),
        ] {
            let failure = classify(400, &http::HeaderMap::new(), format!(r#"{{"error":{{"message":"{message}"}}}}"#).as_bytes(), 0);
            assert_eq!(rejected_field(&call, &failure), expected, "{message}");
        }
    }

    #[test]
    fn a_refusal_must_name_one_field_of_the_request() {
        let body = r#"{"messages":[{"role":"user","content":"x"}],"store":true,"seed":1,"user":"u","presence_penalty":1}"#;
        let call = ChatCall::read(body.into(), &ReadLimits::default()).unwrap();
        for (status, said, expected) in [
            (400, r#"{"error":{"message":"property 'store' is unsupported","type":"invalid_request_error"}}"#, Some("store")),
            (422, r#"{"message":"body.store: property 'body.store' is unsupported","type":"invalid_request_error"}"#, Some("store")),
            (400, r#"{"error":{"message":"Unsupported parameter","param":"seed","type":"invalid_request_error"}}"#, Some("seed")),
            (400, r#"{"error":{"message":"Unrecognized request argument supplied: seed","type":"invalid_request_error"}}"#, Some("seed")),
            (422, r#"{"id":"x","message":"unprocessable entity: store is not supported"}"#, Some("store")),
            (
                400,
                r#"{"code":"invalid argument","error":"Model grok-4.3 does not support parameter presencePenalty."}"#,
                Some("presence_penalty"),
            ),
            (
                400,
                r#"{"type":"error","error":{"type":"invalid_request_error","message":"seed: Extra inputs are not permitted"}}"#,
                Some("seed"),
            ),
            (
                400,
                r#"{"error":{"message":"Unknown name \"presencePenalty\" at 'generation_config': Cannot find field."}}"#,
                Some("presence_penalty"),
            ),
            (400, r#"{"error":{"message":"this seed is too large, and superuser is not supported"}}"#, None),
            (400, r#"{"error":{"message":"'store' and 'seed' exclude each other","type":"invalid_request_error"}}"#, None),
            (400, r#"{"error":{"message":"the user is not known","type":"invalid_request_error"}}"#, None),
            (400, r#"{"error":{"message":"property 'stop' is unsupported","type":"invalid_request_error"}}"#, None),
            (500, r#"{"error":{"message":"property 'store' is unsupported"}}"#, None),
        ] {
            let failure = classify(status, &http::HeaderMap::new(), said.as_bytes(), 0);
            assert_eq!(rejected_field(&call, &failure), expected, "{said}");
        }
    }
}

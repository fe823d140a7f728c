//! The known field names of a request. A misspelled name is rejected, and an unknown name is recorded.
//!
//! An SDK that is newer than this gateway sends fields that are new, so an unknown name alone is no mistake. But a name that differs in one
//! letter from a known one is a mistake, and so is one that asks for a region in a field that is not read: the client's setting would be
//! silently ignored.

use tidegate_json::scan::{Kind, Span};

use super::{Body, not_json, value::Value};
use crate::{
    error::RequestError,
    field::{Field, Treatment},
    limits::MAX_FIELDS,
};

/// The known fields of one object, and which of them are objects with known fields themselves.
struct Known {
    names: &'static [&'static str],
    inner: &'static [(&'static str, &'static Known)],
}

const fn names(names: &'static [&'static str]) -> Known {
    Known { names, inner: &[] }
}

static PROVIDER: Known = Known {
    names: &[
        "order",
        "allow_fallbacks",
        "require_parameters",
        "data_collection",
        "data_region",
        "zdr",
        "enforce_distillable_text",
        "only",
        "ignore",
        "quantizations",
        "sort",
        "preferred_min_throughput",
        "preferred_max_latency",
        "max_price",
    ],
    inner: &[
        ("sort", &names(&["by", "partition"])),
        ("preferred_min_throughput", &PERCENTILES),
        ("preferred_max_latency", &PERCENTILES),
        ("max_price", &names(&["prompt", "completion", "request", "image", "audio"])),
    ],
};
static PERCENTILES: Known = names(&["p50", "p75", "p90", "p99"]);
static REASONING: Known = names(&["effort", "max_tokens", "exclude", "enabled", "summary", "context", "mode"]);
static STREAM_OPTIONS: Known = names(&["include_usage", "include_obfuscation"]);
static RESPONSE_FORMAT: Known = Known {
    names: &["type", "json_schema", "schema", "grammar"],
    inner: &[("json_schema", &names(&["name", "description", "schema", "strict"]))],
};
static USAGE: Known = names(&["include"]);
static DEBUG: Known = names(&["echo_upstream_body"]);
static CACHE_CONTROL: Known = names(&["type", "ttl"]);
static PROMPT_CACHE_OPTIONS: Known = names(&["mode", "ttl", "prewarm", "comparison_response_id"]);

fn of(field: Field) -> Option<&'static Known> {
    match field {
        Field::Provider => Some(&PROVIDER),
        Field::Reasoning => Some(&REASONING),
        Field::StreamOptions => Some(&STREAM_OPTIONS),
        Field::ResponseFormat => Some(&RESPONSE_FORMAT),
        Field::Usage => Some(&USAGE),
        Field::Debug => Some(&DEBUG),
        Field::CacheControl => Some(&CACHE_CONTROL),
        Field::PromptCacheOptions => Some(&PROMPT_CACHE_OPTIONS),
        _ => None,
    }
}

/// Checks the fields of a known field's object, and adds the paths of unknown ones to `unknown`.
pub(super) fn look_into(value: Value<'_>, unknown: &mut Vec<String>) -> Result<(), RequestError> {
    match of(value.field) {
        Some(known) if value.kind == Kind::Object => known.look_into(value, value.field.name(), unknown),
        _ => Ok(()),
    }
}

/// Checks a top-level name that is not a known field.
pub(super) fn top_level(name: &str, unknown: &mut Vec<String>) -> Result<(), RequestError> {
    if MISPLACED.contains(&name) || asks_for_a_place(name) {
        let meant = if MISPLACED.contains(&name) { name } else { "data_region" };
        return Err(rejected(name, &format!("provider.{meant}")));
    }
    // In a short name, one letter makes another word: `mode` does not mean `model`, and `top_n` does not mean `top_p`.
    let is_slip = |known: &str| known.len() > LONGEST_SHORT_NAME && is_one_letter_off(name, known);
    match Field::names().find(|known| is_respelled(name, known) || is_slip(known)) {
        Some(meant) => Err(rejected(name, meant)),
        None => {
            unknown.push(name.to_owned());
            Ok(())
        }
    }
}

/// Rejects routing rules inside `extra_body`. Python's SDKs merge that argument into the request; other clients send it as a field, where the
/// rules would have no effect. Some providers define other contents, which are passed on.
pub(super) fn extra_body(name: &str, body: &Body, object: Span) -> Result<(), RequestError> {
    let is_for_gateway = |inner: &str| {
        Field::from_name(inner.as_bytes()).is_some_and(|field| field.treatment() == Treatment::Gateway)
            || MISPLACED.contains(&inner)
            || asks_for_a_place(inner)
    };
    let fields = body.fields(object.start).map_err(not_json)?;
    let Some(inner) = fields.iter().map(|json_field| json_field.key.decode(body)).find(|inner| is_for_gateway(inner)) else {
        return Ok(());
    };
    let inner: String = inner.chars().take(LONGEST_NAME).collect();
    let message = format!("`{inner}` has no effect inside `{name}`. Move the fields of `{name}` to the top level of the request");
    Err(RequestError::invalid(format!("{name}.{inner}"), message))
}

impl Known {
    fn look_into(&self, value: Value<'_>, path: &str, unknown: &mut Vec<String>) -> Result<(), RequestError> {
        let mut result = Ok(());
        value.each_field(|key, kind, span| {
            let name = key.decode(value.body);
            if result.is_err() || kind == Kind::Null {
                return;
            }
            if self.names.contains(&&*name) {
                let inner = self.inner.iter().find(|(of, _)| *of == name);
                if let Some((_, known)) = inner.filter(|_| kind == Kind::Object) {
                    result = known.look_into(Value { span, kind, ..value }, &format!("{path}.{name}"), unknown);
                }
                return;
            }
            let full = format!("{path}.{name}");
            let slip = self.names.iter().find(|known| is_respelled(&name, known) || is_one_letter_off(&name, known));
            let place = Some(&"data_region").filter(|region| self.names.contains(region) && asks_for_a_place(&name));
            match slip.or(place) {
                Some(meant) => result = Err(rejected(&full, &format!("{path}.{meant}"))),
                // The response header has room for the first few names only.
                None if unknown.len() >= MAX_FIELDS => {}
                None => unknown.push(full),
            }
        })?;
        result
    }
}

fn rejected(name: &str, meant: &str) -> RequestError {
    let name: String = name.chars().take(LONGEST_NAME).collect();
    let message = format!("`{name}` is not known here and would have no effect. Did you mean `{meant}`?");
    RequestError::invalid(name, message)
}

/// Whether the names have the same letters in another spelling, such as `allowFallbacks`.
fn is_respelled(given: &str, known: &str) -> bool {
    letters(given).eq(letters(known))
}

/// Whether one letter is missing, added or wrong, or two letters are swapped. Every unknown name is compared with all known ones, so this reads
/// each letter only once.
fn is_one_letter_off(given: &str, known: &str) -> bool {
    let a = given.as_bytes();
    let b = known.as_bytes();
    let head = a.iter().zip(b).take_while(|(a, b)| a == b).count();
    let a = &a[head..];
    let b = &b[head..];
    let tail = a.iter().rev().zip(b.iter().rev()).take_while(|(a, b)| a == b).count();
    match (&a[..a.len() - tail], &b[..b.len() - tail]) {
        ([] | [_], [] | [_]) => true,
        ([a1, a2], [b1, b2]) => a1 == b2 && a2 == b1,
        _ => false,
    }
}

fn letters(name: &str) -> impl Iterator<Item = u8> {
    name.bytes().filter(|byte| !matches!(byte, b'_' | b'-' | b' ')).map(|byte| byte.to_ascii_lowercase())
}

/// Whether a name says where the data must be processed. Where the client is (`user_location`) is another matter.
fn asks_for_a_place(name: &str) -> bool {
    !name.starts_with("user") && name.split(['_', '-']).any(|word| PLACES.iter().any(|place| word.eq_ignore_ascii_case(place)))
}

/// Fields of `provider` that clients sometimes put at the top level. No vendor has a parameter with such a name.
const MISPLACED: [&str; 7] =
    ["data_region", "zdr", "data_collection", "allow_fallbacks", "require_parameters", "max_price", "quantizations"];
const PLACES: [&str; 11] =
    ["region", "regions", "residency", "geo", "geography", "location", "locations", "country", "countries", "jurisdiction", "datacenter"];
/// Long enough for `models`, `preset` and `stream`.
const LONGEST_SHORT_NAME: usize = 6;
/// Characters of a name that an error repeats.
const LONGEST_NAME: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ChatCall, ReadLimits};

    fn read(fields: &str) -> Result<ChatCall, RequestError> {
        let body = format!(r#"{{"messages":[{{"role":"user","content":"hi"}}],{fields}}}"#);
        ChatCall::read(body.into(), &ReadLimits::default())
    }

    #[test]
    fn a_near_miss_is_rejected_with_what_was_meant() {
        for (fields, name, meant) in [
            (r#""provider":{"zdrr":true}"#, "provider.zdrr", "provider.zdr"),
            (r#""provider":{"allowFallbacks":false}"#, "provider.allowFallbacks", "provider.allow_fallbacks"),
            (r#""provider":{"data-region":"eu"}"#, "provider.data-region", "provider.data_region"),
            (r#""provider":{"region":"eu"}"#, "provider.region", "provider.data_region"),
            (r#""provider":{"data_residency":"eu"}"#, "provider.data_residency", "provider.data_region"),
            (r#""provider":{"max_price":{"promt":1}}"#, "provider.max_price.promt", "provider.max_price.prompt"),
            (r#""provider":{"sort":{"partitoin":"none"}}"#, "provider.sort.partitoin", "provider.sort.partition"),
            (r#""reasoning":{"efort":"low"}"#, "reasoning.efort", "reasoning.effort"),
            (r#""stream_options":{"includeUsage":true}"#, "stream_options.includeUsage", "stream_options.include_usage"),
            (
                r#""response_format":{"type":"json_schema","json_schema":{"strickt":true}}"#,
                "response_format.json_schema.strickt",
                "response_format.json_schema.strict",
            ),
            (r#""data_region":"eu""#, "data_region", "provider.data_region"),
            (r#""inference_geo":"eu""#, "inference_geo", "provider.data_region"),
            (r#""zdr":true"#, "zdr", "provider.zdr"),
            (r#""temprature":1"#, "temprature", "temperature"),
            (r#""maxTokens":1"#, "maxTokens", "max_tokens"),
            (r#""topP":1"#, "topP", "top_p"),
            (r#""function":[]"#, "function", "functions"),
        ] {
            let error = read(fields).expect_err(fields);
            assert_eq!(error.param.as_deref(), Some(name), "{fields}");
            assert!(error.message.ends_with(&format!("Did you mean `{meant}`?")), "{fields}: {}", error.message);
        }
    }

    #[test]
    fn names_of_tomorrow_and_of_vendors_pass_and_are_remembered() {
        let vendors = [
            "min_tokens",
            "best_of",
            "top_n",
            "top_h",
            "min_keep",
            "chat_template_kwargs",
            "enable_thinking",
            "thinking",
            "guided_json",
            "regex",
            "documents",
            "search_parameters",
            "safe_prompt",
            "random_seed",
            "prompt_mode",
            "ignore_eos",
            "stop_token_ids",
            "length_penalty",
            "echo",
            "reasoning_format",
            "context_management",
            "num_retries_seen",
            "user_location",
            "extra_body",
            "moderation",
            "suffix",
            "mode",
            "router",
            "speed",
            "score",
        ];
        for name in vendors {
            assert_eq!(read(&format!(r#""{name}":1"#)).unwrap().unknown(), [name], "{name}");
        }
        let call = read(r#""provider":{"options":{"a":{}},"vibe":1,"order":null,"later":null},"reasoning":{"effort":"low"}"#).unwrap();
        assert_eq!(call.unknown(), ["provider.options", "provider.vibe"]);
        assert!(read(r#""temperature":1,"provider":{"data_region":"eu"},"tools":[]"#).unwrap().unknown().is_empty());
    }
}

//! What the detectors find, and that a stream gives the same text however it is cut.

#![allow(clippy::unwrap_used)]

mod context;
mod corpus;
mod reasoning;

use bytes::{Bytes, BytesMut};
use serde_json::{Value, json};
use tidegate_guardrails::{Action, Builtin, Detector, Redactor, Rule, Scanner, StreamFilter};
use tidegate_wire::{Api, ApiTexts, Framing};

fn rules(action: Action) -> Vec<Rule> {
    let own = Detector::Pattern { name: "project".into(), regex: r"\bProjekt Ü\d+\b".to_owned() };
    let detectors = Builtin::ALL.map(Detector::Builtin).into_iter().chain([own]);
    detectors.map(|detector| Rule { guardrail: "all".into(), detector, action }).collect()
}

fn rules_of_secrets(action: Action) -> Vec<Rule> {
    rules(action).into_iter().filter(|rule| matches!(rule.detector, Detector::Builtin(Builtin::ApiKey | Builtin::PrivateKey))).collect()
}

/// Put together here, so that no secret scanner takes this file for a leak.
fn values() -> Vec<(&'static str, String)> {
    let tail = "a1B2c3D4e5F6g7H8i9J0k1L2m3N4o5P6q7R8";
    let pem = |end: &str| format!("-----BEGIN RSA PRIVATE {0}-----\n{tail}{tail}\n{tail}=={end}", "KEY");
    let mut values: Vec<_> =
        ["sk-ant-api03-", "sk-", "ghp_", "hf_", "sk_live_", "xoxb-1"].map(|prefix| ("api_key", format!("{prefix}{tail}"))).into();
    values.extend([("api_key", format!("AKIA{}", "ABCDEFGH12345678")), ("private_key", pem("\n-----END RSA PRIVATE KEY-----"))]);
    let plain = [
        ("card_number", "4111 1111 1111 1111"),
        ("card_number", "5555555555554444"),
        ("card_number", "3782-822463-10005"),
        ("iban", "DE89 3704 0044 0532 0130 00"),
        ("iban", "BE68539007547034"),
        ("email", "first.last+tag@mail.example.co.uk"),
        ("phone", "+49 30 901820"),
        ("phone", "+1 (415) 555-0132"),
        ("phone", "+44 (0)20 7946 0958"),
        ("phone", "(415) 555-0132"),
        ("phone", "415-555-0132"),
        ("project", "Projekt Ü42"),
    ];
    values.extend(plain.map(|(detector, value)| (detector, value.to_owned())));
    values
}

fn masked(scanner: &Scanner, text: &str) -> String {
    Redactor::new([1; 32]).edit(scanner, text, 0).unwrap_or_else(|| text.to_owned())
}

#[test]
fn each_value_is_masked_whole_and_restored() {
    let scanner = Scanner::new(&rules(Action::Mask)).unwrap();
    let restoring = Scanner::restoring(&[]).unwrap();
    for (detector, value) in values() {
        for (before, after) in [("", ""), ("ü: ", ". Next"), ("\"", "\""), ("id 4000 ", ", EUR")] {
            let text = format!("{before}{value}{after}");
            let mut redactor = Redactor::new([1; 32]);
            let edited = redactor.edit(&scanner, &text, 0).unwrap_or_else(|| panic!("nothing found in {text}"));
            let placeholder = edited.strip_prefix(before).and_then(|rest| rest.strip_suffix(after)).unwrap_or_else(|| panic!("{edited}"));
            assert_eq!(placeholder, masked(&scanner, &value), "{text}");
            assert_eq!(placeholder.len(), "TG__".len() + detector.replace('_', "").len() + 12, "{text}: {edited}");
            assert_eq!(&*redactor.findings()[0].detector, detector);
            redactor.turn_to_response();
            assert_eq!(redactor.edit(&restoring, &edited, 0), Some(text));
        }
    }
}

#[test]
fn a_value_after_an_escaped_line_break_is_found() {
    let scanner = Scanner::new(&rules(Action::Mask)).unwrap();
    for (_, value) in values().into_iter().filter(|(detector, _)| *detector != "project") {
        assert_eq!(masked(&scanner, &format!(r"line\n{value}")), format!(r"line\n{}", masked(&scanner, &value)));
    }
}

#[test]
fn an_iban_ends_before_the_next_word() {
    let scanner = Scanner::new(&rules(Action::Mask)).unwrap();
    assert_eq!(masked(&scanner, "BE68 5390 0754 7034 BIC"), masked(&scanner, "BE68 5390 0754 7034") + " BIC");
}

#[test]
fn look_alikes_pass() {
    let scanner = Scanner::new(&rules(Action::Mask)).unwrap();
    let texts = [
        "4111 1111 1111 1112",
        "0.4111111111111111",
        "1766779200000000",
        "DE89 3704 0044 0532 0130 01",
        "git@github.com:org/repo",
        "logo@2x.png",
        "pkg@1.2.3",
        "sk-learn-pipeline-example-name",
        "x+123456789",
        "+1.23456789",
        "2026-12-26T10:00:00+01:00",
        "const HEADER: &str = \"-----BEGIN PRIVATE KEY-----\"; const FOOTER: &str = \"-----END PRIVATE KEY-----\";",
    ];
    texts.iter().for_each(|text| assert_eq!(masked(&scanner, text), *text));
}

#[test]
fn only_the_placeholders_of_this_request_and_key_are_restored() {
    let scanner = Scanner::new(&rules(Action::Mask)).unwrap();
    let restoring = Scanner::restoring(&[]).unwrap();
    let placeholder = masked(&scanner, "a@example.com");
    assert_eq!(Redactor::new([1; 32]).edit(&restoring, &placeholder, 0), None);
    assert_ne!(Redactor::new([2; 32]).edit(&scanner, "a@example.com", 0), Some(placeholder));
}

#[test]
fn a_rule_that_reports_does_not_hide_one_that_blocks() {
    let rule = |builtin, action| Rule { guardrail: "g".into(), detector: Detector::Builtin(builtin), action };
    let scanner = Scanner::new(&[rule(Builtin::Email, Action::Report), rule(Builtin::CardNumber, Action::Block)]).unwrap();
    let mut redactor = Redactor::new([1; 32]);
    redactor.edit(&scanner, "pay.5555555555554444@example.com", 0);
    assert_eq!((redactor.findings().len(), &*redactor.blocked().unwrap().detector), (2, "card_number"));
}

#[test]
fn overlapping_spans_of_a_service_become_one_placeholder() {
    let mut redactor = Redactor::new([1; 32]);
    let text = "Ann Lee, TG_EMAIL_0123456789AB";
    let spans = [(4..7, "LAST".into()), (0..5, "PERSON".into()), (12..17, "PERSON".into()), (5..99, "BEYOND".into())];
    let edited = redactor.edit_spans(&"g".into(), Action::Mask, text, &spans[..3]).unwrap();
    assert!(edited.starts_with("TG_PERSON_") && edited[22..] == text[7..], "{edited}");
    assert_eq!(redactor.edit_spans(&"g".into(), Action::Mask, text, &spans[3..]), None);
}

#[test]
fn unusable_patterns_are_rejected_with_the_reason() {
    for (regex, reason) in [("(", "unclosed group"), ("a*", "empty text"), (r"\w{900}{900}", "too large")] {
        let detector = Detector::Pattern { name: "own".into(), regex: regex.to_owned() };
        let error = Scanner::new(&[Rule { guardrail: "g".into(), detector, action: Action::Mask }]).unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
    }
}

/// An event of `api` with a delta of text or of arguments, and the JSON pointer to that delta.
fn event(api: Api, is_json: bool, delta: &str) -> (Value, &'static str) {
    match (api, is_json) {
        (Api::Chat, false) => (json!({"choices": [{"index": 0, "delta": {"content": delta}}]}), "/choices/0/delta/content"),
        (Api::Chat, true) => (
            json!({"choices": [{"index": 0, "delta": {"tool_calls": [{"index": 0, "function": {"arguments": delta}}]}}]}),
            "/choices/0/delta/tool_calls/0/function/arguments",
        ),
        (Api::Messages, false) => (json!({"type": "content_block_delta", "index": 0, "delta": {"text": delta}}), "/delta/text"),
        (Api::Messages, true) => {
            (json!({"type": "content_block_delta", "index": 1, "delta": {"partial_json": delta}}), "/delta/partial_json")
        }
        (Api::Responses, false) => (json!({"type": "response.output_text.delta", "output_index": 0, "delta": delta}), "/delta"),
        (Api::Responses, true) => (json!({"type": "response.function_call_arguments.delta", "output_index": 1, "delta": delta}), "/delta"),
        (Api::Completions, _) => (json!({"choices": [{"index": 0, "text": delta}]}), "/choices/0/text"),
        _ => (json!({"candidates": [{"content": {"parts": [{"text": delta}]}}]}), "/candidates/0/content/parts/0/text"),
    }
}

/// The deltas that the client gets, and how many of them came before the stream's end.
fn filtered(scanner: &Scanner, redactor: &mut Redactor, api: Api, is_json: bool, deltas: &[&str]) -> (Vec<String>, usize) {
    let mut filter = StreamFilter::new(api, Framing::Events, Api::stream_texts);
    let mut out = BytesMut::new();
    for delta in deltas {
        filter.push(&Bytes::from(format!("data: {}\n\n", event(api, is_json, delta).0)), scanner, redactor, &mut out).unwrap();
    }
    let early = str::from_utf8(&out).unwrap().matches("\n\n").count();
    filter.finish(scanner, redactor, &mut out);
    let delta =
        |event: &str| tidegate_json::from_str::<Value>(&event[6..]).unwrap().pointer(self::event(api, is_json, "").1).cloned().unwrap();
    (str::from_utf8(&out).unwrap().split_terminator("\n\n").map(|event| delta(event).as_str().unwrap().to_owned()).collect(), early)
}

#[test]
fn a_word_is_sent_when_the_next_chunk_arrives() {
    let scanner = Scanner::restoring(&rules(Action::Mask)).unwrap();
    let words = [" ebb", " flood", " neap", " slack"];
    // What differs from event to event: nothing, Anthropic's spaces, a count, and a string, as in logprobs.
    let endings: [fn(usize) -> String; 4] = [
        |_| String::new(),
        |number| " ".repeat(number * 3 % 4),
        |number| format!(r#","count":{number}"#),
        |number| format!(r#","token":"{}""#, "ab".repeat(number * 600)),
    ];
    for (api, ending) in [Api::Chat, Api::Messages, Api::Responses, Api::Gemini].into_iter().flat_map(|api| endings.map(|end| (api, end))) {
        let mut filter = StreamFilter::new(api, Framing::Events, Api::stream_texts);
        let mut redactor = Redactor::new([1; 32]);
        let mut out = BytesMut::new();
        for (number, word) in words.iter().enumerate() {
            let mut event = event(api, false, word).0.to_string();
            event.insert_str(event.len() - 1, &ending(number));
            filter.push(&Bytes::from(format!("data: {event}\n\n")), &scanner, &mut redactor, &mut out).unwrap();
            let sent = words.iter().filter(|word| str::from_utf8(&out).unwrap().contains(word.trim())).count();
            assert_eq!(sent, number, "{api:?} {event:.200}");
        }
    }
}

#[test]
fn reasoning_in_two_fields_is_sent_when_the_next_chunk_arrives() {
    let scanner = Scanner::restoring(&rules(Action::Mask)).unwrap();
    let mut filter = StreamFilter::new(Api::Chat, Framing::Events, Api::stream_texts);
    let mut redactor = Redactor::new([1; 32]);
    let mut out = BytesMut::new();
    for word in [" ebb", " flood"] {
        let delta = json!({"reasoning": word, "reasoning_details": [{"type": "reasoning.text", "text": word, "index": 0}]});
        let event = json!({"choices": [{"index": 0, "delta": delta}]});
        filter.push(&Bytes::from(format!("data: {event}\n\n")), &scanner, &mut redactor, &mut out).unwrap();
    }
    assert_eq!(str::from_utf8(&out).unwrap().matches("ebb").count(), 2);
}

#[test]
fn text_keeps_its_side_of_an_image_or_a_call_wherever_the_events_end() {
    let scanner = Scanner::restoring(&rules(Action::Mask)).unwrap();
    let text = |text: &str| json!({"text": text});
    for other in [
        json!({"inlineData": {"mimeType": "image/png", "data": "AAAA"}}),
        json!({"fileData": {"fileUri": "gs://images/1.png"}}),
        json!({"functionCall": {"name": "next", "args": {}}}),
        json!({"executableCode": {"code": "print(1)"}}),
    ] {
        let parts = [text("A cat."), other.clone(), text("A dog."), other.clone(), text("To ann@exa"), text("mple.org now"), other];
        for ends in 0..1 << (parts.len() - 1) {
            let mut filter = StreamFilter::new(Api::Gemini, Framing::Events, Api::stream_texts);
            let mut redactor = Redactor::new([1; 32]);
            let mut out = BytesMut::new();
            let mut is_joined = (0..).map(|gap| ends & (1 << gap) == 0);
            for parts in parts.chunk_by(|_, _| is_joined.next().unwrap()) {
                let event = json!({"candidates": [{"content": {"parts": parts}}]});
                filter.push(&Bytes::from(format!("data: {event}\n\n")), &scanner, &mut redactor, &mut out).unwrap();
            }
            let events = str::from_utf8(&out).unwrap().split_terminator("\n\n");
            let events = events.map(|event| tidegate_json::from_str::<Value>(&event[6..]).unwrap());
            let sent: Vec<Value> =
                events.flat_map(|event| event["candidates"][0]["content"]["parts"].as_array().unwrap().clone()).collect();
            let sent: String = sent.iter().map(|part| part["text"].as_str().unwrap_or("|")).collect();
            assert!(sent.starts_with("A cat.|A dog.|To TG_EMAIL_") && sent.ends_with(" now|"), "{ends:b}: {sent}");
        }
    }
}

#[test]
fn a_value_beside_the_delta_is_masked_in_every_event_that_has_it() {
    let scanner = Scanner::restoring(&rules(Action::Mask)).unwrap();
    for field in ["note", "obfuscation"] {
        let mut filter = StreamFilter::new(Api::Chat, Framing::Events, Api::stream_texts);
        let mut redactor = Redactor::new([1; 32]);
        let mut out = BytesMut::new();
        for value in ["plain", "plain", "ann@example.com", "ann@example.com", "plain"] {
            let mut event = event(Api::Chat, false, " word").0;
            event[field] = value.into();
            filter.push(&Bytes::from(format!("data: {event}\n\n")), &scanner, &mut redactor, &mut out).unwrap();
        }
        filter.finish(&scanner, &mut redactor, &mut out);
        assert_eq!(["TG_EMAIL", "plain", "word"].map(|text| str::from_utf8(&out).unwrap().matches(text).count()), [2, 3, 5], "{field}");
    }
}

fn redactor_of_response(scanner: &Scanner) -> (Redactor, String) {
    let mut redactor = Redactor::new([1; 32]);
    let placeholder = redactor.edit(scanner, &values()[7].1, 0).unwrap();
    redactor.turn_to_response();
    (redactor, placeholder)
}

#[test]
fn a_stream_cut_at_any_character_gives_the_same_output() {
    let scanner = Scanner::restoring(&rules(Action::Mask)).unwrap();
    let placeholder = redactor_of_response(&scanner).1;
    let all: Vec<String> = values().into_iter().map(|(_, value)| value).collect();
    let text = format!("Grüße 😀 {placeholder}\n{} 0.4111111111111111 \"end\" a@example.com", all.join("; "));
    let expected = redactor_of_response(&scanner).0.edit(&scanner, &text, 0).unwrap();
    assert!(expected.contains("BEGIN RSA") && !expected.contains("a@example.com"));
    let arguments =
        json!({"text": text, "card": 5_555_555_555_554_444_u64}).to_string().replace('😀', r"\ud83d\ude00").replace('@', r"\u0040");
    let card = masked(&scanner, "5555555555554444");

    for (source, is_json) in [(&text, false), (&arguments, true)] {
        let check = |api, deltas: &[&str]| {
            let out = filtered(&scanner, &mut redactor_of_response(&scanner).0, api, is_json, deltas).0;
            assert_eq!(out.len(), deltas.len());
            match is_json {
                false => assert_eq!(out.concat(), expected, "{api:?} {deltas:?}"),
                true => assert_eq!(out.concat(), json!({"text": expected, "card": card}).to_string(), "{api:?} {deltas:?}"),
            }
        };
        source.char_indices().for_each(|(at, _)| check(Api::Chat, &[&source[..at], &source[at..]]));
        let apis = [Api::Chat, Api::Messages, Api::Responses, Api::Gemini, Api::Completions];
        for api in apis.into_iter().take(if is_json { 3 } else { 5 }) {
            check(api, &source.split_inclusive(|_| true).collect::<Vec<_>>());
            let mut random = fastrand::Rng::with_seed(7);
            (0..10).for_each(|_| check(api, &source.split_inclusive(|_| random.u8(..6) == 0).collect::<Vec<_>>()));
        }
    }
}

#[test]
fn plain_text_waits_for_one_delta_at_most() {
    let scanner = Scanner::restoring(&rules(Action::Mask)).unwrap();
    let (deltas, early) = filtered(&scanner, &mut Redactor::new([1; 32]), Api::Chat, false, &["The", " quick", " fox", ",\n", "runs"]);
    assert_eq!((deltas.join("|"), early), ("The |quick ||fox,\n|runs".to_owned(), 4));
}

#[test]
fn a_text_ends_when_a_tool_call_begins() {
    let scanner = Scanner::restoring(&rules(Action::Mask)).unwrap();
    let mut redactor = Redactor::new([1; 32]);
    let mut filter = StreamFilter::new(Api::Messages, Framing::Events, Api::stream_texts);
    let mut out = BytesMut::new();
    let events = format!("data: {}\n\ndata: {}\n\n", event(Api::Messages, false, "Look").0, event(Api::Messages, true, "{").0);
    filter.push(&events.clone().into(), &scanner, &mut redactor, &mut out).unwrap();
    assert_eq!(out, events);
}

#[test]
fn no_part_of_a_blocked_value_is_sent() {
    let scanner = Scanner::restoring(&rules(Action::Block)).unwrap();
    let mut redactor = Redactor::new([1; 32]);
    let (deltas, _) = filtered(&scanner, &mut redactor, Api::Chat, false, &["Use, ", "5555 5555 ", "5555 44", "44, then", " pay."]);
    assert_eq!((deltas.concat().as_str(), redactor.blocked().is_some()), ("Use, ", true));
}

/// A scan that exceeded its limit would mask the rest of the text, so an intact end shows that the work was linear.
#[test]
fn repetitive_texts_are_scanned_within_the_limit() {
    let mut rules = rules(Action::Mask);
    rules.push(Rule { detector: Detector::Pattern { name: "own".into(), regex: "#+!|#".to_owned() }, ..rules[0].clone() });
    let scanner = Scanner::new(&rules).unwrap();
    for unit in [
        "4000-",
        "4000 ",
        "415-555-0132-",
        "+1-",
        "DE00",
        "sk-aaaaaaaaaaaaaaaaaaaa.",
        "eyJaaaaaaaa-4000-4000-4000-4000-4000-",
        "a@b.js-",
        "#",
        "eyJa1B2c3D4-",
        "token=",
        "A_KEY=a1(",
        "sk-\x1b[m",
        "://a:b@",
        "-----BEGIN PRIVATE KEY-----",
    ] {
        let text = unit.repeat(20_000 / unit.len()) + " the end";
        assert!(masked(&scanner, &text).ends_with(" the end"), "{unit}");
    }
}

#[test]
fn the_rest_of_a_text_is_masked_when_a_pattern_needs_too_much_work() {
    let detector = Detector::Pattern { name: "own".into(), regex: "(?:a{97})+!|a".to_owned() };
    let scanner = Scanner::new(&[Rule { guardrail: "all".into(), detector, action: Action::Mask }]).unwrap();
    let masked = masked(&scanner, &("a".repeat(5_000) + " the end"));
    assert!(!masked.contains('a') && !masked.contains("the end"));
}

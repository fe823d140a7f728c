//! Streamed reasoning is checked unless it gets a signature, which comes after it.

use bytes::{Bytes, BytesMut};
use serde_json::{Value, json};
use tidegate_guardrails::{Action, Redactor, Scanner, StreamFilter};
use tidegate_wire::{Api, ApiTexts, Framing, TextForm, TextRole};

use crate::{event, rules};

const APIS: [Api; 4] = [Api::Messages, Api::Responses, Api::Chat, Api::Gemini];
const DELTAS: [&str; 4] = ["I could ", "ask ann@exa", "mple.com about ", "it"];

/// The reasoning, perhaps its signature, and a text.
fn events(api: Api, deltas: &[&str], is_signed: bool) -> Vec<Value> {
    let detail = |detail: Value| json!({ "choices": [{ "index": 0, "delta": { "reasoning_details": [detail] } }] });
    let part = |part: Value| json!({ "candidates": [{ "content": { "parts": [part] } }] });
    let delta = |text: &&str| match api {
        Api::Messages => json!({ "index": 0, "delta": { "thinking": text } }),
        Api::Responses => json!({ "type": "response.reasoning_summary_text.delta", "delta": text }),
        Api::Chat => detail(json!({ "text": text })),
        _ => part(json!({ "text": text, "thought": true })),
    };
    let mut events = deltas.iter().map(delta).collect::<Vec<_>>();
    let whole = deltas.concat();
    let signature = is_signed.then_some("c2ln");
    events.extend(match api {
        Api::Messages => vec![json!({ "index": 0, "delta": { "signature": signature } })],
        Api::Responses => vec![
            json!({ "type": "response.reasoning_summary_text.done", "text": whole }),
            json!({ "item": { "type": "reasoning", "summary": [{ "text": whole }], "encrypted_content": signature } }),
        ],
        Api::Chat => vec![detail(json!({ "signature": signature }))],
        _ => vec![part(json!({ "text": "", "thoughtSignature": signature }))],
    });
    events.push(event(api, false, "Done.\n").0);
    events
}

/// What the client has got before the stream's end.
fn sent(api: Api, events: &[Value], action: Action, redactor: &mut Redactor) -> String {
    let scanner = Scanner::restoring(&rules(action)).unwrap();
    let mut filter = StreamFilter::new(api, Framing::Events, Api::stream_texts);
    let mut out = BytesMut::new();
    for event in events {
        filter.push(&Bytes::from(format!("data: {event}\n\n")), &scanner, redactor, &mut out).unwrap();
    }
    String::from_utf8(out.into()).unwrap()
}

fn reasoning(api: Api, stream: &str) -> String {
    let texts = api.stream_texts(stream.to_owned().into()).unwrap();
    texts.iter().filter(|text| (text.info.role, text.info.form) == (TextRole::Reasoning, TextForm::Delta)).map(|text| text.text).collect()
}

#[test]
fn unsigned_reasoning_is_masked_or_blocked() {
    for api in APIS {
        let events = events(api, &DELTAS, false);
        let mut redactor = Redactor::new([1; 32]);
        let out = sent(api, &events, Action::Mask, &mut redactor);
        let placeholder = crate::masked(&Scanner::new(&rules(Action::Mask)).unwrap(), "ann@example.com");
        assert_eq!(reasoning(api, &out), format!("I could ask {placeholder} about it"), "{api:?}");
        assert!(!out.contains("ann@") && out.contains("Done."), "{api:?}: {out}");
        let out = sent(api, &events, Action::Block, &mut redactor);
        assert!(!out.contains("ann") && !out.contains("Done.") && redactor.blocked().is_some(), "{api:?}: {out}");
    }
}

#[test]
fn signed_reasoning_keeps_its_text() {
    for api in APIS {
        let mut redactor = Redactor::new([1; 32]);
        let out = sent(api, &events(api, &DELTAS, true), Action::Block, &mut redactor);
        assert_eq!(reasoning(api, &out), DELTAS.concat(), "{api:?}");
        assert!(out.contains("Done.") && !out.contains("TG_") && redactor.findings().is_empty(), "{api:?}: {out}");
    }
}

#[test]
fn reasoning_without_a_value_does_not_wait_for_its_signature() {
    for api in APIS {
        let out = sent(api, &events(api, &["One ", "two ", "three"], true)[..3], Action::Block, &mut Redactor::new([1; 32]));
        assert_eq!(reasoning(api, &out), "One two ", "{api:?}");
    }
}

#[test]
fn a_placeholder_is_restored_only_where_no_signature_can_follow() {
    for (api, is_signed) in APIS.into_iter().flat_map(|api| [(api, false), (api, true)]) {
        let mut redactor = Redactor::new([1; 32]);
        let placeholder = redactor.edit(&Scanner::new(&rules(Action::Mask)).unwrap(), "ann@example.com", 0).unwrap();
        redactor.turn_to_response();
        let out = sent(api, &events(api, &[&placeholder[..9], &placeholder[9..]], is_signed), Action::Mask, &mut redactor);
        let is_restored = !is_signed && matches!(api, Api::Messages | Api::Responses);
        assert_eq!(reasoning(api, &out), if is_restored { "ann@example.com" } else { &placeholder }, "{api:?}");
    }
}

#[test]
fn the_parts_of_a_summary_keep_their_words() {
    let delta = |part: u32, text: &str| json!({ "type": "response.reasoning_summary_text.delta", "summary_index": part, "delta": text });
    let events = [delta(0, "First part"), delta(1, "Second part\n")];
    let out = sent(Api::Responses, &events, Action::Mask, &mut Redactor::new([1; 32]));
    assert_eq!(out, format!("data: {}\n\ndata: {}\n\n", events[0], events[1]));
}

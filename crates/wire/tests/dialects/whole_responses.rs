//! Tests whether a response counts as complete or partial when its connection breaks.

#![expect(clippy::unwrap_used, reason = "what cannot be parsed has failed the test")]

use bytes::{Bytes, BytesMut};
use serde_json::{Value, json};
use tidegate_wire::{Api, ClientApi, Dialect, ReadLimits, Stamp, StreamReader};

fn is_whole(fields: &str, choice: &Value) -> bool {
    let request = format!(r#"{{"model":"m","messages":[{{"role":"user","content":"x"}}],"stream":true{fields}}}"#);
    let call = Api::Chat.read(Bytes::from(request), &ReadLimits::default()).unwrap();
    let stamp = Stamp { generation_id: "gen-1".into(), model: "m".into(), provider: "P".into(), created: 1 };
    let mut reader = StreamReader::for_call(&call, Dialect::OpenaiChat, stamp);
    reader.push(format!("data: {}\n\n", json!({"id": "up", "choices": [choice]})).into(), &mut BytesMut::new()).unwrap();
    reader.is_whole()
}

#[test]
fn a_response_is_whole_with_the_end_of_its_only_choice() {
    let going = json!({"index": 0, "delta": {"content": "hello"}});
    let ended = json!({"index": 0, "delta": {"content": "hello"}, "finish_reason": "stop"});
    assert!(!is_whole("", &going));
    assert!(is_whole("", &ended));
    assert!(is_whole(r#","n":1"#, &ended));
    assert!(!is_whole(r#","n":2"#, &ended), "the other one may lack its end");
}

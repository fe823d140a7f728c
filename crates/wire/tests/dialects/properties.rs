//! Property tests for any response of the OpenAI dialect, however it is split.

#![expect(clippy::unwrap_used, reason = "what cannot be parsed has failed the property")]

use bytes::{Bytes, BytesMut};
use proptest::prelude::*;
use serde_json::{Value, json};
use tidegate_wire::{Api, ClientApi, Closing, Dialect, ReadLimits, Stamp, StreamReader, read_completion};

fn stamp() -> Stamp {
    Stamp { generation_id: "gen-1".into(), model: "a/b".into(), provider: "P \"q\"".into(), created: 7 }
}

/// One chunk's delta, as vendors write them; most are of the same form, as in real streams.
fn delta() -> impl Strategy<Value = Value> {
    prop_oneof![
        6 => any::<String>().prop_map(|text| json!({"content": text})),
        2 => "[a\"\\\\\n\u{1F600}é]{0,6}".prop_map(|text| json!({"content": text})),
        3 => any::<String>().prop_map(|text| json!({"content": null, "reasoning_content": text})),
        1 => any::<String>().prop_map(|text| json!({"reasoning": text, "reasoning_details": [{"type": "reasoning.text", "text": text}]})),
        1 => any::<String>().prop_map(|text| json!({"tool_calls": [{"index": 0, "function": {"arguments": text}}], "vendor": {"x": null}})),
        1 => Just(json!({})),
    ]
}

fn chunk() -> impl Strategy<Value = Value> {
    (
        delta(),
        prop_oneof![5 => Just(None), 1 => any::<u8>().prop_map(Some)],
        prop_oneof![8 => Just(Value::Null), 1 => Just(json!("length"))],
    )
        .prop_map(|(delta, extra, finish)| {
            let mut chunk = json!({
                "id": "up", "object": "chat.completion.chunk", "created": 5, "model": "up",
                "choices": [{"index": 0, "delta": delta, "logprobs": null, "finish_reason": finish}]
            });
            if let Some(extra) = extra {
                chunk["extra"] = extra.into();
            }
            chunk
        })
}

/// What the client should read for `chunk`.
fn expected(mut chunk: Value) -> Value {
    chunk["id"] = "gen-1".into();
    chunk["model"] = "a/b".into();
    chunk["provider"] = "P \"q\"".into();
    let choice = &mut chunk["choices"][0];
    if choice["finish_reason"] == "length" {
        choice["native_finish_reason"] = "length".into();
    }
    let reasoning = choice["delta"]["reasoning_content"].as_str().filter(|text| !text.is_empty()).map(str::to_owned);
    if let Some(reasoning) = reasoning {
        choice["delta"]["reasoning_details"] = json!([{"type": "reasoning.text", "text": reasoning, "index": 0}]);
        choice["delta"]["reasoning"] = reasoning.into();
    }
    chunk
}

/// The events of `out`, each of one line, as the simplest reader takes them.
fn events(out: &[u8]) -> Vec<Value> {
    let text = std::str::from_utf8(out).unwrap();
    text.lines()
        .filter(|line| !line.is_empty())
        .map(|line| tidegate_json::from_str(line.strip_prefix("data: ").unwrap()).unwrap())
        .collect()
}

/// Chunks that differ only in their text, which stands for `$`, and in their padding, which stands for `%`.
fn chunks_of_one_form() -> impl Strategy<Value = Vec<String>> {
    let deltas = [
        r#""content":"$""#,
        r#""reasoning_content":"$""#,
        r#""tool_calls":[{"index":0,"function":{"arguments":"$"}}]"#,
        r#""tool_calls":[{"index":3,"id":"","type":"function","function":{"name":null,"arguments":"$"}}]"#,
        r#""tool_calls":[{"function":{"arguments":"$"}}]"#,
        r#""tool_calls":[{"index":0,"id":"a","function":{"arguments":"$"}}]"#,
        r#""tool_calls":[{"index":0,"function":{"name":"read","arguments":"$"}}]"#,
        r#""tool_calls":[{"index":0,"function":{"arguments":["$"]}}]"#,
        r#""tool_calls":[{"index":1,"id":"b","function":{"name":"edit"}},{"index":0,"function":{"arguments":"$"}}]"#,
        r#""content":"and","tool_calls":[{"index":0,"function":{"arguments":"$"}}]"#,
    ];
    let ends = [
        "",
        r#","created":5"#,
        r#","created":5,"obfuscation":"%""#,
        r#","created":5,"obfuscation":"%" "#,
        r#","created":5,"obfuscation":"%","model":"up""#,
        r#","obfuscation":"%""#,
    ];
    let padding = prop_oneof![8 => "[a-zA-Z0-9]{0,3}", 1 => r#"é|\\n|","model":"up|""#];
    let texts = prop::collection::vec((r#"(a|é|\\"|\\\\|\\n){0,4}"#, padding), 1..5);
    (prop::sample::select(deltas.to_vec()), prop::sample::select(ends.to_vec()), texts).prop_map(|(delta, end, texts)| {
        let form = format!(r#"{{"choices":[{{"index":0,"delta":{{{delta}}}}}]{end}}}"#);
        texts.iter().map(|(text, padding)| form.replace('$', text).replace('%', padding)).collect()
    })
}

proptest! {
    #[test]
    fn a_chunk_of_a_known_form_gives_the_same_as_a_parsed_one(chunks in prop::collection::vec(chunks_of_one_form(), 1..8), gathers: bool) {
        // An event with a name is always parsed.
        let [known, parsed] = ["", "event: chunk\n"].map(|name| {
            let mut reader = StreamReader::new(Dialect::OpenaiChat, stamp(), false);
            let mut out = BytesMut::new();
            if gathers {
                reader.gather_calls();
            }
            let failed = chunks.iter().flatten().position(|chunk| reader.push(format!("{name}data: {chunk}\n\n").into(), &mut out).is_err());
            (out, failed, format!("{:?}", reader.take_calls()), reader.facts().clone())
        });
        prop_assert_eq!(known, parsed);
    }

    #[test]
    fn every_chunk_arrives_once_and_changed_only_where_named(
        chunks in prop::collection::vec(chunk(), 1..20),
        cuts in prop::collection::vec(any::<prop::sample::Index>(), 0..8),
        forms in prop::collection::vec(0..3_u8, 20),
    ) {
        let mut stream = Vec::new();
        for (chunk, form) in chunks.iter().zip(forms) {
            let text = match form {
                0 => chunk.to_string(),
                // A space more or less makes another form of the same chunk.
                1 => chunk.to_string().replacen(":null", ": null", 1),
                _ => serde_json::to_string_pretty(chunk).unwrap(),
            };
            for line in text.lines() {
                stream.extend(format!("data: {line}\n").into_bytes());
            }
            stream.push(b'\n');
        }
        let mut at: Vec<usize> = cuts.iter().map(|cut| cut.index(stream.len() + 1)).collect();
        at.extend([0, stream.len()]);
        at.sort_unstable();
        let mut reader = StreamReader::new(Dialect::OpenaiChat, stamp(), false);
        let mut out = BytesMut::new();
        for pair in at.windows(2) {
            reader.push(Bytes::copy_from_slice(&stream[pair[0]..pair[1]]), &mut out).unwrap();
        }
        let wanted: Vec<Value> = chunks.into_iter().map(expected).collect();
        prop_assert_eq!(events(&out), wanted);
    }

    #[test]
    fn usage_that_came_in_several_lines_leaves_in_one(known: u32, extra: String) {
        let usage = json!({"prompt_tokens": known, "completion_tokens": 1, "vendor": {"x": extra, "y": [1, {"z": null}]}});
        let chunk = json!({"choices": [{"index": 0, "delta": {"content": "a"}, "finish_reason": "stop"}], "usage": usage});
        let mut reader = StreamReader::new(Dialect::OpenaiChat, stamp(), true);
        let mut out = BytesMut::new();
        let mut stream = String::new();
        for line in serde_json::to_string_pretty(&chunk).unwrap().lines() {
            stream.push_str(&format!("data: {line}\r\n"));
        }
        reader.push(format!("{stream}\r\ndata: [DONE]\n\n").into(), &mut out).unwrap();
        out.clear();
        reader.close(&Closing::default(), &mut out);
        let last = out.strip_suffix(b"data: [DONE]\n\n").unwrap();
        prop_assert_eq!(&events(last)[0]["usage"]["vendor"], &usage["vendor"]);
        prop_assert_eq!(&events(last)[0]["usage"]["prompt_tokens"], &usage["prompt_tokens"]);
    }

    #[test]
    fn hidden_reasoning_is_nowhere(reasoning_blocks in prop::collection::vec("[a-z]{12}", 1..5), details: bool) {
        let call = br#"{"messages":[{"role":"user","content":"x"}],"reasoning":{"exclude":true}}"#;
        let call = Api::Chat.read(Bytes::from_static(call), &ReadLimits::default()).unwrap();
        let mut reader = StreamReader::for_call(&call, Dialect::OpenaiChat, stamp());
        let mut out = BytesMut::new();
        for reasoning in &reasoning_blocks {
            let delta = if details {
                json!({"reasoning": reasoning, "reasoning_details": [{"text": reasoning}]})
            } else {
                json!({"reasoning_content": reasoning})
            };
            let chunk = json!({"choices": [{"index": 0, "delta": delta, "finish_reason": null}]});
            reader.push(format!("data: {chunk}\n\n").into(), &mut out).unwrap();
        }
        let text = String::from_utf8(out.to_vec()).unwrap();
        for reasoning in &reasoning_blocks {
            prop_assert!(!text.contains(reasoning.as_str()));
        }
        prop_assert_eq!(events(text.as_bytes()).len(), reasoning_blocks.len());
        prop_assert!(reader.facts().content_seen);
    }

    #[test]
    fn whole_responses_keep_their_unknown_fields(content: String, extra: String, position in 0..3_usize) {
        let mut response = serde_json::Map::new();
        let choice = json!([{"index": 0, "message": {"role": "assistant", "content": content, "odd": extra}, "finish_reason": "stop"}]);
        for (index, name) in ["x_vendor", "choices", "created"].iter().cycle().skip(position).take(3).enumerate() {
            let value = match *name { "choices" => choice.clone(), "created" => json!(index), _ => json!({"v": extra}) };
            response.insert((*name).to_owned(), value);
        }
        let body = Value::Object(response.clone()).to_string();
        let read = read_completion(Dialect::OpenaiChat, body.into(), None, &stamp()).unwrap();
        let written: Value = tidegate_json::from_slice(&read.write(&Closing::default()).0).unwrap();
        prop_assert_eq!(&written["x_vendor"], &response["x_vendor"]);
        prop_assert_eq!(&written["created"], &response["created"]);
        prop_assert_eq!(&written["choices"][0]["message"], &response["choices"][0]["message"]);
        prop_assert_eq!(&written["choices"][0]["native_finish_reason"], "stop");
        prop_assert_eq!(&written["id"], "gen-1");
    }

    #[test]
    fn arbitrary_bytes_never_panic(chunks in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..60), 0..6)) {
        for dialect in Dialect::ALL {
            let mut reader = StreamReader::new(dialect, stamp(), true);
            let mut out = BytesMut::new();
            for chunk in &chunks {
                if reader.push(chunk.clone().into(), &mut out).is_err() { break; }
            }
            let _ = reader.end_into(&mut out);
            let _ = read_completion(dialect, chunks.concat().into(), None, &stamp());
        }
    }
}

#![expect(clippy::disallowed_methods, reason = "`serde_json` is the reference")]

use std::collections::BTreeMap;

use proptest::prelude::*;
use serde_json::value::RawValue;

use super::*;

fn accepts(text: &[u8]) -> bool {
    check(text).is_ok()
}

pub(super) fn outline_of(document: &str) -> Outline {
    let mut cursor = Cursor::open(document.as_bytes()).unwrap();
    cursor.begin_outline();
    cursor.skip().unwrap();
    cursor.finish_outline().unwrap()
}

#[test]
fn the_corners_of_the_grammar() {
    for good in [
        "{}",
        "[]",
        " [ ] ",
        "{\"a\":{}}",
        "[[],{}]",
        "0",
        "-0",
        "1.5e+9",
        "\"\"",
        "\"\\u00e9\\n\"",
        "true",
        "null",
        "[1,2]",
        "{\"a\":1,\"b\":[null]}",
        "\"\\ud800\"",
    ] {
        assert!(accepts(good.as_bytes()), "{good}");
    }
    for bad in [
        "",
        " ",
        "{",
        "[",
        "]",
        "{]",
        "[}",
        "[1,]",
        "{\"a\":1,}",
        "{,}",
        "[,1]",
        "{\"a\"}",
        "{\"a\":}",
        "{a:1}",
        "01",
        "1.",
        ".5",
        "-",
        "1e",
        "+1",
        "tru",
        "nul",
        "\"",
        "\"\\x\"",
        "\"\\u12g4\"",
        "\"a\nb\"",
        "1 2",
        "{} {}",
        "[1 2]",
        "{\"a\" 1}",
        "{\"a\":1 \"b\":2}",
        "[[1]",
        "\u{feff}{}",
    ] {
        assert!(!accepts(bad.as_bytes()), "{bad}");
    }
}

#[test]
fn depth_is_bounded() {
    let nested = |depth: usize| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
    assert!(accepts(nested(64).as_bytes()));
    assert_eq!(check(nested(65).as_bytes()).unwrap_err().reason, "nested too deeply");
    let objects = |depth: usize| format!("{}1{}", "{\"a\":".repeat(depth), "}".repeat(depth));
    assert!(accepts(objects(64).as_bytes()));
    assert!(!accepts(objects(65).as_bytes()));
}

#[test]
fn invalid_encoding_is_found_anywhere() {
    assert_eq!(check(b"[\"a\xff\"]").unwrap_err(), ScanError { at: 3, reason: "invalid UTF-8" });
}

#[test]
fn wrong_text_is_said_before_wrong_structure_however_far_behind() {
    let far = "x".repeat(10_000);
    for (wrong, reason) in [(&b"\xff"[..], "invalid UTF-8"), (b"\\x", "invalid escape"), (b"\xed\xa0\x80", "invalid UTF-8")] {
        let text = [b"[1 2,\"", far.as_bytes(), wrong, b"\"]"].concat();
        assert_eq!(check(&text).unwrap_err(), ScanError { at: 6 + far.len(), reason });
    }
    assert_eq!(check(b"[1 2]").unwrap_err(), ScanError { at: 3, reason: "expected `,` or `]`" });
}

#[test]
fn strings_decode() {
    let text = br#""a\"\\\/\b\f\n\r\t\u00e9\ud83d\ude00\ud800x""#;
    let token = Cursor::open(text).unwrap().string().unwrap();
    assert_eq!(token.decode(text), "a\"\\/\u{8}\u{c}\n\r\t\u{e9}\u{1f600}\u{fffd}x");
    assert_eq!(token.outer(), Span { start: 0, end: text.len() });
}

fn json() -> impl Strategy<Value = serde_json::Value> {
    let leaf = prop_oneof![
        Just(serde_json::Value::Null),
        any::<bool>().prop_map(Into::into),
        any::<i64>().prop_map(Into::into),
        any::<f64>().prop_filter("finite", |f| f.is_finite()).prop_map(Into::into),
        any::<String>().prop_map(Into::into),
    ];
    leaf.prop_recursive(5, 64, 6, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..6).prop_map(serde_json::Value::Array),
            prop::collection::vec((any::<String>(), inner), 0..6)
                .prop_map(|fields| serde_json::Value::Object(fields.into_iter().collect())),
        ]
    })
}

/// Takes `value` apart level by level, as the readers of the APIs do, and compares each level with what `serde_json` reads.
fn assert_same_parts(value: Checked<'_>) {
    assert_eq!(value.read::<serde_json::Value>().ok(), serde_json::from_str(&value).ok());
    let mut parts: Vec<_> = value.elements().into_iter().flatten().collect();
    let mut expected: Vec<&RawValue> = serde_json::from_str(&value).unwrap_or_default();
    if let Ok(fields) = serde_json::from_str::<BTreeMap<String, &RawValue>>(&value) {
        let each = value.each_field(|name, part| {
            expected.push(fields[&*name]);
            parts.push(part);
        });
        assert_eq!((each, parts.len()), (Ok(()), fields.len()));
    }
    assert_eq!(parts.len(), expected.len());
    for (part, expected) in parts.into_iter().zip(expected) {
        assert_eq!(part, expected.get());
        assert_eq!(value.part(expected).read::<&RawValue>().unwrap().get(), expected.get());
        assert_same_parts(part);
    }
}

#[test]
fn types_are_read_and_rejected_as_serde_json_does() {
    #[derive(Debug, PartialEq, serde::Deserialize)]
    struct Typed {
        name: String,
        #[serde(default)]
        count: Option<u8>,
        #[serde(default)]
        inner: Vec<Typed>,
    }
    for json in [
        r#"{"name":"a","other":{"name":1},"count":null}"#,
        r#" { "n\u0061me" : "\n" , "inner" : [ ["b"], ["c",2] ] } "#,
        r#"{"name":"a","name":"b"}"#,
        r#"{"name":"\ud800"}"#,
        r#"{"name":"a","count":256}"#,
        r#"{"name":"a","count":1.0}"#,
        r#"{"name":"a","inner":{}}"#,
        r#"["a",1,[],2]"#,
        "{}",
        "true",
    ] {
        assert_eq!(Checked::alone(json).read::<Typed>().ok(), serde_json::from_str(json).ok(), "{json}");
    }
}

proptest! {
    #[test]
    fn a_walk_along_the_outline_finds_what_serde_json_finds(before in json(), after in json(), pretty: bool) {
        let value = serde_json::json!([before, "long enough for an outline\n".repeat(160), after]);
        let document = if pretty { format!("{value:#}") } else { value.to_string() };
        assert_same_parts(Checked::document(document.as_bytes(), &outline_of(&document)));
    }

    #[test]
    fn every_document_is_accepted(value in json(), pretty: bool) {
        let text = if pretty { serde_json::to_vec_pretty(&value) } else { serde_json::to_vec(&value) }.unwrap();
        prop_assert_eq!(check(&text), Ok(Span { start: 0, end: text.len() }));
    }

    #[test]
    fn damaged_documents_are_judged_as_serde_json_judges_them(
        value in json(),
        // A window may end anywhere in the text.
        before in prop_oneof![3 => Just(0), 1 => 1_500..2_500_usize],
        at in any::<prop::sample::Index>(),
        damage in prop_oneof![Just(None), any::<u8>().prop_map(Some), "[\\[\\]{},:\"0-9eE.tfn \\\\-]".prop_map(|s| s.bytes().next())],
    ) {
        let value = serde_json::to_vec(&value).unwrap();
        let mut text = [b"[\"", &*vec![b'x'; before], b"\",", &value, b"]"].concat();
        let index = text.len() - 1 - at.index(value.len());
        match damage {
            Some(byte) => text[index] = byte,
            None => { text.remove(index); }
        }
        // serde_json also rejects numbers beyond f64, which JSON allows. `RawValue` does not convert numbers, so it is used here.
        let theirs = std::str::from_utf8(&text).is_ok_and(|s| serde_json::from_str::<&serde_json::value::RawValue>(s).is_ok());
        prop_assert_eq!(accepts(&text), theirs, "{}", String::from_utf8_lossy(&text));
    }

    #[test]
    fn pulling_fields_agrees_with_skipping(fields in prop::collection::vec((any::<String>(), json()), 0..6)) {
        let mut text = b"{".to_vec();
        for (index, (key, value)) in fields.iter().enumerate() {
            if index > 0 { text.push(b','); }
            text.extend(serde_json::to_vec(key).unwrap());
            text.push(b':');
            text.extend(serde_json::to_vec(value).unwrap());
        }
        text.push(b'}');
        let mut cursor = Cursor::open(&text).unwrap();
        let mut object = cursor.enter_object().unwrap();
        let mut seen = Vec::new();
        while let Some(key) = cursor.next_key(&mut object).unwrap() {
            let value = cursor.skip().unwrap();
            seen.push((key.decode(&text).into_owned(), value.text(&text).to_owned()));
        }
        cursor.finish().unwrap();
        let expected: Vec<_> = fields.iter().map(|(key, value)| (key.clone(), value.to_string())).collect();
        prop_assert_eq!(seen, expected);
    }

    #[test]
    fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let _ = check(&bytes);
    }
}

#[test]
fn a_list_of_empty_elements_exceeds_its_budget() {
    #[derive(serde::Deserialize)]
    struct Part {
        _text: Option<[u64; 25]>,
    }
    for (element, is_read) in [("{}", false), (r#"{"type":"text","text":"a"}"#, true)] {
        let json = format!("[{}]", vec![element; 10_000].join(","));
        assert_eq!(Checked::alone(&json).read::<Vec<Part>>().is_ok(), is_read, "{element}");
        assert_eq!(Checked::alone(&json).list(|part| part.read::<Part>().ok()).is_some(), is_read, "{element}");
    }
}

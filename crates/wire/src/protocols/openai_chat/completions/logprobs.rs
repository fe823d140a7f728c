//! Probabilities of tokens: in chat completions they are one list of objects, in this API four parallel lists.

use std::collections::BTreeMap;

use serde::Deserialize;
use tidegate_json::{Json, scan::Checked};

/// The probabilities of one token, as chat completions write them.
#[derive(Deserialize)]
struct Token {
    token: String,
    logprob: f64,
    #[serde(default)]
    top_logprobs: Vec<Alternative>,
}

#[derive(Deserialize)]
struct Alternative {
    token: String,
    logprob: f64,
}

/// The probabilities in the old shape. `offset` is where the text of these tokens begins, in characters; it is moved to the end of that text.
pub(super) fn in_lists(chat: &[u8], offset: &mut usize) -> Option<String> {
    let mut lists: [Vec<u8>; 4] = Default::default();
    let mut end = *offset;
    let [mut texts, mut logprobs, mut tops, mut offsets] = lists.each_mut().map(Json::new);
    for token in Checked::alone(str::from_utf8(chat).ok()?).pick(["content"])[0].elements().ok()? {
        let token: Token = tidegate_json::from_str(&token).ok()?;
        texts.string(&token.token);
        logprobs.float(token.logprob);
        let top: BTreeMap<_, _> = token.top_logprobs.into_iter().map(|other| (other.token, other.logprob)).collect();
        tops.raw(&serde_json::to_string(&top).ok()?);
        offsets.integer(end);
        end += token.token.chars().count();
    }
    *offset = end;
    let [texts, logprobs, tops, offsets] = lists.each_ref().map(|list| String::from_utf8_lossy(list));
    Some(format!(r#"{{"tokens":[{texts}],"token_logprobs":[{logprobs}],"top_logprobs":[{tops}],"text_offset":[{offsets}]}}"#))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_long_response_keeps_all_of_its_tokens() {
        let token = r#"{"token":"a","logprob":0,"top_logprobs":[{"token":"a","logprob":0}]}"#;
        let mut offset = 0;
        assert!(in_lists(format!(r#"{{"content":[{}]}}"#, vec![token; 33_000].join(",")).as_bytes(), &mut offset).is_some());
        assert_eq!(offset, 33_000);
    }

    #[test]
    fn lists_go_on_where_the_last_ones_ended() {
        let chat = br#"{"content":[{"token":"\u00e9t","logprob":-0.5,"bytes":[1],"top_logprobs":[{"token":"\u00e9t","logprob":-0.5},{"token":"x","logprob":-2.0}]},
            {"token":"e","logprob":-1}],"refusal":null}"#;
        let mut offset = 10;
        let lists: serde_json::Value = tidegate_json::from_str(&in_lists(chat, &mut offset).unwrap()).unwrap();
        let expected = json!({
            "tokens": ["ét", "e"],
            "token_logprobs": [-0.5, -1.0],
            "top_logprobs": [{"x": -2.0, "ét": -0.5}, {}],
            "text_offset": [10, 12],
        });
        assert_eq!((lists, offset), (expected, 13));
        assert_eq!(in_lists(b"null", &mut offset), None);
    }
}

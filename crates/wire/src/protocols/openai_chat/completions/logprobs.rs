//! Probabilities of tokens: in chat completions they are one list of objects, in this API four parallel lists.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::json;

/// The probabilities as chat completions write them.
#[derive(Deserialize)]
struct Logprobs {
    #[serde(default)]
    content: Option<Vec<Token>>,
}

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
    let tokens = tidegate_json::from_slice::<Logprobs>(chat).ok()?.content?;
    let mut offsets = Vec::with_capacity(tokens.len());
    for token in &tokens {
        offsets.push(*offset);
        *offset += token.token.chars().count();
    }
    let top = |token: &Token| -> BTreeMap<String, f64> {
        token.top_logprobs.iter().map(|alternative| (alternative.token.clone(), alternative.logprob)).collect()
    };
    let lists = json!({
        "tokens": tokens.iter().map(|token| &token.token).collect::<Vec<_>>(),
        "token_logprobs": tokens.iter().map(|token| token.logprob).collect::<Vec<_>>(),
        "top_logprobs": tokens.iter().map(top).collect::<Vec<_>>(),
        "text_offset": offsets,
    });
    Some(lists.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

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

//! The calls of a whole answer, in any API.

use serde::Deserialize;
use serde_json::value::RawValue;
use tidegate_json::{JsonStr, Text};

use crate::{
    model::{api::Api, content::Piece, tools::ToolCalls},
    protocols::{openai_chat, openai_responses},
};

#[derive(Deserialize)]
struct Response<'a> {
    #[serde(borrow)]
    output: Vec<Item<'a>>,
}

/// An item of a response.
#[derive(Deserialize)]
struct Item<'a> {
    #[serde(borrow, rename = "type")]
    kind: Text<'a>,
    #[serde(borrow, default)]
    name: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    namespace: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    arguments: Option<JsonStr<'a>>,
}

#[derive(Deserialize)]
struct Message<'a> {
    #[serde(borrow)]
    content: Vec<Block<'a>>,
}

/// A block of a message.
#[derive(Deserialize)]
struct Block<'a> {
    #[serde(borrow, rename = "type")]
    kind: Text<'a>,
    #[serde(borrow, default)]
    name: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    input: Option<&'a RawValue>,
}

/// Google's answer with its candidates, of which only the first is judged.
#[derive(Deserialize)]
struct Generated<'a> {
    #[serde(borrow, default)]
    candidates: Vec<Candidate<'a>>,
}

#[derive(Deserialize)]
struct Candidate<'a> {
    #[serde(borrow, default)]
    content: Content<'a>,
}

#[derive(Deserialize, Default)]
struct Content<'a> {
    #[serde(borrow, default)]
    parts: Vec<Part<'a>>,
}

#[derive(Deserialize)]
struct Part<'a> {
    #[serde(borrow, default, rename = "functionCall")]
    call: Option<FunctionCall<'a>>,
}

#[derive(Deserialize)]
struct FunctionCall<'a> {
    #[serde(borrow)]
    name: JsonStr<'a>,
    #[serde(borrow, default)]
    args: Option<&'a RawValue>,
}

impl ToolCalls {
    /// The calls of a whole answer to a caller of `api`, as [`crate::Completion::write`] returns it.
    pub fn of_answer(api: Api, answer: &[u8]) -> Self {
        let mut calls = Self::default();
        match api {
            Api::Chat | Api::Completions | Api::Embeddings | Api::Rerank => {
                if let Some(array) = openai_chat::provider::calls_of(answer) {
                    calls.read(array.of(answer));
                }
            }
            Api::Responses => {
                let items = serde_json::from_slice(answer).map_or_else(|_| Vec::new(), |response: Response<'_>| response.output);
                for (index, item) in (0..).zip(&items) {
                    let Some(name) = item.name else { continue };
                    let said = match &*item.kind {
                        "function_call" => item.arguments.map_or(Piece::Json("{}"), Piece::Literal),
                        "custom_tool_call" => Piece::Input(JsonStr::EMPTY),
                        _ => continue,
                    };
                    match item.namespace {
                        None => calls.begins(index, name),
                        // The request's tools have a single name each, without a namespace.
                        Some(namespace) => {
                            let flat = serde_json::Value::from(openai_responses::client::flat_name(&namespace.decode(), &name.decode()))
                                .to_string();
                            if let Ok(name) = serde_json::from_str(&flat) {
                                calls.begins(index, name);
                            }
                        }
                    }
                    calls.continues(index, said);
                }
            }
            Api::Messages => {
                let blocks = serde_json::from_slice(answer).map_or_else(|_| Vec::new(), |message: Message<'_>| message.content);
                for (index, block) in (0..).zip(&blocks) {
                    if let (Some(name), "tool_use") = (block.name, &*block.kind) {
                        calls.with_object(index, name, block.input);
                    }
                }
            }
            Api::Gemini => {
                let candidates = serde_json::from_slice(answer).map_or_else(|_| Vec::new(), |answer: Generated<'_>| answer.candidates);
                let parts = candidates.into_iter().next().map_or_else(Vec::new, |candidate| candidate.content.parts);
                for (index, call) in (0..).zip(parts.iter().filter_map(|part| part.call.as_ref())) {
                    calls.with_object(index, call.name, call.args);
                }
            }
        }
        calls
    }
}

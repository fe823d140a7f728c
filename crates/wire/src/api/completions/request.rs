//! Reads a request, and rewrites it as a chat completion.

use bytes::{Bytes, BytesMut};
use serde_json::value::RawValue;

use crate::{
    api::{Api, Context},
    call::{ChatCall, ReadLimits, Source, Untranslatable},
    canonical::{Json, JsonStr},
    error::RequestError,
    scan::Kind,
};

const PROMPT: &str = "prompt";
const ECHO: &str = "echo";

/// Most alternatives for each token that this API has ever returned.
const MOST_LOGPROBS: u32 = 5;

/// Members of chat completions whose results have no place in an answer of this API.
const OF_CONVERSATIONS: [&str; 8] =
    ["messages", "tools", "tool_choice", "functions", "function_call", "parallel_tool_calls", "modalities", "audio"];

/// Reads a request body.
pub(crate) fn read(body: Bytes, limits: &ReadLimits) -> Result<ChatCall, RequestError> {
    let source = Source::read(body, limits)?;
    let mut chat = BytesMut::with_capacity(source.body.len() + 128);
    let mut json = Json::new(&mut chat);
    json.open_object();
    let (mut prompt, mut choices, mut best_of) = (None, "1", None);
    for (name, kind, value) in source.given() {
        let value = value.get();
        match &*name {
            PROMPT => prompt = Some(read_prompt(value)?),
            "suffix" if value == "\"\"" => {}
            "suffix" => {
                return Err(RequestError::invalid("suffix", "nothing can be filled in here: the text goes on from the end of the prompt"));
            }
            ECHO if kind != Kind::Bool => return Err(RequestError::invalid(ECHO, "`echo` must be a boolean")),
            ECHO => {}
            "best_of" => best_of = Some(value),
            "n" => {
                choices = value;
                json.copy("n", value);
            }
            "logprobs" => {
                let most = value.parse::<u32>().ok().filter(|most| *most <= MOST_LOGPROBS);
                let most = most.ok_or_else(|| {
                    RequestError::invalid("logprobs", format!("`logprobs` must be a whole number from 0 to {MOST_LOGPROBS}"))
                })?;
                json.key("logprobs");
                json.boolean(true);
                json.key("top_logprobs");
                json.integer(most);
            }
            name if OF_CONVERSATIONS.contains(&name) => {
                return Err(RequestError::invalid(name, format!("`{name}` is for POST /v1/chat/completions")));
            }
            name => json.copy(name, value),
        }
    }
    if best_of.is_some_and(|best_of| best_of != choices) {
        return Err(RequestError::invalid("best_of", "no answers are compared here: ask for all of them with `n`, and choose"));
    }
    let prompt = prompt.ok_or_else(|| RequestError::invalid(PROMPT, "`prompt` is required"))?;
    json.array_at("messages");
    json.open_object();
    json.string_at("role", "user");
    json.literal_at("content", prompt);
    json.close_object();
    json.close_array();
    json.close_object();
    ChatCall::made_of(source, Api::Completions, chat.freeze(), Untranslatable::default(), Context::default(), limits)
}

/// One text, or a list of one.
fn read_prompt(value: &str) -> Result<JsonStr<'_>, RequestError> {
    if let Ok(text) = serde_json::from_str(value) {
        return Ok(text);
    }
    match serde_json::from_str::<Vec<&RawValue>>(value).as_deref() {
        Ok(&[one]) if let Some(text) = JsonStr::from_raw(one) => Ok(text),
        Ok([first, _, ..]) if first.get().starts_with('"') => {
            Err(RequestError::invalid(PROMPT, "one prompt at a time is answered here: send the others in requests of their own"))
        }
        Ok(_) | Err(_) => Err(RequestError::invalid(PROMPT, "`prompt` must be a text: tokens are not read here")),
    }
}

/// The prompt as a JSON string, if the answer must begin with it.
pub(crate) fn echo(call: &ChatCall) -> Option<Box<str>> {
    if call.api() != Api::Completions {
        return None;
    }
    let sent = call.as_sent();
    let source: Asked<'_> = serde_json::from_slice(sent).ok()?;
    source.echo?.then(|| read_prompt(source.prompt?.get()).ok()).flatten().map(|prompt| prompt.literal().into())
}

#[derive(serde::Deserialize)]
struct Asked<'a> {
    #[serde(default)]
    echo: Option<bool>,
    #[serde(borrow, default)]
    prompt: Option<&'a RawValue>,
}

//! The canonical form of a request: a chat completion as borrowed, typed parts.
//!
//! Only translated calls use it; calls of the same dialect are spliced. Parsing borrows from the client's bytes and keeps text as JSON
//! literals ([`JsonStr`]) and schemas as raw values, so that property order and escape sequences are kept and nothing is copied twice. The
//! form is typed and not a generic value tree, so JSON fields without a matching struct field are skipped. Ranges are not checked here,
//! because [`crate::ChatCall::read`] did that.

mod message;
mod output;
mod parameters;
mod tools;

use serde::{Deserialize, Deserializer, de};
use serde_json::value::RawValue;
use tidegate_json::{JsonStr, Text};

pub use message::{
    CLAUDE_FORMAT, CacheControl, CacheLifetime, CachedText, Content, DataUrl, File, Function, Message, Part, ReasoningDetail, Role,
    SignedReasoning, ToolCall,
};
pub use output::{NamedSchema, OutputFormat, OutputShape, in_words};
pub use parameters::Parameters;
pub use tools::{CustomTool, Tool, ToolChoice};

use crate::{
    call::RequestFacts,
    error::{ErrorType, RequestError},
    reasoning::{Effort, Thinking},
};

/// The client's request, as far as a translation can use it. Absent and `null` are the same.
#[derive(Debug, Deserialize)]
pub struct Request<'a> {
    #[serde(borrow)]
    pub messages: Vec<Message<'a>>,
    #[serde(borrow, default)]
    pub tools: Option<Vec<Tool<'a>>>,
    #[serde(borrow, default)]
    tool_choice: Option<&'a RawValue>,
    #[serde(default)]
    pub parallel_tool_calls: Option<bool>,
    #[serde(borrow, default)]
    pub response_format: Option<OutputFormat<'a>>,
    #[serde(borrow, default)]
    reasoning: Option<Reasoning<'a>>,
    #[serde(borrow, default)]
    reasoning_effort: Option<Text<'a>>,
    #[serde(default)]
    include_reasoning: Option<bool>,
    #[serde(borrow, default)]
    pub verbosity: Option<Text<'a>>,
    /// The lower of the two spellings of the output limit, as the call read it; in tokens.
    #[serde(skip)]
    pub max_output: Option<u32>,
    #[serde(default)]
    pub temperature: Option<f64>,
    #[serde(default)]
    pub top_p: Option<f64>,
    #[serde(default, deserialize_with = "whole")]
    pub top_k: Option<u64>,
    #[serde(default)]
    pub min_p: Option<f64>,
    #[serde(default)]
    pub top_a: Option<f64>,
    #[serde(default)]
    pub frequency_penalty: Option<f64>,
    #[serde(default)]
    pub presence_penalty: Option<f64>,
    #[serde(default)]
    pub repetition_penalty: Option<f64>,
    #[serde(default, deserialize_with = "whole")]
    pub seed: Option<i64>,
    #[serde(borrow, default)]
    stop: Option<&'a RawValue>,
    #[serde(default, deserialize_with = "whole")]
    pub n: Option<u64>,
    #[serde(default)]
    pub logprobs: Option<bool>,
    #[serde(default, deserialize_with = "whole")]
    pub top_logprobs: Option<u32>,
    #[serde(borrow, default)]
    pub logit_bias: Option<&'a RawValue>,
    #[serde(borrow, default)]
    pub modalities: Option<Vec<Text<'a>>>,
    #[serde(borrow, default)]
    pub image_config: Option<ImageConfig<'a>>,
    #[serde(borrow, default)]
    pub prediction: Option<&'a RawValue>,
    #[serde(borrow, default)]
    pub web_search_options: Option<&'a RawValue>,
    #[serde(borrow, default)]
    pub service_tier: Option<Text<'a>>,
    #[serde(borrow, default)]
    pub cache_control: Option<CacheControl<'a>>,
    #[serde(borrow, default)]
    pub prompt_cache_key: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub prompt_cache_retention: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub prompt_cache_options: Option<&'a RawValue>,
    #[serde(borrow, default)]
    pub safety_identifier: Option<&'a RawValue>,
    #[serde(borrow, default)]
    pub metadata: Option<&'a RawValue>,
    /// Gemini's own filter thresholds, passed on as they are.
    #[serde(borrow, default, alias = "safetySettings")]
    pub safety_settings: Option<&'a RawValue>,
    /// Gemini's explicit cache entry, passed on as it is.
    #[serde(borrow, default, alias = "cachedContent")]
    pub cached_content: Option<JsonStr<'a>>,
}

/// The `reasoning` object.
#[derive(Debug, Deserialize)]
struct Reasoning<'a> {
    #[serde(borrow, default)]
    effort: Option<Text<'a>>,
    #[serde(default, deserialize_with = "whole")]
    max_tokens: Option<u64>,
    #[serde(default)]
    enabled: Option<bool>,
    #[serde(default)]
    exclude: Option<bool>,
}

/// Reads an integer in any spelling: in JSON, `40` and `40.0` are the same.
fn whole<'de, D: Deserializer<'de>, T: TryFrom<i64>>(deserializer: D) -> Result<Option<T>, D::Error> {
    let Some(number) = Option::<serde_json::Number>::deserialize(deserializer)? else { return Ok(None) };
    let whole = || number.as_f64().filter(|number| number.fract() == 0.0).map(|number| number as i64);
    let number = number.as_i64().or_else(whole).and_then(|number| T::try_from(number).ok());
    number.map(Some).ok_or_else(|| de::Error::custom("expected a whole number in this field's range"))
}

/// The `image_config` fields that other dialects have too.
#[derive(Debug, Deserialize)]
pub struct ImageConfig<'a> {
    #[serde(borrow, default)]
    pub aspect_ratio: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub image_size: Option<JsonStr<'a>>,
}

impl<'a> Request<'a> {
    /// Parses a chat request, without the earlier reasoning that `target` cannot read.
    pub fn parse_for(call: &'a RequestFacts, target: &crate::target::Target<'_>) -> Result<Request<'a>, RequestError> {
        let mut request = Self::parse(call)?;
        if !target.reads_sealed_reasoning() {
            request.messages.iter_mut().for_each(|message| message.reasoning_details = None);
        }
        Ok(request)
    }

    /// Parses a chat request, or only the settings of a request that was not translated.
    pub fn parse(call: &'a RequestFacts) -> Result<Request<'a>, RequestError> {
        let mut request: Request<'a> = call.outlined().checked().read().map_err(|error| {
            let lines = call.outlined()[..error.at].split(|byte| *byte == b'\n');
            let (line, column) = lines.fold((0, 0), |(count, _), line| (count + 1, line.len()));
            RequestError::of(
                ErrorType::InvalidRequest,
                format!("a value has the wrong type for a chat completion request, at line {line}, column {column}"),
            )
        })?;
        if let Some(index) = request.messages.iter().position(|message| message.role == Role::Function) {
            return Err(RequestError::invalid(
                format!("messages[{index}].role"),
                "this model does not support the role `function`. Use the role `tool` with a `tool_call_id`",
            ));
        }
        request.max_output = call.max_output();
        Ok(request)
    }

    /// How hard to think, from any of the spellings; the object wins over the shorthand.
    pub fn thinking(&self) -> Result<Thinking, RequestError> {
        if let Some(reasoning) = &self.reasoning {
            if reasoning.enabled == Some(false) {
                return Ok(Thinking::Off);
            }
            if let Some(budget) = reasoning.max_tokens {
                let budget = u32::try_from(budget).unwrap_or(u32::MAX);
                return Ok(if budget == 0 { Thinking::Off } else { Thinking::Budget(budget) });
            }
            if let Some(effort) = &reasoning.effort {
                return parse_effort("reasoning.effort", effort);
            }
            if reasoning.enabled == Some(true) {
                return Ok(Thinking::Effort(Effort::Medium));
            }
        }
        match &self.reasoning_effort {
            Some(effort) => parse_effort("reasoning_effort", effort),
            None => Ok(Thinking::Unset),
        }
    }

    /// Whether the client wants reasoning left out of the response.
    pub fn hides_reasoning(&self) -> bool {
        match self.reasoning.as_ref().and_then(|reasoning| reasoning.exclude) {
            Some(exclude) => exclude,
            None => self.include_reasoning == Some(false),
        }
    }

    /// Whether the client expects reasoning in the response: a client that only says how hard to think is used to responses without it.
    pub fn asks_for_reasoning(&self) -> bool {
        !self.hides_reasoning() && (self.reasoning.is_some() || self.include_reasoning == Some(true))
    }

    /// Which tools may or must be called.
    pub fn tool_choice(&self) -> Result<Option<ToolChoice<'a>>, RequestError> {
        self.tool_choice.map(ToolChoice::parse).transpose()
    }

    /// The stop sequences, whether one or a list was given.
    pub fn stop(&self) -> Result<Vec<JsonStr<'a>>, RequestError> {
        let Some(raw) = self.stop else {
            return Ok(Vec::new());
        };
        match JsonStr::from_raw(raw) {
            Some(one) => Ok(vec![one]),
            None => tidegate_json::from_str(raw.get()).map_err(|_| RequestError::invalid("stop", "expected a string or a list of strings")),
        }
    }

    /// The system and developer messages before the first turn. Later ones stay among the turns: moving them up would change the start of the
    /// prompt, and with it the prompt cache, in every turn.
    pub fn system(&self) -> impl Iterator<Item = (usize, &Message<'a>)> {
        self.messages.iter().enumerate().take(self.first_turn())
    }

    /// Whether [`Request::system`] has any content.
    pub fn has_system(&self) -> bool {
        self.system().any(|(_, message)| message.has_content())
    }

    /// The messages after [`Request::system`], with their index in the client's list.
    pub fn turns(&self) -> impl Iterator<Item = (usize, &Message<'a>)> {
        self.messages.iter().enumerate().skip(self.first_turn())
    }

    /// The index of the first turn. A model must have something to respond to, so a request with only system messages has them as its
    /// turns.
    pub fn first_turn(&self) -> usize {
        self.messages.iter().position(|message| !message.role.is_system()).unwrap_or(0)
    }

    /// Whether the message at `index` is a system message between turns.
    pub fn is_late_system(&self, index: usize, first_turn: usize) -> bool {
        self.messages[index].role.is_system() && !self.messages[first_turn].role.is_system()
    }
}

fn parse_effort(param: &str, name: &str) -> Result<Thinking, RequestError> {
    match Effort::parse(name) {
        Some(Effort::None) => Ok(Thinking::Off),
        Some(effort) => Ok(Thinking::Effort(effort)),
        None if name == "default" => Ok(Thinking::Unset),
        None => Err(RequestError::invalid(param, "expected max, xhigh, high, medium, low, minimal or none")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::call::{ChatCall, ReadLimits};

    fn call(fields: &str) -> ChatCall {
        let body = format!(r#"{{"messages":[{{"role":"user","content":"x"}}]{fields}}}"#);
        ChatCall::read(body.into(), &ReadLimits::default()).unwrap()
    }

    #[test]
    fn the_spellings_of_reasoning_fold_together() {
        for (fields, thinking) in [
            ("", Thinking::Unset),
            (r#","reasoning":{}"#, Thinking::Unset),
            (r#","reasoning":{"enabled":true}"#, Thinking::Effort(Effort::Medium)),
            (r#","reasoning":{"enabled":false,"effort":"high"}"#, Thinking::Off),
            (r#","reasoning":{"effort":"none"}"#, Thinking::Off),
            (r#","reasoning":{"max_tokens":2000}"#, Thinking::Budget(2000)),
            (r#","reasoning_effort":"xhigh""#, Thinking::Effort(Effort::Xhigh)),
            (r#","reasoning":{"effort":"low"},"reasoning_effort":"high""#, Thinking::Effort(Effort::Low)),
        ] {
            assert_eq!(Request::parse(&call(fields)).unwrap().thinking().unwrap(), thinking, "{fields}");
        }
    }

    #[test]
    fn reasoning_is_hidden_by_either_word() {
        for (fields, hidden) in [
            ("", false),
            (r#","reasoning":{"exclude":true}"#, true),
            (r#","include_reasoning":false"#, true),
            (r#","include_reasoning":false,"reasoning":{"exclude":false}"#, false),
        ] {
            assert_eq!(Request::parse(&call(fields)).unwrap().hides_reasoning(), hidden, "{fields}");
        }
    }

    #[test]
    fn whole_numbers_may_have_a_point() {
        let call = call(r#","seed":1.0,"top_k":4e1,"n":null,"top_logprobs":3,"reasoning":{"max_tokens":2e3}"#);
        let request = Request::parse(&call).unwrap();
        assert_eq!((request.seed, request.top_k, request.n, request.top_logprobs), (Some(1), Some(40), None, Some(3)));
        assert_eq!(request.thinking().unwrap(), Thinking::Budget(2000));
    }

    #[test]
    fn a_wrong_type_is_placed_but_not_quoted() {
        let body = r#"{"messages":[{"role":"user","content":{"secret":1}}]}"#;
        if let Ok(call) = ChatCall::read(body.into(), &ReadLimits::default()) {
            let error = Request::parse(&call).unwrap_err();
            assert_eq!(error.status, 400);
            assert!(!error.message.contains("secret"), "{error}");
        }
    }

    #[test]
    fn a_lone_system_message_becomes_the_turn() {
        let body = r#"{"messages":[{"role":"system","content":"a"},{"role":"developer","content":"b"}]}"#;
        let call = ChatCall::read(body.into(), &ReadLimits::default()).unwrap();
        let request = Request::parse(&call).unwrap();
        assert_eq!((request.system().count(), request.turns().count()), (0, 2));
    }
}

//! The rows of the matrix: the features that a client can request, and how to verify that each was applied.

use serde_json::{Value, json};

use super::api::Api;

/// One thing to ask for.
pub struct Feature {
    /// A few words for the table.
    pub name: &'static str,
    /// The field of the request that a rejection has to name.
    pub field: &'static str,
    /// The API of the request.
    pub api: Api,
    /// The request without model and provider.
    pub body: Value,
    /// How to see that it was done.
    pub kept: Expectation,
    /// What follows in a second request. Before it, the response is sent back with its reasoning, and with a result for each call.
    pub then: Option<Value>,
    /// The request is sent a second time, unchanged.
    pub repeated: bool,
    /// The provider has no capacity in its premium tiers.
    pub congested: bool,
    /// The field is in the vendor's own API and is passed on. A model that lacks it returns 400, as it would without an edge.
    pub passed_on: bool,
    /// Whether it is also tried with a stream.
    pub streams: bool,
    /// The endpoints that it is sent to, as patterns of [`super::CatalogEndpoint::is_among`]. None means all.
    pub only: &'static [&'static str],
    /// The endpoints whose vendor offers it, and what must hold there. The edge may not drop or reject it.
    pub required: Option<(&'static [&'static str], Expectation)>,
}

/// How to see that a wish was carried out.
#[derive(Debug, Clone)]
pub enum Expectation {
    /// A response is enough.
    Success,
    /// The provider got this text or this number somewhere in the request.
    Sent(Value),
    /// The number of calls that came back is between these two.
    Calls(usize, usize),
    /// A call of the tool with this name came back.
    Called(&'static str),
    /// The text is JSON with these fields.
    Fields(Vec<&'static str>),
    /// The model thought, or did not.
    Reasoning(bool),
    /// An invoice has one of these units or terms.
    Billed(&'static [&'static str]),
}

impl Feature {
    fn new(name: &'static str, field: &'static str, more: Value) -> Self {
        let mut body = json!({ "messages": [{ "role": "user", "content": format!("hello, this is {name}") }] });
        if let (Value::Object(body), Value::Object(more)) = (&mut body, more) {
            body.extend(more);
        }
        Self::of(Api::Chat, name, field, body)
    }

    pub(super) fn of(api: Api, name: &'static str, field: &'static str, body: Value) -> Self {
        let kept = Expectation::Success;
        Self {
            name,
            field,
            api,
            body,
            kept,
            then: None,
            repeated: false,
            congested: false,
            passed_on: false,
            streams: true,
            only: &[],
            required: None,
        }
    }

    pub(super) fn repeated(self) -> Self {
        Self { repeated: true, ..self }
    }

    pub(super) fn congested(self) -> Self {
        Self { congested: true, ..self }
    }

    pub(super) fn passed_on(self) -> Self {
        Self { passed_on: true, ..self }
    }

    pub(super) fn never_streamed(self) -> Self {
        Self { streams: false, ..self }
    }

    pub(super) fn only(self, only: &'static [&'static str]) -> Self {
        Self { only, ..self }
    }

    pub(super) fn required_at(self, endpoints: &'static [&'static str], expectation: Expectation) -> Self {
        Self { required: Some((endpoints, expectation)), ..self }
    }

    pub(super) fn kept(mut self, kept: Expectation) -> Self {
        self.kept = kept;
        self
    }

    fn then(mut self, message: Value) -> Self {
        self.then = Some(message);
        self
    }
}

fn user(text: &str) -> Value {
    json!([{ "role": "user", "content": text }])
}

fn tools(schema: &Value) -> Value {
    json!([{ "type": "function", "function": { "name": "find_tide", "description": "Finds a tide.", "parameters": schema } }])
}

fn harbour() -> Value {
    json!({ "type": "object", "properties": { "harbour": { "type": "string" } }, "required": ["harbour"] })
}

fn schema(strict: bool, schema: &Value) -> Value {
    json!({ "type": "json_schema", "json_schema": { "name": "answer", "strict": strict, "schema": schema } })
}

/// A call and its result.
fn called(id: &str, result: &Value) -> [Value; 2] {
    let call = json!({ "id": id, "type": "function", "function": { "name": "find_tide", "arguments": "{\"harbour\":\"Brest\"}" } });
    [
        json!({ "role": "assistant", "content": null, "tool_calls": [call] }),
        json!({ "role": "tool", "tool_call_id": id, "content": result }),
    ]
}

fn conversation(turns: &[&[Value]]) -> Value {
    let first = json!({ "role": "user", "content": "when does the tide turn in Brest?" });
    std::iter::once(first).chain(turns.iter().flat_map(|turn| turn.iter().cloned())).collect()
}

/// The rows about what a model accepts.
pub(super) fn asks() -> Vec<Feature> {
    let part = |part: Value| json!([{ "role": "user", "content": [{ "type": "text", "text": "what is this?" }, part] }]);
    let image = json!({ "type": "image_url", "image_url": { "url": format!("data:image/png;base64,{PNG}") } });
    let pdf = json!({ "type": "file", "file": { "filename": "tides.pdf", "file_data": format!("data:application/pdf;base64,{PDF}") } });
    let audio = json!({ "type": "input_audio", "input_audio": { "data": WAV, "format": "wav" } });
    let marked = json!([{ "role": "system", "content": [{ "type": "text", "text": "Know the tides. ".repeat(400),
        "cache_control": { "type": "ephemeral" } }] }, { "role": "user", "content": "hello" }]);
    let choice = json!({ "type": "object", "properties": { "text": { "type": "string" }, "url": { "type": "string" } },
        "anyOf": [{ "required": ["text"] }, { "required": ["url"] }] });
    // Every word that OpenAI's structured outputs take.
    let words = json!({ "type": "object", "additionalProperties": false, "required": ["years", "kind", "marks", "next"], "properties": {
        "years": { "type": "integer", "minimum": 1, "maximum": 900, "description": "Age." },
        "kind": { "type": "string", "enum": ["oak", "elm"] },
        "marks": { "type": "array", "items": { "type": "string", "pattern": "^[a-z]+$" }, "minItems": 1, "maxItems": 3 },
        "next": { "anyOf": [{ "$ref": "#/$defs/place" }, { "type": "null" }] } },
        "$defs": { "place": { "type": "object", "additionalProperties": false, "required": ["since"],
            "properties": { "since": { "type": "string", "format": "date" } } } } });
    let open = json!({ "type": "object", "properties": { "years": { "type": "integer" } }, "required": ["years"] });
    let effort = |name, effort: &str| {
        Feature::new(name, "reasoning", json!({ "reasoning": { "effort": effort } })).kept(Expectation::Reasoning(effort != "none"))
    };
    let with_tools = |name, field, more: Value| {
        let ask = Feature::new(name, field, json!({ "messages": user("look up the tide"), "tools": tools(&harbour()) }));
        let mut body = ask.body.clone();
        if let (Value::Object(body), Value::Object(more)) = (&mut body, more) {
            body.extend(more);
        }
        Feature { body, ..ask }
    };
    vec![
        Feature::new("text", "messages", json!({})),
        Feature::new(
            "system message",
            "messages",
            json!({ "messages": [{ "role": "system", "content": "Be brief, sailor." },
            { "role": "user", "content": "hello" }] }),
        )
        .kept(Expectation::Sent(json!("Be brief, sailor."))),
        Feature::new(
            "developer message",
            "messages",
            json!({ "messages": [{ "role": "developer", "content": "Be brief, sailor." },
            { "role": "user", "content": "hello" }] }),
        )
        .kept(Expectation::Sent(json!("Be brief, sailor."))),
        with_tools("tools", "tools", json!({})).kept(Expectation::Calls(1, 1)),
        Feature::new("tools with a choice at the top", "tools", json!({ "messages": user("look up the tide"), "tools": tools(&choice) }))
            .kept(Expectation::Calls(1, 1)),
        with_tools("parallel calls", "tools", json!({ "messages": user("look up the tide in two places") })).kept(Expectation::Calls(2, 2)),
        with_tools(
            "one call at a time",
            "parallel_tool_calls",
            json!({ "messages": user("look up the tide in two places"),
            "parallel_tool_calls": false }),
        )
        .kept(Expectation::Calls(1, 1)),
        with_tools("some call forced", "tool_choice", json!({ "messages": user("hello"), "tool_choice": "required" }))
            .kept(Expectation::Calls(1, 1)),
        with_tools(
            "one call forced",
            "tool_choice",
            json!({ "messages": user("hello"),
            "tool_choice": { "type": "function", "function": { "name": "find_tide" } } }),
        )
        .kept(Expectation::Calls(1, 1)),
        Feature::new(
            "a tool that takes a text",
            "tools",
            json!({ "messages": user("use the tool"), "tools": [{ "type": "custom", "custom": { "name": "run", "description": "Runs it.",
                "format": { "type": "grammar", "grammar": { "syntax": "regex", "definition": "[a-z]+" } } } }] }),
        )
        .kept(Expectation::Calls(1, 1)),
        with_tools("calls forbidden", "tool_choice", json!({ "tool_choice": "none" })).kept(Expectation::Calls(0, 0)),
        with_tools("a call's result", "messages", json!({ "messages": conversation(&[&called("call_a", &json!("at noon"))]) }))
            .kept(Expectation::Sent(json!("at noon"))),
        with_tools(
            "the same id for two calls",
            "messages",
            json!({ "messages": conversation(&[
            &called("call_0", &json!("at noon")), &called("call_0", &json!("at night"))]) }),
        )
        .kept(Expectation::Sent(json!("at night"))),
        with_tools(
            "a picture as result",
            "messages",
            json!({ "messages": conversation(&[&called("call_a",
            &json!([{ "type": "text", "text": "a photo:" }, image]))]) }),
        )
        .kept(Expectation::Sent(json!(PNG))),
        with_tools(
            "an empty text beside a call",
            "messages",
            json!({ "messages": conversation(&[&{
            let [mut call, result] = called("call_a", &json!("at noon"));
            call["content"] = json!([{ "type": "text", "text": "" }]);
            [call, result]
        }]) }),
        ),
        Feature::new(
            "an empty list of calls",
            "messages",
            json!({ "messages": conversation(&[&[
            json!({ "role": "assistant", "content": "at noon", "tool_calls": [] }), json!({ "role": "user", "content": "thanks" })]]) }),
        ),
        Feature::new(
            "any JSON",
            "response_format",
            json!({ "messages": user("answer in JSON"), "response_format": { "type": "json_object" } }),
        )
        .kept(Expectation::Fields(vec![])),
        Feature::new("an open schema", "response_format", json!({ "response_format": schema(false, &open) }))
            .kept(Expectation::Fields(vec!["years"])),
        Feature::new("a strict schema with many words", "response_format", json!({ "response_format": schema(true, &words) }))
            .kept(Expectation::Fields(vec!["years", "kind", "marks", "next"])),
        with_tools(
            "a schema beside tools",
            "response_format",
            json!({ "messages": user("how old is the oak?"),
            "response_format": schema(false, &open) }),
        )
        .kept(Expectation::Fields(vec!["years"])),
        Feature::new("reasoning on", "reasoning", json!({ "reasoning": { "enabled": true } })).kept(Expectation::Reasoning(true)),
        effort("reasoning off", "none"),
        effort("effort minimal", "minimal"),
        effort("effort low", "low"),
        effort("effort medium", "medium"),
        effort("effort high", "high"),
        effort("effort xhigh", "xhigh"),
        effort("effort max", "max"),
        Feature::new("reasoning by a budget", "reasoning", json!({ "reasoning": { "max_tokens": 2_000 }, "max_tokens": 4_000 }))
            .kept(Expectation::Reasoning(true)),
        with_tools("tools with reasoning", "tools", json!({ "reasoning": { "effort": "high" } })).kept(Expectation::Calls(1, 1)),
        with_tools("thoughts handed back", "messages", json!({ "reasoning": { "effort": "high" } }))
            .then(json!({ "role": "user", "content": "and tomorrow?" })),
        with_tools("thoughts handed back, then a system message", "messages", json!({ "reasoning": { "effort": "high" } }))
            .then(json!({ "role": "system", "content": "From now on, rhyme." }))
            .kept(Expectation::Sent(json!("From now on, rhyme."))),
        Feature::new(
            "a late system message",
            "messages",
            json!({ "messages": conversation(&[&[
            json!({ "role": "assistant", "content": "at noon" }), json!({ "role": "system", "content": "From now on, rhyme." }),
            json!({ "role": "user", "content": "and tomorrow?" })]]) }),
        )
        .kept(Expectation::Sent(json!("From now on, rhyme."))),
        Feature::new(
            "a prefilled answer",
            "messages",
            json!({ "messages": conversation(&[&[
            json!({ "role": "assistant", "content": "It turns at" })]]) }),
        )
        .kept(Expectation::Sent(json!("It turns at"))),
        Feature::new("stop", "stop", json!({ "stop": ["HALT"] })).kept(Expectation::Sent(json!("HALT"))),
        Feature::new("presence penalty", "presence_penalty", json!({ "presence_penalty": 0.375 })).kept(Expectation::Sent(json!(0.375))),
        Feature::new("frequency penalty", "frequency_penalty", json!({ "frequency_penalty": 0.375 })).kept(Expectation::Sent(json!(0.375))),
        Feature::new("penalties of zero", "presence_penalty", json!({ "presence_penalty": 0, "frequency_penalty": 0.0 })),
        Feature::new("temperature", "temperature", json!({ "temperature": 0.375 })).kept(Expectation::Sent(json!(0.375))),
        Feature::new("temperature without reasoning", "temperature", json!({ "temperature": 0.375, "reasoning": { "effort": "none" } }))
            .kept(Expectation::Sent(json!(0.375))),
        Feature::new("top_p", "top_p", json!({ "top_p": 0.375 })).kept(Expectation::Sent(json!(0.375))),
        Feature::new("seed", "seed", json!({ "seed": 375_375 })).kept(Expectation::Sent(json!(375_375))),
        Feature::new("a short answer", "max_tokens", json!({ "max_tokens": 5 })),
        Feature::new("a long prompt", "messages", json!({ "messages": user(&"The tide turns. ".repeat(18_000)) })),
        Feature::new("cache marks", "messages", json!({ "messages": marked })),
        Feature::new("a cache key", "prompt_cache_key", json!({ "prompt_cache_key": "session-375" }))
            .required_at(&["openai"], Expectation::Sent(json!("session-375"))),
        Feature::new("a safety identifier", "safety_identifier", json!({ "safety_identifier": "user-375" }))
            .required_at(&["openai"], Expectation::Sent(json!("user-375"))),
        Feature::of(Api::Responses, "metadata", "metadata", json!({ "input": "hello", "metadata": { "run": "run-375" } }))
            .required_at(&["openai"], Expectation::Sent(json!("run-375"))),
        Feature::new("more output than the model allows", "max_tokens", json!({ "max_tokens": 900_000 }))
            .required_at(&["*"], Expectation::Success),
        Feature::new(
            "a long tool name",
            "tools",
            json!({ "messages": user("use the tool"), "tools": [{ "type": "function",
            "function": { "name": LONG_NAME, "parameters": harbour() } }] }),
        )
        .kept(Expectation::Called(LONG_NAME))
        .required_at(&["openai", "anthropic", "google-ai-studio"], Expectation::Called(LONG_NAME)),
        Feature::new("storage and a label", "store", json!({ "store": false, "user": "sailor" })),
        Feature::new("a picture", "messages", json!({ "messages": part(image.clone()) })).kept(Expectation::Sent(json!(PNG))),
        Feature::new("a file", "messages", json!({ "messages": part(pdf) })).kept(Expectation::Sent(json!(PDF))),
        Feature::new("audio", "messages", json!({ "messages": part(audio) })).kept(Expectation::Sent(json!(WAV))),
    ]
}

/// More than the 64 characters that OpenAI allows.
const LONG_NAME: &str = "mcp__harbour_authority_of_brest__find_the_next_turn_of_the_tide_at_a_berth";
/// An image of one point.
const PNG: &str = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==";
/// `%PDF-1.4`: nothing here reads more of a PDF file.
const PDF: &str = "JVBERi0xLjQK";
/// The head of a silent recording.
const WAV: &str = "UklGRiQAAABXQVZFZm10IBAAAAABAAEAQB8AAEAfAAABAAgAZGF0YQAAAAA=";

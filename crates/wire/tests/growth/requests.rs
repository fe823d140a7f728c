//! Request shapes. Most are described once and written in each of the four conversation APIs.

use serde_json::{Map, Value, json};
use tidegate_wire::Api;

use crate::case::{Case, Kind};

pub(crate) const APIS: [Api; 4] = [Api::Chat, Api::Responses, Api::Messages, Api::Gemini];

pub(crate) fn conversations(n: usize) -> Vec<Case> {
    let calls = |id: fn(usize) -> String| Turn::Calls(each(n, |i| (id(i), name("f", i))));
    let id = |i| name("c", i);
    let reversed = |id: fn(usize) -> String| Turn::Results(each(n, |i| (id(n - 1 - i), name("f", n - 1 - i))));
    let one = |i| vec![(id(i), name("f", i))];
    let shapes = [
        ("alternating turns", each(n, |i| if i % 2 == 0 { Turn::User } else { Turn::Assistant })),
        ("system messages", each(n, |i| if i + 1 < n { Turn::System } else { Turn::User })),
        ("sequential calls", (0..n / 2).flat_map(|i| [Turn::Calls(one(i)), Turn::Results(one(i))]).collect()),
        ("parallel results in reverse order", vec![calls(id), reversed(id)]),
        ("parallel calls with one id", vec![calls(|_| "c".to_owned()), reversed(|_| "c".to_owned())]),
    ];
    shapes.into_iter().flat_map(|(shape, turns)| in_each_api(shape, &Request { turns, ..Request::default() })).collect()
}

pub(crate) fn schemas(n: usize) -> Vec<Case> {
    let required = |i| json!({ "required": [name("p", i)] });
    let mut ordered = wide(n);
    ordered["propertyOrdering"] = ordered["required"].clone();
    let aliases = json!({ "type": "object", "properties": fields(n, "p", |_| json!({ "$ref": "#/$defs/d" })), "$defs": { "d": wide(n) } });
    let tool = |schema| Request { tools: vec![schema], ..Request::default() };
    let response = |schema| Request { schema: Some(schema), ..Request::default() };
    let shapes = [
        ("many tools", Request { tools: each(n, |_| json!({ "anyOf": [] })), ..Request::default() }),
        ("chain of references in a tool", tool(chain(n))),
        ("chain of references in a response schema", response(chain(n))),
        ("references to one definition", response(aliases)),
        ("required and ordered properties", response(ordered)),
        ("alternatives with one definition", tool(choice(n))),
        ("alternatives that add required properties", tool(json!({ "allOf": each(n, required) }))),
        ("alternatives that share required properties", tool(json!({ "oneOf": [wide(n), wide(n)] }))),
    ];
    shapes.into_iter().flat_map(|(shape, request)| in_each_api(shape, &request)).collect()
}

pub(crate) fn api_specific(n: usize) -> Vec<Case> {
    let user = json!({ "role": "user", "content": "x" });
    let call = |id: String| json!({ "id": id, "function": { "name": "f", "arguments": "{}" } });
    let signed = |details: Vec<Value>, calls: Vec<Value>| json!({ "messages": [user, { "role": "assistant", "reasoning_details": details, "tool_calls": calls }] });
    let signature = |id: String, data: String| json!({ "type": "reasoning.encrypted", "id": id, "data": data });
    let taken_ids = each(n, |i| call(if i < n / 2 { format!("c_{}", n / 2 + 1 + i) } else { "c".to_owned() }));
    let custom_calls = each(n, |i| json!({ "id": name("c", i), "type": "custom", "custom": { "name": "t", "input": "x" } }));
    let results = each(n, |i| json!({ "role": "tool", "tool_call_id": name("c", i), "content": "x" }));
    let custom_history = [vec![user.clone(), json!({ "role": "assistant", "tool_calls": custom_calls })], results].concat();
    let functions = |prefix: &str| each(n, |i| json!({ "type": "function", "name": name(prefix, i) }));
    let gemini_calls = each(n, |i| json!({ "functionCall": { "name": name("f", i) } }));
    let gemini_results = each(n, |i| json!({ "functionResponse": { "name": name("f", n - 1 - i) } }));
    let foreign = json!({ "type": "thinking", "thinking": "x", "signature": "tidegate1|s|unknown||x" });
    let foreign_call = json!({ "type": "tool_use", "id": "functions.f:0", "name": "f", "input": {} });
    let shapes = [
        ("signed calls", Api::Chat, signed(each(n, |i| signature(name("c", i), "s".to_owned())), each(n, |i| call(name("c", i))))),
        ("one long signature", Api::Chat, signed(vec![signature("c".to_owned(), "s".repeat(20 * n))], each(n, |_| call("c".to_owned())))),
        ("ids that collide with renamed ids", Api::Chat, signed(Vec::new(), taken_ids)),
        ("custom tool calls", Api::Chat, json!({ "messages": custom_history })),
        ("unknown options", Api::Chat, json!({ "messages": [user], "reasoning": fields(n, "x_", |_| json!(0)) })),
        (
            "tools in two lists",
            Api::Responses,
            json!({ "input": [user, { "type": "additional_tools", "tools": functions("a") }], "tools": functions("b") }),
        ),
        ("namespace", Api::Responses, json!({ "input": "x", "tools": [{ "type": "namespace", "name": "n", "tools": functions("f") }] })),
        (
            "reasoning items",
            Api::Responses,
            json!({ "input": each(n, |i| if i == 0 { user.clone() } else { json!({ "type": "reasoning" }) }) }),
        ),
        ("foreign thinking blocks", Api::Messages, json!({ "messages": [user, { "role": "assistant", "content": vec![foreign; n] }] })),
        (
            "repeated foreign call ids",
            Api::Messages,
            json!({ "messages": [user, { "role": "assistant", "content": vec![foreign_call; n] }] }),
        ),
        ("long tool names", Api::Responses, json!({ "input": "x", "tools": functions(&"f".repeat(130)) })),
        ("results by name", Api::Gemini, json!({ "contents": [{ "role": "model", "parts": gemini_calls }, { "parts": gemini_results }] })),
        (
            "allowed functions",
            Api::Gemini,
            json!({ "contents": [{ "parts": [{ "text": "x" }] }],
                "tools": [{ "functionDeclarations": each(n, |i| json!({ "name": name("f", i) })) }],
                "toolConfig": { "functionCallingConfig": { "allowedFunctionNames": each(n, |i| name("f", i)) } } }),
        ),
        ("many documents", Api::Rerank, json!({ "query": "q".repeat(n), "documents": vec![json!({ "text": "x" }); n] })),
    ];
    shapes.into_iter().map(|(shape, api, request)| Case::new(shape, api, Kind::Request, request, "")).collect()
}

/// A schema with `n` definitions, each of which refers to the next.
pub(crate) fn chain(n: usize) -> Value {
    let link = |i| json!({ "$ref": format!("#/$defs/{}", name("d", i)) });
    let definitions = fields(n, "d", |i| if i + 1 < n { link(i + 1) } else { json!({ "type": "string" }) });
    json!({ "type": "object", "properties": { "a": link(0) }, "$defs": definitions })
}

/// A schema with `n` alternatives that refer to one definition with `n` properties.
pub(crate) fn choice(n: usize) -> Value {
    json!({ "anyOf": vec![json!({ "$ref": "#/$defs/d" }); n], "$defs": { "d": wide(n) } })
}

/// An object with `n` required properties.
fn wide(n: usize) -> Value {
    json!({ "type": "object", "properties": fields(n, "p", |_| json!({ "const": 0 })), "required": each(n, |i| name("p", i)) })
}

/// Names have one length, so that the size of an input is proportional to `n`.
pub(crate) fn name(prefix: &str, index: usize) -> String {
    format!("{prefix}{index:05}")
}

pub(crate) fn each<T>(n: usize, element: impl FnMut(usize) -> T) -> Vec<T> {
    (0..n).map(element).collect()
}

pub(crate) fn fields(n: usize, prefix: &str, value: impl Fn(usize) -> Value) -> Map<String, Value> {
    (0..n).map(|i| (name(prefix, i), value(i))).collect()
}

fn in_each_api(shape: &str, request: &Request) -> [Case; 4] {
    APIS.map(|api| Case::new(shape, api, Kind::Request, request.write(api), ""))
}

/// A request that is independent of an API. It begins with a user message unless its first turn is a system message.
#[derive(Default)]
pub(crate) struct Request {
    pub(crate) turns: Vec<Turn>,
    /// The schemas of strict tools.
    pub(crate) tools: Vec<Value>,
    /// A strict response schema.
    pub(crate) schema: Option<Value>,
}

pub(crate) enum Turn {
    System,
    User,
    Assistant,
    /// Ids and function names.
    Calls(Vec<(String, String)>),
    Results(Vec<(String, String)>),
}

impl Request {
    pub(crate) fn write(&self, api: Api) -> Value {
        let opening = (!matches!(self.turns.first(), Some(Turn::System))).then_some(&Turn::User);
        let turns: Vec<Value> = opening.into_iter().chain(&self.turns).flat_map(|turn| turn.write(api)).collect();
        let tools = self.tools.iter().enumerate().map(|(i, schema)| match (api, name("f", i)) {
            (Api::Responses, name) => json!({ "type": "function", "name": name, "parameters": schema, "strict": true }),
            (Api::Messages, name) => json!({ "name": name, "input_schema": schema, "strict": true }),
            (Api::Gemini, name) => json!({ "functionDeclarations": [{ "name": name, "parameters": schema }] }),
            (_, name) => json!({ "type": "function", "function": { "name": name, "parameters": schema, "strict": true } }),
        });
        let mut request = match api {
            Api::Responses => json!({ "input": turns }),
            Api::Gemini => json!({ "contents": turns }),
            _ => json!({ "messages": turns }),
        };
        if !self.tools.is_empty() {
            request["tools"] = tools.collect();
        }
        if let Some(schema) = &self.schema {
            let (field, value) = match api {
                Api::Responses => ("text", json!({ "format": { "type": "json_schema", "name": "a", "schema": schema, "strict": true } })),
                Api::Messages => ("output_config", json!({ "format": { "type": "json_schema", "schema": schema } })),
                Api::Gemini => ("generationConfig", json!({ "responseSchema": schema })),
                _ => {
                    ("response_format", json!({ "type": "json_schema", "json_schema": { "name": "a", "schema": schema, "strict": true } }))
                }
            };
            request[field] = value;
        }
        request
    }
}

impl Turn {
    fn write(&self, api: Api) -> Vec<Value> {
        let list = |calls: &[(String, String)], write: fn(&str, &str) -> Value| calls.iter().map(|(id, name)| write(id, name)).collect();
        let message = |role: &str, content: Vec<Value>| match api {
            Api::Gemini => vec![json!({ "role": if role == "assistant" { "model" } else { "user" }, "parts": content })],
            _ => vec![json!({ "role": role, "content": content })],
        };
        let text = if api == Api::Gemini { json!({ "text": "x" }) } else { json!({ "type": "text", "text": "x" }) };
        match (self, api) {
            (Self::System, _) => message("system", vec![text]),
            (Self::User, _) => message("user", vec![text]),
            (Self::Assistant, _) => message("assistant", vec![text]),
            (Self::Calls(calls), Api::Responses) => list(calls, |id, name| json!({ "type": "function_call", "call_id": id, "name": name })),
            (Self::Calls(calls), Api::Messages) => {
                message("assistant", list(calls, |id, name| json!({ "type": "tool_use", "id": id, "name": name })))
            }
            (Self::Calls(calls), Api::Gemini) => {
                message("assistant", list(calls, |id, name| json!({ "functionCall": { "id": id, "name": name } })))
            }
            (Self::Calls(calls), _) => {
                let calls: Vec<Value> = list(calls, |id, name| json!({ "id": id, "function": { "name": name } }));
                vec![json!({ "role": "assistant", "tool_calls": calls })]
            }
            (Self::Results(calls), Api::Responses) => {
                list(calls, |id, _| json!({ "type": "function_call_output", "call_id": id, "output": "x" }))
            }
            (Self::Results(calls), Api::Messages) => {
                message("user", list(calls, |id, _| json!({ "type": "tool_result", "tool_use_id": id })))
            }
            (Self::Results(calls), Api::Gemini) => {
                message("user", list(calls, |id, name| json!({ "functionResponse": { "id": id, "name": name } })))
            }
            (Self::Results(calls), _) => list(calls, |id, _| json!({ "role": "tool", "tool_call_id": id })),
        }
    }
}

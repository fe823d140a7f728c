//! The requests of a coding agent, in each API that agents speak.

use fastrand::Rng;
use serde_json::{Value, json};

use super::sentence;
use crate::dialect::Dialect;

/// Tools of an agent.
const TOOLS: usize = 30;
/// What one turn of an agent adds, bytes.
const FILE: usize = 4_000;

/// The requests of one coding agent in their order, about `bytes` bytes each: a long system prompt, [`TOOLS`] tools, and files that the tools have
/// read. Each request has all messages of the previous one, and the result of the next tool call.
pub(crate) fn agent_requests(api: Dialect, model: &str, bytes: usize, turns: usize, seed: u64) -> Vec<Vec<u8>> {
    let mut rng = Rng::with_seed(seed);
    let tools: Vec<_> = (0..TOOLS).map(|number| tool(api, &mut rng, number)).collect();
    // The address gives a guardrail something to mask, and a placeholder to look for in the response.
    let system = format!("You are agent {seed}. Commit as developer{seed}@example.org. {}", sentence(&mut rng, 12_000));
    let task = sentence(&mut rng, 400);
    let mut messages = match api {
        Dialect::Openai => vec![json!({"role": "system", "content": system}), json!({"role": "user", "content": task})],
        Dialect::Anthropic | Dialect::Responses => vec![json!({"role": "user", "content": task})],
        Dialect::Gemini => vec![json!({"role": "user", "parts": [{"text": task}]})],
    };
    let request = |messages: &[Value]| match api {
        Dialect::Openai => json!({"model": model, "stream": true, "messages": messages, "tools": tools, "max_tokens": 32_000}),
        Dialect::Anthropic => {
            let system = json!([{"type": "text", "text": system, "cache_control": {"type": "ephemeral"}}]);
            json!({"model": model, "stream": true, "messages": messages, "system": system, "tools": tools, "max_tokens": 32_000})
        }
        Dialect::Responses => json!({"model": model, "stream": true, "instructions": system, "input": messages, "tools": tools}),
        Dialect::Gemini => {
            json!({"contents": messages, "systemInstruction": {"parts": [{"text": system}]}, "tools": [{"functionDeclarations": tools}]})
        }
    };
    let mut size = request(&messages).to_string().len();
    // So that the request in the middle has the wanted size.
    let first = bytes.saturating_sub(turns / 2 * FILE);
    let mut requests = Vec::with_capacity(turns);
    while requests.len() < turns {
        for message in turn(api, &mut rng, messages.len()) {
            size += message.to_string().len() + 1;
            messages.push(message);
        }
        if size >= first {
            requests.push(request(&messages).to_string().into_bytes());
        }
    }
    requests
}

/// The model says something and calls a tool, which reads a file.
fn turn(api: Dialect, rng: &mut Rng, number: usize) -> Vec<Value> {
    let id = format!("call_{:024x}", rng.u64(..));
    let name = "tool_0";
    let input = json!({"path": format!("src/module_{number}.rs"), "limit": 400});
    let said = sentence(rng, 120);
    let file = code(rng, FILE - 500);
    match api {
        Dialect::Openai => {
            let call = json!({"id": id, "type": "function", "function": {"name": name, "arguments": input.to_string()}});
            vec![
                json!({"role": "assistant", "content": said, "tool_calls": [call]}),
                json!({"role": "tool", "tool_call_id": id, "content": file}),
            ]
        }
        Dialect::Anthropic => {
            let call = json!({"type": "tool_use", "id": id, "name": name, "input": input});
            vec![
                json!({"role": "assistant", "content": [{"type": "text", "text": said}, call]}),
                json!({"role": "user", "content": [{"type": "tool_result", "tool_use_id": id, "content": file}]}),
            ]
        }
        Dialect::Responses => vec![
            json!({"type": "message", "role": "assistant", "content": [{"type": "output_text", "text": said}]}),
            json!({"type": "function_call", "call_id": id, "name": name, "arguments": input.to_string()}),
            json!({"type": "function_call_output", "call_id": id, "output": file}),
        ],
        Dialect::Gemini => vec![
            json!({"role": "model", "parts": [{"text": said}, {"functionCall": {"name": name, "args": input}, "thoughtSignature": id}]}),
            json!({"role": "user", "parts": [{"functionResponse": {"name": name, "response": {"output": file}}}]}),
        ],
    }
}

/// A tool as agents describe theirs: a page of advice, and a schema with a few fields.
fn tool(api: Dialect, rng: &mut Rng, number: usize) -> Value {
    let field = |rng: &mut Rng| json!({"type": "string", "description": sentence(rng, 90)});
    let properties =
        json!({"path": field(rng), "pattern": field(rng), "limit": {"type": "integer", "minimum": 1}, "mode": {"enum": ["a", "b"]}});
    let schema = json!({"type": "object", "properties": properties, "required": ["path"], "additionalProperties": false});
    let name = format!("tool_{number}");
    let advice = sentence(rng, 900);
    match api {
        Dialect::Openai => json!({"type": "function", "function": {"name": name, "description": advice, "parameters": schema}}),
        Dialect::Anthropic => json!({"name": name, "description": advice, "input_schema": schema}),
        Dialect::Responses => json!({"type": "function", "name": name, "description": advice, "parameters": schema}),
        Dialect::Gemini => json!({"name": name, "description": advice, "parametersJsonSchema": schema}),
    }
}

/// Lines of a program up to about `bytes` bytes as JSON.
fn code(rng: &mut Rng, bytes: usize) -> String {
    let mut text = String::with_capacity(bytes + 64);
    let mut escaped = 0;
    while text.len() + escaped < bytes {
        let [one, two, three] = std::array::from_fn(|_| ["index", "caller", "region", "latency", "bound", "figure"][rng.usize(..6)]);
        text.push_str(&format!("    let {one} = {two}.get(\"{three}\")?;\n"));
        escaped += 3;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agents_requests_begin_with_the_one_before() {
        for (api, messages, tools) in [
            (Dialect::Openai, "messages", "/tools"),
            (Dialect::Anthropic, "messages", "/tools"),
            (Dialect::Responses, "input", "/tools"),
            (Dialect::Gemini, "contents", "/tools/0/functionDeclarations"),
        ] {
            let requests = agent_requests(api, "bench/sse-3-0", 150_000, 8, 7);
            let parsed: Vec<Value> = requests.iter().map(|body| serde_json::from_slice(body).unwrap()).collect();
            let mean = requests.iter().map(Vec::len).sum::<usize>() / requests.len();
            assert!((145_000..158_000).contains(&mean), "{api:?}: {mean}");
            for pair in parsed.windows(2) {
                let [before, after] = [0, 1].map(|at| pair[at][messages].as_array().unwrap());
                assert!(after.len() > before.len() && after.starts_with(before), "{api:?}");
                assert_eq!(pair[0]["tools"], pair[1]["tools"]);
            }
            assert_eq!(parsed[0].pointer(tools).unwrap().as_array().unwrap().len(), TOOLS);
        }
    }
}

//! Tests a `tool_choice` that requires a hosted tool, at providers that have it and at those that do not.

#![expect(clippy::unwrap_used, reason = "what cannot be read has failed the test")]

use serde_json::{Value, json};
use tidegate_wire::Api;

use crate::exchange::{read, write};

/// Whether `model` at `provider` gets a request with these tools and this choice.
fn is_sent(api: Api, tools: &[&Value], choice: &Value, (provider, model): (&str, &str)) -> bool {
    let history = if api == Api::Responses { "input" } else { "messages" };
    let request = json!({ "model": "m", history: [{ "role": "user", "content": "a" }], "tools": tools, "tool_choice": choice });
    let result = write(&read(api, &request).unwrap(), provider, model);
    if let Err(error) = &result {
        assert_eq!(error.param.as_deref(), Some("tool_choice"), "{error:?}");
    }
    result.is_ok()
}

const ANTHROPIC: (&str, &str) = ("anthropic", "claude-sonnet-5");
const OPENAI: (&str, &str) = ("openai", "gpt-5.5");
const GOOGLE: (&str, &str) = ("google-ai-studio", "gemini-3.5-flash");

#[test]
fn a_client_of_messages_does_not_lose_a_required_tool() {
    let hosted = json!({ "type": "code_execution_20250825", "name": "code_execution" });
    let own = json!({ "name": "find", "input_schema": { "type": "object" } });
    let named = |name: &str| json!({ "type": "tool", "name": name });
    let any = json!({ "type": "any" });
    assert!(!is_sent(Api::Messages, &[&hosted, &own], &named("code_execution"), OPENAI));
    assert!(!is_sent(Api::Messages, &[&hosted], &any, OPENAI));

    assert!(is_sent(Api::Messages, &[&hosted], &named("code_execution"), ANTHROPIC));
    assert!(is_sent(Api::Messages, &[&hosted, &own], &named("find"), OPENAI));
    assert!(is_sent(Api::Messages, &[&hosted, &own], &any, OPENAI));
    assert!(is_sent(Api::Messages, &[&hosted], &json!({ "type": "auto" }), OPENAI));
}

#[test]
fn a_required_search_needs_a_provider_that_searches() {
    let search = json!({ "type": "web_search_20250305", "name": "web_search" });
    let own = json!({ "name": "find", "input_schema": { "type": "object" } });
    let choice = json!({ "type": "tool", "name": "web_search" });
    assert!(is_sent(Api::Messages, &[&search], &choice, GOOGLE));
    assert!(!is_sent(Api::Messages, &[&search, &own], &choice, GOOGLE), "it does not search beside functions");
}

#[test]
fn a_client_of_responses_does_not_lose_a_required_tool() {
    let hosted = json!({ "type": "code_interpreter", "container": { "type": "auto" } });
    let own = json!({ "type": "function", "name": "find", "parameters": { "type": "object" } });
    let only = |tool: Value| json!({ "type": "allowed_tools", "mode": "required", "tools": [tool] });
    assert!(!is_sent(Api::Responses, &[&hosted], &json!("required"), ANTHROPIC));
    assert!(!is_sent(Api::Responses, &[&hosted, &own], &only(json!({ "type": "code_interpreter" })), ANTHROPIC));

    assert!(is_sent(Api::Responses, &[&hosted], &json!("required"), OPENAI));
    assert!(is_sent(Api::Responses, &[&hosted, &own], &only(json!({ "type": "function", "name": "find" })), ANTHROPIC));
}

//! Scripted responses that the prompt contains, one per turn, to lead a coding agent through a task.
//!
//! They stand anywhere in the prompt: `<sim-answers>[{"call": {"tool": "write", "arguments": {…}}}, {"say": "Done."}]</sim-answers>`.
//! The results of tools that a request holds are counted to find its turn. Nothing is remembered, so a repeated request gets the same
//! response, and so does one that another simulated provider has failed.

use serde::Deserialize;
use serde_json::{Map, Value};

use crate::request::Tool;

/// The response of one turn.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Turn {
    Say(String),
    Call { tool: String, arguments: Map<String, Value> },
}

/// The response that is due, with the number of its turn. `None` if nothing is prescribed, if all responses have been given, or if the client does not
/// offer the tool: agents ask for a title or a summary by requests without tools.
pub(crate) fn due(body: &Value, tools: &[Tool]) -> Result<Option<(usize, Turn)>, serde_json::Error> {
    let Some(list) = prescribed(body) else {
        return Ok(None);
    };
    let turns: Vec<Turn> = serde_json::from_str(list)?;
    let number = tool_results(body);
    let offered = |turn: &Turn| match turn {
        Turn::Say(_) => true,
        Turn::Call { tool, .. } => tools.iter().any(|offered| offered.name == *tool),
    };
    Ok(turns.into_iter().nth(number).filter(offered).map(|turn| (number, turn)))
}

fn prescribed(value: &Value) -> Option<&str> {
    match value {
        Value::String(text) => {
            let (_, rest) = text.split_once("<sim-answers>")?;
            rest.split_once("</sim-answers>").map(|(list, _)| list)
        }
        Value::Array(items) => items.iter().find_map(prescribed),
        Value::Object(fields) => fields.values().find_map(prescribed),
        Value::Null | Value::Bool(_) | Value::Number(_) => None,
    }
}

/// Number of tool results in a request. In every dialect, each result is an object of its own.
fn tool_results(value: &Value) -> usize {
    match value {
        Value::Array(items) => items.iter().map(tool_results).sum(),
        Value::Object(fields) => {
            let is = |name: &str, words: &[&str]| fields.get(name).and_then(Value::as_str).is_some_and(|word| words.contains(&word));
            let result = is("role", &["tool"])
                || is("type", &["tool_result", "function_call_output", "custom_tool_call_output"])
                || fields.contains_key("functionResponse");
            if result { 1 } else { fields.values().map(tool_results).sum() }
        }
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const PROMPT: &str = r#"Go. <sim-answers>[{"call": {"tool": "write", "arguments": {"path": "a"}}}, {"say": "Done."}]</sim-answers>"#;

    #[test]
    fn results_of_tools_tell_the_turn_in_every_dialect() {
        let tools = [Tool { name: "write".to_owned(), schema: json!({}), is_custom: false }];
        let first = json!({"messages": [{"role": "user", "content": PROMPT}]});
        let Some((0, Turn::Call { tool, arguments })) = due(&first, &tools).unwrap() else { panic!("the first turn is a call") };
        assert_eq!((tool.as_str(), &arguments["path"]), ("write", &json!("a")));
        for result in [
            json!({"role": "tool", "tool_call_id": "1", "content": "ok"}),
            json!({"role": "user", "content": [{"type": "tool_result", "tool_use_id": "1", "content": [{"type": "text", "text": "ok"}]}]}),
            json!({"role": "user", "parts": [{"functionResponse": {"name": "write", "response": {}}}]}),
            json!({"type": "function_call_output", "call_id": "1", "output": "ok"}),
        ] {
            let second = json!([{"role": "user", "content": [{"type": "text", "text": PROMPT}]}, result]);
            assert_eq!(due(&second, &tools).unwrap(), Some((1, Turn::Say("Done.".to_owned()))), "{result}");
            assert_eq!(due(&json!([second, result]), &tools).unwrap(), None, "after the last answer");
        }
    }

    #[test]
    fn nothing_is_due_without_the_tool_and_nonsense_is_an_error() {
        assert_eq!(due(&json!(PROMPT), &[]).unwrap(), None);
        assert_eq!(due(&json!("Go."), &[]).unwrap(), None);
        assert!(due(&json!(r#"<sim-answers>[{"tell": "x"}]</sim-answers>"#), &[]).is_err());
    }
}

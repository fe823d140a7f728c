//! Tests the reasoning settings of a Messages request that is forwarded to a model which lacks them.

#![expect(clippy::unwrap_used, reason = "what cannot be read has failed the test")]

use serde_json::{Value, json};
use tidegate_wire::Api;

use crate::exchange::{body, read, write};

/// The `thinking` and `output_config` that `model` gets, and whether the client is told of a change.
fn sent(model: &str, thinking: &str, config: Option<Value>) -> (Value, Value, bool) {
    let mut request =
        json!({ "model": "m", "max_tokens": 99, "messages": [{ "role": "user", "content": "a" }], "thinking": { "type": thinking } });
    if let Some(config) = config {
        request["output_config"] = config;
    }
    let written = write(&read(Api::Messages, &request).unwrap(), "anthropic", model).unwrap();
    let mut body = body(&written);
    (body["thinking"]["type"].take(), body["output_config"].take(), written.changes().is_some())
}

#[test]
fn a_model_that_always_thinks_gets_its_lowest_effort() {
    let low = json!({ "effort": "low" });
    for (thinking, config) in [("disabled", None), ("between_tools", None), ("disabled", Some(json!({})))] {
        assert_eq!(sent("claude-sonnet-5-6", thinking, config), (json!("adaptive"), low.clone(), true));
    }
    assert_eq!(sent("claude-sonnet-5-6", "disabled", Some(json!({ "other": 1 }))).1, json!({ "other": 1, "effort": "low" }));
    assert_eq!(sent("claude-sonnet-5-6", "disabled", Some(json!({ "effort": "high" }))).1, json!({ "effort": "high" }));
}

#[test]
fn other_models_get_the_nearest_setting_that_they_have() {
    assert_eq!(sent("claude-sonnet-5-5", "disabled", None), (json!("between_tools"), Value::Null, true));
    let xhigh = json!({ "effort": "xhigh" });
    assert_eq!(sent("claude-sonnet-4-6", "adaptive", Some(xhigh)), (json!("adaptive"), json!({ "effort": "max" }), true));
}

#[test]
fn a_setting_that_the_model_has_is_not_changed() {
    assert_eq!(sent("claude-sonnet-5", "disabled", None), (json!("disabled"), Value::Null, false));
    assert_eq!(sent("claude-sonnet-5-5", "between_tools", None), (json!("between_tools"), Value::Null, false));
    let xhigh = json!({ "effort": "xhigh" });
    assert_eq!(sent("claude-sonnet-5-6", "adaptive", Some(xhigh.clone())), (json!("adaptive"), xhigh, false));
}

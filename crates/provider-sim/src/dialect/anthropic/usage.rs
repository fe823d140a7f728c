//! The `usage` of a message. A stream reports one part of it at its start and another at its end.

use serde_json::{Value, json};

use crate::dialect::Reply;
use crate::metered::{Metered, StepKind};
use crate::output::Usage;

/// For a response that is not streamed.
pub(super) fn whole(reply: &Reply<'_>) -> Value {
    let mut usage = with_output(reply, reply.response.usage.completion);
    if let Some(metered) = &reply.response.metered {
        add_server_work(&mut usage, reply, metered);
    }
    usage
}

/// For `message_start`, before any server tool has run.
pub(super) fn at_start(reply: &Reply<'_>) -> Value {
    let warming = reply.response.metered.as_ref().is_some_and(|metered| metered.warming);
    with_output(reply, u32::from(!warming))
}

/// For `message_delta`. Anthropic does not repeat there how the request was served.
pub(super) fn at_end(reply: &Reply<'_>) -> Value {
    let mut usage = whole(reply);
    if let (Some(_), Some(fields)) = (&reply.response.metered, usage.as_object_mut()) {
        fields.retain(|name, _| !["cache_creation", "service_tier", "speed", "inference_geo"].contains(&name.as_str()));
    }
    usage
}

fn with_output(reply: &Reply<'_>, output: u32) -> Value {
    let mut usage = tokens(&Usage { completion: output, ..reply.response.usage });
    usage["output_tokens_details"] = json!({"thinking_tokens": reply.response.usage.reasoning.min(output)});
    usage["service_tier"] = json!("standard");
    if let Some(metered) = &reply.response.metered {
        usage["speed"] = json!(if metered.fast { "fast" } else { "standard" });
        usage["inference_geo"] = json!(if metered.us_only { "us" } else { "global" });
    }
    usage
}

/// `input_tokens` is what was neither read from nor written to the cache.
fn tokens(usage: &Usage) -> Value {
    json!({
        "input_tokens": usage.uncached(),
        "cache_creation_input_tokens": usage.cache_write,
        "cache_read_input_tokens": usage.cached,
        "cache_creation": {
            "ephemeral_5m_input_tokens": usage.cache_write - usage.cache_write_long,
            "ephemeral_1h_input_tokens": usage.cache_write_long,
        },
        "output_tokens": usage.completion,
    })
}

fn add_server_work(usage: &mut Value, reply: &Reply<'_>, metered: &Metered) {
    if !metered.searches.is_empty() {
        usage["server_tool_use"] = json!({"web_search_requests": metered.searches.len(), "web_fetch_requests": 0});
    }
    if metered.steps.is_empty() {
        return;
    }
    let iteration = |kind: &str, model: Option<&str>, used: &Usage| {
        let mut iteration = tokens(used);
        iteration["type"] = json!(kind);
        if let Some(model) = model {
            iteration["model"] = json!(model);
        }
        iteration
    };
    let steps = metered.steps.iter().map(|step| match &step.kind {
        StepKind::Compaction => iteration("compaction", None, &step.usage),
        StepKind::Advisor(model) => iteration("advisor_message", Some(model), &step.usage),
    });
    usage["iterations"] = steps.chain([iteration("message", Some(&reply.ask.model), &reply.response.usage)]).collect();
}

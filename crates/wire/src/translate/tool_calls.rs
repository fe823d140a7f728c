//! Selects the reader of a response's tool calls by the client's API.

use tidegate_json::scan::{self, Checked};

use crate::{
    model::{api::Api, tools::ToolCalls},
    protocols::{anthropic, bedrock, gemini, openai_chat, openai_responses},
};

/// The tool calls of a non-streamed response in `api`, as [`crate::Completion::write`] returns it.
pub(super) fn of_response(api: Api, body: &[u8]) -> ToolCalls {
    let mut calls = ToolCalls::default();
    match api {
        Api::Chat | Api::Completions | Api::Embeddings | Api::Rerank | Api::Mcp | Api::PassThrough | Api::Realtime | Api::Media(_) => {
            if let Some(array) = openai_chat::provider::calls_of(body) {
                calls.read(array.of(body));
            }
        }
        Api::Responses => openai_responses::client::read_tool_calls(body, &mut calls),
        // A relayed response of Converse lacks the gateway's ID.
        Api::Messages
            if !body.starts_with(b"{\"id\":")
                && let Ok(response) = scan::check(body) =>
        {
            anthropic::client::read_tool_calls(body, &mut calls);
            bedrock::visit::read_tool_calls(Checked::alone(response.text(body)), &mut calls);
        }
        Api::Messages => anthropic::client::read_tool_calls(body, &mut calls),
        Api::Gemini => gemini::client::read_tool_calls(body, &mut calls),
    }
    calls
}

#[cfg(test)]
mod tests;

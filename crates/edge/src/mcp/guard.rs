//! Applies the caller's guardrails to MCP messages, in both directions.

use tidegate_guardrails::Direction;
use tidegate_wire::Api;

use super::client::{Client, Server};
use super::failure::{Failure, Result};
use super::upstream::Headers;
use crate::net::offload::offload_if_large;
use crate::pipeline::guarding::Guard;
use tidegate_wire::mcp::message::{HEADER_MISMATCH, INVALID_REQUEST, Message, Object, PARAM, decode_header, encode_header};

/// The guardrails of one message and its responses.
#[derive(Default)]
pub(super) struct MessageGuard(Option<Box<Guard>>);

impl MessageGuard {
    /// Edits a client's message. Also returns the client's `Mcp-Param-*` headers: they repeat arguments, so they get the same placeholders.
    pub(super) async fn check_request(client: &Client, server: &Server, message: &mut Message) -> Result<(Self, Headers)> {
        let mut params = Vec::new();
        for (name, value) in client.head.fields.iter().filter(|(name, _)| name.starts_with(PARAM.as_bytes())) {
            let name = String::from_utf8_lossy(name).into_owned();
            let value =
                decode_header(value).ok_or_else(|| Failure::invalid(HEADER_MISMATCH, format!("The header `{name}` is not UTF-8 text.")))?;
            params.push((name, value));
        }
        let mut guard = Guard::of(&client.worker, &client.state, (&client.caller, &client.account), &client.id, &server.target.model);
        if let Some(guard) = &mut guard {
            let mut document = std::mem::take(&mut message.outcome);
            message.params.iter().for_each(|params| document.set("params", params));
            document.set("headers", &params);
            let mut document = check(guard, &document, Direction::Request).await.map_err(|failure| failure.about(&server.target))?;
            (message.params, params) = (document.get("params"), document.get("headers").unwrap_or_default());
            document.retain(|name| name == "result" || name == "error");
            message.outcome = document;
        }
        let guard = guard.and_then(|mut guard| guard.turn_to_response().then_some(guard));
        Ok((Self(guard), params.into_iter().map(|(name, value)| (name, encode_header(&value))).collect()))
    }

    /// For a stream that no message has asked for.
    pub(super) fn of_stream(client: &Client, server: &Server) -> Self {
        let guard = Guard::of(&client.worker, &client.state, (&client.caller, &client.account), &client.id, &server.target.model);
        Self(guard.and_then(|mut guard| guard.turn_to_response().then_some(guard)))
    }

    /// Edits a server's message.
    pub(super) async fn check_response(&mut self, message: &mut Object) -> Result<()> {
        let Some(guard) = &mut self.0 else { return Ok(()) };
        let id = message.raw("id").map(ToOwned::to_owned);
        message.retain(|name| name != "id");
        *message = check(guard, message, Direction::Response).await?;
        id.iter().for_each(|id| message.set("id", id));
        Ok(())
    }
}

async fn check(guard: &mut Guard, document: &Object, direction: Direction) -> Result<Object> {
    let unreadable = || match direction {
        Direction::Request => Failure::invalid(INVALID_REQUEST, "The message is nested too deeply for guardrails to check it."),
        Direction::Response => Guard::unreadable().into(),
    };
    let json = document.to_json();
    let texts = offload_if_large(json.len(), move || Api::Mcp.response_texts(json.into()).map(|texts| texts.with_other_strings()));
    let mut texts = texts.await.map_err(|_| unreadable())?;
    Box::pin(guard.check(&mut texts, direction)).await?;
    offload_if_large(texts.document_len(), move || Object::read(&texts.finish())).await.ok_or_else(unreadable)
}

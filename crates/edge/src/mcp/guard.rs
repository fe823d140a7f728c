//! Applies the principal's guardrails to the messages of a server.

use tidegate_wire::mcp::message::Object;
use tidegate_wire::{Api, ApiTexts, Texts};

use super::failure::Result;
use crate::net::offload::offload_if_large;
use crate::pipeline::guarding::Guard;

/// The guardrails for the responses to one message.
pub(super) struct MessageGuard(Option<Box<Guard>>);

impl MessageGuard {
    /// `guard` has checked the message.
    pub(super) fn for_responses(guard: Option<Box<Guard>>) -> Self {
        Self(guard.and_then(|mut guard| guard.turn_to_response().then_some(guard)))
    }

    /// Edits a server's message.
    pub(super) async fn check_response(&mut self, message: &mut Object) -> Result<()> {
        let Some(guard) = &mut self.0 else { return Ok(()) };
        let id = message.raw("id").map(ToOwned::to_owned);
        message.retain(|name| name != "id");
        let mut texts = texts_of(message).await.ok_or_else(Guard::unreadable)?;
        Box::pin(guard.check_response(&mut texts)).await?;
        *message = object_of(texts).await.ok_or_else(Guard::unreadable)?;
        id.iter().for_each(|id| message.set("id", id));
        Ok(())
    }
}

/// All strings of a document, in either direction. `None` if it is nested too deeply.
pub(super) async fn texts_of(document: &Object) -> Option<Texts> {
    let json = document.to_json();
    offload_if_large(json.len(), move || Api::Mcp.response_texts(json.into()).map(Texts::with_other_strings)).await.ok()
}

pub(super) async fn object_of(texts: Texts) -> Option<Object> {
    offload_if_large(texts.document_len(), move || Object::read(&texts.finish())).await
}

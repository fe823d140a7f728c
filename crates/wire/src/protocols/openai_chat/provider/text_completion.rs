//! `POST /completions` at a server that has it: the prompt is continued without a chat template.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::value::RawValue;

use crate::model::{error::RequestError, target::UpstreamRequest};

#[derive(Deserialize)]
struct Message<'a> {
    #[serde(borrow)]
    content: &'a RawValue,
}

/// Turns the chat request that was written for a client of `POST /completions` back into a request of that API.
pub fn to_text_completion(request: &mut UpstreamRequest) -> Result<(), RequestError> {
    let chat = request.body.concat();
    let unusable = || RequestError::invalid("prompt", "this server takes a prompt without any other message");
    let mut fields: BTreeMap<String, &RawValue> = tidegate_json::from_slice(&chat).map_err(|_| unusable())?;
    if fields.contains_key("logprobs") {
        return Err(RequestError::invalid("logprobs", "`logprobs` is not passed through to this server. Use POST /v1/chat/completions"));
    }
    let [message]: [Message<'_>; 1] =
        fields.remove("messages").and_then(|list| tidegate_json::from_str(list.get()).ok()).ok_or_else(unusable)?;
    fields.insert("prompt".to_owned(), message.content);
    if let Some(limit) = fields.remove("max_completion_tokens") {
        fields.insert("max_tokens".to_owned(), limit);
    }
    request.body = std::iter::once(serde_json::to_vec(&fields).map_err(|_| unusable())?.into()).collect();
    "/completions".clone_into(&mut request.path);
    Ok(())
}

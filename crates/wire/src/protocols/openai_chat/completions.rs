//! OpenAI's legacy Completions API, which old clients still use. It takes a prompt and returns text.
//!
//! It is served as a conversation whose only message is the prompt ([`request`]), by every model that can have a conversation. What such a
//! conversation cannot do is rejected, such as filling the gap between a prompt and a `suffix`. Responses are written in the old shape ([`response`],
//! [`stream`]).

mod logprobs;
mod request;
mod response;
mod stream;
pub(crate) mod visit;

use crate::model::context::Echo;

pub(crate) use self::{
    request::{echo, translate},
    response::write_response,
    stream::{StreamWriter, write_stream_error},
};

/// Fields of chat completions under the names of this API.
pub(crate) const FIELD_NAMES: [(&str, &str); 2] = [("messages", "prompt"), ("top_logprobs", "logprobs")];

/// The value of `object`, in whole responses and in chunks.
const OBJECT: &str = "text_completion";

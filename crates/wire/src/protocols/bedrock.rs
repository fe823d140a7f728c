//! Amazon Bedrock's Converse and its event streams. Responses are converted to those of the Messages API, whose readers do the rest.

mod content;
mod frames;
mod media;
mod reasoning;
mod request;
mod response;
mod stream;
mod tools;

pub(crate) use frames::write_frame;
pub(crate) use request::encode;
pub(crate) use response::{to_message, with_guardrail_reason};
pub(crate) use stream::EventConverter;

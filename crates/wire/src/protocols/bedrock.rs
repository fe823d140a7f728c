//! Amazon Bedrock's own formats, converted to and from those of the Messages API, whose encoder and decoder do the rest.

mod frames;
mod request;
mod response;
mod stream;

pub(crate) use request::to_converse;
pub(crate) use response::to_message;
pub(crate) use stream::EventConverter;

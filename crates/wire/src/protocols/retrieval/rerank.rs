//! The rerank API, which orders documents by relevance to a query. It has the format that Cohere introduced and that Jina, vLLM and others
//! copy.
//!
//! Hosts accept the same request, except for documents that are objects: these are sent as texts. Responses are written again, because most hosts do
//! not send the documents back.

mod request;
mod response;
pub(crate) mod visit;

pub use self::request::RerankCall;
pub(crate) use self::{
    request::{encode, read},
    response::read_response,
};

//! OpenAI's embeddings API: texts become vectors.
//!
//! This is no conversation, so nothing here uses the canonical form: [`request`] reads what is asked for, [`upstream`] writes the request in the
//! shape of the provider, and [`response`] reads the response in any of their shapes. A client gets its vectors in the form that it asked for, numbers
//! or base64, whatever form the provider can write ([`vector`]).

mod request;
mod response;
mod upstream;
mod vector;
pub(crate) mod visit;

pub use self::request::EmbeddingsCall;
pub(crate) use self::{request::read, response::read_response, upstream::encode};

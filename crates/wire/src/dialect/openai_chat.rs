//! The OpenAI chat dialect. Most callers speak it too; then the bytes of requests and answers are edited and never written again.

mod answer;
mod calls;
mod choices;
mod completion;
mod form;
mod history;
mod parts;
mod pieces;
mod reasoning;
mod request;
mod stream;
mod turns;

pub(crate) use self::{
    completion::{calls_of, read_completion},
    request::{encode, provider_constraints, remove},
    stream::StreamDecoder,
};

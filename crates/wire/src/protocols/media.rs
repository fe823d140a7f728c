//! OpenAI's APIs for images, audio and moderation.
//!
//! A request is JSON or a multipart form. Both become one JSON object of the text fields, which guardrails can edit, and the uploaded files stay
//! slices of the client's bytes. Providers speak the same API, except for Gemini's image models.

mod duration;
mod gemini;
mod multipart;
mod request;
mod response;
mod stream;
mod subtitles;
mod upstream;
pub(crate) mod visit;

pub use self::{request::MediaCall, upstream::MediaOptions};
pub(crate) use self::{
    response::{read_response, write_closing},
    stream::{MediaStream, write_stream_error},
};

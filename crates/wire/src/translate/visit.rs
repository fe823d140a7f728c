//! Selects the code that locates the text fields of a client API.

use bytes::Bytes;
use tidegate_json::scan::ScanError;

use crate::{
    model::{
        api::Api,
        call::Body,
        visit::{Collector, Texts},
    },
    protocols::{
        anthropic::client::visit as messages,
        bedrock::visit as converse,
        gemini::client::visit as gemini,
        mcp,
        media::visit as media,
        openai_chat::{client::visit as chat, completions::visit as completions},
        openai_responses::client::visit as responses,
        retrieval::{embeddings::visit as embeddings, rerank::visit as rerank},
    },
};

/// Finds the texts in the responses of an [`Api`].
pub trait ApiTexts {
    /// The texts of a whole response to a client of this API, as [`crate::Completion::write`] returns it.
    fn response_texts(self, body: Bytes) -> Result<Texts, ScanError>;

    /// The texts of the events that [`crate::StreamReader`] has written for a client of this API. `chunk` must not end inside an event.
    fn stream_texts(self, chunk: Bytes) -> Result<Texts, ScanError>;
}

impl ApiTexts for Api {
    fn response_texts(self, body: Bytes) -> Result<Texts, ScanError> {
        Collector::document(Body::check(body)?, |response, texts| match self {
            Self::Chat => chat::response(response, texts),
            Self::Responses => responses::response(response, texts),
            Self::Messages => {
                messages::response(response, texts);
                converse::response(response, texts);
            }
            Self::Gemini => gemini::response(response, texts),
            Self::Completions => completions::response(response, texts),
            Self::Rerank => rerank::response(response, texts),
            Self::Mcp => mcp::message(response, texts),
            Self::Embeddings | Self::PassThrough | Self::Realtime => {}
            Self::Media(_) => media::response(response, texts),
        })
    }

    fn stream_texts(self, chunk: Bytes) -> Result<Texts, ScanError> {
        Collector::stream(chunk, |event, texts| match self {
            Self::Chat => chat::response(event, texts),
            Self::Responses => responses::event(event, texts),
            Self::Messages => {
                messages::event(event, texts);
                converse::event(event, texts);
            }
            Self::Gemini => gemini::event(event, texts),
            Self::Completions => completions::event(event, texts),
            Self::Mcp => mcp::message(event, texts),
            Self::Embeddings | Self::Rerank | Self::PassThrough | Self::Realtime => {}
            Self::Media(_) => media::response(event, texts),
        })
    }
}

/// The texts of a request; see [`crate::Call::texts`].
pub(crate) fn request_texts(api: Api, body: Body) -> Result<Texts, ScanError> {
    Collector::document(body, |request, texts| match api {
        Api::Chat => chat::request(request, texts),
        Api::Responses => responses::request(request, texts),
        Api::Messages => messages::request(request, texts),
        Api::Gemini => gemini::request(request, texts),
        Api::Completions => completions::request(request, texts),
        Api::Embeddings => embeddings::request(request, texts),
        Api::Rerank => rerank::request(request, texts),
        Api::Mcp => mcp::message(request, texts),
        Api::PassThrough | Api::Realtime => {}
        Api::Media(_) => media::request(request, texts),
    })
}

//! The operations of Google's Gemini API.

use super::catalog::{MODEL, MODEL_OF_AUTHOR, MODELS};
use super::generation::{CHAT, COUNT_TOKENS, EMBEDDINGS};
use super::operation::Operation;

pub(crate) const GENERATE_CONTENT: Operation = Operation {
    id: "generateContent",
    summary: "Generate content",
    description: "Google's Gemini API, for every model. The model stands in the path, with its slash encoded: `author%2Fslug`. `usageMetadata` \
                  has the exact cost.",
    request: Some("GenerateContentRequest"),
    response: "GenerateContentAnswer",
    streams: false,
    error: "GoogleError",
    ..CHAT
};

pub(crate) const GENERATE_CONTENT_OF_AUTHOR: Operation =
    Operation { id: "generateContentOfAuthor", description: SLASH, ..GENERATE_CONTENT };

pub(crate) const STREAM_CONTENT: Operation = Operation {
    id: "streamGenerateContent",
    summary: "Generate content as a stream",
    description: "Streams the response in chunks: with `alt=sse` as server-sent events, otherwise as the elements of one JSON array.",
    parameters: &["alt", "X-Tidegate-Metadata", "X-OpenRouter-Metadata", "x-tidegate-ratelimit", "x-session-id", "x-tidegate-tags"],
    response: "GenerateContentStream",
    streams: true,
    ..GENERATE_CONTENT
};

pub(crate) const STREAM_CONTENT_OF_AUTHOR: Operation =
    Operation { id: "streamGenerateContentOfAuthor", description: SLASH, ..STREAM_CONTENT };

pub(crate) const COUNT_CONTENT: Operation = Operation {
    id: "countContentTokens",
    request: Some("CountContentRequest"),
    response: "ContentTokenCount",
    error: "GoogleError",
    ..COUNT_TOKENS
};

pub(crate) const COUNT_CONTENT_OF_AUTHOR: Operation = Operation { id: "countContentTokensOfAuthor", description: SLASH, ..COUNT_CONTENT };

pub(crate) const EMBED_CONTENT: Operation = Operation {
    id: "embedContent",
    summary: "Embed a text as Google does",
    description: "Google's API for embeddings, for every embedding model.",
    request: Some("EmbedContentRequest"),
    response: "Object",
    error: "GoogleError",
    ..EMBEDDINGS
};

pub(crate) const EMBED_CONTENT_OF_AUTHOR: Operation = Operation { id: "embedContentOfAuthor", description: SLASH, ..EMBED_CONTENT };

pub(crate) const BATCH_EMBED: Operation = Operation {
    id: "batchEmbedContents",
    summary: "Embed texts as Google does",
    request: Some("BatchEmbedContentsRequest"),
    ..EMBED_CONTENT
};

pub(crate) const BATCH_EMBED_OF_AUTHOR: Operation = Operation { id: "batchEmbedContentsOfAuthor", description: SLASH, ..BATCH_EMBED };

pub(crate) const GOOGLES_MODELS: Operation = Operation {
    id: "listGooglesModels",
    summary: "List models as Google does",
    description: "Every model of this gateway that can be called.",
    parameters: &["pageSize", "pageToken"],
    response: "GoogleModelList",
    errors: &[400, 401, 429],
    error: "GoogleError",
    ..MODELS
};

pub(crate) const GOOGLES_MODEL: Operation = Operation { id: "getGooglesModel", response: "GoogleModel", error: "GoogleError", ..MODEL };

pub(crate) const GOOGLES_MODEL_OF_AUTHOR: Operation =
    Operation { id: "getGooglesModelOfAuthor", response: "GoogleModel", error: "GoogleError", ..MODEL_OF_AUTHOR };

/// For routes that have the model in two segments.
const SLASH: &str = "The same with a plain slash.";

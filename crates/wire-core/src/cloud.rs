//! The clouds that host models, and which of a cloud's APIs serves a model.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;

use crate::{dialect::Dialect, quirks::ModelName};

/// A platform that serves models through several APIs at one host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cloud {
    /// `bedrock-runtime`.
    Bedrock,
    /// `bedrock-mantle`.
    BedrockMantle,
    /// Vertex AI.
    Vertex,
}

/// A cloud's API that differs from its dialect in path, fields or framing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CloudApi {
    /// The provider's dialect at its base URL.
    #[default]
    None,
    /// Claude by Bedrock's InvokeModel.
    BedrockInvoke,
    /// Bedrock's Converse and ConverseStream.
    BedrockConverse,
    /// Amazon Titan text embeddings by InvokeModel.
    BedrockTitanEmbeddings,
    /// Cohere's embeddings by InvokeModel.
    BedrockCohereEmbeddings,
    /// Claude at Bedrock's Anthropic-compatible host.
    MantleMessages,
    /// Claude by Vertex AI's `rawPredict`.
    VertexClaude,
    /// Vertex AI's OpenAI-compatible API for open models.
    VertexOpenModels,
    /// Embeddings by Vertex AI's `predict`.
    VertexEmbeddings,
}

impl Cloud {
    /// The API for a model, by its names.
    pub(crate) fn api_of(self, model: ModelName<'_>) -> CloudApi {
        let has = |part: &str| model.slug.contains(part) || model.upstream.contains(part);
        match self {
            Self::Bedrock if has("claude") => CloudApi::BedrockInvoke,
            Self::Bedrock if has("titan-embed") => CloudApi::BedrockTitanEmbeddings,
            Self::Bedrock if has("cohere.embed") || has("cohere/embed") => CloudApi::BedrockCohereEmbeddings,
            Self::Bedrock if has("openai.") => CloudApi::None,
            Self::Bedrock => CloudApi::BedrockConverse,
            Self::BedrockMantle if has("claude") => CloudApi::MantleMessages,
            Self::Vertex if has("claude") => CloudApi::VertexClaude,
            // Open models are named `publisher/model-maas`.
            Self::Vertex if model.upstream.ends_with("-maas") => CloudApi::VertexOpenModels,
            Self::Vertex if has("embedding") => CloudApi::VertexEmbeddings,
            Self::BedrockMantle | Self::Vertex => CloudApi::None,
        }
    }
}

impl CloudApi {
    /// The dialect in which its requests are written, where that is not the provider's.
    pub fn dialect(self) -> Option<Dialect> {
        match self {
            Self::BedrockInvoke | Self::MantleMessages | Self::VertexClaude => Some(Dialect::AnthropicMessages),
            Self::BedrockConverse => Some(Dialect::BedrockConverse),
            Self::VertexOpenModels => Some(Dialect::OpenaiChat),
            Self::None | Self::BedrockTitanEmbeddings | Self::BedrockCohereEmbeddings | Self::VertexEmbeddings => None,
        }
    }

    /// Whether a Messages request leaves this top-level field out, because the path says it or the gateway sets it.
    pub fn omits(self, field: &str) -> bool {
        match self {
            Self::BedrockInvoke => matches!(field, "model" | "stream" | "anthropic_version" | "anthropic_beta"),
            Self::VertexClaude => matches!(field, "model" | "anthropic_version"),
            _ => false,
        }
    }
}

/// Appends a model's name to a path, with the characters of `escaped` percent-encoded.
pub fn push_segment(path: &mut String, name: &str, escaped: &'static AsciiSet) {
    path.extend(utf8_percent_encode(name, escaped));
}

/// Every reserved character.
pub const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
/// Vertex AI names a model's version after `@`.
pub const RESERVED_BUT_AT: &AsciiSet = &RESERVED.remove(b'@');
/// For a name that is a path itself.
pub(crate) const RESERVED_BUT_AT_AND_SLASH: &AsciiSet = &RESERVED_BUT_AT.remove(b'/');

/// `//model/ID/ACTION`, from the root of Bedrock's host.
pub fn bedrock_path(model: &str, action: &str) -> String {
    let mut path = "//model/".to_owned();
    push_segment(&mut path, model, RESERVED);
    format!("{path}/{action}")
}

/// A path from the root of Vertex AI's host: the project and location of `base_url`, then `below`.
pub fn vertex_path(base_url: &str, below: &str) -> String {
    let path = base_url.splitn(4, '/').nth(3).unwrap_or_default();
    format!("//{}/{below}", path.strip_suffix("/publishers/google").unwrap_or(path))
}

//! The operations at the paths that one vendor's SDKs call: Bedrock's, Azure's, Ollama's and Vertex AI's. Also WebSockets and pass-through.

use super::catalog::MODELS;
use super::gemini;
use super::generation::{self, CHAT, COUNT_TOKENS, EMBEDDINGS};
use super::operation::{Media, Operation};

const BEDROCK: Operation = Operation { error: "BedrockError", errors: &[400, 403, 404, 408, 429, 500, 503], streams: false, ..CHAT };

pub(crate) const CONVERSE: Operation = Operation {
    id: "converse",
    summary: "Converse",
    description: "Amazon Bedrock's Converse, for every model. The model may also be named by its ID at Bedrock. The name of an error is in \
                  `x-amzn-errortype`.",
    request: Some("ConverseRequest"),
    response: "ConverseResponse",
    ..BEDROCK
};

pub(crate) const CONVERSE_STREAM: Operation =
    Operation { id: "converseStream", summary: "Converse as a stream", response: "Binary", media: Media::AwsEvents, ..CONVERSE };

pub(crate) const INVOKE: Operation = Operation {
    id: "invokeModel",
    summary: "Invoke a model",
    description: "Amazon Bedrock's InvokeModel, for every model: with Claude's body, or with that of Titan's or Cohere's embeddings.",
    request: Some("InvokeModelRequest"),
    response: "Object",
    ..BEDROCK
};

pub(crate) const INVOKE_STREAM: Operation = Operation {
    id: "invokeModelWithResponseStream",
    summary: "Invoke a model as a stream",
    response: "Binary",
    media: Media::AwsEvents,
    ..INVOKE
};

pub(crate) const BEDROCK_COUNT: Operation = Operation {
    id: "countBedrockTokens",
    summary: COUNT_TOKENS.summary,
    description: COUNT_TOKENS.description,
    request: Some("BedrockCountRequest"),
    response: "Object",
    ..BEDROCK
};

pub(crate) const OLLAMA_CHAT: Operation = Operation {
    id: "ollamaChat",
    summary: "Chat as Ollama does",
    description: "Ollama's API, for every model. Unless `stream` is false, the response has one JSON object per line.",
    request: Some("OllamaRequest"),
    response: "Object",
    media: Media::JsonLines,
    streams: false,
    error: "OllamaError",
    ..CHAT
};

pub(crate) const OLLAMA_GENERATE: Operation = Operation { id: "ollamaGenerate", summary: "Generate as Ollama does", ..OLLAMA_CHAT };

pub(crate) const OLLAMA_EMBED: Operation = Operation {
    id: "ollamaEmbed",
    summary: "Embed texts as Ollama does",
    description: "Ollama's API, for every embedding model.",
    media: Media::Json,
    ..OLLAMA_CHAT
};

pub(crate) const OLLAMA_EMBEDDINGS: Operation =
    Operation { id: "ollamaEmbeddings", summary: "Embed one text as Ollama does", ..OLLAMA_EMBED };

pub(crate) const OLLAMA_TAGS: Operation = Operation {
    id: "ollamaTags",
    summary: "List models as Ollama does",
    description: "The chat and embedding models that the caller may use.",
    parameters: &[],
    response: "Object",
    error: "OllamaError",
    ..MODELS
};

pub(crate) const OLLAMA_SHOW: Operation = Operation {
    id: "ollamaShow",
    summary: "Describe a model as Ollama does",
    description: "Its capabilities and its context length.",
    request: Some("OllamaRequest"),
    errors: &[400, 401, 404, 413, 429],
    ..OLLAMA_TAGS
};

pub(crate) const OLLAMA_RUNNING: Operation = Operation {
    id: "ollamaRunning",
    summary: "List loaded models",
    description: "Always empty: a gateway loads no models.",
    ..OLLAMA_TAGS
};

pub(crate) const OLLAMA_VERSION: Operation = Operation {
    id: "ollamaVersion",
    summary: "Get Ollama's version",
    description: "The version of Ollama whose API is served. It is not the gateway's version.",
    ..OLLAMA_TAGS
};

const fn deployment(id: &'static str, operation: &Operation) -> Operation {
    Operation {
        id,
        description: "Azure OpenAI's path for this operation. The deployment names the model, and `api-version` is ignored.",
        ..*operation
    }
}

pub(crate) const AZURE_CHAT: Operation = deployment("createAzureChatCompletion", &CHAT);
pub(crate) const AZURE_COMPLETIONS: Operation = deployment("createAzureCompletion", &generation::COMPLETIONS);
pub(crate) const AZURE_EMBEDDINGS: Operation = deployment("createAzureEmbeddings", &EMBEDDINGS);
pub(crate) const AZURE_IMAGES: Operation = deployment("createAzureImage", &generation::IMAGE_GENERATIONS);
pub(crate) const AZURE_EDITS: Operation = deployment("editAzureImage", &generation::IMAGE_EDITS);
pub(crate) const AZURE_SPEECH: Operation = deployment("createAzureSpeech", &generation::SPEECH);
pub(crate) const AZURE_TRANSCRIPTIONS: Operation = deployment("createAzureTranscription", &generation::TRANSCRIPTIONS);
pub(crate) const AZURE_TRANSLATIONS: Operation = deployment("createAzureTranslation", &generation::TRANSLATIONS);

const fn vertex(id: &'static str, operation: &Operation) -> Operation {
    Operation {
        id,
        description: "Vertex AI's path for this operation, as Google's SDK calls it with an API key. It is also below `/v1`.",
        ..*operation
    }
}

pub(crate) const VERTEX_GENERATE: Operation = vertex("generateVertexContent", &gemini::GENERATE_CONTENT);
pub(crate) const VERTEX_STREAM: Operation = vertex("streamVertexContent", &gemini::STREAM_CONTENT);
pub(crate) const VERTEX_COUNT: Operation = vertex("countVertexTokens", &gemini::COUNT_CONTENT);
pub(crate) const VERTEX_EMBED: Operation = vertex("embedVertexContent", &gemini::EMBED_CONTENT);
pub(crate) const VERTEX_BATCH_EMBED: Operation = vertex("batchEmbedVertexContents", &gemini::BATCH_EMBED);
pub(crate) const VERTEX_PREDICT: Operation =
    vertex("predictVertexEmbeddings", &Operation { request: Some("PredictRequest"), ..gemini::BATCH_EMBED });

pub(crate) const RESPONSES_SOCKET: Operation = Operation {
    id: "connectResponses",
    summary: "Open a WebSocket for responses",
    description: "Each `response.create` message is a streamed request, and each message of the gateway is one of its events.",
    response: "Binary",
    media: Media::WebSocket,
    success: 101,
    error: generation::RESPONSES.error,
    errors: &[401, 403, 426, 429, 503],
    ..Operation::DEFAULT
};

pub(crate) const REALTIME: Operation = Operation {
    id: "connectRealtime",
    summary: "Open a voice session",
    description: "OpenAI's Realtime API over WebSocket, for the model in the query parameter `model`.",
    error: "Error",
    errors: &[400, 401, 402, 403, 404, 426, 429, 502, 503, 504],
    ..RESPONSES_SOCKET
};

pub(crate) const LIVE: Operation = Operation {
    id: "connectLive",
    summary: "Open a session of Gemini Live",
    description: "Gemini Live over WebSocket. The first message names the model.",
    errors: &[400, 401, 403, 426, 429, 503],
    ..REALTIME
};

pub(crate) const CLIENT_SECRET: Operation = Operation {
    id: "createClientSecret",
    summary: "Create a client secret",
    description: "A token with which a browser can open voice sessions for 10 seconds to 2 hours. They count for the key that created it.",
    request: Some("ClientSecretRequest"),
    response: "Object",
    errors: &[400, 401, 403, 404, 413, 429],
    ..Operation::DEFAULT
};

const fn pass_through(id: &'static str) -> Operation {
    Operation {
        id,
        summary: "Call a vendor's own path",
        description: "Relays a route that the operator has listed and granted to the key. Status and body are the vendor's.",
        response: "Binary",
        media: Media::Any,
        errors: &[400, 401, 402, 403, 404, 413, 429, 502, 503, 504],
        ..Operation::DEFAULT
    }
}

pub(crate) const PASS_THROUGH: [Operation; 5] = [
    pass_through("getPassThrough"),
    pass_through("postPassThrough"),
    pass_through("putPassThrough"),
    pass_through("patchPassThrough"),
    pass_through("deletePassThrough"),
];

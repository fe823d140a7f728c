//! The OpenAPI document, generated from the route table.
//!
//! Every row of [`crate::api::handler::ROUTES`] names its [`Operation`], so a route without a description does not compile.

use std::sync::LazyLock;

use http::Method;
use serde_json::{Map, Value, json};

use crate::api::handler::{GOOGLES_VERSION, PREFIXES, ROUTES};

/// What the document says about one route.
#[derive(Clone, Copy)]
pub(crate) struct Operation {
    id: &'static str,
    summary: &'static str,
    description: &'static str,
    /// Whether a key is needed.
    key: bool,
    /// Names of what comes in path, query and headers.
    parameters: &'static [&'static str],
    /// Name of the request body's schema.
    request: Option<&'static str>,
    /// Name of the answer's schema.
    answer: &'static str,
    /// The answer may also be a stream of server-sent events.
    streams: bool,
    /// Status of a good answer.
    success: u16,
    /// Statuses of errors.
    errors: &'static [u16],
}

/// What narrows, orders and pages a list of models.
const MODEL_FILTERS: &[&str] = &[
    "q",
    "supported_parameters",
    "input_modalities",
    "output_modalities",
    "providers",
    "model_authors",
    "context",
    "min_price",
    "max_price",
    "zdr",
    "region",
    "distillable",
    "sort",
    "offset",
    "limit",
];

pub(crate) static CHAT: Operation = Operation {
    id: "createChatCompletion",
    summary: "Create a chat completion",
    description: "Answers with JSON, or with server-sent events when `stream` is true. The last event before `[DONE]` carries `usage` with \
                  the exact cost. Lines that begin with a colon are comments and keep the connection alive. Fields that are not listed are \
                  passed on to the provider untouched.",
    key: true,
    parameters: &["X-Tidegate-Metadata", "X-OpenRouter-Metadata", "x-tidegate-ratelimit", "x-session-id"],
    request: Some("ChatRequest"),
    answer: "ChatCompletion",
    streams: true,
    success: 200,
    errors: &[400, 401, 402, 403, 404, 408, 413, 415, 422, 429, 500, 502, 503, 504],
};

pub(crate) static RESPONSES: Operation = Operation {
    id: "createResponse",
    summary: "Create a response",
    description: "OpenAI's Responses API, for every model. Stateless: `input` holds the whole conversation, and `store`, `background` and \
                  `previous_response_id` are refused. The events of a stream are OpenAI's; the last one carries `usage` with the exact cost.",
    request: Some("ResponsesRequest"),
    answer: "Response",
    ..CHAT
};

pub(crate) static MESSAGES: Operation = Operation {
    id: "createMessage",
    summary: "Create a message",
    description: "Anthropic's Messages API, for every model. The events of a stream are Anthropic's; `message_delta` carries `usage` with the \
                  exact cost.",
    request: Some("MessagesRequest"),
    answer: "MessagesAnswer",
    ..CHAT
};

pub(crate) static COMPLETIONS: Operation = Operation {
    id: "createCompletion",
    summary: "Complete a text",
    description: "OpenAI's first API, for clients that speak no other. The prompt is served as the message of a user, so every model answers it. \
                  One prompt at a time; `suffix` and a `best_of` beyond `n` are refused.",
    request: Some("CompletionRequest"),
    answer: "Completion",
    ..CHAT
};

pub(crate) static EMBEDDINGS: Operation = Operation {
    id: "createEmbeddings",
    summary: "Turn texts into vectors",
    description: "OpenAI's embeddings API, for every model that makes vectors. Vectors of different models do not fit together, so a request names \
                  one model, and only hosts of that model serve it.",
    request: Some("EmbeddingsRequest"),
    answer: "Embeddings",
    streams: false,
    ..CHAT
};

pub(crate) static EMBEDDING_MODELS: Operation = Operation {
    id: "listEmbeddingModels",
    summary: "List models that make vectors",
    description: "The same as the list of models with `output_modalities=embeddings`.",
    ..MODELS
};

pub(crate) static IMAGE_GENERATIONS: Operation = Operation {
    id: "createImage",
    summary: "Generate images",
    description: "OpenAI's images API, also for Gemini's image models. `usage` has the cost.",
    request: Some("ImageRequest"),
    answer: "Images",
    ..CHAT
};

pub(crate) static IMAGE_EDITS: Operation = Operation {
    id: "createImageEdit",
    summary: "Edit images",
    description: "Takes a multipart form with the images, or JSON with their URLs in `images`.",
    request: Some("ImageEditForm"),
    answer: "Images",
    ..CHAT
};

pub(crate) static SPEECH: Operation = Operation {
    id: "createSpeech",
    summary: "Turn text into speech",
    description: "Streams the audio itself, or events when `stream_format` is `sse`.",
    request: Some("SpeechRequest"),
    answer: "Audio",
    ..CHAT
};

pub(crate) static TRANSCRIPTIONS: Operation = Operation {
    id: "createTranscription",
    summary: "Transcribe audio",
    description: "Responds with JSON, plain text, subtitles or events.",
    request: Some("AudioForm"),
    answer: "Transcript",
    ..CHAT
};

pub(crate) static TRANSLATIONS: Operation = Operation {
    id: "createTranslation",
    summary: "Translate audio into English text",
    description: "Responds with JSON, plain text or subtitles.",
    request: Some("AudioForm"),
    answer: "Transcript",
    streams: false,
    ..CHAT
};

pub(crate) static MODERATIONS: Operation = Operation {
    id: "createModeration",
    summary: "Classify content as harmful or not",
    description: "OpenAI's moderations API.",
    request: Some("ModerationRequest"),
    answer: "Moderation",
    streams: false,
    ..CHAT
};

pub(crate) static RERANK: Operation = Operation {
    id: "rerank",
    summary: "Rank texts by a question",
    description: "The shape of Cohere and Jina. The best results come first. One model, whose hosts stand in for each other.",
    request: Some("RerankRequest"),
    answer: "Ranking",
    streams: false,
    ..CHAT
};

pub(crate) static GET_RESPONSE: Operation = Operation {
    id: "getResponse",
    summary: "Read a stored response",
    description: "Requires `rules.store_responses`. A key reads only its own responses, in the region that stored them.",
    key: true,
    parameters: &["response_id"],
    request: None,
    answer: "Response",
    streams: false,
    success: 200,
    errors: &[400, 401, 403, 404, 429, 503],
};

pub(crate) static DELETE_RESPONSE: Operation = Operation {
    id: "deleteResponse",
    summary: "Delete a stored response",
    description: "Later responses of the conversation keep their copy of its items.",
    answer: "DeletedResponse",
    ..GET_RESPONSE
};

pub(crate) static INPUT_ITEMS: Operation = Operation {
    id: "listInputItems",
    summary: "List the input of a stored response",
    description: "The whole conversation before the response. Takes `order`, `limit` and `after` as OpenAI's API does.",
    answer: "InputItems",
    ..GET_RESPONSE
};

pub(crate) static COUNT_TOKENS: Operation = Operation {
    id: "countTokens",
    summary: "Estimate the tokens of a prompt",
    description: "From the length of its texts, as requests are routed and limits are held. No provider is asked.",
    key: true,
    parameters: &[],
    request: Some("MessagesRequest"),
    answer: "TokenCount",
    streams: false,
    success: 200,
    errors: &[400, 401, 403, 408, 413, 415, 429, 503],
};

pub(crate) static GENERATE_CONTENT: Operation = Operation {
    id: "generateContent",
    summary: "Generate content",
    description: "Google's Gemini API, for every model. The model stands in the path, with its slash encoded: `author%2Fslug`. `usageMetadata` \
                  has the exact cost.",
    parameters: &["model", "X-Tidegate-Metadata", "X-OpenRouter-Metadata", "x-tidegate-ratelimit", "x-session-id"],
    request: Some("GenerateContentRequest"),
    answer: "GenerateContentAnswer",
    streams: false,
    ..CHAT
};

pub(crate) static GENERATE_CONTENT_OF_AUTHOR: Operation =
    Operation { id: "generateContentOfAuthor", description: SLASH, parameters: OF_AUTHOR, ..GENERATE_CONTENT };

pub(crate) static STREAM_CONTENT: Operation = Operation {
    id: "streamGenerateContent",
    summary: "Generate content as a stream",
    description: "Streams the response in chunks: with `alt=sse` as server-sent events, otherwise as the elements of one JSON array.",
    parameters: &["model", "alt", "X-Tidegate-Metadata", "X-OpenRouter-Metadata", "x-tidegate-ratelimit", "x-session-id"],
    answer: "GenerateContentStream",
    streams: true,
    ..GENERATE_CONTENT
};

pub(crate) static STREAM_CONTENT_OF_AUTHOR: Operation =
    Operation { id: "streamGenerateContentOfAuthor", description: SLASH, parameters: OF_AUTHOR, ..STREAM_CONTENT };

pub(crate) static COUNT_CONTENT: Operation = Operation {
    id: "countContentTokens",
    parameters: &["model"],
    request: Some("CountContentRequest"),
    answer: "ContentTokenCount",
    ..COUNT_TOKENS
};

pub(crate) static COUNT_CONTENT_OF_AUTHOR: Operation =
    Operation { id: "countContentTokensOfAuthor", description: SLASH, parameters: &["author", "slug"], ..COUNT_CONTENT };

/// For routes that have the model in two segments.
const SLASH: &str = "The same with a plain slash.";
const OF_AUTHOR: &[&str] =
    &["author", "slug", "alt", "X-Tidegate-Metadata", "X-OpenRouter-Metadata", "x-tidegate-ratelimit", "x-session-id"];

static GOOGLES_MODELS: Operation = Operation {
    id: "listGooglesModels",
    summary: "List models as Google does",
    description: "Every model of this gateway that can be called.",
    parameters: &["pageSize", "pageToken"],
    answer: "GoogleModelList",
    errors: &[400, 401, 429],
    ..MODELS
};

static GOOGLES_MODEL: Operation = Operation { id: "getGooglesModel", answer: "GoogleModel", ..MODEL };

static GOOGLES_MODEL_OF_AUTHOR: Operation = Operation { id: "getGooglesModelOfAuthor", answer: "GoogleModel", ..MODEL_OF_AUTHOR };

/// What Google's SDKs ask below a version of their own.
static GOOGLES: [(Method, &str, &Operation); 9] = [
    (Method::POST, "/models/{model}:generateContent", &GENERATE_CONTENT),
    (Method::POST, "/models/{author}/{slug}:generateContent", &GENERATE_CONTENT_OF_AUTHOR),
    (Method::POST, "/models/{model}:streamGenerateContent", &STREAM_CONTENT),
    (Method::POST, "/models/{author}/{slug}:streamGenerateContent", &STREAM_CONTENT_OF_AUTHOR),
    (Method::POST, "/models/{model}:countTokens", &COUNT_CONTENT),
    (Method::POST, "/models/{author}/{slug}:countTokens", &COUNT_CONTENT_OF_AUTHOR),
    (Method::GET, "/models", &GOOGLES_MODELS),
    (Method::GET, "/models/{model}", &GOOGLES_MODEL),
    (Method::GET, "/models/{author}/{slug}", &GOOGLES_MODEL_OF_AUTHOR),
];

pub(crate) static MODELS: Operation = Operation {
    id: "listModels",
    summary: "List models",
    description: "Every model of this gateway, with filters. Paging happens when `offset` or `limit` is given. The SDKs of Anthropic and Google, \
                  known by their headers, get a list of their own shape, by the page.",
    key: false,
    parameters: MODEL_FILTERS,
    request: None,
    answer: "ModelList",
    streams: false,
    success: 200,
    errors: &[401, 429],
};

pub(crate) static COUNT_MODELS: Operation = Operation {
    id: "countModels",
    summary: "Count models",
    description: "How many models the same filters leave.",
    key: false,
    parameters: MODEL_FILTERS,
    request: None,
    answer: "ModelCount",
    streams: false,
    success: 200,
    errors: &[401, 429],
};

pub(crate) static CALLERS_MODELS: Operation = Operation {
    id: "listCallersModels",
    summary: "List the models of the calling key",
    description: "Models that the key may use and that have an endpoint which its policies admit.",
    key: true,
    parameters: MODEL_FILTERS,
    request: None,
    answer: "ModelList",
    streams: false,
    success: 200,
    errors: &[401, 403, 429, 503],
};

pub(crate) static MODEL: Operation = Operation {
    id: "retrieveModel",
    summary: "Describe a model",
    description: "By slug or alias, with its slash encoded: `author%2Fslug`.",
    key: false,
    parameters: &["model"],
    request: None,
    answer: "Model",
    streams: false,
    success: 200,
    errors: &[401, 404, 429],
};

pub(crate) static MODEL_OF_AUTHOR: Operation = Operation {
    id: "retrieveModelOfAuthor",
    summary: "Describe a model",
    description: "The same with a plain slash.",
    parameters: &["author", "slug"],
    ..MODEL
};

pub(crate) static MODEL_DATA: Operation = Operation {
    id: "getModel",
    summary: "Describe a model",
    description: "The same in `data`.",
    parameters: &["author", "slug"],
    answer: "ModelAnswer",
    ..MODEL
};

pub(crate) static ZDR_ENDPOINTS: Operation = Operation {
    id: "listZdrEndpoints",
    summary: "List endpoints that retain nothing",
    description: "Every endpoint, of all models, that keeps no prompts: what `provider.zdr` leaves.",
    key: false,
    parameters: &[],
    request: None,
    answer: "ZdrEndpointList",
    streams: false,
    success: 200,
    errors: &[401, 429],
};

pub(crate) static ENDPOINTS: Operation = Operation {
    id: "listEndpoints",
    summary: "List the endpoints of a model",
    description: "Who serves a model, for how much and how well. Latency and throughput are shown when a valid key is sent.",
    key: false,
    parameters: &["author", "slug"],
    request: None,
    answer: "EndpointList",
    streams: false,
    success: 200,
    errors: &[400, 401, 429],
};

pub(crate) static PROVIDERS: Operation = Operation {
    id: "listProviders",
    summary: "List providers",
    description: "The providers that are configured here.",
    key: false,
    parameters: &[],
    request: None,
    answer: "ProviderList",
    streams: false,
    success: 200,
    errors: &[401, 429],
};

pub(crate) static GENERATION: Operation = Operation {
    id: "getGeneration",
    summary: "Look up a generation",
    description: "What one generation was, where it went and what it cost. A key sees its own generations only.",
    key: true,
    parameters: &["id"],
    request: None,
    answer: "GenerationAnswer",
    streams: false,
    success: 200,
    errors: &[400, 401, 404, 429],
};

pub(crate) static KEY: Operation = Operation {
    id: "getCurrentKey",
    summary: "Describe the calling key",
    description: "Name, limits and restrictions of the key that is sent.",
    key: true,
    parameters: &[],
    request: None,
    answer: "KeyAnswer",
    streams: false,
    success: 200,
    errors: &[401, 429, 503],
};

pub(crate) static LIST_KEYS: Operation = Operation {
    id: "listKeys",
    summary: "List keys",
    description: "Keys that the calling management key reaches, newest first, 100 at a time.",
    key: true,
    parameters: &["offset", "include_disabled", "workspace_id"],
    request: None,
    answer: "ManagedKeyList",
    streams: false,
    success: 200,
    errors: &[400, 401, 403, 404, 429, 503],
};

pub(crate) static CREATE_KEY: Operation = Operation {
    id: "createKey",
    summary: "Make a key",
    description: "A key for calling models. Its secret appears only in this response.",
    key: true,
    parameters: &["Idempotency-Key"],
    request: Some("NewKey"),
    answer: "CreatedKey",
    streams: false,
    success: 201,
    errors: &[400, 401, 403, 404, 413, 422, 429, 503],
};

pub(crate) static GET_KEY: Operation = Operation {
    id: "getKey",
    summary: "One key",
    description: "What a key may do and has used.",
    key: true,
    parameters: &["hash"],
    request: None,
    answer: "ManagedKeyAnswer",
    streams: false,
    success: 200,
    errors: &[401, 403, 404, 429, 503],
};

pub(crate) static EDIT_KEY: Operation = Operation {
    id: "editKey",
    summary: "Change a key",
    description: "What is absent stays as it is. A disabled key is rejected, and can be enabled again.",
    key: true,
    parameters: &["hash", "Idempotency-Key"],
    request: Some("EditedKey"),
    answer: "ManagedKeyAnswer",
    streams: false,
    success: 200,
    errors: &[400, 401, 403, 404, 413, 422, 429, 503],
};

pub(crate) static DELETE_KEY: Operation = Operation {
    id: "deleteKey",
    summary: "Revoke a key for good",
    description: "Running requests finish; new ones are rejected.",
    key: true,
    parameters: &["hash", "Idempotency-Key"],
    request: None,
    answer: "DeletedKey",
    streams: false,
    success: 200,
    errors: &[401, 403, 404, 422, 429, 503],
};

pub(crate) static CREDITS: Operation = Operation {
    id: "getCredits",
    summary: "Credits of the organisation",
    description: "What the organisation of the calling key has bought and used; without an organisation, what the key has used. US dollars.",
    key: true,
    parameters: &[],
    request: None,
    answer: "CreditsAnswer",
    streams: false,
    success: 200,
    errors: &[401, 429, 503],
};

pub(crate) static ACTIVITY: Operation = Operation {
    id: "getActivity",
    summary: "Use by day, model and endpoint",
    description: "Sums of the calling key over the last 30 whole days of UTC, or over the one day that `date` names, today included. Newest \
                  first. Equal to the sum of the records to the pico-dollar.",
    key: true,
    parameters: &["date", "api_key_hash"],
    request: None,
    answer: "ActivityAnswer",
    streams: false,
    success: 200,
    errors: &[400, 401, 429, 503],
};

/// Schemas of requests and answers. Requests are described by what is checked here, no more: unknown fields go on to the provider. Answers
/// name the members that callers can rely on and allow others, because providers add their own.
fn schemas() -> Value {
    tidegate_json::tree(include_bytes!("openapi/schemas.json"), usize::MAX).expect("a part of this program, read by its tests")
}

/// What can come in paths, queries and headers, each name with one meaning.
fn parameters() -> Vec<Value> {
    tidegate_json::from_str(include_str!("openapi/parameters.json")).expect("a part of this program, read by its tests")
}

/// [`document`] as JSON. It is made when it is first asked for: that takes milliseconds and 3 MB, and most edges are never asked.
pub(crate) fn text() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| document().to_string());
    &TEXT
}

/// The whole document, OpenAPI 3.1.
#[must_use]
pub fn document() -> Value {
    let parameters = parameters();
    let mut paths = Map::new();
    let mut add = |prefix: &str, path: &str, method: &Method, operation: &Operation| {
        let path = paths.entry(format!("{prefix}{path}")).or_insert_with(|| json!({}));
        path[method.as_str().to_ascii_lowercase()] = operation.describe(prefix, &parameters);
    };
    for prefix in PREFIXES {
        ROUTES.iter().for_each(|route| add(prefix, route.path, &route.method, route.operation));
    }
    GOOGLES.iter().for_each(|(method, path, operation)| add(GOOGLES_VERSION, path, method, operation));
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Tidegate",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "One API and one key in front of many models and providers.",
            "license": { "name": "Apache-2.0", "identifier": "Apache-2.0" },
        },
        "servers": [{ "url": "/" }],
        "paths": paths,
        "components": {
            "securitySchemes": {
                "bearer": { "type": "http", "scheme": "bearer" },
                "header": { "type": "apiKey", "in": "header", "name": "x-api-key" },
                "googlesHeader": { "type": "apiKey", "in": "header", "name": "x-goog-api-key" },
            },
            "schemas": schemas(),
        },
    })
}

impl Operation {
    fn describe(&self, prefix: &str, parameters: &[Value]) -> Value {
        let parameters: Vec<&Value> =
            self.parameters.iter().filter_map(|name| parameters.iter().find(|known| known["name"] == *name)).collect();
        let answer = json!({ "$ref": format!("#/components/schemas/{}", self.answer) });
        let mut content = json!({ "application/json": { "schema": answer } });
        match self.answer {
            "Audio" => content = json!({ "audio/*": { "schema": answer } }),
            "Transcript" => {
                ["text/plain", "text/vtt"].into_iter().for_each(|kind| content[kind] = json!({ "schema": { "type": "string" } }))
            }
            _ => {}
        }
        if self.streams {
            // One event of the stream.
            content["text/event-stream"] =
                json!({ "schema": { "type": "object", "required": ["data"], "properties": { "data": { "type": "string" } } } });
        }
        let mut responses = json!({});
        responses[self.success.to_string()] = json!({ "description": "The response.", "headers": self.headers(), "content": content });
        for status in self.errors {
            responses[status.to_string()] = json!({
                "description": reason(*status),
                "content": { "application/json": { "schema": { "$ref": format!("#/components/schemas/{}", self.error()) } } },
            });
        }
        // The prefixes are the same API; operation ids must differ all the same.
        let id = match prefix {
            "/v1" => self.id.to_owned(),
            GOOGLES_VERSION => format!("{}Beta", self.id),
            _ => format!("{}Api", self.id),
        };
        let mut operation = json!({
            "operationId": id,
            "summary": self.summary,
            "description": self.description,
            "parameters": parameters,
            "responses": responses,
            "security": if self.key { json!([{ "bearer": [] }, { "header": [] }, { "googlesHeader": [] }]) } else { json!([{}, { "bearer": [] }]) },
        });
        if let Some(request) = self.request {
            let kind = if request.ends_with("Form") { "multipart/form-data" } else { "application/json" };
            operation["requestBody"] = json!({
                "required": true,
                "content": { kind: { "schema": { "$ref": format!("#/components/schemas/{request}") } } },
            });
        }
        operation
    }

    /// Name of the schema of errors: each API has a shape of its own.
    fn error(&self) -> &'static str {
        match self.answer {
            "Response" | "DeletedResponse" | "InputItems" => "ResponsesError",
            "MessagesAnswer" | "TokenCount" => "MessagesError",
            "GenerateContentAnswer" | "GenerateContentStream" | "ContentTokenCount" | "GoogleModelList" | "GoogleModel" => "GoogleError",
            _ => "Error",
        }
    }

    fn headers(&self) -> Value {
        if !self.streams {
            return json!({});
        }
        let asked = "With `x-tidegate-ratelimit: enabled`, and on every 429.";
        let limit = |what: &str, kind: &str| json!({ "description": format!("{what} {asked}"), "schema": { "type": kind } });
        json!({
            "x-ratelimit-limit": limit("The tightest limit.", "integer"),
            "x-ratelimit-remaining": limit("What is left of it.", "integer"),
            "x-ratelimit-reset": limit("When all of it is there again, milliseconds of Unix time.", "integer"),
            "x-tidegate-changed": {
                "description": "Fields of the request that were left out or replaced, because the provider that served does not take them.",
                "schema": { "type": "string" },
            },
            "x-tidegate-unknown": { "description": "Unknown fields of the request.", "schema": { "type": "string" } },
            "X-Generation-Id": { "description": "Id of the generation.", "schema": { "type": "string" } },
        })
    }
}

fn reason(status: u16) -> &'static str {
    match status {
        400 => "The request is not valid.",
        401 => "The key is missing, unknown, disabled or expired.",
        402 => "A budget or the credits do not cover this; `error.metadata` says whose, `Retry-After` when it is filled again.",
        403 => "The key may not do this.",
        404 => "Nothing serves this, or nothing is known by this id.",
        408 => "The request body came too slowly.",
        413 => "The request body is too large.",
        415 => "The request body is compressed with something other than `gzip` or `zstd`.",
        422 => "The provider understood the request and cannot process it.",
        429 => "Too many requests; see `Retry-After`.",
        502 => "The provider returned an invalid response or is down.",
        503 => "Nobody can serve this now; see `Retry-After`.",
        504 => "Time was up.",
        _ => "Something went wrong inside.",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_route_is_described_under_both_prefixes() {
        let document = document();
        for prefix in PREFIXES {
            for route in ROUTES {
                let operation = &document["paths"][format!("{prefix}{}", route.path)][route.method.as_str().to_ascii_lowercase()];
                assert!(operation["responses"][route.operation.success.to_string()].is_object(), "{prefix}{}", route.path);
            }
        }
    }

    #[test]
    fn what_google_has_below_its_own_version_is_a_route() {
        for (method, path, _) in &GOOGLES {
            assert!(ROUTES.iter().any(|route| route.method == *method && route.path == *path), "{method} {path}");
        }
    }

    #[test]
    fn every_reference_resolves() {
        let document = document();
        let text = document.to_string();
        for reference in text.split("\"#/components/schemas/").skip(1) {
            let name = reference.split('"').next().expect("a closing quote");
            assert!(document["components"]["schemas"][name].is_object(), "{name}");
        }
    }

    #[test]
    fn every_parameter_is_described() {
        let known = parameters();
        for route in ROUTES {
            for name in route.operation.parameters {
                assert_eq!(known.iter().filter(|parameter| parameter["name"] == *name).count(), 1, "{name} of {}", route.path);
            }
        }
    }

    #[test]
    fn operation_ids_are_unique() {
        let document = document();
        let mut ids = std::collections::HashSet::new();
        for path in document["paths"].as_object().expect("paths").values() {
            for operation in path.as_object().expect("operations").values() {
                assert!(ids.insert(operation["operationId"].to_string()));
            }
        }
    }
}

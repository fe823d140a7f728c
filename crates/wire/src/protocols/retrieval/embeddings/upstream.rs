//! Writes the request in the shape of the provider.

use bytes::BytesMut;
use smallvec::SmallVec;
use tidegate_json::Json;

use super::{
    EmbeddingsCall,
    request::{DIMENSIONS, ENCODING_FORMAT, Format, INPUT, INPUT_TYPE, Input},
};
use crate::{
    model::{
        cloud::{CloudApi, bedrock_path},
        dialect::Dialect,
        error::RequestError,
        quirks::{DimensionsField, EmbeddingsApi},
        target::{Target, UpstreamRequest, google_path},
    },
    protocols::retrieval::texts::{self, FieldAction, rejects},
};

/// Writes the request that `target` understands.
pub(crate) fn encode(call: &EmbeddingsCall, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
    if call.options.dimensions.is_some() && rejects(target, DIMENSIONS) {
        return Err(RequestError::invalid(DIMENSIONS, "this model does not support `dimensions`. Leave it out"));
    }
    match (target.dialect, target.quirks.embeddings_api) {
        _ if target.quirks.cloud_api == CloudApi::BedrockTitanEmbeddings => for_titan(call, target),
        _ if target.quirks.cloud_api == CloudApi::BedrockCohereEmbeddings => for_cohere(call, target),
        _ if target.quirks.cloud_api == CloudApi::VertexEmbeddings => for_vertex(call, target),
        (Dialect::Gemini, _) => for_gemini(call, target),
        (Dialect::AnthropicMessages | Dialect::BedrockConverse, _) => {
            Err(RequestError::invalid("model", "the API of this provider has no embeddings"))
        }
        (Dialect::OpenaiChat | Dialect::OpenaiResponses, EmbeddingsApi::Cohere) => for_cohere(call, target),
        (Dialect::OpenaiChat | Dialect::OpenaiResponses, EmbeddingsApi::Openai) => for_openai(call, target),
    }
}

fn for_openai(call: &EmbeddingsCall, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
    let path = target.provider.embeddings_path.clone().unwrap_or_else(|| "/embeddings".to_owned());
    // OpenAI writes each number on a line of its own: 140 MB for its longest list, and 34 MB in base64.
    let is_packed = call.input.count() > LONG_LIST && target.provider.is_of_openai() && !rejects(target, ENCODING_FORMAT);
    texts::rewrite(&call.facts, target, path, if is_packed { br#","encoding_format":"base64""# } else { b"" }, |name, _| {
        Ok(match name {
            ENCODING_FORMAT if is_packed => FieldAction::Remove,
            INPUT if call.batch_start.is_some() => FieldAction::Value(call.list().into_bytes()),
            INPUT => FieldAction::Keep,
            DIMENSIONS => match target.quirks.dimensions_field {
                DimensionsField::Dimensions => FieldAction::Keep,
                DimensionsField::OutputDimension => FieldAction::Key("output_dimension"),
            },
            // The response is converted into the client's form.
            ENCODING_FORMAT if rejects(target, name) => FieldAction::Remove,
            INPUT_TYPE if !(target.quirks.input_type || target.quirks.aggregator) => FieldAction::Drop(INPUT_TYPE),
            _ if rejects(target, name) => FieldAction::Remove,
            _ => FieldAction::Keep,
        })
    })
}

/// Texts. The numbers for fewer take at most 20 MB.
const LONG_LIST: usize = 256;

/// Google's `batchEmbedContents`, for one text as well as for many.
fn for_gemini(call: &EmbeddingsCall, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
    let model = if target.model.contains('/') { target.model.to_owned() } else { format!("models/{}", target.model) };
    let task = google_task(call, target);
    let mut body = BytesMut::with_capacity(capacity(call));
    let mut json = Json::new(&mut body);
    json.open_object();
    json.array_at("requests");
    for text in texts_of(call)? {
        json.open_object();
        json.string_at("model", &model);
        json.object_at("content");
        json.array_at("parts");
        json.open_object();
        json.key("text");
        json.raw(text);
        json.close_object();
        json.close_array();
        json.close_object();
        if let Some(purpose) = task {
            json.string_at("taskType", purpose);
        }
        if let Some(dimensions) = call.options.dimensions {
            json.key("outputDimensionality");
            json.integer(dimensions);
        }
        json.close_object();
    }
    json.close_array();
    json.close_object();
    Ok(written(call, target, google_path(target.model, "batchEmbedContents"), body, task.is_some()))
}

/// Vertex AI's `predict`.
fn for_vertex(call: &EmbeddingsCall, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
    let task = google_task(call, target);
    let mut body = BytesMut::with_capacity(capacity(call));
    let mut json = Json::new(&mut body);
    json.open_object();
    json.array_at("instances");
    for text in texts_of(call)? {
        json.open_object();
        json.raw_at("content", text.as_bytes());
        json.optional_string_at("task_type", task);
        json.close_object();
    }
    json.close_array();
    if let Some(dimensions) = call.options.dimensions {
        json.object_at("parameters");
        json.integer_at("outputDimensionality", dimensions.into());
        json.close_object();
    }
    json.close_object();
    Ok(written(call, target, google_path(target.model, "predict"), body, task.is_some()))
}

fn google_task(call: &EmbeddingsCall, target: &Target<'_>) -> Option<&'static str> {
    const ONLY_GOOGLES: [&str; 4] = ["SEMANTIC_SIMILARITY", "QUESTION_ANSWERING", "FACT_VERIFICATION", "CODE_RETRIEVAL_QUERY"];
    let word = call.options.input_type.as_deref().filter(|_| !rejects(target, INPUT_TYPE))?.trim_matches('"');
    Purpose::parse(word).map(Purpose::to_google).or_else(|| ONLY_GOOGLES.into_iter().find(|task| task.eq_ignore_ascii_case(word)))
}

/// Amazon Titan, which takes one text.
fn for_titan(call: &EmbeddingsCall, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
    let [text] = texts_of(call)?[..] else { return Err(RequestError::invalid(INPUT, "this model takes one text per request")) };
    let mut body = BytesMut::with_capacity(capacity(call));
    let mut json = Json::new(&mut body);
    json.open_object();
    json.raw_at("inputText", text.as_bytes());
    if let Some(dimensions) = call.options.dimensions {
        json.integer_at("dimensions", dimensions.into());
    }
    json.close_object();
    Ok(written(call, target, bedrock_path(target.model, "invoke"), body, false))
}

/// A request with a body in a vendor's own format. `has_purpose` says whether that includes `input_type`.
fn written(call: &EmbeddingsCall, target: &Target<'_>, path: String, body: BytesMut, has_purpose: bool) -> UpstreamRequest {
    let mut dropped = texts::meaningless(&call.facts, target);
    if call.options.input_type.is_some() && !has_purpose {
        dropped.push(INPUT_TYPE);
    }
    UpstreamRequest {
        path,
        body: SmallVec::from([body.freeze()]),
        headers: SmallVec::new(),
        dropped,
        changed: SmallVec::new(),
        response_fits: true,
    }
}

/// Cohere's own `embed`, because Cohere's copy of OpenAI's API knows neither `dimensions` nor the purpose of a text.
fn for_cohere(call: &EmbeddingsCall, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
    // Cohere demands a purpose. A client that names none has only one kind of text, such as documents that are compared with each other.
    let purpose = match call.options.input_type.as_deref() {
        Some(purpose) => Purpose::parse(purpose.trim_matches('"')).ok_or_else(|| {
            RequestError::invalid(
                INPUT_TYPE,
                "this model supports only `search_query`, `search_document`, `classification` and `clustering`",
            )
        })?,
        None => Purpose::Document,
    };
    let mut body = BytesMut::with_capacity(capacity(call));
    let mut json = Json::new(&mut body);
    json.open_object();
    let is_at_bedrock = target.quirks.cloud_api == CloudApi::BedrockCohereEmbeddings;
    if !is_at_bedrock {
        json.string_at("model", target.model);
    }
    json.string_at("input_type", purpose.to_cohere());
    json.array_at("embedding_types");
    json.string(match call.options.format {
        Format::Base64 if !is_at_bedrock => "base64",
        Format::Base64 | Format::Numbers => "float",
    });
    json.close_array();
    if let Some(dimensions) = call.options.dimensions {
        json.key("output_dimension");
        json.integer(dimensions);
    }
    json.array_at("texts");
    for text in texts_of(call)? {
        json.raw(text);
    }
    json.close_array();
    json.close_object();
    let path = match is_at_bedrock {
        true => bedrock_path(target.model, "invoke"),
        false => target.provider.embeddings_path.clone().unwrap_or_else(|| "/embed".to_owned()),
    };
    Ok(written(call, target, path, body, true))
}

/// Room for the texts of `call`, which for a batch are only a part of its body.
fn capacity(call: &EmbeddingsCall) -> usize {
    let Input::Texts(texts) = &call.input else { return 0 };
    texts.iter().map(|text| text.len() + 1).sum::<usize>() + 512
}

/// The texts with their quotes.
fn texts_of(call: &EmbeddingsCall) -> Result<Vec<&str>, RequestError> {
    match &call.input {
        Input::Texts(texts) => Ok(texts.iter().map(|text| text.text(call.facts.outlined())).collect()),
        Input::Tokens(_) => Err(RequestError::invalid(INPUT, "this model takes texts only, no tokens")),
    }
}

/// The purpose of a text, which some models want to know.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Query,
    Document,
    Classification,
    Clustering,
}

impl Purpose {
    /// Reads the purpose, in the word of any vendor.
    fn parse(word: &str) -> Option<Self> {
        Some(match word.to_ascii_lowercase().as_str() {
            "search_query" | "query" | "retrieval_query" | "retrieval.query" => Self::Query,
            "search_document" | "document" | "passage" | "retrieval_document" | "retrieval.passage" => Self::Document,
            "classification" => Self::Classification,
            "clustering" | "separation" => Self::Clustering,
            _ => return None,
        })
    }

    fn to_google(self) -> &'static str {
        match self {
            Self::Query => "RETRIEVAL_QUERY",
            Self::Document => "RETRIEVAL_DOCUMENT",
            Self::Classification => "CLASSIFICATION",
            Self::Clustering => "CLUSTERING",
        }
    }

    fn to_cohere(self) -> &'static str {
        match self {
            Self::Query => "search_query",
            Self::Document => "search_document",
            Self::Classification => "classification",
            Self::Clustering => "clustering",
        }
    }
}

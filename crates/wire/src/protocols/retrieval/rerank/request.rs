//! Reads a caller's request, and writes it for a provider.

use bytes::{Bytes, BytesMut};
use serde::Deserialize;
use serde_json::value::RawValue;
use tidegate_json::{Json, JsonStr, scan::Kind};

use crate::{
    model::{
        api::Api,
        call::{ChatCall, Member, ReadLimits, Source, Texts},
        dialect::Dialect,
        error::RequestError,
        target::{Target, UpstreamRequest},
    },
    protocols::retrieval::texts::{self, Fate, rejects},
};

const QUERY: &str = "query";
const DOCUMENTS: &str = "documents";
const TOP_N: &str = "top_n";
const RETURN_DOCUMENTS: &str = "return_documents";

/// Members that chat completions do not have.
const OWN: [&str; 5] = [QUERY, DOCUMENTS, TOP_N, RETURN_DOCUMENTS, "max_tokens_per_doc"];

/// Number of documents that providers charge as one search.
const DOCUMENTS_PER_SEARCH: usize = 100;

/// Reads a request body.
pub(crate) fn read(body: Bytes, limits: &ReadLimits) -> Result<ChatCall, RequestError> {
    let source = Source::read(body, limits)?;
    let asked = Asked::of(&source.body, &source.members)?;
    if asked.documents.len() > limits.max_messages {
        return Err(RequestError::invalid(DOCUMENTS, format!("more than {} documents", limits.max_messages)));
    }
    let mut texts =
        Texts { searches: u32::try_from(asked.documents.len().div_ceil(DOCUMENTS_PER_SEARCH)).unwrap_or(u32::MAX), ..Texts::default() };
    // The model reads the question again with each document.
    asked.documents.iter().for_each(|document| texts.add(Texts::tokens_of(asked.query.inner().len() + document.text.inner().len())));
    ChatCall::of_texts(source, Api::Rerank, &OWN, texts, limits)
}

/// The members of a request that are about ranking.
#[derive(Debug)]
pub(super) struct Asked<'a> {
    query: JsonStr<'a>,
    pub(super) documents: Vec<Document<'a>>,
    /// How many of the best documents are wanted.
    pub(super) top: usize,
    /// Whether the answer must contain the documents. OpenRouter and Jina send them unless the request says no.
    pub(super) returns_documents: bool,
}

/// One document.
#[derive(Debug, Clone, Copy)]
pub(super) struct Document<'a> {
    pub(super) text: JsonStr<'a>,
    /// The document as it was sent, if that was more than its text.
    pub(super) object: Option<&'a RawValue>,
}

#[derive(Deserialize)]
struct Object<'a> {
    #[serde(borrow)]
    text: JsonStr<'a>,
}

impl<'a> Asked<'a> {
    pub(super) fn of(body: &'a [u8], members: &[Member]) -> Result<Self, RequestError> {
        let (mut query, mut documents, mut top, mut returns_documents) = (None, None, None, true);
        for member in members.iter().filter(|member| member.kind != Kind::Null && member.field.is_none()) {
            let value = member.value.text(body);
            match &*member.key.decode(body) {
                QUERY => query = Some(serde_json::from_str(value).map_err(|_| RequestError::invalid(QUERY, "`query` must be a string"))?),
                DOCUMENTS => documents = Some(read_documents(value)?),
                TOP_N => {
                    let whole = value.parse::<usize>().ok().filter(|top| *top > 0);
                    top = Some(whole.ok_or_else(|| RequestError::invalid(TOP_N, "`top_n` must be a whole number of at least 1"))?);
                }
                RETURN_DOCUMENTS if member.kind == Kind::Bool => returns_documents = value == "true",
                RETURN_DOCUMENTS => return Err(RequestError::invalid(RETURN_DOCUMENTS, "`return_documents` must be a boolean")),
                _ => {}
            }
        }
        let query = query.ok_or_else(|| RequestError::invalid(QUERY, "`query` is required"))?;
        let documents: Vec<_> = documents.ok_or_else(|| RequestError::invalid(DOCUMENTS, "`documents` is required: a list of texts"))?;
        let top = top.unwrap_or(usize::MAX).min(documents.len());
        Ok(Self { query, documents, top, returns_documents })
    }
}

fn read_documents(list: &str) -> Result<Vec<Document<'_>>, RequestError> {
    let list: Vec<&RawValue> = serde_json::from_str(list)
        .map_err(|_| RequestError::invalid(DOCUMENTS, "`documents` must be a list of texts, or of objects with a `text`"))?;
    if list.is_empty() {
        return Err(RequestError::invalid(DOCUMENTS, "`documents` must not be empty"));
    }
    let read = |(index, raw): (usize, _)| match JsonStr::from_raw(raw) {
        Some(text) => Ok(Document { text, object: None }),
        None => match serde_json::from_str::<Object<'_>>(raw.get()) {
            Ok(object) => Ok(Document { text: object.text, object: Some(raw) }),
            Err(_) => Err(RequestError::invalid(
                format!("{DOCUMENTS}[{index}]"),
                "each of `documents` must be a text, or an object with a `text`",
            )),
        },
    };
    list.into_iter().enumerate().map(read).collect()
}

/// Writes the request that `target` understands.
pub(crate) fn encode(call: &ChatCall, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
    if matches!(target.dialect, Dialect::Gemini | Dialect::AnthropicMessages) {
        return Err(RequestError::invalid("model", "the API of this provider does not rank"));
    }
    let path = target.provider.rerank_path.clone().unwrap_or_else(|| "/rerank".to_owned());
    let documents = Asked::of(call.body(), call.members())?.documents;
    texts::rewrite(call, target, path, |name, _| {
        Ok(match name {
            DOCUMENTS if documents.iter().any(|document| document.object.is_some()) => Fate::Value(as_texts(&documents)),
            QUERY | DOCUMENTS => Fate::Keep,
            // The answer gets the documents here, not from the provider.
            RETURN_DOCUMENTS => Fate::Remove,
            _ if rejects(target, name) => Fate::Remove,
            _ => Fate::Keep,
        })
    })
}

fn as_texts(documents: &[Document<'_>]) -> Vec<u8> {
    let mut list = BytesMut::from(&b"["[..]);
    let mut json = Json::new(&mut list);
    documents.iter().for_each(|document| json.literal(document.text));
    json.close_array();
    list.into()
}

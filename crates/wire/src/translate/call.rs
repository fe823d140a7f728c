//! A request in any client API, as one closed enum.
//!
//! To add a kind of request: give its protocol a type that holds [`RequestFacts`] and its own fields, and add a variant.
//! Routing, limits and records read only the facts, so they need no change.

mod native;
mod output_limit;

use std::{borrow::Cow, num::NonZeroUsize, ops::Deref};

use bytes::Bytes;
use tidegate_json::Json;

pub use self::native::NativeCall;
use crate::{
    ClientApi,
    model::{
        api::{Api, InPath},
        call::{Body, ChatCall, ReadLimits, RequestFacts, not_json},
        error::RequestError,
        facts::Facts,
        field::Field,
        provider::ProviderInfo,
        quirks::Quirks,
        visit::{Collector, Texts},
    },
    protocols::{
        bedrock::{self, relay::ConverseRequest},
        media::MediaCall,
        retrieval::{embeddings::EmbeddingsCall, rerank::RerankCall},
    },
};

/// A request that was read and checked. It dereferences to the [`RequestFacts`] that all kinds share.
///
/// Every kind is boxed: it has most of a kilobyte, and a request is moved many times on its way to a provider.
#[derive(Debug, Clone)]
pub enum Call {
    /// A conversation in chat completions.
    Chat(Box<ChatCall>),
    /// A conversation in another API.
    Native(Box<NativeCall>),
    /// Texts to embed.
    Embeddings(Box<EmbeddingsCall>),
    /// Documents to rank by a query.
    Rerank(Box<RerankCall>),
    /// Images, audio or a moderation.
    Media(Box<MediaCall>),
}

impl Deref for Call {
    type Target = RequestFacts;

    #[inline]
    fn deref(&self) -> &RequestFacts {
        match self {
            Self::Chat(call) => call,
            Self::Native(call) => call.facts(),
            Self::Embeddings(call) => &call.facts,
            Self::Rerank(call) => &call.facts,
            Self::Media(call) => &call.facts,
        }
    }
}

impl Call {
    /// The bytes that the client sent. A chat request includes its preset. For a form, this is the JSON of its text fields.
    pub fn as_sent(&self) -> &Bytes {
        match self {
            Self::Native(call) => call.as_sent(),
            Self::Media(call) => &call.json,
            Self::Chat(_) | Self::Embeddings(_) | Self::Rerank(_) => self.outlined(),
        }
    }

    /// A conversation as a chat request, which this translates if necessary. Anything else is returned as it was sent.
    pub fn body(&self) -> &Bytes {
        match self {
            Self::Native(call) => call.translation().map_or(call.as_sent(), |translation| translation.chat.body()),
            Self::Chat(_) | Self::Embeddings(_) | Self::Rerank(_) | Self::Media(_) => self.as_sent(),
        }
    }

    /// A hash of the user messages up to the `last`, counted from 0, whatever cache marks they have. This may translate the request.
    pub fn user_messages_hash(&self, last: u32) -> Option<u64> {
        self.as_chat()?.user_messages_hash(last)
    }

    /// What [`RequestFacts::conversation_hash`] was before 0.4.0. This may translate the request.
    pub fn earlier_conversation_hash(&self) -> u64 {
        self.as_chat().map_or_else(|| self.conversation_hash(), ChatCall::earlier_conversation_hash)
    }

    fn as_chat(&self) -> Option<&ChatCall> {
        match self {
            Self::Chat(call) => Some(call),
            Self::Native(call) => call.translation().ok().map(|translation| &translation.chat),
            Self::Embeddings(_) | Self::Rerank(_) | Self::Media(_) => None,
        }
    }

    /// The request as a client of Converse has sent it.
    #[inline]
    pub fn converse(&self) -> Option<&ConverseRequest> {
        if let Self::Native(call) = self { call.converse() } else { None }
    }

    /// Whether it is a request of Converse that this endpoint gets as it is.
    #[inline]
    pub fn is_relayed_to(&self, quirks: &Quirks, provider: &ProviderInfo) -> bool {
        matches!(self, Self::Native(call) if call.is_relayed_to(quirks, provider))
    }

    /// A copy of the tools, to judge the tool calls of the response later.
    pub fn tools(&self) -> Option<OfferedTools> {
        match self {
            Self::Chat(call) => OfferedTools::of(call),
            Self::Native(call) => call.tools(),
            Self::Embeddings(_) | Self::Rerank(_) | Self::Media(_) => None,
        }
    }

    /// An embeddings request as several of at most `size` texts each; `None` if one request is enough.
    pub fn batches(&self, size: NonZeroUsize) -> Option<Vec<Self>> {
        let Self::Embeddings(call) = self else { return None };
        Some(call.batches(size)?.into_iter().map(Box::new).map(Self::Embeddings).collect())
    }

    /// Merges a preset, given as a JSON object with the fields of chat completions. See [`ChatCall::with_preset`].
    pub fn with_preset(self, fields: &str) -> Result<Self, RequestError> {
        match self {
            Self::Chat(call) => call.with_preset(fields).map(Box::new).map(Self::Chat),
            Self::Native(call) => call.change_translation(|chat| chat.with_preset(fields)).map(Self::Native),
            Self::Embeddings(_) | Self::Rerank(_) | Self::Media(_) => Err(RequestFacts::no_presets()),
        }
    }

    /// A conversation without these top-level fields of its chat form.
    pub fn without_fields(self, names: &[String]) -> Result<Self, RequestError> {
        let remove = |chat: &ChatCall| {
            let mut body = Vec::with_capacity(chat.body().len());
            let mut json = Json::new(&mut body);
            json.open_object();
            let copied = chat.outlined().checked().each_field(|name, value| {
                if !names.iter().any(|removed| *removed == *name) {
                    json.copy(&name, &value);
                }
            });
            copied.map_err(not_json)?;
            json.close_object();
            chat.with_body(body.into())
        };
        match self {
            Self::Chat(call) => remove(&call).map(Box::new).map(Self::Chat),
            Self::Native(call) => call.change_translation(remove).map(Self::Native),
            Self::Embeddings(_) | Self::Rerank(_) | Self::Media(_) => Ok(self),
        }
    }

    /// Whether it may name something that exists in only one account of a vendor, such as a file or a container.
    #[cold]
    pub fn may_name_objects(&self) -> bool {
        self.prompt().media_parts > 0 || self.loses_elsewhere() || self.tools().is_some_and(|tools| tools.has_other_kinds())
    }

    /// Whether the finished response with these `facts` has failed, because it has nothing that this request could have asked for.
    #[inline]
    pub fn is_failed_as_empty(&self, facts: &Facts) -> bool {
        if !facts.is_unexplained_empty() {
            return false;
        }
        // Only Anthropic's word tells the end of a turn from a stop sequence, whose tokens some providers do not count.
        let may_be_stop_sequence = !self.stop_sequences().is_empty() && facts.native_finish_reason.as_deref() != Some("end_turn");
        let warms_cache = self.paid_options().is_some_and(|paid| paid.warms_cache);
        facts.finish_reason.is_none() || !(may_be_stop_sequence || warms_cache)
    }

    /// Whether it is a request of the Responses API whose last item asks for compaction.
    #[inline]
    pub fn has_compaction_trigger(&self) -> bool {
        matches!(self, Self::Native(call) if call.has_compaction_trigger())
    }

    /// Such a request as one that asks any model for a summary. [`crate::Compaction`] rewrites its response.
    pub fn for_summary(self) -> Result<Self, RequestError> {
        if let Self::Native(call) = &self { call.for_summary() } else { Ok(self) }
    }

    /// The request for the model that its path names, whatever its body says. Call this before a preset is merged.
    pub fn with_model(self, model: &str) -> Result<Self, RequestError> {
        if self.model() == Some(model) {
            return Ok(self);
        }
        let mut body = Vec::with_capacity(self.as_sent().len() + model.len() + 16);
        let mut json = Json::new(&mut body);
        json.open_object();
        json.string_at("model", model);
        let copied = Body::check(self.as_sent().clone()).map_err(not_json)?.checked().each_field(|name, value| {
            if name != "model" {
                json.copy(&name, &value);
            }
        });
        copied.map_err(not_json)?;
        json.close_object();
        match self {
            Self::Media(call) => call.with_json(body.into()).map(|call| Self::Media(Box::new(call))),
            Self::Chat(_) | Self::Native(_) | Self::Embeddings(_) | Self::Rerank(_) => self.api().read(body.into(), &ReadLimits::NONE),
        }
    }

    /// The JSON of a top-level field that the client or its preset has set, in whatever API.
    pub fn setting(&self, name: &str) -> Option<&str> {
        match self {
            Self::Native(call) => call.sent_field(name).or_else(|| self.field(name)),
            Self::Chat(_) | Self::Embeddings(_) | Self::Rerank(_) | Self::Media(_) => self.field(name),
        }
    }

    /// The texts of the request, with those of its preset. Pass them to [`Call::with_texts`] after editing.
    pub fn texts(&self) -> Result<Texts, RequestError> {
        let body = match self {
            Self::Native(call) if self.is_as_sent() && self.converse().is_some() => {
                return Collector::document(call.as_sent().clone(), bedrock::visit::request).map_err(not_json);
            }
            Self::Native(call) if self.is_as_sent() => call.as_sent().clone(),
            Self::Chat(_) | Self::Embeddings(_) | Self::Rerank(_) => self.outlined().clone(),
            Self::Native(_) | Self::Media(_) => Body::check(self.body().clone()).map_err(not_json)?,
        };
        super::visit::request_texts(if self.is_as_sent() { self.api() } else { Api::Chat }, body).map_err(not_json)
    }

    /// The request with the replacements in `texts`, and with facts that match. The limits on size do not apply to the result.
    pub fn with_texts(self, texts: Texts) -> Result<Self, RequestError> {
        if !texts.is_edited() {
            return Ok(self);
        }
        let body = texts.finish();
        match self {
            Self::Media(call) => call.with_json(body).map(|call| Self::Media(Box::new(call))),
            Self::Native(call) if !call.facts().is_as_sent() => call.change_translation(|chat| chat.with_body(body)).map(Self::Native),
            Self::Native(call) => call.facts().api().read_at(call.path().unwrap_or(&InPath::default()), body, &ReadLimits::NONE),
            Self::Chat(_) | Self::Embeddings(_) | Self::Rerank(_) => self.api().read(body, &ReadLimits::NONE),
        }
    }
}

/// The tools of a request, in the API that the client wrote them in.
#[derive(Debug, Clone)]
pub struct OfferedTools {
    api: Api,
    /// Bytes, because checking the encoding again takes a pass that can wait until the tools are needed.
    json: Box<[u8]>,
}

impl OfferedTools {
    fn of(call: &ChatCall) -> Option<Self> {
        call.raw_bytes(Field::Tools).map(|json| Self { api: Api::Chat, json: json.into() })
    }

    /// Whether it has a tool that its vendor defines, or a namespace. The names and schemas of those are not all in the request.
    pub fn has_other_kinds(&self) -> bool {
        let is_function = |tool: &serde_json::Value| match tool["type"].as_str() {
            Some(kind) => matches!(kind, "function" | "custom"),
            None if self.api == Api::Gemini => tool.as_object().is_some_and(|tool| tool.keys().all(|name| name.starts_with("function"))),
            None => true,
        };
        !tidegate_json::from_slice::<Vec<serde_json::Value>>(&self.json).is_ok_and(|tools| tools.iter().all(is_function))
    }

    /// The tools as the JSON array of a chat request. This may translate them, so call it off the request path.
    pub fn as_chat(&self) -> Option<Cow<'_, str>> {
        let json = std::str::from_utf8(&self.json).ok()?;
        if self.api == Api::Chat { Some(Cow::Borrowed(json)) } else { native::translate_tools(self.api, json).map(Cow::Owned) }
    }
}

#[cfg(test)]
mod tests;

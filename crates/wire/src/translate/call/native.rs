//! A conversation in a client API other than chat completions.
//!
//! Its facts are read from the client's own bytes, and a provider of the same API receives these bytes. It is translated into a chat request when
//! an attempt first needs another dialect, and later attempts reuse the result. A request that the scan gives up on is translated at once.

use std::sync::OnceLock;

use bytes::{Bytes, BytesMut};
use tidegate_json::{
    Json,
    scan::{Checked, Kind},
};

use super::{Call, OfferedTools};
use crate::{
    model::{
        api::{Api, InPath},
        call::{Body, ChatCall, ReadLimits, RequestFacts, Scanned, Source, Translation, fields},
        cloud::CloudApi,
        context::History,
        dialect::Dialect,
        error::RequestError,
        provider::ProviderInfo,
        quirks::Quirks,
        target::{Target, UpstreamRequest},
    },
    protocols::{
        anthropic::client as messages,
        bedrock::relay::ConverseRequest,
        gemini::client as gemini,
        openai_chat::completions,
        openai_responses::client::{self as responses, compaction},
    },
    translate::adapter::converse_as_messages,
};

/// A conversation in the Messages, Responses, Gemini or legacy completions API.
#[derive(Debug, Clone)]
pub struct NativeCall {
    source: Source,
    protocol: Protocol,
    limits: ReadLimits,
    form: Form,
    /// The original, if `source` was rewritten from Converse.
    converse: Option<Box<ConverseRequest>>,
}

/// The API, with what its reader noted for later steps.
#[derive(Debug, Clone)]
enum Protocol {
    Messages(messages::History),
    Responses(responses::History),
    Gemini(History, InPath),
    Completions,
}

#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "a request has one, and a box would be another allocation for each")]
enum Form {
    Scanned { facts: RequestFacts, tools: Option<Bytes>, translation: OnceLock<Result<Box<Translation>, RequestError>> },
    Translated(Translation),
}

impl NativeCall {
    pub(crate) fn read_messages(body: Bytes, limits: &ReadLimits) -> Result<Call, RequestError> {
        match messages::scan(&body, limits) {
            Some((scanned, history)) => Ok(Self::scanned(scanned, Protocol::Messages(history), limits)),
            None => Self::translated(body, Protocol::Messages(messages::History::UNKNOWN), limits),
        }
    }

    pub(crate) fn read_converse(body: Bytes, path: &InPath, limits: &ReadLimits) -> Result<Call, RequestError> {
        let source = Source::read(body, limits)?;
        let (rewritten, notes) = converse_as_messages(&source, path)?;
        let mut call = Self::read_messages(rewritten, &ReadLimits { max_body: usize::MAX, ..*limits })?;
        if let Call::Native(native) = &mut call {
            native.converse = Some(Box::new(ConverseRequest { source, path: path.clone(), notes }));
        }
        Ok(call)
    }

    pub(crate) fn read_responses(body: Bytes, limits: &ReadLimits) -> Result<Call, RequestError> {
        match responses::scan(&body, limits) {
            Some((scanned, history)) => Ok(Self::scanned(scanned, Protocol::Responses(history), limits)),
            None => {
                let found = compaction::find(&body)?;
                let mut history = responses::History::UNKNOWN;
                history.has_compaction_trigger = found.has_trigger;
                match found.expanded {
                    // The size of what the client has sent is checked already.
                    Some(expanded) => Self::read_responses(expanded, &ReadLimits { max_body: usize::MAX, ..*limits }),
                    None => Self::translated(body, Protocol::Responses(history), limits),
                }
            }
        }
    }

    pub(crate) fn read_gemini(body: Bytes, path: &InPath, limits: &ReadLimits) -> Result<Call, RequestError> {
        match gemini::scan(&body, path, limits) {
            Some((scanned, history)) => Ok(Self::scanned(scanned, Protocol::Gemini(history, path.clone()), limits)),
            None => Self::translated(body, Protocol::Gemini(History::default(), path.clone()), limits),
        }
    }

    /// No provider speaks this API, so its requests are always translated.
    pub(crate) fn read_completions(body: Bytes, limits: &ReadLimits) -> Result<Call, RequestError> {
        Self::translated(body, Protocol::Completions, limits)
    }

    fn scanned(scanned: Scanned, protocol: Protocol, limits: &ReadLimits) -> Call {
        let Scanned { source, facts, tools } = scanned;
        Call::Native(Box::new(Self {
            source,
            protocol,
            limits: *limits,
            form: Form::Scanned { facts, tools, translation: OnceLock::new() },
            converse: None,
        }))
    }

    fn translated(body: Bytes, mut protocol: Protocol, limits: &ReadLimits) -> Result<Call, RequestError> {
        let source = Source::read(body, limits)?;
        let form = Form::Translated(protocol.translate(&source, limits)?);
        Ok(Call::Native(Box::new(Self { source, protocol, limits: *limits, form, converse: None })))
    }

    pub(super) fn facts(&self) -> &RequestFacts {
        match &self.form {
            Form::Scanned { facts, .. } => facts,
            Form::Translated(translation) => &translation.chat,
        }
    }

    pub(super) fn as_sent(&self) -> &Body {
        self.converse().map_or(&self.source.body, |converse| &converse.source.body)
    }

    pub(super) fn converse(&self) -> Option<&ConverseRequest> {
        self.converse.as_deref()
    }

    /// See [`Call::is_relayed_to`].
    pub(super) fn is_relayed_to(&self, quirks: &Quirks, provider: &ProviderInfo) -> bool {
        let Some(converse) = self.converse() else { return false };
        let thinks_as_asked = || {
            quirks.cloud_api != CloudApi::BedrockInvoke
                || (messages::is_taken(&self.source, quirks) && messages::thinking::Replacements::of(&self.source, quirks).is_empty())
        };
        converse.is_taken(self.facts(), quirks, provider) && (converse.needs_converse().is_some() || thinks_as_asked())
    }
    pub(crate) fn sent_field(&self, name: &str) -> Option<&str> {
        let given = self.source.fields.iter().find(|field| field.kind != Kind::Null && field.key.is(&self.source.body, name));
        given.map(|field| field.value.text(&self.source.body))
    }

    /// See [`Call::has_compaction_trigger`].
    pub(super) fn has_compaction_trigger(&self) -> bool {
        matches!(&self.protocol, Protocol::Responses(history) if history.has_compaction_trigger)
    }

    /// See [`Call::for_summary`].
    pub(super) fn for_summary(&self) -> Result<Call, RequestError> {
        let request = compaction::summary_request(&self.source.body, self.facts().has_tools());
        Self::read_responses(request, &ReadLimits { max_body: usize::MAX, ..self.limits })
    }

    /// What the path says, in an API where it says more than the API.
    pub(crate) fn path(&self) -> Option<&InPath> {
        match &self.protocol {
            Protocol::Gemini(_, path) => Some(path),
            Protocol::Messages(_) => self.converse().map(|converse| &converse.path),
            Protocol::Responses(_) | Protocol::Completions => None,
        }
    }

    /// The request as a chat request. The first call translates it.
    pub(crate) fn translation(&self) -> Result<&Translation, RequestError> {
        match &self.form {
            Form::Scanned { translation, .. } => {
                let translate = || self.protocol.clone().translate(&self.source, &self.limits).map(Box::new);
                translation.get_or_init(translate).as_deref().map_err(Clone::clone)
            }
            Form::Translated(translation) => Ok(translation),
        }
    }

    /// Writes the client's own bytes for `target`; `None` if it needs the translation.
    pub(crate) fn forward(&self, target: &Target<'_>) -> Option<Result<UpstreamRequest, RequestError>> {
        let facts = self.facts();
        let source = &self.source;
        if !facts.is_as_sent() || facts.may_need_tool_aliases(target.dialect) {
            return None;
        }
        match &self.protocol {
            Protocol::Messages(history) => (target.dialect == Dialect::AnthropicMessages && messages::is_taken(source, target.quirks))
                .then(|| messages::encode(facts, source, *history, target).transpose())
                .flatten(),
            Protocol::Responses(history) => (target.dialect == Dialect::OpenaiResponses && responses::is_taken(facts, target))
                .then(|| responses::encode(facts, source, *history, target)),
            Protocol::Gemini(history, _) => (target.dialect == Dialect::Gemini).then(|| gemini::encode(facts, source, *history, target)),
            Protocol::Completions => None,
        }
    }

    pub(super) fn tools(&self) -> Option<OfferedTools> {
        match &self.form {
            Form::Scanned { facts, tools, .. } => Some(OfferedTools { api: facts.api(), json: tools.as_deref()?.into() }),
            Form::Translated(translation) => OfferedTools::of(&translation.chat),
        }
    }

    /// Replaces the chat request. Every provider then receives the translation.
    pub(super) fn change_translation(
        mut self: Box<Self>,
        change: impl FnOnce(&ChatCall) -> Result<ChatCall, RequestError>,
    ) -> Result<Box<Self>, RequestError> {
        let Translation { chat, lost, context } = self.translation()?;
        self.form = Form::Translated(Translation { chat: change(chat)?.changed(), lost: lost.clone(), context: context.clone() });
        Ok(self)
    }

    /// Whether the translation exists already.
    #[cfg(test)]
    pub(super) fn is_translated(&self) -> bool {
        !matches!(&self.form, Form::Scanned { translation, .. } if translation.get().is_none())
    }

    /// Reads a request without scanning it.
    #[cfg(test)]
    pub(super) fn read_translated(api: Api, body: Bytes, limits: &ReadLimits) -> Result<Call, RequestError> {
        let protocol = match api {
            Api::Messages => Protocol::Messages(messages::History::UNKNOWN),
            Api::Responses => Protocol::Responses(responses::History::UNKNOWN),
            _ => Protocol::Gemini(History::default(), InPath::default()),
        };
        Self::translated(body, protocol, limits)
    }
}

impl Protocol {
    fn translate(&mut self, source: &Source, limits: &ReadLimits) -> Result<Translation, RequestError> {
        match self {
            Self::Messages(_) => messages::translate(source, limits),
            Self::Responses(_) => responses::translate(source, limits),
            Self::Gemini(history, path) => gemini::translate(source, path, limits).map(|(translation, seen)| {
                *history = seen;
                translation
            }),
            Self::Completions => completions::translate(source, limits),
        }
    }
}

/// Translates a list of tools of `api` into the `tools` of a chat request.
pub(super) fn translate_tools(api: Api, tools: &str) -> Option<String> {
    let write = match api {
        Api::Messages => messages::translate_tools,
        Api::Responses => responses::translate_tools,
        Api::Gemini => gemini::translate_tools,
        Api::Chat | Api::Completions | Api::Embeddings | Api::Rerank | Api::Media(_) | Api::Mcp | Api::PassThrough | Api::Realtime => {
            return None;
        }
    };
    let mut object = BytesMut::new();
    let mut json = Json::new(&mut object);
    json.open_object();
    write(Checked::alone(tools), &mut json).ok()?;
    json.close_object();
    let tools = fields(&object, 0).ok()?.into_iter().find(|field| field.key.is(&object, "tools"))?;
    Some(tools.value.text(&object).to_owned())
}

//! The original request, if its API is not chat completions.
//!
//! Routing, limits and most encoders work with a [`ChatCall`], so the reader of another API rewrites the request as one. But an upstream that
//! speaks the same API gets the caller's own bytes, so that nothing is lost that chat completions cannot express.

use std::{borrow::Cow, sync::Arc};

use bytes::Bytes;
use smallvec::SmallVec;
use tidegate_json::scan::{Checked, Cursor, Kind};

use super::{Body, ChatCall, Member, ReadLimits, not_json, refuse_duplicates};
use crate::model::{
    api::{Api, Framing},
    change::Change,
    context::{Context, History},
    error::{ErrorType, RequestError},
    field::Field,
};

/// What a call remembers of the original request.
#[derive(Debug, Clone)]
pub(crate) struct Native {
    pub(crate) api: Api,
    pub(crate) source: Source,
    /// Whether a preset was merged into the request. The original bytes are then no longer complete.
    changed: bool,
    /// What chat completions cannot express.
    pub(crate) lost: Untranslatable,
    pub(crate) context: Arc<Context>,
    framing: Framing,
    history: History,
}

/// The parts of a request that only an upstream of the request's own API receives.
#[derive(Debug, Clone, Default)]
pub(crate) struct Untranslatable {
    /// Members that are left out for other upstreams. The answer is still useful without them, and the caller is told.
    pub(crate) members: SmallVec<[&'static str; 2]>,
    /// What other upstreams are asked for in another way.
    pub(crate) changed: SmallVec<[Change; 1]>,
    /// Whether it has tools of kinds that only OpenAI's newer models know, and not every upstream of the same API.
    pub(crate) for_openai: bool,
    /// An error if the request needs something that no other upstream can do.
    pub(crate) needed: Option<Box<RequestError>>,
}

impl Untranslatable {
    /// Notes a member that other upstreams will not receive.
    pub(crate) fn note(&mut self, name: &'static str) {
        if !self.members.contains(&name) {
            self.members.push(name);
        }
    }

    /// Notes a member that is replaced by something similar for other upstreams.
    pub(crate) fn change(&mut self, field: &'static str, instead: &'static str) {
        if !self.changed.iter().any(|change| change.field == field) {
            self.changed.push(Change { field, instead });
        }
    }

    /// Notes something that other upstreams cannot do, and without which the request cannot be answered.
    pub(crate) fn need(&mut self, param: impl Into<String>, message: &str) {
        self.needed.get_or_insert_with(|| Box::new(RequestError::invalid(param, message)));
    }

    fn is_empty(&self) -> bool {
        self.members.is_empty() && self.changed.is_empty() && self.needed.is_none()
    }
}

/// A body and the spans of its top-level members.
#[derive(Debug, Clone)]
pub(crate) struct Source {
    pub(crate) body: Body,
    pub(crate) members: Vec<Member>,
}

impl Source {
    /// Checks all of a body as JSON, as [`ChatCall::read`] does.
    pub(crate) fn read(body: Bytes, limits: &ReadLimits) -> Result<Self, RequestError> {
        if body.len() > limits.max_body {
            let message = format!("the request body is larger than {} bytes", limits.max_body);
            return Err(RequestError::of(ErrorType::PayloadTooLarge, message));
        }
        let mut cursor = Cursor::open(&body).map_err(not_json)?.bounded(limits.max_depth);
        cursor.begin_outline();
        if cursor.kind().map_err(not_json)? != Kind::Object {
            let no_object = RequestError::of(ErrorType::InvalidRequest, "the request body must be a JSON object");
            return Err(cursor.wrong_text().map_or(no_object, not_json));
        }
        let mut members = Vec::with_capacity(super::USUAL_MEMBERS);
        let mut object = cursor.enter_object().map_err(not_json)?;
        while let Some(key) = cursor.next_key(&mut object).map_err(not_json)? {
            super::check_field(key, members.len(), &body)?;
            let field = Field::from_name(key.decode(&body).as_bytes());
            let kind = cursor.kind().map_err(not_json)?;
            members.push(Member { key, value: cursor.skip().map_err(not_json)?, kind, field });
        }
        limits.check_count(cursor.count())?;
        let body = Body { outline: cursor.finish_outline().map_err(not_json)?, bytes: body };
        refuse_duplicates(&members, &body)?;
        Ok(Self { body, members })
    }

    /// The members that are not null: name, kind and raw JSON.
    pub(crate) fn given(&self) -> impl Iterator<Item = (Cow<'_, str>, Kind, Checked<'_>)> {
        let all = self.body.checked();
        let given = self.members.iter().filter(|member| member.kind != Kind::Null);
        given.map(move |member| (member.key.decode(&self.body), member.kind, all.at(member.value)))
    }

    /// Whether this member is given, and not null.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.members.iter().any(|member| member.kind != Kind::Null && member.key.is(&self.body, name))
    }
}

impl Native {
    /// For a request that is no conversation.
    pub(super) fn of_texts(api: Api, source: Source) -> Self {
        Self::new(api, source, Untranslatable::default(), Context::default())
    }

    fn new(api: Api, source: Source, lost: Untranslatable, context: Context) -> Self {
        Self { api, source, changed: false, lost, context: Arc::new(context), framing: Framing::default(), history: History::default() }
    }
}

impl ChatCall {
    /// Reads the chat request that was written from `source`.
    pub(crate) fn made_of(
        source: Source,
        api: Api,
        chat: Bytes,
        lost: Untranslatable,
        context: Context,
        limits: &ReadLimits,
    ) -> Result<Self, RequestError> {
        // The length of the original request was already checked.
        let mut call =
            Self::read(chat, &ReadLimits { max_messages: limits.max_messages, max_models: limits.max_models, ..ReadLimits::NONE })?;
        call.native = Some(Box::new(Native::new(api, source, lost, context)));
        Ok(call)
    }

    /// The API of the caller's request, in which the answer is written too.
    pub fn api(&self) -> Api {
        self.native.as_ref().map_or(Api::Chat, |native| native.api)
    }

    /// Sets the session that the caller named, for an API with its own member for this.
    pub(crate) fn in_session(mut self, session: &str) -> Self {
        self.facts.metadata_user_id = Some(super::Text::Decoded(session.into()));
        self
    }

    /// Sets how the caller wants the chunks of a stream to be separated.
    pub(crate) fn framed(mut self, framing: Framing) -> Self {
        if let Some(native) = &mut self.native {
            native.framing = framing;
        }
        self
    }

    /// What separates the chunks of a stream.
    pub(crate) fn framing(&self) -> Framing {
        self.native.as_ref().map(|native| native.framing).unwrap_or_default()
    }

    /// Keeps what the reader saw in the contents of a request to Google's API.
    pub(crate) fn with_history(mut self, history: History) -> Self {
        if let Some(native) = &mut self.native {
            native.history = history;
        }
        self
    }

    /// See [`ChatCall::with_history`].
    pub(crate) fn history(&self) -> History {
        self.native.as_ref().map(|native| native.history).unwrap_or_default()
    }

    /// Hides thoughts, because the caller did not ask for them and this API shows them only on request.
    pub(crate) fn hiding_thoughts(mut self) -> Self {
        self.facts.hides_reasoning = true;
        self
    }

    /// The bytes that the caller sent.
    pub fn as_sent(&self) -> &Bytes {
        self.native.as_ref().map_or(&self.body, |native| &native.source.body)
    }

    /// What the answer needs to know of the request.
    pub(crate) fn context(&self) -> Option<Arc<Context>> {
        self.native.as_ref().map(|native| Arc::clone(&native.context))
    }

    /// The parts that upstreams of other APIs do not receive.
    pub(crate) fn lost(&self) -> Option<&Untranslatable> {
        self.native.as_ref().map(|native| &native.lost)
    }

    /// The original request, if it is still complete.
    pub(crate) fn source(&self) -> Option<&Source> {
        self.native.as_ref().filter(|native| !native.changed).map(|native| &native.source)
    }

    /// Whether the bytes that the caller sent are still the complete request.
    pub(crate) fn is_as_sent(&self) -> bool {
        self.native.as_ref().is_none_or(|native| !native.changed)
    }

    /// Whether only an upstream of the request's own API receives all of the request.
    pub(crate) fn loses_elsewhere(&self) -> bool {
        self.native.as_ref().is_some_and(|native| !native.lost.is_empty())
    }

    /// Keeps the original request of `before`, and notes that a preset has changed it.
    pub(super) fn changed_from(mut self, before: Option<Box<Native>>) -> Self {
        self.native = before.map(|native| Box::new(Native { changed: true, ..*native }));
        self
    }
}

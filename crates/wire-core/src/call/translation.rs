//! The two results of reading a conversation in another client API: its facts alone, or its whole translation.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use super::{
    ChatCall, InputSize, PromptCounter, ReadLimits, RequestFacts, Slot, Source, Untranslatable, facts::Origin, require, settings::Text,
};
use crate::{api::Api, context::Context, error::RequestError};

/// A request of another API, rewritten as a chat request.
#[derive(Debug, Clone)]
pub struct Translation {
    pub chat: ChatCall,
    /// What chat completions cannot express.
    pub lost: Untranslatable,
    pub context: Arc<Context>,
}

impl Translation {
    /// Reads the chat request that was written for a request of `api`. This also proves that the result is valid JSON.
    pub fn read(api: Api, chat: Bytes, lost: Untranslatable, context: Context, limits: &ReadLimits) -> Result<Self, RequestError> {
        // The size of the original request was already checked.
        let limits = ReadLimits { max_messages: limits.max_messages, max_models: limits.max_models, ..ReadLimits::NONE };
        let mut chat = ChatCall::read(chat, &limits)?;
        let is_lossy = !lost.is_empty();
        let has_custom_tools = !context.custom.is_empty();
        chat.facts.origin = Origin { api, is_changed: false, is_lossy, for_openai: lost.for_openai, has_custom_tools };
        if let Some(native) = &lost.paid {
            chat.facts.settings.paid().merge(native);
        }
        Ok(Self { chat, lost, context: Arc::new(context) })
    }

    /// Sets the session, for an API that has its own field for it.
    pub fn set_session(&mut self, session: &str) {
        self.chat.facts.settings.metadata_user_id = Some(Text::Decoded(session.into()));
    }

    /// Hides reasoning, for an API that shows it only on request.
    pub fn hide_reasoning(&mut self) {
        self.chat.facts.settings.hides_reasoning = true;
    }
}

/// A request of another API with its facts, read without translating its prompt.
pub struct Scanned {
    pub source: Source,
    pub facts: RequestFacts,
    /// The client's list of tools.
    pub tools: Option<Bytes>,
}

impl Scanned {
    /// A buffer for the translation of the settings.
    pub fn buffer() -> BytesMut {
        BytesMut::with_capacity(512)
    }

    /// Joins the counted `prompt` with `settings`: the translation of the request without its messages and function tools.
    pub fn new(source: Source, settings: Translation, prompt: &PromptCounter, tools: Slot<'_>, limits: &ReadLimits) -> Option<Self> {
        require((1..=limits.max_messages).contains(&prompt.messages))?;
        let Translation { chat: ChatCall { mut facts, .. }, lost, .. } = settings;
        let settings = &mut facts.settings;
        // Each function was counted with a comma, which the first tool of a list does not have.
        settings.tools_bytes += prompt.tools_bytes.saturating_sub(usize::from(settings.tools.count == 0)) as u64;
        settings.tools.count += prompt.tools;
        settings.tools.longest_name = settings.tools.longest_name.max(prompt.longest_tool_name);
        facts.prompt = prompt.finish();
        facts.size = InputSize::of_conversation(&facts.prompt, settings.tools_bytes + settings.format_bytes);
        facts.origin.is_lossy |= prompt.is_lossy;
        facts.origin.for_openai = lost.for_openai;
        let tools = tools.json().map(|tools| source.body.slice_ref(tools));
        Some(Self { source, facts, tools })
    }
}

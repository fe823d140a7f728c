//! Selects the code of a client API: the reader of its requests, and the writers of its responses, usage and errors.

use bytes::{Bytes, BytesMut};

use super::{Call, NativeCall, restore, tool_calls};
use crate::{
    model::{
        api::{Api, Framing, InPath, own_name},
        call::ReadLimits,
        choice::Choice,
        completion::Completion,
        dialect::Dialect,
        error::{ErrorBody, RequestError},
        event::KEEP_ALIVE,
        facts::{Closing, Facts, FinishReason, Stamp},
        reasoning::ReasoningVisibility,
        response_options::ResponseOptions,
        target::ResponseForm,
        think_tags::ThinkTags,
        tools::ToolCalls,
        usage::RawUsage,
    },
    protocols::{
        anthropic::client as messages,
        gemini::client as gemini,
        media::{self, MediaCall},
        openai_chat::{client as chat, completions},
        openai_responses::client as responses,
        retrieval::{embeddings, rerank, texts},
    },
};

/// The methods of an [`Api`] that need its protocol's code.
pub trait ClientApi {
    /// Reads and checks a request body when the path says nothing but the API.
    fn read(self, body: Bytes, limits: &ReadLimits) -> Result<Call, RequestError>;

    /// Reads and checks a request body, and what its path says.
    fn read_at(self, path: &InPath, body: Bytes, limits: &ReadLimits) -> Result<Call, RequestError>;

    /// Reads a request whose tokens are to be counted. In such a request, Google puts everything but the conversation one level deeper.
    fn read_prompt(self, body: Bytes, limits: &ReadLimits) -> Result<Call, RequestError>;

    /// The provider's reason for a failed generation, if a response of this API cannot say that it failed. The client must get an error then.
    fn unreportable_failure(self, facts: &Facts) -> Option<&str>;

    /// Bytes that are written while an upstream is silent. No client takes them for a part of the response.
    fn keep_alive(self) -> &'static [u8];

    /// Writes a note about a response whose HTTP head was already sent, but none of its content.
    fn write_note(self, framing: Framing, name: &str, value: &str, out: &mut BytesMut);

    /// Writes the last events of a stream in which nothing but comments was sent. The status was already 200, so these events are all that the
    /// client learns.
    fn write_stream_error(self, framing: Framing, stamp: &Stamp, error: &ErrorBody<'_>, out: &mut BytesMut);

    /// The body of an error response in this API.
    fn error_json(self, error: &ErrorBody<'_>) -> Vec<u8>;

    /// The tool calls of a non-streamed response, as [`Completion::write`] returns it.
    fn tool_calls(self, body: &[u8]) -> ToolCalls;
}

impl ClientApi for Api {
    fn read(self, body: Bytes, limits: &ReadLimits) -> Result<Call, RequestError> {
        self.read_at(&InPath::default(), body, limits)
    }

    fn read_at(self, path: &InPath, body: Bytes, limits: &ReadLimits) -> Result<Call, RequestError> {
        match self {
            Self::Chat => super::mixed_shapes::read_chat(body, limits).map(Call::Chat),
            Self::Responses => NativeCall::read_responses(body, limits),
            Self::Messages if path.is_converse => NativeCall::read_converse(body, path, limits),
            Self::Messages => NativeCall::read_messages(body, limits),
            Self::Gemini => NativeCall::read_gemini(body, path, limits),
            Self::Completions => NativeCall::read_completions(body, limits),
            Self::Embeddings => embeddings::read(body, limits).map(Box::new).map(Call::Embeddings),
            Self::Rerank => rerank::read(body, limits).map(Box::new).map(Call::Rerank),
            Self::Media(kind) => MediaCall::read(kind, "application/json", body, limits).map(|call| Call::Media(Box::new(call))),
            Self::Mcp => Err(RequestError::invalid("method", "MCP is served at `/mcp`, without a version")),
            Self::PassThrough | Self::Realtime => Err(RequestError::invalid("url", "requests of this API are only relayed")),
        }
    }

    fn read_prompt(self, body: Bytes, limits: &ReadLimits) -> Result<Call, RequestError> {
        let body = if self == Self::Gemini { gemini::prompt(body, limits)? } else { body };
        self.read(body, limits)
    }

    fn unreportable_failure(self, facts: &Facts) -> Option<&str> {
        let has_no_stop_reason = match self {
            Self::Messages => true,
            Self::Chat
            | Self::Responses
            | Self::Gemini
            | Self::Completions
            | Self::Embeddings
            | Self::Rerank
            | Self::Mcp
            | Self::PassThrough
            | Self::Realtime
            | Self::Media(_) => false,
        };
        (has_no_stop_reason && facts.finish_reason == Some(FinishReason::Error))
            .then(|| facts.native_finish_reason.as_deref().unwrap_or("error"))
            .filter(|reason| !messages::STOP_REASONS.contains(reason))
    }

    fn keep_alive(self) -> &'static [u8] {
        match self {
            Self::Chat
            | Self::Responses
            | Self::Messages
            | Self::Completions
            | Self::Embeddings
            | Self::Rerank
            | Self::Mcp
            | Self::PassThrough
            | Self::Realtime
            | Self::Media(_) => KEEP_ALIVE,
            Self::Gemini => gemini::KEEP_ALIVE,
        }
    }

    fn write_note(self, framing: Framing, name: &str, value: &str, out: &mut BytesMut) {
        match self {
            Self::Chat
            | Self::Responses
            | Self::Messages
            | Self::Completions
            | Self::Embeddings
            | Self::Rerank
            | Self::Mcp
            | Self::PassThrough
            | Self::Realtime
            | Self::Media(_) => {
                for chunk in [": ", name, ": ", value, "\n\n"] {
                    out.extend_from_slice(chunk.as_bytes());
                }
            }
            Self::Gemini => gemini::write_note(framing, name, value, out),
        }
    }

    fn write_stream_error(self, framing: Framing, stamp: &Stamp, error: &ErrorBody<'_>, out: &mut BytesMut) {
        match self {
            Self::Chat | Self::Embeddings | Self::Rerank | Self::Mcp | Self::PassThrough | Self::Realtime => {
                chat::write_stream_error(stamp, error, out)
            }
            Self::Media(_) => media::write_stream_error(&chat::error(error), out),
            Self::Completions => completions::write_stream_error(stamp, error, out),
            Self::Responses => responses::StreamWriter::new(&ResponseOptions::default()).fail(stamp, error, out),
            Self::Messages => messages::write_stream_error(error, out),
            Self::Gemini => gemini::write_stream_error(framing, error, out),
        }
    }

    fn error_json(self, error: &ErrorBody<'_>) -> Vec<u8> {
        match self {
            Self::Chat
            | Self::Completions
            | Self::Embeddings
            | Self::Rerank
            | Self::Mcp
            | Self::PassThrough
            | Self::Realtime
            | Self::Media(_) => chat::error(error),
            Self::Responses => responses::error(error),
            Self::Messages => messages::error(error),
            Self::Gemini => gemini::error(error),
        }
    }

    fn tool_calls(self, body: &[u8]) -> ToolCalls {
        tool_calls::of_response(self, body)
    }
}

/// The name of a field of chat completions in this API, for messages that tell a client what became of it.
pub(crate) fn field_name(api: Api, chat: &'static str) -> &'static str {
    let names: &[(&str, &'static str)] = match api {
        Api::Chat | Api::Embeddings | Api::Rerank | Api::Mcp | Api::PassThrough | Api::Realtime | Api::Media(_) => &[],
        Api::Completions => &completions::FIELD_NAMES,
        Api::Responses => &responses::FIELD_NAMES,
        Api::Messages => &messages::FIELD_NAMES,
        Api::Gemini => &gemini::FIELD_NAMES,
    };
    own_name(names, chat)
}

/// Appends usage, cost and router metadata to an object that has at least one field. `upstream` is the upstream's own usage object, if
/// it has the client's shape.
pub(crate) fn write_closing(api: Api, out: &mut Vec<u8>, facts: &Facts, upstream: Option<&RawUsage>, closing: &Closing<'_>) {
    let usage = facts.usage.as_ref();
    match api {
        Api::Chat | Api::Completions => chat::write_closing(out, usage, upstream, closing),
        Api::Embeddings | Api::Rerank | Api::Mcp | Api::PassThrough | Api::Realtime => texts::write_closing(out, facts, closing),
        Api::Media(_) => media::write_closing(out, api.task(), facts, upstream, closing),
        Api::Responses => responses::write_closing(out, usage, upstream.map(RawUsage::bytes), closing),
        Api::Messages => messages::write_closing(out, usage, upstream.map(RawUsage::bytes), closing),
        Api::Gemini => gemini::write_closing(out, usage, upstream.map(RawUsage::bytes), closing),
    }
}

impl Completion {
    /// The response with usage, cost and router metadata; and the facts that it gave us.
    pub fn write(self, closing: &Closing<'_>) -> (Bytes, Facts) {
        let Self { api, facts, head: mut out, usage, text_type, is_relayed, lacks_completed_at } = self;
        if text_type.is_some() || is_relayed {
            return (out.into(), facts);
        }
        if lacks_completed_at {
            responses::write_completed_at(&mut out, facts.finish_reason, closing);
        }
        write_closing(api, &mut out, &facts, usage.as_ref(), closing);
        out.push(b'}');
        (out.into(), facts)
    }
}

impl ResponseOptions {
    pub(crate) fn by(call: &Call, form: ResponseForm) -> Self {
        let is_own_dialect =
            call.api().dialect() == Some(form.dialect) || (form.dialect == Dialect::BedrockConverse && call.converse().is_some());
        let forwards = form.fits && is_own_dialect && call.is_as_sent();
        let seals_reasoning = call.hides_reasoning() && call.has_tools() && form.dialect == Dialect::OpenaiChat;
        let reasoning_visibility =
            if call.hides_reasoning() && !seals_reasoning { ReasoningVisibility::Hidden } else { ReasoningVisibility::Shown };
        // A response that is forwarded needs nothing from the translation.
        let (context, custom, path) = match call {
            Call::Chat(chat) if !forwards => (None, chat.custom_tools().to_vec(), None),
            Call::Native(native) => {
                let context = (!forwards).then(|| native.translation().ok()).flatten().map(|translation| translation.context.clone());
                let custom = context.as_ref().map(|context| context.custom.clone()).unwrap_or_default();
                (context, custom, native.path())
            }
            Call::Chat(_) | Call::Embeddings(_) | Call::Rerank(_) | Call::Media(_) => (None, Vec::new(), None),
        };
        let tool_aliases = match call {
            _ if !call.may_need_tool_aliases(form.dialect) => None,
            Call::Chat(chat) => Some(chat.tool_aliases(form.dialect)),
            Call::Native(native) => native.translation().ok().map(|translation| translation.chat.tool_aliases(form.dialect)),
            Call::Embeddings(_) | Call::Rerank(_) | Call::Media(_) => None,
        };
        Self {
            api: call.api(),
            tool_aliases: tool_aliases.unwrap_or_default(),
            seals_reasoning,
            total_has_more_input: form.total_has_more_input,
            think_tags: form.has_think_tags.then(|| Box::new(ThinkTags::new(call.field("n").is_some_and(|number| number != "1")))),
            warms_cache: call.paid_options().is_some_and(|paid| paid.warms_cache),
            stop_sequences: if form.applies_stop || call.api() == Api::Messages { call.stop_sequences() } else { Vec::new() },
            applies_stop: form.applies_stop,
            reasoning_visibility,
            usage_apart: call.wants_usage_apart(),
            context,
            framing: path.map(|path| path.framing).unwrap_or_default(),
            forwards,
            custom,
            echo: completions::echo(call, call.as_sent()),
        }
    }

    /// A response up to its usage, without its closing brace.
    pub(crate) fn write_response(&self, stamp: &Stamp, facts: &Facts, choices: &[Choice<'_>]) -> Vec<u8> {
        if self.restores() {
            restore::whole(self, choices, |choices| self.write(stamp, facts, choices))
        } else {
            self.write(stamp, facts, choices)
        }
    }

    fn write(&self, stamp: &Stamp, facts: &Facts, choices: &[Choice<'_>]) -> Vec<u8> {
        match self.api {
            Api::Chat | Api::Embeddings | Api::Rerank | Api::Mcp | Api::PassThrough | Api::Realtime | Api::Media(_) => {
                chat::write_response(stamp, facts, self, choices)
            }
            Api::Completions => completions::write_response(stamp, self, choices),
            Api::Responses => responses::write_response(stamp, facts, self, choices),
            Api::Messages => messages::write_response(stamp, facts, self, choices),
            Api::Gemini => gemini::write_response(stamp, facts, self.reasoning_visibility, choices),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{Availability, ErrorType, PreviousError};

    fn parse(bytes: &[u8]) -> serde_json::Value {
        tidegate_json::from_slice(bytes).unwrap()
    }

    #[test]
    fn absent_fields_are_left_out() {
        let body = ErrorBody { code: 400, message: "no \"model\"", ..ErrorBody::default() };
        assert_eq!(
            parse(&Api::Chat.error_json(&body)),
            serde_json::json!({"error": {"code": 400, "message": "no \"model\"", "type": "invalid_request_error"}})
        );
    }

    #[test]
    fn a_full_error_keeps_every_part_in_its_place() {
        let previous = [PreviousError { provider: "A".into(), code: "429".into(), status: 429 }];
        let body = ErrorBody {
            code: 503,
            message: "all providers are overloaded",
            error_type: Some(ErrorType::ProviderOverloaded),
            provider_name: Some("A"),
            previous_errors: &previous,
            retry_after: Some(Duration::from_millis(1500)),
            extra: &[("patterns", "[\"x\"]")],
            availability: Some(Availability {
                code: "temporarily_unavailable",
                retryable: true,
                requested_models: vec!["a/b".into()],
                docs_url: "https://example.org".into(),
                excluded_by: vec!["max_price".into()],
                constraint: Some(("provider.max_price".into(), "nothing is that cheap".into())),
                ..Availability::default()
            }),
            router_metadata: Some("{\"attempt\":0}"),
            metadata_field: "openrouter_metadata",
            user_id: Some("u"),
            ..ErrorBody::default()
        };
        assert_eq!(
            parse(&Api::Chat.error_json(&body)),
            serde_json::json!({
                "error": {
                    "code": 503,
                    "message": "all providers are overloaded",
                    "type": "server_error",
                    "metadata": {
                        "error_type": "provider_overloaded",
                        "provider_name": "A",
                        "previous_errors": [{"provider": "A", "code": "429", "status": 429}],
                        "retry_after": 2,
                        "patterns": ["x"]
                    },
                    "availability": {
                        "code": "temporarily_unavailable",
                        "retryable": true,
                        "requested_models": ["a/b"],
                        "docs_url": "https://example.org",
                        "excluded_by": ["max_price"],
                        "constraint": {"field": "provider.max_price", "detail": "nothing is that cheap"}
                    }
                },
                "openrouter_metadata": {"attempt": 0},
                "user_id": "u"
            })
        );
    }
}

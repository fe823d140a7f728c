//! The facts that routing, limits and records read. Every kind of call has them, whatever its client API.

use tidegate_json::scan::Kind;

use super::{
    Body, Inputs, JsonField, ReadLimits, ResponseFormat, Source,
    identity::hash_spans,
    prompt::{InputSize, Opening, PromptFacts, Turn},
    settings::{Settings, Text},
    tools::Tools,
    validate,
};
use crate::{
    api::Api,
    error::RequestError,
    field::{Field, Treatment},
    paid::PaidOptions,
};

/// What routing, limits and records need to know about a request.
///
/// Settings have the names and values of chat completions, in any client API. The prompt is known only by its size and its kinds of content.
#[derive(Debug, Clone)]
pub struct RequestFacts {
    /// The JSON object that holds the settings. It is the request itself, unless that is a conversation in another API that was not translated.
    /// Then it has only the translated settings, and placeholders for messages and tools.
    pub(super) body: Body,
    pub(super) fields: Vec<JsonField>,
    pub(super) settings: Settings,
    pub(super) prompt: PromptFacts,
    pub(super) size: InputSize,
    pub(super) origin: Origin,
}

/// The client API of a request, and what the request needs of it.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Origin {
    pub(super) api: Api,
    /// A preset was merged into the translation, so the client's bytes are no longer the whole request.
    pub(super) is_changed: bool,
    /// Only a provider of the same API receives all of the request.
    pub(super) is_lossy: bool,
    /// See [`super::Untranslatable::for_openai`].
    pub(super) for_openai: bool,
    pub(super) has_custom_tools: bool,
}

impl RequestFacts {
    /// The facts of a request that is not a conversation and generates no tokens. `own` names the fields that only its API has.
    pub fn without_conversation(
        source: Source,
        api: Api,
        own: &[&str],
        size: InputSize,
        limits: &ReadLimits,
    ) -> Result<Self, RequestError> {
        let Source { body, fields } = source;
        let mut settings = validate::read_settings(&body, &fields, Tools::default(), limits)?;
        if settings.stream {
            return Err(RequestError::invalid(Field::Stream.name(), "streaming is not supported at this path. Leave `stream` out"));
        }
        if settings.preset.is_some() || settings.model.as_ref().is_some_and(|model| model.get(&body).contains("@preset/")) {
            return Err(Self::no_presets());
        }
        settings.unknown.retain(|name| !own.contains(&name.as_str()));
        settings.max_output = Some(0);
        Ok(Self { body, fields, settings, prompt: PromptFacts::default(), size, origin: Origin { api, ..Origin::default() } })
    }

    /// Adds what a request for images, audio or moderation has beyond the settings. Its output has no limit in tokens.
    pub fn of_media(mut self, stream: bool, inputs: Inputs, paid: PaidOptions) -> Self {
        self.settings.stream = stream;
        self.settings.max_output = None;
        self.prompt.inputs = inputs;
        *self.settings.paid() = paid;
        self
    }

    /// The error for a preset in a request that is not a conversation.
    pub fn no_presets() -> RequestError {
        RequestError::invalid(Field::Preset.name(), "presets apply only to chat requests. Remove the preset")
    }

    /// The client API of the request. The response is written in it too.
    pub fn api(&self) -> Api {
        self.origin.api
    }

    /// The JSON of a setting, if it is given and not null. For `messages` and `tools`, only their presence is meaningful.
    pub fn field(&self, name: &str) -> Option<&str> {
        // Only this field is converted to text: the messages are nearly all of the body.
        let given = |field: &&JsonField| field.kind != Kind::Null && field.key.is(&self.body, name);
        self.fields.iter().find(given).map(|field| field.value.text(&self.body))
    }

    /// `model`.
    pub fn model(&self) -> Option<&str> {
        self.text(&self.settings.model)
    }

    /// `models`: ordered fallbacks; empty when absent.
    pub fn models(&self) -> &[String] {
        &self.settings.models
    }

    /// `stream`.
    pub fn stream(&self) -> bool {
        self.settings.stream
    }

    /// Whether the client explicitly asked for usage. This has no effect: usage is always sent.
    pub fn wants_usage(&self) -> bool {
        self.settings.wants_usage
    }

    /// Whether the client set `stream_options.include_usage`, so that usage comes in a chunk without choices.
    pub fn wants_usage_apart(&self) -> bool {
        self.settings.wants_usage_apart
    }

    /// `provider` as raw JSON.
    pub fn provider(&self) -> Option<&str> {
        self.raw(Field::Provider)
    }

    /// `preset`.
    pub fn preset(&self) -> Option<&str> {
        self.text(&self.settings.preset)
    }

    /// `session_id`.
    pub fn session_id(&self) -> Option<&str> {
        self.text(&self.settings.session_id)
    }

    /// `prompt_cache_key`.
    pub fn prompt_cache_key(&self) -> Option<&str> {
        self.text(&self.settings.prompt_cache_key)
    }

    /// `user`.
    pub fn user(&self) -> Option<&str> {
        self.text(&self.settings.user)
    }

    /// `metadata.user_id`, which some agents fill with a session.
    pub fn metadata_user_id(&self) -> Option<&str> {
        self.text(&self.settings.metadata_user_id)
    }

    /// The lower of `max_completion_tokens` and `max_tokens`.
    pub fn max_output(&self) -> Option<u32> {
        self.settings.max_output
    }

    /// An estimate of the output tokens, to estimate time and cost.
    pub fn expected_output(&self) -> u32 {
        self.settings.max_output.map_or(EXPECTED_OUTPUT, |limit| limit.min(EXPECTED_OUTPUT))
    }

    /// The parameters that an endpoint must support, named as in `supported_parameters`: both output limits count as `max_tokens`,
    /// `reasoning_effort` as `reasoning`, and a `json_schema` format also as `structured_outputs`. A name may appear twice.
    pub fn parameters(&self) -> impl Iterator<Item = &'static str> {
        let schema = self.settings.response_format == Some(ResponseFormat::JsonSchema);
        let named = self.fields.iter().filter(|json_field| json_field.kind != Kind::Null).filter_map(|json_field| {
            let field = json_field.field?;
            match (field, field.treatment()) {
                (Field::MaxTokens | Field::MaxCompletionTokens, _) => Some("max_tokens"),
                (Field::ReasoningEffort, _) => Some("reasoning"),
                (Field::Tools | Field::ToolChoice | Field::ParallelToolCalls, _) if !self.has_tools() => None,
                (Field::Functions, _) if self.has_legacy_functions() => Some("tools"),
                (_, Treatment::Parameter | Treatment::Reasoning) => Some(field.name()),
                _ => None,
            }
        });
        named.chain(schema.then_some("structured_outputs"))
    }

    /// The kinds of media in the prompt.
    pub fn inputs(&self) -> Inputs {
        self.prompt.inputs
    }

    /// Whether `tools` is given and not empty.
    pub fn has_tools(&self) -> bool {
        self.settings.tools.count > 0
    }

    /// Whether `functions`, the predecessor of `tools`, is given and not empty.
    pub fn has_legacy_functions(&self) -> bool {
        self.raw(Field::Functions).is_some_and(|functions| functions.contains('{'))
    }

    /// The size of `tools` in bytes.
    pub fn tools_bytes(&self) -> u64 {
        self.settings.tools_bytes
    }

    /// Whether the client requires a tool call.
    pub fn forces_tool(&self) -> bool {
        self.has_tools() && self.raw(Field::ToolChoice).is_some_and(|choice| !matches!(choice, "\"auto\"" | "\"none\""))
    }

    /// Whether the client offers custom tools, which take plain text.
    pub(crate) fn has_custom_tools(&self) -> bool {
        self.origin.has_custom_tools
    }

    /// What `response_format` asks for.
    pub fn response_format(&self) -> Option<ResponseFormat> {
        self.settings.response_format
    }

    /// Prompt tokens, estimated from the bytes of text and tools plus a tenth. Base64 data is not counted.
    pub fn prompt_tokens_estimate(&self) -> u32 {
        self.size.tokens
    }

    /// How many of these tokens the model reads at once: all of a conversation, or the longest of several separate texts.
    pub fn longest_read_estimate(&self) -> u32 {
        self.size.longest
    }

    /// How many times a provider charges its price per request. Some charge for reranking once per 100 documents.
    pub fn search_units_estimate(&self) -> u32 {
        self.size.searches.max(1)
    }

    /// A hash of the first system message and the first user message, whatever cache marks they have. It is the same on every machine and in
    /// every API. It is not cryptographic, and the caller adds the account.
    pub fn conversation_hash(&self) -> u64 {
        match self.prompt.opening {
            Opening::Spans(spans) => hash_spans(spans, &self.body),
            Opening::Hashed { both, .. } => both,
        }
    }

    /// The same without the system message.
    pub fn first_input_hash(&self) -> u64 {
        match self.prompt.opening {
            Opening::Spans([_, input]) => hash_spans([None, input], &self.body),
            Opening::Hashed { input, .. } => input,
        }
    }

    /// Whether the last message is a text of the assistant, which the model may continue.
    pub fn is_prefilled(&self) -> bool {
        self.prompt.ends_with_assistant
    }

    /// How far the conversation has come.
    pub fn turn(&self) -> Turn {
        self.prompt.turn
    }

    /// The sequences of `stop` that are not empty.
    pub fn stop_sequences(&self) -> Vec<String> {
        let Some(raw) = self.raw(Field::Stop) else { return Vec::new() };
        let one = || tidegate_json::from_str(raw).map(|one: String| vec![one]);
        let mut sequences: Vec<String> = tidegate_json::from_str(raw).or_else(|_| one()).unwrap_or_default();
        sequences.retain(|sequence| !sequence.is_empty());
        sequences
    }

    /// `service_tier`.
    pub fn service_tier(&self) -> Option<&str> {
        self.text(&self.settings.service_tier)
    }

    /// What the request asks for beyond tokens at the standard price; `None` for most requests.
    pub fn paid_options(&self) -> Option<&PaidOptions> {
        self.settings.paid.as_deref()
    }

    /// `plugins` as raw JSON.
    pub fn plugins(&self) -> Option<&str> {
        self.raw(Field::Plugins)
    }

    /// `trace` as raw JSON.
    pub fn trace(&self) -> Option<&str> {
        self.raw(Field::Trace)
    }

    /// `debug.echo_upstream_body`.
    pub fn debug_echo(&self) -> bool {
        self.settings.debug_echo
    }

    /// The deprecated `route`: `fallback` or `sort`.
    pub fn route(&self) -> Option<&str> {
        self.text(&self.settings.route)
    }

    /// Whether the model may reason but the client must not see it: `reasoning.exclude`, or `include_reasoning: false`.
    pub fn hides_reasoning(&self) -> bool {
        self.settings.hides_reasoning
    }

    /// Whether a chat request has tools, a tool choice or a system prompt as another API writes them.
    #[inline]
    pub fn has_mixed_shapes(&self) -> bool {
        self.settings.tools.has_flat || self.settings.has_flat_choice || self.unknown().iter().any(|name| name == "system")
    }

    /// Unknown fields with their paths, such as `provider.vibe`. Those at the top level are forwarded to providers of the same dialect.
    pub fn unknown(&self) -> &[String] {
        &self.settings.unknown
    }

    /// The first plugin or tool that only a router like OpenRouter runs itself: the field that asks for it, and its name.
    pub fn for_routers(&self) -> Option<(&'static str, &str)> {
        self.settings.for_routers.as_ref().map(|(field, name)| (field.name(), name.as_str()))
    }

    /// Whether the client's bytes are still the whole request.
    pub fn is_as_sent(&self) -> bool {
        !self.origin.is_changed
    }

    /// Whether only a provider of the client's own API receives all of the request.
    pub fn loses_elsewhere(&self) -> bool {
        self.origin.is_lossy
    }

    /// Whether the request has tools that only OpenAI's newer models know.
    pub fn is_for_openai(&self) -> bool {
        self.origin.for_openai
    }

    pub fn prompt(&self) -> &PromptFacts {
        &self.prompt
    }

    /// The JSON object that holds the settings.
    pub fn outlined(&self) -> &Body {
        &self.body
    }

    pub fn json_fields(&self) -> &[JsonField] {
        &self.fields
    }

    pub fn raw(&self, field: Field) -> Option<&str> {
        self.given(field).map(|json_field| json_field.value.text(&self.body))
    }

    pub fn raw_bytes(&self, field: Field) -> Option<&[u8]> {
        self.given(field).map(|json_field| json_field.value.of(&self.body))
    }

    fn given(&self, field: Field) -> Option<&JsonField> {
        self.fields.iter().find(|json_field| json_field.field == Some(field) && json_field.kind != Kind::Null)
    }

    fn text<'a>(&'a self, text: &'a Option<Text>) -> Option<&'a str> {
        text.as_ref().map(|text| text.get(&self.body))
    }
}

/// Output tokens assumed when the client sets no lower limit. The median chat response has a few hundred tokens.
const EXPECTED_OUTPUT: u32 = 512;

//! A chat request as its caller sent it: the bytes, the offsets of its top-level fields, and the facts that a router needs.
//!
//! Reading walks the body once. It checks all of it as JSON, checks the known fields against the ranges that the API promises, and remembers
//! spans; unknown fields are neither checked nor lost. A request that gives a top-level field twice is refused: JSON does not say which one
//! counts, and a gateway must never check one and forward the other. `null` means absent.

mod body;
mod custom;
mod known;
mod messages;
mod native;
mod preset;
mod router;
mod texts;
mod thinking;
mod tools;
mod validate;

use bytes::Bytes;
use tidegate_json::scan::{Cursor, Kind, ScanError, Span, StringToken};

use self::tools::Tools;
pub(crate) use self::{
    body::{Body, Member, members, remove},
    messages::{Messages, fold, is_empty},
    native::{Source, Untranslatable},
    texts::Texts,
};
use crate::model::{
    error::{ErrorType, RequestError},
    field::{Field, Treatment},
    limits::{MAX_FIELD_NAME, MAX_FIELDS},
};

/// Output tokens assumed where the caller sets no lower limit; the median answer of a chat is a few hundred tokens.
const EXPECTED_OUTPUT: u32 = 512;

/// Bytes per token of ordinary text, times ten. English is about 4, code and other languages less.
const TENTH_BYTES_PER_TOKEN: u64 = 35;

/// Tokens counted for each image, file, audio or video part, whose bytes say nothing about its tokens. Vendors charge 85 to 1,600.
const TOKENS_PER_MEDIA_PART: u64 = 256;

/// Limits for the requests that are read.
#[derive(Debug, Clone, Copy)]
pub struct ReadLimits {
    /// Longest body in bytes.
    pub max_body: usize,
    /// Most messages in one request.
    pub max_messages: usize,
    /// Most entries of `models`.
    pub max_models: usize,
    /// Deepest nesting of the JSON, at most [`tidegate_json::scan::MAX_DEPTH`].
    pub max_depth: u32,
    /// Most JSON values and field names.
    pub max_values: usize,
    /// Most JSON objects and arrays. A translation needs up to 400 bytes of memory for each.
    pub max_containers: usize,
}

impl ReadLimits {
    /// For a body that is built from an accepted request.
    const NONE: Self = Self {
        max_body: usize::MAX,
        max_messages: usize::MAX,
        max_models: usize::MAX,
        max_depth: u32::MAX,
        max_values: usize::MAX,
        max_containers: usize::MAX,
    };

    /// Rejects a body with too many values. Call it after the first pass, which allocates nothing per value.
    fn check_count(&self, count: tidegate_json::scan::Count) -> Result<(), RequestError> {
        let (found, limit, what) = if count.containers > self.max_containers {
            (count.containers, self.max_containers, "objects and arrays")
        } else if count.values > self.max_values {
            (count.values, self.max_values, "values and field names")
        } else {
            return Ok(());
        };
        let message =
            format!("the request body has {found} JSON {what}; the limit is {limit}. Split the request, or send large data as text");
        Err(RequestError::of(ErrorType::InvalidRequest, message))
    }
}

impl Default for ReadLimits {
    /// Far above what real clients send. `docs/request-limits.md` lists them.
    fn default() -> Self {
        Self {
            max_body: 32 << 20,
            max_messages: 10_000,
            max_models: 64,
            max_depth: tidegate_json::scan::MAX_DEPTH,
            max_values: 2_000_000,
            max_containers: 250_000,
        }
    }
}

/// Which kinds of content other than text the messages hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Inputs {
    /// `image_url` parts.
    pub image: bool,
    /// `file` parts.
    pub file: bool,
    /// `input_audio` parts.
    pub audio: bool,
    /// `video_url` parts.
    pub video: bool,
}

/// What `response_format` asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResponseFormat {
    /// Plain text.
    Text,
    /// Any JSON object.
    JsonObject,
    /// JSON that follows a schema.
    JsonSchema,
    /// A grammar, a language, or something newer.
    Other,
}

/// An OpenAI/OpenRouter chat request, or the request of another API rewritten as one.
#[derive(Debug, Clone)]
pub struct ChatCall {
    body: Body,
    members: Vec<Member>,
    messages: Messages,
    facts: RequestFacts,
    /// The original request, if its caller speaks another API.
    native: Option<Box<native::Native>>,
}

/// What the known fields say. Spans lie in the body.
#[derive(Debug, Clone, Default)]
struct RequestFacts {
    model: Option<Text>,
    models: Vec<String>,
    stream: bool,
    wants_usage: bool,
    wants_usage_apart: bool,
    preset: Option<Text>,
    session_id: Option<Text>,
    prompt_cache_key: Option<Text>,
    user: Option<Text>,
    metadata_user_id: Option<Text>,
    service_tier: Option<Text>,
    route: Option<Text>,
    max_output: Option<u32>,
    response_format: Option<ResponseFormat>,
    tools: Tools,
    tools_bytes: u64,
    /// The names as written in JSON.
    custom_tools: Vec<Box<str>>,
    format_bytes: u64,
    debug_echo: bool,
    cache_marked: bool,
    hides_reasoning: bool,
    unknown: Vec<String>,
    /// Only for a request that is no conversation.
    texts: Option<Texts>,
    for_routers: Option<(Field, String)>,
}

/// A string of the request: a span if the bytes are the text itself, otherwise the decoded text.
#[derive(Debug, Clone)]
enum Text {
    Plain(Span),
    Decoded(Box<str>),
}

impl Text {
    fn new(token: StringToken, body: &[u8]) -> Self {
        if token.is_escaped() { Self::Decoded(token.decode(body).into()) } else { Self::Plain(token.inner) }
    }

    fn get<'a>(&'a self, body: &'a [u8]) -> &'a str {
        match self {
            Self::Plain(span) => span.text(body),
            Self::Decoded(text) => text,
        }
    }
}

impl ChatCall {
    /// Reads and checks a request body.
    pub fn read(body: Bytes, limits: &ReadLimits) -> Result<Self, RequestError> {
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
        let mut members = Vec::with_capacity(USUAL_MEMBERS);
        let (mut messages, mut tools) = (None, Tools::default());
        let mut object = cursor.enter_object().map_err(not_json)?;
        while let Some(key) = cursor.next_key(&mut object).map_err(not_json)? {
            check_field(key, members.len(), &body)?;
            let field =
                if key.is_escaped() { Field::from_name(key.decode(&body).as_bytes()) } else { Field::from_name(key.inner.of(&body)) };
            let kind = cursor.kind().map_err(not_json)?;
            let value = match field {
                Some(Field::Messages) if kind != Kind::Null => {
                    let read = Messages::read(&mut cursor, limits.max_messages);
                    let read = read.map_err(|error| cursor.wrong_text().map_or(error, not_json))?;
                    let span = read.span;
                    messages = Some(read);
                    span
                }
                Some(Field::Tools) if kind == Kind::Array => {
                    let (read, span) = Tools::read(&mut cursor).map_err(not_json)?;
                    tools = read;
                    span
                }
                _ => cursor.skip().map_err(not_json)?,
            };
            members.push(Member { key, value, kind, field });
        }
        limits.check_count(cursor.count())?;
        let body = Body { outline: cursor.finish_outline().map_err(not_json)?, bytes: body };
        refuse_duplicates(&members, &body)?;
        let Some(messages) = messages else {
            return Err(RequestError::invalid("messages", "`messages` is required"));
        };
        let facts = validate::read_facts(&body, &members, tools, limits)?;
        Ok(Self { body, members, messages, facts, native: None })
    }

    /// The bytes of the chat request. [`ChatCall::as_sent`] has the original bytes of a caller who speaks another API.
    pub fn body(&self) -> &Bytes {
        &self.body
    }

    /// The top-level fields that are not null, in order: name and raw JSON.
    pub fn fields(&self) -> impl Iterator<Item = (std::borrow::Cow<'_, str>, &str)> {
        let given = self.members.iter().filter(|member| member.kind != Kind::Null);
        given.map(|member| (member.key.decode(&self.body), member.value.text(&self.body)))
    }

    /// Raw JSON of one top-level field, if it is given and not null.
    pub fn field(&self, name: &str) -> Option<&str> {
        // Only the field that is asked for is turned into text: the text of the messages is nearly all of the body.
        let given = |member: &&Member| member.kind != Kind::Null && member.key.is(&self.body, name);
        self.members.iter().find(given).map(|member| member.value.text(&self.body))
    }

    /// `model`.
    pub fn model(&self) -> Option<&str> {
        self.text(&self.facts.model)
    }

    /// `models`: ordered fallbacks; empty when absent.
    pub fn models(&self) -> &[String] {
        &self.facts.models
    }

    /// `stream`.
    pub fn stream(&self) -> bool {
        self.facts.stream
    }

    /// Whether the caller explicitly asked for usage. This has no effect: usage is always sent.
    pub fn wants_usage(&self) -> bool {
        self.facts.wants_usage
    }

    /// Whether the caller asked for usage in OpenAI's way (`stream_options.include_usage`), in which it comes in a chunk without choices.
    pub fn wants_usage_apart(&self) -> bool {
        self.facts.wants_usage_apart
    }

    /// `provider` as raw JSON.
    pub fn provider(&self) -> Option<&str> {
        self.raw(Field::Provider)
    }

    /// `preset`.
    pub fn preset(&self) -> Option<&str> {
        self.text(&self.facts.preset)
    }

    /// `session_id`.
    pub fn session_id(&self) -> Option<&str> {
        self.text(&self.facts.session_id)
    }

    /// `prompt_cache_key`.
    pub fn prompt_cache_key(&self) -> Option<&str> {
        self.text(&self.facts.prompt_cache_key)
    }

    /// `user`.
    pub fn user(&self) -> Option<&str> {
        self.text(&self.facts.user)
    }

    /// `metadata.user_id`, which some agents fill with a session.
    pub fn metadata_user_id(&self) -> Option<&str> {
        self.text(&self.facts.metadata_user_id)
    }

    /// The lower of `max_completion_tokens` and `max_tokens`.
    pub fn max_output(&self) -> Option<u32> {
        self.facts.max_output
    }

    /// An estimate of the tokens of the answer, to estimate time and money.
    pub fn expected_output(&self) -> u32 {
        self.facts.max_output.map_or(EXPECTED_OUTPUT, |limit| limit.min(EXPECTED_OUTPUT))
    }

    /// Names of the parameters an endpoint must support to honour this request, in the vocabulary of `supported_parameters`:
    /// both spellings of the output limit count as `max_tokens`, `reasoning_effort` as `reasoning`, and a `json_schema` format
    /// also as `structured_outputs`. A name may come twice.
    pub fn parameters(&self) -> impl Iterator<Item = &'static str> {
        let schema = self.facts.response_format == Some(ResponseFormat::JsonSchema);
        let named = self.members.iter().filter(|member| member.kind != Kind::Null).filter_map(|member| {
            let field = member.field?;
            match (field, field.treatment()) {
                (Field::MaxTokens | Field::MaxCompletionTokens, _) => Some("max_tokens"),
                (Field::ReasoningEffort, _) => Some("reasoning"),
                (Field::Tools | Field::ToolChoice | Field::ParallelToolCalls, _) if !self.has_tools() => None,
                (_, Treatment::Parameter | Treatment::Reasoning) => Some(field.name()),
                _ => None,
            }
        });
        named.chain(schema.then_some("structured_outputs"))
    }

    /// Which media the messages hold.
    pub fn inputs(&self) -> Inputs {
        self.messages.inputs
    }

    /// Whether `tools` is given and not empty.
    pub fn has_tools(&self) -> bool {
        self.facts.tools.count > 0
    }

    /// Whether the caller demands that a tool is called.
    pub(crate) fn forces_tool(&self) -> bool {
        self.has_tools() && self.raw(Field::ToolChoice).is_some_and(|choice| !matches!(choice, "\"auto\"" | "\"none\""))
    }

    /// `tools` as raw JSON.
    pub fn tools(&self) -> Option<&str> {
        self.raw(Field::Tools)
    }

    /// What `response_format` asks for.
    pub fn response_format(&self) -> Option<ResponseFormat> {
        self.facts.response_format
    }

    /// Prompt tokens, estimated from the bytes of text and tools plus a tenth. Base64 data is no text and is not counted.
    pub fn prompt_tokens_estimate(&self) -> u32 {
        if let Some(texts) = self.facts.texts {
            return texts.tokens;
        }
        let bytes = self.messages.text_bytes + self.facts.tools_bytes + self.facts.format_bytes;
        let tokens = bytes * 11 / TENTH_BYTES_PER_TOKEN + u64::from(self.messages.media_parts) * TOKENS_PER_MEDIA_PART;
        u32::try_from(tokens).unwrap_or(u32::MAX).max(1)
    }

    /// How many of these tokens the model reads at once: all of them in a conversation; only those of the longest text if each text is read
    /// separately.
    pub fn longest_read_estimate(&self) -> u32 {
        self.facts.texts.map_or_else(|| self.prompt_tokens_estimate(), |texts| texts.longest)
    }

    /// How many times a provider charges its price per request: some charge for ranking once per hundred documents.
    pub fn search_units_estimate(&self) -> u32 {
        self.facts.texts.map_or(1, |texts| texts.searches.max(1))
    }

    /// Identifies the conversation for sticky routing: a hash of the first system message and of the first other message. It is the same on every
    /// machine. It is not cryptographic; callers of this function add the account.
    pub fn conversation_hash(&self) -> u64 {
        self.messages.conversation_hash(&self.body)
    }

    /// `service_tier`.
    pub fn service_tier(&self) -> Option<&str> {
        self.text(&self.facts.service_tier)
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
        self.facts.debug_echo
    }

    /// The deprecated `route`: `fallback` or `sort`.
    pub fn route(&self) -> Option<&str> {
        self.text(&self.facts.route)
    }

    /// Whether there is a `cache_control` mark at the top level or in the messages.
    pub fn cache_marked(&self) -> bool {
        self.facts.cache_marked || self.messages.cache_marked
    }

    /// Whether the model may think but its thoughts must not be shown: `reasoning.exclude`, or `include_reasoning: false`.
    pub fn hides_reasoning(&self) -> bool {
        self.facts.hides_reasoning
    }

    /// Unknown names with their paths, such as `provider.vibe`. At the top level they are forwarded to vendors of this dialect.
    pub fn unknown(&self) -> &[String] {
        &self.facts.unknown
    }

    /// The first plugin or tool that only a router like OpenRouter runs itself: the member that asks for it, and its name.
    pub fn for_routers(&self) -> Option<(&'static str, &str)> {
        self.facts.for_routers.as_ref().map(|(field, name)| (field.name(), name.as_str()))
    }

    /// Number of messages.
    pub fn message_count(&self) -> usize {
        self.messages.count
    }

    /// The body, for a walk through it.
    pub(crate) fn outlined(&self) -> &Body {
        &self.body
    }

    pub(crate) fn members(&self) -> &[Member] {
        &self.members
    }

    pub(crate) fn messages(&self) -> &Messages {
        &self.messages
    }

    pub(crate) fn raw(&self, field: Field) -> Option<&str> {
        let given = self.members.iter().find(|member| member.field == Some(field) && member.kind != Kind::Null);
        given.map(|member| member.value.text(&self.body))
    }

    fn text<'a>(&'a self, text: &'a Option<Text>) -> Option<&'a str> {
        text.as_ref().map(|text| text.get(&self.body))
    }
}

/// Checks the limits on top-level fields for the field at `index`.
fn check_field(name: StringToken, index: usize, body: &[u8]) -> Result<(), RequestError> {
    if index >= MAX_FIELDS {
        let message = format!("the request has more than {MAX_FIELDS} top-level fields. Remove the fields that the API does not define");
        return Err(RequestError::of(ErrorType::InvalidRequest, message));
    }
    if name.inner.len() > MAX_FIELD_NAME {
        let start: String = name.decode(body).chars().take(64).collect();
        return Err(RequestError::invalid(
            start,
            format!("a top-level field name is longer than {MAX_FIELD_NAME} bytes. Remove the field"),
        ));
    }
    Ok(())
}

/// Compares all pairs of fields; [`check_field`] bounds their number and length.
fn refuse_duplicates(members: &[Member], body: &[u8]) -> Result<(), RequestError> {
    for (index, member) in members.iter().enumerate() {
        let same = |other: &Member| match (member.field, other.field) {
            (Some(one), Some(two)) => one == two,
            (None, None) if !member.key.is_escaped() && !other.key.is_escaped() => member.key.inner.of(body) == other.key.inner.of(body),
            (None, None) => member.key.decode(body) == other.key.decode(body),
            _ => false,
        };
        if members[..index].iter().any(same) {
            let name: String = member.key.decode(body).chars().take(64).collect();
            return Err(RequestError::invalid(name, "the field is given twice"));
        }
    }
    Ok(())
}

/// Usual number of top-level fields in a long request; if there are more, a larger piece of memory is allocated.
const USUAL_MEMBERS: usize = 16;

fn not_json(error: ScanError) -> RequestError {
    RequestError::of(ErrorType::InvalidRequest, format!("the request body is not valid JSON: {error}"))
}

#[cfg(test)]
mod tests;

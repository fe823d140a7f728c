//! Messages and their parts, as the client wrote them.

use std::borrow::Cow;

use fearless_simd::{Level, dispatch, prelude::*, u8x64};
use serde::de::{self, Deserialize, Deserializer};
use serde_json::value::RawValue;
use smallvec::SmallVec;
use tidegate_json::{Json, JsonStr, StringOr, Text};

use crate::{
    error::RequestError,
    turn_order::{self, ORDER_FORMAT, Step},
};

/// One entry of `messages`.
#[derive(Debug, serde::Deserialize)]
pub struct Message<'a> {
    pub role: Role,
    #[serde(borrow, default)]
    pub content: Option<Content<'a>>,
    #[serde(borrow, default)]
    pub name: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub tool_calls: Option<Vec<ToolCall<'a>>>,
    #[serde(borrow, default)]
    pub tool_call_id: Option<Text<'a>>,
    #[serde(borrow, default)]
    pub reasoning_details: Option<Vec<ReasoningDetail<'a>>>,
    #[serde(borrow, default)]
    pub cache_control: Option<CacheControl<'a>>,
}

impl<'a> Message<'a> {
    /// The non-empty texts of a system message; `index` is the message's index in the client's list.
    pub fn system_texts(&self, index: usize) -> Result<Vec<CachedText<'_, 'a>>, RequestError> {
        let parts = match &self.content {
            None => return Ok(Vec::new()),
            Some(Content::Text(text)) if text.is_blank() => return Ok(Vec::new()),
            Some(Content::Text(text)) => return Ok(vec![(*text, None)]),
            Some(Content::Parts(parts)) => parts,
        };
        let mut texts = Vec::with_capacity(parts.len());
        for (at, part) in parts.iter().enumerate() {
            let text = part
                .text
                .ok_or_else(|| RequestError::invalid(format!("messages[{index}].content[{at}].type"), "system messages hold text only"))?;
            if !text.is_blank() {
                texts.push((text, part.cache_control.as_ref()));
            }
        }
        Ok(texts)
    }

    /// Whether the message has any text or media.
    pub fn has_content(&self) -> bool {
        match &self.content {
            None => false,
            Some(Content::Text(text)) => !text.is_blank(),
            Some(Content::Parts(parts)) => parts.iter().any(|part| !part.text.is_some_and(JsonStr::is_blank)),
        }
    }

    /// The tool calls, or an empty list.
    pub fn tool_calls(&self) -> &[ToolCall<'a>] {
        self.tool_calls.as_deref().unwrap_or_default()
    }

    /// The reasoning blocks the client echoes, or an empty list.
    pub fn reasoning_details(&self) -> &[ReasoningDetail<'a>] {
        self.reasoning_details.as_deref().unwrap_or_default()
    }

    /// The turn in its original order, if that is unusual and the message is as the client got it. `signed_blocks` counts those that the
    /// provider takes back.
    pub fn steps(&self, signed_blocks: impl FnOnce() -> usize) -> Option<Vec<Step>> {
        let entry = self.reasoning_details().last().filter(|detail| detail.format.as_deref() == Some(ORDER_FORMAT))?;
        let text: String = match &self.content {
            None => String::new(),
            Some(Content::Text(text)) => text.decode().into_owned(),
            Some(Content::Parts(parts)) => parts.iter().filter_map(|part| part.text.or(part.refusal)).map(JsonStr::decode).collect(),
        };
        turn_order::steps(entry.data?.inner(), signed_blocks(), &text, self.tool_calls().len())
    }

    /// Any cache breakpoint of the message, for an encoder that does not write its parts as they are.
    pub fn any_cache_control(&self) -> Option<&CacheControl<'a>> {
        let parts = if let Some(Content::Parts(parts)) = &self.content { &parts[..] } else { &[] };
        self.cache_control.as_ref().or_else(|| parts.iter().find_map(|part| part.cache_control.as_ref()))
    }

    /// The thinking blocks that Claude has signed. A client that streams may return a block in the deltas in which it came; deltas with
    /// the same index are joined, up to the signature that ends the block.
    pub fn signed_reasoning(&self) -> SmallVec<SignedReasoning<'a>, 1> {
        let mut blocks = SmallVec::new();
        let mut chunks = SmallVec::new();
        let mut index = None;
        for detail in self.reasoning_details().iter().filter(|detail| detail.is_of(CLAUDE_FORMAT)) {
            match detail.kind.as_deref() {
                Some("reasoning.text") => {
                    if std::mem::replace(&mut index, detail.index) != detail.index {
                        chunks.clear();
                    }
                    chunks.extend(detail.text);
                    if let Some(signature) = detail.signature.filter(|signature| !signature.is_empty()) {
                        blocks.push(SignedReasoning::Text { chunks: std::mem::take(&mut chunks), signature });
                    }
                }
                Some("reasoning.encrypted") => blocks.extend(detail.data.map(SignedReasoning::Redacted)),
                _ => {}
            }
        }
        blocks
    }
}

/// Marks Claude's reasoning blocks, so that they are never sent to another model.
pub const CLAUDE_FORMAT: &str = "anthropic-claude-v1";

/// A thinking block that Claude takes back.
pub enum SignedReasoning<'a> {
    Text { chunks: SmallVec<JsonStr<'a>, 1>, signature: JsonStr<'a> },
    Redacted(JsonStr<'a>),
}

/// A text with its own cache marker.
pub type CachedText<'m, 'a> = (JsonStr<'a>, Option<&'m CacheControl<'a>>);

/// Who speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    System,
    Developer,
    User,
    Assistant,
    Tool,
    /// The old name of `Tool`; no translation uses it.
    Function,
}

impl Role {
    /// Instructions rather than conversation.
    pub fn is_system(self) -> bool {
        matches!(self, Role::System | Role::Developer)
    }
}

/// A message's content: plain text or a list of parts.
#[derive(Debug)]
pub enum Content<'a> {
    Text(JsonStr<'a>),
    Parts(Vec<Part<'a>>),
}

impl<'de: 'a, 'a> Deserialize<'de> for Content<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(match StringOr::deserialize(deserializer)? {
            StringOr::String(text) => Content::Text(text),
            StringOr::Other(parts) => Content::Parts(parts),
        })
    }
}

/// One content part. It has optional fields and is no tagged enum, because serde would buffer the value and lose the borrowed literals.
/// Media are boxed, so that a list of short texts stays small.
#[derive(Debug, serde::Deserialize)]
pub struct Part<'a> {
    #[serde(borrow, rename = "type")]
    pub kind: Text<'a>,
    #[serde(borrow, default)]
    pub text: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub refusal: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub image_url: Option<Box<Address<'a>>>,
    #[serde(borrow, default)]
    pub video_url: Option<Box<Address<'a>>>,
    #[serde(borrow, default)]
    pub input_audio: Option<Box<Audio<'a>>>,
    #[serde(borrow, default)]
    pub file: Option<Box<File<'a>>>,
    #[serde(borrow, default)]
    pub cache_control: Option<CacheControl<'a>>,
}

/// `{"url": …}`, or only the address, as some clients send it.
#[derive(Debug)]
pub struct Address<'a> {
    pub url: Cow<'a, str>,
    /// How precisely the model reads the image.
    pub detail: Option<Text<'a>>,
}

impl<'de: 'a, 'a> Deserialize<'de> for Address<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(serde::Deserialize)]
        struct Object<'a> {
            #[serde(borrow)]
            url: Text<'a>,
            #[serde(borrow, default)]
            detail: Option<Text<'a>>,
        }

        Ok(match StringOr::deserialize(deserializer)? {
            StringOr::String(url) => Address { url: url.decode(), detail: None },
            StringOr::Other(Object { url, detail }) => Address { url: url.0, detail },
        })
    }
}

/// Recorded speech, base64.
#[derive(Debug, serde::Deserialize)]
pub struct Audio<'a> {
    #[serde(borrow)]
    pub data: JsonStr<'a>,
    #[serde(borrow)]
    pub format: Text<'a>,
}

/// An attached document: inline, by address, or by the upstream's own id.
#[derive(Debug, serde::Deserialize)]
pub struct File<'a> {
    #[serde(borrow, default)]
    pub filename: Option<JsonStr<'a>>,
    #[serde(borrow, default, alias = "fileData", alias = "file_url")]
    pub file_data: Option<Text<'a>>,
    #[serde(borrow, default, alias = "fileId")]
    pub file_id: Option<JsonStr<'a>>,
}

/// A call that the assistant made earlier.
#[derive(Debug)]
pub struct ToolCall<'a> {
    pub id: Option<Text<'a>>,
    pub function: Function<'a>,
    /// The text for a custom tool, instead of arguments.
    pub input: Option<JsonStr<'a>>,
}

impl<'de: 'a, 'a> Deserialize<'de> for ToolCall<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(serde::Deserialize)]
        struct Sent<'a> {
            #[serde(borrow, default)]
            id: Option<Text<'a>>,
            #[serde(borrow, default)]
            function: Option<Function<'a>>,
            #[serde(borrow, default)]
            custom: Option<Custom<'a>>,
        }
        #[derive(serde::Deserialize)]
        struct Custom<'a> {
            #[serde(borrow, default)]
            name: Option<JsonStr<'a>>,
            #[serde(borrow, default)]
            input: Option<JsonStr<'a>>,
        }

        let Sent { id, function, custom } = Sent::deserialize(deserializer)?;
        match (function, custom) {
            (Some(function), _) => Ok(Self { id, function, input: None }),
            (None, Some(Custom { name: Some(name), input })) => {
                Ok(Self { id, function: Function { name, arguments: None }, input: Some(input.unwrap_or(JsonStr::EMPTY)) })
            }
            _ => Err(de::Error::custom("expected a `function`, or a `custom` tool")),
        }
    }
}

/// The `function` field of a [`ToolCall`].
#[derive(Debug, serde::Deserialize)]
pub struct Function<'a> {
    #[serde(borrow)]
    pub name: JsonStr<'a>,
    #[serde(borrow, default)]
    arguments: Option<&'a RawValue>,
}

impl Function<'_> {
    /// Writes the arguments as the original text, valid JSON or not: for the vendor that defined them as text.
    pub fn write_arguments(&self, json: &mut Json<'_>) {
        match self.arguments.map(|raw| (raw, JsonStr::from_raw(raw))) {
            Some((_, Some(text))) if !text.is_blank() => json.literal(text),
            Some((raw, None)) => json.string(raw.get()),
            _ => json.string("{}"),
        }
    }

    /// The arguments as a JSON object, which upstreams other than OpenAI's demand. A model may have written broken JSON two turns ago, and
    /// rejecting it would make that conversation unusable. So text that is no object is wrapped as `{"arguments": "…"}`.
    pub fn arguments_object(&self) -> Cow<'_, str> {
        const EMPTY: Cow<'static, str> = Cow::Borrowed("{}");
        let Some(raw) = self.arguments else {
            return EMPTY;
        };
        let Some(text) = JsonStr::from_raw(raw) else {
            return if raw.get().starts_with('{') { Cow::Borrowed(raw.get()) } else { wrap(raw.get()) };
        };
        let decoded = text.decode();
        let trimmed = decoded.trim();
        if matches!(trimmed, "" | "null") {
            return EMPTY;
        }
        let is_object = trimmed.starts_with('{') && tidegate_json::from_str::<&RawValue>(trimmed).is_ok();
        if !is_object {
            return wrap(text.literal());
        }
        match decoded {
            Cow::Borrowed(decoded) => Cow::Borrowed(decoded.trim()),
            Cow::Owned(decoded) => Cow::Owned(decoded),
        }
    }
}

fn wrap(json: &str) -> Cow<'static, str> {
    Cow::Owned(format!("{{\"arguments\":{json}}}"))
}

/// One block of earlier reasoning that the client sends back, so that the upstream can continue its reasoning.
#[derive(Debug, serde::Deserialize)]
pub struct ReasoningDetail<'a> {
    #[serde(borrow, default, rename = "type")]
    pub kind: Option<Text<'a>>,
    #[serde(borrow, default)]
    pub text: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub signature: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub summary: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub data: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    pub id: Option<Text<'a>>,
    #[serde(borrow, default)]
    pub format: Option<Text<'a>>,
    #[serde(default)]
    pub index: Option<u32>,
}

impl ReasoningDetail<'_> {
    /// Whether the block may be sent to an upstream whose blocks carry `format`. Other vendors cannot read a signature; a block without a format
    /// is sent anyway.
    pub fn is_of(&self, format: &str) -> bool {
        // An aggregator repeats the format in each chunk, and SDKs join the repetitions.
        let repeats = |own: &str, name: &str| own.as_bytes().chunks(name.len()).all(|part| part == name.as_bytes());
        self.format.as_deref().is_none_or(|own| repeats(own, format) || repeats(own, "unknown"))
    }
}

/// A prompt-cache breakpoint.
#[derive(Debug, Default, serde::Deserialize)]
pub struct CacheControl<'a> {
    #[serde(borrow, default)]
    ttl: Option<Text<'a>>,
}

/// How long a cached prefix is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CacheLifetime {
    /// Not given: the upstream's default, five minutes.
    Default,
    /// `5m`.
    FiveMinutes,
    /// `1h`.
    OneHour,
}

impl CacheControl<'_> {
    /// The lifetime asked for.
    pub fn lifetime(&self) -> Result<CacheLifetime, RequestError> {
        match self.ttl.as_deref() {
            None => Ok(CacheLifetime::Default),
            Some("5m") => Ok(CacheLifetime::FiveMinutes),
            Some("1h") => Ok(CacheLifetime::OneHour),
            Some(_) => Err(RequestError::invalid("cache_control.ttl", "expected 5m or 1h")),
        }
    }
}

/// The chunks of a `data:` URL whose data is base64.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DataUrl<'a> {
    /// Media type without parameters; empty when the URL names none.
    pub media_type: &'a str,
    /// The base64 text. It has no characters that JSON would have to escape.
    pub data: &'a str,
}

impl<'a> DataUrl<'a> {
    /// Splits `url`; `None` when it is no `data:` URL at all.
    pub fn parse(url: &'a str) -> Option<Result<DataUrl<'a>, &'static str>> {
        let rest = url.strip_prefix("data:")?;
        Some(Self::parse_rest(rest))
    }

    fn parse_rest(rest: &'a str) -> Result<DataUrl<'a>, &'static str> {
        let (head, data) = rest.split_once(',').ok_or("the data URL has no comma")?;
        let head = head.strip_suffix(";base64").ok_or("the data URL is not base64")?;
        let media_type = head.split(';').next().unwrap_or_default();
        if data.is_empty() || !dispatch!(Level::new(), simd => is_base64(simd, data.as_bytes())) {
            return Err("the data URL does not hold base64");
        }
        // OpenAI ignores an image's label, so clients get it wrong. Other vendors reject that.
        let may_be_image = media_type.starts_with("image/") || matches!(media_type, "" | "application/octet-stream");
        Ok(DataUrl { media_type: Self::image_type(data).filter(|_| may_be_image).unwrap_or(media_type), data })
    }

    /// The media type that the first bytes of an image in base64 show.
    pub fn image_type(data: &str) -> Option<&'static str> {
        let is_webp = data.starts_with("UklGR") && data.get(12..16) == Some("RUJQ");
        let by_start = [("iVBORw0KGg", "image/png"), ("/9j/", "image/jpeg"), ("R0lGOD", "image/gif")];
        by_start.into_iter().find_map(|(start, name)| data.starts_with(start).then_some(name)).or(is_webp.then_some("image/webp"))
    }
}

/// Whether all bytes are of one of the two alphabets of base64, or its padding.
#[inline(always)]
fn is_base64<S: Simd>(simd: S, data: &[u8]) -> bool {
    let (blocks, rest) = data.as_chunks::<64>();
    let mut last = [b'='; 64];
    last[..rest.len()].copy_from_slice(rest);
    for block in blocks.iter().chain([&last]) {
        let bytes = u8x64::from_slice(simd, block);
        let mut known = ((bytes | 0x20) - b'a').simd_le(b'z' - b'a') | (bytes - b'0').simd_le(9);
        for sign in *b"+/=-_" {
            known |= bytes.simd_eq(sign);
        }
        if !known.all_true() {
            return false;
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments(json: &str) -> String {
        let source = format!(r#"{{"name":"f","arguments":{json}}}"#);
        let function: Function<'_> = tidegate_json::from_str(&source).unwrap();
        function.arguments_object().into_owned()
    }

    #[test]
    fn every_byte_of_a_data_url_must_be_base64() {
        for (letter, before) in ('\0'..='\u{ff}').flat_map(|letter| [0, 63, 64, 130].map(|before| (letter, before))) {
            let url = format!("data:;base64,{}{letter}AA", "A".repeat(before));
            assert_eq!(DataUrl::parse(&url).unwrap().is_ok(), letter.is_ascii_alphanumeric() || "+/=-_".contains(letter), "{url:?}");
        }
    }

    #[test]
    fn arguments_are_always_an_object() {
        for (given, object) in [
            (r#""{\"b\": 1, \"a\": 2}""#, r#"{"b": 1, "a": 2}"#),
            (r#"" {} ""#, "{}"),
            (r#""""#, "{}"),
            ("null", "{}"),
            (r#"{"a":1}"#, r#"{"a":1}"#),
            (r#""{\"a\":""#, r#"{"arguments":"{\"a\":"}"#),
            (r#""[1]""#, r#"{"arguments":"[1]"}"#),
            ("7", r#"{"arguments":7}"#),
        ] {
            assert_eq!(arguments(given), object, "{given}");
            assert!(tidegate_json::from_str::<serde_json::Value>(&arguments(given)).unwrap().is_object());
        }
    }

    #[test]
    fn data_urls_are_split_and_checked() {
        let parsed = DataUrl::parse("data:image/png;charset=x;base64,aGk=");
        assert_eq!(parsed, Some(Ok(DataUrl { media_type: "image/png", data: "aGk=" })));
        assert_eq!(DataUrl::parse("data:;base64,aGk=").map(|url| url.map(|url| url.media_type)), Some(Ok("")));
        assert_eq!(DataUrl::parse("https://example.org"), None);
        for broken in ["data:image/png;base64", "data:image/png,abc", "data:image/png;base64,", "data:;base64,a\"b"] {
            assert!(DataUrl::parse(broken).unwrap().is_err(), "{broken}");
        }
    }

    #[test]
    fn foreign_reasoning_is_not_echoed() {
        let detail = |json: &'static str| tidegate_json::from_str::<ReasoningDetail<'_>>(json).unwrap();
        assert!(detail(r#"{"format":"a"}"#).is_of("a"));
        assert!(!detail(r#"{"format":"b"}"#).is_of("a"));
        assert!(detail(r#"{"format":"unknown"}"#).is_of("a"));
        assert!(detail(r#"{"format":null}"#).is_of("a"));
    }
}

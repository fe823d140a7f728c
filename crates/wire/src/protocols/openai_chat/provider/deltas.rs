//! Splits a response or a chunk into deltas, for clients of other APIs.
//!
//! It is read after it was corrected for clients of chat completions: hosts differ in the field names for reasoning, in how they number
//! calls and in what they leave out, and it is enough if one place knows that.

use std::borrow::Cow;

use bytes::BytesMut;
use serde::Deserialize;
use serde_json::value::RawValue;
use tidegate_json::scan::Checked;
use tidegate_json::{JsonStr, Text};

use super::sequencer::Sequencer;
use crate::model::canonical::{DataUrl, ReasoningDetail};
use crate::model::choice::{Choice, WriteResponse, deliver};
use crate::model::completion::Completion;
use crate::model::content::{Annotation, Call, Detail, DetailBody, Fragment, Media, Source};
use crate::model::delta::{Delta, WriteDelta};
use crate::model::facts::{Facts, FinishReason, Stamp, own_call_id};
use crate::model::failure::{Failure, FailureKind};
use crate::model::limits::MAX_CHOICES;
use crate::model::response_options::ResponseOptions;
use crate::model::seal::format_of;

#[derive(Deserialize)]
struct ChatResponse<'a> {
    #[serde(borrow, default)]
    choices: Vec<UpstreamChoice<'a>>,
    /// Perplexity and xAI list their sources beside the choices: as addresses, and as objects with titles.
    #[serde(borrow, default)]
    citations: Option<&'a RawValue>,
    #[serde(borrow, default)]
    search_results: Option<&'a RawValue>,
}

#[derive(Deserialize)]
struct UpstreamChoice<'a> {
    #[serde(default)]
    index: u32,
    #[serde(borrow, default)]
    message: Option<Message<'a>>,
    /// Perplexity sends both. In a chunk its `message` has the text so far.
    #[serde(borrow, default)]
    delta: Option<Message<'a>>,
    /// In place of a message, from `POST /completions`.
    #[serde(borrow, default)]
    text: Option<&'a RawValue>,
    #[serde(borrow, default)]
    logprobs: Option<&'a RawValue>,
    #[serde(borrow, default)]
    finish_reason: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    native_finish_reason: Option<JsonStr<'a>>,
}

#[derive(Default, Deserialize)]
struct Message<'a> {
    #[serde(borrow, default)]
    content: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    refusal: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    reasoning_details: Option<Vec<ReasoningDetail<'a>>>,
    #[serde(borrow, default)]
    tool_calls: Option<Vec<ToolCall<'a>>>,
    /// The predecessor of `tool_calls`, with which some hosts still respond.
    #[serde(borrow, default)]
    function_call: Option<Function<'a>>,
    #[serde(borrow, default)]
    images: Option<Vec<Image<'a>>>,
    #[serde(borrow, default)]
    audio: Option<&'a RawValue>,
    #[serde(borrow, default)]
    annotations: Option<Vec<Cited<'a>>>,
}

#[derive(Deserialize)]
struct ToolCall<'a> {
    #[serde(default)]
    index: u32,
    #[serde(borrow, default)]
    id: Option<Text<'a>>,
    #[serde(borrow, default)]
    function: Option<Function<'a>>,
    #[serde(borrow, default)]
    custom: Option<Custom<'a>>,
}

#[derive(Deserialize)]
struct Custom<'a> {
    #[serde(borrow, default)]
    name: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    input: Option<JsonStr<'a>>,
}

#[derive(Deserialize)]
struct Function<'a> {
    #[serde(borrow, default)]
    name: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    arguments: Option<JsonStr<'a>>,
}

#[derive(Deserialize)]
struct Image<'a> {
    #[serde(borrow, default)]
    image_url: Option<Address<'a>>,
}

#[derive(Deserialize)]
struct Address<'a> {
    #[serde(borrow)]
    url: JsonStr<'a>,
}

#[derive(Deserialize)]
struct Cited<'a> {
    #[serde(borrow, default)]
    url_citation: Option<Page<'a>>,
}

#[derive(Deserialize)]
struct Page<'a> {
    #[serde(borrow)]
    url: JsonStr<'a>,
    #[serde(borrow, default)]
    title: Option<JsonStr<'a>>,
    #[serde(default)]
    start_index: Option<u64>,
    #[serde(default)]
    end_index: Option<u64>,
}

/// Passes the chunks of one stream to the writer of another API.
#[derive(Debug, Default)]
pub(super) struct Handover {
    has_sources: bool,
    sequencer: Sequencer,
}

impl Handover {
    /// `chunks` are finished: `data: {…}` and an empty line each. Their facts were already noted.
    pub(super) fn push(&mut self, chunks: &[u8], stamp: &Stamp, writer: &mut dyn WriteDelta, out: &mut BytesMut) -> Result<(), Failure> {
        for chunk in chunks.split(|byte| *byte == b'\n').filter_map(|line| line.strip_prefix(b"data: ")) {
            let mut response = ChatResponse::read(chunk)?;
            let sources = if self.has_sources { Vec::new() } else { response.sources() };
            for choice in &mut response.choices {
                // Writers keep state for every choice up to the highest index.
                if choice.index >= MAX_CHOICES {
                    return Err(Failure::seen(
                        FailureKind::Malformed,
                        format!("the upstream's stream has more than {MAX_CHOICES} choices"),
                    ));
                }
                choice.message = choice.delta.take().or(choice.message.take());
                if choice.message.as_ref().is_some_and(|message| message.audio.is_some()) {
                    return Err(Failure::untranslated());
                }
                choice.modernize_call(stamp);
                let mut write = |delta: &Delta<'_>| writer.write(stamp, choice.index, delta, out);
                if choice.index > 0 {
                    choice.for_each(&[], write);
                    continue;
                }
                // Each chunk repeats the sources, and some APIs can attach them only to a text.
                let has_text = choice.message.as_ref().and_then(|message| message.content).is_some_and(|text| !text.is_empty());
                let sources = if has_text || choice.finish().is_some() { &sources[..] } else { &[] };
                self.has_sources |= !sources.is_empty();
                choice.for_each(sources, |delta| self.sequencer.push(delta, &mut write));
            }
        }
        Ok(())
    }

    /// The stream has ended, perhaps without a finish reason.
    pub(super) fn end(&mut self, stamp: &Stamp, writer: &mut dyn WriteDelta, out: &mut BytesMut) {
        self.sequencer.flush(&mut |delta| writer.write(stamp, 0, delta, out));
    }
}

/// Writes a whole response for a client of another API. `response` was already read as for a client of chat completions, and lacks its closing brace.
pub(super) fn rewrite(
    response: &[u8],
    facts: Facts,
    stamp: &Stamp,
    wanted: &ResponseOptions,
    write: WriteResponse,
) -> Result<Completion, Failure> {
    let whole = [response, b"}"].concat();
    let mut response = ChatResponse::read(&whole)?;
    for choice in &mut response.choices {
        choice.message = choice.message.take().or(choice.delta.take());
        choice.modernize_call(stamp);
    }
    let mut choices = response.choices.iter().map(UpstreamChoice::choice).collect::<Vec<_>>();
    if let Some(first) = choices.first_mut().filter(|first| first.annotations.is_empty()) {
        first.annotations = response.sources();
    }
    deliver(stamp, facts, wanted, &choices, write)
}

impl<'a> ChatResponse<'a> {
    /// The error does not quote the response, because it is logged.
    fn read(json: &'a [u8]) -> Result<Self, Failure> {
        tidegate_json::from_chunk(json).map_err(|_| {
            Failure::seen(FailureKind::Malformed, "a field of the provider's response has the wrong type for a chat completion")
        })
    }

    /// In the order by which the text refers to them, as `[1]`.
    fn sources(&self) -> Vec<Annotation<'a>> {
        let list = |list: Option<&'a RawValue>| Checked::alone(list.map_or("null", RawValue::get)).items();
        let source = |[url, title]: [Checked<'a>; 2]| {
            Some(Annotation { source: Source::Url(JsonStr::of(url.get())?), title: JsonStr::of(title.get()), quote: None, range: (0, 0) })
        };
        let titled: Vec<_> = list(self.search_results).filter_map(|result| source(result.pick(["url", "title"]))).collect();
        if titled.len() >= list(self.citations).count() {
            return titled;
        }
        list(self.citations).filter_map(|url| source([url, Checked::alone("null")])).collect()
    }
}

impl<'a> UpstreamChoice<'a> {
    /// Makes a `function_call` the only entry of `tool_calls`. Some hosts send an empty one with every message.
    fn modernize_call(&mut self, stamp: &Stamp) {
        let Some(message) = self.message.as_mut().filter(|message| message.tool_calls.as_ref().is_none_or(Vec::is_empty)) else { return };
        let has_content = |call: &Function<'_>| [call.name, call.arguments].into_iter().flatten().any(|text| !text.is_empty());
        if let Some(function) = message.function_call.take().filter(has_content) {
            let id = Some(Text(own_call_id(stamp, self.index, 0).into()));
            message.tool_calls = Some(vec![ToolCall { index: 0, id, function: Some(function), custom: None }]);
        }
    }

    /// `sources` are those beside the choices.
    fn for_each(&self, sources: &[Annotation<'_>], mut write: impl FnMut(&Delta<'_>)) {
        if let Some(text) = self.completed_text() {
            write(&Delta::Text(text));
        }
        if let Some(message) = &self.message {
            for detail in message.details() {
                write(&Delta::Reasoning(Some(&detail)));
            }
            if let Some(text) = message.content.filter(|text| !text.is_empty()) {
                write(&Delta::Text(Fragment::Literal(text)));
            }
            if let Some(refusal) = message.refusal.filter(|text| !text.is_empty()) {
                write(&Delta::Refusal(refusal));
            }
            for (index, media) in message.media().iter().enumerate() {
                write(&Delta::Media { index, media });
            }
            for call in message.tool_calls.iter().flatten() {
                call.for_each(&mut write);
            }
            let annotations: Vec<_> = message.annotations().collect();
            if !annotations.is_empty() {
                write(&Delta::Annotations(&annotations));
            }
        }
        if !sources.is_empty() {
            write(&Delta::Annotations(sources));
        }
        if let Some(logprobs) = self.logprobs() {
            write(&Delta::Logprobs(&logprobs));
        }
        if let Some((reason, native)) = self.finish() {
            write(&Delta::Finish { reason, native, refusal: None });
        }
    }

    fn choice(&self) -> Choice<'a> {
        let mut choice = Choice { logprobs: self.logprobs(), ..Choice::default() };
        if let Some((reason, native)) = self.finish() {
            choice.finish = Some(reason);
            choice.native_finish = Some(native);
        }
        choice.text.extend(self.completed_text());
        let Some(message) = &self.message else { return choice };
        choice.text.extend(message.content.filter(|text| !text.is_empty()).map(Fragment::Literal));
        choice.refusal = message.refusal.filter(|text| !text.is_empty());
        choice.details.extend(message.details());
        choice.media = message.media();
        choice.annotations.extend(message.annotations());
        for call in message.tool_calls.iter().flatten() {
            if let (Some(id), Some(name)) = (&call.id, call.name()) {
                let arguments = call.said().unwrap_or(Fragment::Json("{}"));
                choice.calls.push(Call { id: id.0.clone(), name, arguments });
            }
        }
        choice
    }

    fn completed_text(&self) -> Option<Fragment<'a>> {
        self.text.filter(|_| self.message.is_none()).and_then(JsonStr::from_raw).filter(|text| !text.is_empty()).map(Fragment::Literal)
    }

    fn logprobs(&self) -> Option<BytesMut> {
        self.logprobs.filter(|logprobs| logprobs.get().starts_with('{')).map(|logprobs| BytesMut::from(logprobs.get()))
    }

    fn finish(&self) -> Option<(FinishReason, JsonStr<'a>)> {
        let reason = self.finish_reason.filter(|reason| !reason.is_empty())?;
        Some((FinishReason::from_native(reason.inner()), self.native_finish_reason.unwrap_or(reason)))
    }
}

impl<'a> Message<'a> {
    fn details(&self) -> impl Iterator<Item = Detail<'a>> {
        self.reasoning_details.iter().flatten().enumerate().filter_map(|(place, detail)| {
            let body = match (detail.data, detail.summary, detail.text, detail.signature) {
                (Some(data), ..) => DetailBody::Encrypted { data, id: detail.id.as_ref().map(|id| Cow::clone(&id.0)) },
                (None, Some(text), ..) => DetailBody::Summary { text },
                (None, None, None, None) => return None,
                (None, None, text, signature) => DetailBody::Text { text, signature },
            };
            let index = detail.index.unwrap_or_else(|| u32::try_from(place).unwrap_or(u32::MAX));
            Some(Detail { body, format: detail.format.as_deref().map_or("unknown", format_of), index })
        })
    }

    fn media(&self) -> Vec<Media<'a>> {
        let addresses = self.images.iter().flatten().filter_map(|image| Some(image.image_url.as_ref()?.url.inner()));
        let inline = addresses.filter_map(|url| DataUrl::parse(url)?.ok());
        inline.map(|DataUrl { media_type, data }| Media { media_type, data }).collect()
    }

    fn annotations(&self) -> impl Iterator<Item = Annotation<'a>> {
        self.annotations.iter().flatten().filter_map(|cited| {
            let page = cited.url_citation.as_ref()?;
            let range = (page.start_index.unwrap_or(0), page.end_index.unwrap_or(0));
            Some(Annotation { source: Source::Url(page.url), title: page.title, quote: None, range })
        })
    }
}

impl<'a> ToolCall<'a> {
    fn for_each(&self, write: &mut impl FnMut(&Delta<'_>)) {
        let index = self.index;
        if let (Some(id), Some(name)) = (&self.id, self.name().filter(|name| !name.is_empty())) {
            write(&Delta::CallBegins { index, id, name });
        }
        if let Some(arguments) = self.said().filter(|arguments| !arguments.is_empty()) {
            write(&Delta::CallArguments { index, arguments });
        }
    }

    fn name(&self) -> Option<JsonStr<'a>> {
        self.function.as_ref().and_then(|function| function.name).or_else(|| self.custom.as_ref()?.name)
    }

    /// The arguments, or the text for a custom tool.
    fn said(&self) -> Option<Fragment<'a>> {
        let arguments = self.function.as_ref().and_then(|function| function.arguments).map(Fragment::Literal);
        arguments.or_else(|| self.custom.as_ref()?.input.map(Fragment::Input))
    }
}

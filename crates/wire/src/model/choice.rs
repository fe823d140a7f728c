//! One choice of a non-streamed response, collected but not yet serialized.

use bytes::BytesMut;
use tidegate_json::JsonStr;

use crate::model::{
    completion::Completion,
    content::{Annotation, Call, Detail, Fragment, Media},
    delta::Delta,
    facts::{Facts, FinishReason, Stamp},
    reasoning::ReasoningVisibility,
    response_options::ResponseOptions,
};

/// One alternative response, collected from the upstream's blocks.
#[derive(Debug, Clone, Default)]
pub(crate) struct Choice<'a> {
    pub(crate) text: Vec<Fragment<'a>>,
    /// Every reasoning block; the readable ones also make up `reasoning`.
    pub(crate) details: Vec<Detail<'a>>,
    pub(crate) calls: Vec<Call<'a>>,
    pub(crate) media: Vec<Media<'a>>,
    pub(crate) annotations: Vec<Annotation<'a>>,
    pub(crate) refusal: Option<JsonStr<'a>>,
    pub(crate) finish: Option<FinishReason>,
    pub(crate) native_finish: Option<JsonStr<'a>>,
    /// JSON, in the form of chat completions.
    pub(crate) logprobs: Option<BytesMut>,
}

impl<'a> Choice<'a> {
    /// The same response as deltas, as a stream would have them.
    pub(crate) fn for_each(&self, reasoning_visibility: ReasoningVisibility, mut write: impl FnMut(&Delta<'_>)) {
        for detail in self.details.iter().filter_map(|detail| detail.as_seen(reasoning_visibility)) {
            write(&Delta::Reasoning(Some(&detail)));
        }
        for text in self.text.iter().filter(|text| !text.is_empty()) {
            write(&Delta::Text(*text));
        }
        if !self.annotations.is_empty() {
            write(&Delta::Annotations(&self.annotations));
        }
        if let Some(logprobs) = &self.logprobs {
            write(&Delta::Logprobs(logprobs));
        }
        if let Some(refusal) = self.refusal {
            write(&Delta::Refusal(refusal));
        }
        for (index, media) in self.media.iter().enumerate() {
            write(&Delta::Media { index, media });
        }
        for (index, call) in (0..).zip(&self.calls) {
            write(&Delta::Call { index, call });
        }
        if let (Some(reason), Some(native)) = (self.finish, self.native_finish) {
            write(&Delta::Finish { reason, native, refusal: None });
        }
    }

    fn reasoning_texts(&self) -> impl Iterator<Item = JsonStr<'a>> {
        self.details.iter().filter_map(Detail::text)
    }

    /// Adds to `facts` what this choice says about the response.
    pub(crate) fn note(&self, facts: &mut Facts) {
        let text: usize = self.text.iter().map(Fragment::len).sum();
        let reasoning_visibility: usize = self.reasoning_texts().map(|text| text.inner().len()).sum();
        let arguments: usize = self.calls.iter().map(|call| call.arguments.len()).sum();
        facts.output_bytes += (text + reasoning_visibility + arguments) as u64;
        facts.tool_calls += u32::try_from(self.calls.len()).unwrap_or(u32::MAX);
        facts.content_seen |= text + reasoning_visibility > 0 || !self.calls.is_empty() || !self.media.is_empty();
        if facts.finish_reason.is_none() {
            facts.finish_reason = self.finish;
            facts.native_finish_reason = self.native_finish.map(|native| native.decode().into_owned());
        }
    }
}

/// Writes a response in the client's API, without its usage and closing brace. A dialect receives this function, so it knows no client API.
pub(crate) type WriteResponse = fn(&ResponseOptions, &Stamp, &Facts, &[Choice<'_>]) -> Vec<u8>;

/// Writes the response up to its usage, and completes `facts` from the choices.
pub(crate) fn complete(
    stamp: &Stamp,
    mut facts: Facts,
    wanted: &ResponseOptions,
    choices: &[Choice<'_>],
    write: WriteResponse,
) -> Completion {
    for choice in choices {
        choice.note(&mut facts);
    }
    let head = write(wanted, stamp, &facts, choices);
    Completion::new(wanted.api, facts, head, None)
}

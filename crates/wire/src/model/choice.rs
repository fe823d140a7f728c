//! One choice of a non-streamed response, collected but not yet serialized.

use bytes::BytesMut;
use tidegate_json::JsonStr;

use crate::model::api::Api;
use crate::model::completion::Completion;
use crate::model::content::{Annotation, Call, Detail, DetailBody, Fragment, Media};
use crate::model::delta::Delta;
use crate::model::facts::{Facts, FinishReason, Stamp};
use crate::model::failure::Failure;
use crate::model::reasoning::ReasoningVisibility;
use crate::model::response_options::ResponseOptions;
use crate::model::stop;
use crate::model::turn_order::TurnOrder;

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
    /// Counts the entries of `details`, `text` and `calls` that were pushed by the methods below.
    pub(crate) order: TurnOrder,
    /// See [`Facts::has_untranslated`].
    pub(crate) has_untranslated: bool,
}

/// A part of a choice in the usual order.
pub(crate) struct ChoiceRun<'c, 'a> {
    pub(crate) details: &'c [Detail<'a>],
    pub(crate) text: &'c [Fragment<'a>],
    pub(crate) calls: &'c [Call<'a>],
    /// Whether no later run has text. The choice's sources and its refusal follow this text.
    pub(crate) ends_text: bool,
}

impl<'a> Choice<'a> {
    pub(crate) fn push_detail(&mut self, body: DetailBody<'a>, format: &'static str) {
        self.order.reasoning();
        self.details.push(Detail { body, format, index: u32::try_from(self.details.len()).unwrap_or(u32::MAX) });
    }

    pub(crate) fn push_text(&mut self, text: Fragment<'a>) {
        if !text.is_empty() {
            self.order.text(1);
            self.text.push(text);
        }
    }

    pub(crate) fn push_call(&mut self, call: Call<'a>) {
        self.order.call();
        self.calls.push(call);
    }

    /// Whether a client of `api` gets nothing of it but reasoning.
    fn is_empty(&self, api: Api) -> bool {
        self.text.is_empty() && self.calls.is_empty() && self.refusal.is_none() && !self.media.iter().any(|media| media.fits(api))
    }

    /// The content in the order in which the model produced it.
    pub(crate) fn runs(&self) -> impl Iterator<Item = ChoiceRun<'_, 'a>> {
        fn take<'c, T>(rest: &mut &'c [T], count: Option<usize>) -> &'c [T] {
            rest.split_off(..count.unwrap_or(usize::MAX).min(rest.len())).unwrap_or_default()
        }
        let mut details = &self.details[..];
        let mut text = &self.text[..];
        let mut calls = &self.calls[..];
        let mut has_ended = false;
        self.order.earlier().iter().map(Some).chain([None]).map(move |run| ChoiceRun {
            details: take(&mut details, run.map(|run| run.reasoning)),
            text: take(&mut text, run.map(|run| run.text)),
            calls: take(&mut calls, run.map(|run| run.calls)),
            ends_text: text.is_empty() && !std::mem::replace(&mut has_ended, true),
        })
    }

    /// The same response as deltas, as a stream would have them.
    pub(crate) fn for_each(&self, reasoning_visibility: ReasoningVisibility, mut write: impl FnMut(&Delta<'_>)) {
        let mut call_indices = 0..;
        for run in self.runs() {
            for detail in run.details.iter().filter_map(|detail| detail.as_seen(reasoning_visibility)) {
                write(&Delta::Reasoning(Some(&detail)));
            }
            for text in run.text.iter().filter(|text| !text.is_empty()) {
                write(&Delta::Text(*text));
            }
            if run.ends_text {
                self.for_each_after_text(&mut write);
            }
            for (call, index) in run.calls.iter().zip(&mut call_indices) {
                write(&Delta::Call { index, call });
            }
        }
        if let (Some(reason), Some(native)) = (self.finish, self.native_finish) {
            write(&Delta::Finish { reason, native, refusal: None });
        }
    }

    fn for_each_after_text(&self, write: &mut impl FnMut(&Delta<'_>)) {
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
    }

    fn reasoning_texts(&self) -> impl Iterator<Item = JsonStr<'a>> {
        self.details.iter().filter_map(Detail::text)
    }

    /// Adds to `facts` what this choice says about the response.
    pub(crate) fn note(&self, facts: &mut Facts) {
        let text: usize = self.text.iter().map(Fragment::len).sum();
        let reasoning_visibility: usize = self.reasoning_texts().map(|text| text.inner().len()).sum();
        let arguments: usize = self.calls.iter().map(|call| call.arguments.len()).sum();
        facts.has_untranslated |= self.has_untranslated;
        facts.has_refusal |= self.refusal.is_some_and(|text| !text.is_empty());
        facts.output_bytes += (text + reasoning_visibility + arguments) as u64;
        facts.tool_calls += u32::try_from(self.calls.len()).unwrap_or(u32::MAX);
        facts.content_seen |= text + reasoning_visibility > 0 || !self.calls.is_empty() || !self.media.is_empty() || self.has_untranslated;
        if facts.finish_reason.is_none() {
            facts.finish_reason = self.finish;
            facts.native_finish_reason = self.native_finish.map(|native| native.decode().into_owned());
        }
    }
}

/// Writes a response in the client's API, without its usage and closing brace. A dialect receives this function, so it knows no client API.
pub(crate) type WriteResponse = fn(&ResponseOptions, &Stamp, &Facts, &[Choice<'_>]) -> Vec<u8>;

/// See [`Facts::check_delivered`].
fn check_delivered(facts: &mut Facts, choices: &[Choice<'_>], api: Api) -> Result<(), Failure> {
    facts.has_untranslated |= choices.iter().flat_map(|choice| &choice.media).any(|media| !media.fits(api));
    facts.check_delivered(choices.iter().any(|choice| !choice.is_empty(api)))
}

/// Writes the response up to its usage, and completes `facts` from the choices.
pub(crate) fn complete(
    stamp: &Stamp,
    mut facts: Facts,
    wanted: &ResponseOptions,
    choices: &[Choice<'_>],
    write: WriteResponse,
) -> Result<Completion, Failure> {
    for choice in choices {
        choice.note(&mut facts);
    }
    deliver(stamp, facts, wanted, choices, write)
}

/// Like [`complete`], for `facts` that are complete already.
pub(crate) fn deliver(
    stamp: &Stamp,
    mut facts: Facts,
    wanted: &ResponseOptions,
    choices: &[Choice<'_>],
    write: WriteResponse,
) -> Result<Completion, Failure> {
    check_delivered(&mut facts, choices, wanted.api)?;
    let head = if wanted.applies_stop {
        let texts = stop::texts(choices);
        let choices = stop::cut(choices, &texts, &wanted.stop_sequences, &mut facts);
        write(wanted, stamp, &facts, &choices)
    } else {
        write(wanted, stamp, &facts, choices)
    };
    Ok(Completion::new(wanted.api, facts, head, None))
}

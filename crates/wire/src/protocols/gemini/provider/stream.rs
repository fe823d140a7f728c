//! Reads a stream: every event is a partial response, whose parts become deltas.

use smallvec::SmallVec;
use tidegate_json::sse;

use super::{
    REASONING_FORMAT, finish_reason,
    logprobs::Logprobs,
    response::{Candidate, GenerateContentResponse, Part},
};
use crate::model::{
    content::{Detail, DetailBody, Fragment},
    delta::{Accepts, Position},
    facts::FinishReason,
    failure::{Failure, FailureKind},
    sse_decoder::{DecodeEvents, SseDecoder},
};

/// This dialect streams server-sent events.
pub(crate) type StreamDecoder = SseDecoder<EventDecoder>;

/// The state between two events. The API has no end marker; its streams end with the HTTP body.
#[derive(Debug, Default)]
pub(crate) struct EventDecoder {
    choices: SmallVec<ChoiceState, 1>,
    images: u64,
    ended: bool,
}

/// What has been written of one choice.
#[derive(Debug, Default)]
struct ChoiceState {
    calls: u32,
    images: usize,
    details: u32,
    /// Whether the last part was a readable reasoning block, which the next one continues.
    in_reasoning: bool,
    finished: bool,
}

impl DecodeEvents for EventDecoder {
    fn push_event(&mut self, event: sse::Event<'_>, at: &mut Position<'_>) -> Result<(), Failure> {
        // This is not part of the API, but proxies in front of it add OpenAI's end marker.
        if event.data == b"[DONE]" {
            self.ended = true;
            return Ok(());
        }
        let response = GenerateContentResponse::parse(event.data)?;
        if at.facts.upstream_id.is_none() {
            at.facts.upstream_id = response.response_id.as_deref().map(str::to_owned);
        }
        for candidate in &response.candidates {
            // No model offers more choices than this. A wrong number must not make us store that many states.
            at.choice = candidate.index.unwrap_or(0).min(MAX_CHOICE);
            self.candidate(candidate, at)?;
        }
        if let Some(blocked) = response.block()
            && response.candidates.is_empty()
        {
            at.finish(FinishReason::ContentFilter, blocked.reason, blocked.message);
            self.ended = true;
        }
        response.note_usage(self.images, at.facts);
        Ok(())
    }

    fn finished(&self) -> bool {
        self.ended
    }
}

impl EventDecoder {
    fn candidate(&mut self, candidate: &Candidate<'_>, at: &mut Position<'_>) -> Result<(), Failure> {
        let place = at.choice as usize;
        if self.choices.len() <= place {
            self.choices.resize_with(place + 1, ChoiceState::default);
        }
        // The text that the sources refer to is no longer available, so they have no positions.
        let mut sources = candidate.grounding_metadata.as_ref().map(|grounding| grounding.annotations(""));
        for part in candidate.parts() {
            // A signature after the text would come between the text and its sources.
            if let Some(sources) = sources.take_if(|_| part.text.is_some_and(|text| text.is_empty())) {
                at.annotations(&sources);
            }
            if part.function_call.as_ref().is_some_and(|call| call.will_continue) {
                if at.writer.accepts != Accepts::Events {
                    return Err(Failure::seen(FailureKind::Malformed, "the provider streams a call's arguments, which was not asked for"));
                }
                // Calls in parts are not validated.
                at.writer.calls = None;
            }
            self.part(part, at);
        }
        if let Some(logprobs) = candidate.logprobs_result.as_ref().and_then(Logprobs::to_json) {
            at.logprobs(&logprobs);
        }
        if let Some(sources) = sources {
            at.annotations(&sources);
        }
        let state = &mut self.choices[place];
        if let Some(native) = candidate.finish_reason
            && !state.finished
        {
            state.finished = true;
            let reason = finish_reason(native.inner(), state.calls > 0);
            let refusal = candidate.finish_message.filter(|_| reason == FinishReason::ContentFilter);
            at.finish(reason, native, refusal);
        }
        Ok(())
    }

    fn part(&mut self, part: &Part<'_>, at: &mut Position<'_>) {
        let Self { choices, images, .. } = self;
        let state = &mut choices[at.choice as usize];
        let mut signed = None;
        if part.text.is_none() && part.thought_signature.is_none() {
            at.opaque();
        }
        if let Some(text) = part.text.filter(|text| !text.is_empty()) {
            if part.thought == Some(true) {
                if !state.in_reasoning {
                    state.in_reasoning = true;
                    state.details += 1;
                }
                let body = DetailBody::Text { text: Some(text), signature: None };
                at.detail(&Detail { body, format: REASONING_FORMAT, index: state.details - 1 });
            } else {
                state.in_reasoning = false;
                at.text(Fragment::Literal(text));
            }
        }
        let call = part.function_call.as_ref().and_then(|function| function.call(at.stamp, at.choice, state.calls));
        if let Some(call) = &call {
            signed = Some(call.id.clone());
        }
        // The signature comes before the call, so that a client that stops reading at the call has it.
        if let Some(data) = part.thought_signature {
            state.in_reasoning = false;
            let body = DetailBody::Encrypted { data, id: signed };
            at.detail(&Detail { body, format: REASONING_FORMAT, index: state.details });
            state.details += 1;
        }
        if let Some(call) = call {
            at.call(state.calls, &call);
            state.calls += 1;
            state.in_reasoning = false;
        }
        if let Some(media) = part.media() {
            at.media(state.images, &media);
            if !media.is_audio() {
                state.images += 1;
                *images += 1;
            }
        }
    }
}

/// Highest index of a choice; the API offers eight.
const MAX_CHOICE: u32 = 63;

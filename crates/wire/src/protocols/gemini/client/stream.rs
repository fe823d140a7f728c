//! Writes a stream of chunks, each of which has the form of a whole response.
//!
//! SDKs keep a conversation only if every chunk has a candidate with a part, so a chunk without its own part gets one without text. A call is
//! written when all of it is known. A seal without readable text is put on the call that follows it, or, if no call follows, on the last part:
//! that is where Google puts its own seals, and where clients look for them.

use std::collections::{BTreeMap, HashSet};

use bytes::BytesMut;
use smallvec::SmallVec;
use tidegate_json::{Json, JsonStr};

use super::{finish_reason, frames::Frames, parts, signature, usage};
use crate::model::{
    api::Framing,
    canonical::CLAUDE_FORMAT,
    content::{Call, Detail, DetailBody, Fragment},
    delta::{Delta, End},
    error::ErrorBody,
    facts::{FinishReason, Stamp},
    keyed_queue::KeyedQueue,
};

/// Writes one stream.
#[derive(Debug)]
pub(crate) struct StreamWriter {
    frames: Frames,
    /// The end of every chunk, as soon as it is known.
    identity: BytesMut,
    candidates: SmallVec<Candidate, 1>,
}

/// What is held back until the end of a candidate.
#[derive(Debug, Default)]
struct Candidate {
    calls: BTreeMap<u32, OpenCall>,
    seals: Vec<Seal>,
    ended: Option<(FinishReason, String)>,
    /// The upstream's explanation, as a JSON string.
    message: Option<String>,
}

/// The texts are as written in JSON: the name with its quotes, the arguments with only the opening quote.
#[derive(Debug)]
struct OpenCall {
    id: String,
    name: String,
    arguments: BytesMut,
}

#[derive(Debug)]
pub(super) struct Seal {
    /// The call that the seal belongs to, if the vendor says so.
    pub(super) call: Option<String>,
    /// The signature as a JSON string.
    pub(super) signature: BytesMut,
}

impl StreamWriter {
    pub(crate) fn new(framing: Framing) -> Self {
        Self { frames: Frames::new(framing), identity: BytesMut::new(), candidates: SmallVec::new() }
    }

    /// Appends what a delta of the choice with the number `choice` says, unless more deltas must come first.
    pub(crate) fn write(&mut self, stamp: &Stamp, choice: u32, delta: &Delta<'_>, out: &mut BytesMut) {
        // Claude needs its reasoning back after the calls that came before it, and has ended those.
        if matches!(delta, Delta::Reasoning(Some(detail)) if detail.format == CLAUDE_FORMAT) {
            self.calls(stamp, choice, out);
        }
        match delta {
            Delta::Text(text) => self.part(stamp, choice, out, |json| parts::text(&[*text], json)),
            Delta::Refusal(text) => self.part(stamp, choice, out, |json| parts::text(&[Fragment::Literal(*text)], json)),
            Delta::Reasoning(Some(detail)) => self.write_reasoning(stamp, choice, detail, out),
            Delta::Media { media, .. } => self.part(stamp, choice, out, |json| parts::media(media, json)),
            Delta::CallBegins { index, id, name } => self.call_begins(choice, *index, id, *name),
            Delta::CallArguments { index, arguments } => self.call_arguments(choice, *index, *arguments),
            Delta::Call { index, call: Call { id, name, arguments } } => {
                self.call_begins(choice, *index, id, *name);
                self.call_arguments(choice, *index, *arguments);
            }
            Delta::Annotations(annotations) => {
                self.chunk(stamp, choice, out, |json| parts::empty(false, None, json), |json| parts::grounding(annotations, "", json));
            }
            Delta::Logprobs(logprobs) => {
                self.chunk(stamp, choice, out, |json| parts::empty(false, None, json), |json| parts::logprobs(logprobs, json));
            }
            Delta::Finish { reason, native, refusal } => {
                self.calls(stamp, choice, out);
                let candidate = self.candidate(choice);
                candidate.ended.get_or_insert_with(|| (*reason, native.decode().into_owned()));
                candidate.message = candidate.message.take().or_else(|| refusal.map(|refusal| refusal.literal().to_owned()));
            }
            // The client does not want to read this reasoning block.
            Delta::Reasoning(None) => {}
        }
    }

    /// Appends the last chunk: why the model stopped, and what the response cost.
    pub(crate) fn close(&mut self, end: &End<'_>, out: &mut BytesMut) {
        let choices = u32::try_from(self.candidates.len()).unwrap_or(u32::MAX).max(1);
        (0..choices).for_each(|choice| self.calls(end.stamp, choice, out));
        let mut last = BytesMut::new();
        let mut json = Json::new(&mut last);
        json.open_object();
        json.array_at("candidates");
        for choice in 0..choices {
            let candidate = self.candidate(choice);
            let seal = candidate.seals.pop();
            let (reason, native) =
                candidate.ended.take().map_or((end.facts.finish_reason, String::new()), |(reason, native)| (Some(reason), native));
            let message = candidate.message.take();
            begin_candidate(&mut json);
            parts::empty(false, seal.as_ref().map(|seal| &*seal.signature), &mut json);
            end_parts(&mut json);
            json.string_at("finishReason", finish_reason(reason, &native));
            if let Some(message) = message {
                json.copy("finishMessage", &message);
            }
            end_candidate(choice, &mut json);
        }
        json.close_array();
        parts::identity(end.stamp, &mut json);
        let mut last = Vec::from(last);
        usage::write_closing(&mut last, end.facts.usage.as_ref(), None, end.closing);
        last.push(b'}');
        self.frames.write(&last, out);
        self.frames.finish(out);
    }

    /// Ends a stream that failed. A call that is not complete is not written.
    pub(crate) fn fail(&mut self, body: &ErrorBody<'_>, out: &mut BytesMut) {
        self.frames.fail(&super::error(body), out);
    }

    fn candidate(&mut self, choice: u32) -> &mut Candidate {
        let place = choice as usize;
        if self.candidates.len() <= place {
            self.candidates.resize_with(place + 1, Candidate::default);
        }
        &mut self.candidates[place]
    }

    fn part(&mut self, stamp: &Stamp, choice: u32, out: &mut BytesMut, part: impl FnOnce(&mut Json<'_>)) {
        self.chunk(stamp, choice, out, part, |_| {});
    }

    /// Writes a chunk with one candidate: its parts, and the fields after them.
    fn chunk(
        &mut self,
        stamp: &Stamp,
        choice: u32,
        out: &mut BytesMut,
        parts: impl FnOnce(&mut Json<'_>),
        fields: impl FnOnce(&mut Json<'_>),
    ) {
        self.candidate(choice);
        self.frames.begin(out);
        let mut json = Json::new(out);
        json.open_object();
        json.array_at("candidates");
        begin_candidate(&mut json);
        parts(&mut json);
        end_parts(&mut json);
        fields(&mut json);
        end_candidate(choice, &mut json);
        json.close_array();
        if self.identity.is_empty() {
            self.identity.extend_from_slice(b",");
            parts::identity(stamp, &mut Json::new(&mut self.identity));
        }
        out.extend_from_slice(&self.identity);
        out.extend_from_slice(b"}");
        self.frames.end(out);
    }

    /// Writes a reasoning block. If its text can be read, its seal comes with it; a seal without text is kept for a call.
    fn write_reasoning(&mut self, stamp: &Stamp, choice: u32, detail: &Detail<'_>, out: &mut BytesMut) {
        if let Some(text) = detail.text().filter(|text| !text.is_empty()) {
            self.part(stamp, choice, out, |json| parts::write_reasoning(text, json));
        }
        let Some(signature) = signature::write(detail) else { return };
        if let DetailBody::Encrypted { id, .. } = &detail.body {
            self.candidate(choice).seals.push(Seal { call: id.as_deref().map(str::to_owned), signature });
        } else {
            self.part(stamp, choice, out, |json| parts::empty(true, Some(&signature), json));
        }
    }

    fn call_begins(&mut self, choice: u32, number: u32, id: &str, name: JsonStr<'_>) {
        let arguments = BytesMut::from(&b"\""[..]);
        self.candidate(choice).calls.insert(number, OpenCall { id: id.to_owned(), name: name.literal().to_owned(), arguments });
    }

    fn call_arguments(&mut self, choice: u32, number: u32, arguments: Fragment<'_>) {
        if let Some(call) = self.candidate(choice).calls.get_mut(&number) {
            arguments.write_inner(&mut Json::new(&mut call.arguments));
        }
    }

    /// Appends the calls of a candidate, and the seals before them. The last seal that belongs to no call is kept for the end.
    fn calls(&mut self, stamp: &Stamp, choice: u32, out: &mut BytesMut) {
        let candidate = self.candidate(choice);
        let calls = std::mem::take(&mut candidate.calls);
        let mut seals = std::mem::take(&mut candidate.seals);
        let ids: Vec<&str> = calls.values().map(|call| &*call.id).collect();
        let seals_of_calls = take_seals(&mut seals, &ids);
        let waiting = seals.pop();
        if !calls.is_empty() || !seals.is_empty() {
            self.part(stamp, choice, out, |json| {
                seals.iter().for_each(|seal| parts::empty(false, Some(&seal.signature), json));
                for (call, seal) in calls.into_values().zip(&seals_of_calls) {
                    call.write(seal.as_ref().map(|seal| &*seal.signature), json);
                }
            });
        }
        self.candidate(choice).seals.extend(waiting);
    }
}

/// Takes one signature out of `seals` for each call id: its own, or else the first that belongs to none of the calls.
pub(super) fn take_seals(seals: &mut Vec<Seal>, calls: &[&str]) -> Vec<Option<Seal>> {
    if seals.is_empty() || calls.is_empty() {
        return calls.iter().map(|_| None).collect();
    }
    let ids: HashSet<&str> = calls.iter().copied().collect();
    let mut by_owner: KeyedQueue<_, _> = seals.iter().map(|seal| seal.call.as_deref().filter(|id| ids.contains(id))).zip(0..).collect();
    let places: Vec<Option<usize>> = calls.iter().map(|id| by_owner.pop(&Some(id)).or_else(|| by_owner.pop(&None))).collect();
    drop(by_owner);
    let mut left: Vec<Option<Seal>> = seals.drain(..).map(Some).collect();
    let taken = places.into_iter().map(|place| left[place?].take()).collect();
    seals.extend(left.into_iter().flatten());
    taken
}

impl OpenCall {
    fn write(mut self, signature: Option<&[u8]>, json: &mut Json<'_>) {
        self.arguments.extend_from_slice(b"\"");
        // The arguments are joined from strings that were read as JSON.
        let arguments = std::str::from_utf8(&self.arguments).ok().and_then(JsonStr::of);
        let arguments = arguments.map_or(Fragment::Json("{}"), Fragment::Literal);
        parts::call(&self.id, &self.name, arguments, signature, json);
    }
}

pub(super) fn begin_candidate(json: &mut Json<'_>) {
    json.open_object();
    json.object_at("content");
    json.array_at("parts");
}

pub(super) fn end_parts(json: &mut Json<'_>) {
    json.close_array();
    json.string_at("role", "model");
    json.close_object();
}

pub(super) fn end_candidate(choice: u32, json: &mut Json<'_>) {
    json.key("index");
    json.integer(choice);
    json.close_object();
}

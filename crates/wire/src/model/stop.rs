//! Applies stop sequences to the text of a model that cannot.
//!
//! The provider's response is still read to its end, because only that has the usage that it bills.

use std::collections::BTreeMap;

use tidegate_json::JsonStr;

use crate::model::{
    choice::Choice,
    content::Fragment,
    delta::Delta,
    facts::{Facts, FinishReason},
};

/// Ends each choice of a stream at its first stop sequence.
#[derive(Debug)]
pub(crate) struct Stopper {
    sequences: Vec<String>,
    choices: BTreeMap<u32, Progress>,
}

#[derive(Debug, Default)]
struct Progress {
    /// The end of the text so far, which may be the beginning of a sequence.
    held: String,
    calls: u32,
    /// The index of the sequence that was reached.
    reached: Option<usize>,
}

impl Stopper {
    pub(crate) fn new(sequences: Vec<String>) -> Self {
        Self { sequences, choices: BTreeMap::new() }
    }

    /// Passes `delta` on, unless it is after a stop sequence.
    pub(crate) fn write(&mut self, choice: u32, delta: &Delta<'_>, mut write: impl FnMut(&Delta<'_>)) {
        let progress = self.choices.entry(choice).or_default();
        match delta {
            _ if progress.reached.is_some() => {}
            Delta::Text(text) => {
                progress.held.push_str(&text.decode());
                if let Some((start, index)) = find(&progress.held, &self.sequences) {
                    progress.release(start, &mut write);
                    progress.held.clear();
                    progress.reached = Some(index);
                    write(&Delta::Finish { reason: reason(progress.calls), native: JsonStr::STOP_SEQUENCE, refusal: None });
                } else {
                    progress.release(progress.held.len() - undecided(&progress.held, &self.sequences), &mut write);
                }
            }
            // They come between the chunks of one text.
            Delta::Logprobs(_) => write(delta),
            other => {
                progress.calls += u32::from(matches!(other, Delta::CallBegins { .. } | Delta::Call { .. }));
                progress.release(progress.held.len(), &mut write);
                write(other);
            }
        }
    }

    /// Passes on the text that was held back.
    pub(crate) fn flush(&mut self, mut write: impl FnMut(u32, &Delta<'_>)) {
        for (choice, progress) in &mut self.choices {
            progress.release(progress.held.len(), &mut |delta| write(*choice, delta));
        }
    }

    /// Makes `facts` say how the first choice has ended for the client.
    pub(crate) fn correct(&self, facts: &mut Facts) {
        if let Some(Progress { calls, reached: Some(index), .. }) = self.choices.get(&0) {
            note(&self.sequences[*index], *calls, facts);
        }
    }
}

impl Progress {
    fn release(&mut self, bytes: usize, write: &mut impl FnMut(&Delta<'_>)) {
        if bytes > 0 {
            write(&Delta::Text(Fragment::Json(&self.held[..bytes])));
            self.held.drain(..bytes);
        }
    }
}

/// The decoded text of each choice, for [`cut`].
pub(crate) fn texts(choices: &[Choice<'_>]) -> Vec<String> {
    choices.iter().map(|choice| choice.text.iter().map(Fragment::decode).collect()).collect()
}

/// The choices of a whole response, each up to its first stop sequence. `facts` are corrected for the first one.
pub(crate) fn cut<'a>(choices: &[Choice<'a>], texts: &'a [String], sequences: &[String], facts: &mut Facts) -> Vec<Choice<'a>> {
    let mut kept = Vec::with_capacity(choices.len());
    for (choice, text) in choices.iter().zip(texts) {
        let Some((start, index)) = find(text, sequences) else {
            kept.push(choice.clone());
            continue;
        };
        let choice = up_to(choice, &text[..start]);
        if kept.is_empty() {
            note(&sequences[index], u32::try_from(choice.calls.len()).unwrap_or(u32::MAX), facts);
        }
        kept.push(choice);
    }
    kept
}

/// What `choice` had produced when its text went beyond `text`.
fn up_to<'a>(choice: &Choice<'a>, text: &'a str) -> Choice<'a> {
    let mut kept = Choice { logprobs: choice.logprobs.clone(), native_finish: Some(JsonStr::STOP_SEQUENCE), ..Choice::default() };
    let mut rest = text;
    for run in choice.runs() {
        for detail in run.details {
            kept.push_detail(detail.body.clone(), detail.format);
        }
        let length = run.text.iter().map(|chunk| chunk.decode().len()).sum();
        let Some((whole, after)) = rest.split_at_checked(length) else { break };
        kept.push_text(Fragment::Json(whole));
        rest = after;
        for call in run.calls {
            kept.push_call(call.clone());
        }
    }
    kept.push_text(Fragment::Json(rest));
    let characters = text.chars().count() as u64;
    kept.annotations = choice.annotations.iter().filter(|annotation| annotation.range.1 <= characters).cloned().collect();
    kept.finish = Some(reason(u32::from(!kept.calls.is_empty())));
    kept
}

/// The start and the index of the sequence that ends first in `text`, as a model would have reached it.
fn find(text: &str, sequences: &[String]) -> Option<(usize, usize)> {
    let found = sequences.iter().enumerate().filter_map(|(index, sequence)| Some((text.find(sequence)?, index)));
    found.min_by_key(|(start, index)| (start + sequences[*index].len(), *start))
}

/// The length of the longest end of `text` that begins a sequence.
fn undecided(text: &str, sequences: &[String]) -> usize {
    let of = |sequence: &String| {
        (1..sequence.len().min(text.len() + 1)).rev().find(|length| text.as_bytes().ends_with(&sequence.as_bytes()[..*length]))
    };
    sequences.iter().filter_map(of).max().unwrap_or(0)
}

fn note(sequence: &str, calls: u32, facts: &mut Facts) {
    facts.finish_reason = Some(reason(calls));
    facts.native_finish_reason = Some(JsonStr::STOP_SEQUENCE.inner().to_owned());
    facts.stop_sequence = Some(sequence.into());
    facts.tool_calls = calls;
}

fn reason(calls: u32) -> FinishReason {
    if calls > 0 { FinishReason::ToolCalls } else { FinishReason::Stop }
}

/// Bytes of the longest sequence that is applied. The work for each chunk grows with it.
pub(crate) const LONGEST_SEQUENCE: usize = 256;

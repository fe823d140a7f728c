//! Finds the delta of an event without parsing it. Almost every event of a stream is the one before it, with another text in the same place.

use std::borrow::Cow;

use memchr::memmem;
use smallvec::SmallVec;
use tidegate_json::scan::{self, Span, StringToken};

use super::{TextInfo, Texts};

/// An event whose only text is one delta, and the places in which later events may differ from it.
#[derive(Debug)]
pub struct EventTemplate {
    event: Box<[u8]>,
    /// In the order of the event.
    slots: SmallVec<(Span, Slot), 3>,
    /// What the delta is.
    pub info: TextInfo,
}

/// What is new in an event that matches a template.
#[derive(Debug, Default)]
pub struct TemplateMatch<'a> {
    /// The decoded delta.
    pub text: Cow<'a, str>,
    /// Where it is in the event, without its quotes.
    pub span: Span,
    /// OpenAI's `obfuscation`: random characters that hide the length of the delta.
    pub padding: Cow<'a, str>,
}

#[derive(Debug, Clone, Copy)]
enum Slot {
    Delta,
    Padding,
    SequenceNumber,
}

impl Texts {
    /// For one short event with one delta, no signature, and otherwise only strings such as IDs.
    pub fn template(&self) -> Option<EventTemplate> {
        let event = &self.document;
        let mut deltas = self.content();
        let delta = deltas.next()?;
        let is_alone = deltas.next().is_none() && self.interruptions.is_empty() && self.roots.len() == 1;
        if !is_alone || self.role_of_deltas().is_none() || event.len() > MAX_EVENT_BYTES {
            return None;
        }
        let mut slots: SmallVec<_, 3> = SmallVec::from([(delta.span.unquoted(), Slot::Delta)]);
        // These cannot be within a string, where quotes are escaped.
        let after = |name: &[u8]| memmem::find(event, name).map(|at| at + name.len());
        if let Some(start) = after(br#","obfuscation":""#) {
            slots.push((Span { start, end: scan::string_end(event, start).ok()?.0 }, Slot::Padding));
        }
        if let Some(start) = after(br#","sequence_number":"#) {
            slots.push((Span { start, end: number_end(event, start)? }, Slot::SequenceNumber));
        }
        slots.sort_unstable_by_key(|(span, _)| span.start);
        Some(EventTemplate { event: event.as_ref().into(), slots, info: delta.info })
    }
}

impl EventTemplate {
    /// See [`crate::prefetch()`].
    pub fn prefetch(&self) {
        crate::prefetch(&*self.event);
    }

    /// `None` if the event differs anywhere else, or is not well-formed.
    pub fn read<'a>(&self, event: &'a [u8]) -> Option<TemplateMatch<'a>> {
        let mut found = TemplateMatch::default();
        let mut compared = 0;
        let mut end = 0;
        for (span, slot) in &self.slots {
            let same = self.event.get(compared..span.start)?;
            let start = event[end..].starts_with(same).then_some(end + same.len())?;
            compared = span.end;
            match slot {
                Slot::Delta => {
                    (found.text, end) = string(event, start)?;
                    found.span = Span { start, end };
                }
                Slot::Padding => (found.padding, end) = string(event, start)?,
                Slot::SequenceNumber => end = number_end(event, start)?,
            }
        }
        let rest = &event[end..];
        let expected = &self.event[compared..];
        (rest == expected || around_final_spaces(rest) == around_final_spaces(expected)).then_some(found)
    }
}

/// What stands before and after the spaces in front of the last brace. Anthropic pads its events there.
fn around_final_spaces(rest: &[u8]) -> (&[u8], &[u8]) {
    let (before, after) = rest.split_at(memchr::memrchr(b'}', rest).unwrap_or(0));
    let spaces = before.iter().rev().take_while(|byte| **byte == b' ').count();
    (&before[..before.len() - spaces], after)
}

/// The text that begins at `start`, and the position of its closing quote.
fn string(event: &[u8], start: usize) -> Option<(Cow<'_, str>, usize)> {
    let (end, is_escaped) = scan::string_end(event, start).ok()?;
    let raw = std::str::from_utf8(&event[start..end]).ok().filter(|raw| raw.bytes().all(|byte| byte >= b' '))?;
    Some((if is_escaped { StringToken::new(start, end, true).decode(event) } else { raw.into() }, end))
}

fn number_end(event: &[u8], start: usize) -> Option<usize> {
    let digits = event[start..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    (digits == 1 || (digits > 1 && event[start] != b'0')).then_some(start + digits)
}

/// Each stream keeps a copy.
const MAX_EVENT_BYTES: usize = 2_048;

#[cfg(test)]
mod tests {
    use crate::visit::{Collector, TextForm, TextRole, Texts};

    fn texts(event: &[u8]) -> Option<Texts> {
        let texts = Collector::stream(event.to_vec().into(), |event, texts| {
            texts.block = event.number("index").unwrap_or(0);
            texts.add(event, &["delta", "refusal"], TextRole::Assistant, TextForm::Delta);
        });
        texts.ok().map(Texts::with_other_strings)
    }

    #[test]
    fn an_event_matches_only_if_parsing_it_gives_the_same_texts() {
        let first = br#"data: {"id":"a","sequence_number":19,"index":1,"delta":"x\ny\u00e9","obfuscation":"Zq"}"#;
        let template = texts(first).unwrap().template().unwrap();
        let mut matched = 0;
        let insertions: [&[u8]; 11] = [b"", b" ", b"}", b"0", b"7", b"\"", b"\\", b"\n", b"\xff", "é".as_bytes(), br#"","refusal":"b"#];
        for (at, insertion) in (0..first.len()).flat_map(|at| insertions.map(|insertion| (at, insertion))) {
            for event in [at, at + 1].map(|rest| [&first[..at], insertion, &first[rest..]].concat()) {
                let Some(found) = template.read(&event) else { continue };
                let parsed = texts(&event).unwrap();
                assert_eq!(parsed.iter().map(|text| text.text).collect::<Vec<_>>(), [&*found.text, "a", &found.padding]);
                assert_eq!((parsed.entries[0].info, parsed.entries[0].span.unquoted()), (template.info, found.span));
                matched += usize::from(event != first);
            }
        }
        assert!(matched > 50, "{matched}");
        assert!(template.read(&[&first[..first.len() - 1], b"   }"].concat()).is_some());
        assert!(texts(br#"data: {"delta":"x","refusal":"y"}"#).unwrap().template().is_none());
    }
}

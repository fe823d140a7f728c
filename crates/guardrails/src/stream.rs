//! Edits a stream in a client's API, event by event.
//!
//! No event is added or removed. An event whose text may end inside a value waits until the text goes on or ends; what was held back is then
//! put into the next delta, or back into this one. So the filter needs to know no API's order of events.
//!
//! Signed reasoning must not change, and its signature comes last. So reasoning is held back from its first replacement on, until its choice gets a
//! signature or goes on with something else.

use std::collections::{HashMap, HashSet, VecDeque};

use bytes::{Bytes, BytesMut};
use tidegate_json::scan::ScanError;
use tidegate_wire::{Api, Framing, TextForm, TextInfo, TextRole, Texts};

use crate::channel::Channel;
use crate::quoting::Quoting;
use crate::redactor::{Fields, Placeholders, Redactor};
use crate::scanner::{Scan, Scanner};

/// The state of one stream.
pub struct StreamFilter {
    api: Api,
    framing: Framing,
    waiting: VecDeque<Event>,
    /// The number of the first event in `waiting`.
    first: usize,
    waiting_bytes: usize,
    channels: HashMap<Id, Open>,
    /// The channels that are not JSON, by choice.
    texts: HashMap<u32, Vec<Id>>,
    /// Reasoning that has ended and waits for a signature, by choice.
    unsigned: HashMap<u32, Vec<Open>>,
}

struct Event {
    texts: Texts,
    bytes: usize,
    /// How many channels may still append to it.
    holds: usize,
}

struct Open {
    channel: Channel,
    /// While something is held back: the event and text of the last delta, and what stands there so far.
    last: Option<(usize, usize, String)>,
}

/// Role, choice and block.
type Id = (TextRole, u32, u32);

impl StreamFilter {
    /// For a stream of this API.
    pub fn new(api: Api, framing: Framing) -> Self {
        let (waiting, channels, texts, unsigned) = Default::default();
        Self { api, framing, waiting, first: 0, waiting_bytes: 0, channels, texts, unsigned }
    }

    /// Takes whole events, and appends those that are ready to `out`. After a value that blocks, nothing more is appended.
    pub fn push(&mut self, chunk: &Bytes, scanner: &Scanner, redactor: &mut Redactor, out: &mut BytesMut) -> Result<(), ScanError> {
        for event in self.framing.events(chunk) {
            let bytes = event.len();
            let texts = self.api.stream_texts(event)?.with_other_strings();
            self.waiting_bytes += bytes;
            self.take(Event { texts, bytes, holds: 0 }, scanner, redactor);
            self.release(redactor, out);
        }
        Ok(())
    }

    /// The stream has ended.
    pub fn finish(&mut self, scanner: &Scanner, redactor: &mut Redactor, out: &mut BytesMut) {
        for id in self.channels.keys().copied().collect::<Vec<_>>() {
            self.close(id, scanner, redactor);
        }
        for open in std::mem::take(&mut self.unsigned).into_values().flatten() {
            self.put_back(open, |channel| channel.finish(scanner, redactor));
        }
        self.release(redactor, out);
    }

    /// The size of the events that wait, and of the text that is held back.
    pub fn waiting_bytes(&self) -> usize {
        self.waiting_bytes
    }

    fn take(&mut self, mut event: Event, scanner: &Scanner, redactor: &mut Redactor) {
        let (number, mut edits, mut continued) = (self.first + self.waiting.len(), Vec::new(), Vec::new());
        let (mut released, mut repeated, mut fields) = (Vec::new(), Vec::new(), Fields::default());
        for choice in event.texts.signed_items() {
            self.sign(*choice);
        }
        for text in event.texts.iter().filter(|text| !text.text.is_empty()) {
            let TextInfo { role, form, item, block, is_editable, signing } = text.info;
            let (id, field) = ((role, item, block), fields.next(&text));
            let is_whole = matches!(form, TextForm::Whole | TextForm::FieldName);
            continued.extend((!is_whole).then_some(id));
            if !is_editable {
                continue;
            }
            if is_whole && signing.is_none() {
                let scan = Scan { field, ..Scan::of(&text.text, 0) };
                let edited = redactor.edit_scan(scanner, scan, Placeholders::Restore(&mut Quoting::default()));
                edits.extend(edited.map(|edited| (text.index, edited)));
                continue;
            }
            let mut alone = None;
            let open = if is_whole {
                alone.insert(Open { channel: Channel::text(signing), last: None })
            } else {
                self.channels.entry(id).or_insert_with(|| {
                    self.texts.entry(item).or_default().extend((form == TextForm::Delta).then_some(id));
                    Open { channel: if form == TextForm::Delta { Channel::text(signing) } else { Channel::json() }, last: None }
                })
            };
            self.waiting_bytes -= open.channel.held_bytes();
            let edited = open.channel.push(&text.text, scanner, redactor);
            self.waiting_bytes += open.channel.held_bytes();
            released.extend(open.last.take().map(|(earlier, ..)| earlier));
            if open.channel.held_bytes() > 0 {
                open.last = Some((number, text.index, edited.clone()));
                event.holds += 1;
            }
            repeated.extend(alone.map(|open| (item, open)));
            if edited != text.text {
                edits.push((text.index, edited));
            }
        }
        for (index, edited) in edits {
            // Only editable texts were edited.
            let _ = event.texts.replace(index, &edited);
        }
        self.waiting.push_back(event);
        released.into_iter().for_each(|earlier| self.waiting[earlier - self.first].holds -= 1);
        for (choice, open) in repeated {
            self.end(choice, open, scanner, redactor);
        }
        // A text has ended when its choice goes on with something else. The arguments of parallel calls may alternate.
        let (ids, mut choices): (HashSet<Id>, _) = (continued.iter().copied().collect(), HashSet::new());
        for (_, choice, _) in continued.iter().copied().filter(|(_, choice, _)| choices.insert(*choice)) {
            let Some(texts) = self.texts.get_mut(&choice) else { continue };
            for id in texts.extract_if(.., |id| !ids.contains(id)).collect::<Vec<_>>() {
                self.close(id, scanner, redactor);
            }
        }
        for (_, choice, _) in continued.iter().filter(|(role, ..)| *role != TextRole::Reasoning) {
            for open in self.unsigned.remove(choice).into_iter().flatten() {
                self.put_back(open, |channel| channel.finish(scanner, redactor));
            }
        }
    }

    /// The reasoning of this choice so far is signed, and is sent as it came.
    fn sign(&mut self, choice: u32) {
        let ids = self.texts.get_mut(&choice).into_iter().flat_map(|ids| {
            ids.extract_if(.., |id| self.channels.get(id).is_some_and(|open| open.channel.may_be_signed())).collect::<Vec<_>>()
        });
        for id in ids.collect::<Vec<_>>() {
            self.unsigned.entry(choice).or_default().extend(self.channels.remove(&id));
        }
        for open in self.unsigned.remove(&choice).into_iter().flatten() {
            self.put_back(open, Channel::finish_signed);
        }
    }

    fn close(&mut self, id @ (_, choice, _): Id, scanner: &Scanner, redactor: &mut Redactor) {
        if let Some(open) = self.channels.remove(&id) {
            self.end(choice, open, scanner, redactor);
        }
    }

    fn end(&mut self, choice: u32, mut open: Open, scanner: &Scanner, redactor: &mut Redactor) {
        if open.channel.awaits_signature(scanner, redactor) {
            return self.unsigned.entry(choice).or_default().push(open);
        }
        self.put_back(open, |channel| channel.finish(scanner, redactor));
    }

    /// Appends what a channel has held back to its last delta.
    fn put_back(&mut self, open: Open, rest: impl FnOnce(Channel) -> String) {
        let Open { channel, last: Some((number, index, text)) } = open else { return };
        self.waiting_bytes -= channel.held_bytes();
        let event = &mut self.waiting[number - self.first];
        let _ = event.texts.replace(index, &(text + &rest(channel)));
        event.holds -= 1;
    }

    fn release(&mut self, redactor: &Redactor, out: &mut BytesMut) {
        while let Some(event) = self.waiting.pop_front_if(|event| event.holds == 0 && redactor.blocked().is_none()) {
            (self.first, self.waiting_bytes) = (self.first + 1, self.waiting_bytes - event.bytes);
            out.extend_from_slice(&event.texts.finish());
        }
    }
}

//! Edits a stream in a client's API, event by event.
//!
//! No event is added or removed. An event whose text may end inside a value waits until the text goes on or ends; what was held back is then
//! put into the next delta, or back into this one. So the filter needs to know no API's order of events.

use std::collections::{HashMap, HashSet, VecDeque};

use bytes::{Bytes, BytesMut};
use tidegate_json::scan::ScanError;
use tidegate_wire::{Api, Framing, TextForm, TextInfo, TextRole, Texts};

use crate::channel::Channel;
use crate::redactor::Redactor;
use crate::scanner::Scanner;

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
        Self { api, framing, waiting: VecDeque::new(), first: 0, waiting_bytes: 0, channels: HashMap::new(), texts: HashMap::new() }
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
        self.release(redactor, out);
    }

    /// The size of the events that wait.
    pub fn waiting_bytes(&self) -> usize {
        self.waiting_bytes
    }

    fn take(&mut self, mut event: Event, scanner: &Scanner, redactor: &mut Redactor) {
        let (number, mut edits, mut continued) = (self.first + self.waiting.len(), Vec::new(), Vec::new());
        let mut released = Vec::new();
        for text in event.texts.iter().filter(|text| !text.text.is_empty()) {
            let TextInfo { role, form, item, block, is_editable } = text.info;
            let id = (role, item, block);
            if matches!(form, TextForm::Whole | TextForm::FieldName) {
                edits.extend(is_editable.then(|| redactor.edit(scanner, &text.text, 0)).flatten().map(|edited| (text.index, edited)));
                continue;
            }
            continued.push(id);
            if !is_editable {
                continue;
            }
            let open = self.channels.entry(id).or_insert_with(|| {
                self.texts.entry(item).or_default().extend((form == TextForm::Delta).then_some(id));
                Open { channel: if form == TextForm::Delta { Channel::text() } else { Channel::json() }, last: None }
            });
            let edited = open.channel.push(&text.text, scanner, redactor);
            released.extend(open.last.take().map(|(earlier, ..)| earlier));
            if open.channel.is_holding() {
                open.last = Some((number, text.index, edited.clone()));
                event.holds += 1;
            }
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
        // A text has ended when its choice goes on with something else. The arguments of parallel calls may alternate.
        let (ids, mut choices): (HashSet<Id>, _) = (continued.iter().copied().collect(), HashSet::new());
        for (_, choice, _) in continued.into_iter().filter(|(_, choice, _)| choices.insert(*choice)) {
            let Some(texts) = self.texts.get_mut(&choice) else { continue };
            for id in texts.extract_if(.., |id| !ids.contains(id)).collect::<Vec<_>>() {
                self.close(id, scanner, redactor);
            }
        }
    }

    fn close(&mut self, id: Id, scanner: &Scanner, redactor: &mut Redactor) {
        let Some(Open { channel, last: Some((number, index, text)) }) = self.channels.remove(&id) else { return };
        let event = &mut self.waiting[number - self.first];
        let _ = event.texts.replace(index, &(text + &channel.finish(scanner, redactor)));
        event.holds -= 1;
    }

    fn release(&mut self, redactor: &Redactor, out: &mut BytesMut) {
        while let Some(event) = self.waiting.pop_front_if(|event| event.holds == 0 && redactor.blocked().is_none()) {
            (self.first, self.waiting_bytes) = (self.first + 1, self.waiting_bytes - event.bytes);
            out.extend_from_slice(&event.texts.finish());
        }
    }
}

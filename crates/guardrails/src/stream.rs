//! Edits a stream in a client's API, event by event.
//!
//! No event is added or removed. An event whose text may end inside a value waits until the text goes on or ends; it then takes what has been
//! settled meanwhile, and the next event waits in its place. So text is one event late, and the filter needs to know no API's order of events.
//!
//! Signed reasoning must not change, and its signature comes last. So reasoning is held back from its first replacement on, until its choice gets a
//! signature or goes on with something else.
//!
//! An event that differs from the one before it only in its delta is not parsed, and its other strings are not searched again.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};

use bytes::{Bytes, BytesMut};
use tidegate_json::scan::{ScanError, Span};
use tidegate_wire_core::{Api, EventTemplate, Framing, TextForm, TextInfo, TextRole, Texts, prefetch};

use crate::channel::Channel;
use crate::quoting::Quoting;
use crate::redactor::{Fields, Placeholders, Redactor};
use crate::scanner::{Scan, Scanner};

/// The state of one stream.
pub struct StreamFilter {
    api: Api,
    read: ReadTexts,
    framing: Framing,
    waiting: VecDeque<Event>,
    /// The number of the first event in `waiting`.
    first: usize,
    waiting_bytes: usize,
    channels: BTreeMap<Id, Box<Open>>,
    /// The channels that are not JSON, by choice.
    texts: HashMap<u32, Vec<Id>>,
    /// Reasoning that has ended and waits for a signature, by choice.
    unsigned: HashMap<u32, Vec<Open>>,
    /// That of the last event, unless a string other than its delta was edited.
    template: Option<EventTemplate>,
    /// That of the last event; see [`Texts::role_of_deltas`].
    role: Option<TextRole>,
}

struct Event {
    content: Content,
    bytes: usize,
    /// How many channels may still append to it.
    holds: usize,
}

enum Content {
    Parsed(Box<Texts>),
    /// The event has matched the template. `text` is what its delta is to be.
    Matched {
        event: Bytes,
        delta: Span,
        text: String,
        is_edited: bool,
    },
}

struct Open {
    channel: Channel,
    /// While something is held back.
    last: Option<LastDelta>,
}

/// The delta that waits for the rest of its text.
struct LastDelta {
    /// The number of its event.
    event: usize,
    /// In a parsed event: the index of its text, and what stands there so far.
    index: usize,
    text: String,
}

type ReadTexts = fn(Api, Bytes) -> Result<Texts, ScanError>;

/// Role, choice and block.
type Id = (TextRole, u32, u32);

impl StreamFilter {
    /// For a stream of this API. `read` is `ApiTexts::stream_texts`, which is passed in so that this crate depends on no dialect.
    pub fn new(api: Api, framing: Framing, read: ReadTexts) -> Self {
        let (waiting, channels, texts, unsigned) = Default::default();
        Self { api, read, framing, waiting, first: 0, waiting_bytes: 0, channels, texts, unsigned, template: None, role: None }
    }

    /// An event may be about to come: see [`tidegate_wire_core::prefetch()`].
    pub fn prefetch(&self) {
        let Some(template) = &self.template else { return };
        template.prefetch();
        if let Some((_, open)) = self.channels.last_key_value() {
            prefetch(&**open);
            if let Some(Event { content: Content::Matched { event, text, .. }, .. }) = self.waiting.front() {
                prefetch(&**event);
                prefetch(&**text);
            }
            open.channel.prefetch();
        }
    }

    /// Takes whole events, and appends those that are ready to `out`. After a value that blocks, nothing more is appended.
    pub fn push(&mut self, chunk: &Bytes, scanner: &Scanner, redactor: &mut Redactor, out: &mut BytesMut) -> Result<(), ScanError> {
        for event in self.framing.events(chunk) {
            self.waiting_bytes += event.len();
            if let Err(event) = self.take_matching(event, scanner, redactor) {
                self.take((self.read)(self.api, event)?.with_other_strings(), scanner, redactor);
            }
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

    /// Does what [`Self::take`] would, or gives the event back. The event before it has ended all other texts of the choice.
    fn take_matching(&mut self, event: Bytes, scanner: &Scanner, redactor: &mut Redactor) -> Result<(), Bytes> {
        let Some(template) = &self.template else { return Err(event) };
        let TextInfo { role, item, block, .. } = template.info;
        let (Some(found), Some(open)) = (template.read(&event), self.channels.get_mut(&(role, item, block))) else { return Err(event) };
        if found.text.is_empty() || (!found.padding.is_empty() && redactor.edit(scanner, &found.padding, 0).is_some()) {
            return Err(event);
        }
        self.waiting_bytes -= open.channel.held_bytes();
        let mut text = open.channel.push(&found.text, scanner, redactor);
        let delta = found.span;
        self.waiting_bytes += open.channel.held_bytes();
        let must_wait = open.channel.held_bytes() > 0;
        let last = must_wait.then(|| LastDelta { event: self.first + self.waiting.len(), index: 0, text: String::new() });
        if let Some(earlier) = std::mem::replace(&mut open.last, last) {
            self.complete(earlier, &if must_wait { std::mem::take(&mut text) } else { String::new() });
        }
        let bytes = event.len();
        let holds = usize::from(must_wait);
        let is_edited = text != found.text;
        self.waiting.push_back(Event { content: Content::Matched { event, delta, text, is_edited }, bytes, holds });
        Ok(())
    }

    fn take(&mut self, mut texts: Texts, scanner: &Scanner, redactor: &mut Redactor) {
        self.template = texts.template();
        let last_role = std::mem::replace(&mut self.role, texts.role_of_deltas());
        let is_like_the_last = last_role.is_some() && last_role == self.role;
        let mut holds = 0;
        let number = self.first + self.waiting.len();
        let mut edits = Vec::new();
        let mut continued = Vec::new();
        let mut released = Vec::new();
        let mut ended = Vec::new();
        let mut interruptions = texts.interruptions().iter().peekable();
        let mut fields = Fields::default();
        for choice in texts.signed_items() {
            self.sign(*choice);
        }
        for text in texts.iter().filter(|text| !text.text.is_empty()) {
            while let Some(interruption) = interruptions.next_if(|interruption| interruption.next_text <= text.index) {
                self.interrupt(interruption.item, &mut ended);
            }
            let TextInfo { role, form, item, block, is_editable, signing } = text.info;
            let id = (role, item, block);
            let field = fields.next(&text);
            let is_whole = matches!(form, TextForm::Whole | TextForm::FieldName);
            continued.extend((!is_whole).then_some(id));
            if !is_editable {
                continue;
            }
            if is_whole && signing.is_none() {
                let scan = Scan { field, ..Scan::of(&text.text, 0) };
                let edited = redactor.edit_scan(scanner, scan, Placeholders::Restore(&mut Quoting::default()));
                self.template.take_if(|_| edited.is_some());
                edits.extend(edited.map(|edited| (text.index, edited)));
                continue;
            }
            let mut alone = None;
            let open = if is_whole {
                alone.insert(Open { channel: Channel::text(signing), last: None })
            } else {
                &mut **self.channels.entry(id).or_insert_with(|| {
                    self.texts.entry(item).or_default().extend((form == TextForm::Delta).then_some(id));
                    Box::new(Open { channel: if form == TextForm::Delta { Channel::text(signing) } else { Channel::json() }, last: None })
                })
            };
            self.waiting_bytes -= open.channel.held_bytes();
            let mut edited = open.channel.push(&text.text, scanner, redactor);
            self.waiting_bytes += open.channel.held_bytes();
            let must_wait = open.channel.held_bytes() > 0;
            if let Some(earlier) = open.last.take() {
                // Text moves to the earlier event only if it overtakes nothing, such as reasoning.
                let moves = must_wait && is_like_the_last && earlier.event + 1 == number;
                released.push((earlier, if moves { std::mem::take(&mut edited) } else { String::new() }));
            }
            if must_wait {
                open.last = Some(LastDelta { event: number, index: text.index, text: edited.clone() });
                holds += 1;
            }
            ended.extend(alone.map(|open| (item, open)));
            if edited != text.text {
                edits.push((text.index, edited));
            }
        }
        interruptions.for_each(|interruption| self.interrupt(interruption.item, &mut ended));
        for (index, edited) in edits {
            // Only editable texts were edited.
            let _ = texts.replace(index, &edited);
        }
        self.waiting.push_back(Event { bytes: texts.document_len(), content: Content::Parsed(Box::new(texts)), holds });
        released.into_iter().for_each(|(earlier, more)| self.complete(earlier, &more));
        for (choice, open) in ended {
            self.end(choice, open, scanner, redactor);
        }
        // A text has ended when its choice goes on with something else. The arguments of parallel calls may alternate.
        let ids: HashSet<Id> = continued.iter().copied().collect();
        let mut choices = HashSet::new();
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

    /// Takes the model's text of this choice out, so that its next delta begins a new one.
    fn interrupt(&mut self, choice: u32, ended: &mut Vec<(u32, Open)>) {
        let ids = self.texts.get_mut(&choice).into_iter().flat_map(|ids| ids.extract_if(.., |(role, ..)| *role == TextRole::Assistant));
        ended.extend(ids.filter_map(|id| self.channels.remove(&id)).map(|open| (choice, *open)));
    }

    /// The reasoning of this choice so far is signed, and is sent as it came.
    fn sign(&mut self, choice: u32) {
        let ids = self.texts.get_mut(&choice).into_iter().flat_map(|ids| {
            ids.extract_if(.., |id| self.channels.get(id).is_some_and(|open| open.channel.may_be_signed())).collect::<Vec<_>>()
        });
        for id in ids.collect::<Vec<_>>() {
            self.unsigned.entry(choice).or_default().extend(self.channels.remove(&id).map(|open| *open));
        }
        for open in self.unsigned.remove(&choice).into_iter().flatten() {
            self.put_back(open, Channel::finish_signed);
        }
    }

    fn close(&mut self, id @ (_, choice, _): Id, scanner: &Scanner, redactor: &mut Redactor) {
        if let Some(open) = self.channels.remove(&id) {
            self.end(choice, *open, scanner, redactor);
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
        let Open { channel, last: Some(last) } = open else { return };
        self.waiting_bytes -= channel.held_bytes();
        self.complete(last, &rest(channel));
    }

    /// Appends `more` to a delta, whose event then no longer waits for it.
    fn complete(&mut self, last: LastDelta, more: &str) {
        let event = &mut self.waiting[last.event - self.first];
        match &mut event.content {
            _ if more.is_empty() => {}
            Content::Parsed(texts) => _ = texts.replace(last.index, &(last.text + more)),
            Content::Matched { text, is_edited, .. } => {
                text.push_str(more);
                *is_edited = true;
            }
        }
        event.holds -= 1;
    }

    fn release(&mut self, redactor: &Redactor, out: &mut BytesMut) {
        while let Some(event) = self.waiting.pop_front_if(|event| event.holds == 0 && redactor.blocked().is_none()) {
            self.first += 1;
            self.waiting_bytes -= event.bytes;
            match event.content {
                Content::Parsed(texts) => out.extend_from_slice(&texts.finish()),
                Content::Matched { event, is_edited: false, .. } => out.extend_from_slice(&event),
                Content::Matched { event, delta, text, is_edited: true } => {
                    out.extend_from_slice(&event[..delta.start]);
                    tidegate_json::escape(&text, out);
                    out.extend_from_slice(&event[delta.end..]);
                }
            }
        }
    }
}

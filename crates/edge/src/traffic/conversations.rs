//! The one definition of a conversation, for stickiness, sampling and splits.
//!
//! A client's session comes first, then its other IDs, then the first messages. Each may be shared by many conversations: an ID of a
//! whole application, or the examples of a few-shot prompt. One request does not show that, so each edge learns it from the requests that it sees.
//! The tables have a fixed size, and a collision only makes an edge learn something again.

use std::sync::atomic::{AtomicU64, Ordering};

use tidegate_quality::mix;
use tidegate_routing::Timestamp;
use tidegate_wire::{Api, Call};

use crate::active_config::hash;

/// What identifies a conversation among those of one client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Identity<'a> {
    Session(&'a str),
    /// A `prompt_cache_key` or a `metadata.user_id`.
    OtherId(&'a str),
    Content(u64),
}

pub(crate) struct Conversations {
    /// How many different requests have begun under an ID, or have followed the same messages.
    counts: Table,
    /// For shared IDs 1, and for shared first messages the number of the user message that tells their conversations apart.
    shared: Table,
}

impl Identity<'_> {
    /// The key in the affinity table.
    pub(crate) fn hash(self, [salt, model, variant]: [&[u8]; 3]) -> u64 {
        match self {
            Self::Session(id) | Self::OtherId(id) => hash::of(&[salt, model, variant, id.as_bytes()]),
            Self::Content(content) => hash::of(&[salt, model, variant, &content.to_le_bytes()]),
        }
    }

    /// The same for every model, and on every edge. `salt` is the client's.
    pub(crate) fn id(self, salt: u64) -> u64 {
        mix(salt
            ^ match self {
                Self::Session(id) | Self::OtherId(id) => hash::of(&[id.as_bytes()]),
                Self::Content(content) => content,
            })
    }
}

impl Default for Conversations {
    fn default() -> Self {
        Self { counts: Table::new(), shared: Table::new() }
    }
}

impl Conversations {
    /// `salt` is the client's, and `header` the session in a header.
    pub(crate) fn identify<'a>(&self, salt: u64, call: &'a Call, header: Option<&'a str>, now: Timestamp) -> Identity<'a> {
        let given = |id: Option<&'a str>| id.filter(|id| !id.is_empty());
        let session = given(call.session_id()).or(header);
        let Some(id) = session.or_else(|| given(call.prompt_cache_key())).or_else(|| given(call.metadata_user_id())) else {
            return Identity::Content(self.content(salt, self.opening(salt, call, now), call, now));
        };
        let named = if session.is_some() { Identity::Session(id) } else { Identity::OtherId(id) };
        let key = named.id(salt);
        // Claude Code has its session in the user's ID.
        let is_session = session.is_some() || id.contains("session");
        let is_known = self.shared.get(key, now).is_some();
        if is_session && !is_known && call.turn().is_later {
            return named;
        }
        let opening = self.opening(key, call, now);
        let content = if is_session && !is_known { opening } else { self.content(key, opening, call, now) };
        let most = if is_session { SESSION_BEGINNINGS } else { SHARED_BEGINNINGS };
        let is_shared = is_known || content != opening || (!call.turn().is_later && self.count(key, opening, now) >= most);
        if !is_shared {
            return named;
        }
        self.shared.set(key, 1, now);
        Identity::Content(key ^ content)
    }

    /// The Responses API does not keep `instructions` from one turn to the next, so they count only where the input is always the same.
    fn opening(&self, salt: u64, call: &Call, now: Timestamp) -> u64 {
        let both = call.conversation_hash();
        let input = if call.api() == Api::Responses { call.first_input_hash() } else { both };
        if input == both {
            return both;
        }
        let key = mix(!salt ^ input);
        if self.shared.get(key, now).is_none() && (call.turn().is_later || self.count(key, both, now) < SHARED_CONTINUATIONS) {
            return input;
        }
        self.shared.set(key, 1, now);
        both
    }

    /// The `opening` itself, unless many conversations share it under this `salt`.
    fn content(&self, salt: u64, opening: u64, call: &Call, now: Timestamp) -> u64 {
        let turn = call.turn();
        if turn.user_messages < 2 {
            return opening;
        }
        let key = mix(salt ^ opening);
        let last = turn.user_messages - 1;
        let mut own = self.shared.get(key, now).map(u32::from).filter(|own| *own <= last);
        if own.is_none() && !turn.follows_result && last <= u16::MAX.into() {
            own = self.is_continued_by_many(mix(key ^ u64::from(turn.messages)), || call.user_messages_hash(last), now).then_some(last);
        }
        let Some(own) = own else { return opening };
        self.shared.set(key, own as u16, now);
        mix(opening ^ call.user_messages_hash(own).unwrap_or_default())
    }

    /// `place` stands for the opening and the number of messages, and `input` reads all that the user has written.
    fn is_continued_by_many(&self, place: u64, input: impl FnOnce() -> Option<u64>, now: Timestamp) -> bool {
        match self.counts.get(place, now) {
            // A conversation comes by here once, so only a second request is worth reading.
            None => self.count(place, 0, now) >= SHARED_CONTINUATIONS,
            // Health checks and load tests repeat one request.
            Some(state) if state & IS_REPEATED != 0 && !mix(now.micros()).is_multiple_of(READ_REPEATED_ONE_IN) => false,
            Some(_) => self.count(place, input().unwrap_or_default(), now) >= SHARED_CONTINUATIONS,
        }
    }

    /// Counts a request under `key`, unless it repeats the one before. Returns the count.
    fn count(&self, key: u64, request: u64, now: Timestamp) -> u16 {
        let before = self.counts.get(key, now);
        let fingerprint = request as u16 & FINGERPRINT;
        let is_repeated = before.is_some_and(|state| state & FINGERPRINT == fingerprint);
        let count = (before.unwrap_or_default() & COUNT) + u16::from(!is_repeated);
        self.counts.set(key, fingerprint | if is_repeated { IS_REPEATED } else { 0 } | count.min(COUNT), now);
        count
    }
}

/// A value for each key, until it has not been set for [`KEPT_MINUTES`]. A slot has the high half of the key, the minute and the value.
struct Table(Box<[AtomicU64]>);

impl Table {
    fn new() -> Self {
        Self((0..SLOTS).map(|_| AtomicU64::new(0)).collect())
    }

    fn get(&self, key: u64, now: Timestamp) -> Option<u16> {
        let slot = self.0[key as usize % SLOTS].load(Ordering::Relaxed);
        let age = minute(now).wrapping_sub((slot >> 16) as u16);
        (slot >> 32 == key >> 32 && age <= KEPT_MINUTES).then_some(slot as u16)
    }

    fn set(&self, key: u64, value: u16, now: Timestamp) {
        self.0[key as usize % SLOTS].store(key >> 32 << 32 | u64::from(minute(now)) << 16 | u64::from(value), Ordering::Relaxed);
    }
}

fn minute(now: Timestamp) -> u16 {
    (now.micros() / 60_000_000) as u16
}

/// More than one person begins at one edge without an hour's pause, and so few that an application reaches it at once.
const SHARED_BEGINNINGS: u16 = 12;
/// The subagents of an agent begin anew under its session.
const SESSION_BEGINNINGS: u16 = 64;
/// More than a person edits one message.
const SHARED_CONTINUATIONS: u16 = 6;
const READ_REPEATED_ONE_IN: u64 = 64;
const KEPT_MINUTES: u16 = 60;
/// The bits of a value in [`Conversations::counts`].
const FINGERPRINT: u16 = 0xff00;
const IS_REPEATED: u16 = 0x80;
const COUNT: u16 = 0x7f;
const SLOTS: usize = 16_384;

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use serde_json::{Value, json};
    use tidegate_wire::{ClientApi, ReadLimits};

    use super::*;

    /// User and assistant take turns.
    fn chat(texts: &[&str], more: &Value) -> Call {
        let messages = texts.iter().zip(["user", "assistant"].iter().cycle()).map(|(text, role)| json!({ "role": role, "content": text }));
        let mut body = json!({ "model": "m", "messages": messages.collect::<Value>() });
        body.as_object_mut().unwrap().extend(more.as_object().cloned().unwrap_or_default());
        Api::Chat.read(body.to_string().into(), &ReadLimits::default()).unwrap()
    }

    fn id(conversations: &Conversations, call: &Call) -> u64 {
        conversations.identify(1, call, None, Timestamp(0)).id(1)
    }

    #[test]
    fn users_of_one_few_shot_prompt_are_told_apart_and_keep_their_conversation() {
        let names = [Value::Null, json!({ "prompt_cache_key": "app" }), json!({ "session_id": "" })];
        for (named, end) in names.iter().flat_map(|named| [(named, &[][..]), (named, &["Yes?", "In one word."])]) {
            let conversations = Conversations::default();
            let of = |input: &str, more: &[&str]| id(&conversations, &chat(&[&["a", "1", "b", "2", input], end, more].concat(), named));
            assert!((0..60).map(|number| of(&number.to_string(), &[])).collect::<HashSet<_>>().len() > 50, "{named} {end:?}");
            assert_eq!(of("mine", &[]), of("mine", &["3", "more"]), "{named} {end:?}");
        }
    }

    #[test]
    fn a_conversation_stays_one_through_retries_and_a_few_edits() {
        let conversations = Conversations::default();
        let mut texts = vec!["task"];
        let mut ids = HashSet::from([id(&conversations, &chat(&texts, &Value::Null))]);
        for _ in 0..20 {
            for input in ["go", "go", "go", "go", "go", "go", "go", "go on", "continue"] {
                ids.insert(id(&conversations, &chat(&[&texts[..], &["done", input]].concat(), &Value::Null)));
            }
            texts.extend(["done", "continue"]);
        }
        assert_eq!(ids.len(), 1);
    }

    #[test]
    fn an_id_names_a_conversation_until_many_begin_under_it() {
        let table = [
            (json!({ "prompt_cache_key": "app" }), true),
            (json!({ "metadata": { "user_id": "ann" } }), true),
            (json!({ "metadata": { "user_id": "user_1_session_2" } }), false),
            (json!({ "session_id": "one" }), false),
        ];
        for (named, can_be_shared) in table {
            let conversations = Conversations::default();
            let of = |texts: &[&str]| id(&conversations, &chat(texts, &named));
            let trimmed = (0..60).map(|number| of(&[&format!("summary {number}"), "done", "more"]));
            assert_eq!(trimmed.collect::<HashSet<_>>().len(), 1, "{named}");
            let begun = (0..60).map(|number| of(&[&number.to_string()])).collect::<HashSet<_>>().len();
            assert_eq!(begun > 40, can_be_shared, "{named}: {begun}");
            assert!((60..120).map(|number| of(&[&number.to_string()])).collect::<HashSet<_>>().len() > 40, "{named}");
            assert_eq!(of(&["task"]), of(&["task", "done", "more"]));
        }
    }

    #[test]
    fn instructions_may_be_sent_once() {
        let conversations = Conversations::default();
        let of = |body: Value| id(&conversations, &Api::Responses.read(body.to_string().into(), &ReadLimits::default()).unwrap());
        let later = json!([{ "role": "user", "content": "task" }, { "role": "assistant", "content": "done" }, { "role": "user", "content": "more" }]);
        let first = json!({ "model": "m", "instructions": "Be brief.", "input": "task", "store": false });
        assert_eq!(of(first), of(json!({ "model": "m", "input": later })));
        let documents = (0..60).map(|number| of(json!({ "model": "m", "instructions": format!("Document {number}"), "input": "Go." })));
        assert!(documents.collect::<HashSet<_>>().len() > 50);
    }
}

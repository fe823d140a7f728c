//! What a connection remembers: the conversation up to the last response of each lane. Of a stored response, it keeps only the ID.

use std::collections::VecDeque;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
use tidegate_json::Json;
use tidegate_wire::RequestError;

use crate::net::memory::Room;
use crate::pipeline::stored::request::parse;
use crate::pipeline::stored::shallow;

/// A `response.create` frame.
pub(super) struct Create {
    pub(super) lane: Option<String>,
    pub(super) previous: Option<String>,
    /// False for a warm-up.
    pub(super) generates: bool,
    /// With commas between them.
    items: String,
    /// The other fields, each after a comma.
    others: Vec<u8>,
    /// Of its frame.
    pub(super) room: Option<Room>,
}

#[derive(Clone, Default)]
pub(super) struct Conversation {
    /// The stored response that it continues.
    stored: Option<String>,
    /// With commas between them.
    items: Bytes,
}

impl Create {
    pub(super) fn read(frame: Bytes) -> Result<Self, RequestError> {
        let mut fields = shallow::fields(&frame).ok_or_else(|| RequestError::invalid("type", "a message must be a JSON object"))?;
        if fields.remove("type").map(RawValue::get) != Some("\"response.create\"") {
            return Err(RequestError::invalid(
                "type",
                "only `response.create` is served. To steer a response, send a new one when it has ended",
            ));
        }
        if fields.remove("background").is_some_and(|background| background.get() != "false") {
            return Err(RequestError::invalid("background", "a background response needs POST /v1/responses"));
        }
        fields.remove("stream");
        let mut name = |name: &str| {
            let text = fields.remove(name).map(|value| parse::<String>(value, name, "a string")).transpose()?;
            if text.as_ref().is_some_and(|text| text.len() > MAX_NAME) {
                return Err(RequestError::invalid(name, format!("`{name}` is longer than {MAX_NAME} bytes")));
            }
            Ok(text)
        };
        let lane = name("stream_id")?;
        let previous = name("previous_response_id")?;
        let generates = fields.remove("generate").map(|value| parse(value, "generate", "a boolean")).transpose()?.unwrap_or(true);
        let items = match fields.remove("input").map_or("[]", RawValue::get) {
            text if text.starts_with('"') => format!(r#"{{"role":"user","content":{text}}}"#),
            list => elements(list).ok_or_else(|| RequestError::invalid("input", "`input` must be a text or a list of items"))?.to_owned(),
        };
        let mut others = Vec::new();
        fields.iter().for_each(|(name, value)| Json::continuing(&mut others).copy(name, value.get()));
        Ok(Self { lane, previous, generates, items, others, room: None })
    }

    pub(super) fn len(&self) -> usize {
        self.items.len() + self.others.len()
    }

    /// The HTTP request, and the conversation that it has.
    pub(super) fn request(self, earlier: Option<Conversation>) -> (Bytes, Conversation) {
        let Conversation { stored, items } = earlier.unwrap_or(Conversation { stored: self.previous, items: Bytes::new() });
        let start = format!(r#"{{"stream":true,"previous_response_id":{},"input":["#, json!(stored));
        let comma: &[u8] = if items.is_empty() || self.items.is_empty() { b"" } else { b"," };
        let body = Bytes::from([start.as_bytes(), &items, comma, self.items.as_bytes(), b"]", &self.others, b"}"].concat());
        let items = body.slice(start.len()..body.len() - self.others.len() - 2);
        (body, Conversation { stored, items })
    }
}

impl Conversation {
    /// That of a response which the gateway has stored.
    pub(super) fn stored(id: String) -> Self {
        Self { stored: Some(id), items: Bytes::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.items.len()
    }

    /// With the output of its response.
    pub(super) fn with(self, output: &str) -> Self {
        let comma: &[u8] = if self.items.is_empty() || output.is_empty() { b"" } else { b"," };
        Self { items: [&self.items, comma, output.as_bytes()].concat().into(), ..self }
    }
}

pub(super) struct Memory {
    /// Lane, response ID and conversation, oldest first.
    kept: VecDeque<(Option<String>, String, Conversation)>,
    most_bytes: usize,
    room: Room,
}

impl Memory {
    pub(super) fn new(most_bytes: usize, room: Room) -> Self {
        Self { kept: VecDeque::new(), most_bytes, room }
    }

    pub(super) fn get(&self, id: &str) -> Option<Conversation> {
        self.kept.iter().find(|(_, own, _)| own == id).map(|(.., conversation)| conversation.clone())
    }

    /// Open Responses requires this after a turn that continues the response gets an error status. Another lane may still need its own.
    pub(super) fn forget(&mut self, lane: Option<&str>, id: &str) {
        self.kept.retain(|(own_lane, own_id, _)| own_lane.as_deref() != lane || own_id != id);
    }

    pub(super) fn keep(&mut self, lane: Option<String>, id: String, conversation: Conversation) {
        self.kept.retain(|(own, ..)| *own != lane);
        self.kept.push_back((lane, id, conversation));
        loop {
            let bytes: usize = self.kept.iter().map(|(.., one)| one.len()).sum();
            if self.kept.len() <= MOST_LANES && bytes <= self.most_bytes && self.room.try_resize(bytes.saturating_sub(ALWAYS_KEPT)) {
                return;
            }
            self.kept.pop_front();
        }
    }
}

/// A response that has not failed.
pub(super) struct Ended<'a> {
    pub(super) id: String,
    /// Its items.
    pub(super) output: &'a str,
    pub(super) is_stored: bool,
}

/// `Some` if the event is the last of its response.
pub(super) fn ending(event: &[u8]) -> Option<Option<Ended<'_>>> {
    #[derive(Deserialize)]
    struct Event<'a> {
        #[serde(rename = "type")]
        kind: String,
        #[serde(borrow)]
        response: Option<Response<'a>>,
    }
    #[derive(Deserialize)]
    struct Response<'a> {
        id: String,
        store: Option<bool>,
        #[serde(borrow)]
        output: Option<&'a RawValue>,
    }
    memchr::memmem::find(event, b"\"response\":")?;
    let Event { kind, response } = tidegate_json::from_slice(event).ok()?;
    match &*kind {
        "response.completed" | "response.incomplete" => Some(response.map(|Response { id, store, output }| Ended {
            id,
            output: output.and_then(|list| elements(list.get())).unwrap_or_default(),
            is_stored: store == Some(true),
        })),
        "response.failed" => Some(None),
        _ => None,
    }
}

/// An event with its `stream_id`.
pub(super) fn in_lane(event: Bytes, lane: Option<&str>) -> Bytes {
    let Some(lane) = lane else { return event };
    [format!(r#"{{"stream_id":{},"#, json!(lane)).as_bytes(), event.get(1..).unwrap_or_default()].concat().into()
}

fn elements(list: &str) -> Option<&str> {
    Some(list.strip_prefix('[')?.strip_suffix(']')?.trim_ascii())
}

/// So many bytes need no room in the memory budget.
const ALWAYS_KEPT: usize = 64 << 10;
const MOST_LANES: usize = 32;
const MAX_NAME: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::memory::{MemoryBudget, Urgency};

    #[test]
    fn a_continuation_has_the_whole_conversation() {
        let create = |frame: &'static str| Create::read(frame.into()).unwrap();
        let (_, first) = create(r#"{"type":"response.create","previous_response_id":"stored","input":"a"}"#).request(None);
        let next = create(r#"{"type":"response.create","model":"m","stream":false,"previous_response_id":"r","input":[ 2 ]}"#);
        let (body, second) = next.request(Some(first.with("1")));
        assert_eq!(body, r#"{"stream":true,"previous_response_id":"stored","input":[{"role":"user","content":"a"},1,2],"model":"m"}"#);
        assert_eq!(second.items, r#"{"role":"user","content":"a"},1,2"#);
    }

    #[test]
    fn each_lane_keeps_its_last_response_while_there_is_room() {
        let mut memory = Memory::new(10, MemoryBudget::new(0).room(None, Urgency::Background));
        let of = |items: &str| Conversation::default().with(items);
        for (lane, id, items) in [("a", "1", "xx"), ("b", "2", "xxxx"), ("a", "3", "xxxx")] {
            memory.keep(Some(lane.to_owned()), id.to_owned(), of(items));
        }
        assert_eq!(["1", "2", "3"].map(|id| memory.get(id).is_some()), [false, true, true]);
        memory.keep(None, "4".to_owned(), of("xxxx"));
        assert_eq!(["2", "3", "4"].map(|id| memory.get(id).is_some()), [false, true, true]);
    }
}

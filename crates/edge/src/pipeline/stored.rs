//! Stored responses of the Responses API. The gateway keeps the conversation, so that any edge and any provider can continue it.
//!
//! A request is expanded before it is parsed: `previous_response_id` and item references become the items that they stand for, and the provider
//! gets `store: false`.
//!
//! A record has only what its request added. When a response is continued, its input and output are stored once more as a *turn*, which later
//! records refer to. A turn is deleted with the last response that needs it, and each continuation renews the turns before it, so no conversation
//! loses its beginning. A record that was stored before 0.3.0 has the whole conversation.

pub(crate) mod background;
mod items;
pub(crate) mod request;
pub(crate) mod shallow;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures_util::future::try_join_all;
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
use tidegate_wire::{Api, Call, ClientApi, ErrorType, Framing, InPath, RequestError};

use crate::active_config::auth::{Account, Principal};
use crate::error::EdgeError;
use crate::net::offload::offload_if_large;
use crate::net::reply::CHANGED;
use crate::shared::Shared;
use crate::storage::{Kind, Name, Owner};
use items::Items;
use request::{Listed, Request, parse};

/// The stored responses of one key or person.
pub(crate) struct Conversations<'a> {
    shared: &'a Shared,
    tenant: Name,
    owner: Owner,
}

/// What is stored of one response.
#[derive(Deserialize)]
pub(crate) struct Record {
    /// The IDs of the turns before `input`, oldest first; at most [`LISTED_TURNS`] of them.
    #[serde(default)]
    earlier: Vec<String>,
    /// Written as `added` if there are earlier turns.
    #[serde(alias = "added")]
    input: Items,
    pub(crate) response: Raw,
}

/// The input and output of a response that was continued.
#[derive(Deserialize)]
struct Turn {
    /// As in a [`Record`].
    earlier: Vec<String>,
    items: Items,
}

/// A request whose response is still to come.
pub(crate) struct Pending {
    tenant: Name,
    owner: Owner,
    /// `None` if the response is not to be stored.
    input: Option<Input>,
    /// The request says `store: true`.
    is_demanded: bool,
    /// The rules ask for storage, and this edge has none.
    is_failed: bool,
    previous: Option<Raw>,
    /// Set if the request says `background: true`.
    pub(crate) background: Option<Background>,
    /// The fields that its response then repeats, before any guardrail has changed them.
    pub(crate) repeated: Vec<(&'static str, Raw)>,
}

/// How a client wants its background response.
#[derive(Clone, Copy)]
pub(crate) enum Background {
    Polled,
    Streamed,
}

/// What has to be stored for a request.
#[derive(Default)]
struct Input {
    /// The IDs of all turns before it, oldest first.
    earlier: Vec<String>,
    /// The last of these turns, which may not be stored yet.
    last_turn: Option<Bytes>,
    added: Items,
    /// The size of the whole conversation.
    bytes: usize,
}

type Raw = Box<RawValue>;

/// An object whose values keep their bytes.
type Fields<'a> = BTreeMap<String, &'a RawValue>;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Head<'a> {
    id: Option<String>,
    status: Option<String>,
    #[serde(borrow)]
    output: Vec<&'a RawValue>,
}

impl<'a> Conversations<'a> {
    pub(crate) fn of(shared: &'a Shared, principal: &Principal, account: &Account) -> Self {
        let [organisation, workspace] =
            [&account.organisation, &account.workspace].map(|name| name.as_deref().unwrap_or_default().as_bytes());
        let tenant = shared.storage.derive(&[b"tenant", organisation, workspace, principal.counted_as().as_bytes()]);
        let owner = shared.storage.owner(Kind::Response, account.workspace.as_deref(), principal.counted_as());
        Self { shared, tenant, owner }
    }

    /// The request without anything stored in it, and what to do with its response.
    pub(crate) async fn expand(self, body: Bytes) -> Result<(Bytes, Option<Pending>), EdgeError> {
        // The reader of requests says what is wrong with any other.
        let sent = body.clone();
        let Some(request) = offload_if_large(sent.len(), move || Request::read(&sent)).await? else { return Ok((body, None)) };
        let Request { store, previous, input: listed, others } = request;
        if self.is_off() && (previous.is_some() || listed.as_ref().is_some_and(|listed| !listed.references.is_empty())) {
            let message = format!("responses are not stored, because {NO_STORE}. Send the whole conversation in `input`");
            return Err(RequestError::invalid(if previous.is_some() { "previous_response_id" } else { "input" }, message).into());
        }
        let added = match listed {
            Some(listed) => self.resolve(listed).await?,
            None if previous.is_none() => return Ok((body, None)),
            None => Items::default(),
        };
        let mut whole = Items::default();
        let mut input = Input::default();
        if let Some(id) = &previous {
            let id: String = parse(id, "previous_response_id", "a string")?;
            let gone = || missing("previous_response_id", "response", &id, 400);
            let Record { earlier, input: mut items, response } = self.record(&id).await?.ok_or_else(gone)?;
            (input.earlier, whole) = self.turns(&earlier).await?.ok_or_else(gone)?;
            head(response.get()).output.iter().for_each(|item| items.push(item.get()));
            whole.push(items.as_str());
            input.last_turn = Some(format!(r#"{{"earlier":{},"items":[{}]}}"#, json!(earlier), items.as_str()).into());
            input.earlier.push(id);
        }
        whole.push(added.as_str());
        let expanded = [r#"{"input":["#, whole.as_str(), r#"],"store":false"#, &others, "}"].concat();
        drop(others);

        let bytes = whole.as_str().len();
        let input = (store != Some(false)).then_some(Input { added, bytes, ..input });
        let mut pending = Pending {
            tenant: self.tenant,
            owner: self.owner,
            input,
            is_demanded: store == Some(true),
            is_failed: false,
            previous,
            background: None,
            repeated: Vec::new(),
        };
        if self.is_off() {
            pending.input = None;
            pending.is_failed = store != Some(false);
        }
        Ok((expanded.into(), Some(pending)))
    }

    /// In a mesh, the next turn may reach another edge, so memory is no place for a conversation.
    fn is_off(&self) -> bool {
        self.shared.config.control.is_some() && self.shared.storage.is_in_memory()
    }

    /// The whole conversation before a response, as a JSON list. `None` if a part of it was evicted.
    pub(crate) async fn input(&self, record: &Record) -> Result<Option<String>, EdgeError> {
        let Some((_, mut items)) = self.turns(&record.earlier).await? else { return Ok(None) };
        items.push(record.input.as_str());
        Ok(Some(["[", items.as_str(), "]"].concat()))
    }

    /// The IDs and items of these turns and all before them. `None` if one is missing.
    async fn turns(&self, latest: &[String]) -> Result<Option<(Vec<String>, Items)>, EdgeError> {
        let mut wanted = latest.to_vec();
        let mut newest_first = Vec::new();
        while !wanted.is_empty() {
            let stored = try_join_all(wanted.iter().map(|id| self.turn(id))).await?;
            for (id, turn) in std::mem::take(&mut wanted).into_iter().zip(stored).rev() {
                let Some(Turn { earlier, items }) = turn else { return Ok(None) };
                // The oldest of the batch is read last, and names the next batch.
                wanted = earlier;
                newest_first.push((id, items));
            }
        }
        let mut ids = Vec::new();
        let mut all = Items::default();
        for (id, items) in newest_first.into_iter().rev() {
            ids.push(id);
            all.push(items.as_str());
        }
        Ok(Some((ids, all)))
    }

    pub(crate) async fn record(&self, id: &str) -> Result<Option<Record>, EdgeError> {
        let stored = self.shared.storage.get(&self.name("response", id)).await.map_err(unavailable)?;
        stored.map(|json| tidegate_json::from_slice(&json).map_err(|_| damaged())).transpose()
    }

    /// Deletes a response with its output items, and the turns that only it needed.
    pub(crate) async fn delete(&self, id: &str, record: &Record) -> Result<(), EdgeError> {
        let storage = &self.shared.storage;
        for item in head(record.response.get()).output.iter().filter_map(|item| head(item.get()).id) {
            storage.delete(&self.name("item", &item)).await.map_err(unavailable)?;
        }
        // Of two deletions at once, only one goes on. A response that has a turn is still needed by its continuations.
        if !storage.delete(&self.name("response", id)).await.map_err(unavailable)? || self.turn(id).await?.is_some() {
            return Ok(());
        }
        let mut previous = record.earlier.last().cloned();
        while let Some(id) = previous.take() {
            // Below 0, the count has expired or was evicted. The turn then stays until it expires too.
            if self.count_continuations(&id, -1).await.map_err(unavailable)? != 0 {
                break;
            }
            let turn = self.turn(&id).await?;
            storage.delete(&self.name("turn", &id)).await.map_err(unavailable)?;
            if self.record(&id).await?.is_none() {
                previous = turn.and_then(|mut turn| turn.earlier.pop());
            }
        }
        Ok(())
    }

    async fn turn(&self, id: &str) -> Result<Option<Turn>, EdgeError> {
        let stored = self.shared.storage.get(&self.name("turn", id)).await.map_err(unavailable)?;
        stored.map(|json| tidegate_json::from_slice(&json).map_err(|_| damaged())).transpose()
    }

    /// Changes the number of responses that directly continue this one, and returns it.
    async fn count_continuations(&self, id: &str, change: i64) -> Result<i64, String> {
        let shared = self.shared;
        let name = self.name("continuations", id);
        shared.storage.add(&name, self.owner, change, shared.config.storage.responses_ttl, shared.eviction_counter()).await
    }

    /// Replaces references by their items.
    async fn resolve(&self, Listed { references, rest: run }: Listed) -> Result<Items, EdgeError> {
        if references.is_empty() {
            return Ok(run);
        }

        let mut resolved = Items::default();
        let mut seen = HashSet::new();
        let mut repeated = 0;
        for batch in references.chunks(AT_ONCE) {
            let names: HashSet<Name> = batch.iter().map(|(_, id)| self.name("item", id)).collect();
            let get = |name: Name| async move { Ok::<_, String>((name, self.shared.storage.get(&name).await?)) };
            let stored: HashMap<_, _> = try_join_all(names.into_iter().map(get)).await.map_err(unavailable)?.into_iter().collect();
            for (before, id) in batch {
                let name = self.name("item", id);
                let item =
                    stored[&name].as_deref().and_then(|json| str::from_utf8(json).ok()).ok_or_else(|| missing("input", "item", id, 400))?;
                repeated += if seen.insert(name) { 0 } else { item.len() };
                if repeated > MAX_REPEATED_BYTES {
                    let message = format!("repeated references to the same items add more than {MAX_REPEATED_BYTES} bytes");
                    return Err(RequestError::invalid("input", message).into());
                }
                if resolved.as_str().len() + item.len() > self.shared.config.limits.body_bytes {
                    let message = "the request is too large with the items that it refers to";
                    return Err(RequestError::of(ErrorType::PayloadTooLarge, message).into());
                }
                resolved.push(before.as_str());
                resolved.push(item);
            }
        }
        resolved.push(run.as_str());
        Ok(resolved)
    }

    async fn store(&self, input: &Input, response: &str) -> Result<(), String> {
        let config = &self.shared.config.storage;
        let Head { id, output, .. } = head(response);
        let size = input.bytes + response.len();
        let ttl = config.responses_ttl;
        if size > config.entry_bytes {
            return Err(format!("the conversation has {size} bytes, and `storage.entry_bytes` is {}", config.entry_bytes));
        }
        let earlier = &input.earlier;
        let added = input.added.as_str();
        let record = match &earlier[earlier.len().saturating_sub(LISTED_TURNS)..] {
            [] => r#"{"input":["#.to_owned(),
            listed => format!(r#"{{"earlier":{},"added":["#, json!(listed)),
        };
        let record = [&record, added, r#"],"response":"#, response, "}"].concat();
        let mut turns: Vec<Name> = earlier.iter().map(|id| self.name("turn", id)).collect();
        let last_turn = turns.pop().zip(input.last_turn.clone());
        for batch in turns.chunks(LISTED_TURNS) {
            if try_join_all(batch.iter().map(|name| self.shared.storage.renew(name, ttl))).await?.contains(&false) {
                return Err("an earlier turn of the conversation was evicted".to_owned());
            }
        }
        if let Some(previous) = earlier.last() {
            self.count_continuations(previous, 1).await?;
        }
        let items = output
            .iter()
            .filter_map(|item| Some((self.name("item", &head(item.get()).id?), Bytes::copy_from_slice(item.get().as_bytes()))));
        let record = (self.name("response", &id.ok_or("the response has no ID")?), record.into());
        let values: Vec<_> = items.chain(last_turn).chain([record]).collect();
        // A write takes kilobytes while it runs, and a response may have thousands of items.
        for batch in values.chunks(AT_ONCE) {
            try_join_all(batch.iter().map(|(name, value)| self.shared.store(name, self.owner, value.clone(), ttl))).await?;
        }
        Ok(())
    }

    /// The place of a response with `background: true`.
    pub(crate) fn event_log(&self, id: &str) -> background::EventLog {
        background::EventLog::new(self.name("background", id), self.owner)
    }

    fn name(&self, kind: &str, id: &str) -> Name {
        self.shared.storage.derive(&[kind.as_bytes(), &self.tenant, id.as_bytes()])
    }
}

impl Pending {
    /// Reads a request with `background: true` as the stream that the gateway then runs.
    pub(crate) async fn read_background(&mut self, shared: &Shared, body: Bytes) -> Result<Call, RequestError> {
        if shared.config.control.is_some() && shared.storage.is_in_memory() {
            return Err(not_in_background(NO_STORE));
        }
        let limits = shared.config.limits.read_limits();
        let (call, is_streamed, repeated) = offload_if_large(body.len(), move || {
            let mut fields = shallow::fields(&body).unwrap_or_default();
            fields.remove("background");
            let repeated =
                background::REPEATED_FIELDS.into_iter().filter_map(|name| Some((name, (*fields.get(name)?).to_owned()))).collect();
            let stream =
                fields.insert("stream".to_owned(), RawValue::TRUE).map(|stream| parse(stream, "stream", "a boolean")).transpose()?;
            Ok::<_, RequestError>((
                Api::Responses.read_at(&InPath::default(), object(&fields).into(), &limits)?,
                stream == Some(true),
                repeated,
            ))
        })
        .await?;
        self.repeated = repeated;
        self.background = Some(if is_streamed { Background::Streamed } else { Background::Polled });
        Ok(call)
    }

    /// Stores nothing. That is an error if the request has asked for it.
    pub(crate) fn forbid(&mut self, reason: &str) -> Result<(), RequestError> {
        self.input = None;
        if self.background.is_some() {
            return Err(not_in_background(reason));
        }
        if self.is_demanded { Err(not_stored(reason)) } else { Ok(()) }
    }

    /// Says in a response whether it is stored, and stores it if it has ended. False if that has failed.
    pub(crate) async fn finish(&self, shared: &Shared, id: &Arc<str>, response: Bytes) -> (Bytes, bool) {
        let Ok(mut fields) = tidegate_json::from_slice::<Fields<'_>>(&response) else { return (response, false) };
        fields.insert("store".to_owned(), if self.input.is_some() { RawValue::TRUE } else { RawValue::FALSE });
        fields.extend(self.background.map(|_| ("background".to_owned(), RawValue::TRUE)));
        fields.extend(self.previous.as_deref().map(|previous| ("previous_response_id".to_owned(), previous)));
        let written = object(&fields);
        let has_ended = matches!(head(&written).status.as_deref(), Some("completed" | "incomplete"));
        let Some(input) = self.input.as_ref().filter(|_| has_ended) else { return (written.into(), !(has_ended && self.is_failed)) };
        let stored = Conversations { shared, tenant: self.tenant, owner: self.owner }.store(input, &written).await;
        shared.metrics.policy("stored_response", "", if stored.is_ok() { "stored" } else { "failed" });
        let Err(problem) = stored else { return (written.into(), true) };
        shared.records.notes.add(id, format!("the response was not stored: {problem}"));
        fields.insert("store".to_owned(), RawValue::FALSE);
        (object(&fields).into(), false)
    }

    /// Appends events to `out`. The last event of a stream waits until its response is stored.
    pub(crate) async fn pass_events(&self, shared: &Shared, id: &Arc<str>, chunk: &Bytes, out: &mut BytesMut) {
        // A buffer that grows would hold a long response twice.
        out.reserve(chunk.len() + 256);
        for event in Framing::Events.events(chunk).collect::<Vec<_>>() {
            let data = memchr::memmem::find(&event, b"\"response\":").and_then(|_| memchr::memchr(b'{', &event));
            let fields: Fields<'_> = data.and_then(|start| tidegate_json::from_slice(&event[start..]).ok()).unwrap_or_default();
            let Some(response) = fields.get("response").map(|response| event.slice_ref(response.get().as_bytes())) else {
                out.extend_from_slice(&event);
                continue;
            };
            let start = response.as_ptr().addr() - event.as_ptr().addr();
            let before = &event[..start];
            let after = &event[start + response.len()..];
            let (response, is_stored) = self.finish(shared, id, response).await;
            if !is_stored {
                Api::Responses.write_note(Framing::Events, CHANGED.as_str(), "store", out);
            }
            [before, &response, after].iter().for_each(|part| out.extend_from_slice(part));
        }
    }
}

/// The error for `store: true`.
pub(crate) fn not_stored(reason: &str) -> RequestError {
    RequestError::invalid("store", format!("responses are not stored, because {reason}. Send `store: false`"))
}

fn not_in_background(reason: &str) -> RequestError {
    RequestError::invalid("background", format!("the events of a response are not stored, because {reason}. Leave `background` out"))
}

/// Ends the error for an unknown ID, because a load balancer may have moved the client.
pub(crate) const STAYS_IN_REGION: &str = "Stored responses, files and batches do not follow a client to another region";

/// The error for an ID that this key has nothing under. It does not say whether another key has.
pub(crate) fn missing(param: &str, what: &str, id: &str, status: u16) -> EdgeError {
    let id = json!(id.chars().take(100).collect::<String>());
    let message = format!(
        "there is no {what} {id} for this API key in this region: it has expired, was deleted, or was not stored. {STAYS_IN_REGION}"
    );
    let error_type = if status == 404 { ErrorType::NotFound } else { ErrorType::InvalidRequest };
    RequestError { param: Some(param.to_owned()), ..RequestError::of(error_type, message) }.into()
}

pub(crate) fn unavailable(problem: String) -> EdgeError {
    tracing::debug!(problem, "stored responses cannot be read");
    let message = "Response storage is unavailable. Try again shortly.".to_owned();
    EdgeError::Policy { error_type: ErrorType::ProviderOverloaded, reason: "storage_unavailable", message }
}

fn damaged() -> EdgeError {
    unavailable("a stored response is damaged".to_owned())
}

fn head(object: &str) -> Head<'_> {
    tidegate_json::from_str(object).unwrap_or_default()
}

/// Allocates once: a response may be long.
fn object(fields: &Fields<'_>) -> String {
    let mut json = Vec::with_capacity(fields.iter().map(|(name, value)| name.len() + value.get().len() + 4).sum::<usize>() + 2);
    serde_json::to_writer(&mut json, fields).ok().and_then(|()| String::from_utf8(json).ok()).unwrap_or_default()
}

const NO_STORE: &str = "this edge has neither `storage.redis` nor `storage.directory`";
/// Other references expand only to what the client has stored before.
const MAX_REPEATED_BYTES: usize = 1 << 20;
/// So many turns are read together: 200 turns take 7 round trips to Redis.
const LISTED_TURNS: usize = 32;
const AT_ONCE: usize = 16;

//! Stored responses of the Responses API. The gateway keeps the conversation, so that any edge and any provider can continue it.
//!
//! A request is expanded before it is parsed: `previous_response_id` and item references become the items that they stand for, and the provider
//! gets `store: false`. Each record has the whole conversation, so it does not depend on an earlier one that expires or is deleted.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures_util::future::try_join_all;
use futures_util::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};
use serde_json::json;
use serde_json::value::{RawValue, to_raw_value};
use tidegate_wire::{Api, ErrorType, Framing, RequestError};

use crate::active_config::auth::{Account, Caller};
use crate::error::EdgeError;
use crate::net::reply::CHANGED;
use crate::shared::Shared;
use crate::storage::Name;

/// The stored responses of one key or person.
pub(crate) struct Conversations<'a> {
    shared: &'a Shared,
    tenant: Name,
    is_zdr: bool,
}

/// What is stored of one response.
#[derive(Serialize, Deserialize)]
pub(crate) struct Record {
    /// The whole conversation before it.
    pub(crate) input: Vec<Raw>,
    pub(crate) response: Raw,
}

/// A request whose response is still to come.
pub(crate) struct Pending {
    tenant: Name,
    /// `None` if the response is not to be stored.
    input: Option<Vec<Raw>>,
    previous: Option<Raw>,
}

type Raw = Box<RawValue>;

/// An object whose values keep their bytes.
type Fields = BTreeMap<String, Raw>;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Head {
    id: Option<String>,
    status: Option<String>,
    output: Vec<Raw>,
}

impl<'a> Conversations<'a> {
    pub(crate) fn of(shared: &'a Shared, caller: &Caller, account: &Account) -> Self {
        let [organisation, workspace] =
            [&account.organisation, &account.workspace].map(|name| name.as_deref().unwrap_or_default().as_bytes());
        let tenant = shared.storage.derive(&[b"tenant", organisation, workspace, caller.counted_as().as_bytes()]);
        Self { shared, tenant, is_zdr: caller.preferences().zdr }
    }

    /// The request without anything stored in it, and what to do with its response.
    pub(crate) async fn expand(self, body: Bytes) -> Result<(Bytes, Option<Pending>), EdgeError> {
        // The reader of requests says what is wrong with any other.
        let Ok(mut request) = serde_json::from_slice::<Fields>(&body) else { return Ok((body, None)) };
        request.retain(|_, value| value.get() != "null");
        let store = request.remove("store").map(|store| parse::<bool>(&store, "store", "a boolean")).transpose()?;
        let previous = request.remove("previous_response_id");
        let asks_for_zdr = request.get("provider").and_then(|provider| serde_json::from_str::<serde_json::Value>(provider.get()).ok());
        let unavailable = match () {
            () if self.is_zdr || asks_for_zdr.is_some_and(|provider| provider["zdr"] == true) => Some("zero data retention applies"),
            () if self.shared.config.control.is_some() && self.shared.config.storage.redis.is_none() => {
                Some("this edge has no `storage.redis`")
            }
            () => None,
        };
        if let Some(reason) = unavailable.filter(|_| store == Some(true)) {
            return Err(RequestError::invalid("store", format!("responses are not stored, because {reason}. Send `store: false`")).into());
        }

        let mut input = Vec::new();
        if let Some(id) = &previous {
            let id: String = parse(id, "previous_response_id", "a string")?;
            let record = self.record(&id).await?.ok_or_else(|| missing("previous_response_id", "response", &id, 400))?;
            input = record.input;
            input.extend(head(&record.response).output);
        }
        match request.get("input") {
            Some(text) if text.get().starts_with('"') => input.push(raw(&BTreeMap::from([("role", &*raw(&"user")), ("content", &**text)]))),
            Some(items) => input.extend(self.resolve(parse(items, "input", "a text or a list of items")?).await?),
            None if previous.is_none() => return Ok((body, None)),
            None => {}
        }
        request.extend([("input".to_owned(), raw(&input)), ("store".to_owned(), raw(&false))]);
        let stores = store != Some(false) && unavailable.is_none();
        Ok((bytes(&request), Some(Pending { tenant: self.tenant, input: stores.then_some(input), previous })))
    }

    pub(crate) async fn record(&self, id: &str) -> Result<Option<Record>, EdgeError> {
        let stored = self.shared.storage.get(&self.name("response", id)).await.map_err(unavailable)?;
        stored.map(|json| serde_json::from_slice(&json).map_err(|_| unavailable("a stored response is damaged".to_owned()))).transpose()
    }

    /// Deletes a response with its output items.
    pub(crate) async fn delete(&self, id: &str, record: &Record) -> Result<(), EdgeError> {
        let items = head(&record.response).output.into_iter().filter_map(|item| Some(self.name("item", &head(&item).id?)));
        for name in items.chain([self.name("response", id)]) {
            self.shared.storage.delete(&name).await.map_err(unavailable)?;
        }
        Ok(())
    }

    /// Replaces references by their items.
    async fn resolve(&self, items: Vec<Raw>) -> Result<Vec<Raw>, EdgeError> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Reference {
            id: String,
            #[serde(rename = "type")]
            kind: Option<String>,
        }

        let reference = |item: &Raw| {
            serde_json::from_str::<Reference>(item.get()).ok().filter(|one| one.kind.as_ref().is_none_or(|kind| kind == "item_reference"))
        };
        let items: Vec<_> = items.into_iter().map(|item| (reference(&item), item)).collect();
        if items.iter().filter(|(reference, _)| reference.is_some()).count() > MAX_REFERENCES {
            return Err(
                RequestError::invalid("input", format!("more than {MAX_REFERENCES} item references. Use `previous_response_id`")).into()
            );
        }
        let each = items.into_iter().map(|(reference, item)| async move {
            let Some(Reference { id, .. }) = reference else { return Ok(item) };
            let stored = self.shared.storage.get(&self.name("item", &id)).await.map_err(unavailable)?;
            stored.and_then(|json| serde_json::from_slice(&json).ok()).ok_or_else(|| missing("input", "item", &id, 400))
        });
        let (mut each, mut resolved, mut size) = (stream::iter(each.collect::<Vec<_>>()).buffered(AT_ONCE), Vec::<Raw>::new(), 0);
        while let Some(item) = each.try_next().await? {
            size += item.get().len();
            if size > self.shared.config.limits.body_bytes {
                return Err(
                    RequestError::of(ErrorType::PayloadTooLarge, "the request is too large with the items that it refers to").into()
                );
            }
            resolved.push(item);
        }
        Ok(resolved)
    }

    async fn store(&self, input: &[Raw], response: &Raw) -> Result<(), String> {
        let (config, Head { id, output, .. }) = (&self.shared.config.storage, head(response));
        let record = bytes(&BTreeMap::from([("input", &raw(&input)), ("response", response)]));
        if record.len() > config.entry_bytes {
            return Err(format!("the conversation has {} bytes, and `storage.entry_bytes` is {}", record.len(), config.entry_bytes));
        }
        let items = output.iter().filter_map(|item| Some((self.name("item", &head(item).id?), bytes(item))));
        let values: Vec<_> = items.chain([(self.name("response", &id.ok_or("the response has no ID")?), record)]).collect();
        try_join_all(values.iter().map(|(name, value)| self.shared.storage.put(name, value.clone(), config.responses_ttl))).await.map(drop)
    }

    fn name(&self, kind: &str, id: &str) -> Name {
        self.shared.storage.derive(&[kind.as_bytes(), &self.tenant, id.as_bytes()])
    }
}

impl Pending {
    /// Says in a response whether it is stored, and stores it if it has ended. False if that has failed.
    pub(crate) async fn finish(&self, shared: &Shared, id: &Arc<str>, response: Bytes) -> (Bytes, bool) {
        let Ok(mut fields) = serde_json::from_slice::<Fields>(&response) else { return (response, false) };
        fields.insert("store".to_owned(), raw(&self.input.is_some()));
        fields.extend(self.previous.clone().map(|previous| ("previous_response_id".to_owned(), previous)));
        let response = raw(&fields);
        let has_ended = matches!(head(&response).status.as_deref(), Some("completed" | "incomplete"));
        let Some(input) = self.input.as_ref().filter(|_| has_ended) else { return (bytes(&response), true) };
        let stored = Conversations { shared, tenant: self.tenant, is_zdr: false }.store(input, &response).await;
        shared.metrics.policy("stored_response", "", if stored.is_ok() { "stored" } else { "failed" });
        let Err(problem) = stored else { return (bytes(&response), true) };
        shared.notes.add(id, format!("the response was not stored: {problem}"));
        fields.insert("store".to_owned(), raw(&false));
        (bytes(&fields), false)
    }

    /// Appends events to `out`. The last event of a stream waits until its response is stored.
    pub(crate) async fn pass_events(&self, shared: &Shared, id: &Arc<str>, chunk: &Bytes, out: &mut BytesMut) {
        for event in Framing::Events.events(chunk).collect::<Vec<_>>() {
            let data = memchr::memmem::find(&event, b"\"response\":").and_then(|_| memchr::memchr(b'{', &event));
            let mut fields: Fields = data.and_then(|start| serde_json::from_slice(&event[start..]).ok()).unwrap_or_default();
            let (Some(start), Some(response)) = (data, fields.get("response")) else {
                out.extend_from_slice(&event);
                continue;
            };
            let (response, is_stored) = self.finish(shared, id, bytes(response)).await;
            if !is_stored {
                Api::Responses.write_note(Framing::Events, CHANGED.as_str(), "store", out);
            }
            fields.extend(serde_json::from_slice(&response).ok().map(|response| ("response".to_owned(), response)));
            [&event[..start], &bytes(&fields), b"\n\n"].iter().for_each(|part| out.extend_from_slice(part));
        }
    }
}

/// The error for an ID that this key has nothing under. It does not say whether another key has.
pub(crate) fn missing(param: &str, what: &str, id: &str, status: u16) -> EdgeError {
    let id = json!(id.chars().take(100).collect::<String>());
    let message = format!("there is no {what} {id} for this API key in this region: it has expired, was deleted, or was not stored");
    let error_type = if status == 404 { ErrorType::NotFound } else { ErrorType::InvalidRequest };
    RequestError { param: Some(param.to_owned()), ..RequestError::of(error_type, message) }.into()
}

fn unavailable(problem: String) -> EdgeError {
    tracing::debug!(problem, "stored responses cannot be read");
    let message = "Stored responses cannot be reached at the moment. Try again shortly.".to_owned();
    EdgeError::Policy { error_type: ErrorType::ProviderOverloaded, reason: "storage_unavailable", message }
}

fn parse<T: serde::de::DeserializeOwned>(value: &RawValue, name: &str, expected: &str) -> Result<T, RequestError> {
    serde_json::from_str(value.get()).map_err(|_| RequestError::invalid(name, format!("`{name}` must be {expected}")))
}

fn head(object: &RawValue) -> Head {
    serde_json::from_str(object.get()).unwrap_or_default()
}

fn raw(value: &impl Serialize) -> Raw {
    to_raw_value(value).unwrap_or_default()
}

fn bytes(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).unwrap_or_default().into()
}

const MAX_REFERENCES: usize = 4_096;
const AT_ONCE: usize = 16;

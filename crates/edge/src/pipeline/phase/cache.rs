//! Phase `cache`: responds with the stored response to the same request, waits for an identical request in flight, or prepares to store.
//!
//! Entries hold responses as the provider sent them, with placeholders. A hit passes the guardrails like any response.

mod key;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidegate_ledger::Money;
use tidegate_wire::{RequestError, without_usage};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use super::ModelRequest;
use crate::config::CacheMode;
use crate::error::EdgeError;
use crate::hints::CacheHints;
use crate::pipeline::generation::Completed;
use crate::storage::{Kind, Name, Owner};
use crate::worker::Worker;

/// What the cache has for a request with its present models. Nothing is reported before [`apply`].
pub(super) enum Lookup {
    NotWanted,
    Bypass,
    Hit(Entry, Bytes),
    Miss(Fill),
}

/// A response from the cache, with the IDs of the new request.
pub(crate) struct Hit {
    pub(crate) body: Bytes,
    /// What the original cost.
    pub(crate) saved: Money,
}

/// Collects a response for the cache. Identical requests wait until it is dropped.
pub(crate) struct Fill {
    worker: Arc<Worker>,
    name: Name,
    owner: Owner,
    ttl: u64,
    /// `None` once the response is too large.
    body: Option<Vec<u8>>,
    /// `None` if another request holds the place in `Storage::filling`.
    done: Option<watch::Sender<()>>,
}

/// The first line of an entry. The response follows.
#[derive(Serialize, Deserialize)]
pub(super) struct Entry {
    source: String,
    model: String,
    /// Unix seconds.
    created: u64,
    ttl: u64,
    picodollars: i128,
    /// The original's `x-tidegate-changed`.
    changed: Option<String>,
}

/// Whether [`look_up`] may have anything to do.
#[inline]
pub(super) fn may_apply(request: &ModelRequest<'_>) -> bool {
    request.hints.cache.is_some() || request.account.rules.as_ref().is_some_and(|rules| rules.cache == CacheMode::Always)
}

/// Rejects a request with an invalid cache header.
pub(super) async fn look_up(request: &ModelRequest<'_>) -> Result<Lookup, EdgeError> {
    let CacheHints { wanted, ttl, clear } = request.hints.cache.as_deref().cloned().unwrap_or_default();
    let wanted = flag("X-OpenRouter-Cache", wanted)?;
    let clear = flag("X-OpenRouter-Cache-Clear", clear)? == Some(true);
    let mode = request.account.rules.as_ref().map(|rules| rules.cache).unwrap_or_default();
    if !wanted.unwrap_or(mode == CacheMode::Always) {
        return Ok(Lookup::NotWanted);
    }
    let ttl = ttl.map_or(Ok(DEFAULT_TTL), |text| seconds(&text))?;
    if mode == CacheMode::Off || request.policy.preferences().zdr || !request.call.api().is_cacheable() {
        return Ok(Lookup::Bypass);
    }

    let naming = key::of(request);
    let worker = request.worker;
    let name = naming.await;
    let storage = &worker.shared.storage;
    let deadline = Instant::now() + request.timeout.div_f64(2.0).min(LONGEST_WAIT);
    // Saves a hit the rest. With Redis or a disk, it would cost every miss a second read.
    if !clear
        && storage.is_in_memory()
        && let Some(hit) = stored(worker, &name).await
    {
        return Ok(hit);
    }
    let done = loop {
        // The place is taken first: the request before this one stores its response, and only then gives the place up.
        let (done, waiting) = watch::channel(());
        let mut first = storage.filling.lock().entry(name).or_insert_with(|| waiting.clone()).clone();
        if first.same_channel(&waiting) {
            break Some(done);
        }
        if clear || timeout_at(deadline, first.changed()).await.is_err() {
            break None;
        }
        if let Some(hit) = stored(worker, &name).await {
            return Ok(hit);
        }
    };
    let owner = storage.owner(Kind::Cache, request.account.workspace.as_deref(), request.principal.counted_as());
    let fill = Fill { worker: Arc::clone(worker), name, owner, ttl, body: Some(Vec::new()), done };
    if !clear && let Some(hit) = stored(worker, &name).await {
        return Ok(hit);
    }
    Ok(Lookup::Miss(fill))
}

/// A store that fails counts as a miss.
async fn stored(worker: &Worker, name: &Name) -> Option<Lookup> {
    let stored = worker.shared.storage.get(name).await.inspect_err(|problem| failed(worker, problem)).ok()??;
    let end = memchr::memchr(b'\n', &stored)?;
    Some(Lookup::Hit(tidegate_json::from_slice(&stored[..end]).ok()?, stored.slice(end + 1..)))
}

/// Reports the result, and leaves the hit or the entry to be filled with the request.
pub(super) fn apply(request: &mut ModelRequest<'_>, lookup: Lookup) {
    match lookup {
        Lookup::NotWanted => {}
        Lookup::Bypass => report(request, "BYPASS", "it is off for this key, for this API, or under zero data retention"),
        Lookup::Hit(entry, body) => request.hit = Some(Box::new(hit(request, &entry, &body))),
        Lookup::Miss(fill) => {
            report(request, "MISS", "a complete response will be stored");
            request.filter().header("x-openrouter-cache-ttl", &fill.ttl.to_string());
            request.filter().cache = Some(fill);
        }
    }
}

fn hit(request: &mut ModelRequest<'_>, entry: &Entry, body: &[u8]) -> Hit {
    let shared = &request.worker.shared;
    let age = shared.clock.unix_seconds().saturating_sub(entry.created);
    let saved = Money::from_picodollars(entry.picodollars);
    report(request, "HIT", &format!("the response of {}, which saves ${saved}", entry.source));
    if let Some(served) = request.state.snapshot.model(&entry.model) {
        request.models[0] = served;
    }
    let body = with_new_ids(body, &entry.source, &request.arrived.id);
    let filter = request.filter();
    filter.header("x-openrouter-cache-age", &age.to_string());
    filter.header("x-openrouter-cache-ttl", &entry.ttl.saturating_sub(age).to_string());
    filter.header("x-openrouter-cache-source-id", &entry.source);
    entry.changed.iter().for_each(|changed| filter.header("x-tidegate-changed", changed));
    Hit { body: body.into(), saved }
}

/// The IDs of responses, items and tool calls are made of the generation's ULID.
fn with_new_ids(body: &[u8], source: &str, id: &str) -> Vec<u8> {
    let [old, new] = [source, id].map(|id| id.strip_prefix("gen-").unwrap_or(id).as_bytes());
    let mut out = Vec::with_capacity(body.len());
    let mut copied = 0;
    // A substring searcher takes longer to build than a short response to search.
    for at in old.last().into_iter().flat_map(|last| memchr::memchr_iter(*last, body)) {
        if let Some(before) = body[copied..=at].strip_suffix(old) {
            out.extend_from_slice(before);
            out.extend_from_slice(new);
            copied = at + 1;
        }
    }
    out.extend_from_slice(&body[copied..]);
    out
}

fn flag(header: &str, value: Option<String>) -> Result<Option<bool>, RequestError> {
    let parse = |value: String| value.trim().to_ascii_lowercase().parse();
    value.map(parse).transpose().map_err(|_| RequestError::invalid(header, format!("the header `{header}` must be `true` or `false`")))
}

fn seconds(text: &str) -> Result<u64, RequestError> {
    let header = "X-OpenRouter-Cache-TTL";
    let number = text
        .trim()
        .parse::<f64>()
        .map_err(|_| RequestError::invalid(header, format!("the header `{header}` must be a number of seconds")))?;
    Ok((number as u64).clamp(1, MAX_TTL))
}

fn report(request: &mut ModelRequest<'_>, status: &str, detail: &str) {
    let result = status.to_ascii_lowercase();
    request.worker.shared.metrics.policy("cache", "", &result);
    request.note(format!("response cache: {result}: {detail}"));
    request.filter().header("x-openrouter-cache-status", status);
}

fn failed(worker: &Worker, problem: &str) {
    tracing::debug!(problem, "the response cache is unavailable");
    worker.shared.metrics.policy("cache", "", "failed");
}

impl Fill {
    pub(super) fn collect(&mut self, bytes: &[u8]) {
        self.body.take_if(|body| body.len() + bytes.len() > self.worker.shared.config.storage.entry_bytes);
        self.body.iter_mut().for_each(|body| body.extend_from_slice(bytes));
    }

    /// Stores the response of the generation `id`.
    pub(super) async fn store(mut self, id: &str, Completed { cost, model }: &Completed, is_stream: bool, changed: Option<String>) {
        let Some(body) = self.body.take().and_then(|body| without_usage(&body.into(), is_stream).ok()) else { return };
        let shared = &self.worker.shared;
        let ttl = self.ttl;
        let source = id.to_owned();
        let model = model.to_string();
        let created = shared.clock.unix_seconds();
        let head = serde_json::to_vec(&Entry { source, model, created, ttl, picodollars: cost.picodollars(), changed }).unwrap_or_default();
        if let Err(problem) =
            shared.store(&self.name, self.owner, [&head[..], b"\n", &body].concat().into(), Duration::from_secs(ttl)).await
        {
            failed(&self.worker, &problem);
        }
    }
}

impl Drop for Fill {
    fn drop(&mut self) {
        if self.done.is_some() {
            self.worker.shared.storage.filling.lock().remove(&self.name);
        }
    }
}

/// Seconds, as at OpenRouter.
const DEFAULT_TTL: u64 = 300;
const MAX_TTL: u64 = 86_400;
/// A waiting stream has no head yet, and proxies commonly give up after a minute.
const LONGEST_WAIT: Duration = Duration::from_secs(50);

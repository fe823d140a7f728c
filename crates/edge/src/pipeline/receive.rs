//! Finds the principal of a request and reads its body, for every route that may send client data somewhere.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidegate_capacity::Priority;
use tidegate_http::{Fields, Head};
use tidegate_routing::Timestamp;
use tidegate_wire::{Api, Media, RequestError};

use super::authentication::{authenticate_for_models, unauthenticated};
use super::load_shedding::{InFlight, is_large, read_body, read_large};
use crate::active_config::auth::{Account, Principal};
use crate::active_config::state::RoutingState;
use crate::active_config::tags::CostTags;
use crate::error::EdgeError;
use crate::hints::Hints;
use crate::net::request::{ConnectionInfo, Request, RequestBody};
use crate::pipeline::generation::Deferral;
use crate::provider_headers;
use crate::worker::Worker;

/// Who has sent a request.
#[derive(Clone, Copy)]
pub(crate) enum Sender<'a> {
    Client(&'a ConnectionInfo),
    Batch(&'a BatchLine),
}

/// What a line of a batch has in place of a connection.
pub(crate) struct BatchLine {
    pub(crate) principal: Arc<Principal>,
    pub(crate) deferral: Arc<Deferral>,
    /// Set for a line that a vendor's own batch has served.
    pub(crate) as_sent: Option<AsSent>,
}

/// What a line was read with when it was sent.
#[derive(Clone)]
pub(crate) struct AsSent {
    pub(crate) state: Arc<RoutingState>,
    /// The fields of its preset and its model's defaults. `None` means those of `state`.
    pub(crate) defaults: Option<Arc<[String]>>,
}

impl<'a> Sender<'a> {
    #[inline]
    pub(crate) fn as_sent(self) -> Option<&'a AsSent> {
        if let Self::Batch(line) = self { line.as_sent.as_ref() } else { None }
    }
}

/// A complete request of a known client.
pub(crate) struct Received {
    /// The configuration that this request uses from start to end.
    pub(crate) state: Arc<RoutingState>,
    pub(crate) principal: Arc<Principal>,
    pub(crate) account: Arc<Account>,
    pub(crate) head: Box<Head>,
    pub(crate) hints: Hints,
    /// Decompressed.
    pub(crate) body: Bytes,
    /// The size of the body as it was sent.
    pub(crate) request_bytes: usize,
    pub(crate) received: Timestamp,
    /// When the last byte of the body was read.
    pub(crate) complete: Timestamp,
    /// The total time that the client allows.
    pub(crate) timeout: Duration,
    pub(crate) place: InFlight,
}

/// Why a request was not received, and whose it was if that is known.
pub(crate) type NotReceived = Box<(EdgeError, Option<Arc<Principal>>)>;

/// No byte of the body is read without a valid key, or while the edge is overloaded.
#[inline]
pub(crate) async fn receive(worker: &Worker, sender: Sender<'_>, api: Api, http: Request) -> Result<Received, NotReceived> {
    let Request { head, body } = http;
    let shared = &worker.shared;
    let limits = &shared.config.limits;
    let received = Timestamp(shared.clock.micros());
    let (principal, places) = match sender {
        Sender::Client(connection) => {
            let principal = authenticate_for_models(shared, connection, &head.fields, received);
            (principal.map_err(|error| unauthenticated(shared, &head.fields, error))?, limits.requests_in_flight)
        }
        // Clients keep half of the places.
        Sender::Batch(line) => (Arc::clone(&line.principal), limits.requests_in_flight.div_ceil(2)),
    };
    let rejected = |error: EdgeError| Box::new((error, Some(Arc::clone(&principal))));
    let state = sender.as_sent().map_or_else(|| shared.state.load_full(), |as_sent| Arc::clone(&as_sent.state));
    let account = principal.charged(&state.owners).map_err(|failure| rejected(EdgeError::Auth(failure)))?;
    let place = InFlight::take(&shared.load.in_flight, places, &shared.load.memory).map_err(rejected)?;
    let came_whole = matches!(body, RequestBody::Whole(_));
    let mut hints = hints_of(&head.fields, &account, &state).map_err(rejected)?;
    let body = match api {
        Api::Media(kind) if kind.has_uploads() => {
            // Gemini gets images as base64, which is a copy.
            let needed: fn(usize) -> usize =
                if kind == Media::ImageEdit { |bytes| bytes.saturating_add(bytes / 3 * 4) } else { |bytes| bytes };
            Box::pin(read_large(body, hints.coding.take(), needed, account.workspace.as_deref(), worker)).await.map_err(rejected)?
        }
        _ if !came_whole && is_large(&body) => {
            Box::pin(read_large(body, hints.coding.take(), |bytes| bytes, account.workspace.as_deref(), worker)).await.map_err(rejected)?
        }
        _ => read_body(body, limits, &worker.spares).await.map_err(|error| rejected(error.into()))?,
    };
    let complete = if came_whole { received } else { Timestamp(shared.clock.micros()) };
    let request_bytes = body.len();
    let body = match hints.coding {
        Some(coding) => Box::pin(coding.decode(body, limits.body_bytes)).await.map_err(|error| rejected(error.into()))?,
        None => body,
    };
    let timeout = hints.timeout(state.config.defaults.deadline());
    Ok(Received { state, principal, account, head, hints, body, request_bytes, received, complete, timeout, place })
}

/// What the headers of a request ask for, with the cost tags and the priority of its account.
#[inline]
pub(crate) fn hints_of(fields: &Fields, account: &Account, state: &RoutingState) -> Result<Hints, EdgeError> {
    let mut hints = Hints::read(fields);
    if !state.client_headers.is_empty() {
        hints.forwarded = provider_headers::of_client(&state.client_headers, fields);
    }
    if account.rules.is_some() || hints.sent_tags.is_some() || hints.sent_priority.is_some() {
        add_tags(&mut hints, account)?;
        set_priority(&mut hints, account)?;
    }
    Ok(hints)
}

/// Gives a request the cost tags of its account and its header.
pub(crate) fn add_tags(hints: &mut Hints, account: &Account) -> Result<(), EdgeError> {
    let none = CostTags::default();
    let tags = account.rules.as_ref().map_or(&none, |rules| &rules.tags).of_request(hints.sent_tags.take().as_deref());
    hints.tags = tags.map_err(|problem| RequestError::invalid("x-tidegate-tags", format!("the header `x-tidegate-tags`: {problem}")))?;
    Ok(())
}

/// Gives a request the priority class of its account, or the lower one of its header.
fn set_priority(hints: &mut Hints, account: &Account) -> Result<(), EdgeError> {
    hints.priority = account.rules.as_ref().map(|rules| rules.priority).unwrap_or_default();
    let Some(sent) = hints.sent_priority.take() else { return Ok(()) };
    let allowed = &Priority::ALL[hints.priority as usize..];
    hints.priority = allowed.iter().copied().find(|priority| sent.eq_ignore_ascii_case(priority.as_str())).ok_or_else(|| {
        let allowed = allowed.iter().map(|priority| priority.as_str()).collect::<Vec<_>>().join("` or `");
        let message = format!("the header `x-tidegate-priority` can only lower the class of this API key. Send `{allowed}`");
        RequestError::invalid("x-tidegate-priority", message)
    })?;
    Ok(())
}

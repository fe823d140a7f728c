//! Opens the provider's side of a session. An attempt has succeeded with the provider's first frame, because both vendors report errors after
//! the handshake.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{SinkExt, StreamExt};
use http::{HeaderName, HeaderValue};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde_json::json;
use tidegate_http::Fields;
use tidegate_ledger::{Ending, Usage};
use tidegate_routing::{AttemptEnd, AttemptPlan, Next, Timestamp};
use tidegate_wire::voice::{Configuration, VoiceApi};
use tidegate_wire::{Facts, FailureKind, RequestError, classify};
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::{Error, Message};

use super::admission::{Client, Demand, Granted};
use super::client_secret::protocols;
use super::meter::Meter;
use super::relay::{MESSAGE_BYTES, Opened};
use super::settings::{self, Resumption};
use crate::active_config::inquiry::{Inquiry, NotUpgraded};
use crate::context::Arrived;
use crate::error::{EdgeError, FailedAttempts};
use crate::health::failure::{AttemptDetails, AttemptFailure, end_of, seen};
use crate::net::reply::Reply;
use crate::net::websocket::WebSocket;
use crate::pipeline::generation::Generation;
use crate::pipeline::intake::InFlight;
use crate::pipeline::relayed::Relayed;
use crate::pipeline::{attempt, refuse};
use crate::records::finished::End;
use crate::records::times::Times;

pub(super) struct Asked {
    pub(super) model: String,
    /// The first frame for the provider.
    pub(super) settings: Option<Configuration>,
    /// Of Gemini Live.
    pub(super) version: &'static str,
}

pub(super) enum Rejected {
    /// It is not counted yet.
    Before(EdgeError),
    /// The session has a record with this error.
    Recorded(Reply, EdgeError),
}

pub(super) async fn connect(client: &Arc<Client>, arrived: Arrived, mut asked: Asked) -> Result<Opened, Rejected> {
    let (Client { worker, state, head, .. }, shared) = (&**client, &client.worker.shared);
    let now = Timestamp(shared.clock.micros());
    let admitted = async {
        let (model, (caller, account)) = (client.model(&asked.model)?, client.holder()?);
        let resumed = asked.settings.as_mut().map(|settings| Resumption::take(client, &caller, settings)).transpose()?.flatten();
        let gone = || RequestError::invalid("setup.sessionResumption.handle", "the provider of that session is gone. Begin a new one");
        let endpoint = resumed.as_ref().map(|resumed| state.endpoint_by_id(resumed.endpoint).ok_or_else(gone)).transpose()?;
        let place = InFlight::take(&shared.in_flight, shared.config.limits.requests_in_flight, &shared.memory)?;
        let granted = client.admit(Demand { model, endpoint, context_tokens: 0 }, &arrived.id).await?;
        Ok::<_, EdgeError>((model, resumed, place, client.hints(&account)?, granted))
    };
    let (model, resumed, place, hints, Granted { caller, account, plan, held }) = admitted.await.map_err(|error| {
        shared.rejected(&arrived, client.credential.caller(shared).ok().as_deref(), Some(&asked.model), &error);
        Rejected::Before(error)
    })?;
    let (times, deadline, headers) = (Times::of(now, now), now + state.config.defaults.deadline, &head.fields);
    let relayed = Relayed {
        worker,
        state,
        caller: &caller,
        account: &account,
        arrived,
        headers,
        hints,
        model,
        request_bytes: 0,
        prompt_tokens: 0,
        times,
        deadline,
        place,
    };
    let (mut generation, mut failures) = (relayed.begin(Some(plan), held), FailedAttempts::new());
    let error = loop {
        let next = generation.next();
        let Some(Next::Attempt(plan)) = next else {
            break failures.exhausted(next, vec![state.model(model).slug.to_string()], generation.now());
        };
        let (frame, transcriber) = match asked.settings.clone().map(|settings| settings::prepare(client, settings, &plan)).transpose() {
            Ok(prepared) => prepared.unzip(),
            Err(error) => {
                generation.end_attempt(AttemptEnd::Cancelled, AttemptDetails::default());
                break error;
            }
        };
        generation.sent(None);
        let credential = resumed.as_ref().map_or(&**state.credential_name(plan.credential), |resumed| &resumed.credential).to_owned();
        let opening = Box::pin(open(client, (&plan, &credential), asked.version, frame));
        let timed_out =
            |_| Err(AttemptFailure::of(AttemptEnd::FirstTokenTimeout, seen(FailureKind::Timeout, "the session did not begin in time")));
        match tokio::time::timeout(plan.first_token_timeout.min(TIMEOUT), opening).await.unwrap_or_else(timed_out) {
            Ok((socket, first)) => {
                let id = settle(generation);
                let mut meter = Meter::new(Arc::clone(client), (caller, account), plan, id, transcriber.flatten());
                return meter.reserve().await.map(|()| Opened { socket, first, meter, credential }).map_err(Rejected::Before);
            }
            Err(failure) => attempt::note(&mut generation, &mut failures, (plan, failure)),
        }
    };
    Err(Rejected::Recorded(refuse(&mut generation, &error), error))
}

/// Ends the session's own record, and returns its ID.
fn settle(mut generation: Box<Generation>) -> Arc<str> {
    let now = generation.now();
    generation.record_first_response(now);
    generation.committed();
    generation.end_attempt(AttemptEnd::Success, AttemptDetails { status: Some(101), ..AttemptDetails::default() });
    let facts = Facts { usage: Some(Usage::default()), ..Facts::default() };
    let bill = generation.bill(Ending::Completed, &facts);
    generation.settle(End { ending: Ending::Completed, status: 200, error_type: "" }, &facts, &bill);
    Arc::clone(&generation.context.arrived.id)
}

/// One attempt.
async fn open(
    client: &Client,
    (plan, credential): (&AttemptPlan, &str),
    version: &str,
    settings: Option<String>,
) -> Result<(WebSocket, Message), Box<AttemptFailure>> {
    let (state, shared) = (&client.state, &client.worker.shared);
    let (target, now) = (state.target(plan.endpoint), shared.clock.unix_seconds());
    let classified = |status: u16, fields: &Fields, body: &[u8]| {
        let failure = classify(status, fields, body, now);
        AttemptFailure::of(end_of(&failure), failure)
    };
    let mut inquiry = Inquiry::with_credential(&client.worker.pool, &target.provider, &state.config.providers, credential, now)
        .ok_or_else(|| AttemptFailure::of(AttemptEnd::Cancelled, seen(FailureKind::Server, "the credential of that session is gone")))?;
    let base = &target.provider.origin.base_path;
    let path = match client.api {
        VoiceApi::Realtime => format!("{base}/realtime?model={}", utf8_percent_encode(&target.upstream_model, IN_QUERY)),
        VoiceApi::Live => {
            let root = base.rsplit_once('/').filter(|(_, last)| last.starts_with("v1")).map_or(&**base, |(root, _)| root);
            format!("{root}/ws/google.ai.generativelanguage.{version}.GenerativeService.BidiGenerateContent")
        }
    };
    let is_beta = client.head.fields.get("openai-beta") == Some(b"realtime=v1")
        || protocols(&client.head).any(|one| one == "openai-beta.realtime-v1");
    inquiry.headers.extend(is_beta.then_some((HeaderName::from_static("openai-beta"), HeaderValue::from_static("realtime=v1"))));
    let cut = || AttemptFailure::of(AttemptEnd::Server(502), seen(FailureKind::Cut, "the connection closed before the session began"));
    let mut socket = inquiry.websocket(&path, MESSAGE_BYTES, shared.config.limits.write_stall).await.map_err(|error| match error {
        NotUpgraded::NotSent(error) => attempt::not_inquired(&error, target),
        NotUpgraded::Handshake(Error::Http(response)) => {
            let fields = Fields::of(response.headers().iter().map(|(name, value)| (name.as_str(), value.as_bytes())));
            classified(response.status().as_u16(), &fields, response.body().as_deref().unwrap_or_default())
        }
        NotUpgraded::Handshake(_) => cut(),
    })?;
    if let Some(settings) = settings {
        socket.send(settings.into()).await.map_err(|_| cut())?;
    }
    let no_headers = Fields::of([]);
    loop {
        match socket.next().await {
            Some(Ok(first @ (Message::Text(_) | Message::Binary(_)))) => {
                let frame = first.clone().into_data();
                if !client.api.read_provider(frame.clone()).is_error {
                    return Ok((socket, first));
                }
                let is_invalid = memchr::memmem::find(&frame, b"invalid_request_error").is_some();
                return Err(classified(if is_invalid { 400 } else { 500 }, &no_headers, &frame));
            }
            Some(Ok(Message::Close(Some(close)))) => {
                let status = if matches!(close.code, CloseCode::Invalid | CloseCode::Policy) { 400 } else { 500 };
                return Err(classified(
                    status,
                    &no_headers,
                    json!({ "error": { "message": close.reason.as_str() } }).to_string().as_bytes(),
                ));
            }
            Some(Ok(Message::Ping(_) | Message::Pong(_) | Message::Frame(_))) => {}
            Some(Ok(Message::Close(None)) | Err(_)) | None => return Err(cut()),
        }
    }
}

/// A person waits for the session to begin.
const TIMEOUT: Duration = Duration::from_secs(10);
const IN_QUERY: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'#').add(b'%').add(b'&').add(b'+').add(b'<').add(b'>');

//! Opens the provider's side of a session. An attempt has succeeded with the provider's first frame, because both vendors report errors after
//! the handshake.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{SinkExt, StreamExt};
use http::{HeaderName, HeaderValue};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde_json::json;
use tidegate_http::Fields;
use tidegate_routing::{AttemptEnd, AttemptPlan};
use tidegate_wire::voice::{Configuration, Transcription, VoiceApi};
use tidegate_wire::{FailureKind, RequestError, classify};
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::{Error, Message};

use super::admission::{Client, Demand, Granted};
use super::client_secret::protocols;
use super::meter::Meter;
use super::relay::{MESSAGE_BYTES, Opened};
use super::settings::{self, Resumption};
use super::transcriber;
use crate::context::Arrived;
use crate::error::EdgeError;
use crate::net::reply::Reply;
use crate::net::websocket::WebSocket;
use crate::pipeline::admit::Admitted;
use crate::pipeline::attempt;
use crate::pipeline::load_shedding::InFlight;
use crate::pipeline::receive::hints_of;
use crate::pipeline::relayed::Relayed;
use crate::provider_client::NotUpgraded;
use crate::records::finished::End;
use crate::traffic::failure::{AttemptDetails, AttemptFailure, end_of, seen};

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

#[expect(clippy::result_large_err, reason = "it is returned once for each session")]
pub(super) async fn connect(client: &Arc<Client>, arrived: Arrived, mut asked: Asked) -> Result<Opened, Rejected> {
    let state = &client.state;
    let shared = &client.worker.shared;
    let admitted = async {
        let model = client.model(&asked.model)?;
        client.note_name(model, client.only_model.as_deref().unwrap_or(&asked.model));
        let (principal, account) = client.holder()?;
        let resumed = asked.settings.as_mut().map(|settings| Resumption::take(client, &principal, settings)).transpose()?.flatten();
        let gone = || {
            RequestError::invalid(
                "setup.sessionResumption.handle",
                "the provider of that session is no longer available. Start a new session",
            )
        };
        let endpoint = resumed.as_ref().map(|resumed| state.endpoint_by_id(resumed.endpoint).ok_or_else(gone)).transpose()?;
        let place = InFlight::take(&shared.load.in_flight, shared.config.limits.requests_in_flight, &shared.load.memory)?;
        let granted = client.admit(Demand { model, endpoint, context_tokens: 0 }, &arrived.id).await?;
        Ok::<_, EdgeError>((resumed, place, hints_of(&client.head.fields, &account, &client.state)?, granted))
    };
    let (resumed, place, hints, granted) = admitted.await.map_err(|error| {
        shared.rejected(&arrived, client.credential.principal(shared).ok().as_deref(), Some(&asked.model), &error);
        Rejected::Before(error)
    })?;
    let principal = Arc::clone(&granted.principal);
    let account = Arc::clone(&granted.account);
    let permit = granted.admitted.permit;
    let mut relayed = client.begin(granted, arrived, hints, 0, place);
    let error = loop {
        let attempt = match relayed.attempt().await {
            Ok(attempt) => attempt,
            Err(error) => break error,
        };
        let (frame, transcription) = match first_frame(client, asked.settings.clone(), &attempt).await {
            Ok(prepared) => prepared,
            Err(error) => {
                relayed.end_attempt(AttemptEnd::Cancelled, AttemptDetails::default());
                break error;
            }
        };
        let credential = resumed.as_ref().map_or(&**state.credential_name(attempt.credential), |resumed| &resumed.credential).to_owned();
        let settings_bytes = frame.as_ref().map_or(0, String::len);
        let opening = Box::pin(open(client, &relayed, &attempt, &credential, asked.version, frame));
        let timed_out =
            |_| Err(AttemptFailure::of(AttemptEnd::FirstTokenTimeout, seen(FailureKind::Timeout, "the session did not begin in time")));
        match tokio::time::timeout(attempt.first_token_timeout.min(TIMEOUT), opening).await.unwrap_or_else(timed_out) {
            Ok((socket, first)) => {
                let mut meter = Meter::new(Arc::clone(client), Arc::clone(&principal), attempt, &relayed);
                transcription.into_iter().for_each(|change| meter.transcriber.request(None, change));
                meter.count_text(settings_bytes);
                // The first turn takes the session's reservation, unless that lacks the limits of its provider.
                if !account.limits.as_ref().is_some_and(|limits| limits.names_providers())
                    && let Ok(route) = client.plan(&principal, &account, meter.demand())
                {
                    let admitted = Admitted { permit, route, held: relayed.generation.take_reservation(), guard: None };
                    meter.take_over(Granted { principal, account, model: attempt.model, admitted });
                }
                relayed.responded();
                relayed.end_attempt(
                    AttemptEnd::Success,
                    AttemptDetails { status: Some(101), is_handshake: true, ..AttemptDetails::default() },
                );
                relayed.settle(End::COMPLETED, None);
                return meter
                    .reserve_ahead()
                    .await
                    .map(|()| Opened { socket, first, meter, credential, rejected_event: None })
                    .map_err(Rejected::Before);
            }
            Err(failure) => relayed.failed(attempt, failure),
        }
    };
    Err(Rejected::Recorded(relayed.reject(&error), error))
}

async fn first_frame(
    client: &Client,
    settings: Option<Configuration>,
    attempt: &AttemptPlan,
) -> Result<(Option<String>, Option<Transcription<Demand>>), EdgeError> {
    let Some(mut settings) = settings else { return Ok((None, None)) };
    settings::prepare(client, &mut settings, attempt)?;
    let transcription = transcriber::admit(client, &mut settings, attempt).await?;
    Ok((Some(settings.to_json()), Some(transcription)))
}

/// One attempt.
async fn open(
    client: &Client,
    relayed: &Relayed,
    plan: &AttemptPlan,
    credential: &str,
    version: &str,
    settings: Option<String>,
) -> Result<(WebSocket, Message), Box<AttemptFailure>> {
    let shared = &client.worker.shared;
    let target = client.state.target(plan.endpoint);
    let now = shared.clock.unix_seconds();
    let classified = |status: u16, fields: &Fields, body: &[u8]| {
        let failure = classify(status, fields, body, now).meant_by(&target.provider.info);
        AttemptFailure::of(end_of(&failure), failure)
    };
    let mut http_client = relayed.http_client(plan, credential)?;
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
    http_client.headers.extend(is_beta.then_some((HeaderName::from_static("openai-beta"), HeaderValue::from_static("realtime=v1"))));
    let cut = || AttemptFailure::of(AttemptEnd::Server(502), seen(FailureKind::Cut, "the connection closed before the session began"));
    let mut socket = http_client.websocket(&path, MESSAGE_BYTES, shared.config.limits.write_stall).await.map_err(|error| match error {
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

//! Passes the frames of a session in both directions. A frame is sent before the next one is read, so a slow side slows the other down.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{SinkExt, StreamExt};
use serde_json::json;
use tidegate_wire::voice::{ClientFrame, Configuration, Transcription, VoiceApi};
use tidegate_wire::{Api, ClientApi, ErrorType, RequestError};
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::{Message, Utf8Bytes};

use super::meter::Meter;
use super::settings::{self, Resumption};
use super::transcriber;
use crate::error::EdgeError;
use crate::net::websocket::{WebSocket, send_text};
use crate::pipeline::session::{Closing, Incoming, Session};

/// The provider's side of a session.
pub(super) struct Opened {
    pub(super) socket: WebSocket,
    /// The provider's first frame, which the client is still to get.
    pub(super) first: Message,
    pub(super) meter: Meter,
    /// The name of the provider's credential.
    pub(super) credential: String,
    /// The ID of the client's event that ends the session.
    pub(super) rejected_event: Option<String>,
}

pub(super) async fn relay(mut session: Session, mut opened: Opened) {
    let Err(closing) = opened.run(&mut session).await;
    let api = opened.meter.client.api;
    let event_id = opened.rejected_event.take();
    tokio::join!(session.close(closing, |error| error_event(api, error, event_id)), opened.finish());
}

impl Opened {
    async fn run(&mut self, session: &mut Session) -> Result<Infallible, Closing> {
        let api = self.meter.client.api;
        let mut has_warned = false;
        let first = std::mem::replace(&mut self.first, Message::Close(None));
        self.forward_to_client(first, session).await?;
        loop {
            tokio::select! {
                incoming = session.next() => match incoming? {
                    Incoming::Frame(frame, _room) => self.forward_to_provider(frame, session).await?,
                    Incoming::Tick => {
                        if let Some(left) = session.time_left().filter(|_| api == VoiceApi::Live && !std::mem::replace(&mut has_warned, true)) {
                            session.send(json!({ "goAway": { "timeLeft": format!("{}s", left.as_secs()) } }).to_string().into()).await?;
                        }
                    }
                },
                message = self.socket.next() => match message {
                    Some(Ok(message @ (Message::Text(_) | Message::Binary(_)))) => self.forward_to_client(message, session).await?,
                    Some(Ok(Message::Close(frame))) => {
                        if frame.as_ref().is_some_and(|frame| matches!(frame.code, CloseCode::Error | CloseCode::Restart | CloseCode::Again)) {
                            self.meter.cut();
                        }
                        return Err(Closing::Relayed(frame));
                    }
                    Some(Ok(Message::Ping(_) | Message::Pong(_) | Message::Frame(_))) => {}
                    Some(Err(_)) | None => {
                        self.meter.cut();
                        return Err(lost());
                    }
                },
            }
        }
    }

    async fn forward_to_provider(&mut self, frame: Bytes, session: &mut Session) -> Result<(), Closing> {
        self.meter.check_policy().map_err(Closing::Failed)?;
        let (checked, error) = match self.check(frame.clone()).await {
            Ok((checked, error)) => (Some(checked), error),
            Err(error) => (None, Some(error)),
        };
        if let Some(error) = error {
            let event_id = VoiceApi::event_id(frame.clone());
            // A client goes on after an error. Its model must not speak without its instructions, nor miss what is said.
            let ends_session = checked.is_none() && (Configuration::instructs(frame) || !self.meter.is_reserved());
            // Gemini Live has no event for an error.
            let Some(event) = error_event(self.meter.client.api, &error, event_id.clone()).filter(|_| !ends_session) else {
                self.rejected_event = event_id;
                return Err(Closing::Failed(error));
            };
            session.send(event.into()).await?;
        }
        let Some(checked) = checked else { return Ok(()) };
        send_text(&mut self.socket, checked).await.map_err(|_| lost())
    }

    /// The frame for the provider, and the error of a part that was taken out of it.
    async fn check(&mut self, frame: Bytes) -> Result<(Utf8Bytes, Option<EdgeError>), EdgeError> {
        let client = Arc::clone(&self.meter.client);
        let kind = settings::read(&client, frame.clone()).await?;
        let ClientFrame::Configure(mut configuration) = kind else {
            let not_text = |_| RequestError::of(ErrorType::InvalidRequest, "a message must be JSON in UTF-8");
            let text = Utf8Bytes::try_from(frame).map_err(not_text)?;
            return self.meter.admit(&kind, text.len()).await.map(|()| (text, None));
        };
        if client.api == VoiceApi::Live {
            return Err(RequestError::invalid("setup", "only the first message may be `setup`").into());
        }
        settings::prepare(&client, &mut configuration, &self.meter.attempt)?;
        self.meter.admit(&ClientFrame::Input, frame.len()).await?;
        let admitted = transcriber::admit(&client, &mut configuration, &self.meter.attempt).await;
        let (change, rejected) = match admitted {
            Ok(change) => (change, None),
            Err(error) => {
                configuration.remove_transcription();
                (Transcription::Unchanged, Some(error))
            }
        };
        self.meter.transcriber.request(VoiceApi::event_id(frame), change);
        Ok((configuration.to_json().into(), rejected))
    }

    async fn forward_to_client(&mut self, mut message: Message, session: &mut Session) -> Result<(), Closing> {
        let Meter { client, attempt, principal, .. } = &self.meter;
        let mut frame = client.api.read_provider(message.clone().into_data());
        if let Some(handle) = frame.handle.take() {
            let resumption = Resumption { endpoint: client.state.target(attempt.endpoint).id, credential: self.credential.clone(), handle };
            let mut update = tidegate_json::tree(&message.into_data(), MAX_VALUES).map_err(|_| lost())?;
            update["sessionResumptionUpdate"]["newHandle"] = resumption.seal(client, principal).into();
            message = Message::binary(update.to_string());
        }
        self.meter.observe(frame).await;
        session.send(message).await?;
        self.meter.reserve_ahead().await.map_err(Closing::Failed)
    }

    /// Waits for the usage of a response that is still running, because the provider bills it.
    async fn finish(mut self) {
        let api = self.meter.client.api;
        let wait = async {
            if self.meter.is_responding() && api == VoiceApi::Realtime {
                self.socket.send(r#"{"type":"response.cancel"}"#.into()).await.ok()?;
            }
            while self.meter.is_waiting() {
                let message = self.socket.next().await?.ok()?;
                self.meter.observe(api.read_provider(message.into_data())).await;
            }
            self.socket.close(None).await.ok()
        };
        // The meter estimates what has not come by then.
        let _ = tokio::time::timeout(USAGE_TIMEOUT, wait).await;
    }
}

/// The event for an error, in an API that has one.
fn error_event(api: VoiceApi, error: &EdgeError, clients_event: Option<String>) -> Option<String> {
    let body = (api == VoiceApi::Realtime).then(|| error.plain_fault(false).with_body(|body| Api::Responses.error_json(body)))?;
    let mut error = tidegate_json::tree(&body, MAX_VALUES).ok()?["error"].take();
    error["event_id"] = clients_event.into();
    Some(json!({ "type": "error", "event_id": format!("event_{:016x}", fastrand::u64(..)), "error": error }).to_string())
}

fn lost() -> Closing {
    let message = "The connection to the provider was lost. Open a new session.".to_owned();
    Closing::Failed(EdgeError::Policy { error_type: ErrorType::ProviderUnavailable, reason: "provider_disconnected", message })
}

/// OpenAI takes 15 MiB of audio in one event.
pub(super) const MESSAGE_BYTES: usize = 16 << 20;
const USAGE_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_VALUES: usize = 10_000;

//! Passes the frames of a session in both directions. A frame is sent before the next one is read, so a slow side slows the other down.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{SinkExt, StreamExt};
use serde_json::json;
use tidegate_wire::voice::{ClientFrame, VoiceApi};
use tidegate_wire::{Api, ErrorType, RequestError};
use tokio_tungstenite::tungstenite::{Message, Utf8Bytes};

use super::meter::Meter;
use super::settings::{self, Resumption};
use crate::error::EdgeError;
use crate::net::websocket::WebSocket;
use crate::pipeline::session::{Closing, Incoming, Session};

/// The provider's side of a session.
pub(super) struct Opened {
    pub(super) socket: WebSocket,
    /// The provider's first frame, which the client is still to get.
    pub(super) first: Message,
    pub(super) meter: Meter,
    /// The name of the provider's credential.
    pub(super) credential: String,
}

pub(super) async fn relay(mut session: Session, mut opened: Opened) {
    let Err(closing) = opened.run(&mut session).await;
    let api = opened.meter.client.api;
    tokio::join!(session.close(closing, |error| error_event(api, error)), opened.finish());
}

impl Opened {
    async fn run(&mut self, session: &mut Session) -> Result<Infallible, Closing> {
        let (api, mut has_warned) = (self.meter.client.api, false);
        let first = std::mem::replace(&mut self.first, Message::Close(None));
        self.forward_to_client(first, session).await?;
        loop {
            tokio::select! {
                incoming = session.next() => match incoming? {
                    Incoming::Frame(frame) => match self.check(frame).await {
                        Ok(frame) => self.socket.send(Message::Text(frame)).await.map_err(|_| lost())?,
                        // Gemini Live has no event for an error.
                        Err(error) => session.send(error_event(api, &error).ok_or(Closing::Failed(error))?.into()).await?,
                    },
                    Incoming::Tick => {
                        if let Some(left) = session.time_left().filter(|_| api == VoiceApi::Live && !std::mem::replace(&mut has_warned, true)) {
                            session.send(json!({ "goAway": { "timeLeft": format!("{}s", left.as_secs()) } }).to_string().into()).await?;
                        }
                    }
                },
                message = self.socket.next() => match message {
                    Some(Ok(message @ (Message::Text(_) | Message::Binary(_)))) => self.forward_to_client(message, session).await?,
                    Some(Ok(Message::Close(frame))) => return Err(Closing::Relayed(frame)),
                    Some(Ok(Message::Ping(_) | Message::Pong(_) | Message::Frame(_))) => {}
                    Some(Err(_)) | None => return Err(lost()),
                },
            }
        }
    }

    /// The frame for the provider.
    async fn check(&mut self, frame: Bytes) -> Result<Utf8Bytes, EdgeError> {
        match settings::read(&self.meter.client, frame.clone()).await? {
            ClientFrame::Input => {}
            ClientFrame::Respond => self.meter.request().await?,
            ClientFrame::Configure(_) if self.meter.client.api == VoiceApi::Live => {
                return Err(RequestError::invalid("setup", "only the first message may be `setup`").into());
            }
            ClientFrame::Configure(configuration) => {
                let (frame, transcriber) = settings::prepare(&self.meter.client, configuration, &self.meter.attempt)?;
                self.meter.transcriber = transcriber.or(self.meter.transcriber);
                return Ok(frame.into());
            }
        }
        Utf8Bytes::try_from(frame).map_err(|_| RequestError::of(ErrorType::InvalidRequest, "a message must be JSON in UTF-8").into())
    }

    async fn forward_to_client(&mut self, mut message: Message, session: &mut Session) -> Result<(), Closing> {
        let Meter { client, attempt, payer, .. } = &self.meter;
        let mut frame = client.api.read_provider(message.clone().into_data());
        if let Some(handle) = frame.handle.take() {
            let resumption = Resumption { endpoint: client.state.target(attempt.endpoint).id, credential: self.credential.clone(), handle };
            let mut update = tidegate_json::tree(&message.into_data(), MAX_VALUES).map_err(|_| lost())?;
            update["sessionResumptionUpdate"]["newHandle"] = resumption.seal(client, &payer.0).into();
            message = Message::binary(update.to_string());
        }
        self.meter.observe(frame).await;
        session.send(message).await?;
        self.meter.reserve().await.map_err(Closing::Failed)
    }

    /// Waits for the usage of a response that is still running, because the provider bills it.
    async fn finish(mut self) {
        let api = self.meter.client.api;
        let wait = async {
            if self.meter.is_waiting() && api == VoiceApi::Realtime {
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
pub(super) fn error_event(api: VoiceApi, error: &EdgeError) -> Option<String> {
    let body = (api == VoiceApi::Realtime).then(|| error.plain_fault(false).with_body(|body| body.to_json(Api::Responses)))?;
    Some(format!(r#"{{"type":"error","event_id":"event_{:016x}",{}"#, fastrand::u64(..), String::from_utf8_lossy(&body[1..])))
}

fn lost() -> Closing {
    let message = "The connection to the provider was lost. Open a new session.".to_owned();
    Closing::Failed(EdgeError::Policy { error_type: ErrorType::ProviderUnavailable, reason: "provider_disconnected", message })
}

/// OpenAI takes 15 MiB of audio in one event.
pub(super) const MESSAGE_BYTES: usize = 16 << 20;
const USAGE_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_VALUES: usize = 10_000;

//! Voice sessions: OpenAI's Realtime API and Gemini Live, each relayed to a provider of the same API.
//!
//! | module | what it does |
//! |---|---|
//! | `admission` | admits the session and then each turn, by the sequence that all requests pass |
//! | `connect` | chooses the provider by health, with failover until its first frame |
//! | `relay` | passes frames in both directions |
//! | `settings` | checks the frames that configure a session |
//! | `meter` | keeps a turn reserved, and follows which turns are running |
//! | `transcriber` | follows which model transcribes the input |
//! | `turn` | the attempt and the record of one turn |
//! | `client_secret` | the short-lived tokens of browsers |
//!
//! A session has a record of its own, which costs nothing. Each turn has another.

mod admission;
pub(crate) mod client_secret;
mod connect;
mod meter;
mod relay;
mod sealed;
mod settings;
mod transcriber;
mod turn;

use std::sync::Arc;
use std::time::Duration;

use http::HeaderValue;
use http::header::SEC_WEBSOCKET_PROTOCOL;
use serde_json::json;
use tidegate_runtime::paths::parameter;
use tidegate_wire::voice::{ClientFrame, Configuration, VoiceApi};
use tidegate_wire::{Api, RequestError};

use self::admission::Client;
use self::connect::{Asked, Rejected, connect};
use self::relay::{MESSAGE_BYTES, relay};
use crate::context::Arrived;
use crate::error::EdgeError;
use crate::net::reply::Reply;
use crate::net::request::{ConnectionInfo, Request};
use crate::net::websocket::Handshake;
use crate::pipeline::rejection::rejection;
use crate::pipeline::session::{Closing, Incoming, Session};
use crate::worker::Worker;

/// `GET /realtime`. The provider is connected first, so that a failure is an HTTP error.
pub(crate) async fn realtime(
    worker: &Arc<Worker>,
    connection: &ConnectionInfo,
    arrived: Arrived,
    request: Request,
) -> Result<Reply, EdgeError> {
    let handshake = Handshake::of(&request)?;
    let arrived = Arrived { api: Api::Realtime, ..arrived };
    let is_browser = client_secret::protocols(&request.head).any(|protocol| protocol == "realtime");
    let named = ["model", "deployment"].iter().find_map(|name| parameter(request.head.query(), name));
    let (client, settings) = client(VoiceApi::Realtime, worker, connection, &arrived, request)?;
    let mut settings = settings
        .map(|session| Configuration::new(VoiceApi::Realtime, json!({ "type": "session.update", "session": session })))
        .transpose()?;
    let model = named.or_else(|| settings.as_mut()?.model().cloned());
    let id = Arc::clone(&arrived.id);
    let model = model.ok_or(EdgeError::MissingParameter { name: "model" })?;
    let opened = match Box::pin(connect(&client, arrived, Asked { model, settings, version: "" })).await {
        Ok(opened) => opened,
        Err(Rejected::Before(error)) => return Err(error),
        Err(Rejected::Recorded(reply, _)) => return Ok(reply),
    };
    let mut reply = handshake.accept(MESSAGE_BYTES, client.room()?, move |socket| {
        relay(Session::new(Arc::clone(&client.worker), client.credential.clone(), socket), opened)
    });
    reply.headers.extend(is_browser.then_some((SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static("realtime"))));
    Ok(reply.with_id(&id))
}

/// Gemini Live names its model in the first frame, so the provider is chosen after the handshake.
pub(crate) fn live(
    version: &str,
    worker: &Arc<Worker>,
    connection: &ConnectionInfo,
    arrived: Arrived,
    request: Request,
) -> Result<Reply, EdgeError> {
    let unknown = || RequestError::invalid("version", "Gemini Live has the versions v1, v1beta and v1alpha");
    let version = ["v1", "v1beta", "v1alpha"].into_iter().find(|known| *known == version).ok_or_else(unknown)?;
    let handshake = Handshake::of(&request)?;
    let arrived = Arrived { api: Api::Realtime, ..arrived };
    let (client, settings) = client(VoiceApi::Live, worker, connection, &arrived, request)?;
    let mut fields = settings.iter().filter_map(serde_json::Value::as_object).flat_map(serde_json::Map::keys);
    if let Some(name) = fields.find(|name| !matches!(name.as_str(), "type" | "model")) {
        let message =
            format!("the client secret has `{name:.64}`, a setting of the Realtime API. One for Gemini Live can only name a `model`");
        return Err(RequestError::invalid("session", message).into());
    }
    let id = Arc::clone(&arrived.id);
    let stamp = arrived.stamp();
    let reply = handshake.accept(MESSAGE_BYTES, client.room()?, move |socket| async move {
        let mut session = Session::new(Arc::clone(&client.worker), client.credential.clone(), socket);
        let id = Arc::clone(&arrived.id);
        let opened = match setup(&client, &mut session).await {
            Ok(Ok((model, settings))) => Box::pin(connect(&client, arrived, Asked { model, settings: Some(settings), version })).await,
            Ok(Err(error)) => Err(Rejected::Before(error.into())),
            Err(closing) => return session.close(closing, |_| None).await,
        };
        let error = match opened {
            Ok(opened) => return relay(session, opened).await,
            Err(Rejected::Recorded(_, error)) => error,
            Err(Rejected::Before(error)) => {
                rejection(&client.worker.shared, Some(Api::Realtime), &error, &id, stamp);
                error
            }
        };
        session.close(Closing::Failed(error), |_| None).await;
    });
    Ok(reply.with_id(&id))
}

/// The client, and the settings that its client secret has.
fn client(
    api: VoiceApi,
    worker: &Arc<Worker>,
    connection: &ConnectionInfo,
    arrived: &Arrived,
    Request { head, .. }: Request,
) -> Result<(Arc<Client>, Option<serde_json::Value>), EdgeError> {
    let found = client_secret::credential(&worker.shared, &head, connection).and_then(|found| found.0.admit(worker, &head).map(|_| found));
    let (credential, settings) = found.inspect_err(|error| worker.shared.rejected(arrived, None, None, error))?;
    let only_model = settings.as_ref().and_then(|session| session["model"].as_str()).map(str::to_owned);
    Ok((
        Arc::new(Client {
            api,
            worker: Arc::clone(worker),
            state: worker.shared.state.load_full(),
            credential,
            address: connection.client,
            head,
            only_model,
            names: Default::default(),
        }),
        settings,
    ))
}

/// The first frame of Gemini Live, and its model.
async fn setup(client: &Client, session: &mut Session) -> Result<Result<(String, Configuration), RequestError>, Closing> {
    let first = async {
        loop {
            if let Incoming::Frame(frame, _) = session.next().await? {
                return Ok(frame);
            }
        }
    };
    let missing = || RequestError::invalid("setup", "the first message must be `setup` with a `model`, within 10 s");
    let Ok(frame) = tokio::time::timeout(SETUP_TIMEOUT, first).await else { return Ok(Err(missing())) };
    Ok(settings::read(client, frame?).await.and_then(|frame| match frame {
        ClientFrame::Configure(mut settings) => Ok((settings.model().ok_or_else(missing)?.clone(), settings)),
        ClientFrame::Audio | ClientFrame::Input | ClientFrame::Respond => Err(missing()),
    }))
}

const SETUP_TIMEOUT: Duration = Duration::from_secs(10);

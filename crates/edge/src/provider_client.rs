//! The HTTP client for all that is not inference: a provider's model list, its metrics, a token count, an MCP message, a pass-through call or
//! a WebSocket.

mod signed;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderName, HeaderValue, Method, Uri};
use secrecy::ExposeSecret;
use serde_json::Value;
use tidegate_http::ResponseHead;
use tokio_tungstenite::tungstenite::{self, client::IntoClientRequest};

pub(crate) use self::signed::Signed;
use crate::active_config::services::Service;
use crate::active_config::state::{Credential, Provider};
use crate::config::{CredentialConfig, ProviderConfig};
use crate::net::io::GuardedIo;
use crate::net::upgrade::Io;
use crate::net::upstream::{ConnectionPool, Origin, Outgoing, ResponseBody, SegmentBody, SendError, connect_for_upgrade};
use crate::net::websocket::{self, WebSocket};
use crate::provider_headers::{self, Caller};

const TIMEOUT: Duration = Duration::from_secs(10);
/// OpenRouter's list of models, the longest, has about 1 MB.
const MAX_RESPONSE: usize = 16 * 1024 * 1024;

/// Asks with one credential, over the same kind of connection as a model's requests.
pub(crate) struct ProviderClient<'a> {
    pool: &'a Arc<ConnectionPool>,
    pub(crate) provider: &'a Provider,
    credential: Credential,
    /// Unix seconds.
    now: u64,
    /// Sent besides those of the provider.
    pub(crate) headers: Vec<(HeaderName, HeaderValue)>,
    /// The request that it calls for, if there is one.
    pub(crate) caller: Option<Caller<'a>>,
    pub(crate) timeout: Duration,
    /// [`ProviderClient::open`] calls it once it has a connection.
    pub(crate) on_sent: Option<OnSent>,
}

pub(crate) type OnSent = Arc<dyn Fn() + Send + Sync>;

/// Why a request got no response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotSent {
    #[error("{0}")]
    Unprepared(String),
    #[error("identity: {0}")]
    WithoutToken(String),
    #[error("{}{}", if .0.is_certificate_rejected() { "the client certificate is rejected: " } else { "" }, .0)]
    Failed(#[from] SendError),
}

/// Why there is no WebSocket.
pub(crate) enum NotUpgraded {
    NotSent(NotSent),
    Handshake(tungstenite::Error),
}

impl<'a> ProviderClient<'a> {
    pub(crate) fn new(
        pool: &'a Arc<ConnectionPool>,
        provider: &'a Provider,
        credential: &CredentialConfig,
        now: u64,
    ) -> Result<Self, String> {
        Ok(Self {
            pool,
            provider,
            credential: Credential::of(credential, &provider.info)?,
            now,
            headers: Vec::new(),
            caller: None,
            timeout: TIMEOUT,
            on_sent: None,
        })
    }

    pub(crate) fn of_service(pool: &'a Arc<ConnectionPool>, service: &'a Service, now: u64) -> Result<Self, String> {
        Self::new(pool, &service.provider, service.config.provider.credentials.first().ok_or("it has no credential")?, now)
    }

    /// With the provider's first credential. `providers` is the configuration that it was compiled from.
    pub(crate) fn of(pool: &'a Arc<ConnectionPool>, provider: &'a Provider, providers: &[ProviderConfig], now: u64) -> Option<Self> {
        let config = providers.iter().find(|config| config.info.slug == provider.info.slug)?;
        Self::new(pool, provider, config.credentials.first()?, now).ok()
    }

    /// With the provider's credential of this name.
    pub(crate) fn with_credential(
        pool: &'a Arc<ConnectionPool>,
        provider: &'a Provider,
        providers: &[ProviderConfig],
        name: &str,
        now: u64,
    ) -> Option<Self> {
        let config = providers.iter().find(|config| config.info.slug == provider.info.slug)?;
        Self::new(pool, provider, config.credentials.iter().find(|credential| credential.name == name)?, now).ok()
    }

    /// Opens a WebSocket at `path`, which is from the root of the host. A write fails when the provider takes nothing for `write_stall`.
    pub(crate) async fn websocket(&self, path: &str, message_bytes: usize, write_stall: Duration) -> Result<WebSocket, NotUpgraded> {
        let origin = &self.provider.origin;
        let prepared = async {
            let outgoing = self.prepare(Method::GET, path, None)?;
            let Some(identity) = &self.provider.identity else { return Ok(outgoing) };
            let signed = Signed { pool: self.pool, origin, identity, now: &|| self.now };
            signed.with(&*signed.token().await?, &outgoing)
        };
        let Outgoing { uri, headers, .. } = prepared.await.map_err(NotUpgraded::NotSent)?;
        let mut request = format!("ws://{}{uri}", origin.uri_authority).into_client_request().map_err(NotUpgraded::Handshake)?;
        request.headers_mut().extend(headers);
        let io = connect_for_upgrade(origin).await.map_err(|error| NotUpgraded::NotSent(SendError::Connect(error).into()))?;
        let io: Box<dyn Io> = Box::new(GuardedIo::new(io, write_stall));
        let config = websocket::config(message_bytes);
        Ok(tokio_tungstenite::client_async_with_config(request, io, Some(config)).await.map_err(NotUpgraded::Handshake)?.0)
    }

    /// A POST if there is a `body`. `path` is from the root of the host. No error has a secret.
    pub(crate) async fn send(&self, origin: &Arc<Origin>, path: &str, body: Option<Bytes>) -> Result<(ResponseHead, Vec<u8>), String> {
        let method = if body.is_some() { Method::POST } else { Method::GET };
        // Outside of the timeout, so that the error names the token endpoint if that is slow.
        if let Some(identity) = &self.provider.identity {
            identity.token(self.now).await.map_err(|cause| NotSent::WithoutToken(cause).to_string())?;
        }
        let exchange = async {
            let (head, mut body) = self.open(origin, method, path, body).await.map_err(|error| error.to_string())?;
            let mut bytes = Vec::new();
            while let Some(data) = body.data().await {
                bytes.extend_from_slice(&data.map_err(|error| error.to_string())?);
                if bytes.len() > MAX_RESPONSE {
                    return Err(format!("the response to {path} has more than {MAX_RESPONSE} bytes"));
                }
            }
            Ok((head, bytes))
        };
        tokio::time::timeout(self.timeout, exchange)
            .await
            .map_err(|_| format!("no response to {path} within {} s", self.timeout.as_secs_f64()))?
    }

    /// Like [`ProviderClient::send`], but returns at the response's head. The caller limits time and size.
    pub(crate) async fn open(
        &self,
        origin: &Arc<Origin>,
        method: Method,
        path: &str,
        body: Option<Bytes>,
    ) -> Result<(ResponseHead, ResponseBody), NotSent> {
        let outgoing = self.prepare(method, path, body)?;
        let on_sent = || {
            if let Some(on_sent) = &self.on_sent {
                on_sent();
            }
        };
        match &self.provider.identity {
            Some(identity) => Box::pin(Signed { pool: self.pool, origin, identity, now: &|| self.now }.send(&outgoing, &on_sent)).await,
            None => Ok(self.pool.send_reporting(origin, &outgoing, &on_sent).await?),
        }
    }

    /// Without the token of an identity.
    fn prepare(&self, method: Method, path: &str, body: Option<Bytes>) -> Result<Outgoing, NotSent> {
        let separator = if path.contains('?') { '&' } else { '?' };
        let query = self.credential.query.as_ref().map(|query| format!("{separator}{}", query.expose_secret())).unwrap_or_default();
        let uri = Uri::try_from(format!("{path}{query}")).map_err(|_| NotSent::Unprepared(format!("`{path}` is not a path")))?;
        let body = SegmentBody::new(body.into_iter().collect());
        let mut headers = [&self.provider.headers[..], &self.headers].concat();
        headers.extend(self.credential.header.clone());
        provider_headers::add(self.provider, self.caller, &mut headers);
        if headers.iter().all(|(name, _)| name != CONTENT_TYPE) {
            headers.push((CONTENT_TYPE, HeaderValue::from_static("application/json")));
        }
        Ok(Outgoing { method, uri, body, headers })
    }

    /// The JSON of a successful response, as a tree. On the path of a request, read [`ProviderClient::body`] into a type instead.
    pub(crate) async fn json(&self, origin: &Arc<Origin>, path: &str, body: Option<Bytes>) -> Result<Value, String> {
        tidegate_json::tree(&self.body(origin, path, body).await?, MAX_VALUES)
            .map_err(|_| format!("the response to {path} is not JSON, or has more than {MAX_VALUES} values"))
    }

    /// The body of a successful response.
    pub(crate) async fn body(&self, origin: &Arc<Origin>, path: &str, body: Option<Bytes>) -> Result<Vec<u8>, String> {
        let (head, body) = self.send(origin, path, body).await?;
        if !head.status.is_success() {
            return Err(format!("{path} responds with {}", head.status));
        }
        Ok(body)
    }
}

/// Values and field names in a response. An aggregator's list of models has over 100 for each model.
pub(crate) const MAX_VALUES: usize = 500_000;

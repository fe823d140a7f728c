//! The connections of one worker thread that can take a request, by origin.
//!
//! A connection leads to one backend of a provider, which may be the broken one. So it is retired after a server error, and at a maximum age,
//! which also follows changes in DNS. After any other failure, the next request opens a new one, which is then preferred.

use std::collections::HashMap;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::{Duration, Instant};

use http::Response;
use hyper::body::Incoming;
use parking_lot::Mutex;
use thiserror::Error;
use tidegate_http::{Fields, ResponseHead};
use tidegate_runtime::Tasks;
use tidegate_runtime::tls::ClientCertificate;

use super::body::ResponseBody;
use super::connect::{ConnectError, Connected, connect};
use super::http1::{self, Broken, NoResponse};
use super::http2;
use super::origin::Origin;
use super::outgoing::Outgoing;
use crate::shortage::Shortage;

/// Why a request got no response head.
#[derive(Debug, Error)]
pub enum SendError {
    /// No connection; the provider has not seen the request.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The connection broke before the response head.
    #[error("the connection closed before the response: {0}")]
    Broken(#[from] Broken),
}

impl SendError {
    /// Whether the provider has rejected our certificate, or demands one. That is a fault of the account, and no outage.
    pub fn is_certificate_rejected(&self) -> bool {
        ClientCertificate::is_rejection(self)
    }

    /// The cause, if it lies with this machine. Such an error never counts against a provider.
    pub fn shortage(&self) -> Option<Shortage> {
        match self {
            Self::Connect(error) => error.shortage,
            Self::Broken(_) => None,
        }
    }
}

/// Connections of one worker. The mutex is only contended when the runtime is shared; it is never held across an await.
pub struct ConnectionPool {
    /// Owns the tasks that drive the connections.
    tasks: Tasks,
    origins: Mutex<HashMap<u32, Connections>>,
}

#[derive(Default)]
struct Connections {
    /// Most recently used last: the busy ones stay warm, the others expire.
    http1: Vec<Idle>,
    /// Busy and idle ones. A request takes the first that has room, so that the last ones expire.
    http2: Vec<Multiplexed>,
    /// See [`ConnectionPool::distrust`].
    is_distrusted: bool,
}

struct Multiplexed {
    connection: http2::Connection,
    /// When it was last seen with a request.
    used: Instant,
    opened: Instant,
    origin: Arc<Origin>,
}

struct Idle {
    connection: http1::Connection,
    since: Instant,
    expires_after: Duration,
}

/// The pool to which an HTTP/1.1 connection in use returns; see [`ResponseBody`] for when.
pub(super) struct PoolReturn {
    pool: Arc<ConnectionPool>,
    origin: Arc<Origin>,
}

impl std::fmt::Debug for PoolReturn {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("PoolReturn").field("provider", &self.origin.provider).finish_non_exhaustive()
    }
}

impl ConnectionPool {
    pub fn new(tasks: Tasks) -> Arc<Self> {
        Arc::new(Self { tasks, origins: Mutex::default() })
    }

    /// Sends a request and waits for the response head. Dropping the future closes the connection it used.
    pub async fn send(self: &Arc<Self>, origin: &Arc<Origin>, outgoing: &Outgoing) -> Result<(ResponseHead, ResponseBody), SendError> {
        self.send_reporting(origin, outgoing, &|| ()).await
    }

    /// The same, and calls `on_sent` once it has a connection.
    pub async fn send_reporting(
        self: &Arc<Self>,
        origin: &Arc<Origin>,
        outgoing: &Outgoing,
        on_sent: &(dyn Fn() + Sync),
    ) -> Result<(ResponseHead, ResponseBody), SendError> {
        let mut rejections = 0;
        let mut needs_fresh = false;
        loop {
            let pooled = if needs_fresh { None } else { self.take(origin) };
            let is_fresh = pooled.is_none();
            let taken = match pooled {
                Some(taken) => taken,
                // Boxed: connecting is rare and its state is large, and every request's future would carry it.
                None => Box::pin(self.open(origin)).await?,
            };
            on_sent();
            match taken {
                // Boxed: its state is larger than that of HTTP/1.1, and every request's future would carry it.
                Taken::Http2(mut stream) => match Box::pin(stream.send(outgoing.http2(origin))).await {
                    Ok(response) => return Ok(http2_response(response, stream)),
                    Err(error) if rejections < MAX_REJECTIONS && http2::was_not_processed(&error) => {
                        stream.retire_connection();
                        rejections += 1;
                    }
                    Err(error) => return Err(Broken::from(error.into_error()).into()),
                },
                Taken::Http1(connection) => {
                    let sent = Instant::now();
                    match connection.send(outgoing.http1(origin)).await {
                        Ok(response) => return Ok(self.http1_response(origin, response)),
                        // The provider closed the connection while it was idle or while we wrote. That says nothing about the provider: one retry
                        // on a fresh connection.
                        Err(NoResponse { heard: false, .. }) if !is_fresh && sent.elapsed() < STALE_WITHIN => needs_fresh = true,
                        // The same for a connection that had died silently.
                        Err(NoResponse { heard: false, error: Broken::Io(error) }) if !is_fresh && error.kind() == ErrorKind::TimedOut => {
                            needs_fresh = true;
                        }
                        Err(NoResponse { error, .. }) => return Err(error.into()),
                    }
                }
            }
        }
    }

    async fn open(&self, origin: &Arc<Origin>) -> Result<Taken, ConnectError> {
        Ok(match connect(origin, &self.tasks).await? {
            Connected::Http1(connection) => Taken::Http1(connection),
            Connected::Http2(connection) => {
                let stream = connection.stream();
                let now = Instant::now();
                let multiplexed = Multiplexed { connection, used: now, opened: now, origin: Arc::clone(origin) };
                self.origins.lock().entry(origin.id).or_default().http2.insert(0, multiplexed);
                Taken::Http2(stream)
            }
        })
    }

    /// An attempt has failed, and the other connections may lead to the same backend. So the next request opens a new one.
    #[cold]
    pub fn distrust(&self, origin: &Origin) {
        if let Some(connections) = self.origins.lock().get_mut(&origin.id) {
            connections.is_distrusted = true;
        }
    }

    /// Drops connections that have been idle for too long or were closed. Called now and then by the worker.
    pub fn sweep(&self, now: Instant) {
        self.origins.lock().retain(|_, connections| {
            connections
                .http1
                .retain_mut(|idle| now.saturating_duration_since(idle.since) < idle.expires_after && idle.connection.is_alive());
            let mut idle = 0;
            connections.http2.retain_mut(|Multiplexed { connection, used, opened, origin }| {
                // Its streams keep it open until they end.
                if connection.is_closed() || now.saturating_duration_since(*opened) >= MAX_AGE {
                    return false;
                }
                if !connection.is_idle() {
                    *used = now;
                    return true;
                }
                idle += 1;
                idle <= origin.idle_connections && now.saturating_duration_since(*used) < origin.idle_timeout
            });
            !connections.http1.is_empty() || !connections.http2.is_empty()
        });
    }

    /// Number of idle connections.
    pub fn idle(&self) -> usize {
        let idle = |of: &Connections| of.http1.len() + of.http2.iter().filter(|one| one.connection.is_idle()).count();
        self.origins.lock().values().map(idle).sum()
    }

    fn http1_response(
        self: &Arc<Self>,
        origin: &Arc<Origin>,
        (head, mut body): (ResponseHead, http1::Body),
    ) -> (ResponseHead, ResponseBody) {
        if head.status.is_server_error() {
            body.retire_connection();
        }
        (head, ResponseBody::http1(body, PoolReturn { pool: Arc::clone(self), origin: Arc::clone(origin) }))
    }

    fn take(&self, origin: &Origin) -> Option<Taken> {
        let mut origins = self.origins.lock();
        let connections = origins.get_mut(&origin.id)?;
        if connections.is_distrusted {
            connections.is_distrusted = false;
            return None;
        }
        if let Some(one) = connections.http2.iter_mut().find(|one| one.connection.has_room()) {
            one.used = Instant::now();
            return Some(Taken::Http2(one.connection.stream()));
        }
        while let Some(mut idle) = connections.http1.pop() {
            if idle.connection.is_alive() {
                return Some(Taken::Http1(idle.connection));
            }
        }
        None
    }
}

enum Taken {
    Http1(http1::Connection),
    Http2(http2::Stream),
}

fn http2_response(response: Response<Incoming>, stream: http2::Stream) -> (ResponseHead, ResponseBody) {
    let (parts, body) = response.into_parts();
    if parts.status.is_server_error() {
        stream.retire_connection();
    }
    let fields = parts.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
    (ResponseHead { status: parts.status, fields: Box::new(Fields::of(fields)) }, ResponseBody::http2(body, stream))
}

impl PoolReturn {
    /// Returns the connection to the pool. Whether it is still open is checked when it is taken again.
    pub(super) fn give_back(self, connection: http1::Connection) {
        let Self { pool, origin } = self;
        let now = Instant::now();
        let mut origins = pool.origins.lock();
        let connections = origins.entry(origin.id).or_default();
        if connections.http1.len() < origin.idle_connections && now.saturating_duration_since(connection.opened) < MAX_AGE {
            connections.http1.push(Idle { connection, since: now, expires_after: origin.idle_timeout });
        }
    }
}

/// When the provider has closed a kept-alive connection, the request fails at once; a later break is a failure of the request itself.
const STALE_WITHIN: Duration = Duration::from_secs(1);

/// A handshake every few minutes costs nothing that can be measured.
const MAX_AGE: Duration = Duration::from_secs(300);
/// A request is sent again this often after an HTTP/2 server has rejected it unread.
const MAX_REJECTIONS: u32 = 5;

#[cfg(test)]
mod tests;

//! HTTP/2 to a provider: a connection that several requests share.
//!
//! A provider allows only so many streams on a connection, often a hundred, and hyper lets a further request wait until one of them ends. An
//! agent's response takes minutes. So streams are counted here, and the pool opens another connection when all are full.

use std::error::Error;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http::{Request, Response};
use hyper::body::Incoming;
use hyper::client::conn::TrySendError;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use parking_lot::Mutex;
use tidegate_runtime::Tasks;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::runtime::Handle;

use super::segments::SegmentBody;

/// An open connection.
pub(super) struct Connection {
    sender: SendRequest<SegmentBody>,
    /// Whether it takes no further request. Has one more reference for each [`Stream`].
    is_retired: Arc<AtomicBool>,
    /// How many streams the provider allows now.
    allowed: Box<dyn Fn() -> usize + Send>,
}

/// The place of one request on a connection, until it is dropped.
#[derive(Debug)]
pub(super) struct Stream {
    sender: SendRequest<SegmentBody>,
    is_retired: Arc<AtomicBool>,
}

impl Connection {
    /// Begins to speak HTTP/2 on `socket`.
    pub(super) async fn open<S>(socket: S, tasks: &Tasks) -> Result<Self, hyper::Error>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let (sender, driver) = Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .initial_stream_window_size(STREAM_WINDOW)
            // Room for the windows of all streams: a client that does not read holds back its own response, and no other.
            .initial_connection_window_size(STREAM_WINDOW * MOST_STREAMS as u32)
            .keep_alive_interval(PING)
            .keep_alive_timeout(PING_TIMEOUT)
            .handshake(TokioIo::new(socket))
            .await?;
        // Only the driver knows the provider's limit, and it is not woken when that changes.
        let driver = Arc::new(Mutex::new(driver));
        let asked = Arc::downgrade(&driver);
        // Ends when the provider closes, or when the connection and all of its streams are dropped.
        tasks.spawn_unboxed(&Handle::current(), "upstream-http2", async move {
            if let Err(error) = poll_fn(|context| Pin::new(&mut *driver.lock()).poll(context)).await {
                tracing::debug!(%error, "upstream connection ended");
            }
        });
        let allowed = Box::new(move || asked.upgrade().map_or(0, |driver| driver.lock().current_max_send_streams()));
        Ok(Self { sender, is_retired: Arc::default(), allowed })
    }

    /// Whether it takes no further request, ever.
    pub(super) fn is_closed(&self) -> bool {
        self.sender.is_closed() || self.is_retired.load(Ordering::Relaxed)
    }

    /// Whether no request uses it.
    pub(super) fn is_idle(&self) -> bool {
        self.open_streams() == 0
    }

    /// Whether a further request would be sent at once.
    pub(super) fn has_room(&self) -> bool {
        !self.is_closed() && self.open_streams() < (self.allowed)().min(MOST_STREAMS)
    }

    /// Takes a place.
    pub(super) fn stream(&self) -> Stream {
        Stream { sender: self.sender.clone(), is_retired: Arc::clone(&self.is_retired) }
    }

    fn open_streams(&self) -> usize {
        Arc::strong_count(&self.is_retired) - 1
    }
}

impl Stream {
    /// Sends a request and waits for the head of the response. The error has the request if nothing of it was sent.
    #[expect(clippy::result_large_err, reason = "it is the result of hyper, passed on")]
    pub(super) async fn send(&mut self, request: Request<SegmentBody>) -> Result<Response<Incoming>, TrySendError<Request<SegmentBody>>> {
        self.sender.try_send_request(request).await
    }

    /// The connection takes no further request. Its running streams go on.
    pub(super) fn retire_connection(&self) {
        self.is_retired.store(true, Ordering::Relaxed);
    }
}

/// Whether the request can be sent again: it was never written, it came after the last stream that a GOAWAY names, or its stream was rejected
/// (RFC 9113, section 8.7).
pub(super) fn was_not_processed(error: &TrySendError<Request<SegmentBody>>) -> bool {
    let is_rejection = |cause: &h2::Error| cause.is_remote() && (cause.is_go_away() || cause.reason() == Some(h2::Reason::REFUSED_STREAM));
    error.message().is_some() || error.error().source().and_then(|cause| cause.downcast_ref()).is_some_and(is_rejection)
}

/// Connections are long-lived; a ping finds a dead one before a request does.
pub(super) const PING: Duration = Duration::from_secs(20);
pub(super) const PING_TIMEOUT: Duration = Duration::from_secs(10);
/// Bytes of a response that may wait here for a slow client. At a round trip of 50 ms, a response comes with up to 20 MB/s.
const STREAM_WINDOW: u32 = 1024 * 1024;
/// Streams on one connection, even if the provider allows more: all of them fail when it breaks.
const MOST_STREAMS: usize = 256;

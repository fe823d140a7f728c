//! Accepts connections and serves a router on them.
//!
//! `axum::serve` is not used: it has no connection limit and no header timeout, and it spawns tasks that nobody owns.

use std::future::{Future, pending};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use http::request::Parts;
use http::{HeaderValue, Request};
use hyper::body::Incoming;
use hyper::rt::Executor;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use tidegate_runtime::client_address::{ClientAddress, ClientAddresses, FORWARDED_FOR};
use tidegate_runtime::mesh::{Accept, Io, Peer};
use tidegate_runtime::{BoxFuture, Tasks};
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;
use tower_service::Service;

/// The limits of a listener.
#[derive(Debug, Clone, Copy)]
pub struct ServerLimits {
    /// Names the listener's tasks and log lines.
    name: &'static str,
    /// Open connections. Further ones are closed at once.
    connections: usize,
    /// Time for the head of a request, and between two requests.
    idle_timeout: Duration,
    /// After the stop is requested, time for the first request of a connection. Its client could not tell whether that request had an effect.
    first_request_grace: Duration,
    /// If set, only HTTP/1.1 is served, with request heads of at most this many bytes.
    http1_head: Option<usize>,
}

impl ServerLimits {
    /// The admin listener of a control node, for people and their tools.
    pub const ADMIN: ServerLimits = ServerLimits {
        name: "admin-connection",
        connections: 1_000,
        idle_timeout: Duration::from_secs(30),
        first_request_grace: Duration::from_secs(3),
        http1_head: None,
    };

    /// The console's listener, where browsers connect to it.
    pub const CONSOLE: ServerLimits = ServerLimits {
        name: "console-connection",
        connections: 1_000,
        idle_timeout: Duration::from_secs(75),
        // Browsers open connections in advance that never carry a request.
        first_request_grace: Duration::ZERO,
        http1_head: None,
    };

    /// The same behind a proxy. Google's load balancer keeps an idle connection for 600 s, and fails a request that meets its closing.
    pub const PROXIED_CONSOLE: ServerLimits = ServerLimits { idle_timeout: Duration::from_secs(620), ..Self::CONSOLE };

    /// The operations port. Scrapers and probes keep one connection each, and the timeout is longer than a usual scrape interval. The head
    /// limit is the smallest that hyper permits.
    pub(crate) const OPERATIONS: ServerLimits = ServerLimits {
        name: "operations-connection",
        connections: 64,
        idle_timeout: Duration::from_secs(75),
        first_request_grace: Duration::ZERO,
        http1_head: Some(8 * 1024),
    };
}

/// Accepts until `tasks` is asked to stop or the listener is closed. The listener must stop with the same request.
pub fn serve(router: Router, listener: Arc<dyn Accept>, limits: ServerLimits, tasks: Tasks) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let permits = Arc::new(Semaphore::new(limits.connections));
        let start = |accepted| {
            let Ok(permit) = Arc::clone(&permits).try_acquire_owned() else { return };
            let connection = connection(router.clone(), Arc::clone(&listener), accepted, limits, tasks.clone());
            tasks.spawn(limits.name, async move {
                connection.await;
                drop(permit);
            });
        };
        loop {
            // Both branches are cancel-safe: accepting loses no connection, and a stop is a state that lasts.
            let accepted = tokio::select! {
                biased;
                () = tasks.shutdown().requested() => break,
                accepted = listener.accept() => accepted,
            };
            match accepted {
                Ok(accepted) => start(accepted),
                Err(error) if error.kind() == std::io::ErrorKind::NotConnected => return,
                Err(error) => {
                    tracing::warn!(%error, kind = limits.name, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
        while let Some(accepted) = listener.drain().await {
            start(accepted);
        }
    })
}

/// The client of a request that [`serve`] has received.
pub fn client_address(request: &Parts, clients: &ClientAddresses) -> ClientAddress {
    let Some(peer) = request.extensions.get::<Peer>() else { return ClientAddress::default() };
    clients.of_request(clients.of_peer(peer.address.ip()), request.headers.get_all(FORWARDED_FOR).iter().map(HeaderValue::as_bytes))
}

/// Ends with the connection, or after the current response once the stop is requested.
async fn connection(router: Router, listener: Arc<dyn Accept>, (io, peer): (Io, Peer), limits: ServerLimits, tasks: Tasks) {
    // Dropping the first branch closes a connection that has sent no request.
    let opened = tokio::select! {
        biased;
        opened = timeout(limits.idle_timeout, listener.open(io, peer)) => opened,
        () = tasks.shutdown().requested() => return,
    };
    // Its socket must close at the stop, while this connection may still be served.
    drop(listener);
    let (io, peer) = match opened.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(opened) => opened,
        Err(error) => return tracing::debug!(%error, kind = limits.name, "a connection failed before its first request"),
    };
    let has_request = watch::Sender::new(false);
    let service = service_fn(|mut request: Request<Incoming>| {
        has_request.send_replace(true);
        request.extensions_mut().insert(peer.clone());
        // A router is always ready.
        router.clone().call(request)
    });
    let mut builder = auto::Builder::new(Streams(tasks.clone()));
    builder.http1().timer(TokioTimer::new()).header_read_timeout(limits.idle_timeout);
    builder.http2().timer(TokioTimer::new()).keep_alive_interval(limits.idle_timeout).max_concurrent_streams(STREAMS);
    if let Some(bytes) = limits.http1_head {
        builder.http1().max_buf_size(bytes);
        builder = builder.http1_only();
    }
    let mut served = pin!(builder.serve_connection(TokioIo::new(io), service));
    // hyper waits for the first bytes to detect the HTTP version, without a timeout of its own.
    let silence = async {
        tokio::time::sleep(limits.idle_timeout).await;
        if *has_request.borrow() {
            pending::<()>().await;
        }
    };
    let stop = async {
        tasks.shutdown().requested().await;
        // The connection is closed next, whether a request has come or not.
        let _ = timeout(limits.first_request_grace, has_request.subscribe().wait_for(|has_request| *has_request)).await;
    };
    // All branches are cancel-safe: the connection is pinned outside, and the other two are awaited once.
    let ended = tokio::select! {
        biased;
        ended = served.as_mut() => ended,
        () = silence => return,
        () = stop => {
            served.as_mut().graceful_shutdown();
            served.await
        }
    };
    if let Err(error) = ended {
        tracing::debug!(%error, kind = limits.name, "a connection failed");
    }
}

/// Runs each HTTP/2 stream until its response is sent or its connection ends.
#[derive(Clone)]
struct Streams(Tasks);

impl<F> Executor<F> for Streams
where
    F: Future<Output = ()> + Send + 'static,
{
    fn execute(&self, stream: F) {
        self.0.spawn("admin-stream", stream);
    }
}

/// Concurrent requests on an HTTP/2 connection.
const STREAMS: u32 = 32;
/// Accepting fails while file descriptors are short, and a tight loop would not free any.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

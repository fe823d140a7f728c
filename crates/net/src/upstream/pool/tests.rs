//! Tests the pool against an HTTP/2 server with long-running responses.

use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use bytes::Bytes;
use http::{Method, Request, Response};
use http_body::{Body, Frame};
use hyper::body::Incoming;
use hyper::server::conn::http2::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tidegate_wire_core::{Dialect, ProviderInfo};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::time::timeout;

use super::*;
use crate::upstream::SegmentBody;
use tidegate_spec::resource::{ProviderConfig, UpstreamHttp};

const CHUNK: &[u8] = &[b'x'; 100];
const TIMEOUT: Duration = Duration::from_secs(20);

/// So many chunks, and then silence.
struct ChunkStream(usize);

impl Body for ChunkStream {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let Some(left) = self.0.checked_sub(1) else { return Poll::Pending };
        self.0 = left;
        Poll::Ready(Some(Ok(Frame::data(Bytes::from_static(CHUNK)))))
    }
}

struct Provider {
    pool: Arc<ConnectionPool>,
    origin: Arc<Origin>,
    accepted: Arc<AtomicUsize>,
    /// Makes one connection take no further request (GOAWAY).
    retire: Arc<Notify>,
}

impl Provider {
    async fn allowing(streams: u32) -> Self {
        Self::beginning_with(None, streams).await
    }

    /// With a `refusal`, the first connection serves nothing.
    async fn beginning_with(mut rejection: Option<&'static [u8]>, streams: u32) -> Self {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let config = ProviderConfig {
            info: ProviderInfo::new("p", "P", format!("http://{}", listener.local_addr().unwrap()), Dialect::OpenaiChat),
            allow_plain_http: true,
            allow_private_addresses: true,
            http: UpstreamHttp::Http2,
            connect_timeout: TIMEOUT,
            idle_connections: 2,
            idle_timeout: Duration::from_secs(90),
            proxy: tidegate_spec::resource::ProxyChoice::Direct,
            ..ProviderConfig::default()
        };
        let tasks = Tasks::new();
        let origin = Origin::of(&config, None).unwrap();
        let provider = Self { pool: ConnectionPool::new(tasks.clone()), origin, accepted: Arc::default(), retire: Arc::default() };
        let accepted = Arc::clone(&provider.accepted);
        let retire = Arc::clone(&provider.retire);
        tasks.clone().spawn("provider", async move {
            while let Ok((socket, _)) = listener.accept().await {
                accepted.fetch_add(1, Ordering::Relaxed);
                if let Some(frame) = rejection.take() {
                    tasks.spawn("refusing", reject(socket, frame));
                    continue;
                }
                let retire = Arc::clone(&retire);
                tasks.spawn("connection", async move {
                    let response = service_fn(|request: Request<Incoming>| async move {
                        let status = request.uri().query().unwrap_or("200");
                        let respond = |chunks| Response::builder().status(status).body(ChunkStream(chunks)).unwrap();
                        request.uri().path()[1..].parse().map(respond)
                    });
                    let serving =
                        Builder::new(TokioExecutor::new()).max_concurrent_streams(streams).serve_connection(TokioIo::new(socket), response);
                    let mut serving = pin!(serving);
                    tokio::select! {
                        _ = &mut serving => return,
                        () = retire.notified() => serving.as_mut().graceful_shutdown(),
                    }
                    let _ = serving.await;
                });
            }
        });
        provider
    }

    /// `chunks` may end in `?STATUS`.
    async fn ask(&self, chunks: impl std::fmt::Display) -> ResponseBody {
        let uri = format!("/{chunks}").parse().unwrap();
        let body = SegmentBody::new(Default::default());
        let outgoing = Outgoing { method: Method::POST, uri, body, headers: Vec::new() };
        timeout(TIMEOUT, self.pool.send(&self.origin, &outgoing)).await.expect("the request waits for no other").unwrap().1
    }

    async fn open(&self, streams: usize) -> Vec<ResponseBody> {
        let mut open = Vec::new();
        for _ in 0..streams {
            open.push(self.ask(1).await);
        }
        open
    }

    fn accepted(&self) -> usize {
        self.accepted.load(Ordering::Relaxed)
    }
}

async fn read(response: &mut ResponseBody, chunks: usize) {
    let mut left = chunks * CHUNK.len();
    while left > 0 {
        left -= timeout(TIMEOUT, response.data()).await.expect("the answer goes on").unwrap().unwrap().len();
    }
}

#[tokio::test]
async fn streams_beyond_the_providers_limit_get_further_connections_which_are_used_again() {
    for (allowed, connections) in [(1, 7), (3, 3), (100, 1)] {
        let provider = Provider::allowing(allowed).await;
        for _ in 0..2 {
            let _open = provider.open(7).await;
            assert_eq!(provider.accepted(), connections);
        }
    }
}

#[tokio::test]
async fn a_response_that_nobody_reads_holds_back_no_other() {
    // Twice the window of a stream.
    const CHUNKS: usize = 20_000;
    let provider = Provider::allowing(100).await;
    let mut unread = provider.ask(CHUNKS).await;
    read(&mut provider.ask(CHUNKS).await, CHUNKS).await;
    read(&mut unread, CHUNKS).await;
    assert_eq!(provider.accepted(), 1);
}

#[tokio::test]
async fn a_connection_that_the_provider_retires_fails_no_request() {
    // More than the window of a stream: the last of them are sent after the GOAWAY.
    const CHUNKS: usize = 20_000;
    let provider = Provider::allowing(100).await;
    let mut running = provider.ask(CHUNKS).await;
    provider.retire.notify_one();
    read(&mut running, CHUNKS).await;
    read(&mut provider.ask(1).await, 1).await;
    assert_eq!(provider.accepted(), 2);
}

#[tokio::test]
async fn idle_connections_are_kept_within_their_limits_and_busy_ones_stay() {
    let provider = Provider::allowing(1).await;
    let mut open = provider.open(5).await;
    open.truncate(1);
    provider.pool.sweep(Instant::now());
    assert_eq!(provider.pool.idle(), provider.origin.idle_connections);
    provider.pool.sweep(Instant::now() + provider.origin.idle_timeout);
    assert_eq!(provider.pool.idle(), 0);
    drop(open);
    assert_eq!(provider.pool.idle(), 1);
}

#[tokio::test]
async fn a_connection_is_retired_after_a_server_error_and_at_its_age_while_its_streams_go_on() {
    const CHUNKS: usize = 20_000;
    let provider = Provider::allowing(100).await;
    let mut running = vec![provider.ask(CHUNKS).await];
    provider.ask("1?429").await;
    provider.ask("1?503").await;
    assert_eq!(provider.accepted(), 1);
    running.push(provider.ask(CHUNKS).await);
    assert_eq!(provider.accepted(), 2);
    provider.pool.sweep(Instant::now() + MAX_AGE);
    provider.ask(1).await;
    assert_eq!(provider.accepted(), 3);
    for response in &mut running {
        read(response, CHUNKS).await;
    }
}

#[tokio::test]
async fn after_a_failed_attempt_one_new_connection_is_opened() {
    let provider = Provider::allowing(100).await;
    read(&mut provider.ask(1).await, 1).await;
    provider.pool.distrust(&provider.origin);
    for _ in 0..3 {
        read(&mut provider.ask(1).await, 1).await;
    }
    assert_eq!(provider.accepted(), 2);
}

#[tokio::test]
async fn a_request_that_the_provider_rejects_unread_is_sent_again() {
    /// The frame with which the first connection responds to stream 1: a GOAWAY that names stream 0, or a reset with `REFUSED_STREAM`.
    const FRAMES: [&[u8]; 2] = [&[0, 0, 8, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0], &[0, 0, 4, 3, 0, 0, 0, 0, 1, 0, 0, 0, 7]];
    for frame in FRAMES {
        let provider = Provider::beginning_with(Some(frame), 100).await;
        read(&mut provider.ask(1).await, 1).await;
        assert_eq!(provider.accepted(), 2);
    }
}

/// Sends `frame` once the first request has arrived, and keeps the connection open.
async fn reject(mut socket: TcpStream, frame: &[u8]) {
    const SETTINGS: [u8; 9] = [0, 0, 0, 4, 0, 0, 0, 0, 0];
    const HEADERS: u8 = 1;
    socket.write_all(&SETTINGS).await.unwrap();
    socket.read_exact(&mut [0; 24]).await.unwrap();
    let mut head = [0; 9];
    while socket.read_exact(&mut head).await.is_ok() {
        socket.read_exact(&mut vec![0; u16::from_be_bytes([head[1], head[2]]).into()]).await.unwrap();
        if head[3] == HEADERS {
            socket.write_all(frame).await.unwrap();
        }
    }
}

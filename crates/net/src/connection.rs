//! One downstream connection: TLS, then HTTP/1.1 or HTTP/2, until it ends.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use http::Response;
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use rustls::ServerConfig;
use tidegate_http::{Authority, Head, check};
use tidegate_runtime::client_address::ClientAddress;
use tidegate_runtime::proxy_protocol;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use crate::http1;
use crate::io::GuardedIo;
use crate::open_connections::{Arrival, ConnectionPermit, ListenerMeta};
use crate::read_error::Unreadable;
use crate::request::{ConnectionInfo, Request, RequestBody};
use crate::service::Service;
use crate::stall::{Awaits, WatchedStreams};
use crate::tls_stream::TlsStream;

/// Serves without TLS until the peer leaves, a limit is hit, or the edge drains and the connection is idle.
pub async fn serve_plain(service: &Arc<impl Service>, arrival: Arrival) {
    let Arrival { stream, peer, listener, mut permit } = arrival;
    let Ok(mut stream) = TcpStream::from_std(stream) else { return };
    let Some(client) = client_of(service, &mut stream, peer, &listener, &mut permit).await else { return };
    // A drain does not wait for a client that has not sent anything yet; nothing has been taken from the socket then.
    let Some(version) = service.draining().or(pin!(spoken(&stream, service.limits().idle))).await else { return };
    speak(service, stream, ConnectionInfo { client, is_tls: false }, version).await;
}

/// Like [`serve_plain`], after a handshake.
pub async fn serve_tls(service: &Arc<impl Service>, arrival: Arrival, tls: Arc<ServerConfig>) {
    let Arrival { stream, peer, listener, mut permit } = arrival;
    let Ok(mut stream) = TcpStream::from_std(stream) else { return };
    let Some(client) = client_of(service, &mut stream, peer, &listener, &mut permit).await else { return };
    let limits = service.limits();
    let accept = TlsStream::accept(tls, stream);
    let stream = match tokio::time::timeout(limits.tls_handshake, accept).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) => {
            service.count_handshake(&listener.name, "failed");
            tracing::debug!(%error, listener = %listener.name, "TLS handshake failed");
            return;
        }
        Err(_) => {
            service.count_handshake(&listener.name, "timeout");
            return;
        }
    };
    let session = stream.session();
    let resumed = session.handshake_kind() == Some(rustls::HandshakeKind::Resumed);
    service.count_handshake(&listener.name, if resumed { "resumed" } else { "full" });
    let version = if session.alpn_protocol() == Some(b"h2") { Version::Http2 } else { Version::Http1 };
    speak(service, stream, ConnectionInfo { client, is_tls: true }, version).await;
}

/// The peer, or the client that it names with the PROXY protocol. `None` closes the connection.
async fn client_of(
    service: &Arc<impl Service>,
    stream: &mut TcpStream,
    peer: SocketAddr,
    listener: &ListenerMeta,
    permit: &mut ConnectionPermit,
) -> Option<ClientAddress> {
    let clients = &listener.clients;
    let address = clients.of_peer(peer.ip());
    if !listener.proxy_protocol {
        return Some(address);
    }
    if !clients.trusts(address) {
        return Box::pin(skip_own_header(stream, peer, service.limits().tls_handshake)).await.then_some(address);
    }
    let named = Box::pin(tokio::time::timeout(service.limits().tls_handshake, proxy_protocol::read_client(stream, peer))).await;
    let client = clients.of_peer(named.ok()?.ok()?.ip());
    if !permit.count_for(client, clients) {
        service.count_rejected_connection();
        return None;
    }
    Some(client)
}

/// A peer that is not trusted needs no header, and may send one that names itself. False closes the connection.
async fn skip_own_header(stream: &mut TcpStream, peer: SocketAddr, timeout: Duration) -> bool {
    let mut first = [0; 8];
    match tokio::time::timeout(timeout, stream.peek(&mut first)).await {
        Ok(Ok(length)) if proxy_protocol::begins_header(&first[..length]) => {
            matches!(tokio::time::timeout(timeout, proxy_protocol::read_own(stream, peer)).await, Ok(Ok(())))
        }
        Ok(_) | Err(_) => true,
    }
}

enum Version {
    Http1,
    Http2,
}

/// HTTP/2 without TLS starts with a fixed preface (RFC 9113, 3.4); no HTTP/1.1 method begins with these bytes.
async fn spoken(stream: &TcpStream, timeout: Duration) -> Version {
    let mut first = [0; 3];
    let peeked = tokio::time::timeout(timeout, stream.peek(&mut first)).await;
    if matches!(peeked, Ok(Ok(3))) && &first == b"PRI" { Version::Http2 } else { Version::Http1 }
}

async fn speak<S>(service: &Arc<impl Service>, stream: S, info: ConnectionInfo, version: Version)
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    match version {
        Version::Http1 => {
            let _count = service.count_http1();
            http1::serve(service, stream, &info).await;
        }
        // Boxed: a task is as large as its largest branch, and where there are many connections, most speak HTTP/1.1.
        Version::Http2 => Box::pin(serve_http2(service, stream, info)).await,
    }
}

async fn serve_http2<S>(service: &Arc<impl Service>, stream: S, info: ConnectionInfo)
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let limits = service.limits();
    let io = TokioIo::new(GuardedIo::new(stream, limits.write_stall));
    let handler = service_fn(|request: http::Request<Incoming>| {
        let service = Arc::clone(service);
        async move {
            let reply = match request_of(request) {
                Ok(request) => service.respond(&info, request).await,
                Err(error) => service.reject(&info, error),
            };
            Awaits::Client.tell();
            Ok::<_, Infallible>(Response::from(reply))
        }
    });
    let mut connection = pin!(
        http2::Builder::new(WatchedStreams::new(limits.write_stall))
            .timer(TokioTimer::new())
            .max_concurrent_streams(limits.http2_streams)
            .initial_stream_window_size(HTTP2_WINDOW)
            .max_header_list_size(u32::try_from(limits.header_bytes).unwrap_or(u32::MAX))
            .keep_alive_interval(limits.idle.min(HTTP2_PING))
            .serve_connection(io, handler)
    );
    let ended = match service.draining().or(connection.as_mut()).await {
        Some(ended) => ended,
        None => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "downstream connection ended");
    }
}

/// Converts a request of HTTP/2 into the form that all requests have here.
fn request_of(request: http::Request<Incoming>) -> Result<Request, Unreadable> {
    let (parts, body) = request.into_parts();
    let fields = parts.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
    let mut head = Head::of(parts.method, parts.uri.path(), parts.uri.query().unwrap_or_default(), fields);
    let authority = parts.uri.authority().map_or(Authority::Optional, |authority| Authority::Named(authority.as_str()));
    check(&head.fields, authority)?;
    if let Some(authority) = parts.uri.authority().filter(|_| !parts.headers.contains_key(http::header::HOST)) {
        head.fields.push("host", authority.as_str().as_bytes());
    }
    Ok(Request { head: Box::new(head), body: RequestBody::Http2(body) })
}

/// Upload window of one HTTP/2 stream, bytes.
const HTTP2_WINDOW: u32 = 64 * 1024;
/// A peer that has vanished is noticed this soon, however long connections may be idle.
const HTTP2_PING: Duration = Duration::from_secs(75);

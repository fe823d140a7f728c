//! Opening a connection: resolve, check the address, connect, TLS, HTTP handshake.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use socket2::{SockRef, TcpKeepalive};
use thiserror::Error;
use tidegate_runtime::Tasks;
use tidegate_runtime::happy_eyeballs::{self, shuffled};
use tokio::net::TcpStream;

use super::address::{is_metadata_service, is_public};
use super::http1::{self, Socket};
use super::http2::{self, PING, PING_TIMEOUT};
use super::origin::Origin;
use crate::shortage::Shortage;
use crate::tls_stream::TlsStream;
use crate::upgrade::Io;
use tidegate_spec::resource::UpstreamHttp;

/// A fresh connection, ready for its first request.
pub(super) enum Connected {
    Http1(http1::Connection),
    Http2(http2::Connection),
}

/// How far a connection came before it failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConnectStage {
    Resolve,
    Address,
    Tcp,
    Tls,
    Http,
}

impl ConnectStage {
    fn name(self) -> &'static str {
        match self {
            Self::Resolve => "DNS",
            Self::Address => "address",
            Self::Tcp => "TCP",
            Self::Tls => "TLS",
            Self::Http => "HTTP",
        }
    }
}

/// Why no connection could be opened.
#[derive(Debug, Error)]
#[error("connect to {host}:{port} ({}): {reason}", .stage.name())]
pub struct ConnectError {
    pub stage: ConnectStage,
    /// The cause, if it lies with this machine.
    pub shortage: Option<Shortage>,
    host: String,
    port: u16,
    reason: String,
}

/// Opens one connection within the origin's connect timeout.
pub(super) async fn connect(origin: &Origin, tasks: &Tasks) -> Result<Connected, ConnectError> {
    let fail = |stage, reason: String| fail(origin, stage, reason);
    let work = async {
        let tcp = tcp(origin).await?;
        let Some((config, name)) = &origin.tls else {
            return match origin.http {
                UpstreamHttp::Http2 => http2::Connection::open(tcp, tasks).await.map(Connected::Http2),
                UpstreamHttp::Auto | UpstreamHttp::Http1 => return Ok(http1(Socket::Plain(tcp))),
            }
            .map_err(|error| fail(ConnectStage::Http, error.to_string()));
        };
        let tls = TlsStream::connect(Arc::clone(config), name.clone(), tcp).await;
        let tls = tls.map_err(|error| fail(ConnectStage::Tls, error.to_string()))?;
        let speaks_h2 = tls.session().alpn_protocol() == Some(b"h2");
        if !speaks_h2 {
            return Ok(http1(Socket::Tls(Box::new(tls))));
        }
        http2::Connection::open(tls, tasks).await.map(Connected::Http2).map_err(|error| fail(ConnectStage::Http, error.to_string()))
    };
    match tokio::time::timeout(origin.connect_timeout, work).await {
        Ok(result) => result,
        Err(_) => Err(fail(ConnectStage::Tcp, format!("no connection within {:?}", origin.connect_timeout))),
    }
}

/// Opens a connection that is in no pool and offers only HTTP/1.1.
pub async fn connect_for_upgrade(origin: &Origin) -> Result<Box<dyn Io>, ConnectError> {
    let work = async {
        let tcp = tcp(origin).await?;
        let Some((config, name)) = &origin.tls else { return Ok(Box::new(tcp) as Box<dyn Io>) };
        let mut config = rustls::ClientConfig::clone(config);
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        let tls = TlsStream::connect(Arc::new(config), name.clone(), tcp).await;
        Ok(Box::new(tls.map_err(|error| fail(origin, ConnectStage::Tls, error.to_string()))?))
    };
    let timed_out = |_| Err(fail(origin, ConnectStage::Tcp, format!("no connection within {:?}", origin.connect_timeout)));
    tokio::time::timeout(origin.connect_timeout, work).await.unwrap_or_else(timed_out)
}

async fn tcp(origin: &Origin) -> Result<TcpStream, ConnectError> {
    let stream = match &origin.proxy {
        // The proxy resolves the name, so only it can check the address.
        Some(proxy) => Box::pin(proxy.connect(&format!("{}:{}", origin.uri_authority.host(), origin.port)))
            .await
            .map_err(|error| (error.to_string(), Shortage::of(&error).or_else(Shortage::now))),
        None => first_connected(allowed_addresses(origin).await?).await.map(|(stream, took)| {
            // A sidecar on this machine says nothing about the distance.
            if stream.peer_addr().is_ok_and(|peer| !peer.ip().is_loopback()) {
                origin.note_connect_time(took);
            }
            stream
        }),
    };
    let stream = stream.map_err(|(reason, shortage)| ConnectError { shortage, ..fail(origin, ConnectStage::Tcp, reason) })?;
    // Nagle and delayed acknowledgements together cost 40 ms per small write.
    stream.set_nodelay(true).map_err(|error| fail(origin, ConnectStage::Tcp, error.to_string()))?;
    // A stream may be silent for minutes; TCP keep-alive tells a host that is gone from one that is thinking. If it cannot be set, such a stream
    // only ends later.
    let _ = SockRef::from(&stream).set_tcp_keepalive(&TcpKeepalive::new().with_time(PING).with_interval(PING_TIMEOUT));
    // No keep-alive probe is sent while a request is unacknowledged, and the kernel would repeat it for 15 minutes. This also ends the probes.
    #[cfg(target_os = "linux")]
    let _ = SockRef::from(&stream).set_tcp_user_timeout(Some(PING + PING_TIMEOUT));
    Ok(stream)
}

/// The error is the first shortage, because that address might have worked; else that of the last attempt to fail.
async fn first_connected(addresses: Vec<SocketAddr>) -> Result<(TcpStream, Duration), NotConnected> {
    let has_ipv4 = addresses.iter().any(SocketAddr::is_ipv4);
    let connected = happy_eyeballs::first_connected(addresses, |address| attempt(address, has_ipv4)).await;
    connected.map_err(|errors| errors.into_iter().reduce(|kept, next| if kept.1.is_some() { kept } else { next }).unwrap_or_default())
}

/// The reason, and the shortage if it is one.
type NotConnected = (String, Option<Shortage>);

async fn attempt(address: SocketAddr, has_ipv4: bool) -> Result<(TcpStream, Duration), NotConnected> {
    let began = Instant::now();
    // A machine without IPv6 reports the same error as one without a free port. The IPv4 addresses then decide.
    let counts = |shortage: &Shortage| !(*shortage == Shortage::Ports && address.is_ipv6() && has_ipv4);
    match tokio::time::timeout(PER_ADDRESS, TcpStream::connect(address)).await {
        Ok(connected) => connected
            .map(|stream| (stream, began.elapsed()))
            .map_err(|error| (format!("{address}: {error}"), Shortage::of(&error).filter(counts))),
        Err(_) => Err((format!("{address}: no response within {PER_ADDRESS:?}"), None)),
    }
}

/// The addresses of the origin's host that may be connected to, in the order in which to try them.
pub async fn allowed_addresses(origin: &Origin) -> Result<Vec<SocketAddr>, ConnectError> {
    Ok(shuffled(allowed(origin, &resolve(origin).await?)?))
}

/// The addresses of the origin's host. An address literal may end in a dot, as a name may; it is not looked up in the DNS.
pub async fn resolve(origin: &Origin) -> Result<Vec<SocketAddr>, ConnectError> {
    let literal = origin.host.strip_suffix('.').unwrap_or(&origin.host).parse::<IpAddr>();
    if let Ok(address) = literal {
        return Ok(vec![SocketAddr::new(address, origin.port)]);
    }
    let found = tokio::net::lookup_host((origin.host.as_str(), origin.port)).await;
    let failed = |error: std::io::Error| ConnectError {
        shortage: Shortage::of(&error).or_else(Shortage::now),
        ..fail(origin, ConnectStage::Resolve, error.to_string())
    };
    Ok(found.map_err(failed)?.collect())
}

/// The addresses that may be connected to; at least one. Every address passes this check, whatever spelling or name led to it, and the checked
/// address is the one that is connected to.
fn allowed(origin: &Origin, addresses: &[SocketAddr]) -> Result<Vec<SocketAddr>, ConnectError> {
    let Some(first) = addresses.first() else {
        return Err(fail(origin, ConnectStage::Resolve, "the name has no address".to_owned()));
    };
    let is_allowed = |address: IpAddr| is_public(address) || (origin.allow_private && !is_metadata_service(address));
    let allowed: Vec<SocketAddr> = addresses.iter().copied().filter(|address| is_allowed(address.ip())).collect();
    if allowed.is_empty() {
        let reason = match first.ip() {
            address if is_metadata_service(address) => {
                format!("{address} is a cloud's metadata service, which is not allowed as a provider address")
            }
            address => format!("{address} is not a public address; set `allow_private_addresses: true` on this provider if that is meant"),
        };
        return Err(fail(origin, ConnectStage::Address, reason));
    }
    Ok(allowed)
}

fn fail(origin: &Origin, stage: ConnectStage, reason: String) -> ConnectError {
    ConnectError { stage, shortage: None, host: origin.host.clone(), port: origin.port, reason }
}

fn http1(socket: Socket) -> Connected {
    Connected::Http1(http1::Connection::new(socket))
}

/// Time for one address.
const PER_ADDRESS: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests;

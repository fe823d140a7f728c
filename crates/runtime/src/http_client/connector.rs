//! Opens the client's connections: plain TCP, TLS, or the mesh's mTLS.

use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, io};

use http::Uri;
use http::uri::Scheme;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;
use rustls_pki_types::ServerName;
use tokio_rustls::TlsConnector;

use crate::mesh::{self, BoxFuture, Dial, DialError, Expect, Io};
use crate::proxy::ProxyVariables;
use crate::tls::{ALPN_HTTP1, ClientTlsOptions, SystemRoots, TlsError, TrustedRoots, client_config};

/// How the client connects.
#[derive(Clone)]
pub enum Transport {
    /// Plain TCP. An `https` URI is rejected.
    Plain,
    /// TLS; the server's certificate must match the host of the URI.
    Tls(Arc<rustls::ClientConfig>),
    /// For services outside of the mesh: like `Tls`, through the proxy of `HTTPS_PROXY`. An `http` URI gets plain TCP without a proxy.
    External(Arc<rustls::ClientConfig>),
    /// A dialer of the mesh, which checks the server's role instead of its host name and has its own connect timeout.
    Mesh(Arc<dyn Dial>, Expect),
}

impl Transport {
    /// TLS that trusts the CAs in the PEM file `ca`, and the system's if `trusted` says so.
    pub fn tls(trusted: TrustedRoots, ca: Option<&Path>) -> Result<Self, TlsError> {
        Self::tls_config(trusted, ca).map(Self::Tls)
    }

    /// [`Transport::External`] that trusts the system's CAs and those in `ca`.
    pub fn external(ca: Option<&Path>) -> Result<Self, TlsError> {
        Self::tls_config(TrustedRoots::SystemAndExtra, ca).map(Self::External)
    }

    fn tls_config(trusted: TrustedRoots, ca: Option<&Path>) -> Result<Arc<rustls::ClientConfig>, TlsError> {
        let system = match trusted {
            TrustedRoots::SystemAndExtra => SystemRoots::load(),
            TrustedRoots::OnlyExtra => SystemRoots::none(),
        };
        let extra_roots = ca.map(Path::to_owned).into_iter().collect();
        client_config(&ClientTlsOptions { extra_roots, trusted, identity: None, alpn: vec![ALPN_HTTP1.to_vec()] }, &system)
    }

    async fn connect(self, uri: Uri) -> Result<Io, DialError> {
        let address = address(&uri);
        let tls_failed = |reason: String| DialError::Tls { address: address.clone(), reason };
        let timed_out = |_| DialError::Timeout { address: address.clone(), after: CONNECT_TIMEOUT };
        let proxy = matches!(self, Self::External(_)).then(|| ProxyVariables::of_process().proxy_for(&uri)).flatten();
        let tls = match self {
            Self::Mesh(dialer, expect) => return dialer.dial(&address, expect).await,
            Self::Plain if is_https(&uri) => return Err(tls_failed("this client is not set up for TLS".to_owned())),
            Self::Plain => None,
            Self::External(_) if !is_https(&uri) => None,
            Self::Tls(config) | Self::External(config) => Some(TlsConnector::from(config)),
        };
        let connect = async {
            match proxy {
                Some(proxy) => proxy.connect(&address).await.map_err(|source| DialError::Connect { address: address.clone(), source }),
                None => mesh::connect_tcp(&address).await,
            }
        };
        let socket = tokio::time::timeout(CONNECT_TIMEOUT, connect).await.map_err(timed_out)??;
        let Some(tls) = tls else { return Ok(Box::new(socket)) };
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
        let name = ServerName::try_from(host.to_owned()).map_err(|_| tls_failed(format!("`{host}` is not a valid server name")))?;
        match tokio::time::timeout(CONNECT_TIMEOUT, tls.connect(name, socket)).await.map_err(timed_out)? {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) => Err(tls_failed(format!("{error}; does the server use TLS, with a certificate from a CA that is trusted here?"))),
        }
    }
}

impl fmt::Debug for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Plain => "Plain",
            Self::Tls(_) => "Tls",
            Self::External(_) => "External",
            Self::Mesh(..) => "Mesh",
        })
    }
}

impl tower_service::Service<Uri> for Transport {
    type Response = Stream;
    type Error = DialError;
    type Future = BoxFuture<'static, Result<Stream, DialError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), DialError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let transport = self.clone();
        Box::pin(async move { transport.connect(uri).await.map(|io| Stream(TokioIo::new(io))) })
    }
}

/// `host:port` of a URI, with the default port of its scheme.
pub(super) fn address(uri: &Uri) -> String {
    format!("{}:{}", uri.host().unwrap_or_default(), uri.port_u16().unwrap_or(if is_https(uri) { 443 } else { 80 }))
}

fn is_https(uri: &Uri) -> bool {
    uri.scheme() == Some(&Scheme::HTTPS)
}

/// Adapts a connection to the traits that hyper-util requires.
pub struct Stream(TokioIo<Io>);

impl Connection for Stream {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl Read for Stream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: ReadBufCursor<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl Write for Stream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

/// Applies to the TCP connect, and again to the TLS handshake. Leaves time for three retransmissions.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

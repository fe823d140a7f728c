//! TLS on the console's listener.
//!
//! A connection is accepted before its handshake, which runs with the first read. So a slow client delays nobody, and the listener's connection
//! limit and idle timeout cover handshakes too.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tidegate_runtime::mesh::{Accept, BoxFuture, Io, Peer, PlainListener};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::server::TlsStream;

pub(super) struct TlsListener {
    plain: PlainListener,
    acceptor: TlsAcceptor,
}

impl TlsListener {
    pub(super) fn new(plain: PlainListener, config: Arc<ServerConfig>) -> Self {
        Self { plain, acceptor: config.into() }
    }
}

impl Accept for TlsListener {
    fn accept(&self) -> BoxFuture<'_, io::Result<(Io, Peer)>> {
        Box::pin(async move {
            let (io, peer) = self.plain.accept().await?;
            Ok((Box::new(Connection::Handshake(self.acceptor.accept(io))) as Io, peer))
        })
    }
}

enum Connection {
    Handshake(tokio_rustls::Accept<Io>),
    Open(TlsStream<Io>),
    Failed,
}

impl Connection {
    /// Completes the handshake, and then polls `operation`.
    fn poll<T>(
        &mut self,
        cx: &mut Context<'_>,
        operation: impl FnOnce(Pin<&mut TlsStream<Io>>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if let Self::Handshake(handshake) = self {
            let outcome = ready!(Pin::new(handshake).poll(cx));
            *self = Self::Failed;
            *self = Self::Open(outcome?);
        }
        match self {
            Self::Open(stream) => operation(Pin::new(stream), cx),
            Self::Handshake(_) | Self::Failed => Poll::Ready(Err(io::ErrorKind::NotConnected.into())),
        }
    }
}

impl AsyncRead for Connection {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.get_mut().poll(cx, |stream, cx| stream.poll_read(cx, buffer))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.get_mut().poll(cx, |stream, cx| stream.poll_write(cx, bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().poll(cx, AsyncWrite::poll_flush)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().poll(cx, AsyncWrite::poll_shutdown)
    }
}

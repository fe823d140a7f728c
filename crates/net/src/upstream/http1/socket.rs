//! A byte stream to a provider, with TLS or without.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use crate::tls_stream::{Client, TlsStream};

/// The stream.
#[derive(Debug)]
pub(in super::super) enum Socket {
    Plain(TcpStream),
    /// Boxed: its state is several times that of a plain one.
    Tls(Box<TlsStream<Client>>),
}

impl Socket {
    /// Whether the kernel acknowledges each segment at once (`TCP_QUICKACK`).
    #[cfg(target_os = "linux")]
    pub(super) fn set_quick_acks(&self, quick: bool) {
        let socket = match self {
            Self::Plain(stream) => stream,
            Self::Tls(stream) => stream.socket(),
        };
        // Only a hint: the connection works either way.
        let _ = socket.set_quickack(quick);
    }

    #[cfg(not(target_os = "linux"))]
    pub(super) fn set_quick_acks(&self, _quick: bool) {}

    /// Number of bytes read; 0 at the end.
    pub(super) fn poll_read(&mut self, context: &mut Context<'_>, into: &mut [u8]) -> Poll<io::Result<usize>> {
        let mut buffer = ReadBuf::new(into);
        let progress = match self {
            Self::Plain(stream) => Pin::new(stream).poll_read(context, &mut buffer),
            Self::Tls(stream) => Pin::new(stream).poll_read(context, &mut buffer),
        };
        progress.map_ok(|()| buffer.filled().len())
    }

    pub(super) fn poll_write(&mut self, context: &mut Context<'_>, slices: &[io::IoSlice<'_>]) -> Poll<io::Result<usize>> {
        match (self, slices) {
            // For a single slice, a plain write is cheaper for the kernel than a vectored one.
            (Self::Plain(stream), [only]) => Pin::new(stream).poll_write(context, only),
            (Self::Tls(stream), [only]) => Pin::new(stream).poll_write(context, only),
            (Self::Plain(stream), _) => Pin::new(stream).poll_write_vectored(context, slices),
            (Self::Tls(stream), _) => Pin::new(stream).poll_write_vectored(context, slices),
        }
    }

    pub(super) fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self {
            Self::Plain(stream) => Pin::new(stream).poll_flush(context),
            Self::Tls(stream) => Pin::new(stream).poll_flush(context),
        }
    }
}

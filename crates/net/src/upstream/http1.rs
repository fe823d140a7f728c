//! HTTP/1.1 to a provider, driven by the request that uses the connection.
//!
//! It replaces hyper's client, which takes 12 % more instructions for a request of 2 KB, 11 % more for an agent's, and 20 KiB more per stream.
//! `beside_hyper` tests that both read messages alike.
//!
//! There is no task, no channel and no buffer behind a connection: the request that waits for the response polls the socket itself. Bytes are read
//! into one buffer of the thread and leave it as exactly the chunks that are kept, so that a thousand open streams hold next to nothing, a chunk
//! costs one wake-up, and a client that does not read holds the provider back. All chunks of one read become one chunk.
//!
//! Only what a gateway needs: one POST at a time with a known length, no trailers, no upgrades.

mod socket;

use std::future::poll_fn;
use std::io;
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use bytes::Bytes;
use http::StatusCode;
use smallvec::SmallVec;
use thiserror::Error;
use tidegate_http::{Framing, ReadResponse, ResponseHead, read_response};

use crate::scratch;
pub(super) use socket::Socket;

/// Why a connection gave no response, or not all of it.
#[derive(Debug, Error)]
pub enum Broken {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("the provider closed the connection")]
    Closed,
    #[error("the provider did not send a valid HTTP/1.1 response: {0}")]
    Malformed(&'static str),
    #[error(transparent)]
    Http2(#[from] hyper::Error),
}

/// A connection that waits for its next request.
#[derive(Debug)]
pub(super) struct Connection {
    socket: Socket,
    pub(super) opened: Instant,
}

/// A request as it goes over the wire, and how much of it has gone.
#[derive(Debug)]
pub(super) struct Message {
    pub(super) head: Vec<u8>,
    pub(super) body: SmallVec<Bytes, 4>,
    sent: usize,
}

/// A request that got no response.
#[derive(Debug)]
pub(super) struct NoResponse {
    pub(super) error: Broken,
    /// A part of a response had come.
    pub(super) heard: bool,
}

/// A response's body, read on demand.
#[derive(Debug)]
pub(super) struct Body {
    connection: Connection,
    framing: Framing,
    /// The part that came together with the head.
    first: Bytes,
    keep_alive: bool,
    delays_acks: bool,
    /// The provider began to respond before it had everything.
    unsent: Option<Box<Message>>,
}

impl Message {
    pub(super) fn new(head: Vec<u8>, body: SmallVec<Bytes, 4>) -> Self {
        Self { head, body, sent: 0 }
    }

    /// Writes until nothing is left, in as few system calls as the socket takes.
    fn poll_send(&mut self, socket: &mut Socket, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            let mut slices: SmallVec<io::IoSlice<'_>, 6> = SmallVec::new();
            let mut skip = self.sent;
            for part in std::iter::once(self.head.as_slice()).chain(self.body.iter().map(Bytes::as_ref)) {
                if skip < part.len() {
                    slices.push(io::IoSlice::new(&part[skip..]));
                }
                skip = skip.saturating_sub(part.len());
            }
            if slices.is_empty() {
                return socket.poll_flush(context);
            }
            match std::task::ready!(socket.poll_write(context, &slices))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.sent += written,
            }
        }
    }
}

impl Connection {
    pub(super) fn new(socket: Socket) -> Self {
        Self { socket, opened: Instant::now() }
    }

    /// Whether the connection is still open, and nothing came on it without a request.
    pub(super) fn is_alive(&mut self) -> bool {
        let mut context = Context::from_waker(Waker::noop());
        self.socket.poll_read(&mut context, &mut [0]).is_pending()
    }

    /// Sends a request and waits for the head of the response. Dropping the future closes the connection.
    pub(super) async fn send(mut self, message: Message) -> Result<(ResponseHead, Body), NoResponse> {
        let mut unsent = Some(message);
        let mut broken = None;
        let mut begun = Vec::new();
        let outcome = poll_fn(|context| {
            if let Some(message) = &mut unsent {
                match message.poll_send(&mut self.socket, context) {
                    Poll::Pending => {}
                    Poll::Ready(Ok(())) => unsent = None,
                    // The provider may have said why it takes no more, so its response is still read.
                    Poll::Ready(Err(error)) => {
                        broken = Some(error);
                        unsent = None;
                    }
                }
            }
            read_head(&mut self.socket, context, &mut begun)
        })
        .await;
        match outcome {
            Ok((ReadResponse { head, framing, keep_alive, .. }, first)) => {
                let keep_alive = keep_alive && broken.is_none();
                Ok((head, Body { connection: self, framing, first, keep_alive, delays_acks: false, unsent: unsent.map(Box::new) }))
            }
            Err(error) => {
                let heard = !begun.is_empty() || matches!(error, Broken::Malformed(_));
                let error = match (error, broken) {
                    (Broken::Closed, Some(broken)) => Broken::Io(broken),
                    (error, _) => error,
                };
                Err(NoResponse { error, heard })
            }
        }
    }
}

/// Reads up to the end of a head that is not an interim one; returns it with the payload that came behind it. `begun` holds the beginning of a
/// head that did not come in one read.
fn read_head(socket: &mut Socket, context: &mut Context<'_>, begun: &mut Vec<u8>) -> Poll<Result<(ReadResponse, Bytes), Broken>> {
    loop {
        let found = scratch::with(|scratch| {
            let read = match std::task::ready!(socket.poll_read(context, scratch)) {
                Ok(0) => return Poll::Ready(Err(Broken::Closed)),
                Ok(read) => &mut scratch[..read],
                Err(error) => return Poll::Ready(Err(error.into())),
            };
            // Nearly always one read has the whole head, which is then parsed in place.
            if begun.is_empty()
                && let Some(found) = understand(read)?
            {
                return Poll::Ready(Ok(Some(found)));
            }
            let first = begun.is_empty();
            begun.extend_from_slice(read);
            if begun.len() > HEAD_BYTES {
                return Poll::Ready(Err(Broken::Malformed("its head is too large")));
            }
            Poll::Ready(if first { Ok(None) } else { understand(begun) })
        });
        if let Some(found) = std::task::ready!(found)? {
            return Poll::Ready(Ok(found));
        }
    }
}

/// The first head that is not an interim one, and the payload behind it; `None` while it is not complete.
fn understand(bytes: &mut [u8]) -> Result<Option<(ReadResponse, Bytes)>, Broken> {
    let mut rest = bytes;
    while let Some(mut response) = read_response(rest).map_err(Broken::Malformed)? {
        rest = &mut rest[response.length..];
        let status = response.head.status;
        if status == StatusCode::SWITCHING_PROTOCOLS {
            return Err(Broken::Malformed("it switches protocols"));
        }
        if !status.is_informational() {
            let payload = response.framing.decode(rest).map_err(Broken::Malformed)?;
            return Ok(Some((response, Bytes::copy_from_slice(&rest[..payload]))));
        }
    }
    Ok(None)
}

impl Body {
    /// Fetches what a read needs first.
    pub(super) fn prefetch(&self) {
        if let Socket::Tls(stream) = &self.connection.socket {
            tidegate_wire_core::prefetch(&**stream);
        }
    }

    /// Lets the kernel delay its acknowledgements for the rest of this response.
    pub(super) fn delay_acks(&mut self) {
        self.delays_acks = true;
        self.connection.socket.set_quick_acks(false);
    }

    /// The connection closes after this response.
    pub(super) fn retire_connection(&mut self) {
        self.keep_alive = false;
    }

    /// The next chunk, at most one read long; `None` at the end.
    pub(super) fn poll_data(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Bytes, Broken>>> {
        if !self.first.is_empty() {
            return Poll::Ready(Some(Ok(std::mem::take(&mut self.first))));
        }
        if let Some(message) = &mut self.unsent
            && let Poll::Ready(sent) = message.poll_send(&mut self.connection.socket, context)
        {
            self.keep_alive &= sent.is_ok();
            self.unsent = None;
        }
        loop {
            if self.framing.is_done() {
                return Poll::Ready(None);
            }
            let socket = &mut self.connection.socket;
            let framing = &mut self.framing;
            let chunk = scratch::with(|scratch| match socket.poll_read(context, scratch) {
                Poll::Pending => Poll::Pending,
                Poll::Ready(Ok(0)) => Poll::Ready(if framing.end() { Ok(None) } else { Err(Broken::Closed) }),
                Poll::Ready(Ok(read)) => {
                    let read = &mut scratch[..read];
                    let payload = framing.decode(read).map_err(Broken::Malformed)?;
                    Poll::Ready(Ok(Some(Bytes::copy_from_slice(&read[..payload]))))
                }
                Poll::Ready(Err(error)) => Poll::Ready(Err(error.into())),
            });
            match std::task::ready!(chunk) {
                // Only framing came; there may be more.
                Ok(Some(chunk)) if chunk.is_empty() => {}
                Ok(chunk) => return Poll::Ready(chunk.map(Ok)),
                Err(error) => return Poll::Ready(Some(Err(error))),
            }
        }
    }

    /// The connection, when it can take another request.
    pub(super) fn into_connection(self) -> Option<Connection> {
        // The first token of the next response must not wait for an acknowledgement.
        if self.delays_acks {
            self.connection.socket.set_quick_acks(true);
        }
        let clean = self.framing.is_done() && self.framing.is_exact() && self.unsent.is_none();
        (clean && self.keep_alive).then_some(self.connection)
    }
}

/// Longest head, bytes: providers send two or three thousand.
const HEAD_BYTES: usize = 64 * 1024;

#[cfg(test)]
mod beside_hyper;
#[cfg(test)]
mod tests;

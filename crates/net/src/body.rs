//! The body of a response to a client: complete bytes, or a relayed stream.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::Stream;
use http_body::{Body, Frame, SizeHint};

use crate::stall::Awaits;

/// A body that comes incrementally.
pub trait ChunkStream: Send {
    /// A chunk may be about to come: see [`tidegate_wire_core::prefetch`].
    fn prefetch(&mut self);

    /// The next bytes for the client; `None` at the end.
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Bytes>>;

    /// The client has been given everything. There may still be something to wait for that is not for the client.
    fn has_said_all(&self) -> bool;

    /// Nothing is left to be waited for.
    fn is_done(&self) -> bool;

    /// After the end: whether the body is incomplete and could not say so itself. The client then gets no regular end of the body.
    fn is_broken(&self) -> bool {
        false
    }
}

/// A response body.
pub struct EdgeBody {
    pub kind: Kind,
}

pub enum Kind {
    Full(Bytes),
    Stream(Box<dyn ChunkStream>),
}

impl EdgeBody {
    pub fn full(bytes: impl Into<Bytes>) -> Self {
        Self { kind: Kind::Full(bytes.into()) }
    }

    pub fn stream(chunks: impl ChunkStream + 'static) -> Self {
        Self { kind: Kind::Stream(Box::new(chunks)) }
    }

    /// A stream off the hot path. No chunk may be empty.
    pub fn of_chunks(chunks: impl Stream<Item = Bytes> + Send + 'static) -> Self {
        Self::stream(Chunks(Some(Box::pin(chunks))))
    }

    /// For code that reads a body in place of the connection.
    pub async fn next_chunk(&mut self) -> Option<Bytes> {
        std::future::poll_fn(|context| self.poll_chunk(context)).await
    }

    pub fn poll_chunk(&mut self, context: &mut Context<'_>) -> Poll<Option<Bytes>> {
        match &mut self.kind {
            Kind::Full(bytes) => Poll::Ready(Some(std::mem::take(bytes)).filter(|bytes| !bytes.is_empty())),
            Kind::Stream(chunks) => chunks.poll_next(context),
        }
    }

    /// See [`ChunkStream::has_said_all`].
    pub fn has_said_all(&self) -> bool {
        match &self.kind {
            Kind::Full(bytes) => bytes.is_empty(),
            Kind::Stream(chunks) => chunks.has_said_all(),
        }
    }

    pub fn is_done(&self) -> bool {
        self.is_end_stream()
    }
}

/// `None` after the end.
struct Chunks(Option<Pin<Box<dyn Stream<Item = Bytes> + Send>>>);

impl ChunkStream for Chunks {
    fn prefetch(&mut self) {}

    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let chunk = std::task::ready!(self.0.as_mut().map_or(Poll::Ready(None), |chunks| chunks.as_mut().poll_next(context)));
        self.0.take_if(|_| chunk.is_none());
        Poll::Ready(chunk)
    }

    fn has_said_all(&self) -> bool {
        self.is_done()
    }

    fn is_done(&self) -> bool {
        self.0.is_none()
    }
}

/// For HTTP/2, whose streams hyper writes.
impl Body for EdgeBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let frame = match &mut self.kind {
            Kind::Full(bytes) if bytes.is_empty() => Poll::Ready(None),
            Kind::Full(bytes) => Poll::Ready(Some(Ok(Frame::data(std::mem::take(bytes))))),
            Kind::Stream(chunks) => {
                chunks.prefetch();
                chunks.poll_next(context).map(|bytes| match bytes {
                    Some(bytes) => Some(Ok(Frame::data(bytes))),
                    None => chunks.is_broken().then(|| Err(io::ErrorKind::UnexpectedEof.into())),
                })
            }
        };
        if frame.is_pending() { Awaits::Provider } else { Awaits::Client }.tell();
        frame
    }

    fn is_end_stream(&self) -> bool {
        match &self.kind {
            Kind::Full(bytes) => bytes.is_empty(),
            Kind::Stream(chunks) => chunks.is_done(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.kind {
            Kind::Full(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Kind::Stream(_) => SizeHint::default(),
        }
    }
}

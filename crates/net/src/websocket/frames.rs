//! Gives `tungstenite` one frame at a time.
//!
//! So a large frame gets its room in the memory budget before it is read, and the library has no bytes of its own between two messages. It never
//! shrinks its buffers, but can then be replaced.

use std::io::{self, Cursor};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;
use tokio_tungstenite::tungstenite::protocol::frame::coding::OpCode;

use super::{COPIES, LARGE_MESSAGE};
use crate::memory::Room;
use crate::upgrade::Io;

pub struct Frames {
    io: Box<dyn Io>,
    buffer: BytesMut,
    /// Of the frame that is being read.
    left: usize,
    /// Of the message that is being read. `None` after its last frame has begun.
    message_bytes: Option<usize>,
    longest_message: usize,
    /// For the latest message. `None` while it waits to grow, and if it could not.
    room: Option<Room>,
    growing: Option<BoxFuture<'static, Option<Room>>>,
}

impl Frames {
    pub(super) fn new(io: Box<dyn Io>, read: &[u8], longest_message: usize, room: Option<Room>) -> Self {
        Self { io, buffer: read.into(), left: 0, message_bytes: None, longest_message, room, growing: None }
    }

    pub(super) fn is_between_messages(&self) -> bool {
        self.left == 0 && self.message_bytes.is_none()
    }

    /// That of the message that was just read.
    pub(super) fn take_room(&mut self) -> Option<Room> {
        let next = self.room.as_ref()?.another();
        self.room.replace(next)
    }

    /// False at the end of the stream.
    fn poll_header(&mut self, context: &mut Context<'_>) -> Poll<io::Result<bool>> {
        loop {
            let mut cursor = Cursor::new(&self.buffer[..]);
            match FrameHeader::parse(&mut cursor) {
                Ok(Some((header, length))) => {
                    let length = usize::try_from(length).unwrap_or(usize::MAX);
                    self.left = length.saturating_add(self.buffer.len() - cursor.remaining());
                    if matches!(header.opcode, OpCode::Data(_)) {
                        self.count(length, header.is_final);
                    }
                    return Poll::Ready(Ok(true));
                }
                Ok(None) => {}
                // The library says what is wrong with it.
                Err(_) => {
                    self.left = self.buffer.len();
                    return Poll::Ready(Ok(true));
                }
            }
            let mut bytes = [0; READ_BYTES];
            let mut read = ReadBuf::new(&mut bytes);
            ready!(Pin::new(&mut self.io).poll_read(context, &mut read))?;
            if read.filled().is_empty() {
                return Poll::Ready(Ok(false));
            }
            self.buffer.extend_from_slice(read.filled());
        }
    }

    fn count(&mut self, length: usize, is_last: bool) {
        let bytes = self.message_bytes.unwrap_or(0).saturating_add(length);
        self.message_bytes = (!is_last).then_some(bytes);
        if (LARGE_MESSAGE..=self.longest_message).contains(&bytes) {
            self.growing = self.room.take().map(|room| {
                let needed = bytes.saturating_mul(COPIES);
                // Messages in fragments could all wait for each other.
                if room.is_empty() { room.resized_in_time(needed).boxed() } else { room.grown_in_time(needed).boxed() }
            });
        }
    }
}

impl AsyncRead for Frames {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, out: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.left == 0 && !ready!(this.poll_header(context))? {
            return Poll::Ready(Ok(()));
        }
        if let Some(growing) = &mut this.growing {
            this.room = ready!(growing.as_mut().poll(context));
            this.growing = None;
        }
        if this.room.is_none() {
            return Poll::Ready(Err(io::ErrorKind::OutOfMemory.into()));
        }
        let mut part = ReadBuf::new(out.initialize_unfilled_to(this.left.min(out.remaining())));
        if this.buffer.is_empty() {
            ready!(Pin::new(&mut this.io).poll_read(context, &mut part))?;
        } else {
            let length = this.buffer.len().min(part.remaining());
            part.put_slice(&this.buffer[..length]);
            this.buffer.advance(length);
        }
        let length = part.filled().len();
        out.advance(length);
        this.left -= length;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Frames {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(context)
    }
}

const READ_BYTES: usize = 4 << 10;

//! The body of a request to a provider.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use smallvec::SmallVec;

/// A request body made of slices of the client's bytes and what was spliced between them. Cloning it costs reference counts, so that
/// a failover sends the same bytes again.
#[derive(Debug, Clone)]
pub struct SegmentBody {
    segments: SmallVec<Bytes, 4>,
    next: usize,
    remaining: u64,
}

impl SegmentBody {
    pub fn new(segments: SmallVec<Bytes, 4>) -> Self {
        let remaining = segments.iter().map(|segment| segment.len() as u64).sum();
        Self { segments, next: 0, remaining }
    }

    /// What is to be sent.
    pub fn segments(&self) -> SmallVec<Bytes, 4> {
        self.segments.clone()
    }

    /// Appends the body to `out`.
    pub(super) fn copy_to(&self, out: &mut Vec<u8>) {
        for segment in &self.segments {
            out.extend_from_slice(segment);
        }
    }

    /// Bytes that are to be sent.
    pub(super) fn len(&self) -> u64 {
        self.remaining
    }

    /// The whole body at once.
    pub fn contiguous(&self) -> Bytes {
        self.segments.concat().into()
    }
}

impl Body for SegmentBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let at = self.next;
        let Some(segment) = self.segments.get(at) else { return Poll::Ready(None) };
        let segment = segment.clone();
        self.next += 1;
        self.remaining -= segment.len() as u64;
        Poll::Ready(Some(Ok(Frame::data(segment))))
    }

    fn is_end_stream(&self) -> bool {
        self.next >= self.segments.len()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.remaining)
    }
}

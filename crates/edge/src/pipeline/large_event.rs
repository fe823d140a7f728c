//! Events that have megabytes, such as a generated image. They are read as the memory budget has room for them.

use std::task::{Context, Poll, ready};

use bytes::Bytes;
use tidegate_runtime::BoxFuture;
use tidegate_wire::{ErrorType, Failure, FailureKind};

use crate::context::RequestContext;
use crate::net::memory::{Room, Urgency};
use crate::shared::Shared;
use crate::traffic::failure::seen;

/// The memory of the event that a stream is reading. It is empty for nearly every stream.
#[derive(Default)]
pub(crate) struct EventRoom(Option<Box<State>>);

enum State {
    Growing(BoxFuture<'static, Room>),
    Ready(Room),
}

impl EventRoom {
    /// Ready once the stream may read on, of whose next event `pending` bytes have come.
    #[inline]
    pub(crate) fn poll_fit(
        &mut self,
        pending: usize,
        shared: &Shared,
        request: &RequestContext,
        context: &mut Context<'_>,
    ) -> Poll<Result<(), Box<Failure>>> {
        if pending < LARGE_EVENT { Poll::Ready(Ok(())) } else { self.poll_grow(pending, shared, request, context) }
    }

    #[cold]
    fn poll_grow(
        &mut self,
        pending: usize,
        shared: &Shared,
        request: &RequestContext,
        context: &mut Context<'_>,
    ) -> Poll<Result<(), Box<Failure>>> {
        if pending > shared.config.limits.response_bytes {
            return Poll::Ready(Err(Box::new(too_large(shared))));
        }
        let empty = || State::Ready(shared.room(request.principal.membership.workspace.as_deref(), Urgency::Foreground));
        let growing = match self.0.take().map_or_else(empty, |state| *state) {
            State::Growing(growing) => growing,
            State::Ready(mut room) => Box::pin(async move {
                room.grow(COPIES * pending.next_multiple_of(LARGE_EVENT)).await;
                room
            }),
        };
        let state = self.0.insert(Box::new(State::Growing(growing)));
        if let State::Growing(growing) = &mut **state {
            **state = State::Ready(ready!(growing.as_mut().poll(context)));
        }
        Poll::Ready(Ok(()))
    }

    /// Lets the client's bytes hold the room until they are written.
    #[inline]
    pub(crate) fn hand_to(&mut self, bytes: Bytes) -> Bytes {
        match self.0.take().map(|state| *state) {
            Some(State::Ready(room)) => room.keep_for(bytes, usize::MAX),
            Some(State::Growing(_)) | None => bytes,
        }
    }
}

/// The gateway's own limit, which says nothing against the provider.
pub(crate) fn too_large(shared: &Shared) -> Failure {
    let limit = shared.config.limits.response_bytes;
    let message = format!(
        "The provider's response is larger than this gateway's {limit} bytes. Request less output, or ask an operator to raise \
         `limits.answer_bytes`"
    );
    Failure {
        error_type: ErrorType::ProviderUnavailable,
        provider_code: Some(TOO_LARGE.to_owned()),
        ..seen(FailureKind::PayloadTooLarge, message)
    }
}

/// The code of that failure.
pub(crate) const TOO_LARGE: &str = "response_too_large";
const LARGE_EVENT: usize = 256 << 10;
/// As it comes, while it is rewritten, and as the client gets it.
const COPIES: usize = 3;

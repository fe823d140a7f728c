//! Responds with audio as the provider sends it.
//!
//! Audio has no room for keep-alive comments or an error event. So the head waits for the first audio, and a failure after it breaks the body off.

use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderName, HeaderValue};
use tidegate_wire::Framing;

use crate::net::body::ChunkStream;
use crate::net::reply::Reply;
use crate::pipeline::attempt::OpenStream;
use crate::pipeline::generation::Generation;
use crate::pipeline::relay::Relay;

pub(super) fn reply(generation: Box<Generation>, stream: OpenStream, content_type: &str) -> Reply {
    let changed = generation.changed();
    let audio = Audio { relay: Relay::of(generation, stream, NEVER), is_broken: false };
    let mut reply = Reply::stream(audio, Framing::Events).with_type(content_type).with_changes(changed);
    reply.headers.insert(HeaderName::from_static("x-accel-buffering"), HeaderValue::from_static("no"));
    reply
}

struct Audio {
    relay: Relay,
    is_broken: bool,
}

impl ChunkStream for Audio {
    fn prefetch(&mut self) {
        self.relay.prefetch();
    }

    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let chunk = ready!(self.relay.poll_next(context));
        // After its last chunk, a complete stream still waits for the provider's body to end. A failed one is done at once.
        self.is_broken |= chunk.is_some() && self.relay.is_done();
        Poll::Ready(chunk)
    }

    fn has_said_all(&self) -> bool {
        !self.is_broken && self.relay.has_said_all()
    }

    fn is_done(&self) -> bool {
        !self.is_broken && self.relay.is_done()
    }

    fn is_broken(&self) -> bool {
        self.is_broken
    }
}

/// Longer than any request.
const NEVER: Duration = Duration::from_secs(365 * 86_400);

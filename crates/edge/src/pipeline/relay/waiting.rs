//! What the client of a stream gets before the first token.
//!
//! While its provider pings, so does the edge. While no provider says anything, neither does the edge, so that the client's SDK can time out and retry.
//! Only a load balancer's idle timeout limits that.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tidegate_routing::Timestamp;
use tidegate_wire::{ClientApi, Stamp, write_ping};
use tokio::time::Instant;

use super::Attempts;
use crate::config::Limits;
use crate::context::RequestContext;

pub(crate) struct Waiting {
    pub(crate) attempts: Attempts,
    context: Arc<RequestContext>,
    pub(super) keep_alive: Duration,
    ping_interval: Duration,
    /// When the client last got anything, or sent its request.
    sent: Instant,
    /// The last sign of life that the client was told of; 0 for none.
    relayed: Timestamp,
}

impl Waiting {
    pub(crate) fn new(attempts: Attempts, context: Arc<RequestContext>, limits: &Limits) -> Self {
        let ping_interval = limits.progress_interval();
        Self { attempts, context, keep_alive: limits.keep_alive_comment, ping_interval, sent: Instant::now(), relayed: Timestamp(0) }
    }

    /// When something may be due.
    pub(crate) fn next_look(&self) -> Instant {
        (Instant::now() + self.ping_interval / LOOKS).clamp(self.sent + self.ping_interval, self.sent + self.keep_alive)
    }

    pub(crate) fn is_due(&self) -> bool {
        self.sent.elapsed() >= if self.context.live.last_heard() > self.relayed { self.ping_interval } else { self.keep_alive }
    }

    /// The ping or keep-alive that is due.
    pub(super) fn take_due(&mut self) -> Bytes {
        let context = &self.context;
        let heard = context.live.last_heard();
        self.sent = Instant::now();
        if heard == self.relayed {
            return Bytes::from_static(context.arrived.api.keep_alive());
        }
        let mut out = BytesMut::new();
        write_ping(context.arrived.api, &stamp_without_provider(context), !self.has_pinged(), &mut out);
        self.relayed = heard;
        out.freeze()
    }

    pub(super) fn has_pinged(&self) -> bool {
        self.relayed != Timestamp(0)
    }

    pub(super) fn context(&self) -> &RequestContext {
        &self.context
    }
}

pub(super) fn stamp_without_provider(context: &RequestContext) -> Stamp {
    let model = context.live.endpoint().map_or(context.model, |endpoint| context.state.endpoint(endpoint).model());
    Stamp {
        generation_id: context.arrived.id.clone(),
        model: context.state.model(model).slug.clone(),
        provider: "".into(),
        created: context.arrived.created_ms / 1000,
    }
}

/// Per interval, once that has passed without a sign of life.
const LOOKS: u32 = 10;

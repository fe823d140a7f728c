//! Idempotency records: a repeated admin request gets its first response and is not executed twice.

use std::sync::Arc;

use bytes::Bytes;
use imbl::{OrdMap, Vector};
use tidegate_proto::v1::{AnsweredRequest, Reply};

/// Responses that are kept.
pub const REQUESTS_KEPT: usize = 10_000;

/// Responses by request id, and their age.
#[derive(Debug, Clone, Default)]
pub(super) struct Requests {
    responses: OrdMap<Arc<str>, Arc<AnsweredRequest>>,
    order: Vector<Arc<str>>,
}

/// What is known of a request id.
pub(super) enum Seen {
    Never,
    /// The same request.
    Same(Reply),
    /// Another request.
    Other,
}

impl Requests {
    pub(super) fn look(&self, request_id: &str, digest: &Bytes) -> Seen {
        match self.responses.get(request_id) {
            None => Seen::Never,
            Some(responded) if responded.request_digest != *digest => Seen::Other,
            Some(responded) => Seen::Same(responded.reply.clone().unwrap_or_default()),
        }
    }

    pub(super) fn push(&mut self, responded: AnsweredRequest) {
        let id: Arc<str> = responded.request_id.as_str().into();
        if self.responses.insert(id.clone(), Arc::new(responded)).is_none() {
            self.order.push_back(id);
        }
        while self.order.len() > REQUESTS_KEPT {
            let Some(oldest) = self.order.pop_front() else { break };
            self.responses.remove(&oldest);
        }
    }

    /// Oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<AnsweredRequest>> {
        self.order.iter().filter_map(|id| self.responses.get(id))
    }
}

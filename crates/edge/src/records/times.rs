//! The timestamps of a request, and the gateway's own overhead.

use std::time::Duration;

use tidegate_routing::Timestamp;

/// Moments of a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Times {
    /// The head was read.
    pub(crate) received: Timestamp,
    /// The body was read.
    pub(crate) complete: Timestamp,
    /// The first attempt was handed to its connection.
    pub(crate) sent: Option<Timestamp>,
    /// The provider's first token came.
    pub(crate) first_response_at: Option<Timestamp>,
    /// The client's first byte was handed over.
    pub(crate) committed: Option<Timestamp>,
}

impl Times {
    /// Of a request that was read.
    pub(crate) fn of(received: Timestamp, complete: Timestamp) -> Self {
        Self { received, complete, sent: None, first_response_at: None, committed: None }
    }

    /// Time spent in the gateway itself, waiting for the client's body and for providers excluded.
    pub(crate) fn overhead(&self) -> Duration {
        let before = self.sent.map_or(Duration::ZERO, |sent| sent - self.complete);
        let after = match (self.first_response_at, self.committed) {
            (Some(first_response_at), Some(committed)) => committed - first_response_at,
            _ => Duration::ZERO,
        };
        before + after
    }
}

//! The classes of requests. Each has its own budget of rate and of size.

use tidegate_admin::read::{RequestOutcome, RequestQuery};
use tidegate_ledger::{Ending, is_probe_key};
use tidegate_proto::v1::GenerationRecord;

/// A class of requests. The numbers are stored, and sent to control nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// Completed by at most one attempt.
    Served = 0,
    /// Failed, cut, cancelled or retried.
    Failed = 1,
    /// Rejected, with a valid API key or token.
    Rejected = 2,
    /// Rejected, without one. Anybody can send these.
    Anonymous = 3,
    /// The gateway's own probes and canaries.
    Probe = 4,
}

impl Class {
    /// Every class.
    pub const ALL: [Self; 5] = [Self::Served, Self::Failed, Self::Rejected, Self::Anonymous, Self::Probe];

    /// The class of a request whose record has this key and ending, and so many attempts.
    pub fn new(key: &[u8], ending: &[u8], attempts: usize) -> Self {
        if str::from_utf8(key).is_ok_and(is_probe_key) {
            Self::Probe
        } else if ending == RequestOutcome::Rejected.as_str().as_bytes() {
            if key.is_empty() { Self::Anonymous } else { Self::Rejected }
        } else if ending == Ending::Completed.as_str().as_bytes() && attempts <= 1 {
            Self::Served
        } else {
            Self::Failed
        }
    }

    pub(super) fn of(record: &GenerationRecord) -> Self {
        Self::new(record.key.as_bytes(), record.ending.as_bytes(), record.attempts.len())
    }

    /// Its part of a list of this size.
    pub(super) fn share_of(self, max_bytes: u64) -> u64 {
        let percent = match self {
            Self::Served => 65,
            Self::Failed => 20,
            Self::Rejected => 10,
            Self::Anonymous => 3,
            Self::Probe => 2,
        };
        max_bytes / 100 * percent
    }

    /// Whether a request of this class can pass the filters.
    pub(super) fn may_match(self, query: &RequestQuery) -> bool {
        use RequestOutcome::{Cached, Cancelled, Completed, Cut, Failed, Flagged, Rejected, Retried, Unserved};
        let has_owner = query.key.is_some() || query.keys.is_some() || query.organisation.is_some() || query.workspace.is_some();
        match (self, query.outcome) {
            (Self::Probe, _) => query.probes || query.key.as_deref().is_some_and(is_probe_key),
            (Self::Anonymous, _) if has_owner || query.user.is_some() => false,
            (_, None | Some(Flagged)) => true,
            (Self::Served, Some(outcome)) => matches!(outcome, Completed | Cached),
            (Self::Failed, Some(outcome)) => matches!(outcome, Completed | Retried | Failed | Cut | Cancelled | Unserved),
            (Self::Rejected | Self::Anonymous, Some(outcome)) => matches!(outcome, Rejected | Unserved),
        }
    }
}

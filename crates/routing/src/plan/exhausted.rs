//! Why a plan gave up: a fixed set of reasons.

use crate::BlockReason;
use crate::gate::Gate;
use crate::record::{Considered, Reason};

/// Why there is no further attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exhausted {
    /// The reason.
    pub reason: Reason,
    /// Attempts that were made.
    pub attempts: u8,
    /// Why accounts are blocked, if that is the reason.
    pub blocked_by: Option<BlockReason>,
}

/// Why none of these can be used: the reason that helps the client most.
pub(super) fn reason_of(considered: &[Considered]) -> (Reason, Option<BlockReason>) {
    let any = |gate: Gate| considered.iter().any(|one| one.gate == gate);
    let soonest = considered
        .iter()
        .filter_map(|one| match one.gate {
            Gate::Blocked { until, reason } | Gate::Denied { until, reason } => Some((until, reason)),
            _ => None,
        })
        .min();
    if any(Gate::NoFallback) {
        (Reason::FallbacksDisallowed, None)
    } else if let Some((until, reason)) = soonest {
        (Reason::Blocked { until }, Some(reason))
    } else if any(Gate::Full) {
        (Reason::Full, None)
    } else {
        (Reason::Candidates, None)
    }
}

//! Charges a line of a batch only once its result is stored. A line whose result is lost runs again, and must not be charged twice.

use std::sync::{Arc, OnceLock};

use tidegate_admin::read::FailureCause;
use tidegate_ledger::{Ending, Money, Usage};
use tidegate_quota::{Bucket, RejectionKind};
use tidegate_routing::NoRouteCode;
use tidegate_wire::Facts;
use tokio::sync::mpsc;

use super::Generation;
use super::settle::Unrecorded;
use crate::error::EdgeError;
use crate::records::finished::End;
use crate::spend::quota::Rejected;

/// What ties the request of a line to its batch.
pub(crate) struct Deferral {
    /// Gets the generation once a provider has responded, to charge it when the result is stored.
    pub(crate) uncharged: mpsc::Sender<Uncharged>,
    /// Whether the batch has stopped or its policy has changed, so that a line that has waited for a pool is not to be sent.
    pub(crate) is_outdated: Box<dyn Fn() -> bool + Send + Sync>,
    /// Set if its attempts have failed.
    pub(crate) setback: OnceLock<Setback>,
}

/// What the cause of an error means for a line.
#[derive(Clone)]
pub(crate) enum Setback {
    /// Another try would fail in the same way.
    Final,
    /// Nothing was bought, and the cause passes: a limit without room, or a drain.
    Busy,
    /// Providers have failed.
    Outage,
    /// They have failed, and bill it.
    Billed,
    /// A budget has no room for so many micro-dollars.
    OverBudget(Arc<Bucket>, u64),
}

impl Setback {
    pub(crate) fn of(error: &EdgeError) -> Self {
        let fault = error.plain_fault(false);
        match error {
            EdgeError::Quota(rejected) if let Some(over) = Self::of_budget(rejected) => over,
            EdgeError::Quota(rejected) if !rejected.rejection.too_big => Self::Busy,
            EdgeError::NoRoute { why, .. } if why.code == NoRouteCode::Drained => Self::Busy,
            EdgeError::Saturated { .. } | EdgeError::Policy { reason: "draining", .. } => Self::Busy,
            _ if fault.status == 429 && fault.passes_with_time() => Self::Busy,
            _ if error.cause(&fault) == Some(FailureCause::Saturated) => Self::Busy,
            _ if matches!(fault.status, 502..=504) => Self::Outage,
            _ => Self::Final,
        }
    }

    /// `None` if the limit is no budget, or if only this edge's part of it is used up.
    pub(crate) fn of_budget(rejected: &Rejected) -> Option<Self> {
        let is_of_money = rejected.rejection.kind == RejectionKind::Funds;
        let bucket = rejected.rejection.bucket.clone().filter(|_| is_of_money)?;
        // With a lowered output, it has asked for the whole balance, and would do with less.
        let wanted = if bucket.limit.is_prepaid() && rejected.rejection.is_by_running { 0 } else { rejected.rejection.needed };
        Some(Self::OverBudget(bucket, wanted))
    }
}
/// A completed generation whose record is not written yet. Dropping it records a request that cost nothing.
pub(crate) struct Uncharged(Box<Generation>);

impl Uncharged {
    /// What the client will be charged, and for which tokens.
    pub(crate) fn amount(&self) -> (Money, Usage) {
        self.0.unrecorded.as_deref().map(|unrecorded| (unrecorded.bill.toll.charged, unrecorded.bill.usage)).unwrap_or_default()
    }

    /// Whether a vendor's own batch has served it.
    pub(crate) fn is_native(&self) -> bool {
        self.0.context.hints.is_native_batch
    }

    pub(crate) fn charge(mut self) {
        self.0.deferred = None;
    }
}

impl Generation {
    /// Once it has completed, it goes to its batch in place of being recorded.
    pub(crate) fn defer_charge(&mut self, deferral: Arc<Deferral>) {
        self.deferred = Some(deferral);
    }

    /// `None` unless it is a line of a batch.
    pub(crate) fn deferral(&self) -> Option<Arc<Deferral>> {
        self.deferred.clone()
    }

    #[cold]
    pub(super) fn hand_over(self: Box<Self>) {
        if let Some(deferral) = self.deferral().filter(|_| self.unrecorded.is_some()) {
            drop(deferral.uncharged.try_send(Uncharged(self)));
        }
    }

    /// Tells the batch of a line why it has failed.
    #[cold]
    pub(crate) fn report_failure(&self, error: &EdgeError) {
        let Some(deferral) = &self.deferred else { return };
        deferral.setback.get_or_init(|| match error {
            _ if self.stopped_attempt().is_some() => Setback::Final,
            _ if self.has_failed_at_a_cost() && !self.worker.draining.is_over() => Setback::Billed,
            error => Setback::of(error),
        });
    }

    /// The result of a line was not stored, so its client does not pay for it.
    #[cold]
    pub(super) fn lose_result(&mut self) {
        let Some(lost) = self.unrecorded.take() else { return };
        // A vendor's own batch still has the result, and bills it once.
        if lost.bill.is_priced && !self.context.hints.is_native_batch {
            self.write_off("lost_result", &lost.facts);
        }
        let facts = Facts::default();
        let bill = self.bill(Ending::Cancelled, &facts);
        self.unrecorded = Some(Box::new(Unrecorded { end: End::CANCELLED, facts, bill, at: lost.at }));
    }
}

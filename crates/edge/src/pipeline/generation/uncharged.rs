//! Charges a line of a batch only once its result is stored. A line whose result is lost runs again, and must not be charged twice.

use std::sync::Arc;

use tidegate_ledger::{Ending, Money, Usage};
use tidegate_wire::Facts;
use tokio::sync::mpsc;

use super::Generation;
use super::settle::Unrecorded;
use crate::records::finished::End;

/// What ties the request of a line to its batch.
pub(crate) struct Deferral {
    /// Gets the generation once a provider has responded, to charge it when the result is stored.
    pub(crate) uncharged: mpsc::Sender<Uncharged>,
    /// Whether the batch has stopped or its policy has changed, so that a line that has waited for a pool is not to be sent.
    pub(crate) is_outdated: Box<dyn Fn() -> bool + Send + Sync>,
}

/// A completed generation whose record is not written yet. Dropping it records a request that cost nothing.
pub(crate) struct Uncharged(Box<Generation>);

impl Uncharged {
    /// What the caller will be charged, and for which tokens.
    pub(crate) fn amount(&self) -> (Money, Usage) {
        self.0.unrecorded.as_deref().map(|(_, _, bill, _)| (bill.toll.charged, bill.usage)).unwrap_or_default()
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

    #[cold]
    pub(super) fn without_charge(&self, (.., now): Unrecorded) -> Unrecorded {
        let (end, facts) = (End { ending: Ending::Cancelled, status: 499, error_type: "cancelled" }, Facts::default());
        let bill = self.bill(Ending::Cancelled, &facts);
        (end, facts, bill, now)
    }
}

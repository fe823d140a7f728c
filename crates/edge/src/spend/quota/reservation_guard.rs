//! The reservation of a request as a guard: however the request ends, the reservation is released or settled.

use std::sync::Arc;

use tidegate_ledger::{BudgetMark, Period};
use tidegate_quota::{ForModel, Reservation, Usage, Window};

use super::{ByAttempt, Demand, Estimate, ONE_REQUEST, Quotas};
use crate::earned::Running;
use crate::spend::ledger::{Ledger, PendingSettlement};

/// The guard. Dropping it releases everything, also the count of the request itself, because nothing was sent.
pub(crate) struct ReservationGuard {
    quotas: Arc<Quotas>,
    reservation: Option<Reservation>,
    /// What its attempts need for reservations of their own.
    by_attempt: Option<Box<ByAttempt>>,
    paid_output: Option<u32>,
    /// Its places among the requests that may run: of its client, and of an end user's API key.
    running: [Option<Running>; 2],
}

impl ReservationGuard {
    /// For a request that reserves nothing.
    pub(crate) fn nothing(quotas: &Arc<Quotas>) -> Self {
        Self { quotas: Arc::clone(quotas), reservation: None, by_attempt: None, paid_output: None, running: [None, None] }
    }

    pub(super) fn of(quotas: &Arc<Quotas>, reservation: Reservation) -> Self {
        Self { quotas: Arc::clone(quotas), reservation: Some(reservation), by_attempt: None, paid_output: None, running: [None, None] }
    }

    pub(super) fn with(mut self, by_attempt: Option<Box<ByAttempt>>) -> Self {
        self.by_attempt = by_attempt;
        self
    }

    pub(super) fn earning(mut self, mut running: Running, estimate: &Estimate) -> Self {
        running.reserved(estimate.usage.micro_dollars);
        self.running.swap(0, 1);
        self.running[0] = Some(running);
        self
    }

    /// Finds the output that is paid for, if prepaid credits have granted less than the `estimate`.
    pub(super) fn fit_output(&mut self, demand: &Demand<'_>, estimate: Usage) {
        let entries = self.reservation.iter().flat_map(|reservation| &reservation.entries);
        let mut credits = entries.filter(|entry| entry.bucket.limit.is_prepaid());
        let Some(entry) = credits.find(|entry| entry.held < estimate.amount(&entry.bucket.limit)) else { return };
        self.paid_output = Estimate::output_for(demand, entry.held);
        if let Some(by_attempt) = &mut self.by_attempt {
            by_attempt.cost_at_most(entry.held);
        }
    }

    /// The most output tokens that the request may have, if its credits do not pay for all that it asks for.
    pub(crate) fn paid_output(&self) -> Option<u32> {
        self.paid_output
    }

    /// The limits that apply to each attempt by itself; `None` when there are none besides those of the request.
    pub(crate) fn by_attempt(&self) -> Option<&ByAttempt> {
        self.by_attempt.as_deref()
    }

    /// The reservation, if there is one.
    pub(crate) fn reservation(&self) -> Option<&Reservation> {
        self.reservation.as_ref()
    }

    /// The budgets of an end user that count a request of `created_ms`, if this model has `served` it.
    pub(crate) fn end_user_budgets(&self, ledger: &Ledger, served: Option<ForModel<'_>>, created_ms: u64) -> Vec<BudgetMark> {
        let mut marks = Vec::new();
        for entry in self.reservation.iter().flat_map(|reservation| &reservation.entries) {
            if let Some(period) = entry.period
                && entry.bucket.is_of_end_user()
                && served.is_none_or(|model| entry.bucket.limit.counts_model(model.slug, model.name))
                && let Some(name) = ledger.totals().budget_name(&entry.bucket.key)
            {
                let at_ms = if period.window == Window::Total { created_ms } else { period.start / 1_000 };
                marks.push(BudgetMark { name, day: Period::day_of(at_ms).number() });
            }
        }
        marks
    }

    /// Keeps the reservation of a request that still runs.
    pub(crate) fn renew(&mut self) {
        if let Some(reservation) = &mut self.reservation {
            self.quotas.gate.extend(reservation, super::RENEWED_AFTER + super::RESERVATION_GRACE);
        }
    }

    /// What the next start must know of the reservation after a crash.
    pub(crate) fn to_remember(&self) -> Option<Reservation> {
        self.reservation.as_ref().filter(|reservation| self.quotas.is_journalled(reservation)).cloned()
    }

    /// Leaves what [`Self::to_remember`] has returned in the store, for another process to release.
    pub(crate) fn hand_over(mut self) {
        if let Some(reservation) = self.reservation.take_if(|reservation| self.quotas.is_journalled(reservation)) {
            self.quotas.gate.hand_over(&reservation);
        }
    }

    /// Frees its concurrency slots, and keeps the rest.
    pub(crate) fn release_slots(&mut self) {
        if let Some(reservation) = &mut self.reservation {
            self.quotas.gate.release_slots(reservation);
        }
    }

    /// Settles the reservation with what was `used`. Limits of other models than the one that `served` do not count it; `None` where only the
    /// model asked for can have served. Returns the pending settlement if it must wait for the record to be written.
    pub(crate) fn settle(&mut self, used: Usage, served: Option<ForModel<'_>>) -> Option<PendingSettlement> {
        for running in self.running.iter_mut().filter_map(Option::take) {
            running.end(&used);
        }
        let mut reservation = self.reservation.take()?;
        if let Some(model) = served {
            reservation.served_by(model.slug, model.name);
        }
        self.quotas.settle(reservation, used)
    }

    /// Settles it as one request without tokens or cost, which has no record for the settlement to wait for.
    pub(crate) fn settle_as_request(&mut self) {
        if let Some(owed) = self.settle(ONE_REQUEST, None) {
            self.settle_anyway(owed);
        }
    }

    /// Settles at once what the journal had no room for.
    pub(crate) fn settle_anyway(&self, owed: PendingSettlement) {
        owed.settle(&self.quotas.gate);
    }
}

impl Drop for ReservationGuard {
    fn drop(&mut self) {
        if let Some(reservation) = self.reservation.take() {
            // Nothing was sent, so that there is no record to wait for.
            self.quotas.gate.cancel(reservation);
        }
    }
}

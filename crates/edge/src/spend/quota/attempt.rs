//! Limits that name a provider, or count only some of the models that a request may be served by.
//!
//! The provider is known only once an attempt is planned, so each attempt has a reservation of its own before anything is sent. A rejection closes
//! the provider to this request and to no other; routing goes on elsewhere, and the client hears of the limit only when no provider is left.

use std::sync::Arc;
use std::time::Duration;

use tidegate_quota::{Basis, ForModel, LimitSet, ReserveRequest, Selection};
use ulid::Ulid;

use super::{Demand, Estimate, Quotas, RESERVATION_GRACE, Rejected, ReservationGuard, ServedBy};
use crate::active_config::auth::Principal;

/// What each attempt needs for its reservation, when the client of the request has such limits.
pub(crate) struct ByAttempt {
    limits: Arc<LimitSet>,
    /// The model for which the request itself has a reservation, and whether it counts as a request to a free model.
    asked: Arc<str>,
    name: Box<str>,
    is_free: bool,
    estimate: Estimate,
    id: Ulid,
    lifetime: Duration,
}

impl ByAttempt {
    pub(super) fn boxed(limits: &Arc<LimitSet>, asked: ForModel<'_>, mut estimate: Estimate, demand: &Demand<'_>) -> Box<Self> {
        let lifetime = demand.timeout + RESERVATION_GRACE;
        let limits = Arc::clone(limits);
        // The request has had its turn.
        estimate.terms.basis = Basis::Likely;
        Box::new(Self {
            limits,
            asked: asked.slug.into(),
            name: asked.name.into(),
            is_free: asked.is_free,
            estimate,
            id: demand.id,
            lifetime,
        })
    }

    fn asked(&self) -> ForModel<'_> {
        ForModel { slug: &self.asked, name: &self.name, is_free: self.is_free }
    }

    pub(super) fn cost_at_most(&mut self, micro_dollars: u64) {
        self.estimate.usage = self.estimate.usage.at_most(micro_dollars);
    }
}

impl Quotas {
    /// Reserves the estimate of attempt `number`; `None` when no more limits apply to it. If the
    /// `last` attempt has a reservation in the same limits, this one takes it over: it may be all that was left of them.
    pub(crate) async fn reserve_attempt(
        self: &Arc<Self>,
        of: &ByAttempt,
        principal: &Principal,
        served: ServedBy<'_>,
        number: u8,
        last: &mut Option<Box<ReservationGuard>>,
    ) -> Result<Option<Box<ReservationGuard>>, Box<Rejected>> {
        let selection = of.limits.select_attempt(of.asked(), served.model, served.provider);
        if selection.is_empty() {
            return Ok(None);
        }
        if let Some(held) = last.take_if(|held| held.reservation().is_some_and(|reservation| reservation.is_of(selection))) {
            return Ok(Some(held));
        }
        self.reserve_estimate(of, principal, selection, number).await.map(|held| Some(Box::new(held)))
    }

    /// Reserves the cost of a second attempt from the budgets of the request, for a client that pays for two.
    pub(crate) async fn reserve_extra(
        self: &Arc<Self>,
        of: &ByAttempt,
        principal: &Principal,
        number: u8,
    ) -> Result<ReservationGuard, Box<Rejected>> {
        let selection = of.limits.select_spend(of.asked(), None);
        if selection.is_empty() {
            return Ok(ReservationGuard::nothing(self));
        }
        self.reserve_estimate(of, principal, selection, EXTRA | number).await
    }

    async fn reserve_estimate(
        self: &Arc<Self>,
        of: &ByAttempt,
        principal: &Principal,
        selection: Selection,
        number: u8,
    ) -> Result<ReservationGuard, Box<Rejected>> {
        let Estimate { usage: estimate, terms, .. } = of.estimate;
        self.decide(
            &ReserveRequest { id: id_of(of.id, number), limits: &of.limits, selection, estimate, lifetime: of.lifetime, terms },
            principal,
        )
        .await
    }
}

/// Added to the number of an attempt, which has a reservation of its own besides.
const EXTRA: u8 = 128;

/// An id for one attempt, with the timestamp of its request. It differs from the request's own id and from those of the other attempts.
fn id_of(request: Ulid, attempt: u8) -> Ulid {
    let mark = (u128::from(attempt) + 1) << 70;
    Ulid::from_parts(request.timestamp_ms(), request.random() ^ mark)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_attempt_has_an_id_of_its_own_and_the_moment_of_its_request() {
        let request = Ulid::from_parts(1_760_000_000_000, 0x1234_5678_9abc);
        let mut seen = std::collections::HashSet::from([request]);
        for attempt in 0..100 {
            let id = id_of(request, attempt);
            assert!(seen.insert(id), "attempt {attempt}");
            assert_eq!(id.timestamp_ms(), request.timestamp_ms());
        }
    }
}

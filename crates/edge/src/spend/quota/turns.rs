//! Lets the requests of a burst take turns, so that a postpaid budget bounds it. [`Earned`] says which of them may run on their likely cost.

use std::sync::Arc;
use std::time::Duration;

use tidegate_quota::Basis;
use tokio::time::{Instant, timeout_at};

use super::{Demand, Estimate, Quotas, Rejected, ReservationGuard, Selected};
use crate::earned::{ALWAYS, Earned};

impl Quotas {
    /// For a request beyond those that its client has earned. It reserves its worst case as soon as that fits, or else its likely cost as soon as
    /// another request has made room.
    pub(super) async fn take_turn(
        self: &Arc<Self>,
        earned: &Arc<Earned>,
        demand: &Demand<'_>,
        selected: Selected<'_>,
    ) -> Result<ReservationGuard, Box<Rejected>> {
        let deadline = Instant::now() + demand.max_wait;
        let worst_case = async || {
            let (held, estimate) = self.reserve_again(None, demand, selected, deadline).await?;
            Ok(held.earning(earned.on_worst_case(), &estimate))
        };
        let is_turn = |decided: &Result<ReservationGuard, Box<Rejected>>| decided.as_ref().is_err_and(|no| no.rejection.is_postpaid_turn());
        let mut decided = worst_case().await;
        if !is_turn(&decided) {
            return decided;
        }

        let waiting = earned.wait();
        let Ok(_first) = timeout_at(deadline, waiting.first()).await else { return decided };
        loop {
            decided = match waiting.uncounted_if_room() {
                Some(uncounted) => {
                    let reserved = self.reserve_again(Some(uncounted), demand, selected, deadline).await;
                    reserved.map(|(held, estimate)| held.earning(waiting.on_estimate(), &estimate))
                }
                None => worst_case().await,
            };
            if !is_turn(&decided) || Instant::now() >= deadline {
                return decided;
            }
            // Requests of other clients and edges may make room too.
            let _ = timeout_at(deadline.min(Instant::now() + ASK_AGAIN), waiting.one_ended()).await;
        }
    }

    /// Reserves by what the client's responses have shown meanwhile: the likely cost, with room for what is `uncounted`, or else the worst case.
    async fn reserve_again(
        self: &Arc<Self>,
        uncounted: Option<u64>,
        demand: &Demand<'_>,
        selected: Selected<'_>,
        deadline: Instant,
    ) -> Result<(ReservationGuard, Estimate), Box<Rejected>> {
        let forecast = self.forecasts.with_latest_output(*demand.forecast);
        let max_wait = deadline.saturating_duration_since(Instant::now());
        // A store takes a repeated ID for a request that this edge has given up.
        let id = ulid::Ulid::from_parts(demand.id.timestamp_ms(), fastrand::u128(..));
        let demand = Demand { forecast: &forecast, max_wait, id, ..*demand };
        let mut estimate = Estimate::of(&demand);
        // The same burst may have begun at every other edge.
        let edges = self.gate.edges_spending(selected.limits);
        estimate.terms.basis = match uncounted {
            Some(0) => Basis::Likely,
            Some(uncounted) => Basis::LikelyBeside { margin: edges.saturating_mul(uncounted) },
            None => Basis::WorstCase { margin: ((edges - 1) * u64::from(ALWAYS)).saturating_mul(estimate.usage.padding) },
        };
        Ok((self.reserve_selected(&demand, selected, estimate).await?, estimate))
    }
}

const ASK_AGAIN: Duration = Duration::from_millis(250);

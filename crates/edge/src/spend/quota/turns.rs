//! Lets the requests of a burst take turns, so that a postpaid budget bounds it. [`Earned`] says which of them may run on their likely cost.

use std::sync::Arc;
use std::time::Duration;

use tidegate_quota::Basis;
use tokio::time::{Instant, timeout_at};

use super::{Demand, Estimate, Quotas, Rejected, ReservationGuard, Selected};
use crate::earned::{ALWAYS, Earned, Running};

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
        let rejected = match self.reserve_again(earned, None, demand, selected, deadline).await {
            Err(rejected) if rejected.rejection.is_postpaid_turn() => rejected,
            decided => return decided,
        };

        let waiting = earned.wait();
        let Ok(_first) = timeout_at(deadline, waiting.first()).await else { return Err(rejected) };
        let running = loop {
            if let Some(running) = waiting.on_estimate() {
                break running;
            }
            match self.reserve_again(earned, None, demand, selected, deadline).await {
                Err(rejected) if rejected.rejection.is_postpaid_turn() && Instant::now() < deadline => {}
                decided => return decided,
            }
            // Requests of other clients and edges may make room too.
            let _ = timeout_at(deadline.min(Instant::now() + ASK_AGAIN), waiting.one_ended()).await;
        };
        self.reserve_again(earned, Some(running), demand, selected, deadline).await
    }

    /// Reserves by what the client's responses have shown meanwhile: the likely cost if it is `running` on that, and otherwise the worst case.
    async fn reserve_again(
        self: &Arc<Self>,
        earned: &Arc<Earned>,
        running: Option<Running>,
        demand: &Demand<'_>,
        selected: Selected<'_>,
        deadline: Instant,
    ) -> Result<ReservationGuard, Box<Rejected>> {
        let forecast = self.forecasts.with_latest_output(*demand.forecast);
        let max_wait = deadline.saturating_duration_since(Instant::now());
        // A store takes a repeated ID for a request that this edge has given up.
        let id = ulid::Ulid::from_parts(demand.id.timestamp_ms(), fastrand::u128(..));
        let demand = Demand { forecast: &forecast, max_wait, id, ..*demand };
        let mut estimate = Estimate::of(&demand);
        if running.is_none() {
            // The same burst may have begun at every other edge. This leaves room for the worst case of what runs there on a guess.
            let elsewhere = (self.gate.edges_spending(selected.limits) - 1) * u64::from(ALWAYS);
            estimate.terms.basis = Basis::WorstCase { margin: elsewhere.saturating_mul(estimate.usage.padding) };
        }
        let held = self.reserve_selected(&demand, selected, estimate).await?;
        Ok(held.earning(running.unwrap_or_else(|| earned.on_worst_case()), &estimate))
    }
}

const ASK_AGAIN: Duration = Duration::from_millis(250);

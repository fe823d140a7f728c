//! Lets the requests of a burst take turns, so that a postpaid budget bounds it. [`Earned`] says which of them may run on their likely cost.

use std::sync::Arc;
use std::time::Duration;

use tidegate_quota::{Basis, ReserveRequest, Terms, Usage};
use tokio::time::{Instant, timeout_at};
use ulid::Ulid;

use super::{Demand, Estimate, Quotas, RESERVATION_GRACE, Rejected, ReservationGuard, Selected};
use crate::earned::{ALWAYS, Earned, Waiting};

type Decided = Result<ReservationGuard, Box<Rejected>>;

/// A request beyond those that its client has earned.
struct Turn<'a> {
    quotas: &'a Arc<Quotas>,
    earned: &'a Arc<Earned>,
    spares_users: bool,
    demand: &'a Demand<'a>,
    selected: Selected<'a>,
    deadline: Instant,
}

impl Quotas {
    /// Reserves the worst case of a request as soon as that fits, or else its likely cost as soon as another request has made room. If it
    /// `spares_users`, its end user has a place, and their own budgets need only the likely cost.
    pub(super) async fn take_turn(
        self: &Arc<Self>,
        earned: &Arc<Earned>,
        spares_users: bool,
        demand: &Demand<'_>,
        selected: Selected<'_>,
    ) -> Decided {
        let deadline = Instant::now() + demand.max_wait;
        let turn = Turn { quotas: self, earned, spares_users, demand, selected, deadline };
        let waits = |decided: &Decided| decided.as_ref().is_err_and(|no| no.rejection.is_postpaid_turn());
        let mut decided = turn.on_worst_case().await;
        if !waits(&decided) {
            return decided;
        }

        let waiting = earned.wait();
        let Ok(_first) = timeout_at(deadline, waiting.first()).await else { return decided };
        while !self.gate.ends_waits() {
            decided = match waiting.uncounted_if_room(turn.edges()) {
                Some(uncounted) => turn.on_estimate(&waiting, uncounted).await,
                None => turn.on_worst_case().await,
            };
            if !waits(&decided) || Instant::now() >= deadline {
                break;
            }
            if decided.as_ref().is_err_and(|no| self.gate.is_at_rest(&no.rejection)) {
                waiting.others_have_ended();
            }
            // Requests of other clients and edges may make room too.
            let _ = timeout_at(deadline.min(Instant::now() + ASK_AGAIN), waiting.one_ended()).await;
        }
        decided
    }
}

impl Turn<'_> {
    /// Leaves room for what is `uncounted`.
    async fn on_estimate(&self, waiting: &Waiting<'_>, uncounted: u64) -> Decided {
        let basis = if uncounted == 0 { Basis::Likely } else { Basis::LikelyBeside { margin: uncounted } };
        let (held, estimate) = self.reserve(waiting.factor(), |_| basis).await?;
        Ok(held.earning(waiting.on_estimate(), &estimate))
    }

    async fn on_worst_case(&self) -> Decided {
        let (running, at_once, uncounted) = self.earned.on_worst_case();
        let elsewhere = (self.edges() - 1) * u64::from(ALWAYS);
        let (held, estimate) =
            self.reserve(1.0, |padding| Basis::WorstCase { margin: elsewhere.saturating_mul(padding).saturating_add(uncounted) }).await?;
        self.check_providers(&estimate.usage, (elsewhere + u64::from(at_once)).saturating_sub(ALWAYS.into())).await?;
        Ok(held.earning(running, &estimate))
    }

    /// An attempt cannot wait for the budget of its provider. So each of those must have room for the worst case of so many `requests` now.
    async fn check_providers(&self, usage: &Usage, requests: u64) -> Result<(), Box<Rejected>> {
        let Selected { limits, asked, .. } = self.selected;
        let selection = limits.postpaid_of_providers(asked);
        if selection.is_empty() {
            return Ok(());
        }
        let margin = requests.saturating_mul(usage.micro_dollars + usage.padding);
        let terms = Terms { basis: Basis::LikelyBeside { margin }, spares_users: self.spares_users, ..Terms::default() };
        let request = ReserveRequest { id: self.new_id(), limits, selection, estimate: *usage, lifetime: RESERVATION_GRACE, terms };
        self.quotas.decide(&request, self.demand.principal).await.map(drop)
    }

    /// Reserves by what the client's responses have shown meanwhile. `basis` gets the padding.
    async fn reserve(&self, factor: f32, basis: impl FnOnce(u64) -> Basis) -> Result<(ReservationGuard, Estimate), Box<Rejected>> {
        let forecast = self.quotas.forecasts.with_latest_output(*self.demand.forecast);
        let max_wait = self.deadline.saturating_duration_since(Instant::now());
        let demand = Demand { forecast: &forecast, max_wait, id: self.new_id(), ..*self.demand };
        let mut estimate = Estimate::of(&demand);
        estimate.terms.basis = basis(estimate.usage.padding);
        estimate.terms.spares_users = self.spares_users;
        Ok((self.quotas.reserve_selected(&demand, self.selected, estimate.times(factor)).await?, estimate))
    }

    /// The same burst may have begun at each of them.
    fn edges(&self) -> u64 {
        self.quotas.gate.edges_spending(self.selected.limits)
    }

    /// A store takes a repeated ID for a request that this edge has given up.
    fn new_id(&self) -> Ulid {
        Ulid::from_parts(self.demand.id.timestamp_ms(), fastrand::u128(..))
    }
}

const ASK_AGAIN: Duration = Duration::from_millis(250);

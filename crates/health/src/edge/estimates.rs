//! Renews what routing believes of each endpoint, also without traffic.

use std::time::Duration;

use tidegate_routing::{Durations, EndpointIndex, FailureRates, Observations};

use super::{Routing, UptimeView};

/// This edge's measurements, which the region's replace while those are heard.
#[derive(Default)]
pub struct Estimates {
    durations: Durations,
    failure_rates: FailureRates,
}

impl Estimates {
    /// How often to call [`Estimates::renew`].
    pub const RENEW_EVERY: Duration = Duration::from_secs(1);

    /// Gives routing the paces, the failure rates and the states. `on_taken` is that of [`UptimeView::update`].
    pub fn renew(&mut self, uptime: UptimeView<'_>, routing: Routing<'_>, on_taken: impl FnMut(EndpointIndex, &Observations)) {
        let UptimeView { region, now, .. } = uptime;
        let (paces, is_heard) = region.paces(now);
        self.durations.judge(routing.snapshot, routing.health, &paces, is_heard, now);
        self.failure_rates.judge(routing.snapshot, routing.health, &region.failure_rates(now), now);
        uptime.update(routing, on_taken);
        uptime.tell_routing(routing);
    }
}

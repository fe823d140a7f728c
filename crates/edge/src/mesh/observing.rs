//! Updates the health state of every endpoint periodically, also without traffic.

use std::sync::Arc;

use tidegate_health::edge::Estimates;
use tidegate_routing::EndpointIndex;
use tidegate_runtime::Shutdown;

use crate::shared::Shared;

/// Looks once a second, until `stop`.
pub(crate) async fn run(shared: Arc<Shared>, stop: Shutdown) {
    let mut estimates = Estimates::default();
    loop {
        // Dropping the sleep is safe: the next look takes in what has happened since the last.
        tokio::select! {
            biased;
            () = stop.requested() => return,
            () = shared.clock.tick(Estimates::RENEW_EVERY) => {}
        }
        let state = shared.state.load();
        for (index, target) in (0..).map(EndpointIndex::new).zip(state.targets()) {
            target.provider.origin.round_trip().into_iter().for_each(|round_trip| state.health.set_round_trip(index, round_trip));
        }
        estimates.renew(shared.uptime(), state.routing(), |endpoint, taken| shared.count_probes(&state, endpoint, taken));
    }
}

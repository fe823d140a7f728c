//! Sends the gateway's own requests to endpoints in trouble.
//!
//! An endpoint at which attempts wait, or that the record of uptime doubts, gets a small inference request. While it is down, the edge also asks for
//! the provider's model list, which is free.

mod host;
mod paid;
pub(crate) mod reach;

use std::sync::Arc;

use tidegate_health::edge::Canaries;
use tidegate_routing::ObservedState;
use tidegate_runtime::{Shutdown, Tasks};
use tokio::task::JoinSet;

use crate::net::upstream::ConnectionPool;
use crate::shared::Shared;
use crate::worker::Workers;
use paid::Paid;
pub(crate) use paid::payer;

/// Sends canaries twice a second and probes once, until `stop`.
pub(crate) async fn run(shared: Arc<Shared>, workers: Arc<Workers>, stop: Shutdown) {
    // A connection pool of its own: the pools of the workers never cross threads.
    let pool = ConnectionPool::new(Tasks::new());
    let mut paid = Paid::default();
    // They may hang, which must not delay other probes.
    let mut host_probes = JoinSet::new();
    let mut last_second = 0;
    loop {
        // Dropping the sleep is safe: what is due is looked up anew each time.
        tokio::select! {
            biased;
            () = stop.requested() => return,
            () = shared.clock.tick(Canaries::LOOK_EVERY) => {}
        }
        let state = shared.state.load_full();
        paid.send_canaries(&shared, &workers, &state);

        let settings = state.snapshot.settings();
        let second = shared.clock.unix_seconds();
        if second == last_second || (!settings.probe_hosts && settings.probe_spend_per_day == 0.0) {
            continue;
        }
        last_second = second;
        let mut hosts = paid.probe_doubts(&shared, &workers, &state);
        hosts.retain(|index| shared.uptime().status(state.endpoint(*index).id()).state == ObservedState::Down);
        while host_probes.try_join_next().is_some() {}
        if settings.probe_hosts && !hosts.is_empty() {
            let shared = Arc::clone(&shared);
            let pool = Arc::clone(&pool);
            host_probes.spawn(async move { host::ask(&shared, &state, &pool, hosts).await });
        }
    }
}

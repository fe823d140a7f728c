//! Probes endpoints that are down and get no traffic, to detect the end of an outage.
//!
//! Client requests have priority. After a few seconds without one, the edge asks the provider for its model list. That is free, but shows
//! only that the host is reachable, so it closes no circuit breaker. If the operator has set a probe budget, the edge sends a small
//! inference request instead, which counts like a client's. Only the edge with the region's probe token probes. An edge without contact to
//! its region probes on its own.

mod host;
mod paid;
mod turns;

use std::sync::Arc;
use std::time::Duration;

use tidegate_routing::{EndpointIndex, Timestamp};
use tidegate_runtime::{Shutdown, Tasks};

use crate::active_config::state::RoutingState;
use crate::net::upstream::ConnectionPool;
use crate::shared::Shared;
use crate::worker::Workers;
pub(crate) use paid::payer;
use paid::{Found, Paid};
use turns::Turns;

/// Looks once a second, until `stop`.
pub(crate) async fn run(shared: Arc<Shared>, workers: Arc<Workers>, stop: Shutdown) {
    // A connection pool of its own: the pools of the workers never cross threads.
    let pool = ConnectionPool::new(Tasks::new());
    let mut turns = Turns::default();
    let mut paid = Paid::default();
    loop {
        // Dropping the second branch is safe: what is due is looked up anew each time, and a response counts when it is there.
        tokio::select! {
            biased;
            () = stop.requested() => return,
            () = async {
                tokio::time::sleep(LOOK_EVERY).await;
                let state = shared.state.load_full();
                let now = Timestamp(shared.clock.micros());
                let settings = state.snapshot.settings();
                if !settings.probe_hosts && settings.probe_spend_per_day == 0.0 {
                    return;
                }
                let hosts = look(&shared, &workers, &state, &mut turns, &mut paid, now);
                if settings.probe_hosts {
                    host::ask(&shared, &state, &pool, hosts).await;
                }
            } => {}
        }
    }
}

/// Sends requests to endpoints that are due, and returns those of which only the host can be probed.
fn look(
    shared: &Shared,
    workers: &Workers,
    state: &Arc<RoutingState>,
    turns: &mut Turns,
    paid: &mut Paid,
    now: Timestamp,
) -> Vec<EndpointIndex> {
    let mut hosts = Vec::new();
    while let Some((endpoint, found)) = paid.ended() {
        match found {
            Found::Works => turns.at_once(endpoint, now),
            Found::Fails => {}
            Found::Nothing => hosts.extend(state.endpoint_in_mesh(endpoint)),
        }
    }
    turns.keep(|endpoint| state.endpoint_in_mesh(endpoint).is_some());
    let due = due(shared, state, turns, now);
    let payer = if due.is_empty() { None } else { paid.payer(shared, state) };
    for index in due {
        let is_asked = payer.as_ref().is_some_and(|payer| paid.ask(workers, state, index, payer));
        if !is_asked {
            hosts.push(index);
        }
    }
    hosts
}

/// Endpoints that may be tried, and that no client's request has tried for a while.
fn due(shared: &Shared, state: &RoutingState, turns: &mut Turns, now: Timestamp) -> Vec<EndpointIndex> {
    let count = u32::try_from(state.snapshot.endpoints().len()).unwrap_or(u32::MAX);
    let is_due = |index: &EndpointIndex| {
        let endpoint = state.endpoint(*index);
        let id = endpoint.id();
        let awaits = !endpoint.drained && state.health.awaits_probe(*index, now) && shared.region_health.lets_probe(id, now);
        turns.is_due(id, awaits, now)
    };
    (0..count).map(EndpointIndex::new).filter(is_due).collect()
}

const LOOK_EVERY: Duration = Duration::from_secs(1);

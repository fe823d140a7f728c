//! Updates the health state of every endpoint periodically, also without traffic.

use std::sync::Arc;
use std::time::Duration;

use tidegate_routing::Timestamp;
use tidegate_runtime::Shutdown;

use crate::shared::Shared;

/// Looks once a second, until `stop`.
pub(crate) async fn run(shared: Arc<Shared>, stop: Shutdown) {
    loop {
        // Dropping the sleep is safe: the next look takes in what has happened since the last.
        tokio::select! {
            biased;
            () = stop.requested() => return,
            () = tokio::time::sleep(LOOK_EVERY) => {}
        }
        let state = shared.state.load();
        let now = Timestamp(shared.clock.micros());
        shared.observers.judge_slowness(&state, now);
        shared.observers.judge_failures(&state, &shared.region_health, now);
        shared.observers.look(&state, &shared.region_health, now);
        shared.observers.keep_missed(&shared.region_health, shared.clock.unix_seconds(), now);
    }
}

const LOOK_EVERY: Duration = Duration::from_secs(1);

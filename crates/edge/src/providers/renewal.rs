//! Renews the tokens of cloud identities ahead of requests.

use std::sync::Arc;
use std::time::Duration;

use tidegate_runtime::Tasks;

use crate::shared::Shared;

/// Runs until `tasks` shut down. Each renewal is a task of its own, so that a slow issuer delays no other.
pub(crate) async fn run(shared: Arc<Shared>, tasks: Tasks) {
    loop {
        let now = shared.clock.unix_seconds();
        for identity in shared.state.load().identities.values().filter(|identity| identity.is_due(now)) {
            let (identity, stop) = (Arc::clone(identity), tasks.shutdown().clone());
            // Dropping a renewal is safe: the identity keeps its token.
            tasks.spawn("token", async move {
                tokio::select! {
                    () = stop.requested() => {}
                    () = identity.renew(now) => {}
                }
            });
        }
        tokio::select! {
            () = tasks.shutdown().requested() => return,
            () = tokio::time::sleep(Duration::from_secs(1)) => {}
        }
    }
}

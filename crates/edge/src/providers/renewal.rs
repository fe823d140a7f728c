//! Renews the tokens of identities and the keys of issuers ahead of requests.

use std::sync::Arc;
use std::time::Duration;

use tidegate_runtime::Tasks;

use super::issuer_keys;
use crate::shared::Shared;

/// Runs until `tasks` shut down. Each renewal is a task of its own, so that a slow issuer delays no other.
pub(crate) async fn run(shared: Arc<Shared>, tasks: Tasks) {
    loop {
        start_due(&shared, &tasks);
        tokio::select! {
            () = tasks.shutdown().requested() => return,
            () = shared.clock.tick(Duration::from_secs(1)) => {}
        }
    }
}

fn start_due(shared: &Arc<Shared>, tasks: &Tasks) {
    let state = shared.state.load();
    let now = shared.clock.unix_seconds();
    for identity in state.identities.values().filter(|identity| identity.is_due(now)) {
        let identity = Arc::clone(identity);
        until_shutdown(tasks, "token", async move { identity.renew(now).await });
    }
    for fetch in issuer_keys::due(shared, &state) {
        until_shutdown(tasks, "issuer-keys", fetch);
    }
}

/// Spawns work that may be dropped at any point.
pub(crate) fn until_shutdown(tasks: &Tasks, name: &'static str, work: impl Future<Output = ()> + Send + 'static) {
    let stop = tasks.shutdown().clone();
    tasks.spawn(name, async move {
        tokio::select! {
            () = stop.requested() => {}
            () = work => {}
        }
    });
}

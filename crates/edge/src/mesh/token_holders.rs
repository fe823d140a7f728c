//! Tells the control plane who uses tokens. It then has their address for statements and grants, and their ID for the day that an issuer is renamed.

use std::sync::Arc;
use std::time::Duration;

use crate::shared::Shared;

/// Runs until it is dropped.
pub(crate) async fn report(shared: Arc<Shared>) {
    loop {
        shared.clock.tick(EVERY).await;
        let state = shared.state.load_full();
        let Some(issuers) = &state.issuers else { continue };
        let due: Vec<_> = issuers.unreported.lock().values().take(AT_ONCE).cloned().collect();
        for (principal, token) in due {
            // A workload without an address or a budget of its own needs no record.
            let is_needed =
                !token.name.is_empty() || principal.resolve(&state.owners).limits.as_ref().is_some_and(|limits| limits.has_own_budget());
            if !is_needed || shared.link.management.report_token(token).await {
                issuers.unreported.lock().remove(&principal.public_id);
            }
        }
    }
}

const EVERY: Duration = Duration::from_secs(1);
/// Each may be an entry of the Raft log.
const AT_ONCE: usize = 10;

//! Tells the control plane who uses tokens. It then has their address for statements and grants, their IDs for the day that an issuer is renamed
//! or they are disabled, and fresh claims for their personal keys.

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
            let limits = principal.and_then(|principal| principal.resolve(&state.owners).limits.clone());
            let is_person = !token.name.is_empty() || !token.sub.is_empty() || !token.claims.is_empty();
            let is_needed = is_person || limits.is_some_and(|limits| limits.has_own_budget());
            if !is_needed || shared.link.management.report_token(token.clone()).await {
                let mut unreported = issuers.unreported.lock();
                // A newer token may have taken its place meanwhile.
                if unreported.get(&*token.token_id).is_some_and(|(_, listed)| *listed == token) {
                    unreported.remove(&*token.token_id);
                }
            }
        }
    }
}

const EVERY: Duration = Duration::from_secs(1);
/// Each may be an entry of the Raft log.
const AT_ONCE: usize = 10;

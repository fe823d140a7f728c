//! Puts the accounts of a configuration into its capacity pools.

use std::sync::Arc;

use tidegate_capacity::Pool;

use super::RoutingState;
use crate::active_config::hash;
use crate::capacity::{ActivePool, Gate};
use crate::config::PoolConfig;

/// The pools of `state`, which its endpoints then know. `previous` lends its leases and queues.
pub(super) fn compile(state: &RoutingState, previous: Option<&RoutingState>) -> Vec<Arc<ActivePool>> {
    let compile = |(name, config): &(String, PoolConfig)| {
        let config = state.owners.known.resolved_pool(config);
        let known = previous.iter().flat_map(|previous| &previous.pools).find(|known| *known.name == **name);
        let gate = known.map_or_else(|| Gate::new(Pool::default()), |known| Arc::clone(&known.gate));
        let pool = Arc::new(ActivePool { name: name.as_str().into(), config: config.clone(), gate });
        for (endpoint, target) in state.snapshot.endpoints().iter().zip(&state.targets) {
            if config.has_endpoint(&target.provider.info.slug, &target.model, &target.name) {
                let all = state.snapshot.provider(endpoint.provider()).credentials().map(|(credential, _)| credential);
                let own = all.filter(|credential| config.has_credential(state.credential_name(*credential)));
                own.for_each(|credential| target.limits.get_or_init(Box::default).add(credential, &pool));
            }
        }
        pool
    };
    state.config.policies.pools.iter().map(compile).collect()
}

impl RoutingState {
    /// Makes the declarations of its pools hold, when it takes effect. `is_alone` if no control plane leases them.
    pub(crate) fn activate_pools(&self, is_alone: bool) {
        for pool in &self.pools {
            let guarantees = pool.config.shares.iter().map(|(workspace, share)| (workspace_id(workspace), *share)).collect();
            pool.gate.with(|limiter, _| {
                limiter.configure(Pool { guarantees, ..pool.config.declared(&self.config.providers) });
                if is_alone {
                    limiter.own_whole_pool();
                }
            });
        }
    }
}

/// See [`tidegate_capacity::Flow::workspace`]. All keys without a workspace have that of the empty name.
pub(crate) fn workspace_id(name: &str) -> u64 {
    hash::of(&[name.as_bytes()])
}

//! Logs which features this edge cannot share with the other edges of its region, because their state is in its memory or on its disk.

use std::collections::HashSet;

use crate::config::CacheMode;
use crate::shared::Shared;

#[derive(Default)]
pub(super) struct Unshared {
    /// The revision of the configuration that was checked last.
    checked: Option<u64>,
    logged: HashSet<&'static str>,
}

impl Unshared {
    /// `edges` is the number of edges in the region. Each warning is logged once.
    pub(super) fn warn(&mut self, shared: &Shared, edges: u32) {
        let state = shared.state.load();
        let storage = &shared.config.storage;
        if edges <= 1 || self.checked.replace(state.config.revision) == Some(state.config.revision) {
            return;
        }
        let is_limited = || {
            let keys = shared.access.keys.load();
            keys.accounts(&state.owners).any(|(_, account)| account.buckets().any(|bucket| !bucket.limit.global))
        };
        let is_caching = || {
            let organizations = state.config.organisations.iter().map(|organization| &organization.rules);
            let workspaces = state.config.workspaces.iter().map(|workspace| &workspace.rules);
            organizations.chain(workspaces).chain([&state.config.defaults.rules]).any(|rules| rules.cache == Some(CacheMode::Always))
        };
        let problems = [
            (LIMITS, !shared.config.quota.is_shared() && is_limited()),
            (CACHE, storage.redis.is_none() && is_caching()),
            (STORED_RESPONSES, storage.directory.is_some()),
        ];
        for (problem, applies) in problems {
            if applies && self.logged.insert(problem) {
                tracing::warn!(edges, problem, "this region has several edges that do not share state");
            }
        }
    }
}

const LIMITS: &str = "each allows the full amount of every limit that is not global; give all of them the same `quota.redis`";
const CACHE: &str = "each has its own response cache, so fewer requests hit; give all of them the same `storage.redis`";
const STORED_RESPONSES: &str = "the others cannot continue the responses in `storage.directory`; give all of them the same `storage.redis`";

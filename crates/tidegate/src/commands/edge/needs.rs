//! Replicated features that need a setting in the edge's own file. `tidegate apply` cannot see that file, so the edge warns.

use tidegate_edge::config::{MeshConfig, Rules, StorageConfig};
use tidegate_guardrails::Action;

/// Which of these settings the edge has.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Needs {
    has_secret: bool,
    has_redis: bool,
}

impl Needs {
    pub(super) fn of(storage: &StorageConfig) -> Self {
        Self { has_secret: storage.secret.is_some(), has_redis: storage.redis.is_some() }
    }

    /// A warning for each feature of the mesh that lacks its setting.
    pub(super) fn unmet(self, mesh: &MeshConfig) -> impl Iterator<Item = &'static str> {
        let masks = mesh.policies.guardrails.iter().any(|guardrail| guardrail.action == Action::Mask);
        let has_mcp = mesh.models.iter().any(|model| model.slug.starts_with("mcp/"));
        let organisations = mesh.organisations.iter().map(|organisation| &organisation.rules);
        let workspaces = mesh.workspaces.iter().map(|workspace| &workspace.rules);
        let mappings = mesh.issuers.iter().flat_map(|issuer| &issuer.mappings).map(|mapping| &mapping.policy.rules);
        let stores = organisations.chain(workspaces).chain(mappings).chain([&mesh.defaults.rules]).find_map(|rules| self.unmet_by(rules));
        [(masks && !self.has_secret).then_some(PLACEHOLDERS), (has_mcp && !self.has_secret).then_some(MCP), stores].into_iter().flatten()
    }

    pub(super) fn unmet_by(self, rules: &Rules) -> Option<&'static str> {
        (rules.store_responses == Some(true) && !self.has_redis).then_some(STORED_RESPONSES)
    }
}

const PLACEHOLDERS: &str = "a guardrail masks, and its placeholders will differ between edges and restarts, which defeats prompt caches; \
                            set `storage.secret` to the same random text in the file of every edge";
const MCP: &str =
    "MCP sessions will not work across edges and restarts; set `storage.secret` to the same random text in the file of every edge";
const STORED_RESPONSES: &str = "`store_responses` has no effect, because the next turn may reach another edge; set `storage.redis` and \
                                `storage.secret` in the file of every edge";

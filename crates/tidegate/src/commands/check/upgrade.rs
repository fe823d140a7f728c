//! What this release changes for a file that the previous one has served, besides what is an error or a warning in it.

use std::collections::HashSet;
use std::sync::Arc;

use tidegate_admin::words;
use tidegate_config::Config;
use tidegate_edge::config::{EdgeConfig, MeshConfig, ProviderConfig};
use tidegate_routing::{Intent, ModelIndex, Plan, Timestamp};
use tidegate_runtime::ops::OpsAddress;
use tidegate_spec::fault::{Fault, FaultEffect};

use super::SHOWN;
use crate::config_file::ControlNode;

/// The release that the notes compare with.
pub(super) const PREVIOUS: &str = "0.6.0";

/// One sentence for each change that applies. `is_applied` says that the file is not an edge's own.
pub(super) fn notes(config: &Config, faults: &[Fault], is_applied: bool) -> Vec<String> {
    let Config { edge, mesh, .. } = config;
    let mut notes = Vec::new();
    if !is_applied && protects_reports(edge) {
        notes.push("`/usage`, `/explain` and `/quota/shares` of the operations port need one of `admin.tokens`".to_owned());
    }
    // The rest is in the configuration of its control plane.
    if edge.control.is_some() {
        return notes;
    }

    if !is_applied && edge.ledger.directory.is_none() && !edge.ledger.in_memory {
        notes.push("without `ledger.directory`, a standalone edge keeps usage and budgets in its user's data directory".to_owned());
    }
    if !mesh.defaults.publish_models && !mesh.defaults.anonymous {
        notes.push("the lists of models and providers need an API key, unless `defaults.publish_models` is set".to_owned());
    }
    for fault in faults.iter().filter(|fault| fault.effect == FaultEffect::NeedsLevel8) {
        notes.push(format!("a restriction now binds: {}", fault.problem.message));
    }
    let mut preferences = mesh.keys.iter().map(|key| &key.preferences).chain([&mesh.defaults.preferences]);
    if preferences.any(|preferences| !preferences.order.is_empty() && preferences.allow_fallbacks == Some(false)) {
        notes.push("`order` with `allow_fallbacks: false` now binds in `defaults` and on API keys".to_owned());
    }
    if has_default_budgets(mesh) {
        notes.push("all regions and edges of a mesh share each budget from its next period on, unless it has `global: false`".to_owned());
    }
    let aliases = restricting_aliases(mesh);
    if !aliases.is_empty() {
        notes.push(format!("limits and `allowed_models` with {} now cover that name alone, not its model", words::list(&aliases, SHOWN)));
    }
    notes.extend(price_notes(mesh));
    let reordered = reordered_models(mesh);
    if !reordered.is_empty() {
        notes.push(format!("endpoints that may train on prompts are tried after the others for {}", words::list(&reordered, SHOWN)));
    }
    if mesh.policies.guardrails.iter().any(|guardrail| guardrail.scan.requests()) {
        notes.push("guardrails also scan attached text files".to_owned());
    }
    // A mesh has its console in the files of the control nodes.
    let signs_people_in = config.process.console.as_ref().is_some_and(|console| console.oidc.is_some()) || !mesh.role_bindings.is_empty();
    if signs_people_in {
        notes.push(PERSONAL_KEYS.to_owned());
    }
    notes
}

/// The aliases that limits and lists of allowed models have.
fn restricting_aliases(mesh: &MeshConfig) -> Vec<&str> {
    let of_mappings = mesh.issuers.iter().flat_map(|issuer| &issuer.mappings).map(|one| (&one.policy.allowed_models, &one.policy.limits));
    let mut levels: Vec<_> = of_mappings.collect();
    levels.extend(mesh.organisations.iter().map(|one| (&one.allowed_models, &one.limits)));
    levels.extend(mesh.workspaces.iter().map(|one| (&one.allowed_models, &one.limits)));
    levels.extend(mesh.keys.iter().map(|one| (&one.allowed_models, &one.limits)));
    let mut entries = HashSet::new();
    for (allowed, limits) in levels {
        entries.extend(allowed.iter().map(String::as_str));
        entries.extend(limits.iter().filter_map(|limit| limit.model.as_deref()).flat_map(|group| group.split(',')));
    }
    let aliases = mesh.models.iter().flat_map(|model| model.given_names().filter(|name| model.aliases.contains(name)));
    aliases.map(String::as_str).filter(|alias| entries.contains(alias)).collect()
}

fn price_notes(mesh: &MeshConfig) -> Vec<String> {
    let mut notes = Vec::new();
    let slugs = |is_wanted: fn(&ProviderConfig) -> bool| {
        mesh.providers.iter().filter(|one| is_wanted(one)).map(|one| one.info.slug.clone()).collect::<Vec<_>>()
    };
    let listed = slugs(|provider| provider.prices_updated.is_some());
    if !listed.is_empty() {
        notes.push(format!("entries from the catalog get this release's prices, also without `apply`, at {}", words::list(&listed, SHOWN)));
    }
    let estimating = slugs(|provider| provider.info.built_in().is_some_and(|vendor| vendor.likely_prices != Default::default()));
    if !estimating.is_empty() {
        notes.push(format!("tiers and containers without a price are charged a likely one at {}", words::list(&estimating, SHOWN)));
    }
    let inheriting: Vec<String> = mesh.endpoints.iter().filter(|one| one.inherits_cache_prices).map(|one| one.name.clone()).collect();
    if !inheriting.is_empty() {
        notes.push(format!("cached tokens get the catalog's discount at {}", words::list(&inheriting, SHOWN)));
    }
    notes
}

/// As [`notes`], for the file of a control node.
pub(super) fn notes_of_control(control: &ControlNode) -> Vec<String> {
    let mut notes = Vec::new();
    if control.node.identity.is_none() && control.node.access.tokens.is_empty() {
        notes.push("the admin API needs the token that the node writes to `secrets/admin-token` in its `data_dir`".to_owned());
    }
    if control.console.as_ref().is_some_and(|console| console.oidc.is_some()) {
        notes.push(PERSONAL_KEYS.to_owned());
    }
    notes
}

fn has_default_budgets(mesh: &MeshConfig) -> bool {
    let of_teams = mesh.organisations.iter().flat_map(|one| &one.limits).chain(mesh.workspaces.iter().flat_map(|one| &one.limits));
    let of_mappings = mesh.issuers.iter().flat_map(|issuer| &issuer.mappings).flat_map(|mapping| &mapping.policy.limits);
    of_teams.chain(of_mappings).chain(mesh.keys.iter().flat_map(|key| &key.limits)).any(|limit| limit.is_global_by_default)
}

fn protects_reports(edge: &EdgeConfig) -> bool {
    match edge.operations {
        None => false,
        Some(OpsAddress::Default) => !edge.admin_tokens.is_empty(),
        Some(OpsAddress::Set(address)) => !edge.admin_tokens.is_empty() || !address.ip().is_loopback(),
    }
}

/// The models whose endpoints get another order for a request with the default preferences.
fn reordered_models(mesh: &MeshConfig) -> Vec<&str> {
    let Some(snapshot) = tidegate_edge::routing_snapshot(mesh) else { return Vec::new() };
    let preferences = Arc::new(mesh.defaults.preferences.clone());
    let is_reordered = |model: ModelIndex| {
        let intent =
            Intent { preferences: Arc::clone(&preferences), mode: mesh.defaults.mode, ..Intent::new(model, Timestamp(u64::MAX), 0) };
        Plan::new(&snapshot, intent).is_ok_and(|plan| plan.is_reordered_by_training())
    };
    mesh.models.iter().map(|model| model.slug.as_str()).filter(|slug| snapshot.model(slug).is_some_and(is_reordered)).collect()
}

const PERSONAL_KEYS: &str =
    "from feature level 8 on, a personal key stops when the identity provider refuses its person, or has not confirmed them for 30 days";

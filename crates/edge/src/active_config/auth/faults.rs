//! Finds the restrictions of a configuration and of its keys that do not do what they say.
//!
//! Accounts are put together and names are resolved as for a request. Control nodes and `tidegate check` reject what is found here, and
//! `tidegate status` reports it.

use std::borrow::Cow;
use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;
use serde::Deserialize;
use tidegate_pattern::matches_pattern;
use tidegate_proto::v1::{Key, ResourceId};
use tidegate_proto::{Kind, Problem};
use tidegate_quota::Limit;
use tidegate_routing::Preferences;
use tidegate_spec::document::suggest::nearest;
use tidegate_spec::fault::{EdgeFacts, Fault, FaultEffect, Findings};
use tidegate_spec::replicated::key_policy;
use tidegate_spec::residency::first_violated;
use tidegate_wire::ProviderCatalog;

use super::account::{Account, Membership, Own, Owners};
use super::policy::Policy;
use super::{AuthFailure, Keys};
use crate::active_config::known_names::{KnownNames, bare, without_variant};
use crate::config::{EndpointConfig, KeyPolicy, MeshConfig, ModelConfig, PoolConfig, Rules};

/// The faults of a configuration that no edge serves yet, with those of the keys in it.
#[must_use]
pub fn find_faults(config: &MeshConfig, facts: &EdgeFacts) -> Findings {
    let owners = Arc::new(Owners::of_config(&with_discovered(config, facts), config.models.len()));
    let mut faults = of_config(config, &owners, facts);
    for key in &config.keys {
        let mut search = Search::of(&owners.known, facts, Kind::Key, &key.name, &mut faults);
        search.policy("", &KeyPolicy::of(key));
    }
    let facts = facts.clone();
    Findings { faults, of_key: Box::new(move |key| of_key(key, &owners, &facts)) }
}

fn with_discovered<'a>(config: &'a MeshConfig, facts: &EdgeFacts) -> Cow<'a, MeshConfig> {
    let mut whole = Cow::Borrowed(config);
    if !facts.discovered.is_empty() {
        let mut taken: HashSet<&String> = config.models.iter().flat_map(|model| model.other_names().chain([&model.slug])).collect();
        for slug in facts.discovered.values().flatten() {
            if taken.insert(slug) {
                whole.to_mut().models.push(ModelConfig::new(slug));
            }
        }
    }
    whole
}

/// The faults of what an edge serves. Of keys that share a policy or a fault, only the first is named.
pub(crate) fn of_served(config: &MeshConfig, owners: &Arc<Owners>, keys: &Keys, facts: &EdgeFacts) -> Vec<Fault> {
    let mut faults = of_config(config, owners, facts);
    let mut seen_policies = HashSet::new();
    let mut seen_accounts = HashSet::new();
    let mut seen_reasons: HashSet<String> = faults.iter().map(|fault| fault.problem.message.clone()).collect();
    for (principal, account) in keys.accounts(owners) {
        let mut search = Search::of(&owners.known, facts, Kind::Key, principal.counted_as(), &mut faults);
        if let Some(rejection) = &account.rejection
            && rejection.failure == AuthFailure::Ownerless
            && seen_reasons.insert(rejection.reason.clone())
        {
            search.rejects_keys(rejection.reason.clone());
        }
        if seen_policies.insert(Arc::as_ptr(&principal.policy)) {
            search.policy("", &principal.policy.own);
        }
        if facts.receiver_region.is_some() {
            let above = Membership { organisation: account.organisation.clone(), workspace: account.workspace.clone() };
            if seen_accounts.insert((Arc::as_ptr(&principal.policy), above.clone())) {
                search.traces("", &account, Some(&above), owners);
            }
        }
    }
    faults
}

fn of_config(config: &MeshConfig, owners: &Arc<Owners>, facts: &EdgeFacts) -> Vec<Fault> {
    let mut faults: Vec<Fault> =
        config.faults.iter().map(|problem| Fault { problem: problem.clone(), effect: FaultEffect::RestrictsNothing }).collect();
    let known = &*owners.known;

    let mut search = Search::of(known, facts, Kind::Defaults, "mesh", &mut faults);
    search.preferences("preferences", &config.defaults.preferences);
    search.rules("", &config.defaults.rules);
    if let Ok(account) = Account::of_membership(&Membership::default(), owners) {
        search.traces("", &account, None, owners);
    }

    let mut broken = HashSet::new();
    for organisation in &config.organisations {
        let mut search = Search::of(known, facts, Kind::Organisation, &organisation.name, &mut faults);
        search.level("", &organisation.allowed_models, &organisation.preferences, &organisation.limits, &organisation.rules);
        let membership = Membership { organisation: Some(organisation.name.as_str().into()), workspace: None };
        match Account::of_membership(&membership, owners) {
            Ok(account) => search.traces("", &account, Some(&Membership::default()), owners),
            Err(reason) => {
                search.rejects_keys(reason);
                broken.insert(&organisation.name);
            }
        }
    }
    for workspace in &config.workspaces {
        let mut search = Search::of(known, facts, Kind::Workspace, &workspace.name, &mut faults);
        search.level("", &workspace.allowed_models, &workspace.preferences, &workspace.limits, &workspace.rules);
        let membership = Membership { organisation: None, workspace: Some(workspace.name.as_str().into()) };
        let above = Membership { organisation: Some(workspace.organisation.as_str().into()), workspace: None };
        match Account::of_membership(&membership, owners) {
            Ok(account) => search.traces("", &account, Some(&above), owners),
            Err(_) if broken.contains(&workspace.organisation) => {}
            Err(reason) => search.rejects_keys(reason),
        }
    }
    for issuer in &config.issuers {
        let mut search = Search::of(known, facts, Kind::Issuer, &issuer.name, &mut faults);
        for (index, mapping) in issuer.mappings.iter().enumerate() {
            search.policy(&format!("mappings[{index}].policy."), &mapping.policy);
            if let Ok(account) = Account::of_mapping(mapping, owners) {
                let above = Membership { organisation: None, workspace: mapping.workspace.as_deref().map(Into::into) };
                search.traces(&format!("mappings[{index}]"), &account, Some(&above), owners);
            }
        }
    }
    for provider in config.providers.iter().chain(config.unreachable_providers()) {
        if let Some(owner) = provider.organisation.as_deref()
            && owners.organisations().all(|name| name != owner)
        {
            let near = nearest(owner, owners.organisations()).map(|near| format!("did you mean `{near}`?"));
            let remedy = "declare it, or remove this provider too: the next organization of that name would get its credentials".to_owned();
            let mut search = Search::of(known, facts, Kind::Provider, &provider.info.slug, &mut faults);
            search.push(
                "organisation",
                format!("no organisation `{owner}`"),
                near.into_iter().chain([remedy]).collect(),
                FaultEffect::LacksOwner,
            );
        }
    }
    pools(config, known, facts, &mut faults);
    for preset in &config.presets {
        if let Ok(PresetFields { provider }) = tidegate_json::from_slice(preset.fields.as_bytes()) {
            Search::of(known, facts, Kind::Preset, &preset.slug, &mut faults).preferences("provider", &provider);
        }
    }
    faults
}

/// The members of a pool that has only slugs and patterns are checked when the configuration is read.
fn pools(config: &MeshConfig, known: &KnownNames, facts: &EdgeFacts, faults: &mut Vec<Fault>) {
    let resolved: Vec<_> = config.policies.pools.iter().map(|(_, pool)| known.resolved_pool(pool)).collect();
    let has = |pool: &PoolConfig, endpoint: &EndpointConfig| pool.has_endpoint(&endpoint.provider, &endpoint.model, &endpoint.name);
    for (at, ((name, written), pool)) in config.policies.pools.iter().zip(&resolved).enumerate() {
        let mut search = Search::of(known, facts, Kind::Pool, name, faults);
        for (index, entry) in written.models.iter().enumerate() {
            let path = format!("models[{index}]");
            // Edges of 0.6.0 match only slugs here.
            if known.is_slug_or_alias(entry) && known.resolved(entry) != entry {
                search.needs_level_8(&path, entry, known.resolved(entry));
            } else {
                search.model(&path, entry);
            }
        }
        if pool == written {
            continue;
        }

        let members: Vec<_> = config.endpoints.iter().filter(|endpoint| has(pool, endpoint)).collect();
        let has_all_endpoints =
            |provider: &String| !known.is_open_ended(provider) && config.endpoints.iter().any(|endpoint| endpoint.provider == *provider);
        if members.is_empty() && pool.providers.iter().all(has_all_endpoints) {
            search.unmatched("", "the pool has no endpoint, so it limits nothing".to_owned(), "check `models` and `endpoints`".to_owned());
        }
        for (other_at, ((other_name, _), other)) in config.policies.pools.iter().zip(&resolved).enumerate() {
            let shares_credential = other.credentials.is_empty() || other.credentials.iter().any(|name| pool.has_credential(name));
            if other_at != at
                && shares_credential
                && let Some(endpoint) = members.iter().find(|endpoint| has(other, endpoint))
            {
                let help = "an endpoint can be in one pool for each credential: narrow `models`, `endpoints` or `credentials`";
                search.push(
                    "",
                    format!("`{}` is also in the pool `{other_name}`", endpoint.name),
                    vec![help.to_owned()],
                    FaultEffect::Conflicts,
                );
            }
        }
    }
}

#[derive(Deserialize)]
struct PresetFields {
    provider: Preferences,
}

fn of_key(key: &Key, owners: &Arc<Owners>, facts: &EdgeFacts) -> Vec<Fault> {
    let mut faults = Vec::new();
    // A policy that cannot be read is never stored.
    let Ok(policy) = key_policy(&key.policy) else { return faults };
    let mut search = Search::of(&owners.known, facts, Kind::Key, &key.name, &mut faults);
    search.policy("", &policy);
    let named = |name: &str| (!name.is_empty()).then(|| name.into());
    let membership = Membership { organisation: named(&key.organisation), workspace: named(&key.workspace) };
    // The fault of an owner is reported with that owner.
    if Account::of_membership(&membership, owners).is_ok() {
        match Account::of(&Own::new(&key.name, &membership, &Policy::new(policy, Bytes::new())), owners) {
            Ok(account) => search.traces("", &account, Some(&membership), owners),
            Err(reason) => search.rejects_keys(reason),
        }
    }
    faults
}

/// Collects the faults of one resource.
struct Search<'a> {
    known: &'a KnownNames,
    facts: &'a EdgeFacts,
    kind: Kind,
    name: &'a str,
    found: &'a mut Vec<Fault>,
}

impl<'a> Search<'a> {
    fn of(known: &'a KnownNames, facts: &'a EdgeFacts, kind: Kind, name: &'a str, found: &'a mut Vec<Fault>) -> Self {
        Self { known, facts, kind, name, found }
    }

    fn policy(&mut self, prefix: &str, policy: &KeyPolicy) {
        self.level(prefix, &policy.allowed_models, &policy.preferences, &policy.limits, &policy.rules);
    }

    fn level(&mut self, prefix: &str, allowed_models: &[String], preferences: &Preferences, limits: &[Limit], rules: &Rules) {
        for (index, entry) in allowed_models.iter().enumerate() {
            let path = format!("{prefix}allowed_models[{index}]");
            let plain = without_variant(entry);
            let is_class = entry.starts_with("auto/") && self.known.classes().any(|class| matches_pattern(plain, class));
            let known = self.known;
            // A new model is served only if the list allows its relative too.
            let new_model = known
                .new_model(entry.trim_end_matches('*'))
                .filter(|(_, relative)| allowed_models.iter().any(|other| matches_pattern(known.resolved(other), relative)));
            if !is_class && !new_model.is_some_and(|(slug, _)| matches_pattern(&known.allowed(entry), &slug)) {
                self.model(&path, entry);
            } else if known.allowed(entry) != *entry {
                self.needs_level_8(&path, entry, &known.allowed(entry));
            }
        }
        self.preferences(&format!("{prefix}preferences"), preferences);
        for (index, limit) in limits.iter().enumerate() {
            let path = format!("{prefix}limits[{index}]");
            for entry in limit.model.iter().chain(&limit.fallback).flat_map(|group| group.split(',')) {
                self.model(&path, entry);
            }
            for entry in limit.provider.iter().flat_map(|group| group.split(',')) {
                self.provider(&path, entry);
            }
        }
        self.rules(prefix, rules);
    }

    fn model(&mut self, path: &str, entry: &str) {
        let known = self.known;
        let plain = without_variant(entry);
        if known.is_slug_or_alias(entry) {
            return;
        }
        if let Some(slug) = known.model_slug(entry) {
            return self.needs_level_8(path, entry, slug);
        }
        let is_pattern = entry.contains('*');
        if known.may_discover(plain, self.facts) || (is_pattern && known.model_slugs().any(|slug| matches_pattern(plain, slug))) {
            if plain != entry {
                self.needs_level_8(path, entry, plain);
            }
            return;
        }
        if is_pattern {
            let help = "a pattern matches whole slugs, such as `openai/gpt-5*`, and no names. `GET /v1/models` lists them";
            return self.unmatched(path, format!("`{entry}` matches no model"), help.to_owned());
        }

        let near = nearest_model(known, plain);
        if known.may_discover_bare(plain, self.facts) {
            let Some(near) = near else { return self.needs_level_8(path, entry, &format!("PROVIDER/{plain}")) };
            let help = format!("did you mean `{near}`? If not, write `PROVIDER/{plain}`");
            return self.push(path, format!("no model `{entry}`, unless a server lists it"), vec![help], FaultEffect::MayBeDiscovered);
        }
        let help = match known.version(plain) {
            // A guess must not open another model, nor count it.
            Some((similar, ..)) => {
                format!("it is served like `{}`: limits and pools count it as that, and a list must allow that too", known.slug(similar))
            }
            None => advice(near, "`GET /v1/models` lists the models"),
        };
        self.unmatched(path, format!("no model `{entry}`"), help);
    }

    fn provider(&mut self, path: &str, entry: &str) {
        let known = self.known;
        if known.provider_slugs().any(|slug| matches_pattern(entry, slug)) {
            return;
        }
        match known.provider_slug(entry) {
            Some(slug) => self.needs_level_8(path, entry, slug),
            None => self.no_provider(path, entry),
        }
    }

    fn preferences(&mut self, path: &str, preferences: &Preferences) {
        let only = preferences.only.iter().map(|list| ("only", list));
        for (field, list) in only.chain([("ignore", &preferences.ignore), ("order", &preferences.order)]) {
            for (index, entry) in list.iter().enumerate() {
                // Ignoring a built-in provider guards against its being added later.
                let is_precaution = field == "ignore" && self.is_unconfigured(entry);
                if !is_precaution && !self.known.is_provider_or_tag(entry) {
                    self.no_provider(&format!("{path}.{field}[{index}]"), entry);
                }
            }
        }
    }

    fn rules(&mut self, prefix: &str, rules: &Rules) {
        let known = self.known;
        for (index, slug) in rules.alerts.iter().enumerate() {
            if !known.webhooks().any(|webhook| webhook == slug) {
                let help = advice(nearest(slug, known.webhooks()), "add it under `providers`, with a `service` that receives alerts");
                self.unmatched(&format!("{prefix}rules.alerts[{index}]"), format!("no receiver of alerts `{slug}`"), help);
            }
        }
        let classes = || known.classes().filter_map(|class| class.strip_prefix("auto/"));
        if let Some(name) = &rules.default_class
            && !classes().any(|class| class == name)
        {
            let help = advice(nearest(name.trim_start_matches("auto/"), classes()), "declare it under `classes`");
            self.unmatched(&format!("{prefix}rules.default_class"), format!("no class `{name}`"), help);
        }
        for (index, pattern) in rules.mcp_tools.iter().flatten().enumerate() {
            let Some((server, _)) = pattern.split_once('/') else { continue };
            if server != "*" && !self.known.mcp_servers().any(|slug| matches_pattern(server, slug)) {
                let help = advice(nearest(server, self.known.mcp_servers()), "add it under `providers`, with `service: mcp`");
                self.unmatched(&format!("{prefix}rules.mcp_tools[{index}]"), format!("no MCP server `{server}`"), help);
            }
        }
    }

    /// Reports traces with prompts that must stay in another region than the receiver's, unless the level `above` has that fault too.
    fn traces(&mut self, path: &str, account: &Account, above: Option<&Membership>, owners: &Arc<Owners>) {
        let Some(region) = &self.facts.receiver_region else { return };
        let violated = |account: &Account| {
            let preferences = &account.restrictions.preferences;
            if preferences.zdr || !account.rules.as_ref().is_some_and(|rules| rules.trace_content) {
                return None;
            }
            first_violated(region, &preferences.data_regions, &owners.jurisdictions).map(str::to_owned)
        };
        let Some(required) = violated(account) else { return };
        if above.is_some_and(|above| Account::of_membership(above, owners).is_ok_and(|above| violated(&above).is_some())) {
            return;
        }
        let message =
            format!("`trace_content` is on, but the trace receiver is in `{region}`, and these prompts must stay in `{required}`");
        let help = format!("use a receiver in `{required}`, or set `rules.trace_content: false` here");
        self.push(path, message, vec![help], FaultEffect::Conflicts);
    }

    fn no_provider(&mut self, path: &str, entry: &str) {
        if self.is_unconfigured(entry) {
            let help = vec!["add it under `providers`, or remove it here".to_owned()];
            return self.push(path, format!("the provider `{entry}` is not configured"), help, FaultEffect::LacksProvider);
        }
        let built_in = ProviderCatalog::shipped().iter().map(|provider| provider.slug.as_str());
        let near = nearest(entry, self.known.provider_slugs()).or_else(|| nearest(entry, built_in));
        self.unmatched(path, format!("no provider `{entry}`"), advice(near, "remove it, or add it under `providers`"));
    }

    /// Whether a name or tag is that of a built-in provider which this configuration lacks.
    fn is_unconfigured(&self, entry: &str) -> bool {
        let name = entry.split('/').next().unwrap_or(entry);
        let mut built_in = ProviderCatalog::shipped().iter().flat_map(|provider| [&provider.slug, &provider.name]);
        self.known.provider_slug(name).is_none() && built_in.any(|known| known.eq_ignore_ascii_case(name))
    }

    fn unmatched(&mut self, path: &str, message: String, help: String) {
        self.push(path, message, vec![help], FaultEffect::RestrictsNothing);
    }

    fn needs_level_8(&mut self, path: &str, entry: &str, slug: &str) {
        let help = format!("write `{slug}`, or finalize the upgrade");
        self.push(path, format!("edges of 0.6.0 do not resolve `{entry}` here"), vec![help], FaultEffect::NeedsLevel8);
    }

    fn rejects_keys(&mut self, reason: String) {
        self.push("", reason, Vec::new(), FaultEffect::RejectsKeys);
    }

    fn push(&mut self, path: &str, message: String, help: Vec<String>, effect: FaultEffect) {
        let resource = Some(ResourceId { kind: self.kind.to_string(), name: self.name.to_owned() });
        self.found.push(Fault { problem: Problem { resource, path: path.to_owned(), message, help }, effect });
    }
}

fn nearest_model<'a>(known: &'a KnownNames, name: &str) -> Option<&'a str> {
    let mut names = known.model_slugs().chain(known.classes());
    nearest(name, names.clone()).or_else(|| {
        let bare_names: Vec<String> = names.clone().map(bare).collect();
        let near = nearest(&bare(name), bare_names.iter().map(String::as_str))?;
        names.find(|name| bare(name) == near)
    })
}

fn advice(nearest: Option<&str>, otherwise: &str) -> String {
    nearest.map_or_else(|| otherwise.to_owned(), |name| format!("did you mean `{name}`?"))
}

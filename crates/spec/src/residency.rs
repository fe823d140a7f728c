//! Data residency for what gets prompts besides providers: guardrail services and trace receivers.
//!
//! Routing can choose another endpoint, but a guardrail has only one service. So a service outside a required region is an error of the
//! configuration. One that declares no region is used, and `tidegate status` names it.

use std::collections::{BTreeSet, HashMap};

use tidegate_routing::Preferences;
use tidegate_routing::residency::is_within;

use crate::document::Place;
use crate::mesh::MeshConfig;
use crate::resource::{ExternalCheck, Rules};
use crate::validator::Validator;

/// The first of the `required` data regions that `region` is not in. `jurisdictions` are those of the defaults.
pub fn first_violated<'a>(region: &str, required: &'a [String], jurisdictions: &[(String, Vec<String>)]) -> Option<&'a str> {
    let is_inside = |required: &str| {
        let mut parts = jurisdictions.iter().filter(|(name, _)| name.eq_ignore_ascii_case(required)).flat_map(|(_, parts)| parts);
        is_within(region, required) || parts.any(|part| is_within(region, part))
    };
    required.iter().map(String::as_str).find(|required| !is_inside(required))
}

/// An owner, a key or a mapping whose requests must stay in a region, with what the levels above it add.
#[derive(Debug)]
pub struct Resident<'a> {
    /// For messages, such as "workspace `legal`".
    pub name: String,
    pub data_regions: Vec<String>,
    /// The guardrails that call a service, each with its name.
    pub checks: Vec<(&'a str, &'a ExternalCheck)>,
    /// Whether traces have its prompts.
    pub traces_content: bool,
}

type Level<'a> = (&'a Preferences, &'a Rules);

impl MeshConfig {
    /// All that have a `data_region`, from the top level down. The keys of a control plane are not in a configuration: an edge checks each when
    /// it compiles it.
    #[must_use]
    pub fn residents(&self) -> Vec<Resident<'_>> {
        let organisations: HashMap<_, _> = self.organisations.iter().map(|owner| (owner.name.as_str(), owner)).collect();
        let workspaces: HashMap<_, _> = self.workspaces.iter().map(|owner| (owner.name.as_str(), owner)).collect();
        let mut residents = Vec::new();
        let mut add = |kind: &str, name: &str, organisation: Option<&str>, workspace: Option<&str>, own: Option<Level<'_>>| {
            let workspace = workspace.and_then(|name| workspaces.get(name));
            let organisation = workspace.map(|owner| owner.organisation.as_str()).or(organisation).and_then(|name| organisations.get(name));
            let levels = [
                Some((&self.defaults.preferences, &self.defaults.rules)),
                organisation.map(|owner| (&owner.preferences, &owner.rules)),
                workspace.map(|owner| (&owner.preferences, &owner.rules)),
                own,
            ];
            residents.extend(self.resident(kind, name, levels));
        };

        add("section", "defaults", None, None, None);
        for owner in &self.organisations {
            add("organization", &owner.name, Some(&owner.name), None, None);
        }
        for owner in &self.workspaces {
            add("workspace", &owner.name, None, Some(&owner.name), None);
        }
        for issuer in &self.issuers {
            for mapping in &issuer.mappings {
                add("issuer", &issuer.name, None, mapping.workspace.as_deref(), Some((&mapping.policy.preferences, &mapping.policy.rules)));
            }
        }
        for key in &self.keys {
            add("key", &key.name, key.organisation.as_deref(), key.workspace.as_deref(), Some((&key.preferences, &key.rules)));
        }
        residents
    }

    fn resident(&self, kind: &str, name: &str, levels: [Option<Level<'_>>; 4]) -> Option<Resident<'_>> {
        let levels = || levels.iter().flatten();
        let data_regions: Vec<String> = levels().flat_map(|(preferences, _)| &preferences.data_regions).cloned().collect();
        if data_regions.is_empty() {
            return None;
        }
        let mut checks = Vec::new();
        for guardrail in &self.policies.guardrails {
            if let Some(check) = &guardrail.external
                && levels().any(|(_, rules)| rules.guardrails.iter().any(|name| **name == *guardrail.name))
            {
                checks.push((&*guardrail.name, check));
            }
        }
        let is_traced = levels().filter_map(|(_, rules)| rules.trace_content).min() == Some(true);
        let traces_content = is_traced && !levels().any(|(preferences, _)| preferences.zdr);
        Some(Resident { name: format!("{kind} `{name}`"), data_regions, checks, traces_content })
    }
}

impl Validator<'_> {
    /// Reports each service once, for the highest level whose prompts it would take out of their region.
    pub(crate) fn service_regions(&mut self, mesh: &MeshConfig, root: Place<'_>) {
        if mesh.policies.services.iter().all(|service| service.provider.service_region.is_none()) {
            return;
        }
        let mut reported = BTreeSet::new();
        for Resident { name, data_regions, checks, .. } in mesh.residents() {
            for (guardrail, check) in checks {
                let Some(region) = &check.service_region else { continue };
                let Some(required) = first_violated(region, &data_regions, &mesh.defaults.jurisdictions) else { continue };
                if reported.insert(&check.service) {
                    let message = format!(
                        "the guardrail `{guardrail}` would send prompts to `{region}`, and those of the {name} must stay in `{required}`"
                    );
                    let help = format!("give the {name} a guardrail whose service is in `{required}` instead");
                    self.error(root.get("providers").get(&check.service).get("service_region"), message, help);
                }
            }
        }
    }

    /// `region` is that of the trace receiver.
    pub(crate) fn receiver_region(&mut self, region: &str, mesh: &MeshConfig, place: Place<'_>) {
        for Resident { name, data_regions, traces_content, .. } in mesh.residents() {
            if traces_content && let Some(required) = first_violated(region, &data_regions, &mesh.defaults.jurisdictions) {
                let message = format!("traces would send prompts to `{region}`, and those of the {name} must stay in `{required}`");
                self.error(place, message, format!("use a receiver in `{required}`, or set `rules.trace_content: false` for the {name}"));
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::document::Severity;
    use crate::tests::parse;
    use crate::{Environment, Secrets};

    /// The paths of the errors.
    fn errors(text: &str) -> Vec<String> {
        let (_, report) = parse("test.yaml", text, &Environment::default(), Secrets::Optional);
        report.problems.into_iter().filter(|problem| problem.severity == Severity::Error).map(|problem| problem.path).collect()
    }

    fn with_service(service: &str, organisation: &str, workspace: &str) -> Vec<String> {
        errors(&format!(
            "defaults: {{ jurisdictions: {{ dach: [eu-central-1, ch] }} }}
providers: {{ checker: {{ base_url: 'https://checker.test', {service} }} }}
guardrails: {{ topics: {{ action: block, service: checker, on_error: fail_open }} }}
organisations: {{ acme: {{ {organisation} }} }}
workspaces: {{ legal: {{ organisation: acme, {workspace} }}, sales: {{ organisation: acme }} }}"
        ))
    }

    #[test]
    fn a_service_outside_a_required_region_is_an_error() {
        let guarded = "rules: { guardrails: [topics] }";
        let in_us = "service: guardrail, service_region: us-east-1";
        let in_eu = "preferences: { data_region: eu }";
        assert_eq!(with_service(in_us, guarded, in_eu), ["providers.checker.service_region"]);
        assert_eq!(with_service(in_us, in_eu, guarded), ["providers.checker.service_region"]);
        assert!(with_service(in_us, "", in_eu).is_empty(), "the guardrail does not apply there");
        assert!(with_service(in_us, guarded, "").is_empty(), "no region is required");
        assert!(with_service("service: guardrail", guarded, in_eu).is_empty(), "it declares none");

        let in_frankfurt = "service: presidio, service_region: eu-central-1";
        assert!(with_service(in_frankfurt, guarded, in_eu).is_empty());
        assert!(with_service(in_frankfurt, guarded, "preferences: { data_region: dach }").is_empty());
    }

    #[test]
    fn only_a_guardrail_service_has_a_service_region() {
        let text = "providers: { hook: { service: webhook, base_url: 'https://hook.test', service_region: eu } }";
        assert_eq!(errors(text), ["providers.hook.service_region"]);
    }

    #[test]
    fn a_trace_receiver_outside_a_required_region_is_an_error_if_it_gets_content() {
        let with_receiver = |region: &str, traces_content: bool| {
            errors(&format!(
                "telemetry: {{ otlp_endpoint: 'https://traces.test', receiver_region: {region} }}
defaults: {{ rules: {{ trace_content: true }} }}
organisations: {{ acme: {{ preferences: {{ data_region: eu }}, rules: {{ trace_content: {traces_content} }} }} }}"
            ))
        };
        assert_eq!(with_receiver("us", true), ["telemetry.receiver_region"]);
        assert!(with_receiver("us", false).is_empty());
        assert!(with_receiver("eu-west-1", true).is_empty());
    }
}

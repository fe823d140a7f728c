//! The rules of the mesh, an organization, a workspace, a person and a key together.
//!
//! Lists add up. A switch is off if any level turns it off; otherwise the level nearest to the key decides.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value, json};
use tidegate_capacity::Priority;
use tidegate_guardrails::{Action, Builtin, Detector, Rule, Scanner};
use tidegate_ledger::Money;
use tidegate_quota::Scope;
use tidegate_runtime::client_address::AddressRange;
use tidegate_spec::residency::first_violated;

use super::tags::CostTags;
use crate::config::{CacheMode, GuardrailConfig, Rules};

/// What applies to the requests of a key.
#[derive(Debug, Default)]
pub(crate) struct ActiveRules {
    pub(crate) guardrails: Option<Arc<Guardrails>>,
    /// Receivers of alerts, each with the level that names it; `None` is the mesh.
    pub(crate) alerts: Vec<(Option<Scope>, String)>,
    /// Whom to ask about a spent budget, from the top level down.
    pub(crate) contacts: Vec<(Option<Scope>, String)>,
    /// `None` if there is no receiver, or spend alerts are off.
    pub(crate) spend_alert: Option<SpendAlert>,
    pub(crate) tags: CostTags,
    pub(crate) cache: CacheMode,
    /// The most distinct users, if the request's `user` is trusted.
    pub(crate) trusted_users: Option<u32>,
    /// In lower case.
    pub(crate) user_header: Option<String>,
    pub(crate) default_class: Option<String>,
    pub(crate) priority: Priority,
    pub(crate) store_responses: bool,
    pub(crate) trace_content: bool,
    /// A tool must match a pattern of each list.
    pub(crate) mcp_tools: Vec<Vec<String>>,
    /// The client must be in a range of each list.
    pub(crate) allowed_addresses: Vec<Vec<AddressRange>>,
}

impl ActiveRules {
    /// Whom to ask about a budget of this level: the contact of the level, or else the nearest above it.
    pub(crate) fn contact(&self, level: Scope) -> Option<&str> {
        self.contacts.iter().rfind(|(scope, _)| scope.is_none_or(|scope| scope >= level)).map(|(_, contact)| contact.as_str())
    }
}

/// When the spend of an hour is unusual.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SpendAlert {
    pub(crate) minimum: Money,
    pub(crate) factor: u32,
}

/// Some guardrails, compiled together.
#[derive(Debug)]
pub(crate) struct Guardrails {
    pub(crate) configs: Vec<GuardrailConfig>,
    pub(crate) requests: Scanner,
    pub(crate) responses: Scanner,
    /// Changes with their configuration.
    pub(crate) fingerprint: blake3::Hash,
    /// See [`Guardrails::masking`].
    masking: std::sync::OnceLock<Option<Scanner>>,
}

/// Compiles rules, each combination once: many keys have the same.
#[derive(Debug, Default)]
pub(crate) struct RuleCompiler {
    mesh: Rules,
    guardrails: Vec<GuardrailConfig>,
    combined: Mutex<HashMap<[Rules; 4], Arc<ActiveRules>>>,
    compiled: Mutex<HashMap<Vec<String>, Arc<Guardrails>>>,
}

impl PartialEq for RuleCompiler {
    fn eq(&self, other: &Self) -> bool {
        (&self.mesh, &self.guardrails) == (&other.mesh, &other.guardrails)
    }
}

impl RuleCompiler {
    pub(crate) fn new(mesh: &Rules, guardrails: &[GuardrailConfig]) -> Self {
        Self { mesh: mesh.clone(), guardrails: guardrails.to_vec(), ..Self::default() }
    }

    /// `own` has the rules of organization, workspace, person and key. `None` if no level has any.
    pub(crate) fn combine(&self, own: [Option<&Rules>; 4]) -> Result<Option<Arc<ActiveRules>>, String> {
        if own.into_iter().flatten().chain([&self.mesh]).all(|rules| *rules == Rules::default()) {
            return Ok(None);
        }
        let own = own.map(|rules| rules.cloned().unwrap_or_default());
        if let Some(known) = self.combined.lock().get(&own) {
            return Ok(Some(Arc::clone(known)));
        }
        let levels = [&self.mesh, &own[0], &own[1], &own[2], &own[3]];
        let scopes = [None, Some(Scope::Organisation), Some(Scope::Workspace), Some(Scope::Key), Some(Scope::Key)];
        let is_on = |switch: fn(&Rules) -> Option<bool>| levels.into_iter().filter_map(switch).min() == Some(true);
        let caches = || levels.iter().filter_map(|rules| rules.cache);
        let max_users = levels.iter().filter_map(|rules| rules.max_users).min().unwrap_or(MAX_USERS);
        let minimum = levels.iter().rev().find_map(|rules| rules.spend_alert_minimum).unwrap_or(ALERT_MICRO_USD);
        let factor = levels.iter().rev().find_map(|rules| rules.spend_alert_factor).unwrap_or(ALERT_FACTOR);
        let has_webhook = levels.iter().any(|rules| !rules.alerts.is_empty());
        let rules = Arc::new(ActiveRules {
            spend_alert: (has_webhook && factor > 0)
                .then(|| SpendAlert { minimum: Money::from_picodollars(i128::from(minimum) * 1_000_000), factor }),
            contacts: scopes.into_iter().zip(levels).filter_map(|(scope, rules)| Some((scope, rules.budget_contact.clone()?))).collect(),
            tags: CostTags::of(&levels),
            guardrails: self.guardrails(levels.iter().flat_map(|rules| rules.guardrails.clone()).collect())?,
            alerts: scopes
                .into_iter()
                .zip(levels)
                .flat_map(|(scope, rules)| rules.alerts.iter().map(move |name| (scope, name.clone())))
                .collect(),
            cache: caches().find(|mode| *mode == CacheMode::Off).or(caches().next_back()).unwrap_or_default(),
            trusted_users: is_on(|rules| rules.trust_user).then_some(max_users),
            user_header: levels.iter().rev().find_map(|rules| rules.user_header.as_deref()).map(str::to_ascii_lowercase),
            default_class: levels.iter().rev().find_map(|rules| rules.default_class.clone()),
            priority: own.iter().filter_map(|rules| rules.priority).max().or(self.mesh.priority).unwrap_or_default(),
            store_responses: is_on(|rules| rules.store_responses),
            trace_content: is_on(|rules| rules.trace_content),
            mcp_tools: levels.iter().filter_map(|rules| rules.mcp_tools.clone()).collect(),
            allowed_addresses: levels.iter().filter_map(|rules| rules.allowed_addresses.clone()).collect(),
        });
        self.combined.lock().insert(own, Arc::clone(&rules));
        Ok(Some(rules))
    }

    fn guardrails(&self, mut names: Vec<String>) -> Result<Option<Arc<Guardrails>>, String> {
        names.sort();
        names.dedup();
        let known = self.compiled.lock().get(&names).cloned();
        if names.is_empty() || known.is_some() {
            return Ok(known);
        }
        let find =
            |name: &String| self.guardrails.iter().find(|one| *one.name == *name).cloned().ok_or(format!("there is no guardrail `{name}`"));
        let compiled = Arc::new(Guardrails::compile(names.iter().map(find).collect::<Result<_, _>>()?)?);
        self.compiled.lock().insert(names, Arc::clone(&compiled));
        Ok(Some(compiled))
    }
}

impl Guardrails {
    fn compile(configs: Vec<GuardrailConfig>) -> Result<Self, String> {
        let rules = |scans: fn(&GuardrailConfig) -> bool| -> Vec<Rule> {
            let of = |config: &GuardrailConfig, detector| Rule { guardrail: Arc::clone(&config.name), detector, action: config.action };
            let scanning = configs.iter().filter(|config| scans(config));
            scanning.flat_map(|config| config.detectors.iter().cloned().map(move |detector| of(config, detector))).collect()
        };
        Ok(Self {
            requests: Scanner::new(&rules(|config| config.scan.requests())).map_err(|error| error.to_string())?,
            responses: Scanner::restoring(&rules(|config| config.scan.responses())).map_err(|error| error.to_string())?,
            fingerprint: blake3::hash(configs.iter().map(encode).collect::<Value>().to_string().as_bytes()),
            configs,
            masking: std::sync::OnceLock::new(),
        })
    }

    /// Masks what any built-in detector or any pattern of `guardrails` finds, for text that goes elsewhere than to its client. `None` if
    /// the patterns are too large together.
    pub(crate) fn masking(guardrails: Option<&Self>) -> Option<&Scanner> {
        static BUILT_IN: std::sync::OnceLock<Option<Scanner>> = std::sync::OnceLock::new();
        let compile = || {
            let own = guardrails.iter().flat_map(|all| &all.configs).flat_map(|config| &config.detectors);
            let patterns = own.filter(|detector| matches!(detector, Detector::Pattern { .. })).cloned();
            let all = Builtin::ALL.map(Detector::Builtin).into_iter().chain(patterns);
            Scanner::new(&all.map(|detector| Rule { guardrail: "".into(), detector, action: Action::Mask }).collect::<Vec<_>>()).ok()
        };
        guardrails.map_or(&BUILT_IN, |all| &all.masking).get_or_init(compile).as_ref()
    }

    /// Fails if a service is declared outside one of the `required` data regions. `jurisdictions` are those of the defaults.
    pub(crate) fn check_regions(&self, required: &[String], jurisdictions: &[(String, Vec<String>)]) -> Result<(), String> {
        for config in &self.configs {
            if let Some(region) = config.external.as_ref().and_then(|check| check.service_region.as_deref())
                && let Some(required) = first_violated(region, required, jurisdictions)
            {
                return Err(format!(
                    "the service of the guardrail `{}` is in `{region}`, outside the data region `{required}`",
                    config.name
                ));
            }
        }
        Ok(())
    }

    /// Whether a service may withhold or change a response. What it would do to a copy is not known.
    pub(crate) fn has_response_service(&self) -> bool {
        self.configs.iter().any(|config| config.scan.responses() && config.external.is_some())
    }
}

/// A guardrail as part of the response cache's key, which must not depend on Rust names.
fn encode(config: &GuardrailConfig) -> Value {
    let GuardrailConfig { name, detectors, external, action, scan, .. } = config;
    let detectors = detectors.iter().map(|detector| match detector {
        Detector::Builtin(builtin) => json!([builtin.as_str()]),
        Detector::Pattern { name, regex } => json!([&**name, regex]),
    });
    let external = external.as_ref().map(|check| json!([check.service, check.fails_open, check.parameters]));
    json!([&**name, detectors.collect::<Value>(), external, action.as_str(), scan.requests(), scan.responses()])
}

/// As many as the ledger tells apart.
const MAX_USERS: u32 = 10_000;
const ALERT_MICRO_USD: u64 = 10_000_000;
const ALERT_FACTOR: u32 = 3;

#[cfg(test)]
mod tests {
    use tidegate_guardrails::Builtin;
    use tidegate_spec::document::{Environment, read};

    use super::*;

    #[test]
    fn the_fingerprint_of_guardrails_is_the_same_in_every_version() {
        let written =
            read::<GuardrailConfig>("guardrail", "{action: mask, scan: requests}".to_owned(), &Environment::default()).ok().unwrap();
        let detectors = vec![Detector::Builtin(Builtin::Email), Detector::Pattern { name: "id".into(), regex: "ID-[0-9]+".to_owned() }];
        let config = GuardrailConfig { name: "pii".into(), detectors, ..written.file };
        let expected = blake3::hash(br#"[["pii",[["email"],["id","ID-[0-9]+"]],null,"mask",true,false]]"#);
        assert_eq!(Guardrails::compile(vec![config]).unwrap().fingerprint, expected);
    }

    #[test]
    fn a_key_cannot_switch_on_what_its_organization_switched_off() {
        let off = Rules { cache: Some(CacheMode::Off), trust_user: Some(false), ..Rules::default() };
        let on = Rules { cache: Some(CacheMode::Always), trust_user: Some(true), store_responses: Some(true), ..Rules::default() };
        let compiler = RuleCompiler::default();
        let summary = |own| compiler.combine(own).unwrap().map(|rules| (rules.cache, rules.trusted_users, rules.store_responses));
        assert_eq!(summary([Some(&off), None, None, Some(&on)]), Some((CacheMode::Off, None, true)));
        assert_eq!(summary([None, Some(&on), None, None]), Some((CacheMode::Always, Some(MAX_USERS), true)));
        assert_eq!(summary([None, None, None, Some(&Rules::default())]), None);
    }

    #[test]
    fn an_unknown_guardrail_is_an_error() {
        let rules = Rules { guardrails: vec!["gone".to_owned()], ..Rules::default() };
        assert_eq!(RuleCompiler::default().combine([None, None, None, Some(&rules)]).unwrap_err(), "there is no guardrail `gone`");
    }
}

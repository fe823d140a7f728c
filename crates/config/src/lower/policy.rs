//! Guardrails, classes, services, and the rules that refer to them.

use std::time::Duration;

use serde_json::{Map, Value};
use tidegate_edge::config::{CacheMode, ExternalCheck, GuardrailConfig, Policies, ProviderConfig, Rules, ServiceConfig, ServiceKind};
use tidegate_guardrails::{Action, Builtin, Detector, Rule, Scanner};

use super::{Lowering, Names, Place, SLUG_HELP, is_slug};
use crate::file::policy::{self, ActionName, CacheName, DetectorName, Guardrail, OnErrorName, ScanName};
use crate::file::{File, ServiceName};
use crate::suggest;

/// Takes the providers that are services out of the list. MCP servers stay, because they are routed to.
pub(super) fn take_services(file: &File, providers: &mut Vec<ProviderConfig>) -> Vec<ServiceConfig> {
    let kind = |provider: &ProviderConfig| match file.providers.0.iter().find(|(slug, _)| *slug == provider.info.slug)?.1.service? {
        ServiceName::Guardrail => Some(ServiceKind::Guardrail),
        ServiceName::Presidio => Some(ServiceKind::Presidio),
        ServiceName::Webhook => Some(ServiceKind::Webhook),
        ServiceName::Mcp => None,
    };
    let services = providers.extract_if(.., |provider| kind(provider).is_some());
    services.filter_map(|provider| Some(ServiceConfig { kind: kind(&provider)?, provider })).collect()
}

impl Lowering<'_> {
    pub(super) fn policies(&mut self, file: &File, services: Vec<ServiceConfig>, names: &Names, root: Place<'_>) -> Policies {
        let mut policies = Policies { services, ..Policies::default() };
        for (name, raw) in &file.guardrails.0 {
            self.slug_of(name, "a guardrail", root.get("guardrails"));
            policies.guardrails.push(self.guardrail(name, raw, &policies.services, root.get("guardrails").get(name)));
        }
        for (name, raw) in &file.classes.0 {
            self.slug_of(name, "a class", root.get("classes"));
            let place = root.get("classes").get(name).get("models");
            if raw.models.is_empty() {
                self.error(place, "a class without models", "list the slugs of the models that it may choose from");
            }
            policies.classes.push((name.clone(), self.model_slugs(&raw.models, names, place)));
        }
        for (slug, raw) in file.models.0.iter().filter(|(_, raw)| !raw.fallbacks.is_empty()) {
            policies.fallbacks.push((slug.clone(), self.model_slugs(&raw.fallbacks, names, root.get("models").get(slug).get("fallbacks"))));
        }
        policies
    }

    /// Without `names`, references are not looked up.
    pub(super) fn rules(&mut self, raw: &policy::Rules, names: Option<&Names>, place: Place<'_>) -> Rules {
        if let Some(names) = names {
            for (index, name) in raw.guardrails.iter().enumerate() {
                self.reference(name, &names.guardrails, ("guardrail", "guardrails"), place.get("guardrails").item(index));
            }
            for (index, name) in raw.alerts.iter().enumerate() {
                self.reference(
                    name,
                    &names.webhooks,
                    ("provider with `service: webhook` named", "providers"),
                    place.get("alerts").item(index),
                );
            }
            if let Some(name) = &raw.default_class {
                self.reference(name, &names.classes, ("class", "classes"), place.get("default_class"));
            }
        }
        for (index, pattern) in raw.mcp_tools.iter().flatten().enumerate().filter(|(_, pattern)| !pattern.contains('/') && *pattern != "*")
        {
            self.error(place.get("mcp_tools").item(index), format!("`{pattern}` matches no tool"), "write `SERVER/TOOL`, or `SERVER/*`");
        }
        let cache = raw.cache.map(|mode| match mode {
            CacheName::Never => CacheMode::Off,
            CacheName::OnRequest => CacheMode::OnRequest,
            CacheName::Always => CacheMode::Always,
        });
        let policy::Rules { guardrails, alerts, trust_user, max_users, default_class, store_responses, mcp_tools, .. } = raw.clone();
        Rules { guardrails, alerts, cache, trust_user, max_users, default_class, store_responses, mcp_tools }
    }

    fn guardrail(&mut self, name: &str, raw: &Guardrail, services: &[ServiceConfig], place: Place<'_>) -> GuardrailConfig {
        let action = match raw.action {
            ActionName::Block => Action::Block,
            ActionName::Mask => Action::Mask,
            ActionName::Report => Action::Report,
        };
        let mut detectors: Vec<Detector> = raw.detect.iter().map(|name| Detector::Builtin(builtin(*name))).collect();
        for (label, regex) in &raw.patterns.0 {
            self.slug_of(label, "a pattern", place.get("patterns"));
            let rule =
                Rule { guardrail: name.into(), detector: Detector::Pattern { name: label.as_str().into(), regex: regex.clone() }, action };
            match Scanner::new(std::slice::from_ref(&rule)) {
                Ok(_) => detectors.push(rule.detector),
                Err(error) => {
                    let help = "use the syntax of Rust's `regex` crate, which has no look-around and no backreferences";
                    self.error(place.get("patterns").get(label), format!("the pattern cannot be used: {error}"), help);
                }
            }
        }
        if raw.detect.is_empty() && raw.patterns.0.is_empty() && raw.service.is_none() {
            self.error(place, "a guardrail that checks nothing", "add `detect`, `patterns` or `service`");
        }
        GuardrailConfig {
            name: name.into(),
            detectors,
            external: self.external(raw, services, place),
            action,
            scans_requests: raw.scan != Some(ScanName::Responses),
            scans_responses: raw.scan != Some(ScanName::Requests),
        }
    }

    fn external(&mut self, raw: &Guardrail, services: &[ServiceConfig], place: Place<'_>) -> Option<ExternalCheck> {
        let checking = || services.iter().filter(|service| service.kind != ServiceKind::Webhook);
        let kind = checking().find(|service| Some(&service.provider.info.slug) == raw.service.as_ref()).map(|service| service.kind);
        if let (Some(slug), None) = (&raw.service, kind) {
            let known: Vec<String> = checking().map(|service| service.provider.info.slug.clone()).collect();
            self.reference(slug, &known, ("provider with `service: guardrail` or `presidio` named", "providers"), place.get("service"));
            return None;
        }
        let applies = |field: &str| match field {
            "on_error" | "timeout" => kind.is_some(),
            "parameters" => kind == Some(ServiceKind::Guardrail),
            _ => kind == Some(ServiceKind::Presidio),
        };
        for field in ["on_error", "timeout", "parameters", "entities", "language", "min_score"] {
            if place.has(field) && !applies(field) {
                self.error(place.get(field), format!("`{field}` has no effect here"), "remove it, or name a `service` that takes it");
            }
        }
        let mut parameters: Map<String, Value> =
            raw.parameters.0.iter().map(|(name, value)| (name.clone(), value.as_str().into())).collect();
        if kind? == ServiceKind::Presidio {
            parameters.insert("score_threshold".to_owned(), raw.min_score.unwrap_or(0.5).into());
            parameters.extend(raw.language.as_deref().map(|language| ("language".to_owned(), language.into())));
            parameters.extend((!raw.entities.is_empty()).then(|| ("entities".to_owned(), raw.entities.clone().into())));
        }
        if raw.on_error.is_none() {
            self.error(
                place,
                "a guardrail with a `service` needs `on_error`",
                "add `on_error: fail_closed`, or `fail_open` to let texts pass unchecked",
            );
        }
        if raw.min_score.is_some_and(|score| !(0.0..=1.0).contains(&score)) {
            self.error(place.get("min_score"), "not a score", "use 0 to 1");
        }
        let timeout = raw.timeout.map_or(Duration::from_secs(2), |span| span.0);
        if timeout.is_zero() || timeout > Duration::from_secs(300) {
            self.error(place.get("timeout"), "the timeout is out of range", "use more than 0 and at most `5m`");
        }
        Some(ExternalCheck { service: raw.service.clone()?, timeout, fails_open: raw.on_error == Some(OnErrorName::FailOpen), parameters })
    }

    /// The slugs of models that must exist. Aliases are resolved.
    pub(super) fn model_slugs(&mut self, raw: &[String], names: &Names, place: Place<'_>) -> Vec<String> {
        raw.iter().enumerate().for_each(|(index, slug)| self.known_model(slug, names, place.item(index)));
        raw.iter().map(|slug| names.models.get(slug).unwrap_or(slug).clone()).collect()
    }

    pub(super) fn slug_of(&mut self, name: &str, what: &str, section: Place<'_>) {
        if !is_slug(name) {
            self.error_of_key(section, name, format!("`{name}` cannot be the name of {what}"), SLUG_HELP);
        }
    }

    /// Reports a name that is not among the `known` ones, unless its entry in `section` has an error of its own.
    fn reference(&mut self, name: &str, known: &[String], (what, section): (&str, &'static str), place: Place<'_>) {
        let is_reported = self.report.has_errors() && self.is_dangling(section, name);
        if !known.iter().any(|known| known == name) && !is_reported {
            let near = suggest::nearest(name, known.iter().map(String::as_str));
            let help = near.map_or(format!("declare it under `{section}`"), |near| format!("did you mean `{near}`?"));
            self.error(place, format!("no {what} `{name}`"), help);
        }
    }
}

fn builtin(name: DetectorName) -> Builtin {
    match name {
        DetectorName::ApiKey => Builtin::ApiKey,
        DetectorName::PrivateKey => Builtin::PrivateKey,
        DetectorName::CardNumber => Builtin::CardNumber,
        DetectorName::Iban => Builtin::Iban,
        DetectorName::Email => Builtin::Email,
        DetectorName::Phone => Builtin::Phone,
    }
}

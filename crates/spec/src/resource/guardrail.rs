//! Guardrails: checks of the texts in requests and responses.

use std::sync::Arc;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tidegate_guardrails::{Action, Builtin, Detector, Rule, Scanner};

use super::provider::{ServiceConfig, ServiceKind};
use crate::document::Place;
use crate::validator::Validator;
use crate::value::Named;

/// A check of the texts in requests and responses.
#[derive(Debug, Clone, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Guardrail")]
pub struct GuardrailConfig {
    /// What happens to a finding.
    pub action: Action,
    /// Built-in detectors.
    #[serde(default)]
    pub detect: Vec<Builtin>,
    /// Your own regular expressions, by name, in the syntax of Rust's `regex` crate.
    #[serde(default)]
    pub patterns: Named<String>,
    /// Which side is checked.
    #[serde(default)]
    pub scan: Scan,
    /// Slug of a provider with `service: guardrail` or `service: presidio`, which is asked too.
    pub service: Option<String>,
    /// What happens when the service fails or times out. Required with `service`.
    pub on_error: Option<OnError>,
    /// Timeout for the service's check of one request or response.
    #[serde(default = "default_timeout")]
    pub timeout: Duration,
    /// For Presidio: the entity types to look for, such as `PERSON`. Default: all.
    #[serde(default)]
    pub entities: Vec<String>,
    /// For Presidio: the language of the texts. Default: `en`.
    pub language: Option<String>,
    /// For Presidio: the lowest score of a finding, from 0 to 1. Default: 0.5.
    pub min_score: Option<f64>,
    /// For `service: guardrail`: sent as `additional_provider_specific_params`.
    #[serde(default)]
    pub parameters: Named<String>,

    /// Name in rules, errors and metrics.
    #[serde(skip)]
    pub name: Arc<str>,
    /// `detect` and `patterns`.
    #[serde(skip)]
    pub detectors: Vec<Detector>,
    /// How `service` is called.
    #[serde(skip)]
    pub external: Option<ExternalCheck>,
}

/// Which side a guardrail checks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Scan {
    /// Requests only. Placeholders are still restored in responses.
    Requests,
    /// Responses only.
    Responses,
    /// Requests and responses.
    #[default]
    Both,
}

impl Scan {
    #[must_use]
    pub fn requests(self) -> bool {
        self != Self::Responses
    }

    #[must_use]
    pub fn responses(self) -> bool {
        self != Self::Requests
    }
}

/// What happens when a guardrail's service fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum OnError {
    /// The text passes unchecked.
    FailOpen,
    /// The client gets 503.
    FailClosed,
}

/// How a guardrail asks a service.
#[derive(Debug, Clone, PartialEq)]
pub struct ExternalCheck {
    /// The service's slug.
    pub service: String,
    /// Where the service processes texts, if it declares that.
    pub service_region: Option<String>,
    /// For all calls about one request or response together.
    pub timeout: Duration,
    /// Texts pass unchecked while the service fails.
    pub fails_open: bool,
    /// Further fields for the service's requests.
    pub parameters: Map<String, Value>,
}

impl Validator<'_> {
    pub(crate) fn guardrail(&mut self, name: &str, raw: &GuardrailConfig, services: &[ServiceConfig], place: Place<'_>) -> GuardrailConfig {
        let mut detectors: Vec<Detector> = raw.detect.iter().map(|builtin| Detector::Builtin(*builtin)).collect();
        for (label, regex) in &raw.patterns.0 {
            self.slug_of(label, "a pattern", place.get("patterns"));
            let rule = Rule {
                guardrail: name.into(),
                detector: Detector::Pattern { name: label.as_str().into(), regex: regex.clone() },
                action: raw.action,
            };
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
        GuardrailConfig { name: name.into(), detectors, external: self.external(raw, services, place), ..raw.clone() }
    }

    fn external(&mut self, raw: &GuardrailConfig, services: &[ServiceConfig], place: Place<'_>) -> Option<ExternalCheck> {
        let checking = || services.iter().filter(|service| !service.kind.receives_alerts());
        let service = checking().find(|service| Some(&service.provider.info.slug) == raw.service.as_ref());
        let kind = service.map(|service| service.kind);
        if let (Some(slug), None) = (&raw.service, kind) {
            let known: Vec<String> = checking().map(|service| service.provider.info.slug.clone()).collect();
            self.reference(slug, &known, "provider with `service: guardrail` or `presidio` named", "providers", place.get("service"));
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
        let timeout = raw.timeout;
        if timeout.is_zero() || timeout > Duration::from_secs(300) {
            self.error(place.get("timeout"), "the timeout is out of range", "use more than 0 and at most `5m`");
        }
        Some(ExternalCheck {
            service: raw.service.clone()?,
            service_region: service?.provider.service_region.clone(),
            timeout,
            fails_open: raw.on_error == Some(OnError::FailOpen),
            parameters,
        })
    }
}

fn default_timeout() -> Duration {
    Duration::from_secs(2)
}

//! What holds when neither the key nor the request says otherwise.

use std::collections::HashSet;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use smart_default::SmartDefault;
use tidegate_quota::TimeZone;
use tidegate_routing::residency::{country_of, is_jurisdiction};
use tidegate_routing::{Mode, Preferences};

use super::limit::Zone;
use super::preferences::WrittenPreferences;
use super::rules::Rules;
use crate::document::Place;
use crate::validator::{Names, SLUG_HELP, Validator, is_slug};
use crate::value::{As, Named};

/// Defaults for settings that neither the key nor the request specifies.
#[derive(Debug, Clone, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Defaults {
    /// Model for requests that name none. If unset, such requests are rejected.
    pub model: Option<String>,
    /// Routing mode.
    pub mode: Mode,
    /// Preferences that apply to every request; keys and requests can only tighten them.
    #[serde(with = "As::<WrittenPreferences>")]
    pub preferences: Preferences,
    /// Total time of a request, all attempts together. If unset, that is 1 hour, and a provider may be silent for 10 minutes of it.
    pub deadline: Option<Duration>,
    /// Attempts per request, the first one included.
    #[default(3)]
    pub max_attempts: u8,
    /// Reject requests with unknown fields. Otherwise the response header `x-tidegate-unknown` lists them.
    pub refuse_unknown: bool,
    /// Reject requests for a service tier or server tool that no endpoint of the model has a price for. Otherwise they are served, and their
    /// records are marked `unpriced`.
    pub refuse_unpriced: bool,
    /// Serve an unknown later version of a catalog model at its author's API, with an estimated price.
    #[default(true)]
    pub serve_new_models: bool,
    /// Keep a conversation on the endpoint whose prompt cache it warmed.
    #[default(true)]
    pub sticky: bool,
    /// Minimum time that a conversation stays on its endpoint after its last request. A longer prompt cache lifetime extends it.
    // OpenRouter's documented time. A shorter one would give up caches that still live.
    #[default(Duration::from_secs(600))]
    pub sticky_for: Duration,
    /// The time zone of budgets and statements, such as `Europe/Berlin`. Usage from before it was set stays in its month. Default: UTC.
    #[serde(with = "As::<Option<Zone>>")]
    pub time_zone: Option<TimeZone>,
    /// Two or more regions that share budgets, credits and `global` rates. Default: all regions that have edges.
    pub quota_regions: Vec<String>,
    /// Your own values of `data_region`, each with the regions and built-in jurisdictions within it: `{dach: [eu-central-1, ch]}`.
    #[serde(with = "As::<Named<Vec<String>>>")]
    pub jurisdictions: Vec<(String, Vec<String>)>,
    /// Serve requests without an API key, for testing. Allowed only if every listener is on a loopback address.
    pub anonymous: bool,
    /// Show the lists of models, endpoints and providers, with prices and uptime, without an API key. They then have no discounts.
    pub publish_models: bool,
    /// Longest life of an API key's secret, such as `90d`. New keys expire within it, and only a rotation extends a key beyond it. Existing keys
    /// keep their expiry until they are rotated. Default: no limit.
    pub max_key_lifetime: Option<Duration>,
    /// Slugs of the receivers that are told when a provider is down, a model is unavailable or the server has a problem, and when that is over.
    pub outage_alerts: Vec<String>,
    /// Guardrails, alerts and other features for every request.
    pub rules: Rules,
}

impl Defaults {
    /// The deadline in force.
    #[must_use]
    pub fn deadline(&self) -> Duration {
        self.deadline.unwrap_or(Duration::from_hours(1))
    }
}

impl Validator<'_> {
    pub(crate) fn defaults(&mut self, raw: &Defaults, names: &Names, place: Place<'_>) {
        if let Some(model) = &raw.model {
            self.known_model_or_class(model, names, place.get("model"));
        }
        let max_attempts = raw.max_attempts;
        if !(1..=MOST_ATTEMPTS).contains(&max_attempts) {
            self.error(
                place.get("max_attempts"),
                format!("{max_attempts} attempts"),
                format!("use 1 to {MOST_ATTEMPTS}; the first try counts as one"),
            );
        }
        if raw.deadline().is_zero() {
            self.error(place.get("deadline"), "a deadline of no time", "give requests at least a second, such as `10m`");
        }
        if raw.max_key_lifetime.is_some_and(|lifetime| lifetime < Duration::from_secs(1)) {
            self.error(place.get("max_key_lifetime"), "every new key would be expired", "write a time such as `90d`, or leave it out");
        }
        if raw.quota_regions.len() == 1 {
            let help = "leave it out, and write `global: false` on the budgets that each region is to have in full";
            self.fault(place.get("quota_regions"), "with only one name, every region gets all budgets and credits in full", help);
        }
        let mut seen = HashSet::new();
        for (index, region) in raw.quota_regions.iter().enumerate() {
            let place = place.get("quota_regions").item(index);
            if region.is_empty() || region.len() > 100 || region.contains('/') || region.chars().any(char::is_control) {
                self.error(place, format!("`{region}` is not the name of a region"), "write what the edges there have as their `region`");
            } else if !seen.insert(region) {
                self.error(place, format!("region `{region}` is named twice"), "name each region once: each has a part of its own");
            }
        }
        self.webhooks(&raw.outage_alerts, names, place.get("outage_alerts"));
        self.preferences(place);
        self.jurisdictions(&raw.jurisdictions, place.get("jurisdictions"));
        self.rules(&raw.rules, Some(names), place.get("rules"));
    }

    fn jurisdictions(&mut self, raw: &[(String, Vec<String>)], place: Place<'_>) {
        for (name, _) in raw {
            if !is_slug(name) {
                self.error_of_key(place, name, format!("`{name}` cannot be the name of a jurisdiction"), SLUG_HELP);
            } else if is_jurisdiction(name) || country_of(name).is_some() {
                self.error_of_key(place, name, format!("`{name}` is built in, and cannot be redefined"), "choose another name");
            }
        }
    }
}

/// More attempts would outlive any client's timeout and multiply an outage.
const MOST_ATTEMPTS: u8 = 10;

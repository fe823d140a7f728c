//! The metrics of overrides, which control nodes and edges share.

use crate::Kind;
use crate::v1::{Override, OverrideAction};

/// Of every override, by provider, endpoint and region.
const LABELS: &[&str] = &["provider", "endpoint", "region"];

/// Name and labels of each metric.
pub const OVERRIDE_METRICS: [(&str, &[&str]); 4] = [(DRAIN[0], LABELS), (DRAIN[1], LABELS), (PIN[0], LABELS), (PIN[1], LABELS)];

const DRAIN: [&str; 2] = ["tidegate_drain_started_timestamp_seconds", "tidegate_drain_ends_timestamp_seconds"];
const PIN: [&str; 2] = ["tidegate_pin_started_timestamp_seconds", "tidegate_pin_ends_timestamp_seconds"];

impl Override {
    /// The kind of a target that is a whole region.
    pub const REGION: &str = "region";

    /// Its target, if that is a whole region.
    pub fn drained_region(&self) -> Option<&str> {
        self.target.as_ref().filter(|target| target.kind == Self::REGION).map(|target| target.name.as_str())
    }

    /// What metrics say of it: the name of each, the labels, and the moment in Unix seconds. `provider_of` tells the provider of an endpoint.
    #[must_use]
    pub fn metrics(&self, provider_of: impl FnOnce(&str) -> String) -> Vec<(&'static str, [String; 3], u64)> {
        let Some(target) = &self.target else { return Vec::new() };
        let names = match self.action() {
            OverrideAction::Drain => DRAIN,
            OverrideAction::Pin => PIN,
            // What is disabled counts as not declared, so it has no metrics.
            OverrideAction::Disable | OverrideAction::Unspecified => return Vec::new(),
        };
        let labels = match self.drained_region() {
            Some(region) => [String::new(), String::new(), region.to_owned()],
            None if target.kind == Kind::Endpoint.as_str() => [provider_of(&target.name), target.name.clone(), self.region.clone()],
            None => [target.name.clone(), String::new(), self.region.clone()],
        };
        let moments = names.into_iter().zip([self.started_at, self.expires_at]).filter(|(_, moment)| *moment != 0);
        moments.map(|(name, moment)| (name, labels.clone(), moment)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1::ResourceId;

    #[test]
    fn a_provider_has_no_endpoint_and_what_lasts_has_no_end() {
        let forced = |kind: &str, action: OverrideAction, expires_at| Override {
            target: Some(ResourceId { kind: kind.into(), name: "x".into() }),
            action: action.into(),
            started_at: 100,
            expires_at,
            ..Override::default()
        };
        let labels = |provider: &str, endpoint: &str| [provider.to_owned(), endpoint.to_owned(), String::new()];
        let provider = |endpoint: &str| format!("of {endpoint}");
        assert_eq!(forced("provider", OverrideAction::Drain, 0).metrics(provider), [(DRAIN[0], labels("x", ""), 100)]);
        assert_eq!(
            forced("endpoint", OverrideAction::Pin, 200).metrics(provider),
            [(PIN[0], labels("of x", "x"), 100), (PIN[1], labels("of x", "x"), 200)]
        );
        let of_region = [String::new(), String::new(), "x".to_owned()];
        assert_eq!(forced("region", OverrideAction::Drain, 0).metrics(provider), [(DRAIN[0], of_region, 100)]);
        assert!(forced("provider", OverrideAction::Disable, 200).metrics(provider).is_empty());
    }
}

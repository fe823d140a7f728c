//! The operator's own jurisdictions, and regions of endpoints that are probably not what was meant.

use tidegate_routing::residency::{country_of, is_jurisdiction, is_within, is_within_by_name};

use super::{Lowering, Place, SLUG_HELP, is_slug};
use crate::scalar::Named;

impl Lowering<'_> {
    pub(super) fn jurisdictions(&mut self, raw: &Named<Vec<String>>, place: Place<'_>) -> Vec<(String, Vec<String>)> {
        for (name, _) in &raw.0 {
            if !is_slug(name) {
                self.error_of_key(place, name, format!("`{name}` cannot be the name of a jurisdiction"), SLUG_HELP);
            } else if is_jurisdiction(name) || country_of(name).is_some() {
                self.error_of_key(place, name, format!("`{name}` is built in, and cannot be redefined"), "choose another name");
            }
        }
        raw.0.clone()
    }

    pub(super) fn endpoint_region(&mut self, region: &str, upstream_model: &str, place: Place<'_>) {
        if is_within(region, "eu") != is_within_by_name(region, "eu") {
            let (country, verb) = (country_of(region).unwrap_or_default(), if is_within(region, "eu") { "admits" } else { "excludes" });
            let help = "0.1.0 went by the name and did the opposite; see docs/clouds.md";
            self.warning(place, format!("`{region}` is in {country}, so `data_region: eu` {verb} this endpoint"), help);
        }
        // Bedrock's inference profile decides where a request is processed, whatever the region of the host.
        let profile = upstream_model.split_once('.').filter(|(_, rest)| rest.contains('.')).map(|(profile, _)| profile);
        if let Some(profile @ ("global" | "apac" | "au" | "eu" | "jp" | "us")) = profile.filter(|profile| *profile != region) {
            let help = if profile == "global" { "remove `region`".to_owned() } else { format!("write `region: {profile}`") };
            self.warning(place, format!("the inference profile `{profile}.` also processes data outside of `{region}`"), help);
        }
    }
}

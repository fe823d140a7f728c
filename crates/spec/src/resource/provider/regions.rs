//! Checks the regions of the mesh that reach a provider, those that prefer it, and the region of a service.

use super::{ProviderConfig, ServiceKind};
use crate::document::Place;
use crate::validator::Validator;

impl Validator<'_> {
    pub(super) fn provider_regions(&mut self, raw: &ProviderConfig, place: Place<'_>) {
        for (key, regions) in [("reachable_from", &raw.reachable_from), ("preferred_in", &raw.preferred_in)] {
            if !regions.is_empty() && raw.service.is_some_and(|service| service.author().is_none()) {
                self.error(place.get(key), "every region calls this service", format!("remove `{key}`"));
            } else if regions.is_empty() && place.is_set(key) {
                self.error(place.get(key), "no region is named", format!("list regions of your mesh, such as `[eu]`, or remove `{key}`"));
            }
        }
        if raw.service_region.is_some() && !matches!(raw.service, Some(ServiceKind::Guardrail | ServiceKind::Presidio)) {
            let help = "it is for `service: guardrail` and `presidio`; models and MCP servers have the `region` of their endpoint";
            self.error(place.get("service_region"), "`service_region` has no effect for this provider", help);
        } else if raw.service_region.as_deref() == Some("") {
            self.error(place.get("service_region"), "an empty region", "leave the key out when it is unknown");
        }
        for (index, region) in raw.preferred_in.iter().enumerate() {
            if !raw.reachable_from.is_empty() && !raw.reachable_from.contains(region) {
                self.error(
                    place.get("preferred_in").item(index),
                    format!("`{region}` cannot reach it"),
                    "add the region to `reachable_from`",
                );
            }
        }
    }
}

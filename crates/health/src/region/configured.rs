//! The endpoints that are configured for a region, and which of them are drained there.

use std::collections::HashMap;
use std::sync::Arc;

use tidegate_routing::{EndpointId, Settings};

/// An endpoint as it is declared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfiguredEndpoint {
    /// Its name.
    pub name: String,
    /// Slug of its provider.
    pub provider: String,
    /// Id of the endpoints that fail together with it.
    pub domain: u64,
    /// No new requests go there from this region.
    pub drained: bool,
}

/// Every endpoint that edges of one region may use.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ConfiguredFleet {
    /// Those of routing.
    pub settings: Arc<Settings>,
    endpoints: HashMap<EndpointId, ConfiguredEndpoint>,
    /// The regions of the mesh that an operator has drained.
    pub drained_regions: Vec<String>,
}

impl FromIterator<ConfiguredEndpoint> for ConfiguredFleet {
    fn from_iter<T: IntoIterator<Item = ConfiguredEndpoint>>(endpoints: T) -> ConfiguredFleet {
        let endpoints = endpoints.into_iter().map(|endpoint| (EndpointId::of(&endpoint.name), endpoint)).collect();
        ConfiguredFleet { endpoints, ..ConfiguredFleet::default() }
    }
}

impl ConfiguredFleet {
    /// Whether an operator has drained this region.
    pub fn is_drained(&self, region: &str) -> bool {
        self.drained_regions.iter().any(|one| one == region)
    }

    /// One endpoint.
    #[must_use]
    pub fn get(&self, endpoint: EndpointId) -> Option<&ConfiguredEndpoint> {
        self.endpoints.get(&endpoint)
    }

    /// All of them.
    pub fn iter(&self) -> impl Iterator<Item = (EndpointId, &ConfiguredEndpoint)> {
        self.endpoints.iter().map(|(id, endpoint)| (*id, endpoint))
    }
}

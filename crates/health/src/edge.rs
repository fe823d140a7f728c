//! An edge's part: attempts and its region's views in; reports, the endpoints to probe, and what routing acts on out.
//!
//! Nothing here is on the path of a request. Routing only reads the cells that are filled here.

mod canaries;
mod estimates;
mod missed_minutes;
mod region_health;
mod report;
mod reporter;
mod self_test;
mod uptime;

use tidegate_routing::{Endpoint, EndpointIndex, Health, Snapshot};

pub use canaries::{Canaries, Canary};
pub use estimates::Estimates;
pub use region_health::{RegionHealth, RegionSummary, Spread};
pub use reporter::Reporter;
pub use uptime::{SAME_FAULT, Uptime, UptimeView};

/// The endpoints of an edge's configuration, and what routing knows of them.
#[derive(Clone, Copy)]
pub struct Routing<'a> {
    /// The configuration.
    pub snapshot: &'a Snapshot,
    /// The health that was made for it.
    pub health: &'a Health,
}

impl<'a> Routing<'a> {
    fn endpoints(self) -> impl Iterator<Item = (EndpointIndex, &'a Endpoint)> {
        (0..).map(EndpointIndex::new).zip(self.snapshot.endpoints())
    }

    fn provider_slug(self, endpoint: EndpointIndex) -> &'a str {
        self.snapshot.provider(self.snapshot.endpoint(endpoint).provider()).slug()
    }
}

#[cfg(test)]
mod tests;

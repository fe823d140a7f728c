//! The leader's allocators of capacity pools.

use std::collections::BTreeMap;
use std::time::Duration;

use tidegate_capacity::Allocator;
use tidegate_proto::Kind;
use tidegate_proto::v1::{PoolLease, ShareReports};

use crate::log::state::State;

/// Those of one term, by the name of the pool.
#[derive(Default)]
pub(super) struct Pools(BTreeMap<String, Allocator>);

impl Pools {
    /// The leases for an edge's reports.
    pub(super) fn report(&mut self, state: &State, reports: &ShareReports, now: Duration) -> Vec<PoolLease> {
        let is_declared = |name: &str| state.get(Kind::Pool, name).is_some();
        self.0.retain(|name, _| reports.pools.is_empty() || is_declared(name));
        // Two edges that have the same name by mistake must not both get its lease.
        let process = format!("{}#{}", reports.edge, reports.instance);
        let leases = reports.pools.iter().filter(|report| is_declared(&report.pool)).filter_map(|report| {
            let allocator = self.0.entry(report.pool.clone()).or_insert_with(|| Allocator::new(now));
            Some(PoolLease::of(&report.pool, &allocator.report(&reports.region, &process, report.to_demands(), now)?))
        });
        leases.collect()
    }
}

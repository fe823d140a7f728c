//! This edge's use of capacity pools, for the admin API and as gauges.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use prometheus::GaugeVec;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use tidegate_admin::read::{CapacityReport, PoolUse, PriorityClassUse, RegionUse, WorkspaceUse};
use tidegate_capacity::{Priority, Status};
use tidegate_metrics::opts;

use crate::active_config::state::workspace_id;
use crate::capacity::ActivePool;
use crate::metrics::pools::PoolOutcome;
use crate::shared::Shared;

pub(crate) fn report(shared: &Shared) -> CapacityReport {
    let state = shared.state.load();
    let workspaces = state.config.workspaces.iter().filter(|_| !state.pools.is_empty());
    let names = workspaces.map(|one| (workspace_id(&one.name), one.name.as_str())).collect();
    CapacityReport::merge(vec![CapacityReport {
        pools: state.pools.iter().map(|pool| use_of(shared, pool, &names)).collect(),
        missing: Vec::new(),
    }])
}

fn use_of(shared: &Shared, pool: &ActivePool, names: &HashMap<u64, &str>) -> PoolUse {
    let Status { share, scale, used, waiting } = pool.gate.with(|limiter, now| limiter.status(now));
    let metrics = &shared.metrics.pools;
    let leased = share.unwrap_or(0.0);
    let class = |priority: Priority| {
        let [sent, spilled, rejected] =
            [PoolOutcome::Sent, PoolOutcome::Spilled, PoolOutcome::Rejected].map(|one| metrics.requests(&pool.name, priority, one).get());
        let waited_seconds = metrics.waits(&pool.name, priority).get_sample_sum();
        PriorityClassUse { priority, waiting: waiting[priority as usize] as u64, sent, waited_seconds, spilled, rejected }
    };
    let workspace = |(id, used): &(u64, f64)| {
        let name = names.get(id).copied().unwrap_or_default();
        WorkspaceUse {
            workspace: name.to_owned(),
            region: shared.region.to_string(),
            used: *used,
            guaranteed: pool.config.shares.get(name).copied(),
        }
    };
    PoolUse {
        name: pool.name.to_string(),
        regions: vec![RegionUse {
            region: shared.region.to_string(),
            leased,
            available: leased * scale,
            used: used.iter().fold(0.0, |sum, (_, used)| sum + used),
            edges_without_lease: share.is_none().into(),
        }],
        workspaces: used.iter().map(workspace).collect(),
        classes: Priority::ALL.map(class).into(),
        spillover_micro_usd: metrics.spillover(&pool.name).get(),
    }
}

/// Gauges that are filled when they are scraped.
pub(crate) struct PoolGauges {
    shared: Weak<Shared>,
    gauges: [GaugeVec; 3],
}

impl PoolGauges {
    pub(crate) fn new(shared: &Arc<Shared>) -> prometheus::Result<Self> {
        let gauge = |name, labels: &[&str]| GaugeVec::new(opts(name), labels);
        let gauges = [
            gauge("tidegate_pool_share_ratio", &["pool", "kind"])?,
            gauge("tidegate_pool_used_ratio", &["pool", "workspace"])?,
            gauge("tidegate_pool_waiting_requests", &["pool", "priority"])?,
        ];
        Ok(Self { shared: Arc::downgrade(shared), gauges })
    }
}

impl Collector for PoolGauges {
    fn desc(&self) -> Vec<&Desc> {
        self.gauges.iter().flat_map(GaugeVec::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let [share, used, waiting] = &self.gauges;
        self.gauges.iter().for_each(GaugeVec::reset);
        for pool in self.shared.upgrade().map(|shared| report(&shared).pools).unwrap_or_default() {
            let set = |gauge: &GaugeVec, label: &str, value| gauge.with_label_values(&[&pool.name, label]).set(value);
            for region in pool.regions.iter().filter(|region| region.edges_without_lease == 0) {
                set(share, "leased", region.leased);
                set(share, "available", region.available);
            }
            pool.workspaces.iter().for_each(|one| set(used, &one.workspace, one.used));
            pool.classes.iter().for_each(|class| set(waiting, class.priority.as_str(), class.waiting as f64));
        }
        self.gauges.iter().flat_map(GaugeVec::collect).filter(|family| !family.get_metric().is_empty()).collect()
    }
}

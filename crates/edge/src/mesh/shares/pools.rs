//! Reports the demand for capacity pools, and applies the leader's leases.

use std::time::Duration;

use tidegate_capacity::Allocator;
use tidegate_proto::v1::{PoolLease, PoolReport};
use tokio::time::Instant;

use crate::active_config::state::RoutingState;

#[derive(Default)]
pub(super) struct Reporter {
    sent: Option<Instant>,
}

impl Reporter {
    /// The reports of all pools, or none if it is too early.
    pub(super) fn due(&mut self, state: &RoutingState) -> Vec<PoolReport> {
        let elapsed = self.sent.map_or(Duration::MAX, |sent| sent.elapsed());
        if elapsed < BUSY_REPORTS {
            return Vec::new();
        }
        let all = state.pools.iter().map(|pool| PoolReport::of(&pool.name, &pool.gate.with(|limiter, now| limiter.demands(now))));
        let all: Vec<PoolReport> = all.collect();
        // Early enough for the leader to hear in time.
        if all.iter().all(|report| report.demands.is_empty()) && elapsed < Allocator::IDLE_REPORTS - BUSY_REPORTS {
            return Vec::new();
        }
        self.sent = Some(Instant::now());
        all
    }
}

pub(super) fn take_leases(state: &RoutingState, leases: &[PoolLease]) {
    for message in leases {
        if let Some((pool, lease)) = state.pools.iter().find(|pool| *pool.name == message.pool).zip(message.to_lease()) {
            pool.gate.with(|limiter, now| limiter.take_lease(&lease, now));
        }
    }
}

const BUSY_REPORTS: Duration = Duration::from_millis(900);

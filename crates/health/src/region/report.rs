//! One parsed cell of an edge's health report.

use tidegate_proto::v1::ReportCell;
use tidegate_routing::Timing;

use super::ring::{Counts, Sketches};

/// What one edge says happened at one endpoint.
#[derive(Clone, Debug)]
pub(super) struct Reported {
    pub(super) counts: Counts,
    pub(super) sketches: Sketches,
    pub(super) timings: Vec<Timing>,
}

impl Reported {
    /// Reads a cell; nothing when its distributions cannot be read.
    pub(super) fn of(cell: &ReportCell) -> Option<Reported> {
        let increment = cell.increment().ok()?;
        Some(Reported {
            counts: Counts {
                samples: increment.samples() as f32,
                failed: increment.weighted_failures() as f32,
                rate_limited: increment.rate_limited as f32,
            },
            timings: increment.timings,
            sketches: Sketches { first_token: increment.first_token, speed: increment.speed },
        })
    }
}

/// Successes and failures of a cell, each failure once: what uptime is made of.
pub(super) fn uptime_of(cell: &ReportCell) -> (u64, u64) {
    let failed = [cell.connect, cell.first_token_timeout, cell.server_error, cell.overloaded, cell.cut, cell.malformed];
    (u64::from(cell.ok), failed.into_iter().map(u64::from).sum())
}

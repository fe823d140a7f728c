//! What faulty edges report.

use tidegate_proto::v1::{EndpointObservations, FailedAttempt, HealthReport, ReportCell, ScopeEvidence};
use tidegate_routing::{Sign, Snapshot};

use super::UNIX_MS;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lie {
    /// What it saw, all turned into failures.
    Pessimist,
    /// A thousand failures per report, at every endpoint.
    Flood,
    /// A success for every failure.
    Optimist,
    /// Every endpoint used, and failing every other few seconds, each in its own rhythm.
    Flapping,
}

impl Lie {
    /// A liar always has something to report, and never doubts itself.
    pub(super) fn tell(self, honest_report: impl FnOnce() -> Option<HealthReport>, snapshot: &Snapshot, unix_ms: u64) -> HealthReport {
        let empty = HealthReport {
            incarnation: UNIX_MS,
            seq: unix_ms,
            window_ms: 250,
            window_start: (unix_ms - 250) / 1_000,
            confidence: 100,
            ..HealthReport::default()
        };
        let ids = snapshot.endpoints().iter().map(|endpoint| endpoint.id().0);
        let claim = |endpoint, ok, server_error| ReportCell { endpoint, ok, server_error, ..ReportCell::default() };
        let attempts = || honest_report().unwrap_or_default().cells.into_iter().map(|cell| (cell.endpoint, cell.ok + cell.server_error));
        let cells: Vec<_> = match self {
            Lie::Pessimist => attempts().map(|(endpoint, count)| claim(endpoint, 0, count)).collect(),
            Lie::Optimist => attempts().map(|(endpoint, count)| claim(endpoint, count, 0)).collect(),
            Lie::Flood => ids.map(|endpoint| claim(endpoint, 0, 1_000)).collect(),
            Lie::Flapping => {
                let is_broken = |number: u64| ((unix_ms - UNIX_MS) / (1_000 + 137 * number)).is_multiple_of(2);
                let cells = ids.zip(0..).map(|(id, number)| if is_broken(number) { claim(id, 0, 6) } else { claim(id, 6, 0) });
                let cells: Vec<_> = cells.collect();
                let observations = cells.iter().map(EndpointObservations::of_counts).collect();
                return HealthReport { cells, observations, window_start: 0, ..empty };
            }
        };

        let observations = cells.iter().map(|cell| EndpointObservations {
            endpoint: cell.endpoint,
            seconds: vec![0],
            signs: vec![if cell.ok > 0 { Sign::Served } else { Sign::Failed } as u32],
            counts: vec![cell.ok + cell.server_error],
            ..EndpointObservations::default()
        });
        let failure = |number| FailedAttempt { attempt: unix_ms << 8 | u64::from(number), ..FailedAttempt::default() };
        let evidence = cells.iter().map(|cell| ScopeEvidence {
            scope: cell.endpoint,
            groups: 1,
            started_ms: (cell.ok > 0).then_some(0),
            failures: (0..cell.server_error.min(24)).map(failure).collect(),
            ..ScopeEvidence::default()
        });
        HealthReport { observations: observations.collect(), evidence: evidence.collect(), cells, ..empty }
    }
}

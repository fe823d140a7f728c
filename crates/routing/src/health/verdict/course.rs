//! The state machine of a region's verdict: an endpoint is ejected at once, and restored only after successful probes.
//!
//! While an endpoint is ejected, no edge sends requests to it, so the absence of failures proves nothing. After a wait, which doubles each
//! time, one edge at a time gets a token and sends single requests. Three successes in a row bring the endpoint back; one failure starts
//! the wait again. The local breaker works the same way, but here it happens once per region instead of once per edge.
//!
//! Every control node of a region does this by itself; [`Course::join`] keeps them in agreement.

mod join;

pub use join::CourseReport;

use std::time::Duration;

use super::{Finding, RegionVerdict, Rule};
use crate::{Settings, Timestamp};

/// One endpoint's verdict in one region.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Course {
    phase: Phase,
    /// Number of remembered ejections; each doubles the next wait. While the endpoint is out, the number never falls.
    openings: u32,
    /// When the endpoint was last ejected or healthy again, or when one ejection was last forgotten.
    healthy_since: Timestamp,
    /// How often the endpoint has come back after it was out: after successful probes, or because too few edges were left. Wraps around.
    returns: u32,
    /// When it last came back.
    returned: Timestamp,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Phase {
    #[default]
    Healthy,
    Degraded {
        until: Timestamp,
    },
    Ejected {
        until: Timestamp,
    },
    Probing {
        successes: u32,
    },
}

/// Results of the probes with the region's token since the last step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Probes {
    /// Worked.
    pub ok: u32,
    /// Failed.
    pub failed: u32,
}

impl Course {
    /// The present verdict.
    #[must_use]
    pub fn verdict(&self) -> RegionVerdict {
        match self.phase {
            Phase::Healthy => RegionVerdict::Healthy,
            Phase::Degraded { .. } => RegionVerdict::Degraded,
            Phase::Ejected { .. } => RegionVerdict::Ejected,
            Phase::Probing { .. } => RegionVerdict::Probing,
        }
    }

    /// How often the endpoint has come back after it was out. Wraps around.
    #[must_use]
    pub fn returns(&self) -> u32 {
        self.returns
    }

    /// When it last came back.
    #[must_use]
    pub fn returned(&self) -> Timestamp {
        self.returned
    }

    /// Moves on by one finding. `jitter` is a draw from −1 to 1. Returns whether the verdict changed.
    pub fn step(&mut self, finding: &Finding, probes: Probes, jitter: f64, settings: &Settings, now: Timestamp) -> bool {
        let before = self.verdict();
        self.forget(settings, now);
        match self.phase {
            Phase::Healthy | Phase::Degraded { .. } if finding.verdict == RegionVerdict::Ejected => self.eject(jitter, settings, now),
            Phase::Healthy | Phase::Degraded { .. } if finding.verdict == RegionVerdict::Degraded => self.degrade(now),
            Phase::Degraded { until } if now >= until => self.close(now),
            // So few edges are left that they may only degrade.
            Phase::Ejected { .. } | Phase::Probing { .. } if finding.rule == Rule::FewEdges => self.degrade(now),
            Phase::Ejected { until } if now >= until => self.phase = Phase::Probing { successes: 0 },
            Phase::Probing { .. } if probes.failed > 0 => self.eject(jitter, settings, now),
            Phase::Probing { successes } => {
                let successes = successes + probes.ok;
                self.phase = Phase::Probing { successes };
                if successes >= settings.breaker_close_successes {
                    self.close(now);
                }
            }
            Phase::Healthy | Phase::Degraded { .. } | Phase::Ejected { .. } => {}
        }
        self.verdict() != before
    }

    fn eject(&mut self, jitter: f64, settings: &Settings, now: Timestamp) {
        let doublings = self.openings.min(MOST_DOUBLINGS);
        let length = settings.breaker_open.saturating_mul(1 << doublings).min(settings.breaker_open_cap);
        self.openings = self.openings.saturating_add(1);
        self.healthy_since = now;
        self.phase = Phase::Ejected { until: now + length.mul_f64((1.0 + settings.jitter * jitter).max(0.0)) };
    }

    fn degrade(&mut self, now: Timestamp) {
        self.come_back(now);
        self.phase = Phase::Degraded { until: now + DEGRADED_LEAST };
    }

    fn close(&mut self, now: Timestamp) {
        self.come_back(now);
        self.healthy_since = now;
        self.phase = Phase::Healthy;
    }

    fn come_back(&mut self, now: Timestamp) {
        if self.verdict().is_out() {
            // Never 0 again, because 0 means that the endpoint was never out.
            self.returns = self.returns.checked_add(1).unwrap_or(1);
            self.returned = now;
            self.openings = self.openings.min(MOST_DOUBLINGS);
        }
    }

    /// Forgets one ejection per healthy minute.
    fn forget(&mut self, settings: &Settings, now: Timestamp) {
        let minute = settings.breaker_forget.max(Duration::from_micros(1));
        while self.phase == Phase::Healthy && self.openings > 0 && now.since(self.healthy_since) >= minute {
            self.openings -= 1;
            self.healthy_since = self.healthy_since + minute;
        }
    }
}

/// A degraded endpoint keeps its verdict for at least this long after the last finding against it, so that weights do not change with every batch
/// of samples.
const DEGRADED_LEAST: Duration = Duration::from_secs(5);
/// With any sensible first wait this is far beyond the cap, and it cannot overflow the shift.
const MOST_DOUBLINGS: u32 = 16;

#[cfg(test)]
mod tests;

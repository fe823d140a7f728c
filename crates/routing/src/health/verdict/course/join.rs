//! Merges the ejection state (the course) of an endpoint between the control nodes of a region, so that they agree.
//!
//! Each node judges by itself, from the reports of all edges. But a node that has just started, or has missed reports, lacks the reports that its
//! neighbour judged by, and may never get them: once an endpoint is out, edges have nothing more to report about it. So nodes tell each other how
//! far an endpoint is on its course, and a node that is behind continues from there.
//!
//! A course only goes forward: "out" comes after "in"; of two nodes that say "out", the one that counts more ejections is ahead; a probe comes
//! after the wait before it; and once the endpoint is back, everything before that is past. So it makes no difference which messages a node
//! received, how often and in what order, and a late message does not revive an ejection that another node has ended. Whether an endpoint that is
//! in use is degraded, each node judges by itself: the reasons last as long as the verdict does, so every node sees them.
//!
//! An endpoint is out only if one control node of the region saw a quorum against it; control nodes believe each other.

use std::time::Duration;

use super::{Course, DEGRADED_LEAST, Phase};
use crate::{RegionVerdict, Settings, Timestamp};

/// How far an endpoint is on its course, according to one control node. Times are sent as durations, because clocks differ.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CourseReport {
    /// How often the endpoint has come back after it was out. Wraps around.
    pub returns: u32,
    /// The present verdict.
    pub verdict: RegionVerdict,
    /// Number of remembered ejections.
    pub openings: u32,
    /// How long an ejected endpoint still waits for its probes, or how long a degraded one keeps its verdict at least.
    pub left: Duration,
    /// Time since the endpoint was last ejected or healthy again, or since one ejection was last forgotten.
    pub healthy_for: Duration,
    /// Time since it last came back.
    pub back_for: Duration,
}

/// How far an endpoint is on its course. Holds everything that the nodes must agree on, in an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Progress {
    returns: u32,
    /// `None` unless the endpoint is out: then the number of ejections, and whether the wait is over.
    out: Option<(u32, bool)>,
}

impl Progress {
    fn new(returns: u32, verdict: RegionVerdict, openings: u32) -> Progress {
        Progress { returns, out: verdict.is_out().then_some((openings, verdict == RegionVerdict::Probing)) }
    }

    /// The number of returns wraps around, so the half of all numbers that follows a number counts as later.
    pub(super) fn is_after(self, other: Progress) -> bool {
        match self.returns.wrapping_sub(other.returns).cast_signed() {
            0 => self.out > other.out,
            ahead => ahead > 0,
        }
    }
}

impl Course {
    pub(super) fn progress(&self) -> Progress {
        Progress::new(self.returns, self.verdict(), self.openings)
    }

    /// Whether the course has moved forward since `before`, so that the other nodes must learn of it.
    #[must_use]
    pub fn is_after(&self, before: &Course) -> bool {
        self.progress().is_after(before.progress())
    }

    /// What the other nodes of the region must know; `None` for an endpoint that was never out.
    #[must_use]
    pub fn says(&self, now: Timestamp) -> Option<CourseReport> {
        if self.progress() == Course::default().progress() {
            return None;
        }
        let left = match self.phase {
            Phase::Ejected { until } | Phase::Degraded { until } => until.since(now),
            Phase::Healthy | Phase::Probing { .. } => Duration::ZERO,
        };
        Some(CourseReport {
            returns: self.returns,
            verdict: self.verdict(),
            openings: self.openings,
            left,
            healthy_for: now.since(self.healthy_since),
            back_for: now.since(self.returned),
        })
    }

    /// Continues from where another node of the region is, if that is further. Returns whether it was.
    pub fn join(&mut self, said: &CourseReport, settings: &Settings, now: Timestamp) -> bool {
        if !Progress::new(said.returns, said.verdict, said.openings).is_after(self.progress()) {
            return false;
        }
        let longest = settings.breaker_open_cap.mul_f64(1.0 + settings.jitter);
        *self = Course {
            phase: match said.verdict {
                RegionVerdict::Healthy => Phase::Healthy,
                RegionVerdict::Degraded => Phase::Degraded { until: now + said.left.min(DEGRADED_LEAST) },
                RegionVerdict::Ejected => Phase::Ejected { until: now + said.left.min(longest) },
                // Each node counts probes itself, from the same reports, so those that the other node counted must not count twice.
                RegionVerdict::Probing => Phase::Probing { successes: 0 },
            },
            openings: said.openings,
            healthy_since: before(now, said.healthy_for),
            returns: said.returns,
            returned: before(now, said.back_for),
        };
        true
    }
}

fn before(now: Timestamp, length: Duration) -> Timestamp {
    Timestamp(now.micros().saturating_sub(u64::try_from(length.as_micros()).unwrap_or(u64::MAX)))
}

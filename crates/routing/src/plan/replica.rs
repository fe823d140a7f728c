//! Outage evidence for one replica of an inference server. A hung replica still accepts connections, so only overdue attempts reveal it.

use super::{Abandoned, Check, Plan, Progress};
use crate::health::{Access, Evidence, OutageReason, Phase, Response, Scope};
use crate::{Settings, Timestamp};

/// Whether one replica responds. The workers of an edge share it.
#[derive(Debug, Default)]
pub struct ReplicaHealth(Scope);

impl ReplicaHealth {
    /// Learns from the `check` of an attempt at this replica, and returns what to do with it. The endpoint's other replicas hide a stalled one,
    /// so its streams end here.
    pub fn review(&self, attempt: u64, progress: Progress, check: Check, settings: &Settings, now: Timestamp) -> Check {
        let phase = if progress == Progress::Waiting { Phase::Start } else { Phase::Stream };
        if !matches!(check, Check::Wait(_)) {
            let evidence = Evidence {
                attempt,
                started: now,
                is_weak: false,
                is_connect: false,
                at: now,
                reason: OutageReason::NotResponding,
                phase,
                group: 0,
                tenant: 0,
            };
            self.0.failed(evidence, 1, false, &Settings { breaker_consecutive: OVERDUE_ATTEMPTS, ..settings.clone() });
        }
        let Progress::Streaming { last_chunk, idle_timeout } = progress else { return check };
        if now.since(last_chunk) < Plan::NOTABLE_PAUSE {
            self.0.flowing(now, now);
        }
        if self.is_silent() && now.since(last_chunk) >= idle_timeout { Check::Abandon(Abandoned::Stalled) } else { check }
    }

    /// The replica has sent a first token or a whole response, or has completed a stream.
    pub fn responded(&self, phase: Phase, settings: &Settings, now: Timestamp) {
        self.0.responded(&Response { phase, started: now, is_late: false, group: 0, tenant: 0 }, settings, now);
    }

    /// Whether it has stopped responding.
    pub fn is_silent(&self) -> bool {
        self.0.has_outage()
    }

    /// Whether an attempt is overdue, and no later one has responded.
    pub fn has_overdue(&self) -> bool {
        self.0.has_evidence()
    }

    /// Whether a request may go there: it responds, or a probe is due.
    pub fn is_available(&self, now: Timestamp) -> bool {
        self.0.access(0, 0, now) != Access::Closed
    }

    /// A request goes there. If the replica is silent, this is its probe.
    pub fn chosen(&self, settings: &Settings, now: Timestamp) {
        if self.is_silent() {
            self.0.begin_probe(0, 0, settings, now);
        }
    }
}

/// Fewer than for an endpoint: a replica has only a few slots, and another replica serves at the same price.
const OVERDUE_ATTEMPTS: u32 = 2;

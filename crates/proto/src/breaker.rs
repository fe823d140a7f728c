//! Converts failures and open breakers between protobuf messages and the types of `routing`. Times are sent as ages, because clocks differ.

use tidegate_routing::{BreakerReport, Failure, FailureKind, Opening, Phase, Timestamp};

use crate::v1::{FailedAttempt, OutageCell, ScopeEvidence};

impl ScopeEvidence {
    /// The message of a report that is sent `now`.
    #[must_use]
    pub fn of(report: &BreakerReport, now: Timestamp) -> ScopeEvidence {
        let BreakerReport { scope, groups, started, completed, flowing, tenant, is_shared, .. } = *report;
        let [started_ms, completed_ms, flowing_ms] = [started, completed, flowing].map(|at| at.map(|at| age(at, now)));
        let failure = |one: &Failure| FailedAttempt {
            attempt: one.attempt,
            started_ms: age(one.started, now),
            age_ms: age(one.at, now),
            overdue: one.kind == FailureKind::Overdue,
            weak: false,
            connect: one.kind == FailureKind::Connect,
            in_stream: one.phase == Phase::Stream,
            group: one.group,
            tenant: one.tenant,
        };
        let failures = report.failures.iter().map(failure).collect();
        ScopeEvidence { scope, groups, started_ms, completed_ms, flowing_ms, tenant, shared: is_shared, failures }
    }

    /// The report of a message that is received `now`.
    #[must_use]
    pub fn report(&self, now: Timestamp) -> BreakerReport {
        let ScopeEvidence { scope, groups, started_ms, completed_ms, flowing_ms, tenant, shared, .. } = *self;
        let [started, completed, flowing] = [started_ms, completed_ms, flowing_ms].map(|age| age.map(|age| ago(age, now)));
        let failure = |one: &FailedAttempt| Failure {
            attempt: one.attempt,
            started: ago(one.started_ms, now),
            at: ago(one.age_ms, now),
            kind: match one {
                FailedAttempt { overdue: true, .. } => FailureKind::Overdue,
                FailedAttempt { connect: true, .. } => FailureKind::Connect,
                _ => FailureKind::Error,
            },
            phase: phase(one.in_stream),
            group: one.group,
            tenant: one.tenant,
        };
        let failures = self.failures.iter().filter(|one| !one.weak).take(BreakerReport::MAX_FAILURES).map(failure).collect();
        BreakerReport { scope, groups, started, completed, flowing, tenant, is_shared: shared, failures }
    }
}

impl OutageCell {
    /// The message of a breaker that is sent `now`.
    #[must_use]
    pub fn of(scope: u64, opening: &Opening, now: Timestamp) -> OutageCell {
        OutageCell {
            scope,
            not_responding: opening.is_silence,
            in_stream: opening.phase == Phase::Stream,
            age_ms: age(opening.since, now),
            tenant: opening.tenant,
        }
    }

    /// The breaker of a message that is received `now`.
    #[must_use]
    pub fn opening(&self, now: Timestamp) -> Opening {
        Opening { since: ago(self.age_ms, now), phase: phase(self.in_stream), is_silence: self.not_responding, tenant: self.tenant }
    }
}

fn phase(in_stream: bool) -> Phase {
    if in_stream { Phase::Stream } else { Phase::Start }
}

fn age(at: Timestamp, now: Timestamp) -> u32 {
    u32::try_from(now.since(at).as_millis()).unwrap_or(u32::MAX)
}

fn ago(age_ms: u32, now: Timestamp) -> Timestamp {
    Timestamp(now.micros().saturating_sub(u64::from(age_ms) * 1_000))
}

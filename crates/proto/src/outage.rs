//! Converts evidence and outages between protobuf messages and the types of `routing`. Times are sent as ages, because clocks differ.

use tidegate_routing::{Evidence, EvidenceReport, Outage, OutageNotice, OutageReason, Phase, Timestamp};

use crate::v1::{FailedAttempt, OutageCell, ScopeEvidence};

impl ScopeEvidence {
    /// The message of a report that is sent `now`.
    #[must_use]
    pub fn of(report: &EvidenceReport, now: Timestamp) -> ScopeEvidence {
        let EvidenceReport { scope, groups, started, completed, flowing, tenant, is_shared, proofs, probes_sent, probes_failed, .. } =
            *report;
        let failure = |one: &Evidence| FailedAttempt {
            attempt: one.attempt,
            started_ms: age(one.started, now),
            weak: one.is_weak,
            connect: one.is_connect,
            age_ms: age(one.at, now),
            overdue: one.reason == OutageReason::NotResponding,
            in_stream: one.phase == Phase::Stream,
            group: one.group,
            tenant: one.tenant,
        };
        let failures = report.failures.iter().map(failure).collect();
        ScopeEvidence {
            scope,
            groups,
            started_ms: started.map(|at| age(at, now)),
            completed_ms: completed.map(|at| age(at, now)),
            flowing_ms: flowing.map(|at| age(at, now)),
            tenant,
            shared: is_shared,
            failures,
            proofs,
            probes_sent,
            probes_failed,
        }
    }

    /// The report of a message that is received `now`.
    #[must_use]
    pub fn report(&self, now: Timestamp) -> EvidenceReport {
        let ScopeEvidence {
            scope, groups, started_ms, completed_ms, flowing_ms, tenant, shared, proofs, probes_sent, probes_failed, ..
        } = *self;
        let [started, completed, flowing] = [started_ms, completed_ms, flowing_ms].map(|age| age.map(|age| ago(age, now)));
        let evidence = |one: &FailedAttempt| Evidence {
            attempt: one.attempt,
            started: ago(one.started_ms, now),
            is_weak: one.weak,
            is_connect: one.connect,
            at: ago(one.age_ms, now),
            reason: reason(one.overdue),
            phase: phase(one.in_stream),
            group: one.group,
            tenant: one.tenant,
        };
        let failures = self.failures.iter().take(EvidenceReport::MAX_FAILURES).map(evidence).collect();
        EvidenceReport {
            scope,
            groups,
            started,
            completed,
            flowing,
            tenant,
            is_shared: shared,
            failures,
            proofs,
            probes_sent,
            probes_failed,
        }
    }
}

impl OutageCell {
    /// The message of a notice that is sent `now`.
    #[must_use]
    pub fn of(notice: &OutageNotice, now: Timestamp) -> OutageCell {
        let OutageNotice { scope, outage, may_probe } = *notice;
        OutageCell {
            scope,
            not_responding: outage.reason == OutageReason::NotResponding,
            in_stream: outage.phase == Phase::Stream,
            age_ms: age(outage.since, now),
            confirmed: outage.is_confirmed,
            tenant: outage.tenant,
            connect: outage.is_connect,
            may_probe,
        }
    }

    /// The notice of a message that is received `now`.
    #[must_use]
    pub fn notice(&self, now: Timestamp) -> OutageNotice {
        let outage = Outage {
            reason: reason(self.not_responding),
            phase: phase(self.in_stream),
            since: ago(self.age_ms, now),
            is_confirmed: self.confirmed,
            tenant: self.tenant,
            is_connect: self.connect,
        };
        OutageNotice { scope: self.scope, outage, may_probe: self.may_probe }
    }
}

fn reason(is_overdue: bool) -> OutageReason {
    if is_overdue { OutageReason::NotResponding } else { OutageReason::Errors }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evidence_and_notices_survive_their_messages() {
        let at = Timestamp(7_000_000);
        let now = Timestamp(9_000_000);
        let failure = Evidence {
            attempt: 1,
            started: Timestamp(5_000),
            is_weak: true,
            is_connect: true,
            at,
            reason: OutageReason::NotResponding,
            phase: Phase::Start,
            group: 2,
            tenant: 3,
        };
        let report =
            EvidenceReport { scope: 4, groups: 3, completed: Some(at), failures: vec![failure], proofs: 5, ..EvidenceReport::default() };
        assert_eq!(ScopeEvidence::of(&report, now).report(now), report);
        let outage =
            Outage { reason: OutageReason::Errors, phase: Phase::Stream, since: at, is_confirmed: true, tenant: Some(0), is_connect: true };
        let notice = OutageNotice { scope: 4, outage, may_probe: true };
        assert_eq!(OutageCell::of(&notice, now).notice(now), notice);
    }
}

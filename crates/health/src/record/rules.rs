//! The rules that turn an endpoint's signs into its state, one second after the other.

use tidegate_routing::{ObservedState, Sign, StateReason, Status};

use crate::record::probes::PROBE_TIMEOUT;

/// How often each sign was seen for one second.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Signs([u32; Sign::ALL.len()]);

/// What the seconds so far have shown.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Evidence {
    /// When the newest attempt began that was served.
    pub(crate) served_at: u64,
    up_until: u64,
    pub(crate) streak: Option<Streak>,
    /// Clients' attempts that have fallen silent since the last complete one, and when the first did.
    unanswered: (u64, u64),
    /// Nothing was served after an error that was not isolated. Otherwise the requests that fail may be the cause.
    blames_provider: bool,
}

/// Trouble that no later attempt of a client contradicts.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Streak {
    pub(crate) since: u64,
    pub(crate) last: u64,
    until: u64,
    /// A stream has failed after its first token.
    pub(crate) is_in_stream: bool,
    errors: u64,
    /// Without one for each earlier attempt that has succeeded meanwhile. Errors come at once, so they always seem newer than slow successes.
    excess_errors: u64,
    silences: u64,
    rejections: u64,
    /// Later, a rejected probe may as well be our mistake.
    rejections_until: u64,
    probe_errors: u64,
    probe_silences: u64,
    /// They count as silences once the attempt that they may have waited for was given up.
    queued_probes: u64,
    is_given_up: bool,
    probes: Probes,
    /// Until then, the next probe can be expected.
    probed_until: u64,
    /// Clients fail again and again although probes are served.
    has_recurred: bool,
    pub(crate) is_outage: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Probes {
    #[default]
    Wanted,
    /// One was served, and no client has failed since.
    Served,
    /// A client has failed after one was served.
    Refuted,
}

impl Signs {
    pub(crate) fn add(&mut self, sign: Sign, count: u32) {
        self.0[sign as usize] = self.0[sign as usize].saturating_add(count);
    }

    pub(crate) fn of(&self, sign: Sign) -> u64 {
        self.0[sign as usize].into()
    }

    pub(crate) fn errors(&self) -> u64 {
        self.of(Sign::Failed) + self.of(Sign::Broken)
    }

    /// A late error was a silence first.
    pub(crate) fn failures_in_outage(&self) -> u64 {
        self.errors() + self.suspicions() - self.of(Sign::Failed).min(self.of(Sign::Silent))
    }

    fn with_errors_as_suspicions(mut self) -> Self {
        for sign in [Sign::Failed, Sign::Broken] {
            let errors = std::mem::take(&mut self.0[sign as usize]);
            self.add(Sign::Contradicted, errors);
        }
        self
    }

    fn silent_probes(&self) -> u64 {
        self.of(Sign::ProbeSilent) + self.of(Sign::ProbeQueued)
    }

    fn silences(&self) -> u64 {
        self.of(Sign::Silent) + self.of(Sign::Stalled)
    }

    /// They are failures only in an outage.
    fn suspicions(&self) -> u64 {
        self.silences() + self.of(Sign::Contradicted)
    }
}

impl Evidence {
    /// Goes on by one second. Returns its status, and the second from which that holds in hindsight.
    pub(crate) fn step(&mut self, second: u64, signs: Option<&Signs>) -> (Status, u64) {
        self.streak.take_if(|streak| second >= streak.until);
        if let Some(signs) = signs {
            self.take(second, signs);
        } else if let Some(streak) = self.streak.as_mut().filter(|streak| second > streak.last + 1) {
            streak.confirm();
        }
        match self.streak.filter(|streak| streak.probes != Probes::Served) {
            Some(streak) if streak.is_outage && streak.probes == Probes::Refuted && second > streak.last + LONGEST_GAP => {
                (Status::default(), streak.last + 1)
            }
            Some(streak) if streak.is_outage => {
                (self.up_until, self.unanswered) = (0, (0, 0));
                (
                    Status {
                        state: ObservedState::Down,
                        reason: Some(streak.reason()),
                        down_since: Some(streak.since),
                        is_probed: second < streak.probed_until,
                        ..Status::default()
                    },
                    streak.since,
                )
            }
            // Nothing was served since, and no probe has told why.
            Some(streak) if second >= streak.since + UNRESOLVED_AFTER && self.up_until <= streak.since + LIFETIME => {
                (Status::default(), streak.since)
            }
            // A probe's success does not speak for clients that fail or wait.
            _ if self.streak.is_some_and(|streak| streak.has_recurred) => (Status::default(), second),
            _ if self.unanswered.0 >= IN_A_ROW && second >= self.unanswered.1 + UNRESOLVED_AFTER => (Status::default(), self.unanswered.1),
            _ if second >= self.up_until => (Status::default(), second),
            _ => (Status { state: ObservedState::Up, ..Status::default() }, second),
        }
    }

    /// Whether every later second is unknown, unless it has signs.
    pub(crate) fn has_expired(&self, second: u64) -> bool {
        self.streak.is_none() && second >= self.up_until + LIFETIME
    }

    fn take(&mut self, second: u64, signs: &Signs) {
        let is_served = [Sign::Responded, Sign::Served, Sign::ProbeServed].into_iter().any(|sign| signs.of(sign) > 0);
        self.blames_provider = (self.blames_provider && !is_served) || signs.errors() > signs.of(Sign::Isolated);
        let signs = &if self.blames_provider { *signs } else { signs.with_errors_as_suspicions() };
        let has = |sign| signs.of(sign) > 0;
        if is_served || has(Sign::Finished) {
            self.up_until = second + LIFETIME;
        }
        let is_in_stream = has(Sign::Broken) || has(Sign::Stalled);
        self.unanswered = match self.unanswered {
            _ if has(Sign::Served) || has(Sign::Finished) => (0, 0),
            (count, since) => (count + signs.silences(), if count == 0 { second } else { since }),
        };
        if has(Sign::Served) {
            self.served_at = second;
        }
        if has(Sign::Served)
            || (has(Sign::Responded) && !is_in_stream && self.streak.is_none_or(|streak| streak.ends_at_first_token(second)))
        {
            // The order within a second is not known. A busy endpoint can lose all its traffic in the one in which it begins to fail.
            let errors = signs.errors();
            let excess_errors = if errors > signs.of(Sign::Served).max(signs.of(Sign::Responded)) { errors } else { 0 };
            let rejections = signs.of(Sign::Contradicted);
            self.streak = (errors + rejections >= IN_A_ROW).then(|| Streak {
                since: second,
                last: second,
                until: second + LIFETIME,
                errors,
                excess_errors,
                rejections,
                ..Streak::default()
            });
            return;
        }
        let counts_rejections = self.streak.is_some_and(|streak| second < streak.rejections_until);
        let probe_errors = signs.of(Sign::ProbeFailed) + if counts_rejections { signs.of(Sign::ProbeRejected) } else { 0 };
        if signs.errors() + signs.suspicions() + probe_errors + signs.silent_probes() > 0 {
            // Only a client's error refutes a probe.
            self.streak.take_if(|streak| streak.probes == Probes::Served && signs.errors() == 0);
            let streak = self.streak.get_or_insert(Streak { since: second, ..Streak::default() });
            streak.is_in_stream |= is_in_stream;
            streak.add(second, signs, probe_errors);
        }
        let Some(streak) = &mut self.streak else { return };
        streak.excess_errors = streak.excess_errors.saturating_sub(signs.of(Sign::Finished));
        if streak.is_outage && has(Sign::Throttled) {
            streak.until = streak.until.max(second + LIFETIME + PROBE_TIMEOUT.as_secs());
        }
        streak.is_given_up |= has(Sign::GivenUp);
        if streak.is_given_up {
            streak.probe_silences += std::mem::take(&mut streak.queued_probes);
        }
        streak.confirm();
        if has(Sign::ProbeServed) && streak.wants_probe() {
            let cleared = Streak {
                probes: Probes::Served,
                silences: 0,
                rejections: 0,
                probe_errors: 0,
                probe_silences: 0,
                queued_probes: 0,
                probed_until: 0,
                ..*streak
            };
            self.streak = (cleared.errors > 0).then_some(cleared);
        }
    }
}

impl Streak {
    /// Probes never outvote failing clients.
    pub(crate) fn wants_probe(&self) -> bool {
        self.probes == Probes::Wanted || (self.probes == Probes::Refuted && !self.is_outage)
    }

    pub(crate) fn is_beyond_chance(&self) -> bool {
        self.probes != Probes::Served && (self.is_outage || self.errors + self.probe_errors >= 2)
    }

    /// A probe does not say in which part of a response it has failed, and a provider that stalls every stream still sends first tokens.
    fn ends_at_first_token(&self, second: u64) -> bool {
        !self.is_in_stream && (!self.is_outage || second >= self.probed_until)
    }

    fn add(&mut self, second: u64, signs: &Signs, probe_errors: u64) {
        let has_failed_probe = probe_errors + signs.silent_probes() > 0;
        if self.probes != Probes::Wanted && second > self.last + LONGEST_GAP {
            (self.since, self.probes, self.has_recurred) = (second, Probes::Wanted, true);
        }
        self.probes = match self.probes {
            _ if has_failed_probe => Probes::Wanted,
            Probes::Served | Probes::Refuted => Probes::Refuted,
            Probes::Wanted => Probes::Wanted,
        };
        self.last = second;
        self.probed_until = if has_failed_probe { second + LIFETIME + PROBE_TIMEOUT.as_secs() } else { self.probed_until };
        // The next probe needs its time to fail.
        self.until = self.until.max(second + LIFETIME + if has_failed_probe { PROBE_TIMEOUT.as_secs() } else { 0 });
        self.errors += signs.errors();
        self.excess_errors += signs.errors();
        self.silences += signs.silences();
        self.probe_errors += probe_errors;
        self.probe_silences += signs.of(Sign::ProbeSilent);
        self.queued_probes += signs.of(Sign::ProbeQueued);
        if signs.of(Sign::Contradicted) > 0 {
            self.rejections += signs.of(Sign::Contradicted);
            self.rejections_until = second + REJECTION_LIFETIME;
        }
    }

    fn confirm(&mut self) {
        self.is_outage |= self.failures() >= if self.last - self.since >= LEAST_SPAN { IN_A_ROW } else { IN_A_BURST };
    }

    /// One error of a probe may be chance, and does not make failures of long reasoning.
    fn failures(&self) -> u64 {
        match (self.probe_errors, self.probe_silences) {
            (1, 0) if self.errors >= IN_A_BURST => self.errors + 1,
            (errors @ 0..=1, 0) => self.excess_errors + errors,
            (errors, silences) => self.errors + self.silences + self.rejections + errors + silences,
        }
    }

    fn reason(&self) -> StateReason {
        if self.probe_silences > self.probe_errors { StateReason::NotResponding } else { StateReason::Errors }
    }
}

/// Seconds for which evidence lasts.
const LIFETIME: u64 = 60;
/// Routing tries an endpoint that rejects requests again within this time.
const REJECTION_LIFETIME: u64 = 360;
/// Probes have confirmed an outage by then.
const UNRESOLVED_AFTER: u64 = 45;
/// While probes are served, the time between two clients' failures is downtime up to this length. Routing tries again sooner.
const LONGEST_GAP: u64 = 30;
const IN_A_ROW: u64 = 3;
/// With 2% of errors, three quick ones in a row happen daily. So within fewer seconds than this, it takes more.
const LEAST_SPAN: u64 = 5;
const IN_A_BURST: u64 = 5;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn isolated_errors_are_downtime_only_with_failed_probes_also_if_nothing_was_served_yet() {
        for (isolated, failed_probes, is_down) in [(5, 0, false), (5, 1, true), (0, 0, true)] {
            let mut signs = Signs::default();
            signs.add(Sign::Failed, 5);
            signs.add(Sign::Isolated, isolated);
            signs.add(Sign::ProbeFailed, failed_probes);
            let mut evidence = Evidence::default();
            let was_down = (100..110).any(|second| evidence.step(second, Some(&signs)).0.state == ObservedState::Down);
            assert_eq!(was_down, is_down, "{isolated} isolated, {failed_probes} failed probes");
        }
    }

    #[test]
    fn a_first_token_ends_no_outage_that_probes_have_found() {
        use ObservedState::{Down, Up};
        use Sign::{Failed, ProbeFailed, ProbeServed, ProbeSilent, Responded, Served, Silent};

        for (history, expected) in [
            ([ProbeFailed, ProbeFailed, ProbeFailed, Responded], [Down, Down]),
            ([Silent, ProbeSilent, ProbeSilent, Responded], [Down, Down]),
            ([Silent, ProbeSilent, ProbeSilent, Served], [Down, Up]),
            ([ProbeFailed, ProbeFailed, ProbeFailed, ProbeServed], [Down, Up]),
            ([Failed, Failed, Failed, Responded], [Down, Up]),
            // Until the outage is confirmed, a first token contradicts probes.
            ([ProbeFailed, ProbeFailed, Responded, ProbeFailed], [Up, Up]),
        ] {
            let mut evidence = Evidence::default();
            let states = (100..).step_by(10).zip(history).map(|(second, sign)| {
                let mut signs = Signs::default();
                signs.add(sign, 1);
                evidence.step(second, Some(&signs)).0.state
            });
            assert_eq!(states.collect::<Vec<_>>()[2..], expected, "{history:?}");
        }
    }
}

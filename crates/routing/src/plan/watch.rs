//! Monitors a pending attempt, and decides when it counts as outage evidence and when it is abandoned.
//!
//! A long wait alone never shows that an attempt has failed, because a model may think for minutes. So an overdue attempt is only evidence,
//! and goes on waiting until an outage is confirmed or its timeout has passed.
//!
//! The edge calls [`Plan::check`] from the one timer that an attempt has anyway. A response that comes on time never gets here.

use std::time::Duration;

use super::classify::DOUBT_AFTER;
use super::timeouts::{FailoverTimeout, MIN_OVERDUE, OVERDUE_FACTOR, seconds, without_baseline};
use super::{AttemptPlan, CandidateState, Plan, Running};
use crate::health::{
    Access, Baseline, Evidence, Health, NOTICED, Outage, OutageReason, Phase, Response, Scopes, Sign, Silence, Wait, WaitKind, loss_of,
};
use crate::id::mix;
use crate::{AttemptEnd, AttemptOutcome, Settings, Snapshot, Timestamp};

/// How far an attempt has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// It waits in the edge's own queue.
    Queued,
    /// It waits for the first token, or for a response that is not streamed.
    Waiting,
    /// It has had its first token.
    Streaming {
        /// When the last chunk came.
        last_chunk: Timestamp,
        /// The stream is not ended before it has been silent for this long.
        idle_timeout: Duration,
    },
}

/// What to do with an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// Nothing is wrong. Check again after this long.
    Wait(Duration),
    /// It is overdue. Check again after this long.
    Overdue(Duration),
    /// End it as a timeout.
    Abandon(Abandoned),
}

/// Why an attempt is abandoned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Abandoned {
    /// Its first-token timeout has passed.
    Timeout,
    /// It is overdue, and the endpoint's outage is confirmed.
    Outage,
    /// Its stream has stalled.
    Stalled,
}

impl Abandoned {
    /// Label from a fixed set, for metrics.
    pub const fn label(self) -> &'static str {
        match self {
            Abandoned::Timeout => "timeout",
            Abandoned::Outage => "outage",
            Abandoned::Stalled => "stalled",
        }
    }
}

/// What is known of a running attempt's wait.
#[derive(Clone, Copy, Debug)]
pub(super) struct Watch {
    /// When the attempt was sent, or when its first token came.
    pub(super) since: Timestamp,
    pub(super) baseline: Option<Baseline>,
    timeout: FailoverTimeout,
    /// Its last sign of life before the first token: the response head, or an event without content.
    pub(super) heard: Option<Timestamp>,
    /// The first of them.
    head: Option<Timestamp>,
    has_alternative: bool,
    /// It counts as evidence now.
    pub(super) is_overdue: bool,
    /// It has been silent for so long that it counts in the failure rate.
    is_lost: bool,
    /// It counts among the silent streams.
    is_silent: bool,
    /// Its present silence was noted for uptime.
    pub(super) is_in_doubt: bool,
    /// It has outlasted the median, and counts as weak evidence.
    is_past_median: bool,
    /// It is the probe of an outage, and has not shown anything yet.
    is_probe: bool,
    /// Seconds.
    longest_pause: f32,
    /// The provider has lately sent an event without content, which shows that it works on the request.
    pub(super) is_kept_alive: bool,
}

/// Where else a request could go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Alternative {
    None,
    /// The other endpoints are slow or silent too, or have not shown that they are quicker.
    Troubled,
    Healthy,
}

impl Watch {
    pub(super) fn new(
        baseline: Option<Baseline>,
        timeout: FailoverTimeout,
        has_alternative: bool,
        is_probe: bool,
        now: Timestamp,
    ) -> Watch {
        Watch {
            since: now,
            baseline,
            timeout,
            heard: None,
            head: None,
            has_alternative,
            is_overdue: false,
            is_lost: false,
            is_silent: false,
            is_in_doubt: false,
            is_past_median: false,
            is_probe,
            longest_pause: 0.0,
            is_kept_alive: false,
        }
    }

    /// Seconds until the response head came.
    pub(super) fn head_wait(&self) -> Option<f32> {
        self.head.map(|head| head.seconds_since(self.since) as f32)
    }

    /// Counts an overdue attempt as failed in its endpoint's failure rate, or takes that back.
    fn set_lost(&mut self, is_lost: bool, health: &Health, attempt: &AttemptPlan, now: Timestamp) {
        if std::mem::replace(&mut self.is_lost, is_lost) != is_lost {
            health.add_loss(attempt.endpoint, if is_lost { NOTICED } else { -NOTICED }, now);
        }
    }

    /// The part of a wait for the first token that was spent at the provider.
    fn without_queue(&self, attempt: &AttemptPlan, wait: Duration) -> Duration {
        if self.since == attempt.started { wait } else { wait.saturating_sub(self.since - attempt.started) }
    }
}

/// The fields of [`Progress::Streaming`].
struct Stream {
    last_chunk: Timestamp,
    idle_timeout: Duration,
}

impl Plan {
    /// Pauses of a stream below this need not be reported.
    pub const NOTABLE_PAUSE: Duration = Duration::from_secs(1);
    /// A stream is first checked this long after its first token. No shorter pause is overdue.
    pub const MIN_OVERDUE_PAUSE: Duration = Duration::from_secs(3);

    /// The attempt has left the edge's own queue. Its wait for the provider starts `at` that time.
    pub fn dispatched(&mut self, attempt: &AttemptPlan, at: Timestamp) {
        if let Some(running) = self.running_mut(attempt).filter(|running| !running.first_token_known) {
            running.watch.since = running.watch.since.max(at);
        }
    }

    /// The provider last sent its response head or an event without content `at` that time. Call it before [`Plan::check`].
    pub fn heard(&mut self, attempt: &AttemptPlan, at: Timestamp) {
        if let Some(running) = self.running_mut(attempt) {
            running.watch.heard = Some(at);
            running.watch.head.get_or_insert(at);
        }
    }

    /// Decides about an attempt that is still running. Call it first after [`AttemptPlan::check_after`], and then as the result says.
    #[cold]
    pub fn check(&mut self, snapshot: &Snapshot, health: &Health, attempt: &AttemptPlan, progress: Progress, now: Timestamp) -> Check {
        let (Some(mut watch), Some(scopes)) = (self.running_mut(attempt).map(|running| running.watch), health.scopes(attempt.endpoint))
        else {
            return Check::Abandon(Abandoned::Timeout);
        };
        // The first events of a stream come at once, also from a provider that then hangs.
        watch.is_kept_alive = watch
            .heard
            .zip(watch.head)
            .is_some_and(|(at, head)| at.since(head) >= Self::NOTABLE_PAUSE && now.since(at) < KEEP_ALIVE_INTERVAL);
        let silent = now.since(watch.heard.unwrap_or(attempt.started));
        let until_failover = match watch.timeout.left(now.since(attempt.started), silent) {
            Duration::ZERO if !self.can_fail_over(snapshot, health, attempt, now) => RECHECK,
            left => left,
        };
        let left =
            until_failover.min(self.max_silence(snapshot, attempt.model).saturating_sub(silent)).min(self.intent.deadline.since(now));
        let check = match progress {
            Progress::Queued | Progress::Waiting if left.is_zero() => Check::Abandon(Abandoned::Timeout),
            Progress::Queued => Check::Wait(RECHECK),
            Progress::Waiting if !self.observes(attempt) => Check::Wait(left),
            Progress::Streaming { last_chunk, idle_timeout } if !self.observes(attempt) => {
                let left = idle_timeout.saturating_mul(LONE_STALL).saturating_sub(now.since(last_chunk));
                return if left.is_zero() { Check::Abandon(Abandoned::Stalled) } else { Check::Wait(left) };
            }
            Progress::Waiting => self.check_start(&mut watch, snapshot, health, attempt, &scopes, now),
            Progress::Streaming { last_chunk, idle_timeout } => {
                let check = self.check_stream(&mut watch, snapshot, health, attempt, Stream { last_chunk, idle_timeout }, now);
                self.store(attempt, watch);
                return check;
            }
        };
        self.store(attempt, watch);
        match check {
            Check::Wait(wait) => Check::Wait(wait.min(left)),
            Check::Overdue(wait) => Check::Overdue(wait.min(left)),
            Check::Abandon(_) => check,
        }
    }

    /// A stream has continued after a pause of at least [`Plan::NOTABLE_PAUSE`]. If it was overdue, that is taken back.
    #[cold]
    pub fn resumed(&mut self, health: &Health, attempt: &AttemptPlan, pause: Duration, now: Timestamp) {
        let Some(mut watch) = self.running_mut(attempt).map(|running| running.watch) else { return };
        watch.is_in_doubt = false;
        watch.longest_pause = watch.longest_pause.max(pause.as_secs_f32());
        watch.set_lost(false, health, attempt, now);
        if std::mem::take(&mut watch.is_overdue) {
            health.scopes(attempt.endpoint).iter().flat_map(Scopes::both).for_each(|scope| scope.flowing(attempt.started, now));
        }
        self.set_silent(&mut watch, None, health, attempt);
        self.store(attempt, watch);
    }

    fn check_start(
        &self,
        watch: &mut Watch,
        snapshot: &Snapshot,
        health: &Health,
        attempt: &AttemptPlan,
        scopes: &Scopes<'_>,
        now: Timestamp,
    ) -> Check {
        let settings = snapshot.settings();
        let waited = now.since(watch.since);
        if self.is_replaceable(watch, settings, health, attempt, now) {
            return Check::Abandon(Abandoned::Timeout);
        }
        let lacks_head = self.head_overdue_after(watch, settings, health, attempt).is_some_and(|after| waited >= after);
        self.set_silent(watch, lacks_head.then_some(now), health, attempt);
        let overdue_after = self.start_overdue_after(watch, settings, health, attempt);
        let is_unusual = waited >= watch.baseline.map_or(DOUBT_AFTER, |usual| seconds(usual.p95).max(DOUBT_AFTER));
        if (is_unusual || lacks_head) && !std::mem::replace(&mut watch.is_in_doubt, true) {
            self.note(Sign::Silent, attempt.started, snapshot, health, attempt);
        }
        let first_check = self.first_check(watch.baseline, settings).min(overdue_after);
        if waited >= overdue_after {
            self.count_overdue(watch, snapshot, health, attempt, Phase::Start, now);
            let lost_after = if self.intent.needs.buffered || watch.is_kept_alive { LOST_AFTER } else { FIRST_TOKEN_LOST_AFTER };
            let is_lost = watch.is_lost || (waited >= lost_after && scopes.domain.is_silence_shared(self.intent.tenant, now));
            watch.set_lost(is_lost, health, attempt, now);
        } else if waited >= first_check && !std::mem::replace(&mut watch.is_past_median, true) {
            let evidence = Evidence { is_weak: true, ..self.evidence(scopes, attempt, OutageReason::NotResponding, Phase::Start, now) };
            self.count_silence(scopes, evidence, settings);
        }
        let outage = scopes.outage(now).filter(|outage| outage.is_confirmed && outage.phase == Phase::Start);
        let is_hopeless = outage.filter(|outage| outage.affects(self.intent.tenant)).is_some_and(|outage| {
            // An attempt from before the outage may just be long. A probe needs its time to show a recovery.
            let met_the_silence = outage.reason == OutageReason::NotResponding && attempt.started >= outage.since && !attempt.probe;
            waited
                >= if met_the_silence && watch.heard.is_none() {
                    settings.first_token_timeout_least + seconds(self.prefill())
                } else {
                    self.usual_timeout(watch.baseline, settings)
                }
        });
        if is_hopeless
            && settings.early_failover
            && !self.intent.needs.has_server_tools
            && watch.has_alternative
            && !watch.is_kept_alive
            && self.can_fail_over(snapshot, health, attempt, now)
            && self.alternative(health, attempt, Phase::Start, now) == Alternative::Healthy
        {
            return Check::Abandon(Abandoned::Outage);
        }
        let next = if waited < first_check { first_check } else { overdue_after };
        if waited < next { Check::Wait((next - waited).min(MIN_OVERDUE)) } else { Check::Overdue(RECHECK) }
    }

    /// Counts the attempt as silent `since` then, or takes that back.
    fn set_silent(&self, watch: &mut Watch, since: Option<Timestamp>, health: &Health, attempt: &AttemptPlan) {
        if std::mem::replace(&mut watch.is_silent, since.is_some()) != since.is_some() {
            let silence = Silence {
                attempt: self.attempt_id(attempt),
                tenant: self.intent.tenant,
                since: since.unwrap_or_default(),
                lacks_head: watch.head.is_none(),
            };
            health.set_silent(attempt.endpoint, silence, since.is_some());
        }
    }

    fn start_overdue_after(&self, watch: &Watch, settings: &Settings, health: &Health, attempt: &AttemptPlan) -> Duration {
        self.overdue_after(watch.baseline, settings).min(self.head_overdue_after(watch, settings, health, attempt).unwrap_or(Duration::MAX))
    }

    fn check_stream(
        &self,
        watch: &mut Watch,
        snapshot: &Snapshot,
        health: &Health,
        attempt: &AttemptPlan,
        stream: Stream,
        now: Timestamp,
    ) -> Check {
        let Stream { last_chunk, idle_timeout } = stream;
        let Some(scopes) = health.scopes(attempt.endpoint) else { return Check::Wait(idle_timeout) };
        let silent = now.since(last_chunk);
        if self.intent.max_silence.is_some_and(|most| silent >= most) {
            return Check::Abandon(Abandoned::Stalled);
        }
        // Images and audio come in a few large chunks, so only their own timeout applies.
        let usual = health.baseline(attempt.endpoint, WaitKind::PAUSE).filter(|_| !self.intent.needs.buffered);
        let overdue_after =
            usual.map_or(idle_timeout, |usual| seconds(usual.p95 * OVERDUE_FACTOR).max(Self::MIN_OVERDUE_PAUSE).min(idle_timeout));
        let silent_after = if usual.is_none() && !self.intent.needs.buffered { overdue_after.min(UNKNOWN_PAUSE) } else { overdue_after };
        self.set_silent(watch, (silent >= silent_after).then_some(last_chunk), health, attempt);
        if silent >= silent_after.max(DOUBT_AFTER) && !std::mem::replace(&mut watch.is_in_doubt, true) {
            self.note(Sign::Stalled, last_chunk, snapshot, health, attempt);
        }
        if silent < overdue_after {
            if silent < Self::NOTABLE_PAUSE && last_chunk.since(watch.since) >= Self::NOTABLE_PAUSE {
                scopes.both().iter().for_each(|scope| scope.flowing(attempt.started, now));
                if watch.is_probe && now.since(watch.since) >= PROBE_STREAM {
                    watch.is_probe = false;
                    self.responded(&scopes, attempt, Phase::Stream, false, snapshot.settings(), now);
                }
            }
            return Check::Wait((overdue_after - silent).min(Self::MIN_OVERDUE_PAUSE));
        }
        let alternative = self.count_overdue(watch, snapshot, health, attempt, Phase::Stream, now);
        watch.set_lost(
            silent >= LOST_AFTER && (watch.is_lost || scopes.domain.is_silence_shared(self.intent.tenant, now)),
            health,
            attempt,
            now,
        );
        // A model that writes a long tool argument is silent for minutes. An early end helps only if the client's retry can go elsewhere.
        let is_stalling =
            |outage: Outage| outage.is_confirmed && outage.reason == OutageReason::NotResponding && outage.affects(self.intent.tenant);
        let is_hopeless = alternative == Alternative::Healthy && scopes.outage(now).is_some_and(is_stalling);
        let limit = if is_hopeless { idle_timeout } else { idle_timeout.saturating_mul(LONE_STALL) };
        if silent >= limit { Check::Abandon(Abandoned::Stalled) } else { Check::Overdue((limit - silent).min(Self::MIN_OVERDUE_PAUSE)) }
    }

    /// Counts an overdue attempt as evidence, once. A probe has failed only if the wait is not the same everywhere.
    fn count_overdue(
        &self,
        watch: &mut Watch,
        snapshot: &Snapshot,
        health: &Health,
        attempt: &AttemptPlan,
        phase: Phase,
        now: Timestamp,
    ) -> Alternative {
        let alternative = self.alternative(health, attempt, phase, now);
        let Some(scopes) = health.scopes(attempt.endpoint) else { return alternative };
        if !std::mem::replace(&mut watch.is_overdue, true) {
            let evidence = self.evidence(&scopes, attempt, OutageReason::NotResponding, phase, now);
            self.count_silence(&scopes, evidence, snapshot.settings());
            if let Some(cell) = health.cell(attempt.endpoint).filter(|_| phase == Phase::Start) {
                cell.with(|state| state.unanswered = state.unanswered.saturating_add(1));
            }
        }
        let wait = match alternative {
            Alternative::Healthy if phase == Phase::Stream => Duration::ZERO,
            Alternative::Healthy if watch.is_kept_alive => PINGING_PROBE,
            Alternative::Healthy => self.start_overdue_after(watch, snapshot.settings(), health, attempt),
            Alternative::None | Alternative::Troubled => without_baseline(snapshot.settings()),
        };
        if watch.is_probe
            && (!watch.is_kept_alive || alternative == Alternative::Healthy)
            && now.since(watch.since) >= wait
            && !scopes.domain.responds_late(STILL_SLOW, now)
            && self.is_fair_probe(health, &scopes, alternative, now)
        {
            watch.is_probe = false;
            scopes.both().iter().for_each(|scope| scope.probe_failed(now));
        }
        alternative
    }

    /// Whether a silent probe says something about the provider. If only one tenant meets the silence, its own requests may be the cause. So they
    /// must do well elsewhere. The probe counts later if the provider serves others meanwhile, or if an order has kept the requests from moving.
    fn is_fair_probe(&self, health: &Health, scopes: &Scopes<'_>, alternative: Alternative, now: Timestamp) -> bool {
        let Some(outage) = scopes.both().into_iter().find_map(|scope| scope.outage_of_one_tenant(now)) else { return true };
        let serves_others = !scopes.domain.is_silent_since(&outage, now);
        let mut others = self
            .candidates
            .iter()
            .filter_map(|one| Some(health.scopes(one.endpoint)?.domain))
            .filter(|domain| !std::ptr::eq(*domain, scopes.domain));
        let waits_elsewhere = others.any(|domain| domain.is_overdue_for(self.intent.tenant, outage.phase, now));
        let is_certain = (!serves_others && !self.has_fixed_order()) || now.since(outage.since) >= TENANT_DOUBT;
        match alternative {
            Alternative::Healthy => is_certain && !waits_elsewhere,
            Alternative::Troubled => false,
            Alternative::None => !serves_others,
        }
    }

    fn count_silence(&self, scopes: &Scopes<'_>, evidence: Evidence, settings: &Settings) {
        let is_shared = scopes.domain.is_shared(self.intent.tenant, evidence.at);
        scopes.endpoint.failed(evidence, 1, is_shared, settings);
        scopes.domain.failed(evidence, scopes.groups, is_shared, settings);
    }

    /// The first token, or a response that is not streamed, has come. Returns the wait for it.
    pub(super) fn watch_response(
        &self,
        watch: &mut Watch,
        settings: &Settings,
        health: &Health,
        attempt: &AttemptPlan,
        after: Duration,
        now: Timestamp,
    ) -> Wait {
        let wait = Wait { kind: WaitKind::of(&self.intent.needs), seconds: watch.without_queue(attempt, after).as_secs_f64() };
        let Some(scopes) = health.scopes(attempt.endpoint) else { return wait };
        self.responded(&scopes, attempt, Phase::Start, std::mem::take(&mut watch.is_overdue), settings, now);
        watch.since = now;
        self.set_silent(watch, None, health, attempt);
        watch.heard = None;
        watch.is_in_doubt = false;
        watch.is_kept_alive = false;
        watch.set_lost(false, health, attempt, now);
        watch.is_probe = watch.is_probe && scopes.outage(now).is_some_and(|outage| outage.phase == Phase::Stream);
        wait
    }

    /// An attempt has succeeded. Returns the wait that its endpoint has not learned yet.
    pub(super) fn watch_success(
        &self,
        running: &mut Running,
        settings: &Settings,
        health: &Health,
        attempt: &AttemptPlan,
        outcome: &AttemptOutcome,
        now: Timestamp,
    ) -> Wait {
        let watch = &mut running.watch;
        let wait = if running.first_token_known {
            Wait { kind: WaitKind::PAUSE, seconds: f64::from(watch.longest_pause) }
        } else {
            self.watch_response(watch, settings, health, attempt, outcome.first_token.unwrap_or(outcome.elapsed), now)
        };
        // Any probe counts for streams, or an endpoint whose clients have stopped streaming would never recover.
        if (running.first_token_known || watch.is_probe)
            && let Some(scopes) = health.scopes(attempt.endpoint)
        {
            self.responded(&scopes, attempt, Phase::Stream, false, settings, now);
        }
        wait
    }

    /// Counts any other end of an attempt for outages and for the failure rate. Returns the end that the endpoint's breaker learns of.
    #[cold]
    pub(super) fn watch_failure(
        &self,
        running: &mut Running,
        snapshot: &Snapshot,
        health: &Health,
        attempt: &AttemptPlan,
        end: AttemptEnd,
        now: Timestamp,
    ) -> AttemptEnd {
        let has_recovered = |scopes: Scopes<'_>| scopes.both().iter().any(|scope| scope.recovered(now) > attempt.started);
        if matches!(end, AttemptEnd::FirstTokenTimeout | AttemptEnd::IdleTimeout)
            && health.scopes(attempt.endpoint).is_some_and(has_recovered)
        {
            // It has met an outage that is over.
            return AttemptEnd::Cancelled;
        }
        let end = self.count_evidence(running, snapshot, health, attempt, end, now);
        let is_shared = |scopes: Scopes<'_>| scopes.domain.is_silence_shared(self.intent.tenant, now);
        let was_given_up =
            end == AttemptEnd::Cancelled && running.watch.is_overdue && health.scopes(attempt.endpoint).is_some_and(is_shared);
        let loss = if was_given_up { NOTICED } else { loss_of(end, now.since(attempt.started)) };
        if loss > 0 && !running.watch.is_lost {
            health.add_loss(attempt.endpoint, loss, now);
        }
        end
    }

    fn count_evidence(
        &self,
        running: &mut Running,
        snapshot: &Snapshot,
        health: &Health,
        attempt: &AttemptPlan,
        end: AttemptEnd,
        now: Timestamp,
    ) -> AttemptEnd {
        let settings = snapshot.settings();
        let watch = &mut running.watch;
        let Some(scopes) = health.scopes(attempt.endpoint) else { return end };
        let phase = if running.first_token_known { Phase::Stream } else { Phase::Start };
        match end {
            AttemptEnd::Connect | AttemptEnd::Server(_) | AttemptEnd::Overloaded | AttemptEnd::Cut => {
                let evidence = self.evidence(&scopes, attempt, OutageReason::Errors, phase, now);
                scopes.domain.failed(Evidence { is_connect: end == AttemptEnd::Connect, ..evidence }, scopes.groups, false, settings);
                if watch.is_probe {
                    scopes.both().iter().for_each(|scope| scope.probe_failed(now));
                }
            }
            AttemptEnd::Cancelled | AttemptEnd::FirstTokenTimeout if phase == Phase::Start => {
                let waited = now.since(watch.since);
                let is_overdue = waited >= self.start_overdue_after(watch, settings, health, attempt);
                let has_hung = self.head_overdue_after(watch, settings, health, attempt).is_some_and(|after| waited >= 2 * after);
                let alternative =
                    if is_overdue { self.count_overdue(watch, snapshot, health, attempt, phase, now) } else { Alternative::None };
                if alternative == Alternative::Troubled && self.running.is_none() && self.waiting.is_none() {
                    // Otherwise each retry of a lone client would be the next probe, and no other endpoint could prove quicker.
                    scopes.both().iter().for_each(|scope| scope.postpone_probes(now + RETRIED_WITHIN, now));
                }
                // Clients may give up before a long response is overdue. Then no probe would ever fail.
                if watch.is_probe
                    && watch.is_past_median
                    && self.alternative(health, attempt, phase, now) == Alternative::Healthy
                    && self.is_fair_probe(health, &scopes, Alternative::Healthy, now)
                {
                    scopes.both().iter().for_each(|scope| scope.probe_failed(now));
                }
                let is_timeout = match end {
                    AttemptEnd::FirstTokenTimeout if !self.intent.is_shortened && !self.is_impatient(waited, settings) => true,
                    // The loser of a race may only be slow.
                    _ if (self.running.is_some() || self.waiting.is_some()) && waited < LOST_AFTER => false,
                    // A client that gives up this late has seen what a timeout would have shown.
                    _ => has_hung || (waited >= self.usual_timeout(watch.baseline, settings) && alternative != Alternative::Troubled),
                };
                return if is_timeout && self.is_everyones(&scopes, now) { AttemptEnd::FirstTokenTimeout } else { AttemptEnd::Cancelled };
            }
            AttemptEnd::IdleTimeout if !self.is_everyones(&scopes, now) || !watch.is_overdue => return AttemptEnd::Cancelled,
            _ => {}
        }
        end
    }

    /// Whether a short timeout of the client's SDK has ended this wait.
    fn is_impatient(&self, waited: Duration, settings: &Settings) -> bool {
        self.intent.max_silence.is_some_and(|most| most <= waited && most < without_baseline(settings))
    }

    /// Whether this tenant's silent attempt may count against the endpoint for all tenants.
    fn is_everyones(&self, scopes: &Scopes<'_>, now: Timestamp) -> bool {
        !scopes.domain.is_shared(self.intent.tenant, now) || scopes.endpoint.fails_for_others(self.intent.tenant, now)
    }

    pub(super) fn alternative(&self, health: &Health, attempt: &AttemptPlan, phase: Phase, now: Timestamp) -> Alternative {
        let others = self.candidates.iter().filter(|one| one.endpoint != attempt.endpoint && one.state == CandidateState::Untried);
        let Some(own) = health.scopes(attempt.endpoint) else { return Alternative::None };
        // Silence here may mean that the requests have become long, above all if they are overdue at other providers too. Then an alternative
        // must show that it is quicker.
        let elsewhere =
            others.clone().filter_map(|one| health.scopes(one.endpoint)).filter(|other| !std::ptr::eq(other.domain, own.domain));
        let is_late_elsewhere = elsewhere.map(|other| other.endpoint.overdue(phase, now)).sum::<usize>() >= LONG_REQUESTS;
        if is_late_elsewhere && phase == Phase::Stream {
            return Alternative::Troubled;
        }
        let outage = own.outage(now).filter(|outage| outage.phase == Phase::Start);
        let doubted_since = match outage {
            Some(outage) => (is_late_elsewhere || !outage.is_confirmed).then_some(outage.since),
            None => is_late_elsewhere.then_some(attempt.started),
        };
        let mut found = Alternative::None;
        for (other, scopes) in others.filter_map(|one| Some((one.endpoint, health.scopes(one.endpoint)?))) {
            let is_usable =
                scopes.access(self.intent.tenant, now) == Access::Open && health.breaker(other, now) == crate::BreakerState::Closed;
            // The failure domain that keeps this attempt waiting is troubled by definition, so another endpoint of it is judged by itself.
            let is_same_domain = std::ptr::eq(scopes.domain, own.domain);
            let witness = if own.domain.has_outage() && !is_same_domain { scopes.domain } else { scopes.endpoint };
            let is_quicker = doubted_since.is_none_or(|since| witness.was_punctual_since(since));
            if is_usable && is_quicker && !scopes.endpoint.is_troubled(now) && (is_same_domain || !scopes.domain.is_troubled(now)) {
                return Alternative::Healthy;
            }
            found = Alternative::Troubled;
        }
        found
    }

    #[inline]
    fn responded(&self, scopes: &Scopes<'_>, attempt: &AttemptPlan, phase: Phase, is_late: bool, settings: &Settings, now: Timestamp) {
        let response = Response { phase, started: attempt.started, is_late, group: scopes.group, tenant: self.intent.tenant };
        scopes.both().iter().for_each(|scope| scope.responded(&response, settings, now));
    }

    fn evidence(&self, scopes: &Scopes<'_>, attempt: &AttemptPlan, reason: OutageReason, phase: Phase, now: Timestamp) -> Evidence {
        Evidence {
            attempt: self.attempt_id(attempt),
            started: attempt.started,
            is_weak: false,
            is_connect: false,
            at: now,
            reason,
            phase,
            group: scopes.group,
            tenant: self.intent.tenant,
        }
    }

    /// Identifies an attempt among those of all requests.
    pub fn attempt_id(&self, attempt: &AttemptPlan) -> u64 {
        mix(self.intent.seed).wrapping_add(u64::from(attempt.number))
    }

    pub(super) fn running_mut(&mut self, attempt: &AttemptPlan) -> Option<&mut Running> {
        [self.running.as_mut(), self.waiting.as_mut()].into_iter().flatten().find(|running| running.number == attempt.number)
    }

    pub(super) fn store(&mut self, attempt: &AttemptPlan, watch: Watch) {
        if let Some(running) = self.running_mut(attempt) {
            running.watch = watch;
        }
    }
}

/// A provider whose overdue attempt has succeeded this recently is slow, not down.
const STILL_SLOW: Duration = Duration::from_secs(10);
/// OpenAI sends a keep-alive event every 30 s.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(45);
/// A probe that only pings has failed after this long, if it is overdue and other endpoints are not.
const PINGING_PROBE: Duration = Duration::from_secs(60);
/// Without a baseline, a stream counts as silent after this long.
const UNKNOWN_PAUSE: Duration = Duration::from_secs(10);
/// One or two attempts can be overdue by chance.
const LONG_REQUESTS: usize = 3;
/// An overdue attempt counts in the failure rate after this long. Pauses, whole responses and waits with keep-alive events vary more.
const LOST_AFTER: Duration = Duration::from_secs(30);
const FIRST_TOKEN_LOST_AFTER: Duration = Duration::from_secs(10);
/// Long enough for most of a tenant's long requests to end, which shows that they are only long.
const TENANT_DOUBT: Duration = Duration::from_secs(30);
/// SDKs retry a timeout this soon.
const RETRIED_WITHIN: Duration = Duration::from_secs(3);
/// How often an overdue attempt looks whether the outage has been confirmed.
const RECHECK: Duration = Duration::from_millis(500);
/// A probe's stream has succeeded once it has flowed for this long.
const PROBE_STREAM: Duration = Duration::from_secs(5);
/// Outside an outage, a silent stream ends after this many idle timeouts. Healthy pauses of 330 s have been seen.
const LONE_STALL: u32 = 10;

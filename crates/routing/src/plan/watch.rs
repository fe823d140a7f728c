//! Monitors a pending attempt, and decides when it counts against its endpoint and when it is abandoned.
//!
//! A long wait alone never shows that an attempt has failed, because a model may think for minutes. So an overdue attempt only raises the
//! failure score, and goes on waiting until its endpoint is down or its timeout has passed.
//!
//! The edge calls [`Plan::check`] from the one timer that an attempt has anyway. A response that comes on time never gets here.

use std::time::Duration;

use super::canary::Quiet;
use super::classify::DOUBT_AFTER;
use super::timeouts::{FailoverTimeout, MIN_OVERDUE, OVERDUE_FACTOR, seconds, without_baseline};
use super::{AttemptPlan, CandidateState, Plan, Running};
use crate::health::{Baseline, Breakers, Failure, FailureKind, Health, NOTICED, Phase, Sign, TimedOut, Wait, WaitKind, faded, loss_of};
use crate::id::mix;
use crate::{AttemptEnd, AttemptOutcome, FailureCause, Settings, Snapshot, Timestamp};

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
    /// Its endpoint is down, and it could not be raced.
    Outage,
    /// Its stream has stalled.
    Stalled,
    /// The region has lost its way to the providers.
    Unreachable,
}

impl Abandoned {
    /// Label from a fixed set, for metrics.
    pub const fn label(self) -> &'static str {
        match self {
            Abandoned::Timeout => "timeout",
            Abandoned::Outage => "outage",
            Abandoned::Stalled => "stalled",
            Abandoned::Unreachable => "unreachable",
        }
    }
}

/// What an overdue wait means.
#[derive(Clone, Copy, Debug)]
enum Silence {
    /// The model may be thinking, and the endpoint has served a later attempt or a canary. That is no evidence at all.
    Explained,
    /// Other overdue attempts have lately succeeded there.
    MayBeWork,
    Overdue,
    /// It has lasted, lacks even its head, or was given up.
    Lost,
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
    pub(super) has_alternative: bool,
    /// It has waited far longer than usual.
    pub(super) is_overdue: bool,
    /// The breakers were told of that.
    is_counted: bool,
    /// What its silence has added to the failure rate, and when.
    loss: i32,
    lost_at: Timestamp,
    /// Its present silence was noted for uptime.
    pub(super) is_in_doubt: bool,
    /// Seconds.
    longest_pause: f32,
    /// The provider has lately sent an event without content, which shows that it works on the request.
    pub(super) is_kept_alive: bool,
    /// Its present silence has overlapped an outage in which nothing responded. A provider that comes back does not answer what it has lost.
    pub(super) has_met_hang: bool,
}

impl Watch {
    pub(super) fn new(baseline: Option<Baseline>, timeout: FailoverTimeout, has_alternative: bool, now: Timestamp) -> Watch {
        Watch {
            since: now,
            baseline,
            timeout,
            heard: None,
            head: None,
            has_alternative,
            is_overdue: false,
            is_counted: false,
            loss: 0,
            lost_at: now,
            is_in_doubt: false,
            longest_pause: 0.0,
            is_kept_alive: false,
            has_met_hang: false,
        }
    }

    /// Seconds until the response head came.
    pub(super) fn head_wait(&self) -> Option<f32> {
        self.head.map(|head| head.seconds_since(self.since) as f32)
    }

    /// Changes what the attempt adds to its endpoint's failure rate.
    fn set_loss(&mut self, loss: i32, health: &Health, attempt: &AttemptPlan, now: Timestamp) {
        if loss != self.loss {
            let counted = faded(self.loss, now.since(self.lost_at));
            (self.loss, self.lost_at) = (loss, now);
            health.add_loss(attempt.endpoint, loss - counted, now);
        }
    }

    /// The part of a wait for the first token that was spent at the provider.
    fn without_queue(&self, attempt: &AttemptPlan, wait: Duration) -> Duration {
        if self.since == attempt.started { wait } else { wait.saturating_sub(self.since - attempt.started) }
    }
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
        let Some(mut watch) = self.running_mut(attempt).map(|running| running.watch) else { return Check::Abandon(Abandoned::Timeout) };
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
            Progress::Waiting => self.check_start(&mut watch, snapshot, health, attempt, now),
            Progress::Streaming { last_chunk, idle_timeout } => {
                let check = self.check_stream(&mut watch, snapshot, health, attempt, (last_chunk, idle_timeout), now);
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

    /// Since when an attempt's client has got nothing, if an operator should see that. Call it after [`Plan::check`].
    pub fn long_wait(&mut self, health: &Health, attempt: &AttemptPlan, progress: Progress, now: Timestamp) -> Option<Timestamp> {
        let watch = self.running_mut(attempt)?.watch;
        let since = match progress {
            Progress::Streaming { last_chunk, .. } => last_chunk,
            Progress::Queued | Progress::Waiting => watch.since,
        };
        let waited = now.since(since);
        let is_suspect = || watch.has_met_hang || health.breakers(attempt.endpoint).is_some_and(|all| all.endpoint.is_suspect(since));
        let is_long = (waited >= LOST_AFTER && watch.is_overdue && !watch.is_kept_alive) || (waited >= DOUBT_AFTER && is_suspect());
        is_long.then_some(since)
    }

    /// A stream has continued after a pause of at least [`Plan::NOTABLE_PAUSE`]. If it was overdue, that is taken back.
    #[cold]
    pub fn resumed(&mut self, health: &Health, attempt: &AttemptPlan, pause: Duration, now: Timestamp) {
        let Some(mut watch) = self.running_mut(attempt).map(|running| running.watch) else { return };
        watch.is_in_doubt = false;
        watch.has_met_hang = false;
        watch.is_counted = false;
        watch.longest_pause = watch.longest_pause.max(pause.as_secs_f32());
        watch.set_loss(0, health, attempt, now);
        if std::mem::take(&mut watch.is_overdue) {
            health.breakers(attempt.endpoint).iter().flat_map(Breakers::both).for_each(|one| one.flowing(attempt.started, now));
        }
        self.store(attempt, watch);
    }

    fn check_start(&mut self, watch: &mut Watch, snapshot: &Snapshot, health: &Health, attempt: &AttemptPlan, now: Timestamp) -> Check {
        let settings = snapshot.settings();
        let waited = now.since(watch.since);
        let Some(breakers) = health.breakers(attempt.endpoint) else { return Check::Abandon(Abandoned::Timeout) };
        // Failed checks alone say nothing about connections that are open already.
        let silent = now.since(watch.heard.unwrap_or(watch.since));
        if health.is_unreachable(attempt.endpoint)
            && breakers.endpoint.is_suspect(watch.since)
            && silent >= settings.first_token_timeout_least
        {
            return Check::Abandon(Abandoned::Unreachable);
        }
        if self.is_replaceable(watch, settings, health, attempt, now) {
            self.races.allow_at_once();
            return Check::Abandon(Abandoned::Timeout);
        }
        let head_overdue_after = self.head_overdue_after(watch, settings, health, attempt).unwrap_or(Duration::MAX);
        let is_unusual = waited >= watch.baseline.map_or(DOUBT_AFTER, |usual| seconds(usual.p95).max(DOUBT_AFTER)).min(head_overdue_after);
        if is_unusual && !std::mem::replace(&mut watch.is_in_doubt, true) {
            self.note(Sign::Silent, attempt.started, snapshot, health, attempt);
        }

        let without_history = self.last_chance(watch, settings).filter(|_| watch.baseline.is_none()).unwrap_or(Duration::MAX);
        let overdue_after = self.overdue_after(watch.baseline, settings).min(head_overdue_after).min(without_history);
        // Where there are no canaries, a stream without a head takes their place.
        if waited >= head_overdue_after && !(settings.sends_canaries() && snapshot.endpoint(attempt.endpoint).takes_canaries()) {
            breakers.domain.note_overdue_head(now);
        }
        if waited >= overdue_after {
            let lost_after = if self.intent.needs.buffered || watch.is_kept_alive { LOST_AFTER } else { FIRST_TOKEN_LOST_AFTER };
            let may_think = watch.is_kept_alive || watch.baseline.is_none() || (self.thinks() && watch.heard.is_none());
            let silence = match waited {
                _ if waited >= head_overdue_after => Silence::Lost,
                _ if may_think && breakers.endpoint.content_at() > watch.since => Silence::Explained,
                _ if breakers.domain.responds_late(if self.intent.needs.buffered { LOST_AFTER } else { THINKS_LONG }, now) => {
                    Silence::MayBeWork
                }
                _ if waited >= lost_after => Silence::Lost,
                _ => Silence::Overdue,
            };
            self.count_overdue(watch, health, attempt, Phase::Start, silence, now);
        }

        let quiet = Quiet { since: watch.since, overtaken_by: breakers.endpoint.content_at(), is_unusual };
        let until_canary = self.ask_for_canary(quiet, snapshot, health, attempt, now);
        let is_down = breakers.is_down(now);
        self.races.note(is_down, now);
        watch.has_met_hang |= breakers.is_hanging(now);
        if breakers.is_hanging(now) && self.is_hopeless(watch, snapshot, health, attempt, now) {
            return Check::Abandon(Abandoned::Outage);
        }
        let wait = if is_down { RECHECK } else { MIN_OVERDUE };
        if waited < overdue_after { Check::Wait((overdue_after - waited).min(wait).min(until_canary)) } else { Check::Overdue(RECHECK) }
    }

    /// Whether an attempt at an endpoint that is down fails over, because it shows no sign of life and no race has begun.
    fn is_hopeless(&self, watch: &Watch, snapshot: &Snapshot, health: &Health, attempt: &AttemptPlan, now: Timestamp) -> bool {
        let settings = snapshot.settings();
        settings.early_failover
            && self.races.has_been_down(now)
            && now.since(watch.since) > settings.first_token_timeout_least + RECHECK
            && (self.running.is_none() || self.waiting.is_none())
            && watch.has_alternative
            && !watch.is_kept_alive
            && !self.intent.needs.has_server_tools
            && now.since(watch.since) >= watch.baseline.map_or(DOUBT_AFTER, |usual| self.usual_timeout(Some(usual), settings))
            && self.can_fail_over(snapshot, health, attempt, now)
            && self.has_healthy_alternative(health, attempt, now)
    }

    fn check_stream(
        &self,
        watch: &mut Watch,
        snapshot: &Snapshot,
        health: &Health,
        attempt: &AttemptPlan,
        (last_chunk, idle_timeout): (Timestamp, Duration),
        now: Timestamp,
    ) -> Check {
        let Some(breakers) = health.breakers(attempt.endpoint) else { return Check::Wait(idle_timeout) };
        let silent = now.since(last_chunk);
        if self.intent.max_silence.is_some_and(|most| silent >= most) {
            return Check::Abandon(Abandoned::Stalled);
        }
        // Images and audio come in a few large chunks, so only their own timeout applies.
        let usual = health.baseline(attempt.endpoint, WaitKind::PAUSE).map(|usual| seconds(usual.p95 * OVERDUE_FACTOR));
        let usual = if self.intent.needs.buffered { idle_timeout } else { usual.unwrap_or(DOUBT_AFTER).max(Self::MIN_OVERDUE_PAUSE) };
        let overdue_after = usual.min(idle_timeout);
        if silent >= overdue_after.max(DOUBT_AFTER) && !std::mem::replace(&mut watch.is_in_doubt, true) {
            self.note(Sign::Stalled, last_chunk, snapshot, health, attempt);
        }
        // A provider that stalls every stream still sends first tokens.
        let quiet = Quiet { since: last_chunk, overtaken_by: breakers.endpoint.completed_at(), is_unusual: watch.is_in_doubt };
        let until_check = self.ask_for_canary(quiet, snapshot, health, attempt, now).min(Self::MIN_OVERDUE_PAUSE);
        if silent < overdue_after {
            if silent < Self::NOTABLE_PAUSE && last_chunk.since(watch.since) >= Self::NOTABLE_PAUSE {
                breakers.both().iter().for_each(|one| one.flowing(attempt.started, now));
            }
            return Check::Wait((overdue_after - silent).min(until_check));
        }

        self.count_overdue(watch, health, attempt, Phase::Stream, if silent >= LOST_AFTER { Silence::Lost } else { Silence::Overdue }, now);
        // A model that writes a long tool argument is silent for minutes. An early end helps only if the client's retry can go elsewhere.
        watch.has_met_hang |= breakers.is_hanging(now);
        let is_hopeless = watch.has_met_hang && self.has_healthy_alternative(health, attempt, now);
        let limit = if is_hopeless { idle_timeout } else { idle_timeout.saturating_mul(LONE_STALL) };
        if silent >= limit { Check::Abandon(Abandoned::Stalled) } else { Check::Overdue((limit - silent).min(until_check)) }
    }

    /// Tells the breakers once. In the failure rate, the silence of a stream counts for more, because it says more and costs its client more.
    fn count_overdue(&self, watch: &mut Watch, health: &Health, attempt: &AttemptPlan, phase: Phase, silence: Silence, now: Timestamp) {
        let Some(breakers) = health.breakers(attempt.endpoint) else { return };
        watch.is_overdue = true;
        if matches!(silence, Silence::Explained) {
            return;
        }
        let is_new = !std::mem::replace(&mut watch.is_counted, true);
        if is_new {
            breakers.failed(self.failure(&breakers, attempt, FailureKind::Overdue, phase, now));
        }
        if watch.loss > 0 || (is_new && breakers.counts_for_all(self.intent.tenant, now)) {
            let loss = match (silence, self.intent.needs.buffered) {
                (Silence::Explained | Silence::MayBeWork, _) | (Silence::Overdue, true) => 1,
                (Silence::Overdue, false) => NOTICED * 3 / 4,
                (Silence::Lost, true) => NOTICED,
                (Silence::Lost, false) => NOTICED * 3 / 2,
            };
            watch.set_loss(watch.loss.max(loss), health, attempt, now);
        }
    }

    /// The first token, or a response that is not streamed, has come. Returns the wait for it.
    pub(super) fn watch_response(
        &self,
        watch: &mut Watch,
        health: &Health,
        attempt: &AttemptPlan,
        after: Duration,
        now: Timestamp,
    ) -> Wait {
        let wait = Wait { kind: WaitKind::of(&self.intent.needs), seconds: watch.without_queue(attempt, after).as_secs_f64() };
        let Some(breakers) = health.breakers(attempt.endpoint) else { return wait };
        breakers.both().iter().for_each(|one| one.responded(Phase::Start, attempt.started, now));
        if watch.is_overdue {
            breakers.domain.note_late_response(now);
        }
        watch.set_loss(0, health, attempt, now);
        *watch = Watch {
            since: now,
            heard: None,
            is_overdue: false,
            is_counted: false,
            is_in_doubt: false,
            is_kept_alive: false,
            has_met_hang: false,
            ..*watch
        };
        wait
    }

    /// An attempt has succeeded. Returns the wait that its endpoint has not learned yet.
    pub(super) fn watch_success(
        &self,
        running: &mut Running,
        health: &Health,
        attempt: &AttemptPlan,
        outcome: &AttemptOutcome,
        now: Timestamp,
    ) -> Wait {
        let watch = &mut running.watch;
        let wait = if running.first_token_known {
            Wait { kind: WaitKind::PAUSE, seconds: f64::from(watch.longest_pause) }
        } else {
            self.watch_response(watch, health, attempt, outcome.first_token.unwrap_or(outcome.elapsed), now)
        };
        for breaker in health.breakers(attempt.endpoint).iter().flat_map(Breakers::both) {
            // Any trial counts for streams, or an endpoint whose clients have stopped streaming would never recover.
            if running.first_token_known || attempt.probe {
                breaker.responded(Phase::Stream, attempt.started, now);
            }
            breaker.served(self.intent.tenant, attempt.started, now);
        }
        wait
    }

    /// Counts any other end of an attempt in the failure score. Returns the end that the endpoint's statistics get.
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
        let Some(breakers) = health.breakers(attempt.endpoint) else { return end };
        let phase = if running.first_token_known { Phase::Stream } else { Phase::Start };
        let is_wait = matches!(end, AttemptEnd::Cancelled | AttemptEnd::FirstTokenTimeout | AttemptEnd::IdleTimeout);
        let end = if is_wait { self.end_of_wait(running, snapshot.settings(), health, attempt, end, now) } else { end };
        let usual = running.watch.baseline.map_or(MIN_OVERDUE, |usual| seconds(usual.p95).max(MIN_OVERDUE));
        // The loser of a race has no retry.
        let is_alone = self.running.is_none() && self.waiting.is_none();
        if is_wait && is_alone && phase == Phase::Start && self.intent.fingerprint != 0 && now.since(running.watch.since) >= usual {
            health.note_timed_out(TimedOut::of(self.intent.fingerprint, snapshot.endpoint(attempt.endpoint).hash), now);
        }
        // A wait from before the last outage has met one that is over.
        if is_wait && breakers.endpoint.recovered(now) > attempt.started {
            return AttemptEnd::Cancelled;
        }
        if is_wait && running.watch.is_overdue {
            self.count_overdue(&mut running.watch, health, attempt, phase, Silence::Lost, now);
        } else if FailureCause::of(end).is_some() {
            let kind = if end == AttemptEnd::Connect { FailureKind::Connect } else { FailureKind::Error };
            breakers.failed(self.failure(&breakers, attempt, kind, phase, now));
            if !running.is_repeated && breakers.counts_for_all(self.intent.tenant, now) {
                running.watch.set_loss(loss_of(end, now.since(attempt.started)).max(running.watch.loss), health, attempt, now);
            }
        }
        health.confirm_loss(attempt.endpoint, running.watch.loss.unsigned_abs());
        end
    }

    /// A wait that was ended is a timeout, unless it was too short to show anything.
    fn end_of_wait(
        &self,
        running: &mut Running,
        settings: &Settings,
        health: &Health,
        attempt: &AttemptPlan,
        end: AttemptEnd,
        now: Timestamp,
    ) -> AttemptEnd {
        let watch = &mut running.watch;
        if running.first_token_known {
            return if watch.is_overdue { end } else { AttemptEnd::Cancelled };
        }
        let waited = now.since(watch.since);
        let head_overdue_after = self.head_overdue_after(watch, settings, health, attempt).unwrap_or(Duration::MAX);
        if waited >= self.overdue_after(watch.baseline, settings).min(head_overdue_after) {
            self.count_overdue(watch, health, attempt, Phase::Start, Silence::MayBeWork, now);
        }
        let is_impatient = self.intent.max_silence.is_some_and(|most| most <= waited && most < without_baseline(settings));
        let is_timeout = match end {
            AttemptEnd::FirstTokenTimeout if !self.intent.is_shortened && !is_impatient => true,
            // The loser of a race may only be slow.
            _ if (self.running.is_some() || self.waiting.is_some()) && waited < LOST_AFTER => false,
            // A client that gives up this late has seen what a timeout would have shown.
            _ => waited >= self.usual_timeout(watch.baseline, settings).min(head_overdue_after.saturating_mul(2)),
        };
        if is_timeout { AttemptEnd::FirstTokenTimeout } else { AttemptEnd::Cancelled }
    }

    pub(super) fn has_healthy_alternative(&self, health: &Health, attempt: &AttemptPlan, now: Timestamp) -> bool {
        let is_idle = |endpoint| endpoint != attempt.endpoint && !self.is_running_at(endpoint);
        let others = self.candidates.iter().filter(|one| one.state == CandidateState::Untried && is_idle(one.endpoint));
        others.filter_map(|one| health.breakers(one.endpoint)).any(|breakers| breakers.hold(self.intent.tenant, now).is_none())
    }

    fn failure(&self, breakers: &Breakers<'_>, attempt: &AttemptPlan, kind: FailureKind, phase: Phase, now: Timestamp) -> Failure {
        let (group, tenant) = (breakers.group, self.intent.tenant);
        Failure { attempt: self.attempt_id(attempt), started: attempt.started, at: now, kind, phase, group, tenant }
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

/// OpenAI sends a keep-alive event every 30 s.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(45);
/// An overdue attempt counts in full after this long. Pauses, whole responses and waits with keep-alive events vary more.
const LOST_AFTER: Duration = Duration::from_secs(30);
/// A provider counts as one whose models think for this long after a late first token.
const THINKS_LONG: Duration = Duration::from_secs(600);
const FIRST_TOKEN_LOST_AFTER: Duration = Duration::from_secs(10);
/// How often an overdue attempt looks whether its endpoint is down.
const RECHECK: Duration = Duration::from_millis(500);
/// Outside an outage, a silent stream ends after this many idle timeouts. Healthy pauses of 330 s have been seen.
const LONE_STALL: u32 = 10;

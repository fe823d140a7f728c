//! One edge's breaker of an endpoint or a failure domain, with the region's breaker and the state that is shown. Each of them can *hold* requests back.
//!
//! All workers share it. While nothing is wrong, a request only reads a few atomics here and takes no lock.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;

use super::{Breaker, BreakerReport, Failure, FailureKind, Opening, Phase, TENANT_MEMORY, Threshold};
use crate::id::mix;
use crate::{News, Settings, Timestamp};

#[derive(Debug, Default)]
#[repr(C)]
pub(crate) struct SharedBreaker {
    /// Decisions must take the lock.
    has_hold: AtomicBool,
    /// Responses must take the lock.
    has_failures: AtomicBool,
    /// Some of them were not reported yet.
    has_news: AtomicBool,
    /// See [`Health::set_unreachable`](crate::Health::set_unreachable).
    pub(crate) is_unreachable: AtomicBool,
    /// For the next report: the start of the newest attempt that has responded, completed its stream, and delivered chunks; 0 for none.
    newest: [AtomicU64; 3],
    /// The start of the newest attempt that was served whole. No report resets it.
    served: AtomicU64,
    /// Likewise the newest that has had content, and the newest probe that was served.
    content: AtomicU64,
    probed: AtomicU64,
    /// See [`Health::suspect_attempts`](crate::Health::suspect_attempts).
    suspected: AtomicU64,
    doubted: AtomicU64,
    /// The tenant of a recent response, when that came, and when one last came for the tenant before it.
    tenant: [AtomicU64; 3],
    state: Mutex<Option<Box<State>>>,
}

#[derive(Debug, Default)]
struct State {
    breaker: Breaker,
    /// The region's, and when it was last heard of.
    region: Option<(Opening, Timestamp)>,
    /// By the record of uptime, and since when this edge knows it.
    down: Option<(Cause, Timestamp)>,
    is_probed: bool,
    /// When the first of its silent canaries was sent.
    silence: Option<Timestamp>,
    /// When the hold began or the last trial did, and the trials so far.
    tried: (Timestamp, u32),
    /// When a response last came although it was overdue.
    late_at: Option<Timestamp>,
    /// When a stream's response head was last overdue at an endpoint without canaries.
    headless_at: Option<Timestamp>,
    /// The tenant and time of the last failure that was asked about, and when one last followed that of another tenant.
    last_failure: Option<(u64, Timestamp)>,
    several_failed_at: Option<Timestamp>,
    /// When it was last down or hung.
    recovered: Timestamp,
}

/// Why requests are held back, from the weakest reason to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    Silence,
    Errors,
    SilentCanary,
    DownElsewhere,
    Down,
    /// Down, because nothing responds.
    Hanging,
}

/// An endpoint goes last, but for trials.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Hold {
    pub(crate) cause: Cause,
    pub(crate) since: Timestamp,
    pub(crate) next_trial: Timestamp,
    /// Whether a request would rather wait there than get an error.
    pub(crate) is_silent: bool,
}

impl SharedBreaker {
    pub(crate) fn has_hold(&self) -> bool {
        self.has_hold.load(Relaxed)
    }

    pub(crate) fn has_failures(&self) -> bool {
        self.has_failures.load(Relaxed)
    }

    /// When the newest attempt began that was served, unless one has failed since.
    pub(crate) fn worked_at(&self) -> Timestamp {
        Timestamp(if self.has_failures() { 0 } else { self.served.load(Relaxed) })
    }

    /// When the newest attempt or probe began that was served whole.
    pub(crate) fn completed_at(&self) -> Timestamp {
        Timestamp(self.served.load(Relaxed).max(self.probed.load(Relaxed)))
    }

    /// When the newest one began that has had content.
    pub(crate) fn content_at(&self) -> Timestamp {
        Timestamp(self.content.load(Relaxed)).max(self.completed_at())
    }

    /// A probe that began at `started` was served.
    pub(crate) fn probe_served(&self, started: Timestamp) {
        self.probed.fetch_max(started.micros(), Relaxed);
    }

    pub(crate) fn suspect(&self, up_to: Timestamp, doubted: Timestamp) {
        self.suspected.store(up_to.micros(), Relaxed);
        self.doubted.store(doubted.micros(), Relaxed);
    }

    pub(crate) fn is_doubted(&self, since: Timestamp) -> bool {
        since.micros() <= self.doubted.load(Relaxed)
    }

    /// Whether an attempt that has waited since then may be lost.
    pub(crate) fn is_suspect(&self, since: Timestamp) -> bool {
        since.micros() <= self.suspected.load(Relaxed)
    }

    pub(crate) fn set_silent(&self, since: Option<Timestamp>, now: Timestamp) {
        self.with(now, |state| state.silence = since);
    }

    /// When the first of its silent canaries was sent.
    pub(crate) fn silent_since(&self, now: Timestamp) -> Option<Timestamp> {
        self.has_hold().then(|| self.with(now, |state| state.silence)).flatten()
    }

    /// What holds a tenant's requests back. The edge's own success at `worked_at` beats whatever began before it. The region has so many `edges`.
    pub(crate) fn hold(&self, tenant: u64, worked_at: Timestamp, edges: u32, settings: &Settings, now: Timestamp) -> Option<Hold> {
        self.has_hold().then(|| self.with(now, |state| state.hold(tenant, worked_at, edges, settings, now))).flatten()
    }

    /// Whether it holds requests back for a reason that no later success [contradicts](Breaker::is_contradicted_by).
    pub(crate) fn has_uncontradicted_hold(&self, now: Timestamp) -> bool {
        self.has_hold() && !self.with(now, |state| state.breaker.is_contradicted_by(Timestamp(self.served.load(Relaxed))))
    }

    /// Takes the turn for a trial. False if another request was quicker.
    pub(crate) fn begin_trial(&self, tenant: u64, worked_at: Timestamp, edges: u32, settings: &Settings, now: Timestamp) -> bool {
        self.with(now, |state| match state.hold(tenant, worked_at, edges, settings, now) {
            Some(hold) if now < hold.next_trial => false,
            Some(_) => {
                state.tried = (now, state.tried.1.saturating_add(1));
                true
            }
            None => true,
        })
    }

    pub(crate) fn failed(&self, failure: Failure, threshold: Threshold) -> Option<News> {
        self.has_news.store(true, Relaxed);
        self.with(failure.at, |state| {
            let (was_empty, was_open) = (state.breaker.entries.is_empty(), state.breaker.opening.is_some());
            state.breaker.add(failure, 0, threshold);
            if !was_open && state.breaker.opening.is_some() { Some(News::Urgent) } else { was_empty.then_some(News::FailureBegan) }
        })
    }

    /// An attempt that began at `started` has got through a `phase`.
    #[inline]
    pub(crate) fn responded(&self, phase: Phase, started: Timestamp, now: Timestamp) {
        raise(&self.newest[phase as usize], started);
        raise(&self.content, started);
        if self.has_failures() {
            self.with(now, |state| state.breaker.responded(phase, started));
        }
    }

    /// Its response is complete.
    #[inline]
    pub(crate) fn served(&self, tenant: u64, started: Timestamp, now: Timestamp) {
        raise(&self.served, started);
        let [last, at, other_at] = &self.tenant;
        // With many tenants nearly every response has another one, so a change is written only now and then.
        if last.load(Relaxed) == tenant {
            raise(at, now);
        } else if tenant != 0 && now.micros() > other_at.load(Relaxed) + ROUGHLY {
            last.store(tenant, Relaxed);
            other_at.store(at.swap(now.micros(), Relaxed), Relaxed);
        }
    }

    /// A stream delivers chunks.
    pub(crate) fn flowing(&self, started: Timestamp, now: Timestamp) {
        raise(&self.newest[FLOWING], started);
        if self.has_failures() {
            self.with(now, |state| state.breaker.flowing(started));
        }
    }

    /// Whether a tenant other than this one was served lately.
    pub(crate) fn is_shared(&self, tenant: u64, now: Timestamp) -> bool {
        self.has_served_another(tenant, TENANT_MEMORY, now)
    }

    fn has_served_another(&self, tenant: u64, within: Duration, now: Timestamp) -> bool {
        let [last, at, other_at] = self.tenant.each_ref().map(|value| value.load(Relaxed));
        let at = if last == tenant || last == 0 { other_at } else { at };
        at != 0 && now.since(Timestamp(at)) <= within
    }

    /// Whether this failure may be the tenant's own. Downtime needs more than a guess, so idle tenants count too.
    pub(crate) fn fails_alone(&self, tenant: u64, now: Timestamp) -> bool {
        !self.have_several_failed(tenant, now) && self.has_served_another(tenant, IDLE_TENANT_MEMORY, now)
    }

    /// Notes a tenant's failure, and says whether several have lately had one.
    pub(crate) fn have_several_failed(&self, tenant: u64, now: Timestamp) -> bool {
        let is_recent = |at: Timestamp| now.since(at) <= TENANT_MEMORY;
        self.with(now, |state| {
            if state.last_failure.replace((tenant, now)).is_some_and(|(other, at)| other != tenant && is_recent(at)) {
                state.several_failed_at = Some(now);
            }
            state.several_failed_at.is_some_and(is_recent)
        })
    }

    pub(crate) fn note_late_response(&self, now: Timestamp) {
        self.with(now, |state| state.late_at = Some(now));
    }

    /// Whether an overdue attempt has succeeded `within` this time, so that the next one may too.
    pub(crate) fn responds_late(&self, within: Duration, now: Timestamp) -> bool {
        self.with(now, |state| state.late_at.is_some_and(|at| now.since(at) <= within))
    }

    pub(crate) fn note_overdue_head(&self, now: Timestamp) {
        self.with(now, |state| state.headless_at = Some(now));
    }

    /// Whether a response head was overdue `within` this time. No thinking explains that.
    pub(crate) fn lacks_heads(&self, within: Duration, now: Timestamp) -> bool {
        self.with(now, |state| state.headless_at.is_some_and(|at| now.since(at) <= within))
    }

    /// When the oldest overdue attempt began that no response has contradicted.
    pub(crate) fn oldest_overdue(&self, now: Timestamp) -> Option<Timestamp> {
        self.with(now, |state| {
            let failures = state.breaker.entries.iter().map(|entry| &entry.failure);
            failures.filter(|one| one.kind == FailureKind::Overdue && one.phase == Phase::Start).map(|one| one.started).min()
        })
    }

    /// When it was last down.
    pub(crate) fn recovered(&self, now: Timestamp) -> Timestamp {
        self.with(now, |state| state.recovered)
    }

    /// What happened since the last call.
    pub(crate) fn take_report(&self, scope: u64, groups: usize, now: Timestamp) -> Option<BreakerReport> {
        if !self.has_news.load(Relaxed) && self.newest.iter().all(|newest| newest.load(Relaxed) == 0) {
            return None;
        }
        self.has_news.store(false, Relaxed);
        let [started, completed, flowing] =
            self.newest.each_ref().map(|newest| Some(newest.swap(0, Relaxed)).filter(|micros| *micros != 0).map(Timestamp));
        let tenant = self.tenant[0].load(Relaxed);
        let mut state = self.state.lock();
        let entries = state.iter_mut().flat_map(|state| &mut state.breaker.entries);
        let new = entries.filter_map(|entry| (!std::mem::replace(&mut entry.is_reported, true)).then_some(entry.failure));
        Some(BreakerReport {
            scope,
            groups: groups as u32,
            started,
            completed,
            flowing,
            tenant: if started.or(completed).is_some() { tenant } else { 0 },
            is_shared: self.is_shared(tenant, now),
            failures: new.take(BreakerReport::MAX_FAILURES).collect(),
        })
    }

    /// Takes the region's breaker. When that closes, so does this edge's.
    pub(crate) fn set_region(&self, opening: Option<Opening>, now: Timestamp) {
        if opening.is_some() || self.has_hold() {
            self.with(now, |state| {
                if std::mem::replace(&mut state.region, opening.map(|opening| (opening, now))).is_some() && opening.is_none() {
                    state.breaker = Breaker::default();
                }
            });
        }
    }

    /// Takes the state that is shown. Returns whether that has ended an outage in this region.
    pub(crate) fn set_down(&self, cause: Option<Cause>, is_probed: bool, now: Timestamp) -> bool {
        let set = |state: &mut State| {
            let before = state.down.take();
            state.is_probed = is_probed;
            state.down = cause.map(|cause| before.filter(|(known, _)| *known == cause).unwrap_or((cause, now)));
            let has_ended = before.is_some_and(|(known, _)| known >= Cause::Down) && cause < Some(Cause::Down);
            state.recovered = if has_ended { now } else { state.recovered };
            has_ended
        };
        (cause.is_some() || self.has_hold()) && self.with(now, set)
    }

    /// Closes it after a hang.
    pub(crate) fn recover(&self, now: Timestamp) {
        self.close(now);
        self.with(now, |state| state.recovered = now);
    }

    pub(crate) fn close(&self, now: Timestamp) {
        self.with(now, |state| state.breaker = Breaker::default());
    }

    /// Runs `work` under the lock, and updates the flags.
    fn with<T>(&self, now: Timestamp, work: impl FnOnce(&mut State) -> T) -> T {
        let mut guard = self.state.lock();
        let state = guard.get_or_insert_default();
        state.region.take_if(|(_, heard)| now.since(*heard) > REGION_BELIEVED);
        state.breaker.expire(now);
        let result = work(state);
        let has_hold = state.breaker.opening.is_some() || state.region.is_some() || state.down.is_some() || state.silence.is_some();
        if !self.has_hold.swap(has_hold, Relaxed) {
            state.tried = (now, 0);
        }
        self.has_failures.store(!state.breaker.entries.is_empty(), Relaxed);
        result
    }
}

impl State {
    fn hold(&self, tenant: u64, worked_at: Timestamp, edges: u32, settings: &Settings, now: Timestamp) -> Option<Hold> {
        let openings = self.breaker.opening.into_iter().chain(self.region.map(|(opening, _)| opening));
        let of_tenant = openings.filter(|opening| opening.tenant.is_none_or(|only| only == tenant));
        let causes = of_tenant.map(|opening| (if opening.is_silence { Cause::Silence } else { Cause::Errors }, opening.since));
        let of_canaries = self.silence.map(|since| (Cause::SilentCanary, since));
        let (cause, since) = causes.chain(self.down).filter(|(_, since)| *since >= worked_at).chain(of_canaries).max()?;
        let is_silent = matches!(cause, Cause::Silence | Cause::Hanging) || of_canaries.is_some();

        let (tried, trials) = self.tried;
        // A silence may be chance, which the first trials show soon.
        let quick = if cause == Cause::Silence { &QUICK_TRIALS[..] } else { &[] };
        let wait = match quick.get(trials as usize) {
            Some(wait) => settings.breaker_open.min(*wait),
            None if self.is_probed => settings.breaker_open_cap.saturating_mul(RARE_TRIALS),
            None if trials as usize == quick.len() => settings.breaker_open,
            None => settings.breaker_open_cap,
        };
        // The edges of a region take turns without agreeing on them.
        let is_of_region = edges > 1 && (self.region.is_some() || self.down.is_some());
        let turns = if is_of_region { f64::from(edges) * (mix(tried.micros()) % 200) as f64 / 100.0 } else { 1.0 };
        // Canaries find the end of their silence, so no client has to.
        let next_trial = if of_canaries.is_some() { now + settings.breaker_open } else { tried + wait.mul_f64(turns) };
        Some(Hold { cause, since, next_trial, is_silent })
    }
}

/// Workers write a time no more often than [`ROUGHLY`].
#[inline]
fn raise(time: &AtomicU64, to: Timestamp) {
    if to.micros() > time.load(Relaxed) + ROUGHLY {
        time.store(to.micros(), Relaxed);
    }
}

/// After the positions of the two phases.
const FLOWING: usize = 2;
/// Microseconds.
const ROUGHLY: u64 = 100_000;
const IDLE_TENANT_MEMORY: Duration = Duration::from_hours(24);
const REGION_BELIEVED: Duration = Duration::from_secs(15);
/// Probes may fail for a reason of their own, so trials never stop.
const RARE_TRIALS: u32 = 6;
const QUICK_TRIALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(3)];
